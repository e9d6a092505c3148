//! One running queue, either the main queue of an endpoint or a partition: its tasks, and how they stop.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{RwLock, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::Queue;
use crate::read_gate::ReadGate;
use crate::spool::Log;
use crate::spooler::{RemainderFn, Spool};

/// How long a shutdown waits for the last responses of a healthy receiver. A slower receiver is assumed to be
/// failing for other nodes too.
pub const FINAL_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A receiver counts as down after failing for this long. Shorter failures may be a restart behind a load
/// balancer, or a brief rate limit.
const RECEIVER_DOWN_AFTER: Duration = Duration::from_secs(2);
/// How long a shutdown waits for moves to partitions. A move writes a few MiB, but outlasts disk errors.
const MOVE_TIMEOUT: Duration = Duration::from_millis(500);
/// How often a shutdown checks whether it is finished.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Shared by the moves to the partitions of an endpoint, and locked exclusively while tasks are aborted.
pub(crate) type MoveLock = RwLock<()>;

/// A queue with its tasks. Dropping it without [`Worker::stop`] loses what is only in memory.
pub(crate) struct Worker<P: Payload> {
    pub endpoint: Arc<Endpoint<P>>,
    /// The log, until the spool starts. The mutex only makes the worker `Sync`.
    log: Mutex<Option<Log<P>>>,
    tasks: JoinSet<()>,
    /// The spool task, if there is a disk. It returns the log after `finish` is dropped.
    spool: JoinSet<Option<Log<P>>>,
    finish: Option<oneshot::Sender<()>>,
    /// Set when the spool starts.
    remainder: Option<RemainderFn<P>>,
}

/// The result of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainResult {
    /// Samples that were only in memory and are lost.
    pub lost: u64,
    /// Samples that stay on disk and are sent after the next start.
    pub on_disk: u64,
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

impl<P: Payload> Undelivered<P> {
    /// Adds what a queue with older data has left.
    pub(crate) fn prepend(&mut self, older: Self) {
        self.drained.lost += older.drained.lost;
        self.drained.on_disk += older.drained.on_disk;
        self.logs.splice(..0, older.logs);
        self.unwritten.splice(..0, older.unwritten);
    }
}

impl<P: Payload> Worker<P> {
    /// Creates a queue that accepts data, but has no tasks yet.
    pub fn new(endpoint: Endpoint<P>, log: Option<Log<P>>) -> Self {
        Self {
            endpoint: Arc::new(endpoint),
            log: Mutex::new(log),
            tasks: JoinSet::new(),
            spool: JoinSet::new(),
            finish: None,
            remainder: None,
        }
    }

    /// Starts the spool on `handle`. The caller adds the shards with [`Worker::spawn`].
    pub fn start_spool(
        &mut self,
        gate: ReadGate,
        protocol: Arc<impl Protocol<Payload = P>>,
        handle: &Handle,
    ) {
        let Some(log) = self.log.get_mut().take() else { return };
        let (finish, finished) = oneshot::channel();
        self.finish = Some(finish);

        let remainder: RemainderFn<P> = Arc::new(move |payload, rows| protocol.remainder(payload, rows));
        self.remainder = Some(remainder.clone());

        let spool = Spool::new(log, self.endpoint.clone(), gate).run(finished, remainder);
        self.spool.spawn_on(attribution::inherit(supervised(self.endpoint.clone(), spool)), handle);
    }

    /// Returns what is still to be sent of a payload that moves to this queue, or `None` for all of it.
    ///
    /// A protocol may remember that some rows of a failed request have arrived. A stop saves that only for
    /// the payloads in memory, and this one can be in the unread part of the log by then.
    pub fn remainder(&self, payload: &P) -> Option<P> {
        // The protocol forgets those rows, and the copy has no receipts, so it must reach the disk.
        let can_store =
            self.endpoint.disk_is_usable() && self.endpoint.with_queue(|queue| queue.has_capacity());
        let remainder = self.remainder.as_ref().filter(|_| can_store)?;

        remainder(payload, &|_| false)
    }

    /// Runs a task until the queue stops.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static, handle: &Handle) {
        self.tasks.spawn_on(attribution::inherit(supervised(self.endpoint.clone(), task)), handle);
    }

    /// Closes the queue and sends until the `deadline`. It then waits briefly for the responses of a healthy
    /// receiver.
    pub async fn stop(
        &mut self,
        deadline: Duration,
        close: fn(&mut Queue<P>),
        moves: &MoveLock,
    ) -> Undelivered<P> {
        self.endpoint.update_queue(close);

        self.wait_until_quiescent(deadline).await;
        if self.endpoint.own_status().retrying.is_none() {
            self.endpoint.with_queue(Queue::halt);
            self.wait_until_quiescent(FINAL_RESPONSE_TIMEOUT).await;
        }

        // An aborted move would leave its rows in both queues, and both would deliver them.
        let no_moves = timeout(MOVE_TIMEOUT, moves.write()).await;
        self.tasks.shutdown().await;
        drop(no_moves);
        self.endpoint.log_suppressed_losses();

        drop(self.finish.take());
        let log = self.spool.join_next().await.and_then(Result::ok).flatten();

        let unread = log.as_ref().map_or(0, Log::unread_samples);
        let rows = self.endpoint.with_queue(|queue| queue.usage().rows) as u64;
        let unwritten = self.endpoint.with_queue(|queue| queue.unwritten());
        let lost = unwritten.iter().map(P::rows).sum::<usize>() as u64;

        let drained = DrainResult { lost, on_disk: unread + rows - lost };
        Undelivered { drained, logs: Vec::from_iter(log), unwritten }
    }

    /// Waits for at most `timeout` until the queue has nothing left to do. A lane whose shard has panicked
    /// never drains, and a receiver that is down is not worth the wait if the disk keeps the data.
    async fn wait_until_quiescent(&self, timeout: Duration) {
        let started = Instant::now();
        while started.elapsed() < timeout
            && !self.endpoint.with_queue(|queue| queue.is_quiescent())
            && self.endpoint.own_status().crashed.is_none()
            && !(self.endpoint.disk_is_usable() && self.endpoint.failing_for() >= RECEIVER_DOWN_AFTER)
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl<P: Payload> Drop for Worker<P> {
    fn drop(&mut self) {
        self.endpoint.update_queue(Queue::close);
    }
}

/// Runs a task of `endpoint`, and records a panic in its status. The queue cannot work without the task.
async fn supervised<P: Payload, T>(endpoint: Arc<Endpoint<P>>, task: impl Future<Output = T>) -> T {
    // The panic continues, so nothing observes the state of the task.
    AssertUnwindSafe(task).catch_unwind().await.unwrap_or_else(|panic| {
        endpoint.record_panic();
        resume_unwind(panic)
    })
}
