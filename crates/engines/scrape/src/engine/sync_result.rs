//! The summary of a target set, for the component and the metrics.

use key_map::KeyMap;

/// The result of applying a list of discovered targets.
#[derive(Debug, Default)]
pub struct SyncResult {
    /// The distinct keys of the targets that are not local, each with its interval in milliseconds.
    pub keys: KeyMap<u64>,
    /// The number of targets. Several targets may share a key.
    pub targets: usize,
    /// The number of invalid label sets.
    pub invalid: usize,
    /// The number of label sets that duplicate another target.
    pub duplicates: usize,
    /// The number of label sets that were converted to targets because no result was cached.
    pub converted: usize,
}
