//! Distinguishes the resources of a job that replace each other from those that run together.

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use otlp::{
    DataPoint, Kind, Level, MetricKind, NO_RECORDED_VALUE, Part, ResourceGroup, Scope, Telemetry, Temporality,
};
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{derived_instance, with_instance};
use crate::identity::attributes_hash;

/// How long an export waits for evidence. SDKs export every 60 s.
const MAX_HOLD: Duration = Duration::from_secs(90);
/// Prometheus regards a series as ended after this long without samples.
const MAX_IDLE: Duration = Duration::from_secs(300);
/// The resolution of Prometheus timestamps, in nanoseconds.
const MILLISECOND: u64 = 1_000_000;
/// The memory of a series in a half-empty table.
const SERIES_BYTES: usize = 2 * size_of::<(u64, Sample)>();
/// The estimated memory of a resource without its exports.
const WRITER_BYTES: usize = 1024;

/// How an export relates to the previous writers of its series. The greatest relation of its points counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relation {
    Unrelated,
    /// Its resource has replaced them.
    Succession,
    /// Its resource ran together with one of them, as pods do in a rollout. The next export decides.
    Overlap,
    Collision,
}

/// The latest point of a series.
#[derive(Clone, Copy)]
struct Sample {
    writer: u64,
    start: u64,
    time: u64,
    seen: Instant,
}

/// A resource.
struct Writer {
    /// The hash of each attribute.
    attributes: Vec<u64>,
    seen: Instant,
    is_held: bool,
    /// Whether another resource has continued one of its series.
    is_replaced: bool,
    /// The latest converted export of each scope, with its time of arrival.
    exports: HashMap<u64, (Instant, Part)>,
}

/// An export that waits for its labels.
struct Held {
    writer: u64,
    scope: u64,
    export: Part,
}

/// The resources of a job whose series have no `instance`.
pub(super) struct Job {
    has_scope_labels: bool,
    series: HashMap<u64, Sample>,
    writers: HashMap<u64, Writer>,
    held: Vec<Held>,
    /// When an overlap counts as a succession.
    overlap_end: Option<Instant>,
}

impl Job {
    pub fn new(has_scope_labels: bool) -> Self {
        let (series, writers) = Default::default();
        Self { has_scope_labels, series, writers, held: Vec::new(), overlap_end: None }
    }

    /// Records the points of an export. Also returns the memory that this has added.
    pub fn observe(&mut self, group: &ResourceGroup<'_>) -> (Relation, usize) {
        let now = Instant::now();
        let tables_before = self.table_bytes();
        let resource = group.resource();
        let id = attributes_hash(resource.attributes()) as u64;

        let writer = self.writers.entry(id).or_insert_with(|| Writer {
            attributes: resource.attributes().encoded().map(xxh3_64).collect(),
            seen: now,
            is_held: false,
            is_replaced: false,
            exports: HashMap::new(),
        });
        writer.seen = now;

        let mut relation = Relation::Unrelated;
        let mut replaced = HashSet::new();
        for scope in group.scopes() {
            for (metric, points) in
                scope.metrics().filter_map(|metric| Some((metric.name(), metric.points()?)))
            {
                if points.temporality == Temporality::DELTA {
                    continue;
                }
                let family = self.family_hash(&scope.scope(), &metric);

                for point in points.iter().filter(|point| !point.has_no_recorded_value()) {
                    let sample =
                        Sample { writer: id, start: point.start_time(), time: point.time(), seen: now };
                    let Some(previous) = self.series.insert(series_hash(family, &point), sample) else {
                        continue;
                    };

                    relation = relation.max(self.relate(&previous, &sample, points.shape, &mut replaced));
                }
            }
        }

        for other in replaced {
            self.writers.entry(other).and_modify(|other| other.is_replaced = true);
        }
        if relation == Relation::Overlap {
            self.writers.entry(id).and_modify(|writer| writer.is_held = true);
            self.overlap_end.get_or_insert(now + MAX_HOLD);
        }
        (relation, self.table_bytes() - tables_before)
    }

    /// Compares two consecutive points of a series. Adds the first one's writer to `replaced` if it differs.
    fn relate(
        &self,
        previous: &Sample,
        sample: &Sample,
        shape: MetricKind,
        replaced: &mut HashSet<u64>,
    ) -> Relation {
        let is_later = sample.time / MILLISECOND > previous.time / MILLISECOND;
        if sample.writer == previous.writer && self.overlap_end.is_none() {
            return Relation::Unrelated;
        }
        let (Some(writer), Some(rival)) =
            (self.writers.get(&sample.writer), self.writers.get(&previous.writer))
        else {
            return Relation::Unrelated;
        };

        if sample.writer == previous.writer {
            return if writer.is_held && is_later { Relation::Succession } else { Relation::Unrelated };
        }
        // A processor has failed to add its attributes to some exports of one process.
        if is_later && sample.start == previous.start && (writer.extends(rival) || rival.extends(writer)) {
            return Relation::Unrelated;
        }
        if writer.is_replaced || !is_later {
            return Relation::Collision;
        }

        replaced.insert(previous.writer);
        // A single sample of another pod distorts only a total.
        if shape == MetricKind::Gauge || (rival.is_replaced && !writer.exports.is_empty()) {
            Relation::Unrelated
        } else if sample.start > previous.time {
            Relation::Succession
        } else if rival.is_held && sample.start != 0 {
            Relation::Collision
        } else {
            Relation::Overlap
        }
    }

    /// Holds an observed export or adds it to `output`. Returns the memory that this has added. Without
    /// `keeps_copy`, a later collision cannot continue or end its series.
    pub fn accept(
        &mut self,
        group: &ResourceGroup<'_>,
        export: Part,
        keeps_copy: bool,
        output: &mut Vec<Part>,
    ) -> usize {
        let id = attributes_hash(group.resource().attributes()) as u64;
        let scope = group.scopes().next().map_or(0, |scope| xxh3_64(scope.scope().name().as_bytes()));
        let bytes = export.bytes.len();

        let writer = self.writers.get_mut(&id);
        if writer.as_ref().is_some_and(|writer| writer.is_held) {
            self.held.push(Held { writer: id, scope, export });
            return bytes;
        }

        output.push(export.clone());
        match writer {
            Some(writer) if keeps_copy || writer.exports.contains_key(&scope) => {
                let previous = writer.exports.insert(scope, (Instant::now(), export));
                bytes.saturating_sub(previous.map_or(0, |(_, previous)| previous.bytes.len()))
            }
            _ => 0,
        }
    }

    /// Returns whether the held exports have waited long enough.
    pub fn is_due(&self, now: Instant) -> bool {
        self.overlap_end.is_some_and(|end| end <= now)
    }

    /// Adds the held exports to `output` without an instance.
    pub fn release(&mut self, output: &mut Vec<Part>) {
        self.overlap_end = None;

        for Held { writer, scope, export } in std::mem::take(&mut self.held) {
            if let Some(writer) = self.writers.get_mut(&writer) {
                writer.is_held = false;
                writer.exports.insert(scope, (Instant::now(), export.clone()));
            }
            output.push(export);
        }
    }

    /// Ends the series without an instance, and repeats their last samples with one, so that no increase is
    /// lost. Then adds the held exports.
    pub fn separate(self, output: &mut Vec<Part>) {
        let mut exports = Vec::from_iter(self.writers.values().flat_map(|writer| writer.exports.values()));
        exports.sort_by_key(|(at, _)| std::cmp::Reverse(*at));

        let mut ended = HashSet::new();
        for (_, export) in exports {
            let last =
                Telemetry::from_part(Kind::Metrics, export.clone()).rewrite(Level::Item, &mut |entry| {
                    let series =
                        series_hash(self.family_hash(&entry.scope, &entry.metric.name()), &entry.point);
                    let is_delta = entry.data.temporality() == Temporality::DELTA;
                    !is_delta && ended.insert(series) && derived_instance(&entry.resource).is_some()
                });
            output.extend(last.clone().into_parts().into_iter().flat_map(with_instance));

            let markers = last.rewrite(Level::Item, &mut |entry| {
                entry.point.set_time(entry.point.time().saturating_add(MILLISECOND));
                entry.point.set_flags(NO_RECORDED_VALUE);
                true
            });
            output.extend(markers.into_parts());
        }
        output.extend(self.into_held().flat_map(with_instance));
    }

    pub fn into_held(self) -> impl Iterator<Item = Part> {
        self.held.into_iter().map(|held| held.export)
    }

    /// Forgets what is idle. Returns whether anything is left.
    pub fn sweep(&mut self) -> bool {
        let now = Instant::now();
        self.series.retain(|_, sample| now - sample.seen < MAX_IDLE);
        self.series.shrink_to(2 * self.series.len());
        self.writers.retain(|_, writer| {
            writer.exports.retain(|_, (at, _)| now - *at < MAX_IDLE);
            now - writer.seen < MAX_IDLE
        });

        !(self.writers.is_empty() && self.held.is_empty())
    }

    /// Returns the estimated memory.
    pub fn bytes(&self) -> usize {
        let copies =
            self.writers.values().flat_map(|writer| writer.exports.values()).map(|(_, export)| export);
        let exports = copies.chain(self.held.iter().map(|held| &held.export));

        self.table_bytes() + exports.map(|export| export.bytes.len()).sum::<usize>()
    }

    fn table_bytes(&self) -> usize {
        SERIES_BYTES * self.series.len() + WRITER_BYTES * self.writers.len()
    }

    fn family_hash(&self, scope: &Scope<'_>, metric: &str) -> u64 {
        let scope_hash = || xxh3_64_with_seed(scope.name().as_bytes(), xxh3_64(scope.version().as_bytes()));
        xxh3_64_with_seed(metric.as_bytes(), if self.has_scope_labels { scope_hash() } else { 0 })
    }
}

impl Writer {
    /// Returns whether this resource has all attributes of another.
    fn extends(&self, other: &Self) -> bool {
        other.attributes.iter().all(|attribute| self.attributes.contains(attribute))
    }
}

fn series_hash(family: u64, point: &DataPoint<'_>) -> u64 {
    xxh3_64_with_seed(&attributes_hash(point.attributes()).to_le_bytes(), family)
}
