//! Translates Jaeger spans to OpenTelemetry, following `pkg/translator/jaeger` in the OpenTelemetry Collector
//! and <https://opentelemetry.io/docs/specs/otel/trace/sdk_exporters/jaeger/>.

use otlp::Value;

use crate::receiver::spans::{Attributes, Event, Link, Span, deduplicate, take, take_text};

/// The bit of a Jaeger span's flags that marks it as sampled. The other bits have no equivalent in OTLP.
pub(super) const SAMPLED_FLAG: u64 = 1;

/// Converts the service name and tags of a process to resource attributes.
pub(super) fn resource<'a>(service: &'a str, tags: Attributes<'a>) -> Attributes<'a> {
    let mut attributes = Attributes::new();
    if !service.is_empty() {
        attributes.push(("service.name".into(), service.into()));
    }
    attributes.extend(tags);
    deduplicate(&mut attributes);
    for (jaeger_name, otel_name) in
        [("hostname", "host.name"), ("jaeger.version", "opencensus.exporterversion")]
    {
        if attributes.iter().any(|(name, _)| name == otel_name) {
            continue;
        }
        if let Some(value) = take(&mut attributes, jaeger_name) {
            let is_version = jaeger_name == "jaeger.version";
            let value = if is_version {
                format!("Jaeger-{}", value.as_text().unwrap_or_default()).into()
            } else {
                value
            };
            attributes.push((otel_name.into(), value));
        }
    }
    attributes
}

/// Converts the fields of a Jaeger log to a span event.
pub(super) fn event(time: u64, mut fields: Attributes<'_>) -> Event<'_> {
    deduplicate(&mut fields);
    let name = take_text(&mut fields, "event").into();
    Event { time, name, attributes: fields, dropped_attributes: 0 }
}

/// A span reference: whether its type is child-of, the trace ID and the span ID.
pub(super) type Reference = (bool, u128, u64);

/// Converts references to links. A span without a parent takes a reference in the same trace as its parent.
pub(super) fn apply_references(span: &mut Span<'_>, references: &[Reference]) {
    if span.parent == 0 {
        let in_same_trace = || references.iter().filter(|(_, trace, _)| *trace == span.trace);
        let parent = in_same_trace().find(|(is_child, _, _)| *is_child).or_else(|| in_same_trace().next());
        span.parent = parent.map_or(0, |(_, _, id)| *id);
    }
    let non_parent_references = references.iter().filter(|(is_child, _, id)| !is_child || *id != span.parent);
    span.links = non_parent_references
        .map(|(is_child, trace, id)| {
            let kind = if *is_child { "child_of" } else { "follows_from" };
            let attributes = vec![("opentracing.ref_type".into(), kind.into())];
            Link { trace: *trace, id: *id, attributes, ..Link::default() }
        })
        .collect();
}

/// Whether a span has neither IDs nor a name. Such spans are skipped.
pub(super) fn is_blank(span: &Span<'_>) -> bool {
    span.trace == 0 && span.id == 0 && span.name.is_empty()
}

/// Moves the tags for the kind and the status out of the attributes.
pub(super) fn extract_special_tags(span: &mut Span<'_>) {
    let attributes = &mut span.attributes;
    deduplicate(attributes);
    span.kind = match &*take_text(attributes, "span.kind") {
        "internal" => 1,
        "server" => 2,
        "client" => 3,
        "producer" => 4,
        "consumer" => 5,
        _ => 0,
    };
    (span.status, span.message) = status(attributes, span.kind);
}

/// Returns the status code and message. The `error` tag takes precedence, then `otel.status_code`, then the
/// HTTP status.
fn status(attributes: &mut Attributes<'_>, kind: u64) -> (u64, String) {
    let is_error = find(attributes, "error") == Some(&Value::Bool(true));
    let code = take(attributes, "otel.status_code");
    if is_error {
        take(attributes, "error");
        if find(attributes, "otel.status_description").is_none() {
            return (2, http_message(attributes));
        }
        return (2, take_text(attributes, "otel.status_description"));
    }
    if let Some(code) = code {
        let status = match &*code.as_text().unwrap_or_default().to_uppercase() {
            "OK" => 1,
            "ERROR" => 2,
            _ => 0,
        };
        return (status, take_text(attributes, "otel.status_description"));
    }
    let http_status: Option<i64> = match find(attributes, "http.status_code") {
        Some(Value::Int(number)) => Some(*number),
        Some(Value::Text(text)) => text.parse().ok(),
        _ => None,
    };
    match http_status {
        None | Some(100..=398) => (0, String::new()),
        // A 4xx response is not an error for a server span
        // (https://opentelemetry.io/docs/specs/semconv/http/http-spans/#status).
        Some(400..=499) if kind == 2 => (0, String::new()),
        Some(_) => (2, http_message(attributes)),
    }
}

fn http_message(attributes: &Attributes<'_>) -> String {
    find(attributes, "http.status_message").and_then(|value| value.as_text()).unwrap_or_default().to_owned()
}

fn find<'v, 'a>(attributes: &'v Attributes<'a>, name: &str) -> Option<&'v Value<'a>> {
    attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value)
}
