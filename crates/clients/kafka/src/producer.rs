//! A producer that connects on first use. Its caller owns the queue and the retries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer as _};
use tokio::sync::{Semaphore, oneshot};

use crate::client::{Client, Context, NativeProducer, SharedClient, blocking};
use crate::cluster::{self, ClusterState};
use crate::connection::{Connection, millis};
use crate::error::{Error, ErrorKind};
use crate::native::{MemoryCharge, Request};
use crate::report::{Acknowledgments, PendingReport};
use crate::seen_topics::SeenTopics;
use crate::topics::Topics;

/// The target size of a record batch.
const BATCH_BYTES: usize = 256 << 10;
/// The library's copies of messages are limited to this size, or to those of one call of [`Producer::send`].
const BUFFER_BYTES: u32 = 32 << 20;
/// The memory that the library needs for a message in addition to its content.
const MESSAGE_OVERHEAD: usize = 256;
/// The library's limit for a message includes its framing, whereas `max_message_bytes` does not.
const FRAMING_BYTES: usize = 64 << 10;
/// The library's highest compression level.
const MAX_COMPRESSION_LEVEL: i32 = 12;
/// How long brokers have to create a topic before its messages fail. Other data may wait behind them.
const TOPIC_CREATION_TIMEOUT: Duration = Duration::from_millis(500);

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
    /// How long a partition's messages wait for more, to fill a record batch.
    pub linger: Duration,
    /// The partitioning strategy.
    pub partitioner: Partitioner,
    /// Whether brokers may create missing topics.
    pub creates_topics: bool,
}

impl ProducerConfig {
    pub(crate) fn create_client(&self) -> Result<Client<NativeProducer>, Error> {
        let acks = match self.acks {
            Acks::None => "0",
            Acks::Leader => "1",
            Acks::All => "all",
        };
        let linger = self.linger.min(Duration::from_secs(900));
        let level = self.compression_level.map_or(-1, |level| level.min(MAX_COMPRESSION_LEVEL));
        let max_request_bytes = self.max_message_bytes.saturating_add(FRAMING_BYTES).min(1_000_000_000);
        let topic_timeout = if self.creates_topics { TOPIC_CREATION_TIMEOUT } else { Duration::ZERO };

        let mut properties = self.connection.properties(self.timeout)?;
        properties
            .set("acks", acks)
            .set("enable.idempotence", (self.acks == Acks::All).to_string())
            .set("compression.codec", self.compression.as_str())
            .set("compression.level", level.to_string())
            .set("linger.ms", linger.as_millis().to_string())
            .set("batch.size", BATCH_BYTES.min(self.max_message_bytes).to_string())
            .set("message.max.bytes", max_request_bytes.to_string())
            .set("request.timeout.ms", millis(self.timeout, 1, 900_000))
            .set("message.timeout.ms", millis(self.timeout + linger, linger.as_millis() + 1, 2_000_000_000))
            .set("allow.auto.create.topics", self.creates_topics.to_string())
            .set("topic.metadata.propagation.max.ms", topic_timeout.as_millis().to_string())
            // `Producer::buffer` is the limit, because it can wait for capacity.
            .set("queue.buffering.max.messages", "0")
            .set("queue.buffering.max.kbytes", i32::MAX.to_string());

        let mut context = Context::new(&self.connection);
        match self.partitioner {
            Partitioner::Sarama => properties.set("partitioner", "fnv1a_random"),
            Partitioner::Murmur2 => properties.set("partitioner", "murmur2_random"),
            Partitioner::RoundRobin => {
                context = context.with_round_robin();

                // Otherwise messages without a key would bypass the partitioner.
                properties.set("partitioner", "random").set("sticky.partitioning.linger.ms", "0")
            }
        };
        Client::new(&self.connection, properties, context)
    }
}

/// A message to produce.
#[derive(Clone, Debug, Default)]
pub struct Message {
    /// The topic.
    pub topic: String,
    /// The key.
    pub key: Option<Bytes>,
    /// The value.
    pub value: Bytes,
    /// The headers.
    pub headers: Vec<(String, Bytes)>,
}

impl Message {
    fn size(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.key.as_ref().map_or(0, Bytes::len) + self.value.len() + headers
    }
}

/// Whether a topic accepts messages without a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyPolicy {
    /// It accepts them.
    Optional,
    /// It rejects all of them, because it is compacted.
    Required,
    /// Its settings are not available, and it has not stored such a message recently.
    Unknown,
}

/// The failure of at least one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendError {
    /// The first failure.
    pub error: Error,
    /// The indexes of the messages that the brokers have stored nevertheless.
    pub delivered: Vec<usize>,
}

impl From<Error> for SendError {
    fn from(error: Error) -> Self {
        Self { error, delivered: Vec::new() }
    }
}

/// Sends messages to a Kafka cluster.
pub struct Producer {
    config: Arc<ProducerConfig>,
    client: SharedClient,
    /// One permit for each byte that the library may hold.
    buffer: Semaphore,
    /// The topics that the current client has seen.
    topics: Mutex<SeenTopics>,
}

impl Producer {
    /// Creates a producer without connecting.
    #[must_use]
    pub fn new(config: ProducerConfig) -> Self {
        let config = Arc::new(config);

        Self {
            client: SharedClient::new(Arc::clone(&config)),
            config,
            buffer: Semaphore::new(BUFFER_BYTES as usize),
            topics: Mutex::default(),
        }
    }

    /// Sends messages, and waits for their acknowledgements.
    ///
    /// # Errors
    /// If a message exceeds `max_message_bytes` or has an invalid topic, none is sent. Brokers reject whole
    /// record batches, so only the error of a single message shows that this message is at fault.
    pub fn send<'a>(&'a self, messages: &'a [Message]) -> BoxFuture<'a, Result<(), SendError>> {
        self.send_tracked(messages, Acknowledgments::default())
    }

    /// Like [`Self::send`], and adds the messages to `progress` while others still wait, even if the future
    /// is not polled. The result can name further messages as delivered.
    ///
    /// # Errors
    /// See [`Self::send`].
    pub fn send_tracked<'a>(
        &'a self,
        messages: &'a [Message],
        progress: Acknowledgments,
    ) -> BoxFuture<'a, Result<(), SendError>> {
        Box::pin(async move {
            for message in messages {
                self.check(message)?;
            }

            let has_too_many_topics = self.topics.lock().add(messages);
            if has_too_many_topics {
                self.client.reset().await;
            }

            let bytes = messages.iter().map(|message| message.size() + MESSAGE_OVERHEAD).sum();
            let permits = u32::try_from(bytes).map_or(BUFFER_BYTES, |bytes| bytes.min(BUFFER_BYTES));
            let result = self.deliver(messages, bytes, permits, &progress).await;

            // The batch may have been rejected for a message of a concurrent call. With all permits, this
            // message gets a batch of its own.
            let kind = result.as_ref().err().map(|failure| failure.error.kind());
            if messages.len() == 1 && matches!(kind, Some(ErrorKind::TooLarge | ErrorKind::Invalid)) {
                return self.deliver(messages, bytes, BUFFER_BYTES, &progress).await;
            }

            match result {
                Err(failure) if kind == Some(ErrorKind::Invalid) => {
                    Err(self.resend_keyed(messages, bytes, failure).await)
                }
                result => result,
            }
        })
    }

    /// Sends the rejected messages that have a key in batches of their own, because a compacted topic rejects
    /// every batch that has a message without one. Adds those that are delivered to `failure`.
    async fn resend_keyed(&self, messages: &[Message], bytes: usize, mut failure: SendError) -> SendError {
        let rejected = (0..messages.len()).filter(|index| failure.delivered.binary_search(index).is_err());
        let (keyed, keyless): (Vec<_>, Vec<_>) = rejected.partition(|index| messages[*index].key.is_some());
        if keyed.is_empty() || keyless.is_empty() {
            return failure;
        }

        let copies: Vec<Message> = keyed.iter().map(|index| messages[*index].clone()).collect();
        match self.deliver(&copies, bytes, BUFFER_BYTES, &Acknowledgments::default()).await {
            Ok(()) => failure.delivered.extend(keyed),
            Err(second) => failure.delivered.extend(second.delivered.iter().map(|copy| keyed[*copy])),
        }
        failure.delivered.sort_unstable();
        failure
    }

    /// Opens and authenticates a new connection, without sending a message.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub fn probe(&self) -> BoxFuture<'_, Result<(), Error>> {
        let config = Arc::clone(&self.config);

        Box::pin(blocking(move || {
            let client = cluster::create_client(&config.connection)?;
            ClusterState::fetch(&*client.native, &|_| false, Instant::now() + config.timeout).map(drop)
        }))
    }

    /// Returns whether a topic that has rejected a message without a key will reject all of them.
    pub fn key_policy<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, KeyPolicy> {
        Box::pin(async move {
            match self.cleanup_policy(topic).await {
                Ok(policy) if policy.contains("compact") => KeyPolicy::Required,
                Ok(_) => KeyPolicy::Optional,
                // Producers often lack the permission for this query.
                Err(_) if self.topics.lock().accepts_keyless(topic) => KeyPolicy::Optional,
                Err(_) => KeyPolicy::Unknown,
            }
        })
    }

    async fn cleanup_policy(&self, topic: &str) -> Result<String, Error> {
        let client = self.client.get().await?;
        let topic = topic.to_owned();
        let deadline = Instant::now() + self.config.timeout;

        blocking(move || Request::cleanup_policy(client.to_any(), &topic, deadline).wait(deadline)).await
    }

    fn check(&self, message: &Message) -> Result<(), Error> {
        let size = message.size();
        let max = self.config.max_message_bytes;
        if size > max {
            let message = format!("a message of {size} bytes exceeds max_message_bytes ({max})");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        Topics::check_name(&message.topic).map_err(|message| Error::new(ErrorKind::Invalid, message))
    }

    async fn deliver(
        &self,
        messages: &[Message],
        bytes: usize,
        permits: u32,
        progress: &Acknowledgments,
    ) -> Result<(), SendError> {
        // The semaphore is never closed.
        let _permits = self.buffer.acquire_many(permits).await;
        let _charge = MemoryCharge::new(bytes);

        let client = self.client.get().await?;
        let mut reports = Vec::with_capacity(messages.len());
        for (index, message) in messages.iter().enumerate() {
            let (sender, report) = oneshot::channel();
            reports.push(report);
            enqueue(
                client.native(),
                message,
                PendingReport { index, acknowledgments: progress.clone(), sender },
            );
        }

        let mut delivered = Vec::new();
        let mut first_failure = None;
        for (index, report) in reports.into_iter().enumerate() {
            match report.await.unwrap_or(Err(Code::Fail)) {
                Ok(()) => delivered.push(index),
                Err(code) => first_failure = first_failure.or(Some((index, code))),
            }
        }

        self.topics.lock().record_stored(delivered.iter().map(|index| &messages[*index]));

        let context = client.native().context();
        let Some((index, code)) = first_failure else {
            context.clear_error();
            return Ok(());
        };

        // The library retries a message until it times out, so the cause is that of the connection.
        let cause = context.last_error().filter(|_| code == Code::MessageTimedOut);
        let error =
            cause.unwrap_or_else(|| Error::from(code).context(format!("topic {}", messages[index].topic)));
        Err(SendError { error, delivered })
    }
}

/// Passes a copy of a message to the library.
fn enqueue(client: &NativeProducer, message: &Message, report: PendingReport) {
    let mut record = BaseRecord::<[u8], [u8], _>::with_opaque_to(&message.topic, Box::new(report));
    record.payload = Some(&message.value);
    record.key = message.key.as_deref();
    for (name, value) in &message.headers {
        let headers = record.headers.take().unwrap_or_else(OwnedHeaders::new);
        record.headers = Some(headers.insert(Header { key: name, value: Some(&value[..]) }));
    }

    if let Err((error, record)) = client.send(record) {
        record.delivery_opaque.complete(Err(error.rdkafka_error_code().unwrap_or(Code::Fail)));
    }
}
