//! The run loop and the labels that `loki.source.kafka` and `loki.source.azure_event_hubs` share.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use component::{BuildError, Component, Context, Event, Fanout, NoExports, RelabelRules, RunError, Setup};
use kafka::{ConsumerConfig, ConsumerMetrics, Handler, Health, Records, Source};
use model::flow::{Capacity, Downstream as _};
use model::logs::Logs;
use model::{LabelsBuilder, Receipt};
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::Block;

use crate::LogsReceiver;
use crate::labels::{apply_relabel_rules, check_argument};
use crate::source::azure_event_hubs;
use crate::source::remote::{Batch, Line};

/// A component that reads log lines with the Kafka protocol.
pub trait KafkaLogs: Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Converts the arguments.
    ///
    /// # Errors
    /// Fails if an argument is invalid.
    fn settings(arguments: &Self::Arguments) -> Result<Settings, String>;
}

/// The content of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One line per message.
    Plain,
    /// Azure resource logs.
    Azure {
        /// Whether messages in other formats are forwarded instead of dropped.
        allows_custom: bool,
    },
}

/// The settings of a source.
pub struct Settings {
    pub(crate) consumer: ConsumerConfig,
    pub(crate) format: Format,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) relabel_rules: Option<RelabelRules>,
    pub(crate) use_incoming_timestamp: bool,
    pub(crate) forward_to: Vec<LogsReceiver>,
}

impl Settings {
    pub(crate) fn check(&self) -> Result<(), String> {
        check_argument("labels", &self.labels)?;
        self.consumer.check()
    }

    /// Returns the labels of a partition, or `None` if the rules drop it or leave no labels.
    fn partition_labels(&self, records: Records<'_>) -> Option<LabelsBuilder> {
        let mut labels = LabelsBuilder::default();
        labels.set("__meta_kafka_topic", records.topic);
        labels.set("__meta_kafka_partition", &records.partition.to_string());
        labels.set("__meta_kafka_member_id", records.member_id);
        labels.set("__meta_kafka_group_id", &self.consumer.group_id);
        for (name, value) in &self.labels {
            labels.set(name, value);
        }
        apply_relabel_rules(labels, self.relabel_rules.as_ref()).filter(|labels| !labels.is_empty())
    }

    /// Relabels `meta` on its own, as Alloy does, and adds the result to `labels`. A rule that drops `meta`
    /// does not drop the line.
    fn add_relabeled(&self, meta: &[(&str, &str)], labels: &mut LabelsBuilder) {
        let mut input = LabelsBuilder::default();
        for (name, value) in meta {
            input.set(name, value);
        }
        if let Some(output) = apply_relabel_rules(input, self.relabel_rules.as_ref()) {
            for (name, value) in output.iter() {
                labels.set(name, value);
            }
        }
    }

    /// Converts records to lines. Also returns the number of lines that are not in the required format.
    fn convert(&self, records: Records<'_>, partition_labels: &LabelsBuilder) -> (Batch, u64) {
        let (mut batch, mut invalid, now) = (Batch::default(), 0, crate::now());
        for record in records.records {
            let text = String::from_utf8_lossy(&record.value);
            let time = if self.use_incoming_timestamp && record.timestamp >= 0 {
                record.timestamp.saturating_mul(1_000_000)
            } else {
                // Loki discards a line that has the same timestamp and text as the previous one.
                now + batch.lines.len() as i64
            };
            if self.format == Format::Plain && self.relabel_rules.is_none() && !batch.streams.is_empty() {
                batch.lines.push(Line { time, text: text.into_owned(), stream: 0 });
                continue;
            }
            let mut labels = partition_labels.clone();
            let (key, offset) = (String::from_utf8_lossy(&record.key), record.offset.to_string());
            let key: &str = if key.is_empty() { "none" } else { &key };
            let meta = [("__meta_kafka_message_key", key), ("__meta_kafka_message_offset", offset.as_str())];
            self.add_relabeled(&meta, &mut labels);
            let Format::Azure { allows_custom } = self.format else {
                let stream = batch.stream_index(labels.build());
                batch.lines.push(Line { time, text: text.into_owned(), stream });
                continue;
            };
            for event in azure_event_hubs::parse(&text) {
                if !allows_custom && event.category.is_none() {
                    invalid += 1;
                    continue;
                }

                let mut labels = labels.clone();
                if let Some(category) = &event.category {
                    self.add_relabeled(&[("__azure_event_hubs_category", category.as_str())], &mut labels);
                }
                let time = event.time.filter(|_| self.use_incoming_timestamp).unwrap_or(time);
                let stream = batch.stream_index(labels.build());
                batch.lines.push(Line { time, text: event.text, stream });
            }
        }
        (batch, invalid)
    }
}

/// Forwards records as log lines.
struct Forwarder {
    settings: Settings,
    outputs: Fanout<Logs>,
    unlabeled: Warning,
    invalid: Warning,
}

impl Forwarder {
    fn source(settings: Settings, setup: &Setup) -> Result<Source, String> {
        let warning = |name: &str, help: &str, message: &'static str| -> Result<Warning, String> {
            let loss = AccountEntry::lost(items::MESSAGES, LossCause::Invalid);
            let counter =
                setup.metrics().loss_counter(name, help, loss).map_err(|error| error.to_string())?;
            Ok(Warning::new(counter, setup.id(), message))
        };
        let config = settings.consumer.clone();
        let forwarder = Self {
            outputs: Fanout::new(settings.forward_to.clone(), setup).map_err(|error| error.to_string())?,
            unlabeled: warning(
                "collector_source_kafka_unlabeled_messages_total",
                "Messages skipped because their partition has no labels after relabeling.",
                "skipped Kafka messages because their partition has no labels; set labels or check \
                 relabel_rules",
            )?,
            invalid: warning(
                "collector_source_kafka_invalid_messages_total",
                "Messages, or records in them, skipped because they are not in the required format.",
                "skipped messages that are not Azure resource logs, because disallow_custom_messages is set",
            )?,
            settings,
        };

        let metrics = ConsumerMetrics::new(setup.metrics()).map_err(|error| error.to_string())?;
        Ok(Source { config, handler: Arc::new(forwarder), metrics })
    }
}

impl Handler for Forwarder {
    fn has_capacity(&self) -> bool {
        self.outputs.capacity_in_all(()) == Capacity::Available
    }

    fn handle(&self, records: Records<'_>, receipt: &Receipt) {
        let Some(labels) = self.settings.partition_labels(records) else {
            self.unlabeled.add(records.records.len() as u64);
            return;
        };
        let (batch, invalid) = self.settings.convert(records, &labels);
        self.invalid.add(invalid);
        batch.send(&self.outputs, &[], receipt);
    }

    fn flush(&self) {
        self.outputs.flush_all(());
    }
}

/// Adapts [`KafkaLogs`] to the `Component` trait.
pub struct KafkaSource<K> {
    source: Source,
    kind: PhantomData<K>,
}

impl<K: KafkaLogs> KafkaSource<K> {
    fn source(arguments: &K::Arguments, setup: &Setup) -> Result<Source, String> {
        Forwarder::source(K::settings(arguments)?, setup)
    }

    /// Waits for valid new arguments. Returns `None` when the component stops.
    async fn next_source(context: &mut Context<Self>) -> Option<Source> {
        loop {
            match context.next().await {
                Event::Update(arguments) => match Self::source(&arguments, context.setup()) {
                    Ok(source) => return Some(source),
                    Err(error) => context.health().reject_update(error),
                },
                Event::Debug(reply) => reply.send(&NoExports {}),
                Event::Stop(_) => return None,
            }
        }
    }
}

impl<K: KafkaLogs> Component for KafkaSource<K> {
    const NAME: &'static str = K::NAME;
    type Arguments = K::Arguments;
    type Exports = NoExports;

    fn build(arguments: K::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let source = Self::source(&arguments, setup).map_err(BuildError::new)?;
        Ok((Self { source, kind: PhantomData }, NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut next = Some(self.source);
        while let Some(source) = next {
            let cell = context.health().clone();
            let report = Box::new(move |health: Health| match health {
                Health::Healthy(message) => cell.healthy(message),
                Health::Degraded(message) => cell.degraded(message),
                Health::Stalled(message) | Health::Unhealthy(message) => cell.unhealthy(message),
            });
            next = kafka::consume_until(vec![source], report, Self::next_source(&mut context)).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kafka::Record;

    use super::*;
    use crate::source::kafka::{Arguments, Kafka};

    const RESOURCE_LOGS: &str = r#"{"records": [{"time": "1970-01-01T00:00:09Z", "category": "audit",
        "resourceId": "r", "operationName": "o"}]}"#;

    #[test]
    fn sticky_assignor_uses_round_robin() {
        let body = "brokers = [\"localhost:9092\"]\ntopics = [\"logs\"]\nforward_to = []\n\
                    assignor = \"sticky\"";
        let arguments: Arguments = syntax::decode_str(body, &syntax::Scope::new()).unwrap();
        assert_eq!(Kafka::settings(&arguments).unwrap().consumer.assignors, [kafka::Assignor::RoundRobin]);
    }

    #[test]
    fn converts_messages_to_labeled_lines() {
        let body = "brokers = [\"localhost:9092\"]\ntopics = [\"logs\"]\nforward_to = []\n\
                    use_incoming_timestamp = true";
        let arguments: Arguments = syntax::decode_str(body, &syntax::Scope::new()).unwrap();
        let mut settings = Kafka::settings(&arguments).unwrap();
        let messages = ["text", RESOURCE_LOGS].map(|value| Record {
            value: value.into(),
            timestamp: 2000,
            ..Record::default()
        });
        let records = Records { topic: "logs", partition: 0, member_id: "m", records: &messages };
        assert!(settings.partition_labels(records).is_none());
        settings.labels.insert("job".to_owned(), "kafka".to_owned());
        let labels = settings.partition_labels(records).unwrap();
        assert_eq!(labels.iter().collect::<Vec<_>>(), [("job", "kafka")]);
        for (format, expected_seconds, expected_invalid) in [
            (Format::Plain, vec![2, 2], 0),
            (Format::Azure { allows_custom: true }, vec![2, 9], 0),
            (Format::Azure { allows_custom: false }, vec![9], 1),
        ] {
            settings.format = format;
            let (batch, invalid) = settings.convert(records, &labels);
            let seconds: Vec<i64> = batch.lines.iter().map(|line| line.time / 1_000_000_000).collect();
            assert_eq!((seconds, invalid, batch.streams.len()), (expected_seconds, expected_invalid, 1));
        }
    }
}
