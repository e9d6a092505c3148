//! The task of one endpoint that learns which part of its backlog the peers have overtaken.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use pacing::{Backoff, Jitter};
use remote_write::AcceptedScrapes;
use tokio::time::{sleep, timeout};

use super::messages::{self, Request};
use super::{BACKLOG_CHECK_INTERVAL, BacklogReporter, PeerClient};

/// The delays between the fetches for one backlog. After a partition, the receiver may be reachable before
/// the peers are. But the rejections may also have another cause, and last as long as the backlog.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10), Jitter::None);
/// How long a peer may take to respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Fetches the scrapes that the peers have delivered, whenever the receiver rejects a backlog.
pub(super) async fn fetch_accepted_scrapes(peers: PeerClient, reporter: Arc<BacklogReporter>) {
    let Some(accepted) = &reporter.accepted else { return };
    let mut backoff = BACKOFF;

    loop {
        sleep(BACKLOG_CHECK_INTERVAL).await;
        if !accepted.take_rejection() {
            backoff.reset();
            continue;
        }

        // An endpoint that keeps up lists no sources.
        let Some(sources) = reporter.backlog_sources().filter(|sources| !sources.is_empty()) else {
            backoff.reset();
            continue;
        };

        fetch(&peers, sources, accepted).await;
        sleep(backoff.next_delay()).await;
    }
}

/// Adds the newest scrapes of `sources` that each peer has delivered to `accepted`.
async fn fetch(peers: &PeerClient, sources: Vec<u64>, accepted: &AcceptedScrapes) {
    let body = &messages::encode(&Request::Accepted { address: peers.address(), sources });
    let members = peers.cluster.peers();

    // Each response counts at once, so that a silent peer delays no other. Releases up to 1.1.0 reject the
    // request, and the backlog of their targets is then searched in order.
    let requests = members.iter().filter(|peer| !peer.is_self).map(|peer| async move {
        let response = timeout(REQUEST_TIMEOUT, peers.request(&peer.name, body.clone())).await;

        if let Ok(Ok(response)) = response
            && let Ok(scrapes) = messages::decode(&response)
        {
            accepted.merge(scrapes);
        }
    });
    join_all(requests).await;
}
