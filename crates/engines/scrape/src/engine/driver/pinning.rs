//! Builds a target when this node gains it, and frees it after it has moved to another node.

use std::sync::Arc;

use super::{Driver, MAX_LEAVING_MS, MAX_SLEEP_MS};
use crate::engine::ids::SortKey;
use crate::engine::stub::TargetStub;
use crate::identity::TargetId;
use crate::target::Target;

impl Driver {
    /// Returns the target of a stub, with the status of its previous version.
    pub(super) fn pin(&self, stub: &TargetStub) -> Arc<Target> {
        let previous = self.entries.get(&stub.id()).map(|entry| &entry.target);
        stub.pin(previous.filter(|previous| SortKey::of(previous) == stub.place))
    }

    pub(super) fn unpin(&self, stub: &TargetStub) {
        if stub.unpin() {
            self.shared.statuses.invalidate(stub.claim_key());
        }
    }

    /// Schedules [`Self::forget`]. Until then, the entry keeps a returning target from repeating its slot.
    pub(super) fn forget_later(&mut self, id: TargetId) {
        let now = self.now();
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let slot_end = entry.last_started_slot.map_or(now, |slot| entry.timetable.slot_start_ms(slot.next()));

        let generation = self.generations.advance();
        entry.generation = Some(generation);
        self.schedule.add(slot_end.clamp(now + MAX_SLEEP_MS, now + MAX_LEAVING_MS), id, generation);
    }

    /// Reduces a target that another node scrapes to its stub.
    pub(super) fn forget(&mut self, id: TargetId) {
        let Some(entry) = self.entries.get(&id) else { return };
        if entry.running_task.is_some() {
            return self.forget_later(id);
        }

        if let Some(stub) = self.targets.get(SortKey::of(&entry.target)) {
            self.unpin(stub);
        }
        self.entries.remove(&id);

        // The first node of a cluster has owned every target.
        if self.entries.len() < self.entries.capacity() / 4 {
            self.entries.shrink_to_fit();
        }
    }
}
