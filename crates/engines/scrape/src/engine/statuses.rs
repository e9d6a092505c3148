//! A compact copy of the status of each target that this node scrapes or has scraped, so that periodic checks
//! lock only the targets that have changed or that have a problem.

use std::sync::Arc;

use hashbrown::HashSet;
use key_map::PackedMap;
use parking_lot::{Mutex, MutexGuard};

use crate::engine::ids::{ClaimKey, SortKey};
use crate::engine::stub::TargetStub;
use crate::engine::target_list::TargetList;
use crate::target::{Health, Target, TargetStatus};

/// The part of a target's status that periodic checks read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StatusSummary {
    /// The load in samples per minute, if the last scrape succeeded.
    pub(super) load: Option<u64>,
    pub(super) is_owned: bool,
    pub(super) is_up: bool,
    /// Whether the target is owned and has an error, a warning or backpressure.
    pub(super) has_problem: bool,
}

impl StatusSummary {
    /// Returns `None` if this node neither owns the target nor has scraped it.
    fn read(target: &Target) -> Option<Self> {
        target.status.read(|status| {
            (status.owned || status.is_releasing || status.health != Health::Unknown)
                .then(|| Self::new(target, status))
        })
    }

    fn new(target: &Target, status: &TargetStatus) -> Self {
        let has_problem = status.health == Health::Down
            || !status.warning.is_empty()
            || status.backpressure.is_some()
            || target.label_warning.is_some();
        Self {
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
    targets: TargetList,
    summaries: PackedMap<SortKey, (Arc<Target>, StatusSummary)>,
}

impl SummarizedTargets {
    /// Iterates over the targets that have a summary, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (SortKey, &Arc<Target>, &StatusSummary)> {
        self.summaries.iter().map(|(place, (target, summary))| (*place, target, summary))
    }

    fn refresh(&mut self, stub: &TargetStub) {
        let summarize = |target: Arc<Target>| StatusSummary::read(&target).map(|summary| (target, summary));

        match stub.pinned().and_then(summarize) {
            Some(summarized) => self.summaries.insert(stub.place, summarized),
            None => self.summaries.remove(&stub.place),
        };
    }
}

/// Keeps the summaries of a job's targets up to date.
#[derive(Default)]
pub(super) struct StatusCache {
    current: Mutex<SummarizedTargets>,
    /// The keys whose summaries are outdated. Each new target set empties it, which bounds it by the number
    /// of current and leaving targets.
    outdated: Mutex<HashSet<ClaimKey>>,
}

impl StatusCache {
    /// Marks the summaries of a key's targets as outdated. Call this after changing a status.
    pub(super) fn invalidate(&self, key: ClaimKey) {
        self.outdated.lock().insert(key);
    }

    /// Replaces the targets, and reads the status of those that are new or changed.
    pub(super) fn set_targets(&self, targets: &TargetList) {
        let mut current = self.read();
        let previous = std::mem::replace(&mut current.targets, targets.clone());
        let changes = targets.changes_since(&previous);

        for target in changes.removed {
            current.summaries.remove(&target.place);
        }
        for target in changes.added {
            current.refresh(target);
        }
    }

    /// Updates the outdated summaries and returns all of them.
    pub(super) fn read(&self) -> MutexGuard<'_, SummarizedTargets> {
        let mut current = self.current.lock();
        let outdated = std::mem::take(&mut *self.outdated.lock());

        let targets = current.targets.clone();
        for target in outdated.into_iter().flat_map(|key| targets.of_key(key)) {
            current.refresh(target);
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
    use crate::engine::stub::StubFactory;

    /// Returns a target whose key is shared with one other target.
    fn target(id: u64) -> Arc<Target> {
        let labels: Labels = [("__address__", "host:80")].into_iter().collect();
        let mut target = Target::new(&labels, &Config::default()).unwrap();
        target.key = id / 2;
        target.id.0 = id;
        Arc::new(target)
    }

    proptest! {
        #[test]
        fn cached_summaries_match_full_scan(
            steps in prop::collection::vec((any::<u8>(), 0..8_usize, 0..5_u8), 1..30)
        ) {
            let mut all: Vec<Arc<Target>> = (0..8).map(target).collect();
            let cache = StatusCache::default();
            let mut factory = StubFactory::new(&Config::default());
            let mut list = TargetList::default();
            for (members, index, action) in steps {
                match action {
                    0 => all[index] = target(index as u64),
                    1 => all[index].status.lock().health = Health::Up,
                    2 => all[index].status.lock().health = Health::Down,
                    _ => all[index].status.lock().owned = action == 3,
                }
                if action > 0 {
                    cache.invalidate(all[index].claim_key());
                }
                let targets: Vec<Arc<Target>> =
                    all.iter().filter(|target| (members >> target.id.0) & 1 == 1).cloned().collect();
                let summarize = |target: &Arc<Target>| Some((target.id, StatusSummary::read(target)?));
                let expected: Vec<_> = targets.iter().filter_map(summarize).collect();

                let mut stubs = Vec::new();
                for target in targets {
                    let known = list.get(SortKey::of(&target)).filter(|stub| Arc::ptr_eq(&stub.target(), &target));
                    stubs.push(known.cloned().unwrap_or_else(|| Arc::new(factory.wrap(target))));
                }

                list = TargetList::default();
                list.update(&HashSet::new(), stubs);
                cache.set_targets(&list);
                let cached: Vec<_> = cache.read().iter().map(|(place, _, summary)| (place.id, *summary)).collect();
                prop_assert_eq!(cached, expected);
            }
        }
    }
}
