//! The series that each `prometheus.remote_write` currently receives, for the cardinality explorer and for
//! `collector usage`. A scrape costs one lookup, and no labels are copied or kept alive for it.

mod pushed;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use component::RuleBlock;
use model::relabel::Rules;
use model::stale::is_stale;
use model::{Batch, LabelsBuilder, Layout, SeriesRef, Slot, SlotPart};
use parking_lot::Mutex;

use super::arguments::Arguments;
use pushed::PushedSeries;

/// The time after two intervals at which a silent target is forgotten.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The `prometheus.remote_write` components of a node, by ID. Clones share them.
#[derive(Clone, Default)]
pub struct WriterRegistry(Arc<Mutex<BTreeMap<String, Weak<SentSeries>>>>);

impl WriterRegistry {
    pub(super) fn register(&self, id: &str, series: &Arc<SentSeries>) {
        let mut writers = self.0.lock();
        writers.retain(|_, writer| writer.strong_count() > 0);
        writers.insert(id.to_owned(), Arc::downgrade(series));
    }

    /// Returns the running components.
    #[must_use]
    pub fn writers(&self) -> BTreeMap<String, Arc<SentSeries>> {
        self.0.lock().iter().filter_map(|(id, writer)| Some((id.clone(), writer.upgrade()?))).collect()
    }
}

/// Identifies the batches that replace each other. Downsampled series have their own interval.
#[derive(PartialEq, Eq, Hash)]
struct Origin {
    source: u64,
    target: u64,
    interval: i64,
}

/// The last scrape or window of an origin.
struct Latest {
    slot: Slot,
    received_at: Instant,
    has_timestamps: bool,
    layouts: Vec<Weak<Layout>>,
}

/// The input of one component.
#[derive(Default)]
pub struct SentSeries {
    /// The values are boxed, because up to half of a hash table is empty.
    scheduled: Mutex<HashMap<Origin, Box<Latest>>>,
    pushed: Mutex<PushedSeries>,
    endpoints: Mutex<Arc<Endpoints>>,
}

/// Series that arrive together.
pub struct SentLayout {
    /// The series.
    pub layout: Arc<Layout>,
    /// `None` if they are pushed.
    pub slot: Option<Slot>,
    /// Whether their target exposes timestamps.
    pub has_timestamps: bool,
}

/// The current input of a component.
pub struct SentSnapshot {
    /// The series, except those of further replicas.
    pub layouts: Vec<SentLayout>,
    /// For how long pushed series have been recorded, if there are any.
    pub pushes_observed: Option<Duration>,
    /// What happens to the series before they are sent.
    pub endpoints: Arc<Endpoints>,
}

/// The relabeling of a component's endpoints.
#[derive(Default)]
pub struct Endpoints {
    rules: Vec<Rules>,
    external_labels: BTreeMap<String, String>,
    /// The labels that `write_relabel_config` or `tenant` read.
    pub required_labels: BTreeSet<String>,
}

impl Endpoints {
    /// Returns whether any endpoint has `write_relabel_config`.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.rules.iter().any(|rules| !rules.is_empty())
    }

    /// Returns the labels of a series for each endpoint that sends it, without the external ones.
    pub fn relabel(&self, series: SeriesRef<'_>) -> impl Iterator<Item = LabelsBuilder> {
        self.rules.iter().filter_map(move |rules| {
            let mut labels: LabelsBuilder = series.iter().collect();
            for (name, value) in self.external_labels.iter().filter(|(name, _)| series.get(name).is_none()) {
                labels.set(name, value);
            }

            let is_sent = rules.apply(&mut labels);
            labels.retain(|name, value| {
                series.get(name).is_some()
                    || self.external_labels.get(name).is_none_or(|external| external != value)
            });
            is_sent.then_some(labels)
        })
    }
}

impl SentSeries {
    pub(super) fn configure(&self, arguments: &Arguments) {
        let mut endpoints =
            Endpoints { external_labels: arguments.external_labels.clone(), ..Endpoints::default() };

        for endpoint in &arguments.endpoint {
            let rules = &endpoint.write_relabel_config;
            endpoints.rules.extend(RuleBlock::compile(rules));
            endpoints.required_labels.extend(rules.iter().flat_map(|rule| rule.source_labels.clone()));
            endpoints.required_labels.extend(endpoint.tenant.as_ref().map(|tenant| tenant.label.clone()));
        }
        *self.endpoints.lock() = Arc::new(endpoints);
    }

    pub(super) fn record(&self, batch: &Batch) {
        let Some(slot) = batch.slot else { return self.pushed.lock().record(batch) };
        if slot.replica > 0 || slot.part == SlotPart::StartZeros {
            return;
        }

        let received_at = Instant::now();
        let origin = Origin { source: batch.source, target: slot.target, interval: slot.interval };
        let mut scheduled = self.scheduled.lock();
        let latest = scheduled.entry(origin).or_insert_with(|| {
            Box::new(Latest { slot, received_at, has_timestamps: false, layouts: Vec::new() })
        });

        if std::mem::replace(&mut latest.slot, slot).start != slot.start {
            latest.layouts.clear();
        }
        latest.received_at = received_at;
        latest.has_timestamps |= batch.timestamps.is_some();
        if !batch.values.first().copied().is_some_and(is_stale) {
            latest.layouts.push(Arc::downgrade(&batch.layout));
        }
    }

    /// Forgets the targets that have gone, and ends a recording of pushed series.
    pub(super) fn sweep(&self) {
        let now = Instant::now();
        self.scheduled.lock().retain(|origin, latest| {
            now - latest.received_at
                < 2 * Duration::from_millis(origin.interval.unsigned_abs()) + GRACE_PERIOD
        });
        self.pushed.lock().sweep();
    }

    /// Returns the current series. Pushed series are recorded only for some minutes after a call.
    pub fn snapshot(&self) -> SentSnapshot {
        self.snapshot_with_pushes_within(Duration::MAX)
    }

    /// Like [`Self::snapshot`], but without the pushed series whose last push is older than `max_age`.
    pub fn snapshot_with_pushes_within(&self, max_age: Duration) -> SentSnapshot {
        let mut layouts = Vec::new();
        for &Latest { slot, has_timestamps, layouts: ref latest, .. } in
            self.scheduled.lock().values().map(Box::as_ref)
        {
            let alive = latest.iter().filter_map(Weak::upgrade);
            layouts.extend(alive.map(|layout| SentLayout { layout, slot: Some(slot), has_timestamps }));
        }

        let (pushed, pushes_observed) = self.pushed.lock().observe(max_age);
        layouts.push(SentLayout { layout: Arc::new(pushed), slot: None, has_timestamps: true });
        SentSnapshot { layouts, pushes_observed, endpoints: self.endpoints.lock().clone() }
    }
}
