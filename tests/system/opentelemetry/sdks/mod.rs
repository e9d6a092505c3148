//! Applications with the Node, Python and Go SDKs send all signals through a gateway, over HTTP and gRPC.
//! Metrics go to real Prometheus. No response may end an application or hide its status.

use std::sync::Arc;

use harness::{Collector, Prometheus, TIMEOUT, free_port, install_tool, wait_until};
use loadtest::clock::now_ms;
use parking_lot::Mutex;
use testkit::server::{Server, build_response};
use testkit::until;
use tokio::process::Command;

/// The number of spans and of log records that an application sends, and the value of its counter.
const ITEMS: usize = 500;
const TOKEN: &str = "authorization=Bearer%20secret";
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/opentelemetry/sdks");

#[derive(Clone, Copy, Debug)]
enum Sdk {
    Node,
    Python,
    Go,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Transport {
    Http,
    Grpc,
}

#[derive(Clone, Copy, Debug)]
struct Application {
    sdk: Sdk,
    transport: Transport,
}

impl Application {
    async fn command(self) -> Command {
        match self.sdk {
            Sdk::Node => {
                let mut command = Command::new("node");
                command.env("NODE_PATH", install_tool("opentelemetry-node").await + "/node_modules");
                command.arg("app.js");
                command
            }
            Sdk::Python => {
                let mut command = Command::new(install_tool("opentelemetry-sdk").await + "/bin/python");
                command.arg("app.py");
                command
            }
            Sdk::Go => Command::new(install_tool("opentelemetry-go").await + "/bin/app"),
        }
    }

    /// Runs the application, which must succeed without a connection error. Returns its errors in lower case.
    async fn run(self, service: &str, endpoint: &str, headers: &str) -> String {
        let mut command = self.command().await;
        command.current_dir(SOURCES).kill_on_drop(true).envs([
            ("OTEL_SERVICE_NAME", service),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("http://{endpoint}")),
            ("OTEL_EXPORTER_OTLP_HEADERS", headers),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "30000"),
            (
                "OTEL_EXPORTER_OTLP_PROTOCOL",
                if self.transport == Transport::Grpc { "grpc" } else { "http/protobuf" },
            ),
        ]);

        let output = tokio::time::timeout(TIMEOUT, command.output()).await.unwrap().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr).to_lowercase();
        let is_broken = ["epipe", "broken pipe", "econnreset", "connection reset"]
            .iter()
            .any(|text| errors.contains(text));
        assert!(output.status.success() && !is_broken, "{self:?}, {service}: {errors}");
        errors
    }
}

/// The state of the mock of Tempo and Loki.
#[derive(Default)]
struct Backend {
    rejects_spans: bool,
    spans: usize,
    logs: usize,
}

impl Backend {
    /// Counts the items of a request, and returns the status of its response.
    fn receive(&mut self, path: &str, body: &[u8]) -> u16 {
        let count = |body: &[u8], marker: &str| String::from_utf8_lossy(body).matches(marker).count();

        match path {
            "/v1/traces" if self.rejects_spans => return 503,
            "/v1/traces" => self.spans += count(body, "order-span"),
            _ => self.logs += count(&snap::raw::Decoder::new().decompress_vec(body).unwrap(), "order-log"),
        }
        200
    }
}

struct Gateway {
    collector: Collector,
    prometheus: Prometheus,
    backend: Arc<Mutex<Backend>>,
    /// The address that accepts all signals with a token.
    all_signals: String,
    only_traces: String,
    _server: Server,
    _dir: tempfile::TempDir,
}

impl Gateway {
    async fn start(transport: Transport) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let prometheus = Prometheus::start(dir.path()).await;
        let backend = Arc::new(Mutex::new(Backend::default()));
        let state = backend.clone();
        let server = Server::start(move |request| {
            build_response(state.lock().receive(request.uri().path(), request.body()), "")
        })
        .await;

        let [all_grpc, all_http, traces_grpc, traces_http] =
            [(); 4].map(|()| format!("127.0.0.1:{}", free_port()));
        let config = include_str!("gateway.alloy")
            .replace("$ALL_GRPC", &all_grpc)
            .replace("$ALL_HTTP", &all_http)
            .replace("$TRACES_GRPC", &traces_grpc)
            .replace("$TRACES_HTTP", &traces_http)
            .replace("$PROMETHEUS", &prometheus.write_url())
            .replace("$BACKEND", &server.url(""));
        let collector = Collector::with(&config).experimental().start().await;

        let (all_signals, only_traces) = match transport {
            Transport::Http => (all_http, traces_http),
            Transport::Grpc => (all_grpc, traces_grpc),
        };
        Self { collector, prometheus, backend, all_signals, only_traces, _server: server, _dir: dir }
    }

    /// Waits for the counter of a service, and for exactly these items since the last call.
    async fn expect_delivery(&self, service: &str, spans: usize) {
        let query = format!("orders_total{{job={service:?}, cluster=\"test\"}}");
        wait_until(&query, TIMEOUT, || async {
            self.prometheus.evaluate(&query, now_ms()).await == Some(ITEMS as f64)
        })
        .await;
        until("the spans", || self.backend.lock().spans >= spans).await;
        until("the logs", || self.backend.lock().logs >= ITEMS).await;

        let received = std::mem::take(&mut *self.backend.lock());
        assert_eq!((received.spans, received.logs), (spans, ITEMS), "{service}");
    }
}

fn assert_reports(errors: &str, alternatives: &[&str]) {
    assert!(alternatives.iter().any(|text| errors.contains(text)), "{alternatives:?} is not in {errors}");
}

async fn check(sdk: Sdk, transport: Transport) {
    let application = Application { sdk, transport };
    let gateway = Gateway::start(transport).await;
    let Gateway { all_signals, only_traces, backend, collector, .. } = &gateway;

    let errors = application.run("no-token", all_signals, "a=b").await;
    assert_reports(&errors, &["401", "unauthorized", "unauthenticated"]);
    if transport == Transport::Http {
        let errors = application.run("wrong-path", &format!("{all_signals}/wrong"), TOKEN).await;
        assert_reports(&errors, &["404", "not found"]);
    }

    application.run("healthy", all_signals, TOKEN).await;
    gateway.expect_delivery("healthy", ITEMS).await;

    // The spans of this run also fill the queue.
    backend.lock().rejects_spans = true;
    let errors = application.run("only-traces", only_traces, TOKEN).await;
    assert_reports(&errors, &["404", "not found", "unimplemented"]);

    let recovery = async {
        let refused = || collector.metric("otelcol_receiver_refused_spans_total");
        wait_until("backpressure", TIMEOUT, || async { refused().await > 0.0 }).await;
        backend.lock().rejects_spans = false;
    };
    let (errors, ()) = tokio::join!(application.run("overloaded", all_signals, TOKEN), recovery);

    // Node's gRPC exporter never retries, so it reports the rejected spans and drops them.
    if matches!((sdk, transport), (Sdk::Node, Transport::Grpc)) {
        assert_reports(&errors, &["unavailable"]);
        gateway.expect_delivery("overloaded", ITEMS).await;
    } else {
        gateway.expect_delivery("overloaded", 2 * ITEMS).await;
    }
}

#[tokio::test]
async fn node_over_http_survives_rejections_and_delivers() {
    check(Sdk::Node, Transport::Http).await;
}

#[tokio::test]
async fn node_over_grpc_survives_rejections_and_delivers() {
    check(Sdk::Node, Transport::Grpc).await;
}

#[tokio::test]
async fn python_over_http_survives_rejections_and_delivers() {
    check(Sdk::Python, Transport::Http).await;
}

#[tokio::test]
async fn python_over_grpc_survives_rejections_and_delivers() {
    check(Sdk::Python, Transport::Grpc).await;
}

#[tokio::test]
async fn go_over_http_survives_rejections_and_delivers() {
    check(Sdk::Go, Transport::Http).await;
}

#[tokio::test]
async fn go_over_grpc_survives_rejections_and_delivers() {
    check(Sdk::Go, Transport::Grpc).await;
}
