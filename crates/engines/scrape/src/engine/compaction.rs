//! Copies the targets that remain after a spike, so that the allocator can return the pages over which they
//! are scattered (docs/development/design/memory.md). The set is copied at once, and the state of each target
//! before its next scrape.

use std::sync::atomic::Ordering::Relaxed;

use super::entry::{ScheduleEntries, ScheduleEntry, ScrapeState};
use super::set::SetBuilder;
use super::{Engine, JobOverview};

/// The memory that a target has twice while the set is copied.
const COPIED_TARGET_BYTES: usize = 1 << 10;
/// Copying waits while the leaving targets exceed the others divided by this, because they keep their memory.
const MAX_LEAVING_DIVISOR: usize = 8;

impl Engine {
    /// Copies the targets if their number has fallen and memory is short. Their series are not affected. Call
    /// this about once a second, with a current overview.
    pub fn compact_after_spike(&self, overview: &JobOverview) {
        let mut current = self.shared.current.lock();
        let is_due = current.shrinkage.check_ended()
            && overview.leaving <= overview.owned / MAX_LEAVING_DIVISOR
            && self.shared.budget.admits_compaction(overview.targets * COPIED_TARGET_BYTES);
        if !is_due {
            return;
        }

        current.shrinkage.reset();
        current.builder = SetBuilder::copying_targets();
        self.shared.is_compaction_due.store(true, Relaxed);
        self.sync(&mut current);
    }
}

/// Moves the entries to new memory, and marks their states to follow.
pub(super) fn relocate_entries(entries: ScheduleEntries) -> ScheduleEntries {
    let relocate = |(id, entry): (_, Box<ScheduleEntry>)| {
        let mut moved = Box::new(*entry);
        moved.is_state_scattered = true;
        (id, moved)
    };
    entries.into_iter().map(relocate).collect()
}

impl ScrapeState {
    /// Moves the state to new memory. Call this after [`Self::apply_changes`].
    pub(super) fn relocated(mut self: Box<Self>) -> Box<Self> {
        self.series.relocate(&self.target.labels);
        self.report.relocate();
        self.target.status.relocate();

        Box::new(*self)
    }
}
