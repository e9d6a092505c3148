//! A token bucket for rate limits.

use std::time::Instant;

/// How a bucket earns tokens.
#[derive(Clone, Copy, Debug)]
pub enum Refill {
    /// Fractions of a token accumulate.
    Continuous,
    /// A refill waits for a whole token to accrue, and discards the remaining fraction.
    WholeTokens,
}

/// Allows a sustained rate and bursts of a limited size.
#[derive(Debug)]
pub struct TokenBucket {
    rate: f64,
    burst: f64,
    refill: Refill,
    tokens: f64,
    refilled_at: Instant,
}

impl TokenBucket {
    /// Creates a full bucket that holds `burst` tokens and earns `rate` tokens per second.
    pub fn new(rate: f64, burst: f64, refill: Refill, now: Instant) -> Self {
        Self { rate, burst, refill, tokens: burst, refilled_at: now }
    }

    /// Changes the limit without refilling the bucket.
    pub fn set_limit(&mut self, rate: f64, burst: f64) {
        self.rate = rate;
        self.burst = burst;
    }

    /// Takes `count` tokens if all of them are available, and returns whether they were.
    pub fn try_take(&mut self, count: usize, now: Instant) -> bool {
        self.refill_to(self.burst, now);

        let is_available = self.tokens >= count as f64;
        if is_available {
            self.tokens -= count as f64;
        }
        is_available
    }

    /// Takes at most `count` tokens and returns their number. The refill may exceed the burst size by
    /// `extra_burst`, so that a caller that runs on a timer can use what accrued between two ticks.
    pub fn take_up_to(&mut self, count: usize, extra_burst: f64, now: Instant) -> usize {
        self.refill_to(self.burst + extra_burst, now);

        let taken = count.min(self.tokens as usize);
        self.tokens -= taken as f64;
        taken
    }

    /// Returns whether the bucket is full, and therefore equivalent to a new one.
    pub fn is_full(&mut self, now: Instant) -> bool {
        self.refill_to(self.burst, now);
        self.tokens >= self.burst
    }

    /// Returns the time of the last refill.
    pub fn refilled_at(&self) -> Instant {
        self.refilled_at
    }

    fn refill_to(&mut self, capacity: f64, now: Instant) {
        let accrued = now.saturating_duration_since(self.refilled_at).as_secs_f64() * self.rate;
        let earned = match self.refill {
            Refill::Continuous => accrued,
            Refill::WholeTokens if accrued < 1.0 => return,
            Refill::WholeTokens => accrued.floor(),
        };

        self.tokens = (self.tokens + earned).min(capacity);
        // The caller may have read the clock before it acquired a lock. No period must count twice.
        self.refilled_at = self.refilled_at.max(now);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn refill_follows_the_rate_and_stops_at_the_burst_size() {
        let start = Instant::now();
        let later = start + Duration::from_secs(60);
        let mut bucket = TokenBucket::new(2.0, 4.0, Refill::Continuous, start);

        assert!(!bucket.try_take(5, start));
        assert!(bucket.try_take(4, start));
        assert_eq!(bucket.take_up_to(100, 0.0, start + Duration::from_secs(1)), 2);
        assert!(!bucket.is_full(start));
        assert_eq!(bucket.take_up_to(100, 3.0, later), 7);

        bucket.set_limit(1.0, 1.0);
        assert!(!bucket.is_full(later));
        assert!(bucket.is_full(later + Duration::from_secs(1)));
    }

    #[test]
    fn only_continuous_refill_keeps_fractions() {
        for (refill, expected) in [(Refill::Continuous, 3), (Refill::WholeTokens, 2)] {
            let start = Instant::now();
            let mut bucket = TokenBucket::new(1.0, 10.0, refill, start);
            assert!(bucket.try_take(10, start));

            let times = (1..=4).map(|step| start + step * Duration::from_millis(750));
            assert_eq!(times.filter(|now| bucket.try_take(1, *now)).count(), expected, "{refill:?}");
        }
    }
}
