//! Transfers the backlog of a load balancer's backend to a node that does not have that backend. Nodes learn
//! of a removal at different times, and a leaving node may never do so.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use cluster::CallRejection;
use delivery::{DrainResult, Endpoint, Payload, Undelivered};
use transfer::{Receiver, Reply, Router};

use super::calls::SendFrame;
use super::{Transfer, Transfers, pass_frame};
use crate::endpoint_key::{EndpointKey, TransferScope};

/// Accepts the backlogs of the other endpoints that a router serves.
pub(super) struct Rerouting<P: Payload> {
    /// The same for all of those endpoints. It is not listed to other nodes.
    pub key: EndpointKey,
    receiver: Arc<Receiver<P>>,
}

impl<P: Payload> Transfer<P> {
    /// Declares that the endpoint gets its data from `router`, which `scope` identifies. A node without this
    /// endpoint then passes the backlog to its own router.
    #[must_use]
    pub fn with_router(self, scope: TransferScope<'_>, router: Arc<dyn Router<P>>) -> Self {
        let key = EndpointKey::new(scope);
        self.endpoint.rerouting.get_or_init(|| Rerouting { key, receiver: Receiver::routing(router) });

        let weak = Arc::downgrade(&self.transfers);
        let Transfers { cluster, component, runtime, .. } = &*self.transfers;
        let call = SendFrame { component: component.clone(), key };
        cluster.calls().serve_on(&call, runtime, move |frame| receive(weak.clone(), key, frame));
        self
    }

    /// Stops listing a removed endpoint, so that other nodes send its backlog to the router.
    pub fn withdraw(&self) {
        let mut registry = self.transfers.registry.lock();
        if !registry.is_frozen {
            registry.endpoints.retain(|endpoint| !Arc::ptr_eq(endpoint, &self.endpoint));
        }
    }

    /// If the process is exiting, transfers what the stopped `queue` of a removed endpoint has left. Returns
    /// what remains on this node.
    pub async fn ship_if_exiting(&self, queue: &Endpoint<P>, undelivered: Undelivered<P>) -> DrainResult {
        match self.transfers.cluster.exit_deadline() {
            Some(until) => self.ship(queue, undelivered, self.peers(None), until).await,
            None => undelivered.drained,
        }
    }
}

/// Passes a frame to the router `key`.
async fn receive<P: Payload>(
    transfers: Weak<Transfers<P>>,
    key: EndpointKey,
    frame: Bytes,
) -> Result<Reply, CallRejection> {
    let transfers = transfers.upgrade().ok_or("the component has stopped")?;

    // The receiver of the oldest endpoint has seen the earlier frames of a stream, even if backends were
    // added since.
    let found = transfers.registry.lock().endpoints.iter().find_map(|endpoint| {
        let rerouting = endpoint.rerouting.get().filter(|rerouting| rerouting.key == key)?;
        Some((endpoint.name.clone(), rerouting.receiver.clone()))
    });
    let (name, receiver) = found.ok_or("the component has no backend for this data on this node")?;

    pass_frame(&name, receiver, frame).await
}
