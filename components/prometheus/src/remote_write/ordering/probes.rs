//! Compares this node's way to the receiver with that of its peers, which shows whether a failure is an
//! outage or affects only some nodes.

use std::time::Duration;

use cluster::{DiscoveryStatus, State};
use futures_util::future::join_all;
use remote_write::{ProbeResult, Route};
use tokio::time::sleep;

use super::PeerClient;
use super::messages::{self, ProbeResponse, Request};

/// The number of peers that repeat a probe.
const COMPARED_PEERS: usize = 3;
/// How many probes in a row must agree. A load balancer with some dead backends accepts a few in an outage.
const CONSISTENT_PROBES: usize = 5;
/// How often a starting node checks whether it has found working peers.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often a node that cannot deliver repeats its probe.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Sends the probes of one endpoint.
#[derive(Clone)]
pub(super) struct Probes {
    pub peers: PeerClient,
    pub route: Route,
}

impl Probes {
    /// Keeps a starting node from taking targets for as long as it is blocked from a receiver that its peers
    /// reach, so that a bad rollout stops at its first node.
    pub async fn admit_node(&self, status: DiscoveryStatus) {
        while self.peers.own_state() == State::Viewer {
            let members = self.peers.cluster.peers();
            let working = members.iter().filter(|peer| peer.ready && peer.state == State::Participant);
            let working: Vec<&str> = working.map(|peer| peer.name.as_str()).collect();
            if working.is_empty() {
                sleep(POLL_INTERVAL).await;
                continue;
            }

            let ProbeResult::Blocked(cause) = self.route.probe().await else { return };
            if !self.probe_from(&working).await.contains(&true) {
                return;
            }

            status.cannot_deliver(format!("endpoint {}: {cause}", self.peers.endpoint));
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns whether the receiver accepts a probe of this node, but not those of the `failing` peers.
    pub async fn is_reachable_only_here(&self, failing: &[&str]) -> bool {
        for _ in 0..CONSISTENT_PROBES {
            if self.route.probe().await != ProbeResult::Accepted {
                return false;
            }
        }

        // The peers probe later, so a receiver that has just recovered accepts theirs too.
        let all_fail = async || {
            let accepted = self.probe_from(failing).await;
            !accepted.is_empty() && !accepted.contains(&true)
        };
        // They probe at the same time, because a probe without a route lasts until its timeout.
        join_all((0..CONSISTENT_PROBES).map(|_| all_fail())).await.into_iter().all(|has_failed| has_failed)
    }

    /// Lets some of `nodes` probe. Returns, for each that did, whether the receiver accepted it.
    async fn probe_from(&self, nodes: &[&str]) -> Vec<bool> {
        let body = messages::encode(&Request::Probe(self.peers.address()));
        let requests = nodes.iter().take(COMPARED_PEERS).map(|node| self.peers.request(node, body.clone()));

        let responses = join_all(requests).await.into_iter().flatten();
        let responses = responses.flat_map(|body| messages::decode::<ProbeResponse>(&body));
        responses.map(|response| response.accepted).collect()
    }
}
