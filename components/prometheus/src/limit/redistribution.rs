//! Sends the series that a node has stored to the nodes that have their sources.
//!
//! Sources get new owners without their series when a whole cluster restarts, when a node crashes, and when
//! the series do not fit into a handover. Until a source has an owner, its stored series count on the node
//! that has them, so that rejected series cannot take their budget.

use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cluster::{Cluster, RequestError, State};
use model::source_state::{SourceId, SourceState as _};

use super::limiter::{Limiter, decode_ids, encode_id};

/// How often a node looks for the owners of its stored sources.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

/// The stored series of one component on this node.
struct Redistribution {
    cluster: Cluster,
    limiter: Arc<Limiter>,
    /// The request is a list of sources, and the response lists those that the node has.
    offer_kind: String,
    /// The request is a snapshot of those sources.
    series_kind: String,
}

/// Starts to accept series. The future offers the stored ones, and never completes. `stored_at` is the time
/// of the state that the limiter has restored from its file, if any.
pub(super) fn join(
    cluster: &Cluster,
    component_id: &str,
    limiter: Arc<Limiter>,
    stored_at: Option<SystemTime>,
) -> impl Future<Output = ()> + Send + use<> {
    let redistribution = Redistribution {
        cluster: cluster.clone(),
        limiter,
        offer_kind: format!("limit.offer {component_id}"),
        series_kind: format!("limit.series {component_id}"),
    };
    redistribution.respond_to(&redistribution.offer_kind, select_active);
    redistribution.respond_to(&redistribution.series_kind, accept_series);

    async move { redistribution.run(stored_at).await }
}

fn select_active(limiter: &Limiter, offered: &[u8]) -> Option<Bytes> {
    Some(decode_ids(offered).filter(|id| limiter.is_active(*id)).flat_map(encode_id).collect())
}

fn accept_series(limiter: &Limiter, snapshot: &[u8]) -> Option<Bytes> {
    limiter.restore(snapshot).map(|()| Bytes::new())
}

impl Redistribution {
    fn respond_to(&self, kind: &str, respond: fn(&Limiter, &[u8]) -> Option<Bytes>) {
        let limiter: Weak<Limiter> = Arc::downgrade(&self.limiter);

        self.cluster.on_request(kind, move |body: Bytes| {
            let response = limiter.upgrade().and_then(|limiter| respond(&limiter, &body));
            let error = || "the component was removed or the request is malformed".to_owned();
            std::future::ready(response.ok_or_else(error))
        });
    }

    async fn run(&self, stored_at: Option<SystemTime>) {
        let mut from_file = self.limiter.stored_sources();

        loop {
            // A node that kept running has taken over the sources, with a more recent backup of their series.
            if !from_file.is_empty() && stored_at.is_some_and(|time| self.has_peer_started_before(time)) {
                self.release(&std::mem::take(&mut from_file));
            }

            for peer in self.cluster.peers().iter().filter(|peer| !peer.is_self) {
                if let Err(error) = self.offer(&peer.name).await {
                    tracing::debug!(peer = %peer.name, %error, "failed to offer stored series");
                }
            }
            tokio::time::sleep(OFFER_INTERVAL).await;
        }
    }

    fn has_peer_started_before(&self, time: SystemTime) -> bool {
        let peers = self.cluster.peers();
        peers.iter().any(|peer| !peer.is_self && peer.state == State::Participant && peer.started < time)
    }

    async fn offer(&self, peer: &str) -> Result<(), RequestError> {
        let offered: Bytes = self.limiter.stored_sources().into_iter().flat_map(encode_id).collect();
        if offered.is_empty() {
            return Ok(());
        }

        let response = self.cluster.request(peer, &self.offer_kind, offered).await?;
        let wanted: Vec<SourceId> = decode_ids(&response).collect();
        if wanted.is_empty() {
            return Ok(());
        }

        for piece in self.limiter.pieces(&wanted) {
            self.cluster.request(peer, &self.series_kind, piece.into()).await?;
        }
        self.release(&wanted);
        Ok(())
    }

    /// Removes stored sources. As in a handover, their series count here until the next rounds have passed.
    fn release(&self, sources: &[SourceId]) {
        for id in sources.iter().filter(|id| !self.limiter.is_active(**id)) {
            self.limiter.export(*id, usize::MAX);
        }
    }
}
