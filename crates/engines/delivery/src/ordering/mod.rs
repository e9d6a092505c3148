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
//! The data of a failing tenant delays only that tenant's newer data, for as long as its node keeps retrying.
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

use crate::endpoint::{Endpoint, SERVED_WINDOW};
use crate::partition_key::TenantHash;
use crate::payload::Payload;
use crate::queue::{Epoch, HeldPushes, TenantBound, keep_oldest};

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
    /// nothing and its disk fails, or the receiver rejects all that it sends. See also
    /// [`BacklogReport::without_tenants`].
    Stuck,
}

/// The undelivered data of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BacklogReport {
    /// The recent outcome of the node's requests to the receiver.
    pub activity: Activity,
    /// The sources that have undelivered data, each with a lower bound of its time.
    pub oldest: Vec<(u64, i64)>,
    /// The data that `oldest` omits: that of tenants with a partition, or that wait for one on another node.
    pub tenants: Vec<TenantBound>,
    /// Whether the node is delivering any of that data.
    pub delivers_tenants: bool,
}

impl BacklogReport {
    /// Returns the report for a node that holds all tenants of a source together. That node must not wait
    /// indefinitely for a failing tenant.
    #[must_use]
    pub fn without_tenants(self) -> Self {
        let only_fails = self.oldest.is_empty() && !self.tenants.is_empty() && !self.delivers_tenants;
        let activity = match self.activity {
            Activity::Delivering | Activity::Idle if only_fails => Activity::Stuck,
            activity => activity,
        };

        let mut oldest = HashMap::from_iter(self.oldest);
        self.tenants.iter().for_each(|bound| keep_oldest(&mut oldest, bound.source, bound.time));
        Self { activity, oldest: oldest.into_iter().collect(), ..Self::default() }
    }
}

/// The state of a queue at the start of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// The sources that wait for other nodes.
    pub sources: Vec<u64>,
    /// The pushed ones among them.
    pub pushed: Vec<HeldPushes>,
    /// The tenants that the node is delivering without failures.
    pub served_tenants: Vec<TenantHash>,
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

        let pushed = self.with_queue(|queue| queue.held_pushes(&sources));
        let served_tenants = self.served_tenants(DELIVERING_WINDOW);

        Round {
            sources,
            pushed,
            served_tenants,
            activity: self.activity(),
            is_full,
            waits_for_own_log,
            epoch,
        }
    }

    /// Releases what the decision allows.
    pub fn end_round(&self, round: &Round, decision: &Decision) {
        self.update_queue(|queue| {
            queue.set_awaits_backlog(decision.is_outage || decision.awaits_backlog);
            queue.set_holds_are_routine(
                round.pushed.len() == round.sources.len() && decision.awaited.is_empty(),
            );

            let sources = decision.limits.iter().map(|(source, _)| *source);
            queue.set_tenant_limits(round.epoch, sources, &decision.tenant_limits);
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
        let mut tenants = self.with_queue(|queue| {
            queue.find_oldest(&sources, &mut oldest);
            queue.waiting_tenants(&sources)
        });

        let mut delivers_tenants = false;
        for (tenant, partition) in self.partitions_by_tenant() {
            let mut of_tenant = HashMap::new();
            partition.with_queue(|queue| queue.find_oldest(&sources, &mut of_tenant));

            delivers_tenants |= !of_tenant.is_empty() && !partition.is_failing();
            tenants.extend(of_tenant.into_iter().map(|(source, time)| TenantBound { source, tenant, time }));
        }

        let oldest = oldest.into_iter().collect();
        BacklogReport { activity: self.activity(), oldest, tenants, delivers_tenants }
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
        } else if self.is_failing() || self.are_all_tenants_failing() {
            Activity::Failing
        } else if is_rejected || self.own_status().disk.is_some() {
            Activity::Stuck
        } else {
            Activity::Idle
        }
    }

    fn are_all_tenants_failing(&self) -> bool {
        self.tenant_partitions().iter().any(|tenant| tenant.is_failing())
            && self.served_tenants(SERVED_WINDOW).is_empty()
    }

    fn is_failing(&self) -> bool {
        self.with_queue(|queue| queue.is_failing())
    }
}
