//! The aggregation that `collector usage recommend` prints keeps the results of the queries that it has read.

use harness::reduction::rig::{self, Rig};
use harness::reduction::usage::{UNCHANGED, apply, recommend, usage};
use harness::{TIMEOUT, wait_until};
use loadtest::clock::now_ms;
use serde_json::json;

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
