//! The order of a source's data across the nodes of a cluster.
//!
//! The rule: **a node sends a payload only if no other node has older undelivered data of the same source.**
//! A node that may have to wait requests, from every peer, the time of the oldest undelivered data of each
//! source, and sends its own data up to that time. The oldest payload in the cluster never waits, so no two
//! nodes can wait for each other, and it does not matter how the data came to be where it is.
//!
//! A peer that is gone, does not respond, or cannot deliver while others can is waited for only for a limited
//! time, and a source waits no longer than that for all such peers together. The limit does not apply while
//! no node can deliver, because waiting then costs nothing.
//!
//! This module has no I/O. The caller runs rounds: [`Endpoint::begin_round`], then [`Endpoint::report`] on
//! every peer, then [`Coordinator::decide`] and [`Endpoint::end_round`].

mod coordinator;
#[cfg(test)]
mod lag_tests;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tokio::time::Instant;

pub use coordinator::{Coordinator, Decision, PeerState};

use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::queue::Epoch;

/// The maximum number of sources per round. The remaining sources follow as holds end.
pub const MAX_ROUND_SOURCES: usize = 100_000;
/// A node counts as delivering for this long after a successful request. It exceeds the default batch
/// deadline.
const DELIVERING_WINDOW: Duration = Duration::from_secs(6);

/// The recent outcome of the node's requests to the receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Activity {
    /// The node has sent nothing lately.
    #[default]
    Idle,
    /// A request has succeeded lately.
    Delivering,
    /// Requests fail, and none has succeeded lately.
    Failing,
    /// The node cannot deliver the reported backlog, regardless of the receiver's availability: it sends
    /// nothing and its disk fails, the receiver rejects all that it sends, or all of that backlog belongs to
    /// tenants whose requests fail.
    Stuck,
}

/// The undelivered data of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BacklogReport {
    /// The recent outcome of the node's requests to the receiver.
    pub activity: Activity,
    /// The sources that have undelivered data, each with a lower bound of its time.
    pub oldest: Vec<(u64, i64)>,
}

/// The state of a queue at the start of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// The sources that wait for other nodes.
    pub sources: Vec<u64>,
    /// The recent outcome of the node's requests to the receiver.
    pub activity: Activity,
    /// Whether held data takes so much memory that the queue has stopped reading its log.
    pub is_full: bool,
    /// Whether the unread part of the log may have older data than what is held.
    pub waits_for_own_log: bool,
    epoch: Epoch,
}

impl<P: Payload> Endpoint<P> {
    /// Returns when a hold has begun since the last call.
    pub async fn hold_begun(&self) {
        self.hold_begun.notified().await;
    }

    /// Returns the sources for which peers must report.
    pub fn begin_round(&self) -> Round {
        let (epoch, sources) = self.with_queue(|queue| queue.awaiting_peers(MAX_ROUND_SOURCES));
        let is_full = self.with_queue(|queue| queue.is_full_of_holds());
        let waits_for_own_log = is_full && self.with_queue(|queue| queue.waits_for_own_log());

        Round { sources, activity: self.activity(), is_full, waits_for_own_log, epoch }
    }

    /// Releases what the decision allows.
    pub fn end_round(&self, round: &Round, decision: &Decision) {
        self.update_queue(|queue| {
            queue.set_awaits_backlog(decision.is_outage || decision.awaits_backlog);
            queue.apply_peer_limits(round.epoch, decision.limits.iter().copied());
        });
        self.counters.pauses_expired.inc_by(decision.expired_sources as u64);
    }

    /// Returns whether the endpoint has more undelivered data than that of the last seconds.
    pub fn is_behind(&self) -> bool {
        let has_failing_tenant = !self.tenant_partitions().is_empty();
        has_failing_tenant || self.with_queue(|queue| queue.is_behind(Instant::now()))
    }

    /// Reports the undelivered data of `sources`. Isolated data does not count: it may never be delivered.
    pub fn report(&self, sources: &[u64]) -> BacklogReport {
        let sources: HashSet<u64> = sources.iter().copied().collect();
        let mut oldest = HashMap::new();
        // Data moves from the main queue to a partition, so this order cannot miss any.
        let mut has_deliverable_backlog = self.with_queue(|queue| queue.find_oldest(&sources, &mut oldest));

        for partition in self.tenant_partitions() {
            partition.with_queue(|queue| {
                has_deliverable_backlog |= queue.find_oldest(&sources, &mut oldest) && !queue.is_failing();
            });
        }

        // A peer holds all tenants of a source, so it must not wait indefinitely for a failing tenant.
        let activity = match self.activity() {
            Activity::Delivering if !has_deliverable_backlog && !oldest.is_empty() => Activity::Stuck,
            activity => activity,
        };
        BacklogReport { activity, oldest: oldest.into_iter().collect() }
    }

    /// Returns the sources with undelivered data, or `None` while they are unknown. Sources that only wait
    /// for their request to fill do not count until the queue closes.
    pub fn backlog_sources(&self) -> Option<Vec<u64>> {
        let mut sources = self.with_queue(|queue| {
            let keeps_up = queue.is_open() && !queue.is_behind(Instant::now());
            if keeps_up { Some(HashSet::new()) } else { queue.sources() }
        })?;

        for partition in self.tenant_partitions() {
            sources.extend(partition.with_queue(|queue| queue.sources())?);
        }
        Some(Vec::from_iter(sources))
    }

    /// Returns the recent outcome of the requests to the receiver.
    pub fn activity(&self) -> Activity {
        let is_rejected = self.rejected_at().is_some_and(|at| at.elapsed() < DELIVERING_WINDOW);

        if self.accepted_at().is_some_and(|at| at.elapsed() < DELIVERING_WINDOW) {
            Activity::Delivering
        } else if self.is_failing() || self.tenant_partitions().iter().any(|tenant| tenant.is_failing()) {
            Activity::Failing
        } else if is_rejected || self.own_status().disk.is_some() {
            Activity::Stuck
        } else {
            Activity::Idle
        }
    }

    fn is_failing(&self) -> bool {
        self.with_queue(|queue| queue.is_failing())
    }
}
