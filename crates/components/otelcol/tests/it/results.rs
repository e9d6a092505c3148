//! Tests of how an exporter reports the server's response to clients and operators.

use http::Request;
use http_body_util::Full;
use net::Http2Use;
use otelcol_components::exporter::otlphttp::Http;
use otlp::Kind;
use testkit::CollectedTelemetry;
use testkit::server::{Server, build_response};

use crate::support::{TestExporter, TestReceiver, client, request};

/// Returns the status that a client gets if the exporter has no retries and its server responds with `status`
/// after `delay_ms`.
async fn client_status(queue: &str, status: u16, delay_ms: u64) -> u16 {
    let backend = Server::start(move |_| {
        tokio::task::block_in_place(|| std::thread::sleep(std::time::Duration::from_millis(delay_ms)));
        build_response(status, if status == 422 { "err-mimir-label-value-too-long" } else { "" })
    })
    .await;
    let exporter = TestExporter::<Http>::new(&format!(
        "client {{ endpoint = {:?} }}\nsending_queue {{ {queue} }}\nretry_on_failure {{ enabled = false }}",
        backend.url("")
    ));
    let receiver = TestReceiver::with_output(
        "http { endpoint = \"127.0.0.1:0\" }",
        exporter.input.clone(),
        CollectedTelemetry::default(),
    );
    let push = Request::post(format!("http://{}/v1/logs", receiver.addresses()[0]))
        .header("content-type", "application/x-protobuf")
        .header("grpc-timeout", "1M");
    let response = client(Http2Use::Never).send(push.body(Full::new(request(Kind::Logs, 2))).unwrap()).await;
    response.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_client_gets_status_of_backend() {
    for queue in ["enabled = false", "wait_for_result = true"] {
        for status in [200, 400, 401, 422, 429, 503] {
            assert_eq!(client_status(queue, status, 0).await, status, "{queue}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_write_does_not_acknowledge_client_without_retries() {
    assert_eq!(client_status("enabled = false", 503, 1000).await, 503);
}
