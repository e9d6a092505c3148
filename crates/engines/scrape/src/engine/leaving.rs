//! Targets that have left the set while this node still owns their keys. Another node may have discovered
//! them more recently and may continue them.

use hashbrown::HashMap;

use crate::engine::entry::{ScheduleEntries, ScheduleEntry};
use crate::engine::ids::ClaimKey;
use crate::identity::TargetId;
use crate::target::handover::Handover;

#[derive(Default)]
pub(super) struct LeavingTargets {
    /// The target IDs by key.
    targets: HashMap<ClaimKey, Vec<TargetId>>,
    /// The inherited state of targets that are not in the set, by key.
    orphans: HashMap<ClaimKey, Vec<Handover>>,
}

impl LeavingTargets {
    pub(super) fn add(&mut self, key: ClaimKey, id: TargetId) {
        self.targets.entry(key).or_default().push(id);
    }

    pub(super) fn add_orphans(&mut self, key: ClaimKey, handovers: Vec<Handover>) {
        if !handovers.is_empty() {
            self.orphans.insert(key, handovers);
        }
    }

    /// Removes and returns the inherited state of a key.
    pub(super) fn take_orphans(&mut self, key: ClaimKey) -> Vec<Handover> {
        self.orphans.remove(&key).unwrap_or_default()
    }

    /// Returns the keys that have inherited state.
    pub(super) fn orphaned_keys(&self) -> Vec<ClaimKey> {
        self.orphans.keys().copied().collect()
    }

    /// Removes a target that has returned or ended.
    pub(super) fn remove(&mut self, key: ClaimKey, id: TargetId) {
        if let Some(ids) = self.targets.get_mut(&key) {
            ids.retain(|leaving| *leaving != id);
            if ids.is_empty() {
                self.targets.remove(&key);
            }
        }
    }

    /// Changes the ID of a target, if it is leaving.
    pub(super) fn renumber(&mut self, key: ClaimKey, old: TargetId, new: TargetId) {
        let ids = self.targets.get_mut(&key).into_iter().flatten();
        ids.filter(|id| **id == old).for_each(|id| *id = new);
    }

    /// Removes and returns the targets of a key.
    pub(super) fn take(&mut self, key: ClaimKey) -> Vec<TargetId> {
        self.targets.remove(&key).unwrap_or_default()
    }

    /// Removes the targets of a key, and also takes their schedule entries.
    pub(super) fn take_entries(
        &mut self,
        key: ClaimKey,
        entries: &mut ScheduleEntries,
    ) -> Vec<ScheduleEntry> {
        self.take(key).into_iter().filter_map(|id| entries.remove(&id)).map(|entry| *entry).collect()
    }
}
