//! Translates Zipkin spans to OpenTelemetry, following `pkg/translator/zipkin/zipkinv2` in the OpenTelemetry
//! Collector and <https://opentelemetry.io/docs/specs/otel/trace/sdk_exporters/zipkin/>.

use std::borrow::Cow;

use otlp::Value;
use push_source::Rejection;

use crate::receiver::spans::{Attributes, Event, Span, SpanCollector, take, take_text};

/// The local or remote endpoint of a span.
#[derive(Debug, Default, PartialEq, serde::Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Endpoint<'a> {
    #[serde(borrow)]
    pub service_name: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub ipv4: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub ipv6: Option<Cow<'a, str>>,
    pub port: Option<u16>,
}

/// Prefixes of the tags that become resource attributes (semantic conventions 1.6.1).
const RESOURCE_PREFIXES: [&str; 18] = [
    "aws.ecs.",
    "aws.eks.",
    "aws.log.",
    "cloud.",
    "container.",
    "deployment.environment",
    "device.",
    "faas.id",
    "faas.instance",
    "faas.max_memory",
    "faas.name",
    "faas.version",
    "host.",
    "k8s.",
    "os.",
    "process.",
    "service.",
    "telemetry.",
];

/// Adds a span whose attributes are its tags. `duration` is in nanoseconds.
pub(super) fn add<'a>(
    spans: &mut SpanCollector,
    mut span: Span<'a>,
    duration: u64,
    [local, remote]: [&Endpoint<'a>; 2],
    parse_tags: bool,
) -> Result<(), Rejection> {
    let tags = &mut span.attributes;
    // `otel.scope.*` is the current name of the tags, and `otel.library.*` the former one.
    let [scope, library] = ["scope", "library"]
        .map(|prefix| ["name", "version"].map(|suffix| take_text(tags, &format!("otel.{prefix}.{suffix}"))));
    let scope = if scope[0].is_empty() { library } else { scope };
    if span.kind == 0 {
        span.kind = u64::from(take_text(tags, "span.kind") == "internal");
    }
    span.state = take_text(tags, "w3c.tracestate");
    (span.status, span.message) = status(tags);
    let resource_tags =
        tags.extract_if(.., |(name, _)| RESOURCE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)));
    let mut resource: Attributes<'_> = resource_tags.collect();
    if let Some(service) = &local.service_name {
        resource.retain(|(name, _)| name != "service.name");
        resource.insert(0, ("service.name".into(), Value::Text(service.clone())));
    }
    if parse_tags {
        tags.iter_mut().for_each(|(_, value)| *value = parse_tag_value(value));
    }
    for (endpoint, side) in [(local, "host"), (remote, "peer")] {
        let ip = endpoint.ipv6.as_ref().or(endpoint.ipv4.as_ref());
        tags.extend(ip.map(|ip| (format!("net.{side}.ip").into(), Value::Text(ip.clone()))));
        let port = endpoint.port.filter(|port| *port > 0);
        tags.extend(port.map(|port| (format!("net.{side}.port").into(), Value::Int(port.into()))));
    }
    let peer = remote.service_name.as_ref().filter(|peer| !peer.is_empty());
    tags.extend(peer.map(|peer| ("peer.service".into(), Value::Text(peer.clone()))));
    if span.start == 0 {
        tags.push(("otel.zipkin.absentField.startTime".into(), Value::Bool(true)));
    }
    if span.parent == span.id {
        span.parent = 0;
    }
    span.end = span.start.saturating_add(duration);
    spans.add(&resource, scope.each_ref().map(String::as_str), &span)
}

fn status(tags: &mut Attributes<'_>) -> (u64, String) {
    let code = take_text(tags, "otel.status_code");
    let mut status = match code.trim_start_matches("STATUS_CODE_") {
        "OK" => 1,
        "ERROR" => 2,
        _ => 0,
    };
    let mut message =
        if code.is_empty() { String::new() } else { take_text(tags, "otel.status_description") };
    // The `error` tag holds either an error message or just a flag.
    match tags.iter().find(|(name, _)| name == "error").map(|(_, value)| value.to_text().into_owned()) {
        Some(text) if text == "true" || text.is_empty() => {
            take(tags, "error");
            status = 2;
        }
        Some(text) if status != 1 => {
            status = 2;
            message = if message.is_empty() { text } else { message };
        }
        _ => {}
    }
    (status, message)
}

/// Parses a string as an integer, a float or a bool, if possible.
fn parse_tag_value(value: &Value<'_>) -> Value<'static> {
    let text = value.to_text();
    let int = text.parse().ok().map(Value::Int);
    let double = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::Double);
    let bool = || text.parse().ok().map(Value::Bool);
    int.or_else(double).or_else(bool).unwrap_or_else(|| Value::Text(text.clone().into_owned().into()))
}

/// Converts an annotation to an event. The OpenTelemetry exporter writes the name, the attributes as JSON and
/// the dropped attribute count, separated by `|`.
pub(super) fn event(time: u64, value: Cow<'_, str>) -> Event<'_> {
    let parts = value.split_once('|').and_then(|(name, rest)| Some((name, rest.rsplit_once('|')?.0)));
    let read = |(name, json): (&str, &str)| {
        let attributes: serde_json::Map<String, serde_json::Value> = serde_json::from_str(json).ok()?;
        let value = |value: serde_json::Value| match value {
            serde_json::Value::String(text) => Value::Text(text.into()),
            serde_json::Value::Bool(is_true) => Value::Bool(is_true),
            serde_json::Value::Number(number) => match number.as_i64() {
                Some(number) => Value::Int(number),
                None => Value::Double(number.as_f64().unwrap_or(0.0)),
            },
            other => Value::Text(other.to_string().into()),
        };
        let attributes =
            attributes.into_iter().map(|(key, json_value)| (key.into(), value(json_value))).collect();
        Some(Event { time, name: name.to_owned().into(), attributes })
    };
    parts.and_then(read).unwrap_or(Event { time, name: value, attributes: Attributes::new() })
}
