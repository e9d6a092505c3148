//! Exponential backoff between retries.

use std::time::Duration;

/// The maximum jitter added to a delay that a server requests, as a fraction of that delay.
const REQUESTED_DELAY_JITTER: f64 = 0.1;

/// Randomizes delays, so that clients that failed together do not retry together.
#[derive(Clone, Copy, Debug)]
pub enum Jitter {
    /// Each delay is exact.
    None,
    /// Each delay is between 50% and 100% of its nominal value.
    Equal,
    /// Each delay is between zero and its nominal value.
    Full,
}

/// A sequence of delays that double up to a maximum.
#[derive(Clone, Debug)]
pub struct Backoff {
    initial: Duration,
    max: Duration,
    jitter: Jitter,
    retries: u32,
}

impl Backoff {
    /// Creates a backoff that starts at `initial`. `max` limits the delays after the first.
    pub const fn new(initial: Duration, max: Duration, jitter: Jitter) -> Self {
        Self { initial, max, jitter, retries: 0 }
    }

    /// Returns the next delay and advances the sequence.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.delay_after(self.retries);
        self.retries = self.retries.saturating_add(1);
        delay
    }

    /// Returns the delay that a server requested with `Retry-After`, plus up to 10%, without advancing the
    /// sequence. Falls back to [`Self::next_delay`] if `requested` is absent or zero.
    pub fn requested_or_next_delay(&mut self, requested: Option<Duration>) -> Duration {
        match requested {
            Some(requested) if !requested.is_zero() => {
                requested.mul_f64(1.0 + REQUESTED_DELAY_JITTER * rand::random::<f64>())
            }
            _ => self.next_delay(),
        }
    }

    /// Returns the delay that follows `retries` earlier delays, for callers that keep their own count.
    pub fn delay_after(&self, retries: u32) -> Duration {
        let nominal = if retries == 0 {
            self.initial
        } else {
            let nanos = self.initial.as_nanos().saturating_mul(2_u128.saturating_pow(retries));
            Duration::from_nanos_u128(nanos.min(self.max.as_nanos()))
        };

        match self.jitter {
            Jitter::None => nominal,
            Jitter::Equal => nominal.mul_f64(rand::random_range(0.5..1.0)),
            Jitter::Full => nominal.mul_f64(rand::random()),
        }
    }

    /// Returns how often the sequence has advanced since its start.
    pub fn retries(&self) -> u32 {
        self.retries
    }

    /// Returns to the start of the sequence.
    pub fn reset(&mut self) {
        self.retries = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn delays_double_up_to_the_maximum_until_reset() {
        let mut backoff = Backoff::new(3 * SECOND, 20 * SECOND, Jitter::None);
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [3, 6, 12, 20, 20]);
        assert_eq!(backoff.delay_after(u32::MAX), 20 * SECOND);

        backoff.reset();
        assert_eq!(backoff.next_delay(), 3 * SECOND);
    }

    #[test]
    fn jitter_stays_within_its_range() {
        for (jitter, min) in [(Jitter::Equal, SECOND), (Jitter::Full, Duration::ZERO)] {
            let backoff = Backoff::new(SECOND, Duration::MAX, jitter);
            let delays = [(); 1000].map(|()| backoff.delay_after(1));

            assert!(delays.iter().all(|delay| (min..=2 * SECOND).contains(delay)), "{jitter:?}");
            assert!(delays.iter().any(|delay| *delay < min + SECOND / 2), "{jitter:?}");
        }
    }

    #[test]
    fn requested_delay_is_honored_and_does_not_advance_the_sequence() {
        let mut backoff = Backoff::new(SECOND, 5 * SECOND, Jitter::None);

        let delay = backoff.requested_or_next_delay(Some(10 * SECOND));
        assert!((10 * SECOND..=11 * SECOND).contains(&delay), "{delay:?}");
        assert_eq!(backoff.requested_or_next_delay(Some(Duration::ZERO)), SECOND);
    }
}
