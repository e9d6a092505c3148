//! Translates Jaeger spans to OpenTelemetry, following `pkg/translator/jaeger` in the OpenTelemetry Collector
//! and <https://opentelemetry.io/docs/specs/otel/trace/sdk_exporters/jaeger/>.

use otlp::Value;

use crate::receiver::spans::{Attributes, Event, Link, Span, take, take_text};

/// Converts the service name and tags of a process to resource attributes.
pub(super) fn resource<'a>(service: &'a str, tags: Attributes<'a>) -> Attributes<'a> {
    let mut attributes = Attributes::new();
    if !service.is_empty() {
        attributes.push(("service.name".into(), service.into()));
    }
    attributes.extend(tags);
    for (jaeger_name, otel_name) in
        [("hostname", "host.name"), ("jaeger.version", "opencensus.exporterversion")]
    {
        if attributes.iter().any(|(name, _)| name == otel_name) {
            continue;
        }
        if let Some(value) = take(&mut attributes, jaeger_name) {
            let is_version = jaeger_name == "jaeger.version";
            let value = if is_version { format!("Jaeger-{}", value.to_text()).into() } else { value };
            attributes.push((otel_name.into(), value));
        }
    }
    attributes
}

/// Converts the fields of a Jaeger log to a span event.
pub(super) fn event(time: u64, mut fields: Attributes<'_>) -> Event<'_> {
    let name = take_text(&mut fields, "event").into();
    Event { time, name, attributes: fields }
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
            Link { trace: *trace, id: *id, attributes: vec![("opentracing.ref_type".into(), kind.into())] }
        })
        .collect();
}

/// Moves tags that have dedicated OTLP fields out of the attributes. Returns the scope's name and version.
pub(super) fn extract_special_tags(span: &mut Span<'_>) -> [String; 2] {
    let attributes = &mut span.attributes;
    // `otel.scope.*` is the current name of the tags, and `otel.library.*` the former one.
    let [scope, library] = ["scope", "library"].map(|prefix| {
        ["name", "version"].map(|suffix| take_text(attributes, &format!("otel.{prefix}.{suffix}")))
    });
    let scope = if scope[0].is_empty() { library } else { scope };
    span.kind = match &*take_text(attributes, "span.kind") {
        "internal" => 1,
        "server" => 2,
        "client" => 3,
        "producer" => 4,
        "consumer" => 5,
        _ => 0,
    };
    span.state = take_text(attributes, "w3c.tracestate");
    (span.status, span.message) = status(attributes, span.kind);
    scope
}

/// Returns the status code and message. The `error` tag takes precedence, then `otel.status_code`, then the
/// HTTP status.
fn status(attributes: &mut Attributes<'_>, kind: u64) -> (u64, String) {
    let text = |attributes: &Attributes<'_>, name: &str| {
        let found = attributes.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.to_text().into_owned()).unwrap_or_default()
    };
    let is_error = attributes.iter().any(|(name, value)| name == "error" && *value == Value::Bool(true));
    let code = take_text(attributes, "otel.status_code").to_uppercase();
    if is_error {
        take(attributes, "error");
        let description = take_text(attributes, "otel.status_description");
        let reason =
            if description.is_empty() { text(attributes, "http.status_message") } else { description };
        return (2, reason);
    }
    if !code.is_empty() {
        let status = match &*code {
            "OK" => 1,
            "ERROR" => 2,
            _ => 0,
        };
        return (status, take_text(attributes, "otel.status_description"));
    }
    // A 4xx response is not an error for a server span
    // (https://opentelemetry.io/docs/specs/semconv/http/http-spans/#status).
    let status = text(attributes, "http.status_code").parse().unwrap_or(0);
    let has_failed = status >= 500 || (400..500).contains(&status) && kind != 2;
    if has_failed { (2, text(attributes, "http.status_message")) } else { (0, String::new()) }
}
