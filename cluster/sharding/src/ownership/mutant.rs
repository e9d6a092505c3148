//! Injected faults that the simulation must detect. They can only be enabled in tests.

/// A deliberately broken protocol rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// A claim starts without waiting for any response.
    NoResponseAwaited,
    /// A node continues after a stall without fencing itself.
    NoFence,
    /// Grants are sent once and never again.
    NoGrantResend,
    /// Two nodes that want the same key both consent and both keep their claims.
    WrongTieBreak,
    /// The slot phase depends on the node.
    PhaseByHost,
    /// Nodes do not report the peers to which they gave or promised a key.
    NoTrail,
    /// A free key is scraped in the slot that has already started.
    CurrentSlotOnClaim,
    /// Proposed owners are not queried about whether they have discovered a key.
    NoQuery,
    /// An owner that no longer discovers a key ends its series immediately.
    NoRetention,
    /// All replicas of a key are placed on the same node as the first.
    ReplicasColocated,
    /// A duplicate owner continues after it detects the other owner.
    DuplicateKept,
    /// Messages to and from earlier incarnations are accepted.
    AnyIncarnation,
}
