//! Runs examples/traces/cluster.alloy on several nodes, which each receive a part of every trace.

use std::collections::BTreeMap;

use bytes::Bytes;
use harness::{Collector, Prometheus, TIMEOUT, free_port, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

const EXAMPLE: &str = include_str!("../../../examples/traces/cluster.alloy");
/// The example of release 1.3.0, which gives each node a label and adds up the nodes.
const RELEASED_EXAMPLE: &str = include_str!("../../released/dc99141f-traces.alloy");
/// The traces of each round. Those with an even number have an error.
const TRACES_PER_ROUND: u64 = 200;
/// The metrics that must be exact, and how much each trace adds to them.
const METRICS: [(&str, u64); 3] = [
    ("traces_span_metrics_calls_total", 2),
    ("traces_span_metrics_duration_seconds_count", 2),
    ("traces_service_graph_request_total", 1),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client = 3,
    Server = 2,
}

struct Installation {
    config: String,
    prometheus: Prometheus,
    backend: Server,
    _dir: tempfile::TempDir,
}

/// Returns the example without Kubernetes, for nodes on one host and a backend that reads JSON.
fn local_example(example: &str) -> String {
    let (_, pushes) = example.split_once("otelcol.receiver.otlp").unwrap();

    format!("otelcol.receiver.otlp{pushes}")
        .replace("grpc { }", "")
        .replace("http { }", "http { endpoint = sys.env(\"LISTEN\") }")
        .replace("constants.hostname", "sys.env(\"NODE\")")
        .replace("otelcol.exporter.otlp", "otelcol.exporter.otlphttp")
        .replace("\tclient {", "\tencoding = \"json\"\n\n\tclient {\n\t\tcompression = \"none\"")
}

impl Installation {
    async fn start(example: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();

        let prometheus = Prometheus::start(dir.path()).await;
        let backend = Server::start(|_| build_response(200, "")).await;
        Self { config: local_example(example), prometheus, backend, _dir: dir }
    }

    async fn start_node(&self, name: &str, peer: Option<&Collector>) -> Collector {
        let environment = [
            ("NODE", name.to_owned()),
            ("LISTEN", format!("127.0.0.1:{}", free_port())),
            ("TRACES_URL", self.backend.url("")),
            ("REMOTE_WRITE_URL", self.prometheus.write_url()),
        ];

        Collector::with(&self.config).envs(environment).node(name, peer).start().await
    }

    /// Adds the newly exported spans to the number of spans of each trace.
    fn count_exported(&self, spans_by_trace: &mut BTreeMap<u64, usize>) {
        let list = |value: &Value, key: &str| value[key].as_array().cloned().unwrap_or_default();

        for request in self.backend.take() {
            // A probe has no spans.
            let body: Value = serde_json::from_slice(request.body()).unwrap_or_default();
            let scopes =
                list(&body, "resourceSpans").into_iter().flat_map(|group| list(&group, "scopeSpans"));

            for span in scopes.flat_map(|scope| list(&scope, "spans")) {
                let trace = u64::from_str_radix(span["traceId"].as_str().unwrap(), 16).unwrap();
                *spans_by_trace.entry(trace).or_default() += 1;
            }
        }
    }

    /// Returns the increase of each of the [`METRICS`] over the whole test, without extrapolation.
    async fn totals(&self) -> Vec<u64> {
        let mut totals = Vec::new();
        for (name, _) in METRICS {
            let query = format!("sum(last_over_time({name}[10m]) - min_over_time({name}[10m]))");
            totals.push(self.prometheus.evaluate(&query, now_ms()).await.unwrap_or_default() as u64);
        }
        totals
    }
}

/// Sends one side of each request of a round.
async fn send(node: &Collector, round: u64, side: Side) {
    let is_server = side == Side::Server;
    let end = now_ms() * 1_000_000;

    let span = |trace: u64| {
        json!({
            "traceId": format!("{trace:032x}"),
            "spanId": format!("{:016x}", side as u8),
            "parentSpanId": if is_server { format!("{:016x}", Side::Client as u8) } else { String::new() },
            "name": "checkout",
            "kind": side as u8,
            "status": {"code": if is_server && trace.is_multiple_of(2) { 2 } else { 0 }},
            "startTimeUnixNano": (end - 3_000_000).to_string(),
            "endTimeUnixNano": end.to_string(),
        })
    };
    let spans = Vec::from_iter((1..=TRACES_PER_ROUND).map(|trace| span(round * TRACES_PER_ROUND + trace)));
    let service =
        json!({"key": "service.name", "value": {"stringValue": if is_server { "pay" } else { "shop" }}});
    let body =
        json!({"resourceSpans": [{"resource": {"attributes": [service]}, "scopeSpans": [{"spans": spans}]}]});

    let client = net::Client::new(&<_>::default(), <_>::default()).unwrap();
    let request = http::Request::post(format!("http://{}/v1/traces", node.variable("LISTEN")))
        .header("content-type", "application/json")
        .body(Bytes::from(body.to_string()).into());
    assert_eq!(client.send(request.unwrap()).await.unwrap().status(), 200);
}

/// Waits until the ring sizes of each node's components add up to `expected`.
async fn wait_for_rings(nodes: &[&Collector], expected: usize) {
    for node in nodes {
        wait_until("the rings have all nodes", TIMEOUT, async || {
            node.metric("collector_otelcol_cluster_ring_nodes").await as usize == expected
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn example_keeps_traces_whole_and_totals_exact_while_a_node_is_replaced() {
    let flush = "\"default\" {\nmetrics_flush_interval = \"5s\"";
    let example = EXAMPLE
        .replace("spanmetrics \"default\" {", &format!("spanmetrics {flush}"))
        .replace("servicegraph \"default\" {", &format!("servicegraph {flush}"));

    verify_replacement_of_a_node(&example, 5 * 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_example_with_node_labels_keeps_its_totals_exact() {
    // `spanmetrics` and its exporter are behind the node label, so each has a ring of one node.
    verify_replacement_of_a_node(RELEASED_EXAMPLE, 4 * 3 + 2).await;
}

async fn verify_replacement_of_a_node(example: &str, ring_nodes: usize) {
    let installation = Installation::start(example).await;
    let first = installation.start_node("first", None).await;
    let second = installation.start_node("second", Some(&first)).await;
    let leaving = installation.start_node("leaving", Some(&first)).await;
    wait_for_rings(&[&first, &second, &leaving], ring_nodes).await;

    // The traces of both rounds are open when their owner changes.
    send(&leaving, 0, Side::Client).await;
    leaving.stop().await;
    send(&first, 0, Side::Server).await;

    send(&second, 1, Side::Server).await;
    let joined = installation.start_node("joined", Some(&first)).await;
    send(&joined, 1, Side::Client).await;

    let traces = 2 * TRACES_PER_ROUND;
    let expected_totals = Vec::from_iter(METRICS.map(|(_, per_trace)| per_trace * traces));
    let expected_traces = BTreeMap::from_iter((1..=traces / 2).map(|half| (2 * half, 2)));

    let mut exported = BTreeMap::new();
    let deadline = tokio::time::Instant::now() + 2 * TIMEOUT;
    while tokio::time::Instant::now() < deadline {
        installation.count_exported(&mut exported);
        if exported == expected_traces && installation.totals().await == expected_totals {
            break;
        }
        sleep_secs(1).await;
    }

    assert_eq!(exported, expected_traces);
    assert_eq!(installation.totals().await, expected_totals);
    assert_eq!(installation.prometheus.counter("prometheus_tsdb_out_of_order_samples_total").await, 0.0);
}
