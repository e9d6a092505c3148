//! The token bucket that bounds the extra requests which rejections cause. This module does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// The size of the bucket, in requests. Half of it finds one invalid row among 65,000.
const CAPACITY: f64 = 64.0;
/// The refill rate, which any receiver can bear from every node of a cluster.
const REQUESTS_PER_SECOND: f64 = 2.0;

/// What an endpoint spends its budget on.
#[derive(Clone, Copy)]
pub(super) enum Expense {
    /// A request that does not wait for its backoff, or that keeps valid data apart from rejected data.
    SingleRequest,
    /// The two halves of a request with several scrapes, pushes or streams.
    HalvingBetween,
    /// The same, if all of them belong to targets that keep being rejected.
    HalvingRejectedTargets,
    /// The two halves of one scrape, push or stream.
    HalvingWithin,
}

/// The budget of one endpoint.
pub(super) struct RequestBudget {
    tokens: f64,
    refilled_at: Instant,
}

impl RequestBudget {
    pub const fn new(now: Instant) -> Self {
        Self { tokens: CAPACITY, refilled_at: now }
    }

    /// Takes the tokens for an expense. Returns false if there are too few.
    pub fn try_spend(&mut self, expense: Expense, now: Instant) -> bool {
        // Each expense leaves tokens for those that save more valid data per request.
        let (cost, required) = match expense {
            Expense::SingleRequest => (1.0, 1.0),
            Expense::HalvingBetween => (2.0, CAPACITY / 8.0),
            Expense::HalvingRejectedTargets => (2.0, CAPACITY / 4.0),
            Expense::HalvingWithin => (2.0, CAPACITY / 2.0),
        };

        self.add(0.0, now);
        let is_covered = self.tokens >= required;
        if is_covered {
            self.tokens -= cost;
        }
        is_covered
    }

    /// Credits a request that was accepted at once, so that the budget grows with the normal load.
    pub fn record_accepted(&mut self, now: Instant) {
        self.add(1.0, now);
    }

    /// Withholds the refill for the `duration` of a half. On a slow link, each half would otherwise pay for
    /// the next, and the halving would delay newer data without end.
    pub fn withhold(&mut self, duration: Duration, now: Instant) {
        self.add(-duration.as_secs_f64() * REQUESTS_PER_SECOND, now);
    }

    fn add(&mut self, tokens: f64, now: Instant) {
        let refill = (now - self.refilled_at).as_secs_f64() * REQUESTS_PER_SECOND;

        self.tokens = (self.tokens + refill + tokens).clamp(0.0, CAPACITY);
        self.refilled_at = self.refilled_at.max(now);
    }
}
