//! Addition and subtraction of the values of sum and histogram data points.

mod codec;

use std::collections::BTreeMap;

use otlp::{BucketsWriter, DataPoint, Encoded, ExponentialPoint, HistogramPoint, NumberPoint};

/// The maximum number of buckets per side of an added histogram; beyond it, the scale is reduced. This is the
/// SDK default and the limit in the OpenTelemetry Collector
/// (`processor/deltatocumulativeprocessor/internal/data/add.go`).
const MAX_BUCKETS: i64 = 160;

/// The value of a data point.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PointValue {
    Int(i64),
    Double(f64),
    Histogram(Box<Histogram>),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Histogram {
    count: u64,
    sum: Option<f64>,
    /// The minimum and maximum.
    extremes: [Option<f64>; 2],
    buckets: Buckets,
}

#[derive(Clone, Debug, PartialEq)]
enum Buckets {
    Explicit { counts: Vec<u64>, bounds: Vec<u64> },
    Exponential { scale: i64, zero_threshold: u64, zero_count: u64, sides: [Side; 2] },
}

/// Non-zero counts by bucket index.
type Side = BTreeMap<i64, u64>;
/// Checked addition or subtraction.
type Operation = fn(u64, u64) -> Option<u64>;

impl PointValue {
    /// Returns the estimated heap memory of the value.
    pub fn heap_bytes(&self) -> usize {
        let Self::Histogram(histogram) = self else { return 0 };
        let bucket_bytes: usize = match &histogram.buckets {
            Buckets::Explicit { counts, bounds } => 8 * (counts.len() + bounds.len()),
            Buckets::Exponential { sides, .. } => sides.iter().map(|side| 256 + 32 * side.len()).sum(),
        };
        size_of::<Histogram>() + bucket_bytes
    }

    /// Reads the value of a data point. A point without a value counts as 0. Returns `None` for summaries
    /// and NaN.
    pub fn read(point: &DataPoint<'_>) -> Option<Self> {
        let histogram = match point {
            DataPoint::Summary(_) => return None,
            DataPoint::Number(point) => return Self::from_number(point),
            DataPoint::Histogram(point) => Histogram::from_explicit(point),
            DataPoint::Exponential(point) => Histogram::from_exponential(point),
        };
        Some(Self::Histogram(Box::new(histogram)))
    }

    fn from_number(point: &NumberPoint<'_>) -> Option<Self> {
        match (point.as_int(), point.as_double()) {
            (Some(number), _) => Some(Self::Int(number)),
            (None, None) => Some(Self::Int(0)),
            (None, Some(number)) => (!number.is_nan()).then_some(Self::Double(number)),
        }
    }

    /// Stores the value in a point of the series from which it was calculated.
    pub fn write(&self, point: &mut DataPoint<'_>) {
        match (self, point) {
            (Self::Int(number), DataPoint::Number(point)) => point.set_as_int(Some(*number)),
            (Self::Double(number), DataPoint::Number(point)) => {
                point.set_as_int(None);
                point.set_as_double(Some(*number));
            }
            (Self::Histogram(histogram), point) => histogram.write(point),
            // The type is part of the identity of a series.
            _ => {}
        }
    }

    /// Adds two values. Returns `None` if they are incompatible or the sum overflows.
    pub fn checked_add(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Int(left), Self::Int(other)) => left.checked_add(*other).map(Self::Int),
            (Self::Double(left), Self::Double(other)) => Some(Self::Double(left + other)),
            (Self::Double(number), Self::Int(0)) | (Self::Int(0), Self::Double(number)) => {
                Some(Self::Double(*number))
            }
            (Self::Histogram(left), Self::Histogram(other)) => {
                let mut total = left.combine(other, u64::checked_add)?;
                total.sum = left.sum.zip(other.sum).map(|(left, other)| left + other);
                let extreme = |at: usize| left.extremes[at].zip(other.extremes[at]);
                total.extremes = [extreme(0).map(|(a, b)| a.min(b)), extreme(1).map(|(a, b)| a.max(b))];
                total.buckets.limit()?;
                Some(Self::Histogram(Box::new(total)))
            }
            _ => None,
        }
    }

    /// Returns the increase since `previous`, or `None` if the series was reset.
    pub fn delta_since(&self, previous: &Self) -> Option<Self> {
        match (self, previous) {
            (Self::Int(current), Self::Int(previous)) if current >= previous => {
                current.checked_sub(*previous).map(Self::Int)
            }
            (Self::Double(current), Self::Double(previous)) if current >= previous => {
                Some(Self::Double(current - previous))
            }
            (Self::Histogram(current), Self::Histogram(previous))
                if current.buckets.zero_threshold() >= previous.buckets.zero_threshold() =>
            {
                let mut delta = current.combine(previous, u64::checked_sub)?;
                delta.sum = current.sum.map(|sum| sum - previous.sum.unwrap_or(0.0));
                Some(Self::Histogram(Box::new(delta)))
            }
            _ => None,
        }
    }

    /// Replaces a histogram's sum with that of `previous` if it is NaN, so that the next delta has a valid
    /// sum.
    pub fn replace_nan_sum(&mut self, previous: &Self) {
        if let (Self::Histogram(current), Self::Histogram(previous)) = (self, previous)
            && current.sum.is_some_and(f64::is_nan)
        {
            current.sum = previous.sum;
        }
    }
}

impl Histogram {
    fn from_explicit(point: &HistogramPoint<'_>) -> Self {
        let bounds = point.explicit_bounds().into_iter().map(f64::to_bits).collect();
        let buckets = Buckets::Explicit { counts: point.bucket_counts(), bounds };
        Self { count: point.count(), sum: point.sum(), extremes: [point.min(), point.max()], buckets }
    }

    fn from_exponential(point: &ExponentialPoint<'_>) -> Self {
        let buckets = Buckets::Exponential {
            scale: i64::from(point.scale() as i32),
            zero_threshold: point.zero_threshold().to_bits(),
            zero_count: point.zero_count(),
            sides: [read_side(&point.positive()), read_side(&point.negative())],
        };
        Self { count: point.count(), sum: point.sum(), extremes: [point.min(), point.max()], buckets }
    }
    /// Adds or subtracts `other`, depending on `operation`. The result has no sum, minimum or maximum.
    fn combine(&self, other: &Self, operation: Operation) -> Option<Self> {
        Some(Self {
            count: operation(self.count, other.count)?,
            sum: None,
            extremes: [None; 2],
            buckets: self.buckets.combine(&other.buckets, operation)?,
        })
    }

    fn write(&self, point: &mut DataPoint<'_>) {
        let [min, max] = self.extremes;

        match (&self.buckets, point) {
            (Buckets::Explicit { counts, .. }, DataPoint::Histogram(point)) => {
                point.set_count(self.count);
                point.set_sum(self.sum);
                point.set_bucket_counts(counts.iter().copied());
                point.set_min(min);
                point.set_max(max);
            }
            (
                Buckets::Exponential { scale, zero_threshold, zero_count, sides },
                DataPoint::Exponential(point),
            ) => {
                point.set_count(self.count);
                point.set_sum(self.sum);
                point.set_zero_threshold(f64::from_bits(*zero_threshold));
                point.set_scale(*scale);
                point.set_zero_count(*zero_count);
                point.set_positive(encode_side(&sides[0]));
                point.set_negative(encode_side(&sides[1]));
                point.set_min(min);
                point.set_max(max);
            }
            _ => {}
        }
    }
}

impl Buckets {
    /// Combines two sets of buckets. If their scales differ, the result has the lower scale (the wider
    /// buckets).
    fn combine(&self, other: &Self, operation: Operation) -> Option<Self> {
        match (self, other) {
            (
                Self::Explicit { counts, bounds },
                Self::Explicit { counts: other_counts, bounds: other_bounds },
            ) if bounds == other_bounds && counts.len() == other_counts.len() => {
                let counts = counts.iter().zip(other_counts).map(|(left, other)| operation(*left, *other));
                Some(Self::Explicit { counts: counts.collect::<Option<_>>()?, bounds: bounds.clone() })
            }
            (Self::Exponential { scale, .. }, Self::Exponential { scale: other_scale, .. }) => {
                let scale = *scale.min(other_scale);
                let threshold = self.zero_threshold().max(other.zero_threshold());
                let (zero_threshold, zero_count, [positive, negative]) = self.aligned(scale, threshold)?;
                let (_, other_zero_count, other_sides) = other.aligned(scale, threshold)?;
                Some(Self::Exponential {
                    scale,
                    zero_threshold: zero_threshold.to_bits(),
                    zero_count: operation(zero_count, other_zero_count)?,
                    sides: [
                        merge_side(positive, &other_sides[0], 0, operation)?,
                        merge_side(negative, &other_sides[1], 0, operation)?,
                    ],
                })
            }
            _ => None,
        }
    }

    fn zero_threshold(&self) -> f64 {
        match self {
            Self::Exponential { zero_threshold, .. } => f64::from_bits(*zero_threshold),
            Self::Explicit { .. } => 0.0,
        }
    }

    /// Returns the zero threshold, zero count and sides of exponential buckets at a scale that is not higher,
    /// with the zero bucket widened to the bucket that contains `threshold`.
    fn aligned(&self, target_scale: i64, threshold: f64) -> Option<(f64, u64, [Side; 2])> {
        let Self::Exponential { scale, zero_count, sides, .. } = self else { return None };
        let rescale = |side: &Side| merge_side(Side::new(), side, scale - target_scale, u64::checked_add);
        let (mut zero_count, mut sides) = (*zero_count, [rescale(&sides[0])?, rescale(&sides[1])?]);
        if threshold <= self.zero_threshold() {
            return Some((self.zero_threshold(), zero_count, sides));
        }
        let factor = (target_scale as f64).exp2();
        let first_index = (threshold.log2() * factor).ceil();
        for side in &mut sides {
            let above = side.split_off(&(first_index as i64));
            zero_count = side.values().try_fold(zero_count, |total, count| total.checked_add(*count))?;
            *side = above;
        }
        Some(((first_index / factor).exp2(), zero_count, sides))
    }

    /// Reduces the scale until each side has at most [`MAX_BUCKETS`] buckets.
    fn limit(&mut self) -> Option<()> {
        let Self::Exponential { scale, sides, .. } = self else { return Some(()) };
        let fits = |side: &Side, steps: i64| {
            range(side).is_none_or(|(first, last)| (last >> steps) - (first >> steps) < MAX_BUCKETS)
        };
        let steps = (0..64).find(|steps| sides.iter().all(|side| fits(side, *steps)))?;
        for side in sides.iter_mut().filter(|_| steps > 0) {
            *side = merge_side(Side::new(), side, steps, u64::checked_add)?;
        }
        *scale -= steps;
        Some(())
    }
}

/// Merges `side` into `target`. The scale of `side` is higher by `steps`, and each step merges pairs of
/// buckets.
fn merge_side(mut target: Side, side: &Side, steps: i64, operation: Operation) -> Option<Side> {
    for (index, count) in side {
        let total = target.entry(index >> steps.min(63)).or_default();
        *total = operation(*total, *count)?;
    }
    target.retain(|_, count| *count > 0);
    Some(target)
}

fn range(side: &Side) -> Option<(i64, i64)> {
    side.keys().next().copied().zip(side.keys().next_back().copied())
}

/// Reads a `Buckets` message, which holds an offset and the counts from that index on.
fn read_side(buckets: &otlp::Buckets<'_>) -> Side {
    let first = i64::from(buckets.offset() as i32);
    (first..).zip(buckets.bucket_counts()).filter(|(_, count)| *count > 0).collect()
}

/// Encodes a `Buckets` message. Returns `None` for a side without counts.
fn encode_side(side: &Side) -> Option<Encoded<'static, otlp::Buckets<'static>>> {
    let (first, last) = range(side)?;

    let mut out = Vec::new();
    let mut buckets = BucketsWriter::new(&mut out);
    buckets.offset(first);
    buckets.bucket_counts((first..=last).map(|index| side.get(&index).copied().unwrap_or(0)));
    Some(Encoded::from_bytes(out.into()))
}
