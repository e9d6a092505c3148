//! Partitions: separate queues for data that would otherwise block the rest of an endpoint.
//!
//! All data enters the main queue. When a request of a tenant fails, the tenant gets a partition, and its
//! payloads move there as they reach the head of their lane, which keeps their order. A partition has its own
//! shards and backoff, and a fair share of the endpoint's disk quota. It is removed once it has drained, so a
//! healthy tenant costs no files or tasks.
//!
//! The isolation queue is a partition that tenants share. Release 1.1.0 stored rejected rows in it. It now
//! only receives the failed requests of tenants for which no partition is left.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use attribution::spawn_blocking;
use futures_util::future::join_all;
use memory::Budget;
use tokio::time::Instant;

use crate::config::SendOrder;
use crate::endpoint::Endpoint;
use crate::partition_key::{DIRECTORY, PartitionKey, QueueRole, directories};
use crate::payload::Payload;
use crate::queue::{Coordination, Limits, Queue, Resolution, Storage};
use crate::spool::{Log, MIN_SEGMENTS, SEGMENT_BYTES};
use crate::worker::{MoveLock, Undelivered, Worker};

/// The maximum number of tenant partitions per endpoint. Each has up to three open files.
pub(crate) const MAX_TENANTS: usize = 128;
/// An endpoint may have one partition per this much of the memory limit, whatever the partitions use.
const LIMIT_PER_TENANT: usize = 8 << 20;
/// It may have more while they use less than the memory limit divided by this.
const TENANTS_DIVISOR: usize = 4;
/// The memory of a partition apart from its payloads: tasks, file buffers and a connection.
const PARTITION_BYTES: usize = 96 << 10;
/// The bytes that the first partition reads ahead while requests succeed; the `n`th gets `1/n` of that.
const FRONT_BYTES: usize = 16 << 20;
/// The minimum read-ahead of a partition.
const MIN_FRONT_BYTES: usize = 1 << 20;
/// While their requests fail or memory is under pressure, the partitions of an endpoint together read ahead
/// at most the memory limit of the process divided by this.
const BUDGET_DIVISOR: usize = 16;
/// The memory limit of a partition whose disk fails.
const MEMORY_BYTES: usize = 32 << 20;

/// The partitions of an endpoint.
pub(crate) type Workers<P> = BTreeMap<PartitionKey, Worker<P>>;

/// Starts a queue with the endpoint's protocol.
pub(crate) type StartFn<P> =
    Box<dyn Fn(&mut Worker<P>, QueueRole, Option<Instant>, Weak<Partitions<P>>) + Send + Sync>;

/// Opens the partitions that an earlier process has left in the directory of the `main` queue.
pub(crate) fn open_existing<P: Payload>(main: &Endpoint<P>) -> io::Result<Workers<P>> {
    let mut partitions = Workers::new();
    let Some(disk) = &main.config.buffer.disk else { return Ok(partitions) };

    for path in directories(&disk.directory)? {
        if let Some(key) = path.file_name().and_then(|name| PartitionKey::parse(name.to_str()?)) {
            let worker = open_partition(main, key, partitions.len())?;
            main.partitions.write().insert(key, worker.endpoint.clone());
            partitions.insert(key, worker);
        }
    }
    Ok(partitions)
}

/// Opens a partition. `others` is the number of existing partitions.
fn open_partition<P: Payload>(main: &Endpoint<P>, key: PartitionKey, others: usize) -> io::Result<Worker<P>> {
    let log = main
        .config
        .buffer
        .disk
        .as_ref()
        .zip(main.quota())
        .map(|(disk, quota)| Log::open_shared(&disk.directory.join(DIRECTORY).join(key.name()), &quota));
    let log = log.transpose()?;

    let mut config = main.config.clone();
    config.queue.min_shards = 1;
    if key == PartitionKey::Isolation {
        config.queue.max_shards = 1;
        config.queue.order = SendOrder::Strict;
    }

    // The payloads have already waited in the main queue, so they are due and are written at once.
    let limits = Limits {
        front: (FRONT_BYTES / (others + 1)).max(MIN_FRONT_BYTES),
        front_while_failing: front_while_failing(memory::budget()),
        total: MEMORY_BYTES,
        deadline: Duration::ZERO,
        spill_after: Duration::ZERO,
        disk: log.is_some(),
        order: config.queue.order,
    };

    let counters = main.counters.for_partition();
    counters.partitions.set(1);
    let endpoint = main.span.in_scope(|| Endpoint::new(config, limits, counters, log.as_ref()));
    endpoint.with_queue(Queue::mark_failing);
    Ok(Worker::new(endpoint, log))
}

/// Returns the read-ahead of a partition while its requests fail or memory is under pressure.
fn front_while_failing(budget: &Budget) -> usize {
    budget.share(BUDGET_DIVISOR * MAX_TENANTS).min(MIN_FRONT_BYTES)
}

/// Returns whether an endpoint whose `tenants` partitions hold `payload_bytes` in memory may open another.
fn admits_tenant(budget: &Budget, tenants: usize, payload_bytes: usize) -> bool {
    // Requests hold a copy of their payloads.
    let used = tenants * PARTITION_BYTES + 2 * payload_bytes;
    let fits = tenants < budget.share(LIMIT_PER_TENANT) || used < budget.share(TENANTS_DIVISOR);

    fits && tenants < MAX_TENANTS
}

/// The running partitions of one endpoint.
pub(crate) struct Partitions<P: Payload> {
    main: Arc<Endpoint<P>>,
    start: StartFn<P>,
    /// Held while payloads are added and while a partition is removed, so that none is added to a partition
    /// that is closing.
    workers: tokio::sync::Mutex<Workers<P>>,
    pub moves: MoveLock,
}

impl<P: Payload> Partitions<P> {
    /// Starts the `existing` partitions and the main queue.
    pub fn start(start: StartFn<P>, existing: Workers<P>, main: &mut Worker<P>) -> Arc<Self> {
        let moves = MoveLock::default();
        let partitions =
            Arc::new(Self { main: main.endpoint.clone(), start, workers: existing.into(), moves });

        // The main queue does not run yet, so the lock is free.
        if let Ok(mut workers) = partitions.workers.try_lock() {
            workers.iter_mut().for_each(|(key, worker)| partitions.launch(*key, worker, None));
        }
        (partitions.start)(main, QueueRole::Main, None, Arc::downgrade(&partitions));
        partitions
    }

    /// Makes a partition visible to the main queue, and starts its tasks.
    fn launch(self: &Arc<Self>, key: PartitionKey, worker: &mut Worker<P>, resume_at: Option<Instant>) {
        if self.main.with_queue(|main| main.is_coordinated()) {
            worker.endpoint.with_queue(|queue| queue.set_coordination(Coordination::Reports));
        }

        self.main.partitions.write().insert(key, worker.endpoint.clone());
        (self.start)(worker, key.role(), resume_at, Arc::downgrade(self));
    }

    /// Returns a partition. If it does not exist, creates one that starts sending at `resume_at`. Returns
    /// none if there are too many partitions, or if the directory cannot be created.
    pub async fn open(self: &Arc<Self>, key: PartitionKey, resume_at: Instant) -> Option<Arc<Endpoint<P>>> {
        let mut workers = self.workers.lock().await;
        if !workers.contains_key(&key) {
            let tenants = workers.range(..PartitionKey::Isolation).count();
            let payload_bytes = self.main.partition_bytes();
            if key != PartitionKey::Isolation && !admits_tenant(memory::budget(), tenants, payload_bytes) {
                return None;
            }

            let queue = open_partition(&self.main, key, workers.len()).inspect_err(|error| {
                self.main.counters.disk_errors.inc();
                let event = "failed to create a queue partition; the failing request delays other data";
                self.main.warn(event, &error.to_string());
            });
            self.launch(key, workers.entry(key).or_insert(queue.ok()?), Some(resume_at));
        }
        workers.get(&key).map(|worker| worker.endpoint.clone())
    }

    /// Returns whether the quota has space to move the main queue's backlog. A segment is deleted only after
    /// all of it has been copied.
    pub fn can_move_backlog(&self) -> bool {
        let main = self.main.counters.disk_bytes.get().unsigned_abs();
        self.main.quota().is_none_or(|quota| {
            let segment = SEGMENT_BYTES.min(quota.max_bytes() / MIN_SEGMENTS);
            main <= segment || quota.used() + segment <= quota.limit()
        })
    }

    /// Returns whether a partition has undelivered data. A drained partition is removed.
    pub async fn has_backlog(&self, key: PartitionKey) -> bool {
        if !self.main.has_partition(key) {
            return false;
        }
        let mut workers = self.workers.lock().await;
        let Entry::Occupied(entry) = workers.entry(key) else { return false };
        if !entry.get().endpoint.with_queue(|queue| queue.is_empty()) {
            return true;
        }

        self.main.partitions.write().remove(&key);
        stop_partition(entry.remove(), Duration::ZERO, &self.moves).await;
        false
    }

    /// Removes all drained partitions.
    pub async fn remove_drained(&self) {
        let keys: Vec<PartitionKey> = self.workers.lock().await.keys().copied().collect();
        for key in keys {
            self.has_backlog(key).await;
        }
    }

    /// Adds payloads to their partitions in order, and waits until they are on disk. Returns how many were
    /// added; the caller must resolve those before it yields. See [`Endpoint::wait_until_written`] for
    /// `previous`.
    pub async fn store(
        &self,
        payloads: Vec<(PartitionKey, P)>,
        previous: impl Fn() -> Storage,
    ) -> (usize, Resolution) {
        let is_memory_full = self.main.partition_bytes() > self.main.config.buffer.memory_bytes;
        let mut recipients = Vec::new();

        let workers = self.workers.lock().await;
        let _moving = self.moves.read().await;
        for (key, payload) in payloads {
            let Some(worker) = workers.get(&key) else { break };
            let partition = &worker.endpoint;

            let remainder = worker.remainder(&payload);
            let has_arrived = remainder.as_ref().is_some_and(|remainder| remainder.rows() == 0);
            let payload = remainder.unwrap_or(payload);

            let is_full = is_memory_full && !partition.disk_is_usable();
            if !has_arrived && (is_full || partition.try_enqueue(payload).is_err()) {
                break;
            }
            recipients.push(partition.clone());
        }
        drop(workers);

        let mut resolution = Resolution::Final;
        for partition in &recipients {
            resolution = resolution.min(partition.wait_until_written(&previous).await);
        }
        (recipients.len(), resolution)
    }

    /// Stops all partitions, which may send until `deadline`. Adds what remains to `undelivered`.
    pub async fn stop(&self, deadline: Instant, undelivered: &mut Undelivered<P>) {
        // Isolated rows are not worth waiting for, and move to their tenants until their queue has stopped.
        let mut stopped = Vec::new();
        for role in [QueueRole::Isolation, QueueRole::Tenant] {
            let timeout = if role == QueueRole::Tenant { deadline - Instant::now() } else { Duration::ZERO };
            let workers =
                Vec::from_iter(self.workers.lock().await.extract_if(.., |key, _| key.role() == role));

            let stops = workers.into_iter().map(|(_, worker)| stop_partition(worker, timeout, &self.moves));
            stopped.extend(join_all(stops).await);
        }

        stopped.into_iter().rev().for_each(|older| undelivered.prepend(older));
    }
}

/// Stops a partition, and deletes its directory if nothing remains. Without a log, the partition could not
/// read its directory, which may hold data.
async fn stop_partition<P: Payload>(
    mut worker: Worker<P>,
    timeout: Duration,
    moves: &MoveLock,
) -> Undelivered<P> {
    let mut undelivered = worker.stop(timeout, Queue::close, moves).await;

    let is_drained = undelivered.drained.on_disk == 0;
    if let Some(log) = undelivered.logs.pop_if(|log| is_drained && !log.is_behind()) {
        // A directory that remains is opened as a drained partition at the next start, and deleted then.
        let _ = spawn_blocking(move || log.delete()).await;
    }
    undelivered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_partitions_fit_into_a_small_memory_limit() {
        assert_eq!(MAX_TENANTS * front_while_failing(&Budget::new(128 << 20)), 8 << 20);
        assert_eq!(front_while_failing(&Budget::new(3 << 30)), MIN_FRONT_BYTES);
    }

    #[test]
    fn memory_limit_bounds_only_the_number_of_large_tenants() {
        for (limit_mib, bytes_per_tenant, expected) in [
            (64, 10 << 10, MAX_TENANTS),
            (128, 64 << 10, MAX_TENANTS),
            (512, 256 << 10, MAX_TENANTS),
            (128, 4 << 20, 16),
            (1024, 4 << 20, MAX_TENANTS),
        ] {
            let budget = Budget::new(limit_mib << 20);
            let is_admitted = |tenants: &usize| admits_tenant(&budget, *tenants, tenants * bytes_per_tenant);

            assert_eq!((0..1000).take_while(is_admitted).count(), expected, "{limit_mib} MiB");
        }
    }
}
