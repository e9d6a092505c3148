//! The retry state of one request: its backoff and its retry limit. This module does no I/O.

use std::time::Duration;

use pacing::{Backoff, Jitter};
use tokio::time::Instant;

use crate::config::QueueConfig;
use crate::response::Response;

/// The retry state of one request.
#[derive(Clone)]
pub(super) struct RetryState {
    /// The failed attempts.
    pub failures: u32,
    started: Instant,
    backoff: Backoff,
}

impl RetryState {
    pub fn new(config: &QueueConfig, now: Instant) -> Self {
        // Unlike in Prometheus, jitter keeps the nodes of a cluster from retrying simultaneously.
        let backoff = Backoff::new(config.min_backoff, config.max_backoff, Jitter::Equal);
        Self { failures: 0, started: now, backoff }
    }

    /// Returns whether the configuration forbids another attempt.
    pub fn is_exhausted(&self, config: &QueueConfig, response: &Response, now: Instant) -> bool {
        let limit = config.retry_limit;
        response.is_throttled() && !config.retry_on_http_429
            || limit.retries.is_some_and(|retries| self.failures > retries)
            || limit.elapsed.is_some_and(|elapsed| now - self.started >= elapsed)
    }

    /// Returns the delay before the next attempt.
    pub fn delay(&mut self, response: &Response) -> Duration {
        self.backoff.requested_or_next_delay(response.retry_after)
    }
}
