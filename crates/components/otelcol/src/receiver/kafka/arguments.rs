//! The arguments of `otelcol.receiver.kafka`.

use std::time::Duration;

use kafka::{Assignor, ConsumerConfig, Topics};
use otlp::Kind;
use syntax::Block;

use super::decode::Decoder;
use crate::Output;
use crate::kafka_client::KafkaClient;
use crate::output::DebugMetrics;

/// Reads traces, metrics and logs from Kafka topics as a member of a consumer group.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Bootstrap brokers, as `host:port`. The port defaults to 9092.
    #[syntax(required)]
    pub brokers: Vec<String>,
    /// Settings of the connections to the brokers.
    #[syntax(squash)]
    pub client: KafkaClient,
    /// Consumer group. Its members share the partitions.
    #[syntax(default = "otel-collector")]
    pub group_id: String,
    /// ID for static group membership. If several signals are read, each appends its name to the ID.
    pub group_instance_id: String,
    /// Assignment strategy: `range`, `roundrobin` or `cooperative-sticky`. `sticky` is equivalent to
    /// `roundrobin`.
    #[syntax(default = "range")]
    pub group_rebalance_strategy: String,
    /// Assignment strategies in order of preference, of which the group uses one that all members offer.
    /// Overrides `group_rebalance_strategy`.
    pub group_rebalance_strategies: Vec<String>,
    /// Where a newly configured topic without committed offsets starts: `latest` or `earliest`.
    #[syntax(default = "latest")]
    pub initial_offset: String,
    /// How long the group waits for a heartbeat before it reassigns this member's partitions.
    #[syntax(default = Duration::from_secs(10))]
    pub session_timeout: Duration,
    /// Interval between heartbeats. Must be less than `session_timeout`.
    #[syntax(default = Duration::from_secs(3))]
    pub heartbeat_interval: Duration,
    /// Has no effect, as in Alloy. Set `encoding` in the `logs`, `metrics` and `traces` blocks.
    #[syntax(ignored)]
    pub encoding: String,
    /// Number of bytes that a broker waits for before it responds to a fetch request.
    #[syntax(default = 1_i32)]
    pub min_fetch_size: i32,
    /// Maximum size of a fetch response in bytes. A larger record batch is still fetched.
    #[syntax(default = 1_048_576_i32)]
    pub max_fetch_size: i32,
    /// Maximum size of one partition's data in a fetch response, in bytes. It grows, up to `max_fetch_size`,
    /// if the partition's batches have to wait for memory.
    #[syntax(default = 1_048_576_i32)]
    pub max_partition_fetch_size: i32,
    /// How long a broker waits for `min_fetch_size`.
    #[syntax(default = Duration::from_millis(250))]
    pub max_fetch_wait: Duration,
    /// Rack of this collector, for fetching from the closest replica.
    pub rack_id: String,
    /// Has no effect: leader epochs are used if the broker provides them.
    #[syntax(default = true, ignored)]
    pub use_leader_epoch: bool,
    /// Topics and encoding of logs. The default topic is `otlp_logs`.
    #[syntax(block)]
    pub logs: SignalTopics,
    /// Topics and encoding of metrics. The default topic is `otlp_metrics`.
    #[syntax(block)]
    pub metrics: SignalTopics,
    /// Topics and encoding of traces. The default topic is `otlp_spans`.
    #[syntax(block)]
    pub traces: SignalTopics,
    /// Settings for offset commits.
    #[syntax(block)]
    pub autocommit: AutoCommit,
    /// Has no effect: an offset is always committed after its data is delivered or on disk.
    #[syntax(block, ignored)]
    pub message_marking: MessageMarking,
    /// Copies message headers to resource attributes.
    #[syntax(block)]
    pub header_extraction: HeaderExtraction,
    /// Has no effect: fetching pauses until the downstream components have capacity.
    #[syntax(block, ignored)]
    pub error_backoff: ErrorBackoff,
    /// The components that receive the telemetry. A signal without any is not read.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: only the per-partition metrics have high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The topics and the encoding of one signal.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SignalTopics {
    /// A single topic, which overrides `topics`. Deprecated.
    pub topic: String,
    /// Topics to read. An entry that starts with `^` is a regular expression.
    pub topics: Vec<String>,
    /// Regular expressions for topics that are not read.
    pub exclude_topics: Vec<String>,
    /// `otlp_proto` or `otlp_json`. Traces also support `jaeger_proto`, `zipkin_proto`, `zipkin_json` and
    /// `zipkin_thrift`, and logs support `raw`, `json`, `text` and `text_CHARSET`.
    #[syntax(default = "otlp_proto")]
    pub encoding: String,
}

/// Settings for offset commits.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AutoCommit {
    /// Whether to commit every `interval`. If `false`, acknowledged offsets are committed after each fetch.
    #[syntax(default = true)]
    pub enable: bool,
    /// Interval between commits.
    #[syntax(default = Duration::from_secs(1))]
    pub interval: Duration,
}

/// Has no effect: an offset is always committed after its data is delivered or on disk.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MessageMarking {
    /// Has no effect: offsets are never committed before processing.
    pub after_execution: bool,
    /// Has no effect: malformed messages are always counted and skipped.
    pub include_unsuccessful: bool,
}

/// Copies message headers to resource attributes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HeaderExtraction {
    /// Whether to copy the listed headers.
    pub extract_headers: bool,
    /// Names of the headers. Each becomes the attribute `kafka.header.NAME`.
    pub headers: Vec<String>,
}

/// Has no effect: fetching pauses until the downstream components have capacity.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ErrorBackoff {
    /// Has no effect: backpressure always applies.
    pub enabled: bool,
    /// Has no effect: capacity is checked continuously.
    pub initial_interval: Duration,
    /// Has no effect: capacity is checked continuously.
    pub randomization_factor: f64,
    /// Has no effect: capacity is checked continuously.
    pub multiplier: f64,
    /// Has no effect: capacity is checked continuously.
    pub max_interval: Duration,
    /// Has no effect: fetching pauses without a time limit.
    pub max_elapsed_time: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        Kind::ALL.into_iter().try_for_each(|kind| self.signal(kind).map(drop))
    }

    fn assignors(&self) -> Result<Vec<Assignor>, String> {
        let (argument, names) = match &self.group_rebalance_strategies[..] {
            [] => ("group_rebalance_strategy", std::slice::from_ref(&self.group_rebalance_strategy)),
            names => ("group_rebalance_strategies", names),
        };

        let assignors = names.iter().map(|name| match name.as_str() {
            "range" => Ok(Assignor::Range),
            "roundrobin" | "sticky" => Ok(Assignor::RoundRobin),
            "cooperative-sticky" => Ok(Assignor::CooperativeSticky),
            _ => Err(format!(
                "{argument} {name:?} is not one of range, roundrobin, sticky, cooperative-sticky"
            )),
        });
        assignors.collect()
    }

    /// Returns the consumer settings and the decoder of a signal.
    pub(super) fn signal(&self, kind: Kind) -> Result<(ConsumerConfig, Decoder), String> {
        let (signal, default_topic) = match kind {
            Kind::Traces => (&self.traces, "otlp_spans"),
            Kind::Metrics => (&self.metrics, "otlp_metrics"),
            Kind::Logs => (&self.logs, "otlp_logs"),
        };
        let names = match (signal.topic.as_str(), signal.topics.is_empty()) {
            ("", true) => vec![default_topic.to_owned()],
            ("", false) => signal.topics.clone(),
            (topic, _) => vec![topic.to_owned()],
        };
        let in_block = |error: String| format!("{}: {error}", kind.name());
        let topics = Topics::new(&names, &signal.exclude_topics).map_err(in_block)?;
        let decoder = Decoder::new(kind, &signal.encoding).map_err(in_block)?;
        let mut config = ConsumerConfig::new(self.client.connection(&self.brokers)?, topics, &self.group_id);
        config.assignors = self.assignors()?;
        config.starts_at_earliest = match self.initial_offset.as_str() {
            "earliest" => true,
            "latest" => false,
            other => return Err(format!("initial_offset {other:?} is not one of latest, earliest")),
        };
        config.group_instance_id.clone_from(&self.group_instance_id);
        // Each signal is a member of its own, and members with the same ID would fence each other.
        let signals = Kind::ALL.into_iter().filter(|kind| self.output.accepts(*kind)).count();
        if signals > 1 && !self.group_instance_id.is_empty() {
            config.group_instance_id = format!("{}-{}", self.group_instance_id, kind.name());
        }
        config.rack_id.clone_from(&self.rack_id);
        config.session_timeout = self.session_timeout;
        config.heartbeat_interval = self.heartbeat_interval;
        config.commit_interval =
            if self.autocommit.enable { self.autocommit.interval } else { Duration::ZERO };
        config.min_fetch_bytes = self.min_fetch_size;
        config.max_fetch_bytes = self.max_fetch_size;
        config.max_partition_fetch_bytes = self.max_partition_fetch_size;
        config.max_fetch_wait = self.max_fetch_wait;
        config.check()?;
        Ok((config, decoder))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assignors(settings: &str) -> Result<Vec<Assignor>, String> {
        let body =
            format!("brokers = [\"localhost\"]\nprotocol_version = \"2.4.0\"\noutput {{}}\n{settings}");
        let arguments: Arguments =
            syntax::decode_str(&body, &syntax::Scope::new()).map_err(|error| error.to_string())?;
        arguments.assignors()
    }

    #[test]
    fn list_of_strategies_overrides_the_single_one() {
        assert_eq!(assignors(""), Ok(vec![Assignor::Range]));
        assert_eq!(
            assignors("group_rebalance_strategies = [\"cooperative-sticky\", \"sticky\"]"),
            Ok(vec![Assignor::CooperativeSticky, Assignor::RoundRobin])
        );

        let error = assignors("group_rebalance_strategies = [\"fair\"]").unwrap_err();
        assert!(error.contains("group_rebalance_strategies \"fair\" is not one of"), "{error}");
    }
}
