//! Decodes Zipkin spans from JSON (<https://zipkin.io/zipkin-api/#/default/post_spans>).
//!
//! Spans are decoded one at a time, so that a request needs little more memory than its own size.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use otlp::{Telemetry, Value};
use push_source::Refusal;
use serde::de::{Deserialize, Deserializer as _, MapAccess, SeqAccess, Visitor};

use super::span::{self, Endpoint};
use crate::receiver::spans::{Event, Span, Spans};

/// The maximum number of tags or annotations of one span.
const MOST: usize = 10_000;

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct Given<'a> {
    trace_id: &'a str,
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
    annotations: Option<Few<Annotation<'a>>>,
    #[serde(default, borrow)]
    tags: Option<Tags<'a>>,
}

#[derive(serde::Deserialize)]
struct Annotation<'a> {
    timestamp: i64,
    #[serde(borrow)]
    value: Cow<'a, str>,
}

pub(in crate::receiver) fn request(body: &[u8], parses: bool) -> Result<Telemetry, Refusal> {
    read(body, parses).or_else(|refusal| match model::mended_json(body) {
        mended if mended == body => Err(refusal),
        mended => read(&mended, parses),
    })
}

fn read(body: &[u8], parses: bool) -> Result<Telemetry, Refusal> {
    let mut spans = Spans::new(body.len());
    let mut reader = serde_json::Deserializer::from_slice(body);
    let read = reader.deserialize_seq(Each { spans: &mut spans, parses }).and_then(|()| reader.end());
    read.map_err(|error| Refusal::Malformed(format!("the body is not a list of Zipkin spans: {error}")))?;
    Ok(spans.finish())
}

struct Each<'s> {
    spans: &'s mut Spans,
    parses: bool,
}

impl<'de> Visitor<'de> for Each<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of spans")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(given) = list.next_element::<Given<'de>>()? {
            add(self.spans, given, self.parses).map_err(serde::de::Error::custom)?;
        }
        Ok(())
    }
}

fn add(spans: &mut Spans, given: Given<'_>, parses: bool) -> Result<(), String> {
    let id = |text: &str, digits: usize| {
        let is_one =
            (1..=digits).contains(&text.len()) && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let id = u128::from_str_radix(text, 16).ok().filter(|id| is_one && *id != 0);
        id.ok_or_else(|| format!("{text:?} is not a valid ID"))
    };
    let micros = |time: Option<i64>| (time.unwrap_or(0).max(0) as u64).saturating_mul(1000);
    let events = given.annotations.map(|few| few.0).unwrap_or_default();
    let event =
        |Annotation { timestamp, value }| -> Event<'_> { span::event(micros(Some(timestamp)), value) };
    // Some clients send an all-zero ID for a span without a parent.
    let parent = given.parent_id.filter(|id| id.bytes().any(|digit| digit != b'0'));
    let span = Span {
        trace: id(given.trace_id, 32)?,
        id: id(given.id, 16)? as u64,
        parent: parent.map_or(Ok(0), |text| id(text, 16))? as u64,
        name: given.name.unwrap_or_default(),
        kind: match given.kind.unwrap_or_default() {
            "SERVER" => 2,
            "CLIENT" => 3,
            "PRODUCER" => 4,
            "CONSUMER" => 5,
            _ => 0,
        },
        start: micros(given.timestamp),
        events: events.into_iter().map(event).collect(),
        attributes: given.tags.map(|tags| tags.0).unwrap_or_default(),
        ..Span::default()
    };
    let [local, remote] = [given.local_endpoint, given.remote_endpoint].map(Option::unwrap_or_default);
    let added = span::add(spans, span, micros(given.duration), [&local, &remote], parses);
    added.map_err(|refusal| refusal.to_string())
}

/// A list of bounded length.
struct Few<T>(Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Few<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct List<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
            type Value = Few<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "a list of up to {MOST} elements")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Few<T>, A::Error> {
                let mut few = Vec::new();
                while let Some(one) = list.next_element()? {
                    if few.len() == MOST {
                        return Err(serde::de::Error::invalid_length(MOST + 1, &self));
                    }
                    few.push(one);
                }
                Ok(Few(few))
            }
        }
        deserializer.deserialize_seq(List(PhantomData))
    }
}

/// Tags in their original order.
struct Tags<'a>(Vec<(Cow<'a, str>, Value<'a>)>);

impl<'de: 'a, 'a> Deserialize<'de> for Tags<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Map;
        impl<'de> Visitor<'de> for Map {
            type Value = Tags<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "up to {MOST} tags with string values")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Tags<'de>, A::Error> {
                let mut tags = Vec::new();
                while let Some((Text(name), value)) = map.next_entry::<Text<'de>, Option<Text<'de>>>()? {
                    if tags.len() == MOST {
                        return Err(serde::de::Error::invalid_length(MOST + 1, &self));
                    }
                    tags.push((name, Value::Text(value.map(|text| text.0).unwrap_or_default())));
                }
                Ok(Tags(tags))
            }
        }
        deserializer.deserialize_map(Map)
    }
}

/// A string that is borrowed if it has no escape sequences.
#[derive(serde::Deserialize)]
#[serde(transparent)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);
