//! `extract_percentile_metric`: derives a gauge with a percentile of a histogram.

use otlp::{Entry, Message, MetricKind, Value};
use proto::wire::signed;

use super::super::Arguments;
use super::{DerivedMetric, number_point, points_in};
use crate::context::EntryPart;
use crate::error::RunError;
use crate::points::{data_of, fixed64s, varints};
use crate::scratch::Scratch;
use crate::write::set_text;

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
    let (Some(shape @ (MetricKind::Histogram | MetricKind::Exponential)), data) =
        data_of(EntryPart::Item, entry)
    else {
        return Ok(());
    };
    let percentile = arguments.double_literal(0).unwrap_or(50.0);
    let mut points = Vec::new();
    for point in points_in(&data) {
        let point = Message::new(&point);
        let count = point.number(4);
        let rank = (count as f64 * (percentile / 100.0)).ceil() as u64;
        let value = match shape {
            _ if count == 0 => None,
            MetricKind::Histogram => explicit_percentile(&point, rank)?,
            _ => exponential_percentile(&point, rank)?,
        };
        points.extend(value.map(|value| number_point(&point, shape, Value::Double(value), None)));
    }
    if points.is_empty() {
        return Ok(());
    }
    let name = format!("p{percentile}");
    let mut source = Message::default();
    set_text(&mut source, 1, entry.item.text(1));
    let old = entry.item.text(2);
    set_text(
        &mut source,
        2,
        if old.is_empty() { name.clone().into() } else { format!("{old} ({name})").into() },
    );
    set_text(&mut source, 3, entry.item.text(3));
    let suffix = arguments
        .text_literal(1)
        .filter(|suffix| !suffix.is_empty())
        .map_or(format!("_{name}"), str::to_owned);
    DerivedMetric { suffix: &suffix, unit: None, shape: MetricKind::Gauge, data_fields: (0, false), points }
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

fn explicit_percentile(point: &Message<'_>, rank: u64) -> Result<Option<f64>, RunError> {
    let counts = fixed64s(point, 6);
    let bounds: Vec<f64> = fixed64s(point, 7).into_iter().map(f64::from_bits).collect();
    let (min, max) = (point.double(11), point.double(12));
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

fn exponential_percentile(point: &Message<'_>, rank: u64) -> Result<Option<f64>, RunError> {
    let read_buckets = |number: u32| {
        let content = point.bytes(number);
        let buckets = Message::new(&content);
        (signed(buckets.number(1)), varints(&buckets, 2))
    };
    let ((positive_offset, positive), (negative_offset, negative)) = (read_buckets(8), read_buckets(9));
    let zero = point.number(7);
    if positive.is_empty() && negative.is_empty() && zero == 0 {
        return Ok(None);
    }
    let counts: Vec<u64> = negative.iter().rev().chain([&zero]).chain(&positive).copied().collect();
    let (at, fraction) = bucket(&counts, rank)?;
    let bound = |index: f64| (index * (-(signed(point.number(6)) as f64)).exp2()).exp2();
    Ok(Some(if at < negative.len() {
        let index = negative_offset as f64 + (negative.len() - 1 - at) as f64;
        -bound(index + 1.0 - fraction)
    } else if at == negative.len() {
        let threshold = point.double(14).unwrap_or_default();
        let lower = if negative.is_empty() && !positive.is_empty() { 0.0 } else { -threshold };
        let upper = if positive.is_empty() && !negative.is_empty() { 0.0 } else { threshold };
        lower + fraction * (upper - lower)
    } else {
        bound(positive_offset as f64 + (at - negative.len() - 1) as f64 + fraction)
    }))
}
