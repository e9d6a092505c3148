//! The ID of a target, which distinguishes the targets of one key.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Identifies a target within its job. It can recur after the target was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TargetId(pub u64);

impl TargetId {
    /// Returns an unused ID for a removed target whose own ID another one took in this sync.
    pub(crate) fn spare(self, sync: u64) -> Self {
        Self(xxh3_64_with_seed(&self.0.to_le_bytes(), sync))
    }
}
