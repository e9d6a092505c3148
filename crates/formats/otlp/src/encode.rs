//! Encodes the OTLP metrics that components generate. Attribute sets are encoded once and identified by their
//! bytes.

use std::borrow::Cow;
use std::collections::VecDeque;

use proto::wire::Reader;
use proto::write;

use crate::value::{self, Value, length_delimited_fields};
use crate::views::{DataPoint, ExponentialPoint, MetricKind, NumberPoint, Temporality};

/// Attributes, encoded as fields of a number data point. Equal attributes in the same order have equal bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct EncodedAttributes(Vec<u8>);

impl EncodedAttributes {
    /// Appends an attribute.
    pub fn push(&mut self, key: &str, value: &Value<'_>) {
        write::message(NUMBER_ATTRIBUTES, &mut self.0, |out| value::write_pair(key, value, out));
    }

    /// Returns the encoded size in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// Removes all attributes and keeps the allocation.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Decodes the attributes.
    #[must_use]
    pub fn to_vec(&self) -> Vec<(Cow<'_, str>, Value<'_>)> {
        NumberPoint::new(&self.0).attributes().to_vec()
    }

    /// Writes the attributes with another field number.
    pub(crate) fn write(&self, field: u32, out: &mut Vec<u8>) {
        length_delimited_fields(Reader::new(&self.0)).for_each(|(_, pair)| write::bytes(field, pair, out));
    }
}

const NUMBER_ATTRIBUTES: u32 = 7;
const HISTOGRAM_ATTRIBUTES: u32 = 9;
const EXPONENTIAL_ATTRIBUTES: u32 = 1;

/// The time range of a data point, in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug)]
pub struct TimeRange {
    /// The start time.
    pub start: u64,
    /// The end time.
    pub end: u64,
}

impl TimeRange {
    fn write(self, out: &mut Vec<u8>) {
        write::fixed64(2, self.start, out);
        write::fixed64(3, self.end, out);
    }
}

/// An exemplar of a measurement.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// The time of the measurement, in nanoseconds since the epoch.
    pub time: u64,
    /// The measured value.
    pub value: f64,
    /// The trace ID.
    pub trace: Vec<u8>,
    /// The span ID.
    pub span: Vec<u8>,
}

impl Exemplar {
    fn write(&self, out: &mut Vec<u8>) {
        write::fixed64(2, self.time, out);
        write::fixed64(3, self.value.to_bits(), out);
        write::bytes(4, &self.span, out);
        write::bytes(5, &self.trace, out);
    }
}

/// Writes a `ResourceMetrics` with one scope. `metrics` writes its content with [`metric`]. A `ResourceSpans`
/// has the same field numbers.
pub fn resource(resource_bytes: &[u8], scope: &str, out: &mut Vec<u8>, metrics: impl FnOnce(&mut Vec<u8>)) {
    write::message(1, out, |out| {
        write::bytes(1, resource_bytes, out);
        write::message(2, out, |out| {
            write::message(1, out, |out| write::bytes(1, scope.as_bytes(), out));
            metrics(out);
        });
    });
}

/// Writes a metric. `points` writes its data points. Sums are monotonic, and gauges ignore the
/// temporality.
pub fn metric(
    name: &str,
    texts: [&str; 2],
    (shape, temporality): (MetricKind, Temporality),
    out: &mut Vec<u8>,
    points: impl FnOnce(&mut Vec<u8>),
) {
    write_metric(name, texts, shape, out, |out| {
        points(out);
        if shape != MetricKind::Gauge {
            write::number(2, temporality.0, out);
        }
        if shape == MetricKind::Sum {
            write::number(3, 1, out);
        }
    });
}

/// Like [`metric`], for a sum that can decrease.
pub fn non_monotonic_sum(
    name: &str,
    texts: [&str; 2],
    temporality: Temporality,
    out: &mut Vec<u8>,
    points: impl FnOnce(&mut Vec<u8>),
) {
    write_metric(name, texts, MetricKind::Sum, out, |out| {
        points(out);
        write::number(2, temporality.0, out);
    });
}

/// Writes a metric. `data` writes the fields of its data message.
fn write_metric(
    name: &str,
    [description, unit]: [&str; 2],
    shape: MetricKind,
    out: &mut Vec<u8>,
    data: impl FnOnce(&mut Vec<u8>),
) {
    write::message(2, out, |out| {
        write::bytes(1, name.as_bytes(), out);
        for (field, text) in [(2, description), (3, unit)].into_iter().filter(|(_, text)| !text.is_empty()) {
            write::bytes(field, text.as_bytes(), out);
        }
        write::message(shape.field_number(), out, data);
    });
}

/// The value of a sum or gauge data point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// An integer.
    Int(i64),
    /// A floating-point number.
    Double(f64),
}

impl Number {
    /// Converts to a floating-point number.
    #[must_use]
    pub const fn to_f64(self) -> f64 {
        match self {
            Self::Int(value) => value as f64,
            Self::Double(value) => value,
        }
    }
}

/// Writes a sum or gauge data point.
pub fn number(pairs: &EncodedAttributes, time_range: TimeRange, value: Number, out: &mut Vec<u8>) {
    write::message(1, out, |out| {
        time_range.write(out);
        match value {
            Number::Double(value) => write::fixed64(4, value.to_bits(), out),
            Number::Int(value) => write::fixed64(6, value as u64, out),
        }
        out.extend_from_slice(&pairs.0);
    });
}

/// Writes an integer data point.
pub fn count(
    pairs: &EncodedAttributes,
    time_range: TimeRange,
    count: u64,
    exemplars: &[Exemplar],
    out: &mut Vec<u8>,
) {
    write::message(1, out, |out| {
        time_range.write(out);
        exemplars.iter().for_each(|exemplar| write::message(5, out, |out| exemplar.write(out)));
        write::fixed64(6, count, out);
        out.extend_from_slice(&pairs.0);
    });
}

/// A histogram that accumulates observations.
#[derive(Clone, Debug)]
pub enum Histogram {
    /// A histogram with explicit bucket bounds.
    Explicit(Buckets),
    /// An exponential histogram, whose scale adapts to the values.
    Exponential(Exponential),
}

/// See [`Histogram::Explicit`].
#[derive(Clone, Debug, Default)]
pub struct Buckets {
    sum: f64,
    counts: Vec<u64>,
}

impl Buckets {
    fn add(&mut self, sum: f64, counts: &[u64]) {
        self.sum += sum;
        for (count, other) in self.counts.iter_mut().zip(counts) {
            *count = count.saturating_add(*other);
        }
    }
}

impl Histogram {
    /// Creates an explicit-bucket histogram. The caller must pass the same `bounds` to later calls.
    #[must_use]
    pub fn explicit(bounds: &[f64]) -> Self {
        Self::Explicit(Buckets { sum: 0.0, counts: vec![0; bounds.len() + 1] })
    }

    /// Creates an exponential histogram with at most `max_size` buckets.
    #[must_use]
    pub fn exponential(max_size: usize) -> Self {
        Self::Exponential(Exponential { max_size: max_size.max(2), ..Exponential::default() })
    }

    /// Records a finite value.
    pub fn observe(&mut self, value: f64, bounds: &[f64]) {
        self.observe_many(value, 1, bounds);
    }

    /// Records a finite value `count` times.
    pub fn observe_many(&mut self, value: f64, count: u64, bounds: &[f64]) {
        match self {
            Self::Explicit(buckets) => {
                buckets.sum += value * count as f64;
                let at = bounds.partition_point(|bound| *bound < value);
                buckets.counts[at] = buckets.counts[at].saturating_add(count);
            }
            Self::Exponential(exponential) => exponential.observe(value, count),
        }
    }

    /// Adds the observations of a histogram that was created with the same arguments.
    pub fn merge(&mut self, other: &Self) {
        match (self, other) {
            (Self::Explicit(buckets), Self::Explicit(other)) => buckets.add(other.sum, &other.counts),
            (Self::Exponential(exponential), Self::Exponential(other)) => exponential.merge(other),
            _ => {}
        }
    }

    /// Adds the observations of a point that [`Histogram::write`] has written. Returns `false` and changes
    /// nothing if the point has another type or other bounds.
    #[must_use]
    pub fn add_point(&mut self, point: &DataPoint<'_>, bounds: &[f64]) -> bool {
        match (self, point) {
            (Self::Explicit(buckets), DataPoint::Histogram(point)) if point.explicit_bounds() == bounds => {
                buckets.add(point.sum().unwrap_or(0.0), &point.bucket_counts());
                true
            }
            (Self::Exponential(exponential), DataPoint::Exponential(point)) => {
                Exponential::read(point).map(|other| exponential.merge(&other)).is_some()
            }
            _ => false,
        }
    }

    /// Returns a histogram with the same bounds or scale, and no observations.
    #[must_use]
    pub fn cleared(&self) -> Self {
        match self {
            Self::Explicit(buckets) => {
                Self::Explicit(Buckets { sum: 0.0, counts: vec![0; buckets.counts.len()] })
            }
            &Self::Exponential(Exponential { max_size, scale, .. }) => {
                Self::Exponential(Exponential { max_size, scale, ..Exponential::default() })
            }
        }
    }

    /// Returns the metric type.
    #[must_use]
    pub const fn shape(&self) -> MetricKind {
        match self {
            Self::Explicit(_) => MetricKind::Histogram,
            Self::Exponential(_) => MetricKind::Exponential,
        }
    }

    /// Writes the histogram as a data point.
    pub fn write(
        &self,
        pairs: &EncodedAttributes,
        time_range: TimeRange,
        exemplars: &[Exemplar],
        bounds: &[f64],
        out: &mut Vec<u8>,
    ) {
        write::message(1, out, |out| match self {
            Self::Explicit(Buckets { sum, counts }) => {
                time_range.write(out);
                write::fixed64(4, counts.iter().copied().fold(0, u64::saturating_add), out);
                write::fixed64(5, sum.to_bits(), out);
                write::bytes(
                    6,
                    &counts.iter().flat_map(|count| count.to_le_bytes()).collect::<Vec<u8>>(),
                    out,
                );
                write::bytes(
                    7,
                    &bounds.iter().flat_map(|bound| bound.to_le_bytes()).collect::<Vec<u8>>(),
                    out,
                );
                exemplars.iter().for_each(|exemplar| write::message(8, out, |out| exemplar.write(out)));
                pairs.write(HISTOGRAM_ATTRIBUTES, out);
            }
            Self::Exponential(exponential) => {
                pairs.write(EXPONENTIAL_ATTRIBUTES, out);
                time_range.write(out);
                exponential.write(out);
                exemplars.iter().for_each(|exemplar| write::message(11, out, |out| exemplar.write(out)));
            }
        });
    }
}

/// A histogram whose bucket `i` holds the values from `2^(i/2^scale)`, exclusive, to the next bound
/// (<https://opentelemetry.io/docs/specs/otel/metrics/data-model/#exponentialhistogram>).
#[derive(Clone, Debug, Default)]
pub struct Exponential {
    max_size: usize,
    /// `None` until the first non-zero value.
    scale: Option<i32>,
    sum: f64,
    /// The minimum and maximum.
    extremes: Option<(f64, f64)>,
    zeros: u64,
    positive: Side,
    negative: Side,
}

/// The buckets for values of one sign.
#[derive(Clone, Debug, Default)]
struct Side {
    /// The index of the first bucket.
    offset: i32,
    counts: VecDeque<u64>,
}

/// The highest scale in the specification.
const MAX_SCALE: i32 = 20;
/// A scale at which two buckets hold all finite values.
const MIN_SCALE: i32 = -11;

impl Exponential {
    fn observe(&mut self, value: f64, count: u64) {
        self.sum += value * count as f64;
        self.widen_extremes((value, value));
        if value == 0.0 {
            self.zeros = self.zeros.saturating_add(count);
            return;
        }
        let scale = self.scale.unwrap_or(MAX_SCALE);
        self.add(value < 0.0, index(value.abs(), scale), scale, count);
    }

    /// Returns `None` if the scale or a bucket index is out of range.
    fn read(point: &ExponentialPoint<'_>) -> Option<Self> {
        let side = |buckets: crate::views::Buckets<'_>| {
            let counts = VecDeque::from(buckets.bucket_counts());
            let offset = i32::try_from(buckets.offset()).ok()?;
            offset.checked_add(i32::try_from(counts.len()).ok()?)?;
            Some(Side { offset, counts })
        };
        let scale =
            i32::try_from(point.scale()).ok().filter(|scale| (MIN_SCALE..=MAX_SCALE).contains(scale))?;

        Some(Self {
            max_size: usize::MAX,
            scale: Some(scale),
            sum: point.sum().unwrap_or(0.0),
            extremes: point.min().zip(point.max()),
            zeros: point.zero_count(),
            positive: side(point.positive())?,
            negative: side(point.negative())?,
        })
    }

    fn merge(&mut self, other: &Self) {
        self.sum += other.sum;
        self.zeros = self.zeros.saturating_add(other.zeros);
        if let Some(extremes) = other.extremes {
            self.widen_extremes(extremes);
        }

        let scale = other.scale.unwrap_or(MAX_SCALE);
        for (is_negative, side) in [(false, &other.positive), (true, &other.negative)] {
            for (count, index) in side.counts.iter().zip(side.offset..).filter(|(count, _)| **count > 0) {
                self.add(is_negative, index, scale, *count);
            }
        }
    }

    fn widen_extremes(&mut self, (low, high): (f64, f64)) {
        let (min, max) = self.extremes.unwrap_or((low, high));
        self.extremes = Some((min.min(low), max.max(high)));
    }

    /// Adds to the bucket that has this `index` at `index_scale`.
    fn add(&mut self, is_negative: bool, index: i32, index_scale: i32, count: u64) {
        let scale = self.scale.get_or_insert(index_scale);
        let (side, other_side) = if is_negative {
            (&mut self.negative, &mut self.positive)
        } else {
            (&mut self.positive, &mut self.negative)
        };

        while *scale > index_scale {
            side.downscale();
            other_side.downscale();
            *scale -= 1;
        }
        let mut index = index >> (index_scale - *scale).min(31);
        while side.len_with(index) > self.max_size {
            side.downscale();
            other_side.downscale();
            *scale -= 1;
            index >>= 1;
        }
        side.add(index, count);
    }

    fn write(&self, out: &mut Vec<u8>) {
        let counts = self.positive.counts.iter().chain(&self.negative.counts);
        write::fixed64(4, counts.copied().fold(self.zeros, u64::saturating_add), out);
        write::fixed64(5, self.sum.to_bits(), out);
        write::number(6, write::zigzag(i64::from(self.scale.unwrap_or(0))), out);
        write::fixed64(7, self.zeros, out);
        self.positive.write(8, out);
        if !self.negative.counts.is_empty() {
            self.negative.write(9, out);
        }
        if let Some((min, max)) = self.extremes {
            write::fixed64(12, min.to_bits(), out);
            write::fixed64(13, max.to_bits(), out);
        }
    }
}

impl Side {
    /// Returns the number of buckets that are needed to also cover `index`.
    fn len_with(&self, index: i32) -> usize {
        if self.counts.is_empty() {
            return 1;
        }
        let last = self.offset + self.counts.len() as i32 - 1;
        last.max(index).abs_diff(self.offset.min(index)) as usize + 1
    }

    fn add(&mut self, index: i32, count: u64) {
        if self.counts.is_empty() {
            self.offset = index;
        }
        while self.offset > index {
            self.counts.push_front(0);
            self.offset -= 1;
        }
        let at = (index - self.offset) as usize;
        if self.counts.len() <= at {
            self.counts.resize(at + 1, 0);
        }
        self.counts[at] = self.counts[at].saturating_add(count);
    }

    /// Lowers the scale by one, merging each pair of buckets.
    fn downscale(&mut self) {
        let mut merged = VecDeque::<u64>::with_capacity(self.counts.len() / 2 + 1);
        let offset = self.offset >> 1;
        for (at, count) in self.counts.iter().enumerate() {
            let merged_index = (((self.offset + at as i32) >> 1) - offset) as usize;
            if merged.len() <= merged_index {
                merged.resize(merged_index + 1, 0);
            }
            merged[merged_index] = merged[merged_index].saturating_add(*count);
        }
        (self.offset, self.counts) = (offset, merged);
    }

    fn write(&self, field: u32, out: &mut Vec<u8>) {
        write::message(field, out, |out| {
            write::number(1, write::zigzag(i64::from(self.offset)), out);
            write::message(2, out, |out| self.counts.iter().for_each(|count| write::varint(*count, out)));
        });
    }
}

fn index(value: f64, scale: i32) -> i32 {
    (value.log2() * f64::from(scale).exp2()).ceil() as i32 - 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Telemetry};
    use bytes::Bytes;
    use proptest::prelude::*;

    #[test]
    fn encoded_metrics_are_valid_otlp() {
        let mut pairs = EncodedAttributes::default();
        pairs.push("a", &1.into());
        let time_range = TimeRange { start: 1, end: 2 };
        let exemplars = [Exemplar { time: 2, value: 0.5, trace: vec![1; 16], span: vec![2; 8] }];
        let mut out = Vec::new();
        let bounds = [1.0, 10.0];
        let mut histograms = [Histogram::explicit(&bounds), Histogram::exponential(4)];
        histograms.iter_mut().for_each(|histogram| {
            [0.0, 0.5, 1.0, 5.0, 100.0].map(|value| histogram.observe(value, &bounds)).into_iter().collect()
        });
        resource(&[], "s", &mut out, |out| {
            metric("calls", ["", ""], (MetricKind::Sum, Temporality::DELTA), out, |out| {
                count(&pairs, time_range, 7, &exemplars, out)
            });
            for histogram in &histograms {
                metric("d", ["", "s"], (histogram.shape(), Temporality::CUMULATIVE), out, |out| {
                    histogram.write(&pairs, time_range, &exemplars, &bounds, out)
                });
            }
        });
        let validated = Telemetry::validate(Kind::Metrics, Bytes::from(out.clone())).unwrap();
        assert_eq!(validated.items(), 3);
        let json = crate::to_json(Kind::Metrics, &out);
        for part in [
            r#""asInt":"7""#,
            r#""bucketCounts":["3","1","1"]"#,
            r#""zeroCount":"1""#,
            r#""aggregationTemporality":1,"isMonotonic":true"#,
        ] {
            assert!(json.contains(part), "{part}: {json}");
        }
    }

    fn encoded(histogram: &Histogram, bounds: &[f64]) -> Vec<u8> {
        let mut out = Vec::new();
        histogram.write(&EncodedAttributes::default(), TimeRange { start: 1, end: 2 }, &[], bounds, &mut out);
        length_delimited_fields(Reader::new(&out)).next().unwrap().1.to_vec()
    }

    #[test]
    fn point_with_other_buckets_is_not_added() {
        let point = encoded(&Histogram::explicit(&[1.0]), &[1.0]);
        let point = DataPoint::new(MetricKind::Histogram, &point);

        assert!(!Histogram::explicit(&[2.0]).add_point(&point, &[2.0]));
        assert!(!Histogram::exponential(4).add_point(&point, &[]));
    }

    proptest! {
        #[test]
        fn merged_histograms_equal_one_with_all_values(parts in prop::collection::vec(prop::collection::vec(0_u32..100_000, 0..20), 1..4), max_size in 2_usize..40) {
            let bounds = [10.0, 1000.0];
            for empty in [Histogram::explicit(&bounds), Histogram::exponential(max_size)] {
                let [mut whole, mut merged, mut added] = [(); 3].map(|()| empty.clone());
                for values in &parts {
                    let mut part = empty.clone();
                    for value in values {
                        whole.observe(f64::from(*value), &bounds);
                        part.observe(f64::from(*value), &bounds);
                    }
                    merged.merge(&part);
                    prop_assert!(added.add_point(&DataPoint::new(part.shape(), &encoded(&part, &bounds)), &bounds));
                }
                prop_assert_eq!(encoded(&merged, &bounds), encoded(&whole, &bounds));
                prop_assert_eq!(encoded(&added, &bounds), encoded(&whole, &bounds));
            }
        }

        #[test]
        fn exponential_histogram_counts_each_value_in_its_bucket(values in prop::collection::vec(1e-9_f64..1e9, 1..200), max_size in 2_usize..200) {
            let mut histogram = Exponential { max_size, ..Exponential::default() };
            values.iter().for_each(|value| histogram.observe(*value, 1));
            prop_assert!(histogram.positive.counts.len() <= max_size);
            prop_assert_eq!(histogram.positive.counts.iter().sum::<u64>(), values.len() as u64);
            let scale = histogram.scale.unwrap();
            let mut expected = vec![0_u64; histogram.positive.counts.len()];
            for value in &values {
                // Index at the highest scale first, because that decides the bucket of a value on a boundary.
                let at = (index(*value, MAX_SCALE) >> (MAX_SCALE - scale)) - histogram.positive.offset;
                expected[at as usize] += 1;
            }
            prop_assert_eq!(expected, histogram.positive.counts.iter().copied().collect::<Vec<_>>());
        }
    }
}
