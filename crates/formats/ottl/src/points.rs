//! Helpers for metrics: field numbers that depend on the data point type, and repeated numeric fields.

use otlp::{Entry, FieldValue, Message, MetricKind};
use proto::wire::Reader;

use crate::context::EntryPart;
use crate::fields::PointField;

/// Returns the number of a field for this type of data point, or `None` if the type has no such field.
pub(crate) fn number(field: PointField, shape: MetricKind) -> Option<u32> {
    use MetricKind::{Exponential, Gauge, Histogram, Sum, Summary};
    let (number_point, histogram, exponential, summary) = match field {
        PointField::Attributes => return Some(shape.attributes()),
        PointField::Double => (4, 0, 0, 0),
        PointField::Int => (6, 0, 0, 0),
        PointField::Exemplars => (5, 8, 11, 0),
        PointField::Flags => (8, 10, 10, 8),
        PointField::Count => (0, 4, 4, 4),
        PointField::Sum => (0, 5, 5, 5),
        PointField::BucketCounts => (0, 6, 0, 0),
        PointField::ExplicitBounds => (0, 7, 0, 0),
        PointField::Scale => (0, 0, 6, 0),
        PointField::ZeroCount => (0, 0, 7, 0),
        PointField::Buckets(true) | PointField::Offset(true) | PointField::ScaledCounts(true) => (0, 0, 8, 0),
        PointField::Buckets(_) | PointField::Offset(_) | PointField::ScaledCounts(_) => (0, 0, 9, 0),
        PointField::Quantiles => (0, 0, 0, 6),
    };
    let number = match shape {
        Gauge | Sum => number_point,
        Histogram => histogram,
        Exponential => exponential,
        Summary => summary,
    };
    if number > 0 { Some(number) } else { None }
}

/// Returns the `METRIC_DATA_TYPE_…` value.
pub(crate) fn type_of(shape: MetricKind) -> i64 {
    match shape {
        MetricKind::Gauge => 1,
        MetricKind::Sum => 2,
        MetricKind::Histogram => 3,
        MetricKind::Exponential => 4,
        MetricKind::Summary => 5,
    }
}

/// Returns the type name of the data points. Only points of the same type can replace them.
pub(crate) fn point_type_name(shape: MetricKind) -> &'static str {
    match shape {
        MetricKind::Gauge | MetricKind::Sum => "numbers",
        MetricKind::Histogram => "histograms",
        MetricKind::Exponential => "exponential histograms",
        MetricKind::Summary => "summaries",
    }
}

pub(crate) fn has_temporality(shape: MetricKind) -> bool {
    !matches!(shape, MetricKind::Gauge | MetricKind::Summary)
}

/// Returns the metric type that a field number of `Metric` represents.
pub(crate) fn shape(number: u32) -> Option<MetricKind> {
    [MetricKind::Gauge, MetricKind::Sum, MetricKind::Histogram, MetricKind::Exponential, MetricKind::Summary]
        .into_iter()
        .find(|shape| *shape as u32 == number)
}

/// Returns a metric's type and data message. The message includes the data points unless the entry is itself
/// a data point.
pub(crate) fn data_of<'a>(part: EntryPart, entry: &Entry<'a>) -> (Option<MetricKind>, Message<'a>) {
    if part == EntryPart::Metric {
        return (Some(entry.shape), entry.data.clone());
    }
    let (mut found, mut data) = (None, Message::default());
    entry.item.for_each_field(&mut |number, field| {
        if let (Some(shape), FieldValue::Bytes(content)) = (shape(number), field) {
            found = Some(shape);
            data = Message::from_cow(content.clone());
        }
        true
    });
    (found, data)
}

/// Reads a repeated `fixed64` or `double` field, packed or unpacked.
pub(crate) fn fixed64s(message: &Message<'_>, number: u32) -> Vec<u64> {
    let mut numbers = Vec::new();
    message.for_each_field(&mut |other, field| {
        match field {
            FieldValue::Bytes(packed) if other == number => {
                numbers.extend(packed.as_chunks::<8>().0.iter().map(|bytes| u64::from_le_bytes(*bytes)));
            }
            FieldValue::Fixed64(bits) if other == number => numbers.push(*bits),
            _ => {}
        }
        true
    });
    numbers
}

/// Reads a repeated `uint64` field, packed or unpacked.
pub(crate) fn varints(message: &Message<'_>, number: u32) -> Vec<u64> {
    let mut numbers = Vec::new();
    message.for_each_field(&mut |other, field| {
        match field {
            FieldValue::Bytes(packed) if other == number => {
                let mut rest = Reader::new(packed);
                while let (false, Ok(next)) = (rest.is_empty(), rest.varint()) {
                    numbers.push(next);
                }
            }
            FieldValue::Number(next) if other == number => numbers.push(*next),
            _ => {}
        }
        true
    });
    numbers
}

/// Encodes a packed `fixed64` field.
pub(crate) fn encode_packed(numbers: &[u64]) -> FieldValue<'static> {
    FieldValue::Bytes(numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Vec<_>>().into())
}
