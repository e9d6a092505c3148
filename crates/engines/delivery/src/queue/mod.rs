//! The bounded queue of one endpoint, as a state machine without a clock, tasks or files. `shards` and
//! `spool` drive it under one lock.
//!
//! ```text
//! enqueue ──▶ front: a lane per shard, in memory ──▶ sent, acknowledged
//!        └──▶ back: in memory ──▶ disk ──▶ front         (when the front is full and there is a disk)
//! ```
//! Held payloads (`holds`, `holding`) stay out of their lane until they are released, and count as front.
//! During a long hold they leave memory (`parking`).
//!
//! The batches of a source are always ordered front, disk, back. A batch that stays unacknowledged in the
//! front is also written to disk, but remains in memory until it is acknowledged. A batch in the back leaves
//! memory once it is written. The exception is [`SendOrder::LiveFirst`], under which a new batch enters the
//! front whenever it fits, and older batches take only a small part of the front.

mod disk_index;
mod disk_io;
mod holding;
mod holds;
mod lane;
mod parking;
mod sending;
mod shutdown;
mod states;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashSet;
use memory::{Budget, Pressure};
use tokio::time::Instant;

pub(crate) use disk_index::DiskIndex;
pub(crate) use disk_io::PendingWrite;
pub(crate) use holding::{Coordination, MAX_PAUSE};
use holds::Holds;
pub(crate) use holds::Parked;
use lane::Lane;
use sending::Gaps;
pub(crate) use sending::{Position, Resolution, Slice};
pub use states::Release;
use states::{DiskBacklog, Intake, Origin, ReceiverState, SpoolState};

use crate::config::SendOrder;
use crate::payload::Payload;

/// Weight of the newest request in [`Queue::record_kept_rows`].
const KEPT_FRACTION_EWMA_WEIGHT: f64 = 0.1;
/// The lower bound of the kept fraction, which limits how many rows a lane waits for.
const MIN_KEPT_FRACTION: f64 = 1.0 / 16.0;
/// Batches that arrive within [`Limits::spill_after`] divided by this are written together, when the first is
/// due. Each write round wakes several threads.
const SPILL_WINDOW_DIVISOR: u32 = 4;
/// The longest grace period. Data that its sources retain is written [`Limits::deadline`] later, so that it
/// needs no write while the receiver is healthy. A longer deadline disables the grace period.
const MAX_GRACE: Duration = Duration::from_secs(1);
/// Under [`SendOrder::LiveFirst`], new data waits behind about this many requests of older data per lane.
const BACKLOG_REQUESTS_PER_LANE: usize = 8;
/// A queue counts as behind once a batch has been due for this long.
const OVERDUE_AFTER: Duration = Duration::from_secs(2);
/// The deadline for the first batch of an acquired source. After a takeover, its series are already stale.
const FIRST_BATCH_DEADLINE: Duration = Duration::from_millis(500);

/// The size and time limits of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The maximum bytes in the front, if there is a disk for the overflow.
    pub front: usize,
    /// The front limit while requests fail. Additional batches in memory would only duplicate the disk.
    pub front_while_failing: usize,
    /// The maximum bytes of batches in memory.
    pub total: usize,
    /// How long a batch waits for others before it is sent.
    pub deadline: Duration,
    /// How long a batch may be unacknowledged before it is written to disk, but see [`MAX_GRACE`].
    pub spill_after: Duration,
    /// Whether there is a disk.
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

/// A batch in the queue.
struct Item<P: Payload> {
    /// The sequence number in the front.
    order: u64,
    payload: P,
    origin: Origin,
    /// When to write it to disk.
    spill_at: Instant,
    /// When to send it, even if the request does not fill.
    due: Instant,
    /// The leading rows that are already acknowledged. A large batch needs several requests.
    sent_rows: usize,
    /// Later rows that were resolved out of order.
    gaps: Gaps,
    /// The bytes that count against the limits.
    bytes: usize,
    /// The counts of its contents.
    counts: P::Counts,
    /// Its record on disk, if it was written.
    record: Option<u64>,
}

/// The next action of a shard.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Send the queued data.
    Send,
    /// Wait for a wake-up or this deadline.
    Wait(Option<Instant>),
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
    /// The tasks that wait for the queue to drain.
    pub idle: bool,
}

/// The memory use of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage<T> {
    /// The bytes that count against the limits.
    pub bytes: usize,
    /// The data that the receiver has not acknowledged.
    pub pending: T,
    /// Rows that the receiver has not acknowledged.
    pub rows: usize,
    /// Rows that are held back.
    pub held_rows: usize,
}

/// The queue state machine.
pub(crate) struct Queue<P: Payload> {
    limits: Limits,
    memory: &'static Budget,
    lanes: Vec<Lane<P>>,
    back: VecDeque<Item<P>>,
    holds: Holds<P>,
    /// The sources that this node has acquired, until their first batch.
    acquired: HashSet<u64>,
    coordination: Coordination,
    /// Counts the holds that have begun or restarted.
    epoch: u64,
    /// The payloads that are only on disk.
    index: DiskIndex,
    /// See [`Queue::take_overtaken`].
    overtaken: usize,
    front_bytes: usize,
    back_bytes: usize,
    pending: P::Counts,
    pending_rows: usize,
    next_order: u64,
    /// When the newest batch is to be written to disk.
    spill_at: Option<Instant>,
    /// Front items below this order have no grace period, because they were flushed or precede an item
    /// without one.
    no_grace_below: u64,
    /// Items of the front below this order are due.
    flush_below: u64,
    /// Samples that fill a request.
    max_samples: usize,
    /// The moving average of the fraction of rows that write relabeling keeps.
    kept_fraction: f64,
    /// The number of rows at which a lane is sent without waiting.
    ready_rows: usize,
    /// Whether any payload has named a partition.
    has_tenants: bool,
    intake: Intake,
    receiver: ReceiverState,
    /// The lane count to switch to once no request is in flight.
    target_lanes: Option<usize>,
    backlog: DiskBacklog,
    /// Whether disk operations fail, so that batches cannot leave memory.
    is_disk_failing: bool,
    spool: SpoolState,
    /// Records that were acknowledged since the spool last collected them.
    acknowledged: Vec<u64>,
    /// See [`Queue::take_ready_to_ack`].
    ready_to_ack: Vec<P>,
}

impl<P: Payload> Queue<P> {
    /// Creates an empty queue with `lanes` lanes. With a disk it starts behind, so that data from an earlier
    /// process is read first.
    pub fn new(limits: Limits, lanes: usize, max_samples: usize) -> Self {
        Self {
            limits,
            memory: memory::budget(),
            lanes: (0..lanes).map(|_| Lane::default()).collect(),
            back: VecDeque::new(),
            holds: Holds::default(),
            acquired: HashSet::new(),
            coordination: Coordination::Local,
            epoch: 0,
            index: DiskIndex::default(),
            overtaken: 0,
            front_bytes: 0,
            back_bytes: 0,
            pending: P::Counts::default(),
            pending_rows: 0,
            next_order: 0,
            spill_at: None,
            no_grace_below: 0,
            flush_below: 0,
            max_samples,
            kept_fraction: 1.0,
            ready_rows: max_samples,
            has_tenants: false,
            intake: Intake::Open,
            receiver: ReceiverState::Working,
            target_lanes: None,
            backlog: if limits.disk { DiskBacklog::Unread } else { DiskBacklog::Drained },
            is_disk_failing: false,
            spool: SpoolState::Active,
            acknowledged: Vec::new(),
            ready_to_ack: Vec::new(),
        }
    }

    /// Adds a batch.
    ///
    /// # Errors
    /// Returns [`EnqueueError::Full`] at the memory limit, and [`EnqueueError::Closed`] after
    /// [`Queue::close`].
    pub fn enqueue(&mut self, payload: P, now: Instant) -> Result<Wake, EnqueueError> {
        let bytes = payload.bytes();
        self.check_capacity(bytes)?;
        self.record_produced(&payload);

        let mut item = self.new_item(payload, bytes, now);
        if self.acquired.remove(&item.payload.source()) {
            item.due = item.due.min(now + FIRST_BATCH_DEADLINE);
        }

        let follows_backlog = match self.limits.order {
            SendOrder::Strict => self.has_older_outside_front(),
            SendOrder::LiveFirst => self.is_lane_congested(&item, now),
        };
        if follows_backlog || !self.fits(&item, self.front_limit()) {
            return Ok(self.push_to_back(item));
        }
        Ok(self.push_new_to_front(Item { origin: Origin::Live, ..item }))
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
        self.limits.disk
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
        let can_spill = self.limits.disk && !self.is_disk_failing;
        if can_spill || self.memory.admits_state() {
            self.limits.total
        } else {
            self.limits.total.min(self.limits.front_while_failing)
        }
    }

    /// Records whether disk operations fail.
    pub fn set_disk_failing(&mut self, is_failing: bool) {
        self.is_disk_failing = is_failing;
    }

    /// Creates the item for a new batch and adds it to the pending counts.
    fn new_item(&mut self, payload: P, bytes: usize, now: Instant) -> Item<P> {
        self.has_tenants |= !payload.partition().is_empty();
        let counts = payload.counts();
        self.pending += counts;
        self.pending_rows += payload.rows();
        let (latest, due) = (now + self.limits.spill_after, now + self.limits.deadline);
        self.spill_at.take_if(|at| *at + self.limits.spill_after / SPILL_WINDOW_DIVISOR <= latest);
        let spill_at = *self.spill_at.get_or_insert(latest);
        Item {
            order: 0,
            payload,
            origin: Origin::Backlog,
            spill_at,
            due,
            sent_rows: 0,
            gaps: Gaps::default(),
            bytes,
            counts,
            record: None,
        }
    }

    /// Returns whether new batches pile up in the lane of `item`. They would be a backlog in front of those
    /// that arrive after the receiver has recovered.
    fn is_lane_congested(&self, item: &Item<P>, now: Instant) -> bool {
        let lane = &self.lanes[self.lane_of(item.payload.source())];
        let max_rows = self.ready_rows.saturating_mul(BACKLOG_REQUESTS_PER_LANE);
        if !self.limits.disk || lane.rows < max_rows {
            return false;
        }

        let mut live = lane.items().filter(|item| item.origin == Origin::Live).peekable();
        let is_overdue = live.peek().is_some_and(|first| first.due + OVERDUE_AFTER < now);
        is_overdue && live.map(|item| item.payload.weight()).sum::<usize>() >= max_rows
    }

    fn has_older_outside_front(&self) -> bool {
        self.backlog.has_records() || !self.back.is_empty()
    }

    /// Returns whether the front stays within `limit` with this item. Without a disk, every item fits.
    fn fits(&self, item: &Item<P>, limit: usize) -> bool {
        let in_front = self.front_bytes + self.holds.bytes();
        !self.limits.disk || in_front == 0 || in_front + item.bytes <= limit
    }

    fn push_to_back(&mut self, item: Item<P>) -> Wake {
        self.back_bytes += item.bytes;
        self.back.push_back(item);
        self.wake_spool()
    }

    /// Adds an item that has no record to the front, and wakes the spool if that changes its next write.
    fn push_new_to_front(&mut self, item: Item<P>) -> Wake {
        let ends_grace = self.no_grace_below < self.next_order && !item.payload.is_retained_by_sources();
        let mut wake = Wake { lane: self.push_to_front(item), ..Wake::default() };

        if self.limits.disk && (self.spool == SpoolState::Sleeping || ends_grace) {
            wake.spool = self.wake_spool().spool;
        }
        wake
    }

    /// Returns the current byte limit of the front. The lower limits for failures apply only if no lane is
    /// empty: the shard of an empty lane may be able to deliver, so failing lanes must not block its data.
    /// Under memory pressure the limit is always low, so that a backlog moves to disk.
    fn front_limit(&self) -> usize {
        if !self.limits.disk {
            return self.limits.front;
        }

        let has_empty_lane = self.lanes.iter().any(|lane| lane.items.is_empty());
        match if has_empty_lane { ReceiverState::Working } else { self.receiver } {
            ReceiverState::Working if self.memory.pressure() < Pressure::Spill => self.limits.front,
            ReceiverState::Working | ReceiverState::Slow => self.limits.front_while_failing,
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
        if self.limits.order == SendOrder::Strict || !self.limits.disk {
            return usize::MAX;
        }

        let request_bytes = self.ready_rows.saturating_mul(size_of::<f64>());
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

    /// Returns whether the latest request failed or is slow.
    pub fn is_failing(&self) -> bool {
        self.receiver != ReceiverState::Working
    }

    /// Returns whether the queue has more than the batches that wait for their request to fill.
    pub fn is_behind(&self, now: Instant) -> bool {
        let first_of_lanes = self.lanes.iter().filter_map(|lane| lane.items.front());
        let is_overdue = first_of_lanes.chain(self.holds.items()).any(|item| item.due + OVERDUE_AFTER < now);
        is_overdue || self.holds.has_parked() || self.is_failing() || self.has_older_outside_front()
    }

    /// Adds an item to its lane, unless its source is held. Returns the lane if its shard must be woken.
    fn push_to_front(&mut self, mut item: Item<P>) -> Option<usize> {
        self.has_tenants |= !item.payload.partition().is_empty();
        self.assign_order(&mut item);
        self.holds.try_hold(item).and_then(|item| self.push_to_lane(item))
    }

    /// Assigns the next sequence number of the front to an item.
    fn assign_order(&mut self, item: &mut Item<P>) {
        item.order = self.next_order;
        self.next_order += 1;
        if !item.payload.is_retained_by_sources() {
            self.no_grace_below = self.next_order;
        }
    }

    /// Appends an item to its lane. Returns the lane if its shard must be woken.
    fn push_to_lane(&mut self, item: Item<P>) -> Option<usize> {
        self.front_bytes += item.bytes;
        let lane = self.lane_of(item.payload.source());
        self.lanes[lane].push(item, self.ready_rows).then_some(lane)
    }

    fn lane_of(&self, source: u64) -> usize {
        // Source IDs are hashes, but some have sequential low bits. Fibonacci hashing spreads them.
        let spread = source.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        (spread as usize) % self.lanes.len()
    }

    fn wake_spool(&mut self) -> Wake {
        if self.spool == SpoolState::Sleeping {
            self.spool = SpoolState::Active;
        }
        Wake { spool: true, ..Wake::default() }
    }

    /// Returns the next action for the shard of `lane`.
    pub fn step(&self, lane: usize, now: Instant) -> Step {
        let Some(lane) = self.lanes.get(lane) else { return Step::Wait(None) };
        let Some(first) = lane.items.front() else { return Step::Wait(None) };
        if self.target_lanes.is_some() || self.intake == Intake::Halted {
            return Step::Wait(None);
        }

        let is_draining = self.intake != Intake::Open || self.backlog.has_records();
        let due = first.due <= now || first.order < self.flush_below || is_draining;
        if due || lane.rows >= self.ready_rows { Step::Send } else { Step::Wait(Some(first.due)) }
    }

    /// Notes that `samples` of `rows` rows were kept by write relabeling, so that lanes wait for as many
    /// rows as fill a request.
    pub fn record_kept_rows(&mut self, samples: usize, rows: usize) {
        if rows > 0 {
            self.kept_fraction +=
                KEPT_FRACTION_EWMA_WEIGHT * (samples as f64 / rows as f64 - self.kept_fraction);
            self.ready_rows = (self.max_samples as f64 / self.kept_fraction.max(MIN_KEPT_FRACTION)) as usize;
        }
    }

    /// Makes all currently queued data due.
    pub fn flush(&mut self) -> Wake {
        self.flush_below = self.next_order; // the back is due once it reaches the front
        let spool = self.no_grace_below < self.next_order;
        self.no_grace_below = self.next_order;
        Wake { all_lanes: true, spool, ..Wake::default() }
    }

    /// Changes the number of lanes once no request is in flight, so that the batches of a source stay in
    /// order.
    pub fn set_lanes(&mut self, lanes: usize) -> Wake {
        self.target_lanes = (lanes != self.lanes.len()).then_some(lanes.max(1));
        Wake { all_lanes: self.try_reshard(), ..Wake::default() }
    }

    /// Cancels a pending change of the lane count. Returns whether there was one.
    pub fn cancel_reshard(&mut self) -> bool {
        self.target_lanes.take().is_some()
    }

    fn try_reshard(&mut self) -> bool {
        let Some(lanes) = self.target_lanes else { return false };
        if self.lanes.iter().any(|lane| lane.is_sending) {
            return false;
        }
        let mut items: Vec<Item<P>> = self.lanes.iter_mut().flat_map(|lane| lane.items.drain(..)).collect();
        items.sort_unstable_by_key(|item| item.order);
        self.lanes = (0..lanes).map(|_| Lane::default()).collect();
        self.target_lanes = None;
        for item in items {
            let lane = self.lane_of(item.payload.source());
            self.lanes[lane].push(item, self.ready_rows);
        }
        true
    }

    /// Removes an item from the pending counts.
    fn subtract_pending(&mut self, item: &Item<P>) {
        self.pending -= item.counts;
        self.pending_rows -= item.payload.rows();
    }

    /// Returns the memory use.
    pub fn usage(&self) -> Usage<P::Counts> {
        let bytes = self.front_bytes + self.back_bytes + self.holds.total_bytes();
        Usage { bytes, pending: self.pending, rows: self.pending_rows, held_rows: self.holds.rows() }
    }

    /// Notes that a payload is on disk.
    fn mark_ready_to_ack(&mut self, payload: &P) {
        if P::NEEDS_ACK && !payload.awaits_response() {
            self.ready_to_ack.push(payload.clone());
        }
    }

    /// Returns the payloads that the caller must acknowledge after releasing the lock.
    pub fn take_ready_to_ack(&mut self) -> Vec<P> {
        std::mem::take(&mut self.ready_to_ack)
    }

    /// Returns the number of lanes.
    pub fn lanes(&self) -> usize {
        self.lanes.len()
    }
}
