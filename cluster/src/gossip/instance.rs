//! One run of chitchat's loop, with the peers' streams as its transport.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable, FailureDetectorConfig,
    Heartbeat, NodeState, Serializable, spawn_chitchat,
    transport::{Socket, Transport},
};
use tokio::sync::mpsc;

use super::{
    filter::{Filter, FilterDecision},
    values::{key_values, record},
};
use crate::{
    membership::{Identity, Record, table::MEMBER_RETENTION},
    metrics::Metrics,
    transport::{frame::FrameKind, gossip_message::GossipMessage, pool::Pool},
};

/// The phi threshold of the failure detector, in mean heartbeat intervals. This is chitchat's default.
const PHI: f64 = 8.0;

/// Intervals that the failure detector averages over; chitchat's default.
const SAMPLING_WINDOW: usize = 1000;

/// Longer intervals are outages, not samples.
const MAX_INTERVAL: Duration = Duration::from_secs(5);

/// Gossip's state for a process.
pub(crate) struct GossipedNode {
    pub(crate) identity: Identity,
    pub(crate) heartbeat: u64,
    pub(crate) live: bool,
    /// Its record, once it has arrived completely.
    pub(crate) record: Option<Record>,
}

/// A process's version and heartbeat counters. Peers ignore values that they have already seen, so a
/// restarted loop must continue from these.
#[derive(Clone, Copy)]
pub(super) struct GossipCounters {
    version: u64,
    heartbeat: Heartbeat,
}

/// A running loop. Dropping it ends the loop.
pub(super) struct GossipLoop {
    handle: ChitchatHandle,
    filter: Filter,
}

/// The parameters for starting a loop.
pub(crate) struct GossipSetup {
    cluster: Arc<str>,
    pub(super) interval: Duration,
    pub(super) transport: GossipTransport,
}

impl GossipSetup {
    pub(crate) fn new(
        cluster: Arc<str>,
        interval: Duration,
        pool: Arc<Pool>,
        inbox: mpsc::Receiver<GossipMessage>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let inbox = Arc::new(tokio::sync::Mutex::new(inbox));
        Self {
            cluster,
            interval,
            transport: GossipTransport { pool, inbox, metrics, filter: Filter::default() },
        }
    }

    /// Starts gossiping as this process.
    pub(super) async fn start(
        &self,
        identity: &Identity,
        counters: Option<GossipCounters>,
    ) -> anyhow::Result<GossipLoop> {
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(identity.name.clone(), identity.generation, identity.addr),
            cluster_id: self.cluster.to_string(),
            gossip_interval: self.interval,
            listen_addr: identity.addr,
            // Peers are added by address once a stream to them is open.
            seed_nodes: Vec::new(),
            failure_detector_config: FailureDetectorConfig {
                phi_threshold: PHI,
                sampling_window_size: SAMPLING_WINDOW,
                max_interval: MAX_INTERVAL,
                initial_interval: self.interval * 2,
                dead_node_grace_period: MEMBER_RETENTION,
            },
            marked_for_deletion_grace_period: MEMBER_RETENTION,
            catchup_callback: None,
            extra_liveness_predicate: None,
        };

        let transport = GossipTransport { filter: self.transport.filter.renewed(), ..self.transport.clone() };
        let handle = spawn_chitchat(config, Vec::new(), &transport).await?;
        transport.filter.watch(handle.chitchat());
        let instance = GossipLoop { handle, filter: transport.filter };

        if let Some(GossipCounters { version, heartbeat }) = counters {
            instance
                .with_own_state(|state: &mut NodeState| {
                    state.set_max_version(version);
                    state.try_set_heartbeat(heartbeat);
                })
                .await;
        }

        Ok(instance)
    }
}

impl GossipLoop {
    /// Publishes this record through gossip.
    pub(super) async fn publish(&self, record: &Record) {
        let values = key_values(record);
        self.with_own_state(|state| values.iter().for_each(|(key, value)| state.set(key, value))).await;
    }

    /// Returns whether the loop has stopped (a peer's message can make this chitchat version panic) or has
    /// been overrun.
    pub(super) fn has_ended(&self) -> bool {
        use futures_util::FutureExt;
        self.filter.is_overrun() || self.handle.termination_watcher().now_or_never().is_some()
    }

    pub(super) async fn stop(self) -> GossipCounters {
        self.with_own_state(|state| GossipCounters {
            version: state.max_version(),
            heartbeat: state.heartbeat(),
        })
        .await
    }

    async fn with_own_state<T>(&self, operation: impl FnOnce(&mut NodeState) -> T) -> T {
        operation(self.handle.chitchat().lock().await.self_node_state())
    }

    /// Exchanges a round with the node at `addr` as soon as possible.
    pub(super) fn gossip_with(&self, addr: SocketAddr) {
        if let Err(error) = self.handle.gossip(addr) {
            tracing::debug!(%error, %addr, "failed to send a command to the gossip loop");
        }
    }

    /// Returns all processes known to gossip, excluding this one.
    pub(super) async fn nodes(&self) -> Vec<GossipedNode> {
        let chitchat = self.handle.chitchat();
        let chitchat = chitchat.lock().await;
        let live: std::collections::HashSet<_> = chitchat.live_nodes().collect();
        let me = chitchat.self_chitchat_id();
        let others = chitchat.node_states().iter().filter(|(id, _)| *id != me);
        others.map(|(id, state)| gossiped_node(id, state, live.contains(id))).collect()
    }
}

impl Drop for GossipLoop {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

fn gossiped_node(id: &ChitchatId, state: &NodeState, live: bool) -> GossipedNode {
    let identity =
        Identity { name: id.node_id.clone(), generation: id.generation_id, addr: id.gossip_advertise_addr };
    let record = record(identity.clone(), state);
    GossipedNode { identity, heartbeat: state.heartbeat().into(), live, record }
}

/// The transport for chitchat. Sending queues a message and never waits. Receiving skips invalid messages,
/// because an error would end the loop.
#[derive(Clone)]
pub(super) struct GossipTransport {
    pub(super) pool: Arc<Pool>,
    inbox: Arc<tokio::sync::Mutex<mpsc::Receiver<GossipMessage>>>,
    pub(super) metrics: Arc<Metrics>,
    filter: Filter,
}

impl GossipTransport {
    /// The next message of a peer.
    pub(super) async fn next(&self) -> GossipMessage {
        // The channel closes when the node is dropped, which also ends the loop.
        let Some(received) = self.inbox.lock().await.recv().await else {
            return std::future::pending().await;
        };
        self.metrics.rx_queue_length.dec();
        received
    }
}

#[async_trait]
impl Transport for GossipTransport {
    async fn open(&self, _listen_addr: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(self.clone()))
    }
}

#[async_trait]
impl Socket for GossipTransport {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        match self.pool.outbox_at(to) {
            Some(outbox) => {
                outbox.push(FrameKind::Gossip, message.serialize_to_vec().into());
            }
            None => self.metrics.send_failures(FrameKind::Gossip).inc(),
        }
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        loop {
            let received = self.next().await;
            let from = received.from;
            match self.filter.check(&received).await {
                FilterDecision::Accept => {}
                FilterDecision::Drop => {
                    self.metrics.receive_failures(FrameKind::Gossip).inc();
                    continue;
                }
                FilterDecision::Stop => return std::future::pending().await,
            }

            let mut bytes = &received.message[..];
            match ChitchatMessage::deserialize(&mut bytes) {
                Ok(message) if bytes.is_empty() => return Ok((from, message)),
                _ => {
                    self.metrics.gossip_event("unknown_message");
                    self.metrics.receive_failures(FrameKind::Gossip).inc();
                    tracing::debug!(%from, "failed to decode a gossip message");
                }
            }
        }
    }
}
