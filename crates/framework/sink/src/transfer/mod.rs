//! Connects the queues of a component to those on other nodes, so that a leaving node can transfer its
//! backlog. The `transfer` crate moves the data; this module provides the requests and their handlers.

mod admission;
mod calls;
mod comparison;
mod impairment;
mod lag;
mod letters;
mod no_endpoint;
mod peers;
mod probe;
mod rerouting;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::{CallRejection, Cluster, QueueId};
use component::Setup;
use delivery::{Delivery, DrainResult, Endpoint, FINAL_RESPONSE_TIMEOUT, Payload, Undelivered};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use transfer::{Adapter, NodeName, Peers as _, ReceiveError, Receiver, Reply};

use self::calls::SendLetters;
use crate::endpoint_key::{EndpointKey, TransferScope};
use crate::endpoint_spec::Backlog;
use crate::writer::EXIT_DEADLINE;
use calls::{GetSettings, ListEndpoints, SendFrame};
pub use impairment::Impairment;
pub(crate) use no_endpoint::NoEndpointWatch;
use peers::ClusterPeers;
use probe::Probe;
pub use probe::{ProbeCoverage, Reachability};
use rerouting::Rerouting;

/// How long a leaving endpoint sends to its receiver. The rest of the grace period is for the transfer.
const SENDING_DEADLINE: Duration = Duration::from_secs(6);
/// How long an impaired endpoint transfers at a time. Its input is buffered in memory meanwhile.
const EVACUATION_DEADLINE: Duration = Duration::from_secs(8);

/// The endpoints of one component that exchange backlogs with other nodes.
pub struct Transfers<P: Payload> {
    cluster: Cluster,
    component: String,
    runtime: Handle,
    registry: Mutex<Registry<P>>,
}

struct Registry<P: Payload> {
    endpoints: Vec<Arc<Registered<P>>>,
    impairments: BTreeMap<QueueId, Weak<Impairment>>,
    /// Endpoints are matched by the whole list, so it must not change while the node leaves.
    is_frozen: bool,
}

struct Registered<P: Payload> {
    name: String,
    key: EndpointKey,
    receiver: Arc<Receiver<P>>,
    queue: Weak<Endpoint<P>>,
    probe: OnceLock<Probe>,
    rerouting: OnceLock<Rerouting<P>>,
    backlog: Backlog,
}

impl Backlog {
    /// Returns whether the data may go to any current peer.
    fn allows_all(self, cluster: &Cluster) -> bool {
        self == Self::Transferable || cluster.is_encrypted()
    }
}

impl<P: Payload> Transfers<P> {
    /// Starts responding to other nodes. Returns `None` outside a cluster.
    #[must_use]
    pub fn new(setup: &Setup) -> Option<Arc<Self>> {
        let transfers = Arc::new(Self {
            cluster: (*setup.services().get::<Cluster>()?).clone(),
            component: setup.id().to_owned(),
            runtime: Handle::current(),
            registry: Mutex::new(Registry {
                endpoints: Vec::new(),
                impairments: BTreeMap::new(),
                is_frozen: false,
            }),
        });

        let weak = Arc::downgrade(&transfers);
        let call = ListEndpoints { component: transfers.component.clone() };
        transfers.cluster.calls().serve(&call, move |()| {
            let keys = weak.upgrade().map(|transfers| transfers.keys()).unwrap_or_default();
            std::future::ready(Ok(keys))
        });

        transfers.respond_to_probes();
        Some(transfers)
    }

    /// Lets `queue` exchange backlogs until the result is dropped.
    pub fn register(
        self: &Arc<Self>,
        scope: TransferScope<'_>,
        queue: &Arc<Endpoint<P>>,
        adapter: Arc<dyn Adapter<P>>,
        backlog: Backlog,
    ) -> Transfer<P> {
        let key = EndpointKey::new(scope);
        let receiver = Receiver::new(queue, adapter.clone());
        let endpoint = Arc::new(Registered {
            name: scope.name.to_owned(),
            key,
            receiver,
            queue: Arc::downgrade(queue),
            probe: OnceLock::new(),
            rerouting: OnceLock::new(),
            backlog,
        });
        self.registry.lock().endpoints.push(endpoint.clone());

        let weak = Arc::downgrade(self);
        let call = SendFrame { component: self.component.clone(), key };
        self.cluster.calls().serve_on(&call, &self.runtime, move |frame| receive(weak.clone(), key, frame));

        let weak = Arc::downgrade(queue);
        let call = SendLetters { component: self.component.clone(), key };
        self.cluster.calls().serve_on(&call, &self.runtime, move |body| {
            let queue = weak.upgrade().filter(|queue| queue.is_open());
            async move { letters::receive(&*queue.ok_or("the endpoint has stopped")?, body).await }
        });

        if let Some(settings) = adapter.settings() {
            let call = GetSettings { component: self.component.clone(), key };
            self.cluster.calls().serve(&call, move |()| std::future::ready(Ok(settings)));
        }

        Transfer {
            transfers: self.clone(),
            endpoint,
            adapter,
            impairment: self.impairment(scope.name),
            probing: None,
        }
    }

    /// Returns the impairment of an endpoint, which continues if the endpoint restarts after a transfer.
    fn impairment(&self, name: &str) -> Arc<Impairment> {
        let queue = QueueId::new(&self.component, name);
        let impairments = &mut self.registry.lock().impairments;
        impairments.retain(|_, impairment| impairment.strong_count() > 0);

        let existing = impairments.get(&queue).and_then(Weak::upgrade);
        let impairment = existing.unwrap_or_else(|| Arc::new(Impairment::new(self.cluster.clone(), queue)));
        impairments.insert(queue, Arc::downgrade(&impairment));
        impairment
    }

    fn keys(&self) -> Vec<EndpointKey> {
        self.registry.lock().endpoints.iter().map(|endpoint| endpoint.key).collect()
    }
}

/// Passes a frame to the newest endpoint with this `key`.
async fn receive<P: Payload>(
    transfers: Weak<Transfers<P>>,
    key: EndpointKey,
    frame: Bytes,
) -> Result<Reply, CallRejection> {
    let transfers = transfers.upgrade().ok_or("the component has stopped")?;
    let endpoint = transfers.registry.lock().endpoints.iter().rfind(|endpoint| endpoint.key == key).cloned();
    let endpoint = endpoint.ok_or("the component has no such endpoint on this node")?;

    pass_frame(&endpoint.name, endpoint.receiver.clone(), frame).await
}

/// Passes a frame to the receiver of the endpoint `name`, and returns the response to its sender.
async fn pass_frame<P: Payload>(
    name: &str,
    receiver: Arc<Receiver<P>>,
    frame: Bytes,
) -> Result<Reply, CallRejection> {
    let result = receiver.receive(frame).await;

    if let Err(error @ ReceiveError::Malformed) = result {
        tracing::warn!(remote_name = name, %error, "failed to accept the backlog of a leaving node");
    }
    result.map_err(|error| error.to_string().into())
}

/// The registration of one endpoint.
pub struct Transfer<P: Payload> {
    transfers: Arc<Transfers<P>>,
    endpoint: Arc<Registered<P>>,
    adapter: Arc<dyn Adapter<P>>,
    impairment: Arc<Impairment>,
    probing: Option<AbortHandle>,
}

impl<P: Payload> Transfer<P> {
    /// Stops an endpoint because the process exits, and transfers what it has not delivered. Returns what
    /// remains on this node.
    pub async fn exit(transfer: Option<Self>, delivery: Delivery<P>) -> DrainResult {
        let exit_deadline = transfer.as_ref().and_then(|transfer| transfer.transfers.cluster.exit_deadline());
        let until = exit_deadline.unwrap_or(Instant::now() + EXIT_DEADLINE);
        let available = until.saturating_duration_since(Instant::now());

        let time_alone = available.min(EXIT_DEADLINE).saturating_sub(FINAL_RESPONSE_TIMEOUT);
        let Some(transfer) = transfer else { return delivery.shutdown(time_alone).await };

        transfer.transfers.registry.lock().is_frozen = true;
        let peers = transfer.peers(None);
        let queue = delivery.endpoint().clone();

        // A node without peers cannot count on a transfer, so it also sends what it holds.
        let undelivered = if peers.nodes().is_empty() {
            delivery.drain(time_alone).await
        } else {
            delivery.shutdown_for_handover(SENDING_DEADLINE.min(available / 3)).await
        };
        let remaining = transfer.ship(&queue, undelivered, peers, until).await;

        letters::ship(&queue, &transfer.peers(None), &*transfer.adapter, until).await;
        remaining
    }

    /// Returns the state that shows whether the endpoint fails only on this node.
    #[must_use]
    pub const fn impairment(&self) -> &Arc<Impairment> {
        &self.impairment
    }

    /// Stops an impaired endpoint, and transfers its backlog to the nodes on which it works. Returns what
    /// remains on this node.
    pub async fn evacuate(transfer: Option<Self>, delivery: Delivery<P>) -> DrainResult {
        let Some(transfer) = transfer else { return delivery.shutdown(Duration::ZERO).await };
        transfer.probing.iter().for_each(AbortHandle::abort);

        let peers = transfer.peers(Some(transfer.impairment.begin_transfer()));
        let until = Instant::now() + EVACUATION_DEADLINE;
        let queue = delivery.endpoint().clone();

        let undelivered = delivery.shutdown_for_handover(Duration::ZERO).await;
        transfer.ship(&queue, undelivered, peers, until).await
    }

    /// Transfers what the stopped `queue` has left.
    async fn ship(
        &self,
        queue: &Endpoint<P>,
        undelivered: Undelivered<P>,
        peers: ClusterPeers,
        until: Instant,
    ) -> DrainResult {
        let is_alone = peers.nodes().is_empty() && !peers.expects_return();
        if is_alone || undelivered.drained == DrainResult::default() {
            return undelivered.drained;
        }

        let started = Instant::now();
        let shipped = transfer::ship(undelivered, &peers, &*self.adapter, until).await;
        tracing::info!(
            remote_name = &*queue.name,
            url = &*queue.url,
            transferred = shipped.rows,
            on_disk = shipped.remaining.on_disk,
            unit = P::ROW_NAME,
            took = ?started.elapsed(),
            "transferred undelivered data to other nodes"
        );
        shipped.remaining
    }

    fn peers(&self, allowed: Option<Vec<NodeName>>) -> ClusterPeers {
        let Transfers { cluster, component, .. } = &*self.transfers;

        ClusterPeers {
            cluster: cluster.clone(),
            component: component.clone(),
            key: self.endpoint.key,
            router: self.endpoint.rerouting.get().map(|rerouting| rerouting.key),
            own_keys: self.transfers.keys(),
            allowed,
            backlog: self.endpoint.backlog,
        }
    }
}

impl<P: Payload> Drop for Transfer<P> {
    fn drop(&mut self) {
        if let Some(probing) = &self.probing {
            probing.abort();
        }

        self.withdraw();
    }
}
