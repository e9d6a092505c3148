//! Keeps a starting node from taking targets while it cannot reach a receiver that its peers reach, so that a
//! bad rollout stops at its first node.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Backlogs, DiscoveryStatus, Peer, PeerError, State};
use delivery::{Payload, Response};
use futures_util::FutureExt as _;
use futures_util::future::{OptionFuture, join_all};
use tokio::time::{Instant, sleep};

use super::probe::{COMPARED_PEERS, FailureKind, PeerState, Probe, ProbeCoverage, ProbeFailure, Reference};
use super::{Registered, Transfer, Transfers};
use crate::endpoint_key::EndpointKey;

/// How often a starting node checks whether it has found working peers.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often a node that cannot deliver repeats its probe.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// After this time without any peer, the pending probe no longer keeps the node from starting a cluster.
pub(super) const ALONE_TIMEOUT: Duration = Duration::from_secs(20);

/// What the peers report about their corresponding endpoints.
enum PeerVerdict {
    Working(Reference),
    /// They reach the receiver, but have had no data for it.
    Unused(Reference),
    /// They have no such endpoint, and are not behind with their own.
    WorkingWithoutIt,
    Inconclusive,
    /// A peer has not responded, as when the stream to it has yet to open.
    Pending,
}

impl<P: Payload> Transfer<P> {
    /// Makes the admission of this node depend on `probe`, and lets starting peers compare their results with
    /// it. Its argument is a [`Payload::partition`].
    #[must_use]
    pub fn with_probe<F>(
        mut self,
        coverage: ProbeCoverage,
        probe: impl Fn(String) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Response> + Send + 'static,
    {
        self.endpoint
            .probe
            .get_or_init(|| Probe { send: Box::new(move |partition| probe(partition).boxed()), coverage });

        // An impaired endpoint restarts after a transfer, and its impairment already keeps the node a viewer.
        let admission = self.impairment.cause().is_none().then(|| {
            let status = self.transfers.cluster.discovery_status(&self.transfers.component);
            status.probing();
            self.transfers.clone().admit_node(self.endpoint.clone(), status)
        });
        let watch = self.transfers.clone().watch(self.endpoint.clone(), self.impairment.clone());

        let probing = OptionFuture::from(admission).then(|_| watch);
        self.probing = Some(attribution::spawn(probing).abort_handle());
        self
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

            // A new tenant can come with a token that the probes of the peers do not match.
            let has_delivered =
                endpoint.queue.upgrade().is_some_and(|queue| queue.status().delivered_at.is_some());
            if has_delivered {
                return;
            }
            let Some(own) = endpoint.admission_failure(&Reference::default()).await else { return };

            // Once a peer has done better, a later outage does not clear this node.
            if !matches!(verdict, PeerVerdict::Working(_) | PeerVerdict::Unused(_)) {
                verdict = self.compare(endpoint.key, &working).await;
            }

            if !matches!(verdict, PeerVerdict::Pending) {
                let Some(failure) = self.confirm(&endpoint, own, &verdict).await else { return };
                status.cannot_deliver(format!("endpoint {}: {}", endpoint.name, failure.cause));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns a failure if it shows that this node is worse off than its peers.
    async fn confirm(
        &self,
        endpoint: &Registered<P>,
        own: ProbeFailure,
        verdict: &PeerVerdict,
    ) -> Option<ProbeFailure> {
        match verdict {
            PeerVerdict::Working(reference) => endpoint.admission_failure(reference).await,
            // A new receiver or token need not cover a signal that is not in use.
            PeerVerdict::Unused(reference)
                if own.kind == FailureKind::NoResponse || self.reaches_nothing(reference).await =>
            {
                endpoint.admission_failure(reference).await
            }
            // An additional receiver that is down harms no other data.
            PeerVerdict::WorkingWithoutIt => match (endpoint.coverage(), own.kind) {
                (ProbeCoverage::Complete, FailureKind::Denied)
                | (ProbeCoverage::Backend, FailureKind::NoResponse) => Some(own),
                _ => None,
            },
            PeerVerdict::Unused(_) | PeerVerdict::Inconclusive | PeerVerdict::Pending => None,
        }
    }

    async fn reaches_nothing(&self, reference: &Reference) -> bool {
        let endpoints = self.registry.lock().endpoints.clone();
        let probes = endpoints.iter().map(|endpoint| endpoint.admission_failure(reference));
        join_all(probes).await.iter().all(Option::is_some)
    }

    async fn compare(&self, key: EndpointKey, peers: &[&Peer]) -> PeerVerdict {
        let responses = join_all(peers.iter().map(|peer| self.request_probe(key, peer))).await;
        let is_pending =
            responses.iter().any(|response| !matches!(response, Ok(_) | Err(PeerError::Rejected(_))));

        match responses.into_iter().flatten().max_by_key(|reply| reply.state) {
            Some(reply) if reply.state > PeerState::Unused => PeerVerdict::Working(reply.reference),
            _ if is_pending => PeerVerdict::Pending,
            Some(reply) if reply.state == PeerState::Unused => PeerVerdict::Unused(reply.reference),
            None if peers.iter().all(|peer| peer.backlogs == Backlogs::default()) => {
                PeerVerdict::WorkingWithoutIt
            }
            _ => PeerVerdict::Inconclusive,
        }
    }
}

impl<P: Payload> Registered<P> {
    /// Throttling shows that the URL and the credentials are right.
    async fn admission_failure(&self, reference: &Reference) -> Option<ProbeFailure> {
        self.probe_failure(reference).await.filter(|failure| failure.kind != FailureKind::Throttled)
    }
}
