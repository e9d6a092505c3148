//! Shared test support: running receivers and exporters, and sample telemetry.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use component::{Component as _, Receiver, Services, Setup};
use net::{Client, ClientOptions, Http2Use, HttpClientConfig};
use otelcol_components::exporter::{ExportWriter, OtlpExporter, otlp::Grpc, otlphttp::Http};
use otelcol_components::{Consumer, receiver};
use otlp::{Kind, Otlp, Telemetry};
use prost::Message as _;
use proto::opentelemetry as types;
use push_source::PushComponent;
use sink::WriterComponent;
use syntax::{Scope, ToValue as _};
use testkit::CollectedTelemetry;

/// A running receiver and the telemetry that it has forwarded.
pub struct TestReceiver {
    pub component: PushComponent<receiver::otlp::Receiver>,
    pub collected: CollectedTelemetry,
    pub setup: Setup,
    _consumer: Consumer,
}

pub fn scope(consumer: &Consumer) -> Scope {
    Scope::new().child().with("to", consumer.to_value())
}

/// Enables gRPC and HTTP on ephemeral loopback ports.
pub const GRPC_AND_HTTP: &str = "grpc { endpoint = \"127.0.0.1:0\" }\nhttp { endpoint = \"127.0.0.1:0\" }";

impl TestReceiver {
    /// Starts a receiver with the arguments in `extra`. Without an `output` block, all signals are collected.
    pub fn new(extra: &str) -> Self {
        let consumer = Receiver::<Otlp>::new("to");
        let collected = CollectedTelemetry::default();
        consumer.fill(collected.clone());
        Self::with_output(extra, consumer, collected)
    }

    pub fn with_output(extra: &str, consumer: Consumer, collected: CollectedTelemetry) -> Self {
        let default_output = "output { traces = [to]\nmetrics = [to]\nlogs = [to] }";
        let source = format!("{extra}\n{}", if extra.contains("output") { "" } else { default_output });
        let arguments = syntax::decode_str(&source, &scope(&consumer)).unwrap();
        let setup = Setup::detached("otelcol.receiver.otlp.x", Path::new("/nowhere"), Services::default());
        let (component, _) = PushComponent::build(arguments, &setup).unwrap();
        Self { component, collected, setup, _consumer: consumer }
    }

    /// Returns the listen addresses, with gRPC first.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.component.addresses()
    }
}

/// A running exporter.
pub struct TestExporter<E: OtlpExporter> {
    pub input: Consumer,
    _component: WriterComponent<ExportWriter<E>>,
    pub setup: Setup,
    _dir: tempfile::TempDir,
}

impl<E: OtlpExporter> TestExporter<E> {
    pub fn new(source: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let setup = Setup::detached("otelcol.exporter.x", dir.path(), Services::default());
        let arguments = syntax::decode_str::<E::Arguments>(source, &Scope::new()).unwrap();
        let (component, exports) = WriterComponent::<ExportWriter<E>>::build(arguments, &setup).unwrap();
        Self { input: exports.input, _component: component, setup, _dir: dir }
    }
}

pub fn grpc(address: SocketAddr, extra: &str) -> TestExporter<Grpc> {
    let client = format!("client {{ endpoint = \"{address}\"\ntls {{ insecure = true }}\n{extra} }}");
    TestExporter::new(&format!("{client}\nretry_on_failure {{ initial_interval = \"10ms\" }}"))
}

pub fn http(address: SocketAddr, extra: &str) -> TestExporter<Http> {
    let client = format!("client {{ endpoint = \"http://{address}\"\n{extra} }}");
    TestExporter::new(&format!("{client}\nretry_on_failure {{ initial_interval = \"10ms\" }}"))
}

/// Builds an export request with `items` uniquely named items.
pub fn request(kind: Kind, items: usize) -> Bytes {
    let resource = Some(types::Resource {
        attributes: vec![pair("service.name", "shop")],
        ..types::Resource::default()
    });
    let name = |number: usize| format!("item {number}");
    let bytes = match kind {
        Kind::Traces => {
            let span = |number| types::Span {
                name: name(number),
                trace_id: vec![1; 16],
                span_id: vec![2; 8],
                ..Default::default()
            };
            let scope = types::ScopeSpans { spans: (0..items).map(span).collect(), ..Default::default() };
            let resource = types::ResourceSpans { resource, scope_spans: vec![scope], ..Default::default() };
            types::Traces { resource_spans: vec![resource] }.encode_to_vec()
        }
        Kind::Logs => {
            let record = |number| types::LogRecord { severity_text: name(number), ..Default::default() };
            let scope =
                types::ScopeLogs { log_records: (0..items).map(record).collect(), ..Default::default() };
            let resource = types::ResourceLogs { resource, scope_logs: vec![scope], ..Default::default() };
            types::Logs { resource_logs: vec![resource] }.encode_to_vec()
        }
        Kind::Metrics => {
            let point = |number| types::NumberDataPoint {
                attributes: vec![pair("item", &name(number))],
                value: Some(types::number_data_point::Value::AsInt(number as i64)),
                ..Default::default()
            };
            let gauge = types::Gauge { data_points: (0..items).map(point).collect() };
            let data = Some(types::metric::Data::Gauge(gauge));
            let metric = types::Metric { name: "m".to_owned(), data, ..Default::default() };
            let scope = types::ScopeMetrics { metrics: vec![metric], ..Default::default() };
            let resource =
                types::ResourceMetrics { resource, scope_metrics: vec![scope], ..Default::default() };
            types::Metrics { resource_metrics: vec![resource] }.encode_to_vec()
        }
    };
    bytes.into()
}

fn pair(key: &str, value: &str) -> types::KeyValue {
    let value = types::any_value::Value::StringValue(value.to_owned());
    types::KeyValue { key: key.to_owned(), value: Some(types::AnyValue { value: Some(value) }) }
}

pub fn telemetry(kind: Kind, items: usize) -> Telemetry {
    Telemetry::validate(kind, request(kind, items)).unwrap()
}

/// Waits until a condition is true.
pub async fn until(condition: impl Fn() -> bool) {
    for _ in 0..1000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting for the condition");
}

/// Builds an HTTP client with default settings, like that of an SDK.
pub fn client(http2: Http2Use) -> Client {
    Client::new(&HttpClientConfig::default(), ClientOptions { http2, ..ClientOptions::default() }).unwrap()
}
