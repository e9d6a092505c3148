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
use crate::input::Input;

/// Whether several scrape components of this node have the key of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySharing {
    /// One component has the key, so all targets of the source move together.
    Exclusive,
    /// The targets of another component may stay.
    Shared,
}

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
            states.retain(|other| (other.id, other.last_scrape) != (target.id, target.last_scrape));
            states.push(target);
        }
    }

    /// Adds the targets of a source, and returns the latest state of each that may be the one that moves.
    pub(crate) fn hand_over(
        &mut self,
        source: SourceId,
        mut targets: Vec<Target>,
        sharing: KeySharing,
    ) -> Vec<&Target> {
        // Even with a shared key, the only target of a source must be the one that moves.
        let mut suspended = self.0.get(&source).into_iter().flatten();
        let all_move = match (sharing, &targets[..]) {
            (KeySharing::Exclusive, _) => true,
            (KeySharing::Shared, [only]) => suspended.all(|other| other.id == only.id),
            (KeySharing::Shared, _) => false,
        };
        for target in &mut targets {
            target.may_be_outdated |= !all_move;
        }

        // A state that has not continued since an earlier handover may have done so on another node.
        for target in self.0.get_mut(&source).into_iter().flatten() {
            target.may_be_outdated = true;
        }
        self.add(source, targets);

        let mut latest: Vec<&Target> = Vec::new();
        for target in self.0.get(&source).into_iter().flatten() {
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
        if input.batch.has_only_markers() {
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

    /// Whether a batch continues a suspended state or one of the source's `active` targets.
    pub(crate) fn has_state_for(&self, source: SourceId, active: &[Target], batch: &Batch) -> bool {
        let is_own = |target: &&Target| batch.slot.is_some_and(|slot| slot.target == target.id);
        if active.iter().filter(is_own).any(|target| !target.may_be_outdated || target.is_continued_by(batch))
        {
            return true;
        }

        let suspended = self.0.get(&source).into_iter().flatten();
        suspended.filter(is_own).any(|target| target.is_continued_by(batch))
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
