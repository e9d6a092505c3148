//! Runs one scrape in its own task, from the request to the last batch.

use std::sync::Arc;
use std::time::Duration;

use model::flow::{Downstream as _, Room};
use model::{Batch, stale::is_stale};
use tokio::time::Instant;

use crate::engine::Shared;
use crate::engine::deferred::Failure;
use crate::engine::entry::Active;
use crate::fetch::{self, Outcome, ScrapeError};
use crate::metrics::Metrics;
use crate::series::{Counts, Report, SeriesError};
use crate::target::Health;
use model::duration;

/// The inputs of a scrape.
pub(super) struct Work {
    pub(super) shared: Arc<Shared>,
    pub(super) active: Box<Active>,
    /// The time of its samples, in milliseconds since the epoch.
    pub(super) timestamp: i64,
    /// If set, the scrape fails with this error without sending a request.
    pub(super) forced: Option<ScrapeError>,
}

impl Work {
    /// Runs the scrape and returns the target's state. If the engine stops meanwhile, the scrape produces no
    /// output.
    pub(super) async fn run(mut self) -> Box<Active> {
        let began = Instant::now();
        let shared = self.shared.clone();
        let outcome = tokio::select! {
            biased;
            () = shared.cancel.cancelled() => {
                self.active.is_interrupted = true;
                return self.active;
            }
            outcome = self.scrape() => outcome,
        };
        self.note_interval(began);
        self.active.last_timestamp = self.timestamp;
        self.hand_on(outcome, began);
        self.active
    }

    async fn scrape(&mut self) -> Outcome {
        if let Some(error) = self.forced.take() {
            return Outcome::failed(error, Counts::default());
        }
        let Active { target, job, series, request, .. } = &mut *self.active;
        fetch::scrape(
            &*job.transport,
            request,
            job.terms(target),
            (series, self.timestamp),
            &self.shared.pool,
        )
        .await
    }

    fn note_interval(&mut self, began: Instant) {
        let Active { target, last_start, interval_length, .. } = &mut *self.active;
        if let Some(last) = last_start.replace(began) {
            let metrics = &self.shared.parts.metrics;
            let (interval, histogram) = interval_length.get_or_insert_with(|| {
                let interval = duration::format(target.interval);
                let histogram = metrics.interval_length_histogram.with_label_values(&[&interval]);
                (interval.into(), histogram)
            });
            let elapsed = (began - last).as_secs_f64();
            metrics.interval_length.observe(interval, elapsed);
            histogram.observe(elapsed);
        }
    }

    fn hand_on(&mut self, outcome: Outcome, began: Instant) {
        let took = began.elapsed();
        let Outcome { result, counts, body_size } = outcome;
        let shared = self.shared.clone();
        let metrics = &shared.parts.metrics;
        metrics.count(&counts);
        let (mut batches, bad, error) = match result {
            Ok(scraped) => {
                metrics.count_dropped(&scraped.dropped);
                (scraped.batches, scraped.bad, None)
            }
            Err(error) => (self.active.series.end(self.timestamp), None, Some(error)),
        };
        if let Some(error) = &error {
            count_error(metrics, error);
            if let Some(failures) = &self.active.job.failures {
                failures.write(&self.active.target.url, error);
            }
            tracing::debug!(instance = self.active.target.labels.get("instance"), %error, "scrape failed");
        }
        batches.push(self.report(&counts, body_size, error.as_ref(), took));
        if self.active.job.config.extra_metrics {
            metrics.duration.observe(took.as_secs_f64());
        }
        tell_living(&mut batches);
        let key = self.active.target.key;
        if error.as_ref().is_some_and(may_be_network_failure) {
            let failure = Failure { start: began, end: began + took, batches: std::mem::take(&mut batches) };
            shared.deferred.push(&shared, key, failure);
            self.active.has_deferred = true;
        } else if std::mem::take(&mut self.active.has_deferred) {
            shared.deferred.settle(&shared, key);
        }
        let refused = consume(&shared, batches);
        let warning = bad.map_or(Box::default(), |bad| bad.to_string().into());
        self.note_status(&counts, body_size, error, took, (warning, refused));
    }

    fn report(
        &mut self,
        counts: &Counts,
        body_size: i64,
        error: Option<&ScrapeError>,
        took: Duration,
    ) -> Batch {
        let refused = matches!(error, Some(ScrapeError::Series(error)) if error.is_of_sample());
        let Active { report, target, job, .. } = &mut *self.active;
        let told = Report {
            up: error.is_none(),
            duration: took.as_secs_f64(),
            scraped: counts.scraped,
            post_relabeling: counts.scraped
                - counts.left_out
                - counts.invalid
                - usize::from(refused && counts.scraped > counts.invalid),
            added: counts.added,
            timeout: target.timeout.as_secs_f64(),
            sample_limit: job.config.rules.sample_limit,
            body_size,
        };
        report.batch(self.timestamp, &told)
    }

    fn note_status(
        &self,
        counts: &Counts,
        body_size: i64,
        error: Option<ScrapeError>,
        took: Duration,
        (warning, refused): (Box<str>, Option<Room>),
    ) {
        let mut status = self.active.target.status.lock();
        let health = if error.is_none() { Health::Up } else { Health::Down };
        if std::mem::replace(&mut status.health, health) != health {
            status.since = self.timestamp;
        }
        status.last_error = error.map_or(Box::default(), |error| error.to_string().into());
        (status.warning, status.refused) = (warning, refused);
        status.last_scrape = self.timestamp;
        status.last_duration = took;
        status.samples = counts.scraped;
        status.body_size = body_size;
    }
}

/// Returns whether a network partition can cause the error.
fn may_be_network_failure(error: &ScrapeError) -> bool {
    matches!(error, ScrapeError::Timeout { .. } | ScrapeError::Transport(_) | ScrapeError::Broken(_))
}

/// Attaches the layouts of the scrape's live series to its batches of staleness markers.
fn tell_living(batches: &mut [Batch]) {
    // No sample of a scrape has the bits of a marker, and markers have batches of their own.
    let is_markers = |batch: &Batch| batch.values.first().copied().is_some_and(is_stale);
    if batches.iter().any(is_markers) {
        let living: Arc<[_]> =
            batches.iter().filter(|batch| !is_markers(batch)).map(|batch| batch.layout.clone()).collect();
        batches
            .iter_mut()
            .filter(|batch| is_markers(batch))
            .for_each(|batch| batch.living = Some(living.clone()));
    }
}

/// Forwards batches in order. Returns the downstream state if it has no capacity, in which case queues may
/// drop the batches.
pub(super) fn consume(shared: &Shared, batches: Vec<Batch>) -> Option<Room> {
    let room = Some(shared.parts.sink.room(())).filter(|room| *room != Room::Free);
    if room.is_some() {
        let samples: usize = batches.iter().map(Batch::len).sum();
        shared.parts.metrics.refused.inc_by(batches.len() as u64);
        shared.parts.metrics.refused_samples.inc_by(samples as u64);
    }
    batches.into_iter().for_each(|batch| shared.parts.sink.consume(batch));
    room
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
