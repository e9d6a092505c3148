//! Decodes native histograms, which have the same message in both versions (`prompb/types.proto`,
//! `write/v2/types.proto`). Validation and the reduction of excessive resolution follow Prometheus.

use model::stale::{STALE_NAN, is_stale};
use model::{Counts, EXPONENTIAL_SCHEMAS, Histogram, InvalidHistogram, ResetHint, Span};

use super::parsed::ParsedRequest;
use super::{Rejections, TOO_FAR_IN_FUTURE};
use proto::wire::{Malformed, Reader, Value, signed};

/// The reserved schemas above the highest supported one (Prometheus `model/histogram`,
/// `ExponentialSchemaMaxReserved`).
const FINE_SCHEMAS: std::ops::RangeInclusive<i32> = *EXPONENTIAL_SCHEMAS.end() + 1..=52;

/// A histogram with its timestamps.
pub(super) struct TimedHistogram {
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    /// The start timestamp, or 0 if it is unknown.
    pub start: i64,
    /// The histogram, or why it is invalid.
    pub histogram: Result<Histogram, InvalidHistogram>,
}

impl TimedHistogram {
    /// Adds a row to the current series, unless the histogram is invalid or too far in the future. A
    /// staleness marker becomes a float sample.
    pub fn push(
        self,
        max_timestamp: i64,
        into: &mut ParsedRequest,
        rejections: &mut Rejections,
    ) -> Result<(), Malformed> {
        let histogram = match self.histogram {
            _ if self.timestamp > max_timestamp => {
                rejections.reject_sample(|| TOO_FAR_IN_FUTURE.to_owned());
                return Ok(());
            }
            Err(error) => {
                rejections.reject_sample(|| error.to_string());
                return Ok(());
            }
            Ok(histogram) => histogram,
        };
        let stale = is_stale(histogram.sum);
        let row = into.push_row(if stale { STALE_NAN } else { histogram.sum }, self.timestamp)?;
        if !stale {
            into.push_histogram(row, histogram);
        }
        if self.start != 0 {
            into.created.push((row, self.start));
        }
        Ok(())
    }
}

/// The fields of the message.
#[derive(Default)]
struct HistogramFields {
    count_int: u64,
    count_float: Option<f64>,
    sum: f64,
    schema: i32,
    zero_threshold: f64,
    zero_int: u64,
    zero_float: f64,
    negative: SignedBuckets,
    positive: SignedBuckets,
    hint: u64,
    custom_values: Vec<f64>,
}

#[derive(Default)]
struct SignedBuckets {
    spans: Vec<Span>,
    deltas: Vec<i64>,
    counts: Vec<f64>,
}

/// Decodes a `Histogram` message. Memory is accounted for before it is allocated.
pub(super) fn read(mut message: Reader<'_>, parsed: &mut ParsedRequest) -> Result<TimedHistogram, Malformed> {
    let mut fields = HistogramFields::default();
    let (mut timestamp, mut start) = (0, 0);
    parsed.reserve_details(size_of::<Histogram>())?;
    while let Some((number, value)) = message.field()? {
        match number {
            1 => (fields.count_int, fields.count_float) = (value.varint()?, None),
            2 => fields.count_float = Some(value.double()?),
            3 => fields.sum = value.double()?,
            4 => fields.schema = signed(value.varint()?) as i32, // sint32: the upper bits are unused
            5 => fields.zero_threshold = value.double()?,
            6 => fields.zero_int = value.varint()?,
            7 => fields.zero_float = value.double()?,
            8 => spans(value, &mut fields.negative, parsed)?,
            9 => deltas(value, &mut fields.negative, parsed)?,
            10 => doubles(value, &mut fields.negative.counts, parsed)?,
            11 => spans(value, &mut fields.positive, parsed)?,
            12 => deltas(value, &mut fields.positive, parsed)?,
            13 => doubles(value, &mut fields.positive.counts, parsed)?,
            14 => fields.hint = value.varint()?,
            15 => timestamp = value.varint()? as i64,
            16 => doubles(value, &mut fields.custom_values, parsed)?,
            17 => start = value.varint()? as i64,
            _ => {}
        }
    }
    Ok(TimedHistogram { timestamp, start, histogram: fields.finish() })
}

fn spans(value: Value<'_>, side: &mut SignedBuckets, parsed: &mut ParsedRequest) -> Result<(), Malformed> {
    let mut message = value.bytes()?;
    parsed.reserve_details(size_of::<Span>())?;
    let mut span = Span { offset: 0, length: 0 };
    while let Some((number, value)) = message.field()? {
        match number {
            1 => span.offset = signed(value.varint()?) as i32,
            2 => span.length = value.varint()? as u32,
            _ => {}
        }
    }
    side.spans.push(span);
    Ok(())
}

/// Decodes deltas. Protobuf readers must accept both packed and unpacked encoding.
fn deltas(value: Value<'_>, side: &mut SignedBuckets, parsed: &mut ParsedRequest) -> Result<(), Malformed> {
    if let Value::Varint(number) = value {
        parsed.reserve_details(size_of::<i64>())?;
        side.deltas.push(signed(number));
        return Ok(());
    }
    let mut packed = value.bytes()?;
    parsed.reserve_details(size_of::<i64>() * packed.rest().len())?; // a delta has at least one byte
    while !packed.is_empty() {
        side.deltas.push(signed(packed.varint()?));
    }
    Ok(())
}

fn doubles(value: Value<'_>, values: &mut Vec<f64>, parsed: &mut ParsedRequest) -> Result<(), Malformed> {
    if let Value::Fixed64(bits) = value {
        parsed.reserve_details(size_of::<f64>())?;
        values.push(f64::from_bits(bits));
        return Ok(());
    }
    let mut packed = value.bytes()?;
    parsed.reserve_details(packed.rest().len())?;
    while !packed.is_empty() {
        values.push(packed.double()?);
    }
    Ok(())
}

impl HistogramFields {
    fn finish(self) -> Result<Histogram, InvalidHistogram> {
        let counts = match self.count_float {
            None => Counts::Integer {
                count: self.count_int,
                zero_count: self.zero_int,
                positive: self.positive.deltas.into(),
                negative: self.negative.deltas.into(),
            },
            Some(count) => Counts::Float {
                count,
                zero_count: self.zero_float,
                positive: self.positive.counts.into(),
                negative: self.negative.counts.into(),
            },
        };
        let mut histogram = Histogram {
            schema: self.schema,
            zero_threshold: self.zero_threshold,
            sum: self.sum,
            counts,
            positive_spans: self.positive.spans.into(),
            negative_spans: self.negative.spans.into(),
            custom_values: self.custom_values.into(),
            reset_hint: match self.hint {
                1 => ResetHint::Yes,
                2 => ResetHint::No,
                3 => ResetHint::Gauge,
                _ => ResetHint::Unknown,
            },
        };
        if FINE_SCHEMAS.contains(&histogram.schema) {
            histogram.reduce_resolution(*EXPONENTIAL_SCHEMAS.end())?;
        }
        histogram.validate()?;
        Ok(histogram)
    }
}
