//! Tests the component over loopback sockets, with in-memory receivers.

use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use component::{Component as _, MetricsReceiver, Services};
use http::{Request, Response};
use http_body_util::Full;
use model::flow::Capacity;
use prometheus::{Encoder as _, TextEncoder};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use push_source::PushComponent;
use syntax::{Scope, ToValue};
use testkit::MockQueue;

use super::*;

struct Harness {
    component: PushComponent<ReceiveHttp>,
    setup: Setup,
    receivers: Vec<(MetricsReceiver, MockQueue)>,
}

impl Harness {
    fn new(receivers: usize, extra: &str) -> Self {
        let setup = Setup::detached("prometheus.receive_http.x", Path::new("/nowhere"), Services::default());
        let receivers: Vec<_> = (0..receivers)
            .map(|n| {
                let receiver = MetricsReceiver::new(format!("to{n}"));
                let queue = MockQueue::default();
                receiver.fill(queue.clone());
                (receiver, queue)
            })
            .collect();
        let arguments = arguments(&receivers, extra);
        let (component, _) = PushComponent::<ReceiveHttp>::build(arguments, &setup).unwrap();
        Self { component, setup, receivers }
    }

    fn queue(&self, index: usize) -> &MockQueue {
        &self.receivers[index].1
    }

    fn has_metric(&self, line: &str) -> bool {
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.setup.registry().gather(), &mut text).unwrap();
        String::from_utf8(text).unwrap().lines().any(|metric_line| metric_line == line)
    }

    async fn send(&self, request: http::request::Builder, body: impl Into<Bytes>) -> TestResponse {
        send_to(self.component.address(), request, body).await
    }

    async fn push(&self, message: &WriteRequest) -> TestResponse {
        self.send(v1(), compress(message)).await
    }
}

#[derive(Debug)]
struct TestResponse {
    status: u16,
    headers: http::HeaderMap,
    text: String,
}

async fn send_to(
    address: SocketAddr,
    request: http::request::Builder,
    body: impl Into<Bytes>,
) -> TestResponse {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let mut request = request.body(Full::new(body.into())).unwrap();
    *request.uri_mut() = format!("http://{address}{}", request.uri().path()).parse().unwrap();
    let response: Response<_> = client.send(request).await.unwrap();
    let (status, headers) = (response.status().as_u16(), response.headers().clone());
    let body = net::read_body(response, 1 << 20).await.unwrap();
    TestResponse { status, headers, text: String::from_utf8(body.to_vec()).unwrap() }
}

fn arguments(receivers: &[(MetricsReceiver, MockQueue)], extra: &str) -> Arguments {
    let scope = Scope::new()
        .with("to", receivers.iter().map(|(receiver, _)| receiver.to_value()).collect::<Vec<_>>().to_value());
    let both = "accepted_remote_write_protobuf_messages = [\"prometheus.WriteRequest\", \"io.prometheus.write.v2.Request\"]";
    let http = if extra.contains("http {") {
        ""
    } else {
        "http {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}"
    };
    let messages = if extra.contains("accepted_") { "" } else { both };
    syntax::decode_str(&format!("forward_to = to\n{messages}\n{http}\n{extra}"), &scope).unwrap()
}

fn v1() -> http::request::Builder {
    Request::post(handler::PATH)
        .header("content-type", "application/x-protobuf")
        .header("content-encoding", "snappy")
}

fn v2() -> http::request::Builder {
    let content_type = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
    Request::post(handler::PATH).header("content-type", content_type).header("content-encoding", "snappy")
}

fn now() -> i64 {
    wall_clock::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis() as i64
}

/// A sample of each of several targets, so that a request is several batches.
fn message(targets: usize) -> WriteRequest {
    let label = |name: &str, value: String| Label { name: name.into(), value };
    let make_series = |n: usize| TimeSeries {
        labels: vec![label("__name__", "up".into()), label("instance", format!("i{n}"))],
        samples: vec![Sample { value: n as f64, timestamp: now() }],
        ..TimeSeries::default()
    };
    WriteRequest { timeseries: (0..targets).map(make_series).collect(), metadata: vec![] }
}

fn compress(message: &WriteRequest) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(&message.encode_to_vec()).unwrap()
}

#[tokio::test]
async fn push_reaches_every_receiver_and_returns_204() {
    let harness = Harness::new(2, "");
    let response = harness.push(&message(3)).await;
    assert_eq!((response.status, response.text.as_str()), (204, ""));
    assert!(
        !response.headers.keys().any(|name| name.as_str().starts_with("x-prometheus-remote-write")),
        "these headers would indicate support for 2.0"
    );
    assert_eq!((harness.queue(0).samples(), harness.queue(1).samples()), (3, 3));
    assert!(harness.has_metric("prometheus_forwarded_samples_total 3"));
    assert!(harness.has_metric("collector_receive_http_series_total{known=\"false\"} 3"));
}

#[tokio::test]
async fn v2_response_reports_written_counts() {
    let harness = Harness::new(1, "");
    // Symbols "", "__name__", "m"; a series of 1, 2 with a sample and one of 1, 0, which has no name.
    let request = [
        0x22, 0, 0x22, 8, b'_', b'_', b'n', b'a', b'm', b'e', b'_', b'_', 0x22, 1, b'm', // symbols
        0x2a, 6, 0x0a, 2, 1, 2, 0x12, 0,
    ];
    let body = |request: &[u8]| snap::raw::Encoder::new().compress_vec(request).unwrap();
    let response = harness.send(v2(), body(&request)).await;
    let header = |response: &TestResponse, name: &str| {
        response
            .headers
            .get(format!("x-prometheus-remote-write-{name}-written"))
            .map(|value| value.to_str().unwrap().to_owned())
    };
    let written = |response: &TestResponse| {
        ["samples", "histograms", "exemplars"].map(|name| header(response, name).unwrap())
    };
    assert_eq!((response.status, written(&response)), (204, ["1", "0", "0"].map(str::to_owned)));
    let with_bad = [&request[..], &[0x2a, 6, 0x0a, 2, 1, 0, 0x12, 0]].concat();
    let response = harness.send(v2(), body(&with_bad)).await;
    assert_eq!((response.status, written(&response)), (400, ["1", "0", "0"].map(str::to_owned)));
    assert!(response.text.contains("missing metric name"), "{}", response.text);
    assert_eq!(harness.queue(0).samples(), 2);
    assert!(harness.has_metric("prometheus_api_remote_write_invalid_labels_samples_total 1"));
}

#[tokio::test]
async fn invalid_requests_get_prometheus_status_codes() {
    let harness = Harness::new(1, "");
    let body = compress(&message(1));
    let post = |path: &'static str| Request::post(path);
    for (request, body, status, expected) in [
        (Request::get(handler::PATH), Vec::new(), 405, "POST"),
        (post("/api/v1/write"), body.clone(), 404, "/api/v1/metrics/write"),
        (
            post(handler::PATH).header("content-type", "text/plain"),
            body.clone(),
            415,
            "application/x-protobuf",
        ),
        (
            post(handler::PATH).header("content-type", "application/x-protobuf;proto=x.Y"),
            body.clone(),
            415,
            "x.Y",
        ),
        (v1().header("content-encoding", "zstd"), body.clone(), 415, "snappy and zstd"),
        (post(handler::PATH).header("content-encoding", "zstd"), body.clone(), 400, "zstd"),
        (post(handler::PATH).header("content-encoding", "gzip"), body.clone(), 415, "gzip encoding"),
        (v1(), b"garbage".to_vec(), 400, "snappy"),
        (v1(), Vec::new(), 400, "snappy"),
        (v1(), body[..body.len() - 3].to_vec(), 400, "snappy"),
        (v1(), vec![0; decoder::MAX_REQUEST_BYTES + 1], 413, "33554432"),
    ] {
        let description = format!("{request:?}");
        let response = harness.send(request, body).await;
        assert_eq!(response.status, status, "{description}: {response:?}");
        assert!(response.text.contains(expected), "{description}: {response:?}");
        assert!(!response.headers.contains_key("retry-after"));
    }
    assert_eq!(harness.queue(0).samples(), 0);
    assert_eq!(harness.send(post(handler::PATH), body).await.status, 204, "the default is 1.0 with snappy");
    for (reason, count) in [("method", 1), ("unsupported", 4), ("malformed", 4), ("too_large", 1)] {
        assert!(
            harness.has_metric(&format!(
                "collector_receive_http_rejected_requests_total{{reason=\"{reason}\"}} {count}"
            )),
            "{reason}"
        );
    }
}

#[tokio::test]
async fn zstd_is_accepted() {
    let harness = Harness::new(1, "");
    let body = zstd::bulk::compress(&message(3).encode_to_vec(), 1).unwrap();
    let request = Request::post(handler::PATH).header("content-encoding", "zstd");
    assert_eq!(harness.send(request, body).await.status, 204);
    assert_eq!(harness.queue(0).samples(), 3);
}

#[tokio::test]
async fn v2_is_rejected_unless_configured() {
    let harness = Harness::new(1, "accepted_remote_write_protobuf_messages = [\"prometheus.WriteRequest\"]");
    let response = harness.send(v2(), compress(&message(1))).await;
    assert_eq!(response.status, 415);
    assert!(response.text.contains("io.prometheus.write.v2.Request"), "{}", response.text);
}

#[tokio::test]
async fn rejected_push_is_forwarded_once_on_retry() {
    let harness = Harness::new(2, "");
    let message = message(100);
    for capacity in [Capacity::Full, Capacity::Blocked] {
        harness.queue(1).set_capacity(capacity);
        let response = harness.push(&message).await;
        assert_eq!(response.status, 503, "{response:?}");
        assert_eq!(response.headers.get("retry-after").unwrap(), "1");
        assert!(harness.queue(0).is_empty());
    }
    harness.queue(1).set_capacity(Capacity::Available);
    assert_eq!(harness.push(&message).await.status, 204);
    assert_eq!([0, 1].map(|index| harness.queue(index).samples()), [100, 100]);
}

#[tokio::test]
async fn retry_of_accepted_request_is_not_forwarded() {
    let harness = Harness::new(1, "");
    let message = message(5);
    assert_eq!(harness.push(&message).await.status, 204);
    let retried = harness.send(v1().header("retry-attempt", "1"), compress(&message)).await;
    assert_eq!(retried.status, 204);
    assert_eq!(harness.queue(0).samples(), 5);
    assert!(harness.has_metric("collector_receive_http_repeated_requests_total 1"));
    // A request without the retry header is not deduplicated.
    assert_eq!(harness.push(&message).await.status, 204);
    assert_eq!(harness.queue(0).samples(), 10);
}

#[tokio::test]
async fn backpressure_is_reported_in_health_until_cleared() {
    let harness = Harness::new(1, "");
    for capacity in [Capacity::Full, Capacity::Blocked] {
        harness.queue(0).set_capacity(capacity);
        assert_eq!(harness.push(&message(1)).await.status, 503);
        harness.component.report_health(&harness.setup, None);
        assert!(harness.setup.health().get().message.contains(&capacity.to_string()));
    }
    harness.queue(0).set_capacity(Capacity::Available);
    assert_eq!(harness.push(&message(1)).await.status, 204);
    harness.component.report_health(&harness.setup, None);
    assert!(harness.setup.health().get().message.starts_with("listening on 127.0.0.1:"));
}

#[tokio::test]
async fn pushes_without_receivers_are_discarded() {
    let harness = Harness::new(0, "");
    assert_eq!(harness.push(&message(1)).await.status, 204);
}

#[tokio::test]
async fn update_applies_to_running_component() {
    let mut harness = Harness::new(2, "");
    let address = harness.component.address();
    let only_second = arguments(
        &harness.receivers[1..],
        "accepted_remote_write_protobuf_messages = [\"prometheus.WriteRequest\"]",
    );
    harness.component.update(only_second, &harness.setup).await.unwrap();
    assert_eq!(harness.component.address(), address, "the server is not restarted");
    assert_eq!(harness.push(&message(2)).await.status, 204);
    assert_eq!((harness.queue(0).samples(), harness.queue(1).samples()), (0, 2));
    assert_eq!(harness.send(v2(), compress(&message(1))).await.status, 415);

    let moved = arguments(
        &harness.receivers,
        "http {\nlisten_address = \"localhost\"\nlisten_port = 0\n}\nappend_metadata = true",
    );
    harness.component.update(moved, &harness.setup).await.unwrap();
    assert_ne!(harness.component.address(), address);
    assert!(harness.component.push().decoder.load().options().append_metadata);
    assert_eq!(harness.push(&message(1)).await.status, 204);
}

#[tokio::test]
async fn failed_update_keeps_previous_arguments() {
    let mut harness = Harness::new(1, "");
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = occupied.local_addr().unwrap().port();
    let http = format!("http {{\nlisten_address = \"127.0.0.1\"\nlisten_port = {port}\n}}");
    let error =
        harness.component.update(arguments(&[], &http), &harness.setup).await.unwrap_err().to_string();
    assert!(error.contains(&port.to_string()), "{error}");
    assert_eq!(harness.push(&message(1)).await.status, 204);
    assert_eq!(harness.queue(0).samples(), 1, "the previous receivers are kept");
    assert!(
        PushComponent::<ReceiveHttp>::build(
            arguments(&[], &http),
            &Setup::detached("y", Path::new("/nowhere"), Services::default())
        )
        .is_err()
    );
}

#[tokio::test]
async fn receiver_panic_returns_503_and_retry_is_forwarded() {
    struct Panics;
    impl model::flow::Consume<Samples> for Panics {
        fn consume(&self, _: model::Batch) {
            panic!("intentional panic");
        }

        fn walk(&self, (): (), _: &mut dyn model::flow::Visitor) {}
    }
    let mut harness = Harness::new(1, "");
    let downstream = Setup::detached("downstream", Path::new("/nowhere"), Services::default());
    let failing = [(downstream.receiver(), MockQueue::default())];
    failing[0].0.fill(Panics);
    harness.component.update(arguments(&failing, ""), &harness.setup).await.unwrap();
    let body = compress(&message(1));
    for attempt in ["the push that causes the panic", "a push to the failed component"] {
        assert_eq!(harness.send(v1(), body.clone()).await.status, 503, "{attempt}");
    }
    assert!(downstream.supervisor().has_failed() && !harness.setup.supervisor().has_failed());
    assert!(harness.has_metric("collector_refused_samples_total{receiver=\"downstream\"} 1"));
    harness.component.update(arguments(&harness.receivers, ""), &harness.setup).await.unwrap();
    assert_eq!(harness.send(v1().header("retry-attempt", "2"), body).await.status, 204);
    assert_eq!(harness.queue(0).samples(), 1, "the retry is not a duplicate");
}

#[tokio::test]
async fn partial_write_returns_400_and_forwards_valid_samples() {
    let bad = |change: &dyn Fn(&mut TimeSeries)| {
        let mut message = message(3);
        change(&mut message.timeseries[0]);
        message
    };
    let malformed = proto::prometheus::Histogram { schema: 99, timestamp: now(), ..Default::default() };
    for (message, forwarded, reason) in [
        (bad(&|series| series.samples[0].timestamp += 3_600_000), 2, "too far in the future (metric \"up\")"),
        (bad(&|series| series.histograms.push(malformed.clone())), 3, "got 99"),
        (bad(&|series| drop(series.labels.remove(0))), 2, "missing metric name"),
        (
            bad(&|series| series.samples.push(Sample { value: 9.0, ..series.samples[0] })),
            3,
            "multiple values",
        ),
    ] {
        let harness = Harness::new(1, "");
        let response = harness.push(&message).await;
        assert_eq!(response.status, 400, "{reason}");
        assert!(response.text.contains(reason), "{}", response.text);
        let summary = format!("partial write: {forwarded} samples accepted, 1 rejected\n");
        assert!(response.text.starts_with(&summary), "{}", response.text);
        // A retry after a lost response gets the same status and is not forwarded again.
        let retried = harness.send(v1().header("retry-attempt", "1"), compress(&message)).await;
        assert_eq!((retried.status, harness.queue(0).samples()), (400, forwarded), "{reason}");
        assert!(harness.has_metric("collector_receive_http_rejected_samples_total 1"), "{reason}");
    }
}

#[tokio::test]
async fn exemplar_sent_after_its_sample_is_forwarded() {
    let harness = Harness::new(1, "");
    let mut message = message(1);
    assert_eq!(harness.push(&message).await.status, 204);
    let labels = vec![Label { name: "trace_id".into(), value: "abc".into() }];
    message.timeseries[0].samples.clear();
    message.timeseries[0].exemplars.push(proto::prometheus::Exemplar {
        labels,
        value: 0.5,
        timestamp: now(),
    });
    assert_eq!(harness.push(&message).await.status, 204);
    let batches = harness.queue(0).take();
    let [sample, exemplar] = &batches[..] else { panic!("{batches:?}") };
    assert_eq!(sample.source, exemplar.source, "the exemplar must not overtake its sample");
    assert_eq!(exemplar.details.as_ref().unwrap().exemplars(0)[0].1.labels.get("trace_id"), Some("abc"));
}

#[tokio::test]
async fn invalid_exemplar_is_counted_without_failing_request() {
    let harness = Harness::new(1, "");
    let mut message = message(1);
    let labels = vec![Label { name: "trace_id".into(), value: "x".repeat(200) }];
    message.timeseries[0].exemplars.push(proto::prometheus::Exemplar {
        labels,
        value: 0.5,
        timestamp: now(),
    });
    assert_eq!((harness.push(&message).await.status, harness.queue(0).samples()), (204, 1));
    assert!(harness.has_metric("collector_receive_http_dropped_exemplars_total 1"));
}
