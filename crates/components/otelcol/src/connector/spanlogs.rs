//! `otelcol.connector.spanlogs`: a log line for each span, root span, process or event.

use std::sync::Once;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Signal as _;
use otlp::{
    Attributes, Kind, LogRecord, Otlp, RequestWriter, Resource, ScopeGroupWriter, Span, StatusCode,
    Telemetry, Value,
};
use prometheus::IntCounter;
use self_metrics::{AccountEntry, LossCause, items};
use syntax::Block;

use crate::tenant::{Tenant, TenantKeys};
use crate::{Consumer, Exports, Output, expansion, logfmt};

/// Generates a logfmt log record for each span, root span, process or span event.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Emit a log record for every span.
    pub spans: bool,
    /// Emit a log record for every root span (a span without a parent).
    pub roots: bool,
    /// Emit a log record for every process (resource) in a trace.
    pub processes: bool,
    /// Emit a log record for every span event.
    pub events: bool,
    /// Span attributes to include in the log line.
    pub span_attributes: Vec<String>,
    /// Resource attributes to include in the log line.
    pub process_attributes: Vec<String>,
    /// Event attributes to include in the log line of an event.
    pub event_attributes: Vec<String>,
    /// Keys of the log line that are also set as attributes of the log record.
    pub labels: Vec<String>,
    /// Overrides the keys used in the generated logs.
    #[syntax(block)]
    pub overrides: Overrides,
    /// The components that receive the generated logs.
    #[syntax(block, required)]
    pub output: Output,
}

/// Overrides the keys used in the generated logs.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Overrides {
    /// Name of the record attribute that holds the type of the line: `span`, `root`, `process` or `event`.
    #[syntax(default = "traces")]
    pub logs_instance_tag: String,
    /// Key for the service name.
    #[syntax(default = "svc")]
    pub service_key: String,
    /// Key for the span name.
    #[syntax(default = "span")]
    pub span_name_key: String,
    /// Key for the span status, which is omitted if the status is unset.
    #[syntax(default = "status")]
    pub status_key: String,
    /// Key for the span duration.
    #[syntax(default = "dur")]
    pub duration_key: String,
    /// Key for the trace ID.
    #[syntax(default = "tid")]
    pub trace_id_key: String,
}

type Pairs<'a> = Vec<(&'a str, Value<'a>)>;

/// The `otelcol.connector.spanlogs` component.
pub struct SpanLogs {
    arguments: Arguments,
    component_id: Box<str>,
    dropped: IntCounter,
    limit_warning: Once,
    tenant_keys: TenantKeys,
}

impl Transform for SpanLogs {
    const NAME: &'static str = "otelcol.connector.spanlogs";
    const ACTIVITY: &'static str = "generating span logs";
    const EMITS: Option<Kind> = Some(Kind::Logs);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let help =
            "Total number of lines dropped because the lines for one request exceeded their size limit.";
        let dropped = setup.metrics().loss_counter(
            "collector_otelcol_spanlogs_dropped_lines_total",
            help,
            AccountEntry::lost(items::LOG_RECORDS, LossCause::Invalid),
        );
        Ok(Self {
            arguments: arguments.clone(),
            component_id: setup.id().into(),
            dropped: dropped.map_err(BuildError::new)?,
            limit_warning: Once::new(),
            tenant_keys: TenantKeys::default(),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Logs, next) {
            self.convert(&tenant, telemetry, next);
        }
    }
}

impl SpanLogs {
    fn convert(&self, tenant: &Tenant, mut telemetry: Telemetry, next: &Fanout<Otlp>) {
        let (mut out, mut lines) = (Vec::new(), 0);
        let (limit, mut dropped) = (expansion::connector_limit(telemetry.len()), 0);
        for group in telemetry.resources() {
            let resource = group.resource();
            let mut records = Vec::new();
            for scope in group.scopes() {
                let mut last_trace = Vec::new();
                for span in scope.spans() {
                    let trace = span.trace_id().into_owned();
                    let is_new_trace = trace != last_trace;
                    self.lines_for_span(&resource, &span, is_new_trace, &mut |kind, pairs| {
                        if out.len() + records.len() >= limit {
                            dropped += 1;
                            return;
                        }
                        lines += 1;
                        let record = self.record(kind, pairs);
                        ScopeGroupWriter::new(&mut records).log_record(|fields| fields.copy(&record));
                    });
                    last_trace = trace;
                }
            }
            if !records.is_empty() {
                RequestWriter::new(&mut out).resource_group(|group| group.encoded_scope_group(&records));
            }
        }
        if dropped > 0 {
            self.dropped.inc_by(dropped);
            let component_id = &*self.component_id;
            self.limit_warning.call_once(|| {
                tracing::warn!(
                    component_id,
                    dropped,
                    limit,
                    "dropped span logs that exceed the size limit of a request"
                );
            });
        }
        tenant.forward_derived(Kind::Logs, out, lines, Otlp::take_receipt(&mut telemetry), next);
    }

    /// Calls `write` for each log line that a span produces.
    fn lines_for_span(
        &self,
        resource: &Resource<'_>,
        span: &Span<'_>,
        is_new_trace: bool,
        write: &mut dyn FnMut(&str, &Pairs<'_>),
    ) {
        let Arguments { spans, roots, processes, events, overrides, .. } = &self.arguments;
        let is_root = *roots && span.is_root();
        let trace = (&*overrides.trace_id_key, Value::from(otlp::id(&span.trace_id())));
        let service = resource.attributes().get("service.name").filter(|name| name.as_text().is_some());
        let mut process: Pairs<'_> = vec![(&overrides.service_key, service.unwrap_or_else(|| "".into()))];
        copy_attributes(resource.attributes(), &self.arguments.process_attributes, &mut process);
        set_pair(&mut process, trace);
        if *processes && is_new_trace {
            write("process", &process);
        }
        if !(*spans || is_root || *events) {
            return;
        }
        let nanos = span.end_time().wrapping_sub(span.start_time()) as i64;
        let mut pairs: Pairs<'_> = vec![
            (&overrides.span_name_key, Value::Text(span.name())),
            (&overrides.duration_key, format!("{nanos}ns").into()),
        ];
        match span.status().code() {
            StatusCode::OK => pairs.push((&overrides.status_key, "Ok".into())),
            StatusCode::ERROR => pairs.push((&overrides.status_key, "Error".into())),
            _ => {}
        }
        copy_attributes(span.attributes(), &self.arguments.span_attributes, &mut pairs);
        for pair in process {
            set_pair(&mut pairs, pair);
        }
        if *spans {
            write("span", &pairs);
        }
        if is_root {
            write("root", &pairs);
        }
        if *events {
            for event in span.events() {
                let mut pairs = pairs.clone();
                copy_attributes(event.attributes(), &self.arguments.event_attributes, &mut pairs);
                write("event", &pairs);
            }
        }
    }

    fn record(&self, kind: &str, pairs: &Pairs<'_>) -> LogRecord<'static> {
        let mut record = LogRecord::default();
        record.set_body(&line(pairs).into());

        let mut attributes = record.attributes_mut();
        attributes.set(&self.arguments.overrides.logs_instance_tag, &kind.into());
        for (key, value) in pairs {
            if self.arguments.labels.iter().any(|label| label == key) {
                attributes.set(key, value);
            }
        }
        record
    }
}

fn copy_attributes<'a>(source: Attributes<'_, 'a>, names: &'a [String], pairs: &mut Pairs<'a>) {
    for name in names {
        if let Some(value) = source.get(name) {
            set_pair(pairs, (name.as_str(), value));
        }
    }
}

/// Replaces the value of a key in place, or appends the pair.
fn set_pair<'a>(pairs: &mut Pairs<'a>, pair: (&'a str, Value<'a>)) {
    match pairs.iter().position(|(key, _)| *key == pair.0) {
        Some(at) => pairs[at] = pair,
        None => pairs.push(pair),
    }
}

/// Formats the pairs as logfmt.
fn line(pairs: &Pairs<'_>) -> String {
    let mut line = String::new();
    for (key, value) in pairs {
        match value {
            Value::Double(number) => logfmt::pair(key, &go_compat::float::general(*number), &mut line),
            Value::Bytes(bytes) => logfmt::pair(key, &String::from_utf8_lossy(bytes), &mut line),
            Value::Empty => {
                logfmt::pair(key, "", &mut line);
                line.push_str("null");
            }
            _ => logfmt::pair(key, &value.to_text(), &mut line),
        }
    }
    line
}
