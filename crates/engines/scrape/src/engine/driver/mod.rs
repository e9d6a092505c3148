//! The scheduler task. It processes commands, starts scrapes when their slots begin, and collects the target
//! state from finished scrapes.

mod pinning;
mod removal;
mod renumbering;
mod scrapes;
mod shutdown;

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hashbrown::HashMap;
use model::flow::Downstream as _;
use tokio::task::{Id, JoinSet};
use tokio::time::Instant;

use crate::engine::compaction::relocate_entries;
use crate::engine::concurrency::Concurrency;
use crate::engine::entry::{PendingStale, ScheduleEntries, ScheduleEntry, ScrapeState, apply_handovers};
use crate::engine::ids::{ClaimKey, Generation};
use crate::engine::inbox::{Command, PendingCommands, ReleaseRequest};
use crate::engine::job::Job;
use crate::engine::leaving::LeavingTargets;
use crate::engine::new_targets::NewTargets;
use crate::engine::owned::OwnedTargets;
use crate::engine::release::{PendingRelease, PendingReleases};
use crate::engine::schedule::Schedule;
use crate::engine::stub::TargetStub;
use crate::engine::succession::fetch_predecessor;
use crate::engine::target_list::{TargetChanges, TargetList};
use crate::engine::task::forward_batches;
use crate::engine::{Shared, StopReason};
use crate::identity::TargetId;
use crate::settings::Ownership;
use crate::target::Target;
use crate::target::handover::Handover;
use crate::target::slots::SlotNumber;

/// The longest sleep of a driver that is not idle: the wall clock may be slewed meanwhile, or jump.
const MAX_SLEEP_MS: i64 = 1000;

/// The maximum delay of the staleness markers for a removed target. In a cluster, it is also how long another
/// node has to take the target over.
const MAX_LEAVING_MS: i64 = 60_000;

/// How often the driver tries to resolve deferred failures.
const RESOLVE_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Driver {
    shared: Arc<Shared>,
    job: Arc<Job>,
    /// The target set, sorted by key. It excludes leaving targets.
    targets: TargetList,
    /// A target that another node scrapes has no entry.
    entries: ScheduleEntries,
    /// The keys that this node owns, even those without targets in the set, each with its first unscraped
    /// slot.
    first_unscraped_slot: HashMap<ClaimKey, SlotNumber>,
    owned: OwnedTargets,
    leaving: LeavingTargets,
    releases: PendingReleases,
    schedule: Schedule,
    running: JoinSet<Box<ScrapeState>>,
    concurrency: Concurrency,
    /// The IDs and keys of the targets that are being scraped.
    tasks: HashMap<Id, (TargetId, ClaimKey)>,
    syncs: u64,
    new_targets: NewTargets,
    /// The last generation assigned. Generations are unique, although a target ID can recur.
    generations: Generation,
    stopping: Option<StopReason>,
    /// The latest reading of the clock.
    latest_ms: Cell<Option<i64>>,
    /// Whether the clock has gone back since the targets were last rescheduled.
    has_jumped_back: Cell<bool>,
    /// Whether a due scrape waits for the memory of a running one.
    is_waiting_for_memory: bool,
    next_resolve: Instant,
}

impl Driver {
    pub(super) fn new(shared: Arc<Shared>, job: Arc<Job>) -> Self {
        Self {
            concurrency: Concurrency::new(shared.budget),
            shared,
            job,
            targets: TargetList::default(),
            entries: HashMap::new(),
            first_unscraped_slot: HashMap::new(),
            owned: OwnedTargets::default(),
            leaving: LeavingTargets::default(),
            releases: PendingReleases::default(),
            schedule: Schedule::default(),
            running: JoinSet::new(),
            tasks: HashMap::new(),
            syncs: 0,
            new_targets: NewTargets::default(),
            generations: Generation::default(),
            stopping: None,
            latest_ms: Cell::new(None),
            has_jumped_back: Cell::new(false),
            is_waiting_for_memory: false,
            next_resolve: Instant::now(),
        }
    }

    /// Runs until a stop command has arrived and all scrapes have finished.
    pub(super) async fn run(mut self) {
        let shared = self.shared.clone();
        while self.stopping.is_none() || !self.running.is_empty() {
            let wakeup = self.next_wakeup();
            let is_idle = self.is_idle();
            if is_idle {
                // Nothing depends on earlier readings. A jump during the sleep must not rewind the keys that
                // arrive after it.
                self.latest_ms.set(None);
            }

            tokio::select! {
                () = shared.inbox.notified() => self.process_commands(),
                Some(result) = self.running.join_next_with_id(), if !self.running.is_empty() => {
                    self.on_scrape_finished(result);
                }
                () = tokio::time::sleep_until(wakeup), if !is_idle => {}
            }
            self.resolve_deferred();
            self.start_due_scrapes();
            shared.entry_count.store(self.entries.len(), Relaxed);
        }
        self.finish();
    }

    fn now(&self) -> i64 {
        let now = self.shared.deps.clock.now_ms();
        if self.latest_ms.replace(Some(now)).is_some_and(|latest| now < latest) {
            self.has_jumped_back.set(true);
        }
        now
    }

    /// Reschedules everything after the clock has jumped back.
    fn rewind(&mut self, now: i64) {
        self.first_unscraped_slot.values_mut().for_each(|first_slot| *first_slot = SlotNumber::FIRST);
        self.schedule.clear();
        for id in self.entries.keys().copied().collect::<Vec<_>>() {
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            entry.last_started_slot = None;
            entry.delayed_slot = None;
            if let Some(pending_stale) = entry.leaving {
                let due = pending_stale.due.min(now + MAX_LEAVING_MS);
                self.schedule_stale_markers(
                    id,
                    PendingStale { timestamp: pending_stale.timestamp.min(now), due, ..pending_stale },
                );
            } else if entry.owned {
                self.start_scraping(id, None);
            } else {
                self.forget_later(id);
            }
        }
    }

    fn resolve_deferred(&mut self) {
        let now = Instant::now();
        if now >= self.next_resolve {
            self.next_resolve = now + RESOLVE_INTERVAL;
            self.shared.deferred.resolve_pending(&self.shared);
        }
    }

    /// Returns whether only a command can create work, so that the driver needs no timer.
    fn is_idle(&self) -> bool {
        self.entries.is_empty()
            && self.first_unscraped_slot.is_empty()
            && self.schedule.next_due().is_none()
            && self.running.is_empty()
            && self.shared.deferred.is_empty()
    }

    fn next_wakeup(&self) -> Instant {
        let due = self.schedule.next_due().filter(|_| !self.is_waiting_for_memory);
        let wait = due.map_or(MAX_SLEEP_MS, |due| (due - self.now()).clamp(0, MAX_SLEEP_MS));
        let next_wakeup = Instant::now() + Duration::from_millis(wait.unsigned_abs());
        if self.shared.deferred.is_empty() { next_wakeup } else { next_wakeup.min(self.next_resolve) }
    }

    fn process_commands(&mut self) {
        let pending = self.shared.inbox.take();
        let PendingCommands {
            target_update: update,
            disown_all,
            superseded,
            commands,
            releases_before,
            releases,
            stop,
            ..
        } = pending;

        let is_new_set = update.is_some();

        // Targets come first, so that the commands below find the targets of their keys.
        if let Some(update) = update {
            self.apply_targets(update.job, update.targets);

            if self.shared.is_compaction_due.swap(false, Relaxed) {
                self.entries = relocate_entries(std::mem::take(&mut self.entries));
            }
        }

        if disown_all {
            let keys: Vec<ClaimKey> = self.first_unscraped_slot.keys().copied().collect();
            for key in keys.into_iter().filter(|key| !matches!(commands.get(key), Some(Command::Retire))) {
                self.disown(key);
            }
        }

        for (key, command) in superseded {
            self.apply_command(key, command);
        }
        for (key, release) in releases_before {
            self.release(key, release);
        }
        for (key, command) in commands {
            self.apply_command(key, command);
        }
        for (key, release) in releases {
            self.release(key, release);
        }

        self.owned.report(&self.job, &self.shared.deps.metrics, is_new_set);

        if self.stopping.is_none()
            && let Some(reason) = stop
        {
            self.stopping = Some(reason);
            self.schedule.clear();
        }
    }

    fn apply_command(&mut self, key: ClaimKey, command: Command) {
        match command {
            Command::Own { first_slot, state } => self.own(key, first_slot, state.as_deref()),
            Command::Disown => self.disown(key),
            Command::Retire => self.retire(key),
        }
    }

    fn apply_targets(&mut self, job: Arc<Job>, targets: TargetList) {
        self.syncs += 1;
        let previous = std::mem::replace(&mut self.targets, targets.clone());
        let TargetChanges { added: mut changed, removed } = targets.changes_since(&previous);
        self.renumber(&changed, &removed);

        let mut removed: Vec<TargetId> = removed.iter().map(|target| target.id()).collect();
        self.new_targets.update(&changed, &removed, |id| self.entries.contains_key(&id), self.now());
        if !Arc::ptr_eq(&self.job, &job) {
            // The new job may change the ownership of every target.
            changed = targets.iter().collect();
        }
        self.job = job;
        let mut stopped_count = 0;
        for target in changed {
            stopped_count += usize::from(self.add_target(target));
        }
        self.flush_if_stopped(stopped_count);
        for key in self.leaving.orphaned_keys() {
            // A target that has returned continues with its previous state.
            if let returned @ [_, ..] = targets.of_key(key) {
                let returned: Vec<Arc<Target>> = returned.iter().map(|stub| stub.target()).collect();
                apply_handovers(
                    self.leaving.take_orphans(key),
                    &returned,
                    &mut self.entries,
                    self.job.config.extra_metrics,
                );
                self.shared.statuses.invalidate(key);
            }
        }

        // A changed target is both removed and added under one ID, and must keep its entry.
        removed.retain(|id| self.entries.get(id).is_some_and(|entry| entry.last_sync != self.syncs));
        removed.into_iter().for_each(|id| self.remove_target(id));
        let entries = &self.entries;
        self.schedule.compact(entries.len(), |id, generation| {
            entries.get(&id).is_some_and(|entry| entry.generation == Some(generation))
        });
    }

    /// Adds or updates a target. Returns whether this node stopped scraping it as a result.
    fn add_target(&mut self, stub: &TargetStub) -> bool {
        let id = stub.id();
        let slots = &*self.shared.deps.slots;
        let first_slot = self.first_unscraped_slot.get(&stub.claim_key()).copied();
        let should_own =
            self.job.config.ownership == Ownership::All || stub.is_local() || first_slot.is_some();
        if !should_own && !self.entries.contains_key(&id) {
            // It can have inherited the status of a version that was forgotten since.
            self.unpin(stub);
            return false;
        }

        let target = self.pin(stub);
        let entry =
            self.entries.entry(id).or_insert_with(|| Box::new(ScheduleEntry::new(target.clone(), slots)));
        entry.last_sync = self.syncs;
        let key = entry.target.claim_key();
        let slots_changed = entry.update(target.clone(), slots);
        let returned = entry.leaving.take().is_some();
        if returned {
            self.leaving.remove(key, id);
        }
        match (entry.owned, should_own) {
            (true, true) if slots_changed || returned => self.start_scraping(id, None),
            (true, true) => {
                target.status.lock().owned = true;
                self.shared.statuses.invalidate(target.claim_key());
            }
            (false, true) => self.start_scraping(id, first_slot),
            (true, false) => return self.stop_scraping(id),
            // The new owner continues its series.
            (false, false) if returned => {
                entry.reset();
                self.forget_later(id);
            }
            (false, false) => {}
        }
        false
    }

    /// Starts scraping a target at the slot `first`, or at the next slot.
    fn start_scraping(&mut self, id: TargetId, first: Option<SlotNumber>) {
        let now = self.now();
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if !std::mem::replace(&mut entry.owned, true) {
            self.shared.deps.metrics.owned.inc();
            self.owned.count += 1;
            fetch_predecessor(&self.shared, entry, &self.job);
        }
        entry.target.status.lock().owned = true;
        self.shared.statuses.invalidate(entry.target.claim_key());
        let next = match first {
            // If the first slot has already begun, scrape the current slot immediately.
            Some(first) if entry.timetable.slot_start_ms(first) <= now => entry.timetable.slot_at(now),
            Some(first) => first,
            None => entry.timetable.next_after(now),
        };
        // Never scrape a slot twice, even if the target is removed and added again.
        entry.next_slot = entry.last_started_slot.map_or(next, |started_slot| next.max(started_slot.next()));

        let generation = self.generations.advance();
        entry.generation = Some(generation);
        self.schedule.add(entry.timetable.slot_start_ms(entry.next_slot), id, generation);
    }

    fn own(&mut self, key: ClaimKey, first_slot: SlotNumber, state: Option<&[u8]>) {
        self.first_unscraped_slot.insert(key, first_slot);

        let handovers = state.map_or(Ok(Vec::new()), Handover::decode).unwrap_or_else(|error| {
            tracing::warn!(
                %error,
                key = key.0,
                "failed to decode the handover state; starting the target without it"
            );
            Vec::new()
        });

        let targets: Vec<Arc<Target>> = self.targets.of_key(key).iter().map(|stub| self.pin(stub)).collect();
        if targets.is_empty() {
            // The state is the only record of these series, which must still be continued or marked stale.
            return self.leaving.add_orphans(key, handovers);
        }

        for target in &targets {
            self.entries
                .entry(target.id)
                .or_insert_with(|| Box::new(ScheduleEntry::new(target.clone(), &*self.shared.deps.slots)));
        }
        apply_handovers(handovers, &targets, &mut self.entries, self.job.config.extra_metrics);

        let now = self.now();
        for id in targets.iter().map(|target| target.id) {
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            entry.leaving.take_if(|pending| pending.is_listed);
            if entry.is_fresh() {
                self.shared.admissions.publish(id, entry.admissions());
            }

            let markers = entry.claim_inherited(now, &self.job);
            if !markers.is_empty() {
                forward_batches(&self.shared, markers);
            }
            self.start_scraping(id, Some(first_slot));
        }
    }

    fn disown(&mut self, key: ClaimKey) {
        self.shared.deferred.discard(&self.shared, key);
        self.first_unscraped_slot.remove(&key);
        self.leaving.take_entries(key, &mut self.entries);
        self.leaving.take_orphans(key);
        if self.job.config.ownership == Ownership::Assigned {
            self.stop_scraping_key(key);
        }
    }

    fn stop_scraping_key(&mut self, key: ClaimKey) {
        let targets = self.targets.clone();
        let mut stopped_count = 0;
        for target in targets.of_claim(key) {
            stopped_count += usize::from(self.stop_scraping(target.id()));
        }
        self.flush_if_stopped(stopped_count);
    }

    /// Stops scraping an owned target without staleness markers. The caller must then call
    /// [`Self::flush_if_stopped`].
    fn stop_scraping(&mut self, id: TargetId) -> bool {
        let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.owned) else { return false };
        entry.reset();
        self.shared.admissions.park(id);
        entry.target.status.lock().disown();
        self.shared.statuses.invalidate(entry.target.claim_key());
        self.shared.deps.metrics.owned.dec();
        self.owned.count -= 1;
        self.shared.deps.metrics.targets_moved.inc();
        self.forget_later(id);
        true
    }

    /// Flushes the downstream queues if any targets were given up.
    fn flush_if_stopped(&self, stopped_count: usize) {
        if stopped_count > 0 {
            self.shared.deps.sink.flush_all(());
        }
    }

    fn release(&mut self, key: ClaimKey, request: ReleaseRequest) {
        let first_unscraped_slot = self.first_unscraped_slot.remove(&key);
        self.shared.deferred.flush(&self.shared, key);
        let mut release = PendingRelease::new(request, first_unscraped_slot);

        // A node that owns all targets releases none.
        let assigned = self.job.config.ownership == Ownership::Assigned;
        if assigned {
            for mut entry in self.leaving.take_entries(key, &mut self.entries) {
                release.add(&mut entry);
            }
            release.handovers.extend(self.leaving.take_orphans(key));
            for target in self.targets.of_claim(key) {
                if let Some(entry) = self.entries.get_mut(&target.id()).filter(|entry| entry.owned) {
                    release.add(entry);
                }
            }
        }

        self.releases.submit(key, release);
        if assigned {
            self.stop_scraping_key(key);
        }
    }

    fn start_due_scrapes(&mut self) {
        self.is_waiting_for_memory = false;

        loop {
            let now = self.now();
            if self.has_jumped_back.take() && self.stopping.is_none() {
                self.rewind(now);
            }
            let Some((id, generation)) = self.schedule.pop_due(now) else { return };

            // Rescheduling leaves the old item in the schedule, with an outdated generation.
            let Some(entry) = self.entries.get(&id).filter(|entry| entry.generation == Some(generation))
            else {
                continue;
            };
            if entry.leaving.is_some() {
                self.end_series(id);
            } else if !entry.owned {
                self.forget(id);
            } else if self.concurrency.admits_scrape() {
                self.on_slot(id, generation, now);
            } else {
                // The burst after a takeover passes in a moment, and a late scrape is better than none.
                self.schedule.add(entry.timetable.slot_start_ms(entry.next_slot), id, generation);
                self.is_waiting_for_memory = true;
                return;
            }
        }
    }
}
