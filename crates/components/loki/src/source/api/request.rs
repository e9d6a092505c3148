//! Decodes request bodies: Loki's push message as protobuf or JSON, or plain lines. Strings borrow from the
//! body where possible.

use std::borrow::Cow;

use http::{HeaderMap, header};
use model::LabelsBuilder;
use net::{BodyEncoding, Encoding};
use proto::wire::{Malformed, Reader, Value};
use push_source::{Rejection, WorkingMemory};

use super::json;
use super::skipped::{Cause, SkippedEntries};

/// The maximum number of lines in a request, since even short lines use memory. At this limit, the lines of a
/// 100 MiB request average 50 bytes.
const MAX_LINES: usize = 2_000_000;
/// The same limit for lines, streams, labels and structured metadata pairs together.
const MAX_ITEMS: usize = 4_000_000;

/// The memory for one decoded item, including spare capacity.
const ITEM_BYTES: usize = 128;
/// The items of a smaller body are not counted, because they cannot take much memory.
const MIN_COUNTED_BYTES: usize = 256 << 10;

/// Why a body cannot be decoded.
enum Error {
    Malformed(String),
    TooManyItems,
}

impl From<Malformed> for Error {
    fn from(error: Malformed) -> Self {
        Self::Malformed(error.to_string())
    }
}

/// How many more items of a kind a request may have.
struct ItemBudget(usize);

impl ItemBudget {
    fn consume(&mut self, count: usize) -> Result<(), Error> {
        self.0 = self.0.checked_sub(count).ok_or(Error::TooManyItems)?;
        Ok(())
    }
}

/// A stream of a request.
pub(super) struct Stream<'a> {
    /// None for plain lines.
    pub labels: Option<LabelsBuilder>,
    pub entries: Vec<PushedEntry<'a>>,
}

/// A line of a request.
pub(super) struct PushedEntry<'a> {
    /// Nanoseconds since the epoch, if the request has a timestamp.
    pub time: Option<i64>,
    pub line: Cow<'a, str>,
    pub metadata: Vec<(Cow<'a, str>, Cow<'a, str>)>,
}

/// The format of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// Newline-separated text.
    Raw,
    Json(BodyEncoding),
    /// Snappy block format, optionally with a further content encoding.
    Protobuf(BodyEncoding),
}

impl Format {
    /// Determines the format from the headers.
    ///
    /// # Errors
    /// The content encoding is unsupported.
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, Rejection> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let encoding = match BodyEncoding::from_headers(headers) {
            // Protobuf is always Snappy-compressed regardless of the header, and JSON never is.
            Ok(BodyEncoding::Snappy) => BodyEncoding::Http(Encoding::Identity),
            Ok(encoding) => encoding,
            Err(other) => {
                return Err(Rejection::Malformed(format!("Content-Encoding {other:?} not supported")));
            }
        };
        let media_type = text(header::CONTENT_TYPE).split(';').next().unwrap_or_default().trim();
        let is_json = media_type.eq_ignore_ascii_case("application/json");
        Ok(if is_json { Self::Json(encoding) } else { Self::Protobuf(encoding) })
    }
}

impl Format {
    /// Whether the body has a content encoding, so that it may expand greatly.
    pub fn has_content_encoding(self) -> bool {
        match self {
            Self::Raw => false,
            Self::Json(encoding) | Self::Protobuf(encoding) => {
                encoding != BodyEncoding::Http(Encoding::Identity)
            }
        }
    }
}

/// Decompresses the body to at most `max` bytes, and reserves the memory for decoding and forwarding it.
///
/// # Errors
/// The result exceeds `max` or the memory budget, or the body does not match its declared encoding.
pub(super) fn decompress<'a>(
    body: &'a [u8],
    format: Format,
    max: usize,
    working: &mut WorkingMemory,
) -> Result<Cow<'a, [u8]>, Rejection> {
    Ok(match format {
        Format::Raw => {
            working.reserve(decoding_bytes(body, format))?;
            body.into()
        }
        Format::Json(encoding) => {
            let text = working.decompress(encoding, body, max)?;
            working.reserve(decoding_bytes(&text, format))?;
            text
        }
        Format::Protobuf(encoding) => {
            let compressed = working.decompress(encoding, body, max)?;
            let message = working.decompress(BodyEncoding::Snappy, &compressed, max)?.into_owned();
            working.reserve(decoding_bytes(&message, format))?;
            message.into()
        }
    })
}

/// Estimates the memory for a decompressed body: its items, one decoded copy and one queued copy.
fn decoding_bytes(body: &[u8], format: Format) -> usize {
    let items = match format {
        _ if body.len() < MIN_COUNTED_BYTES => 0,
        Format::Raw => memchr::memchr_iter(b'\n', body).count(),
        Format::Json(_) => push_source::count_json_items(body),
        Format::Protobuf(_) => count_protobuf_items(Reader::new(body), 1),
    };
    2 * body.len() + ITEM_BYTES * items.min(MAX_ITEMS)
}

/// Counts streams (field 1), their entries (field 2) and their metadata pairs (field 3), starting at `field`.
/// The count ends at malformed data, as decoding does.
fn count_protobuf_items(mut message: Reader<'_>, field: u32) -> usize {
    let mut items = 0;
    while let Ok(Some((number, value))) = message.field() {
        if number == field
            && let Ok(nested) = value.bytes()
        {
            items += 1 + if field < 3 { count_protobuf_items(nested, field + 1) } else { 0 };
        }
    }
    items
}

/// The valid streams of a request, and the entries that were skipped.
#[derive(Default)]
pub(super) struct Decoded<'a> {
    pub streams: Vec<Stream<'a>>,
    pub skipped: SkippedEntries,
}

/// Decodes the streams of a body. JSON with an error is decoded again from a copy, which `repaired` stores.
///
/// # Errors
/// The body is malformed or expands beyond the limits.
pub(super) fn decode<'a>(
    body: &'a [u8],
    format: Format,
    repaired: &'a mut Vec<u8>,
    working: &mut WorkingMemory,
) -> Result<Decoded<'a>, Rejection> {
    let result = streams(body, format);

    let is_malformed = match &result {
        Ok(decoded) => decoded.skipped.first_error.is_some(),
        Err(rejection) => matches!(rejection, Rejection::Malformed(_)),
    };
    if !is_malformed || !matches!(format, Format::Json(_)) {
        return result;
    }

    // The reserved memory covers only one result.
    drop(result);
    *repaired = working.repair_json(body)?;
    streams(repaired, format)
}

fn streams(body: &[u8], format: Format) -> Result<Decoded<'_>, Rejection> {
    let decoded = match format {
        Format::Raw if memchr::memchr_iter(b'\n', body).count() > MAX_LINES => Err(Error::TooManyItems),
        Format::Raw => Ok(Decoded { streams: vec![decode_raw(body)], ..Decoded::default() }),
        // Each item takes at least one byte, so ordinary requests need no counting pass.
        Format::Json(_) if body.len() > MAX_ITEMS && push_source::count_json_items(body) > MAX_ITEMS => {
            Err(Error::TooManyItems)
        }
        Format::Json(_) => json::decode(body).map_err(Error::Malformed),
        Format::Protobuf(_) => decode_protobuf(body),
    };
    let decoded = decoded.map_err(|error| match error {
        Error::Malformed(error) => Rejection::Malformed(error),
        Error::TooManyItems => Rejection::ExpansionLimit(format!(
            "the request has more than {MAX_LINES} lines, or more than {MAX_ITEMS} lines, streams, labels \
             and structured metadata pairs; send smaller requests"
        )),
    })?;
    let sizes = decoded.streams.iter().map(|stream| {
        let labels = stream.labels.iter().flat_map(LabelsBuilder::iter);
        (labels.map(|(name, value)| name.len() + value.len()).sum(), stream.entries.len())
    });
    push_source::check_repeated_labels(body.len(), sizes)?;
    Ok(decoded)
}

fn decode_raw(body: &[u8]) -> Stream<'_> {
    let trimmed_len =
        |line: &'_ [u8]| line.iter().rposition(|byte| *byte != b'\r').map_or(0, |last| last + 1);
    let lines = body.split(|byte| *byte == b'\n').map(|line| &line[..trimmed_len(line)]);
    let pushed = |line| PushedEntry { time: None, line: String::from_utf8_lossy(line), metadata: Vec::new() };
    Stream { labels: None, entries: lines.filter(|line| !line.is_empty()).map(pushed).collect() }
}

/// `PushRequest` of Loki's `pkg/push/push.proto`.
fn decode_protobuf(body: &[u8]) -> Result<Decoded<'_>, Error> {
    let mut request = Reader::new(body);
    let mut decoded = Decoded::default();
    let mut lines = ItemBudget(MAX_LINES);
    let mut items = ItemBudget(MAX_ITEMS);

    while let Some((number, value)) = request.field()? {
        if number != 1 {
            continue;
        }

        items.consume(1)?;
        match add_stream(value, &mut lines, &mut items, &mut decoded) {
            Err(Error::Malformed(error)) => decoded.skipped.add(Cause::Stream, 1, &error),
            other => other?,
        }
    }
    Ok(decoded)
}

/// Adds the valid entries of a stream, and counts the others.
fn add_stream<'a>(
    stream: Value<'a>,
    lines: &mut ItemBudget,
    items: &mut ItemBudget,
    decoded: &mut Decoded<'a>,
) -> Result<(), Error> {
    let mut stream = stream.bytes()?;
    let mut labels = Cow::default();
    let mut entries = Vec::new();

    while let Some((number, value)) = stream.field()? {
        match number {
            1 => labels = text(value)?,
            2 => {
                lines.consume(1)?;
                items.consume(1)?;
                match entry(value, items) {
                    Err(Error::Malformed(error)) => decoded.skipped.add(Cause::Entry, 1, &error),
                    other => entries.push(other?),
                }
            }
            _ => {}
        }
    }

    match crate::labels::parse(&labels) {
        Ok(labels) => {
            items.consume(labels.len())?;
            decoded.streams.push(Stream { labels: Some(labels), entries });
        }
        Err(error) => decoded.skipped.add(Cause::Labels, entries.len(), &error),
    }
    Ok(())
}

fn entry<'a>(entry: Value<'a>, items: &mut ItemBudget) -> Result<PushedEntry<'a>, Error> {
    let mut entry = entry.bytes()?;
    let mut pushed = PushedEntry { time: Some(0), line: Cow::default(), metadata: Vec::new() };
    while let Some((number, value)) = entry.field()? {
        match number {
            1 => pushed.time = Some(timestamp(value.bytes()?)?),
            2 => pushed.line = text(value)?,
            3 => {
                items.consume(1)?;
                pushed.metadata.push(pair(value.bytes()?)?);
            }
            _ => {}
        }
    }
    Ok(pushed)
}

/// `google.protobuf.Timestamp` in nanoseconds.
fn timestamp(mut timestamp: Reader<'_>) -> Result<i64, Malformed> {
    let (mut seconds, mut nanos) = (0_i64, 0_i64);
    while let Some((number, value)) = timestamp.field()? {
        match number {
            1 => seconds = value.varint()? as i64,
            2 => nanos = value.varint()? as i64,
            _ => {}
        }
    }
    Ok(seconds.saturating_mul(1_000_000_000).saturating_add(nanos))
}

fn pair(mut pair: Reader<'_>) -> Result<(Cow<'_, str>, Cow<'_, str>), Malformed> {
    let mut decoded = (Cow::default(), Cow::default());
    while let Some((number, value)) = pair.field()? {
        match number {
            1 => decoded.0 = text(value)?,
            2 => decoded.1 = text(value)?,
            _ => {}
        }
    }
    Ok(decoded)
}

/// Replaces invalid UTF-8, because Loki and its clients do not validate it.
fn text(value: Value<'_>) -> Result<Cow<'_, str>, Malformed> {
    Ok(String::from_utf8_lossy(value.bytes()?.rest()))
}

/// Fuzzing entry point for uncompressed push requests in all formats.
pub fn fuzz(data: &[u8]) {
    let encoding = BodyEncoding::Http(Encoding::Identity);
    for format in [Format::Raw, Format::Json(encoding), Format::Protobuf(encoding)] {
        drop(decode(data, format, &mut Vec::new(), &mut WorkingMemory::new(0)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const JSON: Format = Format::Json(BodyEncoding::Http(Encoding::Identity));
    const PROTOBUF: Format = Format::Protobuf(BodyEncoding::Http(Encoding::Identity));

    /// Labels, timestamp, text and number of metadata pairs.
    type DecodedLine = (String, Option<i64>, String, usize);

    fn lines(body: &[u8], format: Format) -> Result<Vec<DecodedLine>, String> {
        let Decoded { streams, skipped } =
            streams(body, format).map_err(|rejection| rejection.to_string())?;
        if let Some(error) = skipped.first_error {
            return Err(error);
        }

        let labels = |stream: &Stream<'_>| {
            stream.labels.as_ref().map_or_else(String::new, |labels| crate::labels::text(labels.iter()))
        };
        let entries = streams.iter().flat_map(|stream| {
            let labels = labels(stream);
            stream.entries.iter().map(move |entry| {
                (labels.clone(), entry.time, entry.line.clone().into_owned(), entry.metadata.len())
            })
        });
        Ok(entries.collect())
    }

    #[test]
    fn memory_estimate_counts_the_items_of_large_bodies() {
        // A stream with one entry that has one metadata pair.
        let body = [0x0a_u8, 4, 0x12, 2, 0x1a, 0].repeat(50_000);
        assert_eq!(decoding_bytes(&body, PROTOBUF), 2 * body.len() + 150_000 * ITEM_BYTES);
        assert_eq!(decoding_bytes(&b"a\n".repeat(200_000), Format::Raw), 800_000 + 200_000 * ITEM_BYTES);
    }

    #[test]
    fn json_is_decoded_with_and_without_metadata() {
        let body = br#"{"streams":[{"stream":{"b":"2","a":"\"1\""},"values":[["7","x\ny"],null,["8","z",{"t":"1"}]]},{"values":null}]}"#;
        let labels = r#"{a="\"1\"", b="2"}"#;
        assert_eq!(
            lines(body, JSON).unwrap(),
            [(labels.into(), Some(7), "x\ny".into(), 0), (labels.into(), Some(8), "z".into(), 1)]
        );
        for invalid_body in
            [r#"{"streams":[{"values":[["1",2]]}]}"#, r#"{"streams":[{"values":[["1","y",{"a":1}]]}]}"#, "{"]
        {
            assert!(lines(invalid_body.as_bytes(), JSON).is_err(), "{invalid_body}");
        }
    }

    /// Returns the valid lines, and the numbers of skipped entries in the order of [`Cause::ALL`].
    fn valid_and_skipped(body: &[u8], format: Format) -> (String, [usize; 3]) {
        let Decoded { streams, skipped } = streams(body, format).unwrap();
        assert!(skipped.first_error.is_some());

        let entries = streams.iter().flat_map(|stream| &stream.entries);
        (entries.map(|entry| &*entry.line).collect(), Cause::ALL.map(|cause| skipped.count(cause)))
    }

    #[test]
    fn invalid_json_entry_costs_only_itself() {
        let entries = [
            r#"["x","y"]"#,
            r#"[1,"y"]"#,
            r#"["1",2]"#,
            r#"["1","y",{"a":1}]"#,
            r#"["1","y",[]]"#,
            "[]",
            "{}",
            "7",
        ];

        for entry in entries {
            let body = format!(r#"{{"streams":[{{"values":[["1","a"],{entry},["1","b"]]}}]}}"#);
            assert_eq!(valid_and_skipped(body.as_bytes(), JSON), ("ab".to_owned(), [1, 0, 0]), "{entry}");
        }
    }

    #[test]
    fn invalid_json_stream_costs_only_itself() {
        for (stream, skipped) in [
            (r#"{"stream":{"a-b":"c"},"values":[["1","x"],["1","y"]]}"#, [0, 2, 0]),
            (r#"{"stream":[],"values":[["1","x"],["1","y"]]}"#, [0, 0, 2]),
            (r#"{"values":"x"}"#, [0, 0, 1]),
            (r#"{"entries":[{"line":"x"}]}"#, [0, 0, 1]),
            ("null", [0, 0, 1]),
            ("7", [0, 0, 1]),
        ] {
            let body =
                format!(r#"{{"streams":[{{"values":[["1","a"]]}},{stream},{{"values":[["1","b"]]}}]}}"#);
            assert_eq!(valid_and_skipped(body.as_bytes(), JSON), ("ab".to_owned(), skipped), "{stream}");
        }
    }

    #[test]
    fn invalid_protobuf_entry_or_stream_costs_only_itself() {
        // The line of the second entry is a number.
        let stream = b"\x0a\x07{a=\"b\"}\x12\x03\x12\x01a\x12\x02\x10\x01\x12\x03\x12\x01b";
        let truncated_stream = b"\x12\x7f";

        let mut body = Vec::new();
        proto::write::bytes(1, truncated_stream, &mut body);
        proto::write::bytes(1, stream, &mut body);
        assert_eq!(valid_and_skipped(&body, PROTOBUF), ("ab".to_owned(), [1, 0, 1]));
    }

    #[test]
    fn json_labels_may_have_any_type_and_values_may_be_absent() {
        let body = br#"{"streams":[{"stream":{"a": 200,"b":true,"c":null},"values":[["7","x"]]},{"stream":{"a":"b"}}]}"#;
        let labels = r#"{a="200", b="true", c="null"}"#;
        assert_eq!(lines(body, JSON).unwrap(), [(labels.into(), Some(7), "x".into(), 0)]);
        let legacy = br#"{"streams":[{"labels":"{}","entries":[{"line":"x"}]}]}"#;
        assert!(lines(legacy, JSON).unwrap_err().contains("legacy format"));
    }

    #[test]
    fn raw_lines_are_trimmed_and_empty_ones_skipped() {
        let decoded = lines(b"a\r\n\n b\nc", Format::Raw).unwrap();
        assert_eq!(decoded.iter().map(|line| &*line.2).collect::<Vec<_>>(), ["a", " b", "c"]);
    }

    #[test]
    fn oversized_body_is_rejected_before_decompression() {
        let compressed = snap::raw::Encoder::new().compress_vec(&[0; 1000]).unwrap();
        assert!(decompress(&compressed, PROTOBUF, 1000, &mut WorkingMemory::new(0)).is_ok());
        let error = decompress(&compressed, PROTOBUF, 999, &mut WorkingMemory::new(0)).unwrap_err();
        assert!(error.to_string().contains("larger than 999 bytes"), "{error}");
    }

    #[test]
    fn malformed_strings_are_converted() {
        let cases: [(&[u8], &str); 5] = [
            (br"\ud83d", "\u{fffd}"),
            (br"\uD83D", "\u{fffd}"),
            (b"caf\xc3", "caf\u{fffd}"),
            (b"a\tb\n", "a\tb\n"),
            (br"C:\users", r"C:\users"),
        ];

        for (string, expected) in cases {
            let body = [br#"{"streams":[{"values":[["1",""#.as_slice(), string, br#""]]}]}"#].concat();
            let mut repaired = Vec::new();
            let decoded = decode(&body, JSON, &mut repaired, &mut WorkingMemory::new(0)).unwrap();

            assert_eq!(decoded.streams[0].entries[0].line, expected);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(body in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode_protobuf(&body);
            let _ = json::decode(&body);
            let format = Format::Protobuf(BodyEncoding::Http(Encoding::Gzip));
            let _ = decompress(&body, format, 1000, &mut WorkingMemory::new(0));
        }
    }
}
