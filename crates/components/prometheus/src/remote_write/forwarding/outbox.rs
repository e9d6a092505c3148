//! The pushed batches that wait for their owners, and the choice of those owners. It has no I/O.
//!
//! Each node has at most one request in flight, and so has each source. A batch thus leaves at once while its
//! link is idle, and keeps its order when the owner changes.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cluster::{Peer, State};
use model::Receipt;
use pacing::{Backoff, Jitter};
use remote_write::{FrameWriter, Payload as _, QueuedBatch};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A request is full when its batches take this much memory.
const MAX_SHIPMENT_BYTES: usize = 4 << 20;
/// The time until a node that has failed gets an empty frame. Its sources have two owners from its recovery
/// until then, because it keeps those that it receives itself.
const RETRY: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1), Jitter::None);

/// Returns the priority of a node for a source. The available participant with the highest one is the owner.
fn rank(source: u64, node: &str) -> u64 {
    xxh3_64_with_seed(node.as_bytes(), source)
}

/// A batch on its way to its owner.
pub(super) struct Entry {
    pub batch: QueuedBatch,
    /// See [`QueuedBatch::arriving_by`]. By the clock of this node.
    arrives_by: i64,
    bytes: usize,
    /// Acknowledged when the owner has the batch on disk.
    pub receipt: Receipt,
}

impl Entry {
    /// Returns the batch for a node whose clock is this many milliseconds ahead.
    pub fn for_owner(&self, clock_ahead: i64) -> QueuedBatch {
        QueuedBatch::arriving_by(self.batch.0.clone(), self.arrives_by + clock_ahead)
            .with_protection(self.receipt.is_tracked())
    }
}

/// The content of one request. Without entries, it tests whether the node accepts batches again.
pub(super) struct Shipment {
    pub node: String,
    pub entries: Vec<Entry>,
    pub stream: FrameWriter<QueuedBatch>,
}

#[derive(Default)]
struct SourceQueue {
    waiting: VecDeque<Entry>,
    is_in_flight: bool,
}

struct Link {
    /// `None` while a request is in flight.
    stream: Option<FrameWriter<QueuedBatch>>,
    /// The number of consecutive failures, and the time of the next attempt.
    failure: Option<(u32, Instant)>,
}

#[derive(Default)]
pub(super) struct Outbox {
    /// The sources with batches that are waiting or in flight.
    sources: BTreeMap<u64, SourceQueue>,
    links: BTreeMap<String, Link>,
    bytes: usize,
}

impl Outbox {
    /// Returns the memory of the batches that are waiting or in flight.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn has_failed_links(&self) -> bool {
        self.links.values().any(|link| link.failure.is_some())
    }

    /// Returns whether a new batch of `source` can enter the queues of this node now.
    pub fn is_local(&self, source: u64, members: &[Peer]) -> bool {
        !self.sources.contains_key(&source) && remote_owner(&self.links, source, members).is_none()
    }

    pub fn push(&mut self, batch: QueuedBatch, arrives_by: i64, receipt: Receipt) {
        let bytes = batch.bytes();
        self.bytes += bytes;
        self.sources.entry(batch.source()).or_default().waiting.push_back(Entry {
            batch,
            arrives_by,
            bytes,
            receipt,
        });
    }

    /// Removes the batches that no other node owns any longer, in their order.
    pub fn take_local(&mut self, members: &[Peer]) -> Vec<Entry> {
        let local = self.sources.extract_if(.., |source, queue| {
            !queue.is_in_flight && remote_owner(&self.links, *source, members).is_none()
        });

        let entries = Vec::from_iter(local.flat_map(|(_, queue)| queue.waiting));
        self.bytes -= entries.iter().map(|entry| entry.bytes).sum::<usize>();
        entries
    }

    /// Returns the requests that can start. Each must end with [`Self::complete`] or [`Self::fail`].
    pub fn take_shipments(&mut self, members: &[Peer], now: Instant) -> Vec<Shipment> {
        self.links
            .retain(|node, link| link.stream.is_none() || members.iter().any(|peer| peer.name == *node));

        let due = self.links.iter().filter(|(_, link)| link.failure.is_some_and(|(_, at)| at <= now));
        let mut by_node: BTreeMap<String, Vec<u64>> =
            due.map(|(node, _)| (node.clone(), Vec::new())).collect();
        for (&source, _) in self.sources.iter().filter(|(_, queue)| !queue.is_in_flight) {
            if let Some(owner) = remote_owner(&self.links, source, members) {
                by_node.entry(owner.to_owned()).or_default().push(source);
            }
        }

        by_node.into_iter().filter_map(|(node, sources)| self.begin_shipment(node, &sources)).collect()
    }

    fn begin_shipment(&mut self, node: String, sources: &[u64]) -> Option<Shipment> {
        let new_link = || Link { stream: Some(FrameWriter::default()), failure: None };
        let stream = self.links.entry(node.clone()).or_insert_with(new_link).stream.take()?;

        let mut entries = Vec::new();
        let mut bytes = 0;
        for source in sources {
            let Some(queue) = self.sources.get_mut(source) else { continue };
            while bytes < MAX_SHIPMENT_BYTES
                && let Some(entry) = queue.waiting.pop_front()
            {
                queue.is_in_flight = true;
                bytes += entry.bytes;
                entries.push(entry);
            }
        }
        Some(Shipment { node, entries, stream })
    }

    /// Ends a request that the node has accepted.
    pub fn complete(&mut self, Shipment { node, entries, stream }: Shipment) {
        self.links.insert(node, Link { stream: Some(stream), failure: None });

        for entry in entries {
            self.bytes -= entry.bytes;
            self.sources.entry(entry.batch.source()).and_modify(|queue| queue.is_in_flight = false);
            entry.receipt.acknowledge();
        }
        self.sources.retain(|_, queue| queue.is_in_flight || !queue.waiting.is_empty());
    }

    /// Ends a request that the node has not accepted. Its sources pass to other nodes until it accepts one.
    pub fn fail(&mut self, Shipment { node, entries, .. }: Shipment, now: Instant) {
        let earlier = self.links.get(&node).and_then(|link| link.failure).map_or(0, |(failures, _)| failures);
        let failure = Some((earlier.saturating_add(1), now + RETRY.delay_after(earlier)));
        self.links.insert(node, Link { stream: Some(FrameWriter::default()), failure });

        for entry in entries.into_iter().rev() {
            let queue = self.sources.entry(entry.batch.source()).or_default();
            queue.is_in_flight = false;
            queue.waiting.push_front(entry);
        }
    }
}

/// Returns the owner of `source`, unless that is this node or no node is available.
fn remote_owner<'a>(links: &BTreeMap<String, Link>, source: u64, members: &'a [Peer]) -> Option<&'a str> {
    let is_available = |peer: &&Peer| {
        peer.state == State::Participant && links.get(&peer.name).is_none_or(|link| link.failure.is_none())
    };

    let owner = members.iter().filter(is_available).max_by_key(|peer| rank(source, &peer.name))?;
    (!owner.is_self).then_some(&owner.name)
}
