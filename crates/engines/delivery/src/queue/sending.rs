//! The shards' view of the queue: the unresolved rows of a lane, and how they are resolved. Rows are usually
//! resolved in order; probes and partitions resolve them out of order.

use std::ops::Range;

use tokio::time::Instant;

use super::{Item, Queue, ReceiverState, SpoolState, Wake};
use crate::payload::Payload;

/// The position of a row in the queue. Later rows compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    order: u64,
    row: usize,
}

impl Position {
    /// Precedes every row.
    pub const START: Self = Self { order: 0, row: 0 };
    /// Follows every row.
    pub const END: Self = Self { order: u64::MAX, row: 0 };
}

/// Consecutive unresolved rows of one payload.
#[derive(Clone)]
pub(crate) struct Slice<P> {
    order: u64,
    pub payload: P,
    pub rows: Range<usize>,
    /// Whether the payload has a record, which is deleted when its last row is resolved.
    pub is_on_disk: bool,
}

impl<P: Payload> Slice<P> {
    /// Returns the position of `row` in the slice's payload.
    pub const fn position(&self, row: usize) -> Position {
        Position { order: self.order, row }
    }

    /// Returns the position after the slice.
    pub fn end(&self) -> Position {
        let is_last = self.rows.end >= self.payload.rows();
        if is_last { Position { order: self.order + 1, row: 0 } } else { self.position(self.rows.end) }
    }

    /// Returns whether the slice covers its whole payload.
    pub fn is_whole(&self) -> bool {
        self.rows == (0..self.payload.rows())
    }

    /// Returns a slice of one of its rows.
    pub fn row(&self, row: usize) -> Self {
        Self { rows: row..row + 1, ..self.clone() }
    }
}

/// Whether resolved rows are safe, so that their sources can be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resolution {
    /// They were delivered, stored in a partition, or dropped and counted.
    Final,
    /// They are only in the memory of a partition.
    Moved,
}

/// The progress of a payload beyond its leading resolved rows.
#[derive(Default)]
pub(super) struct Gaps {
    /// Resolved rows, sorted and disjoint.
    resolved: Vec<Range<usize>>,
    /// Whether any rows were resolved as [`Resolution::Moved`].
    has_moved_rows: bool,
}

impl<P: Payload> Item<P> {
    /// Returns the first unresolved rows at or after `row`.
    fn unresolved(&self, row: usize) -> Option<Range<usize>> {
        let (mut start, rows) = (row.max(self.sent_rows), self.payload.rows());
        for gap in &self.gaps.resolved {
            if gap.start > start {
                return Some(start..gap.start);
            }
            start = start.max(gap.end);
        }
        // A payload without rows yields one empty slice, so that it is resolved like any other.
        (start < rows || rows == 0).then_some(start..rows)
    }

    /// Marks rows as resolved, and returns by how much the leading resolved rows have grown.
    fn resolve(&mut self, rows: Range<usize>) -> usize {
        let (before, gaps) = (self.sent_rows, &mut self.gaps.resolved);
        if rows.start > self.sent_rows {
            gaps.insert(gaps.partition_point(|gap| gap.start < rows.start), rows);
            return 0;
        }
        self.sent_rows = self.sent_rows.max(rows.end);
        while gaps.first().is_some_and(|gap| gap.start <= self.sent_rows) {
            self.sent_rows = self.sent_rows.max(gaps.remove(0).end);
        }
        self.sent_rows - before
    }
}

impl<P: Payload> Queue<P> {
    /// Returns the first unresolved rows of a lane from `from` and before `end`. The lane counts as sending
    /// until [`Queue::release`], and keeps its payloads meanwhile.
    pub fn next_slice(&mut self, lane: usize, from: Position, end: Position) -> Option<Slice<P>> {
        let lane = self.lanes.get_mut(lane)?;
        let first = lane.items.partition_point(|item| item.order < from.order);
        let (item, mut rows) = lane.items.range(first..).find_map(|item| {
            let first_row = if item.order == from.order { from.row } else { 0 };
            item.unresolved(first_row).map(|rows| (item, rows))
        })?;
        if (Position { order: item.order, row: rows.start }) >= end {
            return None;
        }
        if item.order == end.order {
            rows.end = rows.end.min(end.row);
        }
        let slice = Slice {
            order: item.order,
            payload: item.payload.clone(),
            rows,
            is_on_disk: item.record.is_some(),
        };
        lane.is_sending = true;
        Some(slice)
    }

    /// Removes rows from a lane. A payload leaves the queue with its last row.
    pub fn resolve(
        &mut self,
        lane: usize,
        slices: &[Slice<P>],
        resolution: Resolution,
        now: Instant,
    ) -> Wake {
        let Some(lane) = self.lanes.get_mut(lane) else { return Wake::default() };
        if !slices.is_empty() {
            self.receiver = ReceiverState::Working;
        }

        for slice in slices {
            let Ok(index) = lane.items.binary_search_by_key(&slice.order, |item| item.order) else {
                continue;
            };
            let item = &mut lane.items[index];
            item.gaps.has_moved_rows |= resolution == Resolution::Moved;
            lane.rows -= item.resolve(slice.rows.clone());
            if item.sent_rows < item.payload.rows() {
                continue;
            }
            let Some(item) = lane.remove(index) else { continue };
            self.front_bytes -= item.bytes;
            self.pending -= item.counts;
            self.pending_rows -= item.payload.rows();
            self.acknowledged.extend(item.record);
            if P::NEEDS_ACK && !item.gaps.has_moved_rows {
                self.ready_to_ack.push(item.payload);
            }
        }
        let all_lanes = self.promote_from_back(now);
        let needs_read = self.read_capacity() > 0 || self.holds.has_parked() && self.refill_capacity() > 0;
        let spool = (needs_read || self.spool == SpoolState::Sleeping && !self.acknowledged.is_empty())
            && self.wake_spool().spool;
        Wake { lane: None, all_lanes, spool, idle: self.is_quiescent() }
    }

    /// Ends what [`Queue::next_slice`] began. Unresolved rows will be sent again.
    pub fn release(&mut self, lane: usize) -> Wake {
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.is_sending = false;
        }
        Wake { all_lanes: self.try_reshard(), idle: self.is_quiescent(), ..Wake::default() }
    }
}

/// Shorthands for tests, which address payloads by their index in a lane.
#[cfg(test)]
impl<P: Payload> Queue<P> {
    /// Returns the `nth` payload of a lane and its first unresolved row.
    pub fn peek(&mut self, lane: usize, nth: usize) -> Option<(P, usize)> {
        let order = self.lanes.get(lane)?.items.get(nth)?.order;
        let slice = self.next_slice(lane, Position { order, row: 0 }, Position::END)?;
        Some((slice.payload, slice.rows.start))
    }

    /// Resolves the first `whole` payloads of a lane and the next one up to row `part`, then releases it.
    pub fn complete(&mut self, lane: usize, whole: usize, part: usize, now: Instant) -> Wake {
        let slice = |(nth, item): (usize, &Item<P>)| Slice {
            order: item.order,
            payload: item.payload.clone(),
            rows: 0..if nth < whole { item.payload.rows() } else { part },
            is_on_disk: false,
        };
        let items = self.lanes[lane].items().enumerate().take(whole + usize::from(part > 0));
        let slices: Vec<_> = items.map(slice).collect();
        let resolved = self.resolve(lane, &slices, Resolution::Final, now);
        let released = self.release(lane);
        Wake { all_lanes: resolved.all_lanes || released.all_lanes, idle: released.idle, ..resolved }
    }
}
