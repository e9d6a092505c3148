//! Upgrades three nodes of the previous release that have backlogs of samples, log lines and OTLP data on
//! disk. The test tolerates no loss.

use std::path::Path;
use std::time::Duration;

use harness::{TIMEOUT, collector_binary, counter, metrics, wait_until};
use loadtest::alloy::Pipeline;
use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node};
use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver};
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Report, Totals, Verifier, VerifierOptions, Window};

use super::traffic::{NODES, Traffic};
use super::{poll_until, released_binary};

/// The digits of an abbreviated commit.
const COMMIT_DIGITS: usize = 8;
const TARGETS: usize = 24;
const SERIES: usize = 20;
const INTERVAL: Duration = Duration::from_secs(2);
const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };

/// For each queue of a node, the counter of items written to disk and the increase that counts as a backlog:
/// a few seconds of load.
const SPILL_COUNTERS: [(&str, f64); 5] = [
    ("collector_remote_write_spilled_samples_total", 400.0),
    ("collector_queue_spilled_total|loki.write.out", 50.0),
    ("collector_queue_spilled_total|data_type=\"traces\"", 50.0),
    ("collector_queue_spilled_total|data_type=\"metrics\"", 50.0),
    ("collector_queue_spilled_total|data_type=\"logs\"", 50.0),
];

/// The last old node delivers its backlog while upgraded nodes own some of its former targets.
#[tokio::test(flavor = "multi_thread")]
async fn upgrade_that_ends_after_an_outage_loses_nothing() {
    upgrade(NODES.len() - 1).await;
}

/// The upgraded nodes deliver all backlogs.
#[tokio::test(flavor = "multi_thread")]
async fn upgrade_within_an_outage_loses_nothing() {
    upgrade(NODES.len()).await;
}

/// Replaces `during_outage` nodes while the receivers are down, and the others after they have recovered.
async fn upgrade(during_outage: usize) {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
    println!("node logs and storage, kept if the test fails: {}", dir.display());
    let targets =
        TargetOptions { targets: TARGETS, series: SERIES, tick: INTERVAL, ..TargetOptions::default() };
    let targets = Targets::start(targets).await.unwrap();
    // Count out-of-order samples but accept them, so that the report distinguishes them from lost samples.
    let verifier = Verifier::new(VerifierOptions { strict: false, ..VerifierOptions::new(INTERVAL) });
    let receiver = Receiver::start(verifier.clone()).await.unwrap();
    let mut traffic = Traffic::start(&dir).await;
    let pipeline = Pipeline {
        batch_deadline: Some(Duration::from_millis(500)),
        extra_blocks: traffic.config(),
        ..Pipeline::new(targets.sd_url(), receiver.url(), INTERVAL)
    };
    let cluster = start_released_cluster(&dir, pipeline.to_string()).await;
    traffic.wait_for_new_items().await;
    wait_for_new_samples(&verifier).await;
    // The initial formation of the old cluster is not under test.
    let (from_ms, initial_totals) = (now_ms(), verifier.totals());
    verifier.expect((0..TARGETS).map(Targets::instance), from_ms);

    receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
    traffic.set_backend_up(false);
    wait_for_backlogs_to_grow(&cluster).await;
    for index in 0..during_outage {
        let transferred = transferred_samples(&cluster, index).await;
        stop_old_node(&cluster, index).await;
        assert!(transferred_samples(&cluster, index).await > transferred, "no samples were transferred");
        start_new_node(&cluster, index).await;
        wait_for_backlogs_to_grow(&cluster).await;
    }

    receiver.faults().heal();
    traffic.set_backend_up(true);
    for index in during_outage..NODES.len() {
        traffic.wait_for_new_items().await;
        wait_for_new_samples(&verifier).await;
        stop_old_node(&cluster, index).await;
        start_new_node(&cluster, index).await;
    }
    traffic.wait_for_new_items().await;
    wait_for_new_samples(&verifier).await;

    let window = Window { from_ms, to_ms: now_ms() };
    traffic.drain().await;
    let report = || verifier.report(window, |instance| Some(targets.served(targets.by_instance(instance)?)));
    poll_until(|| matches!(report(), Report { gaps: 0, partial: 0, .. })).await;
    assert_scrapes_complete(&report(), &initial_totals);
    // A shutdown flushes all queues, so any duplicates have arrived after it.
    for (name, stopped) in cluster.stop_all().await {
        assert!(stopped.unwrap().status.success(), "{name} failed to stop");
    }
    traffic.assert_unique_and_ordered();
    std::fs::remove_dir_all(dir).unwrap();
}

async fn start_released_cluster(dir: &Path, config: String) -> LocalCluster {
    let options = ClusterOptions {
        upgrade_from: Some(released_binary()),
        nodes: NODES.len(),
        ready_timeout: TIMEOUT,
        stop_timeout: TIMEOUT,
        dir: Some(dir.to_owned()),
        ..ClusterOptions::new(collector_binary(), config)
    };
    let cluster = LocalCluster::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    for node in cluster.nodes() {
        assert!(runs_release(&node).await, "{} does not run the release", node.name());
        wait_for_targets(&node).await;
    }
    cluster
}

async fn stop_old_node(cluster: &LocalCluster, index: usize) {
    let node = cluster.node(index).unwrap();
    let stopped = cluster.stop(index).await.unwrap_or_else(|error| panic!("{error}"));
    assert!(stopped.status.success(), "{}", node.log_tail());
    println!("{} stopped in {:?}", node.name(), stopped.duration);
}

/// Starts the current binary with the name, addresses and storage of a stopped node.
async fn start_new_node(cluster: &LocalCluster, index: usize) {
    cluster.restart(index).await.unwrap_or_else(|error| panic!("{error}"));
    let node = cluster.node(index).unwrap();
    assert!(!runs_release(&node).await, "{} was not upgraded", node.name());
    wait_for_targets(&node).await;
}

/// Returns the abbreviated commit that the released binary reports.
fn released_commit() -> String {
    let output = std::process::Command::new(released_binary()).arg("--version").output().unwrap();
    let version = String::from_utf8(output.stdout).unwrap();
    let is_commit = |word: &&str| word.len() >= COMMIT_DIGITS && word.chars().all(|c| c.is_ascii_hexdigit());
    let commit = version.split(|c: char| !c.is_ascii_alphanumeric()).find(is_commit);
    commit.unwrap_or_else(|| panic!("no commit in {version:?}"))[..COMMIT_DIGITS].to_owned()
}

async fn runs_release(node: &Node) -> bool {
    let commit = released_commit();
    metrics(node).await.lines().any(|line| line.starts_with("alloy_build_info") && line.contains(&commit))
}

async fn wait_for_targets(node: &Node) {
    wait_until(&format!("{} owns targets", node.name()), TIMEOUT, async || {
        node.targets().await.is_ok_and(|targets| !targets.is_empty())
    })
    .await;
}

/// Waits until every target has delivered a sample from after this call.
async fn wait_for_new_samples(verifier: &Verifier) {
    let since_ms = now_ms();
    wait_until("new samples of all targets arrive", TIMEOUT, async || {
        verifier.live().values().filter(|target| target.newest_ms > since_ms).count() == TARGETS
    })
    .await;
}

/// Waits until every queue of every node has written further data to disk.
async fn wait_for_backlogs_to_grow(cluster: &LocalCluster) {
    let mut thresholds = Vec::new();
    for node in cluster.nodes() {
        for (series, increase) in SPILL_COUNTERS {
            thresholds.push((node.clone(), series, counter(&node.address(), series).await + increase));
        }
    }
    for (node, series, threshold) in thresholds {
        let description = format!("{series} of {} reaches {threshold}", node.name());
        wait_until(&description, TIMEOUT, async || counter(&node.address(), series).await >= threshold).await;
    }
}

/// Returns the number of samples that the nodes other than `leaving` have accepted from leaving nodes.
async fn transferred_samples(cluster: &LocalCluster, leaving: usize) -> f64 {
    let mut sum = 0.0;
    for node in cluster.nodes().into_iter().filter(|node| node.name() != NODES[leaving]) {
        sum += counter(&node.address(), "collector_remote_write_backlog_taken_samples_total").await;
    }
    sum
}

/// Asserts that every slot has exactly one complete scrape, and that the samples arrived in order.
fn assert_scrapes_complete(report: &Report, initial: &Totals) {
    println!("scrapes: {} expected, {} received", report.expected, report.filled);
    assert_eq!(report.targets, TARGETS as u64, "{report:#?}");
    assert!(report.filled >= TARGETS as u64, "{report:#?}");
    assert_eq!(
        (report.gaps, report.partial, report.unanswered, report.duplicates),
        (0, 0, 0, 0),
        "{report:#?}"
    );
    let anomalies = |totals: &Totals| (totals.disorders, totals.conflicts, totals.false_stale);
    assert_eq!(anomalies(&report.totals), anomalies(initial), "{report:#?}");
}
