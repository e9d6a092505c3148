//! Targets that move while the receiver is down or slow: every sample arrives, once, and in order.

use std::sync::Arc;
use std::time::Duration;

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::{collector_binary, metrics, sleep_secs, wait_until};
use loadtest::alloy::Pipeline;
use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, metric_sum};
use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver};
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Report, Verifier, VerifierOptions, Window};

const TARGETS: usize = 24;
const INTERVAL: Duration = Duration::from_secs(1);
const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };

/// A cluster with targets and a verifier that rejects the same samples as Prometheus.
struct Fixture {
    targets: Targets,
    verifier: Arc<Verifier>,
    receiver: Receiver,
    cluster: LocalCluster,
    started_ms: i64,
}

impl Fixture {
    async fn start(nodes: usize) -> Self {
        let options =
            TargetOptions { targets: TARGETS, series: 20, tick: INTERVAL, ..TargetOptions::default() };
        let targets = Targets::start(options).await.unwrap();
        let verifier = Verifier::new(VerifierOptions::new(INTERVAL));
        let receiver = Receiver::start(verifier.clone()).await.unwrap();
        let deadline = Some(Duration::from_millis(200));
        let pipeline = Pipeline {
            batch_deadline: deadline,
            ..Pipeline::new(targets.sd_url(), receiver.url(), INTERVAL)
        };
        let options =
            ClusterOptions { nodes, ..ClusterOptions::new(collector_binary(), pipeline.to_string()) };
        let cluster = LocalCluster::start(options).await.unwrap();
        let fixture = Self { targets, verifier, receiver, cluster, started_ms: now_ms() };
        fixture.wait_for_samples().await;
        Self { started_ms: now_ms(), ..fixture }
    }

    /// Waits until samples of every target have arrived that are newer than now.
    async fn wait_for_samples(&self) {
        let since = now_ms();
        wait_until("new samples of all targets arrive", Duration::from_secs(60), || async {
            let live = self.verifier.live();
            live.len() == TARGETS && live.values().all(|live| live.newest_ms > since)
        })
        .await;
    }

    async fn sum(&self, node: usize, metric: &str) -> f64 {
        metric_sum(&metrics(&self.cluster.node(node).unwrap()).await, metric).unwrap_or_default()
    }

    /// Stops a node with SIGTERM and removes its storage. Its backlog must go to the nodes `others`.
    async fn decommission(&self, node: usize, others: &[usize]) {
        let before = self.backlog_received(others).await;
        let stopped = self.cluster.stop(node).await.unwrap();
        assert!(stopped.status.success() && stopped.duration < Duration::from_secs(25), "{stopped:?}");
        std::fs::remove_dir_all(self.cluster.node(node).unwrap().dir().join("data")).unwrap();
        assert!(
            self.backlog_received(others).await > before,
            "{}",
            self.cluster.node(node).unwrap().log_tail()
        );
    }

    /// Returns the number of backlog samples that these nodes received from leaving nodes.
    async fn backlog_received(&self, nodes: &[usize]) -> f64 {
        let mut total = 0.0;
        for node in nodes {
            total += self.sum(*node, "collector_remote_write_backlog_taken_samples_total").await;
        }
        total
    }

    /// Restores the receiver and waits until no samples are held back or delayed.
    async fn restore_receiver(&self, nodes: &[usize]) {
        self.receiver.faults().heal();
        wait_until("no samples are held", Duration::from_secs(30), || async {
            let mut held = 0.0;
            for node in nodes {
                held += self.sum(*node, "collector_remote_write_held_samples").await;
            }
            held == 0.0
        })
        .await;
        self.wait_for_samples().await;
        sleep_secs(3).await;
        for node in nodes {
            assert!(self.sum(*node, "collector_remote_write_holds_expired_total").await == 0.0);
        }
    }

    fn report(&self) -> Report {
        // The last slots may still be in flight.
        let window = Window { from_ms: self.started_ms, to_ms: now_ms() - 3_000 };
        self.verifier
            .report(window, |instance| Some(self.targets.served(self.targets.by_instance(instance)?)))
    }
}

/// Asserts that no scraped sample is lost or rejected. A busy machine may miss an occasional slot.
fn assert_complete(report: &Report) {
    let totals = &report.totals;
    assert_eq!((report.lost, report.partial), (0, 0), "{report:#?}");
    assert_eq!(report.duplicates, report.late_scrapes, "{report:#?}");
    assert_eq!(
        (totals.disorders, totals.conflicts, totals.resends, totals.refused_samples),
        (0, 0, 0, 0),
        "{report:#?}"
    );

    let is_on_time = report.gaps * 20 <= report.expected && report.late_scrapes == 0;
    expect_on_time(is_on_time, format_args!("scrapes were late or missed\n{report:#?}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_leaving_during_outage_transfers_its_backlog() {
    with_deadlines(async || {
        let fixture = Fixture::start(3).await;
        fixture.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        sleep_secs(4).await;
        fixture.decommission(1, &[0, 2]).await;
        sleep_secs(2).await;
        fixture.restore_receiver(&[0, 2]).await;
        assert_complete(&fixture.report());
    })
    .await;
}
