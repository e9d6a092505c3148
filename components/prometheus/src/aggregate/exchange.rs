//! The transport of partials between the nodes of a cluster. The `aggregate` crate defines the messages.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;

use super::shared::Shared;

/// The name of a peer and its response, or `None` if the request failed.
pub(super) type PeerResponse = (String, Option<Bytes>);

/// Sends requests to the same component on other nodes, at most one at a time to each.
pub(super) struct Exchange {
    shared: Arc<Shared>,
    kind: String,
    busy_peers: HashSet<String>,
    requests: FuturesUnordered<BoxFuture<'static, PeerResponse>>,
}

impl Exchange {
    /// Starts responding to peers.
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let kind = format!("aggregate.partials {}", shared.id);
        if let Some(cluster) = &shared.cluster {
            let (weak, runtime) = (Arc::downgrade(&shared), Handle::current());
            cluster.on_request(&kind, move |body: Bytes| {
                // Merging is too much work for the thread that sends heartbeats.
                let weak = weak.clone();
                let response = runtime.spawn(async move { respond(&weak, &body) });
                async move { response.await.map_err(|_| "the node is shutting down".to_owned())? }
            });
        }
        Self { shared, kind, busy_peers: HashSet::new(), requests: FuturesUnordered::new() }
    }

    /// Starts the requests that the aggregator needs.
    pub(super) fn send(&mut self) {
        let Some(cluster) = &self.shared.cluster else { return };
        let peers: Vec<String> =
            cluster.peers().iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone()).collect();
        self.shared.aggregator.lock().retain_peers(&peers);
        for peer in peers {
            if self.busy_peers.contains(&peer) {
                continue;
            }
            let request = self.shared.aggregator.lock().request(&peer);
            let Some(request) = request else { continue };
            self.busy_peers.insert(peer.clone());
            let (cluster, kind) = (cluster.clone(), self.kind.clone());
            self.requests.push(Box::pin(async move {
                let result = cluster.request(&peer, &kind, request.into()).await;
                if let Err(error) = &result {
                    tracing::debug!(%peer, %error, "failed to send partial aggregates");
                }
                (peer, result.ok())
            }));
        }
    }

    /// Waits for the next response. Returns `None` immediately if no request is in flight.
    pub(super) async fn next_response(&mut self) -> Option<PeerResponse> {
        self.requests.next().await
    }

    pub(super) fn handle_response(&mut self, (peer, response): PeerResponse) {
        self.busy_peers.remove(&peer);
        self.shared.aggregator.lock().handle_response(&peer, response.as_deref());
    }
}

fn respond(shared: &Weak<Shared>, request: &[u8]) -> Result<Bytes, String> {
    let shared = shared.upgrade().ok_or("the component was removed")?;
    let response = shared.aggregator.lock().respond(request, shared.now());
    response.map(Bytes::from).ok_or_else(|| "clustering is disabled or the request is malformed".to_owned())
}
