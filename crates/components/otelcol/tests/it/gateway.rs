//! End-to-end tests from an exporter to a receiver, covering every request encoding and every receiver
//! response.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request};
use http_body_util::{BodyExt as _, Full};
use model::flow::{Capacity, Consume as _};
use net::Http2Use;
use otlp::{Kind, from_json, to_json};
use testkit::server::{Server, build_response};

use crate::support::{GRPC_AND_HTTP, TestReceiver, client, grpc, http, request, telemetry, until};

#[tokio::test(flavor = "multi_thread")]
async fn all_signals_arrive_with_every_transport_and_compression() {
    let receiver = TestReceiver::new(GRPC_AND_HTTP);
    let [grpc_address, http_address] = receiver.addresses()[..] else {
        panic!("expected a gRPC and an HTTP server")
    };
    for compression in ["gzip", "zlib", "deflate", "snappy", "zstd", "none", ""] {
        let extra = format!("compression = \"{compression}\"");
        // gRPC does not support zlib and deflate.
        let grpc_settings = if compression == "zlib" || compression == "deflate" { "" } else { &extra };
        let (grpc, http) = (grpc(grpc_address, grpc_settings), http(http_address, &extra));
        for kind in Kind::ALL {
            grpc.input.consume(telemetry(kind, 2));
            http.input.consume(telemetry(kind, 3));
        }
        until(|| receiver.collected.items() == 15).await;
        for telemetry in receiver.collected.take() {
            let items = telemetry.items();
            let bytes: Vec<u8> = telemetry.parts().iter().flat_map(|part| part.bytes.to_vec()).collect();
            assert_eq!(bytes, request(telemetry.kind(), items), "{compression}");
        }
    }
    let metrics = receiver.setup.metrics().text();
    let labels = "receiver=\"otlp/otelcol.receiver.otlp.x\",transport=\"grpc\"";
    assert!(metrics.contains(&format!("otelcol_receiver_accepted_spans_total{{{labels}}} 14")), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn json_encoded_requests_arrive() {
    let receiver = TestReceiver::new("http { endpoint = \"127.0.0.1:0\" }");
    let address = receiver.addresses()[0];
    let source = format!("encoding = \"json\"\nclient {{ endpoint = \"http://{address}\" }}");
    let exporter = crate::support::TestExporter::<otelcol_components::exporter::otlphttp::Http>::new(&source);
    Kind::ALL.into_iter().for_each(|kind| exporter.input.consume(telemetry(kind, 4)));
    until(|| receiver.collected.items() == 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zero_timeout_waits_for_a_slow_server() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let exporter = http(listener.local_addr().unwrap(), "timeout = \"0s\"");
    exporter.input.consume(telemetry(Kind::Traces, 3));
    let accepted = tokio::time::timeout(Duration::from_secs(10), listener.accept()).await;
    let (mut stream, _) = accepted.unwrap().unwrap();
    let mut buffer = [0_u8; 4096];
    assert!(stream.read(&mut buffer).await.unwrap() > 0);
    tokio::time::sleep(Duration::from_millis(100)).await;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    let is_counted =
        |line: &str| line.starts_with("otelcol_exporter_sent_spans_total{") && line.ends_with("} 3");
    until(|| exporter.setup.metrics().text().lines().any(is_counted)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_requests_are_split() {
    let receiver = TestReceiver::new("grpc {\nendpoint = \"127.0.0.1:0\"\nmax_recv_msg_size = \"20KiB\" }");
    let exporter = grpc(receiver.addresses()[0], "compression = \"none\"");
    exporter.input.consume(telemetry(Kind::Traces, 5000)); // About 200 KB.
    until(|| receiver.collected.items() == 5000).await;
    // The exporter counts the last request slightly later, when it gets the response.
    let is_counted = |line: &str| {
        line.starts_with("otelcol_exporter_sent_spans_total{data_type=\"traces\"") && line.ends_with("} 5000")
    };
    until(|| exporter.setup.metrics().text().lines().any(is_counted)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backpressure_from_receiver_loses_no_data() {
    let receiver = TestReceiver::new(GRPC_AND_HTTP);
    receiver.collected.queue().set_capacity(Capacity::Full);
    let [grpc_address, http_address] = receiver.addresses()[..] else {
        panic!("expected a gRPC and an HTTP server")
    };
    let (grpc, http) = (grpc(grpc_address, ""), http(http_address, ""));
    grpc.input.consume(telemetry(Kind::Logs, 2));
    http.input.consume(telemetry(Kind::Logs, 3));
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(receiver.collected.items(), 0);
    receiver.collected.queue().set_capacity(Capacity::Available);
    until(|| receiver.collected.items() == 5).await;
}

/// Sends a POST request to the receiver. Returns the status, headers and body.
async fn post(
    receiver: &TestReceiver,
    path: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> (u16, HeaderMap, Bytes) {
    let address = receiver.addresses()[0];
    let mut request = Request::post(format!("http://{address}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let is_grpc = headers.iter().any(|(_, value)| value.starts_with("application/grpc"));
    let client = client(if is_grpc { Http2Use::Always } else { Http2Use::Never });
    let response = client.send(request.body(Full::new(body)).unwrap()).await.unwrap();
    let (mut parts, body) = response.into_parts();
    let body = body.collect().await.unwrap();
    parts.headers.extend(body.trailers().cloned().unwrap_or_default());
    (parts.status.as_u16(), parts.headers, body.to_bytes())
}

const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
const JSON: (&str, &str) = ("content-type", "application/json");
const GRPC: (&str, &str) = ("content-type", "application/grpc");
const LOGS: &str = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
const TRACES: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

#[tokio::test(flavor = "multi_thread")]
async fn http_statuses_follow_the_otlp_specification() {
    let receiver =
        TestReceiver::new("http {\nendpoint = \"127.0.0.1:0\"\nmax_request_body_size = \"1KiB\" }");
    let valid = request(Kind::Traces, 1);
    for (path, headers, body, expected) in [
        ("/v1/traces", &[PROTOBUF][..], valid.clone(), 200),
        ("/v1/traces/", &[PROTOBUF], valid.clone(), 200),
        ("/v1/traces", &[PROTOBUF], Bytes::new(), 200),
        ("/v1/traces", &[("content-type", "application/x-protobuf; charset=utf-8")], valid.clone(), 200),
        ("/v1/traces", &[PROTOBUF], Bytes::from_static(b"\x0a\x05x"), 400),
        ("/v1/traces", &[JSON], Bytes::from_static(b"{\"resourceSpans\": 7}"), 400),
        ("/v1/traces", &[("content-type", "text/plain")], valid.clone(), 415),
        ("/v1/traces", &[PROTOBUF, ("content-encoding", "br")], valid.clone(), 400),
        ("/v1/traces", &[PROTOBUF, ("content-encoding", "gzip")], valid.clone(), 400),
        ("/v1/traces", &[PROTOBUF], request(Kind::Traces, 500), 413),
        ("/v1/other", &[PROTOBUF], valid.clone(), 404),
        (TRACES, &[GRPC], valid.clone(), 200),
    ] {
        let (status, response_headers, _) = post(&receiver, path, headers, body).await;
        assert_eq!(status, expected, "{path} {headers:?} {response_headers:?}");
    }
    receiver.collected.queue().set_capacity(Capacity::Blocked);
    let (status, headers, body) = post(&receiver, "/v1/traces", &[JSON], Bytes::from_static(b"{}")).await;
    assert_eq!((status, &headers["retry-after"]), (503, &http::HeaderValue::from_static("1")));
    assert!(body.starts_with(b"{\"code\":14,\"message\":"), "{body:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn huge_resource_with_many_items_is_rejected() {
    let receiver = TestReceiver::new("http { endpoint = \"127.0.0.1:0\" }");
    let resource = format!(r#"{{"attributes":[{{"key":"{}"}}]}}"#, "k".repeat(1 << 20));
    for (records, expected) in [(1000, 200), (1100, 413)] {
        let scope = format!(r#"{{"logRecords":[{}]}}"#, vec!["{}"; records].join(","));
        let json = format!(r#"{{"resourceLogs":[{{"resource":{resource},"scopeLogs":[{scope}]}}]}}"#);
        assert_eq!(post(&receiver, "/v1/logs", &[JSON], json.into()).await.0, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn signal_without_output_is_rejected() {
    let receiver = TestReceiver::new(&format!("{GRPC_AND_HTTP}\noutput {{ traces = [to] }}"));
    let (_, headers, _) = post(&receiver, LOGS, &[GRPC], framed(&request(Kind::Logs, 1))).await;
    assert_eq!(headers["grpc-status"], "12", "{headers:?}");
    let http = TestReceiver::new("http { endpoint = \"127.0.0.1:0\" }\noutput { traces = [to] }");
    let (status, _, body) = post(&http, "/v1/logs", &[PROTOBUF], request(Kind::Logs, 1)).await;
    assert_eq!((status, body.starts_with(b"logs are not accepted")), (404, true), "{body:?}");
}

/// Wraps a message in a gRPC frame.
fn framed(message: &[u8]) -> Bytes {
    let mut body = vec![0];
    body.extend_from_slice(&(message.len() as u32).to_be_bytes());
    body.extend_from_slice(message);
    body.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_statuses_follow_the_otlp_specification() {
    let receiver = TestReceiver::new("grpc {\nendpoint = \"127.0.0.1:0\"\nmax_recv_msg_size = \"1KiB\" }");
    let valid = framed(&request(Kind::Traces, 1));
    for (path, body, expected) in [
        (TRACES, valid.clone(), "0"),
        (TRACES, framed(b"\x0a\x05x"), "3"),
        (TRACES, Bytes::from_static(b"\0\0"), "3"),
        (TRACES, framed(&request(Kind::Traces, 500)), "8"),
        ("/other.Service/Export", valid.clone(), "12"),
    ] {
        let (status, headers, _) = post(&receiver, path, &[GRPC], body).await;
        assert_eq!((status, headers["grpc-status"].to_str().unwrap()), (200, expected), "{path} {headers:?}");
    }
    receiver.collected.queue().set_capacity(Capacity::Full);
    let (_, headers, _) = post(&receiver, TRACES, &[GRPC], valid).await;
    assert_eq!(headers["grpc-status"], "14");
    assert!(headers.contains_key("grpc-status-details-bin"), "the response must include a retry delay");
    let metrics = receiver.setup.metrics().text();
    assert_eq!(value(&metrics, "rpc_server_duration_milliseconds_count{rpc_grpc_status_code=\"3\""), Some(2));
}

/// Returns the value of the first series whose line starts with `prefix`.
fn value(metrics: &str, prefix: &str) -> Option<usize> {
    metrics.lines().find(|line| line.starts_with(prefix))?.rsplit(' ').next()?.parse().ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn rpc_metrics_are_recorded_by_client_and_server() {
    let receiver = TestReceiver::new(GRPC_AND_HTTP);
    let exporter = grpc(receiver.addresses()[0], "");
    exporter.input.consume(telemetry(Kind::Logs, 100));
    until(|| exporter.setup.metrics().text().contains("rpc_client_response_size_bytes_count")).await;
    for (side, setup) in [("client", &exporter.setup), ("server", &receiver.setup)] {
        let metrics = setup.metrics().text();
        for (name, expected) in [
            ("duration_milliseconds_count", 1),
            ("request_size_bytes_sum", request(Kind::Logs, 100).len()),
            ("requests_per_rpc_sum", 1),
            ("response_size_bytes_sum", 0),
            ("responses_per_rpc_sum", 1),
        ] {
            assert_eq!(value(&metrics, &format!("rpc_{side}_{name}")), Some(expected), "{name}\n{metrics}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn configured_authority_and_host_header_are_sent() {
    // Separate servers, because the gRPC exporter retries a response without a gRPC status.
    let first = Server::start(|_| build_response(400, "")).await;
    let second = Server::start(|_| build_response(400, "")).await;
    let grpc = grpc(first.address(), "authority = \"tempo.example:1\"");
    let http = http(second.address(), "headers = {Host = \"tempo.example:2\"}");
    for (input, server, expected) in
        [(&grpc.input, &first, "tempo.example:1"), (&http.input, &second, "tempo.example:2")]
    {
        input.consume(telemetry(Kind::Logs, 1));
        let mut requests = Vec::new();
        testkit::until("a request", || {
            requests = server.take();
            !requests.is_empty()
        })
        .await;
        let host = requests[0].headers().get("host").map(|host| host.to_str().unwrap());
        assert_eq!(
            host.or(requests[0].uri().authority().map(|authority| authority.as_str())),
            Some(expected)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cors_headers_are_sent_only_to_allowed_origins() {
    let receiver =
        TestReceiver::new("http {\nendpoint = \"127.0.0.1:0\"\ncors { allowed_origins = [\"http://a\"] } }");
    for (origin, allowed) in [("http://a", true), ("http://b", false)] {
        let (_, headers, _) =
            post(&receiver, "/v1/logs", &[JSON, ("origin", origin)], Bytes::from_static(b"{}")).await;
        assert_eq!(headers.contains_key("access-control-allow-origin"), allowed, "{origin}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn json_requests_decode_like_protobuf() {
    let receiver = TestReceiver::new("http { endpoint = \"127.0.0.1:0\" }");
    for kind in Kind::ALL {
        let json = to_json(kind, &request(kind, 2));
        let (status, _, _) =
            post(&receiver, &format!("/v1/{}", kind.name()), &[JSON], json.clone().into()).await;
        assert_eq!(status, 200, "{json}");
        assert_eq!(receiver.collected.take()[0].parts()[0].bytes, from_json(kind, json.as_bytes()).unwrap());
    }
}
