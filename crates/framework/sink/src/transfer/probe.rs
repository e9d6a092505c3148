//! Probes, which are requests without data, and their repetition on a peer.
//!
//! Receivers treat such requests in many ways, so only a difference between nodes counts.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Body, Cluster, Malformed, Peer, PeerCall, PeerError};
use delivery::{Activity, ClassifiedError, ErrorKind, Outcome, Payload, Response};
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::calls::KeyList;
use super::{Registered, Transfers};
use crate::endpoint_key::EndpointKey;

/// The number of peers that repeat a probe.
pub(super) const COMPARED_PEERS: usize = 3;
/// A node that has failed within this time may share the cause with its peer, such as the rate limit of a
/// tenant.
const FAILURE_WINDOW: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a server error is retried before it counts against this node. An overloaded receiver fails the
/// requests of all nodes at random.
const SERVER_ERROR_RETRIES: usize = 3;

/// The result of a probe. The texts describe the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// The receiver processed the request, although it may have rejected it for being empty.
    Reached,
    /// The receiver rejects the credentials.
    Denied(String),
    /// The URL is wrong, there is no route, or the receiver is down.
    Unreachable(String),
}

impl From<Response> for Reachability {
    fn from(response: Response) -> Self {
        match response.status {
            401 | 403 | 407 => Self::Denied(response.error().message),
            0 | 300..=399 | 404 | 405 | 410 | 415 | 500.. => Self::Unreachable(response.error().message),
            // The response is a web page, or is about the URL.
            200..=400 if response.outcome == Outcome::Failed => Self::Unreachable(response.error().message),
            _ => Self::Reached,
        }
    }
}

/// Whether a probe represents the requests of an endpoint that has not delivered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeCoverage {
    /// The endpoint is certain to send such requests.
    Complete,
    /// The data can name another tenant, or the endpoint may never get its signal.
    Partial,
    /// Like `Partial`, for a backend of a load balancer. No other endpoint gets its share of the data.
    Backend,
}

pub(super) struct Probe {
    /// Sends a probe for a [`Payload::partition`].
    pub send: Box<dyn Fn(String) -> BoxFuture<'static, Response> + Send + Sync>,
    pub coverage: ProbeCoverage,
}

/// The state of an endpoint, as its node reports it to a peer. A better state is greater.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PeerState {
    #[default]
    Fails = 0,
    /// It reaches the receiver, but has had no data, and may never get any.
    Unused = 1,
    /// It reaches the receiver, but is throttled, or its requests with data fail.
    Blocked = 2,
    Works = 3,
    /// It works, and has lately delivered data without any failure.
    Delivers = 4,
    /// None of those responses was overdue either.
    DeliversPromptly = 5,
}

/// The probe of a peer, which this node repeats.
#[derive(Clone, Default)]
pub(super) struct Reference {
    /// The tenant or the other request metadata of the data that the peer delivered last.
    partition: String,
    result: ProbeResult,
}

/// How the receiver responded to the probe of a peer.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ProbeResult {
    #[default]
    Accepted = 0,
    /// It denies the probe but no data, which then brings its own tenant or credentials.
    Denied = 1,
    /// It may reject every request without data.
    NotAccepted = 2,
}

/// Lets a node test its way to the receiver. The request lists the key of the endpoint, and then all keys of
/// its component.
struct RepeatProbe {
    component: String,
}

impl PeerCall for RepeatProbe {
    const KIND: &str = "queue.probe";
    type Request = KeyList;
    type Response = ProbeReply;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

/// The result on the corresponding endpoint: `state u8 │ result u8 │ partition`.
#[derive(Default)]
pub(super) struct ProbeReply {
    pub state: PeerState,
    pub reference: Reference,
}

impl Body for ProbeReply {
    type Value = Self;

    fn encode(reply: &Self) -> Result<Bytes, Malformed> {
        let header = [reply.state as u8, reply.reference.result as u8];
        Ok([&header, reply.reference.partition.as_bytes()].concat().into())
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        Ok(Self::decode_reached(&body).unwrap_or_default())
    }
}

impl ProbeReply {
    /// Returns `None` unless the reply shows that the peer reaches its receiver.
    fn decode_reached(body: &[u8]) -> Option<Self> {
        use PeerState::{Blocked, Delivers, DeliversPromptly, Unused, Works};

        let [state, result, partition @ ..] = body else { return None };
        let state = [Unused, Blocked, Works, Delivers, DeliversPromptly]
            .into_iter()
            .find(|known| *known as u8 == *state)?;
        let result = [ProbeResult::Accepted, ProbeResult::Denied, ProbeResult::NotAccepted]
            .into_iter()
            .find(|known| *known as u8 == *result)?;
        let partition = String::from_utf8(partition.to_vec()).ok()?;

        Some(Self { state, reference: Reference { partition, result } })
    }
}

/// A probe that did worse than its [`Reference`].
pub(super) struct ProbeFailure {
    pub kind: FailureKind,
    pub cause: ClassifiedError,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    NoResponse,
    ServerError,
    WrongUrl,
    Denied,
    Throttled,
    /// The receiver rejects a setting, such as the project, or every request without data.
    Rejected,
}

impl<P: Payload> Registered<P> {
    pub(super) fn coverage(&self) -> ProbeCoverage {
        self.probe.get().map_or(ProbeCoverage::Partial, |probe| probe.coverage)
    }

    /// Repeats the probe of a peer.
    pub(super) async fn probe_failure(&self, reference: &Reference) -> Option<ProbeFailure> {
        let mut failure = self.send_probe(&reference.partition).await?;
        for _ in 0..SERVER_ERROR_RETRIES {
            if failure.kind == FailureKind::ServerError {
                failure = self.send_probe(&reference.partition).await?;
            }
        }

        let is_expected = match failure.kind {
            FailureKind::Denied => reference.result == ProbeResult::Denied,
            FailureKind::Rejected => reference.result != ProbeResult::Accepted,
            _ => false,
        };
        (!is_expected).then_some(failure)
    }

    async fn send_probe(&self, partition: &str) -> Option<ProbeFailure> {
        let request = (self.probe.get()?.send)(partition.to_owned());
        let response = timeout(PROBE_TIMEOUT, request).await.unwrap_or_else(|_| {
            let message = format!("no response within {} s", PROBE_TIMEOUT.as_secs());
            Response::transport_error(ErrorKind::Timeout.error(message))
        });

        let cause = response.error();
        let kind = match (response.status, response.into()) {
            (429, _) => FailureKind::Throttled,
            (400.., Reachability::Reached) => FailureKind::Rejected,
            (_, Reachability::Reached) => return None,
            (_, Reachability::Denied(_)) => FailureKind::Denied,
            (0, Reachability::Unreachable(_)) => FailureKind::NoResponse,
            (500.., Reachability::Unreachable(_)) => FailureKind::ServerError,
            (_, Reachability::Unreachable(_)) => FailureKind::WrongUrl,
        };
        Some(ProbeFailure { kind, cause })
    }

    async fn probe_for_peer(&self, cluster: &Cluster) -> Option<ProbeReply> {
        let may_share = self.backlog.allows_all(cluster);
        let queue = self.queue.upgrade()?;
        let partition = if may_share { queue.accepted_partition() } else { String::new() };
        let failure = self.send_probe(&partition).await.map(|failure| failure.kind);

        let status = queue.status();
        let activity = queue.activity();
        let is_complete = self.coverage() == ProbeCoverage::Complete;
        let is_unused = !is_complete && status.delivered_at.is_none();
        let has_failed_lately = status.failed_at.is_some_and(|at| at.elapsed() < FAILURE_WINDOW);
        let was_slow_lately = status.slow_at.is_some_and(|at| at.elapsed() < FAILURE_WINDOW);
        let lacks_metadata = is_unused || !may_share;

        let state = match failure {
            Some(FailureKind::NoResponse | FailureKind::ServerError | FailureKind::WrongUrl) => {
                PeerState::Fails
            }
            Some(FailureKind::Denied) if !lacks_metadata => PeerState::Fails,
            _ if is_unused => PeerState::Unused,
            Some(FailureKind::Throttled) => PeerState::Blocked,
            _ if activity == Activity::Failing || queue.is_accepted_partition_throttled() => {
                PeerState::Blocked
            }
            _ if activity != Activity::Delivering || has_failed_lately => PeerState::Works,
            _ if was_slow_lately => PeerState::Delivers,
            _ => PeerState::DeliversPromptly,
        };
        let result = match failure {
            None => ProbeResult::Accepted,
            Some(FailureKind::Denied) => ProbeResult::Denied,
            Some(_) => ProbeResult::NotAccepted,
        };
        Some(ProbeReply { state, reference: Reference { partition, result } })
    }
}

impl<P: Payload> Transfers<P> {
    /// Lets `peer` probe the endpoint that corresponds to `key`.
    pub(super) async fn request_probe(&self, key: EndpointKey, peer: &Peer) -> Result<ProbeReply, PeerError> {
        let call = RepeatProbe { component: self.component.clone() };
        self.cluster.calls().ask(&call, &peer.name, &[vec![key], self.keys()].concat()).await
    }

    pub(super) fn respond_to_probes(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        let call = RepeatProbe { component: self.component.clone() };

        self.cluster.calls().serve_on(&call, &self.runtime, move |peer_keys| {
            let transfers = weak.upgrade();
            async move {
                let transfers = transfers.ok_or("the component has stopped")?;
                let endpoint = transfers.counterpart(&peer_keys);
                let cluster = transfers.cluster.clone();
                drop(transfers);
                let reply = async { endpoint?.probe_for_peer(&cluster).await }.await;

                Ok(reply.ok_or("the component has no such endpoint on this node")?)
            }
        });
    }

    /// Returns the endpoint that corresponds to the one in the request of a peer.
    fn counterpart(&self, peer_keys: &[EndpointKey]) -> Option<Arc<Registered<P>>> {
        let (peer_key, peer_keys) = peer_keys.split_first()?;
        let key = peer_key.counterpart(peer_keys, &self.keys())?;

        self.registry.lock().endpoints.iter().rfind(|endpoint| endpoint.key == key).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_reached(status: u16, text: &str) -> bool {
        let response = Response::parse(status, text);
        Reachability::from(response) == Reachability::Reached
    }

    #[test]
    fn wire_format_is_stable() {
        let keys = KeyList::encode(&vec![EndpointKey::from_hashes([1, 2, 3])]).unwrap();
        assert_eq!(keys, [1_u64, 2, 3].map(u64::to_le_bytes).concat());
        assert_eq!(KeyList::decode(keys), Ok(vec![EndpointKey::from_hashes([1, 2, 3])]));

        let reply = ProbeReply::decode(Bytes::from_static(b"\x03\x01tenant")).unwrap();
        assert!(reply.state == PeerState::Works && reply.reference.result == ProbeResult::Denied);
        assert_eq!(ProbeReply::encode(&reply).unwrap(), b"\x03\x01tenant"[..]);
    }

    #[test]
    fn only_a_response_from_a_receiver_counts_as_reached() {
        assert!(is_reached(204, "") && is_reached(400, "empty request") && is_reached(429, ""));
        assert!(!is_reached(400, "Client sent an HTTP request to an HTTPS server."));
        assert!(!is_reached(200, "<html>Sign in</html>"));
    }
}
