//! The routes, metrics and JSON fields of a collector that forwards logs, traces and profiles.

use std::collections::BTreeSet;
use std::path::Path;

use bytes::Bytes;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::local_cluster::metric_sum;
use testkit::server::{Server, build_response};

use super::{collect_json_fields, components, series};

/// `RECEIVER` and the names in [`LISTENERS`] are placeholders.
const CONFIG: &str = r#"
prometheus.exporter.self "own" { }
prometheus.receive_http "in" {
    http {
        listen_address = "127.0.0.1"
        listen_port    = METRICS
    }
    forward_to = []
}

loki.source.file "in" {
    targets    = [{__path__ = "app.log", job = "app"}]
    forward_to = [loki.process.p.receiver]
}
loki.source.api "in" {
    http {
        listen_address = "127.0.0.1"
        listen_port    = LOGS
    }
    forward_to = [loki.process.p.receiver]
}
loki.process "p" {
    stage.drop { expression = "debug" }
    forward_to = [loki.relabel.r.receiver]
}
loki.relabel "r" { forward_to = [loki.write.out.receiver] }
loki.write "out" {
    endpoint {
        url        = "http://RECEIVER/loki"
        batch_wait = "10ms"
    }
}

otelcol.receiver.otlp "in" {
    http { endpoint = "127.0.0.1:OTLP" }
    output {
        metrics = [otelcol.processor.batch.b.input]
        logs    = [otelcol.processor.batch.b.input]
        traces  = [otelcol.processor.batch.b.input]
    }
}
otelcol.processor.batch "b" {
    output { traces = [otelcol.exporter.otlphttp.out.input] }
}
otelcol.exporter.otlphttp "out" {
    client { endpoint = "http://RECEIVER" }
}

pyroscope.receive_http "in" {
    http {
        listen_address = "127.0.0.1"
        listen_port    = PROFILES
    }
    forward_to = [pyroscope.write.out.receiver]
}
pyroscope.write "out" {
    endpoint { url = "http://RECEIVER" }
}

prometheus.scrape "rejected" {
    targets         = [{__address__ = "RECEIVER"}]
    forward_to      = []
    scrape_interval = "200ms"
    scrape_timeout  = "200ms"
}

declare "module" {
    discovery.relabel "inner" { targets = [] }
}
module "m" { }
"#;
const LISTENERS: [&str; 4] = ["METRICS", "LOGS", "OTLP", "PROFILES"];

/// Listener, method and path. A route exists if the response is neither 404 nor 405.
const ROUTES: [&str; 39] = [
    "API GET /",
    "API GET /-/ready",
    "API GET /-/healthy",
    "API GET /-/reload",
    "API POST /-/reload",
    "API GET /-/log-level",
    "API PUT /-/log-level",
    "API GET /-/support?duration=1",
    "API GET /metrics",
    "API GET /debug/pprof/",
    "API GET /api/v0/component/prometheus.exporter.self.own/metrics",
    "API GET /api/v0/web/debug/loki.process.p",
    "API GET /api/v0/web/graph",
    "API GET /api/v0/web/graph/module.m",
    "API GET /api/v1/debug/loki.process.p",
    "API GET /api/v1/log/loki.process.p",
    "API GET /component/loki.process.p",
    "API GET /targets",
    "API GET /cluster",
    "API GET /clustering",
    "API GET /graph",
    "API GET /graph/module.m",
    "API GET /debug",
    "API GET /debug/loki.process.p",
    "API GET /reference",
    "API GET /remotecfg",
    "METRICS POST /api/v1/metrics/write",
    "LOGS POST /loki/api/v1/push",
    "LOGS POST /loki/api/v1/raw",
    "LOGS POST /api/v1/push",
    "LOGS POST /api/v1/raw",
    "LOGS GET /ready",
    "OTLP POST /v1/traces",
    "OTLP POST /v1/metrics",
    "OTLP POST /v1/logs",
    "PROFILES POST /ingest",
    "PROFILES POST /push.v1.PusherService/Push",
    "API GET /api/v0/web/modules/module.m/components",
    "API GET /api/v1/problems",
];
const JSON_PATHS: [&str; 6] = [
    "/api/v0/web/components/loki.source.file.in",
    "/api/v0/web/components/loki.write.out",
    "/api/v0/web/components/otelcol.exporter.otlphttp.out",
    "/api/v0/web/components/module.m",
    "/api/v0/web/modules/module.m/components",
    "/api/v1/problems",
];
/// Listener, path and body of one request per signal.
const PUSHES: [(&str, &str, &str); 3] = [
    ("LOGS", "/loki/api/v1/push", r#"{"streams": [{"stream": {"job": "a"}, "values": [["1", "line"]]}]}"#),
    (
        "OTLP",
        "/v1/traces",
        r#"{"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "span",
            "traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0102030405060708"}]}]}]}"#,
    ),
    ("PROFILES", "/ingest?name=app.cpu&format=folded", "main;work 1"),
];
/// Counters and the values that they have when all data has been handled.
const DELIVERED: [(&str, f64); 4] = [
    ("loki_write_sent_entries_total", 2.0),
    ("loki_process_dropped_lines_total", 1.0),
    ("otelcol_exporter_sent_spans_total", 1.0),
    ("pyroscope_write_sent_profiles_total", 1.0),
];

/// Runs the pipelines and adds their names, and those of all components.
pub async fn collect_names(binary: &Path, public_names: &mut BTreeSet<String>) {
    let directory = tempfile::tempdir().unwrap();
    let receiver =
        Server::start(|request| build_response(if request.method() == "GET" { 503 } else { 200 }, "")).await;
    let ports = LISTENERS.map(|name| (name, free_port().to_string()));

    let config = CONFIG.replace("RECEIVER", &receiver.address().to_string());
    let config = ports.iter().fold(config, |config, (name, port)| config.replace(name, port));
    std::fs::write(directory.path().join("app.log"), "line\ndebug\n").unwrap();
    let collector =
        Collector::with(&config).binary(binary).dir(directory.path()).experimental().start().await;
    let api = collector.address();
    let address = |name: &str| match name {
        "API" => api.clone(),
        _ => format!("127.0.0.1:{}", ports.iter().find(|port| port.0 == name).unwrap().1),
    };

    for (listener, path, body) in PUSHES {
        let status = status("POST", &format!("http://{}{path}", address(listener)), body).await;
        assert!(status < 300, "{path}: {status}");
    }
    let body = async |path: &str| collector.get(path).await.1;
    for (name, value) in DELIVERED {
        wait_until(name, TIMEOUT, || async { metric_sum(&body("/metrics").await, name) >= Some(value) })
            .await;
    }
    wait_until("the scrape has failed", TIMEOUT, || async {
        body("/api/v1/problems").await.contains("rejected")
    })
    .await;
    public_names
        .extend(body("/metrics").await.lines().filter(|line| !line.starts_with('#')).flat_map(series));
    for path in JSON_PATHS {
        collect_json_fields(
            &serde_json::from_str(&body(path).await).unwrap(),
            &format!("field {path} "),
            public_names,
        );
    }
    for route in ROUTES {
        let [listener, method, path]: [&str; 3] = route.split(' ').collect::<Vec<_>>().try_into().unwrap();
        if ![404, 405].contains(&status(method, &format!("http://{}{path}", address(listener)), "").await) {
            public_names.insert(format!("route {route}"));
        }
    }
    components::collect_names(&api, public_names).await;
}

/// The status of a response. The body is not read, because some routes stream.
async fn status(method: &str, url: &str, body: &'static str) -> u16 {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::builder().method(method).uri(url).header("content-type", "application/json");
    let response = client.send(request.body(Bytes::from(body).into()).unwrap());
    tokio::time::timeout(TIMEOUT, response).await.expect(url).unwrap().status().as_u16()
}
