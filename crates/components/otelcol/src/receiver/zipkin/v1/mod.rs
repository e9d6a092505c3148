//! Translates spans of the Zipkin v1 API to OpenTelemetry, following `pkg/translator/zipkin/zipkinv1` in the
//! OpenTelemetry Collector.

pub(super) mod json;
pub(super) mod thrift;

use std::borrow::Cow;

use otlp::Value;

use crate::receiver::spans::{Attributes, Event, Span, deduplicate, nanos, take, take_text};

const UNKNOWN_SERVICE: &str = "unknown-service";
/// The key of the binary annotation that names the local component.
const LOCAL_COMPONENT: &str = "lc";

/// The service that recorded an annotation. Missing fields are empty.
#[derive(Default)]
struct Endpoint {
    service_name: String,
    ipv4: String,
    ipv6: String,
    port: i64,
}

/// An event. Times are in microseconds.
#[derive(Default)]
struct Annotation<'a> {
    timestamp: i64,
    value: Cow<'a, str>,
    endpoint: Endpoint,
}

/// A span in either encoding.
#[derive(Default)]
struct V1Span<'a> {
    /// The IDs and the name, and the binary annotations as attributes.
    span: Span<'a>,
    timestamp: Option<i64>,
    duration: i64,
    annotations: Vec<Annotation<'a>>,
    /// The service name for spans whose annotations have none.
    fallback_service: String,
    local_component: String,
}

impl<'a> V1Span<'a> {
    /// Adds a binary annotation. `text` is its value before any conversion.
    fn add_tag(&mut self, key: Cow<'a, str>, text: &str, value: Value<'a>, endpoint: Endpoint) {
        if !endpoint.service_name.is_empty() {
            self.fallback_service = endpoint.service_name;
        }
        if key == LOCAL_COMPONENT {
            self.local_component = text.to_owned();
            self.span.attributes.push(("component".into(), value));
        } else {
            self.span.attributes.push((key, value));
        }
    }

    /// Returns the translated span and its resource.
    fn translate(self) -> (Span<'a>, Attributes<'static>) {
        let Self { mut span, timestamp, duration, mut annotations, fallback_service, local_component } = self;
        annotations.retain(|annotation| !annotation.value.is_empty());
        let times = || annotations.iter().map(|annotation| annotation.timestamp);
        (span.start, span.end) = match timestamp {
            Some(start) => (nanos(start), nanos(start.saturating_add(duration))),
            None => (nanos(times().min().unwrap_or(0)), nanos(times().max().unwrap_or(0))),
        };
        let mut local: Option<Endpoint> = None;
        for Annotation { timestamp, value, endpoint } in annotations {
            let kind = match &*value {
                "sr" | "ss" => 2,
                "cs" | "cr" => 3,
                "ms" => 4,
                "mr" => 5,
                _ => 0,
            };
            if kind == 0 {
                span.events.push(Event { time: nanos(timestamp), name: value, ..Event::default() });
                continue;
            }
            if span.kind == 0 {
                span.kind = kind;
            }
            if local.is_none() && !["", UNKNOWN_SERVICE].contains(&endpoint.service_name.as_str()) {
                local = Some(endpoint);
            }
        }
        let local = local.unwrap_or_else(|| {
            let name = [fallback_service, local_component].into_iter().find(|name| !name.is_empty());
            Endpoint {
                service_name: name.unwrap_or_else(|| UNKNOWN_SERVICE.to_owned()),
                ..Endpoint::default()
            }
        });
        deduplicate(&mut span.attributes);
        (span.status, span.message) = status(&mut span.attributes);
        (span, local.into_resource())
    }
}

impl Endpoint {
    fn into_resource(self) -> Attributes<'static> {
        let port = if self.port == 0 { String::new() } else { self.port.to_string() };
        [("service.name", self.service_name), ("ipv4", self.ipv4), ("ipv6", self.ipv6), ("port", port)]
            .into_iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(name, text)| (Cow::Borrowed(name), Value::Text(Cow::Owned(text))))
            .collect()
    }
}

/// Returns the status code and message. The OpenCensus tags take precedence, then `otel.status_code`, the
/// `error` tag and the HTTP status. Only the HTTP tags remain attributes.
fn status(tags: &mut Attributes<'_>) -> (u64, String) {
    let census_code = take(tags, "census.status_code").and_then(|value| integer(&value));
    let mut census_message = take_text(tags, "census.status_description");
    if let Some(value) = take(tags, "opencensus.status_description") {
        census_message = value.as_text().unwrap_or_default().to_owned();
    }
    let code = take(tags, "otel.status_code").and_then(|value| integer(&value));
    let message = take_text(tags, "otel.status_description");
    let is_error = take(tags, "error").is_some();
    let find = |name: &str| tags.iter().find(|(key, _)| key == name).map(|(_, value)| value);
    if let Some(code) = census_code {
        (if code == 0 { 1 } else { 2 }, census_message)
    } else if let Some(code) = code {
        (u64::try_from(code).unwrap_or(0), message)
    } else if is_error {
        (2, if census_message.is_empty() { message } else { census_message })
    } else if let Some(code) = find("http.status_code").and_then(integer) {
        let message = find("http.status_message").and_then(|value| value.as_text()).unwrap_or_default();
        (if (100..400).contains(&code) { 0 } else { 2 }, message.to_owned())
    } else {
        (0, String::new())
    }
}

fn integer(value: &Value<'_>) -> Option<i32> {
    match value {
        Value::Int(number) => i32::try_from(*number).ok(),
        Value::Text(text) => text.parse().ok(),
        _ => None,
    }
}
