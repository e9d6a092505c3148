//! `extract_percentile_metric`: derives a gauge with a percentile of a histogram.

use otlp::encode::Number;
use otlp::{DataPoint, Entry, ExponentialPoint, HistogramPoint, Metric, MetricData, MetricKind};

use super::super::Arguments;
use super::{DerivedMetric, number_point};
use crate::error::RunError;
use crate::scratch::Scratch;

pub(super) fn check(arguments: &Arguments) -> Result<(), String> {
    let percentile = arguments.double_literal(0).unwrap_or(0.0);
    if percentile > 0.0 && percentile < 100.0 {
        Ok(())
    } else {
        Err(format!("{percentile} is not between 0 and 100"))
    }
}

pub(super) fn extract(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let Some(data) = entry.metric.data() else { return Ok(()) };
    if !matches!(data.kind(), MetricKind::Histogram | MetricKind::Exponential) {
        return Ok(());
    }
    let percentile = arguments.double_literal(0).unwrap_or(50.0);

    let mut points = Vec::new();
    for point in data.points() {
        let count = point.count().unwrap_or(0);
        let rank = (count as f64 * (percentile / 100.0)).ceil() as u64;
        let value = match &point {
            DataPoint::Histogram(point) if count > 0 => explicit_percentile(point, rank)?,
            DataPoint::Exponential(point) if count > 0 => exponential_percentile(point, rank)?,
            _ => None,
        };
        points.extend(value.map(|value| number_point(&point, Number::Double(value)).encode()));
    }
    if points.is_empty() {
        return Ok(());
    }

    let name = format!("p{percentile}");
    let description = entry.metric.description();
    let mut source = Metric::default();
    source.set_name(entry.metric.name());
    source.set_description(if description.is_empty() {
        name.clone()
    } else {
        format!("{description} ({name})")
    });
    source.set_unit(entry.metric.unit());

    let suffix = arguments
        .text_literal(1)
        .filter(|suffix| !suffix.is_empty())
        .map_or(format!("_{name}"), str::to_owned);
    DerivedMetric { suffix: &suffix, unit: None, data: MetricData::empty(MetricKind::Gauge), points }
        .add(&source, entry, scratch);
    Ok(())
}

/// Returns the bucket that contains the observation of rank `rank`, and the position within it from 0 to 1.
fn bucket(counts: &[u64], rank: u64) -> Result<(usize, f64), RunError> {
    let mut before = 0_u64;
    for (at, count) in counts.iter().enumerate() {
        if before.saturating_add(*count) >= rank {
            return Ok((at, (rank - before) as f64 / *count as f64));
        }
        before += count;
    }
    Err("the bucket counts sum to less than the histogram count".into())
}

fn explicit_percentile(point: &HistogramPoint<'_>, rank: u64) -> Result<Option<f64>, RunError> {
    let counts = point.bucket_counts();
    let bounds = point.explicit_bounds();
    let (min, max) = (point.min(), point.max());
    if counts.is_empty() {
        return Ok(None);
    }
    if counts.len() != bounds.len() + 1 {
        return Err(format!("a histogram has {} buckets, but {} bounds", counts.len(), bounds.len()).into());
    }
    let (at, fraction) = bucket(&counts, rank)?;
    let lower = match at.checked_sub(1) {
        Some(before) => bounds[before],
        None => match (min, bounds.first()) {
            (Some(min), None) => min,
            (None, None) => return Ok(None),
            (Some(min), Some(upper)) if min < *upper => min,
            (_, Some(upper)) if *upper < 0.0 => return Ok(Some(*upper)),
            _ => 0.0,
        },
    };
    let upper = bounds.get(at).copied().or(max.filter(|max| *max > lower || bounds.is_empty()));
    Ok(match upper {
        Some(upper) => Some(lower + fraction * (upper - lower)),
        None if bounds.is_empty() => None,
        None => Some(lower),
    })
}

fn exponential_percentile(point: &ExponentialPoint<'_>, rank: u64) -> Result<Option<f64>, RunError> {
    let positive_buckets = point.positive();
    let negative_buckets = point.negative();
    let positive = positive_buckets.bucket_counts();
    let negative = negative_buckets.bucket_counts();
    let zero = point.zero_count();
    if positive.is_empty() && negative.is_empty() && zero == 0 {
        return Ok(None);
    }
    let counts: Vec<u64> = negative.iter().rev().chain([&zero]).chain(&positive).copied().collect();
    let (at, fraction) = bucket(&counts, rank)?;
    let bound = |index: f64| (index * (-(point.scale() as f64)).exp2()).exp2();
    Ok(Some(if at < negative.len() {
        let index = negative_buckets.offset() as f64 + (negative.len() - 1 - at) as f64;
        -bound(index + 1.0 - fraction)
    } else if at == negative.len() {
        let threshold = point.zero_threshold();
        let lower = if negative.is_empty() && !positive.is_empty() { 0.0 } else { -threshold };
        let upper = if positive.is_empty() && !negative.is_empty() { 0.0 } else { threshold };
        lower + fraction * (upper - lower)
    } else {
        bound(positive_buckets.offset() as f64 + (at - negative.len() - 1) as f64 + fraction)
    }))
}
