//! Metrics and their data messages, such as `Sum` (opentelemetry/proto/metrics/v1/metrics.proto).

use proto::wire::{Reader, Value};
use proto::write;

use super::enums::Temporality;
use super::points::{
    DataPoint, EncodedPoint, ExponentialPointWriter, HistogramPointWriter, NumberPointWriter,
    SummaryPointWriter,
};
use crate::message::{FieldValue, Message};
use crate::value::length_delimited_fields;

/// The fields of the data messages. Only sums have all three.
const DATA_POINTS: u32 = 1;
const TEMPORALITY: u32 = 2;
const IS_MONOTONIC: u32 = 3;

/// The type of a metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MetricKind {
    /// A gauge.
    #[default]
    Gauge,
    /// A sum.
    Sum,
    /// A histogram with explicit bounds.
    Histogram,
    /// An exponential histogram.
    Exponential,
    /// A summary.
    Summary,
}

impl MetricKind {
    const ALL: [Self; 5] = [Self::Gauge, Self::Sum, Self::Histogram, Self::Exponential, Self::Summary];

    /// Returns the field of `Metric` that holds data of this type.
    pub(crate) const fn field_number(self) -> u32 {
        match self {
            Self::Gauge => 5,
            Self::Sum => 7,
            Self::Histogram => 9,
            Self::Exponential => 10,
            Self::Summary => 11,
        }
    }

    pub(crate) fn from_field_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.field_number() == number)
    }

    /// Returns whether a field of `Metric` holds data.
    pub(crate) fn is_field_number(number: u32) -> bool {
        Self::from_field_number(number).is_some()
    }

    /// Returns whether metrics of this type have an aggregation temporality.
    #[must_use]
    pub const fn has_temporality(self) -> bool {
        !matches!(self, Self::Gauge | Self::Summary)
    }
}

message! {
    /// A metric.
    Metric, MetricWriter {
        1: string => name, set_name;
        2: string => description, set_description;
        3: string => unit, set_unit;
        12: key_values => metadata, metadata_mut;
    }
}

impl<'a> Metric<'a> {
    /// Reads the original data points, without edits. Returns `None` if the metric has no data.
    #[must_use]
    pub fn points(&self) -> Option<Points<'a>> {
        Points::from_metric(self.content())
    }

    /// Returns the data for editing, if the metric has any. [`Self::set_data`] stores the result.
    #[must_use]
    pub fn data(&self) -> Option<MetricData<'a>> {
        let mut data = None;
        self.0.for_each_field(MetricKind::is_field_number, |number, field| {
            if let (Some(kind), FieldValue::Bytes(content)) = (MetricKind::from_field_number(number), field) {
                data = Some(MetricData { kind, message: Message::from_cow(content) });
            }
        });
        data
    }

    /// Replaces the data, and with it the type of the metric.
    pub fn set_data(&mut self, data: &MetricData<'_>) {
        self.0.hide(MetricKind::is_field_number);
        self.0.replace(data.kind.field_number(), [FieldValue::Bytes(data.message.to_vec().into())]);
    }
}

impl MetricWriter<'_> {
    /// Appends the data that `fields` writes. Its points must be of the type that `kind` requires.
    pub fn data<T>(&mut self, kind: MetricKind, fields: impl FnOnce(&mut MetricDataWriter<'_>) -> T) -> T {
        write::message(kind.field_number(), self.0, |out| fields(&mut MetricDataWriter(out)))
    }
}

/// The data of a metric: a `Gauge`, `Sum`, `Histogram`, `ExponentialHistogram` or `Summary`.
#[derive(Clone, Debug, Default)]
pub struct MetricData<'a> {
    pub(crate) kind: MetricKind,
    pub(crate) message: Message<'a>,
}

impl<'a> MetricData<'a> {
    /// Wraps an encoded data message of this type.
    #[must_use]
    pub fn new(kind: MetricKind, content: &'a [u8]) -> Self {
        Self { kind, message: Message::new(content) }
    }

    /// Creates data without points.
    #[must_use]
    pub fn empty(kind: MetricKind) -> Self {
        Self::new(kind, &[])
    }

    /// Returns the type of the metric.
    #[inline]
    #[must_use]
    pub fn kind(&self) -> MetricKind {
        self.kind
    }

    /// Changes the type of the metric. The caller must replace the points if their type changes too.
    pub fn set_kind(&mut self, kind: MetricKind) {
        self.kind = kind;
    }

    /// Returns the aggregation temporality of a sum or a histogram.
    #[must_use]
    pub fn temporality(&self) -> Temporality {
        Temporality(self.message.number(TEMPORALITY))
    }

    /// Sets the aggregation temporality of a sum or a histogram.
    pub fn set_temporality(&mut self, temporality: Temporality) {
        self.message.set_varint(TEMPORALITY, temporality.0);
    }

    /// Returns whether a sum is monotonic.
    #[must_use]
    pub fn is_monotonic(&self) -> bool {
        self.message.number(IS_MONOTONIC) != 0
    }

    /// Sets whether a sum is monotonic.
    pub fn set_monotonic(&mut self, is_monotonic: bool) {
        self.message.set_varint(IS_MONOTONIC, is_monotonic.into());
    }

    /// Iterates over the data points.
    pub fn points(&self) -> impl Iterator<Item = DataPoint<'_>> {
        self.message.payloads(DATA_POINTS).map(|content| DataPoint::new(self.kind, content))
    }

    /// Returns the data points for copying.
    #[must_use]
    pub fn encoded_points(&self) -> Vec<EncodedPoint<'a>> {
        self.message.messages(DATA_POINTS)
    }

    /// Replaces the data points. They must be of the type that [`Self::kind`] requires.
    pub fn set_points(&mut self, points: Vec<EncodedPoint<'a>>) {
        self.message.replace_messages(DATA_POINTS, points);
    }

    /// Returns whether the message has been edited.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        self.message.is_changed()
    }

    /// Appends the encoded fields, with all edits.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.message.write(out);
    }
}

writer! {
    /// Appends the fields of a [`MetricData`] to a buffer.
    MetricDataWriter
}
nested_writer!(MetricDataWriter, 1 => number_point(NumberPointWriter));
nested_writer!(MetricDataWriter, 1 => histogram_point(HistogramPointWriter));
nested_writer!(MetricDataWriter, 1 => exponential_point(ExponentialPointWriter));
nested_writer!(MetricDataWriter, 1 => summary_point(SummaryPointWriter));

impl MetricDataWriter<'_> {
    /// Appends the aggregation temporality of a sum or a histogram.
    pub fn temporality(&mut self, temporality: Temporality) {
        write::number(TEMPORALITY, temporality.0, self.0);
    }

    /// Marks a sum as monotonic.
    pub fn monotonic(&mut self) {
        write::number(IS_MONOTONIC, 1, self.0);
    }
}

/// The points of a metric, for reading. Unlike those of [`MetricData`], they borrow from the request itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Points<'a> {
    /// The metric type.
    pub shape: MetricKind,
    /// The aggregation temporality.
    pub temporality: Temporality,
    /// Whether a sum is monotonic.
    pub is_monotonic: bool,
    content: &'a [u8],
}

impl<'a> Points<'a> {
    /// Reads the data points of an encoded `Metric`. Returns `None` if the metric has no data.
    pub(crate) fn from_metric(metric: &'a [u8]) -> Option<Self> {
        let (shape, content) = length_delimited_fields(Reader::new(metric))
            .filter_map(|(number, content)| Some((MetricKind::from_field_number(number)?, content)))
            .last()?;

        let mut points = Self { shape, content, ..Self::default() };
        let mut rest = Reader::new(content);
        while let Ok(Some((number, value))) = rest.field() {
            match (number, value) {
                (TEMPORALITY, Value::Varint(temporality)) => points.temporality = Temporality(temporality),
                (IS_MONOTONIC, Value::Varint(flag)) => points.is_monotonic = flag != 0,
                _ => {}
            }
        }
        Some(points)
    }

    /// Iterates over the data points.
    pub fn iter(&self) -> impl Iterator<Item = DataPoint<'a>> + use<'a> {
        let shape = self.shape;
        length_delimited_fields(Reader::new(self.content))
            .filter(|(number, _)| *number == DATA_POINTS)
            .map(move |(_, content)| DataPoint::new(shape, content))
    }
}
