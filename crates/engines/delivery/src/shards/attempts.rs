//! The retry state of one request: its backoff, when to probe, and whether the request itself is the cause of
//! its failures. This module does no I/O.

use std::time::Duration;

use pacing::{Backoff, Jitter};
use tokio::time::Instant;

use super::probe::ProbePlan;
use crate::config::QueueConfig;
use crate::payload::OrderRequirement;
use crate::response::{Outcome, Response};

/// Probing starts after this many failures, or after two failures that are this far apart.
const FIRST_PROBE: (u32, Duration) = (6, Duration::from_secs(2));
/// The same for failures that suggest an outage, which are far more common than an invalid request.
const FIRST_PROBE_IN_OUTAGE: (u32, Duration) = (8, Duration::from_secs(5));
/// In an outage, one probe follows this many failures.
const FAILURES_PER_PROBE_IN_OUTAGE: u32 = 4;
/// A request is the cause once this many probes in a row have succeeded, each followed by its failure. With a
/// receiver that fails at random, such a sequence has a probability of at most 1 in 64.
const PROBES_TO_CONFIRM: u32 = 3;
/// The probes that test whether a receiver has one response for invalid data and for requests without data.
/// If all of them fail, a setting is the likely cause, and probing pauses until [`ORDER_TIMEOUT`]. The probes
/// of scrapes continue, because they cannot disturb any order.
const REJECTION_PROBES: u32 = 8;
/// After each such period of failures, a probe may overtake one more row of its series.
const ORDER_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The most rows of its series that a probe overtakes.
const MAX_OVERTAKEN: u32 = 8;

/// The retry state of one request.
#[derive(Clone)]
pub(super) struct RetryState {
    /// The failed attempts.
    pub failures: u32,
    started: Instant,
    backoff: Backoff,
    /// Whether the request is a part of one that failed while others succeeded, or follows such a request.
    pub is_suspect: bool,
    /// Whether only the lack of a success has kept the request from being dropped.
    pub awaits_success: bool,
    /// Probes that have succeeded in a row.
    successful_probes: u32,
    /// Probes that have failed.
    failed_probes: u32,
    /// The number of failures at the last failed probe.
    failures_at_last_probe: Option<u32>,
}

impl RetryState {
    pub fn new(config: &QueueConfig, now: Instant) -> Self {
        // Unlike in Prometheus, jitter keeps the nodes of a cluster from retrying simultaneously.
        let backoff = Backoff::new(config.min_backoff, config.max_backoff, Jitter::Equal);
        Self {
            failures: 0,
            started: now,
            backoff,
            is_suspect: false,
            awaits_success: false,
            successful_probes: 0,
            failed_probes: 0,
            failures_at_last_probe: None,
        }
    }

    /// Returns whether the configuration forbids another attempt.
    pub fn is_exhausted(&self, config: &QueueConfig, response: &Response, now: Instant) -> bool {
        let limit = config.retry_limit;
        response.is_throttled() && !config.retry_on_http_429
            || limit.retries.is_some_and(|retries| self.failures - self.successful_probes > retries)
            || limit.elapsed.is_some_and(|elapsed| now - self.started >= elapsed)
    }

    /// Returns whether the request fails because of its content.
    pub const fn is_confirmed_cause(&self) -> bool {
        self.successful_probes >= PROBES_TO_CONFIRM
    }

    /// Returns whether a probe should follow this failure.
    pub fn is_probe_due(&self, response: &Response, order: OrderRequirement, now: Instant) -> bool {
        // Confirming the request as the cause takes consecutive probes, each directly after a failure.
        if self.is_suspect || self.successful_probes > 0 {
            return true;
        }

        let suggests_setting =
            response.outcome == Outcome::Rejected && self.failed_probes >= REJECTION_PROBES;
        if suggests_setting && order != OrderRequirement::ByPayload && now - self.started < ORDER_TIMEOUT {
            return false;
        }

        let (failures, elapsed) =
            if response.suggests_outage() { FIRST_PROBE_IN_OUTAGE } else { FIRST_PROBE };
        match self.failures_at_last_probe {
            Some(earlier_failures) => {
                !response.suggests_outage()
                    || self.failures - earlier_failures >= FAILURES_PER_PROBE_IN_OUTAGE
            }
            None => self.failures >= failures || self.failures >= 2 && now - self.started >= elapsed,
        }
    }

    /// Returns the plan for the probe that follows this failure. It stays the same while probes succeed.
    pub fn plan_probe(&self, response: &Response, now: Instant) -> ProbePlan {
        let earlier_failures = self.failures.saturating_sub(self.successful_probes + 1);
        let may_overtake = earlier_failures % 2 == 1 && !response.suggests_outage();

        // If the oldest row of every series is invalid, probes in order would block the lane forever. Every
        // second one therefore overtakes more and more rows.
        let rows = if self.is_suspect {
            earlier_failures.div_ceil(2)
        } else {
            (now - self.started).div_duration_f32(ORDER_TIMEOUT) as u32
        };
        let rows_to_overtake = if may_overtake { rows.min(MAX_OVERTAKEN) } else { 0 };
        ProbePlan { index: self.failed_probes, rows_to_overtake: rows_to_overtake as usize }
    }

    pub const fn record_accepted_probe(&mut self) {
        self.successful_probes += 1;
    }

    pub const fn record_failed_probe(&mut self) {
        self.successful_probes = 0;
        self.failed_probes = self.failed_probes.saturating_add(1);
        self.failures_at_last_probe = Some(self.failures);
    }

    /// Returns the delay before the next attempt.
    pub fn delay(&mut self, response: &Response) -> Duration {
        self.backoff.requested_or_next_delay(response.retry_after)
    }
}
