//! Compares the account of a cluster with what was generated and what a backend has stored, under several
//! faults at once and across a rollout. `ACCOUNT_SEED` selects the items.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use admin::overview::{FindingKind, Overview};
use bytes::Bytes;
use harness::{TIMEOUT, collector_binary, free_port, get, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node};
use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::{TimeSeries, WriteRequest};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

use super::{explain, run};

const CONFIG: &str = r#"
otelcol.receiver.otlp "in" {
	http { endpoint = "127.0.0.1:PORT" }
	output {
		logs   = [otelcol.processor.filter.debug.input]
		traces = [otelcol.processor.tail_sampling.errors.input]
	}
}
otelcol.processor.filter "debug" {
	logs { log_record = ["body == \"debug\""] }
	output { logs = [otelcol.processor.batch.all.input] }
}
otelcol.processor.tail_sampling "errors" {
	decision_wait = "5s"
	num_traces    = 20
	policy {
		name = "errors"
		type = "status_code"
		status_code { status_codes = ["ERROR"] }
	}
	output { traces = [otelcol.processor.batch.all.input] }
}
otelcol.processor.batch "all" {
	output {
		logs   = [otelcol.exporter.otlphttp.out.input]
		traces = [otelcol.exporter.otlphttp.out.input]
	}
}
otelcol.exporter.otlphttp "out" {
	encoding = "json"
	client {
		endpoint    = "BACKEND"
		compression = "none"
	}
}
"#;

/// The number of stored items by their body. Spans have none.
type Stored = Arc<Mutex<BTreeMap<String, u64>>>;

fn items<'a>(request: &'a Value, [resources, scopes, items]: [&'a str; 3]) -> Vec<&'a Value> {
    let list = |value: &'a Value, name: &str| value[name].as_array().into_iter().flatten();
    let scopes = list(request, resources).flat_map(|resource| list(resource, scopes));
    scopes.flat_map(|scope| list(scope, items)).collect()
}

/// Rejects a request with the body `invalid` until it is repaired, and skips each record with `old`.
async fn backend(stored: Stored, is_repaired: Arc<AtomicBool>) -> Server {
    Server::start(move |request| {
        let request: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let mut all = items(&request, ["resourceLogs", "scopeLogs", "logRecords"]);
        all.extend(items(&request, ["resourceSpans", "scopeSpans", "spans"]));
        let bodies =
            Vec::from_iter(all.iter().map(|item| item["body"]["stringValue"].as_str().unwrap_or("span")));
        if bodies.contains(&"invalid") && !is_repaired.load(Ordering::Relaxed) {
            return build_response(400, "invalid record");
        }

        let (old, valid): (Vec<&str>, Vec<&str>) = bodies.into_iter().partition(|body| *body == "old");
        valid.into_iter().for_each(|body| *stored.lock().entry(body.to_owned()).or_default() += 1);
        let partial =
            json!({ "partialSuccess": { "rejectedLogRecords": old.len(), "errorMessage": "skipped" } });
        let mut response =
            build_response(200, if old.is_empty() { "{}".to_owned() } else { partial.to_string() });
        response.headers_mut().insert("content-type", "application/json".parse().unwrap());
        response
    })
    .await
}

async fn push(port: u16, signal: &str, body: Value) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/{signal}"));
    let request =
        request.header("content-type", "application/json").body(Bytes::from(body.to_string()).into());
    assert_eq!(client.send(request.unwrap()).await.unwrap().status(), 200);
}

/// Sends random log records and spans to each port, and adds them to `generated`.
async fn generate(ports: &[u16], random: &mut StdRng, generated: &mut BTreeMap<&str, u64>) {
    for port in ports {
        for body in ["fine", "debug", "invalid", "old"] {
            let count = random.random_range(1..20);
            let records = vec![json!({ "body": { "stringValue": body } }); count];
            push(*port, "logs", json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": records }] }] }))
                .await;
            *generated.entry(body).or_default() += count as u64;
        }

        let span = |_| {
            let status = json!({ "code": random.random_range(1..3) });
            let id = format!("{:032x}", random.random::<u128>());
            json!({ "traceId": id, "spanId": "0000000000000001", "name": "a", "status": status })
        };
        let spans = Vec::from_iter((0..200).map(span));
        push(*port, "traces", json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": spans }] }] })).await;
        *generated.entry("span").or_default() += 200;
    }
}

async fn data(node: &Node, path: &str) -> Value {
    serde_json::from_str::<Value>(&get(&node.url(path)).await.1).unwrap()["data"].take()
}

/// Returns the items that came, were sent, were dropped, were lost, wait for a replay and are pending.
async fn account(node: &Node, items: &str) -> [u64; 6] {
    let flows = data(node, "/api/v1/cluster/flows").await;
    let steps = flows["flows"][items].as_array().cloned().unwrap_or_default();
    let sum = |field: &str| steps.iter().map(|step| step[field].as_i64().unwrap()).sum::<i64>() as u64;
    let now = |field: &str| steps.last().map_or(0, |step| step[field].as_u64().unwrap());
    [sum("came"), sum("sent"), sum("leftOut"), sum("lost"), now("deadLetters"), now("waiting")]
}

async fn wait_for_account(node: &Node, items: &str, is_right: impl Fn([u64; 6]) -> bool) {
    wait_until(&format!("the account of {items} is right"), 2 * TIMEOUT, async || {
        let account = account(node, items).await;
        println!("{items}: {account:?}");
        is_right(account)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn account_equals_what_was_generated_and_stored_and_outlasts_a_rollout() {
    let seed = std::env::var("ACCOUNT_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = StdRng::seed_from_u64(seed);
    let (stored, is_repaired) = (Stored::default(), Arc::new(AtomicBool::new(false)));
    let backend = backend(stored.clone(), is_repaired.clone()).await;
    let config = |port: u16| CONFIG.replace("BACKEND", &backend.url("")).replace("PORT", &port.to_string());

    let options = ClusterOptions { nodes: 3, ..ClusterOptions::new(collector_binary(), config(0)) };
    let cluster = LocalCluster::start(options).await.unwrap();
    let ports = [free_port(), free_port(), free_port()];
    for (node, port) in cluster.nodes().iter().zip(ports) {
        node.reconfigure(&config(port)).await.unwrap();
    }

    let mut generated = BTreeMap::new();
    generate(&ports, &mut random, &mut generated).await;
    let arrived = |body: &str| stored.lock().get(body).copied().unwrap_or(0);
    // A rejected request may take valid records with it into the dead letters.
    let is_right_for_logs = |[came, sent, dropped, lost, letters, pending]: [u64; 6]| {
        let total = generated.values().sum::<u64>() - generated["span"];
        [came, sent, dropped, pending] == [total, arrived("fine") + arrived("invalid"), generated["debug"], 0]
            && sent + dropped + lost + letters == total
            && (1..=generated["old"]).contains(&lost)
    };
    let is_right_for_spans = |[came, sent, dropped, lost, letters, pending]: [u64; 6]| {
        [came, sent, letters, pending] == [generated["span"], arrived("span"), 0, 0]
            && sent + dropped + lost == came
            && lost > 0
    };
    wait_for_account(&cluster.nodes()[0], "log records", is_right_for_logs).await;
    wait_for_account(&cluster.nodes()[0], "spans", is_right_for_spans).await;

    cluster.set_config(&config(0));
    let node = cluster.join().await.unwrap();
    for index in 0..3 {
        cluster.stop(index).await.unwrap();
    }
    wait_for_account(&node, "log records", is_right_for_logs).await;
    wait_for_account(&node, "spans", is_right_for_spans).await;

    let (is_success, text) = run(&node, "status").await;
    assert!(!is_success && text.starts_with("Data was lost"), "{text}");
    for cause in
        ["the backend rejected them", "before decision_wait", "wait for a replay", "Raise num_traces"]
    {
        assert!(text.contains(cause), "{cause} is missing in:\n{text}");
    }
    let history = data(&node, "/api/v1/cluster/history").await.to_string();
    assert!(history.contains("Spans were lost"), "{history}");
    assert_eq!(get(&node.url("/-/healthy")).await.0, 200);

    is_repaired.store(true, Ordering::Relaxed);
    let (_, text) = run(&node, "queue replay").await;
    assert_eq!(arrived("invalid"), generated["invalid"], "{text}");
    wait_for_account(&node, "log records", is_right_for_logs).await;

    // The last node has no peer, so it keeps the records itself.
    cluster.stop(3).await.unwrap();
    cluster.restart(3).await.unwrap();
    let node = cluster.node(3).unwrap();
    wait_for_account(&node, "spans", is_right_for_spans).await;
    let overview: Overview = serde_json::from_value(data(&node, "/api/v1/cluster/overview").await).unwrap();
    assert!(overview.problems.iter().any(|problem| problem.kind == FindingKind::Loss), "{overview:?}");
}

const METRICS_CONFIG: &str = r#"
prometheus.scrape "pods" {
	targets         = [TARGETS]
	scrape_interval = "1s"
	scrape_timeout  = "1s"
	forward_to      = [prometheus.limit.teams.receiver]
}
prometheus.limit "teams" {
	label      = "namespace"
	max_series = 100
	forward_to = [prometheus.relabel.orders.receiver, prometheus.relabel.others.receiver]
}
prometheus.relabel "orders" {
	rule {
		source_labels = ["__name__"]
		regex         = "orders"
		action        = "keep"
	}
	forward_to = [prometheus.remote_write.out.receiver]
}
prometheus.relabel "others" {
	rule {
		source_labels = ["__name__"]
		regex         = "orders|noise"
		action        = "drop"
	}
	forward_to = [prometheus.remote_write.out.receiver]
}
prometheus.remote_write "out" {
	endpoint {
		url = "http://SERVER/write"
		tenant {
			label   = "namespace"
			default = "shared"
		}
		queue_config { batch_send_deadline = "200ms" }
	}
}
"#;

/// Three teams have a pod of the same name. One exceeds its budget, and the backend throttles another.
#[tokio::test(flavor = "multi_thread")]
async fn faults_of_some_tenants_leave_the_account_and_the_verdicts_of_others_right() {
    let (stored, is_repaired) = (Stored::default(), Arc::new(AtomicBool::new(false)));
    let stored_orders = Arc::new(Mutex::new(BTreeSet::new()));
    let (counts, accepts_ads, orders) = (stored.clone(), is_repaired.clone(), stored_orders.clone());
    let server = Server::start(move |request| {
        if request.uri().path() != "/write" {
            let series = if request.uri().path() == "/games" { 300 } else { 3 };
            let orders =
                String::from_iter((0..series).map(|number| format!("orders{{id=\"{number}\"}} 1\n")));
            return build_response(200, format!("noise 1\n{orders}"));
        }
        if request.headers().get("x-scope-orgid").is_some_and(|tenant| tenant == "ads")
            && !accepts_ads.load(Ordering::Relaxed)
        {
            return build_response(429, "ingestion rate limit exceeded");
        }

        let body = snap::raw::Decoder::new().decompress_vec(request.body()).unwrap_or_default();
        let written = WriteRequest::decode(&*body).unwrap();
        let samples: usize = written.timeseries.iter().map(|series| series.samples.len()).sum();
        *counts.lock().entry("samples".to_owned()).or_default() += samples as u64;
        let is_order = |series: &&TimeSeries| series.labels[0].value == "orders";
        for series in written.timeseries.iter().filter(is_order) {
            orders.lock().insert(format!("{:?}", series.labels));
        }
        build_response(204, "")
    })
    .await;

    let target = |team| {
        format!(
            r#"{{ __address__ = "SERVER", __metrics_path__ = "/{team}", namespace = "{team}", pod = "web-0" }}"#
        )
    };
    let config = |targets: &str| {
        METRICS_CONFIG.replace("TARGETS", targets).replace("SERVER", &server.address().to_string())
    };
    let running = config(&["shop", "ads", "games"].map(target).join(", "));
    let cluster =
        LocalCluster::start(ClusterOptions { nodes: 3, ..ClusterOptions::new(collector_binary(), running) })
            .await
            .unwrap();
    let node = cluster.node(0).unwrap();

    explain(&node, "shop/web-0 orders", "Sent: …the tenant \"shop\"").await;
    explain(&node, "ads/web-0 orders", "Not sent: …the tenant \"ads\"…429").await;
    explain(&node, "games/web-0 orders", "Partly sent: …the budget").await;
    let (is_success, text) = run(&node, "status").await;
    assert!(!is_success && text.contains("exceeded a limit") && text.contains("429"), "{text}");

    // A node starts with its share of a budget. `noise` can be one of the hundred series, and shop has three.
    wait_until("games has used its whole budget", TIMEOUT, async || stored_orders.lock().len() >= 99 + 3)
        .await;
    for node in cluster.nodes() {
        node.reconfigure(&config("")).await.unwrap();
    }
    is_repaired.store(true, Ordering::Relaxed);
    wait_for_account(&node, "samples", |[came, sent, dropped, lost, letters, pending]| {
        // `noise` is one of the nine series of a small target. A series that the budget has never admitted
        // needs no staleness marker, so its marker is dropped too.
        [sent, letters, pending] == [stored.lock()["samples"], 0, 0]
            && sent + dropped + lost == came
            && lost > 0
            && (1..=sent / 8 + 301 - 100).contains(&dropped)
    })
    .await;
}
