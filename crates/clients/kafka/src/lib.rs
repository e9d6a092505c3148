//! A Kafka client for components: connection settings, an at-least-once group consumer, a producer, and
//! queries about a cluster.
//!
//! No other crate depends on librdkafka (docs/development/design/logs.md#kafka).

mod client;
mod cluster;
mod connection;
mod consumer;
mod error;
mod native;
mod producer;
mod report;
mod seen_topics;
mod tls;
mod token;
mod topics;

pub use cluster::{ClusterState, GroupState, Inspector, PartitionState, Selection};
pub use connection::{Connection, Sasl};
pub use consumer::{
    Assignor, ConsumerConfig, ConsumerMetrics, Handler, Health, Record, Records, Source, consume_until,
};
pub use error::{Error, ErrorKind};
pub use producer::{Acks, Compression, KeyPolicy, Message, Partitioner, Producer, ProducerConfig, SendError};
pub use report::Acknowledgments;
pub use topics::{TopicPartition, Topics};
