//! The queue, batch and retry settings of OTLP exporters.

use std::path::{Path, PathBuf};
use std::time::Duration;

use delivery::SyncPolicy;
use delivery::{BufferConfig, Config, DEFAULT_MEMORY_BYTES, QueueConfig, RetryLimit, WhenFull};
use otlp::Kind;
use sink::DiskQueue;
use syntax::{Block, ByteSize};

use super::payload::AckMode;
use crate::storage::Storage;

/// Settings of the queue that buffers telemetry until it is sent.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "SendingQueue::validate")]
pub struct SendingQueue {
    /// With `false` and without retries, clients wait for the server's response. Otherwise they wait until
    /// their data is written to disk or delivered, and the queue is always used.
    #[syntax(default = true)]
    pub enabled: bool,
    /// Maximum number of concurrent requests. The data points of one resource are sent one request at a time
    /// to preserve their order, and so are all data points for Kafka and S3.
    #[syntax(default = 10_usize)]
    pub num_consumers: usize,
    /// Amount of undelivered data, in units of `sizer`, at which the queue is full and receivers reject
    /// requests. Data on disk counts too. If unset, only the size of the disk queue is limited; Alloy's
    /// default is 1000. With `sizer = "bytes"`, a value above 128 MiB also raises the queue's memory limit.
    pub queue_size: Option<u64>,
    /// Unit of `queue_size`: `requests`, `items` or `bytes`.
    #[syntax(default = "requests")]
    pub sizer: String,
    /// Apply backpressure to clients while this queue is full, even if other exporters could accept the data.
    pub block_on_overflow: bool,
    /// Make clients wait for the server's response, if retries are disabled. Otherwise they always wait until
    /// their data is written to disk or delivered.
    pub wait_for_result: bool,
    /// Maximum size of the requests that this node sends per second and signal, before compression and
    /// including retries. The rest waits in the queue. 0 means no limit. Not available in Alloy.
    pub max_bytes_per_second: ByteSize,
    /// The `handler` export of an `otelcol.storage` component. If set, the queue is stored there.
    pub storage: Option<Storage>,
    /// Combines queued telemetry into larger requests. Without this block, data is sent as soon as possible.
    #[syntax(block)]
    pub batch: Option<Batch>,
    /// Settings of the disk queue, which holds data while the server is unreachable. Not available in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// Combines queued telemetry into larger requests. Without this block, data is sent as soon as possible.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Batch::validate")]
pub struct Batch {
    /// Maximum time to wait for a batch to reach `min_size`. Must be greater than 0.
    #[syntax(default = Duration::from_millis(200))]
    pub flush_timeout: Duration,
    /// Batch size that triggers sending before `flush_timeout`, in units of `sizer`.
    #[syntax(default = 2000_usize)]
    pub min_size: usize,
    /// Maximum size of a request, in units of `sizer`; larger batches are split. Must be at least `min_size`,
    /// or 0 for a limit of 4 MiB.
    #[syntax(default = 3000_usize)]
    pub max_size: usize,
    /// Unit of `min_size` and `max_size`: `items` or `bytes`.
    #[syntax(default = "items")]
    pub sizer: String,
    /// Has no effect: data is always batched separately for each set of metadata that the exporter forwards.
    #[syntax(block, ignored)]
    pub partition: Option<BatchPartition>,
}

/// Has no effect: data is always batched separately for each set of metadata that the exporter forwards.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct BatchPartition {
    /// Has no effect.
    pub metadata_keys: Vec<String>,
}

/// Retry settings for failed requests.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Retry::validate")]
pub struct Retry {
    /// Retry failed requests. If `false`, the data of a failed request is dropped.
    #[syntax(default = true)]
    pub enabled: bool,
    /// Backoff before the first retry.
    #[syntax(default = Duration::from_secs(5))]
    pub initial_interval: Duration,
    /// Has no effect: each backoff is a random value between 50% and 100% of the current interval.
    #[syntax(default = 0.5, ignored)]
    pub randomization_factor: f64,
    /// Has no effect: the interval doubles after each retry. Must be greater than 1.
    #[syntax(default = 1.5, ignored)]
    pub multiplier: f64,
    /// Maximum backoff between retries.
    #[syntax(default = Duration::from_secs(30))]
    pub max_interval: Duration,
    /// How long a request is retried before its data is dropped. The default of 0 retries indefinitely;
    /// Alloy's default is 5 minutes.
    pub max_elapsed_time: Duration,
}

/// The maximum size of an uncompressed request: the default limit of gRPC servers, less a margin for framing
/// (<https://pkg.go.dev/google.golang.org/grpc#MaxRecvMsgSize>).
pub const MAX_REQUEST_BYTES: usize = (4 << 20) - (64 << 10);
/// The assumed size in bytes of a span, data point or log record, for sizes that are configured in items.
pub const ITEM_BYTES: usize = 300;

impl SendingQueue {
    fn validate(&self) -> Result<(), String> {
        match &*self.sizer {
            _ if !self.enabled => Ok(()),
            _ if self.queue_size == Some(0) => Err("queue_size must be greater than zero".to_owned()),
            _ if self.num_consumers == 0 => Err("num_consumers must be greater than zero".to_owned()),
            "requests" | "items" | "bytes" => self.disk_queue.validate(),
            other => Err(format!("sizer {other:?} must be \"requests\", \"items\" or \"bytes\"")),
        }
    }

    /// Returns when senders are acknowledged.
    pub(super) fn ack_mode(&self, retry: &Retry) -> AckMode {
        if !retry.enabled && (!self.enabled || self.wait_for_result) {
            AckMode::Sent
        } else {
            AckMode::Stored
        }
    }

    /// Returns the maximum number of items and bytes per request.
    pub fn request_limits(&self) -> (usize, usize) {
        match &self.batch {
            Some(Batch { max_size: size @ 1.., sizer, .. }) if sizer == "items" => (*size, MAX_REQUEST_BYTES),
            Some(Batch { max_size: size @ 1.., .. }) => (usize::MAX, *size),
            _ => (usize::MAX, MAX_REQUEST_BYTES),
        }
    }

    /// Returns the maximum number of items per request, behind batch processors with this `batch_limit`.
    pub(super) fn max_items_behind(&self, batch_limit: usize) -> usize {
        let (own_limit, _) = self.request_limits();

        // As in Alloy, a `batch` block can join the batches of a processor on purpose.
        let joins_batches = |batch: &Batch| batch.sizer == "items" && batch.min_size > batch_limit;
        if self.batch.as_ref().is_some_and(joins_batches) { own_limit } else { own_limit.min(batch_limit) }
    }

    /// Returns the queue directory for an endpoint whose default directory is `dir`.
    pub(super) fn queue_path(&self, dir: &Path) -> PathBuf {
        self.storage.as_ref().map_or_else(|| dir.to_owned(), |storage| storage.path_for(dir))
    }

    /// Builds the queue configuration for one signal.
    pub fn config(&self, kind: Kind, url: &str, dir: &Path, retry: &Retry) -> Config {
        let (min_batch_bytes, flush_timeout) = match &self.batch {
            Some(batch) if batch.sizer == "items" => {
                (batch.min_size.saturating_mul(ITEM_BYTES), batch.flush_timeout)
            }
            Some(batch) => (batch.min_size, batch.flush_timeout),
            None => (1, Duration::ZERO),
        };
        let mut disk = self.disk_queue.config(&self.queue_path(dir));
        if self.storage.as_ref().is_some_and(|storage| storage.fsync) {
            disk.fsync = SyncPolicy::Always;
        }
        let memory = if self.sizer == "bytes" { self.queue_size.unwrap_or(0) as usize } else { 0 };
        Config {
            name: kind.name().into(),
            url: url.into(),
            queue: QueueConfig {
                capacity: 1, // In rows; the memory limit is in bytes.
                min_shards: 1,
                max_shards: self.num_consumers.max(1),
                max_samples_per_send: min_batch_bytes.clamp(1, MAX_REQUEST_BYTES),
                batch_send_deadline: flush_timeout.max(Duration::from_millis(1)),
                min_backoff: retry.initial_interval.max(Duration::from_millis(1)),
                max_backoff: retry.max_interval.max(retry.initial_interval).max(Duration::from_millis(1)),
                retry_on_http_429: true,
                sample_age_limit: Duration::ZERO,
                retry_limit: RetryLimit {
                    retries: (!retry.enabled).then_some(0),
                    elapsed: Some(retry.max_elapsed_time).filter(|limit| !limit.is_zero()),
                },
                order: delivery::SendOrder::Strict,
                rate_limit: delivery::RateLimit::bytes(self.max_bytes_per_second.0),
            },
            buffer: BufferConfig { memory_bytes: DEFAULT_MEMORY_BYTES.max(memory), disk: Some(disk) },
            when_full: if self.block_on_overflow { WhenFull::StopAll } else { WhenFull::Reject },
        }
    }
}

impl Batch {
    fn validate(&self) -> Result<(), String> {
        if self.sizer != "items" && self.sizer != "bytes" {
            return Err(format!("sizer {:?} must be \"items\" or \"bytes\"", self.sizer));
        }
        if self.flush_timeout.is_zero() {
            return Err("flush_timeout must be positive".to_owned());
        }
        if self.max_size > 0 && self.max_size < self.min_size {
            return Err("max_size must be greater than or equal to min_size".to_owned());
        }
        Ok(())
    }
}

impl Retry {
    fn validate(&self) -> Result<(), String> {
        if self.multiplier <= 1.0 {
            return Err("multiplier must be greater than 1.0".to_owned());
        }
        if self.randomization_factor < 0.0 {
            return Err("randomization_factor must be greater than or equal to 0".to_owned());
        }
        Ok(())
    }
}
