//! `otelcol.exporter.loki`: converts OTLP log records to Loki entries, as the OpenTelemetry Collector's
//! `pkg/translator/loki` did.
//!
//! Attributes named by hints become labels. Everything else goes into the log line.

use std::borrow::Cow;
use std::collections::BTreeMap;

use component::{Bridge, BuildError, Fanout, Receiver, Setup};
use hashbrown::HashMap;
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, LabelsBuilder, Receipt};
use otlp::{Kind, LogRecord, Otlp, Part, Severity, Telemetry, Value, json_object, json_text};
use prometheus::IntCounter;
use syntax::Block;

use super::resource_labels;
use crate::logfmt::pair;
use crate::{Consumer, Exports, names};

/// A destination for Loki entries.
type LogsReceiver = Receiver<Logs>;
/// Attributes as key-value pairs.
type Attributes<'a> = Vec<(Cow<'a, str>, Value<'a>)>;
/// The attributes that become labels, by their original names.
type Promoted = Vec<(String, String)>;

/// Hint attributes that control the conversion. They never appear in the log line.
const ATTRIBUTE_LABELS: &str = "loki.attribute.labels";
const RESOURCE_LABELS: &str = "loki.resource.labels";
const TENANT_HINT: &str = "loki.tenant";
const FORMAT: &str = "loki.format";
const HINTS: [&str; 4] = [ATTRIBUTE_LABELS, RESOURCE_LABELS, TENANT_HINT, FORMAT];

/// Converts OTLP log records to Loki entries and forwards them to `loki.*` components. The attributes listed
/// in the hints `loki.attribute.labels` and `loki.resource.labels` become labels. Lines are JSON unless the
/// attribute `loki.format` is `logfmt` or `raw`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward the log entries to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels that only the resource determines, each with the key of its attribute. They override hints, and
    /// are removed if the resource lacks the attribute. Alloy does not have this argument.
    pub resource_labels: BTreeMap<String, String>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        resource_labels::check(&self.resource_labels)
    }
}

/// The `otelcol.exporter.loki` component.
pub struct Loki {
    resource_labels: BTreeMap<String, String>,
    entries: IntCounter,
    processed: IntCounter,
}

impl Bridge for Loki {
    const NAME: &'static str = "otelcol.exporter.loki";
    type From = Otlp;
    type To = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |name: &str, help: &str| setup.metrics().counter(name, help).map_err(BuildError::new);
        Ok(Self {
            resource_labels: arguments.resource_labels.clone(),
            entries: counter(
                "otelcol_exporter_loki_entries_total",
                "Total number of log entries passed through.",
            )?,
            processed: counter(
                "otelcol_exporter_loki_entries_processed",
                "Total number of log entries successfully converted.",
            )?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn output_kind(kind: Kind) -> Option<()> {
        (kind == Kind::Logs).then_some(())
    }

    fn convert(&self, telemetry: Telemetry, next: &Fanout<Logs>) {
        for part in telemetry.into_parts() {
            self.entries.inc_by(part.items as u64);
            EntryBatch::for_each_batch(part.content(), &self.resource_labels, &mut |batch| {
                self.processed.inc_by(batch.lines.len() as u64);
                batch.send(&part.receipt, next);
            });
            part.receipt.acknowledge();
        }
    }
}

/// Entries are forwarded in batches of this many bytes. Each line repeats its resource, so the lines of a
/// request can be much larger than the request.
const BATCH_BYTES: usize = 4 << 20;

/// The entries converted from one part.
#[derive(Default)]
struct EntryBatch {
    lines: Vec<(i64, String, u32)>,
    bytes: usize,
    streams: Vec<Labels>,
    stream_ids: HashMap<Labels, u32>,
    /// What the records of the current scope share, by their format and the labels that they add. Each entry
    /// belongs to a line of this batch, so `BATCH_BYTES` also bounds the rendered text.
    shared: HashMap<(LineFormat, Promoted), SharedParts>,
}

/// The format of a line, which the hint `loki.format` selects.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum LineFormat {
    Json,
    Logfmt,
    Raw,
}

impl LineFormat {
    fn from_hint(attributes: &Attributes<'_>) -> Option<Self> {
        Some(match &*find(attributes, FORMAT)?.to_text() {
            "raw" => Self::Raw,
            "logfmt" => Self::Logfmt,
            _ => Self::Json,
        })
    }
}

/// The parts of an entry that are equal for similar records of a scope.
struct SharedParts {
    stream: u32,
    /// The end of the line: the rendered resource and scope.
    suffix: String,
}

impl EntryBatch {
    fn for_each_batch(part: Part, labels: &BTreeMap<String, String>, emit: &mut dyn FnMut(Self)) {
        let mut batch = Self::default();
        let telemetry = Telemetry::from_part(Kind::Logs, part);
        for group in telemetry.resources() {
            let resource = Resource::new(
                group.resource().attributes().to_vec(),
                resource_labels::of(labels, &group.resource()),
            );
            for group in group.scopes() {
                let scope = NamedScope::new(&group.scope());
                batch.shared.clear();

                for record in group.log_records() {
                    batch.add(&record, &resource, scope.as_ref());
                    if batch.bytes >= BATCH_BYTES {
                        emit(std::mem::take(&mut batch));
                    }
                }
            }
        }
        emit(batch);
    }

    fn add(&mut self, record: &LogRecord<'_>, resource: &Resource<'_>, scope: Option<&NamedScope<'_>>) {
        let mut attributes = record.attributes().to_vec();
        let severity = record.severity();
        let has_severity = severity != Severity::UNSPECIFIED;
        if has_severity && !attributes.iter().any(|(key, _)| key == "level") {
            attributes.push(("level".into(), severity.name().unwrap_or_default().into()));
        }

        let mut promoted = Promoted::new();
        promote(find(&attributes, RESOURCE_LABELS), &resource.attributes, &mut promoted);
        promote(find(&attributes, ATTRIBUTE_LABELS), &attributes, &mut promoted);
        if has_severity {
            promote(Some(&"level".into()), &attributes, &mut promoted);
        }
        if !resource.has_tenant {
            promote(find(&attributes, TENANT_HINT), &attributes, &mut promoted);
        }

        let format =
            resource.format.or_else(|| LineFormat::from_hint(&attributes)).unwrap_or(LineFormat::Json);
        attributes.retain(|(key, _)| resource.stays_in_line(key, &promoted));

        let key = (format, promoted);
        let (stream, line) = match self.shared.get(&key) {
            Some(shared) => (shared.stream, format_line(format, record, &attributes, &shared.suffix)),
            None => {
                let stream = self.stream(resource.labels(&key.1));
                let suffix = resource.line_suffix(format, &key.1, scope);
                let line = format_line(format, record, &attributes, &suffix);
                self.shared.insert(key, SharedParts { stream, suffix });
                (stream, line)
            }
        };

        self.bytes += size_of::<Entry<'_>>() + line.len();
        self.lines.push((time(record), line, stream));
    }

    fn stream(&mut self, labels: Labels) -> u32 {
        let next = self.streams.len() as u32;
        let stream = *self.stream_ids.entry(labels.clone()).or_insert(next);
        if stream == next {
            self.streams.push(labels);
        }
        stream
    }

    fn send(&self, receipt: &Receipt, next: &Fanout<Logs>) {
        let entries: Vec<Entry<'_>> = self
            .lines
            .iter()
            .map(|(time, line, stream)| Entry { time: *time, line, stream: *stream, metadata: 0 })
            .collect();
        if !entries.is_empty() {
            next.consume(Lines { entries: &entries, streams: &self.streams, metadata: &[], receipt });
        }
    }
}

/// The data that all records of a resource share.
struct Resource<'a> {
    attributes: Attributes<'a>,
    /// Labels that depend only on the resource.
    promoted: Promoted,
    /// The labels of `resource_labels`. An empty value removes one.
    fixed: Vec<(String, String)>,
    has_tenant: bool,
    /// Overrides the hints of the records.
    format: Option<LineFormat>,
}

impl<'a> Resource<'a> {
    fn new(attributes: Attributes<'a>, fixed: Vec<(String, String)>) -> Self {
        let mut promoted = vec![("exporter".to_owned(), "OTLP".to_owned())];
        let text = |key: &str| find(&attributes, key).map(|value| value.to_text().into_owned());
        if let Some(name) = text("service.name") {
            let namespace = text("service.namespace");
            set(
                &mut promoted,
                "job",
                namespace.map_or(name.clone(), |namespace| format!("{namespace}/{name}")),
            );
        }
        if let Some(instance) = text("service.instance.id") {
            set(&mut promoted, "instance", instance);
        }
        promote(find(&attributes, RESOURCE_LABELS), &attributes, &mut promoted);
        let has_tenant = find(&attributes, TENANT_HINT).is_some();
        promote(find(&attributes, TENANT_HINT), &attributes, &mut promoted);
        let format = LineFormat::from_hint(&attributes);
        Self { attributes, promoted, fixed, has_tenant, format }
    }

    /// Returns whether an attribute is neither a hint nor a label. `added` has the labels that a record adds.
    fn stays_in_line(&self, key: &str, added: &[(String, String)]) -> bool {
        !HINTS.contains(&key) && !self.promoted.iter().chain(added).any(|(name, _)| name == key)
    }

    fn labels(&self, added: &[(String, String)]) -> Labels {
        // Different attributes can have the same label name, so an overridden one must keep its position.
        let mut promoted = self.promoted.clone();
        for (name, value) in added {
            set(&mut promoted, name, value.clone());
        }

        let mut labels = LabelsBuilder::default();
        for (name, value) in &promoted {
            labels.set(&names::label(name), value);
        }
        for (name, value) in &self.fixed {
            labels.set(name, value);
        }
        labels.build()
    }

    /// Renders the resource and the scope, without a leading separator.
    fn line_suffix(
        &self,
        format: LineFormat,
        added: &[(String, String)],
        scope: Option<&NamedScope<'_>>,
    ) -> String {
        let remaining = self.attributes.iter().filter(|(key, _)| self.stays_in_line(key, added));
        let mut out = String::new();

        match format {
            LineFormat::Raw => {}
            LineFormat::Logfmt => {
                remaining.for_each(|(key, value)| flatten(&format!("resource_{key}"), value, &mut out));
                if let Some(scope) = scope {
                    scope.write_logfmt(&mut out);
                }
            }
            LineFormat::Json => {
                let remaining: Attributes<'_> = remaining.cloned().collect();
                if !remaining.is_empty() {
                    out.push_str(r#""resources":"#);
                    json_object(&remaining, &mut out);
                }
                if let Some(scope) = scope {
                    out.push_str(if out.is_empty() { "" } else { "," });
                    out.push_str(r#""instrumentation_scope":"#);
                    scope.write_json(&mut out);
                }
            }
        }
        out
    }
}

/// The instrumentation scope, which every line repeats.
struct NamedScope<'a> {
    name: Cow<'a, str>,
    version: Cow<'a, str>,
    attributes: Attributes<'a>,
}

impl<'a> NamedScope<'a> {
    /// Returns `None` for a scope without a name, which lines omit.
    fn new(scope: &otlp::Scope<'a>) -> Option<Self> {
        let name = scope.name();
        (!name.is_empty()).then(|| Self {
            name,
            version: scope.version(),
            attributes: scope.attributes().to_vec(),
        })
    }

    fn write_json(&self, out: &mut String) {
        out.push_str(r#"{"name":"#);
        json_text(&self.name, out);
        if !self.version.is_empty() {
            out.push_str(r#","version":"#);
            json_text(&self.version, out);
        }
        if !self.attributes.is_empty() {
            out.push_str(r#","attributes":"#);
            json_object(&self.attributes, out);
        }
        out.push('}');
    }

    fn write_logfmt(&self, out: &mut String) {
        pair("instrumentation_scope_name", &self.name, out);
        if !self.version.is_empty() {
            pair("instrumentation_scope_version", &self.version, out);
        }
        for (key, value) in &self.attributes {
            flatten(&format!("instrumentation_scope_attribute_{key}"), value, out);
        }
    }
}

fn find<'f, 'a>(attributes: &'f Attributes<'a>, key: &str) -> Option<&'f Value<'a>> {
    attributes.iter().find(|(other, _)| other == key).map(|(_, value)| value)
}

/// Promotes the attributes that a hint names to labels.
fn promote(hint: Option<&Value<'_>>, attributes: &Attributes<'_>, labels: &mut Vec<(String, String)>) {
    let names: Vec<String> = match hint {
        None => return,
        Some(Value::List(names)) => names.iter().map(|name| name.to_text().into_owned()).collect(),
        Some(names) => names.to_text().split(',').map(str::to_owned).collect(),
    };
    for name in names.iter().map(|name| name.trim()) {
        if let Some(value) = find(attributes, name).cloned().or_else(|| nested(name, attributes)) {
            set(labels, name, value.to_text().into_owned());
        }
    }
}

/// Looks up a dotted name in nested maps: `a.b.c` is the key `c` in the map `a.b`, or `b.c` in the map `a`.
fn nested<'a>(name: &str, attributes: &Attributes<'a>) -> Option<Value<'a>> {
    // Iterating over the attributes, not over the dots, bounds the work by the size of the record.
    let candidates = attributes.iter().filter_map(|(key, value)| {
        let Value::Map(inner) = value else { return None };
        let rest = name.strip_prefix(&**key)?.strip_prefix('.')?;
        Some((rest, inner))
    });

    let (rest, inner) = candidates.min_by_key(|(rest, _)| rest.len())?;
    find(inner, rest).cloned().or_else(|| nested(rest, inner))
}

fn set(labels: &mut Vec<(String, String)>, name: &str, value: String) {
    match labels.iter_mut().find(|(existing, _)| existing == name) {
        Some((_, existing)) => *existing = value,
        None => labels.push((name.to_owned(), value)),
    }
}

/// Returns the record's timestamp in nanoseconds since the epoch.
fn time(record: &LogRecord<'_>) -> i64 {
    record.effective_time().unwrap_or_else(otlp::now) as i64
}

/// Formats a record. `suffix` comes from [`Resource::line_suffix`].
fn format_line(
    format: LineFormat,
    record: &LogRecord<'_>,
    attributes: &Attributes<'_>,
    suffix: &str,
) -> String {
    match format {
        LineFormat::Json => json(record, attributes, suffix),
        LineFormat::Logfmt => logfmt(record, attributes, suffix),
        LineFormat::Raw => record.body().unwrap_or_default().to_text().into_owned(),
    }
}

/// Formats a record as a JSON object.
fn json(record: &LogRecord<'_>, attributes: &Attributes<'_>, suffix: &str) -> String {
    let mut out = String::with_capacity(256 + suffix.len());
    let key = |name: &str, out: &mut String| {
        out.push(if out.is_empty() { '{' } else { ',' });
        json_text(name, out);
        out.push(':');
    };
    if let Some(body) = record.body().filter(|body| *body != Value::Empty) {
        key("body", &mut out);
        body.write_json(&mut out);
    }
    let ids = [("traceid", otlp::id(&record.trace_id())), ("spanid", otlp::id(&record.span_id()))];
    let severity = ("severity", record.severity_text().into_owned());
    for (name, text) in ids.into_iter().chain([severity]).filter(|(_, text)| !text.is_empty()) {
        key(name, &mut out);
        json_text(&text, &mut out);
    }
    let flags = record.flags();
    if flags > 0 {
        key("flags", &mut out);
        out.push_str(&flags.to_string());
    }
    if !attributes.is_empty() {
        key("attributes", &mut out);
        json_object(attributes, &mut out);
    }
    if !suffix.is_empty() {
        out.push(if out.is_empty() { '{' } else { ',' });
        out.push_str(suffix);
    }
    if out.is_empty() { "{}".to_owned() } else { out + "}" }
}

/// Formats a record as logfmt.
fn logfmt(record: &LogRecord<'_>, attributes: &Attributes<'_>, suffix: &str) -> String {
    let mut out = String::new();
    match record.body().unwrap_or_default() {
        // A body that already looks like logfmt is kept unchanged.
        Value::Text(text) if text.split(' ').next().is_some_and(|word| word.contains('=')) => {
            out.push_str(&text)
        }
        Value::Text(text) => pair("msg", &text, &mut out),
        Value::Map(map) => map.iter().for_each(|(key, value)| flatten(key, value, &mut out)),
        Value::Empty => {}
        list @ Value::List(_) => flatten("body", &list, &mut out),
        other => flatten("msg", &other, &mut out),
    }
    let flags = record.flags();
    for (name, text) in [
        ("traceID", otlp::id(&record.trace_id())),
        ("spanID", otlp::id(&record.span_id())),
        ("severity", record.severity_text().into_owned()),
        ("flags", if flags > 0 { flags.to_string() } else { String::new() }),
    ] {
        if !text.is_empty() {
            pair(name, &text, &mut out);
        }
    }
    attributes.iter().for_each(|(key, value)| flatten(&format!("attribute_{key}"), value, &mut out));
    if !out.is_empty() && !suffix.is_empty() {
        out.push(' ');
    }
    out + suffix
}

/// Flattens maps and lists into several pairs.
fn flatten(key: &str, value: &Value<'_>, out: &mut String) {
    match value {
        Value::Empty => {}
        Value::Map(map) => {
            map.iter().for_each(|(inner, value)| flatten(&format!("{key}_{inner}"), value, out))
        }
        Value::List(list) => {
            list.iter().enumerate().for_each(|(at, value)| flatten(&format!("{key}_{at}"), value, out));
        }
        value => pair(key, &value.to_text(), out),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use component::Services;
    use prost::Message as _;
    use proto::opentelemetry as types;

    fn any(value: types::any_value::Value) -> Option<types::AnyValue> {
        Some(types::AnyValue { value: Some(value) })
    }

    fn pairs(pairs: &[(&str, &str)]) -> Vec<types::KeyValue> {
        let text = |value: &str| any(types::any_value::Value::StringValue(value.to_owned()));
        pairs
            .iter()
            .map(|(key, value)| types::KeyValue { key: (*key).to_owned(), value: text(value) })
            .collect()
    }

    #[test]
    fn hints_cannot_set_resource_labels() {
        let fixed =
            [("namespace", "shop"), ("team", "")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let hinted = ["namespace", "team"].map(|name| (name.to_owned(), "claimed".to_owned()));

        let labels = Resource::new(Vec::new(), fixed.into()).labels(&hinted);
        assert_eq!(labels.to_string(), r#"{exporter="OTLP", namespace="shop"}"#);
    }

    /// Converts a record and returns its labels and line.
    fn line(
        resource: &[(&str, &str)],
        record: &[(&str, &str)],
        body: &str,
        severity: i32,
    ) -> (String, String) {
        let record = types::LogRecord {
            time_unix_nano: 1,
            severity_number: severity,
            body: any(types::any_value::Value::StringValue(body.to_owned())),
            attributes: pairs(record),
            ..Default::default()
        };
        let scope = types::ScopeLogs { log_records: vec![record], ..Default::default() };
        let resource = types::Resource { attributes: pairs(resource), ..Default::default() };
        let logs =
            types::ResourceLogs { resource: Some(resource), scope_logs: vec![scope], ..Default::default() };
        let bytes = types::Logs { resource_logs: vec![logs] }.encode_to_vec().into();
        let mut batch = EntryBatch::default();
        EntryBatch::for_each_batch(
            Part { bytes, items: 1, ..Part::default() },
            &BTreeMap::new(),
            &mut |converted| batch = converted,
        );
        (batch.streams[0].to_string(), batch.lines[0].1.clone())
    }

    /// Converts records of one resource and scope. Returns their labels and lines, and how often the resource
    /// was rendered.
    fn convert_group(records: &[Vec<types::KeyValue>]) -> (Vec<(String, String)>, usize) {
        let record = |attributes: &Vec<types::KeyValue>| types::LogRecord {
            attributes: attributes.clone(),
            ..Default::default()
        };
        let scope =
            types::ScopeLogs { log_records: records.iter().map(record).collect(), ..Default::default() };
        let attributes = pairs(&[("service.name", "shop"), ("host", "a")]);
        let resource = Some(types::Resource { attributes, ..Default::default() });
        let logs = types::ResourceLogs { resource, scope_logs: vec![scope], ..Default::default() };
        let bytes = types::Logs { resource_logs: vec![logs] }.encode_to_vec().into();

        let mut batch = EntryBatch::default();
        let part = Part { bytes, items: records.len(), ..Part::default() };
        EntryBatch::for_each_batch(part, &BTreeMap::new(), &mut |converted| batch = converted);

        let entries = batch
            .lines
            .iter()
            .map(|(_, line, stream)| (batch.streams[*stream as usize].to_string(), line.clone()));
        (entries.collect(), batch.shared.len())
    }

    #[test]
    fn records_of_a_group_share_the_resource_and_equal_single_records() {
        let records = [
            pairs(&[]),
            pairs(&[("k", "1")]),
            pairs(&[("loki.format", "logfmt")]),
            pairs(&[("loki.format", "logfmt"), ("k", "1")]),
            pairs(&[("loki.resource.labels", "host")]),
            pairs(&[("loki.attribute.labels", "job"), ("job", "x")]),
            pairs(&[("loki.attribute.labels", "job"), ("job", "y")]),
            pairs(&[("k", "2")]),
        ];
        let expected: Vec<(String, String)> =
            records.chunks(1).flat_map(|record| convert_group(record).0).collect();

        assert_eq!(expected[0].1, r#"{"resources":{"host":"a","service.name":"shop"}}"#);
        assert_eq!(expected[2].1, "resource_service.name=shop resource_host=a");
        assert_eq!(convert_group(&records), (expected, 5));
    }

    #[test]
    fn default_labels_are_used_without_hints() {
        let (labels, line) =
            line(&[("service.name", "shop"), ("host.name", "a")], &[("k", "v<")], "hello", 9);
        assert_eq!(labels, r#"{exporter="OTLP", job="shop", level="INFO"}"#);
        let expected = r#"{"body":"hello","attributes":{"k":"v\u003c"},"resources":{"host.name":"a","service.name":"shop"}}"#;
        assert_eq!(line, expected);
    }

    #[test]
    fn acknowledging_lines_acknowledges_records() {
        let collected = testkit::CollectedLines::default();
        let receiver = LogsReceiver::new("to");
        receiver.fill(collected.clone());
        let setup =
            Setup::detached("otelcol.exporter.loki.x", std::path::Path::new("/"), Services::default());
        let bridge =
            Loki::new(&Arguments { forward_to: Vec::new(), resource_labels: BTreeMap::new() }, &setup)
                .unwrap();
        let json = br#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"a"}}]}]}]}"#;
        let telemetry = Telemetry::validate(Kind::Logs, otlp::from_json(Kind::Logs, json).unwrap().into());
        let acknowledged = Arc::new(AtomicBool::new(false));
        let notify = acknowledged.clone();
        let receipt = Receipt::new(move |is_acknowledged| notify.store(is_acknowledged, Ordering::Relaxed));
        let telemetry = telemetry.unwrap().with_origin_and_receipt(None, &receipt);
        receipt.acknowledge();
        bridge.convert(telemetry, &Fanout::new(vec![receiver], &setup).unwrap());
        assert!(acknowledged.load(Ordering::Relaxed));
    }

    #[test]
    fn hints_promote_attributes_to_labels() {
        let resource = [
            ("loki.resource.labels", "host.name"),
            ("host.name", "a"),
            ("loki.tenant", "org"),
            ("org", "one"),
        ];
        let record = [("loki.attribute.labels", "k, other"), ("k", "v"), ("left", "1")];
        let (labels, line) = line(&resource, &record, "x", 0);
        assert_eq!(labels, r#"{exporter="OTLP", host_name="a", k="v", org="one"}"#);
        assert_eq!(line, r#"{"body":"x","attributes":{"left":"1"}}"#);
    }

    #[test]
    fn format_hint_selects_logfmt() {
        let resource = [("loki.format", "logfmt"), ("host.name", "a b")];
        assert_eq!(
            line(&resource, &[("k", "v")], "hello you", 0).1,
            r#"msg="hello you" attribute_k=v resource_host.name="a b""#
        );
        assert_eq!(line(&[("loki.format", "logfmt")], &[], "a=1 b=2", 0).1, "a=1 b=2");
    }

    #[test]
    fn raw_format_emits_only_the_body() {
        let record = [("loki.format", "raw"), ("loki.attribute.labels", "k"), ("k", "v"), ("other", "1")];
        let (labels, text) = line(&[], &record, "hello you", 0);
        assert_eq!(labels, r#"{exporter="OTLP", k="v"}"#);
        assert_eq!(text, "hello you");
        assert_eq!(line(&[("loki.format", "raw")], &[("loki.format", "json")], "hello", 0).1, "hello");
    }
}
