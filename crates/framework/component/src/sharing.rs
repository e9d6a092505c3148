//! The `clustering` block of sources, and the nodes with which a source shares its work.

use syntax::Block;

use crate::context::Setup;
use crate::footprint::SharingGroup;

/// Overrides which nodes of a cluster share the work. Without this block, nodes share a source if they would
/// send the same data to the same destination.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// With `true`, all nodes share the work, even if their labels or backends differ or the source is on
    /// their own host. With `false`, each node does all of it.
    #[syntax(required)]
    pub enabled: bool,
}

/// The nodes with which a source shares its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// None: this node does all of the work.
    Alone,
    /// Those of the group that give the data the same labels.
    Group(SharingGroup),
    /// All that have `clustering` enabled.
    All,
}

impl Sharing {
    /// Returns what a source's block, or else its footprint, selects on a node of a cluster.
    #[must_use]
    pub fn new(clustering: Option<&Clustering>, setup: &Setup, is_on_one_host: bool) -> Self {
        match clustering {
            Some(Clustering { enabled: true }) => Self::All,
            Some(Clustering { enabled: false }) => Self::Alone,
            None => setup.footprint().group(is_on_one_host).map_or(Self::Alone, Self::Group),
        }
    }

    /// Whether nodes with the same configuration can rightly have different work.
    #[must_use]
    pub const fn is_grouped(self) -> bool {
        matches!(self, Self::Group(_))
    }
}

impl SharingGroup {
    /// Returns the cluster key of a piece of work in this group. `parts` are stable hashes of its source and
    /// its labels.
    #[must_use]
    pub fn key(self, parts: impl IntoIterator<Item = u64>) -> u64 {
        parts
            .into_iter()
            .fold(self.0, |key, part| xxhash_rust::xxh3::xxh3_64_with_seed(&part.to_le_bytes(), key))
    }
}
