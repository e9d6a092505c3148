//! Reports the events of an endpoint through rate-limited logs, [`Status`] and counters.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};
use tokio::time::Instant;

use super::Endpoint;
use crate::partition_key::PartitionKey;
use crate::payload::Payload;
use crate::queue::{Disk, Queue};
use crate::rejected_share::RejectedShare;
use crate::response::Outcome;
use crate::spool::{Damage, LostRows};
use crate::status::{Failure, INCIDENT_WINDOW, LogRateLimiter, LossScope, RejectionTracker, Status};

/// The interval at which persistent failures are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Rejected requests are logged this often.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// A tenant counts as served for this long after the receiver has accepted its data.
pub(crate) const SERVED_WINDOW: Duration = Duration::from_secs(300);
/// A tenant counts as throttled for this long after a 429. Under a rate limit, some requests still succeed.
const THROTTLED_WINDOW: Duration = Duration::from_secs(60);

/// Logs an event of an endpoint with its name and URL. The span is that of its component, because the caller
/// may run in the task of another one.
macro_rules! log {
    ($level:ident, $endpoint:expr, $($event:tt)+) => {{
        let Endpoint { span, name, url, .. } = &*$endpoint;
        tracing::$level!(parent: span, remote_name = &**name, url = &**url, $($event)+)
    }};
}
pub(crate) use log;

/// The health state of an endpoint.
#[derive(Default)]
pub(super) struct HealthState {
    /// The status, without the fields that are computed on demand.
    status: Status,
    delivered_at: Option<Instant>,
    rejected_at: Option<Instant>,
    /// Not in the status, because it can include credentials.
    delivered_partition: String,
    /// The key of that partition.
    delivered_key: Option<PartitionKey>,
    /// When the receiver last throttled each tenant, for those of the last [`THROTTLED_WINDOW`].
    throttled_tenants: BTreeMap<PartitionKey, Instant>,
    /// When the receiver last stored data of each tenant. Entries expire after
    /// [`SERVED_WINDOW`], so there is at most one for each request of that time.
    pub served_tenants: BTreeMap<PartitionKey, Instant>,
    /// When requests started to fail.
    failing_since: Option<Instant>,
    /// Since when the receiver has responded with nothing but denials.
    denied_since: Option<Instant>,
    /// The tenant of a partition, with its last failure. It outlasts single successes under a rate limit.
    pub tenant_failure: Option<(String, Failure)>,
    /// See [`Status::shared_lag`].
    pub shared_lag: Duration,
    pub overdue_sources: Vec<u64>,
    rejections: RejectionTracker,
    rejected_share: RejectedShare,
    dropping: Option<OngoingLoss>,
    /// The last damage to the disk queue, and the rows lost to it and to other recent damage.
    damage: Option<(Instant, LostRows, Failure)>,
    retry_log: LogRateLimiter,
    reject_log: LogRateLimiter,
    /// The rows that were rejected since a message last counted them.
    unlogged_lost: usize,
    /// Those of them that the receiver may have stored.
    unlogged_unconfirmed: usize,
    /// By event.
    warning_logs: BTreeMap<&'static str, LogRateLimiter>,
    disk_log: LogRateLimiter,
    drop_log: LogRateLimiter,
}

/// An ongoing loss of data for lack of capacity.
struct OngoingLoss {
    failure: Failure,
    rows: u64,
    /// When it leaves the status. A disk drops one file at a time, so its losses last until it has capacity.
    expires_at: Option<Instant>,
}

impl HealthState {
    fn is_throttled(&self, tenant: PartitionKey) -> bool {
        self.throttled_tenants.get(&tenant).is_some_and(|at| at.elapsed() < THROTTLED_WINDOW)
    }

    /// Returns the current status.
    pub fn status(&self, now: Instant) -> Status {
        let overflow = self.dropping.as_ref().filter(|loss| loss.expires_at.is_none_or(|at| now < at));
        let damage = self.damage.as_ref().filter(|(at, ..)| now < *at + INCIDENT_WINDOW);
        let dropping = overflow.map(|loss| &loss.failure).or(damage.map(|(.., failure)| failure));

        let rejected = self.rejections.current(now);
        let rejects_everything = rejected.is_some() && self.rejections.is_total;

        Status {
            rejected,
            rejects_everything,
            heavy_rejection: self.rejected_share.current(now),
            last_rejection: self.rejections.last.clone(),
            dropping: dropping.cloned(),
            shared_lag: self.shared_lag,
            overdue_sources: self.overdue_sources.clone(),
            ..self.status.clone()
        }
    }
}

impl<P: Payload> Endpoint<P> {
    /// Notes that the receiver stored data of a request with this many `rows`.
    pub(crate) fn record_accepted(&self, payload: &P, rows: usize, outcome: Outcome) {
        let rejected = if let Outcome::Partial(rejected) = outcome { rejected.at_least(rows) } else { 0 };

        let mut health = self.health.lock();
        health.rejected_share.record_stored(rows - rejected, Instant::now());

        let tenant = PartitionKey::for_payload(payload);
        if !health.is_throttled(tenant) || health.delivered_key.is_none_or(|key| health.is_throttled(key)) {
            payload.partition().clone_into(&mut health.delivered_partition);
            health.delivered_key = Some(tenant);
        }

        health.status.delivered_at = Some(wall_clock::now());
        health.delivered_at = Some(Instant::now());
        health.served_tenants.insert(tenant, Instant::now());

        // A partial write is reported as a loss, because it may have stored nothing.
        if outcome == Outcome::Accepted {
            health.rejections.accepted(Instant::now());
        }
    }

    /// Notes that the receiver has throttled the tenant of `payload`.
    pub(crate) fn record_throttled(&self, payload: &P) {
        let tenants = &mut self.health.lock().throttled_tenants;
        tenants.retain(|_, at| at.elapsed() < THROTTLED_WINDOW);
        tenants.insert(PartitionKey::for_payload(payload), Instant::now());
    }

    /// Notes that the receiver has rejected a whole request.
    pub(crate) fn record_rejected(&self) {
        self.health.lock().rejected_at = Some(Instant::now());
    }

    /// Returns when the receiver last rejected a whole request of this queue.
    pub(crate) fn rejected_at(&self) -> Option<Instant> {
        self.health.lock().rejected_at
    }

    /// Forgets the tenants that were last served more than `window` ago.
    pub(crate) fn expire_served(&self, window: Duration) {
        self.health.lock().served_tenants.retain(|_, at| at.elapsed() < window);
    }

    /// Notes whether the latest response was a denial.
    pub(crate) fn set_denied(&self, is_denied: bool) {
        let mut health = self.health.lock();
        health.denied_since = is_denied.then(|| health.denied_since.unwrap_or_else(Instant::now));
    }

    /// Returns for how long all responses have been denials.
    pub(crate) fn denied_for(&self) -> Option<Duration> {
        self.health.lock().denied_since.map(|since| since.elapsed())
    }

    /// Returns for how long all requests have failed.
    pub(crate) fn failing_for(&self) -> Duration {
        self.health.lock().failing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns the [`Payload::partition`] of the data that the receiver stored last. A tenant that is not
    /// throttled takes precedence.
    pub fn accepted_partition(&self) -> String {
        self.health.lock().delivered_partition.clone()
    }

    /// Returns whether the receiver has lately throttled the tenant of [`Endpoint::accepted_partition`].
    pub fn is_accepted_partition_throttled(&self) -> bool {
        let health = self.health.lock();
        health.delivered_key.is_some_and(|key| health.is_throttled(key))
    }

    /// Returns when the receiver last stored data.
    pub(crate) fn accepted_at(&self) -> Option<Instant> {
        self.health.lock().delivered_at
    }

    /// Notes that a request succeeded, and logs the recovery if requests were failing.
    pub(crate) fn report_recovery(&self) {
        if self.clear_retrying() && self.health.lock().retry_log.mark_recovered() {
            log!(info, self, "sending has recovered");
        }
    }

    /// Notes that the failing request has left this queue. Returns whether there was one.
    pub(crate) fn clear_retrying(&self) -> bool {
        let mut health = self.health.lock();
        health.failing_since = None;
        health.status.failed_attempts = 0;
        health.status.retrying.take().is_some()
    }

    /// Records in the status that the queue's requests fail.
    pub(crate) fn record_failure(&self, error: &ClassifiedError) {
        let mut health = self.health.lock();
        health.failing_since.get_or_insert_with(Instant::now);
        health.status.failed_attempts += 1;
        health.status.failed_at = Some(Instant::now());
        health.status.retrying = Some(Failure::new(health.status.retrying.as_ref(), error.clone()));
    }

    /// Records in a partition why a request with `payload` has failed.
    pub(crate) fn record_tenant_failure(&self, payload: &P, error: ClassifiedError) {
        let tenant = payload.tenant().unwrap_or_default().to_owned();
        self.health.lock().tenant_failure = Some((tenant, Failure::new(None, error)));
    }

    /// Records in the status that a response is overdue.
    pub(crate) fn record_slow_response(&self) {
        self.with_queue(Queue::mark_slow);
        self.health.lock().status.slow_at = Some(Instant::now());
    }

    /// Reports a request that failed and will be retried.
    pub(crate) fn report_retry(&self, attempt: u32, error: &ClassifiedError) {
        self.record_failure(error);
        if let Some(suppressed) = self.health.lock().retry_log.check(Instant::now(), LOG_INTERVAL) {
            log!(warn, self, error = error.message, attempt, suppressed, "sending failed; will retry");
        }
    }

    /// Reports a request of which `lost` rows count as failed.
    pub(crate) fn report_loss(&self, event: &str, lost: usize, scope: LossScope, error: &ClassifiedError) {
        let (unconfirmed, suspected) = match scope {
            LossScope::Rows { unconfirmed } => (unconfirmed, 0),
            LossScope::NewSeries { unconfirmed } => (unconfirmed, unconfirmed),
            LossScope::Request | LossScope::Endpoint => (0, 0),
        };
        self.counters.unconfirmed.inc_by(unconfirmed as u64);

        let mut health = self.health.lock();
        health.rejections.record_rejection(Failure::new(None, error.clone()), scope, Instant::now());
        if scope != LossScope::Endpoint {
            health.rejected_share.record_rejected(lost - unconfirmed, suspected, error, Instant::now());
        }

        health.unlogged_lost += lost;
        health.unlogged_unconfirmed += unconfirmed;

        if health.reject_log.check(Instant::now(), REJECTION_LOG_INTERVAL).is_some() {
            self.log_losses(&mut health, event, Some(&error.message));
        }
    }

    /// Logs the losses that the rate limit of the log has suppressed.
    pub(crate) fn log_suppressed_losses(&self) {
        let mut health = self.health.lock();
        if health.unlogged_lost + health.unlogged_unconfirmed > 0 {
            self.log_losses(&mut health, "more data has failed since the previous message", None);
        }
    }

    /// Logs an event with all losses since the previous one.
    fn log_losses(&self, health: &mut HealthState, event: &str, error: Option<&str>) {
        let lost = std::mem::take(&mut health.unlogged_lost);
        let unconfirmed = Some(std::mem::take(&mut health.unlogged_unconfirmed)).filter(|rows| *rows > 0);
        log!(error, self, error, lost, unconfirmed, unit = P::ROW_NAME, "{event}");
    }

    /// Logs a warning, at most once per [`LOG_INTERVAL`] for each `event`.
    pub(crate) fn warn(&self, event: &'static str, cause: &str) {
        let mut health = self.health.lock();
        let limiter = health.warning_logs.entry(event).or_default();

        if let Some(suppressed) = limiter.check(Instant::now(), LOG_INTERVAL) {
            log!(warn, self, cause, suppressed, "{event}");
        }
    }

    /// Reports that the send rate limit causes a backlog, or with `None` that it does not.
    pub(super) fn report_rate_limit(&self, cause: Option<String>) {
        if let Some(cause) = &cause {
            self.warn("the send rate limit causes a backlog", cause);
        }

        let status = &mut self.health.lock().status;
        status.rate_limited = cause.map(|cause| Failure::new(status.rate_limited.as_ref(), cause));
    }

    /// Notes that a task of the queue has panicked. The panic hook logs the cause.
    pub(crate) fn record_panic(&self) {
        self.health.lock().status.crashed = Some(Failure::new(None, "a delivery task panicked"));
    }

    /// Returns whether the queue has a disk that it can write to.
    pub(crate) fn disk_is_usable(&self) -> bool {
        self.with_queue(|queue| queue.has_disk())
            && matches!(self.health.lock().status, Status { disk: None, crashed: None, .. })
    }

    /// Reports a disk error.
    pub(crate) fn report_disk_error(&self, error: &io::Error) {
        self.update_queue(|queue| queue.set_disk(Disk::Failing));
        self.counters.disk_errors.inc();

        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        let state = if is_full { "the disk is full" } else { "the disk queue is unusable" };
        let error = ErrorKind::of_io(error).error(format!("{state} ({error})"));

        let mut health = self.health.lock();
        health.status.disk = Some(Failure::new(health.status.disk.as_ref(), error.clone()));
        if health.dropping.is_some() {
            return; // the drop message includes the cause
        }

        if let Some(suppressed) = health.disk_log.check(Instant::now(), LOG_INTERVAL) {
            log!(
                error,
                self,
                suppressed,
                error = error.message,
                unit = P::ROW_NAME,
                "disk queue operation failed; buffering in memory up to the memory limit"
            );
        }
    }

    /// Logs damage to the disk queue, and shows a loss in the status.
    pub(crate) fn report_damage(&self, damage: &Damage) {
        damage.log(&self.span, Some(&*self.name), P::ROW_NAME);
        if damage.is_loss() {
            let now = Instant::now();
            let mut health = self.health.lock();

            let recent = health.damage.take().filter(|(at, ..)| now < *at + INCIDENT_WINDOW);
            let lost = recent.map_or(damage.lost, |(_, lost, _)| lost.plus(damage.lost));
            let message =
                format!("{} ({}); lost {}: {lost}", damage.summary(), damage.file.display(), P::ROW_NAME);
            health.damage = Some((now, lost, Failure::new(None, message)));
        }
    }

    /// Records that all due writes have succeeded, and logs the recovery.
    pub(crate) fn report_disk_recovery(&self) {
        self.with_queue(|queue| queue.set_disk(Disk::Working));
        let mut health = self.health.lock();
        if health.status.disk.take().is_some() && health.disk_log.mark_recovered() {
            log!(info, self, "disk queue recovered");
        }
    }

    /// Reports that `rows` were dropped for lack of capacity: on disk if `limit` is set, otherwise in memory.
    pub(crate) fn report_overflow(&self, rows: u64, limit: Option<u64>) {
        let max_bytes = self.quota().map_or(0, |quota| quota.max_bytes());
        let mut health = self.health.lock();
        let cause = match (limit, &health.status.disk) {
            (Some(limit), _) if limit < max_bytes => {
                format!("the disk queue is full (its share of the volume is {limit} bytes)")
            }
            (Some(limit), _) => format!("the disk queue is full (max_bytes is {limit})"),
            (None, Some(failure)) => failure.message.to_string(),
            (None, None) => "the queue is full".to_owned(),
        };

        let previous = health.dropping.take();
        let rows = rows + previous.as_ref().map_or(0, |previous| previous.rows);
        let message = format!("{} are being dropped, {cause}: {rows} so far", P::ROW_NAME);
        if health.drop_log.check(Instant::now(), LOG_INTERVAL).is_some() {
            log!(error, self, "{message}");
        }

        let disk_error = health.status.disk.as_ref().filter(|_| limit.is_none());
        let kind = disk_error.map_or(ErrorKind::Other, |failure| failure.kind);
        let failure = Failure::new(previous.as_ref().map(|previous| &previous.failure), kind.error(message));
        let expires_at = limit.is_none().then(|| Instant::now() + INCIDENT_WINDOW);
        health.dropping = Some(OngoingLoss { failure, rows, expires_at });
    }

    /// Records that memory and disk have capacity again, and logs the total loss.
    pub(crate) fn report_capacity_restored(&self) {
        let mut health = self.health.lock();
        if let Some(OngoingLoss { rows, .. }) = health.dropping.take() {
            log!(
                warn,
                self,
                dropped = rows,
                unit = P::ROW_NAME,
                "queue has capacity again; no longer dropping data"
            );
        }
    }
}
