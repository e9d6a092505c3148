//! Decodes Zipkin v1 spans from JSON (<https://zipkin.io/zipkin-api/zipkin-api.yaml>).

use jiff::Timestamp;
use otlp::Value;
use push_source::Rejection;

use super::{Annotation, Endpoint, V1Span};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{Span, SpanCollector, SpanError};
use crate::receiver::zipkin::StringTags;
use crate::receiver::zipkin::bounded::BoundedList;
use crate::receiver::zipkin::json::{decode_list, parse_span};
use crate::receiver::zipkin::span::{START_TIME_ABSENT, parse_id, parse_tag_value};

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonSpan {
    trace_id: String,
    id: String,
    parent_id: Option<String>,
    name: Option<String>,
    timestamp: Option<i64>,
    duration: Option<i64>,
    annotations: Option<BoundedList<Option<JsonAnnotation>>>,
    binary_annotations: Option<BoundedList<Option<BinaryAnnotation>>>,
}

#[derive(serde::Deserialize)]
struct JsonAnnotation {
    timestamp: Option<i64>,
    value: Option<String>,
    endpoint: Option<JsonEndpoint>,
}

#[derive(serde::Deserialize)]
struct BinaryAnnotation {
    key: Option<String>,
    value: Option<Scalar>,
    endpoint: Option<JsonEndpoint>,
}

/// The value of a binary annotation. The address annotations `sa`, `ca` and `ma` have the value `true`.
enum Scalar {
    Text(String),
    Bool(bool),
}

// An untagged enum would buffer arrays and objects of any size before it rejects them.
impl<'de> serde::Deserialize<'de> for Scalar {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ScalarVisitor)
    }
}

struct ScalarVisitor;

impl serde::de::Visitor<'_> for ScalarVisitor {
    type Value = Scalar;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string or a boolean")
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Scalar, E> {
        Ok(Scalar::Bool(flag))
    }

    fn visit_str<E>(self, text: &str) -> Result<Scalar, E> {
        Ok(Scalar::Text(text.to_owned()))
    }
}

#[derive(Default, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonEndpoint {
    service_name: Option<String>,
    ipv4: Option<String>,
    ipv6: Option<String>,
    port: Option<i32>,
}

fn endpoint(json: Option<JsonEndpoint>) -> Endpoint {
    let json = json.unwrap_or_default();
    Endpoint {
        service_name: json.service_name.unwrap_or_default(),
        ipv4: json.ipv4.unwrap_or_default(),
        ipv6: json.ipv6.unwrap_or_default(),
        port: i64::from(json.port.unwrap_or(0)),
    }
}

/// Decodes the valid spans of a list.
pub(in crate::receiver::zipkin) fn valid_spans(
    body: &[u8],
    string_tags: StringTags,
) -> Result<Decoded, Rejection> {
    decode_list(body, |spans, text| add(spans, parse_span(text)?, string_tags))
}

fn add(spans: &mut SpanCollector, json: JsonSpan, string_tags: StringTags) -> Result<(), SpanError> {
    let annotations = BoundedList::into_items(json.annotations)?;
    let tags = BoundedList::into_items(json.binary_annotations)?;

    let id = |text: &str, max_digits: usize| {
        let id = parse_id(text, max_digits).filter(|id| *id != 0 && [16, max_digits].contains(&text.len()));
        id.ok_or_else(|| format!("{text:?} is not a valid ID"))
    };
    let parent = json.parent_id.as_deref().filter(|text| !text.is_empty());
    let span = Span {
        trace: id(&json.trace_id, 32)?,
        id: id(&json.id, 16)? as u64,
        parent: parent.map_or(Ok(0), |text| id(text, 16))? as u64,
        name: json.name.unwrap_or_default().into(),
        ..Span::default()
    };
    let mut decoded = V1Span {
        span,
        timestamp: json.timestamp.filter(|timestamp| *timestamp != 0),
        duration: json.duration.unwrap_or(0),
        ..V1Span::default()
    };
    for annotation in annotations.into_iter().flatten() {
        decoded.annotations.push(Annotation {
            timestamp: annotation.timestamp.unwrap_or(0),
            value: annotation.value.unwrap_or_default().into(),
            endpoint: endpoint(annotation.endpoint),
        });
    }
    for tag in tags.into_iter().flatten() {
        let (text, mut value) = match tag.value.unwrap_or(Scalar::Text(String::new())) {
            Scalar::Text(text) => (text.clone(), Value::Text(text.into())),
            Scalar::Bool(flag) => (String::new(), Value::Bool(flag)),
        };
        if string_tags == StringTags::Parse {
            parse_tag_value(&mut value);
        }
        decoded.add_tag(tag.key.unwrap_or_default().into(), &text, value, endpoint(tag.endpoint));
    }
    let (mut span, resource) = decoded.translate();
    if span.start == 0 {
        let now = Timestamp::now().as_nanosecond() as u64;
        (span.start, span.end) = (now, now);
        span.attributes.push((START_TIME_ABSENT.into(), Value::Bool(true)));
    }
    spans.add(&resource, ["", ""], &span).map_err(SpanError::Limit)
}
