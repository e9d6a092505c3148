//! The rules that `collector usage recommend` prints keep the results of the queries that it has read.

use std::process::Output;

use loadtest::clock::now_ms;
use serde_json::{Value, json};
use testkit::server::{Server, build_response};
use tokio::process::Command;

use super::rig::{self, Rig};
use crate::support::{TIMEOUT, collector, sleep_secs, wait_until};

const UNCHANGED: &str =
    "prometheus.relabel \"usage\" { forward_to = [prometheus.remote_write.reduced.receiver] }";

async fn usage(arguments: &[&str]) -> Output {
    Command::new(collector()).arg("usage").args(arguments).output().await.unwrap()
}

/// Returns the report for a dashboard with these queries, once all targets are counted.
async fn recommend(rig: &Rig, queries: &[&str], flags: &[&str]) -> Value {
    let targets: Vec<_> = queries.iter().map(|query| json!({"expr": query})).collect();
    let dashboard = rig.cluster.dir().join("dashboard.json");
    std::fs::write(&dashboard, json!({"panels": [{"targets": targets}]}).to_string()).unwrap();

    let server = rig.cluster.node(0).unwrap().address();
    let command = ["recommend", "-ojson", "--component=prometheus.remote_write.reduced", "--server", &server];
    let arguments = [&command, &["--dashboards", dashboard.to_str().unwrap()][..], flags].concat();

    let report = parking_lot::Mutex::new(Value::Null);
    wait_until("the inventory has the series of the database", TIMEOUT, async || {
        let stored = rig.raw.evaluate("count({job!=\"\"}) and sum(up) == 9", now_ms()).await;
        let latest: Value = serde_json::from_slice(&usage(&arguments).await.stdout).unwrap_or_default();

        // A target that is moving is missing from an inventory.
        let has_exporter = latest["plan"]["droppedMetrics"]["node_load1"].is_number();
        let is_complete = has_exporter && latest["plan"]["savings"]["series"].as_f64() == stored;
        *report.lock() = latest;
        is_complete
    })
    .await;
    report.into_inner()
}

/// Applies the rules, and waits until the recent series of the second database are as many as predicted.
async fn apply(rig: &Rig, report: &Value) {
    let savings = |name: &str| report["plan"]["savings"][name].as_f64().unwrap();
    let predicted = savings("series") - savings("byMetric") - savings("byValue") - savings("byAggregation");
    assert!(predicted < savings("series") / 2.0, "{report:#}");

    rig.roll_out(report["rules"].as_str().unwrap()).await;
    wait_until(&format!("{predicted} series remain"), TIMEOUT, async || {
        rig.reduced.evaluate("count(last_over_time({job!=\"\"}[6s]))", now_ms()).await == Some(predicted)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn drops_change_no_result() {
    let selectors = [
        r#"node_cpu_seconds_total{mode="idle"}"#,
        r#"node_cpu_seconds_total{mode=~"user|sys.*"}"#,
        r#"{__name__=~"node_memory_MemAvail.+"}"#,
        r#"requests_total{code!="200", path!~"/user/1.*"}"#,
        "workers",
    ];
    let forms = [
        "M",
        "count_over_time(M[6s])",
        "max by (mode) (timestamp(M))",
        "count(M offset 1s)",
        "M * on (instance) group_left up",
    ];
    let queries: Vec<String> =
        forms.iter().flat_map(|form| selectors.map(|selector| form.replace('M', selector))).collect();
    let queries: Vec<&str> = queries.iter().map(String::as_str).collect();

    let rig = Rig::start(2, 1, UNCHANGED).await;
    let report = recommend(&rig, &queries, &[]).await;
    let start = now_ms();
    apply(&rig, &report).await;

    let period = start..now_ms();
    sleep_secs(3).await;
    rig.cluster.stop_all().await;
    for query in queries {
        assert_eq!(rig.difference(query, &period, 0.0).await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregation_keeps_the_allowed_forms_and_check_rejects_the_others() {
    let queries = ["sum by (code) (rate(requests_total[10s]) * 60)", "sum by (queue) (queue_length)"];
    let rig = Rig::start(2, 1, UNCHANGED).await;
    let untyped = recommend(&rig, &queries, &["--aggregate"]).await;
    assert_eq!(untyped["plan"]["savings"]["byAggregation"], 0);
    assert_eq!(untyped["plan"]["untypedMetrics"], json!(["queue_length", "requests_total"]));

    let with_types =
        rig::config(UNCHANGED).replace("scrape_timeout", "honor_metadata = true\nscrape_timeout");
    for node in rig.cluster.nodes() {
        node.reconfigure(&with_types).await.unwrap();
    }
    wait_until("the types are known", TIMEOUT, async || {
        recommend(&rig, &queries, &["--aggregate"]).await["plan"]["untypedMetrics"] == json!([])
    })
    .await;
    let report = recommend(&rig, &queries, &["--aggregate"]).await;
    assert!(report["plan"]["delay"].is_string(), "{report:#}");

    apply(&rig, &report).await;
    rig.wait_for_agreement(&queries).await;

    let [rules, panel] =
        ["usage.alloy", "query.txt"].map(|name| rig.cluster.dir().join(name).display().to_string());
    std::fs::write(&rules, report["rules"].as_str().unwrap()).unwrap();
    let check = async |query: &str| {
        std::fs::write(&panel, query).unwrap();
        usage(&["check", &rules, "--queries", &panel]).await.status.code()
    };

    assert_eq!(check(&queries.join("\n")).await, Some(0));
    for excluded in [
        "avg(queue_length)",
        "count(queue_length)",
        "stddev(queue_length)",
        "quantile(0.5, queue_length)",
        "topk(1, queue_length)",
        "sum(queue_length > 20)",
        "sum(queue_length * on (instance) group_left up)",
        "max(rate(requests_total[10s]))",
        "sum(last_over_time(requests_total[6s]))",
        "count_over_time(workers[6s])",
    ] {
        assert!(rig.difference(excluded, &(now_ms()..now_ms()), 0.1).await.is_some(), "{excluded}");
        assert_eq!(check(excluded).await, Some(1), "{excluded}");
    }
}

#[tokio::test]
async fn grafana_is_read_completely_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("usage.alloy");
    let rule = "rule {\nsource_labels = [\"__name__\"]\nregex = \"orders\"\naction = \"drop\"\n}";
    std::fs::write(&rules, format!("prometheus.relabel \"usage\" {{\n{rule}\n}}")).unwrap();

    for (status, expected) in
        [(200, "Shop: needs the dropped metric orders"), (403, "uid/b: the status is 403")]
    {
        let grafana = Server::start(move |request| {
            let library_panel = json!({"uid": "p", "name": "P", "model": {"targets": [{"expr": "orders"}]}});
            let (status, body) =
                match (request.uri().path(), request.uri().query().and_then(|query| query.chars().last())) {
                    ("/api/library-elements", Some('1')) => {
                        (200, json!({"result": {"elements": [library_panel]}}))
                    }
                    ("/api/library-elements", _) => (200, json!({"result": {"elements": []}})),
                    ("/api/search", Some('1')) => (200, json!([{"uid": "a"}])),
                    ("/api/search", Some('2')) => (200, json!([{"uid": "b"}])),
                    ("/api/dashboards/uid/b", _) => {
                        (status, json!({"title": "Shop", "panels": [{"libraryPanel": {"uid": "p"}}]}))
                    }
                    _ => (200, json!([])),
                };
            build_response(status, body.to_string())
        })
        .await;

        let url = format!("http://me:hunter2@{}", grafana.address());
        let output = usage(&["check", rules.to_str().unwrap(), "--grafana", &url]).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(1) && text.contains(expected) && !text.contains("hunter2"),
            "{text}"
        );
    }
}
