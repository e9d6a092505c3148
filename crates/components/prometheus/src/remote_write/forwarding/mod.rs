//! Forwards pushed samples to the node that owns their source, so that one queue has each series in order
//! (docs/development/design/delivery.md).
//!
//! Nodes need not agree on the owner. Any node accepts any source, and `ordering` makes queues that have
//! samples of one source take turns. Forwarding keeps those turns rare.

mod messages;
mod outbox;

use std::sync::{Arc, Weak};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use cluster::{CallRejection, Cluster, Peer, State};
use model::Batch;
use model::Receipt;
use model::flow::{Capacity, Consume, Downstream as _, Samples, Signal as _, Visitor};
use parking_lot::{Mutex, RwLock};
use prometheus::{IntCounter, IntGauge};
use push_source::{AckPolicy, Acknowledgment};
use remote_write::{EnqueueError, FrameWriter, QueuedBatch, Receiver, Reply, Router, shared_push_source};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use messages::{ForwardCall, Frame};
use outbox::{Entry, Outbox, Shipment};
use remote_write::Payload as _;
use sink::PushGroup;

/// An owner rejects a frame after this time, as when it resumes from a pause. By then, the samples may have
/// gone to another node.
const FRAME_LIFETIME: Duration = Duration::from_secs(2);
/// A response may take this much longer. The time counts separately, because this node may be the one that
/// was paused, and must first read what has arrived meanwhile.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A batch that takes longer to reach its owner is ordered as if it had taken this long. A sender that does
/// not wait for the owner may have reached it through another node meanwhile. The time also covers the error
/// in the measured offset of the clocks.
const USUAL_TRANSIT_MS: i64 = 500;
/// How long a starting node keeps batches until it knows the participants. They do not wait for its samples
/// before they know it.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// A stream ends after this many bytes, because both nodes remember all its labels, including those that do
/// not recur.
const MAX_STREAM_BYTES: usize = 64 << 20;
/// The bytes that may wait for their owners, which covers one that is paused for the lifetime of a frame.
/// Sources get backpressure at half of it, and further batches stay on this node.
const MAX_BYTES: usize = 64 << 20;
/// They also take at most the memory limit of the process divided by this.
const BUDGET_DIVISOR: usize = 8;
/// How long a stopping component waits for owners. It covers one that does not respond.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(4);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The metrics of forwarding.
pub(super) struct ForwardingMetrics {
    samples: IntCounter,
    bytes: IntGauge,
}

impl ForwardingMetrics {
    pub(super) fn register(metrics: &self_metrics::Metrics) -> Result<Self, self_metrics::Error> {
        Ok(Self {
            samples: metrics.counter(
                "collector_remote_write_forwarded_samples_total",
                "Total number of pushed samples that another node has accepted in order to send them.",
            )?,
            bytes: metrics.gauge(
                "collector_remote_write_forwarding_bytes",
                "Memory of the pushed samples that wait for another node to accept them.",
            )?,
        })
    }
}

/// The forwarding of one component. Dropping it stops its task.
pub(super) struct Forwarding {
    forwarder: Arc<Forwarder>,
    task: AbortHandle,
}

struct Forwarder {
    cluster: Cluster,
    call: ForwardCall,
    group: PushGroup,
    local: Arc<LocalEndpoints>,
    outbox: Mutex<Outbox>,
    has_work: Notify,
    join_deadline: Instant,
    metrics: ForwardingMetrics,
}

/// The way to the endpoints of this node.
struct LocalEndpoints {
    input: Arc<dyn Consume<Samples>>,
    /// Whether they accept the batches of peers. It is locked while they do.
    is_open: RwLock<bool>,
}

impl Forwarding {
    /// Starts exchanging samples with the component `id` on other nodes. `input` gets those that stay here.
    pub(super) fn start(
        cluster: Cluster,
        id: &str,
        group: PushGroup,
        input: Arc<dyn Consume<Samples>>,
        metrics: ForwardingMetrics,
    ) -> Self {
        let local = Arc::new(LocalEndpoints { input, is_open: RwLock::new(true) });
        let forwarder = Arc::new(Forwarder {
            cluster,
            call: ForwardCall { component: id.to_owned() },
            group,
            local: local.clone(),
            outbox: Mutex::default(),
            has_work: Notify::new(),
            join_deadline: Instant::now() + JOIN_TIMEOUT,
            metrics,
        });

        // The handler outlives the component, so the task owns the receiver.
        let receiver = Receiver::routing(local);
        let (weak, group) = (Arc::downgrade(&receiver), forwarder.group.clone());
        forwarder.cluster.calls().serve_on(&forwarder.call, &Handle::current(), move |frame| {
            receive(weak.clone(), group.get(), frame)
        });

        let dispatching = forwarder.clone().dispatch();
        let task = attribution::spawn(async move {
            let _receiver = receiver;
            dispatching.await;
        });
        Self { forwarder, task: task.abort_handle() }
    }

    /// Returns the input of the component.
    pub(super) fn input(&self) -> Arc<dyn Consume<Samples>> {
        self.forwarder.clone()
    }

    /// Stops accepting the samples of peers, and empties the outbox while the endpoints still run.
    pub(super) async fn close(&self) {
        let forwarder = &self.forwarder;
        *forwarder.local.is_open.write() = false;
        forwarder.has_work.notify_one();

        let until = Instant::now() + CLOSE_TIMEOUT;
        while forwarder.outbox.lock().bytes() > 0 && Instant::now() < until {
            sleep(CLOSE_POLL_INTERVAL).await;
        }
        forwarder.keep(forwarder.outbox.lock().take_local(&[]));
    }
}

impl Drop for Forwarding {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Forwarder {
    /// Moves the batches of the outbox to their owners.
    async fn dispatch(self: Arc<Self>) {
        let mut requests = JoinSet::new();
        loop {
            let members = self.cluster.peers();
            if self.is_joining(&members) {
                tokio::select! {
                    () = self.has_work.notified() => {}
                    () = self.cluster.peers_changed(&members) => {}
                    () = sleep_until(self.join_deadline) => {}
                }
                continue;
            }

            for shipment in self.take_shipments() {
                requests.spawn(attribution::inherit(self.clone().ship(shipment)));
            }

            tokio::select! {
                () = self.has_work.notified() => {}
                Some(_) = requests.join_next() => {}
            }
        }
    }

    fn is_joining(&self, members: &[Peer]) -> bool {
        members.iter().all(|peer| peer.state != State::Participant)
            && Instant::now() < self.join_deadline
            && *self.local.is_open.read()
    }

    /// Returns the requests that can start, and keeps the batches that no other node owns any longer.
    fn take_shipments(&self) -> Vec<Shipment> {
        let members = if self.group.get().is_some() { self.cluster.peers() } else { Arc::default() };

        // The lock keeps new batches from overtaking those that stay here.
        let mut outbox = self.outbox.lock();
        self.keep(outbox.take_local(&members));
        self.metrics.bytes.set(outbox.bytes() as i64);
        outbox.take_shipments(&members, Instant::now())
    }

    fn keep(&self, entries: Vec<Entry>) {
        for entry in entries {
            let batch = entry.for_owner(0).into_arrival();
            self.local.input.consume(Batch { receipt: entry.receipt, ..batch });
        }
    }

    async fn ship(self: Arc<Self>, mut shipment: Shipment) {
        let mut reply = self.send_frame(&mut shipment).await;
        if reply == Some(Reply::Restart) {
            shipment.stream = FrameWriter::default();
            reply = self.send_frame(&mut shipment).await;
        }

        if reply != Some(Reply::Accepted) {
            return self.outbox.lock().fail(shipment, Instant::now());
        }

        self.metrics.samples.inc_by(shipment.entries.iter().map(|entry| entry.batch.0.len() as u64).sum());
        if shipment.stream.written_bytes() > MAX_STREAM_BYTES {
            shipment.stream = FrameWriter::default();
        }
        self.outbox.lock().complete(shipment);
    }

    /// Returns `None` if the node has not responded, or does not share the samples of this one.
    async fn send_frame(&self, Shipment { node, entries, stream }: &mut Shipment) -> Option<Reply> {
        let group = self.group.get()?;
        let members = self.cluster.peers();
        let clock_ahead = members.iter().find(|peer| peer.name == *node)?.clock_ahead_ms.unwrap_or(0);

        let records = stream.write(entries.iter().map(|entry| entry.for_owner(clock_ahead)));
        let expires_at = now_ms() + clock_ahead + FRAME_LIFETIME.as_millis() as i64;

        let request = self.cluster.calls().ask(&self.call, node, &Frame { group, expires_at, records });
        let mut request = std::pin::pin!(request);
        let response = match timeout(FRAME_LIFETIME, &mut request).await {
            Ok(response) => response,
            Err(_) => timeout(RESPONSE_TIMEOUT, request).await.unwrap_or(Err(cluster::PeerError::TimedOut)),
        };

        let response = response.inspect_err(|error| {
            tracing::debug!(%node, %error, "a node does not accept pushed samples");
        });
        Reply::decode(&response.ok()?)
    }

    /// Adds a batch to the outbox, or returns it if it stays on this node.
    fn try_forward(&self, mut batch: Batch, members: &[Peer]) -> Option<Batch> {
        let is_joining = self.is_joining(members);
        let mut outbox = self.outbox.lock();
        let is_local = !is_joining && outbox.is_local(batch.source, members) || outbox.bytes() > max_bytes();

        // Only traffic triggers the next attempt to reach a node.
        if !is_local || outbox.has_failed_links() {
            self.has_work.notify_one();
        }
        if is_local {
            return Some(batch);
        }

        let receipt = Samples::take_receipt(&mut batch);
        outbox.push(QueuedBatch::from(batch), now_ms() + USUAL_TRANSIT_MS, receipt);
        None
    }
}

impl Consume<Samples> for Forwarder {
    fn consume(&self, mut batch: Batch) {
        if batch.slot.is_some() || batch.is_empty() || self.group.get().is_none() {
            return self.local.input.consume(batch);
        }

        batch.source = shared_push_source(batch.source);
        if let Some(batch) = self.try_forward(batch, &self.cluster.peers()) {
            self.local.input.consume(batch);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        // An open gate would count as a queue with capacity.
        if self.outbox.lock().bytes() > max_bytes() / 2 {
            visitor.gate(&Capacity::Blocked);
        }
        self.local.input.walk((), visitor);
    }
}

impl Router<QueuedBatch> for LocalEndpoints {
    fn has_capacity(&self) -> bool {
        *self.is_open.read() && self.input.all_have_capacity(())
    }

    fn route(&self, batches: Vec<QueuedBatch>, receipt: &Receipt) -> Result<(), EnqueueError> {
        let is_open = self.is_open.read();
        if !*is_open {
            return Err(EnqueueError::Closed);
        }

        for queued in batches {
            let receipt = if queued.is_protected() { receipt.clone() } else { Receipt::default() };
            self.input.consume(Batch { receipt, ..queued.into_arrival() });
        }
        Ok(())
    }
}

/// Handles the frame of a peer. The response waits until its protected batches are on disk or delivered.
async fn receive(
    receiver: Weak<Receiver<QueuedBatch>>,
    own_group: Option<u64>,
    frame: Frame,
) -> Result<Bytes, CallRejection> {
    let receiver = receiver.upgrade().ok_or("the component has stopped")?;
    if own_group != Some(frame.group) {
        return Err("the component writes to another backend".into());
    }
    if now_ms() > frame.expires_at {
        return Err("the frame has expired".into());
    }

    let (receipt, mut stored) =
        Acknowledgment::new(AckPolicy { has_full_queue: false, reports_rejections: false });
    let reply = receiver.receive_with(frame.records, receipt).await;

    stored.wait(FRAME_LIFETIME).await.map_err(|error| error.to_string())?;
    reply.map(Reply::encode).map_err(|error| error.to_string().into())
}

fn max_bytes() -> usize {
    memory::budget().share(BUDGET_DIVISOR).min(MAX_BYTES)
}

fn now_ms() -> i64 {
    wall_clock::since(UNIX_EPOCH).as_millis() as i64
}
