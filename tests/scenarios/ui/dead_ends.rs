//! A pipeline that sends nothing is reported with the component and rule at which its data ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

/// Each source has its own mistake, except for the last four, which reach a destination or are marked.
const CONFIG: &str = r#"
discovery.relabel "targets" {
	targets = [{ __address__ = "SERVER" }]
	KEEP_NOTHING
}

declare "scrape" {
	argument "to" { }
	prometheus.scrape "orders" {
		targets         = [{ __address__ = "SERVER" }]
		forward_to      = argument.to.value
		scrape_interval = "2s"
		scrape_timeout  = "2s"
	}
}
scrape "samples" { to = [prometheus.relabel.samples.receiver] }
prometheus.relabel "samples" {
	forward_to = [prometheus.remote_write.out.receiver]
	KEEP_NOTHING
}
scrape "writer" { to = [prometheus.remote_write.filtered.receiver] }
prometheus.remote_write "filtered" {
	endpoint {
		url = "http://SERVER/write"
		write_relabel_config {
			source_labels = ["__name__"]
			regex         = "orders"
			action        = "keep"
		}
	}
}

loki.source.file "logs" {
	targets    = [{ __path__ = `LOG` }]
	forward_to = [loki.relabel.logs.receiver, loki.process.logs.receiver]
}
loki.relabel "logs" {
	forward_to = [loki.echo.out.receiver]
	KEEP_NOTHING
}
loki.process "logs" {
	forward_to = [loki.echo.out.receiver]
	stage.decolorize { }
	stage.drop { expression = "paid" }
}
loki.echo "out" { }

otelcol.receiver.otlp "in" {
	http { endpoint = "OTLP" }
	output {
		traces = [otelcol.processor.batch.traces_only.input]
		logs   = [otelcol.processor.batch.traces_only.input]
	}
}
otelcol.processor.batch "traces_only" {
	output { traces = [otelcol.processor.filter.spans.input] }
}
otelcol.processor.filter "spans" {
	traces { span = [`name == "other"`, `name != "typo"`] }
	output { traces = [otelcol.exporter.otlphttp.out.input] }
}
otelcol.exporter.otlphttp "out" {
	client { endpoint = "http://SERVER" }
}

loki.relabel "rules" {
	forward_to = []
	KEEP_NOTHING
}
loki.source.api "own_rules" {
	http {
		listen_address = "127.0.0.1"
		listen_port    = PUSH_PORT
	}
	relabel_rules = loki.relabel.rules.rules
	forward_to    = [loki.echo.out.receiver]
}

scrape "unconnected" { to = [] }

loki.process "shared" {
	forward_to = [loki.echo.out.receiver]
	stage.match {
		selector = `{job="dropped"}`
		action   = "drop"
	}
}
loki.source.file "dropped" {
	targets    = [{ __path__ = `LOG`, job = "dropped" }]
	forward_to = [loki.process.shared.receiver]
}
loki.source.file "kept" {
	targets    = [{ __path__ = `LOG`, job = "kept" }]
	forward_to = [loki.process.shared.receiver]
}

scrape "marked" {
	// collector:allow-no-output
	to = []
}
scrape "split" { to = [prometheus.relabel.branch.receiver, prometheus.remote_write.out.receiver] }
prometheus.relabel "branch" {
	forward_to = [prometheus.remote_write.out.receiver]
	KEEP_NOTHING
}
scrape "partial" { to = [prometheus.remote_write.out.receiver] }
prometheus.remote_write "out" {
	endpoint {
		url = "http://SERVER/write"
		write_relabel_config {
			source_labels = ["__name__"]
			regex         = "up"
			action        = "keep"
		}
	}
}
"#;
const KEEP_NOTHING: &str = "rule {\nsource_labels = [\"job\"]\nregex = \"typo\"\naction = \"keep\"\n}";
const KEEP_RULE: &str = "rule 1 (keep where job matches \"typo\")";

async fn push(url: &str, body: &Value) -> bool {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::post(url).header("content-type", "application/json");
    let request = request.body(Bytes::from(body.to_string()).into()).unwrap();

    client.send(request).await.is_ok_and(|response| response.status().is_success())
}

/// Returns the message of each component at which a pipeline ends.
async fn dead_ends(collector: &Collector) -> BTreeMap<String, String> {
    let (_, body) = collector.get("/api/v1/problems").await;
    let response: Value = serde_json::from_str(&body).unwrap_or_default();

    let problems = response["data"]["problems"].as_array().into_iter().flatten();
    problems
        .filter(|problem| problem["what"] == "A pipeline sends nothing")
        .map(|problem| ["component", "error"].map(|field| problem[field].as_str().unwrap().to_owned()).into())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_signal_names_the_component_and_rule_at_which_it_ends() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(|_| build_response(200, "orders_total 4\n")).await;
    let otlp = format!("127.0.0.1:{}", free_port());
    let push_port = free_port();
    let log = dir.path().join("shop.log");
    std::fs::write(&log, "order paid\n").unwrap();

    let config = CONFIG
        .replace("KEEP_NOTHING", KEEP_NOTHING)
        .replace("SERVER", server.url("").trim_start_matches("http://"))
        .replace("OTLP", &otlp)
        .replace("PUSH_PORT", &push_port.to_string())
        .replace("LOG", &log.display().to_string());
    let collector = Collector::with(&config).experimental().spawn();

    let span = json!({ "name": "GET /cart", "traceId": "1".repeat(32), "spanId": "2".repeat(16) });
    let spans = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    let records =
        json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": [{ "severityText": "INFO" }] }] }] });
    for (signal, body) in [("traces", spans), ("logs", records)] {
        let url = format!("http://{otlp}/v1/{signal}");
        wait_until("the data is accepted", TIMEOUT, || push(&url, &body)).await;
    }

    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos().to_string();
    let lines = json!({ "streams": [{ "stream": { "job": "shop" }, "values": [[now, "order paid"]] }] });
    let url = format!("http://127.0.0.1:{push_port}/loki/api/v1/push");
    wait_until("the lines are accepted", TIMEOUT, || push(&url, &lines)).await;

    let expected = BTreeMap::from([
        ("loki.source.api.own_rules", "relabel_rules rule 1 (keep where job matches \"typo\")"),
        ("scrape.unconnected/prometheus.scrape.orders", "forward_to is empty"),
        ("loki.process.shared", "no log entries from loki.source.file.dropped"),
        ("discovery.relabel.targets", KEEP_RULE),
        ("prometheus.relabel.samples", KEEP_RULE),
        (
            "prometheus.remote_write.filtered",
            "write_relabel_config rule 1 (keep where __name__ matches \"orders\")",
        ),
        ("loki.relabel.logs", KEEP_RULE),
        ("loki.process.logs", "stage 2 (stage.drop)"),
        ("otelcol.processor.batch.traces_only", "output.logs is empty"),
        ("otelcol.processor.filter.spans", r#"the condition "name != \"typo\"""#),
    ]);
    wait_until("all dead ends are reported", TIMEOUT, || async {
        let found = dead_ends(&collector).await;
        expected.keys().all(|id| found.contains_key(*id))
    })
    .await;

    let found = dead_ends(&collector).await;
    assert!(found.keys().eq(expected.keys()), "{found:#?}");
    assert!(expected.iter().all(|(id, rule)| found[*id].contains(rule)), "{found:#?}");

    let (_, health) = collector.get("/-/healthy").await;
    assert!(expected.keys().all(|id| !health.contains(id)), "{health}");
    let (_, log) = collector.get("/api/v1/log/loki.process.logs").await;
    assert!(log.contains("pipeline sends nothing"), "{log}");
}
