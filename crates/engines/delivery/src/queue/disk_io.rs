//! The queue operations that `spooler` uses to write batches to disk and read them back.

use tokio::time::Instant;

use super::{Disk, DiskBacklog, DiskIndex, Item, ItemId, Phase, Queue, SpoolState};
use crate::payload::Payload;

/// A batch to be written to disk.
pub(crate) struct PendingWrite<P> {
    pub payload: P,
    /// The item of a batch that stays in the front, or `None` for a batch from the back.
    pub front: Option<ItemId>,
}

impl<P: Payload> Queue<P> {
    /// Returns up to `max_bytes` of batches to write, in order: the due batches of the front, then the back.
    /// The whole front is due in [`Phase::Final`], or if the back is not empty. The caller must call
    /// [`Queue::finish_write`] afterwards.
    pub fn begin_write(&mut self, now: Instant, phase: Phase, max_bytes: usize) -> Vec<PendingWrite<P>> {
        // The log is read in order, so the front must be written before the newer batches of the back.
        let all = phase == Phase::Final || !self.back.is_empty();
        let due = |item: &&Item<P>| all || self.schedule.spill_time(item, &self.limits) <= now;
        let lanes = self.lanes.iter().flat_map(|lane| lane.unwritten().take_while(due));
        let front = lanes.chain(self.holds.unwritten().filter(due));
        let front = front.map(|item| (item, Some(item.id)));

        let mut writes = Vec::new();
        let mut bytes = 0;
        for (item, front) in front.chain(self.back.iter().map(|item| (item, None))) {
            // The first batch is exempt, or one larger than `max_bytes` would never be written.
            if bytes > 0 && bytes + item.footprint > max_bytes {
                break;
            }
            bytes += item.footprint;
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
            let source = write.payload.source();
            if let Some(id) = write.front {
                if !self.holds.set_record(source, id, record) && !self.lanes.set_record(source, id, record) {
                    self.acknowledged.push(record); // acknowledged while it was being written
                }
            } else if let Some(item) = self.back.pop_front() {
                self.subtract_pending(&item);
                self.backlog = self.backlog.max(DiskBacklog::Unread);
                // A local queue needs the index only for its holds.
                if self.is_coordinated() || self.holds.sources.contains_key(&source) {
                    self.index.push(source, record, item.payload.time());
                }
            }

            if write.payload.receipts().is_tracked() && !write.payload.awaits_response() {
                self.ready_to_ack.push(write.payload.receipts().clone());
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
        if self.lanes.footprint <= limit / 2 { (limit - self.lanes.footprint).max(1) } else { 0 }
    }

    /// Adds batches that were read from disk, with their record numbers.
    pub fn push_replayed(&mut self, read: Vec<(u64, P)>, now: Instant) {
        self.wake.all_lanes |= !read.is_empty();
        for (record, payload) in read {
            self.index.mark_read(payload.source(), record, payload.time());
            self.push_stored(record, payload, now);
        }
    }

    /// Adds a batch that has a record to the front.
    pub(super) fn push_stored(&mut self, record: u64, payload: P, now: Instant) {
        let item = self.new_item(payload, now);
        self.push_to_front(Item { spill_at: now, due: now, record: Some(record), ..item });
    }

    /// Completes a [`Queue::begin_write`], whether or not it succeeded. If the log has no unread records,
    /// the back moves to the front.
    pub fn finish_write(&mut self, backlog: DiskBacklog, now: Instant) {
        if self.spool == SpoolState::Writing {
            self.spool = SpoolState::Active;
        }

        if backlog.has_records() {
            self.backlog = self.backlog.max(DiskBacklog::Unread);
        } else {
            // Stop waiting for records that were unreadable or evicted.
            self.index = DiskIndex::default();
            self.backlog = DiskBacklog::Drained;
        }

        self.promote_from_back(now);
        self.release_ready();
    }

    /// Moves batches from the back to the front while they fit and nothing on disk is older. Returns whether
    /// any moved.
    pub(super) fn promote_from_back(&mut self, now: Instant) -> bool {
        let waiting = self.back.len();
        while !self.backlog.has_records()
            && self.spool != SpoolState::Writing
            && let Some(next) = self.back.front()
            && (self.lanes.footprint == 0 || self.lanes.footprint + next.footprint <= self.backlog_limit())
            && let Some(item) = self.back.pop_front()
        {
            self.push_to_front(Item { due: now, ..item });
        }
        self.back.len() < waiting
    }

    /// Marks the batches in memory whose record `is_missing` as unwritten.
    pub fn mark_unwritten(&mut self, is_missing: impl Fn(u64) -> bool) {
        for item in self.lanes.items_mut().chain(self.holds.items_mut()) {
            item.record = item.record.filter(|record| !is_missing(*record));
        }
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

    /// Returns the payloads that exist only in memory.
    pub fn unwritten(&self) -> Vec<P> {
        let items = self.lanes.items().chain(self.holds.items()).chain(&self.back);
        items.filter(|item| item.record.is_none()).map(|item| item.payload.clone()).collect()
    }

    /// Switches to memory-only operation, because the disk is unusable.
    pub fn disable_disk(&mut self, now: Instant) {
        self.disk = Disk::Absent;
        self.mark_unwritten(|_| true);

        // Like unread records, they stay on disk for the next start.
        self.unpark(self.holds.parked().map(|parked| (parked, None)).collect(), now);
        self.finish_write(DiskBacklog::Drained, now);
    }
}
