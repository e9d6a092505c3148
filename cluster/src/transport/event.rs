//! The events that streams send to the node.

use std::net::SocketAddr;

use tokio::sync::oneshot;

use super::{
    DialError,
    handshake::PeerHello,
    pool::StreamId,
    wire::{Mode, Nodes, Probe, Reject},
};
use crate::{
    membership::{Identity, Record},
    ownership::Envelope,
    quorum::QuorumReport,
};

/// Returns the admission decision to a waiting handshake.
pub(crate) type AdmissionSender = oneshot::Sender<Result<Nodes, Reject>>;

/// An event on a stream.
pub(crate) enum Event {
    /// A membership or connection event.
    Peer(PeerEvent),
    /// A message for the ownership machine, optionally with the receiver's report number that proves its age.
    Ownership { from: Identity, stamp: Option<u64>, envelope: Envelope },
    /// A peer's quorum report.
    QuorumReport { from: Identity, report: QuorumReport },
}

/// Stream lifecycle events and membership updates.
pub(crate) enum PeerEvent {
    /// A peer requests admission.
    Hello { hello: PeerHello, decision_tx: AdmissionSender },
    /// A dial completed its handshake. Nothing is read until the stream is routed.
    Dialed { addr: SocketAddr, stream: StreamId, peer: Record, nodes: Nodes, mode: Mode },
    /// A peer opened a persistent stream to this node.
    Accepted { peer: Record, stream: StreamId },
    /// A persistent stream did not open, or has ended.
    Closed { addr: SocketAddr, stream: StreamId, error: DialError },
    /// A peer sent node records.
    Nodes { from: Identity, nodes: Nodes },
    /// A peer sent a probe about silent members, or a response to one.
    Probe { from: Identity, probe: Probe },
}
