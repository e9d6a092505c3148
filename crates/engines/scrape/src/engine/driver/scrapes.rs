//! Starts the scrape of a slot, and takes the target's state back when it has finished.

use tokio::task::{Id, JoinError};

use super::Driver;
use crate::engine::concurrency::admits_first_scrape;
use crate::engine::entry::ScrapeState;
use crate::engine::ids::Generation;
use crate::engine::task::ScrapeTask;
use crate::identity::TargetId;
use crate::target::slots::SlotNumber;

/// A scrape that starts at most this late uses its slot's nominal timestamp, like `ScrapeTimestampTolerance`
/// in Prometheus.
const TOLERANCE_MS: i64 = 2;
/// The tolerance is at most the interval divided by this.
const TOLERANCE_DIVISOR: i64 = 100;

/// A target whose last samples are at most this far in the future skips slots until the clock has caught up,
/// which keeps its series in order. Timestamps further ahead came from a wrong clock and are disregarded.
const MAX_AHEAD_MS: i64 = 60_000;

impl Driver {
    /// Handles the start of a slot.
    pub(super) fn on_slot(&mut self, id: TargetId, generation: Generation, now: i64) {
        let Some(entry) = self.entries.get_mut(&id).filter(|_| self.stopping.is_none()) else { return };

        // A scrape can only observe the present, so a late wakeup skips the slots that have ended.
        let slot = entry.timetable.slot_at(now).max(entry.next_slot);
        let mut skipped = slot.since(entry.next_slot);
        entry.next_slot = slot.next();
        self.schedule.add(entry.timetable.slot_start_ms(entry.next_slot), id, generation);
        if entry.running_task.is_some() {
            skipped += u64::from(entry.delayed_slot.replace(slot).is_some());
            self.shared.deps.metrics.slots_skipped.inc_by(skipped);
        } else {
            self.shared.deps.metrics.slots_skipped.inc_by(skipped);
            self.scrape(id, slot, now);
        }
    }

    fn scrape(&mut self, id: TargetId, slot: SlotNumber, now: i64) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.has_no_series() && !admits_first_scrape(self.shared.budget) {
            self.shared.deps.metrics.slots_skipped.inc();
            return;
        }

        let key = entry.target.claim_key();
        if !entry.target.is_local() && !self.shared.deps.slots.begin(key, slot) {
            self.shared.deps.metrics.slots_denied.inc();
            return;
        }

        let mut scrape_state = entry.take_scrape_state(&self.job);
        scrape_state.is_new |= self.new_targets.take(id, now);
        let nominal = entry.timetable.slot_start_ms(slot);
        let tolerance = TOLERANCE_MS.min(entry.timetable.interval_ms() / TOLERANCE_DIVISOR);
        let timestamp = if now - nominal <= tolerance { nominal } else { now };

        let latest_plausible = timestamp.saturating_add(MAX_AHEAD_MS);
        if scrape_state.last_timestamp.get().is_some_and(|last| last > latest_plausible) {
            scrape_state.rewind(nominal);
        }
        if scrape_state.last_timestamp.get().is_some_and(|last| nominal <= last) {
            // The previous owner has scraped this slot, or its clock was ahead.
            entry.scrape_state = Some(scrape_state);
            self.shared.deps.metrics.slots_skipped.inc();
            return;
        }
        scrape_state.apply_changes(&entry.target, &self.job);
        if std::mem::take(&mut entry.is_state_scattered) {
            scrape_state = scrape_state.relocated();
        }

        let forced_error = self.job.target_limit_error(self.owned.count);
        let shared = self.shared.clone();
        let scrape_task = ScrapeTask { shared, scrape_state, timestamp, slot_start: nominal, forced_error };
        let task = self.running.spawn(attribution::inherit(scrape_task.run())).id();
        self.concurrency.set_running(self.running.len());
        entry.last_started_slot = Some(slot);
        entry.running_task = Some(task);
        self.tasks.insert(task, (id, key));
        if let Some(first) = self.first_unscraped_slot.get_mut(&key) {
            *first = slot.next().max(*first);
        }
    }

    pub(super) fn on_scrape_finished(&mut self, result: Result<(Id, Box<ScrapeState>), JoinError>) {
        self.concurrency.set_running(self.running.len());

        let (task, scrape_state) = match result {
            Ok((task, scrape_state)) => (task, Some(scrape_state)),
            Err(error) => {
                tracing::error!(%error, "scrape task failed; resetting the target's state");
                (error.id(), None)
            }
        };
        let Some((id, key)) = self.tasks.remove(&task) else { return };
        let now = self.now();

        // The scrape can have taken waiting admissions after its target was given up.
        if self.entries.get(&id).is_none_or(|entry| !entry.owned) {
            self.shared.admissions.park(id);
        }

        if self.releases.contains(key) {
            self.shared.deferred.flush(&self.shared, key);
            if let Some(admissions) = scrape_state.as_deref().and_then(ScrapeState::admissions) {
                self.shared.admissions.add_waiting(id, admissions);
            }
        } else if self.entries.get(&id).is_none_or(|entry| !entry.owned && entry.leaving.is_none()) {
            self.shared.deferred.discard(&self.shared, key);
        }
        if self.releases.contains(key)
            && let Some(entry) = self.entries.get(&id)
        {
            entry.target.status.lock().is_releasing = false;
        }

        self.releases.on_scrape_finished(key, task, scrape_state.as_deref());
        let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.running_task == Some(task)) else {
            return self.flush_if_stopped(1);
        };

        entry.running_task = None;
        if !entry.owned && entry.leaving.is_none() {
            // The target was given up during the scrape, so its batches were forwarded after the flush.
            return self.flush_if_stopped(1);
        }

        if let Some(scrape_state) = scrape_state {
            entry.store_scrape_state(scrape_state);
        }
        if entry.owned {
            self.shared.admissions.publish(id, entry.admissions());
        }

        let delayed_slot = entry.delayed_slot.take();
        if entry.leaving.is_some_and(|pending_stale| pending_stale.due <= now) {
            // Its staleness markers became due during the scrape.
            self.end_series(id);
        } else if let Some(slot) = delayed_slot {
            self.scrape_delayed(id, slot, now);
        }
    }

    /// Scrapes a slot that was delayed by the previous scrape, unless the slot has ended.
    fn scrape_delayed(&mut self, id: TargetId, slot: SlotNumber, now: i64) {
        let is_current =
            self.entries.get(&id).is_some_and(|entry| now < entry.timetable.slot_start_ms(slot.next()));
        if is_current && self.stopping.is_none() && self.concurrency.admits_scrape() {
            self.scrape(id, slot, now);
        } else {
            self.shared.deps.metrics.slots_skipped.inc();
        }
    }
}
