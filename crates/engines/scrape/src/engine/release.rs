//! Collects the state of keys that move to another node, until their last scrape has finished.

use hashbrown::HashMap;
use tokio::task::Id;

use crate::engine::ReleasedState as State;
use crate::engine::entry::{ScheduleEntry, ScrapeState};
use crate::engine::ids::ClaimKey;
use crate::engine::inbox::ReleaseRequest;
use crate::engine::release_window::WINDOW;
use crate::target::handover::Handover;
use crate::target::slots::SlotNumber;

/// The state collected from the targets of a key.
pub(super) struct PendingRelease {
    request: ReleaseRequest,
    last_slot: Option<SlotNumber>,
    pub(super) handovers: Vec<Handover>,
    /// The running scrapes.
    running: Vec<Id>,
    is_interrupted: bool,
}

impl PendingRelease {
    /// Begins a release. A key that was acquired but not scraped yet continues at `first_unscraped_slot`.
    pub(super) fn new(request: ReleaseRequest, first_unscraped_slot: Option<SlotNumber>) -> Self {
        let last_slot = first_unscraped_slot.and_then(|slot| slot.checked_sub(1));
        Self { request, last_slot, handovers: Vec::new(), running: Vec::new(), is_interrupted: false }
    }

    /// Collects the state of a target, immediately or after its running scrape.
    pub(super) fn add(&mut self, entry: &mut ScheduleEntry) {
        self.last_slot = self.last_slot.max(entry.last_started_slot);
        match entry.running_task {
            Some(task) => {
                entry.target.status.lock().is_releasing = true;
                self.running.push(task);
            }
            None => match &entry.scrape_state {
                Some(scrape_state) => self.handovers.push(scrape_state.handover()),
                None => self.handovers.extend(entry.take_original_handovers()),
            },
        }
    }

    /// Collects the state from a finished scrape. Returns whether all scrapes have finished.
    fn on_scrape_finished(&mut self, task: Id, scrape_state: Option<&ScrapeState>) -> bool {
        if let Some(index) = self.running.iter().position(|running| *running == task) {
            self.running.swap_remove(index);
            self.handovers.extend(scrape_state.map(ScrapeState::handover));
            self.is_interrupted |= scrape_state.is_some_and(|scrape_state| scrape_state.is_interrupted);
        }
        self.running.is_empty()
    }

    fn respond(self) {
        let budget = memory::budget();
        let max_state = self.request.max_state;

        if self.handovers.is_empty() || WINDOW.is_open(budget) {
            self.send(max_state);
        } else {
            attribution::spawn(WINDOW.when_open(budget, max_state, move |limit| self.send(limit)));
        }
    }

    fn send(self, max_state: usize) {
        let state = if self.handovers.is_empty() {
            None
        } else {
            Handover::encode(&self.handovers, max_state).map(|state| WINDOW.track(state))
        };
        // The caller may have stopped waiting.
        let _ = self.request.reply.send(State {
            last_slot: self.last_slot,
            state,
            is_interrupted: self.is_interrupted,
        });
    }
}

/// Releases that wait for scrapes, by key.
#[derive(Default)]
pub(super) struct PendingReleases(HashMap<ClaimKey, Vec<PendingRelease>>);

impl PendingReleases {
    /// Completes a release, or keeps it until its last scrape has finished.
    pub(super) fn submit(&mut self, key: ClaimKey, release: PendingRelease) {
        if release.running.is_empty() {
            release.respond();
        } else {
            self.0.entry(key).or_default().push(release);
        }
    }

    /// Returns whether a release of the key is waiting for a scrape.
    pub(super) fn contains(&self, key: ClaimKey) -> bool {
        self.0.contains_key(&key)
    }

    /// Handles a finished scrape of the key. The state is `None` if the scrape ended abnormally.
    pub(super) fn on_scrape_finished(&mut self, key: ClaimKey, task: Id, scrape_state: Option<&ScrapeState>) {
        let Some(waiting) = self.0.get_mut(&key) else { return };
        waiting
            .extract_if(.., |release| release.on_scrape_finished(task, scrape_state))
            .for_each(PendingRelease::respond);
        if waiting.is_empty() {
            self.0.remove(&key);
        }
    }
}
