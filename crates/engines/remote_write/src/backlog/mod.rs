//! Transfers the backlog of a permanently departing node to its successors in the cluster.
//!
//! The caller provides node selection and transport through [`Successors`]. This module orders the batches
//! and prevents duplicates: records that a successor has accepted are acknowledged in the log.

mod labels;
mod order;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use delivery::{DrainResult, Endpoint, Log, Losses, with_log_blocking};
use futures_util::future::join_all;
use hashbrown::HashMap;
use model::Labels;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use crate::batch::QueuedBatch;
use crate::endpoint::MetricsGuard;
use crate::frame::{FrameHeader, FrameWriter, MAX_UNCOMPRESSED_BYTES};
use labels::ExternalLabeler;
use order::PassPlan;

/// Bytes of columns that are read and shipped as one window. Each frame repeats the series labels, so a
/// window should contain several minutes of a source's batches.
const WINDOW_BYTES: usize = 16 << 20;
/// The size at which a frame is full. It amortises the round trip while keeping the successor's memory use
/// low.
const FRAME_BYTES: usize = 4 << 20;
/// The uncompressed size at which a frame is full.
const FRAME_UNCOMPRESSED_BYTES: usize = MAX_UNCOMPRESSED_BYTES / 4;
/// The maximum frame size in bytes. A single batch above it, which has at least 500,000 series, is not
/// shipped.
pub const MAX_FRAME_BYTES: usize = 24 << 20;
/// The maximum number of batches to index, at 32 bytes each. A node cannot ship more during its shutdown.
const MAX_BATCHES: usize = 1 << 20;
/// The delay before a frame is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A successor that does not accept a frame within this timeout receives no more frames.
const FRAME_TIMEOUT: Duration = Duration::from_secs(5);

/// The nodes that take over a backlog.
pub trait Successors: Sync {
    /// Returns the node for the data of `source`, or `None` if no node is left. The result must be stable
    /// until that node is in `failed`.
    fn node_for(&self, source: u64, failed: &BTreeSet<Arc<str>>) -> Option<Arc<str>>;

    /// Sends a frame of at most [`MAX_FRAME_BYTES`] to the [`crate::BacklogReceiver`] of the same endpoint on
    /// `node`. Returns when that receiver has accepted the whole frame.
    fn ship(&self, node: &str, frame: Bytes) -> impl Future<Output = Result<(), ShipError>> + Send;
}

/// The reason why a node did not accept a frame.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShipError {
    /// A retryable failure. The node may have accepted the frame without its response arriving.
    #[error("{0}")]
    Retryable(String),
    /// The node rejects all frames from this node.
    #[error("{0}")]
    Rejected(String),
}

/// The result of shipping a backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShipResult {
    /// Samples that other nodes have accepted.
    pub samples: u64,
    /// Samples that remain on disk and are sent after the next start with the same directory.
    pub remaining: u64,
}

/// The undelivered data of a stopped endpoint. Dropping this value leaves the data on disk.
pub struct Backlog {
    /// The stopped endpoint.
    endpoint: Arc<Endpoint<QueuedBatch>>,
    /// Keeps the endpoint's metrics exposed while the backlog exists.
    exposed_metrics: MetricsGuard,
    /// The logs that remain to be shipped, oldest data first.
    logs: Vec<Log<QueuedBatch>>,
    /// The log that is being shipped.
    log: Option<Log<QueuedBatch>>,
    drained: DrainResult,
    labeler: ExternalLabeler,
    /// The header of the next frame for each node.
    next_headers: HashMap<Arc<str>, FrameHeader>,
}

impl Backlog {
    pub(crate) fn new(
        endpoint: Arc<Endpoint<QueuedBatch>>,
        exposed_metrics: MetricsGuard,
        external_labels: Labels,
        logs: Vec<Log<QueuedBatch>>,
        drained: DrainResult,
    ) -> Self {
        let labeler = ExternalLabeler::new(external_labels);
        Self { endpoint, exposed_metrics, logs, log: None, drained, labeler, next_headers: HashMap::new() }
    }

    /// Returns the result of the endpoint's shutdown.
    #[must_use]
    pub fn drained(&self) -> DrainResult {
        self.drained
    }

    /// Ships the backlog to `successors` until the deadline `until`. After a node fails, its data goes to
    /// other nodes, or remains on disk if there are none.
    pub async fn ship(mut self, successors: &impl Successors, until: Instant) -> ShipResult {
        if self.drained == DrainResult::default() {
            return ShipResult::default();
        }
        let mut failed = BTreeSet::new();
        let mut samples = 0;
        for log in std::mem::take(&mut self.logs) {
            self.log = Some(log);
            while Instant::now() < until {
                let failed_before = failed.len();
                samples += self.ship_to_all(successors, &mut failed, until).await;
                if failed.len() == failed_before {
                    break;
                }
            }
        }
        let shipped = ShipResult { samples, remaining: self.drained.on_disk.saturating_sub(samples) };
        let Endpoint { name, url, .. } = &*self.endpoint;
        info!(
            remote_name = &**name,
            url = &**url,
            samples,
            on_disk = shipped.remaining,
            lost = self.drained.lost,
            "transferred the undelivered backlog to other nodes"
        );
        shipped
    }

    /// Ships the whole log once and returns the number of accepted samples.
    async fn ship_to_all(
        &mut self,
        successors: &impl Successors,
        failed: &mut BTreeSet<Arc<str>>,
        until: Instant,
    ) -> u64 {
        let remaining = match self.with_log_blocking(|log| log.remaining_headers(MAX_BATCHES)).await {
            Some(Ok(remaining)) => remaining,
            Some(Err(error)) => {
                let Endpoint { name, url, .. } = &*self.endpoint;
                warn!(remote_name = &**name, url = &**url, %error, "failed to read the backlog on disk; it is not transferred to other nodes");
                return 0;
            }
            None => return 0,
        };
        let passes = Arc::new(PassPlan::plan(remaining));
        let mut samples = 0;
        for pass in 0..passes.count() {
            self.with_log_blocking(Log::rewind).await;
            while Instant::now() < until {
                let passes = passes.clone();
                let is_in_pass = move |record| passes.contains(pass, record);
                let read = self
                    .with_log_blocking(move |log| {
                        log.read_remaining(WINDOW_BYTES, &mut Losses::default(), is_in_pass)
                    })
                    .await;
                let Some(batches) = read.filter(|batches| !batches.is_empty()) else { break };
                samples += self.ship_window(batches, successors, failed, until).await;
            }
        }
        samples
    }

    async fn ship_window(
        &mut self,
        batches: Vec<(u64, QueuedBatch)>,
        successors: &impl Successors,
        failed: &mut BTreeSet<Arc<str>>,
        until: Instant,
    ) -> u64 {
        let mut transfers: BTreeMap<Arc<str>, Vec<(u64, QueuedBatch)>> = BTreeMap::new();
        for (record, QueuedBatch(batch, envelope)) in batches {
            if let Some(node) = successors.node_for(batch.source, failed) {
                let labeled = QueuedBatch(self.labeler.label(batch), envelope);
                transfers.entry(node).or_default().push((record, labeled));
            }
        }
        self.labeler.clear_cache();
        let transfers = transfers.into_iter().map(|(node, mut batches)| {
            batches.sort_by_key(|(_, queued)| queued.0.source);
            let header = *self
                .next_headers
                .entry(node.clone())
                .or_insert_with(|| FrameHeader { shipment: rand::random(), number: 0 });
            Transfer { node, header, batches }
        });
        let results = join_all(transfers.map(|transfer| transfer.send(successors, until))).await;
        let mut samples = 0;
        for TransferResult { node, header, records, samples: accepted, failure } in results {
            samples += accepted;
            self.exposed_metrics.0.backlog_shipped.inc_by(accepted);
            self.next_headers.insert(node.clone(), header);
            self.acknowledge(records).await;
            if let Some(error) = failure {
                let Endpoint { name, url, .. } = &*self.endpoint;
                warn!(remote_name = &**name, url = &**url, %node, error, "failed to transfer the backlog to a node");
                failed.insert(node);
            }
        }
        samples
    }

    /// Acknowledges these records and saves the acknowledgements.
    async fn acknowledge(&mut self, records: Vec<u64>) {
        let saved = self.with_log_blocking(move |log| {
            log.acknowledge(&records);
            log.save()
        });
        if let Some(Err(error)) = saved.await {
            let Endpoint { name, url, .. } = &*self.endpoint;
            warn!(remote_name = &**name, url = &**url, %error, "failed to save acknowledgments for the transferred backlog; a restart with this \
                 directory will resend it");
        }
    }

    async fn with_log_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Log<QueuedBatch>) -> T + Send + 'static,
    ) -> Option<T> {
        with_log_blocking(&mut self.log, work).await?.ok()
    }
}

/// The batches for one node, with their record numbers.
struct Transfer {
    node: Arc<str>,
    header: FrameHeader,
    batches: Vec<(u64, QueuedBatch)>,
}

/// The result of sending batches to one node.
struct TransferResult {
    node: Arc<str>,
    /// The header of the next frame.
    header: FrameHeader,
    /// The accepted records.
    records: Vec<u64>,
    samples: u64,
    failure: Option<String>,
}

impl Transfer {
    async fn send(self, successors: &impl Successors, until: Instant) -> TransferResult {
        let mut result = TransferResult {
            node: self.node,
            header: self.header,
            records: Vec::new(),
            samples: 0,
            failure: None,
        };
        let mut batches = self.batches.into_iter().peekable();
        while batches.peek().is_some() {
            let mut writer = FrameWriter::new(result.header);
            let mut records = Vec::new();
            let mut samples = 0;
            let has_capacity = |writer: &FrameWriter| {
                writer.len() < FRAME_BYTES && writer.uncompressed_len() < FRAME_UNCOMPRESSED_BYTES
            };
            while let Some((record, QueuedBatch(batch, envelope))) =
                batches.next_if(|_| has_capacity(&writer))
            {
                writer.add(&batch, envelope.tenant);
                records.push(record);
                samples += batch.len() as u64;
            }
            let frame = writer.finish();
            if frame.len() > MAX_FRAME_BYTES {
                warn!(
                    samples,
                    bytes = frame.len(),
                    limit = MAX_FRAME_BYTES,
                    "batch is too large to transfer to another node; it stays on disk"
                );
                continue;
            }
            match ship(successors, &result.node, frame, until).await {
                Ok(()) => {
                    result.header.number += 1;
                    result.records.append(&mut records);
                    result.samples += samples;
                }
                Err(reason) => {
                    result.failure = Some(reason);
                    break;
                }
            }
        }
        result
    }
}

/// Sends a frame to a node, and retries until the timeout or the deadline.
async fn ship(successors: &impl Successors, node: &str, frame: Bytes, until: Instant) -> Result<(), String> {
    let deadline = until.min(Instant::now() + FRAME_TIMEOUT);
    loop {
        let reason = match timeout_at(deadline, successors.ship(node, frame.clone())).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ShipError::Rejected(reason))) => return Err(reason),
            Ok(Err(ShipError::Retryable(reason))) => reason,
            Err(_) => "the request timed out".to_owned(),
        };
        if Instant::now() + RETRY_DELAY >= deadline {
            return Err(reason);
        }
        sleep(RETRY_DELAY).await;
    }
}
