//! Holds the latest sample of each series, within the series limit and the memory budget.

use std::collections::HashMap;
use std::sync::Arc;

use component::{BuildError, IdleEviction, Setup, StateCharge, StateLimit};
use memory::Budget;
use model::flow::{Consume, Samples, Signal as _, Visitor};
use model::stale::is_stale;
use model::{Batch, Exemplar, SeriesRef};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};
use self_metrics::{AccountEntry, LossCause, items};
use tokio::time::Instant;

use super::Arguments;
use super::series::{Sample, SampleValue, Series};

/// The series may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 4;
/// The estimated memory of an exemplar, whose labels have at most 128 characters.
const EXEMPLAR_BYTES: usize = 256;

/// The series of a component.
pub(super) struct Store {
    state: Mutex<State>,
    memory: StateLimit,
    series_gauge: IntGauge,
    dropped_samples: IntCounter,
}

struct State {
    arguments: Arguments,
    /// The series by the stable hash of their labels.
    entries: HashMap<u64, Entry>,
    eviction: IdleEviction,
    /// When a new series was last dropped.
    last_rejection: Option<Instant>,
}

struct Entry {
    series: Arc<Series>,
    sample: Sample,
    /// When the sample arrived. Expiry does not use its timestamp, because the sender's clock may be wrong.
    received: Instant,
    charge: StateCharge,
}

/// The live series at one moment, in no particular order.
pub(super) struct Snapshot {
    pub(super) rows: Vec<(Arc<Series>, Sample)>,
    pub(super) arguments: Arguments,
}

/// The state of a store after a sweep.
pub(super) struct Summary {
    pub(super) series: usize,
    /// Whether a series is missing that would not have expired yet.
    pub(super) is_rejecting: bool,
}

impl Store {
    /// Creates an empty store.
    ///
    /// # Errors
    /// Fails if the metrics cannot be registered.
    pub(super) fn new(
        arguments: &Arguments,
        budget: &'static Budget,
        setup: &Setup,
    ) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let series_gauge = metrics
            .gauge("collector_prometheus_expose_series", "Number of series that the component holds.")
            .map_err(BuildError::new)?;
        let dropped_samples = metrics
            .loss_counter(
                "collector_prometheus_expose_dropped_samples_total",
                "Total number of samples of new series dropped because of series_limit or the memory limit.",
                AccountEntry::lost(items::SAMPLES, LossCause::Limit),
            )
            .map_err(BuildError::new)?;

        let state = State {
            arguments: arguments.clone(),
            entries: HashMap::new(),
            eviction: IdleEviction::default(),
            last_rejection: None,
        };
        Ok(Self {
            state: Mutex::new(state),
            memory: StateLimit::with_budget(budget, metrics, setup.id(), "series", MEMORY_DIVISOR)?,
            series_gauge,
            dropped_samples,
        })
    }

    /// Applies new arguments. Series beyond a lower limit continue until they expire.
    pub(super) fn configure(&self, arguments: &Arguments) {
        self.state.lock().arguments = arguments.clone();
    }

    /// Stores the samples of a batch, and removes the series that it marks as stale.
    pub(super) fn insert(&self, batch: &Batch) {
        let now = Instant::now();
        let has_samples = !batch.is_exemplars_only();
        let details = batch.details.as_deref();
        let mut state = self.state.lock();

        for (row, (series, timestamp, float)) in (0..).zip(batch.iter()) {
            let hash = series.stable_hash();

            if is_stale(float) {
                state.remove_stale(hash, timestamp);
            } else if has_samples {
                let value = match details.and_then(|details| details.histogram(row)) {
                    Some(histogram) => {
                        SampleValue::NativeHistogram { count: histogram.counts.total(), sum: histogram.sum }
                    }
                    None => SampleValue::Float(float),
                };
                self.insert_sample(
                    &mut state,
                    hash,
                    series,
                    Sample { value, timestamp, exemplar: None },
                    now,
                );
            }

            if let Some((_, exemplar)) = details.and_then(|details| details.exemplars(row).last()) {
                self.insert_exemplar(&mut state, hash, exemplar);
            }
        }

        self.series_gauge.set(state.entries.len() as i64);
    }

    fn insert_sample(
        &self,
        state: &mut State,
        hash: u64,
        series: SeriesRef<'_>,
        sample: Sample,
        now: Instant,
    ) {
        if let Some(entry) = state.entries.get_mut(&hash) {
            if sample.timestamp < entry.sample.timestamp {
                return;
            }
            if !entry.series.describes(series, sample.value) {
                entry.series = Arc::new(Series::new(series, sample.value));
            }

            entry.sample.value = sample.value;
            entry.sample.timestamp = sample.timestamp;
            entry.received = now;
            return;
        }

        let limit = state.arguments.series_limit;
        if limit > 0 && state.entries.len() >= limit {
            return self.reject(state, now);
        }

        let series = Series::new(series, sample.value);
        let Some(charge) = state.admit(&self.memory, series.memory_bytes()) else {
            return self.reject(state, now);
        };
        state.entries.insert(hash, Entry { series: Arc::new(series), sample, received: now, charge });
    }

    fn reject(&self, state: &mut State, now: Instant) {
        self.dropped_samples.inc();
        state.last_rejection = Some(now);
    }

    fn insert_exemplar(&self, state: &mut State, hash: u64, exemplar: &Exemplar) {
        if !state.arguments.enable_open_metrics {
            return;
        }
        let Some(entry) = state.entries.get_mut(&hash) else { return };

        if entry.sample.exemplar.is_some() || self.memory.allows(EXEMPLAR_BYTES) {
            entry.charge.resize(entry.series.memory_bytes() + EXEMPLAR_BYTES);
            entry.sample.exemplar = Some(Arc::new(exemplar.clone()));
        }
    }

    /// Returns the series that have not expired.
    pub(super) fn snapshot(&self) -> Snapshot {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.eviction.record_read(now.into_std());

        let live = state.entries.values().filter(|entry| now - entry.received < state.arguments.expiration);

        Snapshot {
            rows: live.map(|entry| (entry.series.clone(), entry.sample.clone())).collect(),
            arguments: state.arguments.clone(),
        }
    }

    /// Frees the expired series.
    pub(super) fn sweep(&self) -> Summary {
        let now = Instant::now();
        let mut state = self.state.lock();
        let expiration = state.arguments.expiration;

        state.entries.retain(|_, entry| now - entry.received < expiration);
        let series = state.entries.len();
        state.entries.shrink_to(2 * series);
        self.series_gauge.set(series as i64);

        Summary { series, is_rejecting: state.last_rejection.is_some_and(|at| now - at < expiration) }
    }
}

impl State {
    /// Charges a new series. Idle series are evicted if necessary.
    fn admit(&mut self, limit: &StateLimit, bytes: usize) -> Option<StateCharge> {
        let usages = self.entries.values().map(|entry| entry.charge.usage(entry.received.into_std()));
        if self.eviction.is_due(limit, bytes)
            && let Some(newest) = self.eviction.select(limit, bytes, usages)
        {
            self.entries.retain(|_, entry| entry.received.into_std() > newest);
        }

        limit.admit(bytes)
    }

    fn remove_stale(&mut self, hash: u64, timestamp: i64) {
        if self.entries.get(&hash).is_some_and(|entry| entry.sample.timestamp <= timestamp) {
            self.entries.remove(&hash);
        }
    }
}

/// The component's input.
pub(super) struct Input(pub(super) Arc<Store>);

impl Consume<Samples> for Input {
    fn consume(&self, batch: Batch) {
        self.0.insert(&batch);
        Samples::acknowledge(batch);
    }

    fn walk(&self, (): (), _visitor: &mut dyn Visitor) {}
}
