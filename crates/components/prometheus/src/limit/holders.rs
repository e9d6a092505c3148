//! Counts the sources that hold each admitted series. A series continues under another source when its target
//! gets a new key or moves to another component, and must keep its admission then.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::workloads::PodId;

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
pub(super) struct Holders(HashMap<SeriesId, Holds>);

struct Holds {
    count: u32,
    /// `None` until this node has seen the labels of a series that another one admitted.
    pod: Option<PodId>,
}

impl Holders {
    /// Adds a holder. Returns whether it is the first one, in which case the series belongs to `pod`.
    pub(super) fn add(&mut self, series: SeriesId, pod: Option<PodId>) -> bool {
        let holds = self.0.entry(series).or_insert(Holds { count: 0, pod });
        holds.count += 1;
        holds.count == 1
    }

    /// Returns the pod of a series that has a holder.
    pub(super) fn pod_mut(&mut self, series: SeriesId) -> Option<&mut Option<PodId>> {
        self.0.get_mut(&series).map(|holds| &mut holds.pod)
    }

    /// Adds a holder if the series already has one. Returns whether it did.
    pub(super) fn add_if_held(&mut self, series: SeriesId) -> bool {
        let Some(holds) = self.0.get_mut(&series) else { return false };
        holds.count += 1;
        true
    }

    /// Removes a holder. If it was the last one, returns the pod of the series.
    pub(super) fn remove(&mut self, series: SeriesId) -> Option<Option<PodId>> {
        let Entry::Occupied(mut entry) = self.0.entry(series) else { return None };

        entry.get_mut().count -= 1;
        (entry.get().count == 0).then(|| entry.remove().pod)
    }

    /// Removes a holder if another one remains. Returns whether it did.
    pub(super) fn remove_if_shared(&mut self, series: SeriesId) -> bool {
        let Some(holds) = self.0.get_mut(&series).filter(|holds| holds.count > 1) else { return false };
        holds.count -= 1;
        true
    }

    /// Frees the memory of released series.
    pub(super) fn shrink(&mut self) {
        self.0.shrink_to(2 * self.0.len());
    }
}
