//! A compact copy of each target's status, so that periodic checks lock only the targets that have changed
//! or that have a problem.

use std::sync::Arc;

use hashbrown::HashSet;
use parking_lot::{Mutex, MutexGuard};

use crate::target::{Health, Target, TargetStatus};

/// The part of a target's status that periodic checks read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StatusSummary {
    pub(super) key: u64,
    pub(super) id: u64,
    /// The load in samples per minute, if the last scrape succeeded.
    pub(super) load: Option<u64>,
    pub(super) is_owned: bool,
    pub(super) is_up: bool,
    /// Whether the target is owned and has an error, a warning or backpressure.
    pub(super) has_problem: bool,
}

impl StatusSummary {
    fn read(target: &Target) -> Self {
        target.status.read(|status| Self::new(target, status))
    }

    fn new(target: &Target, status: &TargetStatus) -> Self {
        let has_problem = status.health == Health::Down
            || !status.warning.is_empty()
            || status.backpressure.is_some()
            || target.label_warning.is_some();
        Self {
            key: target.key,
            id: target.id,
            load: status.load_per_minute(target.interval),
            is_owned: status.owned,
            is_up: status.health == Health::Up,
            has_problem: status.owned && has_problem,
        }
    }
}

/// The targets of a job with their summaries.
#[derive(Default)]
pub(super) struct SummarizedTargets {
    /// Sorted by key, then by ID.
    targets: Arc<[Arc<Target>]>,
    /// One for each target, in the same order.
    summaries: Vec<StatusSummary>,
}

impl SummarizedTargets {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<Target>, &StatusSummary)> {
        self.targets.iter().zip(&self.summaries)
    }
}

/// Keeps the summaries of a job's targets up to date.
#[derive(Default)]
pub(super) struct StatusCache {
    current: Mutex<SummarizedTargets>,
    /// The keys whose summaries are outdated. Each new target set empties it, which bounds it by the number
    /// of current and leaving targets.
    outdated: Mutex<HashSet<u64>>,
}

impl StatusCache {
    /// Marks the summaries of a key's targets as outdated. Call this after changing a status.
    pub(super) fn invalidate(&self, key: u64) {
        self.outdated.lock().insert(key);
    }

    /// Replaces the targets, and reads the status of those that are new or changed.
    pub(super) fn set_targets(&self, targets: Arc<[Arc<Target>]>) {
        let mut current = self.read();
        let mut summaries = Vec::with_capacity(targets.len());
        {
            let mut previous = current.iter().peekable();
            for target in targets.iter() {
                // Comparing pointers first avoids reading unchanged targets.
                let is_replaced = |(old, summary): &(&Arc<Target>, &StatusSummary)| {
                    !Arc::ptr_eq(old, target) && (summary.key, summary.id) <= (target.key, target.id)
                };
                while previous.next_if(is_replaced).is_some() {}
                summaries.push(match previous.next_if(|(old, _)| Arc::ptr_eq(old, target)) {
                    Some((_, summary)) => *summary,
                    None => StatusSummary::read(target),
                });
            }
        }
        *current = SummarizedTargets { targets, summaries };
    }

    /// Updates the outdated summaries and returns all of them.
    pub(super) fn read(&self) -> MutexGuard<'_, SummarizedTargets> {
        let mut current = self.current.lock();
        let outdated = std::mem::take(&mut *self.outdated.lock());
        let SummarizedTargets { targets, summaries } = &mut *current;
        for key in outdated {
            let first = summaries.partition_point(|summary| summary.key < key);
            let of_key = summaries[first..].iter_mut().take_while(|summary| summary.key == key);
            for (summary, target) in of_key.zip(&targets[first..]) {
                *summary = StatusSummary::read(target);
            }
        }
        current
    }
}

#[cfg(test)]
mod tests {
    use model::Labels;
    use proptest::prelude::*;

    use super::*;
    use crate::Config;

    /// Returns a target whose key is shared with one other target.
    fn target(id: u64) -> Arc<Target> {
        let labels: Labels = [("__address__", "host:80")].into_iter().collect();
        let mut target = Target::new(&labels, &Config::default()).unwrap();
        (target.key, target.id) = (id / 2, id);
        Arc::new(target)
    }

    proptest! {
        #[test]
        fn cached_summaries_match_full_scan(
            steps in prop::collection::vec((any::<u8>(), 0..8_usize, 0..5_u8), 1..30)
        ) {
            let mut all: Vec<Arc<Target>> = (0..8).map(target).collect();
            let cache = StatusCache::default();
            for (members, index, action) in steps {
                match action {
                    0 => all[index] = target(index as u64),
                    1 => all[index].status.lock().health = Health::Up,
                    2 => all[index].status.lock().health = Health::Down,
                    _ => all[index].status.lock().owned = action == 3,
                }
                if action > 0 {
                    cache.invalidate(all[index].key);
                }
                let targets: Arc<[Arc<Target>]> =
                    all.iter().filter(|target| (members >> target.id) & 1 == 1).cloned().collect();
                let expected: Vec<_> = targets.iter().map(|target| StatusSummary::read(target)).collect();
                cache.set_targets(targets);
                let cached = cache.read().summaries.clone();
                prop_assert_eq!(cached, expected);
            }
        }
    }
}
