//! The configuration of an endpoint, with Alloy's defaults. The component parses and validates it.

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

/// The settings of an endpoint's queue.
#[derive(Clone, Debug)]
pub struct Config {
    /// The endpoint's name, in metrics and logs.
    pub name: Box<str>,
    /// The URL, used only in metrics and logs. Credentials are removed before it is exposed.
    pub url: Box<str>,
    /// Sharding, batching and retry settings.
    pub queue: QueueConfig,
    /// Memory and disk limits.
    pub buffer: BufferConfig,
    /// The backpressure policy.
    pub when_full: WhenFull,
}

/// The backpressure policy for a full disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WhenFull {
    /// The queue drops its oldest data, because some sources cannot wait. It reports that it is full when its
    /// [protected](crate::Payload::is_protected) data has reached its share.
    #[default]
    DropOldest,
    /// The queue reports that it is full. Sources wait if all of their queues are full.
    Reject,
    /// The queue blocks its sources, even if their other queues have capacity.
    StopAll,
}

/// The arguments of the block `queue_config`.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueConfig {
    /// The minimum capacity per shard in samples. It overrides a lower [`BufferConfig::memory_bytes`].
    pub capacity: usize,
    /// The initial and minimum number of shards.
    pub min_shards: usize,
    /// The maximum number of shards.
    pub max_shards: usize,
    /// The maximum number of samples per request.
    pub max_samples_per_send: usize,
    /// The maximum time that a sample waits for a request to fill.
    pub batch_send_deadline: Duration,
    /// The initial retry backoff. It doubles after each failure.
    pub min_backoff: Duration,
    /// The maximum retry backoff.
    pub max_backoff: Duration,
    /// Whether a request is retried after status 429 instead of being dropped.
    pub retry_on_http_429: bool,
    /// Samples older than this are dropped before sending. Zero disables the limit.
    pub sample_age_limit: Duration,
    /// When a failing request is dropped.
    pub retry_limit: RetryLimit,
    /// Whether new data may overtake a backlog.
    pub order: SendOrder,
    /// The send rate limit, over all shards and tenants. Retries count too.
    pub rate_limit: Option<RateLimit>,
}

/// The most that an endpoint sends per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateLimit {
    /// Rows, after write relabeling.
    Rows(NonZeroU64),
    /// Bytes of requests, before compression.
    Bytes(NonZeroU64),
}

impl RateLimit {
    /// Limits the rows per second. Zero means no limit.
    #[must_use]
    pub fn rows(limit: u64) -> Option<Self> {
        NonZeroU64::new(limit).map(Self::Rows)
    }

    /// Limits the bytes per second. Zero means no limit.
    #[must_use]
    pub fn bytes(limit: u64) -> Option<Self> {
        NonZeroU64::new(limit).map(Self::Bytes)
    }
}

/// The order in which a queue sends the data of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SendOrder {
    /// Oldest first.
    #[default]
    Strict,
    /// New data first, and the backlog with the remaining capacity. Nothing is held for other nodes.
    LiveFirst,
}

/// Limits on the retries of one request. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryLimit {
    /// Attempts after the first.
    pub retries: Option<u32>,
    /// Time since the first attempt.
    pub elapsed: Option<Duration>,
}

impl RetryLimit {
    /// Limits the attempts after the first. Zero means no limit, as in `max_backoff_retries`.
    #[must_use]
    pub fn from_retries(retries: u32) -> Self {
        Self { retries: Some(retries).filter(|retries| *retries > 0), elapsed: None }
    }
}

/// The storage for batches that the backend has not acknowledged.
#[derive(Clone, Debug, PartialEq)]
pub struct BufferConfig {
    /// The memory limit for batches in bytes. The default holds one minute of 250,000 samples per second, at
    /// 8 bytes each. It is capped at a quarter of the memory limit of the process.
    pub memory_bytes: usize,
    /// The disk settings. `None` keeps all data in memory.
    pub disk: Option<DiskConfig>,
}

/// The disk part of the queue.
#[derive(Clone, Debug, PartialEq)]
pub struct DiskConfig {
    /// A directory exclusive to the endpoint. It is created if missing and locked while in use.
    pub directory: PathBuf,
    /// The size limit in bytes. At the limit, the oldest samples are dropped and counted. `None` means
    /// [`DEFAULT_DISK_BYTES`], or [`VOLUME_PERCENT`] of the volume if that is less.
    pub max_bytes: Option<u64>,
    /// When written data is synced to disk, so that it survives a power loss. It survives a process crash in
    /// any case.
    pub fsync: SyncPolicy,
}

/// When a queue syncs its files, once per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncPolicy {
    /// The system decides.
    Never,
    /// While the queue is behind, and at a stop. Data that is delivered in time need not reach the device.
    #[default]
    Backlog,
    /// Whenever data was written.
    Always,
}

/// The maximum number of shards. A higher setting usually means "no limit", and each shard is a task.
pub(crate) const MAX_SHARDS: usize = 1024;
/// Default of [`BufferConfig::memory_bytes`].
pub const DEFAULT_MEMORY_BYTES: usize = 128 << 20;
/// Default of [`DiskConfig::max_bytes`].
pub const DEFAULT_DISK_BYTES: u64 = 8 << 30;
/// By default, all queues on a volume together use at most this percentage of it.
pub const VOLUME_PERCENT: u64 = 80;
/// The smallest allowed disk limit, which holds a few segments of useful size.
pub const MIN_DISK_BYTES: u64 = 1 << 20;

impl Default for QueueConfig {
    /// The defaults of Alloy's `queue_config`.
    fn default() -> Self {
        Self {
            capacity: 10_000,
            min_shards: 1,
            max_shards: 50,
            max_samples_per_send: 2000,
            batch_send_deadline: Duration::from_secs(5),
            min_backoff: Duration::from_millis(30),
            max_backoff: Duration::from_secs(5),
            retry_on_http_429: true,
            sample_age_limit: Duration::ZERO,
            retry_limit: RetryLimit::default(),
            order: SendOrder::default(),
            rate_limit: None,
        }
    }
}

impl Default for BufferConfig {
    fn default() -> Self {
        Self { memory_bytes: DEFAULT_MEMORY_BYTES, disk: None }
    }
}
