//! The settings that apply to all rules.

/// The settings of an aggregator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The time between the end of a window and its output, in milliseconds. See [`crate::delay`].
    pub delay: i64,
    /// The timestamps of the outputs of windows.
    pub timestamps: Timestamps,
    /// The maximum number of groups of a rule in each stage on this node.
    pub max_groups: usize,
    /// The maximum size of the partials that wait for their window to be written.
    pub max_pending_bytes: usize,
    /// Whether the partitions are distributed across the nodes of a cluster.
    pub is_clustered: bool,
    /// Whether the node belongs to a cluster, which can distribute the targets even without the partitions.
    pub has_cluster: bool,
    /// Whether this node receives all samples of each pushed series.
    pub has_exclusive_pushes: bool,
}

/// The time that the samples of a window have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timestamps {
    /// The end of the window. The newest sample is then too old for `rate()` at the current time.
    #[default]
    WindowEnd,
    /// The end of the window plus the delay.
    Output,
}

impl Settings {
    /// Returns the distance of a window's timestamp from its end.
    pub(crate) fn shift(&self) -> i64 {
        match self.timestamps {
            Timestamps::WindowEnd => 0,
            Timestamps::Output => self.delay,
        }
    }
}
