//! Assigns the samples of a batch to their targets, metrics and points. What depends only on labels is cached
//! per chunk. Metrics and points can span chunks, so they are assembled for each batch.

use std::sync::Arc;

use chunk_cache::DerivedCache;
use hashbrown::HashMap;
use memory::Budget;
use model::{Batch, CUSTOM_BUCKETS_SCHEMA, Chunk, MetricType, SeriesRef};
use otlp::MetricKind;

use super::attributes::ChunkAttributes;
use super::groups::{ChunkGroups, GroupLabels};
use super::points::{Points, Role, Sample};
use super::{Family, Target, is_reserved_label, report_metadata};

/// The results for each live chunk.
pub(super) struct ChunkCache {
    groups: DerivedCache<Chunk, ChunkGroups>,
    attributes: DerivedCache<Chunk, ChunkAttributes>,
}

impl Default for ChunkCache {
    fn default() -> Self {
        Self::new(memory::budget())
    }
}

impl ChunkCache {
    pub fn new(budget: &'static Budget) -> Self {
        Self { groups: DerivedCache::new(budget), attributes: DerivedCache::new(budget) }
    }

    /// Evicts the results for dropped chunks, or all if memory is short.
    pub fn sweep(&self) {
        self.groups.sweep();
        self.attributes.sweep();
    }

    fn groups(&self, chunk: &Arc<Chunk>) -> Arc<ChunkGroups> {
        self.groups.get(chunk).unwrap_or_else(|| {
            let groups = ChunkGroups::new(chunk);
            let bytes = groups.heap_bytes();
            self.groups.insert(chunk, groups, bytes)
        })
    }

    fn attributes(&self, chunk: &Arc<Chunk>, rows: &[Option<Destination>]) -> Arc<ChunkAttributes> {
        let shapes = || rows.iter().map(|row| row.map(|destination| destination.shape));

        self.attributes.get(chunk).filter(|cached| cached.has_shapes(shapes())).unwrap_or_else(|| {
            let attributes = ChunkAttributes::new(chunk, shapes());
            let bytes = attributes.heap_bytes();
            self.attributes.insert(chunk, attributes, bytes)
        })
    }
}

/// The rows of a batch, assigned to their metrics.
pub(super) struct Assignment {
    /// `None` for the series that describe a resource or a scope.
    rows: Vec<Option<Destination>>,
    pub attributes: Vec<Arc<ChunkAttributes>>,
    /// The type of each metric, by [`Family::number`].
    shapes: Vec<MetricKind>,
}

/// Where a sample goes.
#[derive(Clone, Copy)]
struct Destination {
    /// See [`Family::number`].
    family: usize,
    shape: MetricKind,
    role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SampleKind {
    Float,
    ExponentialHistogram,
    CustomBucketsHistogram,
}

impl SampleKind {
    fn of(batch: &Batch, row: usize) -> Self {
        match batch.details.as_deref().and_then(|details| details.histogram(row as u32)) {
            None => Self::Float,
            Some(histogram) if histogram.schema == CUSTOM_BUCKETS_SCHEMA => Self::CustomBucketsHistogram,
            Some(_) => Self::ExponentialHistogram,
        }
    }
}

impl Assignment {
    /// Assigns each row, and returns the targets with their metrics.
    pub fn new<'a>(batch: &'a Batch, cache: &ChunkCache) -> (Self, Vec<Target<'a>>) {
        let mut targets = Targets::default();
        let mut rows = Vec::with_capacity(batch.len());
        let mut attributes = Vec::with_capacity(batch.layout.chunks().len());

        for chunk in batch.layout.chunks() {
            let start = rows.len();
            let groups = cache.groups(chunk);
            let mut assigned: Vec<Option<(SampleKind, Destination)>> = vec![None; groups.count()];

            for (row, group) in groups.rows().enumerate() {
                let kind = SampleKind::of(batch, start + row);
                if let Some((_, destination)) = assigned[group].filter(|(other, _)| *other == kind) {
                    rows.push(Some(destination));
                    continue;
                }

                let labels = groups.labels(group, chunk);
                let destination = targets.assign(chunk.series(row), labels, kind);
                rows.push(destination);

                // The metric of a `_created` series depends on the series before it.
                if !labels.name.ends_with("_created") {
                    assigned[group] = destination.map(|destination| (kind, destination));
                }
            }
            attributes.push(cache.attributes(chunk, &rows[start..]));
        }

        (Self { rows, attributes, shapes: targets.shapes }, targets.targets)
    }

    /// Returns the points of each metric, by [`Family::number`].
    pub fn points<'a>(&'a self, batch: &'a Batch) -> Vec<Points<'a>> {
        let mut points = Vec::from_iter(self.shapes.iter().map(|shape| Points::new(*shape)));
        let attributes = self.attributes.iter().flat_map(|chunk| chunk.rows());

        for (row, (attributes, destination)) in attributes.zip(&self.rows).enumerate() {
            let Some(Destination { family, role, .. }) = *destination else { continue };
            let sample = Sample {
                row: row as u32,
                time: batch.timestamp_of(row),
                value: batch.values[row],
                details: batch.details.as_deref(),
            };
            points[family].add(attributes, role, &sample);
        }
        points
    }
}

/// The targets and metrics that a batch has had so far.
#[derive(Default)]
struct Targets<'a> {
    targets: Vec<Target<'a>>,
    /// The index of each target, by its job and instance.
    target_indexes: HashMap<[&'a str; 2], usize>,
    /// The number of each metric, by its target, name, scope and type.
    family_numbers: HashMap<(usize, &'a str, [&'a str; 3], MetricKind), usize>,
    /// See [`Assignment::shapes`].
    shapes: Vec<MetricKind>,
}

impl<'a> Targets<'a> {
    /// Returns where a sample goes, and adds its target and metric if they are new.
    fn assign(
        &mut self,
        series: SeriesRef<'a>,
        labels: GroupLabels<'a>,
        kind: SampleKind,
    ) -> Option<Destination> {
        let index = *self.target_indexes.entry(labels.target).or_insert_with(|| {
            self.targets.push(Target::new(labels.target));
            self.targets.len() - 1
        });
        let target = &mut self.targets[index];

        if labels.name == "target_info" {
            target.info = series.iter().filter(|(name, _)| !is_reserved_label(name)).collect();
            return None;
        }
        if labels.name == "otel_scope_info" {
            target.scope_info.insert(labels.scope, series);
            return None;
        }

        // The `_created` series of a histogram or summary has no metadata and follows its other series.
        if let Some(family) = target.families.last()
            && matches!(family.shape, MetricKind::Histogram | MetricKind::Summary)
            && family.scope == labels.scope
            && series.metadata().is_none_or(|metadata| metadata.kind == MetricType::Unknown)
            && labels.name.strip_prefix(family.name) == Some("_created")
        {
            return Some(Destination { family: family.number, shape: family.shape, role: Role::Created });
        }

        let family = family_of(series, labels, kind, self.shapes.len());
        let shape = family.shape;
        let suffix = &labels.name[family.name.len().min(labels.name.len())..];

        let number =
            *self.family_numbers.entry((index, family.name, family.scope, shape)).or_insert_with(|| {
                self.shapes.push(shape);
                target.families.push(family);
                self.shapes.len() - 1
            });
        Some(Destination { family: number, shape, role: Role::new(shape, suffix) })
    }
}

/// Returns the metric that a sample starts if it is the first one.
fn family_of<'a>(
    series: SeriesRef<'a>,
    labels: GroupLabels<'a>,
    sample: SampleKind,
    number: usize,
) -> Family<'a> {
    let GroupLabels { name, scope, .. } = labels;
    let report = report_metadata(name);
    let metadata = series
        .metadata()
        .filter(|metadata| !is_renamed(name, metadata.kind, &metadata.family) && !is_extra_report(name));
    let kind = if report.is_some() {
        MetricType::Gauge
    } else {
        metadata.map_or(MetricType::Unknown, |metadata| metadata.kind)
    };

    // Classic histogram series have a suffix, so a series with the bare family name is a native histogram.
    let has_bare_name = metadata.is_some_and(|metadata| *metadata.family == *name);
    let (shape, is_monotonic) = match (sample, kind) {
        (SampleKind::ExponentialHistogram, _) => (MetricKind::Exponential, false),
        (SampleKind::CustomBucketsHistogram, _) => (MetricKind::Histogram, false),
        (_, MetricType::Histogram) if has_bare_name => (MetricKind::Exponential, false),
        (_, MetricType::Histogram) => (MetricKind::Histogram, false),
        (_, MetricType::Counter) => (MetricKind::Sum, true),
        (_, MetricType::Info | MetricType::StateSet) => (MetricKind::Sum, false),
        (_, MetricType::Summary) => (MetricKind::Summary, false),
        (_, MetricType::Gauge | MetricType::Unknown | MetricType::GaugeHistogram) => {
            (MetricKind::Gauge, false)
        }
    };

    let is_merged = matches!(shape, MetricKind::Histogram | MetricKind::Summary);
    let name = match kind {
        MetricType::Info => name.strip_suffix("_info").unwrap_or(name),
        MetricType::GaugeHistogram => name.strip_suffix("_bucket").unwrap_or(name),
        _ => metadata.filter(|_| is_merged).map_or(name, |metadata| &metadata.family),
    };

    let (help, unit) = metadata.map_or(("", ""), |metadata| (&*metadata.help, &*metadata.unit));
    let (help, unit) = report.unwrap_or((help, unit));
    let kind = if sample == SampleKind::Float { kind } else { MetricType::Histogram };
    Family { number, scope, kind, name, help, unit, shape, is_monotonic }
}

/// Returns whether relabeling has moved a histogram or summary series out of the family in its metadata.
/// Such a series cannot be merged into a point, so it is converted as if it had no metadata.
fn is_renamed(name: &str, kind: MetricType, family: &str) -> bool {
    matches!(kind, MetricType::Histogram | MetricType::GaugeHistogram | MetricType::Summary)
        && !matches!(name.strip_prefix(family), Some("" | "_bucket" | "_sum" | "_count" | "_created"))
}

/// Returns whether a series is generated by `extra_metrics`. These have no metadata in Alloy.
fn is_extra_report(name: &str) -> bool {
    matches!(name, "scrape_timeout_seconds" | "scrape_sample_limit" | "scrape_body_size_bytes")
}
