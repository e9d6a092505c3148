//! Converts Cloud Monitoring time series, and accumulates `DELTA` series into counters.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use component::exporter::{Kind, Points};
use component::{IdleEviction, StateCharge, StateLimit};
use jiff::Timestamp;
use serde_json::Value;

use crate::cloud_api::{LabelMap, SeriesSet, items, text};

/// A `DELTA` series without new points is forgotten after this time, as in Alloy.
const DELTA_TTL: Duration = Duration::from_secs(30 * 60);
/// Bounds the allocation for a distribution. The API allows 200 buckets for custom metrics.
const MAX_BUCKETS: f64 = 10_000.0;
const MINUTE_MS: i64 = 60_000;

/// A time series with Prometheus names.
pub(super) struct Series {
    pub(super) name: String,
    pub(super) labels: LabelMap,
    pub(super) is_delta: bool,
    /// The end time in milliseconds and the value of each point, newest first as the API returns them.
    pub(super) points: Vec<(i64, Points)>,
    help: String,
    kind: Kind,
}

impl Series {
    /// Returns `None` for a series that has no numeric values.
    pub(super) fn parse(descriptor: &Value, series: &Value) -> Option<Self> {
        let metric_kind = text(&series["metricKind"]);
        let kind = match (metric_kind, text(&series["valueType"])) {
            ("GAUGE" | "DELTA" | "CUMULATIVE", "DISTRIBUTION") => Kind::Histogram,
            ("GAUGE", _) => Kind::Gauge,
            ("DELTA" | "CUMULATIVE", _) => Kind::Counter,
            _ => return None,
        };
        let points: Vec<(i64, Points)> = items(&series["points"]).iter().filter_map(point).collect();
        if points.is_empty() {
            return None;
        }
        let (metric, resource) = (&series["metric"], &series["resource"]);
        let mut labels = LabelMap::from([("unit".to_owned(), text(&descriptor["unit"]).to_owned())]);
        for (name, value) in
            [metric, resource].into_iter().filter_map(|part| part["labels"].as_object()).flatten()
        {
            labels.entry(model::labels::sanitized(name)).or_insert_with(|| text(value).to_owned());
        }
        let name = snake_case(&format!("stackdriver/{}/{}", text(&resource["type"]), text(&metric["type"])));
        let help = text(&descriptor["description"]).to_owned();
        Some(Self { name, labels, is_delta: metric_kind == "DELTA", points, help, kind })
    }

    pub(super) fn write_newest(self, output: &mut SeriesSet) {
        if let Some((time, value)) = self.points.into_iter().max_by_key(|(time, _)| *time) {
            output.insert(self.name, &self.help, self.kind, self.labels, Some(time), value);
        }
    }
}

/// Splits a name at punctuation, around digits and at camel-case boundaries, and joins the words with `_`.
pub(super) fn snake_case(name: &str) -> String {
    let bytes = name.as_bytes();
    let mut result = String::new();
    for (index, byte) in bytes.iter().enumerate().filter(|(_, byte)| byte.is_ascii_alphanumeric()) {
        let previous = bytes[..index].last().copied().unwrap_or_default();
        let precedes_lowercase = bytes.get(index + 1).is_some_and(u8::is_ascii_lowercase);
        let continues_word = match byte {
            b'0'..=b'9' => previous.is_ascii_digit(),
            b'A'..=b'Z' => previous.is_ascii_uppercase() && !precedes_lowercase,
            _ => previous.is_ascii_alphabetic(),
        };
        if !continues_word && !result.is_empty() {
            result.push('_');
        }
        result.push(char::from(byte.to_ascii_lowercase()));
    }
    result
}

/// Reads a number. The API encodes 64-bit integers and non-finite values as strings.
fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

fn point(point: &Value) -> Option<(i64, Points)> {
    let time = text(&point["interval"]["endTime"]).parse::<Timestamp>().ok()?.as_millisecond();
    let value = &point["value"];
    let scalar = number(&value["int64Value"])
        .or_else(|| number(&value["doubleValue"]))
        .or_else(|| value["boolValue"].as_bool().map(|flag| f64::from(u8::from(flag))));
    Some((time, scalar.map(Points::Single).or_else(|| distribution(&value["distributionValue"]))?))
}

/// Converts a distribution to cumulative buckets. The API omits zero fields and trailing empty buckets.
fn distribution(value: &Value) -> Option<Points> {
    let field = |object: &Value, name: &str| number(&object[name]).unwrap_or_default();
    let indexes = |object: &Value| 0..=field(object, "numFiniteBuckets").min(MAX_BUCKETS) as i32;
    let options = &value["bucketOptions"];
    let bounds: Vec<f64> = if let Some(linear) = options.get("linearBuckets") {
        indexes(linear)
            .map(|index| field(linear, "offset") + f64::from(index) * field(linear, "width"))
            .collect()
    } else if let Some(growth) = options.get("exponentialBuckets") {
        indexes(growth)
            .map(|index| field(growth, "scale") * field(growth, "growthFactor").powi(index))
            .collect()
    } else {
        items(&options.get("explicitBuckets")?["bounds"]).iter().filter_map(number).collect()
    };
    let (mut parts, mut total) = (Vec::with_capacity(bounds.len()), 0.0);
    for (index, bound) in bounds.into_iter().enumerate() {
        total += number(&value["bucketCounts"][index]).unwrap_or_default();
        parts.push((bound, total));
    }
    let count = field(value, "count");
    Some(Points::Distribution { parts, sum: field(value, "mean") * count, count })
}

/// The running totals of a project's `DELTA` series.
#[derive(Default)]
pub(super) struct Deltas {
    totals: HashMap<(String, LabelMap), Total>,
    eviction: IdleEviction,
}

struct Total {
    help: String,
    kind: Kind,
    value: Points,
    /// The end time of the newest point in `value`, in milliseconds.
    time: i64,
    /// The timestamp of the exposed sample, in milliseconds. It can be ahead of `time` after an idle scrape.
    sample_time: i64,
    updated: Instant,
    /// The age of the newest point when it was added, in milliseconds.
    lag: i64,
    /// When the API last returned the series. Until its points have left the queried interval, an evicted
    /// series would return and count one of them again.
    returned: Instant,
    charge: StateCharge,
}

impl Deltas {
    /// Adds the points that are newer than the total. A new series starts at its newest point.
    pub(super) fn add(&mut self, series: Series, limit: &StateLimit) {
        let Series { name, labels, mut points, help, kind, .. } = series;
        points.sort_by_key(|(time, _)| *time);
        let (updated, now) = (Instant::now(), Timestamp::now().as_millisecond());
        let key = (name, labels);

        if let Some(total) = self.totals.get_mut(&key) {
            total.returned = updated;
            for (time, value) in points {
                if time > total.time {
                    accumulate(&mut total.value, value);
                    (total.time, total.updated, total.lag) = (time, updated, now - time);
                    // Receivers reject a changed value whose timestamp has not advanced.
                    total.sample_time = time.max(total.sample_time + 1);
                }
            }
            return;
        }

        let Some((time, value)) = points.pop() else { return };
        let (name, labels) = &key;
        let label_bytes: usize = labels.iter().map(|(name, value)| name.len() + value.len() + 64).sum();
        let buckets = if let Points::Distribution { parts, .. } = &value { parts.len() } else { 0 };

        // Each scrape makes a copy.
        let bytes = 2 * (512 + name.len() + help.len() + label_bytes + 16 * buckets);
        let Some(charge) = self.admit(bytes, limit) else { return };

        let lag = now - time;
        let total =
            Total { help, kind, value, time, sample_time: time, updated, lag, returned: updated, charge };
        self.totals.insert(key, total);
    }

    /// Charges a new series. Idle series are evicted if necessary.
    fn admit(&mut self, bytes: usize, limit: &StateLimit) -> Option<StateCharge> {
        let usages = self.totals.values().map(|total| total.charge.usage(total.returned));
        if self.eviction.is_due(limit, bytes)
            && let Some(newest) = self.eviction.select(limit, bytes, usages)
        {
            self.totals.retain(|_, total| total.returned > newest);
        }

        limit.admit(bytes)
    }

    /// Writes all totals. One that has not changed since `started` gets an advancing timestamp, so that it
    /// does not become stale. That timestamp keeps the series' lag, so that it stays close to later points.
    pub(super) fn write(&mut self, started: Instant, output: &mut SeriesSet) {
        self.totals.retain(|_, total| total.updated.elapsed() < DELTA_TTL);

        // The series that this scrape has returned are live, however long ago the next one begins.
        self.eviction.record_read(started);

        let truncate = |milliseconds: i64| milliseconds / MINUTE_MS * MINUTE_MS;
        let now = truncate(Timestamp::now().as_millisecond());
        for ((name, labels), total) in &mut self.totals {
            if total.updated < started {
                total.sample_time = total.sample_time.max(now - truncate(total.lag));
            }
            output.insert(
                name.clone(),
                &total.help,
                total.kind,
                labels.clone(),
                Some(total.sample_time),
                total.value.clone(),
            );
        }
    }
}

/// Adds `delta` to `total`. A change of the bucket layout restarts the total.
fn accumulate(total: &mut Points, mut delta: Points) {
    match (&mut delta, &*total) {
        (Points::Single(value), Points::Single(previous)) => *value += previous,
        (
            Points::Distribution { parts, sum, count },
            Points::Distribution { parts: old_parts, sum: old_sum, count: old_count },
        ) if parts.iter().map(|part| part.0).eq(old_parts.iter().map(|part| part.0)) => {
            for (part, old_part) in parts.iter_mut().zip(old_parts) {
                part.1 += old_part.1;
            }
            *sum += old_sum;
            *count += old_count;
        }
        _ => {}
    }
    *total = delta;
}
