//! Retries of requests to AWS and Azure after throttling and transient errors, like those of their SDKs.

use std::time::Duration;

use net::{Api, ApiError, BufferedResponse, FetchError};
use pacing::{Backoff, Jitter};
use serde_json::Value;
use tokio::time::Instant;
use url::Url;

/// The maximum number of attempts per request.
const MAX_ATTEMPTS: u32 = 3;
/// Parts of the error codes that indicate throttling. Some services send them with status 400.
const THROTTLING_CODES: [&str; 3] = ["Throttl", "RequestLimitExceeded", "TooManyRequests"];

/// The retry state of one request.
pub struct Retry {
    attempt: u32,
    deadline: Instant,
}

impl Retry {
    /// Creates the state before the first attempt. Failures after `timeout` are not retried.
    pub fn new(timeout: Duration) -> Self {
        Self { attempt: 1, deadline: Instant::now() + timeout }
    }

    /// Returns the delay before the next attempt, or `None` if the error is final. The delay is an
    /// exponential backoff with full jitter, and at least what the service requests.
    pub fn backoff(&mut self, error: &FetchError) -> Option<Duration> {
        if self.attempt >= MAX_ATTEMPTS || Instant::now() >= self.deadline {
            return None;
        }
        let base = match error {
            FetchError::Rejected { status, body_excerpt, .. }
                if status.as_u16() == 429
                    || THROTTLING_CODES.iter().any(|code| body_excerpt.contains(*code)) =>
            {
                Duration::from_secs(1)
            }
            FetchError::Rejected { status, .. } if !matches!(status.as_u16(), 500 | 502..=504) => {
                return None;
            }
            _ => Duration::from_millis(50),
        };

        let delay = Backoff::new(base, Duration::MAX, Jitter::Full).delay_after(self.attempt);
        self.attempt += 1;

        let FetchError::Rejected { retry_after: Some(requested), .. } = error else { return Some(delay) };
        (*requested < self.deadline.saturating_duration_since(Instant::now())).then(|| delay.max(*requested))
    }
}

/// Like [`Api::pages`], but starts again after throttling or a transient error.
pub async fn pages(
    api: &Api,
    first: Url,
    timeout: Duration,
    next: impl Fn(&Url, &BufferedResponse, &Value) -> Option<Url> + Copy,
) -> Result<Vec<Value>, ApiError> {
    let mut retry = Retry::new(timeout);

    loop {
        let delay = match api.pages(first.clone(), timeout, next).await {
            Err(ApiError::Request(error)) => retry.backoff(&error).ok_or(error)?,
            result => return result,
        };
        tokio::time::sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    #[test]
    fn requested_delay_is_honored_unless_it_exceeds_the_timeout() {
        for (requested, expected) in [(17, Some(17)), (600, None)] {
            let throttled = FetchError::Rejected {
                url: String::new(),
                status: StatusCode::TOO_MANY_REQUESTS,
                body_excerpt: String::new(),
                retry_after: Some(Duration::from_secs(requested)),
            };

            let delay = Retry::new(Duration::from_secs(120)).backoff(&throttled);
            assert_eq!(delay, expected.map(Duration::from_secs));
        }
    }
}
