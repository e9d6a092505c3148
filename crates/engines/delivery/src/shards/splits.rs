//! Bisection of requests that the receiver does not accept as a whole. This module does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::payload::Payload;
use crate::queue::{Position, Slice};

/// The budget of a shard for rejected requests. If most rows are invalid, finding each one would delay all
/// other data. It refills in this time, while no request is rejected.
const BUDGET: Duration = Duration::from_secs(16);
/// A rejected request costs its duration times this, so the budget lasts for about 5 s.
const COST_FACTOR: u32 = 3;
/// The budget covers at most 128 requests.
const MIN_COST: Duration = Duration::from_millis(125);
/// It covers at least 20, which is enough to find one invalid row on any link.
const MAX_COST: Duration = Duration::from_millis(800);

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
    /// Each part has all unresolved rows before its position. The next part is last. The depth is logarithmic
    /// in the rows of a request.
    parts: Vec<(Position, SplitCause)>,
    /// When the budget is full again.
    refilled_at: Instant,
    /// Whether the parts belong to a rejected request, and the receiver has since accepted one of them.
    pub follows_success: bool,
}

impl SplitStack {
    pub const fn new(now: Instant) -> Self {
        Self { parts: Vec::new(), refilled_at: now, follows_success: false }
    }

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
        self.follows_success &= !self.parts.is_empty();
    }

    /// Refunds a request of a search, so that a search among mostly valid rows costs little.
    pub fn refund(&mut self, elapsed: Duration, now: Instant) {
        if !self.parts.is_empty() {
            self.refilled_at = now + (self.refilled_at - now).saturating_sub(cost(elapsed));
        }
    }

    /// Charges a request that has failed because of its content, and withholds the refill for its duration.
    pub fn record_rejected(&mut self, elapsed: Duration, now: Instant) {
        let spent = (self.refilled_at + elapsed) - now;
        self.refilled_at = now + spent.min(BUDGET) + cost(elapsed);
    }

    /// Returns whether the budget covers another rejected request.
    pub fn has_budget(&self, now: Instant) -> bool {
        self.refilled_at - now < BUDGET
    }

    /// Halves a request: between its payloads if it has several, otherwise between its rows. Returns false if
    /// it has one row, or if the budget is exhausted.
    pub fn split<P: Payload>(&mut self, request: &[Slice<P>], cause: SplitCause, now: Instant) -> bool {
        let (middle, last) = match request {
            [] => return false,
            [only] => {
                let has_budget = cause == SplitCause::Limit || self.has_budget(now);
                if only.rows.len() < 2 || !has_budget {
                    return false;
                }
                (only.position(only.rows.start + only.rows.len() / 2), only)
            }
            [.., last] => (request[request.len() / 2 - 1].end(), last),
        };
        self.split_at(middle, last.end(), cause);
        true
    }

    /// Splits the request that ends at `end` into the rows before `middle` and the others.
    pub fn split_at(&mut self, middle: Position, end: Position, cause: SplitCause) {
        self.parts.pop_if(|(current_end, _)| *current_end == end);
        self.parts.extend([(end, cause), (middle, cause)]);
    }
}

/// Returns what a request of this duration takes from the budget.
fn cost(elapsed: Duration) -> Duration {
    (elapsed * COST_FACTOR).clamp(MIN_COST, MAX_COST)
}
