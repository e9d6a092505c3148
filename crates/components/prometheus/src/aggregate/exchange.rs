//! The transport of partials between the nodes of a cluster. The `aggregate` crate defines the messages.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use cluster::{Cluster, NOT_CLUSTERED, Peer, RejectionKind, RequestError, State};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;

use super::shared::{Shared, process_of};

/// The result of a request.
pub(super) enum Outcome {
    Response(Bytes),
    /// The peer scrapes targets, but does not send their samples to the owners of the partitions.
    Absent,
    /// The peer has no targets, and does not aggregate with this node.
    Idle,
    Failed,
}

/// The name of a peer and the result of a request to it.
pub(super) type PeerResponse = (String, Outcome);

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

        for peer in cluster.peers().iter().filter(|peer| !peer.is_self) {
            if self.busy_peers.contains(&peer.name) {
                continue;
            }
            let request = self.shared.aggregator.lock().request(&peer.name);
            let Some(request) = request else { continue };

            self.busy_peers.insert(peer.name.clone());
            self.requests.push(Box::pin(send_to(cluster.clone(), peer.clone(), self.kind.clone(), request)));
        }
    }

    /// Announces that this node has delivered its last partials, and waits for the responses.
    pub(super) async fn depart(&mut self) {
        // A peer gets one request at a time.
        self.finish_requests().await;

        let members = self.shared.cluster.as_ref().map(Cluster::peers).unwrap_or_default();
        let Some(own) = members.iter().find(|peer| peer.is_self) else { return };

        self.shared.aggregator.lock().depart(&process_of(own));
        self.send();
        self.finish_requests().await;
    }

    async fn finish_requests(&mut self) {
        while let Some(response) = self.next_response().await {
            self.handle_response(response);
        }
    }

    /// Waits for the next response. Returns `None` immediately if no request is in flight.
    pub(super) async fn next_response(&mut self) -> Option<PeerResponse> {
        self.requests.next().await
    }

    pub(super) fn handle_response(&mut self, (peer, outcome): PeerResponse) {
        self.busy_peers.remove(&peer);

        let mut aggregator = self.shared.aggregator.lock();
        match outcome {
            Outcome::Response(response) => aggregator.handle_response(&peer, Some(&response)),
            Outcome::Absent => aggregator.handle_absence(&peer),
            Outcome::Idle => aggregator.handle_idle_peer(&peer),
            Outcome::Failed => aggregator.handle_response(&peer, None),
        }
    }
}

async fn send_to(cluster: Cluster, peer: Peer, kind: String, request: Vec<u8>) -> PeerResponse {
    let outcome = match cluster.request(&peer.name, &kind, request.into()).await {
        Ok(response) => Outcome::Response(response),
        Err(error) if lacks_clustered_component(&error) && has_been_working(&cluster, &peer) => {
            if peer.target_keys == Some(0) { Outcome::Idle } else { Outcome::Absent }
        }
        Err(error) => {
            tracing::debug!(peer = %peer.name, %error, "failed to send partial aggregates");
            Outcome::Failed
        }
    };
    (peer.name, outcome)
}

/// Returns whether the peer has never had the component, or runs it without clustering.
fn lacks_clustered_component(error: &RequestError) -> bool {
    matches!(
        error.rejection_kind(),
        Some(RejectionKind::NoHandler | RejectionKind::LegacyNoHandler | RejectionKind::NotClustered)
    )
}

/// Returns whether the same process has participated since `before`. A starting node has no handlers yet.
fn has_been_working(cluster: &Cluster, before: &Peer) -> bool {
    let is_same = |peer: &Peer| peer.name == before.name && peer.started == before.started;

    before.state == State::Participant && cluster.peers().iter().any(is_same)
}

fn respond(shared: &Weak<Shared>, request: &[u8]) -> Result<Bytes, String> {
    let shared = shared.upgrade().ok_or("the component was removed")?;
    let mut aggregator = shared.aggregator.lock();
    if !aggregator.is_clustered() {
        return Err(NOT_CLUSTERED.to_owned());
    }

    let response = aggregator.respond(request, shared.now());
    response.map(Bytes::from).ok_or_else(|| "the request is malformed".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_of_any_release_without_the_handler_lacks_the_component() {
        for (message, expected) in [
            ("this node has no handler for requests of kind \"aggregate.partials a\"", true),
            ("this node answers no questions of kind \"aggregate.partials a\"", true),
            ("the request is malformed", false),
        ] {
            let error = RequestError::Failed(message.to_owned());
            assert_eq!(lacks_clustered_component(&error), expected, "{message}");
        }
    }
}
