//! Counts the sources that hold each admitted series. A series continues under another source when its target
//! gets a new key or moves to another component, and must keep its admission then.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

/// Identifies a series regardless of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SeriesId(u64);

impl SeriesId {
    /// Takes the stable hash of the labels and the rank of the replica. Replicas count separately even
    /// without a label that distinguishes them, so that the count does not depend on their nodes.
    pub(super) fn new(hash: u64, replica: u32) -> Self {
        Self(hash.wrapping_add(u64::from(replica)))
    }
}

/// The number of sources that hold each admitted series of an account.
#[derive(Default)]
pub(super) struct Holders(HashMap<SeriesId, u32>);

impl Holders {
    /// Adds a holder. Returns whether it is the first one.
    pub(super) fn add(&mut self, series: SeriesId) -> bool {
        let count = self.0.entry(series).or_default();
        *count += 1;
        *count == 1
    }

    /// Adds a holder if the series already has one. Returns whether it did.
    pub(super) fn add_if_held(&mut self, series: SeriesId) -> bool {
        let Some(count) = self.0.get_mut(&series) else { return false };
        *count += 1;
        true
    }

    /// Removes a holder. Returns whether it was the last one.
    pub(super) fn remove(&mut self, series: SeriesId) -> bool {
        let Entry::Occupied(mut entry) = self.0.entry(series) else { return false };

        *entry.get_mut() -= 1;
        let was_last = *entry.get() == 0;
        if was_last {
            entry.remove();
        }
        was_last
    }

    /// Removes a holder if another one remains. Returns whether it did.
    pub(super) fn remove_if_shared(&mut self, series: SeriesId) -> bool {
        let Some(count) = self.0.get_mut(&series).filter(|count| **count > 1) else { return false };
        *count -= 1;
        true
    }

    /// Frees the memory of released series.
    pub(super) fn shrink(&mut self) {
        self.0.shrink_to(2 * self.0.len());
    }
}
