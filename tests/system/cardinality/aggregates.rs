//! The guide's pipeline through rollouts and failures.

use harness::reduction::rig::{Behavior, Rig};
use harness::reduction::{GUIDE, QUERIES};
use harness::{TIMEOUT, get, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use loadtest::relay::PartitionMode;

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
    wait_until("the explorer counts the pushed series", TIMEOUT, async || {
        serde_json::from_str::<serde_json::Value>(&get(&explorer).await.1).unwrap()["data"]["series"] == 8
    })
    .await;
}
