//! Determines whether series are counters or gauges: from their metadata, or else from naming conventions.

use std::cell::OnceCell;

use hashbrown::HashMap;
use model::labels::METRIC_NAME;
use model::{Batch, MetricType, ResetHint, SeriesRef};

/// How the values of a series can be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeriesType {
    /// Includes histograms, and the sum and count of a summary.
    Counter,
    Gauge,
    Quantile,
    Unknown,
}

impl SeriesType {
    /// Returns the type that a series has by itself.
    pub(crate) fn of(series: SeriesRef<'_>) -> Self {
        let name = series.metric_name();

        match series.metadata().map(|metadata| metadata.kind).unwrap_or_default() {
            MetricType::Summary | MetricType::Unknown if series.get("quantile").is_some() => Self::Quantile,
            MetricType::Counter | MetricType::Histogram | MetricType::Summary => Self::Counter,
            MetricType::Unknown if name.ends_with("_total") || is_bucket(series) => Self::Counter,
            MetricType::Unknown => Self::Unknown,
            MetricType::Gauge | MetricType::GaugeHistogram | MetricType::Info | MetricType::StateSet => {
                Self::Gauge
            }
        }
    }
}

pub(crate) fn is_bucket(series: SeriesRef<'_>) -> bool {
    series.metric_name().ends_with("_bucket") && series.get("le").is_some()
}

/// The types of a batch's metrics, which are determined at the first lookup.
pub(crate) struct BatchTypes<'a> {
    batch: &'a Batch,
    by_name: OnceCell<HashMap<&'a str, SeriesType>>,
}

impl<'a> BatchTypes<'a> {
    pub(crate) fn new(batch: &'a Batch) -> Self {
        Self { batch, by_name: OnceCell::new() }
    }

    /// Returns the type of the series with the labels that `get` returns.
    pub(crate) fn of<'l>(&self, get: impl Fn(&str) -> Option<&'l str>) -> SeriesType {
        let by_name = self.by_name.get_or_init(|| self.collect());
        let name = get(METRIC_NAME).unwrap_or_default();

        // Many gauges end in `_count`, but only histograms and summaries have both suffixes. A sender may
        // split them across requests, and a type must not depend on that.
        let has_sibling = |own: &str, other: &str| {
            name.strip_suffix(own)
                .filter(|_| self.batch.slot.is_some())
                .is_some_and(|family| by_name.contains_key(format!("{family}{other}").as_str()))
        };
        match by_name.get(name).copied().unwrap_or(SeriesType::Unknown) {
            SeriesType::Unknown if has_sibling("_count", "_sum") || has_sibling("_sum", "_count") => {
                SeriesType::Counter
            }
            known => known,
        }
    }

    fn collect(&self) -> HashMap<&'a str, SeriesType> {
        let mut by_name = HashMap::new();
        for (row, series) in (0..).zip(self.batch.layout.iter()) {
            by_name.entry(series.metric_name()).or_insert_with(|| {
                match self.batch.details.as_deref().and_then(|details| details.histogram(row)) {
                    Some(histogram) if histogram.reset_hint == ResetHint::Gauge => SeriesType::Gauge,
                    Some(_) => SeriesType::Counter,
                    None => SeriesType::of(series),
                }
            });
        }
        by_name
    }
}
