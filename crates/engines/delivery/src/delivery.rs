//! An endpoint as a whole: its main queue and its partitions, and how they start and stop.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::config::{Config, MAX_SHARDS, SendOrder};
use crate::counters::Counters;
use crate::endpoint::Endpoint;
use crate::partitions::{Partitions, Workers, open_existing};
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::{Coordination, DiskBacklog, Limits, Queue};
use crate::shards::ShardContext;
use crate::spool::Log;
use crate::worker::{DrainResult, Undelivered, Worker};

/// The time after which an unacknowledged batch is written to disk. It bounds the data lost in a crash.
const SPILL_AFTER: Duration = Duration::from_millis(500);
/// With a disk, the memory limit divided by this is for outgoing batches. The rest buffers data while the
/// disk is slow or failing.
const FRONT_DIVISOR: usize = 8;
/// An endpoint keeps at most the memory limit of the process divided by this in memory.
const BUDGET_DIVISOR: usize = 4;
/// The limit for outgoing batches while requests fail. It holds a few requests for each shard that is likely
/// to run.
const FRONT_BYTES_WHILE_FAILING: usize = 2 << 20;

/// A running endpoint. It sends each source's data in order, retries until the receiver has accepted or
/// rejected it, and keeps it on disk meanwhile. Dropping it without [`Delivery::shutdown`] loses what is only
/// in memory.
pub struct Delivery<P: Payload> {
    main: Worker<P>,
    partitions: Arc<Partitions<P>>,
}

/// An endpoint whose queues are open, and that does not send yet.
pub struct OpenedDelivery<P: Payload> {
    main: Worker<P>,
    partitions: Workers<P>,
}

/// The directory of an endpoint's disk queue is unusable.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {} for the disk queue: {source}; the directory must be writable and exclusive to this \
     endpoint", directory.display())]
pub struct StartError {
    directory: PathBuf,
    source: io::Error,
}

impl<P: Payload> OpenedDelivery<P> {
    /// Opens the queue of an endpoint. Only one endpoint may use a name, URL and directory at a time, so shut
    /// down the old endpoint before starting its replacement.
    ///
    /// # Errors
    /// Returns [`StartError`] if the queue directory is unusable.
    pub fn new(
        config: &Config,
        counters: impl FnOnce(&str) -> Counters<P::Counts>,
    ) -> Result<Self, StartError> {
        let mut config = config.clone();
        config.queue.min_shards = config.queue.min_shards.clamp(1, MAX_SHARDS);
        config.queue.max_shards = config.queue.max_shards.clamp(config.queue.min_shards, MAX_SHARDS);
        let max_memory = memory::budget().share(BUDGET_DIVISOR);
        config.buffer.memory_bytes = config.buffer.memory_bytes.min(max_memory);
        config.url = without_credentials(&config.url).into();

        let disk = config.buffer.disk.as_ref();
        let directory = disk.map(|disk| disk.directory.clone()).unwrap_or_default();
        let unusable = |source| StartError { directory: directory.clone(), source };
        let log = disk.map(|disk| Log::open(&disk.directory, disk.max_bytes));
        let log = log.transpose().map_err(unusable)?;
        let disk_limit = log.as_ref().map_or(0, |log| log.account.quota.limit());

        let counters = counters(&config.url);
        counters.disk_max_bytes.set(disk_limit.try_into().unwrap_or(i64::MAX));
        counters.shards_desired.set(config.queue.min_shards as i64);
        counters.shards.set(config.queue.min_shards as i64);

        let endpoint = Endpoint::new(config.clone(), limits(&config, max_memory), counters, log.as_ref());
        if !log.as_ref().is_some_and(Log::has_segments) {
            // A new queue must not count as behind until its spool has started.
            endpoint.with_queue(|queue| queue.finish_write(DiskBacklog::Drained, Instant::now()));
        }

        let main = Worker::new(endpoint, log);
        let partitions = open_existing(&main.endpoint).map_err(unusable)?;
        Ok(Self { main, partitions })
    }

    /// Makes the endpoint keep each source in order across a cluster. The caller must then run the rounds
    /// that release held data; see [`Endpoint::begin_round`]. It has no effect with [`SendOrder::LiveFirst`].
    pub fn enable_coordination(&self) {
        if self.endpoint().config.queue.order == SendOrder::LiveFirst {
            return;
        }

        self.main.endpoint.with_queue(|queue| queue.set_coordination(Coordination::Holds));
    }

    /// Returns the main queue.
    #[must_use]
    pub const fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.main.endpoint
    }

    /// Starts sending. The tasks run on `handle`.
    pub fn start<R: Protocol<Payload = P>>(mut self, protocol: Arc<R>, handle: &Handle) -> Delivery<P> {
        let start = ShardContext::starter(protocol, self.endpoint().clone(), handle.clone());
        let partitions = Partitions::start(start, self.partitions, &mut self.main);
        Delivery { main: self.main, partitions }
    }
}

impl<P: Payload> Delivery<P> {
    /// Returns the main queue, which accepts the data to send.
    #[must_use]
    pub const fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.main.endpoint
    }

    /// Stops accepting data and sends the rest without waiting for requests to fill. Returns when everything
    /// is sent, at the `deadline`, or early if the receiver is down and the disk keeps the rest. Requests in
    /// flight at the deadline get [`FINAL_RESPONSE_TIMEOUT`](crate::FINAL_RESPONSE_TIMEOUT) more, to avoid
    /// duplicates.
    pub async fn shutdown(self, deadline: Duration) -> DrainResult {
        self.drain(deadline).await.drained
    }

    /// Like [`Delivery::shutdown`], but returns the remaining data itself.
    pub async fn drain(self, deadline: Duration) -> Undelivered<P> {
        self.stop(deadline, Queue::close).await
    }

    /// Like [`Delivery::shutdown`], for an endpoint whose backlog others can take over from its logs. Data of
    /// paused sources is not sent.
    pub async fn shutdown_for_handover(self, deadline: Duration) -> Undelivered<P> {
        self.stop(deadline, Queue::close_holding).await
    }

    async fn stop(mut self, deadline: Duration, close: fn(&mut Queue<P>)) -> Undelivered<P> {
        let until = Instant::now() + deadline;
        // The main queue stops first, because it moves data to the partitions until then.
        let mut undelivered = self.main.stop(deadline, close, &self.partitions.moves).await;
        self.partitions.stop(until, &mut undelivered).await;
        self.endpoint().dead_letter_store.close().await;

        self.endpoint().log_suppressed_losses();
        undelivered
    }
}

fn limits(config: &Config, max_memory: usize) -> Limits {
    let disk = config.buffer.disk.is_some();
    let min_bytes =
        config.queue.capacity.saturating_mul(config.queue.max_shards).saturating_mul(size_of::<f64>());
    let min_bytes = min_bytes.min(max_memory);

    let total = config.buffer.memory_bytes.max(min_bytes);
    let front = if disk { (config.buffer.memory_bytes / FRONT_DIVISOR).max(min_bytes) } else { total };
    let front_while_failing = front.min(FRONT_BYTES_WHILE_FAILING);

    Limits {
        front,
        front_while_failing,
        total,
        deadline: config.queue.batch_send_deadline,
        spill_after: SPILL_AFTER,
        disk,
        order: config.queue.order,
    }
}

/// Returns the URL without credentials, for display. A string that is not a URL with a host is hidden
/// entirely, because credentials could be anywhere in it.
fn without_credentials(url: &str) -> String {
    let Some(mut parsed) = url::Url::parse(url).ok().filter(url::Url::has_host) else {
        return "invalid URL".to_owned();
    };
    // Both fail only for URLs that can't have credentials.
    let _ = parsed.set_username("");
    let _ = parsed.set_password(None);
    syntax::redact_urls(parsed.as_str()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_capacity_cannot_exceed_the_memory_budget() {
        let config = Config {
            name: "test".into(),
            url: "http://localhost".into(),
            queue: crate::config::QueueConfig { capacity: 1 << 30, ..Default::default() },
            buffer: crate::config::BufferConfig { memory_bytes: 1 << 20, disk: None },
            when_full: crate::config::WhenFull::DropOldest,
        };
        assert_eq!(limits(&config, 64 << 20).total, 64 << 20);
    }

    #[test]
    fn url_credentials_are_removed() {
        assert_eq!(
            without_credentials("http://user:secret@host:9/api/v1/push?a=b"),
            "http://host:9/api/v1/push?a=b"
        );
        assert_eq!(without_credentials("http://host/api?token=secret"), "http://host/api?token=xxxxx");
        assert_eq!(without_credentials("http://host/api"), "http://host/api");
        assert_eq!(without_credentials("user:secret@host"), "invalid URL");
    }
}
