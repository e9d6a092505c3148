//! Tests the transport settings of receivers and exporters.

use http::Request;
use http_body_util::Full;
use model::flow::{Capacity, Consume as _, Downstream as _};
use net::Http2Use;
use otelcol_components::exporter::debug;
use otelcol_components::exporter::otlp::Grpc;
use otlp::Kind;

use crate::pipeline::RunningComponent;
use crate::support::{GRPC_AND_HTTP, TestExporter, TestReceiver, client, request, telemetry, until};

#[tokio::test]
async fn grpc_is_delivered_over_a_unix_socket() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("otlp.sock").display().to_string();
    let receiver = TestReceiver::new(&format!("grpc {{\ntransport = \"unix\"\nendpoint = {path:?}\n}}"));
    let source = format!("client {{\nendpoint = \"unix://{path}\"\ntls {{ insecure = true }}\n}}");
    let exporter = TestExporter::<Grpc>::new(&source);
    exporter.input.consume(telemetry(Kind::Traces, 3));
    until(|| receiver.collected.items() == 3).await;
}

#[tokio::test]
async fn unlisted_compression_is_rejected() {
    for (algorithms, expected) in [("[\"gzip\"]", 400), ("[\"\", \"gzip\"]", 200), ("[]", 200)] {
        let source =
            format!("http {{\nendpoint = \"127.0.0.1:0\"\ncompression_algorithms = {algorithms}\n}}");
        let receiver = TestReceiver::new(&source);
        let uncompressed = Request::post(format!("http://{}/v1/logs", receiver.addresses()[0]))
            .header("content-type", "application/x-protobuf")
            .body(Full::new(request(Kind::Logs, 1)))
            .unwrap();
        let response = client(Http2Use::Never).send(uncompressed).await.unwrap();
        assert_eq!(response.status().as_u16(), expected, "{algorithms}");
    }
}

#[tokio::test]
async fn queue_size_applies_backpressure_without_losing_data() {
    for (queue, expected) in [
        ("", Capacity::Available),
        ("queue_size = 3", Capacity::Available),
        ("queue_size = 2", Capacity::Full),
        ("queue_size = 1\nblock_on_overflow = true", Capacity::Blocked),
        ("queue_size = 10\nsizer = \"items\"", Capacity::Full),
        ("queue_size = 10\nsizer = \"bytes\"", Capacity::Full),
    ] {
        let receiver = TestReceiver::new(GRPC_AND_HTTP);
        receiver.collected.queue().set_capacity(Capacity::Full);
        let exporter = TestExporter::<Grpc>::new(&format!(
            "client {{ endpoint = \"http://{}\" }}\nsending_queue {{\n{queue}\n}}\n\
             retry_on_failure {{ initial_interval = \"10ms\" }}",
            receiver.addresses()[0]
        ));
        for _ in 0..2 {
            exporter.input.consume(telemetry(Kind::Logs, 5));
        }
        until(|| exporter.input.capacity(Kind::Logs) == expected).await;
        receiver.collected.queue().set_capacity(Capacity::Available);
        until(|| receiver.collected.items() == 10).await;
        until(|| exporter.input.capacity(Kind::Logs) == Capacity::Available).await;
    }
}

#[tokio::test]
async fn debug_exporter_writes_to_output_paths() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("debug.log").display().to_string();
    let source = format!("use_internal_logger = false\noutput_paths = [{path:?}]");
    let exporter = RunningComponent::stateless::<component::TransformComponent<debug::Debug>>(
        &source,
        &syntax::Scope::new(),
    );
    exporter.input().consume(telemetry(Kind::Traces, 2));
    until(|| std::fs::read_to_string(&path).unwrap() == "received 2 spans\n").await;
}
