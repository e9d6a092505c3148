//! An endpoint put together: queue, shards, disk, and their start and end.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use tracing::{info, warn};

use crate::budget::Quota;
use crate::config::{Config, ConfigError, DiskConfig, QueueConfig};
use crate::counters::Counters;
use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::{Limits, MAX_PAUSE, Queue, Wake};
use crate::shards::Shard;
use crate::shards::sizing::{self, Sizing};
use crate::spool::{Log, Spool};

/// A change of the number of shards waits this long for requests under way; otherwise one slow request would
/// stop all shards.
const MOVE_PATIENCE: Duration = Duration::from_secs(5);
/// As an endpoint ends for good, a receiver that works may take so long for its last answers. One that takes
/// longer is taken for one that fails elsewhere as well.
pub const ANSWER_PATIENCE: Duration = Duration::from_secs(2);
/// A receiver that has taken nothing for so long is down. Less may be a restart behind a load balancer, or a
/// limit of a moment.
const KNOWN_DOWN: Duration = Duration::from_secs(2);
/// How often that is looked at as an endpoint ends.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long a batch may be unacknowledged before it is written to disk: what a crash may cost.
const SPILL_AFTER: Duration = Duration::from_millis(500);
/// With a disk, this part of memory is for batches on their way to the receiver; the rest is for a disk that
/// is slow or fails.
const FRONT_PART: usize = 8;
/// Of it, what is kept there while the receiver takes nothing: a few requests for each shard that is likely
/// to run.
const FRONT_WHILE_FAILING: usize = 2 << 20;

/// A queue with those who send what is in it: durably if it has a disk, in order per source, and again until
/// the receiver has judged it. Dropping it without [`Delivery::shutdown`] loses what is only in memory.
pub struct Delivery<P: Payload> {
    endpoint: Arc<Endpoint<P>>,
    tasks: JoinSet<()>,
    spool: Option<Spooling<P>>,
}

/// The task that writes to disk; told to finish by the sender, it gives the log.
type Spooling<P> = (oneshot::Sender<()>, JoinHandle<Option<Log<P>>>);

/// An endpoint whose queue is there, and that does not send yet.
pub struct Opened<P: Payload> {
    endpoint: Arc<Endpoint<P>>,
    config: QueueConfig,
    log: Option<Log<P>>,
}

/// Why an endpoint did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A value can't work.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The directory of the disk queue can't be used.
    #[error("can't use {} for the disk queue: {source}; it must be writable and belong to this endpoint alone", directory.display())]
    Disk {
        /// The directory.
        directory: PathBuf,
        /// Why.
        source: std::io::Error,
    },
}

/// How a shutdown ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drained {
    /// Samples that were only in memory and are lost.
    pub lost: u64,
    /// Samples that stay on disk and are sent after the next start.
    pub on_disk: u64,
}

impl<P: Payload> Opened<P> {
    /// Opens the queue of an endpoint. There may be one endpoint of a name, URL and directory at a time: shut
    /// the old one down before its successor starts.
    ///
    /// # Errors
    /// [`StartError`] if the configuration can't work or the disk queue's directory can't be used.
    pub fn new(
        config: &Config,
        counters: impl FnOnce(&str) -> Counters<P::Tally>,
    ) -> Result<Self, StartError> {
        config.validate()?;
        let log = config.buffer.disk.as_ref().map(open_log).transpose()?;
        let url: Box<str> = without_credentials(&config.url).into();
        let counters = counters(&url);
        let max_bytes = log.as_ref().map_or(0, |log| log.quota().limit());
        counters.disk_max_bytes.set(i64::try_from(max_bytes).unwrap_or(i64::MAX));
        counters.shards_desired.set(config.queue.min_shards as i64);
        counters.shards.set(config.queue.min_shards as i64);
        let queue = Queue::new(limits(config), config.queue.min_shards, config.queue.max_samples_per_send);
        let endpoint = Arc::new(Endpoint::new(config, url, counters, queue));
        Ok(Self { endpoint, config: config.queue.clone(), log })
    }

    /// The endpoint, for its protocol.
    #[must_use]
    pub fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.endpoint
    }

    /// Begins to send; the tasks run on `handle`.
    pub fn start<R: Protocol<Payload = P>>(self, protocol: Arc<R>, handle: &Handle) -> Delivery<P> {
        let Self { endpoint, config, log } = self;
        let mut tasks = JoinSet::new();
        for lane in 0..config.max_shards {
            let shard = Shard::new(lane, endpoint.clone(), protocol.clone(), config.clone());
            tasks.spawn_on(shard.run(), handle);
        }
        tasks.spawn_on(look_after(endpoint.clone(), protocol, config), handle);
        let spool = log.map(|log| {
            let (finish, finished) = oneshot::channel();
            (finish, handle.spawn(Spool::new(log, endpoint.clone()).run(finished)))
        });
        Delivery { endpoint, tasks, spool }
    }
}

impl<P: Payload> Delivery<P> {
    /// The endpoint, which takes what is to be sent.
    #[must_use]
    pub fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.endpoint
    }

    /// Takes nothing more, sends everything without waiting for requests to fill, and ends: when all is sent,
    /// at the `deadline`, or at once if the receiver is down and the disk keeps what is left. What is under
    /// way at the deadline has [`ANSWER_PATIENCE`] more, as it would arrive twice.
    pub async fn shutdown(mut self, deadline: Duration) -> Drained {
        self.end(deadline, Queue::close).await.0
    }

    /// The same for an endpoint whose backlog other nodes can take: the log has it. What is held back is not
    /// sent but left there.
    pub async fn shutdown_for_others(mut self, deadline: Duration) -> (Drained, Option<Log<P>>) {
        self.end(deadline, Queue::close_holding).await
    }

    /// Closes the queue, sends until the `deadline`, and waits a little longer for answers of a receiver that
    /// works.
    async fn end(
        &mut self,
        deadline: Duration,
        close: fn(&mut Queue<P>) -> Wake,
    ) -> (Drained, Option<Log<P>>) {
        self.endpoint.change(close);
        let in_time = tokio::select! {
            biased;
            () = self.endpoint.idle() => true,
            () = sleep(deadline) => false,
            () = self.waits_for_nobody(), if self.spool.is_some() => false,
        };
        if !in_time && self.endpoint.status().retrying.is_none() {
            self.endpoint.with(Queue::halt);
            // What is not sent by then is counted below.
            let _answered = timeout(ANSWER_PATIENCE, self.endpoint.idle()).await;
        }
        self.tasks.shutdown().await;
        let log = match self.spool.take() {
            Some((finish, spool)) => {
                let _ = finish.send(()); // if it ended before, it has nothing to finish
                spool.await.ok().flatten()
            }
            None => None,
        };
        let unread = log.as_ref().map_or(0, Log::unread_samples);
        let first = log.as_ref().map_or(u64::MAX, Log::first_record);
        let (rows, missing) = self.endpoint.with(|queue| (queue.usage().rows, queue.missing_rows(first)));
        (Drained { lost: missing as u64, on_disk: unread + (rows - missing) as u64 }, log)
    }

    /// Returns when the receiver is known to be down while the disk works.
    async fn waits_for_nobody(&self) {
        while self
            .endpoint
            .condition
            .lock()
            .fails_safely_since()
            .is_none_or(|since| since.elapsed() < KNOWN_DOWN)
        {
            sleep(LOOK_EVERY).await;
        }
    }
}

impl<P: Payload> Drop for Delivery<P> {
    fn drop(&mut self) {
        if let Some((_, spool)) = &self.spool {
            spool.abort();
        }
        self.endpoint.change(Queue::close);
    }
}

/// Looks at the number of shards, and lets the protocol look after itself.
async fn look_after<R: Protocol>(endpoint: Arc<Endpoint<R::Payload>>, protocol: Arc<R>, config: QueueConfig) {
    let mut sizing = Sizing::new(config.min_shards, config.max_shards);
    let mut ticks = interval_at(Instant::now() + sizing::INTERVAL, sizing::INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        expire_pauses(&endpoint);
        protocol.tick();
        let lanes = endpoint.with(|queue| queue.lanes());
        let advice = sizing.look(lanes, endpoint.observe(config.max_samples_per_send));
        endpoint.counters.shards_desired.set(advice.desired as i64);
        if let Some(wanted) = advice.change {
            endpoint.change(|queue| queue.set_lanes(wanted));
            sleep(MOVE_PATIENCE).await;
            let given_up = endpoint.with(Queue::cancel_move);
            let now = endpoint.with(|queue| queue.lanes());
            endpoint.counters.shards.set(now as i64);
            endpoint.change(|_| Wake { all_lanes: given_up, ..Default::default() });
            info!(
                parent: &endpoint.span,
                remote_name = &*endpoint.name,
                url = &*endpoint.url,
                from = lanes,
                to = now,
                wanted,
                "changed the number of shards"
            );
        }
    }
}

/// Sends what was kept back for too long.
fn expire_pauses<P: Payload>(endpoint: &Endpoint<P>) {
    let mut expired = 0;
    endpoint.change(|queue| {
        let (count, wake) = queue.age_holds(sizing::INTERVAL);
        expired = count;
        wake
    });
    if expired > 0 {
        endpoint.counters.pauses_expired.inc_by(expired as u64);
        warn!(
            parent: &endpoint.span,
            remote_name = &*endpoint.name,
            url = &*endpoint.url,
            sources = expired,
            within = ?MAX_PAUSE,
            "another node has not sent in time what it had of these sources; their {} may be refused as out of order",
            P::ROWS
        );
    }
}

fn open_log<P: Payload>(disk: &DiskConfig) -> Result<Log<P>, StartError> {
    let open =
        || Log::open_shared(&disk.directory, &Quota::new(&disk.directory, disk.max_bytes)?, disk.fsync);
    open().map_err(|source| StartError::Disk { directory: disk.directory.clone(), source })
}

fn limits(config: &Config) -> Limits {
    let disk = config.buffer.disk.is_some();
    let least =
        config.queue.capacity.saturating_mul(config.queue.max_shards).saturating_mul(size_of::<f64>());
    let total = config.buffer.memory_bytes.max(least);
    let front = if disk { (config.buffer.memory_bytes / FRONT_PART).max(least) } else { total };
    let front_while_failing = front.min(FRONT_WHILE_FAILING);
    Limits {
        front,
        front_while_failing,
        total,
        deadline: config.queue.batch_send_deadline,
        spill_after: SPILL_AFTER,
        disk,
    }
}

/// The URL as it may be shown: without user and password. What is no URL with a host is not shown, as it may
/// hold them anywhere.
fn without_credentials(url: &str) -> String {
    let Some(mut parsed) = url::Url::parse(url).ok().filter(url::Url::has_host) else {
        return "invalid URL".to_owned();
    };
    // Both fail only for URLs that can't have credentials.
    let _ = parsed.set_username("");
    let _ = parsed.set_password(None);
    parsed.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_shown_without_credentials() {
        assert_eq!(
            without_credentials("http://user:secret@host:9/api/v1/push?a=b"),
            "http://host:9/api/v1/push?a=b"
        );
        assert_eq!(without_credentials("http://host/api"), "http://host/api");
        assert_eq!(without_credentials("user:secret@host"), "invalid URL");
    }
}
