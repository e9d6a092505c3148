//! Determines whether this node is a viewer, a participant or terminating, and whether a new cluster is large
//! enough to start work.

use tokio::time::Instant;

use super::stalls::Stalls;
use crate::{
    membership::{Record, State},
    node::{context::Context, join_event::JoinEvent},
};

/// The inputs to the node's state that are not in its record.
pub(super) struct Readiness {
    started: Instant,
    wants_to_participate: bool,
    /// The components do not know all their keys yet.
    is_discovering: bool,
    has_logged_size_wait: bool,
    stalls: Stalls,
    /// The node leaves its keys to others because it stalls repeatedly.
    is_resting: bool,
}

impl Readiness {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            started: cx.now,
            wants_to_participate: false,
            is_discovering: false,
            has_logged_size_wait: false,
            stalls: Stalls::default(),
            is_resting: false,
        }
    }

    /// Records that the configuration is running. Returns `true` on the first call.
    pub(super) fn participate(&mut self, cx: &Context) -> bool {
        let first = !std::mem::replace(&mut self.wants_to_participate, true);
        if first {
            self.started = cx.now;
        }
        first
    }

    pub(super) fn wants_to_participate(&self) -> bool {
        self.wants_to_participate
    }

    pub(super) fn set_discovering(&mut self, is_discovering: bool) {
        self.is_discovering = is_discovering;
    }

    pub(super) fn is_discovering(&self) -> bool {
        self.is_discovering
    }

    /// Whether the node leaves the work to its peers until it has discovered its keys. Before it has the list
    /// of members, it must assume that one of them works.
    fn defers_to_peers(&self, cx: &Context, knows_members: bool) -> bool {
        self.is_discovering
            && cx.me().state == State::Viewer
            && (!knows_members || cx.members.alive().any(is_active))
    }

    pub(super) fn record_stall(&mut self, cx: &Context) {
        self.stalls.record(cx.now);
    }

    /// Decides whether the node rests. Returns the new value if it has changed.
    pub(super) fn update_rest(&mut self, cx: &Context) -> Option<bool> {
        let should_rest = self.stalls.is_impaired(cx.now) && can_spare_this_node(cx);
        if should_rest == self.is_resting {
            return None;
        }

        self.is_resting = should_rest;
        if should_rest {
            tracing::warn!("this node stalls repeatedly; leaving its targets to the other nodes");
        } else {
            tracing::info!("this node accepts targets again");
        }
        Some(should_rest)
    }

    /// Updates the record and returns an event to report, if any.
    pub(super) fn poll(&mut self, cx: &mut Context, leaving: bool, knows_members: bool) -> Option<JoinEvent> {
        let joined = cx.has_joined() && !cx.record.has_name_conflict();
        let leaves_work_to_peers = self.is_resting || self.defers_to_peers(cx, knows_members);
        let may_participate = joined && self.wants_to_participate && !leaves_work_to_peers;
        let state = match (leaving, may_participate) {
            (true, _) => State::Terminating,
            (false, true) => State::Participant,
            (false, false) => State::Viewer,
        };
        if cx.me().state != state {
            cx.change_record(|record| record.state = state);
        }
        if joined && !cx.me().ready { self.wait_for_size(cx) } else { None }
    }

    /// Marks this node as ready once the cluster is large enough, a peer is already ready, or the wait times
    /// out.
    fn wait_for_size(&mut self, cx: &mut Context) -> Option<JoinEvent> {
        let wanted = cx.config.wait_for_size;
        let participants =
            cx.members.alive().chain([cx.me()]).filter(|record| record.state != State::Viewer).count();
        let is_large_enough =
            wanted <= 1 || participants >= wanted || cx.members.alive().any(|record| record.ready);
        let timed_out = !cx.config.wait_timeout.is_zero() && cx.now - self.started >= cx.config.wait_timeout;
        if !is_large_enough && timed_out {
            tracing::warn!(
                participants,
                wanted,
                "timed out waiting for the minimum cluster size; starting work anyway"
            );
        }
        if is_large_enough || timed_out {
            cx.change_record(|record| record.ready = true);
        } else if !std::mem::replace(&mut self.has_logged_size_wait, true) {
            tracing::info!(participants, wanted, "waiting for the minimum cluster size");
            return Some(JoinEvent::BelowSize { participants, wanted });
        }
        None
    }
}

fn is_active(record: &Record) -> bool {
    record.state == State::Participant && record.ready
}

/// Returns whether at least half of the nodes work without this one. If more nodes stall, the cause is
/// probably overload, and moving their keys would stall the rest.
fn can_spare_this_node(cx: &Context) -> bool {
    let nodes = cx.members.alive().count() + 1;
    let active = cx.members.alive().filter(|record| is_active(record)).count();
    2 * active >= nodes
}
