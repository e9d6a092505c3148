//! The outputs of an ownership machine: actions, key snapshots and counters. The driver executes the actions,
//! for example by sending messages and starting loops.

use bytes::Bytes;

use super::message::Envelope;
use super::view::Name;
use crate::placement::Basis;
use crate::slots::SlotNumber;

/// An action for the driver. Actions must be executed in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Send an envelope. Streams to one peer preserve order, and the machine resends lost messages. If the
    /// peer's address is not known yet, the driver drops the envelope without an error.
    Send {
        /// The receiver's name.
        to: Name,
        /// The envelope to send.
        envelope: Envelope,
    },
    /// Start scraping a key at a given slot.
    Start(Start),
    /// Stop scraping a key. For [`StopReason::Handover`], the driver starts no further slot and calls
    /// [`super::Ownership::stopped`] as soon as it knows the last started slot. Other reasons need no
    /// response.
    Stop {
        /// The key's domain.
        domain: Name,
        /// The key.
        key: u64,
        /// The reason for stopping.
        reason: StopReason,
    },
    /// This node stalled or is isolated: stop scraping all keys of all domains immediately, without
    /// responding. The next [`super::View`] with `synced` set must be based on a peer exchange that began
    /// after this action.
    Fence {
        /// Milliseconds between the previous input and this one, or 0 if the node lost quorum instead of
        /// stalling.
        late_ms: u64,
    },
    /// This node is terminating and no peer depends on it any more. Emitted once.
    Drained,
}

/// An instruction to start scraping a key.
#[derive(Debug, Clone, PartialEq)]
pub struct Start {
    /// The key's domain.
    pub domain: Name,
    /// The key.
    pub key: u64,
    /// The first slot to scrape. If its start time has passed, it is the current slot and is due immediately.
    pub first_slot: SlotNumber,
    /// How this node acquired the key.
    pub reason: StartReason,
    /// The state that the previous owner passed through [`super::Stopped::state`].
    pub state: Option<Bytes>,
    /// The number of slots between the last one known to have started and `first_slot`, or `None` if unknown.
    pub gap: Option<u64>,
}

/// How a node acquired a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartReason {
    /// The key had no owner, and this node is the ring's choice or the first candidate that has discovered
    /// it.
    Free {
        /// The previously proposed owner that has left, if known.
        left: Option<Name>,
    },
    /// The previous owner handed it over.
    Handover {
        /// The previous owner.
        from: Name,
    },
    /// A peer declined the handover, or left before the grant. If this node has lost the key from discovery
    /// too, it only retains the key in order to end or hand over its series.
    Returned {
        /// The peer that declined.
        by: Name,
    },
    /// The key's interval changed while this node held it, so the schedule must be replaced.
    Rescheduled,
}

/// The reason for stopping a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopReason {
    /// A peer is taking over the key. The driver must respond with [`super::Ownership::stopped`].
    Handover {
        /// The new owner.
        to: Name,
    },
    /// The key was removed from its domain and no peer took it over, or the domain was removed.
    Undiscovered,
    /// Two nodes held the key after a partition healed, and the other node keeps it.
    Duplicate {
        /// The node that keeps it.
        owner: Name,
    },
}

/// The driver's response to a [`StopReason::Handover`].
#[derive(Debug, Clone, PartialEq)]
pub struct Stopped {
    /// The key.
    pub key: u64,
    /// The last slot in which a scrape started, if any.
    pub last_slot: Option<SlotNumber>,
    /// The state that the next owner needs to continue (layouts, acknowledged position). State larger than
    /// [`super::MAX_STATE_BYTES`] is dropped and counted.
    pub state: Option<Bytes>,
}

/// The ownership phase of a key on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Neither held nor claimed by this node.
    Idle,
    /// Being claimed.
    Wanting,
    /// Scraped by this node.
    Held,
    /// No longer discovered here, but retained for a peer that still discovers it.
    Left,
    /// Being stopped for a handover.
    Releasing,
    /// Handed over, not yet acknowledged.
    Granted,
}

/// One key in the snapshot of [`super::Ownership::owners`].
#[derive(Debug, Clone, PartialEq)]
pub struct Owner {
    /// The key's domain.
    pub domain: Name,
    /// The key.
    pub key: u64,
    /// The key's phase.
    pub phase: Phase,
    /// The proposed owner in this node's view: the ring's choice, or the next node that has discovered the
    /// key. `None` if there is no such node.
    pub proposed: Option<Name>,
    /// The basis of the proposal.
    pub basis: Basis,
    /// When this node acquired the key, in milliseconds since the epoch.
    pub since_ms: Option<u64>,
    /// How this node acquired the key. Set only while the key is held.
    pub reason: Option<StartReason>,
    /// The key's most recent move to or from this node.
    pub last_move: Option<Move>,
}

/// The maximum number of candidates reported for a key.
pub const MAX_CANDIDATES: usize = 5;

/// A candidate owner of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateInfo {
    /// The node's name.
    pub name: Name,
    /// The reason for the node's position in the order of preference.
    pub basis: Basis,
    /// False if the node is known not to have discovered the key. The first candidate with `true` should hold
    /// it.
    pub discovered: bool,
}

/// A move of a key to or from this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// Milliseconds since the epoch.
    pub at_ms: u64,
    /// True if the key arrived at this node, false if it left.
    pub arrived: bool,
    /// The other node, if there was one.
    pub peer: Option<Name>,
}

/// Upper bounds of the [`Counters::handover_latency`] buckets, in milliseconds. The last bucket is unbounded.
pub const LATENCY_BOUNDS_MS: [u64; 7] = [10, 50, 100, 500, 1_000, 5_000, 10_000];

/// Upper bounds of the [`Counters::handover_gap`] buckets, in slots. The last bucket is unbounded.
pub const GAP_BOUNDS: [u64; 6] = [0, 1, 2, 5, 10, 60];

/// Monotonic counters since the machine was created.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// Keys taken over from a peer.
    pub moves_in: u64,
    /// Keys that a peer took and acknowledged.
    pub moves_out: u64,
    /// Unowned keys that this node claimed.
    pub claims: u64,
    /// Claims that proceeded without a response from some live peer.
    pub claims_forced: u64,
    /// Keys requested, counting each retry and each peer.
    pub wants_sent: u64,
    /// Rejections received because the peer's view differed.
    pub busy_received: u64,
    /// Grants resent because no acknowledgement arrived.
    pub grants_resent: u64,
    /// Grants that a peer declined.
    pub grants_declined: u64,
    /// States dropped because they were too large to hand over.
    pub states_dropped: u64,
    /// Keys stopped because another node held them too.
    pub duplicates_stopped: u64,
    /// Times that this node fenced itself after a stall.
    pub fences: u64,
    /// Messages addressed to another incarnation of this node, or sent by an old incarnation of a peer.
    pub stale_messages: u64,
    /// Handover counts by time from the first want to the start, bucketed by [`LATENCY_BOUNDS_MS`].
    pub handover_latency: [u64; LATENCY_BOUNDS_MS.len() + 1],
    /// The sum of the handover latencies in milliseconds.
    pub handover_latency_sum_ms: u64,
    /// Handover counts by the number of slots skipped between the old owner's last slot and this node's
    /// first, bucketed by [`GAP_BOUNDS`].
    pub handover_gap: [u64; GAP_BOUNDS.len() + 1],
    /// The sum of the skipped slots.
    pub handover_gap_sum: u64,
}
