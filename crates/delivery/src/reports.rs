//! What happens to an endpoint, said where people look: in the log, not too often; in [`Status`], for as long
//! as it is true; in counters.

use std::fmt::Display;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use tracing::{error, info, warn};

use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::status::{Failure, Occasionally, RECURS_WITHIN, Refusals, Status};

/// Failures that last are logged this often.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// Rejected requests are logged this often.
const LOG_REJECTED_EVERY: Duration = Duration::from_secs(10);

/// What is known of how an endpoint is doing.
#[derive(Default)]
pub(crate) struct Condition {
    /// Without what is computed when somebody asks.
    status: Status,
    delivered_at: Option<Instant>,
    /// Since when requests fail.
    failing_since: Option<Instant>,
    refusals: Refusals,
    dropping: Option<Dropping>,
    retry_log: Occasionally,
    reject_log: Occasionally,
    disk_log: Occasionally,
    drop_log: Occasionally,
}

/// Data is dropped as there is no room for it.
struct Dropping {
    since: SystemTime,
    last: Instant,
    rows: u64,
    /// What the rows are called.
    called: &'static str,
    cause: Box<str>,
    /// The oldest data on disk makes room for new, a file at a time: there may be a long time between
    /// two.
    by_file: bool,
}

impl Dropping {
    fn message(&self) -> String {
        format!("{} are being dropped, {}: {} so far", self.called, self.cause, self.rows)
    }
}

impl Condition {
    /// How the endpoint is doing now.
    pub fn status(&self, now: Instant) -> Status {
        let is_true = |dropping: &&Dropping| dropping.by_file || now < dropping.last + RECURS_WITHIN;
        let dropping = self.dropping.as_ref().filter(is_true);
        let dropping =
            dropping.map(|dropping| Failure { at: dropping.since, message: dropping.message().into() });
        Status { rejected: self.refusals.current(now), dropping, ..self.status.clone() }
    }

    /// Since when requests fail while the disk works, so that nothing is lost if nobody sends any more.
    pub fn fails_safely_since(&self) -> Option<Instant> {
        self.failing_since.filter(|_| self.status.disk.is_none())
    }
}

impl<P: Payload> Endpoint<P> {
    /// Notes that the receiver took a request.
    pub fn delivered(&self) {
        let mut condition = self.condition.lock();
        condition.status.delivered_at = Some(SystemTime::now());
        condition.delivered_at = Some(Instant::now());
        condition.refusals.taken(Instant::now());
        condition.failing_since = None;
        if condition.status.retrying.take().is_some() && condition.retry_log.is_over() {
            info!(parent: &self.span, remote_name = &*self.name, url = &*self.url, "sending works again");
        }
    }

    /// When the receiver last took a request.
    pub fn delivered_at(&self) -> Option<Instant> {
        self.condition.lock().delivered_at
    }

    /// Notes that a request failed and is sent again.
    pub(crate) fn retrying(&self, attempt: u32, message: &str) {
        self.progress.failed.store(true, Relaxed);
        let mut condition = self.condition.lock();
        condition.failing_since.get_or_insert_with(Instant::now);
        let at = condition.status.retrying.as_ref().map_or_else(SystemTime::now, |failure| failure.at);
        condition.status.retrying = Some(Failure { at, message: message.into() });
        if let Some(suppressed) = condition.retry_log.check(Instant::now(), LOG_EVERY) {
            warn!(
                parent: &self.span,
                remote_name = &*self.name,
                url = &*self.url,
                error = message,
                attempt,
                suppressed,
                "sending failed, will send again"
            );
        }
    }

    /// Notes that the receiver will never take what was in a request: `lost` says how much.
    pub fn rejected(&self, lost: impl Display, message: &str) {
        let mut condition = self.condition.lock();
        condition.refusals.refused(Failure::now(message), Instant::now());
        if let Some(suppressed) = condition.reject_log.check(Instant::now(), LOG_REJECTED_EVERY) {
            error!(
                parent: &self.span,
                remote_name = &*self.name,
                url = &*self.url,
                error = message,
                %lost,
                suppressed,
                "the receiver rejected a request, its {} are lost",
                P::ROWS
            );
        }
    }

    /// Notes that the disk can't be written.
    pub(crate) fn disk_failed(&self, error: &io::Error) {
        self.counters.disk_errors.inc();
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        let message = if is_full {
            format!("the disk is full ({error})")
        } else {
            format!("the disk queue can't be used ({error})")
        };
        let mut condition = self.condition.lock();
        let at = condition.status.disk.as_ref().map_or_else(SystemTime::now, |failure| failure.at);
        condition.status.disk = Some(Failure { at, message: message.as_str().into() });
        if condition.dropping.is_some() {
            return; // which is worse, and says why
        }
        if let Some(suppressed) = condition.disk_log.check(Instant::now(), LOG_EVERY) {
            error!(
                parent: &self.span,
                remote_name = &*self.name,
                url = &*self.url,
                suppressed,
                "{message}; {} wait in memory while there is room",
                P::ROWS
            );
        }
    }

    /// Notes that everything that is to be on disk is there.
    pub(crate) fn disk_works(&self) {
        let mut condition = self.condition.lock();
        if condition.status.disk.take().is_some() && condition.disk_log.is_over() {
            info!(parent: &self.span, remote_name = &*self.name, url = &*self.url, "the disk queue works again");
        }
    }

    /// Notes that there was no room for `rows`: on disk because of its `limit`, or else in memory.
    pub(crate) fn no_room(&self, rows: u64, limit: Option<u64>) {
        let max_bytes = self.account().map_or(0, |account| account.quota().max_bytes());
        let mut condition = self.condition.lock();
        let cause = match (limit, &condition.status.disk) {
            (Some(limit), _) if limit < max_bytes => {
                format!("the disk queue is full (its share of the volume is {limit} bytes)").into()
            }
            (Some(limit), _) => format!("the disk queue is full (max_bytes is {limit})").into(),
            (None, Some(failure)) => failure.message.clone(),
            (None, None) => "the queue is full".into(),
        };
        let before = condition.dropping.take();
        let since = before.as_ref().map_or_else(SystemTime::now, |before| before.since);
        let rows = rows + before.map_or(0, |before| before.rows);
        let dropping =
            Dropping { since, last: Instant::now(), rows, called: P::ROWS, cause, by_file: limit.is_some() };
        if condition.drop_log.check(Instant::now(), LOG_EVERY).is_some() {
            error!(parent: &self.span, remote_name = &*self.name, url = &*self.url, "{}", dropping.message());
        }
        condition.dropping = Some(dropping);
    }

    /// Notes that there is room in memory and on disk.
    pub(crate) fn has_room(&self) {
        let mut condition = self.condition.lock();
        if let Some(Dropping { rows, .. }) = condition.dropping.take() {
            warn!(
                parent: &self.span,
                remote_name = &*self.name,
                url = &*self.url,
                dropped = rows,
                "there is room for {} again; so many were dropped",
                P::ROWS
            );
        }
    }
}
