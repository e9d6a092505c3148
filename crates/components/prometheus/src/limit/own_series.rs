//! The series of the targets that the cluster does not assign, under a limit without a `clustering` block.
//!
//! Each node either has other such targets, as with the exporters of its host, or repeats those of its peers.
//! Adding up the nodes would count the latter several times, so each node admits them from the whole budget.

/// What a source admits new series from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Funding {
    /// The share that the rounds have granted to this node, if it takes part in any.
    Allowance,
    /// The part of the budget that this node does not use itself.
    OwnBudget,
}

/// The number of series of one label value that are funded by [`Funding::OwnBudget`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OwnSeries {
    pub(super) active: u64,
    /// Those of targets that are no longer scraped here. The cluster may have begun to assign them.
    pub(super) silent: u64,
}

impl OwnSeries {
    /// Returns how many of them the report of one of `nodes` omits, so that repeated series count once.
    pub(super) fn unreported(self, nodes: u64) -> u64 {
        self.silent + self.active - self.active.div_ceil(nodes.max(1))
    }
}
