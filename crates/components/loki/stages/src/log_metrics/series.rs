//! Stores and exports the series of `stage.metrics`.
//!
//! The series carry the labels of the lines, whose names are not known in advance, so the metric types of the
//! `prometheus` crate cannot be used.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Instant;

use component::{IdleEviction, StateCharge, StateLimit};
use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType};

use super::MetricBlock;
use crate::names::is_name;
use crate::row::{Row, Text};

/// The maximum number of series per metric. A label that differs on every line would otherwise exhaust the
/// memory of the scrapers.
const MAX_SERIES: usize = 50_000;
/// The estimated overhead of a series, including its copy while `/metrics` is served.
const SERIES_BYTES: usize = 512;

/// A stage's handle to a metric. Dropping the last handle removes the metric's series.
pub(super) struct MetricHandle(pub(super) CustomMetric);

impl Drop for MetricHandle {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.handle_count -= 1;
        if state.handle_count == 0 {
            *state = MetricState::default();
        }
    }
}

/// The update that a line applies to a metric.
#[derive(Clone, Copy)]
pub(super) enum MetricUpdate {
    Add(f64),
    Set(f64),
    Observe(f64),
}

/// A metric and its series.
#[derive(Clone)]
pub(super) struct CustomMetric {
    pub(super) desc: Desc,
    state: Arc<Mutex<MetricState>>,
}

#[derive(Default)]
struct MetricState {
    /// The number of stages that use the metric. During a reload, the old and new stages overlap.
    handle_count: usize,
    block: Option<MetricBlock>,
    series_by_key: HashMap<u64, Series>,
    eviction: IdleEviction,
}

struct Series {
    labels: Vec<(String, String)>,
    /// The value, or the sum of a histogram.
    value: f64,
    /// The cumulative bucket counts of a histogram.
    buckets: Vec<u64>,
    count: u64,
    updated_at: Instant,
    charge: StateCharge,
}

impl CustomMetric {
    pub(super) fn new(desc: Desc) -> Self {
        Self { desc, state: Arc::default() }
    }

    /// Acquires a handle. The series are reset if the metric type or the histogram buckets have changed.
    pub(super) fn acquire(self, block: &MetricBlock) -> MetricHandle {
        let is_same = |current: &MetricBlock| match (current, block) {
            (MetricBlock::Histogram(current), MetricBlock::Histogram(block)) => {
                current.buckets == block.buckets
            }
            _ => std::mem::discriminant(current) == std::mem::discriminant(block),
        };
        let mut state = self.state.lock();
        if !state.block.as_ref().is_some_and(is_same) {
            state.series_by_key.clear();
        }
        state.block = Some(block.clone());
        state.handle_count += 1;
        drop(state);
        MetricHandle(self)
    }

    /// Returns the sorted labels of a row's series. Names that the metric itself uses are omitted, because a
    /// duplicate label name invalidates the whole exposition.
    fn series_labels<'a>(&self, row: &Row<'a>, is_histogram: bool) -> Vec<(Text<'a>, Text<'a>)> {
        let is_reserved = |name: &str| {
            name.starts_with("__")
                || (is_histogram && name == "le")
                || self.desc.const_label_pairs.iter().any(|pair| pair.name() == name)
        };
        let mut labels = row.labels.all();
        labels.retain(|(name, _)| is_name(name) && !is_reserved(name));
        labels.sort_unstable();
        labels
    }

    /// Returns false if the row needs a new series and the metric has [`MAX_SERIES`]. `limit` reports its own
    /// rejections.
    pub(super) fn apply(&self, row: &Row<'_>, update: MetricUpdate, limit: &StateLimit) -> bool {
        let labels = self.series_labels(row, matches!(update, MetricUpdate::Observe(_)));
        let mut hasher = DefaultHasher::new();
        labels.hash(&mut hasher);
        let key = hasher.finish();
        let mut state = self.state.lock();
        let MetricState { block, series_by_key, eviction, .. } = &mut *state;
        if series_by_key.len() >= MAX_SERIES && !series_by_key.contains_key(&key) {
            return false;
        }
        let bounds = match block {
            Some(MetricBlock::Histogram(block)) => block.bounds(),
            _ => &[],
        };
        let text_bytes: usize = labels.iter().map(|(name, value)| name.len() + value.len()).sum();
        // The exposition repeats the labels for each bucket.
        let bytes = SERIES_BYTES + 128 * labels.len() + (bounds.len() + 3) * (text_bytes + 64);
        if !series_by_key.contains_key(&key) {
            let usages = series_by_key.values().map(|series| series.charge.usage(series.updated_at));
            if eviction.is_due(limit, bytes)
                && let Some(newest) = eviction.select(limit, bytes, usages)
            {
                series_by_key.retain(|_, series| series.updated_at > newest);
            }

            if !limit.allows(bytes) {
                return true;
            }
        }

        let series = series_by_key.entry(key).or_insert_with(|| {
            let labels: Vec<(String, String)> =
                labels.into_iter().map(|(name, value)| (name.into_owned(), value.into_owned())).collect();
            Series {
                labels,
                value: 0.0,
                buckets: Vec::new(),
                count: 0,
                updated_at: Instant::now(),
                charge: limit.charge(bytes),
            }
        });
        series.updated_at = Instant::now();
        match update {
            MetricUpdate::Add(number) => series.value += number,
            MetricUpdate::Set(number) => series.value = number,
            MetricUpdate::Observe(number) => {
                series.value += number;
                series.count += 1;
                series.buckets.resize(bounds.len(), 0);
                for (bucket, bound) in series.buckets.iter_mut().zip(bounds) {
                    *bucket += u64::from(number <= *bound);
                }
            }
        }
        true
    }
}

impl Collector for CustomMetric {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut state = self.state.lock();
        let MetricState { block: Some(block), series_by_key, eviction, .. } = &mut *state else {
            return Vec::new();
        };
        let idle = block.common().max_idle();
        let metrics: Vec<Metric> =
            series_by_key.values().map(|series| series.metric(block, &self.desc)).collect();
        series_by_key.retain(|_, series| series.updated_at.elapsed() < idle);
        eviction.record_read(Instant::now());
        if metrics.is_empty() {
            return Vec::new();
        }
        let mut family = MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(match block {
            MetricBlock::Counter(_) => MetricType::COUNTER,
            MetricBlock::Gauge(_) => MetricType::GAUGE,
            MetricBlock::Histogram(_) => MetricType::HISTOGRAM,
        });
        family.set_metric(metrics);
        vec![family]
    }
}

impl Series {
    fn metric(&self, block: &MetricBlock, desc: &Desc) -> Metric {
        let pair = |(name, value): &(String, String)| {
            let mut pair = LabelPair::default();
            pair.set_name(name.clone());
            pair.set_value(value.clone());
            pair
        };
        let mut metric = Metric::default();
        metric.set_label(self.labels.iter().map(pair).chain(desc.const_label_pairs.clone()).collect());
        match block {
            MetricBlock::Counter(_) => {
                let mut counter = Counter::default();
                counter.set_value(self.value);
                metric.set_counter(counter);
            }
            MetricBlock::Gauge(_) => {
                let mut gauge = Gauge::default();
                gauge.set_value(self.value);
                metric.set_gauge(gauge);
            }
            MetricBlock::Histogram(block) => {
                let bucket = |(bound, count): (&f64, &u64)| {
                    let mut bucket = Bucket::default();
                    bucket.set_upper_bound(*bound);
                    bucket.set_cumulative_count(*count);
                    bucket
                };
                let mut histogram = Histogram::default();
                histogram.set_sample_count(self.count);
                histogram.set_sample_sum(self.value);
                histogram.set_bucket(block.bounds().iter().zip(&self.buckets).map(bucket).collect());
                metric.set_histogram(histogram);
            }
        }
        metric
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::{process, send_lines, setup};

    #[test]
    fn idle_series_yields_to_a_new_one_after_a_scrape() {
        let stages = r#"
            stage.regex { expression = "(?P<pod>.+)" }
            stage.labels { values = {pod = ""} }
            stage.metrics {
                metric.counter {
                    name              = "lines"
                    action            = "inc"
                    match_all         = true
                    max_idle_duration = "24h"
                }
            }
        "#;
        let setup = setup();
        let process = process(stages, &setup);
        let exposed = || ["old", "new"].map(|pod| setup.metrics().text().contains(&format!("pod=\"{pod}\"")));
        send_lines(&process, &setup, &["old"]);

        // Limits with the same state name share their total.
        let limit = StateLimit::new(&setup, "series", 8).unwrap();
        let _others = limit.charge(limit.max_bytes() - 2 * SERIES_BYTES - 512);
        send_lines(&process, &setup, &["new"]);
        assert_eq!(exposed(), [true, false]);

        let metric = setup.metrics().custom("loki_process_custom_lines", "", |_| panic!("not registered"));
        let metric: CustomMetric = metric.unwrap();
        metric.state.lock().eviction.record_read(Instant::now() + Duration::from_secs(301));
        send_lines(&process, &setup, &["new"]);
        assert_eq!(exposed(), [false, true]);
    }
}
