//! Ends the series of removed targets, unless another node takes them over.

use std::sync::Arc;

use super::{Driver, MAX_LEAVING_MS};
use crate::engine::Shared;
use crate::engine::entry::{PendingStale, ScheduleEntry, apply_handovers};
use crate::engine::ids::ClaimKey;
use crate::engine::job::Job;
use crate::engine::markers::forward_markers;
use crate::engine::succession::pass_on_admissions;
use crate::engine::task::forward_batches;
use crate::identity::TargetId;
use crate::settings::Ownership;
use crate::target::continuation::EndedTarget;
use crate::target::source_of_unknown;

impl Driver {
    /// Removes a target that has left the set.
    pub(super) fn remove_target(&mut self, id: TargetId) {
        self.return_inherited_series(id);

        let now = self.now();
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.leaving.is_some() {
            return;
        }
        if !entry.owned {
            // The new owner is responsible for the series of any scrape that is still running.
            self.entries.remove(&id);
            return;
        }

        self.shared.deps.metrics.owned.dec();
        self.owned.count -= 1;
        self.shared.admissions.retire(id);
        entry.target.status.lock().disown();
        self.shared.statuses.invalidate(entry.target.claim_key());
        if entry.has_no_series() {
            self.entries.remove(&id);
            return;
        }

        entry.owned = false;
        entry.delayed_slot = None;
        let key = entry.target.claim_key();
        let latest = now + MAX_LEAVING_MS;
        let timestamp = entry.timetable.slot_start_ms(entry.timetable.next_after(now)).min(latest);

        // If the key remains, no other node will take over the removed target.
        let awaits_takeover =
            entry.target.is_assigned(&self.job.config) && self.targets.of_key(key).is_empty();
        if awaits_takeover {
            self.leaving.add(key, id);
        }
        let due = if awaits_takeover { latest } else { timestamp };
        self.schedule_stale_markers(id, PendingStale { timestamp, due, is_listed: false });
    }

    /// Passes the series that a removed target has inherited to their own target, if that is known by now.
    fn return_inherited_series(&mut self, id: TargetId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let stubs = self.targets.of_key(entry.target.claim_key());
        if !stubs.iter().any(|stub| entry.has_inherited_from(stub.id())) {
            return;
        }

        let handovers = entry.take_original_handovers();
        let targets = Vec::from_iter(stubs.iter().map(|stub| stub.target()));
        apply_handovers(handovers, &targets, &mut self.entries, self.job.config.extra_metrics);
    }

    pub(super) fn schedule_stale_markers(&mut self, id: TargetId, pending_stale: PendingStale) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.leaving = Some(pending_stale);

        let generation = self.generations.advance();
        entry.generation = Some(generation);
        self.schedule.add(pending_stale.due, id, generation);
    }

    /// Ends a deleted key that no other node has taken over.
    pub(super) fn retire(&mut self, key: ClaimKey) {
        self.shared.deferred.flush(&self.shared, key);

        // This precedes `disown`, which would drop the leaving targets and orphans without markers.
        let leaving = self.leaving.take(key);
        self.end_orphans(key);
        self.end_listed(key);
        self.disown(key);
        for id in leaving {
            if let Some(PendingStale { timestamp, .. }) =
                self.entries.get(&id).and_then(|entry| entry.leaving)
            {
                self.schedule_stale_markers(id, PendingStale { timestamp, due: timestamp, is_listed: false });
            }
        }
    }

    /// Ends the targets of a retired key that are still in the set. Their markers do not wait for the next
    /// slot, which another node whose discovery lags might scrape.
    fn end_listed(&mut self, key: ClaimKey) {
        if self.job.config.ownership != Ownership::Assigned {
            return;
        }

        let now = self.now();
        let targets = self.targets.clone();
        for stub in targets.of_claim(key) {
            let id = stub.id();
            if self.entries.get(&id).is_some_and(|entry| entry.owned && !entry.has_no_series()) {
                self.remove_target(id);
                self.schedule_stale_markers(id, PendingStale { timestamp: now, due: now, is_listed: true });
            }
        }
    }

    pub(super) fn end_orphans(&mut self, key: ClaimKey) {
        for orphan in self.leaving.take_orphans(key) {
            let ended = EndedTarget { key: key.0, labels: &orphan.labels, url: None };
            let source = source_of_unknown(key, &orphan.labels, &self.job.config);
            forward_markers(&self.shared, &ended, orphan.end(source, self.now(), &self.job));
        }
    }

    /// Ends the series of a target that has left the set.
    pub(super) fn end_series(&mut self, id: TargetId) {
        // Markers must follow the samples of a running scrape. `on_scrape_finished` calls this again.
        let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.running_task.is_none()) else {
            return;
        };
        let Some(pending_stale) = entry.leaving else { return };
        self.shared.deferred.flush(&self.shared, entry.target.claim_key());
        mark_stale(&self.shared, entry, pending_stale.timestamp, &self.job);
        self.leaving.remove(entry.target.claim_key(), id);
        self.entries.remove(&id);
    }
}

/// Sends the staleness markers of a target, unless its series continue.
pub(super) fn mark_stale(shared: &Arc<Shared>, entry: &mut ScheduleEntry, timestamp: i64, job: &Arc<Job>) {
    pass_on_admissions(shared, entry, job);

    let markers = entry.end(timestamp, job);
    if entry.leaving.is_some_and(|pending| pending.is_listed) {
        // The target would appear to continue its own series.
        forward_batches(shared, markers);
    } else {
        forward_markers(shared, &EndedTarget::new(&entry.target), markers);
    }
}
