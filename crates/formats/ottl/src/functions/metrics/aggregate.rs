//! Aggregates data points that have identical attributes after an edit.

use std::collections::BTreeMap;

use otlp::encode::Number;
use otlp::{
    AttributesMut, Buckets, DataPoint, Entry, ExponentialPoint, HistogramPoint, MetricKind, NumberPoint,
    SummaryPoint, Temporality, Value, json_object,
};

use super::super::Arguments;
use super::data_of_kind;
use crate::error::RunError;
use crate::points::Sign;
use crate::scratch::Scratch;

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
    if data_of_kind(entry, MetricKind::Summary).is_some() {
        return Err("summaries cannot be aggregated".into());
    }
    merge(arguments, entry, |attributes| {
        if arguments.is_given(1) {
            attributes.retain(|key| arguments.text_literals(1).iter().any(|other| other.as_ref() == key));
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
    merge(arguments, entry, |attributes| {
        let old = attributes.get(key);
        let old = old.as_ref().and_then(Value::as_text);
        if old.is_some_and(|old| arguments.text_literals(2).iter().any(|value| value.as_ref() == old)) {
            attributes.set(key, &new.into());
        }
    })
}

fn merge(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    edit: impl Fn(&mut AttributesMut<'_, '_>),
) -> Result<(), RunError> {
    let Some(mut data) = entry.metric.data() else { return Ok(()) };
    let shape = data.kind();
    let temporality = shape.has_temporality().then(|| data.temporality());

    // The groups keep the order of their first points.
    let mut groups: Vec<Vec<DataPoint<'static>>> = Vec::new();
    let mut positions = BTreeMap::new();
    for mut point in data.points() {
        edit(&mut point.attributes_mut());

        let position = *positions.entry(GroupKey::new(&point, temporality)).or_insert(groups.len());
        match groups.get_mut(position) {
            Some(group) => group.push(point.into_owned()),
            None => groups.push(vec![point.into_owned()]),
        }
    }

    let function = arguments.text_literal(0).unwrap_or("sum");
    let mut merged = Vec::with_capacity(groups.len());
    for points in groups {
        let point = match shape {
            MetricKind::Gauge | MetricKind::Sum => aggregate_number_points(points, function),
            _ => merge_distributions(points)?,
        };
        merged.push(point.encode());
    }

    data.set_points(merged);
    entry.metric.set_data(&data);
    Ok(())
}

/// Points with equal keys are aggregated.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    /// The attributes as a JSON object.
    attributes: String,
    time: u64,
    /// Only delta points are distinguished by their start.
    start_time: Option<u64>,
    layout: Option<HistogramLayout>,
}

impl GroupKey {
    fn new(point: &DataPoint<'_>, temporality: Option<Temporality>) -> Self {
        let mut attributes = String::new();
        json_object(&point.attributes().to_vec(), &mut attributes);

        let start_time = (temporality == Some(Temporality::DELTA)).then(|| point.start_time());
        Self { attributes, time: point.time(), start_time, layout: HistogramLayout::of(point) }
    }
}

/// The properties that histogram points must share to be merged.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HistogramLayout {
    /// The bits of the explicit bounds, or the scale of an exponential histogram.
    buckets: Vec<u64>,
    has_min: bool,
    has_max: bool,
    flags: u32,
}

impl HistogramLayout {
    fn of(point: &DataPoint<'_>) -> Option<Self> {
        match point {
            DataPoint::Histogram(point) => Some(Self {
                buckets: point.explicit_bounds().into_iter().map(f64::to_bits).collect(),
                has_min: point.min().is_some(),
                has_max: point.max().is_some(),
                flags: point.flags(),
            }),
            DataPoint::Exponential(point) => Some(Self {
                buckets: vec![point.scale() as u64],
                has_min: point.min().is_some(),
                has_max: point.max().is_some(),
                flags: point.flags(),
            }),
            DataPoint::Number(_) | DataPoint::Summary(_) => None,
        }
    }
}

/// Returns the first point with its value replaced by the aggregate of all points.
fn aggregate_number_points(points: Vec<DataPoint<'static>>, function: &str) -> DataPoint<'static> {
    let numbers = points.into_iter().filter_map(|point| match point {
        DataPoint::Number(point) => Some(point),
        _ => None,
    });
    let mut points: Vec<NumberPoint<'static>> = numbers.collect();
    if points.len() == 1 {
        return DataPoint::Number(points.swap_remove(0));
    }

    let start = points.iter().map(NumberPoint::start_time).min().unwrap_or(0);
    if points[0].as_double().is_some() {
        let values = points.iter().map(|point| point.value().map_or(0.0, Number::to_f64));
        let result = aggregate_doubles(values.collect(), function);
        points[0].set_as_double(Some(result));
    } else {
        // The reference implementation truncates doubles for comparisons, and omits them from sums.
        let is_comparison = matches!(function, "min" | "max" | "median");
        let values = points.iter().map(|point| match point.as_double() {
            Some(double) if is_comparison => crate::number::truncate(double),
            _ => point.as_int().unwrap_or(0),
        });
        let result = aggregate_ints(values.collect(), function);
        points[0].set_as_int(Some(result));
    }

    points[0].set_start_time(start);
    DataPoint::Number(points.swap_remove(0))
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

/// Merges summaries, or histograms with the same buckets. They are always summed, regardless of the
/// aggregation function.
fn merge_distributions(mut points: Vec<DataPoint<'static>>) -> Result<DataPoint<'static>, RunError> {
    let mut total = points.swap_remove(0);

    for point in points.iter().filter(|point| point.count().unwrap_or(0) > 0) {
        match (&mut total, point) {
            (DataPoint::Histogram(total), DataPoint::Histogram(point)) => add_histogram(total, point),
            (DataPoint::Exponential(total), DataPoint::Exponential(point)) => add_exponential(total, point)?,
            (DataPoint::Summary(total), DataPoint::Summary(point)) => add_summary(total, point),
            // All points of a metric have the same type.
            _ => {}
        }
        total.set_start_time(total.start_time().min(point.start_time()));
    }
    Ok(total)
}

fn add_sums(total: Option<f64>, other: Option<f64>) -> Option<f64> {
    Some(total.unwrap_or_default() + other.unwrap_or_default())
}

fn add_histogram(total: &mut HistogramPoint<'static>, point: &HistogramPoint<'static>) {
    total.set_count(total.count().wrapping_add(point.count()));
    total.set_sum(add_sums(total.sum(), point.sum()));
    if let Some((left, right)) = total.min().zip(point.min()) {
        total.set_min(Some(left.min(right)));
    }
    if let Some((left, right)) = total.max().zip(point.max()) {
        total.set_max(Some(left.max(right)));
    }

    let counts = total.bucket_counts().into_iter().zip(point.bucket_counts());
    total.set_bucket_counts(counts.map(|(left, right)| left.wrapping_add(right)));

    let mut exemplars = total.encoded_exemplars();
    exemplars.extend(point.encoded_exemplars());
    total.set_exemplars(exemplars);
}

fn add_exponential(
    total: &mut ExponentialPoint<'static>,
    point: &ExponentialPoint<'static>,
) -> Result<(), RunError> {
    total.set_count(total.count().wrapping_add(point.count()));
    total.set_sum(add_sums(total.sum(), point.sum()));
    if let Some((left, right)) = total.min().zip(point.min()) {
        total.set_min(Some(left.min(right)));
    }
    if let Some((left, right)) = total.max().zip(point.max()) {
        total.set_max(Some(left.max(right)));
    }

    total.set_zero_count(total.zero_count().wrapping_add(point.zero_count()));
    add_buckets(total, point, Sign::Positive)?;
    add_buckets(total, point, Sign::Negative)?;

    let mut exemplars = total.encoded_exemplars();
    exemplars.extend(point.encoded_exemplars());
    total.set_exemplars(exemplars);
    Ok(())
}

fn add_summary(total: &mut SummaryPoint<'static>, point: &SummaryPoint<'static>) {
    total.set_count(total.count().wrapping_add(point.count()));
    total.set_sum(add_sums(total.sum(), point.sum()));
    total.set_flags(total.flags() | point.flags());

    // The quantiles of a union cannot be derived from those of its parts.
    total.set_quantiles(Vec::new());
}

/// The maximum distance between the bucket offsets of two histograms. Clients control the offsets, so the
/// allocation needs a bound.
const MAX_GAP: usize = 10_000;

/// Adds exponential buckets, which may have a different offset.
fn add_buckets(
    total: &mut ExponentialPoint<'static>,
    point: &ExponentialPoint<'static>,
    sign: Sign,
) -> Result<(), RunError> {
    let target = sign.buckets(total);
    let source = sign.buckets(point);
    let (offset, target_counts) = (target.offset(), target.bucket_counts());
    let (source_offset, source_counts) = (source.offset(), source.bucket_counts());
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
    let mut buckets = Buckets::default();
    buckets.set_offset(start);
    buckets.set_bucket_counts(counts);
    sign.set_buckets(total, buckets.encode().non_empty());
    Ok(())
}
