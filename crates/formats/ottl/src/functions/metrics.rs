//! Functions of the transform processor that modify metrics or derive new ones
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/processor/transformprocessor/README.md>).

mod aggregate;
mod buckets;
mod percentile;

use std::borrow::Cow;

use otlp::{Entry, Message, Raw, Shape, Value};

use super::Takes::{Number, Switch, Text, Word, Words};
use super::{Arguments, Row, edits, may, need};
use crate::context::{Context, Part};
use crate::error::RunError;
use crate::fields::OfPoint;
use crate::place::View;
use crate::points::{self, data_of};
use crate::scratch::Scratch;
use crate::write::{put_data, set_text};

const METRIC: &[Context] = &[Context::Metric];
const DATA_POINT: &[Context] = &[Context::DataPoint];
const TO_SUM: &[super::Parameter] =
    &[need("string_agg_temp", Word), need("monotonic", Switch), may("suffix", Word)];

pub(super) const ROWS: &[Row] = &[
    edits("convert_sum_to_gauge", &[], |_, entry, _| {
        convert(entry, Shape::Sum, Shape::Gauge, &[]);
        Ok(())
    })
    .only(METRIC),
    edits(
        "convert_gauge_to_sum",
        &[need("string_agg_temp", Word), need("monotonic", Switch)],
        |arguments, entry, _| {
            let common = [(2, temporality(arguments)), (3, arguments.switch(1).unwrap_or(false).into())];
            convert(entry, Shape::Gauge, Shape::Sum, &common);
            Ok(())
        },
    )
    .only(METRIC)
    .checked(check_temporality),
    edits(
        "extract_sum_metric",
        &[need("monotonic", Switch), may("suffix", Word)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, OfPoint::Sum),
    )
    .only(METRIC),
    edits(
        "extract_count_metric",
        &[need("monotonic", Switch), may("suffix", Word)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, OfPoint::Count),
    )
    .only(METRIC),
    edits("convert_summary_sum_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, OfPoint::Sum)
    })
    .only(DATA_POINT)
    .checked(check_temporality),
    edits("convert_summary_count_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, OfPoint::Count)
    })
    .only(DATA_POINT)
    .checked(check_temporality),
    edits(
        "convert_summary_quantile_val_to_gauge",
        &[may("attribute_key", Word), may("suffix", Word)],
        convert_quantiles,
    )
    .only(METRIC),
    edits("copy_metric", &[may("name", Text), may("description", Text), may("unit", Text)], copy_metric)
        .only(METRIC),
    edits(
        "extract_percentile_metric",
        &[need("percentile", Number), may("suffix", Word)],
        percentile::extract,
    )
    .only(METRIC)
    .checked(percentile::check),
    edits("scale_metric", &[need("multiplier", Number), may("unit", Text)], scale_metric).only(METRIC),
    edits(
        "aggregate_on_attributes",
        &[need("aggregation_function", Word), may("attributes", Words)],
        aggregate::on,
    )
    .only(METRIC)
    .checked(aggregate::check),
    edits(
        "aggregate_on_attribute_value",
        &[
            need("aggregation_function", Word),
            need("attribute", Word),
            need("values", Words),
            need("new_value", Word),
        ],
        aggregate::on_value,
    )
    .only(METRIC)
    .checked(aggregate::check),
    edits(
        "merge_histogram_buckets",
        &[need("target_value", super::Takes::DoubleLike), may("method", Word)],
        buckets::merge,
    )
    .only(DATA_POINT)
    .checked(buckets::check),
];

fn check_temporality(arguments: &Arguments) -> Result<(), String> {
    if temporality(arguments) > 0 {
        Ok(())
    } else {
        Err("the temporality must be \"delta\" or \"cumulative\"".to_owned())
    }
}

fn temporality(arguments: &Arguments) -> u64 {
    match arguments.word(0) {
        Some("delta") => 1,
        Some("cumulative") => 2,
        _ => 0,
    }
}

/// Returns the encoded data points of a metric.
fn points_in<'a>(data: &Message<'a>) -> Vec<Cow<'a, [u8]>> {
    let mut points = Vec::new();
    data.each(&mut |number, field| {
        if let (1, Raw::Bytes(point)) = (number, field) {
            points.push(point.clone());
        }
        true
    });
    points
}

/// Encodes a message.
fn encoded(message: &Message<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    message.write(&mut out);
    out
}

/// Changes the type of a metric and keeps its data points.
fn convert(entry: &mut Entry<'_>, from: Shape, to: Shape, common: &[(u32, u64)]) {
    let (Some(shape), data) = data_of(Part::Item, entry) else { return };
    if shape != from {
        return;
    }
    let mut new = Message::default();
    new.replace(1, points_in(&data).into_iter().map(Raw::Bytes));
    common.iter().for_each(|(number, value)| new.set(*number, Some(Raw::Number(*value))));
    put_data(Part::Item, entry, to, new);
}

/// A new metric to add next to the one being edited.
struct New<'m> {
    suffix: &'m str,
    unit: Option<&'m str>,
    shape: Shape,
    /// For a sum, the temporality and whether it is monotonic.
    common: (u64, bool),
    points: Vec<Vec<u8>>,
}

impl New<'_> {
    /// Adds the metric, deriving its name from the metric `about`.
    fn add(self, about: &Message<'_>, entry: &Entry<'_>, scratch: &mut Scratch) {
        let count = self.points.len();
        let mut data = Message::default();
        data.replace(1, self.points.into_iter().map(|point| Raw::Bytes(point.into())));
        if self.shape == Shape::Sum {
            data.set(2, Some(Raw::Number(self.common.0)));
            data.set(3, Some(Raw::Number(self.common.1.into())));
        }
        let mut metric = Message::default();
        set_text(&mut metric, 1, format!("{}{}", about.text(1), self.suffix).into());
        set_text(&mut metric, 2, about.text(2));
        set_text(&mut metric, 3, self.unit.map_or_else(|| about.text(3), Into::into));
        metric.replace(self.shape as u32, [Raw::Bytes(encoded(&data).into())]);
        scratch.add_metric(entry, &encoded(&metric), count);
    }
}

/// Encodes a number data point with the attributes and timestamps of `point`.
fn number_point(point: &Message<'_>, shape: Shape, value: Value<'_>, more: Option<(&str, f64)>) -> Vec<u8> {
    let mut new = Message::default();
    new.set(2, Some(Raw::Fixed64(point.number(2))));
    new.set(3, Some(Raw::Fixed64(point.number(3))));
    match value {
        Value::Int(number) => new.replace(6, [Raw::Fixed64(number as u64)]),
        Value::Double(number) => new.replace(4, [Raw::Fixed64(number.to_bits())]),
        _ => {}
    }
    new.set_attributes(7, &point.attributes(shape.attributes()));
    if let Some((key, value)) = more {
        new.set_attribute(7, key, &Value::Double(value));
    }
    encoded(&new)
}

/// Returns the sum or the count of a data point, or `None` if the point does not have it.
fn total(point: &Message<'_>, shape: Shape, what: OfPoint) -> Option<Value<'static>> {
    let number = points::number(what, shape)?;
    Some(match what {
        OfPoint::Count => Value::Int(point.number(number) as i64),
        _ if shape == Shape::Summary => Value::Double(point.double(number).unwrap_or_default()),
        _ => Value::Double(point.double(number)?),
    })
}

fn suffix(arguments: &Arguments, at: usize, what: OfPoint) -> &str {
    arguments.word(at).unwrap_or(if what == OfPoint::Sum { "_sum" } else { "_count" })
}

fn extract(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    what: OfPoint,
) -> Result<(), RunError> {
    let (shape, data) = data_of(Part::Item, entry);
    let temporality = if shape == Some(Shape::Summary) { 2 } else { data.number(2) };
    let shape = shape.filter(|shape| !matches!(shape, Shape::Gauge | Shape::Sum) && temporality > 0);
    let shape = shape.ok_or("only histograms and summaries have sums and counts")?;
    let points = points_in(&data);
    let points: Vec<Vec<u8>> = points
        .iter()
        .filter_map(|point| {
            let point = Message::new(point);
            Some(number_point(&point, shape, total(&point, shape, what)?, None))
        })
        .collect();
    if !points.is_empty() {
        let new = New {
            suffix: suffix(arguments, 1, what),
            unit: (what == OfPoint::Count).then_some("1"),
            shape: Shape::Sum,
            common: (temporality, arguments.switch(0).unwrap_or(false)),
            points,
        };
        new.add(&entry.item, entry, scratch);
    }
    Ok(())
}

/// Converts only the current data point. The reference implementation adds a metric with all points for each
/// point.
fn convert_summary(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    what: OfPoint,
) -> Result<(), RunError> {
    if entry.shape != Shape::Summary {
        return Ok(());
    }
    let value = total(&entry.item, entry.shape, what).unwrap_or_default();
    let new = New {
        suffix: suffix(arguments, 2, what),
        unit: None,
        shape: Shape::Sum,
        common: (temporality(arguments), arguments.switch(1).unwrap_or(false)),
        points: vec![number_point(&entry.item, entry.shape, value, None)],
    };
    new.add(&entry.metric, entry, scratch);
    Ok(())
}

fn convert_quantiles(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (Some(Shape::Summary), data) = data_of(Part::Item, entry) else { return Ok(()) };
    let key = arguments.word(0).unwrap_or("quantile");
    let mut points = Vec::new();
    for point in points_in(&data) {
        let point = Message::new(&point);
        point.each(&mut |number, field| {
            if let (6, Raw::Bytes(quantile)) = (number, field) {
                let quantile = Message::new(quantile);
                let value = Value::Double(quantile.double(2).unwrap_or_default());
                let more = Some((key, quantile.double(1).unwrap_or_default()));
                points.push(number_point(&point, Shape::Summary, value, more));
            }
            true
        });
    }
    let suffix = arguments.word(1).unwrap_or(".quantiles");
    New { suffix, unit: None, shape: Shape::Gauge, common: (0, false), points }.add(
        &entry.item,
        entry,
        scratch,
    );
    Ok(())
}

fn copy_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let content = encoded(&entry.item);
    let mut copy = Message::new(&content);
    for at in 0..3 {
        if arguments.is_given(at) {
            let text = arguments.text(at, View { entry, scratch })?;
            set_text(&mut copy, at as u32 + 1, text);
        }
    }
    let count = points_in(&data_of(Part::Item, entry).1).len();
    scratch.add_metric(entry, &encoded(&copy), count);
    Ok(())
}

fn scale_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let by = arguments.number(0).unwrap_or(1.0);
    let unit = if arguments.is_given(1) { Some(arguments.text(1, View { entry, scratch })?) } else { None };
    let (shape, mut data) = data_of(Part::Item, entry);
    let shape = shape.filter(|shape| *shape != Shape::Exponential);
    let shape = shape.ok_or("exponential histograms cannot be scaled")?;
    let points = points_in(&data);
    let scaled = points.iter().map(|point| {
        let mut point = Message::new(point);
        scale(&mut point, shape, by);
        Raw::Bytes(encoded(&point).into())
    });
    data.replace(1, scaled.collect::<Vec<_>>());
    put_data(Part::Item, entry, shape, data);
    if let Some(unit) = unit {
        set_text(&mut entry.item, 3, unit);
    }
    Ok(())
}

fn scale(point: &mut Message<'_>, shape: Shape, by: f64) {
    let times = |point: &mut Message<'_>, number: u32| {
        if let Some(value) = point.double(number) {
            point.replace(number, [Raw::Fixed64((value * by).to_bits())]);
        }
    };
    match shape {
        Shape::Gauge | Shape::Sum => scale_number(point, (4, 6), by),
        Shape::Histogram => {
            [5, 11, 12].into_iter().for_each(|number| times(point, number));
            let bounds = points::fixed(point, 7).into_iter();
            let bounds: Vec<u64> = bounds.map(|bits| (f64::from_bits(bits) * by).to_bits()).collect();
            point.set(7, Some(points::pack(&bounds)));
            edit_inner(point, 8, |exemplar| scale_number(exemplar, (3, 6), by));
        }
        _ => {
            times(point, 5);
            edit_inner(point, 6, |quantile| times(quantile, 2));
        }
    }
}

/// Scales a value that is stored in either the `double` or the `int` field.
fn scale_number(message: &mut Message<'_>, (double, int): (u32, u32), by: f64) {
    if let Some(value) = message.double(double) {
        message.replace(double, [Raw::Fixed64((value * by).to_bits())]);
    } else if let Some(Raw::Fixed64(value)) = message.get(int) {
        let scaled = crate::number::truncated(value as i64 as f64 * by);
        message.replace(int, [Raw::Fixed64(scaled as u64)]);
    }
}

/// Edits each message in a repeated field.
fn edit_inner(message: &mut Message<'_>, number: u32, edit: impl Fn(&mut Message<'_>)) {
    let mut edited = Vec::new();
    message.each(&mut |other, field| {
        if let (true, Raw::Bytes(content)) = (other == number, field) {
            let mut inner = Message::new(content);
            edit(&mut inner);
            edited.push(Raw::Bytes(encoded(&inner).into()));
        }
        true
    });
    message.replace(number, edited);
}
