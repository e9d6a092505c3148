//! `collector explain` for logs and spans.

use std::io::Write as _;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use harness::{collector_binary, free_port};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use serde_json::json;
use testkit::server::{Server, build_response};

use super::explain;

const LOGS: &str = r#"
loki.source.file "apps" {
	targets = [
		{ __path__ = "DIR/good.log", job = "good" },
		{ __path__ = "DIR/noisy.log", job = "noisy" },
		{ __path__ = "DIR/absent.log", job = "absent" },
	]
	forward_to = [loki.process.clean.receiver]
}
local.file_match "typo" {
	path_targets = [{ __path__ = "DIR/lgos/*.log", job = "typo" }]
}
loki.process "clean" {
	stage.drop { expression = "debug" }
	forward_to = [loki.write.out.receiver]
}
loki.write "out" {
	endpoint { url = "http://SERVER/loki/api/v1/push" }
}
"#;

const TRACES: &str = r#"
otelcol.receiver.otlp "in" {
	http { endpoint = "127.0.0.1:PORT" }
	output { traces = [otelcol.processor.filter.noise.input] }
}
otelcol.processor.filter "noise" {
	traces { span = ["resource.attributes[\"service.name\"] == \"cart-db\""] }
	output { traces = [otelcol.exporter.otlphttp.out.input] }
}
otelcol.exporter.otlphttp "out" {
	client { endpoint = "http://SERVER" }
}
"#;

async fn start(nodes: usize, config: &str) -> (LocalCluster, Server) {
    let server = Server::start(|_| build_response(200, "")).await;

    let config = config.replace("SERVER", &server.address().to_string());
    let options = ClusterOptions { nodes, ..ClusterOptions::new(collector_binary(), config) };
    (LocalCluster::start(options).await.unwrap(), server)
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn lines_are_followed_from_their_file_without_revealing_them() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().display().to_string();

    // `run` fails if the output has the secret in these lines.
    let mut files = [("good", "info hunter2"), ("noisy", "debug hunter2")]
        .map(|(name, line)| (std::fs::File::create(format!("{path}/{name}.log")).unwrap(), line));
    let writes = tokio::spawn(async move {
        loop {
            for (file, line) in &mut files {
                writeln!(file, "{line}").unwrap();
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });

    let (cluster, _server) = start(2, &LOGS.replace("DIR", &path)).await;
    let node = cluster.node(0).unwrap();

    let cases = [
        (format!("{path}/good.log"), "Sent: the logs of"),
        (format!("{path}/noisy.log"), "Not sent…loki.process.clean by stage 1"),
        (format!("{path}/absent.log"), "Not sent…does not exist"),
        (format!("{path}/other.log"), "Not sent: no component reads"),
        ("good".to_owned(), "Sent: the logs of good"),
        ("noisy --signal logs".to_owned(), "Not sent…stage 1"),
        ("good --signal traces".to_owned(), "Not sent: no component receives spans"),
        ("typo".to_owned(), "Not sent…finds no file that matches"),
        ("unknown".to_owned(), "Not found"),
    ];
    join_all(cases.iter().map(|(query, expected)| explain(&node, query, expected))).await;
    writes.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_are_followed_by_the_name_of_their_service() {
    let port = free_port();
    let (cluster, _server) = start(1, &TRACES.replace("PORT", &port.to_string())).await;
    let node = cluster.node(0).unwrap();

    let pushes = tokio::spawn(async move {
        loop {
            push(port, "cart").await;
            push(port, "cart-db").await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });

    let cases = [
        ("cart --signal traces", "Sent: the spans of cart"),
        ("cart-db", "Not sent…otelcol.processor.filter.noise by the condition"),
        ("idle --signal traces", "Unconfirmed: no spans of idle arrived"),
    ];
    join_all(cases.iter().map(|(query, expected)| explain(&node, query, expected))).await;
    pushes.abort();
}

/// Pushes one span with OTLP. It is lost if the receiver does not listen yet.
async fn push(port: u16, service: &str) {
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
    let span = json!({"traceId": "1".repeat(32), "spanId": "2".repeat(16), "name": "hunter2"});
    let body = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]});

    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/traces"))
        .header("content-type", "application/json")
        .body(Bytes::from(body.to_string()).into())
        .unwrap();
    let _ = client.send(request).await;
}
