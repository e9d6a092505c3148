//! Iterates over resources, scopes and items in place.

use std::borrow::Cow;

use proto::wire::{Reader, Value};

use crate::message::Message;
use crate::telemetry::Telemetry;
use crate::value::{length_delimited_fields, text};

/// A resource or a scope, with its children.
#[derive(Clone, Copy, Debug)]
pub struct Group<'a> {
    /// The `Resource` or `InstrumentationScope`.
    header: &'a [u8],
    schema_url: &'a [u8],
    content: &'a [u8],
}

impl<'a> Group<'a> {
    /// Reads a `ResourceSpans`, a `ScopeSpans`, or their equivalent for metrics or logs.
    pub(crate) fn read(content: &'a [u8]) -> Self {
        let mut group = Self { header: &[], schema_url: &[], content };
        for (number, field) in length_delimited_fields(Reader::new(content)) {
            match number {
                1 => group.header = field,
                3 => group.schema_url = field,
                _ => {}
            }
        }
        group
    }

    /// The resource or scope itself.
    #[must_use]
    pub fn header(&self) -> Message<'a> {
        Message::with_schema_url(self.header, self.schema_url())
    }

    /// Returns the schema URL.
    #[must_use]
    pub fn schema_url(&self) -> Cow<'a, str> {
        text(self.schema_url)
    }

    /// The scopes of a resource.
    pub fn scopes(&self) -> impl Iterator<Item = Self> + use<'a> {
        self.children().map(Self::read)
    }

    /// The spans, metrics or log records of a scope.
    pub fn items(&self) -> impl Iterator<Item = Message<'a>> + use<'a> {
        self.children().map(Message::new)
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        length_delimited_fields(Reader::new(self.content))
            .filter(|(number, _)| *number == 2)
            .map(|(_, content)| content)
    }
}

/// The type of a metric. The discriminants are field numbers of `Metric`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MetricKind {
    /// A gauge.
    #[default]
    Gauge = 5,
    /// A sum.
    Sum = 7,
    /// A histogram with explicit bounds.
    Histogram = 9,
    /// An exponential histogram.
    Exponential = 10,
    /// A summary.
    Summary = 11,
}

impl MetricKind {
    pub(crate) fn from_field_number(number: u32) -> Option<Self> {
        Some(match number {
            5 => Self::Gauge,
            7 => Self::Sum,
            9 => Self::Histogram,
            10 => Self::Exponential,
            11 => Self::Summary,
            _ => return None,
        })
    }

    /// Returns the field number of a data point's attributes.
    #[must_use]
    pub const fn attributes(self) -> u32 {
        match self {
            Self::Gauge | Self::Sum | Self::Summary => 7,
            Self::Histogram => 9,
            Self::Exponential => 1,
        }
    }
}

/// The points of a metric.
#[derive(Clone, Copy, Debug, Default)]
pub struct Points<'a> {
    /// The metric type.
    pub shape: MetricKind,
    /// The aggregation temporality: 0 for unspecified, 1 for delta, 2 for cumulative.
    pub temporality: u64,
    /// Whether a sum is monotonic.
    pub is_monotonic: bool,
    content: &'a [u8],
}

impl<'a> Points<'a> {
    /// Reads the data points of a `Metric`. Returns `None` if the metric has no data.
    #[must_use]
    pub fn from_metric(metric: &'a [u8]) -> Option<Self> {
        let (shape, content) = length_delimited_fields(Reader::new(metric))
            .filter_map(|(number, content)| Some((MetricKind::from_field_number(number)?, content)))
            .last()?;
        let mut points = Self { shape, content, ..Self::default() };
        let mut rest = Reader::new(content);
        while let Ok(Some((number, value))) = rest.field() {
            match (number, value) {
                (2, Value::Varint(temporality)) => points.temporality = temporality,
                (3, Value::Varint(flag)) => points.is_monotonic = flag != 0,
                _ => {}
            }
        }
        Some(points)
    }

    /// Iterates over the encoded data points.
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        length_delimited_fields(Reader::new(self.content))
            .filter(|(number, _)| *number == 1)
            .map(|(_, content)| content)
    }
}

impl Telemetry {
    /// Iterates over the resources.
    pub fn resources(&self) -> impl Iterator<Item = Group<'_>> {
        let parts = self.parts().iter();
        parts
            .flat_map(|part| length_delimited_fields(Reader::new(&part.bytes)))
            .map(|(_, content)| Group::read(content))
    }
}
