//! `otelcol.processor.batch`: batches telemetry by size and time.

use std::sync::Arc;
use std::time::Duration;

use component::{Buffering, BuildError, Fanout, Flush, Parts, Setup, Transform};
use model::flow::{BatchSettings, BatchTarget};
use otlp::{Kind, Origin, Otlp, Part, Telemetry};
use parking_lot::Mutex;
use prometheus::{Histogram, IntCounter, IntGauge};
use syntax::Block;
use tokio::time::Instant;

use crate::batch_limit::BatchLimit;
use crate::output::DebugMetrics;
use crate::own_metrics::{ITEM_BUCKETS, Identified};
use crate::{Consumer, Exports, Output, flush};

/// All pending batches are sent when their total size exceeds the memory limit divided by this.
const PENDING_DIVISOR: usize = 16;
/// How often pending batches are checked.
const TICK: Duration = Duration::from_millis(50);
/// The longest interval without pending batches. It bounds how late their total size is checked.
const MAX_IDLE_TICK: Duration = Duration::from_millis(200);

/// Histogram buckets, as in the OpenTelemetry Collector (`processor/batchprocessor/metadata.yaml`).
const BYTE_BUCKETS: &[f64] = &[
    10.0,
    25.0,
    50.0,
    75.0,
    100.0,
    250.0,
    500.0,
    750.0,
    1000.0,
    2000.0,
    3000.0,
    4000.0,
    5000.0,
    6000.0,
    7000.0,
    8000.0,
    9000.0,
    10_000.0,
    20_000.0,
    30_000.0,
    50_000.0,
    100_000.0,
    200_000.0,
    300_000.0,
    400_000.0,
    500_000.0,
    600_000.0,
    700_000.0,
    800_000.0,
    900_000.0,
    1_000_000.0,
    2_000_000.0,
    3_000_000.0,
    4_000_000.0,
    5_000_000.0,
    6_000_000.0,
    7_000_000.0,
    8_000_000.0,
    9_000_000.0,
];

/// Groups spans, data points and log records into batches, which reduces the number of outgoing requests.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Maximum time to wait for a batch to fill. With 0, data is forwarded immediately and only split by
    /// `send_batch_max_size`. Pushed data passes at once, so that its sender need not wait, and is batched
    /// in the queues of the exporters with these settings.
    #[syntax(default = Duration::from_millis(200))]
    pub timeout: Duration,
    /// Number of spans, data points or log records that triggers sending a batch before `timeout`.
    #[syntax(default = 2000_usize)]
    pub send_batch_size: usize,
    /// Maximum number of items in a batch; larger batches are split. Must be at least `send_batch_size`, or 0
    /// for no limit. It also limits the requests of the OTLP, Kafka and S3 exporters downstream, including
    /// those with a backlog.
    #[syntax(default = 3000_usize)]
    pub send_batch_max_size: usize,
    /// Request headers to batch by. Each combination of their values gets its own batch. The receiver must
    /// set `include_metadata`.
    pub metadata_keys: Vec<String>,
    /// Maximum number of distinct combinations of `metadata_keys` values. Further combinations share a batch.
    #[syntax(default = 1000_usize)]
    pub metadata_cardinality_limit: usize,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.send_batch_max_size > 0 && self.send_batch_max_size < self.send_batch_size {
            return Err("send_batch_max_size must be 0 or at least send_batch_size".to_owned());
        }
        Ok(())
    }
}

/// The `otelcol.processor.batch` component.
pub struct Batch {
    timeout: Duration,
    size: usize,
    limit: Arc<BatchLimit>,
    keys: Vec<String>,
    max_pending: usize,
    pending: Mutex<Vec<PendingBatch>>,
    metrics: Metrics,
}

/// A batch that is being filled.
struct PendingBatch {
    telemetry: Telemetry,
    items: usize,
    /// The values of `metadata_keys` for this batch.
    values: Vec<Box<str>>,
    created_at: Instant,
}

struct Metrics {
    size: Histogram,
    bytes: Histogram,
    by_size: IntCounter,
    by_time: IntCounter,
    cardinality: IntGauge,
}

impl Transform for Batch {
    const NAME: &'static str = "otelcol.processor.batch";
    const ACTIVITY: &'static str = "batching";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let max_items = Some(arguments.send_batch_max_size).filter(|size| *size > 0).unwrap_or(usize::MAX);
        let target = match arguments.timeout {
            Duration::ZERO => BatchTarget::default(),
            timeout => BatchTarget { items: arguments.send_batch_size, timeout },
        };
        let limit = BatchLimit::new(BatchSettings { max_items, target }, arguments.output.receivers(), setup);

        Ok(Self {
            timeout: arguments.timeout,
            size: if arguments.timeout.is_zero() { 1 } else { arguments.send_batch_size.max(1) },
            limit,
            keys: arguments.metadata_keys.clone(),
            max_pending: arguments.metadata_cardinality_limit.max(1),
            pending: Mutex::default(),
            metrics: Metrics::new(&Identified::new("processor", Self::NAME, setup))
                .map_err(BuildError::new)?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let kind = telemetry.kind();
        let mut full = Vec::new();
        let mut pending = self.pending.lock();
        for part in telemetry.into_parts() {
            self.add(&mut pending, kind, part, &mut full);
        }
        if kind == Kind::Metrics {
            // Send while holding the lock, so that data points stay in order.
            return full.into_iter().for_each(|batch| self.send(batch, next));
        }
        drop(pending);
        full.into_iter().for_each(|batch| self.send(batch, next));
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for Batch {
    fn tick(&self) -> Option<Duration> {
        // A batch that opens during the wait is not due before `timeout` has passed.
        Some(if self.has_buffered_data() { TICK } else { self.timeout.clamp(TICK, MAX_IDLE_TICK) })
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        let mut pending = self.pending.lock();
        let bytes: usize = pending.iter().map(|pending_batch| pending_batch.telemetry.len()).sum();
        let is_over_limit = bytes > memory::budget().share(PENDING_DIVISOR);
        let trigger = if is_over_limit { &self.metrics.by_size } else { &self.metrics.by_time };
        let is_due = |pending_batch: &mut PendingBatch| {
            flush == Flush::All || is_over_limit || pending_batch.created_at.elapsed() >= self.timeout
        };
        let due: Vec<PendingBatch> = pending.extract_if(.., is_due).collect();
        for pending_batch in due.into_iter().filter(|pending_batch| pending_batch.items > 0) {
            trigger.inc();
            pending_batch
                .telemetry
                .split(self.limit.settings.max_items, usize::MAX)
                .into_iter()
                .for_each(|batch| self.send(batch, next));
        }
    }

    fn has_buffered_data(&self) -> bool {
        self.pending.lock().iter().any(|pending_batch| pending_batch.items > 0)
    }
}

impl Batch {
    /// Adds a part to its pending batch, and moves completed batches to `full`.
    fn add(&self, pending: &mut Vec<PendingBatch>, kind: Kind, part: Part, full: &mut Vec<Telemetry>) {
        let values = self.values(part.origin.as_deref());
        let is_match = |pending_batch: &PendingBatch| {
            pending_batch.telemetry.kind() == kind && pending_batch.values == values
        };
        let at = match pending.iter().position(is_match) {
            Some(at) => at,
            // At the cardinality limit, the part shares an existing batch of its signal.
            None if pending.len() >= 3 * self.max_pending => {
                pending.iter().position(|pending_batch| pending_batch.telemetry.kind() == kind).unwrap_or(0)
            }
            None => {
                let (telemetry, created_at) = (Telemetry::empty(kind), Instant::now());
                pending.push(PendingBatch { telemetry, items: 0, values, created_at });
                self.metrics.cardinality.set(pending.len() as i64);
                pending.len() - 1
            }
        };
        let pending_batch = &mut pending[at];
        if pending_batch.telemetry.kind() != kind {
            self.metrics.by_size.inc();
            return full.push(Telemetry::from_part(kind, part));
        }
        // Its sender waits for the write to disk, so the exporters batch it afterwards.
        let sender_waits = part.receipt.is_awaited();
        pending_batch.items += part.items;
        pending_batch.telemetry.push(part);
        let is_full = pending_batch.items >= self.size;
        if !is_full && !sender_waits {
            return;
        }
        let completed = std::mem::replace(&mut pending_batch.telemetry, Telemetry::empty(kind));
        let mut batches = completed.split(self.limit.settings.max_items, usize::MAX);
        // The remainder of a large request starts the next batch.
        pending_batch.items = 0;
        pending_batch.created_at = Instant::now();
        if let Some(last) = batches.pop_if(|last| !sender_waits && last.items() < self.size) {
            pending_batch.items = last.items();
            pending_batch.telemetry = last;
        }
        let trigger = if is_full { &self.metrics.by_size } else { &self.metrics.by_time };
        trigger.inc_by(batches.len() as u64);
        full.extend(batches);
    }

    fn values(&self, origin: Option<&Origin>) -> Vec<Box<str>> {
        let Some(origin) = origin else { return vec![Box::default(); self.keys.len()] };
        self.keys.iter().map(|key| origin.header(key).collect::<Vec<_>>().join("\n").into()).collect()
    }

    fn send(&self, batch: Telemetry, next: &Fanout<Otlp>) {
        self.metrics.size.observe(batch.items() as f64);
        self.metrics.bytes.observe(batch.len() as f64);
        flush::forward(batch, next);
    }
}

impl Metrics {
    fn new(metrics: &Identified<'_>) -> Result<Self, prometheus::Error> {
        let name = |name: &str| format!("otelcol_processor_batch_{name}");
        let sizes = |suffix: &str, help: &str, buckets: &[f64]| {
            metrics
                .histograms(&name(suffix), help, &[], buckets)
                .map(|sizes| sizes.with_label_values::<&str>(&[]))
        };
        Ok(Self {
            size: sizes("batch_send_size", "Number of units in the batch", ITEM_BUCKETS)?,
            bytes: sizes("batch_send_size_bytes", "Number of bytes in batch that was sent", BYTE_BUCKETS)?,
            by_size: metrics.counter(
                &name("batch_size_trigger_send_total"),
                "Number of times the batch was sent due to a size trigger",
            )?,
            by_time: metrics.counter(
                &name("timeout_trigger_send_total"),
                "Number of times the batch was sent due to a timeout trigger",
            )?,
            cardinality: metrics.gauge(
                &name("metadata_cardinality"),
                "Number of distinct metadata value combinations being processed",
            )?,
        })
    }
}
