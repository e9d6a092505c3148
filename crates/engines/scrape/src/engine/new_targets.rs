//! Remembers the targets that have joined a running job, until their first scrape.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use crate::engine::stub::TargetStub;
use crate::identity::TargetId;

/// The time allowed for discovery to deliver a job's initial targets, and for a cluster to assign a new
/// target. It separates new targets, which count as churn, from those that are only new to this node.
const DISCOVERY_DELAY_MS: i64 = 60_000;

/// The targets whose series count as churn if this node scrapes them soon. Times are in milliseconds since
/// the epoch.
#[derive(Default)]
pub(super) struct NewTargets {
    first_sync_at: Option<i64>,
    new_until: HashMap<TargetId, i64>,
}

impl NewTargets {
    /// Applies the difference between two target sets. A changed target is both added and removed.
    pub(super) fn update(
        &mut self,
        added: &[&Arc<TargetStub>],
        removed: &[TargetId],
        has_entry: impl Fn(TargetId) -> bool,
        now: i64,
    ) {
        if now - *self.first_sync_at.get_or_insert(now) < DISCOVERY_DELAY_MS {
            return;
        }

        let mut removed: HashSet<TargetId> = removed.iter().copied().collect();
        for target in added {
            let id = target.id();
            if !removed.remove(&id) && !has_entry(id) {
                self.new_until
                    .insert(id, (now + DISCOVERY_DELAY_MS).saturating_add_unsigned(target.interval_ms()));
            }
        }

        self.new_until.retain(|id, until| *until >= now && !removed.contains(id));

        // A slow first list makes all targets of the cluster new.
        self.new_until.shrink_to(2 * self.new_until.len());
    }

    /// Records a scrape, and returns whether it is the first of a new target.
    pub(super) fn take(&mut self, id: TargetId, now: i64) -> bool {
        self.new_until.remove(&id).is_some_and(|until| now <= until)
    }
}
