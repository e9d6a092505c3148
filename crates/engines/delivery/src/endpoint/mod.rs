//! The state that an endpoint's tasks share: the locked queue, wake-up notifications, metrics and status.

mod partition_set;
mod reports;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use model::Rejection;
use model::flow::{Capacity, QueueControl};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::budget::Account;
use crate::config::{Config, WhenFull};
use crate::counters::{Counters, GaugeShare};
use crate::payload::Payload;
use crate::queue::{EnqueueError, Queue, Wake};
use crate::sizing::Observation;
use crate::status::Status;
use partition_set::PartitionSet;
use reports::HealthState;
pub(crate) use reports::log;

/// The shared state of one queue.
pub struct Endpoint<P: Payload> {
    /// The endpoint's name, in metrics and logs.
    pub name: Box<str>,
    /// The URL without credentials.
    pub url: Box<str>,
    pub(crate) counters: Counters<P::Counts>,
    /// The part of the rows on disk that the log counts as read.
    parked_rows: GaugeShare,
    queue: Mutex<Queue<P>>,
    /// One per possible shard.
    lanes: Box<[Notify]>,
    pub(crate) spool: Notify,
    idle: Notify,
    pub(crate) hold_begun: Notify,
    pub(crate) progress: Progress,
    /// The health of the endpoint; see `reports`.
    pub(crate) health: Mutex<HealthState>,
    /// Its partitions.
    pub(crate) partitions: PartitionSet<P>,
    when_full: WhenFull,
    /// The disk budget of the log, while the log is open.
    account: OnceLock<Weak<Account>>,
    /// The span of the owning component, because logging can occur in the tasks of other components.
    pub(crate) span: tracing::Span,
}

/// The counts since the shard count was last evaluated.
#[derive(Default)]
pub(crate) struct Progress {
    rows_in: AtomicU64,
    rows_out: AtomicU64,
    busy_micros: AtomicU64,
    pub failed: AtomicBool,
}

impl<P: Payload> Endpoint<P> {
    pub(crate) fn new(
        config: &Config,
        url: Box<str>,
        counters: Counters<P::Counts>,
        queue: Queue<P>,
    ) -> Self {
        Self {
            name: config.name.clone(),
            url,
            parked_rows: counters.disk_rows.new_share(),
            counters,
            queue: Mutex::new(queue),
            lanes: (0..config.queue.max_shards).map(|_| Notify::new()).collect(),
            spool: Notify::new(),
            idle: Notify::new(),
            hold_begun: Notify::new(),
            progress: Progress::default(),
            health: Mutex::default(),
            partitions: PartitionSet::default(),
            when_full: config.when_full,
            account: OnceLock::new(),
            span: tracing::Span::current(),
        }
    }

    /// Accesses the queue for an operation that requires no wake-up.
    pub(crate) fn with_queue<T>(&self, access: impl FnOnce(&mut Queue<P>) -> T) -> T {
        access(&mut self.queue.lock())
    }

    /// Modifies the queue and wakes the affected tasks.
    pub(crate) fn update_queue(&self, change: impl FnOnce(&mut Queue<P>) -> Wake) {
        let mut queue = self.queue.lock();
        let wake = change(&mut queue);
        let usage = queue.usage();
        // The gauges are set under the lock, so that they reflect the latest change.
        self.counters.pending.set(usage.pending);
        self.counters.queue_bytes.set(usage.bytes as i64);
        self.counters.paused.set(usage.held_rows as i64);
        self.parked_rows.set(queue.parked_rows() as i64);
        let ready_to_ack = queue.take_ready_to_ack();
        drop(queue);
        ready_to_ack.iter().for_each(P::acknowledge);
        self.wake(&wake);
    }

    fn wake(&self, wake: &Wake) {
        match wake.lane {
            _ if wake.all_lanes => self.lanes.iter().for_each(Notify::notify_one),
            Some(lane) => self.lanes[lane].notify_one(),
            None => {}
        }
        if wake.spool {
            self.spool.notify_one();
        }
        if wake.idle {
            self.idle.notify_waiters();
        }
    }

    /// Waits until the shard of `lane` is woken.
    pub(crate) async fn wait_for_wakeup(&self, lane: usize) {
        self.lanes[lane].notified().await;
    }

    /// Waits until the queue is empty, or until a halted queue has no requests in flight.
    pub(crate) async fn wait_until_idle(&self) {
        loop {
            let mut notified = std::pin::pin!(self.idle.notified());
            notified.as_mut().enable();
            if self.with_queue(|queue| queue.is_quiescent()) {
                return;
            }
            notified.await;
        }
    }

    /// Records that `rows` were sent or dropped, which took `busy`.
    pub(crate) fn record_processed(&self, rows: usize, busy: Duration) {
        self.progress.rows_out.fetch_add(rows as u64, Relaxed);
        self.progress.busy_micros.fetch_add(busy.as_micros() as u64, Relaxed);
    }

    /// Enqueues a payload, or drops and counts it if the queue has no capacity. Returns whether it was
    /// accepted.
    pub fn enqueue(&self, payload: P) -> bool {
        let rows = payload.rows() as u64;
        let unacknowledged = P::NEEDS_ACK.then(|| payload.clone());
        let rejected = self.try_update_queue(|queue| queue.enqueue(payload, Instant::now()));
        if let Some(reason) = rejected {
            self.counters.rejected_payloads.inc();
            self.counters.rejected.inc_by(rows);
            if reason == EnqueueError::Full {
                self.report_overflow(rows, None);
                if let Some(payload) = unacknowledged {
                    payload.reject(&Rejection { status: 503, message: "the queue is full".into() });
                    payload.acknowledge();
                }
            }
            return false;
        }
        self.progress.rows_in.fetch_add(rows, Relaxed);
        true
    }

    /// Adds a payload that another queue of the endpoint keeps if this one has no capacity. Returns whether
    /// it was added.
    pub(crate) fn transfer(&self, payload: P) -> bool {
        let rows = payload.rows() as u64;
        let is_added = self.try_update_queue(|queue| queue.enqueue(payload, Instant::now())).is_none();
        self.progress.rows_in.fetch_add(if is_added { rows } else { 0 }, Relaxed);
        is_added
    }

    /// Returns the undelivered rows in memory and on disk.
    pub(crate) fn backlog_rows(&self) -> u64 {
        self.with_queue(|queue| queue.usage().rows) as u64 + self.counters.disk_rows.get().unsigned_abs()
    }

    /// Returns whether the endpoint still accepts data.
    pub fn is_open(&self) -> bool {
        self.with_queue(|queue| queue.is_open())
    }

    /// Atomically adds undelivered payloads from a departing node.
    ///
    /// # Errors
    /// Fails if the queue is full or the endpoint has stopped.
    pub fn adopt(&self, payloads: Vec<P>) -> Result<(), EnqueueError> {
        let rows = payloads.iter().map(P::rows).sum::<usize>() as u64;
        if let Some(reason) = self.try_update_queue(|queue| queue.adopt(payloads, Instant::now())) {
            return Err(reason);
        }
        self.progress.rows_in.fetch_add(rows, Relaxed);
        self.counters.adopted.inc_by(rows);
        self.hold_begun.notify_one();
        Ok(())
    }

    /// Applies a change that the queue may reject, and returns the reason for a rejection.
    fn try_update_queue(
        &self,
        change: impl FnOnce(&mut Queue<P>) -> Result<Wake, EnqueueError>,
    ) -> Option<EnqueueError> {
        let mut rejected = None;
        self.update_queue(|queue| {
            change(queue).unwrap_or_else(|reason| {
                rejected = Some(reason);
                Wake::default()
            })
        });
        rejected
    }

    /// Returns the activity since the last call, for shard sizing.
    pub(crate) fn observe(&self, max_samples: usize) -> Observation {
        let (usage, lanes) = self.with_queue(|queue| (queue.usage(), queue.lanes.len()));
        let waiting = usage.rows as f64 + self.counters.disk_rows.get() as f64;
        Observation {
            rows_in: self.progress.rows_in.swap(0, Relaxed) as f64,
            rows_out: self.progress.rows_out.swap(0, Relaxed) as f64,
            busy: Duration::from_micros(self.progress.busy_micros.swap(0, Relaxed)),
            // One request in flight and one being filled per shard do not count as backlog.
            backlog: (waiting - (2 * lanes * max_samples / P::ROW_WEIGHT) as f64).max(0.0),
            failed: self.progress.failed.swap(false, Relaxed),
        }
    }

    /// Returns whether the oldest data on disk will soon be dropped. Data in memory counts, because a burst
    /// arrives faster than it is written.
    fn disk_is_full(&self, queue: &Queue<P>) -> bool {
        let is_full = |account: Arc<Account>| account.needs_backpressure(queue.usage().bytes as u64);
        queue.has_disk() && self.account().is_some_and(is_full)
    }

    /// Returns whether sources should wait because the disk is nearly full.
    pub(crate) fn must_wait_for_disk(&self, queue: &Queue<P>) -> bool {
        self.when_full != WhenFull::DropOldest && self.disk_is_full(queue)
    }

    /// Connects the endpoint to the disk budget of its log.
    pub(crate) fn set_account(&self, account: &Arc<Account>) {
        if self.when_full != WhenFull::DropOldest {
            account.protect();
        }
        self.account.get_or_init(|| Arc::downgrade(account));
    }

    /// Returns the disk budget of the log, if the log is open.
    pub(crate) fn account(&self) -> Option<Arc<Account>> {
        self.account.get()?.upgrade()
    }

    /// Returns the status of the endpoint, including its partitions.
    pub fn status(&self) -> Status {
        let mut status = self.own_status();
        self.partitions.add_to_status(&mut status);
        status
    }

    /// Returns the status of this queue alone.
    pub(crate) fn own_status(&self) -> Status {
        let (shards, usage) = self.with_queue(|queue| (queue.lanes.len(), queue.usage()));
        let parked_rows = self.parked_rows.get().unsigned_abs();
        let disk_samples = self.counters.disk_rows.get().unsigned_abs() + parked_rows;
        let disk_bytes = self.counters.disk_bytes.get().unsigned_abs();
        Status {
            shards,
            pending_samples: usage.rows.saturating_sub(parked_rows as usize),
            queue_bytes: usage.bytes,
            disk_samples,
            disk_bytes,
            ..self.health.lock().status(Instant::now())
        }
    }
}

impl<P: Payload> QueueControl for Endpoint<P> {
    fn capacity(&self) -> Capacity {
        let has_capacity = self.with_queue(|queue| queue.has_capacity() && !self.must_wait_for_disk(queue));
        match has_capacity && !self.partitions.needs_backpressure(self.when_full == WhenFull::StopAll) {
            true => Capacity::Available,
            false if self.when_full == WhenFull::StopAll => Capacity::Blocked,
            false => Capacity::Full,
        }
    }

    fn is_durable(&self) -> bool {
        self.with_queue(|queue| queue.has_disk())
    }

    fn pause(&self, source: u64) {
        self.with_queue(|queue| queue.pause(source));
        self.hold_begun.notify_one();
    }

    fn resume(&self, source: u64) {
        self.update_queue(|queue| queue.resume(source));
    }

    fn is_acknowledged(&self, source: u64) -> bool {
        self.with_queue(|queue| queue.is_acknowledged(source))
    }

    fn flush(&self) {
        self.update_queue(Queue::flush);
    }
}
