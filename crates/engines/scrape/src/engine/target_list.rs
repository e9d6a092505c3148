//! The targets of a job in key order. Versions of the list share the parts that have not changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;

use crate::engine::ids::SortKey;
use crate::target::Target;

/// The first byte of a key. Keys are hashes, so the buckets have similar sizes.
type BucketIndex = u8;

fn bucket_index(key: u64) -> BucketIndex {
    key.to_be_bytes()[0]
}

/// An immutable list of targets, sorted by [`SortKey`]. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub(super) struct TargetList {
    /// No bucket is empty.
    buckets: Arc<BTreeMap<BucketIndex, Arc<Bucket>>>,
}

#[derive(Debug)]
struct Bucket {
    targets: Box<[Arc<Target>]>,
    /// The distinct keys with their intervals in milliseconds, so that listing them reads no target.
    keys: Box<[(u64, u64)]>,
}

impl Bucket {
    fn new(mut targets: Vec<Arc<Target>>) -> Self {
        targets.sort_by_key(|target| SortKey::of(target));

        let mut keys: Vec<_> = targets.iter().map(|target| (target.key, target.interval_ms())).collect();
        keys.dedup_by_key(|(key, _)| *key);

        Self { targets: targets.into(), keys: keys.into() }
    }
}

/// The targets that only one of two lists contains. A changed target is both added and removed.
#[derive(Default)]
pub(super) struct TargetChanges<'a> {
    pub(super) added: Vec<&'a Arc<Target>>,
    pub(super) removed: Vec<&'a Arc<Target>>,
}

impl TargetList {
    /// Returns a list that lacks the targets at `removed`, and has `added`.
    pub(super) fn updated(&self, removed: &HashSet<SortKey>, added: Vec<Arc<Target>>) -> Self {
        let mut changed: BTreeMap<BucketIndex, Vec<Arc<Target>>> = BTreeMap::new();
        changed.extend(removed.iter().map(|place| (bucket_index(place.key), Vec::new())));
        for target in added {
            changed.entry(bucket_index(target.key)).or_default().push(target);
        }

        let mut buckets = BTreeMap::clone(&self.buckets);
        for (index, mut targets) in changed {
            let kept = self.bucket(index).iter().filter(|target| !removed.contains(&SortKey::of(target)));
            targets.extend(kept.cloned());

            if targets.is_empty() {
                buckets.remove(&index);
            } else {
                buckets.insert(index, Arc::new(Bucket::new(targets)));
            }
        }
        Self { buckets: Arc::new(buckets) }
    }

    /// Compares the list with an earlier version.
    pub(super) fn changes_since<'a>(&'a self, earlier: &'a Self) -> TargetChanges<'a> {
        let mut changes = TargetChanges::default();
        for index in 0..=BucketIndex::MAX {
            let old = earlier.bucket(index);
            let new = self.bucket(index);
            if !std::ptr::eq(old, new) {
                changes.compare(old, new);
            }
        }
        changes
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Target>> {
        self.buckets.values().flat_map(|bucket| &bucket.targets)
    }

    pub(super) fn len(&self) -> usize {
        self.buckets.values().map(|bucket| bucket.targets.len()).sum()
    }

    /// Returns the distinct keys in ascending order, each with its interval in milliseconds.
    pub(super) fn keys(&self) -> Vec<(u64, u64)> {
        Vec::from_iter(self.buckets.values().map(|bucket| &*bucket.keys)).concat()
    }

    /// Returns the targets of one key.
    pub(super) fn of_key(&self, key: u64) -> &[Arc<Target>] {
        let targets = self.bucket(bucket_index(key));
        let first = targets.partition_point(|target| target.key < key);
        let count = targets[first..].iter().take_while(|target| target.key == key).count();
        &targets[first..first + count]
    }

    pub(super) fn get(&self, place: SortKey) -> Option<&Arc<Target>> {
        let targets = self.bucket(bucket_index(place.key));
        let position = targets.binary_search_by_key(&place, |target| SortKey::of(target)).ok()?;
        Some(&targets[position])
    }

    fn bucket(&self, index: BucketIndex) -> &[Arc<Target>] {
        self.buckets.get(&index).map_or(&[], |bucket| &bucket.targets)
    }
}

impl<'a> TargetChanges<'a> {
    /// Adds the differences between two versions of a bucket.
    fn compare(&mut self, old: &'a [Arc<Target>], new: &'a [Arc<Target>]) {
        let mut old = old.iter().peekable();
        for target in new {
            let is_replaced =
                |old: &&Arc<Target>| !Arc::ptr_eq(old, target) && SortKey::of(old) <= SortKey::of(target);
            self.removed.extend(std::iter::from_fn(|| old.next_if(is_replaced)));

            if old.next_if(|old| Arc::ptr_eq(old, target)).is_none() {
                self.added.push(target);
            }
        }
        self.removed.extend(old);
    }
}
