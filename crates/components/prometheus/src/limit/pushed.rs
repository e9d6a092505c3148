//! Shares the admitted pushed series between all nodes, because a sender can switch to any of them.

use std::sync::Arc;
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
    let copies = Copies::open(cluster, setup, SharePushed { limit: setup.id().to_owned() });
    let sender = CopySender::new(&copies, Audience::AllPeers);

    async move {
        tokio::join!(send_copies(sender, &limiter), apply_copies(&copies, &limiter));
    }
}

async fn send_copies(mut sender: CopySender<SharePushed>, limiter: &Arc<Limiter>) {
    loop {
        let interval = sender.replace(&encode_own_series(limiter).await).await;
        tokio::time::sleep(interval).await;
    }
}

async fn encode_own_series(limiter: &Arc<Limiter>) -> Vec<Bytes> {
    if !limiter.has_pushes() {
        return Vec::new();
    }

    let limiter = limiter.clone();
    attribution::spawn_blocking(move || PeerSeries::encode(limiter.pushed_hashes())).await.unwrap_or_default()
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
