//! The status of an endpoint, which its component exposes as health and debug information, and log rate
//! limiting.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use error_kind::{ClassifiedError, ErrorKind};
use tokio::time::Instant;

use crate::account::RowTotals;
use crate::rejected_share::HeavyRejection;

/// A failure and its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The start of an ongoing failure, or the last occurrence of a momentary one.
    pub at: SystemTime,
    /// The description, without secrets.
    pub message: Box<str>,
    /// The kind of the cause.
    pub kind: ErrorKind,
}

impl Failure {
    /// Returns a failure that began with `previous`, or else begins now.
    pub(crate) fn new(previous: Option<&Self>, error: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = error.into();
        let at = previous.map_or_else(wall_clock::now, |previous| previous.at);
        Self { at, message: message.into(), kind }
    }
}

/// The status of an endpoint.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// When the receiver last accepted a request.
    pub delivered_at: Option<SystemTime>,
    /// Set while requests are being retried, with the start time and the latest error.
    pub retrying: Option<Failure>,
    /// Consecutive failed attempts, except those for single tenants or isolated data.
    pub failed_attempts: u64,
    /// When such an attempt last failed, even if later ones have succeeded.
    pub failed_at: Option<Instant>,
    /// When a response was last overdue, not counting those for single tenants or isolated data.
    pub slow_at: Option<Instant>,
    /// The last permanent rejection. A later success clears it, unless rejections keep recurring.
    pub rejected: Option<Failure>,
    /// Whether that rejection shows that the endpoint delivers nothing.
    pub rejects_everything: bool,
    /// Set while the receiver keeps rejecting a large share of the data.
    pub heavy_rejection: Option<HeavyRejection>,
    /// The last permanent rejection and its time, which no success clears.
    pub last_rejection: Option<(Instant, Failure)>,
    /// Set while the disk is failing, with the start time and the latest error.
    pub disk: Option<Failure>,
    /// Set while samples are dropped for lack of capacity, with the start time, the count and the cause.
    pub dropping: Option<Failure>,
    /// A task of the endpoint has panicked. The endpoint does not work until it is started again.
    pub crashed: Option<Failure>,
    /// Set while the send rate limit causes a backlog.
    pub rate_limited: Option<Failure>,
    /// Shards that send in parallel.
    pub shards: usize,
    /// Samples in memory that are not acknowledged.
    pub pending_samples: usize,
    /// The memory that those samples use, in bytes.
    pub queue_bytes: usize,
    /// Samples on disk that are not in memory.
    pub disk_samples: u64,
    /// The part of the samples in memory and on disk that is in the isolation queue.
    pub isolated_samples: u64,
    /// The undelivered rows in all partitions, which other fields count too.
    pub partitioned_samples: u64,
    /// Bytes on disk.
    pub disk_bytes: u64,
    /// The limit on bytes on disk.
    pub disk_max_bytes: u64,
    /// How rows have left the endpoint.
    pub totals: Arc<RowTotals>,
    /// The rows that wait for earlier ones of another node, or for a paused source.
    pub held_samples: u64,
    /// The sources whose rows have waited in that way for more than a minute.
    pub overdue_sources: Vec<u64>,
    /// The age of the oldest undelivered row, as of the last few seconds.
    pub lag: Duration,
    /// Like `lag`, without the partitions.
    pub shared_lag: Duration,
    /// The tenants whose partitions have a backlog, with the last failure of each.
    pub delayed_tenants: Vec<(String, Failure)>,
    /// Whether `retrying` is that of such a partition, while the other data is sent.
    pub retries_only_tenants: bool,
}

impl Status {
    /// Returns whether the endpoint fails to deliver or to keep valid data. Some rejected data is no failure.
    #[must_use]
    pub const fn is_failing(&self) -> bool {
        self.dropping.is_some() || self.disk.is_some() || self.retrying.is_some() || self.rejects_everything
    }

    /// Returns the endpoint's errors, most severe first. The message is empty if there are none.
    #[must_use]
    pub fn error(&self) -> ClassifiedError {
        // The message about dropped data already includes the disk error.
        let dropping = self.dropping.as_ref().or(self.disk.as_ref());
        let sending = self.retrying.as_ref().or(self.rejected.as_ref());

        let failures = dropping.into_iter().chain(sending);
        let errors: Vec<_> = failures.map(|failure| failure.kind.error(&*failure.message)).collect();
        ClassifiedError::join(&errors)
    }
}

/// Losses within this interval belong to one incident. It is twice the longest common scrape interval, plus
/// time to send.
pub(crate) const INCIDENT_WINDOW: Duration = Duration::from_secs(150);
/// A request that is rejected this soon after a success may have been in flight before it.
const IN_FLIGHT_WINDOW: Duration = Duration::from_secs(5);
/// An endpoint fails once the receiver has rejected everything for this long.
const MAX_TOTAL_REJECTION: Duration = Duration::from_secs(300);

/// What a loss shows about the rest of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossScope {
    /// The receiver has stored other rows of the request, or may have.
    Rows {
        /// The rows that count as lost although they may be stored.
        unconfirmed: usize,
    },
    /// Likewise, and the tenant is at a limit, at which a new pod loses all its data. Otherwise one invalid
    /// series in each request would look like a total loss.
    NewSeries { unconfirmed: usize },
    /// It has stored nothing of the request.
    Request,
    /// The data was valid, and has run out of retries.
    Endpoint,
}

/// Tracks how long a rejection stays in the status. The next accepted request normally clears it. If
/// rejections continue, as with one invalid series among valid ones, the loss is ongoing, and the status
/// clears only after a period without rejections.
#[derive(Debug, Default)]
pub(crate) struct RejectionTracker {
    pub last: Option<(Instant, Failure)>,
    /// Whether the receiver has accepted a request since the last rejection.
    accepted: bool,
    /// When it first accepted a request after the first rejection.
    accepted_at: Option<Instant>,
    is_recurring: bool,
    /// The first rejection since the receiver last stored anything.
    total_since: Option<Instant>,
    /// See [`Status::rejects_everything`].
    pub is_total: bool,
}

impl RejectionTracker {
    /// Records a rejection.
    pub fn record_rejection(&mut self, failure: Failure, scope: LossScope, now: Instant) {
        if self.last.as_ref().is_none_or(|(at, _)| now >= *at + INCIDENT_WINDOW) {
            *self = Self { total_since: self.total_since, ..Self::default() };
        }

        let is_partial = matches!(scope, LossScope::Rows { .. } | LossScope::NewSeries { .. });
        self.total_since = (!is_partial).then_some(self.total_since.unwrap_or(now));
        self.is_total = scope == LossScope::Endpoint
            || self.total_since.is_some_and(|at| now >= at + MAX_TOTAL_REJECTION);

        self.is_recurring |= self.accepted_at.is_some_and(|at| now >= at + IN_FLIGHT_WINDOW);
        self.last = Some((now, failure));
        self.accepted = false;
    }

    /// Records an accepted request. Those before the first rejection of an incident do not count.
    pub fn accepted(&mut self, now: Instant) {
        self.total_since = None;
        self.is_total = false;

        self.accepted = true;
        self.accepted_at.get_or_insert(now);
    }

    /// Returns the rejection that currently applies.
    pub fn current(&self, now: Instant) -> Option<Failure> {
        let (at, failure) = self.last.as_ref()?;
        (now < *at + INCIDENT_WINDOW && (self.is_recurring || !self.accepted)).then(|| failure.clone())
    }
}

/// A log rate limiter that counts the suppressed messages.
#[derive(Debug, Default)]
pub struct LogRateLimiter {
    last: Option<Instant>,
    suppressed: u64,
    /// Whether a message was logged since the condition last ended.
    has_logged: bool,
}

impl LogRateLimiter {
    /// Returns the number of suppressed messages if this one should be logged, and `None` otherwise.
    pub fn check(&mut self, now: Instant, interval: Duration) -> Option<u64> {
        if self.last.is_some_and(|last| now < last + interval) {
            self.suppressed += 1;
            return None;
        }

        self.last = Some(now);
        self.has_logged = true;
        Some(std::mem::take(&mut self.suppressed))
    }

    /// Marks the condition as ended. Returns true if the recovery should be logged, because the failure was.
    /// A flapping condition is therefore logged no more often than a persistent one.
    pub fn mark_recovered(&mut self) -> bool {
        std::mem::take(&mut self.has_logged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_success_clears_rejection() {
        let mut rejections = RejectionTracker::default();
        let now = Instant::now();
        let second = Duration::from_secs(1);
        assert_eq!(rejections.current(now), None);
        (0..60).for_each(|at| {
            rejections.record_rejection(Failure::new(None, "no"), LossScope::Request, now + second * at)
        });
        assert!(rejections.current(now + second * 60).is_some());
        rejections.accepted(now + second * 61);
        assert_eq!(rejections.current(now + second * 61), None);
        rejections.record_rejection(
            Failure::new(None, "was in flight"),
            LossScope::Request,
            now + second * 62,
        );
        rejections.accepted(now + second * 63);
        assert_eq!(rejections.current(now + second * 63), None);
    }

    #[test]
    fn recurring_rejections_stay_in_status_until_they_stop() {
        let mut rejections = RejectionTracker::default();
        let now = Instant::now();
        let minute = Duration::from_secs(60);
        for scrape in 0..5 {
            rejections.record_rejection(
                Failure::new(None, "one bad series"),
                LossScope::Request,
                now + minute * scrape,
            );
            rejections.accepted(now + minute * scrape);
        }
        assert!(rejections.current(now + minute * 6).is_some());
        assert_eq!(rejections.current(now + minute * 7), None);
        rejections.record_rejection(
            Failure::new(None, "unrelated rejection"),
            LossScope::Request,
            now + minute * 20,
        );
        rejections.accepted(now + minute * 20);
        assert_eq!(rejections.current(now + minute * 20), None);
    }

    #[test]
    fn rate_limiter_logs_once_per_interval_and_counts_suppressed() {
        let mut limiter = LogRateLimiter::default();
        let now = Instant::now();
        let interval = Duration::from_secs(10);
        assert_eq!(limiter.check(now, interval), Some(0));
        assert_eq!(limiter.check(now, interval), None);
        assert_eq!(limiter.check(now + interval / 2, interval), None);
        assert_eq!(limiter.check(now + interval, interval), Some(2));
        assert!(limiter.mark_recovered());
        assert!(!limiter.mark_recovered());
        assert_eq!(limiter.check(now + interval, interval), None, "a flapping failure is suppressed");
        assert!(!limiter.mark_recovered(), "a suppressed failure logs no recovery");
        assert_eq!(limiter.check(now + interval * 2, interval), Some(1));
    }
}
