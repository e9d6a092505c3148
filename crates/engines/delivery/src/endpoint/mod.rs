//! The state that an endpoint's tasks share: the locked queue, wake-up notifications, metrics and status.

mod partition_view;
mod reports;
mod throughput;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use model::DropCause;
use model::flow::{Capacity, QueueControl};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::budget::{DiskShare, Quota};
use crate::config::{Config, WhenFull};
use crate::counters::{Counters, GaugeShare};
use crate::dead_letters::{DeadLetterStore, DeadLetters};
use crate::partition_key::PartitionKey;
use crate::payload::Payload;
use crate::queue::{EnqueueError, Limits, Queue, Resolution, Storage};
use crate::rate_limit::RateLimiter;
use crate::sizing::Observation;
use crate::spool::Log;
use crate::status::Status;
use model::SharedReceipts;
use reports::HealthState;
pub(crate) use reports::{SERVED_WINDOW, log};
use self_metrics::{Fate, LossCause};

/// How often a task checks whether the payloads that it has added to a queue are on disk.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The longest wait for the write of adopted payloads. The departing node must not time out and send them to
/// another node.
const ADOPTION_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub(crate) lanes: Box<[Notify]>,
    pub(crate) spool: Notify,
    pub(crate) hold_begun: Notify,
    /// Partitions use that of their main queue.
    rate_limiter: Option<Mutex<RateLimiter>>,
    /// The activity since the shard count was last evaluated.
    activity: Mutex<Observation>,
    /// The health of the endpoint; see `reports`.
    health: Mutex<HealthState>,
    /// The partitions of a main queue. The `partitions` module runs them.
    pub(crate) partitions: RwLock<BTreeMap<PartitionKey, Arc<Self>>>,
    pub(crate) config: Config,
    /// In a main queue, the rejected data of all queues.
    pub(crate) dead_letter_store: DeadLetterStore<P>,
    /// The disk budget of the log, while the log is open.
    account: Weak<DiskShare>,
    /// See [`Endpoint::reserve_share_of_scrapes`].
    has_scrapes: AtomicBool,
    /// The span of the owning component, because logging can occur in the tasks of other components.
    pub(crate) span: tracing::Span,
}

impl<P: Payload> Endpoint<P> {
    /// Creates the state of an empty queue. The URL in `config` must not contain credentials.
    pub(crate) fn new(
        config: Config,
        limits: Limits,
        counters: Counters<P::Counts>,
        log: Option<&Log<P>>,
    ) -> Self {
        if let Some(log) = log.filter(|_| config.when_full != WhenFull::DropOldest) {
            log.account.protect();
        }

        let quota = log.map_or_else(Weak::new, |log| Arc::downgrade(&log.account.quota));
        Self {
            name: config.name.clone(),
            url: config.url.clone(),
            parked_rows: counters.disk_rows.clone(),
            counters,
            queue: Mutex::new(Queue::new(limits, config.queue.min_shards, config.queue.max_samples_per_send)),
            lanes: (0..config.queue.max_shards).map(|_| Notify::new()).collect(),
            spool: Notify::new(),
            hold_begun: Notify::new(),
            rate_limiter: config.queue.rate_limit.map(|limit| RateLimiter::new(limit, Instant::now()).into()),
            activity: Mutex::default(),
            health: Mutex::default(),
            partitions: RwLock::default(),
            dead_letter_store: DeadLetterStore::new(&config, quota),
            config,
            account: log.map_or_else(Weak::new, |log| Arc::downgrade(&log.account)),
            has_scrapes: AtomicBool::new(false),
            span: tracing::Span::current(),
        }
    }

    /// Accesses the queue for an operation that requires no wake-up.
    pub(crate) fn with_queue<T>(&self, access: impl FnOnce(&mut Queue<P>) -> T) -> T {
        access(&mut self.queue.lock())
    }

    /// Modifies the queue and wakes the affected tasks.
    pub(crate) fn update_queue<T>(&self, change: impl FnOnce(&mut Queue<P>) -> T) -> T {
        let mut queue = self.queue.lock();
        let result = change(&mut queue);

        // The gauges are set under the lock, so that they reflect the latest change.
        let usage = queue.usage();
        self.counters.pending.iter().for_each(|(gauge, figure)| gauge.set(figure(usage.pending) as i64));
        self.counters.queue_bytes.set(usage.bytes as i64);
        self.counters.paused.set(queue.delayed_rows() as i64);
        self.parked_rows.set(usage.parked_rows as i64);

        let ready_to_ack = std::mem::take(&mut queue.ready_to_ack);
        let wake = std::mem::take(&mut queue.wake);
        drop(queue);

        ready_to_ack.iter().for_each(SharedReceipts::acknowledge);
        if wake.all_lanes {
            self.lanes.iter().for_each(Notify::notify_one);
        } else if let Some(lane) = wake.lane {
            self.lanes[lane].notify_one();
        }
        if wake.spool {
            self.spool.notify_one();
        }
        result
    }

    /// Records that `rows` were sent or dropped, which took `busy`.
    pub(crate) fn record_processed(&self, rows: usize, busy: Duration) {
        let mut activity = self.activity.lock();
        activity.rows_out += rows as f64;
        activity.busy += busy;
    }

    /// Enqueues a payload, or drops and counts it if the queue has no capacity. Returns whether it was
    /// accepted.
    pub fn enqueue(&self, payload: P) -> bool {
        let rows = payload.rows();
        let receipts = payload.receipts().clone();
        let Err(reason) = self.try_enqueue(payload) else { return true };

        self.count_rejected_payload(rows, &receipts, reason);
        false
    }

    /// Like [`Endpoint::enqueue`] for each payload, but no shard starts a request with only the first ones.
    pub fn enqueue_all(&self, payloads: Vec<P>) {
        let now = Instant::now();
        let results: Vec<_> = self.update_queue(|queue| {
            payloads.iter().map(|payload| queue.enqueue(payload.clone(), now)).collect()
        });

        if payloads.iter().any(|payload| P::is_pushed(payload.source())) {
            self.hold_begun.notify_one();
        }

        for (payload, result) in payloads.into_iter().zip(results) {
            match result {
                Ok(()) => self.activity.lock().rows_in += payload.rows() as f64,
                Err(reason) => self.count_rejected_payload(payload.rows(), payload.receipts(), reason),
            }
        }
    }

    /// Counts a payload that the queue did not accept, and notifies the senders that wait for it.
    fn count_rejected_payload(&self, rows: usize, receipts: &SharedReceipts, reason: EnqueueError) {
        self.counters.rejected_payloads.inc();
        self.counters.rejected.inc_by(rows as u64);

        // A sender that waits gets an error, and a source without an acknowledgment reads its data again.
        let (cause, is_kept_by_source) = match reason {
            EnqueueError::Full => (LossCause::QueueFull, receipts.is_awaited()),
            _ => (LossCause::Stopped, receipts.is_tracked()),
        };
        if !is_kept_by_source {
            self.counters.totals.add(Fate::Lost(cause), rows as u64);
        }

        if reason == EnqueueError::Full {
            self.report_overflow(rows as u64, None);
            receipts.reject(&DropCause::overflow("the queue is full"));
            receipts.acknowledge();
        }
    }

    /// Notes that the endpoint gets data whose source cannot wait, so that protected data leaves half of the
    /// disk to it.
    pub fn reserve_share_of_scrapes(&self) {
        if !self.has_scrapes.load(Ordering::Relaxed) {
            self.has_scrapes.store(true, Ordering::Relaxed);
            self.quota().inspect(|quota| quota.mark_scraped());
        }
    }

    /// Like [`Endpoint::enqueue`], but a rejected payload is not lost, because the caller has a copy.
    pub(crate) fn try_enqueue(&self, payload: P) -> Result<(), EnqueueError> {
        let rows = payload.rows();
        let is_pushed = P::is_pushed(payload.source());
        self.update_queue(|queue| queue.enqueue(payload, Instant::now()))?;

        if is_pushed {
            self.hold_begun.notify_one();
        }
        self.activity.lock().rows_in += rows as f64;
        Ok(())
    }

    /// Returns the undelivered rows in memory and on disk.
    pub(crate) fn backlog_rows(&self) -> u64 {
        self.with_queue(|queue| queue.usage().rows) as u64 + self.counters.disk_rows.get().unsigned_abs()
    }

    /// Returns the endpoint's dead-letter queue.
    pub fn dead_letters(&self) -> Arc<DeadLetters> {
        self.dead_letter_store.state.clone()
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
        self.update_queue(|queue| queue.adopt(payloads, Instant::now()))?;

        self.activity.lock().rows_in += rows as f64;
        self.counters.adopted.inc_by(rows);
        self.hold_begun.notify_one();
        Ok(())
    }

    /// Waits until the adopted payloads are on disk or delivered, so that their node can delete its copy.
    pub async fn persist_adopted(&self) {
        // The payloads stay in this queue in any case.
        let _ = timeout(ADOPTION_WRITE_TIMEOUT, self.wait_until_written(|| Storage::Memory)).await;
    }

    /// Waits until everything that is due for writing is on disk or delivered, unless the disk is not usable.
    ///
    /// Data whose `previous` storage is a disk must not lose its only stored copy, so for it the wait
    /// outlasts disk errors.
    pub(crate) async fn wait_until_written(&self, previous: impl Fn() -> Storage) -> Resolution {
        loop {
            let is_usable = self.disk_is_usable();
            let may_wait =
                is_usable || previous() == Storage::Disk && self.with_queue(|queue| queue.has_disk());
            if !may_wait {
                return Resolution::Moved;
            }

            if self.with_queue(|queue| queue.is_written(Instant::now())) {
                return Resolution::Final;
            }
            sleep(if is_usable { POLL_INTERVAL } else { POLL_INTERVAL * 100 }).await;
        }
    }

    /// Returns the activity since the last call, for shard sizing.
    pub(crate) fn observe(&self) -> Observation {
        // One request in flight and one being filled per shard do not count as backlog.
        let requests = 2 * self.with_queue(|queue| queue.lanes.len());
        let in_requests = requests * self.config.queue.max_samples_per_send / P::ROW_WEIGHT;
        let backlog = self.backlog_rows().saturating_sub(in_requests as u64) as f64;
        Observation { backlog, ..std::mem::take(&mut *self.activity.lock()) }
    }

    /// Returns whether sources should wait because the oldest data on disk will soon be dropped. Data in
    /// memory counts, because a burst arrives faster than it is written.
    fn must_wait_for_disk(&self) -> bool {
        let Some(account) = self.account.upgrade() else { return false };
        let buffered = self.with_queue(|queue| queue.usage().bytes) as u64;

        if self.config.when_full == WhenFull::DropOldest {
            let unwritten = self.with_queue(|queue| queue.unwritten_protected_bytes()) as u64;
            account.rejects_protected(buffered, unwritten)
        } else {
            account.needs_backpressure(buffered)
        }
    }

    /// Returns the disk quota of the endpoint, while the log is open.
    pub(crate) fn quota(&self) -> Option<Arc<Quota>> {
        Some(self.account.upgrade()?.quota.clone())
    }

    /// Returns the status of this queue alone.
    pub(crate) fn own_status(&self) -> Status {
        let (shards, usage) = self.with_queue(|queue| (queue.lanes.len(), queue.usage()));
        Status {
            shards,
            pending_samples: usage.rows - usage.parked_rows,
            queue_bytes: usage.bytes,
            disk_samples: self.counters.disk_rows.get().unsigned_abs() + usage.parked_rows as u64,
            disk_bytes: self.counters.disk_bytes.get().unsigned_abs(),
            disk_max_bytes: self.counters.disk_max_bytes.get().unsigned_abs(),
            totals: self.counters.totals.clone(),
            held_samples: self.counters.paused.get().unsigned_abs(),
            lag: Duration::from_secs(self.counters.oldest_age.get().unsigned_abs()),
            ..self.health.lock().status(Instant::now())
        }
    }
}

impl<P: Payload> QueueControl for Endpoint<P> {
    fn capacity(&self) -> Capacity {
        let has_capacity = self.with_queue(|queue| queue.has_capacity()) && !self.must_wait_for_disk();
        match has_capacity && !self.must_wait_for_partition() {
            true => Capacity::Available,
            false if self.config.when_full == WhenFull::StopAll => Capacity::Blocked,
            false => Capacity::Full,
        }
    }

    fn pause(&self, source: u64) {
        self.with_queue(|queue| queue.pause(source));
        self.hold_begun.notify_one();
    }

    fn resume(&self, source: u64) {
        self.update_queue(|queue| queue.resume(source));
    }

    fn flush(&self) {
        self.update_queue(Queue::flush);
    }
}
