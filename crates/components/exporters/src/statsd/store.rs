//! Stores the received metrics.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::exporter::{Families, Family, Kind, Metric, Points};
use component::{IdleEviction, StateCharge, StateLimit};

use super::line::{Event, EventKind};
use super::mapping::{MappingResult, Mappings, MetricSettings, Observer};
use super::stats::ExporterStats;
use super::summary::SlidingQuantiles;

/// The estimated overhead of a series, including its family and its copy during a scrape.
const SERIES_BYTES: usize = 768;
/// The estimated overhead of a label.
const LABEL_BYTES: usize = 256;
/// The estimated memory of a bucket or quantile during a scrape, without its name and labels.
const PART_BYTES: usize = 48;

type Labels = BTreeMap<String, String>;

pub struct Store {
    families: BTreeMap<String, StoredFamily>,
    limit: StateLimit,
    eviction: IdleEviction,
}

/// A metric family: all series with one name.
struct StoredFamily {
    kind: Kind,
    help: Arc<str>,
    series: HashMap<Labels, Series>,
    /// The distinct label names of the series. `statsd_exporter_metrics_total` counts each set once.
    label_names: HashSet<Vec<String>>,
}

struct Series {
    value: Value,
    updated_at: Instant,
    ttl: Duration,
    /// The estimated memory without the observations of a summary.
    base_bytes: usize,
    charge: StateCharge,
}

enum Value {
    Number(f64),
    Summary { window: SlidingQuantiles, quantiles: Arc<[f64]>, sum: f64, count: f64 },
    Histogram { buckets: Arc<[f64]>, bucket_counts: Vec<f64>, sum: f64, count: f64 },
}

impl Store {
    pub fn new(limit: StateLimit) -> Self {
        Self { families: BTreeMap::new(), limit, eviction: IdleEviction::default() }
    }

    pub fn record(&mut self, mut event: Event, mappings: &mut Mappings, counts: &mut ExporterStats) {
        let mapped = mappings.find(&event);
        let (name, settings) = match &*mapped {
            MappingResult::Dropped => {
                return counts.increment_labeled_by("events_actions_total", "drop", event.weight);
            }
            MappingResult::Unmapped(settings) => {
                counts.increment_by("events_unmapped_total", event.weight);
                (super::line::sanitize_name(&event.name), settings)
            }
            MappingResult::Metric { name, labels, settings } => {
                for (label, value) in labels {
                    if !settings.honors_labels || !event.labels.contains_key(label) {
                        event.labels.insert(label.clone(), value.clone());
                    }
                }
                counts.increment_labeled_by("events_actions_total", "map", event.weight);
                (name.clone(), settings)
            }
        };
        event.value *= settings.scale;
        if name.is_empty() {
            return counts.increment_labeled("events_error_total", "empty_metric_name");
        }
        if event.kind == EventKind::Counter && event.value < 0.0 {
            return counts.increment_labeled("events_error_total", "illegal_negative_counter");
        }
        self.add(name, event, settings, counts);
    }

    fn add(&mut self, name: String, event: Event, settings: &MetricSettings, stats: &mut ExporterStats) {
        let (kind, label, event_type) = match (event.kind, &settings.observer) {
            (EventKind::Counter, _) => (Kind::Counter, "counter", "counter"),
            (EventKind::Gauge { .. }, _) => (Kind::Gauge, "gauge", "gauge"),
            (EventKind::Observer, Observer::Histogram { .. }) => (Kind::Histogram, "histogram", "observer"),
            (EventKind::Observer, Observer::Summary { .. }) => (Kind::Summary, "summary", "observer"),
        };
        if self.conflicts(&name, kind) {
            return stats.increment_labeled_by("events_conflict_total", event_type, event.weight);
        }
        // A second `__name__`, `quantile` or `le` label would invalidate the whole scrape.
        if event.labels.keys().any(|key| key == "__name__" || kind.distribution_label() == Some(key.as_str()))
        {
            return stats.increment_labeled_by("events_error_total", "reserved_label", event.weight);
        }
        let is_new =
            !self.families.get(&name).is_some_and(|family| family.series.contains_key(&event.labels));
        let base_bytes = if is_new { base_bytes(&name, &event.labels, kind, &settings.observer) } else { 0 };
        if is_new && !self.admits(base_bytes) {
            return stats.increment_labeled("events_error_total", "too_many_metrics");
        }
        let family = self.families.entry(name).or_insert_with(|| StoredFamily {
            kind,
            help: settings.help.clone(),
            series: HashMap::new(),
            label_names: HashSet::new(),
        });
        if is_new && family.label_names.insert(event.labels.keys().cloned().collect()) {
            stats.increment_labeled("metrics_total", label);
        }
        let series = family.series.entry(event.labels).or_insert_with(|| Series {
            value: Value::new(kind, &settings.observer),
            updated_at: Instant::now(),
            ttl: settings.ttl,
            base_bytes,
            charge: self.limit.charge(base_bytes),
        });
        series.updated_at = Instant::now();
        let window_bytes = if let Value::Summary { window, .. } = &series.value { window.bytes() } else { 0 };
        series.value.record(event.kind, event.value, event.weight);
        if let Value::Summary { window, .. } = &mut series.value {
            // A window grows to many times its initial size, so admission alone does not bound the total.
            let growth = window.bytes().saturating_sub(window_bytes);
            if growth > 0 && !self.limit.fits(growth) {
                window.clear();
                window.observe(event.value, 1);
            }
            series.charge.resize(series.base_bytes + window.bytes());
        }
        stats.increment_labeled_by("events_total", event_type, event.weight);
    }

    /// Returns whether a new series of `bytes` is admitted. Idle series are evicted if necessary.
    fn admits(&mut self, bytes: usize) -> bool {
        let series = self.families.values().flat_map(|family| family.series.values());
        let usages = series.map(|series| series.charge.usage(series.updated_at));
        if self.eviction.is_due(&self.limit, bytes)
            && let Some(newest) = self.eviction.select(&self.limit, bytes, usages)
        {
            self.retain(|series| series.updated_at > newest);
        }

        self.limit.allows(bytes)
    }

    /// Removes the series that `keep` rejects, and the families that have no others.
    fn retain(&mut self, keep: impl Fn(&Series) -> bool) {
        for family in self.families.values_mut() {
            let before = family.series.len();
            family.series.retain(|_, series| keep(series));
            if family.series.len() < before {
                family.label_names =
                    family.series.keys().map(|labels| labels.keys().cloned().collect()).collect();
            }
        }
        self.families.retain(|_, family| !family.series.is_empty());
    }

    /// Returns whether the name is in use with another type, or collides with the `_bucket`, `_count` or
    /// `_sum` series of a histogram or summary.
    fn conflicts(&self, name: &str, kind: Kind) -> bool {
        let has_suffixes = |kind| matches!(kind, Kind::Histogram | Kind::Summary);
        let base_name = ["_bucket", "_count", "_sum"].iter().find_map(|suffix| name.strip_suffix(suffix));
        if let Some(family) = self.families.get(name) {
            return family.kind != kind;
        }
        let base_family = base_name.and_then(|base_name| self.families.get(base_name));
        if base_family.is_some_and(|family| has_suffixes(family.kind)) {
            return true;
        }
        let is_taken = |suffix: &str| self.families.contains_key(&format!("{name}{suffix}"));
        has_suffixes(kind)
            && (is_taken("_count") || is_taken("_sum") || (kind == Kind::Histogram && is_taken("_bucket")))
    }

    /// Writes the series that have not expired, for a scrape at `now`.
    pub fn write_metrics(&mut self, now: Instant, out: &mut Families) {
        self.retain(|series| series.ttl.is_zero() || now - series.updated_at <= series.ttl);
        self.eviction.record_read(now);

        for (name, family) in &mut self.families {
            let metrics = family.series.iter_mut().map(|(labels, series)| Metric {
                labels: labels.iter().map(|(name, value)| (name.clone().into(), value.clone())).collect(),
                timestamp: None,
                points: series.value.points(),
            });
            out.0.push(Family {
                name: name.clone().into(),
                help: Some(family.help.to_string().into()),
                kind: Some(family.kind),
                metrics: metrics.collect(),
            });
        }
    }
}

/// Estimates the memory of a series. A scrape repeats the name and labels for each bucket or quantile.
fn base_bytes(name: &str, labels: &Labels, kind: Kind, observer: &Observer) -> usize {
    let parts = match observer {
        Observer::Summary { quantiles, .. } if kind == Kind::Summary => quantiles.len() + 2,
        Observer::Histogram { buckets } if kind == Kind::Histogram => buckets.len() + 3,
        _ => 1,
    };
    let text = name.len() + labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
    SERIES_BYTES + labels.len() * LABEL_BYTES + 2 * text + parts * (PART_BYTES + text)
}

impl Value {
    fn new(kind: Kind, observer: &Observer) -> Self {
        match observer {
            Observer::Summary { quantiles, max_age, age_buckets: parts } if kind == Kind::Summary => {
                Self::Summary {
                    window: SlidingQuantiles::new(*max_age, *parts),
                    quantiles: quantiles.clone(),
                    sum: 0.0,
                    count: 0.0,
                }
            }
            Observer::Histogram { buckets } if kind == Kind::Histogram => Self::Histogram {
                buckets: buckets.clone(),
                bucket_counts: vec![0.0; buckets.len()],
                sum: 0.0,
                count: 0.0,
            },
            _ => Self::Number(0.0),
        }
    }

    fn record(&mut self, kind: EventKind, value: f64, times: u32) {
        let weight = f64::from(times);
        match self {
            Self::Number(number) if matches!(kind, EventKind::Gauge { is_relative: false }) => {
                *number = value
            }
            Self::Number(number) => *number += value,
            Self::Summary { window, sum, count, .. } => {
                window.observe(value, times);
                (*sum, *count) = (*sum + value * weight, *count + weight);
            }
            Self::Histogram { buckets, bucket_counts: counts, sum, count } => {
                if let Some(bucket_count) = counts.get_mut(buckets.partition_point(|bound| *bound < value)) {
                    *bucket_count += weight;
                }
                (*sum, *count) = (*sum + value * weight, *count + weight);
            }
        }
    }

    fn points(&mut self) -> Points {
        match self {
            Self::Number(number) => Points::Single(*number),
            Self::Summary { window, quantiles, sum, count } => {
                let values = window.quantiles(quantiles);
                Points::Distribution {
                    parts: quantiles.iter().copied().zip(values).collect(),
                    sum: *sum,
                    count: *count,
                }
            }
            Self::Histogram { buckets, bucket_counts: counts, sum, count } => {
                let cumulative = counts.iter().scan(0.0, |total, bucket_count| {
                    *total += bucket_count;
                    Some(*total)
                });
                Points::Distribution {
                    parts: buckets.iter().copied().zip(cumulative).collect(),
                    sum: *sum,
                    count: *count,
                }
            }
        }
    }
}
