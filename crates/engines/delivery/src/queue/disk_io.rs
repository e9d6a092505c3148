//! The queue operations that `spool` uses to write batches to disk and read them back.

use tokio::time::Instant;

use super::{Disk, DiskBacklog, Item, Queue, SpoolState, Wake};
use crate::payload::Payload;

/// A batch to be written to disk.
pub(crate) struct PendingWrite<P> {
    pub payload: P,
    /// The order of a batch that stays in the front, or `None` for a batch from the back.
    pub front: Option<u64>,
}

impl<P: Payload> Queue<P> {
    /// Returns up to `max_bytes` of batches to write, in order: the due batches of the front, then the back.
    /// The whole front is due if `all` is set or the back is not empty. The caller must call
    /// [`Queue::finish_write`] afterwards.
    pub fn begin_write(&mut self, now: Instant, all: bool, max_bytes: usize) -> Vec<PendingWrite<P>> {
        let all = all || !self.back.is_empty();
        let mut writes = Vec::new();
        let mut bytes = 0;
        let due = |item: &&Item<P>| all || self.schedule.spill_time(item, &self.limits) <= now;
        let lanes = self.lanes.iter().flat_map(|lane| lane.unwritten().take_while(due));
        let front = lanes.chain(self.holds.unwritten().filter(due));
        let front = front.map(|item| (item, Some(item.order)));
        for (item, front) in front.chain(self.back.iter().map(|item| (item, None))) {
            if bytes > 0 && bytes + item.bytes > max_bytes {
                break;
            }
            bytes += item.bytes;
            writes.push(PendingWrite { payload: item.payload.clone(), front });
        }

        if !writes.is_empty() {
            self.spool = SpoolState::Writing;
        }
        writes
    }

    /// Assigns record numbers to these batches, which must be a prefix of the result of
    /// [`Queue::begin_write`].
    pub fn mark_written(&mut self, written: impl IntoIterator<Item = (PendingWrite<P>, u64)>) {
        for (write, record) in written {
            self.mark_ready_to_ack(&write.payload);
            let Some(order) = write.front else {
                if let Some(item) = self.back.pop_front() {
                    self.back_bytes -= item.bytes;
                    self.subtract_pending(&item);
                    self.backlog.mark_unread();
                    self.index_unread(&item.payload, record);
                }
                continue;
            };
            let source = write.payload.source();
            let order = self.holds.current_order(order);
            if !self.lanes.set_record(source, order, record) && !self.holds.set_record(source, order, record)
            {
                self.acknowledged.push(record); // acknowledged while it was being written
            }
        }
    }

    /// Returns how many bytes of unread records to read now.
    pub fn read_capacity(&self) -> usize {
        // Held payloads do not block reads unless they use too much memory.
        if self.backlog.has_records() && !self.is_full_of_holds() { self.refill_capacity() } else { 0 }
    }

    /// Returns how many bytes the front accepts from disk. It is zero while the front is more than half full,
    /// so that reads are large.
    pub(super) fn refill_capacity(&self) -> usize {
        let limit = self.backlog_limit();
        if self.lanes.bytes() <= limit / 2 { (limit - self.lanes.bytes()).max(1) } else { 0 }
    }

    /// Adds batches that were read from disk, with their record numbers.
    pub fn push_replayed(&mut self, read: Vec<(u64, P)>, now: Instant) -> Wake {
        let all_lanes = !read.is_empty();
        for (record, payload) in read {
            self.index.mark_read(payload.source(), record, payload.time());
            self.push_stored(record, payload, now);
        }
        Wake { all_lanes, ..Wake::default() }
    }

    /// Adds a batch that has a record to the front.
    pub(super) fn push_stored(&mut self, record: u64, payload: P, now: Instant) {
        let bytes = payload.bytes();
        let item = self.new_item(payload, bytes, now);
        self.push_to_front(Item { spill_at: now, due: now, record: Some(record), ..item });
    }

    /// Notes that an earlier process has left no records, so that a new queue does not count as behind.
    pub fn mark_log_empty(&mut self) {
        self.backlog = DiskBacklog::Drained;
    }

    /// Completes a [`Queue::begin_write`], whether or not it succeeded. `behind` indicates unread records on
    /// disk. If there are none, the back moves to the front.
    pub fn finish_write(&mut self, behind: bool, now: Instant) -> Wake {
        if self.spool == SpoolState::Writing {
            self.spool = SpoolState::Active;
        }
        self.holds.clear_renumbered();

        if behind {
            self.backlog.mark_unread();
        } else {
            // Stop waiting for records that were unreadable or evicted.
            self.index.clear();
            self.backlog = DiskBacklog::Drained;
        }

        let all_lanes = self.promote_from_back(now) || self.release_ready();
        Wake { lane: None, all_lanes, spool: self.holds.has_sendable_parked(), idle: self.is_empty() }
    }

    /// Moves batches from the back to the front while they fit and nothing on disk is older. Returns whether
    /// any moved.
    pub(super) fn promote_from_back(&mut self, now: Instant) -> bool {
        let mut moved = false;
        while !self.backlog.has_records() && self.spool != SpoolState::Writing {
            let fits = |item: &Item<P>| {
                self.lanes.bytes() == 0 || self.lanes.bytes() + item.bytes <= self.backlog_limit()
            };
            if !self.back.front().is_some_and(fits) {
                break;
            }
            let Some(item) = self.back.pop_front() else { break };
            self.back_bytes -= item.bytes;
            self.push_to_front(Item { due: now, ..item });
            moved = true;
        }
        if moved {
            self.release_ready();
        }
        moved
    }

    /// Marks the batches in memory whose record `is_missing` as unwritten.
    pub fn mark_unwritten(&mut self, is_missing: impl Fn(u64) -> bool) {
        for item in self.lanes.items_mut().chain(self.holds.items_mut()) {
            item.record = item.record.filter(|record| !is_missing(*record));
        }
    }

    /// Returns the records that were acknowledged since the last call.
    pub fn take_acknowledged(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.acknowledged)
    }

    /// Returns when the next write is due. After `None`, the caller is woken when that changes.
    pub fn next_write(&mut self, now: Instant) -> Option<Instant> {
        let next = self.write_due(now);
        self.spool = if next.is_none() { SpoolState::Sleeping } else { SpoolState::Active };
        next
    }

    /// Returns whether every write that is due has completed.
    pub fn is_written(&self, now: Instant) -> bool {
        self.write_due(now).is_none_or(|at| at > now)
    }

    fn write_due(&self, now: Instant) -> Option<Instant> {
        let lanes = self.lanes.iter().filter_map(|lane| lane.unwritten().next());
        let front = lanes
            .chain(self.holds.unwritten())
            .map(|item| self.schedule.spill_time(item, &self.limits))
            .min();
        if self.back.is_empty() { front } else { Some(now) }
    }

    /// Returns the payloads that exist only in memory. `first` is the first record on disk, and earlier
    /// records were evicted.
    pub fn missing_from_log(&self, first: u64) -> Vec<P> {
        let items = self.lanes.items().chain(self.holds.items()).chain(&self.back);
        let missing = items.filter(|item| item.record.is_none_or(|record| record < first));
        missing.map(|item| item.payload.clone()).collect()
    }

    /// Switches to memory-only operation, because the disk is unusable.
    pub fn disable_disk(&mut self, now: Instant) -> Wake {
        self.disk = Disk::Absent;
        self.limits.front = self.limits.total;

        // Like unread records, they stay on disk for the next start.
        self.unpark(self.holds.parked().map(|parked| (parked, None)).collect(), now);
        self.finish_write(false, now)
    }
}
