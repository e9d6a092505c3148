//! Addition and subtraction of the values of sum and histogram data points.

use std::collections::BTreeMap;

use otlp::{Entry, FieldValue, Message, MetricKind};
use proto::wire::signed;
use proto::write::{self, zigzag};

/// Fields of `NumberDataPoint`.
const DOUBLE: u32 = 4;
const INT: u32 = 6;
/// Fields that both histogram types share.
const COUNT: u32 = 4;
const SUM: u32 = 5;
/// Fields of `HistogramDataPoint`.
const COUNTS: u32 = 6;
const BOUNDS: u32 = 7;
const EXTREMES: [u32; 2] = [11, 12];
/// Fields of `ExponentialHistogramDataPoint`.
const SCALE: u32 = 6;
const ZERO_COUNT: u32 = 7;
const SIDES: [u32; 2] = [8, 9];
const EXPONENTIAL_EXTREMES: [u32; 2] = [12, 13];
const ZERO_THRESHOLD: u32 = 14;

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

/// Returns whether a sum or gauge point has an integer or a double.
pub(super) fn has_number(entry: &Entry<'_>) -> bool {
    entry.item.get(INT).is_some() || entry.item.get(DOUBLE).is_some()
}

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
    pub fn from_entry(entry: &Entry<'_>) -> Option<Self> {
        let item = &entry.item;
        let (buckets, extremes) = match entry.shape {
            MetricKind::Summary => return None,
            MetricKind::Sum | MetricKind::Gauge => {
                return match (item.double(DOUBLE), item.get(INT)) {
                    (_, Some(FieldValue::Fixed64(bits))) => Some(Self::Int(bits as i64)),
                    (None, _) => Some(Self::Int(0)),
                    (number, _) => number.filter(|number| !number.is_nan()).map(Self::Double),
                };
            }
            MetricKind::Histogram => {
                (Buckets::Explicit { counts: item.fixed64s(COUNTS), bounds: item.fixed64s(BOUNDS) }, EXTREMES)
            }
            MetricKind::Exponential => {
                let buckets = Buckets::Exponential {
                    scale: i64::from(signed(item.number(SCALE)) as i32),
                    zero_threshold: item.number(ZERO_THRESHOLD),
                    zero_count: item.number(ZERO_COUNT),
                    sides: SIDES.map(|field| read_side(&Message::new(&item.bytes(field)))),
                };
                (buckets, EXPONENTIAL_EXTREMES)
            }
        };
        let (count, sum) = (item.number(COUNT), item.double(SUM));
        let extremes = extremes.map(|field| item.double(field));
        Some(Self::Histogram(Box::new(Histogram { count, sum, extremes, buckets })))
    }

    pub fn write(&self, item: &mut Message<'_>) {
        match self {
            Self::Int(number) => item.replace(INT, [FieldValue::Fixed64(*number as u64)]),
            Self::Double(number) => {
                item.set(INT, None);
                item.replace(DOUBLE, [FieldValue::Fixed64(number.to_bits())]);
            }
            Self::Histogram(histogram) => histogram.write(item),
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
    /// Adds or subtracts `other`, depending on `operation`. The result has no sum, minimum or maximum.
    fn combine(&self, other: &Self, operation: Operation) -> Option<Self> {
        Some(Self {
            count: operation(self.count, other.count)?,
            sum: None,
            extremes: [None; 2],
            buckets: self.buckets.combine(&other.buckets, operation)?,
        })
    }

    fn write(&self, item: &mut Message<'_>) {
        let double = |number: f64| FieldValue::Fixed64(number.to_bits());
        item.set(COUNT, Some(FieldValue::Fixed64(self.count)));
        item.replace(SUM, self.sum.map(double));
        let fields = match &self.buckets {
            Buckets::Explicit { counts, .. } => {
                let packed: Vec<u8> = counts.iter().flat_map(|count| count.to_le_bytes()).collect();
                item.set(COUNTS, Some(FieldValue::Bytes(packed.into())));
                EXTREMES
            }
            Buckets::Exponential { scale, zero_threshold, zero_count, sides } => {
                item.set(ZERO_THRESHOLD, Some(FieldValue::Fixed64(*zero_threshold)));
                item.set(SCALE, Some(FieldValue::Number(zigzag(*scale))));
                item.set(ZERO_COUNT, Some(FieldValue::Fixed64(*zero_count)));
                for (field, side) in SIDES.into_iter().zip(sides) {
                    item.set(field, Some(FieldValue::Bytes(encode_side(side).into())));
                }
                EXPONENTIAL_EXTREMES
            }
        };
        for (field, extreme) in fields.into_iter().zip(self.extremes) {
            item.replace(field, extreme.map(double));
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
fn read_side(buckets: &Message<'_>) -> Side {
    let first = i64::from(signed(buckets.number(1)) as i32);
    (first..).zip(buckets.varints(2)).filter(|(_, count)| *count > 0).collect()
}

fn encode_side(side: &Side) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some((first, last)) = range(side) {
        write::number(1, zigzag(first), &mut out);
        write::message(2, &mut out, |out| {
            (first..=last).for_each(|index| write::varint(side.get(&index).copied().unwrap_or(0), out));
        });
    }
    out
}
