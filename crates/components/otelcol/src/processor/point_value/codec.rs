//! The encoding of a point's value in the state that nodes exchange: a tag, and then the fields. Counts and
//! lengths are varints, and other numbers are little-endian.

use byte_reader::ByteReader as _;
use prost::encoding::encode_varint;

use super::{Buckets, Histogram, PointValue, Side};
use crate::processor::streams::{InvalidState, MovableState};

const INT: u8 = 0;
const DOUBLE: u8 = 1;
const EXPLICIT_HISTOGRAM: u8 = 2;
const EXPONENTIAL_HISTOGRAM: u8 = 3;

impl MovableState for f64 {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.to_le_bytes());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        Ok(input.take_f64_le()?)
    }

    fn heap_bytes(&self) -> usize {
        0
    }
}

/// The extremes of a histogram are left out, because no increase depends on them.
impl MovableState for PointValue {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Int(number) => out.extend([INT].into_iter().chain(number.to_le_bytes())),
            Self::Double(number) => out.extend([DOUBLE].into_iter().chain(number.to_le_bytes())),
            Self::Histogram(histogram) => {
                histogram.buckets.encode(out);
                encode_varint(histogram.count, out);
                histogram.sum.encode(out);
            }
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, InvalidState> {
        let buckets = match input.take_u8()? {
            INT => return Ok(Self::Int(input.take_u64_le()?.cast_signed())),
            DOUBLE => return Ok(Self::Double(input.take_f64_le()?)),
            EXPLICIT_HISTOGRAM => Buckets::Explicit {
                counts: input.take_list(|input| input.take_varint())?.into(),
                bounds: input.take_list(|input| input.take_u64_le())?.into(),
            },
            EXPONENTIAL_HISTOGRAM => Buckets::Exponential {
                scale: take_index(input)?,
                zero_threshold: input.take_u64_le()?,
                zero_count: input.take_varint()?,
                sides: [take_side(input)?, take_side(input)?],
            },
            _ => return Err(InvalidState),
        };

        let count = input.take_varint()?;
        let sum = MovableState::decode(input)?;
        Ok(Self::Histogram(Box::new(Histogram { count, sum, extremes: [None; 2], buckets })))
    }

    fn heap_bytes(&self) -> usize {
        Self::heap_bytes(self)
    }
}

impl PointValue {
    /// Like [`MovableState::encode`], with the extremes of a histogram.
    pub(in crate::processor) fn encode_with_extremes(&self, out: &mut Vec<u8>) {
        self.encode(out);

        if let Self::Histogram(histogram) = self {
            histogram.extremes.iter().for_each(|extreme| extreme.encode(out));
        }
    }

    /// Reads the output of [`PointValue::encode_with_extremes`].
    pub(in crate::processor) fn decode_with_extremes(input: &mut &[u8]) -> Result<Self, InvalidState> {
        let mut value = Self::decode(input)?;

        if let Self::Histogram(histogram) = &mut value {
            histogram.extremes = [MovableState::decode(input)?, MovableState::decode(input)?];
        }
        Ok(value)
    }
}

impl Buckets {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Explicit { counts, bounds } => {
                out.push(EXPLICIT_HISTOGRAM);
                encode_varint(counts.len() as u64, out);
                counts.iter().for_each(|count| encode_varint(*count, out));
                encode_varint(bounds.len() as u64, out);
                out.extend(bounds.iter().flat_map(|bound| bound.to_le_bytes()));
            }
            Self::Exponential { scale, zero_threshold, zero_count, sides } => {
                out.push(EXPONENTIAL_HISTOGRAM);
                put_index(*scale, out);
                out.extend(zero_threshold.to_le_bytes());
                encode_varint(*zero_count, out);
                sides.iter().for_each(|side| put_side(side, out));
            }
        }
    }
}

/// Writes a scale or a bucket index. Both have 32 bits in OTLP, on which the arithmetic relies.
fn put_index(index: i64, out: &mut Vec<u8>) {
    out.extend((index as i32).to_le_bytes());
}

fn take_index(input: &mut &[u8]) -> Result<i64, InvalidState> {
    Ok(i32::from_le_bytes(input.take_array()?).into())
}

fn put_side(side: &Side, out: &mut Vec<u8>) {
    encode_varint(side.len() as u64, out);

    for (index, count) in side {
        put_index(*index, out);
        encode_varint(*count, out);
    }
}

fn take_side(input: &mut &[u8]) -> Result<Side, InvalidState> {
    let mut side = Side::new();

    for _ in 0..input.take_count()? {
        side.insert(take_index(input)?, input.take_varint()?);
    }
    Ok(side)
}
