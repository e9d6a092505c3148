//! A batch in the queue, and which of its rows are resolved. Rows are usually resolved in order; probes and
//! partitions resolve them out of order.

use std::ops::Range;

use tokio::time::Instant;

use super::states::Origin;
use crate::payload::Payload;

/// A batch in the queue.
pub(super) struct Item<P: Payload> {
    /// The sequence number in the front.
    pub order: u64,
    pub payload: P,
    pub origin: Origin,
    /// When to write it to disk.
    pub spill_at: Instant,
    /// When to send it, even if the request does not fill.
    pub due: Instant,
    /// The leading rows that are already acknowledged. A large batch needs several requests.
    pub sent_rows: usize,
    /// Later rows that were resolved out of order.
    pub gaps: Gaps,
    /// The bytes that count against the limits.
    pub bytes: usize,
    /// The counts of its contents.
    pub counts: P::Counts,
    /// Its record on disk, if it was written.
    pub record: Option<u64>,
}

/// The position of a row in the queue. Later rows compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(super) order: u64,
    pub(super) row: usize,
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
    pub(super) order: u64,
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
    pub has_moved_rows: bool,
}

impl<P: Payload> Item<P> {
    /// Returns the first unresolved rows at or after `row`.
    pub fn unresolved(&self, row: usize) -> Option<Range<usize>> {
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
    pub fn resolve(&mut self, rows: Range<usize>) -> usize {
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
