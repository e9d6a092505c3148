//! Graceful leave: hand over keys, wait for components that still need the cluster, announce the departure
//! and exit. The ownership machine performs the handover when it sees this node terminating.

use tokio::{sync::oneshot, time::Instant};

use super::{context::Context, effect::Action, input::LeaveInput, peer::LeaveReport};
use crate::membership::State;

/// The timeout for delivering the leave announcement to all peers.
pub(super) const ANNOUNCE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// The progress of a node's departure.
#[derive(Default)]
pub(super) struct Leave {
    /// The handover deadline. Set once the node starts leaving.
    deadline: Option<Instant>,
    /// The callers waiting for the handover to end.
    drain_waiters: Vec<oneshot::Sender<LeaveReport>>,
    drained: bool,
    /// The caller waiting for the announcement. Set once the announcement is allowed.
    announce_waiter: Option<oneshot::Sender<()>>,
    /// The deadline for delivering the announcement. Set once it has been sent.
    announce_deadline: Option<Instant>,
    keys_left: usize,
}

impl Leave {
    pub(super) fn has_begun(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) fn receive(&mut self, cx: &Context, input: LeaveInput, held_targets: usize) {
        if !self.has_begun() {
            tracing::info!(targets = held_targets, "handing over targets before leaving the cluster");
        }
        match input {
            LeaveInput::Drain { deadline, done: drain_waiters } => {
                self.deadline = Some(self.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
                self.drain_waiters.push(drain_waiters);
            }
            // Without a preceding drain, the handover deadline is now.
            LeaveInput::AnnounceLeave { done: waiter } => {
                self.deadline.get_or_insert(cx.now);
                self.announce_waiter = Some(waiter);
            }
        }
    }

    pub(super) fn drained(&mut self) {
        self.drained = self.has_begun();
    }

    /// Ends the handover when no key is left or the deadline passes, then announces the leave once it is
    /// allowed. `is_needed` returns whether the other nodes still need this node's vote.
    pub(super) fn poll(&mut self, cx: &mut Context, held: usize, is_needed: impl FnOnce(&Context) -> bool) {
        let Some(deadline) = self.deadline else { return };
        if self.announce_deadline.is_some() {
            return;
        }

        // A node that never joined has nothing to hand over.
        self.drained |= !cx.has_joined();
        let needed = is_needed(cx);
        let is_done = (self.drained && !needed) || cx.now >= deadline;
        if !is_done || cx.me().state != State::Terminating {
            return;
        }

        self.end_handover(held);
        if self.announce_waiter.is_none() {
            return;
        }

        if needed {
            tracing::warn!(
                "the deadline passed before this node was removed from the voters; peers will treat it as \
                 crashed"
            );
        }

        self.announce_deadline = Some(cx.now + ANNOUNCE_TIMEOUT);
        cx.change_record(|record| record.left = true);
        cx.publish();
        cx.push_action(Action::Finish);
    }

    /// Returns whether the announcement has been delivered to all peers or has timed out.
    pub(super) fn is_finished(&self, cx: &Context, open_streams: usize) -> bool {
        self.announce_deadline.is_some_and(|until| open_streams == 0 || cx.now >= until)
    }

    pub(super) fn end(self) {
        tracing::info!(drained = self.drained, keys_left = self.keys_left, "left the cluster");
        if let Some(waiter) = self.announce_waiter {
            // The caller may have dropped its receiver.
            let _result = waiter.send(());
        }
    }

    /// Reports the result of the handover to the waiting callers. `held` is the number of remaining keys.
    fn end_handover(&mut self, held: usize) {
        self.keys_left = held;
        // A lone node is drained while it still holds keys, so it does not warn.
        if held > 0 && !self.drained && !self.drain_waiters.is_empty() {
            tracing::warn!(keys = held, "the deadline passed before all work was handed over");
        }
        let report = LeaveReport { drained: self.drained, keys_left: held };
        for drain_waiters in self.drain_waiters.drain(..) {
            // The caller may have dropped its receiver.
            let _result = drain_waiters.send(report);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that has ten seconds to hand over.
    fn draining() -> (Context, Leave, oneshot::Receiver<LeaveReport>) {
        let mut cx = Context::with_peers(&["a"]);
        let mut leave = Leave::default();
        let (done, report) = oneshot::channel();
        leave.receive(
            &cx,
            LeaveInput::Drain { deadline: cx.now + std::time::Duration::from_secs(10), done },
            5,
        );
        cx.change_record(|record| record.state = State::Terminating);
        (cx, leave, report)
    }

    #[test]
    fn departure_waits_for_handover_voters_and_application() {
        let (mut cx, mut leave, mut report) = draining();
        leave.poll(&mut cx, 5, |_| false);
        leave.drained();
        leave.poll(&mut cx, 0, |_| true);
        assert!(report.try_recv().is_err());
        leave.poll(&mut cx, 0, |_| false);
        assert_eq!(report.try_recv(), Ok(LeaveReport { drained: true, keys_left: 0 }));
        assert!(cx.actions().is_empty() && !leave.is_finished(&cx, 0));
        leave.receive(&cx, LeaveInput::AnnounceLeave { done: oneshot::channel().0 }, 0);
        leave.poll(&mut cx, 0, |_| false);
        assert!(cx.me().left && matches!(cx.actions()[..], [Action::Broadcast(_), Action::Finish]));
        assert!(leave.is_finished(&cx, 0) && !leave.is_finished(&cx, 1));
        cx.now += ANNOUNCE_TIMEOUT;
        assert!(leave.is_finished(&cx, 1), "an open stream must not block the exit");
    }

    #[test]
    fn deadline_reports_remaining_keys() {
        let (mut cx, mut leave, mut report) = draining();
        cx.advance(10_000);
        leave.poll(&mut cx, 3, |_| true);
        assert_eq!(report.try_recv(), Ok(LeaveReport { drained: false, keys_left: 3 }));
    }
}
