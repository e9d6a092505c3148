//! Keeps the state of a target with its URL. Targets with equal labels are numbered in key order, so adding
//! or removing one changes the IDs of others.

use std::sync::Arc;

use super::Driver;
use crate::engine::entry::ScheduleEntry;
use crate::engine::stub::{TargetStub, UrlHash};
use crate::identity::TargetId;
use crate::target::continuation::EndedTarget;

impl Driver {
    /// Moves the entries of renumbered targets, and removes the targets whose IDs they take.
    pub(super) fn renumber(&mut self, added: &[&Arc<TargetStub>], removed: &[&Arc<TargetStub>]) {
        let moves = removed.iter().filter_map(|old| {
            let new = self.targets.equivalent(old).filter(|new| new.id() != old.id())?;
            Some((old.id(), new.id()))
        });

        // Remove all entries before inserting any, because one target's new ID can be another's old ID.
        let moves: Vec<_> = moves.map(|(old, new)| (old, new, self.entries.remove(&old))).collect();

        let replaced = added.iter().filter(|target| self.replaces_sibling(target));
        let mut taken: Vec<TargetId> = replaced.map(|target| target.id()).collect();
        taken.extend(moves.iter().map(|(_, new, _)| *new));

        for id in taken {
            if let Some(entry) = self.entries.remove(&id) {
                // The displaced target needs an entry until its staleness markers are sent.
                let spare = id.spare(self.syncs);
                self.insert_renumbered(entry, id, spare);
                self.remove_target(spare);
            }
        }

        for (old, new, entry) in moves {
            if let Some(entry) = entry {
                self.insert_renumbered(entry, old, new);
            }
        }
    }

    /// Returns whether `target` has the ID of another endpoint, and cannot simply inherit its state and end
    /// the series that it lacks: another node may scrape it, or a third target may share those series.
    fn replaces_sibling(&self, target: &TargetStub) -> bool {
        let Some(entry) = self.entries.get(&target.id()) else { return false };
        if UrlHash::of(&entry.target) == target.url {
            return false;
        }

        let ended = EndedTarget::new(&entry.target);
        let may_be_on_another_node =
            entry.target.is_assigned(&self.job.config) && entry.target.claim_key() != target.claim_key();
        may_be_on_another_node || self.shared.current.lock().builder.continuing_targets(&ended).len() > 1
    }

    fn insert_renumbered(&mut self, mut entry: Box<ScheduleEntry>, old: TargetId, new: TargetId) {
        if let Some((id, _)) = entry.running_task.and_then(|task| self.tasks.get_mut(&task)) {
            *id = new;
        }

        // The item of the old ID must not become valid if the entry gets that ID back.
        entry.generation = entry.generation.map(|_| self.generations.advance());
        if let Some(generation) = entry.generation {
            let next_slot = entry.timetable.slot_start_ms(entry.next_slot);
            self.schedule.add(entry.leaving.map_or(next_slot, |leaving| leaving.due), new, generation);
        }

        // The next scrape publishes its admissions under the new ID.
        self.shared.admissions.retire(old);

        self.leaving.renumber(entry.target.claim_key(), old, new);
        self.entries.insert(new, entry);
    }
}
