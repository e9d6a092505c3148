//! The blocks that say how an exporter waits, repeats and gives up.

use std::path::{Path, PathBuf};
use std::time::Duration;

use delivery::{BufferConfig, Config, DEFAULT_MEMORY_BYTES, QueueConfig, RetryLimit, WhenFull};
use endpoints::DiskQueue;
use otlp::Kind;
use syntax::Block;

use super::waiting::Acknowledge;
use crate::storage::Storage;

/// What waits to be sent.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "SendingQueue::validate")]
pub struct SendingQueue {
    /// Whether what came counts as safe before the receiver has it. If not, senders wait until it is
    /// delivered or on disk.
    #[syntax(default = true)]
    pub enabled: bool,
    /// Most requests at a time. Those with data points go one after the other, to arrive in order.
    #[syntax(default = 10_usize)]
    pub num_consumers: usize,
    /// With `sizer = "bytes"`, what may wait in memory, at least 128 MiB. Has no effect otherwise: what does
    /// not fit into memory waits on disk.
    #[syntax(default = 1000_u64)]
    pub queue_size: u64,
    /// What `queue_size` counts: `requests`, `items` or `bytes`.
    #[syntax(default = "requests")]
    pub sizer: String,
    /// Whether senders wait while the queue is full, also if other exporters would take what comes.
    pub block_on_overflow: bool,
    /// Whether senders wait until what came is delivered or on disk.
    pub wait_for_result: bool,
    /// Whether senders are told only when what came is on disk or delivered: the `handler` of an
    /// `otelcol.storage` component.
    pub storage: Option<Storage>,
    /// How requests fill.
    #[syntax(block)]
    pub batch: Option<Batch>,
    /// What waits on disk while the receiver can't be reached. Not in Alloy.
    #[syntax(block)]
    pub disk_queue: DiskQueue,
}

/// How requests fill.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Batch::validate")]
pub struct Batch {
    /// How long a request waits to fill.
    #[syntax(default = Duration::from_millis(200))]
    pub flush_timeout: Duration,
    /// A request of this size does not wait.
    #[syntax(default = 2000_usize)]
    pub min_size: usize,
    /// The largest request; 0 for 4 MiB.
    #[syntax(default = 3000_usize)]
    pub max_size: usize,
    /// What sizes count: `items` or `bytes`.
    #[syntax(default = "items")]
    pub sizer: String,
}

/// When a request is sent again.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Retry::validate")]
pub struct Retry {
    /// Whether it is at all.
    #[syntax(default = true)]
    pub enabled: bool,
    /// First pause.
    #[syntax(default = Duration::from_secs(5))]
    pub initial_interval: Duration,
    /// Has no effect: pauses are between half and all of the interval.
    #[syntax(default = 0.5)]
    pub randomization_factor: f64,
    /// Has no effect: the interval doubles.
    #[syntax(default = 1.5)]
    pub multiplier: f64,
    /// Longest pause.
    #[syntax(default = Duration::from_secs(30))]
    pub max_interval: Duration,
    /// After how long a request is given up and dropped. At 0, the default here, never; Alloy's default is 5
    /// minutes.
    pub max_elapsed_time: Duration,
}

/// The largest request before it is packed: what gRPC's servers take by default, with room for what is around
/// it (<https://pkg.go.dev/google.golang.org/grpc#MaxRecvMsgSize>).
pub const MAX_REQUEST: usize = (4 << 20) - (64 << 10);
/// What a span, data point or log record takes, where sizes are given in items.
pub const ITEM: usize = 300;

impl SendingQueue {
    fn validate(&self) -> Result<(), String> {
        match &*self.sizer {
            _ if !self.enabled => Ok(()),
            _ if self.queue_size == 0 => Err("queue_size must be greater than zero".to_owned()),
            _ if self.num_consumers == 0 => Err("num_consumers must be greater than zero".to_owned()),
            "requests" | "items" | "bytes" => self.disk_queue.validate(),
            other => Err(format!("sizer {other:?} must be \"requests\", \"items\" or \"bytes\"")),
        }
    }

    /// Whether senders wait for more than that it was taken.
    pub fn makes_wait(&self) -> bool {
        !self.enabled || self.wait_for_result || self.storage.is_some()
    }

    /// Returns when senders are acknowledged.
    pub(super) fn acknowledge(&self, retry: &Retry) -> Acknowledge {
        if !retry.enabled && (!self.enabled || self.wait_for_result) {
            Acknowledge::Sent
        } else if self.makes_wait() {
            Acknowledge::Stored
        } else {
            Acknowledge::Queued
        }
    }

    /// Most items and bytes of a request.
    pub fn largest(&self) -> (usize, usize) {
        match &self.batch {
            Some(Batch { max_size: size @ 1.., sizer, .. }) if sizer == "items" => (*size, MAX_REQUEST),
            Some(Batch { max_size: size @ 1.., .. }) => (usize::MAX, *size),
            _ => (usize::MAX, MAX_REQUEST),
        }
    }

    /// Where the queue of an endpoint with this folder is.
    pub(super) fn place(&self, folder: &Path) -> PathBuf {
        self.storage.as_ref().map_or_else(|| folder.to_owned(), |storage| storage.place(folder))
    }

    /// For the queue of one kind of telemetry.
    pub fn config(&self, kind: Kind, url: &str, folder: &Path, retry: &Retry) -> Config {
        let (min, wait) = match &self.batch {
            Some(batch) if batch.sizer == "items" => {
                (batch.min_size.saturating_mul(ITEM), batch.flush_timeout)
            }
            Some(batch) => (batch.min_size, batch.flush_timeout),
            None => (1, Duration::ZERO),
        };
        let mut disk = self.disk_queue.config(&self.place(folder));
        disk.fsync |= self.storage.as_ref().is_some_and(|storage| storage.fsync);
        let memory = if self.sizer == "bytes" { self.queue_size as usize } else { 0 };
        Config {
            name: kind.name().into(),
            url: url.into(),
            queue: QueueConfig {
                capacity: 1, // rows; memory is bounded in bytes
                min_shards: 1,
                // Data points have to arrive in order.
                max_shards: if kind == Kind::Metrics { 1 } else { self.num_consumers.max(1) },
                max_samples_per_send: min.clamp(1, MAX_REQUEST),
                batch_send_deadline: wait.max(Duration::from_millis(1)),
                min_backoff: retry.initial_interval.max(Duration::from_millis(1)),
                max_backoff: retry.max_interval.max(retry.initial_interval).max(Duration::from_millis(1)),
                retry_on_http_429: true,
                sample_age_limit: Duration::ZERO,
                retry_limit: RetryLimit {
                    retries: (!retry.enabled).then_some(0),
                    elapsed: Some(retry.max_elapsed_time).filter(|limit| !limit.is_zero()),
                },
            },
            buffer: BufferConfig { memory_bytes: DEFAULT_MEMORY_BYTES.max(memory), disk: Some(disk) },
            when_full: if self.block_on_overflow { WhenFull::StopAll } else { WhenFull::Refuse },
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
            return Err("max_size must be greater or equal to min_size".to_owned());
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
            return Err("randomization_factor must be greater or equal to 0".to_owned());
        }
        Ok(())
    }
}
