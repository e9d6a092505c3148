//! Fetches a member's node list before any key is claimed. This is required after a stall or a loss of
//! quorum, and if no member has sent its list yet.

use rand::seq::IteratorRandom;
use tokio::time::Instant;

use crate::{
    membership::Phase,
    node::{context::Context, effect::Action, input::JoinResponse},
};

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Exchange {
    #[default]
    Done,
    /// The exchange is due at this time.
    Needed(Instant),
    Running,
}

/// Tracks whether the node's view is safe to act on.
#[derive(Default)]
pub(super) struct Resync {
    exchange: Exchange,
    /// Whether a joined node has sent its member list.
    has_member_list: bool,
    version: u64,
}

impl Resync {
    pub(super) fn is_done(&self) -> bool {
        self.exchange == Exchange::Done
    }

    /// Grows when an exchange becomes necessary and when it is done.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn require(&mut self, cx: &Context) {
        self.exchange = Exchange::Needed(cx.now);
        self.version += 1;
    }

    /// Records that a joined peer has sent its member list.
    pub(super) fn record_member_list(&mut self) {
        self.has_member_list = true;
    }

    /// Records that the node must fetch the member list again when it next joins.
    pub(super) fn forget_member_list(&mut self) {
        self.has_member_list = false;
    }

    /// A node that was found by a peer knows only that peer, so it must fetch the member list.
    pub(super) fn joined(&mut self, cx: &Context, new_cluster: bool) {
        if !new_cluster && !self.has_member_list {
            self.require(cx);
        }
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        let Exchange::Needed(at) = self.exchange else { return };
        let members = cx.members.alive().filter(|record| record.phase == Phase::Joined);
        match members.choose(&mut rand::rng()).map(|member| member.identity.addr) {
            // There is no peer to synchronise with.
            None => self.finish(),
            Some(addr) if cx.now >= at => {
                self.exchange = Exchange::Running;
                cx.push_action(Action::Resync(addr));
            }
            Some(_) => {}
        }
    }

    /// Handles a response. Returns whether it completes the exchange, which it does not after another fence.
    pub(super) fn on_response(&mut self, cx: &mut Context, result: JoinResponse) -> bool {
        if let Ok((_, nodes)) = &result {
            cx.merge_nodes(nodes);
        }

        if self.exchange != Exchange::Running {
            return false;
        }

        match result {
            Ok(_) => self.finish(),
            Err(error) => {
                tracing::debug!(%error, "failed to synchronize with a peer");
                self.exchange = Exchange::Needed(cx.now + cx.config.gossip_interval / 2);
            }
        }
        self.is_done()
    }

    fn finish(&mut self) {
        self.exchange = Exchange::Done;
        self.version += 1;
    }
}
