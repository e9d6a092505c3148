//! Keeps a starting node from taking targets while it cannot reach a receiver that its peers reach, so that a
//! bad rollout stops at its first node.
//!
//! A probe is a request without data. Receivers treat those in many ways, so only a difference between nodes
//! counts. The peer request lists the key of the endpoint, and then all keys of its component. The response
//! is one byte, the [`ProbeReply`] of the corresponding endpoint.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Backlogs, DiscoveryStatus, Peer, RequestError, State};
use delivery::{Activity, Outcome, Payload, Response};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::{Registered, Transfer, Transfers};
use crate::endpoint_key::EndpointKey;

/// The number of peers that repeat a probe.
pub(super) const COMPARED_PEERS: usize = 3;
/// How often a starting node checks whether it has found working peers.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often a node that cannot deliver repeats its probe.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A node that has failed within this time may share the cause with its peer, such as the rate limit of a
/// tenant.
const FAILURE_WINDOW: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time without any peer, the pending probe no longer keeps the node from starting a cluster.
const ALONE_TIMEOUT: Duration = Duration::from_secs(20);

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
            401 | 403 | 407 => Self::Denied(response.message),
            0 | 300..=399 | 404 | 405 | 410 | 415 | 500.. => Self::Unreachable(response.message),
            // The response is a web page, or is about the URL.
            200..=400 if response.outcome == Outcome::Failed => Self::Unreachable(response.message),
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
}

pub(super) struct Probe {
    send: Box<dyn Fn() -> BoxFuture<'static, Response> + Send + Sync>,
    coverage: ProbeCoverage,
}

/// The state of an endpoint, as its node reports it to a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeReply {
    Fails = 0,
    Works = 1,
    /// It reaches the receiver, but is throttled, or its requests with data fail.
    Blocked = 2,
    /// It works, and has lately delivered data without any failure.
    Delivers = 3,
}

/// What the peers report about their corresponding endpoints.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerVerdict {
    Working,
    /// They have no such endpoint, and are not behind with their own.
    WorkingWithoutIt,
    Inconclusive,
    /// A peer has not responded, as when the stream to it has yet to open.
    Pending,
}

impl<P: Payload> Transfer<P> {
    /// Makes the admission of this node depend on `probe`, and lets starting peers compare their results with
    /// it.
    #[must_use]
    pub fn with_probe<F>(
        mut self,
        coverage: ProbeCoverage,
        probe: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Response> + Send + 'static,
    {
        self.endpoint.probe.get_or_init(|| Probe { send: Box::new(move || probe().boxed()), coverage });

        // An impaired endpoint restarts after a transfer, and its impairment already keeps the node a viewer.
        let admission = self.impairment.cause().is_none().then(|| {
            let status = self.transfers.cluster.discovery_status(&self.transfers.kinds.component);
            self.transfers.clone().admit_node(self.endpoint.clone(), status)
        });
        let watch = self.transfers.clone().watch(self.endpoint.clone(), self.impairment.clone());

        let probing = OptionFuture::from(admission).then(|_| watch);
        self.probing = Some(attribution::spawn(probing).abort_handle());
        self
    }

    /// Compares the endpoint with those of other nodes by its requests with data alone.
    #[must_use]
    pub fn without_probe(mut self) -> Self {
        let watch = self.transfers.clone().watch(self.endpoint.clone(), self.impairment.clone());
        self.probing = Some(attribution::spawn(watch).abort_handle());
        self
    }
}

impl<P: Payload> Registered<P> {
    fn has_complete_probe(&self) -> bool {
        self.probe.get().is_some_and(|probe| probe.coverage == ProbeCoverage::Complete)
    }

    /// Returns why a probe fails or is throttled, if it does.
    pub(super) async fn probe_failure(&self) -> Option<String> {
        match self.send_probe().await {
            (Reachability::Denied(cause) | Reachability::Unreachable(cause), _) => Some(cause),
            (Reachability::Reached, throttling) => throttling,
        }
    }

    async fn reachability(&self) -> Reachability {
        self.send_probe().await.0
    }

    /// Returns the result of a probe, and the response if it was throttled.
    async fn send_probe(&self) -> (Reachability, Option<String>) {
        let Some(probe) = self.probe.get() else { return (Reachability::Reached, None) };
        match timeout(PROBE_TIMEOUT, (probe.send)()).await {
            Ok(Response { status: 429, message, .. }) => (Reachability::Reached, Some(message)),
            Ok(response) => (response.into(), None),
            Err(_) => {
                let cause = format!("no response within {} s", PROBE_TIMEOUT.as_secs());
                (Reachability::Unreachable(cause), None)
            }
        }
    }
}

impl<P: Payload> Transfers<P> {
    /// Returns when `endpoint` is no reason for the node to stay a viewer.
    async fn admit_node(self: Arc<Self>, endpoint: Arc<Registered<P>>, status: DiscoveryStatus) {
        let started = Instant::now();
        let mut verdict = PeerVerdict::Inconclusive;

        loop {
            let members = self.cluster.peers();
            if members.iter().any(|peer| peer.is_self && peer.state != State::Viewer) {
                return;
            }

            let working = members.iter().filter(|peer| peer.ready && peer.state == State::Participant);
            let working: Vec<&Peer> = working.take(COMPARED_PEERS).collect();
            if working.is_empty() {
                if members.len() <= 1 && started.elapsed() > ALONE_TIMEOUT {
                    status.complete();
                }
                sleep(POLL_INTERVAL).await;
                continue;
            }

            // Once a peer has done better, a later outage does not clear this node.
            let own = endpoint.reachability().await;
            if own != Reachability::Reached && verdict != PeerVerdict::Working {
                verdict = self.compare(endpoint.key, &working).await;
            }

            let cause = match (own, verdict) {
                (Reachability::Denied(cause) | Reachability::Unreachable(cause), PeerVerdict::Working) => {
                    cause
                }
                (Reachability::Denied(cause), PeerVerdict::WorkingWithoutIt)
                    if endpoint.has_complete_probe() =>
                {
                    cause
                }
                (Reachability::Denied(_) | Reachability::Unreachable(_), PeerVerdict::Pending) => {
                    sleep(RETRY_INTERVAL).await;
                    continue;
                }
                _ => return,
            };
            status.cannot_deliver(format!("endpoint {}: {cause}", endpoint.name));
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Lets `peer` probe the endpoint that corresponds to `key`.
    pub(super) async fn request_probe(
        &self,
        key: EndpointKey,
        peer: &Peer,
    ) -> Result<ProbeReply, RequestError> {
        let body = EndpointKey::encode_list(&[vec![key], self.keys()].concat());
        let response = self.cluster.request(&peer.name, &self.kinds.probe(), body).await?;

        let reply = [ProbeReply::Works, ProbeReply::Blocked, ProbeReply::Delivers]
            .into_iter()
            .find(|reply| response[..] == [*reply as u8]);
        Ok(reply.unwrap_or(ProbeReply::Fails))
    }

    async fn compare(&self, key: EndpointKey, peers: &[&Peer]) -> PeerVerdict {
        let responses = join_all(peers.iter().map(|peer| self.request_probe(key, peer))).await;
        if responses.iter().flatten().any(|reply| *reply != ProbeReply::Fails) {
            return PeerVerdict::Working;
        }

        if responses.iter().any(|response| !matches!(response, Ok(_) | Err(RequestError::Failed(_)))) {
            return PeerVerdict::Pending;
        }

        let lack_endpoint = responses.iter().all(Result::is_err);
        if lack_endpoint && peers.iter().all(|peer| peer.backlogs == Backlogs::default()) {
            PeerVerdict::WorkingWithoutIt
        } else {
            PeerVerdict::Inconclusive
        }
    }

    pub(super) fn respond_to_probes(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.cluster.on_request(&self.kinds.probe(), move |request: Bytes| {
            let transfers = weak.upgrade();
            async move {
                // The handler runs on the runtime that sends heartbeats.
                let transfers = transfers.ok_or("the component has stopped")?;
                let reply = transfers.runtime.spawn(transfers.clone().probe_for_peer(request)).await;

                let reply = reply.ok().flatten().ok_or("the component has no such endpoint on this node")?;
                Ok(vec![reply as u8].into())
            }
        });
    }

    /// Probes the endpoint that corresponds to that of a peer, if there is one.
    async fn probe_for_peer(self: Arc<Self>, request: Bytes) -> Option<ProbeReply> {
        let peer_keys = EndpointKey::decode_list(&request);
        let (peer_key, peer_keys) = peer_keys.split_first()?;
        let key = peer_key.counterpart(peer_keys, &self.keys())?;
        let endpoint = self.registry.lock().endpoints.iter().rfind(|endpoint| endpoint.key == key)?.clone();

        let queue = endpoint.queue.upgrade()?;
        let is_used = endpoint.has_complete_probe() || queue.status().delivered_at.is_some();
        if !is_used {
            return Some(ProbeReply::Fails);
        }

        let has_failed_lately = queue.status().failed_at.is_some_and(|at| at.elapsed() < FAILURE_WINDOW);

        Some(match endpoint.send_probe().await {
            (Reachability::Denied(_) | Reachability::Unreachable(_), _) => ProbeReply::Fails,
            (Reachability::Reached, Some(_)) => ProbeReply::Blocked,
            (Reachability::Reached, _) if queue.activity() == Activity::Failing => ProbeReply::Blocked,
            (Reachability::Reached, _) if queue.activity() == Activity::Delivering && !has_failed_lately => {
                ProbeReply::Delivers
            }
            (Reachability::Reached, _) => ProbeReply::Works,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_reached(status: u16, text: &str) -> bool {
        let response = Response::new(delivery::classify(status, text), status, text.to_owned());
        Reachability::from(response) == Reachability::Reached
    }

    #[test]
    fn only_a_response_from_a_receiver_counts_as_reached() {
        assert!(is_reached(204, "") && is_reached(400, "empty request") && is_reached(429, ""));
        assert!(!is_reached(400, "Client sent an HTTP request to an HTTPS server."));
        assert!(!is_reached(200, "<html>Sign in</html>"));
    }
}
