//! Keeps the state of targets whose source moves, in case they stay.
//!
//! A key does not identify its component: two that scrape the same URL with the same job share a source, but
//! their targets move separately. An export or import does not specify which targets it applies to, so it
//! *suspends* all of them. A suspended state continues only in the scrape that directly follows its last one.
//! Any other would set back a total that has grown elsewhere.

use hashbrown::HashMap;
use model::Batch;
use model::source_state::SourceId;

use super::Target;
use crate::counters;
use crate::input::{Input, is_markers};

/// The states whose targets may have left this node. A target can have several, from different scrapes.
#[derive(Default)]
pub(crate) struct SuspendedTargets(HashMap<SourceId, Vec<Target>>);

impl SuspendedTargets {
    /// Adds the targets of a source.
    pub(crate) fn add(&mut self, source: SourceId, targets: Vec<Target>) {
        for mut target in targets {
            // The groups of the plans can expire.
            target.discard_plans();

            let states = self.0.entry(source).or_default();
            if !states.iter().any(|other| (other.id, other.last_scrape) == (target.id, target.last_scrape)) {
                states.push(target);
            }
        }
    }

    /// Adds the targets of a source, and returns the latest state of each that may be the one that moves.
    pub(crate) fn hand_over(&mut self, source: SourceId, targets: Vec<Target>) -> Vec<&Target> {
        // The only target of a source is certain to be the one, if its state is current.
        let mut suspended = self.0.get(&source).into_iter().flatten();
        let is_certain = match &targets[..] {
            [only] => !only.may_be_outdated && suspended.all(|other| other.id == only.id),
            _ => false,
        };
        self.add(source, targets);

        let mut latest: Vec<&Target> = Vec::new();
        for target in self.0.get_mut(&source).into_iter().flatten() {
            target.may_be_outdated |= !is_certain;

            match latest.iter_mut().find(|other| other.id == target.id) {
                Some(other) if other.last_scrape < target.last_scrape => *other = target,
                Some(_) => {}
                None => latest.push(target),
            }
        }
        latest
    }

    /// Returns the state that a batch continues, as one of the source's `active` targets.
    pub(crate) fn resume<'a>(
        &mut self,
        source: SourceId,
        active: &'a mut Vec<Target>,
        input: &Input<'_>,
    ) -> &'a mut Target {
        let target = Target::find(active, input.slot.target);

        // Markers add nothing to a total, and can come from outside a scrape.
        if is_markers(input.batch) {
            return target;
        }

        if let Some(resumed) = self.take(source, target.id, input.batch) {
            *target = resumed;
        } else if target.may_be_outdated && !target.is_continued_by(input.batch) {
            *target = Target { id: target.id, ..Target::default() };
        }

        target.may_be_outdated = false;
        target.last_scrape = input.batch.timestamp;
        target
    }

    /// Removes all states of a target, and returns the one that `batch` continues.
    fn take(&mut self, source: SourceId, id: u64, batch: &Batch) -> Option<Target> {
        let states = self.0.get_mut(&source)?;
        let of_target: Vec<Target> = states.extract_if(.., |target| target.id == id).collect();

        if states.is_empty() {
            self.0.remove(&source);
        }
        of_target.into_iter().find(|target| target.is_continued_by(batch))
    }

    /// Removes the states whose next scrape is overdue.
    pub(crate) fn expire(&mut self, now: i64) {
        self.0.retain(|_, states| {
            states.retain(|target| now - target.seen <= counters::max_gap(target.interval));
            !states.is_empty()
        });
    }
}

impl Target {
    /// Whether a batch belongs to the last scrape of this state, or to the next one on any node.
    fn is_continued_by(&self, batch: &Batch) -> bool {
        let previous_scrape = batch.slot.and_then(|slot| slot.previous_scrape);
        batch.timestamp == self.last_scrape || previous_scrape == Some(self.last_scrape)
    }
}
