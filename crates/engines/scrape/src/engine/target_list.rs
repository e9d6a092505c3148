//! The targets of a job in key order. Versions of the list share the parts that have not changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;
use key_map::KeyMap;

use crate::engine::ids::{ClaimKey, SortKey};
use crate::target::Target;

/// A list of targets, sorted by [`SortKey`]. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub(super) struct TargetList {
    by_key: KeyMap<KeyTargets>,
    intervals_ms: KeyMap<u64>,
    len: usize,
}

/// The targets of one key. They compare by identity.
#[derive(Clone, Debug)]
enum KeyTargets {
    /// The usual case, which needs no allocation.
    One(Arc<Target>),
    Several(Arc<[Arc<Target>]>),
}

impl KeyTargets {
    fn new(mut targets: Vec<Arc<Target>>) -> Option<Self> {
        targets.sort_by_key(|target| target.id);
        if targets.len() > 1 { Some(Self::Several(targets.into())) } else { targets.pop().map(Self::One) }
    }

    fn as_slice(&self) -> &[Arc<Target>] {
        match self {
            Self::One(target) => std::slice::from_ref(target),
            Self::Several(targets) => targets,
        }
    }
}

impl PartialEq for KeyTargets {
    fn eq(&self, other: &Self) -> bool {
        self.as_slice().iter().map(Arc::as_ptr).eq(other.as_slice().iter().map(Arc::as_ptr))
    }
}

/// The targets that only one of two lists contains. A changed target is both added and removed.
#[derive(Default)]
pub(super) struct TargetChanges<'a> {
    pub(super) added: Vec<&'a Arc<Target>>,
    pub(super) removed: Vec<&'a Arc<Target>>,
}

impl TargetList {
    /// Replaces the targets at `removed` with `added`.
    pub(super) fn update(&mut self, removed: &HashSet<SortKey>, added: Vec<Arc<Target>>) {
        let mut changed: BTreeMap<ClaimKey, Vec<Arc<Target>>> = BTreeMap::new();
        changed.extend(removed.iter().map(|place| (place.key, Vec::new())));
        for target in added {
            changed.entry(target.claim_key()).or_default().push(target);
        }

        for (key, mut targets) in changed {
            let previous = self.of_key(key);
            targets.extend(previous.iter().filter(|target| !removed.contains(&SortKey::of(target))).cloned());

            self.len = self.len - previous.len() + targets.len();
            self.intervals_ms.set(key.0, targets.first().map(|target| target.interval_ms()));
            self.by_key.set(key.0, KeyTargets::new(targets));
        }
    }

    /// Compares the list with an earlier version.
    pub(super) fn changes_since<'a>(&'a self, earlier: &'a Self) -> TargetChanges<'a> {
        let mut changes = TargetChanges::default();
        for change in self.by_key.changes_since(&earlier.by_key) {
            changes.compare(
                change.old.map_or(&[], KeyTargets::as_slice),
                change.new.map_or(&[], KeyTargets::as_slice),
            );
        }
        changes
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Target>> {
        self.by_key.iter().flat_map(|(_, targets)| targets.as_slice())
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the distinct keys, each with its interval in milliseconds.
    pub(super) fn keys(&self) -> KeyMap<u64> {
        self.intervals_ms.clone()
    }

    /// Returns the targets of one key.
    pub(super) fn of_key(&self, key: ClaimKey) -> &[Arc<Target>] {
        self.by_key.get(key.0).map_or(&[], KeyTargets::as_slice)
    }

    /// Returns the target with the key, the labels and the URL of `target`.
    pub(super) fn equivalent(&self, target: &Target) -> Option<&Arc<Target>> {
        self.of_key(target.claim_key())
            .iter()
            .find(|own| own.request_url() == target.request_url() && own.labels == target.labels)
    }

    pub(super) fn get(&self, place: SortKey) -> Option<&Arc<Target>> {
        let targets = self.of_key(place.key);
        targets.get(targets.binary_search_by_key(&place.id, |target| target.id).ok()?)
    }
}

impl<'a> TargetChanges<'a> {
    /// Adds the differences between two versions of a key's targets.
    fn compare(&mut self, old: &'a [Arc<Target>], new: &'a [Arc<Target>]) {
        let mut old = old.iter().peekable();
        for target in new {
            self.removed.extend(std::iter::from_fn(|| old.next_if(|old| is_replaced(old, target))));

            if old.next_if(|old| Arc::ptr_eq(old, target)).is_none() {
                self.added.push(target);
            }
        }
        self.removed.extend(old);
    }
}

/// Returns whether `old` is absent from a new, sorted list whose next target is `next`.
fn is_replaced(old: &Arc<Target>, next: &Arc<Target>) -> bool {
    !Arc::ptr_eq(old, next) && SortKey::of(old) <= SortKey::of(next)
}
