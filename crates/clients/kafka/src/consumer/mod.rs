//! The interface of the group consumer, and the thread that runs it.

mod assignment;
mod config;
mod first_start;
mod health;
mod limits;
mod listing;
mod metrics;
mod offsets;
mod partition;
mod reader;
mod session;

use std::sync::Arc;
use std::time::{Duration, Instant};

use attribution::CostOwner;
use bytes::Bytes;
use futures_util::future::join_all;
use model::Receipt;
use pacing::{Backoff, Jitter};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub use self::config::{Assignor, ConsumerConfig};
use self::first_start::FirstStart;
pub use self::health::Health;
use self::health::Reporter;
pub use self::metrics::ConsumerMetrics;
use self::session::Session;
use crate::error::ErrorKind;

const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// How long a component waits for its consumers to commit and to leave their groups.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which a waiting consumer checks for events, capacity and acknowledgements.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A consumed record. A null key or value is empty.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since the epoch, or a negative number if the record has no timestamp.
    pub timestamp: i64,
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The headers.
    pub headers: Vec<(String, Option<Bytes>)>,
}

impl Record {
    /// The memory that the library needs for a queued record in addition to its content.
    pub(crate) const OVERHEAD: usize = 512;

    /// Estimates the memory that the record takes on its way through the consumer.
    pub(crate) fn size(&self) -> usize {
        let mut bytes = Self::OVERHEAD + self.key.len() + self.value.len();
        for header @ (name, value) in &self.headers {
            bytes += size_of_val(header) + name.len() + value.as_ref().map_or(0, Bytes::len);
        }
        bytes
    }
}

/// Consecutive records of one partition.
#[derive(Clone, Copy, Debug)]
pub struct Records<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition.
    pub partition: i32,
    /// This consumer's ID in the group.
    pub member_id: &'a str,
    /// The records in offset order.
    pub records: &'a [Record],
}

/// Forwards consumed records. Its methods must not block.
pub trait Handler: Send + Sync {
    /// Returns whether the downstream queues accept data. Fetching pauses while they do not.
    fn has_capacity(&self) -> bool;

    /// Forwards records. Their offsets are committed when all clones of `receipt` are acknowledged. If a
    /// clone is dropped instead, the records are read again.
    fn handle(&self, records: Records<'_>, receipt: &Receipt);

    /// Flushes the downstream buffers, because partitions are being revoked.
    fn flush(&self);
}

/// A group consumer and the destination of its records.
pub struct Source {
    /// The consumer's settings.
    pub config: ConsumerConfig,
    /// The destination.
    pub handler: Arc<dyn Handler>,
    /// The metrics of the component.
    pub metrics: ConsumerMetrics,
}

/// Runs the consumers until `until` completes, and returns its output. The consumers then commit their
/// acknowledged offsets and leave their groups, for which this function waits at most five seconds.
pub async fn consume_until<T>(
    sources: Vec<Source>,
    report: Box<dyn Fn(Health) + Send + Sync>,
    until: impl Future<Output = T>,
) -> T {
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();

    let reporters = Reporter::for_consumers(sources.len(), report);
    let mut exits = Vec::new();
    for (source, reporter) in sources.into_iter().zip(reporters) {
        exits.push(Consumer { source, reporter, stop: stop.clone() }.spawn());
    }

    let output = until.await;
    drop(guard);

    // A consumer that is still waiting for a broker finishes in the background.
    drop(tokio::time::timeout(CLOSE_TIMEOUT, join_all(exits)).await);
    output
}

/// A consumer. It has its own thread, because the library's calls block.
struct Consumer {
    source: Source,
    reporter: Reporter,
    stop: CancellationToken,
}

impl Consumer {
    /// Starts the thread. The returned channel is closed when the thread ends.
    fn spawn(self) -> oneshot::Receiver<()> {
        let brokers = self.source.config.connection.brokers.join(", ");
        self.report(Health::Healthy(format!("connecting to {brokers}")));

        let (alive, exit) = oneshot::channel();
        let runtime = Handle::current();
        let account = CostOwner::current();
        let span = tracing::Span::current();
        let consumer = Arc::new(self);
        let owned = Arc::clone(&consumer);

        let started = std::thread::Builder::new().name("kafka-consumer".to_owned()).spawn(move || {
            let _runtime = runtime.enter();
            let _span = span.enter();
            account.scope(move || owned.run());
            drop(alive);
        });
        if let Err(error) = started {
            consumer.report(Health::Unhealthy(format!("failed to start a thread: {error}").into()));
        }
        exit
    }

    /// Runs one session after another, with exponential backoff after failures.
    fn run(&self) {
        let config = &self.source.config;
        let mut strategies = config.strategy_lists();
        let mut first_start = FirstStart::new(config);
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF, Jitter::None);

        while !self.stop.is_cancelled() {
            let started = Instant::now();
            let result = Session::open(self, &strategies[0], &mut first_start).and_then(Session::run);
            let Err(error) = result else { continue };

            if error.kind() == ErrorKind::IncompatibleGroup {
                strategies.rotate_left(1);
            }
            self.report(Health::Unhealthy(error.into()));

            if started.elapsed() > 4 * MAX_BACKOFF {
                backoff.reset();
            }
            let resume_at = Instant::now() + backoff.next_delay();
            while Instant::now() < resume_at && !self.stop.is_cancelled() {
                std::thread::sleep(10 * CHECK_INTERVAL);
            }
        }
    }

    /// A consumer that has been stopped must not overwrite the health of its successor.
    fn report(&self, health: Health) {
        if !self.stop.is_cancelled() {
            self.reporter.set(health);
        }
    }
}
