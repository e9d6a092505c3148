//! Nodes restart with other rules, after a crash, and all at once.

use harness::reduction::rig::{self, Behavior, Rig};
use harness::reduction::{GUIDE, QUERIES};
use harness::{TIMEOUT, sleep_secs, wait_until};
use loadtest::clock::now_ms;

const WORKERS: &str = "sum(workers)";

/// Returns the guide's pipeline without the aggregation and the limit.
fn without_aggregation() -> String {
    let (relabeling, _) = GUIDE.split_once("prometheus.aggregate \"default\"").unwrap();
    relabeling.replace("prometheus.aggregate.default", "prometheus.remote_write.reduced")
}

async fn restart_with(rig: &Rig, nodes: usize, pipeline: &str) {
    rig.cluster.set_config(&rig::config(pipeline));

    for node in 0..nodes {
        rig.cluster.stop(node).await.unwrap();
        rig.cluster.restart(node).await.unwrap();
        sleep_secs(3).await;
    }
}

async fn assert_restarts_count_no_series_twice(nodes: usize) {
    let rig = Rig::start(nodes, 1, GUIDE).await;
    rig.wait_for_agreement(&[WORKERS]).await;
    let start = now_ms();

    restart_with(&rig, nodes, &GUIDE.replace("=~\"workers\"", "=~\"workers\", instance=~\"pod-[1-4]\""))
        .await;
    rig.wait_for_agreement(&[WORKERS]).await;

    restart_with(&rig, nodes, &without_aggregation()).await;
    rig.wait_for_agreement(&[WORKERS, "count(workers)"]).await;

    rig.assert_no_spikes(&[WORKERS], start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_with_fewer_rules_counts_no_series_twice() {
    assert_restarts_count_no_series_twice(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_with_fewer_rules_counts_no_series_twice() {
    assert_restarts_count_no_series_twice(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_that_is_added_across_a_crash_counts_no_series_twice() {
    let rig = Rig::start(1, 1, &without_aggregation()).await;
    rig.wait_for_agreement(&[WORKERS]).await;
    let start = now_ms();

    rig.cluster.node(0).unwrap().kill();
    rig.cluster.set_config(&rig::config(GUIDE));
    rig.cluster.restart(0).await.unwrap();

    wait_until("the sum has one series", TIMEOUT, async || {
        rig.reduced.evaluate("count(workers) and sum(workers) == 36", now_ms()).await == Some(1.0)
    })
    .await;

    rig.assert_no_spikes(&[WORKERS], start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_keep_their_budget_through_a_restart_of_the_whole_cluster() {
    let rig = Rig::start(2, 1, GUIDE).await;
    rig.wait_for_agreement(&[WORKERS, "count(count by (code) (requests_total))"]).await;

    *rig.behavior.lock() = Behavior::Flooding;
    sleep_secs(6).await;

    rig.cluster.stop_all().await;
    let (first, second) = tokio::join!(rig.cluster.restart(0), rig.cluster.restart(1));
    first.unwrap();
    second.unwrap();

    // After this time, no result depends on the samples of the previous processes.
    sleep_secs(14).await;
    rig.wait_for_agreement(&QUERIES[..3]).await;
}
