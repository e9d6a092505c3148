//! The effects that parts emit: I/O actions, and signals to other parts. Effects are executed in the order in
//! which they were emitted.

use std::net::SocketAddr;

use bytes::Bytes;
use net::ClassifiedError;

use super::{input::CheckId, join_event::JoinEvent, peer::Peer, placement_job::PlacementJob};
use crate::{
    membership::{Identity, Record, table::Change},
    ownership::{Name, View},
    resolve::PeerSource,
    transport::{DialError, frame::FrameKind, pool::StreamId},
};

/// An I/O action or a signal.
pub(super) enum Effect {
    Io(Action),
    Signal(Signal),
}

/// An action for `io`. Results return as inputs.
pub(super) enum Action {
    /// Send a message. It is dropped if there is no stream, so reliable senders resend on
    /// [`Signal::Connected`].
    Send {
        to: Name,
        kind: FrameKind,
        payload: Bytes,
    },
    /// Send node records to all peers.
    Broadcast(Bytes),
    /// Resolve the join address with this index.
    Resolve {
        index: usize,
        source: PeerSource,
        /// Takes precedence over DNS.
        endpoints: Option<std::sync::Arc<dyn crate::discovery::ServiceEndpoints>>,
    },
    /// Request the identity and member list of the node at a join address.
    DialJoinAddress(SocketAddr),
    /// Request a member's list of nodes.
    Resync(SocketAddr),
    /// Identify the processes at a new node's address and at the address of an older process with its name.
    Check {
        check_id: CheckId,
        newcomer: SocketAddr,
        same_name_peer: Option<SocketAddr>,
    },
    /// Start opening a persistent stream.
    Open {
        addr: SocketAddr,
        stream: StreamId,
    },
    /// Use a stream for this peer.
    Route {
        stream: StreamId,
        peer: Identity,
    },
    Close(StreamId),
    /// Flush and close all streams.
    Finish,
    /// Enable or disable gossip.
    Gossip(bool),
    Placement(PlacementJob),
    /// Set the record that handshakes and gossip publish.
    SetRecord(Record),
    ReportStatus(StatusUpdate),
}

/// A status update for the application.
pub(super) enum StatusUpdate {
    Join(JoinEvent),
    /// The problem that keeps this node from working in its cluster, if any.
    Problem(Option<ClassifiedError>),
    Peers(Vec<Peer>),
    Member(Change),
    /// Whether this node has a quorum.
    Quorum {
        has_quorum: bool,
    },
}

/// A notification from one part to the others.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Signal {
    /// The table of members has changed.
    Member(Change),
    /// A stream to a peer is open. Earlier messages may have been lost.
    Connected(Identity),
    /// A member rejected this node, or was unreachable although it may be running.
    DialFailed {
        addr: SocketAddr,
        error: DialError,
    },
    /// Another process has taken this node's name.
    NameLost,
    /// This node continues under a new generation.
    NewGeneration,
    /// The quorum permits slots to start until this reading of the monotonic clock. `None` lifts the limit.
    NodeLease(Option<u64>),
    QuorumLost,
    QuorumRegained,
    /// Whether the policy `majority` is in force from now on.
    QuorumEnforced(bool),
    View(View),
    /// A message of the ownership machine, to be sent with proof of its age.
    Ownership {
        to: Name,
        message: Bytes,
    },
    /// This node has stalled and holds no keys.
    Fenced,
    /// This node has released its keys because it lost quorum.
    Isolated,
    /// Nothing is left to hand over.
    Drained,
}
