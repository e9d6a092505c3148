//! `otelcol.receiver.loki`: converts Loki entries to OTLP log records.
//!
//! Labels become attributes, together with a hint that lets `otelcol.exporter.loki` restore them.

use component::{Bridge, BuildError, Fanout, Receiver, Setup};
use hashbrown::HashMap;
use model::Labels;
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs, Pairs};
use otlp::{Kind, LogRecordWriter, Otlp, Part, RequestWriter, Telemetry};
use syntax::Block;

use crate::{Consumer, Output};

/// Receives log entries from `loki.*` components and converts them to OTLP log records. Labels and structured
/// metadata become attributes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The components that receive the log records.
    #[syntax(block, required)]
    pub output: Output,
}

/// Exports of `otelcol.receiver.loki`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver to list in the `forward_to` argument of `loki.*` components.
    #[syntax(required)]
    pub receiver: Receiver<Logs>,
}

/// The `otelcol.receiver.loki` component.
pub struct Loki;

impl Bridge for Loki {
    const NAME: &'static str = "otelcol.receiver.loki";
    type From = Logs;
    type To = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(_: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self)
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(receiver: Receiver<Logs>) -> Exports {
        Exports { receiver }
    }

    fn output_kind((): ()) -> Option<Kind> {
        Some(Kind::Logs)
    }

    fn convert(&self, lines: Lines<'_>, next: &Fanout<Otlp>) {
        let attributes: Vec<Vec<Attribute<'_>>> = lines.streams.iter().map(attributes).collect();
        let now = otlp::now();
        let mut out = Vec::with_capacity(lines.entries.iter().map(|entry| entry.line.len() + 256).sum());

        // As in Alloy, each line has its own resource and scope. Later components copy a line's attributes
        // there, which must not affect the other lines of the batch.
        for entry in lines.entries {
            let labels = attributes.get(entry.stream as usize).map_or(&[][..], Vec::as_slice);
            let metadata = lines.metadata_of(entry);
            RequestWriter::new(&mut out).resource_group(|group| {
                group.scope_group(|group| {
                    group.log_record(|record| write_record(entry, labels, metadata, now, record));
                });
            });
        }

        let part = Part {
            bytes: out.into(),
            items: lines.entries.len(),
            origin: None,
            receipt: lines.receipt.clone(),
        };
        next.consume(Telemetry::from_part(Kind::Logs, part));
    }
}

/// The name of an attribute, and the encoded attribute.
type Attribute<'a> = (&'a str, Vec<u8>);

fn write_record(
    entry: &Entry<'_>,
    labels: &[Attribute<'_>],
    metadata: Pairs<'_>,
    now: u64,
    record: &mut LogRecordWriter<'_>,
) {
    record.time(if entry.time == 0 { now } else { entry.time as u64 });
    record.body(&entry.line.into());

    // OTLP requires unique keys, so the last value of each name replaces the others.
    let mut remaining: HashMap<&str, &str> = metadata.iter().copied().collect();
    for (name, encoded) in labels {
        if !remaining.contains_key(*name) {
            record.append(encoded);
        }
    }
    for &(name, _) in metadata {
        if let Some(value) = remaining.remove(name) {
            record.attribute(name, &value.into());
        }
    }
    record.observed_time(now);
}

/// Encodes the labels of a stream as log record attributes.
fn attributes(labels: &Labels) -> Vec<Attribute<'_>> {
    // Labels that start with `__` are internal.
    let public_labels = || labels.iter().filter(|(name, _)| !name.starts_with("__"));
    let hint = public_labels().map(|(name, _)| name).collect::<Vec<&str>>().join(",");
    let mut derived: Vec<(&'static str, &str)> = Vec::new();
    if let Some(path) = labels.get("filename") {
        derived.push(("log.file.path", path));
        derived.push(("log.file.name", path.rsplit(std::path::is_separator).next().unwrap_or_default()));
    }
    if !hint.is_empty() {
        derived.push(("loki.attribute.labels", hint.as_str()));
    }
    let mut encoded = Vec::new();
    for (name, value) in derived {
        if labels.get(name).is_none() {
            encoded.push(encode(name, value));
        }
    }
    for (name, value) in public_labels() {
        encoded.push(encode(name, value));
    }
    encoded
}

fn encode<'a>(name: &'a str, value: &str) -> Attribute<'a> {
    let mut out = Vec::new();
    LogRecordWriter::new(&mut out).attribute(name, &value.into());
    (name, out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    use component::Services;
    use model::Receipt;
    use otlp::Value;
    use testkit::CollectedTelemetry;

    #[test]
    fn entry_becomes_log_record_with_label_attributes() {
        let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let next = Fanout::new(vec![consumer.only(Kind::Logs)], &setup).unwrap();
        let streams = [[("app", "web"), ("filename", "/var/log/a.log"), ("__b", "c")].into_iter().collect()];
        let entries = [Entry { time: 5, line: "hello", stream: 0, metadata: 1 }];
        let receipt = Receipt::default();
        let lines =
            Lines { entries: &entries, streams: &streams, metadata: &[&[("user", "1")]], receipt: &receipt };
        Loki.convert(lines, &next);
        let telemetry = collected.take().remove(0);
        let validated = Telemetry::validate(Kind::Logs, telemetry.parts()[0].bytes.clone()).unwrap();
        let record = validated.log_records().next().unwrap();
        assert_eq!((record.time(), record.body()), (5, Some("hello".into())));
        let text = |key| record.attributes().get(key).as_ref().and_then(Value::as_text).map(str::to_owned);
        let actual = ["app", "log.file.name", "loki.attribute.labels", "user", "__b"].map(text);
        let expected = [Some("web"), Some("a.log"), Some("app,filename"), Some("1"), None];
        assert_eq!(actual, expected.map(|text| text.map(str::to_owned)));
    }

    #[test]
    fn attribute_keys_are_unique() {
        let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let next = Fanout::new(vec![consumer.only(Kind::Logs)], &setup).unwrap();
        let streams = [[("level", "info"), ("loki.attribute.labels", "level")].into_iter().collect()];
        let entries = [Entry { time: 5, line: "hello", stream: 0, metadata: 1 }];
        let receipt = Receipt::default();
        let metadata: Pairs<'_> = &[("level", "warn"), ("level", "error")];
        let lines = Lines { entries: &entries, streams: &streams, metadata: &[metadata], receipt: &receipt };
        Loki.convert(lines, &next);
        let telemetry = collected.take().remove(0);
        let record = telemetry.log_records().next().unwrap();
        let attributes = record.attributes().to_vec();
        let actual: Vec<String> =
            attributes.iter().map(|(key, value)| format!("{key}={}", value.to_text())).collect();
        assert_eq!(actual, ["loki.attribute.labels=level", "level=error"]);
    }
}
