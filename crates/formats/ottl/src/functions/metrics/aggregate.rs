//! Aggregates data points that have identical attributes after an edit.

use model::key_index::KeyIndex;
use otlp::{Entry, FieldValue, Message, MetricKind, Value, json_object};
use proto::wire::signed;
use proto::write;

use super::super::Arguments;
use super::{encode, points_in};
use crate::context::EntryPart;
use crate::error::RunError;
use crate::points::{self, data_of, encode_packed, fixed64s, varints};
use crate::scratch::Scratch;
use crate::write::write_data;

pub(super) fn check(arguments: &Arguments) -> Result<(), String> {
    match arguments.text_literal(0) {
        Some("sum" | "mean" | "min" | "max" | "median" | "count") => Ok(()),
        _ => Err(
            "the aggregation function must be \"sum\", \"mean\", \"min\", \"max\", \"median\" or \"count\""
                .to_owned(),
        ),
    }
}

/// `aggregate_on_attributes`: keeps only the listed attributes and aggregates the points.
pub(super) fn on_attributes(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    _scratch: &mut Scratch,
) -> Result<(), RunError> {
    if data_of(EntryPart::Item, entry).0 == Some(MetricKind::Summary) {
        return Err("summaries cannot be aggregated".into());
    }
    merge(arguments, entry, |point, attributes| {
        if arguments.is_given(1) {
            point.retain_attributes(attributes, |key| {
                arguments.text_literals(1).iter().any(|other| other.as_ref() == key)
            });
        }
    })
}

/// `aggregate_on_attribute_value`: maps several values of an attribute to one and aggregates the points.
pub(super) fn on_attribute_value(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    _scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (key, new) =
        (arguments.text_literal(1).unwrap_or_default(), arguments.text_literal(3).unwrap_or_default());
    merge(arguments, entry, |point, attributes| {
        let old = point.attribute(attributes, key);
        let old = old.as_ref().and_then(Value::as_text);
        if old.is_some_and(|old| arguments.text_literals(2).iter().any(|value| value.as_ref() == old)) {
            point.set_attribute(attributes, key, &new.into());
        }
    })
}

fn merge(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    edit: impl Fn(&mut Message<'_>, u32),
) -> Result<(), RunError> {
    let (Some(shape), mut data) = data_of(EntryPart::Item, entry) else { return Ok(()) };
    let is_delta = points::has_temporality(shape) && data.number(2) == 1;
    let mut groups: Vec<(String, Vec<Message<'static>>)> = Vec::new();
    let mut index = KeyIndex::default();
    for content in points_in(&data) {
        let mut point = Message::new(&content);
        edit(&mut point, shape.attributes());
        let key = key(&point, shape, is_delta);
        let point = Message::from_cow(encode(&point).into());
        match index.position(groups.as_slice(), &key) {
            Some(at) => groups[at].1.push(point),
            None => groups.push((key, vec![point])),
        }
    }
    let function = arguments.text_literal(0).unwrap_or("sum");
    let merged = groups.into_iter().map(|(_, points)| {
        let point = match shape {
            MetricKind::Gauge | MetricKind::Sum => aggregate_number_points(points, function),
            _ => merge_histograms(points, shape)?,
        };
        Ok(FieldValue::Bytes(encode(&point).into()))
    });
    data.replace(1, merged.collect::<Result<Vec<_>, RunError>>()?);
    write_data(EntryPart::Item, entry, shape, data);
    Ok(())
}

/// Returns the grouping key. Points with equal keys are aggregated.
fn key(point: &Message<'_>, shape: MetricKind, is_delta: bool) -> String {
    let mut key = String::new();
    json_object(&point.attributes(shape.attributes()), &mut key);
    let start = if is_delta { point.number(2) } else { 0 };
    let extremes = |min, max| (point.double(min).is_some(), point.double(max).is_some(), point.number(10));
    let bucket_layout = match shape {
        MetricKind::Histogram => Some((fixed64s(point, 7), extremes(11, 12))),
        MetricKind::Exponential => Some((vec![point.number(6)], extremes(12, 13))),
        _ => None,
    };
    format!("{key} {} {start} {bucket_layout:?}", point.number(3))
}

/// Returns the first point with its value replaced by the aggregate of all points.
fn aggregate_number_points(mut points: Vec<Message<'static>>, function: &str) -> Message<'static> {
    let start = points.iter().map(|point| point.number(2)).min().unwrap_or(0);
    let is_double = points[0].double(4).is_some();
    let value = |point: &Message<'_>| point.double(4).unwrap_or(point.number(6) as i64 as f64);
    let count = points.len();
    let result = if is_double {
        FieldValue::Fixed64(aggregate_doubles(points.iter().map(value).collect(), function).to_bits())
    } else {
        // The reference implementation truncates doubles for comparisons, and omits them from sums.
        let is_comparison = matches!(function, "min" | "max" | "median");
        let int_value = |point: &Message<'_>| match point.double(4) {
            Some(double) if is_comparison => crate::number::truncate(double),
            _ => point.number(6) as i64,
        };
        let values: Vec<i64> = points.iter().map(int_value).collect();
        FieldValue::Fixed64(aggregate_ints(values, function) as u64)
    };
    let mut first = points.swap_remove(0);
    if count > 1 {
        first.replace(if is_double { 4 } else { 6 }, [result]);
        first.set(2, Some(FieldValue::Fixed64(start)));
    }
    first
}

fn aggregate_doubles(mut values: Vec<f64>, function: &str) -> f64 {
    let count = values.len();
    let sum: f64 = values.iter().sum();
    match function {
        "mean" => sum / count as f64,
        "min" => values.into_iter().fold(f64::INFINITY, f64::min),
        "max" => values.into_iter().fold(f64::NEG_INFINITY, f64::max),
        "count" => count as f64,
        "median" => {
            values.sort_by(f64::total_cmp);
            if count % 2 == 1 { values[count / 2] } else { (values[count / 2 - 1] + values[count / 2]) / 2.0 }
        }
        _ => sum,
    }
}

fn aggregate_ints(mut values: Vec<i64>, function: &str) -> i64 {
    let count = values.len();
    let sum = values.iter().fold(0_i64, |sum, value| sum.wrapping_add(*value));
    match function {
        "mean" => sum / count as i64,
        "min" => values.into_iter().min().unwrap_or(0),
        "max" => values.into_iter().max().unwrap_or(0),
        "count" => count as i64,
        "median" => {
            values.sort_unstable();
            if count % 2 == 1 { values[count / 2] } else { values[count / 2 - 1].midpoint(values[count / 2]) }
        }
        _ => sum,
    }
}

/// Merges histograms with the same buckets. They are always summed, regardless of the aggregation function.
fn merge_histograms(
    mut points: Vec<Message<'static>>,
    shape: MetricKind,
) -> Result<Message<'static>, RunError> {
    let is_exponential = shape == MetricKind::Exponential;
    let (min, max, exemplars) = if is_exponential { (12, 13, 11) } else { (11, 12, 8) };
    let mut first = points.swap_remove(0);
    for point in points.into_iter().filter(|point| point.number(4) > 0) {
        first.set(4, Some(FieldValue::Fixed64(first.number(4).wrapping_add(point.number(4)))));
        let sum = first.double(5).unwrap_or_default() + point.double(5).unwrap_or_default();
        first.replace(5, [FieldValue::Fixed64(sum.to_bits())]);
        for (number, pick) in [(min, f64::min as fn(f64, f64) -> f64), (max, f64::max)] {
            if let (Some(target_value), Some(source_value)) = (first.double(number), point.double(number)) {
                first.replace(number, [FieldValue::Fixed64(pick(target_value, source_value).to_bits())]);
            }
        }
        if is_exponential {
            first.set(7, Some(FieldValue::Fixed64(first.number(7).wrapping_add(point.number(7)))));
            add_buckets(&mut first, &point, 8)?;
            add_buckets(&mut first, &point, 9)?;
        } else {
            let counts = fixed64s(&first, 6).into_iter().zip(fixed64s(&point, 6));
            let counts: Vec<u64> =
                counts.map(|(target_value, source_value)| target_value.wrapping_add(source_value)).collect();
            first.set(6, Some(encode_packed(&counts)));
        }
        let mut merged_exemplars = fields(&first, exemplars);
        merged_exemplars.extend(fields(&point, exemplars));
        first.replace(exemplars, merged_exemplars);
        first.set(2, Some(FieldValue::Fixed64(first.number(2).min(point.number(2)))));
    }
    Ok(first)
}

fn fields(message: &Message<'static>, number: u32) -> Vec<FieldValue<'static>> {
    let mut values = Vec::new();
    message.for_each_field(&mut |other, field| {
        if other == number {
            values.push(field.clone());
        }
        true
    });
    values
}

/// The maximum distance between the bucket offsets of two histograms. Clients control the offsets, so the
/// allocation needs a bound.
const MAX_GAP: usize = 10_000;

/// Adds exponential buckets, which may have a different offset.
fn add_buckets(to: &mut Message<'static>, from: &Message<'static>, number: u32) -> Result<(), RunError> {
    let read = |message: &Message<'static>| {
        let content = message.bytes(number);
        let buckets = Message::new(&content);
        (signed(buckets.number(1)), varints(&buckets, 2))
    };
    let ((offset, target_counts), (source_offset, source_counts)) = (read(to), read(from));
    if source_counts.is_empty() {
        return Ok(());
    }
    let start = if target_counts.is_empty() { source_offset } else { offset.min(source_offset) };
    if (offset.max(source_offset) - start) as usize > MAX_GAP {
        return Err("the bucket offsets of the histograms are too far apart".into());
    }
    let mut counts: Vec<u64> = Vec::new();
    for (offset, buckets) in [(offset, target_counts), (source_offset, source_counts)] {
        for (index, count) in buckets.into_iter().enumerate() {
            let bucket_index = (offset - start) as usize + index;
            counts.resize(counts.len().max(bucket_index + 1), 0);
            counts[bucket_index] = counts[bucket_index].wrapping_add(count);
        }
    }
    let mut packed = Vec::new();
    counts.into_iter().for_each(|count| write::varint(count, &mut packed));
    let mut buckets = Message::default();
    buckets.set(1, Some(FieldValue::Number(write::zigzag(start))));
    buckets.set(2, Some(FieldValue::Bytes(packed.into())));
    to.set(number, Some(FieldValue::Bytes(encode(&buckets).into())));
    Ok(())
}
