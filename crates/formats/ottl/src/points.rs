//! Helpers for metrics: field numbers that depend on the data point type, and repeated numeric fields.

use otlp::{Entry, Message, Raw, Shape};
use proto::wire::Reader;

use crate::context::Part;
use crate::fields::OfPoint;

/// Returns the number of a field for this type of data point, or `None` if the type has no such field.
pub(crate) fn number(field: OfPoint, shape: Shape) -> Option<u32> {
    use Shape::{Exponential, Gauge, Histogram, Sum, Summary};
    let (plain, histogram, exponential, summary) = match field {
        OfPoint::Attributes => return Some(shape.attributes()),
        OfPoint::Double => (4, 0, 0, 0),
        OfPoint::Int => (6, 0, 0, 0),
        OfPoint::Exemplars => (5, 8, 11, 0),
        OfPoint::Flags => (8, 10, 10, 8),
        OfPoint::Count => (0, 4, 4, 4),
        OfPoint::Sum => (0, 5, 5, 5),
        OfPoint::BucketCounts => (0, 6, 0, 0),
        OfPoint::ExplicitBounds => (0, 7, 0, 0),
        OfPoint::Scale => (0, 0, 6, 0),
        OfPoint::ZeroCount => (0, 0, 7, 0),
        OfPoint::Buckets(true) | OfPoint::Offset(true) | OfPoint::ScaledCounts(true) => (0, 0, 8, 0),
        OfPoint::Buckets(_) | OfPoint::Offset(_) | OfPoint::ScaledCounts(_) => (0, 0, 9, 0),
        OfPoint::Quantiles => (0, 0, 0, 6),
    };
    let number = match shape {
        Gauge | Sum => plain,
        Histogram => histogram,
        Exponential => exponential,
        Summary => summary,
    };
    Some(number).filter(|number| *number > 0)
}

/// Returns the `METRIC_DATA_TYPE_…` value.
pub(crate) fn type_of(shape: Shape) -> i64 {
    match shape {
        Shape::Gauge => 1,
        Shape::Sum => 2,
        Shape::Histogram => 3,
        Shape::Exponential => 4,
        Shape::Summary => 5,
    }
}

/// Returns the type name of the data points. Only points of the same type can replace them.
pub(crate) fn names(shape: Shape) -> &'static str {
    match shape {
        Shape::Gauge | Shape::Sum => "numbers",
        Shape::Histogram => "histograms",
        Shape::Exponential => "exponential histograms",
        Shape::Summary => "summaries",
    }
}

pub(crate) fn has_temporality(shape: Shape) -> bool {
    !matches!(shape, Shape::Gauge | Shape::Summary)
}

/// Returns the metric type that a field number of `Metric` represents.
pub(crate) fn shape(number: u32) -> Option<Shape> {
    [Shape::Gauge, Shape::Sum, Shape::Histogram, Shape::Exponential, Shape::Summary]
        .into_iter()
        .find(|shape| *shape as u32 == number)
}

/// Returns a metric's type and data message. The message includes the data points unless the entry is itself
/// a data point.
pub(crate) fn data_of<'a>(part: Part, entry: &Entry<'a>) -> (Option<Shape>, Message<'a>) {
    if part == Part::Metric {
        return (Some(entry.shape), entry.data.clone());
    }
    let (mut found, mut data) = (None, Message::default());
    entry.item.each(&mut |number, field| {
        if let (Some(shape), Raw::Bytes(content)) = (shape(number), field) {
            found = Some(shape);
            data = Message::of(content.clone());
        }
        true
    });
    (found, data)
}

/// Reads a repeated `fixed64` or `double` field, packed or unpacked.
pub(crate) fn fixed(message: &Message<'_>, number: u32) -> Vec<u64> {
    let mut numbers = Vec::new();
    message.each(&mut |other, field| {
        match field {
            Raw::Bytes(packed) if other == number => {
                numbers.extend(packed.as_chunks::<8>().0.iter().map(|bytes| u64::from_le_bytes(*bytes)));
            }
            Raw::Fixed64(bits) if other == number => numbers.push(*bits),
            _ => {}
        }
        true
    });
    numbers
}

/// Reads a repeated `uint64` field, packed or unpacked.
pub(crate) fn varints(message: &Message<'_>, number: u32) -> Vec<u64> {
    let mut numbers = Vec::new();
    message.each(&mut |other, field| {
        match field {
            Raw::Bytes(packed) if other == number => {
                let mut rest = Reader::new(packed);
                while let (false, Ok(next)) = (rest.is_empty(), rest.varint()) {
                    numbers.push(next);
                }
            }
            Raw::Number(next) if other == number => numbers.push(*next),
            _ => {}
        }
        true
    });
    numbers
}

/// Encodes a packed `fixed64` field.
pub(crate) fn pack(numbers: &[u64]) -> Raw<'static> {
    Raw::Bytes(numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Vec<_>>().into())
}
