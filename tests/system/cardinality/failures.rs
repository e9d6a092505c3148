//! The guide's pipeline in a cluster that loses its majority, and under a chaos schedule.

use ::rig::chaos::{Impairment, Schedule, Workload, WorkloadRun};
use harness::reduction::rig::{self, Rig};
use harness::reduction::{GUIDE, QUERIES};
use harness::{collector_binary, get, sleep_secs};
use loadtest::clock::now_ms;
use loadtest::relay::PartitionMode;

const HEALTH_PATH: &str = "/api/v0/web/components/prometheus.aggregate.default";
/// The range of the queries. After this time, no result depends on earlier samples of a counter.
const RANGE_SECS: u64 = 14;
/// Its partition of 10 s overlaps a permanent kill and joins. Two more kills, a restart and leaves follow.
const DEFAULT_SEED: u64 = 4;

/// Returns the schedule that `cargo xtask chaos` runs for the seed in `CHAOS_SEED`, if that is set.
fn chaos_schedule() -> Schedule {
    match std::env::var("CHAOS_SEED") {
        Ok(seed) => Schedule::new(seed.parse().expect("CHAOS_SEED must be a number"), None),
        Err(_) => Schedule::new(DEFAULT_SEED, Some(Impairment::Partition)),
    }
}

/// Returns the guide's pipeline for a cluster whose majority does not return.
fn forgetting_lost_nodes() -> String {
    GUIDE.replacen("enabled = true", "enabled = true\nforget_lost_nodes = true", 1)
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_connections_and_a_restart_in_the_minority_cause_no_spike() {
    // The split outlasts this time.
    let rig = Rig::start_with_arguments(2, 1, GUIDE, &["--cluster.forget-after=3s"]).await;
    rig.wait_for_agreement(&QUERIES).await;
    let start = now_ms();

    let minority = rig.cluster.node(1).unwrap();
    let assert_minority_is_excluded = async || {
        let (_, health) = get(&minority.url(HEALTH_PATH)).await;
        assert!(health.contains("lost contact with the majority") && health.contains("node-1"), "{health}");
    };

    let partition = rig.cluster.partition(std::slice::from_ref(&minority), PartitionMode::Refuse);
    sleep_secs(RANGE_SECS).await;
    rig.assert_no_spikes(&QUERIES, start).await;
    assert_minority_is_excluded().await;

    rig.cluster.stop(1).await.unwrap();
    rig.cluster.restart(1).await.unwrap();
    sleep_secs(RANGE_SECS).await;
    assert_minority_is_excluded().await;

    rig.cluster.heal(partition);
    sleep_secs(RANGE_SECS).await;
    rig.wait_for_agreement(&QUERIES).await;
    rig.assert_no_spikes(&QUERIES, start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn split_causes_no_spike_in_totals_within_a_scrape() {
    let pipeline = r#"
        prometheus.relabel "usage" { forward_to = [prometheus.aggregate.default.receiver] }
        prometheus.aggregate "default" {
            forward_to = [prometheus.remote_write.reduced.receiver]
            rule {
                match             = "requests_total"
                without           = ["path"]
                outputs           = ["total"]
                keep_metric_names = true
            }
        }"#;
    let rig = Rig::start(2, 1, pipeline).await;
    rig.wait_for_agreement(&QUERIES[..1]).await;
    let start = now_ms();

    let minority = rig.cluster.node(1).unwrap();
    let partition = rig.cluster.partition(std::slice::from_ref(&minority), PartitionMode::Refuse);
    sleep_secs(RANGE_SECS).await;
    let (_, health) = get(&minority.url(HEALTH_PATH)).await;
    assert!(health.contains("lost contact with the majority"), "{health}");

    rig.cluster.heal(partition);
    sleep_secs(RANGE_SECS).await;
    rig.wait_for_agreement(&QUERIES[..1]).await;
    rig.assert_no_spikes(&QUERIES[..1], start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn second_of_two_nodes_resumes_after_the_first_has_vanished() {
    let rig =
        Rig::start_with_arguments(2, 1, &forgetting_lost_nodes(), &["--cluster.forget-after=10s"]).await;
    rig.wait_for_agreement(&QUERIES).await;
    let start = now_ms();

    // Its relay keeps accepting connections, so the other node only notices silence.
    rig.cluster.node(0).unwrap().kill();
    sleep_secs(RANGE_SECS).await;

    rig.wait_for_agreement(&QUERIES).await;
    rig.assert_no_spikes(&QUERIES, start).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn chaos_schedule_causes_no_spike_and_ends_with_equal_results() {
    let mut rig = Rig::without_cluster().await;
    rig.replace_exporter().await;

    let dir = tempfile::tempdir().unwrap();
    let schedule = chaos_schedule();
    println!("{schedule}");

    let workload =
        Workload { config: rig::config(&forgetting_lost_nodes()), environment: rig.environment(1) };
    let run = WorkloadRun::start(collector_binary(), schedule, workload, dir.path()).await.unwrap();
    rig.wait_for_agreement(&QUERIES).await;
    let start = now_ms();

    run.perform_steps().await.unwrap();
    sleep_secs(RANGE_SECS).await;

    rig.wait_for_agreement(&QUERIES).await;
    rig.assert_no_spikes(&QUERIES, start).await;
}
