//! Runs one scrape in its own task, from the request to the last batch.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use model::Batch;
use model::flow::{Capacity, Downstream as _};
use model::source_state::StateRole;
use tokio::time::Instant;

use crate::engine::Shared;
use crate::engine::deferred::DeferredFailure;
use crate::engine::entry::{ScrapeState, attach_slot, describe_scrape};
use crate::engine::markers::{omit_continued, with_equal_labels};
use crate::engine::metrics::Metrics;
use crate::fetch::{self, FailureKind, FetchOutcome, RequestParts, ScrapeError};
use crate::series::{ReportValues, SampleCounts, ScrapeTime, SeriesError};
use crate::target::continuation::{EndedTarget, is_marker_batch, without};
use crate::target::failure_reason::{FailureReason, FailureSeries};
use crate::target::{Health, Target};
use model::duration;

/// A timeout that is noticed this late shows that the node did not run.
const STALL_THRESHOLD: Duration = Duration::from_millis(250);
/// The number of such scrapes in a row that are discarded. A node that is always late must still report
/// targets that are down.
const MAX_STALLED_SCRAPES: u8 = 2;
/// How long the successful scrapes of a target rely on it having no siblings. The lookup visits every job,
/// and a target with churn has markers in each scrape.
const SIBLING_LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// The inputs of a scrape.
pub(super) struct ScrapeTask {
    pub(super) shared: Arc<Shared>,
    pub(super) scrape_state: Box<ScrapeState>,
    /// The time of its samples, in milliseconds since the epoch.
    pub(super) timestamp: i64,
    /// The nominal start of its slot, in milliseconds since the epoch.
    pub(super) slot_start: i64,
    /// If set, the scrape fails with this error without sending a request.
    pub(super) forced_error: Option<ScrapeError>,
}

impl ScrapeTask {
    /// Runs the scrape and returns the target's state. If the engine stops meanwhile, the scrape produces no
    /// output.
    pub(super) async fn run(mut self) -> Box<ScrapeState> {
        self.restore_admissions().await;

        let start = Instant::now();
        let shared = self.shared.clone();
        let outcome = tokio::select! {
            biased;
            () = shared.cancel.cancelled() => {
                self.scrape_state.is_interrupted = true;
                return self.scrape_state;
            }
            outcome = self.scrape() => outcome,
        };

        // Reporting this timeout would write `up=0` and staleness markers for a target that may be healthy.
        if self.has_timed_out_in_stall(&outcome) {
            self.scrape_state.stalled_scrapes += 1;
            shared.deps.metrics.failures_discarded.inc();
            return self.scrape_state;
        }
        self.scrape_state.stalled_scrapes = 0;

        let previous_scrape = self.scrape_state.last_timestamp.get();
        self.record_interval(start);
        self.scrape_state.last_timestamp = ScrapeTime::from_millis(self.timestamp);
        self.publish(outcome, start, previous_scrape).await;
        self.scrape_state
    }

    /// Continues from the series that another node, process or job has admitted. Without them, the limits of
    /// this scrape and of later components would reject known series.
    async fn restore_admissions(&mut self) {
        if self.scrape_state.last_start.is_none()
            && let Some(pending) =
                self.shared.deps.slots.pending_admissions(self.scrape_state.target.source())
        {
            self.shared.cancel.run_until_cancelled(pending).await;
        }

        if self.scrape_state.series.rules().limits_series()
            && let Some(state) = self.shared.admissions.take(self.scrape_state.target.id)
        {
            self.scrape_state.restore_admissions(state);
        }

        let inherited = self.scrape_state.target.status.lock().inherited_admissions.take();
        if let Some(state) = inherited {
            self.scrape_state.restore_admissions(Arc::unwrap_or_clone(state));
        }
    }

    async fn scrape(&mut self) -> FetchOutcome {
        if let Some(error) = self.forced_error.take() {
            return FetchOutcome::failed(error);
        }
        let ScrapeState { target, job, series, socket_transport, .. } = &mut *self.scrape_state;
        let Some(uri) = Uri::try_from(target.request_url()).ok().filter(|_| target.has_valid_url) else {
            return FetchOutcome::failed(ScrapeError::Url(target.url.clone()));
        };
        let request = RequestParts::new(uri, job.headers.clone(), target.timeout);
        if !series.claim.renew() {
            return FetchOutcome::failed(SeriesError::Yielded.into());
        }

        if socket_transport.is_none()
            && let Some(path) = target.unix_socket()
        {
            match job.transport.for_unix_socket(Path::new(&path)) {
                Ok(transport) => *socket_transport = Some(transport),
                Err(error) => return FetchOutcome::failed(error.into()),
            }
        }
        let transport = socket_transport.as_ref().unwrap_or(&job.transport);

        series.copy_cost = self.shared.deps.sink.copy_cost();
        series.keeps_all_samples = is_aggregated(&self.shared);

        fetch::scrape(
            &**transport,
            &request,
            job.fetch_options(target),
            (series, self.timestamp),
            self.shared.pool,
        )
        .await
    }

    /// Returns whether a target that was up may have responded in time, but this node was not running.
    fn has_timed_out_in_stall(&self, outcome: &FetchOutcome) -> bool {
        let Err(ScrapeError::Timeout { deadline, .. }) = &outcome.result else { return false };

        deadline.elapsed() > STALL_THRESHOLD
            && self.scrape_state.stalled_scrapes < MAX_STALLED_SCRAPES
            && self.scrape_state.target.status.lock().health != Health::Down
    }

    fn record_interval(&mut self, start: Instant) {
        let ScrapeState { target, last_start, .. } = &mut *self.scrape_state;
        if let Some(last) = last_start.replace(start) {
            let metrics = &self.shared.deps.metrics;
            let interval = duration::format(target.interval);
            let elapsed = (start - last).as_secs_f64();
            metrics.interval_length.observe(&interval, elapsed);
            metrics.interval_length_histogram.with_label_values(&[&interval]).observe(elapsed);
        }
    }

    async fn publish(&mut self, outcome: FetchOutcome, start: Instant, previous_scrape: Option<i64>) {
        let elapsed = start.elapsed();
        let FetchOutcome { result, counts, body_size } = outcome;
        let shared = self.shared.clone();
        let metrics = &shared.deps.metrics;
        metrics.record_counts(&counts);

        let mut churn = Vec::new();
        let mut zero_batches = 0;
        let (mut batches, dropped_samples, error) = match result {
            Ok(scraped) => {
                metrics.record_dropped(&scraped.dropped);
                self.scrape_state.failure = None;
                churn = scraped.churn;
                zero_batches = scraped.zero_batches;
                (scraped.batches, scraped.dropped_samples, None)
            }
            Err(error) => (self.failure_batches(&error), None, Some(error)),
        };

        if let Some(error) = &error {
            self.record_failure(error);
        }

        batches.push(self.report(&counts, body_size, error.as_ref(), elapsed));
        metrics.duration.observe(elapsed.as_secs_f64());

        // This comes first, so that one of two siblings that fail at once ends their shared series.
        self.update_inventory(error.is_none(), churn);
        let siblings = self.find_siblings(&batches, error.as_ref());
        if !siblings.is_empty() {
            batches =
                Box::pin(omit_continued(&shared, &self.scrape_state.target.labels, &siblings, batches)).await;
        }

        attach_live_layouts(&mut batches);
        attach_slot(&mut batches, self.slot_start, &self.scrape_state.target, &self.scrape_state.job);
        describe_scrape(&mut batches, zero_batches, previous_scrape);
        self.omit_shared_report(&mut batches);
        if self.scrape_state.job.rules.honor_metadata {
            self.scrape_state.target.attach_to(&mut batches);
        }

        let key = self.scrape_state.target.claim_key();

        // If this node is partitioned, another node may be writing valid samples for the target.
        if error.as_ref().is_some_and(may_be_network_failure) && !self.scrape_state.target.is_local() {
            let failure =
                DeferredFailure { start, end: start + elapsed, batches: std::mem::take(&mut batches) };
            shared.deferred.push(&shared, key, failure);
            self.scrape_state.has_deferred = true;
        } else if std::mem::take(&mut self.scrape_state.has_deferred) {
            // Deferred failures are older than this scrape, and receivers reject them once it is written.
            shared.deferred.flush(&shared, key);
        }

        let backpressure = forward_batches(&shared, batches);
        self.update_status(&counts, body_size, error, elapsed, (dropped_samples, backpressure));
    }

    /// Removes the report, which is the last batch, if another target writes the same series.
    fn omit_shared_report(&mut self, batches: &mut Vec<Batch>) {
        let ScrapeState { target, report, report_role, .. } = &mut *self.scrape_state;

        if !report_role.reports(&self.shared, target) {
            batches.pop();
            // The staleness markers are left to that target too.
            report.end(self.timestamp);
        }
    }

    /// Counts and logs a failed scrape.
    fn record_failure(&self, error: &ScrapeError) {
        let target = &self.scrape_state.target;
        count_error(&self.shared.deps.metrics, error);

        if let Some(failures) = &self.scrape_state.job.failure_log {
            failures.write(&target.url, error);
        }
        tracing::debug!(instance = target.labels.get("instance"), %error, "scrape failed");
    }

    /// Returns the staleness markers of a failed scrape, and its reason if the job reports it.
    fn failure_batches(&mut self, error: &ScrapeError) -> Vec<Batch> {
        let ScrapeState { target, job, series, failure, .. } = &mut *self.scrape_state;
        let markers = series.end(self.timestamp);
        if !job.config.report_failure_reason {
            return markers;
        }

        let reason = FailureReason::of(error);
        failure.take_if(|failure| failure.reason != reason);
        let layout = &failure.get_or_insert_with(|| FailureSeries::new(reason, &target.labels)).layout;

        // As an inherited series, it moves with the target and gets a marker from whatever ends it. That
        // includes the next failed scrape, so the marker is removed if the reason is still the same.
        series.inherit(layout.clone(), ScrapeTime::from_millis(self.timestamp));
        let mut batches = without(markers, |ended| layout.iter().any(|live| live.iter().eq(ended.iter())));

        batches.push(Batch::new(target.source(), layout.clone(), self.timestamp, [1.0]));
        batches
    }

    /// Returns the other targets with the same labels, if the scrape has markers for series that they may
    /// continue.
    fn find_siblings(&mut self, batches: &[Batch], error: Option<&ScrapeError>) -> Vec<Arc<Target>> {
        let ScrapeState { target, without_siblings_at, .. } = &mut *self.scrape_state;
        let has_none =
            error.is_none() && without_siblings_at.is_some_and(|at| at.elapsed() < SIBLING_LOOKUP_INTERVAL);
        if has_none || !batches.iter().any(is_marker_batch) {
            return Vec::new();
        }

        let mut siblings = with_equal_labels(&self.shared, &EndedTarget::new(target));
        siblings.retain(|sibling| sibling.key != target.key);

        *without_siblings_at = siblings.is_empty().then(Instant::now);
        siblings
    }

    fn report(
        &mut self,
        counts: &SampleCounts,
        body_size: i64,
        error: Option<&ScrapeError>,
        elapsed: Duration,
    ) -> Batch {
        let sample_rejected =
            matches!(error, Some(ScrapeError::Series(error)) if error.is_caused_by_sample());

        let ScrapeState { report, target, job, series, .. } = &mut *self.scrape_state;
        let values = ReportValues {
            up: error.is_none(),
            duration: elapsed.as_secs_f64(),
            scraped: counts.scraped,
            post_relabeling: counts.scraped
                - counts.relabel_dropped
                - counts.invalid
                - usize::from(sample_rejected && counts.scraped > counts.invalid),
            added: counts.added,
            timeout: target.timeout.as_secs_f64(),
            sample_limit: job.config.rules.sample_limit,
            body_size,
            series_limit: target.series_limit,
            series: if error.is_none() { series.layout().len() } else { 0 },
            limited: counts.limited,
        };
        report.batch(self.timestamp, &values)
    }

    fn update_inventory(&mut self, is_up: bool, mut churn: Vec<(Box<str>, u64)>) {
        let is_new = is_up && std::mem::take(&mut self.scrape_state.is_new);
        let ScrapeState { target, series, report, .. } = &*self.scrape_state;
        if is_new {
            // A target has more metrics than churn can name, and naming only the first ones would mislead.
            churn = vec![(Box::default(), (series.layout().len() + report.layout().len()) as u64)];
        }

        let mut status = target.status.lock();
        // The target may have moved during the scrape, and its status must not keep the layouts alive.
        if status.owned {
            let inventory = Arc::make_mut(status.inventory.get_or_insert_default());
            inventory.set_series(is_up.then(|| series.layout().clone()), Some(report.layout().clone()));
            inventory.types = series.types.clone();
            inventory.record_churn(self.timestamp, churn);
        }
    }

    fn update_status(
        &self,
        counts: &SampleCounts,
        body_size: i64,
        error: Option<ScrapeError>,
        elapsed: Duration,
        (dropped, backpressure): (Option<crate::series::DroppedSamples>, Option<Capacity>),
    ) {
        let mut status = self.scrape_state.target.status.lock();
        let health = if error.is_none() { Health::Up } else { Health::Down };
        if std::mem::replace(&mut status.health, health) != health {
            status.health_changed_at = self.timestamp;
        }

        status.scrapes = status.scrapes.saturating_add(1);
        status.failures = status.failures.saturating_add(error.is_some().into());
        status.failure_kind = error.as_ref().and_then(ScrapeError::kind);
        status.last_error = error.map_or(Box::default(), |error| error.to_string().into());
        status.warning = dropped.as_ref().map_or(Box::default(), |dropped| dropped.to_string().into());
        status.dropped = dropped.map(Arc::new);
        status.backpressure = backpressure;
        status.last_scrape = self.timestamp;
        status.last_duration = elapsed;

        // The load of a target that yields must still move it, or add a node.
        let has_yielded = status.failure_kind == Some(FailureKind::Yielded);
        status.samples = if has_yielded { status.samples.max(counts.scraped) } else { counts.scraped };
        status.memory_bytes = self.scrape_state.series.claim.demand();
        status.body_size = body_size;

        drop(status);
        self.shared.statuses.invalidate(self.scrape_state.target.claim_key());
    }
}

/// Returns whether the samples reach a `prometheus.aggregate`.
fn is_aggregated(shared: &Shared) -> bool {
    let mut is_found = false;

    shared.deps.sink.for_each_state((), |state| is_found |= state.role() == Some(StateRole::Aggregation));
    is_found
}

/// Returns whether a network partition can cause the error.
fn may_be_network_failure(error: &ScrapeError) -> bool {
    matches!(error, ScrapeError::Timeout { .. } | ScrapeError::Transport(_) | ScrapeError::BodyRead(_))
}

/// Attaches the layouts of the scrape's live series to its batches of staleness markers.
fn attach_live_layouts(batches: &mut [Batch]) {
    if batches.iter().any(is_marker_batch) {
        let live_layouts: Arc<[_]> = batches
            .iter()
            .filter(|batch| !is_marker_batch(batch))
            .map(|batch| batch.layout.clone())
            .collect();
        for batch in batches.iter_mut().filter(|batch| is_marker_batch(batch)) {
            batch.live_layouts = Some(live_layouts.clone());
        }
    }
}

/// Forwards batches in order. Returns the downstream state if it has no capacity, in which case queues may
/// drop the batches.
pub(super) fn forward_batches(shared: &Shared, batches: Vec<Batch>) -> Option<Capacity> {
    let capacity = Some(shared.deps.sink.capacity(())).filter(|capacity| *capacity != Capacity::Available);
    if capacity.is_some() {
        let samples: usize = batches.iter().map(Batch::len).sum();
        shared.deps.metrics.rejected_batches.inc_by(batches.len() as u64);
        shared.deps.metrics.rejected_samples.inc_by(samples as u64);
    }
    batches.into_iter().for_each(|batch| shared.deps.sink.consume(batch));
    capacity
}

fn count_error(metrics: &Metrics, error: &ScrapeError) {
    match error {
        ScrapeError::BodySize { .. } => metrics.exceeded_body_size_limit.inc(),
        ScrapeError::Series(SeriesError::SampleLimit { .. }) => metrics.exceeded_sample_limit.inc(),
        ScrapeError::Series(SeriesError::BucketLimit { .. }) => metrics.exceeded_bucket_limit.inc(),
        ScrapeError::Series(error) if error.is_label_limit() => metrics.exceeded_label_limits.inc(),
        _ => {}
    }
}
