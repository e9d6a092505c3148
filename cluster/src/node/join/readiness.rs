//! Determines whether this node is a viewer, a participant or terminating, and whether a new cluster is large
//! enough to start work.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::stalls::Stalls;
use crate::{
    membership::{Record, State},
    node::{context::Context, join_event::JoinEvent},
};

/// The problem that a node reports while it leaves its keys to others.
const STALLS_REPEATEDLY: &str =
    "this node stalls repeatedly and leaves its targets to the other nodes; check its CPU limit and memory";

/// How long an impaired node keeps working after it was needed. Nodes that rest at the same time are all
/// needed again at the same time, and would otherwise alternate as fast as their messages travel.
const REST_BACKOFF: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(3);

/// The inputs to the node's state that are not in its record.
pub(super) struct Readiness {
    started: Instant,
    wants_to_participate: bool,
    /// The components do not know all their keys yet.
    is_discovering: bool,
    has_logged_size_wait: bool,
    stalls: Stalls,
    delivery_problem: Option<String>,
    /// Why the node leaves its keys to others, while it does.
    rest_reason: Option<String>,
    may_rest_at: Instant,
}

impl Readiness {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            started: cx.now,
            wants_to_participate: false,
            is_discovering: false,
            has_logged_size_wait: false,
            stalls: Stalls::default(),
            delivery_problem: None,
            rest_reason: None,
            may_rest_at: cx.now,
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

    pub(super) fn record_unsynchronized(&mut self, cx: &Context) {
        self.stalls.record_unsynchronized(cx.now);
    }

    pub(super) fn set_delivery_problem(&mut self, problem: Option<String>) {
        self.delivery_problem = problem;
    }

    pub(super) fn rest_reason(&self) -> Option<&str> {
        self.rest_reason.as_deref()
    }

    /// Decides whether the node rests, and why. Returns whether that has changed.
    pub(super) fn update_rest(&mut self, cx: &Context) -> bool {
        let stalls = self.stalls.is_impaired(cx.now).then_some(STALLS_REPEATEDLY);
        let problem = stalls.or(self.delivery_problem.as_deref());
        let reason = problem.filter(|_| cx.now >= self.may_rest_at && can_spare_this_node(cx));
        if reason == self.rest_reason() {
            return false;
        }

        match reason {
            Some(STALLS_REPEATEDLY) => {
                tracing::warn!("this node stalls repeatedly; leaving its targets to the other nodes")
            }
            Some(cause) => {
                tracing::warn!(cause, "this node cannot deliver; leaving its targets to the other nodes")
            }
            None => tracing::info!("this node accepts targets again"),
        }
        if problem.is_some() && reason.is_none() {
            self.may_rest_at = cx.now + rand::random_range(REST_BACKOFF);
        }
        self.rest_reason = reason.map(str::to_owned);
        true
    }

    /// Updates the record and returns an event to report, if any.
    pub(super) fn poll(&mut self, cx: &mut Context, leaving: bool, knows_members: bool) -> Option<JoinEvent> {
        let joined = cx.has_joined() && !cx.record.has_name_conflict();
        let leaves_work_to_peers = self.rest_reason.is_some() || self.defers_to_peers(cx, knows_members);
        let may_participate = joined && self.wants_to_participate && !leaves_work_to_peers;
        let state = match (leaving, may_participate) {
            (true, _) => State::Terminating,
            (false, true) => State::Participant,
            (false, false) => State::Viewer,
        };
        if cx.me().state != state {
            cx.change_record(|record| record.state = state);
        }

        let has_stalled = self.stalls.is_recent(cx.now);
        if cx.me().has_stalled != has_stalled {
            cx.change_record(|record| record.has_stalled = has_stalled);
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

/// Returns whether at least half of the nodes work without this one. Moving the keys of more nodes
/// would overload the rest.
fn can_spare_this_node(cx: &Context) -> bool {
    let nodes = cx.members.alive().count() + 1;
    let active = cx.members.alive().filter(|record| is_active(record)).count();
    2 * active >= nodes
}
