//! The last step of the scheduler task, which sends the staleness markers that no other process will.

use model::flow::Downstream as _;

use super::Driver;
use super::removal::mark_stale;
use crate::engine::StopReason;

impl Driver {
    /// Finishes the shutdown of the engine.
    pub(super) fn finish(mut self) {
        self.shared.inbox.close();
        self.shared.deferred.flush_all(&self.shared);

        if self.stopping == Some(StopReason::Removed) {
            // No target of this job continues any series.
            self.shared.current.lock().builder = <_>::default();

            let now = self.now();
            for entry in self.entries.values_mut() {
                // A target that left earlier is marked stale at its missed slot.
                let timestamp = entry.leaving.map_or(now, |pending_stale| pending_stale.timestamp.min(now));
                mark_stale(&self.shared, entry, timestamp, &self.job);
            }
            for key in self.leaving.orphaned_keys() {
                self.end_orphans(key);
            }
            self.shared.admissions.outlive_job();
        } else {
            self.end_removed_targets();
        }
        self.shared.deps.metrics.owned.sub(self.entries.values().filter(|entry| entry.owned).count() as i64);
        self.shared.deps.sink.flush_all(());
    }

    /// Sends the markers that only wait for their slot, because no other process knows those targets.
    fn end_removed_targets(&mut self) {
        let now = self.now();
        for entry in self.entries.values_mut() {
            if let Some(pending_stale) = entry.leaving.filter(|pending| pending.due == pending.timestamp) {
                mark_stale(&self.shared, entry, pending_stale.timestamp.min(now), &self.job);
            }
        }
    }
}
