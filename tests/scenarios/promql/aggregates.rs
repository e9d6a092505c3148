//! The guide's pipeline through rollouts and failures.

use loadtest::clock::now_ms;
use loadtest::relay::PartitionMode;

use super::rig::{Behavior, Rig};
use crate::support::deadlines::{expect_on_time, with_deadlines};
use crate::support::{get, sleep_secs};

pub const GUIDE: &str = include_str!("guide.alloy");

/// The matcher has the effect of a receiver that has elected the second replica.
pub const QUERIES: [&str; 4] = [
    r#"sum by (code) (rate(requests_total{__replica__!="r0"}[14s]))"#,
    r#"histogram_quantile(0.5, sum by (le) (rate(wait_seconds_bucket{__replica__!="r0"}[14s])))"#,
    r#"sum(workers{__replica__!="r0"})"#,
    r#"sum(rate(node_cpu_seconds_total{__replica__!="r0"}[14s]))"#,
];

#[tokio::test(flavor = "multi_thread")]
async fn replaced_exporter_and_late_counters_cause_no_spike() {
    let mut rig = Rig::start(1, 1, GUIDE).await;
    let start = now_ms();
    *rig.behavior.lock() = Behavior::Incomplete;
    rig.wait_for_agreement(&QUERIES[2..3]).await;

    rig.replace_exporter().await;
    for behavior in [Behavior::Normal, Behavior::Failing, Behavior::Normal] {
        *rig.behavior.lock() = behavior;
        sleep_secs(2).await;
    }

    rig.wait_for_agreement(&QUERIES).await;
    rig.assert_no_spikes(&QUERIES, start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_edit_and_rolling_restart_change_no_result_behind_a_full_limit() {
    with_deadlines(async || {
        let rig = Rig::start(2, 1, GUIDE).await;
        rig.wait_for_agreement(&QUERIES).await;
        let start = now_ms();

        *rig.behavior.lock() = Behavior::Flooding;
        rig.roll_out(&GUIDE.replace("=~\"", "=~\"another|")).await;
        for node in 0..2 {
            rig.cluster.stop(node).await.unwrap();
            rig.cluster.restart(node).await.unwrap();
        }
        sleep_secs(14).await;

        rig.wait_for_agreement(&QUERIES).await;
        rig.assert_no_spikes(&QUERIES, start).await;
        for query in &QUERIES[..3] {
            let difference = rig.difference(query, &(start..now_ms() - 3000), 0.1).await;
            expect_on_time(difference.is_none(), difference.unwrap_or_default());
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partition_and_crash_of_replicas_cause_no_spike() {
    let rig = Rig::start(3, 2, GUIDE).await;
    rig.wait_for_agreement(&QUERIES).await;
    let start = now_ms();

    let isolated = rig.cluster.node(0).unwrap();
    let partition = rig.cluster.partition(std::slice::from_ref(&isolated), PartitionMode::Stall);
    sleep_secs(20).await;
    let (_, health) = get(&isolated.url("/api/v0/web/components/prometheus.aggregate.default")).await;
    assert!(health.contains("lost contact with the majority"), "{health}");

    rig.cluster.heal(partition);
    sleep_secs(14).await;
    rig.cluster.node(1).unwrap().kill();
    sleep_secs(14).await;

    rig.wait_for_agreement(&QUERIES).await;
    rig.assert_no_spikes(&QUERIES, start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_that_several_targets_have_count_once() {
    let queries = [r#"sum by (code) (rate(requests_total{twin=""}[14s]))"#, r#"sum(workers{twin=""})"#];
    let merging = GUIDE.replacen("rule {", "rule {\nregex = \"twin\"\naction = \"labeldrop\"\n}\nrule {", 1);

    let rig = Rig::start(2, 1, &merging).await;
    rig.wait_for_agreement(&queries[1..]).await;
    let start = now_ms();

    rig.scrape_pods_twice();
    sleep_secs(14).await;

    rig.wait_for_agreement(&queries).await;
    rig.assert_no_spikes(&queries, start).await;
    assert_eq!(rig.raw.evaluate("count(workers)", now_ms()).await, Some(16.0));
}

#[cfg(feature = "otelcol")]
#[tokio::test(flavor = "multi_thread")]
async fn pushed_counters_are_aggregated_and_counted() {
    let through_otlp = r#"
        otelcol.receiver.prometheus "in" {
            output { metrics = [otelcol.exporter.prometheus.out.input] }
        }
        otelcol.exporter.prometheus "out" {
            forward_to = [prometheus.aggregate.default.receiver]
        }"#;
    let pipeline = GUIDE
        .replace("[prometheus.aggregate.default.", "[otelcol.receiver.prometheus.in.")
        .replacen("rule {", "rule {\ntarget_label = \"via\"\nreplacement = \"otlp\"\n}\nrule {", 1)
        .replace("aggregate \"default\" {", "aggregate \"default\" {\nexclusive_pushes = true");

    let rig = Rig::start(1, 1, &(pipeline + through_otlp)).await;
    let explorer =
        rig.cluster.node(0).unwrap().url("/api/v1/cluster/cardinality?stage=sent&metric=workers&label=via");
    get(&explorer).await;

    rig.wait_for_agreement(&QUERIES).await;
    assert_eq!(rig.reduced.evaluate("count(requests_total)", now_ms()).await, Some(2.0));

    // Only the pushed copies have this label.
    crate::support::wait_until(
        "the explorer counts the pushed series",
        crate::support::TIMEOUT,
        async || {
            serde_json::from_str::<serde_json::Value>(&get(&explorer).await.1).unwrap()["data"]["series"] == 8
        },
    )
    .await;
}
