//! The transport of partials between the nodes of a cluster. The `aggregate` crate defines the messages.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::{CallRejection, Cluster, Peer, PeerCall, PeerError, RejectionKind, State};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::shared::{Shared, process_of};
use crate::reach::Reach;

/// How long the baselines of a pause are offered to a peer that does not respond. It covers a pause of 30 s.
const ORPHANS_TIMEOUT: Duration = Duration::from_secs(45);
const ORPHANS_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Delivers partials. Both bodies depend on the state of an aggregator, which therefore encodes them.
struct SendPartials {
    scope: String,
}

impl PeerCall for SendPartials {
    const KIND: &str = "aggregate.partials";
    type Request = Bytes;
    type Response = Bytes;

    fn scope(&self) -> Option<String> {
        Some(self.scope.clone())
    }
}

/// The result of a request.
pub(super) enum Outcome {
    Response(Bytes),
    /// The peer scrapes targets, but does not send their samples to the owners of the partitions.
    Absent,
    /// The peer does not aggregate with this node, and has no targets or is not in its sharing group.
    Idle,
    Failed,
}

/// The name of a peer and the result of a request to it.
pub(super) type PeerResponse = (String, Outcome);

/// Sends requests to the same component on other nodes, at most one at a time to each.
pub(super) struct Exchange {
    shared: Arc<Shared>,
    call: SendPartials,
    busy_peers: HashSet<String>,
    /// The peers that a node without partners has not found in its sharing group. If one of them joins the
    /// group, it sends the first request.
    outsiders: HashSet<String>,
    requests: FuturesUnordered<BoxFuture<'static, PeerResponse>>,
}

impl Exchange {
    /// Starts responding to peers.
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let call = SendPartials { scope: shared.scope() };
        if let Some(cluster) = &shared.cluster {
            // Merging is too much work for the thread that sends heartbeats.
            let weak = Arc::downgrade(&shared);
            let scope = call.scope.clone();
            cluster.calls().serve_on(&call, &Handle::current(), move |request| {
                std::future::ready(respond(&weak, &scope, &request))
            });
        }
        Self {
            shared,
            call,
            busy_peers: HashSet::new(),
            outsiders: HashSet::new(),
            requests: FuturesUnordered::new(),
        }
    }

    /// Starts the requests that the aggregator needs.
    pub(super) fn send(&mut self) {
        let Some(cluster) = &self.shared.cluster else { return };

        let members = cluster.peers();
        let is_alone = !self.shared.aggregator.lock().is_clustered();
        self.outsiders
            .retain(|name| is_alone && members.binary_search_by(|peer| peer.name.cmp(name)).is_ok());

        for peer in members.iter().filter(|peer| !peer.is_self) {
            if self.busy_peers.contains(&peer.name) || self.outsiders.contains(&peer.name) {
                continue;
            }
            let request = self.shared.aggregator.lock().request(&peer.name);
            let Some(request) = request else { continue };

            self.busy_peers.insert(peer.name.clone());
            let response = cluster.calls().ask(&self.call, &peer.name, &request.into());
            let outcome = await_outcome(cluster.clone(), peer.clone(), self.shared.reach(), response);
            self.requests.push(Box::pin(outcome));
        }
    }

    /// Sends the baselines that a pause has left without their targets to all peers, once they are due.
    pub(super) fn send_orphans(&self) {
        let request = self.shared.aggregator.lock().release_orphans().map(Bytes::from);
        let (Some(request), Some(cluster)) = (request, &self.shared.cluster) else { return };

        // The successor may be paused in turn. A repeated request has no effect.
        let members = cluster.peers();
        let peers = members.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone());
        let lost = cluster.lost_nodes().into_iter().filter(|node| node.ago < ORPHANS_TIMEOUT);
        for name in peers.chain(lost.map(|node| node.name)) {
            let call = SendPartials { scope: self.call.scope.clone() };
            let (cluster, request) = (cluster.clone(), request.clone());
            attribution::spawn(timeout(ORPHANS_TIMEOUT, async move {
                while cluster
                    .calls()
                    .ask(&call, &name, &request)
                    .await
                    .is_err_and(|error| error.rejection_kind().is_none())
                {
                    sleep(ORPHANS_RETRY_INTERVAL).await;
                }
            }));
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
            Outcome::Response(_) if !aggregator.is_clustered() => {
                self.shared.has_partner.store(true, Ordering::Relaxed);
            }
            Outcome::Idle if !aggregator.is_clustered() => {
                self.outsiders.insert(peer);
            }
            Outcome::Response(response) => aggregator.handle_response(&peer, Some(&response)),
            Outcome::Absent => aggregator.handle_absence(&peer),
            Outcome::Idle => aggregator.handle_idle_peer(&peer),
            Outcome::Failed => aggregator.handle_response(&peer, None),
        }
    }
}

async fn await_outcome(
    cluster: Cluster,
    peer: Peer,
    reach: Reach,
    response: impl Future<Output = Result<Bytes, PeerError>>,
) -> PeerResponse {
    let outcome = match response.await {
        Ok(response) => Outcome::Response(response),
        Err(error) if lacks_clustered_component(&error) && reach.is_group() => Outcome::Idle,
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
fn lacks_clustered_component(error: &PeerError) -> bool {
    matches!(error.rejection_kind(), Some(RejectionKind::NoHandler | RejectionKind::NotClustered))
}

/// Returns whether the same process has participated since `before`. A starting node has no handlers yet.
fn has_been_working(cluster: &Cluster, before: &Peer) -> bool {
    let is_same = |peer: &Peer| peer.name == before.name && peer.started == before.started;

    before.state == State::Participant && cluster.peers().iter().any(is_same)
}

fn respond(shared: &Weak<Shared>, scope: &str, request: &[u8]) -> Result<Bytes, CallRejection> {
    if aggregate::has_other_version(request) {
        return Err(CallRejection::unsupported());
    }

    let shared = shared.upgrade().ok_or("the component was removed")?;
    let reach = shared.reach();
    if reach == Reach::Node || reach.scope(&shared.id) != scope {
        return Err(CallRejection::not_clustered());
    }

    let mut aggregator = shared.active_aggregator();
    if !aggregator.is_clustered() {
        shared.has_partner.store(true, Ordering::Relaxed);
        return Err("the component is about to aggregate with its peers".into());
    }

    let response = aggregator.respond(request, shared.now());
    response.map(Bytes::from).ok_or_else(|| "the request is malformed".into())
}
