//! `otelcol.exporter.kafka`: writes telemetry to Kafka topics.

mod attempt;
mod delivered;
mod history;
mod messages;
mod sender;

use std::time::Duration;

use kafka::{Acks, Compression, Partitioner, ProducerConfig, Topics};
use net::{HttpClientConfig, HttpUrl};
use otlp::Kind;
use sink::ProbeStart;
use syntax::Block;

pub(super) use self::history::KafkaHistory;
use self::messages::{Encoding, Key};
pub(super) use self::messages::{KafkaTarget, request_group};
pub(super) use self::sender::KafkaSender;
use super::protocol::WireFormat;
use super::{OtlpExporter, Retry, SendingQueue, Target};
use crate::kafka_client::KafkaClient;
use crate::output::DebugMetrics;

/// The timeout of a request if `timeout` is 0.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(30);

/// Writes traces, metrics and logs to Kafka topics.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Bootstrap brokers, as `host:port`. The port defaults to 9092.
    #[syntax(default = vec!["localhost:9092".to_owned()])]
    pub brokers: Vec<String>,
    /// Settings of the connections to the brokers.
    #[syntax(squash)]
    pub client: KafkaClient,
    /// Topic of each signal that has no block of its own. Deprecated.
    pub topic: String,
    /// Encoding of each signal that has no block of its own. Deprecated. With `raw`, those signals are not
    /// exported, except for logs.
    pub encoding: String,
    /// Resource attribute whose value overrides the signal's topic.
    pub topic_from_attribute: String,
    /// Whether to write one message per trace, with the trace ID as its key.
    pub partition_traces_by_id: bool,
    /// Whether to write one message per resource of metrics, with a hash of its attributes as the key.
    pub partition_metrics_by_resource_attributes: bool,
    /// Whether to write one message per resource of logs, with a hash of its attributes as the key.
    pub partition_logs_by_resource_attributes: bool,
    /// Whether to write one message per trace of logs, with the trace ID as its key.
    pub partition_logs_by_trace_id: bool,
    /// Timeout of each request to a broker. 0 means 30 seconds.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// Keys of the request metadata that are copied to message headers.
    pub include_metadata_keys: Vec<String>,
    /// Topic and encoding of logs. The default topic is `otlp_logs`.
    #[syntax(block)]
    pub logs: Option<SignalTopic>,
    /// Topic and encoding of metrics. The default topic is `otlp_metrics`.
    #[syntax(block)]
    pub metrics: Option<SignalTopic>,
    /// Topic and encoding of traces. The default topic is `otlp_spans`.
    #[syntax(block)]
    pub traces: Option<SignalTopic>,
    /// Message size, acknowledgement and compression settings.
    #[syntax(block)]
    pub producer: Producer,
    /// Selects the partition of each message. The default is `sticky_key`.
    #[syntax(block)]
    pub record_partitioner: Option<RecordPartitioner>,
    /// Settings of the queue that buffers telemetry until it is sent. Each signal has its own queue.
    #[syntax(block)]
    pub sending_queue: SendingQueue,
    /// Retry settings for failed requests.
    #[syntax(block)]
    pub retry_on_failure: Retry,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The topic and the encoding of one signal.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct SignalTopic {
    /// Topic to write the signal to.
    pub topic: String,
    /// Key of the request metadata whose value overrides `topic` and `topic_from_attribute`.
    pub topic_from_metadata_key: String,
    /// `otlp_proto` (the default) or `otlp_json`. Logs also support `raw`, which writes each body as a
    /// message.
    pub encoding: String,
    /// Key of the request metadata whose value becomes the message key.
    pub message_key_from_metadata_key: String,
}

/// Message size, acknowledgement and compression settings.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Producer {
    /// Maximum size of a message before compression. Larger batches are split.
    #[syntax(default = 1_000_000_usize)]
    pub max_message_bytes: usize,
    /// Maximum size of a request to a broker, which `max_message_bytes` must not exceed. The default is that
    /// of the brokers' `socket.request.max.bytes`.
    #[syntax(default = 104_857_600_usize)]
    pub max_broker_write_bytes: usize,
    /// How long the messages of a partition wait for more, to fill a record batch.
    #[syntax(default = Duration::from_millis(10))]
    pub linger: Duration,
    /// Replicas that must store a message: 1 for the leader, -1 for all in-sync replicas, or 0 for none.
    #[syntax(default = 1_i32)]
    pub required_acks: i32,
    /// Compression of record batches.
    #[syntax(default = Compression::None)]
    pub compression: Compression,
    /// Has no effect: `sending_queue` limits the messages in flight.
    #[syntax(default = 10_000_i64, ignored)]
    pub flush_max_messages: i64,
    /// Whether brokers may create missing topics.
    #[syntax(default = true)]
    pub allow_auto_topic_creation: bool,
    /// Sets the compression level.
    #[syntax(block)]
    pub compression_params: CompressionLevel,
}

/// Sets the compression level.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CompressionLevel {
    /// Level from 1 to 9 for `gzip`, or to 22 for `zstd`, where levels above 12 are equivalent to 12. 0 and
    /// -1 select the standard level. Ignored for other algorithms.
    pub level: i32,
}

/// Selects the partition of each message. Exactly one strategy must be set.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RecordPartitioner {
    /// Whether to use the partitions in turn, regardless of keys.
    pub round_robin: bool,
    /// Not supported; use `round_robin`.
    pub least_backup: bool,
    /// Selects the partition by a hash of the key. Messages without a key are spread in batches.
    #[syntax(block)]
    pub sticky_key: Option<StickyKey>,
}

/// Selects the partition by a hash of the key.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct StickyKey {
    /// `sarama_compat` for FNV-1a, or `murmur2` for the hash of the Java client.
    #[syntax(default = "sarama_compat")]
    pub hasher: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.partition_logs_by_resource_attributes && self.partition_logs_by_trace_id {
            return Err(
                "set only one of partition_logs_by_resource_attributes and partition_logs_by_trace_id"
                    .to_owned(),
            );
        }
        Kind::ALL.into_iter().try_for_each(|kind| self.target(kind).map(drop))
    }

    fn partitioner(&self) -> Result<Partitioner, String> {
        let Some(block) = &self.record_partitioner else { return Ok(Partitioner::Sarama) };
        let hasher = block.sticky_key.as_ref().map(|sticky| sticky.hasher.as_str());
        let error = match (block.least_backup, block.round_robin, hasher) {
            (false, true, None) => return Ok(Partitioner::RoundRobin),
            (false, false, Some("sarama_compat")) => return Ok(Partitioner::Sarama),
            (false, false, Some("murmur2")) => return Ok(Partitioner::Murmur2),
            (false, false, Some(_)) => "hasher must be sarama_compat or murmur2",
            (false, _, _) => "set exactly one of sticky_key and round_robin",
            (true, _, _) => "least_backup is not supported; use round_robin",
        };
        Err(format!("record_partitioner: {error}"))
    }

    fn producer_config(&self) -> Result<ProducerConfig, String> {
        let producer = &self.producer;
        let max = producer.max_broker_write_bytes;
        if !(1..=max).contains(&producer.max_message_bytes) {
            return Err(format!(
                "producer: max_message_bytes must be between 1 and max_broker_write_bytes ({max})"
            ));
        }

        Ok(ProducerConfig {
            connection: self.client.connection(&self.brokers)?,
            timeout: if self.timeout.is_zero() { FALLBACK_TIMEOUT } else { self.timeout },
            acks: match producer.required_acks {
                0 => Acks::None,
                1 => Acks::Leader,
                -1 => Acks::All,
                other => return Err(format!("producer: required_acks is {other}; use 1, -1 or 0")),
            },
            compression: producer.compression,
            compression_level: match (producer.compression, producer.compression_params.level) {
                (Compression::Gzip, level @ 1..=9) | (Compression::Zstd, level @ 1..=22) => Some(level),
                (_, -1 | 0) | (Compression::None | Compression::Snappy | Compression::Lz4, _) => None,
                (algorithm, level) => {
                    return Err(format!(
                        "compression_params: invalid level {level} for {}",
                        algorithm.as_str()
                    ));
                }
            },
            max_message_bytes: producer.max_message_bytes,
            linger: producer.linger,
            partitioner: self.partitioner()?,
            creates_topics: producer.allow_auto_topic_creation,
        })
    }

    /// Returns `None` for a signal that the deprecated `encoding` excludes.
    fn kafka_target(&self, kind: Kind) -> Result<Option<KafkaTarget>, String> {
        let (block, default_topic) = match kind {
            Kind::Traces => (&self.traces, "otlp_spans"),
            Kind::Metrics => (&self.metrics, "otlp_metrics"),
            Kind::Logs => (&self.logs, "otlp_logs"),
        };
        let signal = block.clone().unwrap_or_else(|| SignalTopic {
            topic: self.topic.clone(),
            encoding: self.encoding.clone(),
            ..SignalTopic::default()
        });
        let name = kind.name();
        let encoding = match signal.encoding.as_str() {
            "" | "otlp_proto" => Encoding::OtlpProto,
            "otlp_json" => Encoding::OtlpJson,
            "raw" if kind == Kind::Logs => Encoding::Raw,
            "raw" if block.is_none() => return Ok(None),
            other => {
                return Err(format!(
                    "{name}: encoding {other:?} is not supported; use otlp_proto or otlp_json"
                ));
            }
        };
        let key = match kind {
            Kind::Traces if self.partition_traces_by_id => Key::TraceId,
            Kind::Logs if self.partition_logs_by_trace_id => Key::TraceId,
            Kind::Logs if self.partition_logs_by_resource_attributes => Key::Resource,
            Kind::Metrics if self.partition_metrics_by_resource_attributes => Key::Resource,
            _ => Key::Metadata,
        };
        if key != Key::Metadata && !signal.message_key_from_metadata_key.is_empty() {
            return Err(format!(
                "{name}: remove message_key_from_metadata_key or the partition_{name}_by argument"
            ));
        }
        let topic = if signal.topic.is_empty() { default_topic.to_owned() } else { signal.topic };
        Topics::check_name(&topic).map_err(|error| format!("{name}: {error}"))?;
        Ok(Some(KafkaTarget {
            kind,
            producer: self.producer_config()?,
            topic,
            topic_attribute: self.topic_from_attribute.clone(),
            topic_metadata: signal.topic_from_metadata_key,
            key_metadata: signal.message_key_from_metadata_key,
            header_metadata: self.include_metadata_keys.clone(),
            encoding,
            key,
        }))
    }

    fn target(&self, kind: Kind) -> Result<Option<Target>, String> {
        let Some(target) = self.kafka_target(kind)? else { return Ok(None) };
        let broker = self.brokers.first().map_or("", String::as_str);
        let url = HttpUrl::identifier("kafka", &format!("{broker}/{}", target.topic));
        Ok(Some(Target {
            kind,
            name: kind.name().to_owned(),
            address: String::new(),
            url: url.map_err(|error| format!("brokers: the first address {error}"))?,
            wire_format: WireFormat::Protobuf,
            compression: crate::client::Compression::None,
            level: None,
            timeout: self.timeout,
            http: HttpClientConfig::default(),
            auth: crate::auth::Client::default(),
            stores_cookies: false,
            queue: self.sending_queue.clone(),
            retry: self.retry_on_failure.clone(),
            transport: super::TransportConfig::Kafka(Box::new(target)),
            probe_start: ProbeStart::WithEndpoint,
            tenant: None,
        }))
    }
}

/// The `otelcol.exporter.kafka` component.
pub struct Kafka;

impl OtlpExporter for Kafka {
    const NAME: &'static str = "otelcol.exporter.kafka";
    type Arguments = Arguments;

    fn targets(arguments: &Arguments) -> Vec<Target> {
        // The arguments are already validated.
        Kind::ALL.into_iter().filter_map(|kind| arguments.target(kind).ok().flatten()).collect()
    }
}
