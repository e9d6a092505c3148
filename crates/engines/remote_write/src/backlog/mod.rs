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
use delivery::{Drained, Endpoint, Log, Losses, lend};
use futures_util::future::join_all;
use hashbrown::HashMap;
use model::{Batch, Labels};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use crate::batch::Queued;
use crate::endpoint::Shown;
use crate::frame::{FrameWriter, Head, MAX_PLAIN};
use labels::Labeller;
use order::Passes;

/// Bytes of columns that are read and shipped as one window. Each frame repeats the series labels, so a
/// window should contain several minutes of a source's batches.
const WINDOW_BYTES: usize = 16 << 20;
/// The size at which a frame is full. It amortises the round trip while keeping the successor's memory use
/// low.
const FRAME_BYTES: usize = 4 << 20;
/// The uncompressed size at which a frame is full.
const FRAME_PLAIN: usize = MAX_PLAIN / 4;
/// The maximum frame size in bytes. A single batch above it, which has at least 500,000 series, is not
/// shipped.
pub const MAX_FRAME_BYTES: usize = 24 << 20;
/// The maximum number of batches to index, at 32 bytes each. A node cannot ship more during its shutdown.
const MAX_BATCHES: usize = 1 << 20;
/// The delay before a frame is retried.
const PAUSE: Duration = Duration::from_millis(200);
/// A successor that does not accept a frame within this timeout receives no more frames.
const FRAME_PATIENCE: Duration = Duration::from_secs(5);

/// The nodes that take over a backlog.
pub trait Successors: Sync {
    /// Returns the node for the data of `source`, or `None` if no node is left. The result must be stable
    /// until that node is in `failed`.
    fn of(&self, source: u64, failed: &BTreeSet<Arc<str>>) -> Option<Arc<str>>;

    /// Sends a frame of at most [`MAX_FRAME_BYTES`] to the [`crate::BacklogReceiver`] of the same endpoint on
    /// `node`. Returns when that receiver has accepted the whole frame.
    fn ship(&self, node: &str, frame: Bytes) -> impl Future<Output = Result<(), NotTaken>> + Send;
}

/// The reason why a node did not accept a frame.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotTaken {
    /// A retryable failure. The node may have accepted the frame without its response arriving.
    #[error("{0}")]
    Later(String),
    /// The node rejects all frames from this node.
    #[error("{0}")]
    Refused(String),
}

/// The result of shipping a backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shipped {
    /// Samples that other nodes have accepted.
    pub samples: u64,
    /// Samples that remain on disk and are sent after the next start with the same directory.
    pub left: u64,
}

/// The undelivered data of a stopped endpoint. Dropping this value leaves the data on disk.
pub struct Backlog {
    /// The stopped endpoint.
    endpoint: Arc<Endpoint<Queued>>,
    /// Keeps the endpoint's metrics exposed while the backlog exists.
    shown: Shown,
    log: Option<Log<Queued>>,
    drained: Drained,
    labeller: Labeller,
    /// The header of the next frame for each node.
    heads: HashMap<Arc<str>, Head>,
}

impl Backlog {
    pub(crate) fn new(
        endpoint: Arc<Endpoint<Queued>>,
        shown: Shown,
        external_labels: Labels,
        log: Option<Log<Queued>>,
        drained: Drained,
    ) -> Self {
        let labeller = Labeller::new(external_labels);
        Self { endpoint, shown, log, drained, labeller, heads: HashMap::new() }
    }

    /// Returns the result of the endpoint's shutdown.
    #[must_use]
    pub fn drained(&self) -> Drained {
        self.drained
    }

    /// Ships the backlog to `successors` until the deadline `until`. After a node fails, its data goes to
    /// other nodes, or remains on disk if there are none.
    pub async fn ship(mut self, successors: &impl Successors, until: Instant) -> Shipped {
        if self.drained == Drained::default() {
            return Shipped::default();
        }
        let mut failed = BTreeSet::new();
        let mut samples = 0;
        loop {
            let before = failed.len();
            samples += self.ship_to_all(successors, &mut failed, until).await;
            if failed.len() == before || Instant::now() >= until {
                break;
            }
        }
        let shipped = Shipped { samples, left: self.drained.on_disk.saturating_sub(samples) };
        let Endpoint { name, url, .. } = &*self.endpoint;
        info!(
            remote_name = &**name,
            url = &**url,
            samples,
            on_disk = shipped.left,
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
        let left = match self.lend(|log| log.left(MAX_BATCHES)).await {
            Some(Ok(left)) => left,
            Some(Err(error)) => {
                let Endpoint { name, url, .. } = &*self.endpoint;
                warn!(remote_name = &**name, url = &**url, %error, "failed to read the backlog on disk; it is not transferred to other nodes");
                return 0;
            }
            None => return 0,
        };
        let passes = Arc::new(Passes::of(left));
        let mut samples = 0;
        for pass in 0..passes.count() {
            self.lend(Log::rewind).await;
            while Instant::now() < until {
                let passes = passes.clone();
                let wanted = move |record| passes.has(pass, record);
                let read =
                    self.lend(move |log| log.read_left(WINDOW_BYTES, &mut Losses::default(), wanted)).await;
                let Some(batches) = read.filter(|batches| !batches.is_empty()) else { break };
                samples += self.ship_window(batches, successors, failed, until).await;
            }
        }
        samples
    }

    async fn ship_window(
        &mut self,
        batches: Vec<(u64, Queued)>,
        successors: &impl Successors,
        failed: &mut BTreeSet<Arc<str>>,
        until: Instant,
    ) -> u64 {
        let mut gifts: BTreeMap<Arc<str>, Vec<(u64, Batch)>> = BTreeMap::new();
        for (record, Queued(batch)) in batches {
            if let Some(node) = successors.of(batch.source, failed) {
                gifts.entry(node).or_default().push((record, self.labeller.label(batch)));
            }
        }
        self.labeller.forget();
        let gifts = gifts.into_iter().map(|(node, mut batches)| {
            batches.sort_by_key(|(_, batch)| batch.source);
            let head = *self
                .heads
                .entry(node.clone())
                .or_insert_with(|| Head { shipment: rand::random(), number: 0 });
            Gift { node, head, batches }
        });
        let sent = join_all(gifts.map(|gift| gift.send(successors, until))).await;
        let mut samples = 0;
        for Sent { node, head, records, samples: taken, failure } in sent {
            samples += taken;
            self.shown.0.backlog_shipped.inc_by(taken);
            self.heads.insert(node.clone(), head);
            self.note(records).await;
            if let Some(error) = failure {
                let Endpoint { name, url, .. } = &*self.endpoint;
                warn!(remote_name = &**name, url = &**url, %node, error, "failed to transfer the backlog to a node");
                failed.insert(node);
            }
        }
        samples
    }

    /// Acknowledges these records and saves the acknowledgements.
    async fn note(&mut self, records: Vec<u64>) {
        let saved = self.lend(move |log| {
            log.acknowledge(&records);
            log.save()
        });
        if let Some(Err(error)) = saved.await {
            let Endpoint { name, url, .. } = &*self.endpoint;
            warn!(remote_name = &**name, url = &**url, %error, "failed to save acknowledgments for the transferred backlog; a restart with this \
                 directory will resend it");
        }
    }

    async fn lend<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Log<Queued>) -> T + Send + 'static,
    ) -> Option<T> {
        lend(&mut self.log, work).await?.ok()
    }
}

/// The batches for one node, with their record numbers.
struct Gift {
    node: Arc<str>,
    head: Head,
    batches: Vec<(u64, Batch)>,
}

/// The result of sending batches to one node.
struct Sent {
    node: Arc<str>,
    /// The header of the next frame.
    head: Head,
    /// The accepted records.
    records: Vec<u64>,
    samples: u64,
    failure: Option<String>,
}

impl Gift {
    async fn send(self, successors: &impl Successors, until: Instant) -> Sent {
        let mut sent =
            Sent { node: self.node, head: self.head, records: Vec::new(), samples: 0, failure: None };
        let mut batches = self.batches.into_iter().peekable();
        while batches.peek().is_some() {
            let mut writer = FrameWriter::new(sent.head);
            let mut records = Vec::new();
            let mut samples = 0;
            let has_room = |writer: &FrameWriter| writer.len() < FRAME_BYTES && writer.plain() < FRAME_PLAIN;
            while let Some((record, batch)) = batches.next_if(|_| has_room(&writer)) {
                writer.add(&batch);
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
            match ship(successors, &sent.node, frame, until).await {
                Ok(()) => {
                    sent.head.number += 1;
                    sent.records.append(&mut records);
                    sent.samples += samples;
                }
                Err(reason) => {
                    sent.failure = Some(reason);
                    break;
                }
            }
        }
        sent
    }
}

/// Sends a frame to a node, and retries until the timeout or the deadline.
async fn ship(successors: &impl Successors, node: &str, frame: Bytes, until: Instant) -> Result<(), String> {
    let patience = until.min(Instant::now() + FRAME_PATIENCE);
    loop {
        let reason = match timeout_at(patience, successors.ship(node, frame.clone())).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(NotTaken::Refused(reason))) => return Err(reason),
            Ok(Err(NotTaken::Later(reason))) => reason,
            Err(_) => "the request timed out".to_owned(),
        };
        if Instant::now() + PAUSE >= patience {
            return Err(reason);
        }
        sleep(PAUSE).await;
    }
}
