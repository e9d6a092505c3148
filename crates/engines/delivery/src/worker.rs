//! One running queue, either the main queue of an endpoint or a partition: its tasks, and how they stop.

use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::config::QueueConfig;
use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::queue::{Queue, Wake};
use crate::spool::Log;
use crate::spooler::Spool;

/// How long a shutdown waits for the last responses of a healthy receiver. A slower receiver is assumed to be
/// failing for other nodes too.
pub const FINAL_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A receiver counts as down after failing for this long. Shorter failures may be a restart behind a load
/// balancer, or a brief rate limit.
const RECEIVER_DOWN_AFTER: Duration = Duration::from_secs(2);
/// How often a shutdown checks whether the receiver is down.
const DOWN_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A queue that is open and does not send yet.
pub(crate) struct UnstartedQueue<P: Payload> {
    pub endpoint: Arc<Endpoint<P>>,
    pub config: QueueConfig,
    pub log: Option<Log<P>>,
}

/// A queue with its shards. Dropping it without [`Worker::stop`] loses what is only in memory.
pub(crate) struct Worker<P: Payload> {
    endpoint: Arc<Endpoint<P>>,
    tasks: JoinSet<()>,
    spool: Option<SpoolTask<P>>,
}

/// The spool task. It returns the log after the sender signals it to finish.
type SpoolTask<P> = (oneshot::Sender<()>, JoinHandle<Option<Log<P>>>);

/// The result of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainResult {
    /// Samples that were only in memory and are lost.
    pub lost: u64,
    /// Samples that stay on disk and are sent after the next start.
    pub on_disk: u64,
}

impl AddAssign for DrainResult {
    fn add_assign(&mut self, other: Self) {
        self.lost += other.lost;
        self.on_disk += other.on_disk;
    }
}

/// What an endpoint had not delivered when it stopped.
pub struct Undelivered<P: Payload> {
    /// The amounts.
    pub drained: DrainResult,
    /// The logs. For each source, an earlier log has older data.
    pub logs: Vec<Log<P>>,
    /// The payloads that are in no log, because the disk failed or there is none.
    pub unwritten: Vec<P>,
}

impl<P: Payload> Default for Undelivered<P> {
    fn default() -> Self {
        Self { drained: DrainResult::default(), logs: Vec::new(), unwritten: Vec::new() }
    }
}

impl<P: Payload> Undelivered<P> {
    /// Adds what a queue with newer data has left.
    pub(crate) fn append(&mut self, newer: Self) {
        self.drained += newer.drained;
        self.logs.extend(newer.logs);
        self.unwritten.extend(newer.unwritten);
    }
}

impl<P: Payload> Worker<P> {
    /// Starts the spool of a queue on `handle`. The caller adds the shards with [`Worker::spawn`].
    pub fn start(endpoint: Arc<Endpoint<P>>, log: Option<Log<P>>, handle: &Handle) -> Self {
        let spool = log.map(|log| {
            let (finish, finished) = oneshot::channel();
            let spool = Spool::new(log, endpoint.clone()).run(finished);
            (finish, handle.spawn(attribution::inherit(supervised(endpoint.clone(), spool))))
        });

        Self { endpoint, tasks: JoinSet::new(), spool }
    }

    /// Runs a task until the queue stops.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static, handle: &Handle) {
        self.tasks.spawn_on(attribution::inherit(supervised(self.endpoint.clone(), task)), handle);
    }

    pub const fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.endpoint
    }

    /// Closes the queue and sends until the `deadline`. It then waits briefly for the responses of a healthy
    /// receiver.
    pub async fn stop(&mut self, deadline: Duration, close: fn(&mut Queue<P>) -> Wake) -> Undelivered<P> {
        self.endpoint.update_queue(close);
        // A lane whose shard has panicked never drains.
        let deadline = if self.endpoint.own_status().crashed.is_some() { Duration::ZERO } else { deadline };
        let drained_in_time = tokio::select! {
            biased;
            () = self.endpoint.wait_until_idle() => true,
            () = sleep(deadline) => false,
            () = self.wait_until_receiver_down(), if self.spool.is_some() => false,
        };
        if !drained_in_time && self.endpoint.own_status().retrying.is_none() {
            self.endpoint.with_queue(Queue::halt);
            // Data that is still unsent afterwards is counted below.
            let _completed = timeout(FINAL_RESPONSE_TIMEOUT, self.endpoint.wait_until_idle()).await;
        }
        self.tasks.shutdown().await;
        let log = match self.spool.take() {
            Some((finish, spool)) => {
                let _ = finish.send(()); // fails only if the spool has already ended
                spool.await.ok().flatten()
            }
            None => None,
        };
        let unread = log.as_ref().map_or(0, Log::unread_samples);
        let first = log.as_ref().map_or(u64::MAX, Log::first_record);
        let rows = self.endpoint.with_queue(|queue| queue.usage().rows) as u64;
        let unwritten = self.endpoint.with_queue(|queue| queue.missing_from_log(first));
        let lost = unwritten.iter().map(P::rows).sum::<usize>() as u64;

        let drained = DrainResult { lost, on_disk: unread + rows - lost };
        Undelivered { drained, logs: Vec::from_iter(log), unwritten }
    }

    /// Returns when the receiver is known to be down while the disk works.
    async fn wait_until_receiver_down(&self) {
        while self
            .endpoint
            .health
            .lock()
            .failing_with_healthy_disk_since()
            .is_none_or(|since| since.elapsed() < RECEIVER_DOWN_AFTER)
        {
            sleep(DOWN_CHECK_INTERVAL).await;
        }
    }
}

impl<P: Payload> Drop for Worker<P> {
    fn drop(&mut self) {
        if let Some((_, spool)) = &self.spool {
            spool.abort();
        }
        self.endpoint.update_queue(Queue::close);
    }
}

/// Runs a task of `endpoint`, and records a panic in its status. The queue cannot work without the task.
async fn supervised<P: Payload, T>(endpoint: Arc<Endpoint<P>>, task: impl Future<Output = T>) -> T {
    struct Guard<P: Payload>(Arc<Endpoint<P>>);

    impl<P: Payload> Drop for Guard<P> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                self.0.record_panic();
            }
        }
    }

    let _guard = Guard(endpoint);
    task.await
}
