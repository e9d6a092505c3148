//! Converts queued telemetry to Kafka messages.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka::{Message, ProducerConfig, Topics};
use otlp::{Entry, ExportBuilder, Kind, Level, Origin, Resource, Telemetry, Value};
use xxhash_rust::xxh3::xxh3_64;

use super::delivered::Fingerprint;
use crate::exporter::resource_groups::group_by_resource;
use crate::exporter::route::digest;

/// Starts the line that names the topic among the queued metadata. The line only separates the queues of the
/// topics. It has no `: `, so that everything that reads the metadata ignores it.
const TOPIC_LINE: &str = "topic=";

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

/// The items that a message contains.
pub(super) enum Items {
    /// Those of this export request.
    Request(Bytes),
    /// The log record whose body is the message.
    Body(Fingerprint),
}

impl KafkaTarget {
    pub(in crate::exporter) fn uses_metadata(&self) -> bool {
        !self.header_metadata.is_empty() || !self.topic_metadata.is_empty() || !self.key_metadata.is_empty()
    }

    /// Returns the sorted names of the request headers that select the topic, the key or a message header.
    pub(in crate::exporter) fn metadata_names(&self) -> Vec<&String> {
        let mut names: Vec<&String> = self.header_metadata.iter().collect();
        names.extend([&self.topic_metadata, &self.key_metadata]);
        names.retain(|name| !name.is_empty());
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Returns the request metadata that is queued with the data, as `name: value` lines.
    pub(in crate::exporter) fn metadata_lines(&self, origin: Option<&Origin>) -> String {
        let mut lines = String::new();
        let Some(origin) = origin else { return lines };
        for name in self.metadata_names() {
            for value in origin.header(name) {
                lines.extend([name.as_str(), ": ", value.replace(['\r', '\n'], " ").as_str(), "\n"]);
            }
        }
        lines
    }

    /// Divides a group of telemetry with the same [`Self::metadata_lines`] by topic. The queue keeps groups
    /// with different lines apart, so a topic that fails does not delay the others.
    pub(in crate::exporter) fn group_by_topic(
        &self,
        metadata: Box<str>,
        telemetry: Telemetry,
    ) -> Vec<(Box<str>, Telemetry)> {
        if self.topic_attribute.is_empty() {
            return vec![(metadata, telemetry)];
        }

        // All invalid names share a group, because they may contain anything.
        let groups = group_by_resource(telemetry, |resource| {
            Some(self.topic_for(resource)).filter(|topic| Topics::check_name(topic).is_ok())
        });

        let mut labeled = Vec::new();
        for (topic, group) in groups {
            let lines = format!("{metadata}{TOPIC_LINE}{}\n", topic.as_deref().unwrap_or(""));
            labeled.push((lines.into(), group));
        }
        labeled
    }

    /// Converts an export request, which was queued with the given [`Self::metadata_lines`].
    pub(super) fn messages(&self, request: Bytes, metadata: &str) -> Vec<(Message, Items)> {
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
                let topic = topic.clone().unwrap_or_else(|| self.topic_for(&entry.resource));
                let key = self.key_for(entry).or_else(|| key.clone());
                builders.entry((topic, key)).or_insert_with(|| ExportBuilder::new(self.kind)).add(entry);
            });
            groups.extend(builders.into_iter().map(|(destination, builder)| (destination, builder.finish())));
        }
        let mut messages = Vec::new();
        for ((topic, key), request) in groups {
            let overhead = metadata.len() + key.as_ref().map_or(0, Bytes::len);
            let values = match self.encoding {
                Encoding::Raw => self.bodies(request, metadata),
                _ => self.requests(request, self.producer.max_message_bytes.saturating_sub(overhead)),
            };

            for (value, items) in values {
                let message =
                    Message { topic: topic.clone(), key: key.clone(), value, headers: headers.clone() };
                messages.push((message, items));
            }
        }
        messages
    }

    pub(super) fn telemetry(&self, request: Bytes) -> Telemetry {
        // The data was validated when it was received.
        Telemetry::validate(self.kind, request).unwrap_or_else(|_| Telemetry::empty(self.kind))
    }

    pub(super) fn visit_items(&self, request: Bytes, visit: &mut dyn FnMut(&Entry<'_>)) {
        drop(self.telemetry(request).rewrite(Level::Item, &mut |entry| {
            visit(entry);
            true
        }));
    }

    fn topic_for(&self, resource: &Resource<'_>) -> String {
        match resource.attributes().get(&self.topic_attribute) {
            Some(Value::Text(topic)) if !topic.is_empty() && !self.topic_attribute.is_empty() => {
                topic.into_owned()
            }
            _ => self.topic.clone(),
        }
    }

    fn key_for(&self, entry: &Entry<'_>) -> Option<Bytes> {
        match self.key {
            Key::Metadata => None,
            Key::Resource => Some(Bytes::copy_from_slice(&digest(entry.resource.attributes()))),
            Key::TraceId => {
                let trace = entry.trace_id();
                trace.iter().any(|byte| *byte != 0).then(|| Bytes::from(otlp::hex(&trace)))
            }
        }
    }

    /// Returns the log bodies that are not empty.
    fn bodies(&self, request: Bytes, metadata: &str) -> Vec<(Bytes, Items)> {
        let mut values = Vec::new();
        self.visit_items(request, &mut |entry| {
            let value = match entry.record.body() {
                None | Some(Value::Empty) => return,
                Some(Value::Bytes(bytes)) => Bytes::copy_from_slice(&bytes),
                Some(body) => {
                    let mut json = String::new();
                    body.write_json(&mut json);
                    Bytes::from(json)
                }
            };

            if !value.is_empty() {
                values.push((value, Items::Body(Fingerprint::of(entry, metadata))));
            }
        });
        values
    }

    /// Encodes a request as values of at most `max_bytes`, unless a single item is larger.
    fn requests(&self, request: Bytes, max_bytes: usize) -> Vec<(Bytes, Items)> {
        let value = match self.encoding {
            Encoding::OtlpJson => Bytes::from(otlp::to_json(self.kind, &request)),
            _ => request.clone(),
        };
        if value.len() <= max_bytes {
            return vec![(value, Items::Request(request))];
        }

        let telemetry = self.telemetry(request.clone());
        let items = telemetry.items();
        if items <= 1 {
            return vec![(value, Items::Request(request))];
        }

        let halves = telemetry.split(items.div_ceil(2), usize::MAX).into_iter();
        halves.flat_map(|half| self.requests(export_request(half), max_bytes)).collect()
    }
}

/// Returns the [`delivery::Payload::group`] of data with these queued lines. The payloads of a topic
/// alternate with those of the others, and only a group lets them share a request.
pub(in crate::exporter) fn request_group(lines: &str) -> u64 {
    let names_topic = lines.lines().next_back().is_some_and(|line| line.starts_with(TOPIC_LINE));
    if names_topic { xxh3_64(lines.as_bytes()) } else { 0 }
}

/// Joins the parts of telemetry.
pub(super) fn export_request(telemetry: Telemetry) -> Bytes {
    let parts: Vec<Bytes> = telemetry.into_parts().into_iter().map(|part| part.bytes).collect();
    parts.concat().into()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::exporter::kafka::Arguments;

    const LOGS: &str = r#"{"resourceLogs": [
        {"resource": {"attributes": [{"key": "team", "value": {"stringValue": "shop"}}]}, "scopeLogs": [
            {"logRecords": [{"body": {"stringValue": "a"}, "traceId": "0102030405060708090a0b0c0d0e0f10"}]}]},
        {"scopeLogs": [{"logRecords": [{"body": {"stringValue": "b"}}]}]}]}"#;

    pub(in crate::exporter::kafka) fn target(settings: &str) -> KafkaTarget {
        let body = format!("protocol_version = \"2.0.0\"\n{settings}");
        let arguments: Arguments = syntax::decode_str(&body, &syntax::Scope::new()).unwrap();
        arguments.kafka_target(Kind::Logs).unwrap().unwrap()
    }

    pub(in crate::exporter::kafka) fn request() -> Bytes {
        otlp::from_json(Kind::Logs, LOGS.as_bytes()).unwrap().into()
    }

    fn messages(settings: &str, metadata: &str) -> Vec<Message> {
        target(settings).messages(request(), metadata).into_iter().map(|(message, _)| message).collect()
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
    fn each_topic_is_queued_apart_without_changing_its_messages() {
        let target = target("topic_from_attribute = \"team\"\ninclude_metadata_keys = [\"k\"]");

        let groups = target.group_by_topic("k: 7\n".into(), target.telemetry(request()));

        assert_eq!(groups.len(), 2);
        assert_ne!(request_group(&groups[0].0), request_group(&groups[1].0));
        for ((lines, group), topic) in groups.into_iter().zip(["otlp_logs", "shop"]) {
            assert_eq!(*lines, format!("k: 7\ntopic={topic}\n"));

            let [(message, _)] = &target.messages(export_request(group), &lines)[..] else { panic!() };
            assert_eq!((message.topic.as_str(), message.headers.len()), (topic, 1));
        }
    }

    #[test]
    fn producer_accepts_linger_and_a_request_limit() {
        let settings = "producer {\nlinger = \"1s\"\nmax_message_bytes = 200000000\n\
                        max_broker_write_bytes = 200000000\n}";
        assert_eq!(target(settings).producer.linger.as_secs(), 1);
    }
}
