//! Converts the events of the Forward protocol to log records
//! (<https://github.com/fluent/fluentd/wiki/Forward-Protocol-Specification-v1>).

use std::borrow::Cow;
use std::collections::BTreeMap;

use net::{BodyEncoding, Encoding};
use otlp::{MAX_VALUE_DEPTH, Value};
use proto::write;
use push_source::WorkingMemory;

use super::msgpack::{self, Token};
use crate::receiver::socket::Records;

/// The maximum size of an event, before and after decompression.
pub(super) const MAX_EVENT_BYTES: usize = 64 << 20;
/// The maximum size of the log records of one event, each of which repeats the tag.
const MAX_OUTPUT_BYTES: usize = 128 << 20;
/// The maximum number of keys in a map.
const MAX_KEYS: usize = 10_000;
/// The memory that converting a record can need for each of its bytes. Invalid UTF-8 triples in size and is
/// copied into growing buffers.
const CONVERSION_FACTOR: usize = 12;
const TAG_KEY: &str = "fluent.tag";
const SECOND: u64 = 1_000_000_000;

const TRUNCATED: &str = "the event is truncated";
const TOO_LARGE: &str = "the log records of the event exceed 128 MiB; send smaller chunks";

/// A decoded event.
pub(super) struct Event<'a> {
    pub records: Records,
    /// The ID to acknowledge, or an empty string.
    pub chunk: Cow<'a, str>,
}

/// Decodes a complete event in any of the protocol's modes.
pub(super) fn decode<'a>(mut input: &'a [u8], memory: &mut WorkingMemory) -> Result<Event<'a>, String> {
    let header = (msgpack::token(&mut input), msgpack::token(&mut input));
    let (Some(Token::Array(2..=4)), Some(Token::Bytes(tag))) = header else {
        return Err("the event is not an array that starts with a tag; use the Forward protocol".to_owned());
    };
    let tag = String::from_utf8_lossy(tag);
    let second = msgpack::value(&mut input).ok_or(TRUNCATED)?;
    let mut content = second;
    let mode = msgpack::token(&mut content);
    let is_single_record = !matches!(mode, Some(Token::Array(_) | Token::Bytes(_)));
    let record = if is_single_record { msgpack::value(&mut input).ok_or(TRUNCATED)? } else { &[] };
    let options = if matches!(input, [] | [0xc0]) { BTreeMap::new() } else { read_map(input)? };
    let option = |name: &str| match options.get(name).copied().and_then(first_token) {
        Some(Token::Bytes(text)) => String::from_utf8_lossy(text),
        _ => Cow::Borrowed(""),
    };
    let entries = match mode {
        Some(Token::Bytes(packed)) => {
            let encoding = match &*option("compressed") {
                "" | "text" => Encoding::Identity,
                "gzip" => Encoding::Gzip,
                "zstd" => Encoding::Zstd,
                _ => return Err("the compression is not supported; use gzip or zstd".to_owned()),
            };
            let entries = memory.decompress(BodyEncoding::Http(encoding), packed, MAX_EVENT_BYTES);
            entries.map_err(|error| error.to_string())?
        }
        Some(Token::Array(_)) => Cow::Borrowed(content),
        _ => Cow::Borrowed(&content[..0]),
    };
    let mut reserved = 0_usize;
    let mut reserve = |records: &Records, pending_bytes: usize| -> Result<(), String> {
        // The capacity counts twice to cover the copy in the export request.
        let needed = records.bytes.capacity() * 2 + pending_bytes * CONVERSION_FACTOR;
        if needed > reserved {
            memory.reserve(needed - reserved).map_err(|error| error.to_string())?;
            reserved = needed;
        }
        Ok(())
    };
    let mut records = Records::default();
    if is_single_record {
        reserve(&records, tag.len() + record.len())?;
        records.add(|out| write_record(&tag, true, second, record, out))?;
    }
    let mut rest: &[u8] = &entries;
    while !rest.is_empty() {
        if msgpack::token(&mut rest) != Some(Token::Array(2)) {
            return Err("an entry is not an array of a time and a record".to_owned());
        }
        let time = msgpack::value(&mut rest).ok_or(TRUNCATED)?;
        let record = msgpack::value(&mut rest).ok_or(TRUNCATED)?;
        reserve(&records, tag.len() + record.len())?;
        records.add(|out| write_record(&tag, false, time, record, out))?;
    }
    reserve(&records, 0)?;
    Ok(Event { records, chunk: option("chunk") })
}

fn first_token(mut value: &[u8]) -> Option<Token<'_>> {
    msgpack::token(&mut value)
}

/// Returns the keys of a map with their encoded values. For duplicate keys, the last value wins.
fn read_map(mut input: &[u8]) -> Result<BTreeMap<Cow<'_, str>, &[u8]>, &'static str> {
    let Some(Token::Map(length @ ..=MAX_KEYS)) = msgpack::token(&mut input) else {
        return Err("a record or the options are not a map of at most 10,000 keys");
    };
    let mut pairs = BTreeMap::new();
    for _ in 0..length {
        let Some(Token::Bytes(key)) = msgpack::token(&mut input) else { return Err("a key is not a string") };
        pairs.insert(String::from_utf8_lossy(key), msgpack::value(&mut input).ok_or(TRUNCATED)?);
    }
    Ok(pairs)
}

/// Converts the time of an entry to nanoseconds since the epoch.
fn read_time(mut input: &[u8]) -> Option<u64> {
    let mut token = msgpack::token(&mut input)?;
    if token == Token::Array(2) {
        token = msgpack::token(&mut input)?; // Fluent Bit 2.1 and later can send `[time, metadata]`.
    }
    match token {
        Token::Int(seconds) => Some(u64::try_from(seconds).unwrap_or(0).saturating_mul(SECOND)),
        Token::Float(seconds) => Some((seconds * 1e9) as u64),
        Token::Extension(0, bytes) => {
            let time = u64::from_be_bytes(bytes.try_into().ok()?);
            Some((time >> 32) * SECOND + (time & 0xffff_ffff))
        }
        _ => None,
    }
}

/// Writes the fields of a `LogRecord`. As in Alloy, a record's own `fluent.tag` replaces the tag only in
/// Message mode.
fn write_record(
    tag: &str,
    is_message_mode: bool,
    time: &[u8],
    record: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), &'static str> {
    write::fixed64(1, read_time(time).ok_or("the time of an entry is not a number or an EventTime")?, out);
    let mut pairs = read_map(record)?;
    // Both keys select the body, and the one that comes later in the record wins.
    let bodies = [pairs.remove("message"), pairs.remove("log")];
    if let Some(body) = bodies.into_iter().flatten().max_by_key(|value| value.as_ptr()) {
        write::message(5, out, |out| write_value(body, 0, out))?;
    }
    if !(is_message_mode && pairs.contains_key(TAG_KEY)) {
        pairs.remove(TAG_KEY);
        write::message(6, out, |out| otlp::write_pair(TAG_KEY, &Value::from(tag), out));
    }
    write_pairs(6, &pairs, 0, out)?;
    if out.len() > MAX_OUTPUT_BYTES { Err(TOO_LARGE) } else { Ok(()) }
}

/// Writes a `KeyValue` in `field` for each pair.
fn write_pairs(
    field: u32,
    pairs: &BTreeMap<Cow<'_, str>, &[u8]>,
    depth: usize,
    out: &mut Vec<u8>,
) -> Result<(), &'static str> {
    for (key, value) in pairs {
        write::message(field, out, |out| {
            write::bytes(1, key.as_bytes(), out);
            write::message(2, out, |out| write_value(value, depth, out))
        })?;
    }
    Ok(())
}

/// Writes the fields of an `AnyValue`.
fn write_value(value: &[u8], depth: usize, out: &mut Vec<u8>) -> Result<(), &'static str> {
    if out.len() > MAX_OUTPUT_BYTES {
        return Err(TOO_LARGE);
    }
    let mut rest = value;
    let scalar = match msgpack::token(&mut rest).ok_or(TRUNCATED)? {
        Token::Nil => Value::Empty,
        Token::Bool(flag) => Value::Bool(flag),
        Token::Int(number) => {
            i64::try_from(number).map_or_else(|_| Value::from(number.to_string()), Value::Int)
        }
        Token::Float(number) => Value::Double(number),
        Token::Bytes(text) => Value::Text(String::from_utf8_lossy(text)),
        Token::Extension(_, bytes) => Value::Bytes(bytes.into()),
        Token::Reserved => return Err("the event is not valid MessagePack"),
        // The remaining levels stay in MessagePack, which needs no recursion however many there are.
        Token::Array(_) | Token::Map(_) if depth == MAX_VALUE_DEPTH => Value::Bytes(value.into()),
        Token::Array(_) => {
            return write::message(5, out, |out| {
                while let Some(item) = msgpack::value(&mut rest) {
                    write::message(1, out, |out| write_value(item, depth + 1, out))?;
                }
                Ok(())
            });
        }
        Token::Map(_) => {
            let pairs = read_map(value)?;
            return write::message(6, out, |out| write_pairs(1, &pairs, depth + 1, out));
        }
    };
    scalar.write(out);
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::Receipt;

    use super::*;
    use crate::receiver::socket::testing::format;

    fn convert(input: &[u8]) -> Result<Vec<String>, String> {
        let event = decode(input, &mut WorkingMemory::new(0))?;
        Ok(format(&event.records.into_telemetry(Receipt::default())))
    }

    #[test]
    fn all_modes_yield_the_same_record() {
        let pair: &[u8] = b"\xd7\0\0\0\0\x01\0\0\0\x02\x82\xa3log\xa2hi\xa1n\x92\xff\x81\xa1k\xc3";
        let entry = [&b"\x92"[..], pair].concat();
        let mut gzip = Vec::new();
        BodyEncoding::Http(Encoding::Gzip).compress(&entry, None, &mut gzip).unwrap();
        let events: [&[&[u8]]; 4] = [
            &[b"\x93\xa1t", pair],
            &[b"\x92\xa1t\x91", &entry],
            &[b"\x92\xa1t\xc4", &[entry.len() as u8], &entry],
            &[b"\x93\xa1t\xc4", &[gzip.len() as u8], &gzip, b"\x81\xaacompressed\xa4gzip"],
        ];
        for event in events {
            let expected = r#"1000000002 hi {"fluent.tag":"t","n":[-1,{"k":true}]}"#;
            assert_eq!(convert(&event.concat()).unwrap(), [expected]);
        }
    }

    #[test]
    fn own_tag_of_a_record_wins_only_in_message_mode() {
        let pair: &[u8] = b"\x01\x82\xa3log\xa2hi\xaafluent.tag\xa1x";
        let message = convert(&[&b"\x93\xa1t"[..], pair].concat()).unwrap();
        assert_eq!(message, [r#"1000000000 hi {"fluent.tag":"x"}"#]);
        let forward = convert(&[&b"\x92\xa1t\x91\x92"[..], pair].concat()).unwrap();
        assert_eq!(forward, [r#"1000000000 hi {"fluent.tag":"t"}"#]);
    }

    #[test]
    fn memory_is_reserved_before_a_record_is_converted() {
        // The time is invalid, so a conversion would fail with a different error.
        let pair = [&b"\xc3\x81\xa3log\xd9\xff"[..], &[0xff_u8; 255][..]].concat();
        for header in [&b"\x93\xa1t"[..], &b"\x92\xa1t\x91\x92"[..]] {
            let event = [header, pair.as_slice()].concat();
            let mut working = WorkingMemory::new(memory::budget().max_reservation() - 1024);
            let error = decode(&event, &mut working).err().unwrap();
            assert!(error.contains("--memory.limit"), "{error}");
        }
    }

    #[test]
    fn levels_beyond_the_limit_are_kept_as_bytes() {
        // The first map is the record.
        let nested =
            |depth: usize| [b"\x93\xa1t\x01".to_vec(), b"\x81\xa1k".repeat(depth + 1), vec![1]].concat();
        assert!(convert(&nested(MAX_VALUE_DEPTH)).unwrap()[0].contains(r#"{"k":1}"#));
        assert!(convert(&nested(MAX_VALUE_DEPTH + 1)).unwrap()[0].contains(r#"{"k":"gaFrAQ=="}"#));
        let event = nested(10_000);
        let records = decode(&event, &mut WorkingMemory::new(0)).unwrap().records;
        let logs = records.into_telemetry(Receipt::default());
        assert!(otlp::Telemetry::validate(logs.kind(), logs.parts()[0].bytes.clone()).is_ok());
    }

    #[test]
    fn malformed_events_are_rejected() {
        let events: [&[u8]; 4] = [
            b"\x92\x01\x02",
            b"\x93\xa1t\xc3\x80",
            b"\x92\xa1t\xc4\x02\x92\x01",
            b"\x92\xa1t\xdd\xff\xff\xff\xff",
        ];
        for event in events {
            assert!(convert(event).is_err(), "{event:?}");
        }
    }
}
