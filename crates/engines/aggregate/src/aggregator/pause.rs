//! Keeps the partitions of a process that was paused for so long that its leases have ended.
//!
//! Its partitions are *suspended*: they still merge frames, but write nothing. One continues if the node gets
//! it back and no peer has had it. Otherwise the node *forfeits* it, and announces the last window that it
//! has written. The new owner had to discard the frames that this node might have written, and their senders
//! then [repeat](crate::outbox) those of later windows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Aggregator;
use super::response::{Notice, Response};
use crate::MIN_RETENTION;
use crate::rule::Kind;
use crate::window_end;

/// A process that has done nothing for this long was paused. It is below the 3 s after which leases end.
const MIN_PAUSE: i64 = 2000;
/// How long a regained partition waits for the responses of the peers.
const CONFIRMATION_TIMEOUT: i64 = 10_000;

/// A partition whose lease has ended without a handover.
struct Suspension {
    since: i64,
    /// `None` until the node has the lease again.
    regained_at: Option<i64>,
    /// The peers that have responded since then, without a later state of the partition.
    confirmed_by: BTreeSet<String>,
}

/// The last window that a forfeited partition has written for a rule.
struct Forfeit {
    written: i64,
    at: i64,
}

/// The last pause of the process, and the partitions that it has affected.
#[derive(Default)]
pub(super) struct Pauses {
    pub(super) active_at: Option<i64>,
    pub(super) last: Range<i64>,
    suspended: BTreeMap<usize, Suspension>,
    /// By rule hash and partition.
    forfeited: BTreeMap<(u64, usize), Forfeit>,
}

impl Pauses {
    pub(super) fn is_suspended(&self, index: usize) -> bool {
        self.suspended.contains_key(&index)
    }

    /// Forgets a partition whose state is discarded.
    pub(super) fn forget(&mut self, index: usize) {
        self.suspended.remove(&index);
        self.forfeited.retain(|(_, forfeited), _| *forfeited != index);
    }

    /// Iterates over the rule hash, the partition and the last written window of each forfeit.
    pub(super) fn forfeits(&self) -> impl Iterator<Item = (u64, usize, i64)> {
        self.forfeited.iter().map(|((rule, index), forfeit)| (*rule, *index, forfeit.written))
    }

    /// Records that a peer has no later state of the partitions that are still suspended.
    pub(super) fn confirm(&mut self, peer: &str) {
        for suspension in self.suspended.values_mut().filter(|suspension| suspension.regained_at.is_some()) {
            suspension.confirmed_by.insert(peer.to_owned());
        }
    }
}

impl Aggregator {
    /// Records that the process runs. Call it several times per second, and before any input, which can
    /// precede the first tick after a pause.
    pub fn record_activity(&mut self, now: i64) {
        let previous = self.pauses.active_at.replace(now).unwrap_or(now);
        if now - previous < MIN_PAUSE {
            return;
        }

        self.pauses.last = previous..now;
        // The node may have held these partitions again, and has then written later windows.
        self.pauses.forfeited.clear();

        // A peer that has taken over a target observes later increases, so they are no duplicates of these.
        if self.settings.is_clustered {
            self.seal(i64::MAX);
            for outbox in self.states.iter_mut().flat_map(|state| &mut state.outboxes) {
                outbox.unlist_members();
            }
        }
    }

    /// Keeps the frames that a pause has made late, in case their owner is paused before it has written them.
    pub(super) fn postpone_late_frames(&mut self, now: i64) {
        if !self.settings.is_clustered {
            return;
        }

        for state in &mut self.states {
            let Kind::Window(interval) = state.rule.kind else { continue };
            let open = window_end(now - self.settings.delay, interval);
            state.outboxes.iter_mut().for_each(|outbox| outbox.postpone_late_frames(open));
        }
    }

    /// Whether the node has the state of a partition.
    #[must_use]
    pub fn holds(&self, index: usize) -> bool {
        self.held.contains(&index)
    }

    /// Stops writing a partition whose lease has ended without a handover.
    pub fn suspend(&mut self, index: usize) {
        if !self.holds(index) {
            return;
        }

        let since = self.pauses.suspended.get(&index).map_or(self.now, |earlier| earlier.since);
        self.pauses.forget(index);
        let suspension = Suspension { since, regained_at: None, confirmed_by: BTreeSet::new() };
        self.pauses.suspended.insert(index, suspension);
    }

    /// Records that the node has claimed a partition that had no owner. Returns whether it is suspended here.
    /// It then continues once the peers have responded, or else [`Aggregator::holds`] becomes false.
    pub fn regain(&mut self, index: usize, now: i64) -> bool {
        let Some(suspension) = self.pauses.suspended.get_mut(&index) else { return false };

        suspension.regained_at = Some(now);
        self.poll_peers_now();
        true
    }

    /// Gives up a partition that this node holds, and announces which windows it has written.
    pub(super) fn forfeit(&mut self, index: usize) {
        self.held.remove(&index);
        self.pauses.suspended.remove(&index);

        for state in &mut self.states {
            if let Some(partition) = state.partitions.remove(&index) {
                let forfeit = Forfeit { written: partition.output.written, at: self.now };
                self.pauses.forfeited.insert((state.rule.id.hash, index), forfeit);
            }
        }
    }

    /// Forfeits a partition if it is suspended.
    pub(super) fn forfeit_if_suspended(&mut self, index: usize) {
        if self.pauses.is_suspended(index) {
            self.forfeit(index);
        }
    }

    /// Forfeits the suspended partitions that a peer has held since. `hashes` are its names of the rules.
    pub(super) fn yield_to(&mut self, response: &Response, hashes: &[u64]) {
        for index in Vec::from_iter(self.pauses.suspended.keys().copied()) {
            let has_written_later = self.states.iter().zip(hashes).any(|(state, hash)| {
                let own = state.partitions.get(&index).map(|partition| partition.output.written);
                own.is_some() && response.notice(Notice::Forfeit, *hash, index) > own
            });

            if response.holds(index) || has_written_later {
                self.forfeit(index);
            }
        }
    }

    /// Continues or forfeits the partitions that the node has regained, and applies its own forfeits.
    pub(super) fn recover_from_pause(&mut self, now: i64) {
        let mut doubted = Vec::new();

        self.pauses.suspended.retain(|index, suspension| {
            let Some(regained_at) = suspension.regained_at else { return true };

            // A peer that has failed cannot report that it has written the totals.
            if self.attendance.lost_until() > suspension.since || now - regained_at > CONFIRMATION_TIMEOUT {
                doubted.push(*index);
                return true;
            }
            !self.attendance.names().all(|peer| suspension.confirmed_by.contains(peer))
        });
        for index in doubted {
            self.forfeit(index);
        }

        self.pauses.forfeited.retain(|_, forfeit| (now - forfeit.at).abs() < MIN_RETENTION);
        for (rule, index, written) in self.pauses.forfeits() {
            for state in self.states.iter_mut().filter(|state| state.rule.id.hash == rule) {
                state.outboxes[index].repeat_unwritten(self.node, written, &mut self.sequence);
            }
        }
    }
}
