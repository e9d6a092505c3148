//! The bounded queue of one endpoint, as a state machine without clock, tasks or files: who sends (`shards`)
//! and who writes to disk (`spool`) drive it under one lock.
//!
//! ```text
//! enqueue ──▶ front: a lane per shard, in memory ──▶ sent, acknowledged
//!        └──▶ back: in memory ──▶ disk ──▶ front         (when the front is full and there is a disk)
//! ```
//! Held payloads (`holds`, `holding`) stay out of their lane until they are released, and count as front.
//!
//! A source's batches are always in this order: front, disk, back. What is in the front long enough
//! unacknowledged is written to disk as well, but stays in memory until it is acknowledged; what is in the
//! back lives on disk alone after it was written.

mod disk_index;
mod disk_side;
mod ending;
mod holding;
mod holds;
mod lane;
mod sending;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

pub(crate) use disk_index::DiskIndex;
pub(crate) use disk_side::Write;
pub(crate) use holding::{Coordination, MAX_PAUSE};
use holds::Holds;
use lane::Lane;
use sending::Gaps;
pub(crate) use sending::{Position, Resolution, Slice};

use crate::payload::Payload;

/// Weight of the newest request in [`Queue::note_kept`].
const KEPT_WEIGHT: f64 = 0.1;
/// A lane never waits for more rows than if this part were kept.
const MIN_KEPT: f64 = 1.0 / 16.0;
/// Batches that come within this part of [`Limits::spill_after`] are written together, at the time of the
/// first: each round of writing wakes several threads.
const SPILL_TOGETHER: u32 = 4;
/// What its sources keep is written later by [`Limits::deadline`], so that it need not be written at all
/// while the receiver works; unless that is longer than this.
const MAX_GRACE: Duration = Duration::from_secs(1);

/// Sizes of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Most bytes of batches in the front, as far as there is a disk to put others.
    pub front: usize,
    /// The same while the receiver takes nothing: whatever waits in memory then would be on disk as well.
    pub front_while_failing: usize,
    /// Most bytes of batches in memory.
    pub total: usize,
    /// How long a batch waits for others before it is sent.
    pub deadline: Duration,
    /// How long a batch may be unacknowledged before it is written to disk, but see [`MAX_GRACE`].
    pub spill_after: Duration,
    /// Whether there is a disk.
    pub disk: bool,
}

/// Why a batch was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Memory is full, and nothing can go to disk.
    Full,
    /// The queue has ended.
    Closed,
}

/// A batch in the queue.
struct Item<P: Payload> {
    /// Place in the order in which batches came to the front.
    order: u64,
    payload: P,
    /// When to write it to disk.
    spill_at: Instant,
    /// When to send it, even if the request does not fill.
    due: Instant,
    /// Rows that were acknowledged already: a large batch takes several requests.
    sent_rows: usize,
    /// Later rows that were resolved out of order.
    gaps: Gaps,
    /// What it counts against the limits.
    bytes: usize,
    /// What it holds.
    tally: P::Tally,
    /// Its record on disk, if it was written.
    record: Option<u64>,
}

/// What a shard is to do.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Send what is there.
    Send,
    /// Wait to be woken, at most until then.
    Wait(Option<Instant>),
}

/// Whom to wake after a change. Waking somebody for nothing does no harm.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Wake {
    /// This shard.
    pub lane: Option<usize>,
    /// Every shard.
    pub all_lanes: bool,
    /// The one that writes to disk.
    pub spool: bool,
    /// Whoever waits for the queue to be at rest.
    pub idle: bool,
}

/// What is in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage<T> {
    /// What it counts against the limits.
    pub bytes: usize,
    /// What the receiver has not acknowledged.
    pub pending: T,
    /// Rows that the receiver has not acknowledged.
    pub rows: usize,
    /// Rows that are held back.
    pub held_rows: usize,
}

/// See the module.
pub(crate) struct Queue<P: Payload> {
    limits: Limits,
    lanes: Vec<Lane<P>>,
    back: VecDeque<Item<P>>,
    holds: Holds<P>,
    coordination: Coordination,
    /// Counts the holds that have begun or restarted.
    epoch: u64,
    /// The payloads that are only on disk.
    index: DiskIndex,
    /// False while the records of an earlier process are missing from the index.
    is_indexed: bool,
    front_bytes: usize,
    back_bytes: usize,
    pending: P::Tally,
    pending_rows: usize,
    next_order: u64,
    /// When the newest batch is to be written to disk.
    spill_at: Option<Instant>,
    /// Items of the front below this order have no grace: they were flushed, or stand before one without.
    hurry_below: u64,
    /// Items of the front below this order are due.
    flush_below: u64,
    /// Samples that fill a request.
    max_samples: usize,
    /// The part of rows that write relabelling keeps, as an average over requests.
    kept: f64,
    /// Rows that make a lane worth sending.
    ready_rows: usize,
    /// Whether any payload has named a partition.
    has_tenants: bool,
    closed: bool,
    /// No more requests are begun.
    halted: bool,
    /// The receiver takes nothing, or not soon.
    failing: bool,
    /// The number of lanes to change to when no request is under way.
    moving: Option<usize>,
    /// Whether records are on disk that are to be read into the front before anything else may go there.
    behind: bool,
    /// Whether the one that writes to disk sleeps without a time to wake up.
    spool_sleeps: bool,
    /// Whether batches of the back are being written to disk, so that the back must stay as it is.
    writing: bool,
    /// Records that were acknowledged since they were last taken.
    acknowledged: Vec<u64>,
    /// See [`Queue::take_safe`].
    safe: Vec<P>,
}

impl<P: Payload> Queue<P> {
    /// An empty queue with `lanes` lanes. With a disk it starts behind: what an earlier process left is read
    /// first.
    pub fn new(limits: Limits, lanes: usize, max_samples: usize) -> Self {
        Self {
            limits,
            lanes: (0..lanes).map(|_| Lane::default()).collect(),
            back: VecDeque::new(),
            holds: Holds::default(),
            coordination: Coordination::Local,
            epoch: 0,
            index: DiskIndex::default(),
            is_indexed: true,
            front_bytes: 0,
            back_bytes: 0,
            pending: P::Tally::default(),
            pending_rows: 0,
            next_order: 0,
            spill_at: None,
            hurry_below: 0,
            flush_below: 0,
            max_samples,
            kept: 1.0,
            ready_rows: max_samples,
            has_tenants: false,
            closed: false,
            halted: false,
            failing: false,
            moving: None,
            behind: limits.disk,
            spool_sleeps: false,
            writing: false,
            acknowledged: Vec::new(),
            safe: Vec::new(),
        }
    }

    /// Takes a batch.
    ///
    /// # Errors
    /// [`Refused::Full`] if memory is full and nothing can go to disk, [`Refused::Closed`] after
    /// [`Queue::close`].
    pub fn enqueue(&mut self, payload: P, now: Instant) -> Result<Wake, Refused> {
        if self.closed {
            return Err(Refused::Closed);
        }
        let bytes = payload.bytes();
        let used = self.usage().bytes;
        if used > 0 && used + bytes > self.limits.total {
            return Err(Refused::Full);
        }
        self.note_produced(&payload);
        let item = self.item(payload, bytes, now);
        Ok(self.route(item))
    }

    /// Whether what waits goes to disk.
    pub fn has_disk(&self) -> bool {
        self.limits.disk
    }

    /// Returns whether any payload has named a partition.
    pub const fn has_tenants(&self) -> bool {
        self.has_tenants
    }

    /// Whether sources that can wait may send: a fifth of the memory is left for those that can't, and for
    /// what several send at the same time.
    pub fn takes_more(&self) -> bool {
        !self.closed && self.usage().bytes <= self.limits.total / 5 * 4
    }

    /// A batch that has come; it counts from now on.
    fn item(&mut self, payload: P, bytes: usize, now: Instant) -> Item<P> {
        self.has_tenants |= !payload.partition().is_empty();
        let tally = payload.tally();
        self.pending += tally;
        self.pending_rows += payload.rows();
        let (latest, due) = (now + self.limits.spill_after, now + self.limits.deadline);
        self.spill_at.take_if(|at| *at + self.limits.spill_after / SPILL_TOGETHER <= latest);
        let spill_at = *self.spill_at.get_or_insert(latest);
        Item {
            order: 0,
            payload,
            spill_at,
            due,
            sent_rows: 0,
            gaps: Gaps::default(),
            bytes,
            tally,
            record: None,
        }
    }

    /// Puts an item to the front, or to the back if anything older than it is, or must be, outside the front.
    fn route(&mut self, item: Item<P>) -> Wake {
        let in_front = self.front_bytes + self.holds.bytes();
        let overflows = in_front > 0 && in_front + item.bytes > self.front_limit();
        if self.limits.disk && (self.behind || !self.back.is_empty() || overflows) {
            self.back_bytes += item.bytes;
            self.back.push_back(item);
            return self.wake_spool();
        }
        let ends_grace = self.hurry_below < self.next_order && !item.payload.is_kept_by_sources();
        let mut wake = Wake { lane: self.place(item), ..Wake::default() };
        if self.limits.disk && (self.spool_sleeps || ends_grace) {
            wake.spool = self.wake_spool().spool;
        }
        wake
    }

    /// Most bytes of the front now. A lane that is empty may be sent by a shard for which the receiver works:
    /// what is for it must not wait behind what others can't get rid of.
    pub(super) fn front_limit(&self) -> usize {
        let fails = self.failing && self.limits.disk && self.lanes.iter().all(|lane| !lane.items.is_empty());
        if fails { self.limits.front_while_failing } else { self.limits.front }
    }

    /// Notes that the receiver takes nothing, or not soon; until something is done with.
    pub fn note_failing(&mut self) {
        self.failing = true;
    }

    /// Puts an item into its lane, unless its source is held back; the lane if its shard has a reason to
    /// look.
    fn place(&mut self, mut item: Item<P>) -> Option<usize> {
        self.has_tenants |= !item.payload.partition().is_empty();
        self.number(&mut item);
        self.holds.keep(item).and_then(|item| self.push_to_lane(item))
    }

    /// Gives an item the next place in the order of the front.
    fn number(&mut self, item: &mut Item<P>) {
        item.order = self.next_order;
        self.next_order += 1;
        if !item.payload.is_kept_by_sources() {
            self.hurry_below = self.next_order;
        }
    }

    /// Appends an item to its lane. Returns the lane if its shard must be woken.
    fn push_to_lane(&mut self, item: Item<P>) -> Option<usize> {
        self.front_bytes += item.bytes;
        let lane = self.lane_of(item.payload.source());
        self.lanes[lane].push(item, self.ready_rows).then_some(lane)
    }

    fn lane_of(&self, source: u64) -> usize {
        // Sources are hashes already, but the lowest bits of some count up: spread them (Fibonacci hashing).
        let spread = source.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        (spread as usize) % self.lanes.len()
    }

    fn wake_spool(&mut self) -> Wake {
        self.spool_sleeps = false;
        Wake { spool: true, ..Wake::default() }
    }

    /// What the shard of `lane` is to do.
    pub fn step(&self, lane: usize, now: Instant) -> Step {
        let Some(lane) = self.lanes.get(lane) else { return Step::Wait(None) };
        let Some(first) = lane.items.front() else { return Step::Wait(None) };
        if self.moving.is_some() || self.halted {
            return Step::Wait(None);
        }
        let due = first.due <= now || first.order < self.flush_below || self.closed || self.behind;
        if due || lane.rows >= self.ready_rows { Step::Send } else { Step::Wait(Some(first.due)) }
    }

    /// Notes that `samples` of `rows` rows were kept by write relabelling, so that lanes wait for as many
    /// rows as fill a request.
    pub fn note_kept(&mut self, samples: usize, rows: usize) {
        if rows > 0 {
            self.kept += KEPT_WEIGHT * (samples as f64 / rows as f64 - self.kept);
            self.ready_rows = (self.max_samples as f64 / self.kept.max(MIN_KEPT)) as usize;
        }
    }

    /// Everything that is in the queue now is due.
    pub fn flush(&mut self) -> Wake {
        self.flush_below = self.next_order; // what is in the back is due as soon as it comes to the front
        let spool = std::mem::replace(&mut self.hurry_below, self.next_order) < self.next_order;
        Wake { all_lanes: true, spool, ..Wake::default() }
    }

    /// Changes the number of lanes as soon as no request is under way, so that no batch overtakes another of
    /// its source.
    pub fn set_lanes(&mut self, lanes: usize) -> Wake {
        self.moving = (lanes != self.lanes.len()).then_some(lanes.max(1));
        Wake { all_lanes: self.move_lanes(), ..Wake::default() }
    }

    /// Gives up a change of lanes that could not begin; true if there was one.
    pub fn cancel_move(&mut self) -> bool {
        self.moving.take().is_some()
    }

    fn move_lanes(&mut self) -> bool {
        let Some(lanes) = self.moving.filter(|_| self.lanes.iter().all(|lane| !lane.is_sending)) else {
            return false;
        };
        let mut items: Vec<Item<P>> = self.lanes.iter_mut().flat_map(|lane| lane.items.drain(..)).collect();
        items.sort_unstable_by_key(|item| item.order);
        self.lanes = (0..lanes).map(|_| Lane::default()).collect();
        self.moving = None;
        for item in items {
            let lane = self.lane_of(item.payload.source());
            self.lanes[lane].push(item, self.ready_rows);
        }
        true
    }

    /// An item is in memory no more.
    fn forget(&mut self, item: &Item<P>) {
        self.pending -= item.tally;
        self.pending_rows -= item.payload.rows();
    }

    /// What is in it.
    pub fn usage(&self) -> Usage<P::Tally> {
        let bytes = self.front_bytes + self.back_bytes + self.holds.bytes();
        Usage { bytes, pending: self.pending, rows: self.pending_rows, held_rows: self.holds.rows() }
    }

    /// Notes that a payload is on disk.
    fn note_safe(&mut self, payload: &P) {
        if P::SETTLES && !payload.awaits_response() {
            self.safe.push(payload.clone());
        }
    }

    /// Payloads to be settled, which must not be done under the lock.
    pub fn take_safe(&mut self) -> Vec<P> {
        std::mem::take(&mut self.safe)
    }

    /// How many lanes there are.
    pub fn lanes(&self) -> usize {
        self.lanes.len()
    }
}
