//! Creates the library's clients, and receives their callbacks.

use std::collections::HashMap;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::client::OAuthToken;
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::producer::{
    DeliveryResult, PARTITION_UA, Producer as _, ProducerContext, PurgeConfig, ThreadedProducer,
};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientConfig, ClientContext, Statistics, TopicPartitionList};
use tokio::runtime::Handle;

use crate::connection::{Connection, Sasl};
use crate::error::Error;
use crate::native::AnyClient;
use crate::producer::ProducerConfig;
use crate::report::PendingReport;
use crate::tls::{self, Certificates};
use crate::token::{self, TokenError};

/// How often a [`SharedClient`] reads the certificate files again.
const TLS_RELOAD_INTERVAL: Duration = Duration::from_secs(60);
/// The time limit for obtaining a token. The thread that polls the client waits meanwhile.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) type NativeConsumer = BaseConsumer<Context>;
pub(crate) type NativeProducer = ThreadedProducer<Context, RoundRobin>;

/// An event of a consumer. The library waits until a change of the assignment has been applied.
pub(crate) enum Event {
    Assign(TopicPartitionList),
    Revoke(TopicPartitionList),
    Statistics(Box<Statistics>),
}

/// The receiver of a client's callbacks, which run while the client is polled.
pub(crate) struct Context {
    sasl: Option<Sasl>,
    runtime: Handle,
    /// Operations only time out, so their cause is taken from here.
    last_error: Mutex<Option<Error>>,
    /// Why the last token could not be fetched. librdkafka reports only the text of that error.
    token_failure: Mutex<Option<net::ErrorKind>>,
    events: Option<mpsc::Sender<Event>>,
    partitioner: Option<RoundRobin>,
}

impl Context {
    /// Must be called in the context of a Tokio runtime.
    pub(crate) fn new(connection: &Connection) -> Self {
        Self {
            sasl: connection.sasl.clone(),
            runtime: Handle::current(),
            last_error: Mutex::default(),
            token_failure: Mutex::default(),
            events: None,
            partitioner: None,
        }
    }

    pub(crate) fn with_events(self, events: mpsc::Sender<Event>) -> Self {
        Self { events: Some(events), ..self }
    }

    pub(crate) fn with_round_robin(self) -> Self {
        Self { partitioner: Some(RoundRobin::default()), ..self }
    }

    /// Returns the last error since [`Self::clear_error`].
    pub(crate) fn last_error(&self) -> Option<Error> {
        self.last_error.lock().clone()
    }

    pub(crate) fn clear_error(&self) {
        *self.last_error.lock() = None;
    }

    fn emit(&self, event: Event) {
        if let Some(events) = &self.events {
            // The receiver is gone only after the consumer has been closed.
            drop(events.send(event));
        }
    }
}

impl ClientContext for Context {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    /// The library logs every failed attempt. Components report each failure once, from their health.
    fn log(&self, _: RDKafkaLogLevel, facility: &str, detail: &str) {
        tracing::debug!(facility, detail, "received a log message from librdkafka");
    }

    fn stats(&self, statistics: Statistics) {
        self.emit(Event::Statistics(Box::new(statistics)));
    }

    fn error(&self, error: KafkaError, reason: &str) {
        let code = error.rdkafka_error_code().unwrap_or(Code::Fail);
        let mut last_error = self.last_error.lock();

        // This summary follows the errors of the individual brokers, which name the cause.
        if code != Code::AllBrokersDown || last_error.is_none() {
            let error = Error::with_reason(code, reason);
            *last_error = Some(match *self.token_failure.lock() {
                Some(cause) if code == Code::Authentication => error.with_cause(cause),
                _ => error,
            });
        }
    }

    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, TokenError> {
        let sasl = self.sasl.as_ref().ok_or("SASL is not configured")?;
        let token =
            self.runtime.block_on(async { tokio::time::timeout(TOKEN_TIMEOUT, token::fetch(sasl)).await })?;

        *self.token_failure.lock() = token.as_ref().err().map(|error| net::classify(&**error));
        token
    }
}

impl ConsumerContext for Context {
    fn rebalance(&self, _: &NativeConsumer, kind: RDKafkaRespErr, partitions: &mut TopicPartitionList) {
        self.emit(match kind {
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS => Event::Assign(partitions.clone()),
            _ => Event::Revoke(partitions.clone()),
        });
    }
}

impl ProducerContext<RoundRobin> for Context {
    type DeliveryOpaque = Box<PendingReport>;

    fn delivery(&self, result: &DeliveryResult<'_>, report: Self::DeliveryOpaque) {
        let result = match result {
            Ok(_) => Ok(()),
            Err((error, _)) => Err(error.rdkafka_error_code().unwrap_or(Code::Fail)),
        };

        report.complete(result);
    }

    fn get_custom_partitioner(&self) -> Option<&RoundRobin> {
        self.partitioner.as_ref()
    }
}

/// Uses the partitions of each topic in turn, and skips those without a leader.
#[derive(Default)]
pub(crate) struct RoundRobin {
    last_partitions: Mutex<HashMap<String, i32>>,
}

impl rdkafka::producer::Partitioner for RoundRobin {
    fn partition(
        &self,
        topic: &str,
        _: Option<&[u8]>,
        count: i32,
        is_available: impl Fn(i32) -> bool,
    ) -> i32 {
        let mut last_partitions = self.last_partitions.lock();
        let last = last_partitions.entry(topic.to_owned()).or_insert(PARTITION_UA);

        for _ in 0..count {
            *last = (*last + 1) % count;
            if is_available(*last) {
                break;
            }
        }
        *last
    }
}

/// One of the library's clients, with the certificates that it was created with.
pub(crate) struct Client<T> {
    pub(crate) native: Arc<T>,
    certificates: Option<Certificates>,
}

impl<T: FromClientConfigAndContext<Context>> Client<T> {
    /// Creates a client, which connects in the background. Reads files.
    pub(crate) fn new(
        connection: &Connection,
        mut properties: ClientConfig,
        context: Context,
    ) -> Result<Self, Error> {
        let Some(tls) = &connection.tls else {
            return Ok(Self {
                native: Arc::new(properties.create_with_context(context)?),
                certificates: None,
            });
        };

        let certificates = Certificates::read(tls)?;
        certificates.configure(connection.include_system_roots, &mut properties);
        let handshake = tls::configure_handshake(tls, &connection.tls_policy, &mut properties);

        let native = handshake.apply(|| properties.create_with_context(context))?;
        Ok(Self { native: Arc::new(native), certificates: Some(certificates) })
    }

    /// Returns whether the files contain other, valid certificates. Only a new client can use them.
    pub(crate) fn has_outdated_certificates(&self, connection: &Connection) -> bool {
        let Some(tls) = &connection.tls else { return false };
        if Certificates::read(tls).ok() == self.certificates {
            return false;
        }

        // A client without brokers checks the files, which may be halfway through a rotation.
        let mut properties = ClientConfig::new();
        properties.set("security.protocol", "ssl");
        let trial = Client::<NativeConsumer>::new(connection, properties, Context::new(connection));
        if let Err(error) = &trial {
            tracing::warn!(%error, "failed to reload the TLS files for Kafka; using the previous ones");
        }
        trial.is_ok()
    }
}

/// A producer that is destroyed on another thread, because that waits for the library's threads.
pub(crate) struct Detached {
    client: Client<NativeProducer>,
    /// Dropped after `client`, so that it is the last reference.
    _last_reference: DropOnThread,
}

impl Detached {
    pub(crate) fn new(client: Client<NativeProducer>) -> Self {
        Self { _last_reference: DropOnThread(Some(Arc::clone(&client.native))), client }
    }

    pub(crate) fn native(&self) -> &NativeProducer {
        &self.client.native
    }

    pub(crate) fn to_any(&self) -> Arc<dyn AnyClient> {
        Arc::<NativeProducer>::clone(&self.client.native)
    }
}

impl Drop for Detached {
    /// No caller waits for the remaining messages, so their queue will send them again. The library would
    /// keep sending them until the other thread has destroyed it.
    fn drop(&mut self) {
        self.native().purge(PurgeConfig::default().queue().inflight().non_blocking());
    }
}

struct DropOnThread(Option<Arc<NativeProducer>>);

impl Drop for DropOnThread {
    fn drop(&mut self) {
        let producer = self.0.take();

        // If the thread cannot start, the closure and its producer are dropped here.
        drop(std::thread::Builder::new().name("kafka-close".to_owned()).spawn(move || drop(producer)));
    }
}

/// The client of a producer. It is created on first use, and again after a fatal error or a change of the
/// certificates.
pub(crate) struct SharedClient {
    config: Arc<ProducerConfig>,
    /// The client, and the time at which its certificates were last compared with the files.
    current: tokio::sync::Mutex<Option<(Arc<Detached>, Instant)>>,
}

impl SharedClient {
    pub(crate) fn new(config: Arc<ProducerConfig>) -> Self {
        Self { config, current: tokio::sync::Mutex::default() }
    }

    /// Returns the current client.
    pub(crate) async fn get(&self) -> Result<Arc<Detached>, Error> {
        let mut current = self.current.lock().await;
        current.take_if(|(client, _)| client.native().client().fatal_error().is_some());

        if let Some((client, checked_at)) = &*current
            && checked_at.elapsed() < TLS_RELOAD_INTERVAL
        {
            return Ok(Arc::clone(client));
        }

        let previous = current.as_ref().map(|(client, _)| Arc::clone(client));
        let config = Arc::clone(&self.config);
        let client = blocking(move || match previous {
            Some(client) if !client.client.has_outdated_certificates(&config.connection) => Ok(client),
            _ => Ok(Arc::new(Detached::new(config.create_client()?))),
        })
        .await?;

        *current = Some((Arc::clone(&client), Instant::now()));
        Ok(client)
    }

    /// Makes the next call of [`Self::get`] create a new client.
    pub(crate) async fn reset(&self) {
        *self.current.lock().await = None;
    }
}

/// Runs a blocking call of the library outside the async threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    attribution::spawn_blocking(work).await.map_err(|error| Error::unavailable(error.to_string()))?
}
