//! Converts the events of the Forward protocol to log records
//! (<https://github.com/fluent/fluentd/wiki/Forward-Protocol-Specification-v1>).

use std::borrow::Cow;
use std::collections::BTreeMap;

use net::server::ReadError;
use net::{BodyEncoding, Encoding};
use otlp::{LogRecordWriter, MAX_VALUE_DEPTH, Value, ValueWriter};
use push_source::{Rejection, WorkingMemory};

use super::msgpack::{self, Token};
use crate::receiver::invalid_input::InvalidReason;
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
/// The times of the entries that start and end a group in Fluent Bit: -1 and -2 as 32-bit seconds.
const GROUP_MARKER_SECONDS: [u32; 2] = [u32::MAX, u32::MAX - 1];

const TRUNCATED: &str = "the event is truncated";
const TOO_LARGE: &str = "the log records of the event exceed 128 MiB; send smaller chunks";

/// Why an event or an entry is not converted.
#[derive(Debug, PartialEq)]
pub(super) struct Invalid {
    pub reason: InvalidReason,
    pub message: Cow<'static, str>,
}

impl Invalid {
    pub fn new(reason: InvalidReason, message: impl Into<Cow<'static, str>>) -> Self {
        Self { reason, message: message.into() }
    }
}

impl From<&'static str> for Invalid {
    fn from(message: &'static str) -> Self {
        Self::new(InvalidReason::Malformed, message)
    }
}

impl From<Rejection> for Invalid {
    fn from(rejection: Rejection) -> Self {
        let reason = match rejection {
            Rejection::BodyRead(ReadError::Memory(_)) => InvalidReason::Memory,
            Rejection::BodyRead(ReadError::TooLarge { .. }) | Rejection::ExpansionLimit(_) => {
                InvalidReason::TooLarge
            }
            _ => InvalidReason::Malformed,
        };
        Self::new(reason, rejection.to_string())
    }
}

/// The entries of an event that were skipped for one cause.
#[derive(Debug)]
pub(super) struct Skipped {
    pub cause: Invalid,
    pub count: u64,
}

/// A decoded event.
#[derive(Default)]
pub(super) struct Event<'a> {
    pub records: Records,
    /// The ID to acknowledge, or an empty string.
    pub chunk: Cow<'a, str>,
    /// The parts that no retry could deliver. An unreadable rest of the event counts as one.
    pub skipped: Vec<Skipped>,
}

impl Event<'_> {
    /// Returns an event that is skipped as a whole. It has no chunk ID that could be acknowledged.
    fn unreadable(message: &'static str) -> Self {
        let mut event = Self::default();
        event.skip(message.into());
        event
    }

    fn skip(&mut self, cause: Invalid) {
        match self.skipped.iter_mut().find(|skipped| skipped.cause == cause) {
            Some(skipped) => skipped.count += 1,
            None => self.skipped.push(Skipped { cause, count: 1 }),
        }
    }
}

/// Decodes a complete event in any of the protocol's modes.
///
/// Fails if the client should keep the event, because a later attempt or other settings can deliver it.
pub(super) fn decode<'a>(mut input: &'a [u8], memory: &mut WorkingMemory) -> Result<Event<'a>, Invalid> {
    const NO_TAG: &str = "the event is not an array that starts with a tag; use the Forward protocol";

    // Other protocols are rarely arrays. A malformed array must not cost the later events of its connection.
    let Some(Token::Array(length)) = msgpack::token(&mut input) else { return Err(NO_TAG.into()) };
    let (2..=4, Some(Token::Bytes(tag))) = (length, msgpack::token(&mut input)) else {
        return Ok(Event::unreadable(NO_TAG));
    };

    let second = msgpack::value(&mut input).ok_or(TRUNCATED)?;
    let mut content = second;
    let mode = msgpack::token(&mut content);
    let is_message_mode = !matches!(mode, Some(Token::Array(_) | Token::Bytes(_)));
    let record = if is_message_mode { msgpack::value(&mut input).unwrap_or_default() } else { &[] };

    let options = if matches!(input, [] | [0xc0]) { Ok(BTreeMap::new()) } else { read_map(input) };
    let options = match options {
        Ok(options) => options,
        Err(message) => return Ok(Event::unreadable(message)),
    };

    let event = Event { chunk: text_option(&options, "chunk"), ..Event::default() };
    let mut converter =
        Converter { tag: String::from_utf8_lossy(tag), is_message_mode, event, memory, reserved: 0 };

    match mode {
        Some(Token::Bytes(packed)) => converter.add_packed(packed, &text_option(&options, "compressed"))?,
        Some(Token::Array(_)) => converter.add_entries(content)?,
        _ => converter.add(second, record)?,
    }

    converter.reserve(0)?;
    Ok(converter.event)
}

/// Returns an empty string if the option is missing or is not text.
fn text_option<'a>(options: &BTreeMap<Cow<'a, str>, &'a [u8]>, name: &str) -> Cow<'a, str> {
    match options.get(name).copied().and_then(first_token) {
        Some(Token::Bytes(text)) => String::from_utf8_lossy(text),
        _ => Cow::Borrowed(""),
    }
}

/// Converts the entries of one event.
struct Converter<'a, 'm> {
    tag: Cow<'a, str>,
    is_message_mode: bool,
    event: Event<'a>,
    memory: &'m mut WorkingMemory,
    /// The part of `memory` that covers the records.
    reserved: usize,
}

impl Converter<'_, '_> {
    fn add_packed(&mut self, packed: &[u8], compression: &str) -> Result<(), Invalid> {
        let encoding = match compression {
            "" | "text" => Encoding::Identity,
            "gzip" => Encoding::Gzip,
            "zstd" => Encoding::Zstd,
            _ => return Err("the compression is not supported; use gzip or zstd".into()),
        };

        match self.memory.decompress(BodyEncoding::Http(encoding), packed, MAX_EVENT_BYTES) {
            Ok(entries) => self.add_entries(&entries),
            Err(corrupt @ Rejection::Malformed(_)) => {
                self.event.skip(corrupt.into());
                Ok(())
            }
            Err(rejection) => Err(rejection.into()),
        }
    }

    fn add_entries(&mut self, mut entries: &[u8]) -> Result<(), Invalid> {
        while !entries.is_empty() {
            let Some(mut entry) = msgpack::value(&mut entries) else {
                self.event.skip(TRUNCATED.into());
                break;
            };

            if msgpack::token(&mut entry) == Some(Token::Array(2))
                && let Some(time) = msgpack::value(&mut entry)
            {
                self.add(time, entry)?;
            } else {
                self.event.skip("an entry is not an array of a time and a record".into());
            }
        }
        Ok(())
    }

    /// Converts an entry, or skips it if it is invalid.
    fn add(&mut self, time: &[u8], record: &[u8]) -> Result<(), Invalid> {
        if is_group_marker(time) {
            return Ok(());
        }

        let input_bytes = self.tag.len() + record.len();
        if input_bytes * CONVERSION_FACTOR > memory::budget().max_reservation() {
            let message = "a record exceeds 1/24 of the memory limit; shorten it, or raise --memory.limit";
            self.event.skip(Invalid::new(InvalidReason::TooLarge, message));
            return Ok(());
        }
        self.reserve(input_bytes)?;

        let records = &mut self.event.records;
        let written = records.try_add(|out| write_record(&self.tag, self.is_message_mode, time, record, out));
        match written {
            Ok(()) => {}
            Err(TOO_LARGE) => return Err(Invalid::new(InvalidReason::TooLarge, TOO_LARGE)),
            Err(message) => self.event.skip(message.into()),
        }
        Ok(())
    }

    /// Reserves the memory of the records, and of the conversion of `input_bytes` more.
    fn reserve(&mut self, input_bytes: usize) -> Result<(), Invalid> {
        // The capacity counts twice to cover the copy in the export request.
        let needed = self.event.records.bytes.capacity() * 2 + input_bytes * CONVERSION_FACTOR;
        if needed > self.reserved {
            self.memory.reserve(needed - self.reserved)?;
            self.reserved = needed;
        }
        Ok(())
    }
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

/// Returns the timestamp in the time of an entry.
fn time_token(mut input: &[u8]) -> Option<Token<'_>> {
    match msgpack::token(&mut input)? {
        // Fluent Bit 2.1 and later can send `[time, metadata]`.
        Token::Array(2) => msgpack::token(&mut input),
        token => Some(token),
    }
}

/// Returns whether an entry only delimits a group of records, which Fluent Bit creates for OTLP input.
fn is_group_marker(time: &[u8]) -> bool {
    let seconds = match time_token(time) {
        Some(Token::Int(seconds @ -2..=0xffff_ffff)) => seconds as u32,
        Some(Token::Extension(0, &[a, b, c, d, ..])) => u32::from_be_bytes([a, b, c, d]),
        _ => return false,
    };
    GROUP_MARKER_SECONDS.contains(&seconds)
}

/// Converts the time of an entry to nanoseconds since the epoch.
fn read_time(input: &[u8]) -> Option<u64> {
    match time_token(input)? {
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
    out: &mut LogRecordWriter<'_>,
) -> Result<(), &'static str> {
    out.time(read_time(time).ok_or("the time of an entry is not a number or an EventTime")?);
    let mut pairs = read_map(record)?;
    // Both keys select the body, and the one that comes later in the record wins.
    let bodies = [pairs.remove("message"), pairs.remove("log")];
    if let Some(body) = bodies.into_iter().flatten().max_by_key(|value| value.as_ptr()) {
        out.body_with(|out| write_value(body, 0, out))?;
    }

    if !(is_message_mode && pairs.contains_key(TAG_KEY)) {
        pairs.remove(TAG_KEY);
        out.attribute(TAG_KEY, &Value::from(tag));
    }
    for (key, value) in &pairs {
        out.attribute_with(key, |out| write_value(value, 0, out))?;
    }

    if out.buffer_len() > MAX_OUTPUT_BYTES { Err(TOO_LARGE) } else { Ok(()) }
}

/// Converts a MessagePack value.
fn write_value(value: &[u8], depth: usize, out: &mut ValueWriter<'_>) -> Result<(), &'static str> {
    if out.buffer_len() > MAX_OUTPUT_BYTES {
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
            return out.list(|list| {
                while let Some(item) = msgpack::value(&mut rest) {
                    list.item(|out| write_value(item, depth + 1, out))?;
                }
                Ok(())
            });
        }
        Token::Map(_) => {
            let pairs = read_map(value)?;
            return out.map(|map| {
                for (key, value) in &pairs {
                    map.pair(key, |out| write_value(value, depth + 1, out))?;
                }
                Ok(())
            });
        }
    };
    out.value(&scalar);
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::Receipt;

    use super::*;
    use crate::receiver::socket::testing::format;

    fn convert(input: &[u8]) -> Result<Vec<String>, Invalid> {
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
            let error = decode(&event, &mut working).err().unwrap().message;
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
    fn input_in_another_protocol_is_rejected() {
        for event in [&b"{"[..], b"\x92\xa1t\xdd\xff\xff\xff\xff"] {
            assert!(convert(event).is_err(), "{event:?}");
        }
    }

    #[test]
    fn malformed_entries_are_skipped() {
        let entries = [&b"\x93\xa1t\xc3\x80"[..], b"\x92\xa1t\x01", b"\x92\xa1t\xc4\x02\x92\x01"];
        // The tag and the options are numbers.
        let events = [&b"\x92\x01\x02"[..], b"\x93\xa1t\x90\x01"];

        for input in entries.into_iter().chain(events) {
            let event = decode(input, &mut WorkingMemory::new(0)).unwrap();

            assert_eq!((event.records.count, event.records.bytes.len()), (0, 0), "{input:?}");
            assert_eq!(event.skipped.len(), 1, "{input:?}");
        }
    }

    #[test]
    fn group_markers_are_not_records() {
        let start: &[u8] = b"\x92\x92\xd7\0\xff\xff\xff\xff\0\0\0\0\x80\x81\xa8resource\x80";
        let end: &[u8] = b"\x92\x92\xd7\0\xff\xff\xff\xfe\0\0\0\0\x80\x80";
        let event = [b"\x92\xa1t\x93", start, b"\x92\x01\x81\xa3log\xa1a", end].concat();

        assert_eq!(convert(&event).unwrap(), [r#"1000000000 a {"fluent.tag":"t"}"#]);
    }
}
