//! A batch in the queue, and which of its rows are resolved. Rows are usually resolved in order; comparisons
//! and partitions resolve them out of order.

use std::ops::Range;

use tokio::time::Instant;

use super::states::Origin;
use crate::payload::Payload;
use crate::range_set::RangeSet;

/// Identifies an item while it is in the front.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ItemId(pub(super) u64);

/// A batch in the queue.
pub(super) struct Item<P: Payload> {
    pub id: ItemId,
    /// The sequence number in the front. It changes when held items are released.
    pub order: u64,
    pub payload: P,
    pub origin: Origin,
    /// When it arrived, or was read from disk.
    pub queued_at: Instant,
    /// When to write it to disk.
    pub spill_at: Instant,
    /// When to send it, even if the request does not fill.
    pub due: Instant,
    /// The rows that its lane needs in order to be sent earlier; see [`Payload::batch_target`].
    pub min_rows: usize,
    /// The rows that are resolved. A large batch needs several requests.
    pub resolved: RangeSet,
    /// Whether any rows were resolved as [`Resolution::Moved`].
    pub has_moved_rows: bool,
    /// See [`Payload::bytes`].
    pub bytes: usize,
    /// See [`Payload::footprint`].
    pub footprint: usize,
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
}

/// Where a payload is kept until its last row is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    Memory,
    /// It also has a record.
    Disk,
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

    /// Returns a slice of some of its rows.
    pub fn part(&self, rows: Range<usize>) -> Self {
        Self { rows, ..self.clone() }
    }
}

/// Whether resolved rows are safe, so that their sources can be acknowledged. A greater value is safer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resolution {
    /// They are only in the memory of a partition.
    Moved,
    /// They were delivered, stored in a partition, or dropped and counted.
    Final,
}

impl<P: Payload> Item<P> {
    /// Returns the first unresolved rows at or after `row`.
    pub fn unresolved(&self, row: usize) -> Option<Range<usize>> {
        let gap = self.resolved.first_gap(row as u64);
        let rows = self.payload.rows() as u64;

        // A payload without rows yields one empty slice, so that it is resolved like any other.
        (gap.start < rows || rows == 0).then(|| gap.start as usize..gap.end.min(rows) as usize)
    }

    /// Returns whether the item has lost the position in the front that it got on arrival.
    pub fn was_held(&self) -> bool {
        self.id != ItemId(self.order)
    }

    /// Returns the weight of the payload, less its leading resolved rows.
    pub fn unsent_weight(&self) -> usize {
        self.payload.weight() - self.resolved.watermark() as usize
    }
}
