//! Renders spans, data points and log records for live debugging.

use std::borrow::Cow;
use std::time::Duration;

use model::{Content, ItemRef};

use crate::json::id;
use crate::message::{FieldValue, Message};
use crate::schema::SEVERITIES;
use crate::telemetry::{Kind, Telemetry};
use crate::walk::{MetricKind, Points};

type Labels<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// Iterates over all items. The labels of each item include its resource attributes.
pub(crate) fn items(telemetry: &Telemetry) -> impl Iterator<Item = ItemRef<'_>> {
    let kind = telemetry.kind();
    telemetry.resources().flat_map(move |resource| {
        let resource_message = resource.header();
        let items = resource.scopes().flat_map(|scope| scope.items());
        items.flat_map(move |item| match kind {
            Kind::Traces => vec![span(&resource_message, &item)],
            Kind::Logs => vec![record(&resource_message, &item)],
            Kind::Metrics => points(&resource_message, &item),
        })
    })
}

fn labels<'a>(resource: &Message<'a>, item: &Message<'a>, field: u32) -> Labels<'a> {
    let item_attributes = item.attributes(field);
    let attributes = resource.attributes(1).into_iter().chain(item_attributes);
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

fn span<'a>(resource: &Message<'a>, span: &Message<'a>) -> ItemRef<'a> {
    let (start, end) = (span.number(7), span.number(8));
    let duration = Duration::from_nanos(end.saturating_sub(start));
    let has_failed = Message::new(&span.bytes(15)).number(3) == 2;
    let text = format!("{} ({duration:.1?}{})", span.text(5), if has_failed { ", failed" } else { "" });
    let ids = [("trace_id", 1), ("span_id", 2), ("parent_span_id", 4)];
    debug_item(
        start,
        labels(resource, span, 9),
        ids.map(|(name, field)| (name, id(&span.bytes(field)))),
        text,
    )
}

fn record<'a>(resource: &Message<'a>, record: &Message<'a>) -> ItemRef<'a> {
    let time = [1, 11].into_iter().map(|field| record.number(field)).find(|time| *time > 0);
    let severity = record.text(3);
    let severity_name = SEVERITIES.get(record.number(2) as usize).copied().unwrap_or_default();
    let severity = if severity.is_empty() { severity_name.to_owned() } else { severity.into_owned() };
    let extra_labels =
        [("severity", severity), ("trace_id", id(&record.bytes(9))), ("span_id", id(&record.bytes(10)))];
    let text = record.value(5).map(|body| body.to_text().into_owned()).unwrap_or_default();
    debug_item(time.unwrap_or(0), labels(resource, record, 6), extra_labels, text)
}

fn points<'a>(resource: &Message<'a>, metric: &Message<'a>) -> Vec<ItemRef<'a>> {
    let Some(points) = Points::from_metric(metric.content()) else { return Vec::new() };
    let name = metric.text(1);
    let point = |content| {
        let point = Message::new(content);
        let value = match points.shape {
            MetricKind::Gauge | MetricKind::Sum => match (point.double(4), point.get(6)) {
                (Some(number), _) => number.to_string(),
                (None, Some(FieldValue::Fixed64(bits))) => (bits as i64).to_string(),
                _ => "no value".to_owned(),
            },
            _ => format!("count {}, sum {}", point.number(4), point.double(5).unwrap_or(0.0)),
        };
        let extra_labels = [("unit", metric.text(3).into_owned()), ("", String::new()), ("", String::new())];
        debug_item(
            point.number(3),
            labels(resource, &point, points.shape.attributes()),
            extra_labels,
            format!("{name} {value}"),
        )
    };
    points.iter().map(point).collect()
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
