//! Decodes Zipkin spans from JSON (<https://zipkin.io/zipkin-api/#/default/post_spans>).
//!
//! Spans are decoded one at a time, so that a request needs little more memory than its own size.

use std::borrow::Cow;
use std::fmt;

use otlp::Value;
use push_source::{Rejection, WorkingMemory};
use serde::de::{Deserialize, Deserializer as _, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::StringTags;
use super::bounded::{BoundedList, Tags};
use super::span::{self, Endpoint};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{Event, Span, SpanCollector, SpanError, nanos};

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonSpan<'a> {
    #[serde(default)]
    trace_id: Option<&'a str>,
    id: &'a str,
    #[serde(default)]
    parent_id: Option<&'a str>,
    #[serde(default, borrow)]
    name: Option<Cow<'a, str>>,
    #[serde(default)]
    kind: Option<&'a str>,
    /// The start time in microseconds since the epoch.
    #[serde(default)]
    timestamp: Option<i64>,
    /// Microseconds. Negative if the clock was set back during the span.
    #[serde(default)]
    duration: Option<i64>,
    #[serde(default, borrow)]
    local_endpoint: Option<Endpoint<'a>>,
    #[serde(default, borrow)]
    remote_endpoint: Option<Endpoint<'a>>,
    #[serde(default, borrow)]
    annotations: Option<BoundedList<Annotation<'a>>>,
    #[serde(default, borrow)]
    tags: Option<Tags<'a>>,
}

#[derive(serde::Deserialize)]
struct Annotation<'a> {
    timestamp: i64,
    #[serde(default, borrow)]
    value: Cow<'a, str>,
}

/// Decodes the valid spans of a list.
pub(in crate::receiver) fn valid_spans(body: &[u8], string_tags: StringTags) -> Result<Decoded, Rejection> {
    decode_list(body, |spans, text| add(spans, parse_span(text)?, string_tags))
}

/// Calls `add` with the text of each element that is not null, and skips the invalid spans.
pub(super) fn decode_list(
    body: &[u8],
    add: impl Fn(&mut SpanCollector, &[u8]) -> Result<(), SpanError>,
) -> Result<Decoded, Rejection> {
    let mut working = WorkingMemory::new(body.len());

    let result = match read_list(body, &add) {
        Err(error) if error.is_syntax() => read_list(&working.repair_json(body)?, &add),
        other => other,
    };
    result.map_err(|error| Rejection::Malformed(format!("the body is not a list of Zipkin spans: {error}")))
}

fn read_list(
    body: &[u8],
    add: &impl Fn(&mut SpanCollector, &[u8]) -> Result<(), SpanError>,
) -> serde_json::Result<Decoded> {
    let mut spans = SpanCollector::new(body.len());
    let mut add_or_skip = |text: &[u8]| {
        let added = match add(&mut spans, text) {
            // An unpaired surrogate is no syntax error for the list, which only delimits its elements.
            Err(SpanError::Invalid(_)) => add(&mut spans, &model::repair_json(text)),
            other => other,
        };
        added.or_else(|error| spans.skip(error))
    };

    let mut reader = serde_json::Deserializer::from_slice(body);
    reader.deserialize_any(SpanListVisitor(&mut add_or_skip))?;
    reader.end()?;

    Ok(spans.finish())
}

/// Parses one element of the list.
pub(super) fn parse_span<'de, T: Deserialize<'de>>(text: &'de [u8]) -> Result<T, SpanError> {
    serde_json::from_slice(text)
        .map_err(|error| SpanError::Invalid(format!("an element is not a Zipkin span: {error}")))
}

struct SpanListVisitor<'f>(&'f mut dyn FnMut(&[u8]) -> Result<(), Rejection>);

impl<'de> Visitor<'de> for SpanListVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of spans")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(element) = list.next_element::<Option<&RawValue>>()? {
            if let Some(span) = element {
                (self.0)(span.get().as_bytes()).map_err(serde::de::Error::custom)?;
            }
        }
        Ok(())
    }
}

fn add(spans: &mut SpanCollector, json_span: JsonSpan<'_>, string_tags: StringTags) -> Result<(), SpanError> {
    let events = BoundedList::into_items(json_span.annotations)?;
    let attributes = Tags::into_attributes(json_span.tags)?;

    let id = |text: &str, digits: usize| {
        span::parse_id(text, digits).ok_or_else(|| format!("{text:?} is not a valid ID"))
    };
    let micros = |time: Option<i64>| nanos(time.unwrap_or(0));
    let event =
        |Annotation { timestamp, value }| -> Event<'_> { span::event(micros(Some(timestamp)), value) };
    // Some clients send an all-zero ID for a span without a parent.
    let parent = json_span.parent_id.filter(|id| id.bytes().any(|digit| digit != b'0'));
    let mut span = Span {
        trace: json_span.trace_id.map_or(Ok(0), |text| id(text, 32))?,
        id: id(json_span.id, 16)? as u64,
        parent: parent.map_or(Ok(0), |text| id(text, 16))? as u64,
        name: json_span.name.unwrap_or_default(),
        kind: match json_span.kind.unwrap_or_default() {
            "SERVER" => 2,
            "CLIENT" => 3,
            "PRODUCER" => 4,
            "CONSUMER" => 5,
            _ => 0,
        },
        start: micros(json_span.timestamp),
        events: events.into_iter().map(event).collect(),
        attributes,
        ..Span::default()
    };
    if span.id == 0 {
        return Err(SpanError::Invalid("the span ID must not be zero".to_owned()));
    }
    if span.start == 0 {
        span.attributes.push((span::START_TIME_ABSENT.into(), Value::Bool(true)));
    }
    let [local, remote] =
        [json_span.local_endpoint, json_span.remote_endpoint].map(Option::unwrap_or_default);
    let added = span::add(spans, span, micros(json_span.duration), [&local, &remote], string_tags);
    added.map_err(SpanError::Limit)
}
