//! The peers of which a node must hear a majority.
//!
//! Only a majority admits or removes voters, so a cluster can lose machines one after another, but a minority
//! gains nothing from new nodes. A refused connection removes no voter, because a firewall can cause it too.
//! Without a majority, a voter is removed only if it has announced its departure, or by
//! [`Voters::forget_lost`].

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use tokio::time::Instant;

use crate::{
    membership::{
        Record, State,
        table::{Liveness, MAX_NODES},
    },
    node::{context::Context, join::JoinAddresses},
    ownership::Name,
};

/// A lost voter is removed when the majority has been heard this long after it. This is two heartbeats, so
/// that peers which fall silent together stay voters together. A longer delay lets successive losses add up
/// to a majority.
const REMOVAL_DELAY: Duration = Duration::from_secs(6);
/// A new peer is admitted when the majority has been heard this long after it appeared, so that the other
/// voters know it too.
const ADMISSION_DELAY: Duration = Duration::from_secs(1);
/// Gossip can deliver the last heartbeat of a crashed node this long after its loss.
const LATE_GOSSIP: Duration = Duration::from_secs(4);

/// The result of counting the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Count {
    /// The live voters are no majority.
    Short,
    /// A majority has been heard since this time.
    Heard(Instant),
    /// This node is a majority by itself.
    Alone,
}

/// Whether a majority has accepted a voter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VoterStatus {
    /// The peer appeared at this time. Other nodes may or may not count it already.
    Pending(Instant),
    Admitted,
}

struct Voter {
    addr: SocketAddr,
    admission: VoterStatus,
    /// The last sign of life, direct or indirect.
    heard_at: Instant,
    lost_at: Option<Instant>,
    /// Whether the join addresses have listed `addr`.
    was_listed: bool,
}

impl Voter {
    /// Returns whether this node has lost the voter although other nodes still hear it. This node then takes
    /// over keys that the voter keeps, and the others may count for both.
    fn is_disputed(&self, now: Instant) -> bool {
        let was_heard_since = self.lost_at.is_some_and(|lost_at| self.heard_at >= lost_at + LATE_GOSSIP);
        was_heard_since && now - self.heard_at < REMOVAL_DELAY
    }
}

/// The voters other than this node.
#[derive(Default)]
pub(super) struct Voters(BTreeMap<Name, Voter>);

impl Voters {
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.0.keys()
    }

    /// Follows the member table. A voter outlasts its entry there, which ends minutes after its loss.
    pub(super) fn observe(&mut self, cx: &Context) {
        for (record, liveness, heard_at) in cx.members.contacts() {
            let name = &record.identity.name;
            let addr = record.identity.addr;
            let is_alive = liveness == Liveness::Alive;

            if has_departed(record) {
                self.0.remove(name);
            } else if let Some(voter) = self.0.get_mut(name) {
                voter.was_listed &= voter.addr == addr;
                voter.addr = addr;
                voter.heard_at = heard_at;
                voter.lost_at = if is_alive { None } else { voter.lost_at.or(Some(cx.now)) };
            } else if is_alive && self.0.len() < MAX_NODES {
                let admission = VoterStatus::Pending(cx.now);
                self.0.insert(
                    name.clone(),
                    Voter { addr, admission, heard_at, lost_at: None, was_listed: false },
                );
            }
        }
    }

    /// Records which voters the join addresses list.
    pub(super) fn apply_listing(&mut self, addresses: &JoinAddresses) {
        let Some(listed) = &addresses.listed else { return };

        for voter in self.0.values_mut() {
            voter.was_listed |= listed.contains(&voter.addr);
        }
    }

    /// Removes the lost voters that the join addresses no longer list, or that have been silent for
    /// `--cluster.forget-after`. Returns whether there were any.
    pub(super) fn forget_lost(&mut self, cx: &Context, addresses: &JoinAddresses) -> bool {
        let before = self.0.len();

        self.0.retain(|_, voter| {
            let is_unlisted = addresses.listed.as_ref().is_some_and(|listed| !listed.contains(&voter.addr));
            let is_presumed_gone = (voter.was_listed && is_unlisted) || is_forgotten(voter.heard_at, cx);

            voter.lost_at.is_none() || !is_presumed_gone
        });
        self.0.len() < before
    }

    /// Admits and removes voters, given that a majority was in contact at `heard_at`.
    pub(super) fn confirm(&mut self, heard_at: Instant) {
        self.0.retain(|_, voter| voter.lost_at.is_none() || heard_at < voter.heard_at + REMOVAL_DELAY);

        for voter in self.0.values_mut() {
            if matches!(voter.admission, VoterStatus::Pending(since) if heard_at >= since + ADMISSION_DELAY) {
                voter.admission = VoterStatus::Admitted;
            }
        }
    }

    /// Counts the voters both with and without the pending ones, because other nodes may use either set.
    pub(super) fn count(&self, me: &Record, now: Instant) -> Count {
        if self.0.values().any(|voter| voter.is_disputed(now)) {
            return Count::Short;
        }

        let all: Vec<_> = self.0.iter().collect();
        let admitted: Vec<_> =
            self.0.iter().filter(|(_, voter)| voter.admission == VoterStatus::Admitted).collect();

        // Peers stop counting a node as soon as it begins to leave.
        let me = (!has_departed(me)).then_some(&me.identity.name);
        count_among(me, &all).min(count_among(me, &admitted))
    }
}

/// Counts a set that consists of `peers`, in the order of their names, and of this node if it votes.
fn count_among(me: Option<&Name>, peers: &[(&Name, &Voter)]) -> Count {
    if peers.is_empty() {
        return Count::Alone;
    }

    // The first name has an extra half vote, so that one of two equal sides continues.
    let first = peers.first().map(|(name, _)| *name).into_iter().chain(me).min();
    let size = peers.len() + usize::from(me.is_some());

    let live = peers.iter().filter(|(_, voter)| voter.lost_at.is_none());
    let mut by_recency: Vec<_> =
        live.map(|(name, voter)| (voter.heard_at, half_votes(name, first))).collect();
    by_recency.sort_unstable();

    let mut collected = me.map_or(0, |name| half_votes(name, first));
    let mut count = Count::Alone;
    while collected <= size {
        let Some((heard_at, votes)) = by_recency.pop() else { return Count::Short };
        collected += votes;
        count = Count::Heard(heard_at);
    }
    count
}

/// Returns the weight of a node's vote, in half votes.
fn half_votes(name: &Name, first: Option<&Name>) -> usize {
    2 + usize::from(Some(name) == first)
}

/// Returns whether a process has begun to leave. It never votes again, even if it is killed before it ends.
pub(super) fn has_departed(record: &Record) -> bool {
    record.left || record.state == State::Terminating
}

/// Returns whether a node that has been missing since a time is presumed to be gone.
pub(super) fn is_forgotten(missing_since: Instant, cx: &Context) -> bool {
    let timeout = cx.config.forget_after;
    !timeout.is_zero() && cx.now - missing_since >= timeout
}
