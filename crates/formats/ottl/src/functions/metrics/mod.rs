//! Functions of the transform processor that modify metrics or derive new ones
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/processor/transformprocessor/README.md>).

mod aggregate;
mod buckets;
mod explicit;
mod percentile;

use std::borrow::Cow;

use otlp::{Entry, FieldValue, Message, MetricKind, Value};

use super::ParameterType::{AnyList, BoolLiteral, DoubleLiteral, Text, TextLiteral, TextLiteralList};
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::context::{Context, EntryPart};
use crate::error::RunError;
use crate::fields::PointField;
use crate::path::EvalContext;
use crate::points::{self, data_of};
use crate::scratch::Scratch;
use crate::write::{set_text, write_data};

const METRIC: &[Context] = &[Context::Metric];
const DATA_POINT: &[Context] = &[Context::DataPoint];
const TO_SUM: &[super::Parameter] = &[
    required("string_agg_temp", TextLiteral),
    required("monotonic", BoolLiteral),
    optional("suffix", TextLiteral),
];

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    editor("convert_sum_to_gauge", &[], |_, entry, _| {
        convert(entry, MetricKind::Sum, MetricKind::Gauge, &[]);
        Ok(())
    })
    .only_in(METRIC),
    editor(
        "convert_gauge_to_sum",
        &[required("string_agg_temp", TextLiteral), required("monotonic", BoolLiteral)],
        |arguments, entry, _| {
            let data_fields =
                [(2, temporality(arguments)), (3, arguments.bool_literal(1).unwrap_or(false).into())];
            convert(entry, MetricKind::Gauge, MetricKind::Sum, &data_fields);
            Ok(())
        },
    )
    .only_in(METRIC)
    .with_check(check_temporality),
    editor(
        "extract_sum_metric",
        &[required("monotonic", BoolLiteral), optional("suffix", TextLiteral)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, PointField::Sum),
    )
    .only_in(METRIC),
    editor(
        "extract_count_metric",
        &[required("monotonic", BoolLiteral), optional("suffix", TextLiteral)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, PointField::Count),
    )
    .only_in(METRIC),
    editor("convert_summary_sum_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, PointField::Sum)
    })
    .only_in(DATA_POINT)
    .with_check(check_temporality),
    editor("convert_summary_count_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, PointField::Count)
    })
    .only_in(DATA_POINT)
    .with_check(check_temporality),
    editor(
        "convert_summary_quantile_val_to_gauge",
        &[optional("attribute_key", TextLiteral), optional("suffix", TextLiteral)],
        convert_quantiles,
    )
    .only_in(METRIC),
    editor(
        "copy_metric",
        &[optional("name", Text), optional("description", Text), optional("unit", Text)],
        copy_metric,
    )
    .only_in(METRIC),
    editor(
        "extract_percentile_metric",
        &[required("percentile", DoubleLiteral), optional("suffix", TextLiteral)],
        percentile::extract,
    )
    .only_in(METRIC)
    .with_check(percentile::check),
    editor("scale_metric", &[required("multiplier", DoubleLiteral), optional("unit", Text)], scale_metric)
        .only_in(METRIC),
    editor(
        "aggregate_on_attributes",
        &[required("aggregation_function", TextLiteral), optional("attributes", TextLiteralList)],
        aggregate::on_attributes,
    )
    .only_in(METRIC)
    .with_check(aggregate::check),
    editor(
        "aggregate_on_attribute_value",
        &[
            required("aggregation_function", TextLiteral),
            required("attribute", TextLiteral),
            required("values", TextLiteralList),
            required("new_value", TextLiteral),
        ],
        aggregate::on_attribute_value,
    )
    .only_in(METRIC)
    .with_check(aggregate::check),
    editor(
        "merge_histogram_buckets",
        &[required("target_value", super::ParameterType::DoubleLike), optional("method", TextLiteral)],
        buckets::merge,
    )
    .only_in(DATA_POINT)
    .with_check(buckets::check),
    editor(
        "convert_exponential_histogram_to_histogram",
        &[required("distribution_fn", TextLiteral), required("explicit_bounds", AnyList)],
        explicit::convert,
    )
    .only_in(METRIC)
    .with_check(explicit::check),
];

fn check_temporality(arguments: &Arguments) -> Result<(), String> {
    if temporality(arguments) > 0 {
        Ok(())
    } else {
        Err("the temporality must be \"delta\" or \"cumulative\"".to_owned())
    }
}

fn temporality(arguments: &Arguments) -> u64 {
    match arguments.text_literal(0) {
        Some("delta") => 1,
        Some("cumulative") => 2,
        _ => 0,
    }
}

/// Returns the encoded data points of a metric.
fn points_in<'a>(data: &Message<'a>) -> Vec<Cow<'a, [u8]>> {
    let mut points = Vec::new();
    data.for_each_field(&mut |number, field| {
        if let (1, FieldValue::Bytes(point)) = (number, field) {
            points.push(point.clone());
        }
        true
    });
    points
}

/// Encodes a message.
fn encode(message: &Message<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    message.write(&mut out);
    out
}

/// Changes the type of a metric and keeps its data points.
fn convert(entry: &mut Entry<'_>, from: MetricKind, to: MetricKind, data_fields: &[(u32, u64)]) {
    let (Some(shape), data) = data_of(EntryPart::Item, entry) else { return };
    if shape != from {
        return;
    }
    let mut new = Message::default();
    new.replace(1, points_in(&data).into_iter().map(FieldValue::Bytes));
    data_fields.iter().for_each(|(number, value)| new.set(*number, Some(FieldValue::Number(*value))));
    write_data(EntryPart::Item, entry, to, new);
}

/// A new metric to add next to the one being edited.
struct DerivedMetric<'m> {
    suffix: &'m str,
    unit: Option<&'m str>,
    shape: MetricKind,
    /// For a sum, the temporality and whether it is monotonic.
    data_fields: (u64, bool),
    points: Vec<Vec<u8>>,
}

impl DerivedMetric<'_> {
    /// Adds the metric, deriving its name from the metric `source`.
    fn add(self, source: &Message<'_>, entry: &Entry<'_>, scratch: &mut Scratch) {
        let count = self.points.len();
        let mut data = Message::default();
        data.replace(1, self.points.into_iter().map(|point| FieldValue::Bytes(point.into())));
        if self.shape == MetricKind::Sum {
            data.set(2, Some(FieldValue::Number(self.data_fields.0)));
            data.set(3, Some(FieldValue::Number(self.data_fields.1.into())));
        }
        let mut metric = Message::default();
        set_text(&mut metric, 1, format!("{}{}", source.text(1), self.suffix).into());
        set_text(&mut metric, 2, source.text(2));
        set_text(&mut metric, 3, self.unit.map_or_else(|| source.text(3), Into::into));
        metric.replace(self.shape as u32, [FieldValue::Bytes(encode(&data).into())]);
        scratch.add_metric(entry, &encode(&metric), count);
    }
}

/// Encodes a number data point with the attributes and timestamps of `point`.
fn number_point(
    point: &Message<'_>,
    shape: MetricKind,
    value: Value<'_>,
    extra_attribute: Option<(&str, f64)>,
) -> Vec<u8> {
    let mut new = Message::default();
    new.set(2, Some(FieldValue::Fixed64(point.number(2))));
    new.set(3, Some(FieldValue::Fixed64(point.number(3))));
    match value {
        Value::Int(number) => new.replace(6, [FieldValue::Fixed64(number as u64)]),
        Value::Double(number) => new.replace(4, [FieldValue::Fixed64(number.to_bits())]),
        _ => {}
    }
    new.set_attributes(7, &point.attributes(shape.attributes()));
    if let Some((key, value)) = extra_attribute {
        new.set_attribute(7, key, &Value::Double(value));
    }
    encode(&new)
}

/// Returns the sum or the count of a data point, or `None` if the point does not have it.
fn sum_or_count(point: &Message<'_>, shape: MetricKind, point_field: PointField) -> Option<Value<'static>> {
    let number = points::number(point_field, shape)?;
    Some(match point_field {
        PointField::Count => Value::Int(point.number(number) as i64),
        _ if shape == MetricKind::Summary => Value::Double(point.double(number).unwrap_or_default()),
        _ => Value::Double(point.double(number)?),
    })
}

fn suffix(arguments: &Arguments, at: usize, point_field: PointField) -> &str {
    arguments.text_literal(at).unwrap_or(if point_field == PointField::Sum { "_sum" } else { "_count" })
}

fn extract(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    point_field: PointField,
) -> Result<(), RunError> {
    let (shape, data) = data_of(EntryPart::Item, entry);
    let temporality = if shape == Some(MetricKind::Summary) { 2 } else { data.number(2) };
    let shape =
        shape.filter(|shape| !matches!(shape, MetricKind::Gauge | MetricKind::Sum) && temporality > 0);
    let shape = shape.ok_or("only histograms and summaries have sums and counts")?;
    let points = points_in(&data);
    let points: Vec<Vec<u8>> = points
        .iter()
        .filter_map(|point| {
            let point = Message::new(point);
            Some(number_point(&point, shape, sum_or_count(&point, shape, point_field)?, None))
        })
        .collect();
    if !points.is_empty() {
        let new = DerivedMetric {
            suffix: suffix(arguments, 1, point_field),
            unit: (point_field == PointField::Count).then_some("1"),
            shape: MetricKind::Sum,
            data_fields: (temporality, arguments.bool_literal(0).unwrap_or(false)),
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
    point_field: PointField,
) -> Result<(), RunError> {
    if entry.shape != MetricKind::Summary {
        return Ok(());
    }
    let value = sum_or_count(&entry.item, entry.shape, point_field).unwrap_or_default();
    let new = DerivedMetric {
        suffix: suffix(arguments, 2, point_field),
        unit: None,
        shape: MetricKind::Sum,
        data_fields: (temporality(arguments), arguments.bool_literal(1).unwrap_or(false)),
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
    let (Some(MetricKind::Summary), data) = data_of(EntryPart::Item, entry) else { return Ok(()) };
    let key = arguments.text_literal(0).unwrap_or("quantile");
    let mut points = Vec::new();
    for point in points_in(&data) {
        let point = Message::new(&point);
        point.for_each_field(&mut |number, field| {
            if let (6, FieldValue::Bytes(quantile)) = (number, field) {
                let quantile = Message::new(quantile);
                let value = Value::Double(quantile.double(2).unwrap_or_default());
                let extra_attribute = Some((key, quantile.double(1).unwrap_or_default()));
                points.push(number_point(&point, MetricKind::Summary, value, extra_attribute));
            }
            true
        });
    }
    let suffix = arguments.text_literal(1).unwrap_or(".quantiles");
    DerivedMetric { suffix, unit: None, shape: MetricKind::Gauge, data_fields: (0, false), points }.add(
        &entry.item,
        entry,
        scratch,
    );
    Ok(())
}

fn copy_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let content = encode(&entry.item);
    let mut copy = Message::new(&content);
    for at in 0..3 {
        if arguments.is_given(at) {
            let text = arguments.text(at, EvalContext { entry, scratch })?;
            set_text(&mut copy, at as u32 + 1, text);
        }
    }
    let count = points_in(&data_of(EntryPart::Item, entry).1).len();
    scratch.add_metric(entry, &encode(&copy), count);
    Ok(())
}

fn scale_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let factor = arguments.double_literal(0).unwrap_or(1.0);
    let unit =
        if arguments.is_given(1) { Some(arguments.text(1, EvalContext { entry, scratch })?) } else { None };
    let (shape, mut data) = data_of(EntryPart::Item, entry);
    let shape = shape.filter(|shape| *shape != MetricKind::Exponential);
    let shape = shape.ok_or("exponential histograms cannot be scaled")?;
    let points = points_in(&data);
    let scaled = points.iter().map(|point| {
        let mut point = Message::new(point);
        scale(&mut point, shape, factor);
        FieldValue::Bytes(encode(&point).into())
    });
    data.replace(1, scaled.collect::<Vec<_>>());
    write_data(EntryPart::Item, entry, shape, data);
    if let Some(unit) = unit {
        set_text(&mut entry.item, 3, unit);
    }
    Ok(())
}

fn scale(point: &mut Message<'_>, shape: MetricKind, factor: f64) {
    let multiply = |point: &mut Message<'_>, number: u32| {
        if let Some(value) = point.double(number) {
            point.replace(number, [FieldValue::Fixed64((value * factor).to_bits())]);
        }
    };
    match shape {
        MetricKind::Gauge | MetricKind::Sum => scale_number(point, (4, 6), factor),
        MetricKind::Histogram => {
            [5, 11, 12].into_iter().for_each(|number| multiply(point, number));
            let bounds = points::fixed64s(point, 7).into_iter();
            let bounds: Vec<u64> = bounds.map(|bits| (f64::from_bits(bits) * factor).to_bits()).collect();
            point.set(7, Some(points::encode_packed(&bounds)));
            edit_each_nested(point, 8, |exemplar| scale_number(exemplar, (3, 6), factor));
        }
        _ => {
            multiply(point, 5);
            edit_each_nested(point, 6, |quantile| multiply(quantile, 2));
        }
    }
}

/// Scales a value that is stored in either the `double` or the `int` field.
fn scale_number(message: &mut Message<'_>, (double, int): (u32, u32), factor: f64) {
    if let Some(value) = message.double(double) {
        message.replace(double, [FieldValue::Fixed64((value * factor).to_bits())]);
    } else if let Some(FieldValue::Fixed64(value)) = message.get(int) {
        let scaled = crate::number::truncate(value as i64 as f64 * factor);
        message.replace(int, [FieldValue::Fixed64(scaled as u64)]);
    }
}

/// Edits each message in a repeated field.
fn edit_each_nested(message: &mut Message<'_>, number: u32, edit: impl Fn(&mut Message<'_>)) {
    let mut edited = Vec::new();
    message.for_each_field(&mut |other, field| {
        if let (true, FieldValue::Bytes(content)) = (other == number, field) {
            let mut inner = Message::new(content);
            edit(&mut inner);
            edited.push(FieldValue::Bytes(encode(&inner).into()));
        }
        true
    });
    message.replace(number, edited);
}
