//! Retry backoff and `Retry-After` parsing. This module only computes delays; `shards` waits.
//!
//! It follows "Retries & Backoff" in the remote write specification. Unlike Prometheus, it adds jitter, so
//! that the nodes of a cluster do not retry simultaneously.

use std::time::{Duration, SystemTime};

/// The upper bound for `Retry-After`. A queue would overflow during longer delays.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);
/// The maximum jitter added to `Retry-After`, as a fraction of it.
const RETRY_AFTER_JITTER: f64 = 0.1;

/// Parses a `Retry-After` value, either seconds or an HTTP date (RFC 9110, 10.2.3). Returns `None` if it is
/// invalid.
#[must_use]
pub fn retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    let text = text.trim();
    let wait = match text.parse::<u64>() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).unwrap_or_default(),
    };
    Some(wait.min(MAX_RETRY_AFTER))
}

/// Exponential backoff with jitter for one request.
#[derive(Clone, Debug)]
pub struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    /// Creates a backoff that starts at `min` and doubles up to `max`.
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { next: min, max }
    }

    /// Returns the next delay: at least `requested` if the receiver requested a delay, otherwise 50% to 100%
    /// of the current step. `random` must be between 0 and 1.
    pub fn next_delay(&mut self, requested: Option<Duration>, random: f64) -> Duration {
        if let Some(requested) = requested.filter(|requested| !requested.is_zero()) {
            return requested.mul_f64(1.0 + RETRY_AFTER_JITTER * random);
        }
        let step = self.next;
        self.next = (step * 2).min(self.max);
        step.mul_f64(0.5 + 0.5 * random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_parses_seconds_and_dates_and_is_capped() {
        // 1994-11-06 08:49:37 UTC
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        let wait = |text: &str| retry_after(text, now);
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        assert_eq!(wait("7"), seconds(7));
        assert_eq!(wait(" 0 "), seconds(0));
        assert_eq!(wait("Sun, 06 Nov 1994 08:50:07 GMT"), seconds(30));
        assert_eq!(wait("Sun, 06 Nov 1994 08:49:07 GMT"), seconds(0), "in the past");
        assert_eq!(wait("86400"), seconds(300));
        for invalid in ["99999999999999999999", "soon", "-5", "1.5", "", "NaN"] {
            assert_eq!(wait(invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn backoff_doubles_up_to_maximum_with_jitter() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(30), ms(200));
        assert_eq!(
            [(); 5].map(|()| backoff.next_delay(None, 1.0)),
            [ms(30), ms(60), ms(120), ms(200), ms(200)]
        );
        assert_eq!(backoff.next_delay(None, 0.0), ms(100));
        assert_eq!(Backoff::new(ms(30), ms(200)).next_delay(None, 0.0), ms(15));
    }

    #[test]
    fn requested_delay_is_honored_and_does_not_advance_backoff() {
        let mut backoff = Backoff::new(Duration::from_millis(30), Duration::from_secs(5));
        let requested = Some(Duration::from_secs(10));
        assert_eq!(backoff.next_delay(requested, 0.0), Duration::from_secs(10));
        assert_eq!(backoff.next_delay(requested, 1.0), Duration::from_secs(11));
        assert_eq!(backoff.next_delay(Some(Duration::ZERO), 1.0), Duration::from_millis(30));
    }
}
