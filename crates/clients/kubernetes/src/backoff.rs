//! Chooses the delay between requests to an API server.

use std::time::Duration;

use pacing::{Backoff, Jitter};

use crate::error::RequestError;

/// The initial and maximum backoff, as in client-go's reflector.
const INITIAL_DELAY: Duration = Duration::from_millis(800);
const MAX_DELAY: Duration = Duration::from_secs(30);
/// The backoff resets after this long without a failure.
const RESET_AFTER: Duration = Duration::from_secs(120);
/// The delay after 403 and 404. Permissions and resource kinds are added manually, so faster retries gain
/// nothing.
const PERMISSION_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The retry state of one watch.
#[derive(Debug)]
pub(crate) struct WatchRetry {
    backoff: Backoff,
}

impl WatchRetry {
    pub fn new() -> Self {
        Self { backoff: Backoff::new(INITIAL_DELAY, MAX_DELAY, Jitter::Full) }
    }

    /// Returns the delay after an attempt that took `elapsed`.
    pub fn next(&mut self, elapsed: Duration) -> Duration {
        if elapsed >= RESET_AFTER {
            self.backoff.reset();
        }
        self.backoff.next_delay()
    }

    /// Returns the delay after an error, and honours `Retry-After`.
    pub fn after_error(&mut self, error: &RequestError, elapsed: Duration) -> Duration {
        let delay = self.next(elapsed);
        match (error.status, error.retry_after) {
            (_, Some(requested)) => {
                requested.min(Duration::from_secs(300)) + delay.min(Duration::from_secs(1))
            }
            (Some(401), _) if self.backoff.retries() == 1 => Duration::ZERO, // retry with new credentials
            (Some(403 | 404), _) => PERMISSION_RETRY_DELAY,
            _ => delay,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_resets_after_stable_period() {
        let mut backoff = WatchRetry::new();
        let total: Duration = (0..50).map(|_| backoff.next(Duration::ZERO)).sum();
        assert!(total > Duration::from_secs(200) && total < MAX_DELAY * 50, "{total:?}");
        assert!(backoff.next(RESET_AFTER) <= INITIAL_DELAY);
    }

    #[test]
    fn delay_depends_on_status_and_retry_after() {
        let error = |status, retry_after| RequestError {
            status: Some(status),
            retry_after,
            ..RequestError::default()
        };
        let after_error = |error: &RequestError| WatchRetry::new().after_error(error, Duration::ZERO);
        assert_eq!(after_error(&error(403, None)), PERMISSION_RETRY_DELAY);
        assert_eq!(after_error(&error(401, None)), Duration::ZERO);
        let requested = Duration::from_secs(7);
        assert!((requested..requested * 2).contains(&after_error(&error(429, Some(requested)))));
        assert!(after_error(&error(500, None)) <= INITIAL_DELAY);
    }
}
