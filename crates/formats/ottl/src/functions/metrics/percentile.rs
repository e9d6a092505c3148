//! `extract_percentile_metric`: derives a gauge with a percentile of a histogram.

use otlp::{Entry, Message, Shape, Value};
use proto::wire::signed;

use super::super::Arguments;
use super::{New, number_point, points_in};
use crate::context::Part;
use crate::error::RunError;
use crate::points::{data_of, fixed, varints};
use crate::scratch::Scratch;
use crate::write::set_text;

pub(super) fn check(arguments: &Arguments) -> Result<(), String> {
    let percentile = arguments.number(0).unwrap_or(0.0);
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
    let (Some(shape @ (Shape::Histogram | Shape::Exponential)), data) = data_of(Part::Item, entry) else {
        return Ok(());
    };
    let percentile = arguments.number(0).unwrap_or(50.0);
    let mut points = Vec::new();
    for point in points_in(&data) {
        let point = Message::new(&point);
        let count = point.number(4);
        let wanted = (count as f64 * (percentile / 100.0)).ceil() as u64;
        let value = match shape {
            _ if count == 0 => None,
            Shape::Histogram => with_bounds(&point, wanted)?,
            _ => with_scale(&point, wanted)?,
        };
        points.extend(value.map(|value| number_point(&point, shape, Value::Double(value), None)));
    }
    if points.is_empty() {
        return Ok(());
    }
    let name = format!("p{percentile}");
    let mut about = Message::default();
    set_text(&mut about, 1, entry.item.text(1));
    let old = entry.item.text(2);
    set_text(
        &mut about,
        2,
        if old.is_empty() { name.clone().into() } else { format!("{old} ({name})").into() },
    );
    set_text(&mut about, 3, entry.item.text(3));
    let suffix =
        arguments.word(1).filter(|suffix| !suffix.is_empty()).map_or(format!("_{name}"), str::to_owned);
    New { suffix: &suffix, unit: None, shape: Shape::Gauge, common: (0, false), points }
        .add(&about, entry, scratch);
    Ok(())
}

/// Returns the bucket that contains the observation of rank `wanted`, and the position within it from 0 to 1.
fn bucket(counts: &[u64], wanted: u64) -> Result<(usize, f64), RunError> {
    let mut before = 0_u64;
    for (at, count) in counts.iter().enumerate() {
        if before.saturating_add(*count) >= wanted {
            return Ok((at, (wanted - before) as f64 / *count as f64));
        }
        before += count;
    }
    Err("the bucket counts sum to less than the histogram count".into())
}

fn with_bounds(point: &Message<'_>, wanted: u64) -> Result<Option<f64>, RunError> {
    let counts = fixed(point, 6);
    let bounds: Vec<f64> = fixed(point, 7).into_iter().map(f64::from_bits).collect();
    let (min, max) = (point.double(11), point.double(12));
    if counts.is_empty() {
        return Ok(None);
    }
    if counts.len() != bounds.len() + 1 {
        return Err(format!("a histogram has {} buckets, but {} bounds", counts.len(), bounds.len()).into());
    }
    let (at, share) = bucket(&counts, wanted)?;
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
        Some(upper) => Some(lower + share * (upper - lower)),
        None if bounds.is_empty() => None,
        None => Some(lower),
    })
}

fn with_scale(point: &Message<'_>, wanted: u64) -> Result<Option<f64>, RunError> {
    let side = |number: u32| {
        let content = point.bytes(number);
        let buckets = Message::new(&content);
        (signed(buckets.number(1)), varints(&buckets, 2))
    };
    let ((above_at, above), (below_at, below)) = (side(8), side(9));
    let zero = point.number(7);
    if above.is_empty() && below.is_empty() && zero == 0 {
        return Ok(None);
    }
    let counts: Vec<u64> = below.iter().rev().chain([&zero]).chain(&above).copied().collect();
    let (at, share) = bucket(&counts, wanted)?;
    let bound = |index: f64| (index * (-(signed(point.number(6)) as f64)).exp2()).exp2();
    Ok(Some(if at < below.len() {
        let index = below_at as f64 + (below.len() - 1 - at) as f64;
        -bound(index + 1.0 - share)
    } else if at == below.len() {
        let threshold = point.double(14).unwrap_or_default();
        let lower = if below.is_empty() && !above.is_empty() { 0.0 } else { -threshold };
        let upper = if above.is_empty() && !below.is_empty() { 0.0 } else { threshold };
        lower + share * (upper - lower)
    } else {
        bound(above_at as f64 + (at - below.len() - 1) as f64 + share)
    }))
}
