//! A producer that connects on first use. Its caller owns the queue and the retries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use krafka::KrafkaError;
use krafka::error::ErrorCode;
use krafka::producer::RoundRobinPartitioner;
use tokio::sync::OnceCell;

use crate::connection::{Connection, TlsReloader, describe};
use crate::topics::Topics;

/// The target size of a record batch.
const BATCH_BYTES: usize = 256 << 10;
/// The minimum size of the library's send buffer.
const BUFFER_BYTES: usize = 32 << 20;
const LINGER: Duration = Duration::from_millis(2);

/// The replicas that must store a message before it counts as delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// None: the broker does not respond.
    None,
    /// The partition's leader.
    Leader,
    /// All in-sync replicas.
    All,
}

syntax::text_enum! {
    /// The compression of record batches.
    pub enum Compression {
        /// No compression.
        None = "none",
        /// gzip.
        Gzip = "gzip",
        /// Snappy.
        Snappy = "snappy",
        /// LZ4.
        Lz4 = "lz4",
        /// zstd.
        Zstd = "zstd",
    }
}

/// How a message is assigned to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// By the FNV-1a hash of the key, as in the Go client Sarama.
    Sarama,
    /// By the Murmur2 hash of the key, as in the Java client.
    Murmur2,
    /// In turn, regardless of the key.
    RoundRobin,
}

/// The settings of a producer.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerConfig {
    /// The connection settings.
    pub connection: Connection,
    /// The timeout of a request. Must be positive.
    pub timeout: Duration,
    /// The required acknowledgements.
    pub acks: Acks,
    /// The compression algorithm.
    pub compression: Compression,
    /// The compression level, for gzip and zstd only.
    pub compression_level: Option<i32>,
    /// The maximum size of a message's key, value and headers.
    pub max_message_bytes: usize,
    /// The partitioning strategy.
    pub partitioner: Partitioner,
    /// Whether brokers may create missing topics.
    pub creates_topics: bool,
}

/// A message to produce.
#[derive(Debug)]
pub struct Message {
    /// The topic.
    pub topic: String,
    /// The key.
    pub key: Option<Bytes>,
    /// The value.
    pub value: Bytes,
    /// The headers.
    pub headers: Vec<(String, Bytes)>,
    is_delivered: AtomicBool,
}

impl Message {
    /// Creates an undelivered message.
    #[must_use]
    pub fn new(topic: String, key: Option<Bytes>, value: Bytes, headers: Vec<(String, Bytes)>) -> Self {
        Self { topic, key, value, headers, is_delivered: AtomicBool::new(false) }
    }

    fn size(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.key.as_ref().map_or(0, Bytes::len) + self.value.len() + headers
    }
}

/// The failure of at least one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendError {
    /// The kind of failure.
    pub kind: SendErrorKind,
    /// The cause and the remedy.
    pub message: String,
}

/// The kinds of [`SendError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendErrorKind {
    /// A message exceeds a size limit.
    TooLarge,
    /// A message is invalid, so a retry cannot succeed.
    Invalid,
    /// Authentication or authorization failed.
    Denied,
    /// Any other failure. A retry may succeed.
    Unavailable,
}

fn send_error(error: KrafkaError) -> SendError {
    let kind = match &error {
        KrafkaError::Auth { .. } => SendErrorKind::Denied,
        KrafkaError::Broker { code, .. } => match code {
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => SendErrorKind::TooLarge,
            ErrorCode::InvalidRecord | ErrorCode::InvalidTopic => SendErrorKind::Invalid,
            ErrorCode::SaslAuthenticationFailed
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => SendErrorKind::Denied,
            _ => SendErrorKind::Unavailable,
        },
        _ => SendErrorKind::Unavailable,
    };
    SendError { kind, message: describe(&error) }
}

/// Sends messages to a Kafka cluster.
pub struct Producer {
    config: ProducerConfig,
    client: OnceCell<(krafka::producer::Producer, TlsReloader)>,
}

impl Producer {
    /// Creates a producer without connecting.
    #[must_use]
    pub fn new(config: ProducerConfig) -> Self {
        Self { config, client: OnceCell::new() }
    }

    /// Sends the messages that an earlier call has not delivered, and waits for their acknowledgements. If a
    /// message is too large or has an invalid topic, none is sent.
    pub fn send<'a>(&'a self, messages: &'a [Message]) -> BoxFuture<'a, Result<(), SendError>> {
        Box::pin(async move {
            for message in messages {
                self.check(message)?;
            }
            self.send_checked(messages).await.map_err(send_error)
        })
    }

    /// Opens and authenticates a new connection, without sending a message.
    pub fn probe(&self) -> BoxFuture<'_, Result<(), SendError>> {
        let ProducerConfig { connection, timeout, creates_topics, .. } = &self.config;
        Box::pin(
            async move { connection.connect(*timeout, *creates_topics).await.map(drop).map_err(send_error) },
        )
    }

    fn check(&self, message: &Message) -> Result<(), SendError> {
        let (size, max) = (message.size(), self.config.max_message_bytes);
        if size > max {
            let message = format!("a message of {size} bytes exceeds max_message_bytes ({max})");
            return Err(SendError { kind: SendErrorKind::TooLarge, message });
        }
        Topics::check_name(&message.topic)
            .map_err(|message| SendError { kind: SendErrorKind::Invalid, message })
    }

    async fn send_checked(&self, messages: &[Message]) -> Result<(), KrafkaError> {
        let (client, _) = self.client.get_or_try_init(|| self.connect()).await?;
        let (mut deliveries, mut result) = (Vec::new(), Ok(()));
        for message in messages {
            if message.is_delivered.load(Ordering::Relaxed) {
                continue;
            }
            match self.enqueue(client, message).await {
                Ok(delivery) => deliveries.push((message, delivery)),
                Err(error) => {
                    result = Err(error);
                    break;
                }
            }
        }
        for (message, delivery) in deliveries {
            match delivery.await {
                Ok(_) => message.is_delivered.store(true, Ordering::Relaxed),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    async fn enqueue(
        &self,
        client: &krafka::producer::Producer,
        message: &Message,
    ) -> Result<krafka::producer::DeliveryHandle, KrafkaError> {
        let mut record = krafka::Record::new(message.topic.as_str(), message.value.clone());
        for (name, value) in &message.headers {
            record = record.header(name.as_str(), value.clone());
        }
        if let Some(key) = &message.key {
            record = record.key(key.clone());
            if self.config.partitioner == Partitioner::Sarama {
                let partitions = client.partitions_for(&message.topic).await?.len();
                record = record.partition(sarama_partition(key, partitions));
            }
        }
        client.enqueue(record).await
    }

    async fn connect(&self) -> Result<(krafka::producer::Producer, TlsReloader), KrafkaError> {
        let config = &self.config;
        let (kafka, tls_reloader) = config.connection.connect(config.timeout, config.creates_topics).await?;
        let mut builder = kafka
            .producer()
            .acks(match config.acks {
                Acks::None => krafka::producer::Acks::None,
                Acks::Leader => krafka::producer::Acks::Leader,
                Acks::All => krafka::producer::Acks::All,
            })
            .idempotent(config.acks == Acks::All)
            .compression(match config.compression {
                Compression::None => krafka::Compression::None,
                Compression::Gzip => krafka::Compression::Gzip,
                Compression::Snappy => krafka::Compression::Snappy,
                Compression::Lz4 => krafka::Compression::Lz4,
                Compression::Zstd => krafka::Compression::Zstd,
            })
            .compression_level(config.compression_level)
            .batch_size(BATCH_BYTES.min(config.max_message_bytes))
            .buffer_memory(BUFFER_BYTES.max(config.max_message_bytes.saturating_mul(2)))
            .linger(LINGER)
            .delivery_timeout(config.timeout + LINGER)
            .max_block(config.timeout)
            .metrics_push(false);
        if config.partitioner == Partitioner::RoundRobin {
            builder = builder.partitioner(RoundRobinPartitioner::new());
        }
        Ok((builder.build().await?, tls_reloader))
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        let (Some((client, _)), Ok(_)) = (self.client.take(), tokio::runtime::Handle::try_current()) else {
            return;
        };
        // The caller's queue keeps unacknowledged messages, so the result does not matter.
        let options = krafka::CloseOptions::new().timeout(Duration::from_secs(1));
        attribution::spawn(async move { client.close_with(options).await.is_ok() });
    }
}

/// Sarama interprets the hash as a signed number and takes the absolute value of the remainder.
fn sarama_partition(key: &[u8], partitions: usize) -> i32 {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    (key.iter().fold(0x811c_9dc5, step) as i32 % partitions.max(1) as i32).abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sarama_partition_uses_signed_fnv1a() {
        // FNV-1a of "a" is 0xe40c292c, which is -468965076 as a signed number.
        assert_eq!(sarama_partition(b"a", 1000), 76);
    }

    #[test]
    fn topic_that_brokers_reject_is_not_retried() {
        let error = send_error(KrafkaError::broker(ErrorCode::InvalidTopic, "__consumer_offsets"));
        assert_eq!(error.kind, SendErrorKind::Invalid);
    }

    #[tokio::test]
    async fn invalid_messages_fail_before_connecting() {
        let producer = Producer::new(ProducerConfig {
            connection: Connection::new(Vec::new()),
            timeout: Duration::from_secs(1),
            acks: Acks::Leader,
            compression: Compression::None,
            compression_level: None,
            max_message_bytes: 4,
            partitioner: Partitioner::Sarama,
            creates_topics: false,
        });
        for (topic, value, kind) in
            [("a", "12345", SendErrorKind::TooLarge), ("a b", "1", SendErrorKind::Invalid)]
        {
            let messages = [Message::new(topic.to_owned(), None, Bytes::from(value), Vec::new())];
            assert_eq!(producer.send(&messages).await.unwrap_err().kind, kind);
        }
    }

    #[test]
    fn broker_errors_are_classified() {
        for (code, kind) in [
            (ErrorCode::MessageTooLarge, SendErrorKind::TooLarge),
            (ErrorCode::RecordListTooLarge, SendErrorKind::TooLarge),
            (ErrorCode::InvalidRecord, SendErrorKind::Invalid),
            (ErrorCode::InvalidTopic, SendErrorKind::Invalid),
            (ErrorCode::SaslAuthenticationFailed, SendErrorKind::Denied),
            (ErrorCode::TopicAuthorizationFailed, SendErrorKind::Denied),
            (ErrorCode::ClusterAuthorizationFailed, SendErrorKind::Denied),
            (ErrorCode::CorruptMessage, SendErrorKind::Unavailable),
            (ErrorCode::NotEnoughReplicas, SendErrorKind::Unavailable),
            (ErrorCode::NotLeaderForPartition, SendErrorKind::Unavailable),
            (ErrorCode::RequestTimedOut, SendErrorKind::Unavailable),
            (ErrorCode::UnknownTopicOrPartition, SendErrorKind::Unavailable),
        ] {
            assert_eq!(send_error(KrafkaError::broker(code, "")).kind, kind, "{code:?}");
        }
        assert_eq!(send_error(KrafkaError::auth("")).kind, SendErrorKind::Denied);
        assert_eq!(send_error(KrafkaError::timeout("produce")).kind, SendErrorKind::Unavailable);
    }
}
