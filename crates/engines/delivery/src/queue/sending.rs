//! The queue operations that shards use: when to send, which rows, and what follows their resolution.

use tokio::time::Instant;

use super::fan_out::LaneMode;
use super::{Intake, Queue, ReceiverState, Resolution, Slice, SpoolState};
use crate::payload::Payload;

/// The last rows of a payload that exceeds this many requests do not wait for other data. That costs at most
/// a tenth more requests, and the receiver does not have an incomplete scrape until the batch deadline.
const LARGE_PAYLOAD_REQUESTS: usize = 10;

/// The next action of a shard.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Send the queued data.
    Send,
    /// Wait for a wake-up or this deadline.
    Wait(Option<Instant>),
}

impl<P: Payload> Queue<P> {
    /// Returns the next action for the shard of `lane`.
    pub fn step(&self, lane: usize, now: Instant) -> Step {
        // Resharding waits for whole parts.
        if self.lanes.parts.contains_key(&lane) && self.intake != Intake::Halted {
            return Step::Send;
        }

        let Some(lane) = self.lanes.get(lane) else { return Step::Wait(None) };
        let Some(first) = lane.items.front() else { return Step::Wait(None) };

        if !self.may_start_requests() || matches!(lane.mode, LaneMode::FanOut(_)) {
            return Step::Wait(None);
        }

        let ready_rows = self.lanes.ready_rows();
        let is_large =
            first.min_rows == 0 && first.payload.weight() > ready_rows.saturating_mul(LARGE_PAYLOAD_REQUESTS);
        let is_draining = self.intake != Intake::Open || self.backlog.has_records();

        let is_due = self.schedule.is_due(first, now) || is_draining || is_large;
        if is_due || lane.is_full(ready_rows) { Step::Send } else { Step::Wait(Some(first.due)) }
    }

    /// Returns false after a halt, and while resharding waits for a moment without requests in flight.
    pub(super) fn may_start_requests(&self) -> bool {
        self.lanes.target_count.is_none() && self.intake != Intake::Halted
    }

    /// Makes all currently queued data due. The back is due once it reaches the front.
    pub fn flush(&mut self) {
        self.wake.all_lanes = true;
        self.wake.spool |= self.schedule.has_grace();
        self.schedule.flush();
    }

    /// Changes the number of lanes once no request is in flight. The current number cancels such a change.
    pub fn set_lanes(&mut self, lanes: usize) {
        self.lanes.target_count = (lanes != self.lanes.len()).then_some(lanes.max(1));
        self.lanes.try_reshard();
        self.wake.all_lanes |= self.lanes.target_count.is_none();
    }

    /// Removes rows from a lane. A payload leaves the queue with its last row.
    pub fn resolve(&mut self, lane: usize, rows: &[Slice<P>], resolution: Resolution, now: Instant) {
        for slice in rows {
            self.receiver = ReceiverState::Working;
            let Some(item) = self.lanes.resolve(lane, slice, resolution) else { continue };

            self.subtract_pending(&item);
            self.acknowledged.extend(item.record);

            // Moved rows are only in the memory of a partition, so a crash could still lose them.
            if item.payload.receipts().is_tracked() && !item.has_moved_rows {
                self.ready_to_ack.push(item.payload.receipts().clone());
            }
        }

        self.fill_front(now);
    }

    /// Lets the front grow to its full size although requests fail, until the next failure.
    pub fn read_ahead(&mut self, now: Instant) {
        self.receiver = ReceiverState::FailingAlone;
        self.fill_front(now);
    }

    /// Moves waiting data to the front, and wakes the spool if it has work.
    fn fill_front(&mut self, now: Instant) {
        if self.promote_from_back(now) {
            self.release_ready();
        }

        let needs_read = self.read_capacity() > 0 || self.holds.has_parked() && self.refill_capacity() > 0;
        let needs_save = self.spool == SpoolState::Sleeping && !self.acknowledged.is_empty();
        if needs_read || needs_save {
            self.wake_spool();
        }
    }

    /// Notes that the shard of `lane` has no request in flight.
    pub fn release(&mut self, lane: usize) {
        self.lanes.release(lane);
        self.wake.all_lanes |= self.lanes.try_reshard();
    }
}
