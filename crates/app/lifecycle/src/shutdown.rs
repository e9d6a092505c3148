//! Divides the grace period between the handover of targets, the flush of the components and the departure.

use std::time::Duration;

use cluster::Cluster;
use runtime::Controller;
use tokio::time::Instant;

/// A leaving node waits for the grace period divided by this for its keys to be handed over. The time that
/// it needs grows with its targets and with a CPU limit, so operators must be able to extend it.
const HANDOVER_DIVISOR: u32 = 3;
/// How long components may flush at exit, unless `--feature.component-shutdown-deadline` is lower. Together
/// with the handover, it stays below the 25 s budget for leaving and Kubernetes' 30 s grace period.
const FLUSH_DEADLINE: Duration = Duration::from_secs(13);
/// Even with a very short grace period, queues get this long to write their data to disk.
const MIN_FLUSH_DEADLINE: Duration = Duration::from_secs(4);
/// The end of the grace period that is reserved for announcing the departure and stopping the runtimes.
const GRACE_PERIOD_RESERVE: Duration = Duration::from_secs(4);
/// A transfer ends this long before its component must have stopped, so that it can record what was
/// accepted and report what remains to the peers. A short deadline gives up only a quarter of its time.
const TRANSFER_RESERVE: Duration = Duration::from_secs(3);

/// The time limits of a graceful shutdown.
#[derive(Clone, Copy, Debug)]
pub struct Shutdown {
    /// `--shutdown.grace-period`.
    pub grace_period: Duration,
    /// `--feature.component-shutdown-deadline`.
    pub component_deadline: Duration,
}

impl Shutdown {
    /// Hands targets over while the components still run, then flushes the components. The node leaves the
    /// cluster last: it transfers unsent data to peers, which hold back newer samples until it has left.
    ///
    /// `before_flush` is the last opportunity to pass data to the components, and `before_leave` the last one to
    /// send a request to a peer.
    pub async fn run(
        self,
        controller: &Controller,
        cluster: Option<&Cluster>,
        before_flush: impl FnOnce(),
        before_leave: impl Future<Output = ()>,
    ) {
        let started = Instant::now();

        if let Some(cluster) = cluster {
            tracing::info!("leaving the cluster");
            let report = cluster.drain(self.grace_period / HANDOVER_DIVISOR).await;
            if !report.drained {
                tracing::warn!(
                    targets = report.keys_left,
                    "some targets were not handed over before the deadline; extend the grace period"
                );
            }
        }
        before_flush();

        // Only a transfer to other nodes has a use for more time.
        let grace_left = self.grace_period.saturating_sub(GRACE_PERIOD_RESERVE + started.elapsed());
        let deadline = if cluster.is_some() { grace_left.max(MIN_FLUSH_DEADLINE) } else { FLUSH_DEADLINE };
        let deadline = deadline.min(self.component_deadline);
        if let Some(cluster) = cluster {
            cluster.set_exit_deadline(
                Instant::now() + deadline.saturating_sub(TRANSFER_RESERVE.min(deadline / 4)),
            );
        }

        let unfinished = controller.shutdown(deadline).await;
        if !unfinished.is_empty() {
            tracing::warn!(components = unfinished.join(", "), "components did not stop before the deadline");
        }
        before_leave.await;
        if let Some(cluster) = cluster {
            cluster.announce_leave().await;
        }
        tracing::info!("stopped");
    }
}
