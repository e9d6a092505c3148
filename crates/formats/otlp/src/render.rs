//! Renders spans, data points and log records for live debugging.

use std::borrow::Cow;
use std::time::Duration;

use model::{Content, ItemRef};

use crate::encode::Number;
use crate::json::id;
use crate::telemetry::{Kind, Telemetry};
use crate::views::{Attributes, DataPoint, LogRecord, Metric, Resource, Span, StatusCode};

type Labels<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// Iterates over all items. The labels of each item include its resource attributes.
pub(crate) fn items(telemetry: &Telemetry) -> impl Iterator<Item = ItemRef<'_>> {
    let kind = telemetry.kind();
    telemetry.resources().flat_map(move |group| {
        let resource = group.resource();
        let items = group.scopes().flat_map(|scope| scope.encoded_items());
        items.flat_map(move |item| match kind {
            Kind::Traces => vec![span(&resource, &Span::new(item))],
            Kind::Logs => vec![record(&resource, &LogRecord::new(item))],
            Kind::Metrics => points(&resource, &Metric::new(item)),
        })
    })
}

fn labels<'a>(resource: &Resource<'a>, item_attributes: Attributes<'_, 'a>) -> Labels<'a> {
    let attributes = resource.attributes().to_vec().into_iter().chain(item_attributes.to_vec());
    attributes.map(|(name, value)| (name, value.to_text().into_owned().into())).collect()
}

fn debug_item<'a>(
    nanos: u64,
    mut labels: Labels<'a>,
    extra_labels: [(&'static str, String); 3],
    text: String,
) -> ItemRef<'a> {
    let extra_labels = extra_labels.into_iter().filter(|(_, value)| !value.is_empty());
    labels.extend(extra_labels.map(|(name, value)| (name.into(), value.into())));
    ItemRef { time: (nanos / 1_000_000) as i64, labels, metadata: &[], content: Content::Text(text.into()) }
}

fn span<'a>(resource: &Resource<'a>, span: &Span<'a>) -> ItemRef<'a> {
    let start = span.start_time();
    let duration = Duration::from_nanos(span.end_time().saturating_sub(start));
    let outcome = if span.status().code() == StatusCode::ERROR { ", failed" } else { "" };
    let text = format!("{} ({duration:.1?}{outcome})", span.name());

    let ids = [
        ("trace_id", id(&span.trace_id())),
        ("span_id", id(&span.span_id())),
        ("parent_span_id", id(&span.parent_span_id())),
    ];
    debug_item(start, labels(resource, span.attributes()), ids, text)
}

fn record<'a>(resource: &Resource<'a>, record: &LogRecord<'a>) -> ItemRef<'a> {
    let mut severity = record.severity_text();
    if severity.is_empty() {
        severity = record.severity().name().unwrap_or_default().into();
    }

    let extra_labels = [
        ("severity", severity.into_owned()),
        ("trace_id", id(&record.trace_id())),
        ("span_id", id(&record.span_id())),
    ];
    let text = record.body().map(|body| body.to_text().into_owned()).unwrap_or_default();
    debug_item(
        record.effective_time().unwrap_or(0),
        labels(resource, record.attributes()),
        extra_labels,
        text,
    )
}

fn points<'a>(resource: &Resource<'a>, metric: &Metric<'a>) -> Vec<ItemRef<'a>> {
    let Some(points) = metric.points() else { return Vec::new() };
    let name = metric.name();

    let items = points.iter().map(|point| {
        let extra_labels = [("unit", metric.unit().into_owned()), ("", String::new()), ("", String::new())];
        let text = format!("{name} {}", point_value(&point));
        debug_item(point.time(), labels(resource, point.attributes()), extra_labels, text)
    });
    items.collect()
}

fn point_value(point: &DataPoint<'_>) -> String {
    let DataPoint::Number(point) = point else {
        return format!("count {}, sum {}", point.count().unwrap_or(0), point.sum().unwrap_or(0.0));
    };

    match point.value() {
        Some(Number::Double(number)) => number.to_string(),
        Some(Number::Int(number)) => number.to_string(),
        None => "no value".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::from_json;

    fn render_json(kind: Kind, json: &str) -> Vec<String> {
        let telemetry = Telemetry::validate(kind, from_json(kind, json.as_bytes()).unwrap().into()).unwrap();
        let items = items(&telemetry).map(|item| item.to_item());
        items.map(|item| format!("{} {} {}", item.time, item.text, item.labels)).collect()
    }

    #[test]
    fn renders_spans_logs_and_metrics() {
        let resource = r#""resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}}]}"#;
        let span = r#"{"name":"GET /","spanId":"00000000000000a1","startTimeUnixNano":"5000000","endTimeUnixNano":"7500000","status":{"code":2}}"#;
        let rendered = render_json(
            Kind::Traces,
            &format!(r#"{{"resourceSpans":[{{{resource},"scopeSpans":[{{"spans":[{span}]}}]}}]}}"#),
        );
        assert_eq!(
            rendered,
            [r#"5 GET / (2.5ms, failed) {service.name="shop", span_id="00000000000000a1"}"#]
        );
        let record = r#"{"timeUnixNano":"1000000","severityNumber":9,"body":{"stringValue":"hello"}}"#;
        let rendered = render_json(
            Kind::Logs,
            &format!(r#"{{"resourceLogs":[{{{resource},"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#),
        );
        assert_eq!(rendered, [r#"1 hello {service.name="shop", severity="INFO"}"#]);
        let metric =
            r#"{"name":"sent","unit":"By","sum":{"dataPoints":[{"timeUnixNano":"1000000","asInt":"7"}]}}"#;
        let rendered = render_json(
            Kind::Metrics,
            &format!(r#"{{"resourceMetrics":[{{{resource},"scopeMetrics":[{{"metrics":[{metric}]}}]}}]}}"#),
        );
        assert_eq!(rendered, [r#"1 sent 7 {service.name="shop", unit="By"}"#]);
    }
}
