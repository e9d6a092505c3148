//! The verifier receives remote-write requests and verifies that every series has exactly one sample per
//! interval. Like Prometheus, it rejects out-of-order samples and conflicting values for a timestamp.
//!
//! Memory is bounded. The verifier tracks the history of `up` and `probe_seq` for each target,
//! and keeps only the latest sample of every other series.

mod history;
mod latest_samples;
mod pipeline;
mod report;
mod slots;
mod target;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::clock::millis;
use crate::loss_model::TAKEOVER_MS;
use crate::receiver::Metric;
use crate::receiver::wire::{self, Malformed, RequestCounts, Series};
use crate::receiver::{Accepted, Origin, SampleOrder, SeriesLabels, WriteHandler, WriteRejection};
use crate::targets::PROBE_SEQ;
use history::{Sample, SampleMatch};
use latest_samples::LatestSamples;
pub use latest_samples::Totals;
use pipeline::Cadence;
pub use pipeline::Pipeline;
pub use report::{Report, TargetScore, Window, WriterTotals};
pub use slots::SlotFault;
pub use slots::SlotGrid;
pub use target::LiveCounters;
use target::Target;

/// Options for a verifier.
#[derive(Clone, Debug)]
pub struct VerifierOptions {
    /// The scrape interval, at least 1 ms.
    pub interval: Duration,
    /// Whether to reject (400) requests with samples that Prometheus would reject. Otherwise such samples are
    /// counted and accepted.
    pub strict: bool,
    /// Verify only series of this job.
    pub job: Option<String>,
    /// The maximum number of verified series per writer, at about 50 bytes each. Samples of further series
    /// are only counted.
    pub max_series: usize,
    /// The maximum number of targets.
    pub max_targets: usize,
    /// The number of samples kept per tracked series. Older samples are evicted.
    pub max_samples: usize,
}

impl VerifierOptions {
    /// Returns the default options for an interval.
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            strict: true,
            job: None,
            max_series: 2_000_000,
            max_targets: 100_000,
            max_samples: 4096,
        }
    }
}

/// Verifies received samples. Share it with a [`crate::receiver::Receiver`].
#[derive(Debug)]
pub struct Verifier {
    options: VerifierOptions,
    interval_ms: i64,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    targets: Vec<Target>,
    /// The positions in `targets`, one for each writer.
    by_name: HashMap<String, Vec<u32>>,
    pipeline: Option<Pipeline>,
    /// The accepted samples of each writer of that pipeline.
    samples_by_writer: BTreeMap<String, u64>,
    /// The writers that must deliver every target.
    complete_writers: Vec<String>,
    latest_samples: LatestSamples,
    totals: Totals,
    pending: Vec<PendingSample>,
}

/// A sample of the request being processed.
#[derive(Clone, Copy, Debug)]
struct PendingSample {
    identity: u64,
    target: u32,
    role: Metric,
    ts_ms: i64,
    bits: u64,
    /// Whether the sample has already been counted as invalid.
    flagged: bool,
}

impl Verifier {
    /// Creates an empty verifier.
    #[must_use]
    pub fn new(options: VerifierOptions) -> Arc<Self> {
        let interval_ms = millis(options.interval).max(1);
        let state = State {
            targets: Vec::new(),
            by_name: HashMap::new(),
            pipeline: None,
            samples_by_writer: BTreeMap::new(),
            complete_writers: vec![String::new()],
            latest_samples: LatestSamples::new(options.max_series, interval_ms),
            totals: Totals::default(),
            pending: Vec::new(),
        };
        Arc::new(Self { options, interval_ms, state: Mutex::new(state) })
    }

    /// Verifies whatever a user's pipeline sends, separately for each of its writers. Call this before the
    /// first request.
    pub fn follow(&self, pipeline: Pipeline) {
        self.state.lock().pipeline = Some(pipeline);
    }

    /// Limits [`Verifier::expect`] to the writers that have delivered all of the `listed` targets. The others
    /// filter targets, so they only have to continue those that they have begun.
    pub fn learn_writers(&self, listed: usize) {
        let mut state = self.state.lock();
        let is_complete = |writer: &&String| {
            let targets = state.targets.iter().filter(|target| target.writer == **writer);
            targets.filter(|target| target.live.samples > 0).count() >= listed
        };

        state.complete_writers = state.samples_by_writer.keys().filter(is_complete).cloned().collect();
    }

    /// Returns what each writer of a user's pipeline has delivered.
    #[must_use]
    pub fn writers(&self) -> BTreeMap<String, WriterTotals> {
        let state = self.state.lock();
        let totals = state.samples_by_writer.iter().map(|(writer, &samples)| {
            let targets = state.targets.iter().filter(|target| target.writer == *writer);
            // Scrapes on whole seconds are verified as windows. Aggregates of several targets have no name.
            let delivered = targets
                .filter(|target| target.live.samples > 0 || target.has_windows && !target.name.is_empty());

            (writer.clone(), WriterTotals { targets: delivered.count(), samples })
        });
        totals.collect()
    }

    /// Expects samples from these targets (by `instance`) from `from_ms` (Unix milliseconds) onwards. Slots
    /// without a sample count as gaps, even if the target is never seen.
    pub fn expect(&self, targets: impl IntoIterator<Item = String>, from_ms: i64) {
        let mut state = self.state.lock();
        let writers = state.complete_writers.clone();

        for name in targets {
            for writer in &writers {
                let Some(number) = state.target(&name, writer, &self.options) else { continue };
                let target = &mut state.targets[number as usize];
                target.expected_from = Some(from_ms);
                target.retired_at = None;
            }
        }
    }

    /// Stops expecting a target from `at_ms` onwards. Its series must end with staleness markers within two
    /// intervals.
    pub fn retire(&self, target: &str, at_ms: i64) {
        let mut state = self.state.lock();
        for number in state.by_name.get(target).cloned().unwrap_or_default() {
            state.targets[number as usize].retired_at = Some(at_ms);
        }
    }

    /// Returns the number of targets with at least one successful scrape received.
    #[must_use]
    pub fn targets_seen(&self) -> usize {
        self.state.lock().targets.iter().filter(|t| t.has_successful_scrape()).count()
    }

    /// Returns the running counters of each target, by `instance`, at the writer that is furthest behind.
    #[must_use]
    pub fn live(&self) -> HashMap<String, LiveCounters> {
        let state = self.state.lock();
        let slowest = state.by_name.iter().filter_map(|(name, numbers)| {
            let targets = numbers.iter().map(|number| &state.targets[*number as usize]);
            let scraped = targets.filter(|target| target.live.samples > 0 || target.expected_from.is_some());
            let gaps = scraped.clone().map(|target| target.live.gaps).sum();
            let live = scraped.map(|target| target.live).min_by_key(|live| live.newest_ms)?;
            Some((name.clone(), LiveCounters { gaps, ..live }))
        });
        slowest.collect()
    }

    /// Returns the totals over all series.
    #[must_use]
    pub fn totals(&self) -> Totals {
        let state = self.state.lock();
        Totals { series: state.latest_samples.len() as u64, ..state.totals }
    }

    /// Scores a window. Samples still in flight count as gaps, so call this well after the window's end.
    ///
    /// `served` returns the latest `probe_seq` that a target (by `instance`) has served. It is used to
    /// classify trailing gaps as never scraped or lost.
    #[must_use]
    pub fn report(&self, window: Window, served: impl Fn(&str) -> Option<u64>) -> Report {
        let scores = self.scores(window, served);
        Report::from_scores(window, self.interval_ms, scores, self.totals(), self.missing_stale(window.to_ms))
    }

    /// The scores of all targets in a window (see [`Verifier::report`]).
    #[must_use]
    pub fn scores(&self, window: Window, served: impl Fn(&str) -> Option<u64>) -> Vec<TargetScore> {
        let state = self.state.lock();
        state.targets.iter().map(|t| t.score(self.interval_ms, window, served(&t.name))).collect()
    }

    /// Returns the number of series that had ended without a staleness marker by `at_ms` (Unix milliseconds).
    #[must_use]
    pub fn missing_stale(&self, at_ms: i64) -> u64 {
        let state = self.state.lock();
        // In a user's pipeline, the series of a target can pass through different nodes and batches.
        let lag_ms = state.pipeline.map_or(0, |pipeline| millis(pipeline.batch_deadline) + TAKEOVER_MS);

        state.latest_samples.missing_stale(|entry| {
            let target = &state.targets[entry.target as usize];
            let now = target.retired_at.map_or(target.newest_ms, |_| at_ms);
            now - entry.last_ms > 2 * self.interval_ms + lag_ms
        })
    }

    /// The timestamp of a target's first sample after a time, Unix milliseconds.
    #[must_use]
    pub fn first_after(&self, target: &str, after_ms: i64) -> Option<i64> {
        let state = self.state.lock();
        let number = *state.by_name.get(target)?.first()?;
        state.targets[number as usize].first_after(after_ms)
    }

    /// The score of one target in a window (see [`Verifier::report`]); `None` for an unknown target.
    #[must_use]
    pub fn score(&self, target: &str, window: Window, served: Option<u64>) -> Option<TargetScore> {
        let state = self.state.lock();
        let number = *state.by_name.get(target)?.first()?;
        Some(state.targets[number as usize].score(self.interval_ms, window, served))
    }
}

impl WriteHandler for Verifier {
    fn accept(&self, request: &[u8], arrival_ms: i64) -> Result<RequestCounts, WriteRejection> {
        self.accept_from(Origin::default(), request, arrival_ms).map(|accepted| accepted.counts)
    }

    fn accept_from(
        &self,
        origin: Origin<'_>,
        request: &[u8],
        arrival_ms: i64,
    ) -> Result<Accepted, WriteRejection> {
        let mut state = self.state.lock();
        state.pending.clear();
        let mut counts = RequestCounts::default();
        let mut bad_labels = 0;
        let mut foreign = 0;
        for series in wire::series(request) {
            let (samples, is_verified) = state.read(series?, origin, &self.options, &mut bad_labels)?;
            counts.series += 1;
            counts.samples += samples;
            foreign += if is_verified { 0 } else { samples };
        }
        state.totals.bad_labels += bad_labels;
        if let Some(rejection) = state.validate(self.options.strict) {
            state.totals.refused_requests += 1;
            state.totals.refused_samples += counts.samples;
            return Err(WriteRejection::Samples(rejection));
        }
        state.totals.foreign += foreign;
        state.latest_samples.max_series = self.options.max_series.saturating_mul(state.writer_count());
        state.store(arrival_ms, self.interval_ms);
        if state.pipeline.is_some() {
            *state.samples_by_writer.entry(origin.writer.to_owned()).or_default() += counts.samples;
        }
        Ok(Accepted { counts, deduplicated: false })
    }
}

impl State {
    /// Returns the factor by which several writers raise the limits.
    fn writer_count(&self) -> usize {
        self.samples_by_writer.len().max(1)
    }

    /// Returns the index of a target, adding it if necessary, or `None` if the limit is reached.
    fn target(&mut self, name: &str, writer: &str, options: &VerifierOptions) -> Option<u32> {
        let mut numbers = self.by_name.get(name).into_iter().flatten();
        if let Some(number) = numbers.find(|number| self.targets[**number as usize].writer == writer) {
            return Some(*number);
        }
        if self.targets.len() >= options.max_targets * self.writer_count() {
            return None;
        }
        let number = u32::try_from(self.targets.len()).ok()?;
        self.targets.push(Target::new(name, writer, options.max_samples));
        self.by_name.entry(name.to_owned()).or_default().push(number);
        Some(number)
    }

    /// Adds the samples of a series to the pending list. Returns their count and whether the series belongs
    /// to a verified target.
    fn read(
        &mut self,
        series: Series<'_>,
        origin: Origin<'_>,
        options: &VerifierOptions,
        bad_labels: &mut u64,
    ) -> Result<(u64, bool), Malformed> {
        let parsed = SeriesLabels::read(&series)?;
        *bad_labels += u64::from(!parsed.is_sorted);
        let is_selected_job = options.job.as_deref().is_none_or(|job| parsed.job == job);
        let instance = match self.pipeline {
            Some(_) => Some(pipeline::target_of(&series)),
            None => parsed.instance.filter(|_| is_selected_job && origin.writer.is_empty()),
        };
        let target = instance.and_then(|instance| self.target(instance, origin.writer, options));

        let copies = [origin.writer, origin.tenant, parsed.replica.unwrap_or_default()];
        let identity =
            copies.iter().fold(parsed.identity, |hash, copy| xxh3_64_with_seed(copy.as_bytes(), hash));

        let mut samples = 0;
        for sample in series.samples() {
            let sample = sample?;
            samples += 1;
            if let Some(target) = target {
                let role = parsed.metric();
                self.pending.push(PendingSample {
                    identity,
                    target,
                    role,
                    ts_ms: sample.ts_ms,
                    bits: sample.bits,
                    flagged: false,
                });
            }
        }
        Ok((samples, target.is_some()))
    }

    /// Counts the samples that cannot be stored. In strict mode, returns the reason for rejecting the
    /// request.
    fn validate(&mut self, strict: bool) -> Option<String> {
        let mut rejection = None;
        for pending in &mut self.pending {
            let target = &self.targets[pending.target as usize];
            pending.flagged = self.latest_samples.order(pending.identity, pending.ts_ms, pending.bits)
                != SampleOrder::Newer;
            let Some(kind) = classify_anomaly(&self.latest_samples, target, pending, &mut self.totals) else {
                continue;
            };
            rejection.get_or_insert_with(|| {
                let series = match pending.role {
                    Metric::Up => "up",
                    Metric::Sequence => PROBE_SEQ,
                    Metric::Changing | Metric::Other => "a series",
                };
                format!("{kind}: {series} of {} at {}", target.name, pending.ts_ms)
            });
        }
        rejection.filter(|_| strict)
    }

    /// Stores the pending samples, except resends and out-of-order samples of untracked series.
    fn store(&mut self, arrival_ms: i64, interval_ms: i64) {
        let mut pending = std::mem::take(&mut self.pending);
        for pending_sample in pending.drain(..) {
            self.store_one(&pending_sample, arrival_ms, interval_ms);
        }
        self.pending = pending;
    }

    fn store_one(&mut self, pending_sample: &PendingSample, arrival_ms: i64, interval_ms: i64) {
        let target = &mut self.targets[pending_sample.target as usize];
        let sample = Sample { ts_ms: pending_sample.ts_ms, bits: pending_sample.bits, arrival_ms };
        if self.latest_samples.order(pending_sample.identity, pending_sample.ts_ms, pending_sample.bits)
            != SampleOrder::Newer
        {
            // The sample is invalid but was accepted, or it conflicts with another sample of the same
            // request.
            if !pending_sample.flagged {
                classify_anomaly(&self.latest_samples, target, pending_sample, &mut self.totals);
            }
            if target
                .history(pending_sample.role)
                .is_some_and(|h| h.lookup(pending_sample.ts_ms, pending_sample.bits) == SampleMatch::New)
            {
                target.insert(pending_sample.role, sample);
            }
            return;
        }

        let cadence = self.pipeline.map_or(Cadence::Scrape, |pipeline| {
            Cadence::of_first(pipeline, !target.name.is_empty(), sample.ts_ms)
        });
        let Some(mut anomalies) = self.latest_samples.write(
            pending_sample.identity,
            pending_sample.target,
            cadence,
            pending_sample.ts_ms,
            pending_sample.bits,
        ) else {
            self.totals.unjudged_series_samples += 1;
            return;
        };

        match self.pipeline {
            None => target.insert(pending_sample.role, sample),
            Some(_) if anomalies.window_gaps.is_some() => target.has_windows = true,
            Some(pipeline) => {
                target.follow(pipeline, pending_sample.role, pending_sample.identity, sample);
                target.skip(anomalies.gaps, sample.ts_ms, interval_ms);
            }
        }

        // A failed scrape legitimately marks all series of the target stale.
        anomalies.false_stale &=
            !anomalies.marker_ms.is_some_and(|marker_ms| target.scrape_failed(marker_ms));
        if pending_sample.role == Metric::Sequence {
            target.live.gaps += if self.pipeline.is_none() { anomalies.gaps } else { 0 };
            target.live.duplicates += u64::from(anomalies.duplicate);
        }
        self.totals.add(anomalies, sample.is_stale());
    }
}

/// Counts a resent, conflicting or out-of-order sample and returns a description, except for a harmless
/// resend of the latest sample. Resends of older samples are recognized only in tracked series.
fn classify_anomaly(
    latest_samples: &LatestSamples,
    target: &Target,
    sample: &PendingSample,
    totals: &mut Totals,
) -> Option<&'static str> {
    let order = latest_samples.order(sample.identity, sample.ts_ms, sample.bits);
    let history_match = target.history(sample.role).map(|h| h.lookup(sample.ts_ms, sample.bits));
    match (order, history_match) {
        (SampleOrder::Newer, _) => None,
        (SampleOrder::Same, _) => {
            totals.resends += 1;
            None
        }
        (SampleOrder::Older, Some(SampleMatch::Identical)) => {
            totals.resends += 1;
            Some("out of order, resend of an earlier sample")
        }
        (SampleOrder::Conflict, _) | (SampleOrder::Older, Some(SampleMatch::Conflicting)) => {
            totals.conflicts += 1;
            Some("duplicate sample for timestamp")
        }
        (SampleOrder::Older, _) => {
            totals.disorders += 1;
            Some("out of order")
        }
    }
}
