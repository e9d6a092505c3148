//! The routing key `attributes`, in the encoding of the OpenTelemetry Collector: `name=value|name=value|`.

use otlp::{Entry, Kind};

/// Where an attribute was found, in the order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AttributeSource {
    Resource,
    Scope,
    Item,
}

/// Returns the key of a span, data point or log record.
pub(super) fn attribute_key(entry: &Entry<'_>, names: &[String]) -> String {
    let mut parts: Vec<_> = names.iter().map(|name| (name, look_up(entry, name))).collect();

    // The Collector keeps the configured order only for spans.
    if entry.kind != Kind::Traces {
        parts.sort_by_key(|(_, (source, _))| *source);
    }
    parts.iter().flat_map(|(name, (_, value))| [name.as_str(), "=", value.as_str(), "|"]).collect()
}

fn look_up(entry: &Entry<'_>, name: &str) -> (AttributeSource, String) {
    if let Some(value) = entry.resource.attributes().get(name) {
        return (AttributeSource::Resource, value.to_text().into_owned());
    }
    if let Some(value) = entry.scope.attributes().get(name) {
        return (AttributeSource::Scope, value.to_text().into_owned());
    }

    let value = match (entry.kind, name) {
        (Kind::Traces, "span.name") => entry.span.name().into_owned(),
        (Kind::Traces, "span.kind") => {
            let (initial, rest) = entry.span.kind().name().unwrap_or("UNSPECIFIED").split_at(1);
            format!("{initial}{}", rest.to_ascii_lowercase())
        }
        (Kind::Logs, "log.severity") => entry.record.severity_text().into_owned(),
        (Kind::Logs, "log.body") => entry.record.body().unwrap_or_default().to_text().into_owned(),
        _ => entry.attributes().get(name).unwrap_or_default().to_text().into_owned(),
    };
    (AttributeSource::Item, value)
}
