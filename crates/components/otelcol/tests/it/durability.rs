//! What an acknowledgement guarantees: receivers, processors and a real exporter whose backend is down.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use component::{BridgeComponent, TransformComponent};
use model::flow::{Capacity, Consume, Signal, Visitor};
use otelcol_components::Consumer;
use otelcol_components::exporter::{ExportWriter, loki::Loki, otlphttp::Http, prometheus::Prometheus};
use otelcol_components::processor::{batch::Batch, tail_sampling::TailSampling};
use otelcol_components::receiver::{faro::Faro, jaeger::Jaeger, otlp::Receiver, zipkin::Zipkin};
use otelcol_components::storage::Storage;
use otlp::Kind;
use sink::WriterComponent;
use syntax::{Scope, ToValue as _};
use tempfile::TempDir;
use testkit::until;

use crate::buffering::{OUTPUT, SAMPLE_ALL};
use crate::pipeline::{
    GRPC_JAEGER, GRPC_TRACES, JSON, MockQueue, PROTOBUF, RunningComponent, call, export_request, listen,
    metric, post,
};
use crate::support::{GRPC_AND_HTTP, TestReceiver, request, scope, telemetry};

type Exporter = WriterComponent<ExportWriter<Http>>;

const HTTP: &str = "http { endpoint = \"127.0.0.1:0\" }";

/// A backend that responds with 503 until it recovers.
struct Backend(TestReceiver);

impl Backend {
    fn healthy() -> Self {
        Self(TestReceiver::new(HTTP))
    }

    fn unavailable() -> Self {
        let backend = Self::healthy();
        backend.0.collected.queue().set_capacity(Capacity::Full);
        backend
    }

    fn recover(&self) {
        self.0.collected.queue().set_capacity(Capacity::Available);
    }

    /// The arguments of an exporter that sends here.
    fn arguments(&self, queue: &str) -> String {
        let client = format!("endpoint = \"http://{}\"\ncompression = \"none\"", self.0.addresses()[0]);
        format!("client {{\n{client}\n}}\nsending_queue {{\n{queue}\n}}\n")
            + "retry_on_failure { initial_interval = \"10ms\" }"
    }

    fn exporter(&self, queue: &str, directory: &TempDir) -> RunningComponent {
        let scope = Scope::new().with("disk", Storage::default().to_value());
        RunningComponent::start::<Exporter>(&self.arguments(queue), &scope, directory.path())
    }

    async fn wait_for_items(&self, items: usize) {
        until("the backend receives all items", || self.0.collected.items() == items).await;
    }
}

fn copy_directory(source: &Path, destination: &Path) {
    fs::create_dir_all(destination).unwrap();
    for entry in fs::read_dir(source).unwrap().map(Result::unwrap) {
        let target = destination.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target);
        } else if let Err(error) = fs::copy(entry.path(), target) {
            // The running exporter may have renamed a temporary file.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

/// Checks that a new process delivers `items` from the files as they are now, which is what SIGKILL leaves.
async fn assert_survives_crash(directory: &TempDir, items: usize) {
    let (snapshot, backend) = (tempfile::tempdir().unwrap(), Backend::healthy());
    copy_directory(directory.path(), snapshot.path());
    let exporter = backend.exporter("", &snapshot);
    backend.wait_for_items(items).await;
    exporter.stop().await;
}

/// Sends two spans to a new receiver of `protocol`, and checks that the response is a success.
async fn send_two_spans(protocol: &str, consumer: &Consumer) {
    let jaeger = include_bytes!("../../src/receiver/recorded/jaeger.pb");
    let zipkin = &include_bytes!("../../src/receiver/recorded/zipkin.json")[..];
    let (scope, otlp) = (scope(consumer), request(Kind::Traces, 2));
    match protocol {
        "jaeger" => {
            let source = format!("protocols {{ grpc {{ endpoint = \"127.0.0.1:0\" }} }}\n{OUTPUT}");
            let (receiver, _) = listen::<Jaeger>(&source, &scope);
            assert_eq!(call(receiver.address(), GRPC_JAEGER, &[], jaeger).await, 0);
        }
        "zipkin" => {
            let (receiver, _) = listen::<Zipkin>(&format!("endpoint = \"127.0.0.1:0\"\n{OUTPUT}"), &scope);
            assert_eq!(post(receiver.address(), "/api/v2/spans", &[JSON], zipkin).await, 202);
        }
        _ => {
            let (receiver, _) = listen::<Receiver>(&format!("{GRPC_AND_HTTP}\n{OUTPUT}"), &scope);
            if protocol == "grpc" {
                assert_eq!(call(receiver.address(), GRPC_TRACES, &[], &otlp).await, 0);
            } else {
                assert_eq!(post(receiver.addresses()[1], "/v1/traces", &[PROTOBUF], otlp).await, 200);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_data_survives_crash() {
    let check = async |protocol: &str, queue: &str| {
        let (directory, backend) = (tempfile::tempdir().unwrap(), Backend::unavailable());
        let exporter = backend.exporter(queue, &directory);
        send_two_spans(protocol, &exporter.input()).await;
        assert_survives_crash(&directory, 2).await;
    };
    tokio::join!(
        check("http", ""),
        check("http", "wait_for_result = true"),
        check("http", "enabled = false"),
        check("http", "storage = disk"),
        check("grpc", "storage = disk"),
        check("jaeger", "storage = disk"),
        check("zipkin", "storage = disk"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_data_survives_crash_behind_batch() {
    let (directory, backend) = (tempfile::tempdir().unwrap(), Backend::unavailable());
    let exporter = backend.exporter("storage = disk", &directory);
    let source = format!("timeout = \"1h\"\n{OUTPUT}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope(&exporter.input()));
    send_two_spans("http", &batch.input()).await;
    assert_survives_crash(&directory, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_during_an_outage_keeps_buffered_data() {
    let (directory, backend) = (tempfile::tempdir().unwrap(), Backend::unavailable());
    let exporter = backend.exporter("", &directory);
    let source = format!("timeout = \"1h\"\n{OUTPUT}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope(&exporter.input()));
    let source = format!("{SAMPLE_ALL}\n{OUTPUT}");
    let sampler =
        RunningComponent::stateless::<TransformComponent<TailSampling>>(&source, &scope(&batch.input()));
    for component in [&sampler, &batch, &exporter] {
        send_two_spans("http", &component.input()).await;
    }
    for component in [sampler, batch, exporter] {
        component.stop().await;
    }
    backend.recover();
    let _restarted = backend.exporter("", &directory);
    backend.wait_for_items(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reloading_an_exporter_keeps_its_queue() {
    let (directory, old, new) = (tempfile::tempdir().unwrap(), Backend::unavailable(), Backend::healthy());
    let exporter = old.exporter("", &directory);
    exporter.input().consume(telemetry(Kind::Traces, 2));
    exporter.reload::<Exporter>(&new.arguments(""), &Scope::new());
    new.wait_for_items(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_queue_rejects_requests_and_keeps_acknowledged_data() {
    let (directory, backend) = (tempfile::tempdir().unwrap(), Backend::unavailable());
    let exporter = backend.exporter("disk_queue { max_bytes = 1048576 }", &directory);
    let (receiver, _) = listen::<Receiver>(&format!("{HTTP}\n{OUTPUT}"), &scope(&exporter.input()));
    let body = export_request(&[], |items| items.span(|span| span.name(&"x".repeat(20_000))));
    let mut acknowledged = 0;
    loop {
        match post(receiver.address(), "/v1/traces", &[PROTOBUF], body.clone()).await {
            200 => acknowledged += 1,
            status => break assert_eq!(status, 503),
        }
        assert!(acknowledged < 1000, "the queue did not fill up");
    }
    backend.recover();
    backend.wait_for_items(acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn faro_client_gets_503_without_acknowledgment() {
    let queue = MockQueue::default();
    queue.0.lock().never_acknowledges = true;
    let source = "server { listen_port = 0 }\noutput { traces = [to] }";
    let (receiver, _) = listen::<Faro>(source, &scope(&queue.input()));
    let body = r#"{"traces": {"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "load"}]}]}]}}"#;
    assert_eq!(post(receiver.address(), "/collect", &[JSON], body).await, 503);
    assert_eq!(queue.0.lock().accepted, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_client_gets_503_without_acknowledgment() {
    let queue = MockQueue::default();
    queue.0.lock().never_acknowledges = true;
    let (receiver, setup) = listen::<Receiver>(&format!("{HTTP}\n{OUTPUT}"), &scope(&queue.input()));
    assert_eq!(post(receiver.address(), "/v1/traces", &[PROTOBUF], request(Kind::Traces, 2)).await, 503);
    assert_eq!(metric(&setup, "otelcol_receiver_refused_spans_total"), Some(2));
    assert_eq!(metric(&setup, "otelcol_receiver_failed_spans_total"), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn jaeger_datagrams_are_dropped_and_counted_while_the_queue_is_full() {
    let queue = MockQueue::default();
    queue.0.lock().is_stalled = true;
    let source = format!("protocols {{ thrift_compact {{ endpoint = \"127.0.0.1:0\" }} }}\n{OUTPUT}");
    let (receiver, setup) = listen::<Jaeger>(&source, &scope(&queue.input()));
    let socket = std::net::UdpSocket::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    socket.send_to(include_bytes!("../../src/receiver/recorded/jaeger.compact"), receiver.address()).unwrap();
    until("the spans are counted", || metric(&setup, "otelcol_receiver_refused_spans_total") == Some(2))
        .await;
    assert_eq!(queue.0.lock().accepted, 0);
}

/// A durable queue for any signal that acknowledges all data, or discards all of it as lost.
struct Destination {
    acknowledges: bool,
}

impl<S: Signal> Consume<S> for Destination {
    fn consume(&self, data: S::Data<'_>) {
        if self.acknowledges { S::acknowledge(data) } else { S::discard_as_lost(data) }
    }

    fn walk(&self, _: S::Kind, visitor: &mut dyn Visitor) {
        visitor.queue(&MockQueue::default());
    }
}

/// The status of an OTLP request that passes through the bridge `B` to a [`Destination`].
async fn status_through<B: component::Bridge>(kind: Kind, acknowledges: bool) -> u16 {
    let destination = component::Receiver::<B::To>::new("destination");
    destination.fill(Destination { acknowledges });
    let forward_to = Scope::new().with("to", destination.to_value());
    let bridge = RunningComponent::stateless::<BridgeComponent<B>>("forward_to = [to]", &forward_to);
    let source = format!("{HTTP}\noutput {{ {} = [to] }}", kind.name());
    let (receiver, _) = listen::<Receiver>(&source, &scope(&bridge.input()));
    post(receiver.address(), &format!("/v1/{}", kind.name()), &[PROTOBUF], request(kind, 1)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn loki_exporter_propagates_downstream_acknowledgment() {
    assert_eq!(status_through::<Loki>(Kind::Logs, true).await, 200);
    assert_eq!(status_through::<Loki>(Kind::Logs, false).await, 503);
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_exporter_propagates_downstream_acknowledgment() {
    assert_eq!(status_through::<Prometheus>(Kind::Metrics, true).await, 200);
    assert_eq!(status_through::<Prometheus>(Kind::Metrics, false).await, 503);
}
