//! Converts queued telemetry to Kafka messages and sends them.

use std::collections::BTreeMap;

use bytes::Bytes;
use delivery::{Outcome, Response};
use kafka::{Message, Producer, ProducerConfig, SendErrorKind};
use otlp::{Entry, ExportBuilder, Kind, Level, Origin, Telemetry, Value};

use crate::exporter::route::digest;

/// The encoding of message values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    OtlpProto,
    OtlpJson,
    /// One message per log body.
    Raw,
}

/// The source of message keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    /// The request metadata, if `key_metadata` is set.
    Metadata,
    TraceId,
    Resource,
}

/// The Kafka settings of one signal. Empty names of attributes and metadata keys are unset.
#[derive(Clone, PartialEq)]
pub(in crate::exporter) struct KafkaTarget {
    pub(super) kind: Kind,
    pub(super) producer: ProducerConfig,
    pub(super) topic: String,
    pub(super) topic_attribute: String,
    pub(super) topic_metadata: String,
    pub(super) key_metadata: String,
    pub(super) header_metadata: Vec<String>,
    pub(super) encoding: Encoding,
    pub(super) key: Key,
}

/// The topic and the key of a message.
type Destination = (String, Option<Bytes>);

impl KafkaTarget {
    pub(in crate::exporter) fn uses_metadata(&self) -> bool {
        !self.header_metadata.is_empty() || !self.topic_metadata.is_empty() || !self.key_metadata.is_empty()
    }

    /// Returns the request metadata that is queued with the data, as `name: value` lines.
    pub(in crate::exporter) fn metadata_lines(&self, origin: Option<&Origin>) -> String {
        let mut names: Vec<&String> = self.header_metadata.iter().collect();
        names.extend([&self.topic_metadata, &self.key_metadata]);
        names.retain(|name| !name.is_empty());
        names.sort_unstable();
        names.dedup();
        let mut lines = String::new();
        let Some(origin) = origin else { return lines };
        for name in names {
            for value in origin.header(name) {
                lines.extend([name.as_str(), ": ", value.replace(['\r', '\n'], " ").as_str(), "\n"]);
            }
        }
        lines
    }

    /// Converts an export request, which was queued with the given [`Self::metadata_lines`].
    fn messages(&self, request: Bytes, metadata: &str) -> Vec<Message> {
        let pairs: Vec<(&str, &str)> = metadata.lines().filter_map(|line| line.split_once(": ")).collect();
        let lookup = |key: &str| {
            let (_, value) = pairs.iter().find(|(name, value)| *name == key && !value.is_empty())?;
            Some((*value).to_owned())
        };
        let headers: Vec<(String, Bytes)> = pairs
            .iter()
            .filter(|(name, _)| self.header_metadata.iter().any(|key| key.as_str() == *name))
            .map(|(name, value)| ((*name).to_owned(), Bytes::copy_from_slice(value.as_bytes())))
            .collect();
        let (topic, key) = (lookup(&self.topic_metadata), lookup(&self.key_metadata).map(Bytes::from));
        let mut groups: Vec<(Destination, Bytes)> = Vec::new();
        if self.key == Key::Metadata && self.topic_attribute.is_empty() {
            groups.push(((topic.unwrap_or_else(|| self.topic.clone()), key), request));
        } else {
            let mut builders: BTreeMap<Destination, ExportBuilder> = BTreeMap::new();
            self.visit_items(request, &mut |entry| {
                let topic = topic.clone().unwrap_or_else(|| self.topic_for(entry));
                let key = self.key_for(entry).or_else(|| key.clone());
                builders.entry((topic, key)).or_insert_with(|| ExportBuilder::new(self.kind)).add(entry);
            });
            groups.extend(builders.into_iter().map(|(destination, builder)| (destination, builder.finish())));
        }
        let mut messages = Vec::new();
        for ((topic, key), request) in groups {
            let overhead = metadata.len() + key.as_ref().map_or(0, Bytes::len);
            for value in self.values(request, self.producer.max_message_bytes.saturating_sub(overhead)) {
                messages.push(Message::new(topic.clone(), key.clone(), value, headers.clone()));
            }
        }
        messages
    }

    fn telemetry(&self, request: Bytes) -> Telemetry {
        // The data was validated when it was received.
        Telemetry::validate(self.kind, request).unwrap_or_else(|_| Telemetry::empty(self.kind))
    }

    fn visit_items(&self, request: Bytes, visit: &mut dyn FnMut(&Entry<'_>)) {
        drop(self.telemetry(request).rewrite(Level::Item, &mut |entry| {
            visit(entry);
            true
        }));
    }

    fn topic_for(&self, entry: &Entry<'_>) -> String {
        match entry.resource.attribute(1, &self.topic_attribute) {
            Some(Value::Text(topic)) if !topic.is_empty() && !self.topic_attribute.is_empty() => {
                topic.into_owned()
            }
            _ => self.topic.clone(),
        }
    }

    fn key_for(&self, entry: &Entry<'_>) -> Option<Bytes> {
        match self.key {
            Key::Metadata => None,
            Key::Resource => Some(Bytes::copy_from_slice(&digest(&entry.resource, 1))),
            Key::TraceId => {
                let trace = entry.item.bytes(if self.kind == Kind::Logs { 9 } else { 1 });
                trace.iter().any(|byte| *byte != 0).then(|| Bytes::from(otlp::hex(&trace)))
            }
        }
    }

    /// Encodes a request as values of at most `max_bytes`, unless a single item is larger.
    fn values(&self, request: Bytes, max_bytes: usize) -> Vec<Bytes> {
        let mut values = Vec::new();
        if self.encoding == Encoding::Raw {
            self.visit_items(request, &mut |entry| match entry.item.value(5) {
                None | Some(Value::Empty) => {}
                Some(Value::Bytes(bytes)) => values.push(Bytes::copy_from_slice(&bytes)),
                Some(body) => {
                    let mut json = String::new();
                    body.write_json(&mut json);
                    values.push(Bytes::from(json));
                }
            });
            values.retain(|value| !value.is_empty());
            return values;
        }
        let value = match self.encoding {
            Encoding::OtlpJson => Bytes::from(otlp::to_json(self.kind, &request)),
            _ => request.clone(),
        };
        if value.len() <= max_bytes {
            return vec![value];
        }
        let telemetry = self.telemetry(request);
        let items = telemetry.items();
        if items <= 1 {
            return vec![value];
        }
        for half in telemetry.split(items.div_ceil(2), usize::MAX) {
            let parts: Vec<Bytes> = half.into_parts().into_iter().map(|part| part.bytes).collect();
            values.extend(self.values(Bytes::from(parts.concat()), max_bytes));
        }
        values
    }
}

/// The producer of one signal.
pub(in crate::exporter) struct KafkaSender {
    target: KafkaTarget,
    producer: Producer,
}

impl KafkaSender {
    pub(in crate::exporter) fn new(target: &KafkaTarget) -> Self {
        Self { target: target.clone(), producer: Producer::new(target.producer.clone()) }
    }

    pub(in crate::exporter) fn messages(&self, request: Bytes, metadata: &str) -> Vec<Message> {
        self.target.messages(request, metadata)
    }

    /// Tests the route to the brokers and the credentials.
    pub(in crate::exporter) async fn probe(&self) -> Response {
        match self.producer.probe().await {
            Ok(()) => Response::new(Outcome::Accepted, 200, String::new()),
            Err(error) => classify(error.kind, error.message),
        }
    }

    /// Sends the undelivered messages.
    pub(in crate::exporter) async fn send(&self, messages: &[Message]) -> Response {
        match self.producer.send(messages).await {
            Ok(()) => Response::new(Outcome::Accepted, 200, String::new()),
            Err(error) => classify(error.kind, error.message),
        }
    }
}

/// Converts a failure for the delivery policy, which is defined in terms of HTTP statuses.
fn classify(kind: SendErrorKind, message: String) -> Response {
    match kind {
        SendErrorKind::TooLarge => Response::new(Outcome::TooLarge, 413, message),
        SendErrorKind::Invalid => Response::new(Outcome::Rejected, 400, message),
        SendErrorKind::Denied => Response::new(Outcome::Failed, 401, message),
        SendErrorKind::Unavailable => Response::transport_error(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exporter::kafka::Arguments;

    const LOGS: &str = r#"{"resourceLogs": [
        {"resource": {"attributes": [{"key": "team", "value": {"stringValue": "shop"}}]}, "scopeLogs": [
            {"logRecords": [{"body": {"stringValue": "a"}, "traceId": "0102030405060708090a0b0c0d0e0f10"}]}]},
        {"scopeLogs": [{"logRecords": [{"body": {"stringValue": "b"}}]}]}]}"#;

    fn messages(body: &str, metadata: &str) -> Vec<Message> {
        let body = format!("protocol_version = \"2.0.0\"\n{body}");
        let arguments: Arguments = syntax::decode_str(&body, &syntax::Scope::new()).unwrap();
        let request = otlp::from_json(Kind::Logs, LOGS.as_bytes()).unwrap();
        arguments.kafka_target(Kind::Logs).unwrap().unwrap().messages(request.into(), metadata)
    }

    #[test]
    fn selects_topics_and_keys() {
        let from_metadata =
            "logs {\ntopic_from_metadata_key = \"t\"\nmessage_key_from_metadata_key = \"k\"\n}";
        for (body, expected) in [
            ("", "otlp_logs/"),
            ("topic_from_attribute = \"team\"", "otlp_logs/ shop/"),
            ("partition_logs_by_trace_id = true", "otlp_logs/ otlp_logs/0102030405060708090a0b0c0d0e0f10"),
            ("producer { max_message_bytes = 30 }", "otlp_logs/ otlp_logs/"),
            (from_metadata, "audit/7"),
        ] {
            let describe = |message: &Message| {
                let key = String::from_utf8_lossy(message.key.as_deref().unwrap_or_default());
                format!("{}/{key}", message.topic)
            };
            let actual: Vec<String> = messages(body, "k: 7\nt: audit\n").iter().map(describe).collect();
            assert_eq!(actual.join(" "), expected, "{body}");
        }
    }

    #[test]
    fn raw_bodies_are_json_and_carry_selected_metadata() {
        let messages = messages("encoding = \"raw\"\ninclude_metadata_keys = [\"k\"]", "k: 7\nt: audit\n");
        assert_eq!((messages.len(), &messages[1].value[..]), (2, &b"\"b\""[..]));
        assert_eq!(messages[0].headers, [("k".to_owned(), Bytes::from("7"))]);
    }

    #[test]
    fn errors_are_split_dropped_or_retried() {
        for (kind, outcome) in [
            (SendErrorKind::TooLarge, Outcome::TooLarge),
            (SendErrorKind::Invalid, Outcome::Rejected),
            (SendErrorKind::Denied, Outcome::Failed),
            (SendErrorKind::Unavailable, Outcome::Failed),
        ] {
            assert_eq!(classify(kind, String::new()).outcome, outcome, "{kind:?}");
        }
    }
}
