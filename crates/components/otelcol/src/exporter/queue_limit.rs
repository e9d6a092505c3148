//! Enforces `queue_size`.
//!
//! The queue counts only items, because it splits and merges requests and compresses them on disk. Sizes in
//! requests or bytes are therefore derived from the average over all telemetry enqueued so far.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use delivery::Status;
use model::flow::Capacity;
use otlp::Telemetry;

use super::SendingQueue;

/// The unit of `queue_size`.
enum Unit {
    Requests,
    Items,
    Bytes,
}

/// The size at which a queue applies backpressure.
pub(super) struct QueueLimit {
    size: u64,
    unit: Unit,
    when_reached: Capacity,
    total_items: AtomicU64,
    total_units: AtomicU64,
}

impl QueueLimit {
    /// Returns `None` if only memory and disk limit the queue.
    pub fn new(queue: &SendingQueue) -> Option<Self> {
        Some(Self {
            size: queue.queue_size.filter(|_| queue.enabled)?,
            unit: match &*queue.sizer {
                "items" => Unit::Items,
                "bytes" => Unit::Bytes,
                _ => Unit::Requests,
            },
            when_reached: if queue.block_on_overflow { Capacity::Blocked } else { Capacity::Full },
            total_items: AtomicU64::new(0),
            total_units: AtomicU64::new(0),
        })
    }

    /// Adds telemetry that is about to be enqueued to the average.
    pub fn record(&self, telemetry: &Telemetry) {
        let units: usize = match self.unit {
            Unit::Requests => 1,
            Unit::Items => telemetry.items(),
            Unit::Bytes => telemetry.parts().iter().map(|part| part.bytes.len()).sum(),
        };
        self.total_items.fetch_add(telemetry.items() as u64, Relaxed);
        self.total_units.fetch_add(units as u64, Relaxed);
    }

    /// Returns the capacity of a queue with this status. A backlog from an earlier run counts as soon as the
    /// first request provides an average.
    pub fn capacity(&self, status: &Status) -> Capacity {
        // Invalid items are dropped only after other data is accepted, so they must not block it.
        let all_items = status.pending_samples as u128 + u128::from(status.disk_samples);
        let queued_items = all_items.saturating_sub(status.isolated_samples.into());

        let scaled = queued_items.saturating_mul(u128::from(self.total_units.load(Relaxed)));
        let queued_units = scaled.checked_div(u128::from(self.total_items.load(Relaxed))).unwrap_or(0);
        if queued_units >= u128::from(self.size) { self.when_reached } else { Capacity::Available }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isolated_items_do_not_count() {
        let limit = QueueLimit {
            size: 20,
            unit: Unit::Items,
            when_reached: Capacity::Full,
            total_items: AtomicU64::new(20),
            total_units: AtomicU64::new(20),
        };
        let status = |isolated_samples| Status { disk_samples: 20, isolated_samples, ..Status::default() };

        assert_eq!(limit.capacity(&status(0)), Capacity::Full);
        assert_eq!(limit.capacity(&status(20)), Capacity::Available);
    }
}
