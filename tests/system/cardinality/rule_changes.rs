//! Rules are split and narrowed, and the component is removed, on one node after the other.

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::reduction::GUIDE;
use harness::reduction::rig::Rig;
use harness::sleep_secs;
use loadtest::clock::now_ms;

const WORKERS: &str = "sum(workers)";
const QUERIES: [&str; 3] =
    ["sum by (code) (rate(requests_total[14s]))", "sum by (le) (rate(wait_seconds_bucket[14s]))", WORKERS];

/// The first rule of the guide for one of its metrics.
const SPLIT_RULE: &str = r#"rule {
    match             = "wait_seconds_bucket"
    without           = ["instance", "original_path", "cpu"]
    interval          = "2s"
    outputs           = ["total"]
    keep_metric_names = true
}
clustering {"#;

#[tokio::test(flavor = "multi_thread")]
async fn splitting_a_rule_changes_no_result() {
    with_deadlines(async || {
        let rig = Rig::start(2, 1, GUIDE).await;
        rig.wait_for_agreement(&QUERIES).await;
        let start = now_ms();

        let without_buckets = GUIDE.replace("\"requests_total|wait_seconds_bucket|", "\"requests_total|");
        rig.roll_out(&without_buckets.replacen("clustering {", SPLIT_RULE, 1)).await;
        sleep_secs(10).await;

        rig.assert_no_spikes(&QUERIES, start).await;
        assert_eq!(rig.reduced.evaluate("count(wait_seconds_bucket)", now_ms()).await, Some(3.0));
        assert_eq!(rig.reduced.evaluate("sum(resets(wait_seconds_bucket[5m]))", now_ms()).await, Some(0.0));
        for query in QUERIES {
            let difference = rig.difference(query, &(start..now_ms() - 3000), 0.1).await;
            expect_on_time(difference.is_none(), difference.unwrap_or_default());
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn narrowing_a_rule_and_removing_the_component_count_no_series_twice() {
    let rig = Rig::start(2, 1, GUIDE).await;
    rig.wait_for_agreement(&[WORKERS]).await;
    let start = now_ms();

    let narrowed = GUIDE.replace("=~\"workers\"", "=~\"workers\", instance=~\"pod-[1-4]\"");
    rig.roll_out(&narrowed).await;
    sleep_secs(5).await;
    rig.wait_for_agreement(&[WORKERS]).await;
    assert_eq!(rig.reduced.evaluate("count(workers)", now_ms()).await, Some(5.0));

    let (relabeling, _) = GUIDE.split_once("prometheus.aggregate \"default\"").unwrap();
    rig.roll_out(&relabeling.replace("prometheus.aggregate.default", "prometheus.remote_write.reduced"))
        .await;
    rig.wait_for_agreement(&[WORKERS]).await;

    rig.assert_no_spikes(&[WORKERS], start).await;
}
