//! A served series: its identity, its place in a metric family, and its latest sample.

use std::cmp::Ordering;
use std::sync::Arc;

use model::labels::METRIC_NAME;
use model::{Exemplar, Labels, Metadata, MetricType, SeriesRef};

/// The estimated memory of a series apart from its text: the map entry, the allocations, and its row in the
/// snapshot of a scrape.
const SERIES_OVERHEAD_BYTES: usize = 384;
/// The estimated bytes that a label needs in addition to its name and value.
const LABEL_OVERHEAD_BYTES: usize = 8;

/// The identity of a series, split in the way that orders a page.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) name: Box<str>,
    /// The length of the family's name, which is a prefix of `name`.
    family_length: usize,
    /// The type of the family. Only the types of text format 0.0.4 occur.
    pub(super) kind: MetricType,
    pub(super) metadata: Option<Arc<Metadata>>,
    /// The labels without the name and the bound.
    pub(super) labels: Labels,
    pub(super) bound: Option<Bound>,
}

/// The `le` label of a bucket, or the `quantile` label of a summary.
#[derive(Debug)]
pub(super) struct Bound {
    pub(super) label: &'static str,
    pub(super) text: Box<str>,
    number: f64,
}

/// The latest sample of a series.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) value: SampleValue,
    /// Milliseconds since the epoch.
    pub(super) timestamp: i64,
    pub(super) exemplar: Option<Arc<Exemplar>>,
}

/// The value of a sample.
#[derive(Clone, Copy, Debug)]
pub(super) enum SampleValue {
    Float(f64),
    /// The part of a native histogram that the text formats can represent.
    NativeHistogram {
        count: f64,
        sum: f64,
    },
}

impl Series {
    /// Creates the identity of a series whose first sample is `value`.
    pub(super) fn new(series: SeriesRef<'_>, value: SampleValue) -> Self {
        let name = series.metric_name();
        let (family, kind) = match value {
            SampleValue::Float(_) => family_of(series),
            SampleValue::NativeHistogram { .. } => (name, MetricType::Histogram),
        };

        let bound_label = match kind {
            MetricType::Histogram => Some("le"),
            MetricType::Summary => Some("quantile"),
            _ => None,
        };
        let bound = bound_label.and_then(|label| {
            let text = series.get(label)?;
            Some(Bound { label, text: text.into(), number: text.parse().unwrap_or(f64::NAN) })
        });
        let labels = series.iter().filter(|(label, _)| *label != METRIC_NAME && Some(*label) != bound_label);

        Self {
            name: name.into(),
            family_length: family.len(),
            kind,
            metadata: series.metadata().cloned(),
            labels: labels.collect(),
            bound,
        }
    }

    /// Returns whether this identity also describes a later sample with the same labels.
    pub(super) fn describes(&self, series: SeriesRef<'_>, value: SampleValue) -> bool {
        let is_native = self.kind == MetricType::Histogram && self.family_length == self.name.len();

        is_native == matches!(value, SampleValue::NativeHistogram { .. })
            && self.metadata.as_ref() == series.metadata()
    }

    /// Returns the name of the metric family. That of a counter includes `_total`.
    pub(super) fn family(&self) -> &str {
        &self.name[..self.family_length]
    }

    /// Returns the estimated length of the name and labels on a page.
    pub(super) fn text_bytes(&self) -> usize {
        let labels = self.labels.iter().map(|(name, value)| name.len() + value.len() + LABEL_OVERHEAD_BYTES);
        let bound = self.bound.as_ref().map_or(0, |bound| bound.text.len() + LABEL_OVERHEAD_BYTES);

        self.name.len() + labels.sum::<usize>() + bound
    }

    /// Returns the estimated memory of the series with its sample.
    pub(super) fn memory_bytes(&self) -> usize {
        SERIES_OVERHEAD_BYTES + self.text_bytes()
    }

    /// Orders series as the formats require: a family is contiguous, and so are the series of each histogram
    /// or summary, with ascending bounds.
    pub(super) fn page_order(&self, other: &Self) -> Ordering {
        let bound = |series: &Self| series.bound.as_ref().map_or(0.0, |bound| bound.number);

        self.family()
            .cmp(other.family())
            .then_with(|| self.labels.iter().cmp(other.labels.iter()))
            .then_with(|| self.name.cmp(&other.name))
            .then_with(|| bound(self).total_cmp(&bound(other)))
    }
}

/// Returns the family and type of a float series. The family follows from the series' name instead of the
/// metadata, because relabeling may have changed the name.
fn family_of(series: SeriesRef<'_>) -> (&str, MetricType) {
    let name = series.metric_name();
    let aggregate_stem = name.strip_suffix("_sum").or_else(|| name.strip_suffix("_count"));

    match series.metadata().map_or(MetricType::Unknown, |metadata| metadata.kind) {
        MetricType::Histogram => match aggregate_stem.or_else(|| name.strip_suffix("_bucket")) {
            Some(stem) => (stem, MetricType::Histogram),
            None => (name, MetricType::Unknown),
        },
        MetricType::Summary if series.get("quantile").is_some() => (name, MetricType::Summary),
        MetricType::Summary => match aggregate_stem {
            Some(stem) => (stem, MetricType::Summary),
            None => (name, MetricType::Unknown),
        },
        MetricType::Counter => (name, MetricType::Counter),
        MetricType::Gauge | MetricType::Info | MetricType::StateSet => (name, MetricType::Gauge),
        MetricType::GaugeHistogram | MetricType::Unknown => (name, MetricType::Unknown),
    }
}
