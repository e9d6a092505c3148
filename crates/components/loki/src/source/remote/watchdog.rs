//! Detects a log stream that is open but no longer delivers lines.
//!
//! Kubelets before 1.29 and some versions of Docker Engine stop sending when they rotate a log, and a dead
//! connection looks the same. A silent stream is therefore compared with the newest line that the server
//! has. Reopening every silent stream would cost more, because the server then searches the whole log file.

use std::time::Duration;

use component::{ClassifiedError, ErrorKind};
use tokio::time::timeout;

use super::{Cursor, RemoteLog};

/// How long a stream may be silent before it is checked. The interval doubles after each check that finds
/// no stall, and shrinks with each line, so that quiet logs cause few requests.
const MIN_INTERVAL: Duration = Duration::from_secs(5);
const MAX_INTERVAL: Duration = Duration::from_secs(120);
/// A stream that falls silent after this many lines is likely to have met a rotation.
const BUSY_LINES: usize = 64;
/// The timeout of a check.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How long a line that a check has found may take to arrive on the stream.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The state of the checks of one log. Times are in nanoseconds since the epoch.
#[derive(Debug)]
pub(super) struct Watchdog {
    interval: Duration,
    /// The time from which the stream was requested.
    since: i64,
    /// Whether that time is derived from a line, so that the log cannot end before it unless the clock steps.
    follows_line: bool,
    /// The time of a line that the server has and the stream has not delivered.
    expected: Option<i64>,
    /// The expected line for which the stream was last reopened.
    reopened_for: Option<i64>,
    /// The reopened stream has stalled too, or the server has not responded.
    is_failing: bool,
    has_found_clock_step: bool,
    lines_since_check: usize,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self {
            interval: MIN_INTERVAL,
            since: 0,
            follows_line: false,
            expected: None,
            reopened_for: None,
            is_failing: false,
            has_found_clock_step: false,
            lines_since_check: 0,
        }
    }
}

impl Watchdog {
    /// Records that a stream was opened at `from`.
    pub fn on_open(&mut self, from: &Cursor) {
        self.since = from.since().saturating_mul(1_000_000_000);
        self.follows_line = from.newest_second().is_some();
        self.expected = None;
    }

    /// Whether the last check has failed because the server's last line is older than the requested time.
    pub fn has_found_clock_step(&self) -> bool {
        self.has_found_clock_step
    }

    /// Records that the stream has delivered lines.
    pub fn on_lines(&mut self, lines: usize) {
        (self.expected, self.is_failing) = (None, false);
        self.lines_since_check += lines;
        self.interval = self.interval.mul_f64(0.9_f64.powi(lines.min(64) as i32)).max(MIN_INTERVAL);
    }

    /// How long to wait for lines before calling [`Self::check`].
    pub fn timeout(&self) -> Duration {
        // The jitter spreads the checks of streams that were opened together.
        if self.expected.is_some() {
            GRACE_PERIOD
        } else {
            self.interval.mul_f64(rand::random_range(0.8..1.0))
        }
    }

    /// Whether a stream that is merely open does not prove that the log works.
    pub fn is_failing(&self) -> bool {
        self.is_failing
    }

    /// Checks a silent stream. `received` is the time of its newest line.
    ///
    /// # Errors
    /// The stream must be reopened. The message is empty unless the component's health should show it.
    pub async fn check<L: RemoteLog>(
        &mut self,
        log: &mut L,
        received: Option<i64>,
    ) -> Result<(), ClassifiedError> {
        let since = self.since;
        let detects_steps = L::IS_IN_CLOCK_ORDER && self.follows_line;
        let is_missing = |time: &i64| {
            if *time >= since {
                received.is_none_or(|received| received < *time)
            } else {
                detects_steps && received != Some(*time)
            }
        };
        self.has_found_clock_step = false;
        if let Some(expected) = self.expected.take() {
            if !is_missing(&expected) {
                return Ok(());
            }
            self.has_found_clock_step = expected < since;
            self.is_failing = self.reopened_for.replace(expected).is_some() && received.is_none();
            self.interval = MIN_INTERVAL;
            let message = "the log stream delivers no lines although the server has newer ones; reconnecting";
            return Err(if self.is_failing { message.into() } else { ClassifiedError::default() });
        }
        if !log.may_check(self.is_failing || self.lines_since_check >= BUSY_LINES) {
            self.interval = (self.interval * 2).min(MAX_INTERVAL);
            return Ok(());
        }
        self.lines_since_check = 0;

        // Boxed, so that the task of each followed log does not reserve memory for a request.
        let newest = timeout(TIMEOUT, Box::pin(log.fetch_newest_time())).await;
        let newest = newest.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("the server did not respond within {TIMEOUT:?}")))
        });
        self.is_failing = newest.is_err() || (self.is_failing && received.is_none());
        // The last part of an unfinished or split line can be newer than every line that a stream yields.
        // Reopening does not change that, so it is tried only once.
        let already_reopened = |time: &i64| received.is_some() && self.reopened_for == Some(*time);
        self.expected = newest?.filter(|time| is_missing(time) && !already_reopened(time));
        if self.expected.is_none() {
            self.is_failing = false;
            self.interval = (self.interval * 2).min(MAX_INTERVAL);
        }
        Ok(())
    }
}
