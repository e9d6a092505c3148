//! The task of one endpoint that keeps its witness informed about the peers that may be behind.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Backlogs, Cluster, Peer};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::messages::{self, Request, Response};
use super::witness::{Witness, witnessed};
use super::{PeerClient, is_within_limit};

const FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// A node of 1.0.0 reports only the targets that a request names. This many of its own reveal a lag.
const SAMPLED_TARGETS: usize = 1000;
/// How often they are chosen again, which visits all targets of the cluster.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn fetch_backlogs(peers: PeerClient, witness: Arc<Mutex<Witness>>) {
    let mut sample = HashMap::new();
    let mut next_sample = Instant::now();

    loop {
        peers.cluster.wait_for_peer().await;

        let members = peers.cluster.peers();
        let mut behind = witnessed(&members);
        behind.retain(|peer| peers.may_be_behind(&peer.backlogs));

        if Instant::now() >= next_sample {
            sample = sample_targets(&peers.cluster, &behind).await;
            next_sample = Instant::now() + if sample.is_empty() { Duration::ZERO } else { SAMPLE_INTERVAL };
        }

        let fetches = behind.iter().map(|peer| {
            let sources = sample.get(&peer.name).cloned().unwrap_or_default();
            fetch_backlog(&peers, peer, sources, &witness)
        });

        // The list of a peer that does not respond in time becomes too old by itself.
        let _ = tokio::join!(timeout(FETCH_INTERVAL, join_all(fetches)), sleep(FETCH_INTERVAL));
    }
}

/// Returns some targets of each of `peers` that does not publish whether it is behind.
async fn sample_targets(cluster: &Cluster, peers: &[&Peer]) -> HashMap<String, Vec<u64>> {
    let unknown = peers.iter().filter(|peer| peer.backlogs == Backlogs::Unknown);
    let mut sample: HashMap<String, Vec<u64>> = unknown.map(|peer| (peer.name.clone(), Vec::new())).collect();
    if sample.is_empty() {
        return sample;
    }

    for target in cluster.owners().await {
        let of_owner = target.proposed.and_then(|owner| sample.get_mut(&*owner));
        if let Some(keys) = of_owner.filter(|keys| keys.len() < SAMPLED_TARGETS) {
            keys.push(target.key);
        }
    }
    sample
}

async fn fetch_backlog(peers: &PeerClient, peer: &Peer, sources: Vec<u64>, witness: &Mutex<Witness>) {
    let requested_at = Instant::now();
    let names_targets = !sources.is_empty();

    let request =
        Request::Oldest { address: peers.address(), sources, list_backlog: true, known_absent: None };
    let Ok(body) = peers.request(&peer.name, messages::encode(&request)).await else { return };
    let Ok(response) = messages::decode::<Response>(&body) else { return };

    if !response.is_from_earlier_release() {
        witness.lock().record_list(peer, response.backlog_sources.filter(is_within_limit), requested_at);
    } else if response.shows_backlog() {
        witness.lock().record_earlier_release_behind(peer, requested_at);
    } else if names_targets {
        witness.lock().record_earlier_release(peer, requested_at);
    }
}
