//! Protobuf encoding for remote write requests, written without generated code. Building message structs per
//! sample is far slower: 1,683 µs compared with 21 µs for 2,000 series. The field numbers are from
//! `proto/prometheus`.

mod details;
pub(super) mod v2;

pub(super) use details::{put_exemplar_field, put_histogram_field};
pub(super) use v2::put_symbol;

use model::Metadata;
use proto::write::{varint, varint_len};

/// Key of `WriteRequest.timeseries` (field 1, length-delimited).
pub(super) const SERIES: u8 = 0x0a;
/// Key of `TimeSeries.labels` (field 1, length-delimited).
const LABEL: u8 = 0x0a;
/// Key of `TimeSeries.samples` (field 2, length-delimited).
pub(super) const SAMPLE: u8 = 0x12;
/// Key of `Label.name` (field 1, length-delimited).
const LABEL_NAME: u8 = 0x0a;
/// Key of `Label.value` (field 2, length-delimited).
const LABEL_VALUE: u8 = 0x12;
/// Key of `WriteRequest.metadata` (field 3, length-delimited).
const METADATA: u8 = 0x1a;
/// Keys of `MetricMetadata`: type (field 1, varint), name (2), help (4) and unit (5).
const METADATA_KEYS: [u8; 4] = [0x08, 0x12, 0x22, 0x2a];
/// Key of `Sample.value` (field 1, 64 bits).
pub(super) const VALUE: u8 = 0x09;
/// Key of `Sample.timestamp` (field 2, varint).
pub(super) const TIMESTAMP: u8 = 0x10;

/// The size of a sample's body without its timestamp: two keys and the value.
pub(super) const SAMPLE_FIXED_LEN: usize = 2 + size_of::<f64>();

/// The size of a timestamp in a template.
pub(super) const TIMESTAMP_LEN: usize = 6;
/// The timestamps that encode as six-byte varints: 1971 to 2109. Others are encoded without a template.
pub(super) const TIMESTAMP_RANGE: std::ops::Range<i64> = (1 << 35)..(1 << 42);

/// The varint of a timestamp within [`TIMESTAMP_RANGE`].
pub(super) fn timestamp_varint(timestamp: i64) -> [u8; TIMESTAMP_LEN] {
    let spread = (0..TIMESTAMP_LEN)
        .fold(0, |spread, byte| spread | (timestamp as u64 >> (7 * byte) & 0x7f) << (8 * byte));
    let continuation_bits = 0x80_8080_8080; // all but the last
    let [varint @ .., _, _] = (spread | continuation_bits).to_le_bytes();
    varint
}

/// Appends a `TimeSeries.labels` field of 1.0.
#[inline]
pub(super) fn put_label(out: &mut Vec<u8>, name: &str, value: &str) {
    // In most labels, all three lengths are single bytes.
    let len = 4 + name.len() + value.len();
    if len >= 0x80 {
        return put_long_label(out, name, value);
    }

    out.extend_from_slice(&[LABEL, len as u8, LABEL_NAME, name.len() as u8]);
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(&[LABEL_VALUE, value.len() as u8]);
    out.extend_from_slice(value.as_bytes());
}

fn put_long_label(out: &mut Vec<u8>, name: &str, value: &str) {
    out.push(LABEL);
    varint((field_len(name) + field_len(value)) as u64, out);
    put_text(out, LABEL_NAME, name);
    put_text(out, LABEL_VALUE, value);
}

/// Appends the `TimeSeries.labels` fields of `pairs`, which must be in name order without empty names or
/// values.
pub(super) fn put_labels<'a>(out: &mut Vec<u8>, pairs: impl Iterator<Item = (&'a str, &'a str)>) {
    pairs.for_each(|(name, value)| put_label(out, name, value));
}

/// Appends a whole `WriteRequest.timeseries` field: a series of encoded `labels` with one sample.
#[inline]
pub(super) fn put_series(out: &mut Vec<u8>, labels: &[u8], value: f64, timestamp: i64) {
    let sample = SAMPLE_FIXED_LEN + varint_len(timestamp as u64);
    out.push(SERIES);
    varint((labels.len() + 2 + sample) as u64, out);
    out.extend_from_slice(labels);

    let [v0, v1, v2, v3, v4, v5, v6, v7] = value.to_le_bytes();
    out.extend_from_slice(&[SAMPLE, sample as u8, VALUE, v0, v1, v2, v3, v4, v5, v6, v7, TIMESTAMP]);
    varint(timestamp as u64, out); // int64: negative numbers are two's complement in ten bytes
}

/// Appends a whole `WriteRequest.metadata` field.
pub(super) fn put_metadata(out: &mut Vec<u8>, metadata: &Metadata) {
    let [kind, family, help, unit] = METADATA_KEYS;
    put_message(out, METADATA, |out| {
        put_tagged(out, kind.into(), v2::type_number(metadata.kind).into());
        put_text(out, family, &metadata.family);
        put_text(out, help, &metadata.help);
        put_text(out, unit, &metadata.unit);
    });
}

/// Appends a whole `WriteRequest.timeseries` field: a series of encoded `labels` and what `put` appends to
/// it.
pub(super) fn put_series_with(out: &mut Vec<u8>, labels: &[u8], put: impl FnOnce(&mut Vec<u8>)) {
    put_message(out, SERIES, |out| {
        out.extend_from_slice(labels);
        put(out);
    });
}

/// Appends a length-delimited field whose content is what `put` appends.
fn put_message(out: &mut Vec<u8>, key: u8, put: impl FnOnce(&mut Vec<u8>)) {
    out.push(key);
    let start = out.len();
    put(out);
    let len = out.len() - start;
    let header = varint_len(len as u64);
    out.resize(out.len() + header, 0);
    out.copy_within(start..start + len, start + header);
    let mut varint = len as u64;
    for byte in &mut out[start..start + header - 1] {
        *byte = varint as u8 | 0x80;
        varint >>= 7;
    }
    out[start + header - 1] = varint as u8;
}

/// Appends a key and a varint.
fn put_tagged(out: &mut Vec<u8>, key: u32, value: u64) {
    varint(u64::from(key), out);
    varint(value, out);
}

fn field_len(text: &str) -> usize {
    1 + varint_len(text.len() as u64) + text.len()
}

fn put_text(out: &mut Vec<u8>, key: u8, text: &str) {
    out.push(key);
    varint(text.len() as u64, out);
    out.extend_from_slice(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

    use super::*;

    #[test]
    fn messages_of_any_length_are_length_prefixed() {
        for len in [0, 1, 127, 128, 16_383, 16_384, 70_000] {
            let mut out = vec![9];
            put_message(&mut out, 0x0a, |out| out.extend(std::iter::repeat_n(b'x', len)));
            let mut expected = vec![9, 0x0a];
            varint(len as u64, &mut expected);
            expected.extend(std::iter::repeat_n(b'x', len));
            assert_eq!(out, expected);
        }
    }

    #[test]
    fn fixed_width_timestamp_equals_its_varint() {
        for timestamp in
            [TIMESTAMP_RANGE.start, TIMESTAMP_RANGE.start + 1, 1_763_637_480_123, TIMESTAMP_RANGE.end - 1]
        {
            let mut expected = Vec::new();
            varint(timestamp as u64, &mut expected);
            assert_eq!(timestamp_varint(timestamp), expected[..]);
        }
        assert_eq!(varint_len(TIMESTAMP_RANGE.end as u64), TIMESTAMP_LEN + 1);
        assert_eq!(varint_len(TIMESTAMP_RANGE.start as u64 - 1), TIMESTAMP_LEN - 1);
    }

    #[test]
    fn series_round_trips_for_every_timestamp_length() {
        for timestamp in [0, 1, -1, i64::MIN, i64::MAX, 1_700_000_000_000, (1 << 35) - 1, 1 << 42] {
            let (mut labels, mut out) = (Vec::new(), Vec::new());
            let long = "x".repeat(300);
            put_labels(&mut labels, [("__name__", "up"), ("long", &long)].into_iter());
            put_series(&mut out, &labels, -0.5, timestamp);
            let label = |name: &str, value: &str| Label { name: name.into(), value: value.into() };
            let expected = TimeSeries {
                labels: vec![label("__name__", "up"), label("long", &long)],
                samples: vec![Sample { value: -0.5, timestamp }],
                ..Default::default()
            };
            assert_eq!(WriteRequest::decode(&out[..]).unwrap().timeseries, [expected]);
        }
    }
}
