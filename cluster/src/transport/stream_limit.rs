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

type EvictionSenders = Vec<(u64, oneshot::Sender<()>)>;

/// All open streams; clones share them.
#[derive(Clone, Default)]
pub(crate) struct StreamLimit {
    next: Arc<AtomicU64>,
    peers: Arc<Mutex<HashMap<Identity, EvictionSenders>>>,
}

/// The permit for one stream. Dropping it frees the capacity.
pub(crate) struct StreamPermit {
    number: u64,
    peer: Identity,
    streams: StreamLimit,
    evict_rx: oneshot::Receiver<()>,
}

impl StreamLimit {
    /// Acquires a permit for a peer's stream, evicting the peer's oldest stream at the limit.
    pub(crate) fn acquire(&self, peer: &Identity) -> StreamPermit {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (evict_tx, evict_rx) = oneshot::channel();
        let mut peers = self.peers.lock();
        let senders = peers.entry(peer.clone()).or_default();
        if senders.len() >= MAX_PER_PEER {
            senders.remove(0);
        }
        senders.push((number, evict_tx));
        StreamPermit { number, peer: peer.clone(), streams: self.clone(), evict_rx }
    }
}

impl StreamPermit {
    /// Completes when a later stream evicts this one.
    pub(crate) async fn evicted(&mut self) {
        // The sender is only ever dropped.
        drop((&mut self.evict_rx).await);
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut peers = self.streams.peers.lock();
        let Some(senders) = peers.get_mut(&self.peer) else { return };
        senders.retain(|(number, _)| *number != self.number);
        if senders.is_empty() {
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
        let mut other = streams.acquire(&peer(2));
        let mut permits: Vec<_> = (0..=MAX_PER_PEER).map(|_| streams.acquire(&peer(1))).collect();
        let evicted: Vec<_> =
            permits.iter_mut().map(|permit| permit.evicted().now_or_never().is_some()).collect();
        assert_eq!(evicted, [true, false, false]);
        assert!(other.evicted().now_or_never().is_none());
        drop((other, permits));
        assert!(streams.peers.lock().is_empty());
    }
}
