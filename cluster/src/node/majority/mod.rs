//! Determines which side of a network partition may do work that must never be done twice, under any policy.
//!
//! A node has the majority if it hears most of its `voters`. That count alone misleads a node that was not
//! part of the last majority, such as one that has just started or was cut off earlier. Nodes therefore
//! publish their [`Side`], and such a node follows its peers:
//!
//! - It has the majority together with a peer on the majority side, its *sponsor*.
//! - Without a sponsor, it has none while any peer is on the minority side, or while it misses most of the
//!   nodes that it `expected` at its start.
//!
//! Components get the result from a [`MajorityWatch`]. docs/development/design/metrics.md has the reasons.

mod expected;
mod voter_file;
mod voters;
mod watch;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{context::Context, join::JoinAddresses};
use crate::{
    membership::{Side, State},
    ownership::Name,
};
use expected::ExpectedNodes;
use voters::{Count, Voters, is_forgotten};
pub(super) use watch::LAST_WRITE_AFTER;
pub use watch::{LostNodePolicy, Majority, MajorityWatch};

/// A node loses the majority after this silence, which is before its peers can consider it lost.
const MAX_SILENCE: Duration = Duration::from_millis(5_500);
/// A node is on the majority side once it has had the majority for this long. By then, the older nodes of a
/// minority have reached [`MAX_SILENCE`] and published that.
const CONFIRMATION_TIME: Duration = Duration::from_secs(7);
/// The longest time between two updates of a node that runs. Any further time is its own stall, in which it
/// could not hear its peers.
const MAX_UPDATE_INTERVAL: Duration = Duration::from_millis(500);
/// A peer that has been silent for this long is no sponsor, because it may be beyond a partition.
const MAX_SPONSOR_SILENCE: Duration = Duration::from_secs(4);

/// The state behind a [`MajorityTracker`].
struct Tracking {
    voters: Voters,
    /// `None` once the node has participated in a majority.
    expected: Option<ExpectedNodes>,
    /// The voters before some were forgotten. They still count for a watch with [`LostNodePolicy::Wait`].
    former: Option<ExpectedNodes>,
    /// The policy of each [`MajorityWatch`].
    policies: Vec<LostNodePolicy>,
    addresses: JoinAddresses,
    started: Instant,
    updated_at: Instant,
    /// Whether the node has taken part in the cluster's work. Until then, it shares no key with any node.
    has_worked: bool,
    /// Whether the node had joined a cluster at the last update.
    has_joined: bool,
    /// The count of the voters, or [`Count::Short`] if the node has no majority for another reason.
    count: Count,
    /// Since when the node has had the majority without interruption.
    held_since: Option<Instant>,
}

/// Derives [`Majority`] from the member table and the join addresses. Clones share their state.
#[derive(Clone)]
pub(super) struct MajorityTracker(Arc<Mutex<Tracking>>);

impl MajorityTracker {
    pub(super) fn new(now: Instant) -> Self {
        Self(Arc::new(Mutex::new(Tracking {
            voters: Voters::default(),
            expected: Some(ExpectedNodes::default()),
            former: None,
            policies: Vec::new(),
            started: now,
            updated_at: now,
            has_worked: false,
            addresses: JoinAddresses::default(),
            has_joined: false,
            count: Count::Alone,
            held_since: None,
        })))
    }

    /// Returns whether the node has joined since the last update.
    pub(super) fn is_outdated(&self, cx: &Context) -> bool {
        self.0.lock().has_joined != cx.has_joined()
    }

    pub(super) fn set_addresses(&self, addresses: JoinAddresses) {
        let mut tracking = self.0.lock();
        tracking.voters.apply_listing(&addresses);
        tracking.addresses = addresses;
    }

    /// Counts the voters, and publishes this node's side and whether it is a seed.
    pub(super) fn update(&self, cx: &mut Context) {
        let side = self.0.lock().update(cx);
        let is_seed = self.0.lock().addresses.list_no_peer;

        if cx.me().side != side || cx.me().is_seed != is_seed {
            cx.change_record(|record| {
                record.side = side;
                record.is_seed = is_seed;
            });
        }
    }
}

impl Tracking {
    /// Returns the time since the node last heard a majority, or `None` if it has none.
    fn silence(&self, policy: LostNodePolicy) -> Option<Duration> {
        if policy == LostNodePolicy::Wait && self.former.is_some() {
            return None;
        }

        let listened_until = Instant::now().min(self.updated_at + MAX_UPDATE_INTERVAL);
        match self.count {
            Count::Alone => Some(Duration::ZERO),
            Count::Heard(at) => Some(listened_until - at).filter(|silence| *silence < MAX_SILENCE),
            Count::Short => None,
        }
    }

    /// Returns the voters, and the earlier ones for as long as they count.
    fn names(&self) -> BTreeSet<Name> {
        let earlier = self.expected.iter().chain(&self.former).flat_map(ExpectedNodes::recalled);
        self.voters.names().chain(earlier).cloned().collect()
    }

    /// Stops counting the nodes that are presumed to be gone, unless all watches wait for them.
    fn forget_lost_nodes(&mut self, cx: &Context) {
        let is_waiting = self.policies.contains(&LostNodePolicy::Wait);
        let may_forget = !is_waiting || self.policies.contains(&LostNodePolicy::Forget);

        // Until the node works, its components may not have stated their policies.
        if self.count == Count::Short && may_forget && self.has_worked {
            let names = self.names();
            let has_given_up = self.expected.take_if(|_| is_forgotten(self.started, cx)).is_some();

            if self.voters.forget_lost(cx, &self.addresses) || has_given_up {
                self.former.get_or_insert_default().recall(names);
            }
        }

        self.former.take_if(|former| !is_waiting || !former.are_missing(cx, &self.addresses));
    }

    fn update(&mut self, cx: &Context) -> Side {
        self.updated_at = cx.now;
        self.has_worked |= cx.me().state != State::Viewer;
        self.has_joined = cx.has_joined();
        if !self.has_joined {
            // The node has no work yet, and its peers must not follow it.
            self.held_since = None;
            return Side::Undecided;
        }

        let sponsor_heard_at = sponsor_heard_at(cx);
        self.voters.observe(cx);
        self.forget_lost_nodes(cx);

        // A sponsor that is itself cut off reports its side for a while longer.
        if let Some(confirmed_at) = sponsor_heard_at.and_then(|at| at.checked_sub(CONFIRMATION_TIME)) {
            self.voters.confirm(confirmed_at);
        }

        let count = self.voters.count(cx.me(), cx.now);
        let heard_at = match count {
            Count::Alone => cx.now,
            Count::Heard(at) if cx.now - at < MAX_SILENCE => at,
            Count::Heard(_) | Count::Short => return self.withdraw(Side::Minority),
        };

        if sponsor_heard_at.is_none() && cx.me().side != Side::Majority {
            if self.expected.as_ref().is_some_and(|expected| expected.are_missing(cx, &self.addresses)) {
                return self.withdraw(Side::Minority);
            }
            // Reporting the minority side here too would let the nodes block each other forever.
            if cx.members.alive().any(|peer| peer.side == Side::Minority) {
                return self.withdraw(Side::Undecided);
            }
        }

        self.count = count;
        self.voters.confirm(heard_at);
        self.hold(cx)
    }

    fn withdraw(&mut self, side: Side) -> Side {
        self.count = Count::Short;
        self.held_since = None;
        side
    }

    fn hold(&mut self, cx: &Context) -> Side {
        // The application may still recall voters until the node participates.
        if self.expected.is_some() && cx.me().state == State::Viewer {
            return Side::Undecided;
        }
        self.expected = None;

        let held_since = *self.held_since.get_or_insert(cx.now);
        if cx.now - held_since >= CONFIRMATION_TIME { Side::Majority } else { Side::Undecided }
    }
}

/// Returns when a sponsor was last heard, if there is one.
fn sponsor_heard_at(cx: &Context) -> Option<Instant> {
    let on_majority_side = cx.members.alive().filter(|peer| peer.side == Side::Majority);
    let contacts = on_majority_side.filter_map(|peer| cx.members.heard_directly(&peer.identity));

    contacts.map(|(_, at)| at).max().filter(|at| cx.now - *at < MAX_SPONSOR_SILENCE)
}
