//! Data points and the messages nested in them (opentelemetry/proto/metrics/v1/metrics.proto).

use super::attributes::{Attributes, AttributesMut};
use super::encoded::Encoded;
use super::metrics::MetricKind;
use crate::encode::Number;
use crate::message::Message;

/// The flag of a data point that has no value and marks its series as stale.
pub const NO_RECORDED_VALUE: u32 = 1;

message! {
    /// A point of a gauge or a sum.
    NumberPoint, NumberPointWriter {
        2: fixed64 => start_time, set_start_time;
        3: fixed64 => time, set_time;
        4: optional_double => as_double, set_as_double;
        5: repeated(Exemplar, ExemplarWriter) => exemplars, set_exemplars, encoded_exemplars, exemplar;
        6: optional_sfixed64 => as_int, set_as_int;
        7: key_values => attributes, attributes_mut;
        8: uint32 => flags, set_flags;
    }
}

message! {
    /// A point of a histogram with explicit bounds.
    HistogramPoint, HistogramPointWriter {
        2: fixed64 => start_time, set_start_time;
        3: fixed64 => time, set_time;
        4: fixed64 => count, set_count;
        5: optional_double => sum, set_sum;
        6: repeated_fixed64 => bucket_counts, set_bucket_counts;
        7: repeated_double => explicit_bounds, set_explicit_bounds;
        8: repeated(Exemplar, ExemplarWriter) => exemplars, set_exemplars, encoded_exemplars, exemplar;
        9: key_values => attributes, attributes_mut;
        10: uint32 => flags, set_flags;
        11: optional_double => min, set_min;
        12: optional_double => max, set_max;
    }
}

message! {
    /// A point of an exponential histogram.
    ExponentialPoint, ExponentialPointWriter {
        1: key_values => attributes, attributes_mut;
        2: fixed64 => start_time, set_start_time;
        3: fixed64 => time, set_time;
        4: fixed64 => count, set_count;
        5: optional_double => sum, set_sum;
        6: sint32 => scale, set_scale;
        7: fixed64 => zero_count, set_zero_count;
        8: message(Buckets, BucketsWriter) => positive, set_positive, encoded_positive;
        9: message(Buckets, BucketsWriter) => negative, set_negative, encoded_negative;
        10: uint32 => flags, set_flags;
        11: repeated(Exemplar, ExemplarWriter) => exemplars, set_exemplars, encoded_exemplars, exemplar;
        12: optional_double => min, set_min;
        13: optional_double => max, set_max;
        14: double => zero_threshold, set_zero_threshold;
    }
}

message! {
    /// The buckets of an exponential histogram for values of one sign.
    Buckets, BucketsWriter {
        1: sint32 => offset, set_offset;
        2: repeated_uint64 => bucket_counts, set_bucket_counts;
    }
}

message! {
    /// A point of a summary. A missing sum means 0. It is optional here so that edits can leave it missing.
    SummaryPoint, SummaryPointWriter {
        2: fixed64 => start_time, set_start_time;
        3: fixed64 => time, set_time;
        4: fixed64 => count, set_count;
        5: optional_double => sum, set_sum;
        6: repeated(Quantile, QuantileWriter) => quantiles, set_quantiles, encoded_quantiles, quantile;
        7: key_values => attributes, attributes_mut;
        8: uint32 => flags, set_flags;
    }
}

impl SummaryPoint<'_> {
    /// Sets the sum, or removes it if it is 0, which is how encoders write it.
    pub fn set_sum_unless_zero(&mut self, sum: f64) {
        self.set_sum((sum.to_bits() != 0).then_some(sum));
    }
}

message! {
    /// A quantile of a summary. A missing value means 0, like the sum of a [`SummaryPoint`].
    Quantile, QuantileWriter {
        1: double => quantile, set_quantile;
        2: optional_double => value, set_value;
    }
}

message! {
    /// An example of a measurement.
    Exemplar, ExemplarWriter {
        2: fixed64 => time, set_time;
        3: optional_double => as_double, set_as_double;
        4: bytes => span_id, set_span_id;
        5: bytes => trace_id, set_trace_id;
        6: optional_sfixed64 => as_int, set_as_int;
        7: key_values => filtered_attributes, filtered_attributes_mut;
    }
}

/// Defines access to the `oneof` of `as_double` and `as_int`.
macro_rules! number_value {
    ($view:ident) => {
        impl $view<'_> {
            /// Returns the value, if there is one.
            #[must_use]
            pub fn value(&self) -> Option<Number> {
                self.as_double().map(Number::Double).or_else(|| self.as_int().map(Number::Int))
            }

            /// Replaces the value, which may have had the other type.
            pub fn set_value(&mut self, value: Number) {
                match value {
                    Number::Double(value) => {
                        self.set_as_int(None);
                        self.set_as_double(Some(value));
                    }
                    Number::Int(value) => {
                        self.set_as_double(None);
                        self.set_as_int(Some(value));
                    }
                }
            }
        }
    };
}

number_value!(NumberPoint);
number_value!(Exemplar);

/// A data point of any type.
#[derive(Clone, Debug)]
pub enum DataPoint<'a> {
    /// A point of a gauge or a sum.
    Number(NumberPoint<'a>),
    /// A point of a histogram with explicit bounds.
    Histogram(HistogramPoint<'a>),
    /// A point of an exponential histogram.
    Exponential(ExponentialPoint<'a>),
    /// A point of a summary.
    Summary(SummaryPoint<'a>),
}

/// An encoded data point of any type.
pub type EncodedPoint<'a> = Encoded<'a, DataPoint<'static>>;

/// Evaluates an expression on a field that all types of points have.
macro_rules! for_any_type {
    ($data_point:expr, $point:ident => $expression:expr) => {
        match $data_point {
            DataPoint::Number($point) => $expression,
            DataPoint::Histogram($point) => $expression,
            DataPoint::Exponential($point) => $expression,
            DataPoint::Summary($point) => $expression,
        }
    };
}

impl Default for DataPoint<'_> {
    fn default() -> Self {
        Self::Number(NumberPoint::default())
    }
}

impl<'a> DataPoint<'a> {
    /// Wraps an encoded point of a metric of this type.
    #[inline]
    #[must_use]
    pub fn new(kind: MetricKind, content: &'a [u8]) -> Self {
        match kind {
            MetricKind::Gauge | MetricKind::Sum => Self::Number(NumberPoint::new(content)),
            MetricKind::Histogram => Self::Histogram(HistogramPoint::new(content)),
            MetricKind::Exponential => Self::Exponential(ExponentialPoint::new(content)),
            MetricKind::Summary => Self::Summary(SummaryPoint::new(content)),
        }
    }

    #[inline]
    pub(crate) fn message(&self) -> &Message<'a> {
        for_any_type!(self, point => &point.0)
    }

    #[inline]
    pub(crate) fn message_mut(&mut self) -> &mut Message<'a> {
        for_any_type!(self, point => &mut point.0)
    }

    /// Returns the original bytes, without edits.
    #[must_use]
    pub fn content(&self) -> &'a [u8] {
        self.message().content()
    }

    /// Encodes the point, with all edits.
    #[must_use]
    pub fn encode(&self) -> EncodedPoint<'static> {
        Encoded::from_bytes(self.message().to_vec().into())
    }

    /// Converts into a point that owns its data.
    #[must_use]
    pub fn into_owned(self) -> DataPoint<'static> {
        let message = Message::from_cow(self.message().to_vec().into());
        match self {
            Self::Number(_) => DataPoint::Number(NumberPoint(message)),
            Self::Histogram(_) => DataPoint::Histogram(HistogramPoint(message)),
            Self::Exponential(_) => DataPoint::Exponential(ExponentialPoint(message)),
            Self::Summary(_) => DataPoint::Summary(SummaryPoint(message)),
        }
    }

    /// Returns the attributes.
    #[inline]
    #[must_use]
    pub fn attributes(&self) -> Attributes<'_, 'a> {
        for_any_type!(self, point => point.attributes())
    }

    /// Returns the attributes for editing.
    #[inline]
    pub fn attributes_mut(&mut self) -> AttributesMut<'_, 'a> {
        for_any_type!(self, point => point.attributes_mut())
    }

    /// Returns the start time.
    #[must_use]
    pub fn start_time(&self) -> u64 {
        for_any_type!(self, point => point.start_time())
    }

    /// Sets the start time.
    pub fn set_start_time(&mut self, time: u64) {
        for_any_type!(self, point => point.set_start_time(time));
    }

    /// Returns the time.
    #[must_use]
    pub fn time(&self) -> u64 {
        for_any_type!(self, point => point.time())
    }

    /// Sets the time.
    pub fn set_time(&mut self, time: u64) {
        for_any_type!(self, point => point.set_time(time));
    }

    /// Returns the flags.
    #[must_use]
    pub fn flags(&self) -> u32 {
        for_any_type!(self, point => point.flags())
    }

    /// Sets the flags.
    pub fn set_flags(&mut self, flags: u32) {
        for_any_type!(self, point => point.set_flags(flags));
    }

    /// Returns whether the point has the flag [`NO_RECORDED_VALUE`].
    #[must_use]
    pub fn has_no_recorded_value(&self) -> bool {
        self.flags() & NO_RECORDED_VALUE != 0
    }

    /// Returns the number of observations, or `None` for a point of a gauge or a sum.
    #[must_use]
    pub fn count(&self) -> Option<u64> {
        match self {
            Self::Number(_) => None,
            Self::Histogram(point) => Some(point.count()),
            Self::Exponential(point) => Some(point.count()),
            Self::Summary(point) => Some(point.count()),
        }
    }

    /// Returns the sum of the observations. A summary always has one, and a gauge or a sum never does.
    #[must_use]
    pub fn sum(&self) -> Option<f64> {
        match self {
            Self::Number(_) => None,
            Self::Histogram(point) => point.sum(),
            Self::Exponential(point) => point.sum(),
            Self::Summary(point) => Some(point.sum().unwrap_or(0.0)),
        }
    }
}
