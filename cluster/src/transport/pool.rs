//! The streams on which this node may send, indexed by ID, name and address. The node routes them to peers;
//! gossip and requests use them from their own tasks.

use std::{collections::HashMap, net::SocketAddr};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;

use super::{
    frame::FrameKind,
    outbox::{Outbox, PushResult},
    rpc::{PendingRequest, PendingRequests},
    wire,
};
use crate::{call::PeerError, membership::Identity, ownership::Name};

/// Identifies a stream. The node numbers the streams that it dials from 1.
pub(crate) type StreamId = u64;

/// The base of the IDs of streams that peers open.
const FIRST_ACCEPTED: StreamId = 1 << 63;

/// The pool of streams.
#[derive(Default)]
pub(crate) struct Pool {
    streams: Mutex<Streams>,
    pending: PendingRequests,
}

#[derive(Default)]
struct Streams {
    by_id: HashMap<StreamId, Entry>,
    by_name: HashMap<Name, (StreamId, Outbox)>,
    by_addr: HashMap<SocketAddr, Outbox>,
    accepted: u64,
}

struct Entry {
    outbox: Outbox,
    peer: Option<Identity>,
    routed: Option<oneshot::Sender<()>>,
    _open: oneshot::Sender<()>,
}

/// The signals from the node to a stream's task.
pub(crate) struct StreamSignals {
    /// Completes when the stream is routed.
    pub(super) routed: oneshot::Receiver<()>,
    /// Completes when the stream must close.
    pub(super) closed: oneshot::Receiver<()>,
}

impl Pool {
    /// Returns an ID for a stream that a peer has opened.
    pub(super) fn next_accepted(&self) -> StreamId {
        let mut streams = self.streams.lock();
        streams.accepted += 1;
        FIRST_ACCEPTED + streams.accepted
    }

    /// Keeps a stream until it is closed.
    pub(crate) fn insert(&self, id: StreamId, outbox: Outbox) -> StreamSignals {
        let (route, routed) = oneshot::channel();
        let (open, closed) = oneshot::channel();
        self.streams.lock().by_id.insert(id, Entry { outbox, peer: None, routed: Some(route), _open: open });
        StreamSignals { routed, closed }
    }

    /// Routes messages for `peer` over this stream.
    pub(crate) fn route(&self, id: StreamId, peer: Identity) {
        let streams = &mut *self.streams.lock();
        let Some(entry) = streams.by_id.get_mut(&id) else { return };
        streams.by_name.insert(peer.name.clone(), (id, entry.outbox.clone()));
        streams.by_addr.insert(peer.addr, entry.outbox.clone());
        entry.peer = Some(peer);
        if let Some(routed) = entry.routed.take() {
            // A stream that has already ended reports that itself.
            let _ended = routed.send(());
        }
    }

    /// Ends a stream; its requests fail.
    pub(crate) fn close(&self, id: StreamId) {
        let mut streams = self.streams.lock();
        let Some(peer) = streams.by_id.remove(&id).and_then(|entry| entry.peer) else { return };
        streams.by_addr.remove(&peer.addr);
        // A later process with the same name may already have its own stream.
        if streams.by_name.get(&peer.name).is_some_and(|(routed, _)| *routed == id) {
            streams.by_name.remove(&peer.name);
        }
        self.pending.fail(id, &peer.name);
    }

    /// Closes all streams.
    pub(crate) fn close_all(&self) {
        let ids: Vec<_> = self.streams.lock().by_id.keys().copied().collect();
        ids.into_iter().for_each(|id| self.close(id));
    }

    /// Sends a message to a node if there is a stream to it. Returns whether it was queued.
    pub(crate) fn send(&self, name: &str, kind: FrameKind, payload: Bytes) -> bool {
        let streams = self.streams.lock();
        streams.by_name.get(name).is_some_and(|(_, outbox)| outbox.push(kind, payload) == PushResult::Queued)
    }

    /// Sends to all nodes with a stream.
    pub(crate) fn broadcast(&self, kind: FrameKind, payload: &Bytes) {
        for (_, outbox) in self.streams.lock().by_name.values() {
            outbox.push(kind, payload.clone());
        }
    }

    /// Returns the addresses of the connected peers that satisfy `wanted`.
    pub(crate) fn addresses(&self, wanted: impl Fn(&Identity) -> bool) -> Vec<SocketAddr> {
        let streams = self.streams.lock();
        let peers = streams.by_id.values().filter_map(|entry| entry.peer.as_ref());
        peers.filter(|peer| wanted(peer)).map(|peer| peer.addr).collect()
    }

    /// The queue of the stream to an advertised address.
    pub(crate) fn outbox_at(&self, addr: SocketAddr) -> Option<Outbox> {
        self.streams.lock().by_addr.get(&addr).cloned()
    }

    /// Sends a request to a node.
    pub(crate) fn request(&self, peer: &str, kind: &str, body: Bytes) -> Result<PendingRequest, PeerError> {
        let Some((id, outbox)) = self.streams.lock().by_name.get(peer).cloned() else {
            return Err(PeerError::NotConnected(peer.into()));
        };

        let pending_request = self.pending.register(id)?;
        let request = wire::Request { id: pending_request.id, kind: kind.to_owned(), body };
        match outbox.push(FrameKind::Request, request.encode_to_vec().into()) {
            PushResult::Queued | PushResult::DroppedOldest => Ok(pending_request),
            PushResult::Overflow | PushResult::Closed => Err(PeerError::NotConnected(peer.into())),
        }
    }

    /// Delivers a response that arrived on a stream.
    pub(super) fn deliver_response(&self, id: StreamId, response: wire::Response) {
        self.pending.deliver_response(id, response);
    }
}
