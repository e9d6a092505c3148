//! Stores the received metrics.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::exporter::{Families, Family, Kind, Metric, Points};

use super::counts::Counts;
use super::line::{Event, What};
use super::mapping::{Mapped, Mappings, Observer, Treatment};
use super::summary::Recent;

/// The maximum number of series. Further series are rejected and counted; they usually indicate IDs in metric
/// names.
const MAX_SERIES: usize = 1_000_000;

type Labels = BTreeMap<String, String>;

#[derive(Default)]
pub struct Store {
    families: BTreeMap<String, Sent>,
    len: usize,
}

/// A metric family: all series with one name.
struct Sent {
    kind: Kind,
    help: Arc<str>,
    series: HashMap<Labels, Series>,
}

struct Series {
    value: Value,
    last: Instant,
    ttl: Duration,
}

enum Value {
    Number(f64),
    Summary { recent: Recent, quantiles: Arc<[f64]>, sum: f64, count: f64 },
    Histogram { buckets: Arc<[f64]>, counts: Vec<f64>, sum: f64, count: f64 },
}

impl Store {
    pub fn take(&mut self, mut event: Event, mappings: &mut Mappings, counts: &mut Counts) {
        let mapped = mappings.find(&event);
        let (name, treatment) = match &*mapped {
            Mapped::Dropped => return counts.add_with("events_actions_total", "drop"),
            Mapped::Unmapped(treatment) => {
                counts.add("events_unmapped_total");
                (super::line::word(&event.name), treatment)
            }
            Mapped::Metric { name, labels, treatment } => {
                for (label, value) in labels {
                    if !treatment.honors_labels || !event.labels.contains_key(label) {
                        event.labels.insert(label.clone(), value.clone());
                    }
                }
                counts.add_times("events_actions_total", "map", event.times);
                (name.clone(), treatment)
            }
        };
        event.value *= treatment.scale;
        if name.is_empty() {
            return counts.add_with("events_error_total", "empty_metric_name");
        }
        if event.what == What::Counter && event.value < 0.0 {
            return counts.add_with("events_error_total", "illegal_negative_counter");
        }
        self.add(name, event, treatment, counts);
    }

    fn add(&mut self, name: String, event: Event, treatment: &Treatment, counts: &mut Counts) {
        let (kind, label, event_type) = match (event.what, &treatment.observer) {
            (What::Counter, _) => (Kind::Counter, "counter", "counter"),
            (What::Gauge { .. }, _) => (Kind::Gauge, "gauge", "gauge"),
            (What::Observer, Observer::Histogram { .. }) => (Kind::Histogram, "histogram", "observer"),
            (What::Observer, Observer::Summary { .. }) => (Kind::Summary, "summary", "observer"),
        };
        if self.conflicts(&name, kind) {
            return counts.add_with("events_conflict_total", event_type);
        }
        let sent = self.families.entry(name).or_insert_with(|| {
            counts.add_with("metrics_total", label);
            Sent { kind, help: treatment.help.clone(), series: HashMap::new() }
        });
        let is_new = !sent.series.contains_key(&event.labels);
        if is_new && self.len >= MAX_SERIES {
            return counts.add_with("events_error_total", "too_many_metrics");
        }
        self.len += usize::from(is_new);
        let series = sent.series.entry(event.labels).or_insert_with(|| Series {
            value: Value::new(kind, &treatment.observer),
            last: Instant::now(),
            ttl: treatment.ttl,
        });
        series.last = Instant::now();
        series.value.take(event.what, event.value, event.times);
        counts.add_times("events_total", event_type, event.times);
    }

    /// Returns whether the name is in use with another type, or collides with the `_bucket`, `_count` or
    /// `_sum` series of a histogram or summary.
    fn conflicts(&self, name: &str, kind: Kind) -> bool {
        let is_joined = |kind| matches!(kind, Kind::Histogram | Kind::Summary);
        let whole = ["_bucket", "_count", "_sum"].iter().find_map(|suffix| name.strip_suffix(suffix));
        self.families.get(name).is_some_and(|sent| sent.kind != kind)
            || whole.and_then(|whole| self.families.get(whole)).is_some_and(|sent| is_joined(sent.kind))
            || is_joined(kind)
                && ["_bucket", "_count", "_sum"]
                    .iter()
                    .any(|suffix| self.families.contains_key(&format!("{name}{suffix}")))
    }

    pub fn show(&mut self, out: &mut Families) {
        for sent in self.families.values_mut() {
            let before = sent.series.len();
            sent.series.retain(|_, series| series.ttl.is_zero() || series.last.elapsed() <= series.ttl);
            self.len -= before - sent.series.len();
        }
        self.families.retain(|_, sent| !sent.series.is_empty());
        for (name, sent) in &mut self.families {
            let metrics = sent.series.iter_mut().map(|(labels, series)| Metric {
                labels: labels.iter().map(|(name, value)| (name.clone().into(), value.clone())).collect(),
                timestamp: None,
                points: series.value.points(),
            });
            out.0.push(Family {
                name: name.clone().into(),
                help: Some(sent.help.to_string().into()),
                kind: Some(sent.kind),
                metrics: metrics.collect(),
            });
        }
    }
}

impl Value {
    fn new(kind: Kind, observer: &Observer) -> Self {
        match observer {
            Observer::Summary { quantiles, max_age, parts } if kind == Kind::Summary => Self::Summary {
                recent: Recent::new(*max_age, *parts),
                quantiles: quantiles.clone(),
                sum: 0.0,
                count: 0.0,
            },
            Observer::Histogram { buckets } if kind == Kind::Histogram => Self::Histogram {
                buckets: buckets.clone(),
                counts: vec![0.0; buckets.len()],
                sum: 0.0,
                count: 0.0,
            },
            _ => Self::Number(0.0),
        }
    }

    fn take(&mut self, what: What, value: f64, times: u32) {
        let weight = f64::from(times);
        match self {
            Self::Number(number) if matches!(what, What::Gauge { is_relative: false }) => *number = value,
            Self::Number(number) => *number += value,
            Self::Summary { recent, sum, count, .. } => {
                recent.observe(value, times);
                (*sum, *count) = (*sum + value * weight, *count + weight);
            }
            Self::Histogram { buckets, counts, sum, count } => {
                if let Some(own) = counts.get_mut(buckets.partition_point(|bound| *bound < value)) {
                    *own += weight;
                }
                (*sum, *count) = (*sum + value * weight, *count + weight);
            }
        }
    }

    fn points(&mut self) -> Points {
        match self {
            Self::Number(number) => Points::One(*number),
            Self::Summary { recent, quantiles, sum, count } => {
                let values = recent.quantiles(quantiles);
                Points::Many {
                    parts: quantiles.iter().copied().zip(values).collect(),
                    sum: *sum,
                    count: *count,
                }
            }
            Self::Histogram { buckets, counts, sum, count } => {
                let below = counts.iter().scan(0.0, |all, own| {
                    *all += own;
                    Some(*all)
                });
                Points::Many { parts: buckets.iter().copied().zip(below).collect(), sum: *sum, count: *count }
            }
        }
    }
}
