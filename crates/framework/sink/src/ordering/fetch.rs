//! The task of one endpoint that keeps its witness informed about the peers that may be behind.

use std::sync::Arc;
use std::time::Duration;

use cluster::Peer;
use delivery::Payload;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::messages::{Reply, Request};
use super::witness::{Witness, witnessed};
use super::{PeerClient, is_within_limit};

const FETCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn fetch_backlogs<P: Payload>(peers: PeerClient<P>, witness: Arc<Mutex<Witness>>) {
    loop {
        peers.cluster.wait_for_peer().await;

        let members = peers.cluster.peers();
        let mut behind = witnessed(&members);
        behind.retain(|peer| peers.may_be_behind(&peer.backlogs));

        let fetches = behind.iter().map(|peer| fetch_backlog(&peers, peer, &witness));

        // The list of a peer that does not respond in time becomes too old by itself.
        let _ = tokio::join!(timeout(FETCH_INTERVAL, join_all(fetches)), sleep(FETCH_INTERVAL));
    }
}

async fn fetch_backlog<P: Payload>(peers: &PeerClient<P>, peer: &Peer, witness: &Mutex<Witness>) {
    let requested_at = Instant::now();

    let request = Request::Oldest {
        address: peers.address(),
        sources: Vec::new(),
        list_backlog: true,
        known_absent: None,
        requester: None,
    };
    let Ok(Reply::Oldest(response)) = peers.request(&peer.name, &request).await else { return };

    witness.lock().record_list(peer, response.backlog_sources.filter(is_within_limit), requested_at);
}
