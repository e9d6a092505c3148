//! Keeps `deploy/mixin` up to date. Its alerts pass their promtool tests, a running cluster exposes every
//! metric that an alert, rule or panel uses, and the metrics for Alloy's dashboards exist. The queries and
//! metric names in the production guide are valid too.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use harness::loss_counters::loss_counters;
use harness::mixin::rules;
use harness::{
    Collector, TIMEOUT, collector_binary, debian_program, free_port, get, metrics, promql, repository_path,
    wait_until,
};
use loadtest::alloy::Pipeline;
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use loadtest::receiver::Receiver;
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Verifier, VerifierOptions};
use rig::aggregation::Setup;
use serde_json::{Value, json};
use tokio::process::Command;

const TEAMS_REASON: &str = "it needs teams on Kubernetes; tests/e2e/acceptance/teams.py runs the queries";
const LIMIT_REASON: &str = "only nodes with prometheus.limit have series budgets";
const PROFILES_REASON: &str = "only nodes with pyroscope components have profiles";
const KAFKA_REASON: &str = "only a Kafka source that reaches a broker has partitions";

/// Metrics that the mixin uses but a healthy cluster does not expose, each with the reason.
const CONDITIONAL_METRICS: &[(&str, &str)] = &[
    ("collector_aggregate_problems_total", "a rule has to lose part of its input"),
    ("alloy_component_evaluation_slow_seconds", "an evaluation has to take longer than a minute"),
    (
        "collector_cluster_certificate_not_before_timestamp_seconds",
        "only nodes with --cluster.enable-tls have certificates",
    ),
    (
        "collector_cluster_certificate_not_after_timestamp_seconds",
        "only nodes with --cluster.enable-tls have certificates",
    ),
    ("collector_component_failing", "a component has to fail"),
    ("collector_lost_items_total", "items have to be lost"),
    ("collector_endpoint_rejected_ratio", "a receiver has to reject a large share of the data"),
    ("collector_operator_broken_monitors", "only nodes with a prometheus.operator component have monitors"),
    ("collector_prometheus_limit_dropped_samples_total", LIMIT_REASON),
    ("collector_prometheus_limit_excess_series", LIMIT_REASON),
    ("collector_prometheus_limit_max_series", LIMIT_REASON),
    ("collector_prometheus_limit_series", LIMIT_REASON),
    ("collector_rate_limit_admitted_total", TEAMS_REASON),
    ("collector_rate_limit_dropped_total", TEAMS_REASON),
    ("collector_rate_limit_rate", TEAMS_REASON),
    ("collector_remote_write_tenant_samples_total", TEAMS_REASON),
    ("collector_team_namespace_info", TEAMS_REASON),
    ("collector_operator_monitor_problem", TEAMS_REASON),
    ("pyroscope_write_dropped_profiles_total", PROFILES_REASON),
    ("collector_source_kafka_lag_messages", KAFKA_REASON),
    ("collector_source_kafka_skipped_messages_total", KAFKA_REASON),
];

/// The pages of the production guide, relative to `docs`.
const GUIDE_PAGES: [&str; 5] = [
    "concepts/memory.md",
    "operate/alerts.md",
    "operate/production-checklist.md",
    "operate/sizing.md",
    "operate/upgrades.md",
];
/// The prefixes that distinguish metric names from argument names and label values in the guide.
const METRIC_PREFIXES: [&str; 7] =
    ["alloy_", "cluster_", "collector_", "loki_", "otelcol_", "prometheus_", "scrape_"];

/// Metrics in the guide that the test's cluster does not expose, each with the file that defines it and the
/// prefix that the file adds to the name.
const DEFINED_METRICS: &[(&str, &str, &str)] = &[
    ("collector_queue_partitions", "crates/framework/sink/src/counters.rs", "collector_queue_"),
    ("scrape_duration_seconds", "crates/engines/scrape/src/series/report.rs", ""),
    ("scrape_series_limit_samples_dropped", "crates/engines/scrape/src/series/report.rs", ""),
];

/// Metrics used by the clustering and resource dashboards and the alerts of Alloy's mixin, plus Alloy's other
/// cluster metrics.
const ALLOY_METRICS: [&str; 40] = [
    "alloy_build_info",
    "alloy_config_hash",
    "alloy_component_controller_running_components",
    "alloy_component_dependencies_wait_seconds_bucket",
    "alloy_component_evaluation_seconds_bucket",
    "alloy_resources_machine_rx_bytes_total",
    "alloy_resources_machine_tx_bytes_total",
    "alloy_resources_process_cpu_seconds_total",
    "alloy_resources_process_resident_memory_bytes",
    "cluster_minimum_size",
    "cluster_node_gossip_alive_peers",
    "cluster_node_gossip_broadcasts_total",
    "cluster_node_gossip_health_score",
    "cluster_node_gossip_proto_version",
    "cluster_node_gossip_received_events_total",
    "cluster_node_info",
    "cluster_node_lamport_time",
    "cluster_node_peers",
    "cluster_node_update_duration_seconds_bucket",
    "cluster_node_update_observers",
    "cluster_node_updating",
    "cluster_ready_for_traffic",
    "cluster_transport_rx_bytes_total",
    "cluster_transport_rx_packet_queue_length",
    "cluster_transport_rx_packets_failed_total",
    "cluster_transport_rx_packets_total",
    "cluster_transport_stream_rx_bytes_total",
    "cluster_transport_stream_rx_packets_failed_total",
    "cluster_transport_stream_rx_packets_total",
    "cluster_transport_stream_tx_bytes_total",
    "cluster_transport_stream_tx_packets_failed_total",
    "cluster_transport_stream_tx_packets_total",
    "cluster_transport_streams",
    "cluster_transport_tx_bytes_total",
    "cluster_transport_tx_packet_queue_length",
    "cluster_transport_tx_packets_failed_total",
    "cluster_transport_tx_packets_total",
    "prometheus_remote_storage_samples_total",
    "prometheus_scrape_targets_gauge",
    "prometheus_scrape_targets_moved_total",
];

fn dashboards() -> Vec<(String, Value)> {
    let files = std::fs::read_dir(repository_path("deploy/mixin/dashboards"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        (name, serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap())
    };
    files.map(read).collect()
}

/// Returns the metrics that the mixin uses, each with its location.
fn used_metrics() -> BTreeMap<String, String> {
    let mut used = BTreeMap::new();
    let mut record = |expression: &str, location: &str| {
        for name in promql::metrics(expression) {
            used.insert(name, location.to_owned());
        }
    };
    for rule in rules("alerts.yaml").into_iter().chain(rules("rules.yaml")) {
        record(&rule.expr, &rule.alert.or(rule.record).unwrap());
    }
    for (name, dashboard) in dashboards() {
        for panel in dashboard["panels"].as_array().unwrap() {
            for target in panel["targets"].as_array().into_iter().flatten() {
                record(target["expr"].as_str().unwrap(), &format!("{name}: {}", panel["title"]));
            }
        }
        for variable in dashboard["templating"]["list"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|variable| variable["type"] == "query")
        {
            let query = variable["query"]["query"].as_str().unwrap();
            let (metric, _label) = query.strip_prefix("label_values(").unwrap().rsplit_once(',').unwrap();
            record(metric, &format!("{name}: {}", variable["name"]));
        }
    }
    used
}

/// Returns the PromQL expressions in the guide's code spans and `promql` blocks, including bare metric names.
fn guide_queries() -> Vec<String> {
    let has_metric = |code: &str| {
        let mut words = code.split([' ', '(']);
        words.any(|word| METRIC_PREFIXES.iter().any(|prefix| word.starts_with(*prefix)))
    };
    let mut queries = Vec::new();
    for page in GUIDE_PAGES {
        let text = std::fs::read_to_string(repository_path("docs").join(page)).unwrap();
        for code in text.split('`').skip(1).step_by(2) {
            if let Some(query) = code.strip_prefix("promql\n") {
                queries.push(query.to_owned());
            } else if has_metric(code) && !code.contains("_*") {
                queries.push(code.to_owned());
            }
        }
    }
    assert!(queries.len() >= 20, "{queries:?}");
    queries
}

/// Returns whether `name` is in [`DEFINED_METRICS`] and its file still defines it.
fn is_defined_in_source(name: &str) -> bool {
    DEFINED_METRICS.iter().filter(|(metric, _, _)| *metric == name).any(|(_, file, prefix)| {
        let source = std::fs::read_to_string(repository_path(file)).unwrap();
        source.contains(&format!("\"{}\"", name.strip_prefix(*prefix).unwrap()))
    })
}

/// Returns the metric names that the nodes of a running cluster expose.
async fn exposed_metrics() -> BTreeSet<String> {
    let interval = Duration::from_secs(1);
    let targets =
        Targets::start(TargetOptions { targets: 6, series: 10, tick: interval, ..TargetOptions::default() })
            .await
            .unwrap();
    let receiver = Receiver::start(Verifier::new(VerifierOptions::new(interval))).await.unwrap();
    let batch_deadline = Some(Duration::from_millis(200));
    let pipeline = Pipeline {
        relabel_rules: 2,
        batch_deadline,
        extra_blocks: Setup { metric: "up", scrape_interval_ms: 1000 }.component(""),
        ..Pipeline::new(targets.sd_url(), receiver.url(), interval)
    };
    let cluster =
        LocalCluster::start(ClusterOptions::new(collector_binary(), pipeline.to_string())).await.unwrap();
    wait_until("samples are sent and clock skew is measured", Duration::from_secs(30), || async {
        let text = cluster.node(0).unwrap().metrics().await.unwrap_or_default();
        let sent = loadtest::local_cluster::metric_sum(&text, "prometheus_remote_storage_samples_total")
            .unwrap_or_default();
        sent > 0.0 && text.contains("collector_cluster_clock_skew_seconds{")
    })
    .await;
    let mut exposed = BTreeSet::new();
    for node in cluster.nodes() {
        exposed.extend(metric_names(&metrics(&node).await));
    }
    exposed
}

/// Returns the metric names in a response of `/metrics`.
fn metric_names(text: &str) -> BTreeSet<String> {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    samples.filter_map(|line| line.split(['{', ' ']).next()).map(str::to_owned).collect()
}

/// Returns the metric names that a node exposes after it has forwarded a log line and each OTLP signal.
async fn log_and_otlp_metrics() -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("application.log");
    std::fs::write(&log, "started\n").unwrap();

    let otlp_address = format!("127.0.0.1:{}", free_port());
    let environment = [
        ("LOG_FILE", log.display().to_string()),
        ("LOKI_PORT", free_port().to_string()),
        ("OTLP_ADDRESS", otlp_address.clone()),
        ("BACKEND_ADDRESS", format!("127.0.0.1:{}", free_port())),
    ];
    let node =
        Collector::with(include_str!("mixin.alloy")).envs(environment).node("node", None).start().await;

    send_each_signal(&otlp_address).await;

    let url = node.url("/metrics");
    wait_until("the log line is sent", TIMEOUT, || async {
        let (_, text) = get(&url).await;
        loadtest::local_cluster::metric_sum(&text, "loki_write_sent_entries_total").unwrap_or_default() > 0.0
    })
    .await;

    metric_names(&get(&url).await.1)
}

/// Sends one span, one data point and one log record to an OTLP/HTTP receiver.
async fn send_each_signal(address: &str) {
    let span = json!({"name": "GET /", "traceId": "1".repeat(32), "spanId": "2".repeat(16)});
    let metric = json!({"name": "temperature", "gauge": {"dataPoints": [{"asDouble": 20}]}});
    let requests = [
        ("traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]})),
        ("metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})),
        ("logs", json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{}]}]}]})),
    ];

    // The first response of any kind shows that the receiver is listening.
    get(&format!("http://{address}/")).await;

    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    for (signal, body) in requests {
        let request = http::Request::post(format!("http://{address}/v1/{signal}"))
            .header("content-type", "application/json")
            .body(Bytes::from(body.to_string()).into())
            .unwrap();
        let response = client.send(request).await.unwrap();
        assert!(response.status().is_success(), "{signal}: {}", response.status());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_exposes_every_metric_used_by_mixin_and_alloy_dashboards() {
    let mut exposed = exposed_metrics().await;
    exposed.extend(log_and_otlp_metrics().await);

    let recorded: BTreeSet<String> = rules("rules.yaml").into_iter().filter_map(|rule| rule.record).collect();
    let is_exempt = |name: &str| CONDITIONAL_METRICS.iter().any(|(metric, _)| *metric == name);
    let read = used_metrics();
    // These nodes run few of the components that can discard input, so those names are found in the sources.
    let loss_counters = loss_counters();
    let missing: Vec<_> = read
        .iter()
        .filter(|(name, user)| *user != "CollectorInputDiscarded" || !loss_counters.contains(*name))
        .filter(|(name, _)| !exposed.contains(*name) && !recorded.contains(*name) && !is_exempt(name))
        .collect();
    assert!(missing.is_empty(), "the mixin uses metrics that no node exposes: {missing:#?}");
    let missing_alloy: Vec<_> = ALLOY_METRICS.iter().filter(|name| !exposed.contains(**name)).collect();
    assert!(missing_alloy.is_empty(), "metrics for Alloy's dashboards are missing: {missing_alloy:?}");
    let unused: Vec<_> = CONDITIONAL_METRICS.iter().filter(|(name, _)| !read.contains_key(*name)).collect();
    assert!(unused.is_empty(), "the mixin does not use these exempted metrics: {unused:?}");
    // The guide can name a histogram without a suffix.
    let is_exposed = |name: &str| exposed.contains(name) || exposed.contains(&format!("{name}_count"));
    let unknown: Vec<String> = guide_queries()
        .into_iter()
        .flat_map(|query| promql::metrics(&query))
        .filter(|name| !is_exposed(name) && !is_exempt(name) && !is_defined_in_source(name))
        .collect();
    assert!(unknown.is_empty(), "the guide names metrics that do not exist: {unknown:?}");
}

#[tokio::test]
async fn queries_in_the_production_guide_parse() {
    let rule = |(index, query): (usize, &String)| json!({"record": format!("query_{index}"), "expr": query});
    let rules: Vec<Value> = guide_queries().iter().enumerate().map(rule).collect();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rules.yaml");
    std::fs::write(&file, json!({"groups": [{"name": "guide", "rules": rules}]}).to_string()).unwrap();
    let mut command = Command::new(debian_program("promtool"));
    let output = command.args(["check", "rules"]).arg(&file).output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn alerts_pass_their_tests_in_promtool() {
    for arguments in
        [&["check", "rules", "alerts.yaml", "rules.yaml"][..], &["test", "rules", "alerts_test.yaml"]]
    {
        let mut command = Command::new(debian_program("promtool"));
        let output =
            command.args(arguments).current_dir(repository_path("deploy/mixin")).output().await.unwrap();
        let combined_output =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "{combined_output}");
    }
}
