//! Sends an endpoint's requests through a peer while only this node cannot reach the receiver.
//!
//! Giving up the targets instead would put newer samples ahead of this node's backlog, which the receiver
//! would then reject. With a relay, the queue keeps its order and its retries.

mod identity;
mod messages;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cluster::{Cluster, State};
use component::ClassifiedError;
use http::HeaderMap;
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use remote_write::{Activity, Delivery, EndpointQueue, Failure, Post, PostError, Response, Route};
use sink::Reachability;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tracing::{Instrument as _, info, warn};

pub(super) use identity::RelayIdentity;

/// How often a failing endpoint looks for a relay, and a relayed one tests both ways.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The number of peers that one check tries.
const CANDIDATES: usize = 3;
/// The bytes of other nodes' requests that an endpoint sends at a time, which is the size of the largest
/// message between nodes. The senders retry further requests.
const MAX_RELAYED_BYTES: usize = 32 << 20;
/// A request counts as at least this many bytes, which limits the connections to 256.
const MIN_REQUEST_BYTES: usize = 128 << 10;
/// The sender has stopped waiting for the response after this time.
const RELAY_TIMEOUT: Duration = Duration::from_secs(10);

/// Lets an endpoint use and serve relays until it is dropped.
pub(super) struct Relay {
    shared: Arc<Shared>,
    task: AbortHandle,
}

struct Shared {
    cluster: Cluster,
    /// The kind of the peer request.
    kind: String,
    route: Route,
    queue: Arc<EndpointQueue>,
    relayed_bytes: Semaphore,
    /// Set while a peer sends the requests.
    failure: Mutex<Option<Failure>>,
    /// See [`sink::Transfer::relay_flag`].
    was_relayed: Arc<AtomicBool>,
}

impl Relay {
    pub(super) fn start(
        cluster: &Cluster,
        component: &str,
        identity: RelayIdentity,
        delivery: &Delivery,
        was_relayed: Arc<AtomicBool>,
    ) -> Self {
        let queue = delivery.queue();
        let shared = Arc::new(Shared {
            cluster: cluster.clone(),
            kind: format!("remote_write.relay {component} {identity}"),
            route: delivery.route(),
            queue,
            relayed_bytes: Semaphore::new(MAX_RELAYED_BYTES),
            failure: Mutex::default(),
            was_relayed,
        });

        let weak = Arc::downgrade(&shared);
        let runtime = Handle::current();
        cluster.on_request(&shared.kind, move |message: Bytes| {
            // The handler runs on the runtime that sends heartbeats.
            let response = runtime.spawn(serve(weak.clone(), message));
            async move { response.await.map_err(|_| "the node is shutting down".to_owned())? }
        });

        let task = attribution::spawn(shared.clone().run().in_current_span()).abort_handle();
        Self { shared, task }
    }

    /// Returns why a peer sends the requests, if one does.
    pub(super) fn failure(&self) -> Option<Failure> {
        self.shared.failure.lock().clone()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Sends the request of another node. It never uses a relay itself, so requests cannot circulate.
async fn serve(shared: Weak<Shared>, message: Bytes) -> Result<Bytes, String> {
    let shared = shared.upgrade().ok_or("the endpoint has stopped")?;
    let bytes = message.len().clamp(MIN_REQUEST_BYTES, MAX_RELAYED_BYTES) as u32;
    let _permit = shared.relayed_bytes.try_acquire_many(bytes).map_err(|_| "too many relayed requests")?;

    let (headers, body) = messages::decode_request(&message).ok_or("malformed relayed request")?;
    if !headers.keys().all(|name| shared.route.is_protocol_header(name)) {
        return Err("the request has a header that this endpoint does not use".to_owned());
    }

    let is_probe = Route::is_probe(&body);
    let response = timeout(RELAY_TIMEOUT, shared.route.post(headers, body)).await;
    let response = response.map_err(|_| "the receiver did not respond")?;
    let mut response = response.map_err(|error| error.to_string())?;

    // Some receivers reject every empty request. This node's own deliveries then show that the way works.
    if is_probe && response.status == 400 && shared.queue.activity() == Activity::Delivering {
        response.status = 204;
    }
    Ok(messages::encode_response(response))
}

impl Shared {
    async fn run(self: Arc<Self>) {
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.queue.activity() != Activity::Failing {
                continue;
            }

            if let Some((peer, cause)) = self.find_relay().await {
                self.send_through(peer, &cause).await;
            }
        }
    }

    /// Returns why the direct way fails, if a relay could help.
    async fn direct_failure(&self) -> Option<ClassifiedError> {
        let response = self.route.probe().await;
        let kind = response.error_kind;

        match response.into() {
            Reachability::Denied(cause) | Reachability::Unreachable(cause) => Some(kind.error(cause)),
            Reachability::Reached => None,
        }
    }

    /// A peer must do better than any error, which real requests through it could get too.
    async fn works(&self, peer: &PeerClient) -> bool {
        (200..300).contains(&self.route.probe_through(peer).await.status)
    }

    /// Returns a peer that reaches the receiver, and why this node does not.
    async fn find_relay(&self) -> Option<(PeerClient, ClassifiedError)> {
        let candidates = self.candidates();
        if candidates.is_empty() {
            return None;
        }

        self.direct_failure().await?;
        for peer in candidates {
            if self.works(&peer).await {
                // The receiver may have recovered for all nodes since the first probe.
                return Some((peer, self.direct_failure().await?));
            }
        }
        None
    }

    /// Returns random peers, and the newest one, which is the first to have renewed credentials in a rollout.
    fn candidates(&self) -> Vec<PeerClient> {
        let members = self.cluster.peers();
        let mut peers: Vec<_> =
            members.iter().filter(|peer| !peer.is_self && peer.state == State::Participant).collect();

        peers.sort_unstable_by_key(|peer| peer.started);
        let newest = peers.pop();
        peers.shuffle(&mut rand::rng());

        let chosen = peers.into_iter().take(CANDIDATES - 1).chain(newest);
        chosen
            .map(|peer| PeerClient {
                cluster: self.cluster.clone(),
                kind: self.kind.clone(),
                node: peer.name.clone(),
            })
            .collect()
    }

    /// Relays until the direct way works, or the way through `peer` fails.
    async fn send_through(&self, peer: PeerClient, cause: &ClassifiedError) {
        let remote_name = &*self.queue.name;
        let node = peer.node.as_str();
        warn!(
            remote_name,
            node,
            cause = cause.message,
            "this node cannot reach the receiver; sending through another node"
        );

        let message = format!("sending through {node}, because this node cannot reach the receiver: {cause}");
        *self.failure.lock() =
            Some(Failure { at: SystemTime::now(), message: message.into(), kind: cause.kind });
        self.was_relayed.store(true, Ordering::Release);
        self.route.set_relay(Some(peer.clone()));

        loop {
            sleep(CHECK_INTERVAL).await;
            if self.direct_failure().await.is_none()
                || self.queue.activity() == Activity::Failing && !self.works(&peer).await
            {
                break;
            }
        }

        self.route.set_relay(None::<PeerClient>);
        *self.failure.lock() = None;
        info!(remote_name, node, "stopped sending through another node");
    }
}

/// Sends requests through the same endpoint on another node.
#[derive(Clone)]
struct PeerClient {
    cluster: Cluster,
    kind: String,
    node: String,
}

impl Post for PeerClient {
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        let request = messages::encode_request(&headers, &body);
        let response = match self.cluster.request(&self.node, &self.kind, request).await {
            Ok(message) => messages::decode_response(&message).ok_or_else(|| "malformed response".to_owned()),
            Err(error) => Err(error.to_string()),
        };

        response.map_err(|cause| PostError(format!("failed to send through {}: {cause}", self.node).into()))
    }
}
