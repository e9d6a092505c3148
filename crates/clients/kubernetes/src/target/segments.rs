//! Keeps the list of all targets in segments, so that a change rebuilds only the segment of its object.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Bound;
use std::sync::Arc;

use model::{Labels, LabelsList};

/// The average number of objects in a segment.
const AVERAGE_SEGMENT_LEN: u64 = 64;

/// A range of object keys.
pub(super) type KeyRange<'a> = (Bound<&'a str>, Bound<&'a str>);

/// The targets of consecutive ranges of objects. The hash of a key decides whether it starts a segment.
#[derive(Default)]
pub(super) struct Segments {
    /// By the first key, which is empty for the first segment.
    lists: BTreeMap<Arc<str>, LabelsList>,
    outdated: BTreeSet<Arc<str>>,
}

impl Segments {
    /// Records that the object of `key` was added or changed.
    pub fn record_update(&mut self, key: &Arc<str>) {
        self.invalidate(key);

        if BuildHasherDefault::<DefaultHasher>::new().hash_one(key).is_multiple_of(AVERAGE_SEGMENT_LEN) {
            self.lists.entry(key.clone()).or_default();
            self.outdated.insert(key.clone());
        }
    }

    /// Records that the object of `key` was deleted.
    pub fn record_removal(&mut self, key: &str) {
        self.lists.remove(key);
        self.outdated.remove(key);
        self.invalidate(key);
    }

    fn invalidate(&mut self, key: &str) {
        let segment = self.lists.range::<str, _>((Bound::Unbounded, Bound::Included(key))).next_back();
        self.outdated.insert(segment.map(|(first, _)| first.clone()).unwrap_or_default());
    }

    /// Returns all targets. `targets_in` lists those of an outdated segment.
    pub fn rebuild(&mut self, targets_in: impl Fn(KeyRange<'_>) -> Vec<Labels>) -> LabelsList {
        for first in std::mem::take(&mut self.outdated) {
            let next = self.lists.range::<str, _>((Bound::Excluded(&*first), Bound::Unbounded)).next();
            let end = next.map_or(Bound::Unbounded, |(next, _)| Bound::Excluded(&**next));
            let targets = targets_in((Bound::Included(&first), end));

            let list = self.lists.entry(first).or_default();
            *list = list.updated(&targets);
        }
        LabelsList::join(self.lists.values())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn list_follows_changes_and_reads_few_objects() {
        let mut objects: BTreeMap<Arc<str>, Labels> = BTreeMap::new();
        let mut segments = Segments::default();
        let read = Cell::new(0);

        for round in 0..300 {
            let numbers = if round == 0 { 0..5000 } else { 3 * round..3 * round + 5 };
            for number in numbers {
                let key: Arc<str> = format!("pod-{}", number * 7919 % 10_000).into();
                if objects.remove(&key).is_some() {
                    segments.record_removal(&key);
                } else {
                    segments.record_update(&key);
                    objects.insert(key.clone(), Labels::from_iter([("pod", format!("{key}-{round}"))]));
                }
            }

            let list = segments.rebuild(|range| {
                let targets: Vec<_> =
                    objects.range::<str, _>(range).map(|(_, labels)| labels.clone()).collect();
                read.set(read.get() + targets.len());
                targets
            });
            assert!(list.iter().eq(objects.values()), "round {round}");
        }
        assert!(read.get() < 300 * 1000, "{}", read.get());
    }
}
