//! Starts, stops, kills and reloads nodes, and keeps overlapping steps from using the same node.

use std::time::Duration;

use loadtest::loss_model::VOTER_ADMISSION_MS;
use tokio::time::sleep;

use super::{Driver, POLL_INTERVAL};
use crate::aggregation::AggregateCheck;
use crate::chaos::{Change, NodeNumber, StepError, Testbed};
use crate::history::{GracefulStop, Kill, TimeRange};

/// A node goes down only while this many others are ready: one per replica, and two to confirm a crash.
const MIN_READY: usize = 2;

/// Whether a step can use a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    NotJoined,
    Ready {
        since_ms: i64,
    },
    /// Ready, but reserved by a reload.
    Reloading,
    Restarting,
    /// Suspended, or cut off from its peers.
    Impaired,
    Removed,
}

/// How a node returns after it has exited.
#[derive(Clone, Copy, Debug)]
pub(super) struct Restart {
    pub(super) down_ms: u64,
    pub(super) keep_storage: bool,
}

impl<T: Testbed> Driver<T> {
    pub(super) fn set_status(&self, node: NodeNumber, status: Status) {
        self.status.lock()[node.index()] = status;
    }

    fn nodes_with(&self, is_selected: impl Fn(Status) -> bool) -> Vec<NodeNumber> {
        let status = self.status.lock();
        (1..=status.len()).map(NodeNumber).filter(|node| is_selected(status[node.index()])).collect()
    }

    /// Returns the nodes that have been started and not removed.
    fn members(&self) -> Vec<NodeNumber> {
        self.nodes_with(|status| !matches!(status, Status::NotJoined | Status::Removed))
    }

    /// Returns the running nodes that are old enough to be voters.
    fn running_voters(&self) -> Vec<NodeNumber> {
        let admitted_before_ms = self.testbed.now_ms() - VOTER_ADMISSION_MS;
        self.nodes_with(|status| match status {
            Status::Ready { since_ms } => since_ms < admitted_before_ms,
            status => status == Status::Reloading,
        })
    }

    /// Waits until the node is ready and may enter `next`, and returns the time at which it became ready.
    /// Returns `None` if another step has removed the node.
    pub(super) async fn acquire(&self, node: NodeNumber, next: Status) -> Option<i64> {
        loop {
            // All steps run in one task, so nothing changes between these reads and the write.
            let ready = self.nodes_with(|status| matches!(status, Status::Ready { .. } | Status::Reloading));
            let status = self.status.lock()[node.index()];

            // A small cluster would wait forever for more ready nodes than it has.
            let can_spare_one = ready.len() > MIN_READY.min(self.schedule.nodes - 1);
            match status {
                Status::Removed => return None,
                Status::Ready { since_ms } if can_spare_one || next == Status::Reloading => {
                    self.set_status(node, next);
                    return Some(since_ms);
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Starts a node and returns the time at which it became ready.
    pub(super) async fn start(&self, node: NodeNumber) -> Result<i64, StepError> {
        self.set_status(node, Status::Restarting);
        self.observe(format!("{node} starts"));
        self.testbed.start(node).await?;

        let since_ms = self.observe(format!("{node} is ready"));
        self.set_status(node, Status::Ready { since_ms });
        Ok(since_ms)
    }

    pub(super) async fn stop(&self, node: NodeNumber, restart: Option<Restart>) -> Result<(), StepError> {
        let next = if restart.is_some() { Status::Restarting } else { Status::Removed };
        if self.acquire(node, next).await.is_none() {
            return Ok(());
        }

        let from_ms = self.observe(format!("SIGTERM to {node}"));
        if self.running_voters().len() < 2 {
            self.history.lock().voter_shortages_ms.push(from_ms);
        }

        self.testbed.stop(node).await?;
        let span = TimeRange::new(from_ms, self.observe(format!("{node} exited")));
        self.history.lock().stops.push(GracefulStop { node: node.to_string(), span });

        self.restart(node, restart).await.map(drop)
    }

    pub(super) async fn kill(&self, node: NodeNumber, restart: Option<Restart>) -> Result<(), StepError> {
        let next = if restart.is_some() { Status::Restarting } else { Status::Removed };
        let Some(ready_ms) = self.acquire(node, next).await else { return Ok(()) };

        let targets = self.testbed.owned_targets(node).await.unwrap_or_else(|| self.listed().collect());
        let aggregated_ms = self.testbed.aggregates().and_then(AggregateCheck::complete_until);

        // Of two voters, the one with the first name continues.
        let others = self.running_voters();
        let was_vote_needed = others.len() < 2 && others.iter().all(|other| node < *other);

        let from_ms = self.observe(format!("SIGKILL to {node}"));
        self.testbed.kill(node).await?;
        let span = TimeRange::new(from_ms, self.observe(format!("{node} exited")));

        let returned_ms = self.restart(node, restart).await?;
        self.history.lock().kills.push(Kill {
            node: node.to_string(),
            span,
            ready_ms,
            targets,
            aggregated_ms,
            was_vote_needed,
            storage_lost: restart.is_none_or(|restart| !restart.keep_storage),
            returned_ms,
        });
        Ok(())
    }

    /// Returns the time at which the node was ready again, if it returns.
    async fn restart(&self, node: NodeNumber, restart: Option<Restart>) -> Result<Option<i64>, StepError> {
        let Some(Restart { down_ms, keep_storage }) = restart else { return Ok(None) };
        sleep(Duration::from_millis(down_ms)).await;

        if !keep_storage {
            self.testbed.delete_storage(node)?;
            self.observe(format!("storage of {node} deleted"));
        }
        self.start(node).await.map(Some)
    }

    pub(super) async fn restart_all(&self, keep_storage: bool) -> Result<(), StepError> {
        for node in self.members() {
            self.stop(node, Some(Restart { down_ms: 0, keep_storage })).await?;
        }
        Ok(())
    }

    pub(super) async fn reload_all(&self, change: Change, apart: Duration) -> Result<(), StepError> {
        self.testbed.change_config(change);

        for node in self.members() {
            let Some(since_ms) = self.acquire(node, Status::Reloading).await else { continue };

            let from_ms = self.observe(format!("{node} reloads"));
            self.testbed.reload(node).await?;
            self.history.lock().aborts.push(TimeRange::new(from_ms, self.testbed.now_ms()));

            self.set_status(node, Status::Ready { since_ms });
            sleep(apart).await;
        }
        Ok(())
    }
}
