//! `loki.source.azure_event_hubs`: reads log lines from the Kafka endpoint of Azure Event Hubs.

use std::collections::BTreeMap;

use component::RelabelRules;
use kafka::{Connection, ConsumerConfig, Sasl, Topics};
use net::TlsConfig;
use serde::Deserialize;
use serde_json::value::RawValue;
use syntax::{Block, Secret};

use super::kafka::{Format, KafkaLogs, Settings, Strategy};
use crate::LogsReceiver;

/// Reads events from Azure Event Hubs through its Kafka endpoint. Each record of an Azure resource log
/// becomes a log line.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Address of the namespace, such as `NAME.servicebus.windows.net:9093`.
    #[syntax(required)]
    pub fully_qualified_namespace: String,
    /// Event hubs to read. An entry that starts with `^` is a regular expression.
    #[syntax(required)]
    pub event_hubs: Vec<String>,
    /// Consumer group. Its members share the partitions.
    #[syntax(default = "loki.source.azure_event_hubs")]
    pub group_id: String,
    /// Whether to keep the timestamp of the record or event. Otherwise each line gets the time at which it is
    /// read.
    pub use_incoming_timestamp: bool,
    /// Whether to drop events and records that are not Azure resource logs.
    pub disallow_custom_messages: bool,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use the `__meta_kafka_*`
    /// labels and `__azure_event_hubs_category`.
    pub relabel_rules: Option<RelabelRules>,
    /// Labels to add to each line.
    #[syntax(default = default_labels())]
    pub labels: BTreeMap<String, String>,
    /// Strategy that assigns partitions to the group's members.
    #[syntax(default = Strategy::Range)]
    pub assignor: Strategy,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// The credentials for the namespace.
    #[syntax(block, required)]
    pub authentication: Authentication,
}

fn default_labels() -> BTreeMap<String, String> {
    BTreeMap::from([("job".to_owned(), "loki.source.azure_event_hubs".to_owned())])
}

/// The credentials for the namespace.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Authentication {
    /// `connection_string`, or `oauth` for the default credentials of Microsoft Entra ID.
    #[syntax(required)]
    pub mechanism: String,
    /// Scopes to request for `oauth`. The default is `https://HOST/.default`.
    pub scopes: Vec<String>,
    /// Connection string of a shared access policy. Required for the mechanism `connection_string`.
    pub connection_string: Secret,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        EventHubs::settings(self)?.check()
    }
}

/// The `loki.source.azure_event_hubs` component.
pub struct EventHubs;

impl KafkaLogs for EventHubs {
    const NAME: &'static str = "loki.source.azure_event_hubs";
    type Arguments = Arguments;

    fn settings(arguments: &Arguments) -> Result<Settings, String> {
        let namespace = &arguments.fully_qualified_namespace;
        let Some((host, _)) = namespace.rsplit_once(':') else {
            return Err("fully_qualified_namespace has no port; append :9093".to_owned());
        };
        let Authentication { mechanism, scopes, connection_string } = &arguments.authentication;
        // <https://learn.microsoft.com/azure/event-hubs/azure-event-hubs-apache-kafka-overview>
        let sasl = match mechanism.as_str() {
            "connection_string" if connection_string.is_empty() => {
                return Err("authentication: connection_string is required for this mechanism".to_owned());
            }
            "connection_string" => Sasl::Plain("$ConnectionString".to_owned(), connection_string.clone()),
            "oauth" if scopes.is_empty() => Sasl::Azure(vec![format!("https://{host}/.default")]),
            "oauth" => Sasl::Azure(scopes.clone()),
            other => {
                return Err(format!(
                    "authentication: mechanism {other:?} is not one of connection_string, oauth"
                ));
            }
        };
        let mut connection = Connection::new(vec![namespace.clone()]);
        (connection.tls, connection.sasl) = (Some(TlsConfig::default()), Some(sasl));
        let topics = Topics::new(&arguments.event_hubs, &[])?;
        let mut consumer = ConsumerConfig::new(connection, topics, &arguments.group_id);
        consumer.assignors = vec![arguments.assignor.assignor()];
        Ok(Settings {
            consumer,
            format: Format::Azure { allows_custom: !arguments.disallow_custom_messages },
            labels: arguments.labels.clone(),
            relabel_rules: arguments.relabel_rules.clone(),
            use_incoming_timestamp: arguments.use_incoming_timestamp,
            forward_to: arguments.forward_to.clone(),
        })
    }
}

/// A record of a resource log, or a custom message.
pub(super) struct LogEvent {
    pub text: String,
    /// `None` for a custom message.
    pub category: Option<String>,
    /// Nanoseconds since the epoch.
    pub time: Option<i64>,
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(alias = "Records")]
    records: Vec<Box<RawValue>>,
}

/// Splits a message into its records. A message without records is one custom event.
pub(super) fn parse(message: &str) -> Vec<LogEvent> {
    match parse_envelope(message) {
        Some(Envelope { records }) if !records.is_empty() => {
            records.iter().map(|record| parse_record(record.get())).collect()
        }
        _ => vec![LogEvent { text: message.to_owned(), category: None, time: None }],
    }
}

fn parse_envelope(message: &str) -> Option<Envelope> {
    // Azure Functions writes JSON with single quotes.
    let envelope = serde_json::from_str::<Envelope>(message)
        .or_else(|_| serde_json::from_str::<Envelope>(&message.replace('\'', "\"")));
    if let Ok(envelope) = envelope {
        return Some(envelope);
    }

    // One record with an unescaped string must not hide the others.
    let mut working = push_source::WorkingMemory::new(message.len());
    serde_json::from_slice(&working.repair_json(message.as_bytes()).ok()?).ok()
}

/// Reads the required fields, whose case differs between services
/// (<https://learn.microsoft.com/azure/azure-monitor/platform/resource-logs-schema>).
fn parse_record(text: &str) -> LogEvent {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).unwrap_or_default();
    let field = |wanted: &str| {
        let (_, value) = fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
        serde_json::from_str::<String>(value.get()).ok().filter(|value| !value.is_empty())
    };
    let time = field("time").or_else(|| field("timeStamp"));
    let is_complete = time.is_some() && field("resourceId").is_some() && field("operationName").is_some();
    let category = field("category").filter(|_| is_complete);
    let time = time.filter(|_| category.is_some()).and_then(|time| stages::rfc3339(&time));
    LogEvent { text: text.to_owned(), category, time }
}

/// Parses a message, for fuzzing.
#[doc(hidden)]
pub fn fuzz(message: &str) {
    drop(parse(message));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_resource_logs_and_keeps_custom_messages() {
        let message = "{'records': [{'timeStamp': '1970-01-01T00:00:01Z', 'Category': 'audit', \
                       'resourceId': 'r', 'operationName': 'o'}, {'category': 'incomplete'}]}";
        let events = parse(message);
        assert_eq!((events[0].category.as_deref(), events[0].time), (Some("audit"), Some(1_000_000_000)));
        assert_eq!(
            (events[1].category.as_deref(), &*events[1].text),
            (None, r#"{"category": "incomplete"}"#)
        );
        for custom in ["it's text", r#"{"records": []}"#] {
            assert_eq!(parse(custom)[0].text, custom);
        }
    }
}
