//! Collects the state of keys that move to another node, until their last scrape has finished.

use hashbrown::HashMap;
use tokio::task::Id;

use crate::engine::Released as State;
use crate::engine::entry::{Active, Entry};
use crate::engine::inbox::Released;
use crate::handover::Handover;

/// The state collected from the targets of a key.
pub(super) struct Release {
    asked: Released,
    last_slot: Option<u64>,
    pub(super) left: Vec<Handover>,
    /// The running scrapes.
    running: Vec<Id>,
    is_interrupted: bool,
}

impl Release {
    pub(super) fn new(asked: Released) -> Self {
        Self { asked, last_slot: None, left: Vec::new(), running: Vec::new(), is_interrupted: false }
    }

    /// Collects the state of a target, immediately or after its running scrape.
    pub(super) fn add(&mut self, entry: &mut Entry) {
        self.last_slot = self.last_slot.max(entry.begun);
        match entry.running {
            Some(task) => {
                entry.target.status.lock().is_releasing = true;
                self.running.push(task);
            }
            None => self.left.extend(
                entry.active.as_ref().map(|active| active.handover()).or_else(|| entry.handover.take()),
            ),
        }
    }

    /// Collects the state from a finished scrape. Returns whether all scrapes have finished.
    fn finished(&mut self, task: Id, active: Option<&Active>) -> bool {
        if let Some(at) = self.running.iter().position(|running| *running == task) {
            self.running.swap_remove(at);
            self.left.extend(active.map(Active::handover));
            self.is_interrupted |= active.is_some_and(|active| active.is_interrupted);
        }
        self.running.is_empty()
    }

    fn answer(self) {
        let state =
            if self.left.is_empty() { None } else { Handover::encode(&self.left, self.asked.max_state) };
        // The caller may have stopped waiting.
        let _ = self.asked.reply.send(State {
            last_slot: self.last_slot,
            state,
            is_interrupted: self.is_interrupted,
        });
    }
}

/// Releases that wait for scrapes, by key.
#[derive(Default)]
pub(super) struct Releases(HashMap<u64, Vec<Release>>);

impl Releases {
    /// Completes a release, or keeps it until its last scrape has finished.
    pub(super) fn take(&mut self, key: u64, release: Release) {
        if release.running.is_empty() {
            release.answer();
        } else {
            self.0.entry(key).or_default().push(release);
        }
    }

    /// Returns whether a release of the key is waiting for a scrape.
    pub(super) fn contains(&self, key: u64) -> bool {
        self.0.contains_key(&key)
    }

    /// Handles a finished scrape of the key. `active` is `None` if the scrape ended abnormally.
    pub(super) fn finished(&mut self, key: u64, task: Id, active: Option<&Active>) {
        let Some(waiting) = self.0.get_mut(&key) else { return };
        waiting.extract_if(.., |release| release.finished(task, active)).for_each(Release::answer);
        if waiting.is_empty() {
            self.0.remove(&key);
        }
    }
}
