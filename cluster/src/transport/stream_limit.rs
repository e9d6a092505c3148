//! Limits the simplex streams that each peer has open to this node. A process needs one, and a second while a
//! broken one is undetected. A further stream evicts the oldest, so that no peer holds the memory of more
//! than two.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::membership::Identity;

/// Streams that one process may have open.
const MAX_PER_PEER: usize = 2;

type Ends = Vec<(u64, oneshot::Sender<()>)>;

/// All open streams; clones share them.
#[derive(Clone, Default)]
pub(crate) struct StreamLimit {
    next: Arc<AtomicU64>,
    peers: Arc<Mutex<HashMap<Identity, Ends>>>,
}

/// The permit for one stream. Dropping it frees the capacity.
pub(crate) struct Place {
    number: u64,
    peer: Identity,
    streams: StreamLimit,
    crowded_out: oneshot::Receiver<()>,
}

impl StreamLimit {
    /// Acquires a permit for a peer's stream, evicting the peer's oldest stream at the limit.
    pub(crate) fn enter(&self, peer: &Identity) -> Place {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (end, crowded_out) = oneshot::channel();
        let mut peers = self.peers.lock();
        let ends = peers.entry(peer.clone()).or_default();
        if ends.len() >= MAX_PER_PEER {
            ends.remove(0);
        }
        ends.push((number, end));
        Place { number, peer: peer.clone(), streams: self.clone(), crowded_out }
    }
}

impl Place {
    /// Completes when a later stream evicts this one.
    pub(crate) async fn lost(&mut self) {
        // The sender is only ever dropped.
        drop((&mut self.crowded_out).await);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut peers = self.streams.peers.lock();
        let Some(ends) = peers.get_mut(&self.peer) else { return };
        ends.retain(|(number, _)| *number != self.number);
        if ends.is_empty() {
            peers.remove(&self.peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn peer(last: u8) -> Identity {
        Identity { name: "b".into(), generation: 1, addr: std::net::SocketAddr::from(([10, 0, 0, last], 1)) }
    }

    #[tokio::test]
    async fn excess_stream_evicts_oldest_stream_of_same_peer() {
        let streams = StreamLimit::default();
        let mut other = streams.enter(&peer(2));
        let mut places: Vec<_> = (0..=MAX_PER_PEER).map(|_| streams.enter(&peer(1))).collect();
        let lost: Vec<_> = places.iter_mut().map(|place| place.lost().now_or_never().is_some()).collect();
        assert_eq!(lost, [true, false, false]);
        assert!(other.lost().now_or_never().is_none());
        drop((other, places));
        assert!(streams.peers.lock().is_empty());
    }
}
