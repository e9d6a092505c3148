//! Reads what an endpoint has not delivered, and divides it among the remaining nodes.
//!
//! Nodes restore the order of scraped samples themselves. Other data that depends on its order, such as OTLP
//! data points, is sent oldest first, and to one node for as long as that node accepts it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use attribution::spawn_blocking;
use delivery::{DrainResult, Log, OrderRequirement, Payload, Undelivered};
use futures_util::future::{join, join_all};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::confirmation::{Unconfirmed, log_possible_duplicates};
use crate::deadline::Deadline;
use crate::link::{Link, Progress};
use crate::window::WindowProgress;
use crate::{Adapter, NodeName, Peers, SendError};

/// The bytes of payloads that are read at a time. Two windows are in memory.
const WINDOW_BYTES: usize = 8 << 20;
/// The delay before the nodes are tried again after each has failed.
const BUSY_DELAY: Duration = Duration::from_millis(200);

/// The result of [`ship`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shipped {
    /// The rows that other nodes have accepted.
    pub rows: u64,
    /// The rows that remain on this node.
    pub remaining: DrainResult,
}

/// Sends `undelivered` to other nodes until nothing remains, no node accepts it, or too little time is left
/// before `until`. Accepted records are acknowledged in their log, so that a restart does not resend them.
pub async fn ship<P: Payload>(
    undelivered: Undelivered<P>,
    peers: &impl Peers,
    adapter: &dyn Adapter<P>,
    until: Instant,
) -> Shipped {
    let Undelivered { drained: mut remaining, logs, mut unwritten } = undelivered;

    // A source that retains its data sends it again itself.
    unwritten.retain(|payload| !payload.is_retained_by_sources() && !payload.awaits_response());
    let (ordered, unordered) = unwritten.into_iter().partition(depends_on_order);

    let mut shipment = Shipment {
        peers,
        adapter,
        deadline: Deadline::new(until),
        links: BTreeMap::new(),
        busy: BTreeSet::new(),
        rejecting: BTreeSet::new(),
        recipient_of: HashMap::new(),
        unwritten: ordered,
        rows: 0,
        rows_from_memory: 0,
    };

    // This data has no other copy, so it goes first.
    shipment.send_from_memory(unordered).await;

    let mut are_logs_empty = true;
    for log in logs {
        are_logs_empty &= shipment.send_log(log).await;
    }

    let newest = std::mem::take(&mut shipment.unwritten);
    shipment.send_from_memory(newest).await;
    remaining.lost -= shipment.rows_from_memory;

    // The count of rows on disk is an upper bound.
    let rows_from_disk = shipment.rows - shipment.rows_from_memory;
    remaining.on_disk = if are_logs_empty { 0 } else { remaining.on_disk.saturating_sub(rows_from_disk) };
    Shipped { rows: shipment.rows, remaining }
}

/// The state of one call to [`ship`].
struct Shipment<'a, P: Payload, T: Peers> {
    peers: &'a T,
    adapter: &'a dyn Adapter<P>,
    deadline: Deadline,
    links: BTreeMap<NodeName, Link<P, T>>,
    /// Nodes that are tried again only when no other is left.
    busy: BTreeSet<NodeName>,
    /// Nodes that are not tried again, unless they leave and return, as the pods of a rollout do.
    rejecting: BTreeSet<NodeName>,
    /// The node that gets each source that depends on its order. Two nodes would send it concurrently.
    recipient_of: HashMap<u64, NodeName>,
    /// The payloads that are in no log and must not overtake one.
    unwritten: Vec<P>,
    /// The rows that were accepted.
    rows: u64,
    /// Those of them that were in no log.
    rows_from_memory: u64,
}

/// The part of a window that goes to one node.
struct Share<P: Payload, T: Peers> {
    node: NodeName,
    link: Option<Link<P, T>>,
    /// The indices in the window that remain to be sent.
    pending: Vec<usize>,
    accepted: Vec<usize>,
    /// The last frame, if it got no response. Its payloads are still pending.
    unconfirmed: Option<Unconfirmed>,
}

/// Why a [`Share`] has stopped without an error.
enum ShareOutcome {
    Sent,
    OutOfTime,
}

impl<P: Payload, T: Peers> Shipment<'_, P, T> {
    /// Sends the unacknowledged records of a log. Returns whether all were accepted.
    async fn send_log(&mut self, log: Log<P>) -> bool {
        let mut log = Some(log);
        let mut is_complete = true;
        with_log_blocking(&mut log, Log::rewind).await;

        let mut window = read_window(&mut log).await;
        while !window.is_empty() {
            if self.recipients().await.is_empty() {
                return false;
            }

            let (records, payloads): (Vec<u64>, Vec<P>) = window.into_iter().unzip();
            let older = self.take_unwritten_before(&payloads);
            self.send_from_memory(older).await;

            let result;
            (result, window) = join(self.send_window(payloads), read_window(&mut log)).await;
            is_complete &= result.accepted.len() == records.len();

            record_progress(&mut log, result.accepted.iter().map(|index| records[*index]).collect()).await;
        }

        // A read error ends the log early.
        is_complete && log.is_some_and(|log| !log.is_behind())
    }

    /// Removes the unwritten payloads that precede `window`. A payload that the log has evicted is older than
    /// the records of its source, and one that the log has failed to store is newer.
    fn take_unwritten_before(&mut self, window: &[P]) -> Vec<P> {
        if self.unwritten.is_empty() {
            return Vec::new();
        }

        let mut first_times = HashMap::new();
        for payload in window {
            first_times.entry((payload.source(), payload.partition())).or_insert(payload.time());
        }

        let (older, newer) = std::mem::take(&mut self.unwritten).into_iter().partition(|payload| {
            let first_time = first_times.get(&(payload.source(), payload.partition()));
            first_time.is_some_and(|first| payload.time() < *first)
        });
        self.unwritten = newer;
        older
    }

    /// Sends payloads that are in no log.
    async fn send_from_memory(&mut self, payloads: Vec<P>) {
        for index in self.send_window(payloads.clone()).await.accepted {
            payloads[index].receipts().acknowledge();
            self.rows_from_memory += payloads[index].rows() as u64;
        }
    }

    /// Sends payloads to their nodes concurrently.
    async fn send_window(&mut self, payloads: Vec<P>) -> WindowProgress {
        let mut window =
            WindowProgress { pending: (0..payloads.len()).collect(), ..WindowProgress::default() };

        while !window.pending.is_empty() {
            let mut nodes = self.recipients().await;
            window.confirm(self.peers, self.deadline).await;
            if nodes.is_empty() {
                break;
            }

            // A node would not recognize the payloads of its unconfirmed frame in a new stream.
            self.busy.extend(window.unconfirmed.iter().map(|frame| frame.node.clone()));
            nodes.retain(|node| !self.busy.contains(node));
            if !nodes.is_empty() {
                self.send_pending(&mut window, &payloads, &nodes).await;
                window.forget_resent_frames();
            }
        }

        log_possible_duplicates(&window.unconfirmed);

        let rows = window.accepted.iter().map(|&index| payloads[index].rows() as u64).sum();
        self.adapter.count_shipped(rows);
        self.rows += rows;
        window
    }

    /// Divides the pending payloads among `nodes`, and sends until each node has its share or has failed.
    async fn send_pending(&mut self, window: &mut WindowProgress, payloads: &[P], nodes: &[NodeName]) {
        // `divide` needs the payloads of a source to be adjacent.
        window.pending.sort_unstable_by_key(|&index| (payloads[index].source(), index));
        let mut shares = self.divide(std::mem::take(&mut window.pending), payloads, nodes);
        let sending =
            shares.iter_mut().map(|share| share.send(self.peers, self.adapter, payloads, self.deadline));
        let results = join_all(sending).await;

        for (share, result) in shares.into_iter().zip(results) {
            window.accepted.extend(share.accepted);
            window.pending.extend(share.pending);
            window.unconfirmed.extend(share.unconfirmed);
            self.links.extend(share.link.map(|link| (share.node.clone(), link)));

            match result {
                Ok(ShareOutcome::Sent) => {}
                // A second recipient for the last seconds would send the same sources concurrently.
                Ok(ShareOutcome::OutOfTime) => self.deadline.expire(),
                Err(error) => self.record_failure(share.node, &error),
            }
        }
    }

    /// Returns the nodes to send to. There are none once the transfer must end.
    async fn recipients(&mut self) -> Vec<NodeName> {
        let mut nodes = self.willing_nodes();
        while nodes.is_empty() && self.peers.expects_return() && !self.deadline.has_passed() {
            sleep(BUSY_DELAY).await;
            nodes = self.willing_nodes();
        }

        if !nodes.is_empty() && nodes.iter().all(|node| self.busy.contains(node)) {
            self.busy.clear();
            sleep(BUSY_DELAY).await;
        }

        nodes.retain(|node| !self.busy.contains(node) && !self.deadline.has_passed());
        nodes
    }

    /// Returns the nodes that have not rejected the transfer since they joined.
    fn willing_nodes(&mut self) -> Vec<NodeName> {
        let mut nodes = self.peers.nodes();
        self.rejecting.retain(|node| nodes.contains(node));
        nodes.retain(|node| !self.rejecting.contains(node));
        nodes
    }

    /// Assigns each pending payload to one of `nodes`.
    fn divide(&mut self, pending: Vec<usize>, payloads: &[P], nodes: &[NodeName]) -> Vec<Share<P, T>> {
        let mut indices: BTreeMap<NodeName, Vec<usize>> = BTreeMap::new();
        for of_source in pending.chunk_by(|&a, &b| payloads[a].source() == payloads[b].source()) {
            if let Some(node) = self.recipient(&payloads[of_source[0]], nodes) {
                indices.entry(node).or_default().extend(of_source);
            }
        }

        let shares = indices.into_iter().map(|(node, pending)| {
            let link = self.links.remove(&node);
            Share { node, link, pending, accepted: Vec::new(), unconfirmed: None }
        });
        shares.collect()
    }

    /// Returns the node that has the earlier payloads if order matters, or else the next owner of the source,
    /// or else a node by rendezvous hashing.
    fn recipient(&mut self, payload: &P, nodes: &[NodeName]) -> Option<NodeName> {
        let source = payload.source();
        let current = self.recipient_of.get(&source).cloned();

        let preferred =
            current.into_iter().chain(self.peers.next_owners(source)).find(|node| nodes.contains(node));
        let node = preferred.or_else(|| nodes.iter().max_by_key(|node| rank(source, node)).cloned())?;
        if depends_on_order(payload) {
            self.recipient_of.insert(source, node.clone());
        }
        Some(node)
    }

    fn record_failure(&mut self, node: NodeName, error: &SendError) {
        warn!(%node, %error, "node did not accept the queue transfer");
        match error {
            SendError::Temporary(_) => self.busy.insert(node),
            SendError::Permanent(_) => self.rejecting.insert(node),
        };
    }
}

impl<P: Payload, T: Peers> Share<P, T> {
    /// Sends the pending payloads. After an error, those that the node did not accept are still pending.
    async fn send(
        &mut self,
        peers: &T,
        adapter: &dyn Adapter<P>,
        window: &[P],
        deadline: Deadline,
    ) -> Result<ShareOutcome, SendError> {
        let mut link = match self.link.take() {
            Some(link) => link,
            None => Link::connect(peers, self.node.clone(), deadline).await?,
        };

        let mut payloads: Vec<P> = self.pending.iter().map(|&index| window[index].clone()).collect();
        adapter.prepare(&mut payloads, link.settings);

        while !self.pending.is_empty() {
            let rest = &payloads[payloads.len() - self.pending.len()..];
            match link.send_frame(peers, rest, deadline).await? {
                Progress::Accepted(count) => self.accepted.extend(self.pending.drain(..count)),
                Progress::TooLarge(count) => {
                    let rows: usize = rest[..count].iter().map(P::rows).sum();
                    warn!(rows, unit = P::ROW_NAME, "batch is too large to transfer to another node");
                    self.pending.drain(..count);
                }
                Progress::OutOfTime => return Ok(ShareOutcome::OutOfTime),
                Progress::Unconfirmed { id, count, error } => {
                    let payloads = self.pending[..count].to_vec();
                    self.unconfirmed = Some(Unconfirmed { node: self.node.clone(), id, payloads });
                    return Err(error);
                }
            }
        }

        self.link = Some(link);
        Ok(ShareOutcome::Sent)
    }
}

/// Returns whether the receiver may reject a payload after a later one, and no node restores the order.
fn depends_on_order<P: Payload>(payload: &P) -> bool {
    payload.order() == OrderRequirement::ByRow
}

fn rank(source: u64, node: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (source, node).hash(&mut hasher);
    hasher.finish()
}

async fn read_window<P: Payload>(log: &mut Option<Log<P>>) -> Vec<(u64, P)> {
    let window = with_log_blocking(log, |log| log.read_remaining(WINDOW_BYTES)).await;
    window.and_then(Result::ok).unwrap_or_default()
}

/// Stores which records a restart must not send.
async fn record_progress<P: Payload>(log: &mut Option<Log<P>>, accepted: Vec<u64>) {
    let saved = with_log_blocking(log, move |log| {
        log.acknowledge(&accepted);
        log.save()
    });

    if let Some(Ok(Err(error))) = saved.await {
        warn!(%error, "failed to record a queue transfer; a restart will resend the data");
    }
}

/// Runs file operations on a blocking thread, or returns `None` if there is no log. If the thread panics, the
/// log is lost.
async fn with_log_blocking<P: Payload, T: Send + 'static>(
    slot: &mut Option<Log<P>>,
    work: impl FnOnce(&mut Log<P>) -> T + Send + 'static,
) -> Option<Result<T, JoinError>> {
    let mut log = slot.take()?;
    let joined = spawn_blocking(move || (work(&mut log), log)).await;

    Some(joined.map(|(result, log)| {
        *slot = Some(log);
        result
    }))
}
