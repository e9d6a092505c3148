//! Bisection of requests that the receiver does not accept as a whole. This module does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::payload::Payload;
use crate::queue::{Position, Slice};

/// How many splits inside payloads a shard may make in a burst. If most rows are invalid, finding each one
/// would delay all other data.
const MAX_BUDGET: u32 = 64;
/// The budget regains one split in this time.
const REFILL_INTERVAL: Duration = Duration::from_millis(250);

/// A part of a split request: all unresolved rows before `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub end: Position,
    pub cause: SplitCause,
}

/// Why a request is split. Inside a payload, the search for invalid rows needs budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SplitCause {
    /// It exceeds a limit on size or rate, or needs no budget for another reason.
    Limit,
    /// The receiver has rejected it for its content.
    Rejection,
    /// It failed while others succeeded, so each part may hold the cause.
    Failure,
}

/// The parts that a shard has yet to send. Parts are sent in order, so splitting never reorders data.
pub(super) struct SplitStack {
    /// The next part is last. The depth is logarithmic in the rows of a request.
    parts: Vec<Part>,
    /// When the budget is full again. Each split postpones that by [`REFILL_INTERVAL`].
    refilled_at: Instant,
}

impl SplitStack {
    pub const fn new(now: Instant) -> Self {
        Self { parts: Vec::new(), refilled_at: now }
    }

    /// Returns the part to send next, if a split is in progress.
    pub fn current(&self) -> Option<Part> {
        self.parts.last().copied()
    }

    /// Discards the current part, which has no unresolved rows.
    pub fn finish_part(&mut self) {
        self.parts.pop();
    }

    /// Refunds a split because a part was accepted. A search therefore costs about one split per invalid row.
    pub fn record_accepted(&mut self, now: Instant) {
        if !self.parts.is_empty() {
            self.refilled_at = now + (self.refilled_at - now).saturating_sub(REFILL_INTERVAL);
        }
    }

    /// Withholds the refill for the duration of a rejected request. With a slow receiver, the budget would
    /// otherwise refill as fast as it is spent, and one search could delay fresh data for hours.
    pub fn record_rejected(&mut self, elapsed: Duration) {
        self.refilled_at += elapsed;
    }

    /// Halves a request: between its payloads if it has several, otherwise between its rows. Returns false if
    /// it has one row, or if the budget is exhausted.
    pub fn split<P: Payload>(&mut self, request: &[Slice<P>], cause: SplitCause, now: Instant) -> bool {
        let (middle, last) = match request {
            [] => return false,
            [only] => {
                if only.rows.len() < 2 || cause != SplitCause::Limit && !self.try_spend_budget(now) {
                    return false;
                }
                (only.position(only.rows.start + only.rows.len() / 2), only)
            }
            [.., last] => (request[request.len() / 2 - 1].end(), last),
        };
        self.parts.pop_if(|part| part.end == last.end());
        self.parts.extend([last.end(), middle].map(|end| Part { end, cause }));
        true
    }

    fn try_spend_budget(&mut self, now: Instant) -> bool {
        let has_budget = self.refilled_at - now < REFILL_INTERVAL * MAX_BUDGET;
        if has_budget {
            self.refilled_at = self.refilled_at.max(now) + REFILL_INTERVAL;
        }
        has_budget
    }
}
