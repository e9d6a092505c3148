//! Moves held payloads out of memory, and selects those to read again.
//!
//! A hold can last as long as an outage. Its payloads are in the log anyway, so the queue keeps only their
//! record numbers. It can then go on reading the log, for other sources and for older data of the held ones.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use tokio::time::Instant;

use super::holds::Parked;
use super::{Coordination, Queue};
use crate::payload::Payload;

/// Held payloads are parked once they take the memory limit of the queue divided by this. The short hold of
/// an ordinary move stays below that, and needs no read.
const PARKING_DIVISOR: usize = 16;

impl<P: Payload> Queue<P> {
    pub(super) fn can_park(&self) -> bool {
        self.coordination == Coordination::Holds && self.has_disk()
    }

    /// Parks the held payloads that have records, if they take too much memory.
    pub(super) fn park_excess(&mut self) {
        if self.can_park() && self.holds.total.footprint > self.limits.total / PARKING_DIVISOR {
            self.holds.park().iter().for_each(|item| self.subtract_pending(item));
        }
    }

    /// Returns parked payloads that may be sent and fit into the front, in the order of the log.
    ///
    /// Going back in the log means reading a segment from its start. The selection therefore continues at the
    /// record `position`, and starts over only when nothing is left after that.
    pub fn select_parked(&self, position: u64) -> Vec<Parked> {
        let selected = self.select_parked_from(position);
        if selected.is_empty() { self.select_parked_from(0) } else { selected }
    }

    fn select_parked_from(&self, position: u64) -> Vec<Parked> {
        let mut sources: Vec<_> = self.holds.sendable_parked().collect();
        let mut oldest_of_sources = BinaryHeap::new();
        for (index, source) in sources.iter_mut().enumerate() {
            let oldest = source.next().filter(|oldest| oldest.record >= position);
            oldest_of_sources.extend(oldest.map(|oldest| Reverse((oldest, index))));
        }

        let mut capacity = self.refill_capacity();
        let mut selected = Vec::new();
        while capacity > 0
            && let Some(Reverse((parked, index))) = oldest_of_sources.pop()
        {
            capacity = capacity.saturating_sub(parked.footprint as usize);
            selected.push(parked);

            let next = sources[index].next().filter(|next| next.record > parked.record);
            oldest_of_sources.extend(next.map(|next| Reverse((next, index))));
        }
        selected
    }

    /// Returns the parked payloads whose records precede `record`.
    pub fn parked_before(&self, record: u64) -> Vec<Parked> {
        self.holds.parked().filter(|parked| parked.record < record).collect()
    }

    /// Returns parked payloads to their holds. A payload is `None` if its record is lost.
    pub fn unpark(&mut self, payloads: Vec<(Parked, Option<P>)>, now: Instant) {
        for (parked, payload) in payloads {
            self.holds.remove_parked(parked);
            if let Some(payload) = payload {
                self.push_stored(parked.record, payload, now);
            }
        }
    }
}
