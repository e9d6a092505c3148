//! Shares the admitted pushed series between all nodes, because a sender can switch to any of them. Of
//! the nodes that have a series, the one with the first name reports it in the rounds.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cluster::Cluster;
use component::Setup;

use super::limiter::Limiter;
use super::peer_series::PeerSeries;
use crate::admissions::{Audience, Copies, CopySender, SharePushed};

/// How often the limiter gets the latest copies.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// Starts to accept the series of the peers. The future sends those of this node, and never completes.
pub(super) fn join(
    cluster: &Cluster,
    setup: &Setup,
    limiter: Arc<Limiter>,
) -> impl Future<Output = ()> + Send + use<> {
    let copies = Copies::open(cluster, setup, SharePushed { limit: limiter.reach.scope(setup.id()) });
    let sender = CopySender::new(&copies, Audience::AllPeers);

    async move {
        tokio::join!(send_copies(sender, &copies, &limiter), apply_copies(&copies, &limiter));
    }
}

async fn send_copies(
    mut sender: CopySender<SharePushed>,
    copies: &Copies<SharePushed>,
    limiter: &Arc<Limiter>,
) {
    loop {
        let own = list_own_series(copies, limiter).await;
        limiter.accounts.set_reported_by_peers(own.reported_by_peers);
        limiter.own_pieces.store(own.pieces.len(), Ordering::Relaxed);

        let interval = sender.replace(&own.pieces).await;
        tokio::time::sleep(interval).await;
    }
}

/// The pushed series of this node.
#[derive(Default)]
struct PushedSeries {
    pieces: Vec<Bytes>,
    /// How many of them a peer reports, by label value.
    reported_by_peers: HashMap<String, u64>,
}

async fn list_own_series(copies: &Copies<SharePushed>, limiter: &Arc<Limiter>) -> PushedSeries {
    if !limiter.has_pushes() {
        return PushedSeries::default();
    }

    let limiter = limiter.clone();
    let preceding = PeerSeries::new(copies.pieces_of_preceding_peers());
    let list = move || {
        let mut all = Vec::new();
        let mut reported_by_peers = HashMap::new();

        for (value, hashes) in limiter.pushed_hashes() {
            let count = hashes.iter().filter(|hash| preceding.contains(**hash)).count();
            *reported_by_peers.entry(value).or_default() += count as u64;
            all.extend(hashes);
        }
        PushedSeries { pieces: PeerSeries::encode(all), reported_by_peers }
    };
    attribution::spawn_blocking(list).await.unwrap_or_default()
}

/// The copy of a lost peer applies until it expires. By then, the holder of its backup lists its series.
async fn apply_copies(copies: &Copies<SharePushed>, limiter: &Limiter) {
    loop {
        copies.wait_for_copy().await;

        copies.expire();
        limiter.set_peer_series(PeerSeries::new(copies.pieces()));

        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}
