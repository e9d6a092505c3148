//! Queue shutdown: closing, halting, and detecting when the queue has drained.

use super::{Intake, Queue};
use crate::payload::Payload;
use crate::range_set::RangeSet;

impl<P: Payload> Queue<P> {
    /// Rejects further payloads, makes everything due and releases all holds.
    pub fn close(&mut self) {
        if self.intake == Intake::Open && self.has_disk() && !self.holds.sources.is_empty() {
            self.intake = Intake::Overtaking;
        }

        // The payloads of this queue are still released in time order.
        self.holds.stop_waiting();
        self.release_ready();
        self.close_holding();
    }

    /// Like [`Queue::close`], but keeps the holds, because their data goes to another node. Held data does
    /// not prevent the queue from being empty.
    pub fn close_holding(&mut self) {
        if self.intake == Intake::Open {
            self.intake = Intake::Closed;
        }
        self.wake.all_lanes = true;
        self.wake_spool();
    }

    /// Returns whether the queue accepts payloads.
    pub fn is_open(&self) -> bool {
        self.intake == Intake::Open
    }

    /// Returns whether the queue has released held data because it closed. What it cannot deliver must stay
    /// in its own log, because a partition would send it after a restart without waiting for other nodes.
    pub fn is_overtaking(&self) -> bool {
        self.intake == Intake::Overtaking
    }

    /// Prevents new payloads and requests.
    pub fn halt(&mut self) {
        self.intake = Intake::Halted;
    }

    /// Returns the payloads in memory that have a record, each with the rows that need no other copy.
    pub fn stored_payloads(&self) -> Vec<(u64, P, RangeSet)> {
        let items = self.lanes.items().chain(self.holds.items()).filter(|item| !item.has_moved_rows);
        items.filter_map(|item| Some((item.record?, item.payload.clone(), item.resolved.clone()))).collect()
    }

    /// Returns whether the queue is empty, or halted with no request in flight.
    pub fn is_quiescent(&self) -> bool {
        self.is_empty() || self.intake == Intake::Halted && !self.lanes.is_sending()
    }

    /// Returns whether nothing is queued in memory or on disk. A closed queue ignores held data.
    pub fn is_empty(&self) -> bool {
        let usage = self.usage();
        let ignored_rows = if self.intake == Intake::Open { 0 } else { usage.held_rows };
        usage.rows == ignored_rows
            && !self.has_older_outside_front()
            && self.lanes.iter().all(|lane| lane.items.is_empty())
            && !self.holds.has_sendable_parked()
    }
}
