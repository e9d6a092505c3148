//! Queue shutdown: closing, halting, and detecting when the queue has drained.

use super::{Queue, Wake};
use crate::payload::Payload;

impl<P: Payload> Queue<P> {
    /// Rejects further payloads, makes everything due and releases all holds.
    pub fn close(&mut self) -> Wake {
        self.end_holds();
        self.close_holding()
    }

    /// Like [`Queue::close`], but keeps the holds, because their data goes to another node. Held data does
    /// not prevent the queue from being empty.
    pub fn close_holding(&mut self) -> Wake {
        self.closed = true;
        Wake { all_lanes: true, spool: self.wake_spool().spool, lane: None, idle: self.is_quiescent() }
    }

    /// Prevents new requests.
    pub fn halt(&mut self) {
        self.halted = true;
    }

    /// Returns whether the queue is empty, or halted with no request in flight.
    pub fn is_quiescent(&self) -> bool {
        self.is_empty() || self.halted && self.lanes.iter().all(|lane| !lane.is_sending)
    }

    /// Returns whether nothing is queued in memory or on disk. A closed queue ignores held data.
    pub fn is_empty(&self) -> bool {
        let usage = self.usage();
        let rows = usage.rows - if self.closed { usage.held_rows } else { 0 };
        rows == 0
            && !self.behind
            && self.lanes.iter().all(|lane| lane.items.is_empty())
            && self.back.is_empty()
    }
}
