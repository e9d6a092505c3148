//! Partitions: separate queues for data that would otherwise block the rest of an endpoint.
//!
//! All data enters the main queue. When a request of a tenant fails, the tenant gets a partition, and its
//! payloads move there as they reach the head of their lane, which keeps their order. A partition has its own
//! shards and backoff, and a fair share of the endpoint's disk quota. It is removed once it has drained, so a
//! healthy tenant costs no files or tasks. The isolation queue is one more partition, for rows that keep
//! failing while others succeed.
//!
//! A partition is an ordinary queue directory, `partitions/<name>` in the endpoint's directory. Its name is
//! `isolated`, or the XXH3 hash of [`Payload::partition`] as 16 hexadecimal digits.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh3::xxh3_64;

use crate::budget::Quota;
use crate::config::{Config, WhenFull};
use crate::endpoint::Endpoint;
use crate::payload::Payload;
use crate::queue::{Coordination, Limits, Queue, Resolution};
use crate::spool::{Log, SEGMENT_BYTES, SEGMENTS_AT_LEAST};
use crate::worker::{Drained, Unstarted, Worker};

/// The subdirectory of a queue that contains its partitions.
pub(crate) const DIRECTORY: &str = "partitions";
const ISOLATION: &str = "isolated";
/// The maximum number of tenant partitions per endpoint. Each has up to three open files.
pub(crate) const MAX_TENANTS: usize = 128;
/// The bytes that the first partition reads ahead while requests succeed; the `n`th gets `1/n` of that.
const FRONT_BYTES: usize = 16 << 20;
/// The minimum read-ahead of a partition, which is also its limit while requests fail.
const MIN_FRONT_BYTES: usize = 1 << 20;
/// The memory limit of a partition whose disk fails.
const MEMORY_BYTES: usize = 32 << 20;
/// How often a shard checks whether the payloads that it has moved are on disk.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The maximum number of isolated payloads whose age is tracked. Further ones stay until the disk quota
/// evicts them.
const MAX_AGES: usize = 100_000;
/// An age this high belongs to a payload that has left the isolation queue.
const STALE_AGE: Duration = Duration::from_secs(2 * 3600);

/// The role of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Main,
    Tenant,
    Isolation,
}

/// Identifies a partition. Tenants with the same hash share a partition, but never a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Tenant(u64),
    Isolation,
}

impl Key {
    pub fn of(payload: &impl Payload) -> Self {
        Self::Tenant(xxh3_64(payload.partition().as_bytes()))
    }

    fn parse(name: &str) -> Option<Self> {
        let key = u64::from_str_radix(name, 16).map_or(Self::Isolation, Self::Tenant);
        (key.name() == name).then_some(key)
    }

    fn name(self) -> String {
        match self {
            Self::Tenant(hash) => format!("{hash:016x}"),
            Self::Isolation => ISOLATION.to_owned(),
        }
    }

    const fn role(self) -> Role {
        match self {
            Self::Tenant(_) => Role::Tenant,
            Self::Isolation => Role::Isolation,
        }
    }
}

/// Starts a queue with the endpoint's protocol.
pub(crate) type Start<P> =
    Box<dyn Fn(Unstarted<P>, Role, Option<Instant>, Weak<Partitions<P>>) -> Worker<P> + Send + Sync>;

/// Opens the partitions of one endpoint.
pub(crate) struct Opener<P: Payload> {
    pub main: Arc<Endpoint<P>>,
    pub config: Config,
    /// Present if the endpoint has a disk queue.
    pub quota: Option<Quota>,
}

impl<P: Payload> Opener<P> {
    fn directory(&self, key: Key) -> Option<PathBuf> {
        Some(self.config.buffer.disk.as_ref()?.directory.join(DIRECTORY).join(key.name()))
    }

    /// Opens the partitions that an earlier process has left in the queue directory.
    pub fn open_existing(&self, directory: &Path) -> io::Result<Vec<(Key, Unstarted<P>)>> {
        let mut found = Vec::new();
        for path in directories(directory)? {
            if let Some(key) = path.file_name().and_then(|name| Key::parse(name.to_str()?)) {
                found.push((key, self.open(key, found.len())?));
            }
        }
        Ok(found)
    }

    /// Opens a partition. `others` is the number of existing partitions.
    fn open(&self, key: Key, others: usize) -> io::Result<Unstarted<P>> {
        let fsync = self.config.buffer.disk.as_ref().is_some_and(|disk| disk.fsync);
        let on_disk = self.directory(key).zip(self.quota.as_ref());
        let log = on_disk.map(|(directory, quota)| Log::open_shared(&directory, quota, fsync)).transpose()?;
        let mut config = self.config.clone();
        config.queue.min_shards = 1;
        if key == Key::Isolation {
            config.queue.max_shards = 1;
            config.when_full = WhenFull::DropOldest;
        }
        let front =
            if log.is_some() { (FRONT_BYTES / (others + 1)).max(MIN_FRONT_BYTES) } else { MEMORY_BYTES };
        // The payloads have already waited in the main queue, so they are due and are written at once.
        let limits = Limits {
            front,
            front_while_failing: MIN_FRONT_BYTES,
            total: MEMORY_BYTES,
            deadline: Duration::ZERO,
            spill_after: Duration::ZERO,
            disk: log.is_some(),
        };
        let mut queue = Queue::new(limits, 1, config.queue.max_samples_per_send);
        queue.note_failing();
        if self.main.with(|main| main.is_coordinated()) {
            queue.coordinate(Coordination::Reports);
        }
        let counters = self.main.counters.for_partition();
        counters.partitions.set(1);
        let endpoint =
            self.main.span.in_scope(|| Endpoint::new(&config, self.main.url.clone(), counters, queue));
        Ok(Unstarted { endpoint: Arc::new(endpoint), config: config.queue, log })
    }
}

/// Returns the partition directories of the queue in `directory`.
pub(crate) fn directories(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(directory.join(DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.is_dir());
    Ok(paths)
}

/// The running partitions of one endpoint.
pub(crate) struct Partitions<P: Payload> {
    opener: Opener<P>,
    start: Start<P>,
    /// Held while payloads are added and while a partition is removed, so that none is added to a partition
    /// that is closing.
    workers: tokio::sync::Mutex<BTreeMap<Key, Worker<P>>>,
    /// When payloads were isolated, by source and time. A restart resets these times.
    isolated_at: parking_lot::Mutex<HashMap<(u64, i64), Instant>>,
}

impl<P: Payload> Partitions<P> {
    /// Starts the `existing` partitions and the main queue.
    pub fn start(
        opener: Opener<P>,
        start: Start<P>,
        existing: Vec<(Key, Unstarted<P>)>,
        main: Unstarted<P>,
    ) -> (Arc<Self>, Worker<P>) {
        let partitions =
            Arc::new(Self { opener, start, workers: <_>::default(), isolated_at: <_>::default() });
        // The main queue does not run yet, so the lock is free.
        if let Ok(mut workers) = partitions.workers.try_lock() {
            workers.extend(
                existing.into_iter().map(|(key, queue)| (key, partitions.start_one(key, queue, None))),
            );
        }
        let main = (partitions.start)(main, Role::Main, None, Arc::downgrade(&partitions));
        (partitions, main)
    }

    fn start_one(self: &Arc<Self>, key: Key, queue: Unstarted<P>, resume_at: Option<Instant>) -> Worker<P> {
        self.opener.main.family.insert(key, queue.endpoint.clone());
        (self.start)(queue, key.role(), resume_at, Arc::downgrade(self))
    }

    /// Returns a partition. If it does not exist, creates one that starts sending at `resume_at`. Returns
    /// none if there are too many partitions, or if the directory cannot be created.
    pub async fn open(self: &Arc<Self>, key: Key, resume_at: Option<Instant>) -> Option<Arc<Endpoint<P>>> {
        let mut workers = self.workers.lock().await;
        if !workers.contains_key(&key) {
            if key != Key::Isolation && workers.range(..Key::Isolation).count() >= MAX_TENANTS {
                return None;
            }
            let queue = self
                .opener
                .open(key, workers.len())
                .inspect_err(|error| self.opener.main.partition_failed(error))
                .ok()?;
            workers.insert(key, self.start_one(key, queue, resume_at));
        }
        workers.get(&key).map(|worker| worker.endpoint().clone())
    }

    /// Returns whether the quota has space to move the main queue's backlog. A segment is deleted only after
    /// all of it has been copied.
    pub fn can_move_backlog(&self) -> bool {
        let main = self.opener.main.counters.disk_bytes.get().unsigned_abs();
        self.opener.quota.as_ref().is_none_or(|quota| {
            let segment = SEGMENT_BYTES.min(quota.max_bytes() / SEGMENTS_AT_LEAST);
            main <= segment || quota.used() + segment <= quota.limit()
        })
    }

    /// Returns whether a partition has undelivered data. A drained partition is removed.
    pub async fn has_backlog(&self, key: Key) -> bool {
        if !self.opener.main.family.contains(key) {
            return false;
        }
        let mut workers = self.workers.lock().await;
        self.remove_if_drained(&mut workers, key).await;
        workers.contains_key(&key)
    }

    /// Removes all drained partitions.
    pub async fn remove_drained(&self) {
        let mut workers = self.workers.lock().await;
        for key in workers.keys().copied().collect::<Vec<_>>() {
            self.remove_if_drained(&mut workers, key).await;
        }
    }

    async fn remove_if_drained(&self, workers: &mut BTreeMap<Key, Worker<P>>, key: Key) {
        let is_drained =
            workers.get(&key).is_some_and(|worker| worker.endpoint().with(|queue| queue.is_empty()));
        let Some(mut worker) = is_drained.then(|| workers.remove(&key)).flatten() else { return };
        self.opener.main.family.remove(key);
        if key == Key::Isolation {
            *self.isolated_at.lock() = HashMap::new();
        }
        // Without a log, the partition could not read its directory, which may hold data.
        if let (_, Some(log)) = worker.end(Duration::ZERO, Queue::close).await {
            self.delete(key, log).await;
        }
    }

    async fn delete(&self, key: Key, log: Log<P>) {
        let Some(directory) = self.opener.directory(key) else { return };
        // A directory that remains is opened as a drained partition at the next start, and deleted then.
        let _ = spawn_blocking(move || {
            drop(log);
            std::fs::remove_dir_all(directory)
        })
        .await;
    }

    /// Adds payloads to their partitions in order, and waits until they are on disk. Returns how many were
    /// added. See [`is_written`] for `was_on_disk`.
    pub async fn store(&self, payloads: Vec<(Key, P)>, was_on_disk: bool) -> (usize, Resolution) {
        let is_memory_full = self.opener.main.family.memory_bytes() > self.opener.config.buffer.memory_bytes;
        let mut used = BTreeMap::new();
        let mut added = 0;
        let workers = self.workers.lock().await;
        for (key, payload) in payloads {
            let Some(partition) = workers.get(&key).map(Worker::endpoint) else { break };
            if key == Key::Isolation {
                self.isolation_age(&payload);
            }
            if is_memory_full && !partition.disk_is_usable() || !partition.transfer(payload) {
                break;
            }
            used.entry(key).or_insert_with(|| partition.clone());
            added += 1;
        }
        drop(workers);
        let mut resolution = Resolution::Settled;
        for partition in used.values() {
            if !is_written(partition, was_on_disk).await {
                resolution = Resolution::Moved;
            }
        }
        (added, resolution)
    }

    /// Returns how long ago a payload was isolated. The first call for it starts the clock.
    pub fn isolation_age(&self, payload: &P) -> Duration {
        let (mut times, id) = (self.isolated_at.lock(), (payload.source(), payload.time()));
        if let Some(at) = times.get(&id) {
            return at.elapsed();
        }
        if times.len() >= MAX_AGES {
            times.retain(|_, at| at.elapsed() < STALE_AGE);
        }
        if times.len() < MAX_AGES {
            times.insert(id, Instant::now());
        }
        Duration::ZERO
    }

    /// Stops all partitions, which may send until `deadline`. Returns what remains, and the logs that have
    /// it.
    pub async fn end(&self, deadline: Instant) -> (Drained, Vec<Log<P>>) {
        let (mut total, mut logs) = (Drained::default(), Vec::new());
        // Tenants may isolate rows until they have stopped. Isolated rows are not worth waiting for.
        for role in [Role::Tenant, Role::Isolation] {
            let timeout = if role == Role::Tenant { deadline - Instant::now() } else { Duration::ZERO };
            let mut ending = JoinSet::new();
            for (key, mut worker) in self.workers.lock().await.extract_if(.., |key, _| key.role() == role) {
                ending.spawn(async move { (key, worker.end(timeout, Queue::close).await) });
            }
            while let Some(ended) = ending.join_next().await {
                let Ok((key, (drained, log))) = ended else { continue };
                total += drained;
                match log {
                    Some(log) if drained.on_disk == 0 && !log.is_behind() => self.delete(key, log).await,
                    log => logs.extend(log),
                }
            }
        }
        (total, logs)
    }
}

/// Adds payloads to the back of the isolation queue, all or none.
pub(crate) async fn requeue<P: Payload>(
    isolation: &Endpoint<P>,
    payloads: Vec<P>,
    was_on_disk: bool,
) -> Option<Resolution> {
    // The queue's only shard is the caller, and nothing else frees or takes much memory meanwhile.
    let bytes = isolation.with(|queue| queue.usage().bytes) + payloads.iter().map(P::bytes).sum::<usize>();
    if bytes > MEMORY_BYTES || !isolation.disk_is_usable() && was_on_disk {
        return None;
    }
    let is_added = payloads.into_iter().all(|payload| isolation.transfer(payload));
    let resolution =
        if is_written(isolation, was_on_disk).await { Resolution::Settled } else { Resolution::Moved };
    is_added.then_some(resolution)
}

/// Waits until everything in a partition is on disk or delivered. Returns false if its disk is not usable.
///
/// Data that `was_on_disk` must not lose its only stored copy, so for it the wait outlasts disk errors.
async fn is_written<P: Payload>(partition: &Endpoint<P>, was_on_disk: bool) -> bool {
    loop {
        let is_usable = partition.disk_is_usable();
        let may_wait = is_usable || was_on_disk && partition.with(|queue| queue.has_disk());
        if !may_wait {
            return false;
        }
        if partition.with(|queue| queue.is_written(Instant::now())) {
            return true;
        }
        sleep(if is_usable { POLL_INTERVAL } else { POLL_INTERVAL * 100 }).await;
    }
}
