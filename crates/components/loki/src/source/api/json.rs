//! Decodes Loki's push message from JSON
//! (<https://grafana.com/docs/loki/latest/reference/loki-http-api/#ingest-logs>).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use model::LabelsBuilder;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::request::{Decoded, PushedEntry, Stream};
use super::skipped::Cause;

/// The message, whose streams have the type `S`.
#[derive(Deserialize)]
struct Message<S> {
    #[serde(alias = "Streams")]
    streams: Option<Vec<S>>,
}

/// A stream, whose entries have the type `E`.
#[derive(Deserialize)]
struct JsonStream<'a, E> {
    #[serde(borrow, default)]
    stream: BTreeMap<Text<'a>, &'a RawValue>,
    values: Option<Vec<Option<E>>>,
    /// Identifies the pre-1.0 format, which is rejected instead of read as empty.
    entries: Option<IgnoredAny>,
}

/// The entries of a stream whose other fields are invalid.
#[derive(Deserialize)]
struct UnreadEntries {
    values: Vec<IgnoredAny>,
}

/// Encoded as an array. As in Loki, only the timestamp is required, and further elements are ignored.
struct JsonEntry<'a> {
    time: Text<'a>,
    line: Text<'a>,
    metadata: BTreeMap<Text<'a>, Text<'a>>,
}

impl<'de: 'a, 'a> Deserialize<'de> for JsonEntry<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entry: JsonEntry<'de> = deserializer.deserialize_seq(EntryVisitor)?;
        Ok(entry)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = JsonEntry<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of a timestamp, a line and optional structured metadata")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<JsonEntry<'de>, A::Error> {
        let time: Text<'de> = array.next_element()?.ok_or_else(|| A::Error::missing_field("timestamp"))?;
        let line: Text<'de> = array.next_element()?.unwrap_or(Text(Cow::Borrowed("")));
        let metadata: BTreeMap<Text<'de>, Text<'de>> = array.next_element()?.unwrap_or_default();
        while array.next_element::<IgnoredAny>()?.is_some() {}
        Ok(JsonEntry { time, line, metadata })
    }
}

/// A JSON string, borrowed unless it contains escapes.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Decodes the valid entries of a body.
///
/// # Errors
/// The body is not a JSON object with a list of streams.
pub(super) fn decode(body: &[u8]) -> Result<Decoded<'_>, String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    // A derived struct would also accept an array.
    if body.trim_ascii_start().starts_with(b"[") {
        return Err("expected an object with the field `streams`, found an array".to_owned());
    }

    let mut decoded = Decoded::default();
    match read_streams::<JsonStream<'_, JsonEntry<'_>>>(body, &mut decoded) {
        Ok(streams) => streams.into_iter().for_each(|stream| add_stream(stream, Ok, &mut decoded)),
        // Delimiting the streams and entries first takes two more passes, which valid requests avoid.
        Err(error) => {
            for stream in read_streams::<&RawValue>(body, &mut decoded)? {
                add_delimited_stream(stream.get(), &error, &mut decoded);
            }
        }
    }
    Ok(decoded)
}

/// Returns the streams of the first document. As in Alloy, data after it does not invalidate them.
fn read_streams<'a, S: Deserialize<'a>>(body: &'a [u8], decoded: &mut Decoded<'_>) -> Result<Vec<S>, String> {
    let mut deserializer = serde_json::Deserializer::from_slice(body);
    let message = Option::<Message<S>>::deserialize(&mut deserializer).map_err(|error| error.to_string())?;

    if let Err(error) = deserializer.end() {
        decoded.skipped.add(Cause::Stream, 1, &format!("{error}; send one JSON document per request"));
    }
    Ok(message.and_then(|message| message.streams).unwrap_or_default())
}

/// Adds a stream in which any value may have the wrong type. `error` locates the first one in the body.
fn add_delimited_stream<'a>(json: &'a str, error: &str, decoded: &mut Decoded<'a>) {
    let Ok(stream) = serde_json::from_str::<JsonStream<'a, &'a RawValue>>(json) else {
        let entries = serde_json::from_str::<UnreadEntries>(json).map_or(1, |stream| stream.values.len());
        return decoded.skipped.add(Cause::Stream, entries, error);
    };

    let read_entry = |entry: &'a RawValue| serde_json::from_str(entry.get()).map_err(|_| error.to_owned());
    add_stream(stream, read_entry, decoded);
}

/// Adds the valid entries of a stream, and counts the others.
fn add_stream<'a, E>(
    stream: JsonStream<'a, E>,
    read_entry: impl Fn(E) -> Result<JsonEntry<'a>, String>,
    decoded: &mut Decoded<'a>,
) {
    if stream.values.is_none() && stream.entries.is_some() {
        let error = "missing field `values`; the legacy format with `entries` is not supported";
        return decoded.skipped.add(Cause::Stream, 1, error);
    }

    let values = stream.values.unwrap_or_default();
    let labels = match read_labels(&stream.stream) {
        Ok(labels) => labels,
        Err(error) => return decoded.skipped.add(Cause::Labels, values.iter().flatten().count(), &error),
    };

    let mut entries = Vec::with_capacity(values.len());
    for value in values.into_iter().flatten() {
        match read_entry(value).and_then(convert_entry) {
            Ok(entry) => entries.push(entry),
            Err(error) => decoded.skipped.add(Cause::Entry, 1, &error),
        }
    }
    decoded.streams.push(Stream { labels: Some(labels), entries });
}

fn read_labels(pairs: &BTreeMap<Text<'_>, &RawValue>) -> Result<LabelsBuilder, String> {
    crate::labels::check_names(pairs.keys().map(|name| &*name.0))?;

    let mut labels = LabelsBuilder::default();
    for (name, value) in pairs {
        labels.set(&name.0, &label_value(value.get())?);
    }
    Ok(labels)
}

/// Decodes a label value. As in Loki, a value that is not a string becomes its JSON text.
fn label_value(json: &str) -> Result<Cow<'_, str>, String> {
    if !json.starts_with('"') {
        return Ok(Cow::Borrowed(json));
    }
    serde_json::from_str::<Text<'_>>(json).map(|text| text.0).map_err(|error| error.to_string())
}

fn convert_entry(entry: JsonEntry<'_>) -> Result<PushedEntry<'_>, String> {
    let time = entry.time.0.parse();
    let time =
        time.map_err(|_| format!("invalid nanosecond timestamp {:.50?}", model::Truncated(&entry.time.0)))?;

    let metadata = entry.metadata.into_iter().map(|(name, value)| (name.0, value.0)).collect();
    Ok(PushedEntry { time: Some(time), line: entry.line.0, metadata })
}
