//! The bounded queue of one endpoint, as a state machine without a clock, tasks or files. `shards` and
//! `spooler` drive it under one lock.
//!
//! ```text
//! enqueue ──▶ front: a lane per shard, in memory ──▶ sent, acknowledged
//!        └──▶ back: in memory ──▶ disk ──▶ front         (when the front is full and there is a disk)
//! ```
//! Held payloads (`holds`, `release`) stay out of their lane until they are released, and count as front.
//! During a long hold they leave memory (`parking`).
//!
//! The batches of a source are always ordered front, disk, back. A batch that stays unacknowledged in the
//! front is also written to disk, but remains in memory until it is acknowledged. A batch in the back leaves
//! memory once it is written. The exception is [`SendOrder::LiveFirst`], under which a new batch enters the
//! front whenever it fits, and older batches take only a small part of the front.

mod disk_index;
mod disk_io;
mod fan_out;
mod holds;
mod item;
mod lanes;
mod parking;
mod release;
mod schedule;
mod sending;
mod shutdown;
mod states;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hashbrown::HashSet;
use memory::{Budget, Pressure};
use tokio::time::Instant;

pub(crate) use disk_index::DiskIndex;
pub(crate) use disk_io::PendingWrite;
pub(crate) use fan_out::Headroom;
pub(crate) use holds::{Epoch, Parked};
use holds::{HeldTotals, Hold, Holds};
use item::{Item, ItemId};
pub(crate) use item::{Position, Resolution, Slice, Storage};
use lanes::Lanes;
use model::SharedReceipts;
pub(crate) use release::{Coordination, EARLIEST_TIME, keep_oldest};
pub use release::{HeldPushes, TenantBound};
use schedule::Schedule;
pub(crate) use sending::Step;
pub use states::Release;
pub(crate) use states::{Disk, DiskBacklog, Phase};
use states::{Intake, Origin, ReceiverState, SpoolState};

use crate::config::SendOrder;
use crate::payload::Payload;
use crate::range_set::RangeSet;

/// Under [`SendOrder::LiveFirst`], new data waits behind about this many requests of older data per lane.
const BACKLOG_REQUESTS_PER_LANE: usize = 8;
/// A queue counts as behind once a batch has been due for this long.
const OVERDUE_AFTER: Duration = Duration::from_secs(2);
/// The deadline for the first batch of an acquired source. After a takeover, its series are already stale.
const FIRST_BATCH_DEADLINE: Duration = Duration::from_millis(500);

/// The size and time limits of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The maximum [`Payload::footprint`] of the front, if there is a disk for the overflow.
    pub front: usize,
    /// The front limit while requests fail. Additional batches in memory would only duplicate the disk.
    pub front_while_failing: usize,
    /// The maximum bytes of batches in memory.
    pub total: usize,
    /// How long a batch waits for others before it is sent.
    pub deadline: Duration,
    /// How long a batch may be unacknowledged before it is written to disk, plus any grace period.
    pub spill_after: Duration,
    /// Whether the queue starts with a disk.
    pub disk: bool,
    /// Whether new batches overtake older ones.
    pub order: SendOrder,
}

/// The reason why a batch was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnqueueError {
    /// The memory limit is reached.
    Full,
    /// The queue is closed.
    Closed,
}

/// The tasks to wake after a change. Spurious wake-ups are harmless.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Wake {
    /// This shard.
    pub lane: Option<usize>,
    /// Every shard.
    pub all_lanes: bool,
    /// The spool.
    pub spool: bool,
}

/// The memory use of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage<T> {
    /// The bytes that count against the limits.
    pub bytes: usize,
    /// The data that the backend has not acknowledged.
    pub pending: T,
    /// Rows that the backend has not acknowledged.
    pub rows: usize,
    /// Rows that are held back.
    pub held_rows: usize,
    /// Those of them that are only in the log.
    pub parked_rows: usize,
}

/// The queue state machine.
pub(crate) struct Queue<P: Payload> {
    limits: Limits,
    memory: &'static Budget,
    pub lanes: Lanes<P>,
    schedule: Schedule,
    back: VecDeque<Item<P>>,
    holds: Holds<P>,
    /// The sources that this node has acquired, until their first batch.
    acquired: HashSet<u64>,
    coordination: Coordination,
    /// The payloads that are only on disk.
    index: DiskIndex,
    /// How many sources were released ahead of their unread data, until [`Queue::age_pauses`] reports them.
    overtaken: usize,
    /// The sums over the items in memory.
    pending: P::Counts,
    pending_rows: usize,
    pending_bytes: usize,
    /// Whether any payload has named a partition.
    has_tenants: bool,
    intake: Intake,
    receiver: ReceiverState,
    backlog: DiskBacklog,
    disk: Disk,
    /// Whether the spool's current work is overdue.
    is_disk_slow: bool,
    spool: SpoolState,
    /// The acknowledged records, which the spool must take and pass to its log.
    pub acknowledged: Vec<u64>,
    /// The receipts that the caller must take, and acknowledge after releasing the lock.
    pub ready_to_ack: Vec<SharedReceipts>,
    /// The tasks that the caller must wake. It then resets this.
    pub wake: Wake,
}

impl<P: Payload> Queue<P> {
    /// Creates an empty queue with `lanes` lanes. With a disk it starts behind, so that data from an earlier
    /// process is read first.
    pub fn new(limits: Limits, lanes: usize, max_samples: usize) -> Self {
        Self {
            limits,
            memory: memory::budget(),
            lanes: Lanes::new(lanes, max_samples),
            schedule: Schedule::default(),
            back: VecDeque::new(),
            holds: Holds::new(),
            acquired: HashSet::new(),
            coordination: Coordination::Local,
            index: DiskIndex::default(),
            overtaken: 0,
            pending: P::Counts::default(),
            pending_rows: 0,
            pending_bytes: 0,
            has_tenants: false,
            intake: Intake::Open,
            receiver: ReceiverState::Working,
            backlog: if limits.disk { DiskBacklog::Unread } else { DiskBacklog::Drained },
            disk: if limits.disk { Disk::Working } else { Disk::Absent },
            is_disk_slow: false,
            spool: SpoolState::Active,
            acknowledged: Vec::new(),
            ready_to_ack: Vec::new(),
            wake: Wake::default(),
        }
    }

    /// Adds a batch.
    ///
    /// # Errors
    /// Returns [`EnqueueError::Full`] at the memory limit, and [`EnqueueError::Closed`] after
    /// [`Queue::close`].
    pub fn enqueue(&mut self, payload: P, now: Instant) -> Result<(), EnqueueError> {
        self.check_capacity(payload.bytes())?;
        self.record_produced(&payload);

        let mut item = self.new_item(payload, now);
        if self.acquired.remove(&item.payload.source()) {
            item.due = item.due.min(now + FIRST_BATCH_DEADLINE);
        }

        // Without a prompt write, only its delivery can acknowledge it.
        if item.payload.awaits_write() && (self.disk != Disk::Working || self.is_disk_slow) {
            item.due = now;
        }

        let follows_backlog = match self.limits.order {
            SendOrder::Strict => self.has_older_outside_front(),
            SendOrder::LiveFirst => self.is_lane_congested(&item, now),
        };
        if follows_backlog || !self.fits(&item, self.front_limit()) {
            self.push_to_back(item);
        } else {
            self.push_to_front(Item { origin: Origin::Live, ..item });
        }
        Ok(())
    }

    /// Checks that the queue can accept `bytes`. An empty queue accepts any amount.
    fn check_capacity(&self, bytes: usize) -> Result<(), EnqueueError> {
        if self.intake != Intake::Open {
            return Err(EnqueueError::Closed);
        }

        let used = self.usage().bytes;
        if used > 0 && used + bytes > self.total_limit() {
            return Err(EnqueueError::Full);
        }
        Ok(())
    }

    /// Returns whether the queue spills to disk.
    pub fn has_disk(&self) -> bool {
        self.disk != Disk::Absent
    }

    /// Returns whether any payload has named a partition.
    pub const fn has_tenants(&self) -> bool {
        self.has_tenants
    }

    /// Returns whether sources that support backpressure may send. A fifth of the memory is reserved for
    /// other sources and for concurrent sends.
    pub fn has_capacity(&self) -> bool {
        self.intake == Intake::Open && self.usage().bytes <= self.total_limit() / 5 * 4
    }

    /// Returns the current byte limit of the queue. The limits of all queues together can exceed the memory
    /// of the process, so a queue that cannot spill to disk stops growing before that runs out.
    fn total_limit(&self) -> usize {
        if self.disk == Disk::Working || self.memory.admits_state() {
            self.limits.total
        } else {
            self.limits.total.min(self.limits.front_while_failing)
        }
    }

    /// Records the state of the disk, if there is one.
    pub fn set_disk(&mut self, disk: Disk) {
        if self.has_disk() {
            self.disk = disk;
        }
        if disk == Disk::Failing {
            self.hasten_awaited();
        }
    }

    /// Records whether the spool's current work is overdue.
    pub fn set_disk_slow(&mut self, is_slow: bool) {
        self.is_disk_slow = is_slow;
        if is_slow {
            self.hasten_awaited();
        }
    }

    /// Sends the queued data now if a sender waits for a write that is not going to be prompt.
    fn hasten_awaited(&mut self) {
        let unwritten = self.lanes.iter().flat_map(|lane| lane.unwritten());
        if unwritten.chain(self.holds.unwritten()).any(|item| item.payload.awaits_write()) {
            self.flush();
            self.holds.items_mut().for_each(|item| item.due = item.queued_at);
        }
    }

    /// Returns the memory of the protected payloads that are about to be written.
    pub fn unwritten_protected_bytes(&self) -> usize {
        let unwritten = self.lanes.iter().flat_map(|lane| lane.unwritten()).chain(&self.back);
        unwritten.filter(|item| item.payload.is_protected()).map(|item| item.bytes).sum()
    }

    /// Creates the item for a new batch and adds it to the pending counts.
    fn new_item(&mut self, payload: P, now: Instant) -> Item<P> {
        self.has_tenants |= !payload.partition().is_empty();
        let counts = payload.counts();
        let bytes = payload.bytes();
        let target = payload.batch_target();
        self.pending += counts;
        self.pending_rows += payload.rows();
        self.pending_bytes += bytes;

        Item {
            id: ItemId(0),
            order: 0,
            footprint: payload.footprint(),
            payload,
            origin: Origin::Backlog,
            queued_at: now,
            spill_at: self.schedule.next_spill(&self.limits, now),
            due: now + self.limits.deadline.max(target.timeout),
            min_rows: target.items,
            resolved: RangeSet::default(),
            has_moved_rows: false,
            bytes,
            counts,
            record: None,
        }
    }

    /// Returns whether new batches pile up in the lane of `item`. They would be a backlog in front of those
    /// that arrive after the receiver has recovered.
    fn is_lane_congested(&self, item: &Item<P>, now: Instant) -> bool {
        let lane = &self.lanes[self.lanes.index_for(&item.payload)];
        let max_rows = self.lanes.ready_rows().saturating_mul(BACKLOG_REQUESTS_PER_LANE);
        if !self.has_disk() || lane.rows < max_rows {
            return false;
        }

        let mut live = lane.items.iter().filter(|item| item.origin == Origin::Live).peekable();
        let is_overdue = live.peek().is_some_and(|first| first.due + OVERDUE_AFTER < now);
        is_overdue && live.map(|item| item.payload.weight()).sum::<usize>() >= max_rows
    }

    fn has_older_outside_front(&self) -> bool {
        self.backlog.has_records() || !self.back.is_empty()
    }

    /// Returns whether the front stays within `limit` with this item. Without a disk, every item fits.
    fn fits(&self, item: &Item<P>, limit: usize) -> bool {
        let in_front = self.lanes.footprint + self.holds.total.footprint;
        !self.has_disk() || in_front == 0 || in_front + item.footprint <= limit
    }

    fn push_to_back(&mut self, item: Item<P>) {
        self.back.push_back(item);
        self.wake_spool();
    }

    /// Returns the current byte limit of the front. The lower limits for failures apply only if no lane is
    /// empty: the shard of an empty lane may be able to deliver, so failing lanes must not block its data.
    /// Under memory pressure the limit is always low, so that a backlog moves to disk.
    fn front_limit(&self) -> usize {
        if !self.has_disk() {
            return self.limits.total;
        }

        let has_empty_lane = self.lanes.iter().any(|lane| lane.items.is_empty());
        match if has_empty_lane { ReceiverState::Working } else { self.receiver } {
            ReceiverState::Working | ReceiverState::FailingAlone
                if self.memory.pressure() < Pressure::Spill =>
            {
                self.limits.front
            }
            ReceiverState::Working | ReceiverState::FailingAlone | ReceiverState::Slow => {
                self.limits.front_while_failing
            }
            // What arrives now is a backlog by the time that the receiver recovers.
            ReceiverState::Failing => self.limits.front_while_failing.min(self.max_ahead_of_live_data()),
        }
    }

    /// Returns up to how many bytes older batches may fill the front.
    fn backlog_limit(&self) -> usize {
        self.front_limit().min(self.max_ahead_of_live_data())
    }

    /// Returns how many bytes of older batches may be in the front when a new one arrives.
    fn max_ahead_of_live_data(&self) -> usize {
        if self.limits.order == SendOrder::Strict || !self.has_disk() {
            return usize::MAX;
        }

        let request_bytes = self.lanes.ready_rows().saturating_mul(size_of::<f64>());
        request_bytes.saturating_mul(BACKLOG_REQUESTS_PER_LANE * self.lanes.len())
    }

    /// Marks requests as failing, until some rows are resolved.
    pub fn mark_failing(&mut self) {
        self.receiver = ReceiverState::Failing;
    }

    /// Marks requests as slow, until some rows are resolved.
    pub fn mark_slow(&mut self) {
        self.receiver = self.receiver.max(ReceiverState::Slow);
    }

    /// Records whether the holds wait for the backlog of other nodes, or for their receiver.
    pub fn set_awaits_backlog(&mut self, awaits_backlog: bool) {
        self.holds.awaits_backlog = awaits_backlog;
    }

    /// Records whether the latest round had only pushed data, which waited for no node.
    pub fn set_holds_are_routine(&mut self, are_routine: bool) {
        self.holds.are_routine = are_routine;
    }

    /// Returns the held rows, unless they only wait for the round that all pushed data needs.
    pub fn delayed_rows(&self) -> usize {
        if self.holds.are_routine { 0 } else { self.holds.total.rows }
    }

    /// Returns whether the latest request failed or is slow.
    pub fn is_failing(&self) -> bool {
        self.receiver != ReceiverState::Working
    }

    /// Returns whether the queue has more than the new batches that wait for their request to fill. A batch
    /// from disk or from another node counts at once, because it has already waited elsewhere.
    pub fn is_behind(&self, now: Instant) -> bool {
        let is_late = |item: &Item<P>| item.origin == Origin::Backlog || item.due + OVERDUE_AFTER < now;
        let waits_for_receiver = self.is_failing() || self.holds.awaits_backlog && self.holds.total.rows > 0;
        let has_backlog = self.holds.has_parked() || self.has_older_outside_front();

        waits_for_receiver || has_backlog || self.lanes.items().chain(self.holds.items()).any(is_late)
    }

    /// Returns the age of the oldest undelivered batch, or `None` if all batches have yet to be read.
    ///
    /// A new batch counts from its arrival, so that old log lines do not look like a backlog. The others have
    /// waited elsewhere, which only their timestamps show. The log is read in order, so its oldest records
    /// are in the front.
    pub fn oldest_age(&self, now: Instant, wall_time: SystemTime) -> Option<Duration> {
        let since_epoch = wall_time.duration_since(UNIX_EPOCH).unwrap_or_default();
        let since = |time: i64| since_epoch.saturating_sub(Duration::from_millis(time.max(0) as u64));

        let sendable = self.lanes.items().map(|item| match item.origin {
            Origin::Live => now - item.queued_at,
            Origin::Backlog => since(item.payload.time()).max(now - item.queued_at),
        });
        let held = self.holds.sources.values().flat_map(Hold::time_bounds).map(since);
        let unwritten = self.back.front().map(|item| now - item.queued_at);

        let oldest = sendable.chain(held).max();
        if oldest.is_none() && self.backlog.has_records() {
            return None;
        }
        Some(oldest.max(unwritten).unwrap_or_default())
    }

    /// Adds an item to its lane, unless its source is held.
    /// Returns the sources whose oldest held rows are more than a minute old.
    pub fn overdue_sources(&self, wall_time: SystemTime) -> Vec<u64> {
        let limit = wall_time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64 - 60_000;
        let overdue =
            self.holds.sources.iter().filter(|(_, hold)| hold.time_bounds().any(|time| time < limit));
        overdue.map(|(source, _)| *source).collect()
    }

    fn push_to_front(&mut self, mut item: Item<P>) {
        let ends_grace = self.schedule.has_grace() && !item.payload.is_retained_by_sources();
        let is_earlier = self.spool == SpoolState::Sleeping || ends_grace || item.payload.awaits_write();
        let changes_next_write = item.record.is_none() && is_earlier;
        if changes_next_write {
            self.wake_spool();
        }

        self.schedule.assign_order(&mut item);
        item.id = ItemId(item.order);
        if let Some(lane) = self.holds.try_hold(item).and_then(|item| self.lanes.push(item)) {
            self.wake.all_lanes |= self.wake.lane.replace(lane).is_some();
        }
    }

    fn wake_spool(&mut self) {
        if self.spool == SpoolState::Sleeping {
            self.spool = SpoolState::Active;
        }
        self.wake.spool = self.has_disk();
    }

    /// Removes an item from the pending counts.
    fn subtract_pending(&mut self, item: &Item<P>) {
        self.pending -= item.counts;
        self.pending_rows -= item.payload.rows();
        self.pending_bytes -= item.bytes;
    }

    /// Returns the memory use.
    pub fn usage(&self) -> Usage<P::Counts> {
        let HeldTotals { rows: held_rows, parked_rows, parked_payloads, .. } = self.holds.total;
        let bytes = self.pending_bytes + parked_payloads * size_of::<Parked>();
        Usage { bytes, pending: self.pending, rows: self.pending_rows + parked_rows, held_rows, parked_rows }
    }
}
