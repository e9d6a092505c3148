//! Backoff between requests to an API server.

use std::time::Duration;

use crate::refusal::Refusal;

/// The initial and maximum backoff, as in client-go's reflector.
const FIRST: Duration = Duration::from_millis(800);
const LONGEST: Duration = Duration::from_secs(30);
/// The backoff resets after this long without a failure.
const PEACE: Duration = Duration::from_secs(120);
/// The delay after 403 and 404. Permissions and resource kinds are added manually, so faster retries gain
/// nothing.
const RIGHTS: Duration = Duration::from_secs(30);

/// Exponential backoff with full jitter.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    failures: u32,
}

impl Pauses {
    /// Returns the delay after an attempt that took `lasted`.
    pub fn next(&mut self, lasted: Duration) -> Duration {
        if lasted >= PEACE {
            self.failures = 0;
        }
        let longest = (FIRST * 2_u32.pow(self.failures.min(10))).min(LONGEST);
        self.failures += 1;
        longest.mul_f64(rand::random_range(0.0..=1.0))
    }

    /// Returns the delay after an error, and honours `Retry-After`.
    pub fn after(&mut self, refusal: &Refusal, lasted: Duration) -> Duration {
        let pause = self.next(lasted);
        match (refusal.status, refusal.retry_after) {
            (_, Some(wanted)) => wanted.min(Duration::from_secs(300)) + pause.min(Duration::from_secs(1)),
            (Some(401), _) if self.failures == 1 => Duration::ZERO, // retry with new credentials
            (Some(403 | 404), _) => RIGHTS,
            _ => pause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_resets_after_stable_period() {
        let mut pauses = Pauses::default();
        let long: Duration = (0..50).map(|_| pauses.next(Duration::ZERO)).sum();
        assert!(long > Duration::from_secs(200) && long < LONGEST * 50, "{long:?}");
        assert!(pauses.next(PEACE) <= FIRST);
    }

    #[test]
    fn delay_depends_on_status_and_retry_after() {
        let refusal =
            |status, retry_after| Refusal { status: Some(status), retry_after, ..Refusal::default() };
        let after = |refusal: &Refusal| Pauses::default().after(refusal, Duration::ZERO);
        assert_eq!(after(&refusal(403, None)), RIGHTS);
        assert_eq!(after(&refusal(401, None)), Duration::ZERO);
        let wanted = Duration::from_secs(7);
        assert!((wanted..wanted * 2).contains(&after(&refusal(429, Some(wanted)))));
        assert!(after(&refusal(500, None)) <= FIRST);
    }
}
