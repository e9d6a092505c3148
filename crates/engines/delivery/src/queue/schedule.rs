//! When the batches of the front are due to be sent, and to be written to disk.

use std::time::Duration;

use tokio::time::Instant;

use super::{Item, Limits};
use crate::payload::Payload;

/// Batches that arrive within [`Limits::spill_after`] divided by this are written together, when the first is
/// due. Each write round wakes several threads.
const SPILL_WINDOW_DIVISOR: u32 = 4;
/// The longest grace period. Data that its sources retain is written [`Limits::deadline`] later, so that it
/// needs no write while the receiver is healthy. A longer deadline disables the grace period.
pub(super) const MAX_GRACE: Duration = Duration::from_secs(1);

/// Numbers the items of the front. A deadline that ends for one item ends for all earlier ones.
#[derive(Default)]
pub(super) struct Schedule {
    next_order: u64,
    /// Items below this order are due.
    flush_below: u64,
    /// Items below this order have no grace period, because they were flushed or precede an item without one.
    no_grace_below: u64,
    /// Items below this order are written at once, because a sender waits for the last of them.
    write_below: u64,
    /// When the newest batch is to be written to disk.
    spill_at: Option<Instant>,
}

impl Schedule {
    /// Assigns the next sequence number to an item.
    pub fn assign_order<P: Payload>(&mut self, item: &mut Item<P>) {
        item.order = self.next_order;
        self.next_order += 1;
        if item.record.is_none() && item.payload.awaits_write() {
            self.write_below = self.next_order;
        }
        if !item.payload.is_retained_by_sources() {
            self.no_grace_below = self.next_order;
        }
    }

    /// Returns when to write a batch that arrives now.
    pub fn next_spill(&mut self, limits: &Limits, now: Instant) -> Instant {
        let latest = now + limits.spill_after;
        self.spill_at.take_if(|at| *at + limits.spill_after / SPILL_WINDOW_DIVISOR <= latest);
        *self.spill_at.get_or_insert(latest)
    }

    /// Returns when an item is due to be written, including its grace period.
    pub fn spill_time<P: Payload>(&self, item: &Item<P>, limits: &Limits) -> Instant {
        if item.order < self.write_below {
            return item.queued_at;
        }

        let has_grace = limits.deadline <= MAX_GRACE && item.order >= self.no_grace_below;
        if has_grace { item.spill_at + limits.deadline } else { item.spill_at }
    }

    /// Returns whether an item must be sent even if its request does not fill.
    pub fn is_due<P: Payload>(&self, item: &Item<P>, now: Instant) -> bool {
        item.due <= now || item.order < self.flush_below
    }

    /// Returns whether some item may be in its grace period.
    pub fn has_grace(&self) -> bool {
        self.no_grace_below < self.next_order
    }

    /// Ends the deadlines and grace periods of all items.
    pub fn flush(&mut self) {
        self.flush_below = self.next_order;
        self.no_grace_below = self.next_order;
    }
}
