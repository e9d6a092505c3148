//! Bisection of requests that the receiver does not accept as a whole. This module does no I/O.

use crate::payload::Payload;
use crate::queue::{Position, Slice};

/// Why a request is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SplitCause {
    /// It exceeds a limit on size or rate. Such a split needs no budget.
    Limit,
    /// Some of its rows are invalid, or may be.
    Content,
}

/// The parts that a shard has yet to send. Parts are sent in order, so splitting never reorders data.
#[derive(Default)]
pub(super) struct SplitStack {
    /// Each part has all unresolved rows before its position. The next part is last. The depth is logarithmic
    /// in the rows of a request.
    parts: Vec<(Position, SplitCause)>,
}

impl SplitStack {
    /// Returns the end of the part to send next, if a split is in progress.
    pub fn current_end(&self) -> Option<Position> {
        self.parts.last().map(|(end, _)| *end)
    }

    /// Returns whether the part to send next results from a split for `cause`.
    pub fn is_split_for(&self, cause: SplitCause) -> bool {
        self.parts.last().is_some_and(|(_, own)| *own == cause)
    }

    /// Discards the current part, which has no unresolved rows.
    pub fn finish_part(&mut self) {
        self.parts.pop();
    }

    /// Halves a request: between its slices if it has several, otherwise between its rows. Returns false if
    /// it has one row.
    pub fn split<P: Payload>(&mut self, request: &[Slice<P>], cause: SplitCause) -> bool {
        let (middle, last) = match request {
            [only] if only.rows.len() > 1 => (only.position(only.rows.start + only.rows.len() / 2), only),
            [] | [_] => return false,
            [.., last] => (request[request.len() / 2 - 1].end(), last),
        };

        self.push_part(last.end(), cause);
        self.push_part(middle, cause);
        true
    }

    /// Makes the unresolved rows before `end` the part to send next.
    pub fn push_part(&mut self, end: Position, cause: SplitCause) {
        self.parts.pop_if(|(current_end, _)| *current_end == end);
        self.parts.push((end, cause));
    }
}
