//! The send rate limit of an endpoint. This module does no I/O.
//!
//! Each request reserves the next free time. Unlike with a token bucket that shards poll, requests start in
//! the order of their arrival, and one that exceeds the burst needs no special case.

use std::time::Duration;

use tokio::time::Instant;

use crate::config::RateLimit;

/// After an idle period, the allowance of this much time is sent without a delay.
const BURST: Duration = Duration::from_secs(1);

/// Paces the requests of an endpoint and its partitions.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    pub limit: RateLimit,
    /// When the allowance covers all requests so far, so that the whole burst is available again.
    refilled_at: Instant,
    /// When the first request had to wait since the burst was last available.
    saturated_since: Option<Instant>,
    /// The allowance that delayed requests have used, until it is exported.
    limited: Duration,
}

impl RateLimiter {
    pub const fn new(limit: RateLimit, now: Instant) -> Self {
        Self { limit, refilled_at: now, saturated_since: None, limited: Duration::ZERO }
    }

    /// Reserves the allowance for a request, and returns how long it must wait.
    pub fn reserve(&mut self, rows: usize, bytes: usize, now: Instant) -> Duration {
        let cost = Duration::from_secs_f64(match self.limit {
            RateLimit::Rows(limit) => rows as f64 / limit.get() as f64,
            RateLimit::Bytes(limit) => bytes as f64 / limit.get() as f64,
        });

        if self.refilled_at <= now {
            self.refilled_at = now;
            self.saturated_since = None;
        }

        let delay = (self.refilled_at - now).saturating_sub(BURST);
        self.refilled_at += cost;
        if !delay.is_zero() {
            self.saturated_since.get_or_insert(now);
            self.limited += cost;
        }
        delay
    }

    /// Returns for how long the endpoint has used its whole allowance, if it does now.
    pub fn saturated_for(&self, now: Instant) -> Option<Duration> {
        self.saturated_since.filter(|_| now < self.refilled_at).map(|since| now - since)
    }

    /// Returns the whole seconds for which the limit has delayed requests in the time `elapsed` since the
    /// last call. Reservations beyond that count later.
    pub fn take_limited_seconds(&mut self, elapsed: Duration) -> u64 {
        let seconds = self.limited.min(elapsed).as_secs();
        self.limited -= Duration::from_secs(seconds);
        seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn idle_time_earns_no_more_than_the_burst() {
        let start = Instant::now();
        let mut limiter = RateLimiter::new(RateLimit::rows(1000).unwrap(), start);

        let now = start + 3600 * SECOND;
        let delays = [500; 5].map(|rows| limiter.reserve(rows, 1 << 20, now).as_millis());
        assert_eq!(delays, [0, 0, 0, 500, 1000]);
    }

    #[test]
    fn limited_time_does_not_exceed_the_elapsed_time() {
        let now = Instant::now();
        let mut limiter = RateLimiter::new(RateLimit::rows(100).unwrap(), now);
        limiter.reserve(1500, 0, now);
        limiter.reserve(1500, 0, now);

        assert_eq!([10 * SECOND; 3].map(|elapsed| limiter.take_limited_seconds(elapsed)), [10, 5, 0]);
    }

    #[test]
    fn request_above_the_burst_delays_the_next_one() {
        let now = Instant::now();
        let mut limiter = RateLimiter::new(RateLimit::bytes(1000).unwrap(), now);

        assert_eq!(limiter.reserve(1, 10_000, now), Duration::ZERO);
        assert_eq!(limiter.saturated_for(now), None);

        assert_eq!(limiter.reserve(1, 1000, now), 9 * SECOND);
        assert_eq!(limiter.saturated_for(now + 10 * SECOND), Some(10 * SECOND));
        assert_eq!(limiter.saturated_for(now + 11 * SECOND), None);
    }
}
