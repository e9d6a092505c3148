//! What parts ask for: something to be done outside, or something that other parts must know. Effects take
//! place in the order in which they were asked for.

use std::net::SocketAddr;

use bytes::Bytes;

use super::{join_event::JoinEvent, peer::Peer, placement_job::Job};
use crate::{
    membership::{Identity, Record, table::Change},
    ownership::{Name, View},
    resolve::Source,
    transport::{DialError, frame::Kind, pool::StreamId},
};

/// One of the two.
pub(super) enum Effect {
    Io(Action),
    Signal(Signal),
}

/// For `io`. Results come back as inputs.
pub(super) enum Action {
    /// Without a stream nothing goes: whoever needs more repeats it on [`Signal::Connected`].
    Send {
        to: Name,
        kind: Kind,
        payload: Bytes,
    },
    /// News of nodes, for all.
    Broadcast(Bytes),
    /// Find out whom the join address of this index stands for.
    Resolve {
        index: usize,
        source: Source,
        /// Takes precedence over DNS.
        endpoints: Option<std::sync::Arc<dyn crate::discovery::ServiceEndpoints>>,
    },
    /// Ask a join address who is there.
    DialJoinAddress(SocketAddr),
    /// Ask a member for its list.
    Resync(SocketAddr),
    /// Find out who answers at a newcomer's address, and at that of an older process of its name.
    Check {
        ticket: u64,
        newcomer: SocketAddr,
        namesake: Option<SocketAddr>,
    },
    /// Begin an attempt at a lasting stream.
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
    /// All streams send what is queued, and end.
    Finish,
    /// Whether gossip is to run.
    Gossip(bool),
    Placement(Job),
    /// Handshakes and gossip say this from now on.
    SetRecord(Record),
    Show(Shown),
}

/// What the product gets to see.
pub(super) enum Shown {
    Join(JoinEvent),
    /// What keeps this node from its cluster.
    Trouble(Option<String>),
    Peers(Vec<Peer>),
    Member(Change),
    /// Whether this node may work by its majority.
    Quorum(bool),
}

/// All that parts tell each other.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Signal {
    /// The table of members has changed.
    Member(Change),
    /// There is a stream to a peer; what was sent before may be lost.
    Connected(Identity),
    /// A member refused this node, or could not be reached though it may be there.
    DialFailed {
        addr: SocketAddr,
        error: DialError,
    },
    /// Another process has taken this node's name.
    NameLost,
    /// This node goes on as another process of its name.
    NewGeneration,
    /// The majority lets slots begin until this reading of the monotonic clock.
    NodeLease(u64),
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
    /// This node was late, and holds nothing any more.
    Fenced,
    /// Nothing is left to hand over.
    Drained,
}
