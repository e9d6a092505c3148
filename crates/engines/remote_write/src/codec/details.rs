//! Encodes the details of a batch. Lists are length-prefixed, and rows are deltas from the previous row.
//!
//! ```text
//! histograms ( step, kind u8, schema, zero threshold f64, sum f64, count, zero count, spans and counts of
//!              both sides, custom values )
//! exemplars  ( step, value f64, timestamp or none, labels ( name, value ) )
//! created    ( step, timestamp )
//! ```
//! Integers are varints, and signed integers use zigzag encoding. The counts of float histograms are f64.

use byte_reader::ByteReader;
use model::{Counts, Details, Exemplar, Histogram, ResetHint, Span};
use proto::write::{varint, zigzag};

use super::MalformedRecord;

/// The flag in a histogram's kind byte that marks float counts.
const FLOAT: u8 = 4;
const HINTS: [ResetHint; 4] = [ResetHint::Unknown, ResetHint::Yes, ResetHint::No, ResetHint::Gauge];

/// Appends all lists.
pub(super) fn put(out: &mut Vec<u8>, details: &Details) {
    put_rows(out, &details.histograms, put_histogram);
    put_rows(out, &details.exemplars, put_exemplar);
    put_rows(out, &details.created, |out, timestamp| put_signed(out, *timestamp));
}

/// Reads all lists. Row numbers must be below `rows`.
pub(super) fn read(input: &mut &[u8], rows: u32) -> Result<Details, MalformedRecord> {
    Ok(Details {
        histograms: read_rows(input, rows, read_histogram)?,
        exemplars: read_rows(input, rows, read_exemplar)?,
        created: read_rows(input, rows, |input| Ok(input.take_signed()?))?,
    })
}

fn put_exemplar(out: &mut Vec<u8>, exemplar: &Exemplar) {
    put_f64(out, exemplar.value);

    out.push(u8::from(exemplar.timestamp.is_some()));
    if let Some(timestamp) = exemplar.timestamp {
        put_signed(out, timestamp);
    }

    put_list(out, &exemplar.labels.iter().collect::<Vec<_>>(), |out, (name, value)| {
        put_text(out, name);
        put_text(out, value);
    });
}

fn read_exemplar(input: &mut &[u8]) -> Result<Exemplar, MalformedRecord> {
    let value = input.take_f64_le()?;
    let timestamp = if input.take_u8()? > 0 { Some(input.take_signed()?) } else { None };
    let labels = input.take_list(|input| Ok::<_, MalformedRecord>((input.take_str()?, input.take_str()?)))?;
    Ok(Exemplar { labels: labels.iter().copied().collect(), value, timestamp })
}

fn put_histogram(out: &mut Vec<u8>, histogram: &Histogram) {
    let is_float = matches!(histogram.counts, Counts::Float { .. });
    out.push(histogram.reset_hint as u8 | if is_float { FLOAT } else { 0 });
    put_signed(out, i64::from(histogram.schema));
    put_f64(out, histogram.zero_threshold);
    put_f64(out, histogram.sum);

    match &histogram.counts {
        Counts::Integer { count, zero_count, positive, negative } => {
            varint(*count, out);
            varint(*zero_count, out);
            [positive, negative]
                .into_iter()
                .for_each(|deltas| put_list(out, deltas, |out, delta| put_signed(out, *delta)));
        }
        Counts::Float { count, zero_count, positive, negative } => {
            put_f64(out, *count);
            put_f64(out, *zero_count);
            [positive, negative]
                .into_iter()
                .for_each(|counts| put_list(out, counts, |out, count| put_f64(out, *count)));
        }
    }

    for spans in [&histogram.positive_spans, &histogram.negative_spans] {
        put_list(out, spans, |out, span| {
            put_signed(out, i64::from(span.offset));
            varint(u64::from(span.length), out);
        });
    }
    put_list(out, &histogram.custom_values, |out, bound| put_f64(out, *bound));
}

fn read_span(input: &mut &[u8]) -> Result<Span, MalformedRecord> {
    let offset = i32::try_from(input.take_signed()?).map_err(|_| MalformedRecord)?;
    let length = u32::try_from(input.take_varint()?).map_err(|_| MalformedRecord)?;
    Ok(Span { offset, length })
}

fn read_histogram(input: &mut &[u8]) -> Result<Histogram, MalformedRecord> {
    let kind = input.take_u8()?;
    let schema = i32::try_from(input.take_signed()?).map_err(|_| MalformedRecord)?;
    let zero_threshold = input.take_f64_le()?;
    let sum = input.take_f64_le()?;

    // The fields are read in the order in which they are written here.
    let counts = if kind & FLOAT == 0 {
        Counts::Integer {
            count: input.take_varint()?,
            zero_count: input.take_varint()?,
            positive: input.take_list(ByteReader::take_signed)?,
            negative: input.take_list(ByteReader::take_signed)?,
        }
    } else {
        Counts::Float {
            count: input.take_f64_le()?,
            zero_count: input.take_f64_le()?,
            positive: input.take_list(ByteReader::take_f64_le)?,
            negative: input.take_list(ByteReader::take_f64_le)?,
        }
    };

    let positive_spans = input.take_list(read_span)?;
    let negative_spans = input.take_list(read_span)?;
    let custom_values = input.take_list(ByteReader::take_f64_le)?;
    let reset_hint = HINTS[usize::from(kind & 3)];

    Ok(Histogram {
        schema,
        zero_threshold,
        sum,
        counts,
        positive_spans,
        negative_spans,
        custom_values,
        reset_hint,
    })
}

fn put_rows<T>(out: &mut Vec<u8>, rows: &[(u32, T)], put: impl Fn(&mut Vec<u8>, &T)) {
    let mut previous_row = 0;
    put_list(out, rows, |out, (row, item)| {
        varint(u64::from(row.saturating_sub(previous_row)), out);
        previous_row = *row;
        put(out, item);
    });
}

fn read_rows<'a, T>(
    input: &mut &'a [u8],
    rows: u32,
    mut read_item: impl FnMut(&mut &'a [u8]) -> Result<T, MalformedRecord>,
) -> Result<Box<[(u32, T)]>, MalformedRecord> {
    let mut row = 0_u64;
    input.take_list(|input| {
        row = row
            .checked_add(input.take_varint()?)
            .filter(|row| *row < u64::from(rows))
            .ok_or(MalformedRecord)?;
        Ok((row as u32, read_item(input)?))
    })
}

fn put_list<T>(out: &mut Vec<u8>, items: &[T], mut put: impl FnMut(&mut Vec<u8>, &T)) {
    varint(items.len() as u64, out);
    items.iter().for_each(|item| put(out, item));
}

fn put_f64(out: &mut Vec<u8>, value: f64) {
    out.extend_from_slice(&value.to_le_bytes());
}

fn put_signed(out: &mut Vec<u8>, number: i64) {
    varint(zigzag(number), out);
}

/// Appends a length-prefixed string.
pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    varint(text.len() as u64, out);
    out.extend_from_slice(text.as_bytes());
}
