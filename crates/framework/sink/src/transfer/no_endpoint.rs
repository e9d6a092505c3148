//! Keeps a node from taking targets while its writer has no endpoint although that of a working peer has.

use std::time::Duration;

use cluster::{Cluster, DiscoveryStatus, PeerError, QueueId, State};
use component::Setup;
use futures_util::future::join_all;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::admission::ALONE_TIMEOUT;
use super::calls::ListEndpoints;
use super::impairment::Impairment;
use super::probe::COMPARED_PEERS;

/// How often the peers are compared. It is short, because the node discards its scrapes meanwhile.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Compares a writer without endpoints with its peers, until it is dropped.
pub(crate) struct NoEndpointWatch(AbortHandle);

impl NoEndpointWatch {
    /// Returns `None` outside a cluster.
    pub fn start(setup: &Setup) -> Option<Self> {
        let cluster = (*setup.services().get::<Cluster>()?).clone();
        let call = ListEndpoints { component: setup.id().to_owned() };

        // A starting node would otherwise take targets before the first comparison.
        let admission = cluster.discovery_status(&call.component);
        admission.probing();

        Some(Self(attribution::spawn(watch(cluster, call, admission)).abort_handle()))
    }
}

impl Drop for NoEndpointWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn watch(cluster: Cluster, call: ListEndpoints, admission: DiscoveryStatus) {
    let impairment = Impairment::new(cluster.clone(), QueueId::new(&call.component, ""));
    let started = Instant::now();

    loop {
        let members = cluster.peers();
        let peers = members.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
        let requests = peers.take(COMPARED_PEERS).map(|peer| cluster.calls().ask(&call, &peer.name, &()));
        let responses = join_all(requests).await;

        if responses.iter().flatten().any(|keys| !keys.is_empty()) {
            impairment.begin_without_endpoint(&call.component);
        } else if responses.iter().all(Result::is_ok) {
            impairment.end();
        }

        // A peer that rejects the request lacks the component.
        let has_response =
            responses.iter().any(|response| matches!(response, Ok(_) | Err(PeerError::Rejected(_))));
        let is_participant = members.iter().any(|peer| peer.is_self && peer.state != State::Viewer);
        let is_alone = members.len() <= 1 && started.elapsed() > ALONE_TIMEOUT;
        if has_response || is_participant || is_alone {
            admission.complete();
        }

        sleep(CHECK_INTERVAL).await;
    }
}
