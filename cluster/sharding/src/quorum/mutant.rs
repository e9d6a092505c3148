//! Injected faults that the simulation must detect. They can only be enabled in tests.

/// A deliberately broken quorum rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// A node continues scraping without a quorum.
    NoLease,
    /// A node frees the keys of a peer that it considers lost without the agreement of other nodes.
    UnilateralLoss,
    /// Crashes shrink the electorate.
    CrashShrinks,
    /// A node applies a change of the electorate without the agreement of other nodes.
    UnilateralChange,
}
