//! The targets of a job in key order. Versions of the list share the parts that have not changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::HashSet;
use key_map::KeyMap;

use crate::engine::ids::{ClaimKey, SortKey};
use crate::engine::key_index::KeyIndex;
use crate::engine::stub::{StubFactory, TargetStub};
use crate::settings::Config;
use crate::target::Target;

/// The stubs of all targets of a job, in key order. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct TargetList {
    by_key: KeyMap<KeyTargets>,
    index: KeyIndex,
    len: usize,
}

/// The targets of one key. They compare by identity.
#[derive(Clone, Debug)]
enum KeyTargets {
    /// The usual case, which needs no allocation.
    One(Arc<TargetStub>),
    Several(Arc<[Arc<TargetStub>]>),
}

impl KeyTargets {
    fn new(mut targets: Vec<Arc<TargetStub>>) -> Option<Self> {
        targets.sort_by_key(|target| target.id());
        if targets.len() > 1 { Some(Self::Several(targets.into())) } else { targets.pop().map(Self::One) }
    }

    fn as_slice(&self) -> &[Arc<TargetStub>] {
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
    pub(super) added: Vec<&'a Arc<TargetStub>>,
    pub(super) removed: Vec<&'a Arc<TargetStub>>,
}

impl TargetList {
    /// Replaces the targets at `removed` with `added`.
    pub(super) fn update(&mut self, removed: &HashSet<SortKey>, mut added: Vec<Arc<TargetStub>>) {
        added.sort_unstable_by_key(|stub| stub.place);

        let places = removed.iter().copied().chain(added.iter().map(|stub| stub.place));
        let keys: BTreeSet<ClaimKey> = places.map(|place| place.key).collect();

        let mut added = added.into_iter().peekable();
        for key in keys {
            let mut targets: Vec<_> =
                std::iter::from_fn(|| added.next_if(|stub| stub.claim_key() == key)).collect();
            let previous = self.of_key(key);
            targets.extend(previous.iter().filter(|target| !removed.contains(&target.place)).cloned());

            self.len = self.len - previous.len() + targets.len();
            self.index.set(key, targets.first().map(Arc::as_ref));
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

    /// Iterates over the targets in key order.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TargetStub>> {
        self.by_key.iter().flat_map(|(_, targets)| targets.as_slice())
    }

    /// Returns the number of targets.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no targets.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Iterates over the targets of each key.
    pub fn by_key(&self) -> impl Iterator<Item = (ClaimKey, &[Arc<TargetStub>])> {
        self.by_key.iter().map(|(key, targets)| (ClaimKey(*key), targets.as_slice()))
    }

    /// Returns the distinct keys.
    #[must_use]
    pub const fn keys(&self) -> &KeyIndex {
        &self.index
    }

    /// Returns the targets of a key unless they are local, in which case no claim affects them.
    pub(super) fn of_claim(&self, key: ClaimKey) -> &[Arc<TargetStub>] {
        if self.index.local().get(key.0).is_some() { &[] } else { self.of_key(key) }
    }

    /// Returns the targets of one key.
    #[must_use]
    pub fn of_key(&self, key: ClaimKey) -> &[Arc<TargetStub>] {
        self.by_key.get(key.0).map_or(&[], KeyTargets::as_slice)
    }

    /// Returns the target with the key, the labels and the URL of `target`.
    pub(super) fn equivalent(&self, target: &TargetStub) -> Option<&Arc<TargetStub>> {
        self.of_key(target.claim_key())
            .iter()
            .find(|own| own.url == target.url && own.group() == target.group())
    }

    pub(super) fn get(&self, place: SortKey) -> Option<&Arc<TargetStub>> {
        let targets = self.of_key(place.key);
        targets.get(targets.binary_search_by_key(&place.id, |target| target.id()).ok()?)
    }
}

/// Lists built targets, for tests of code that displays them.
impl FromIterator<Arc<Target>> for TargetList {
    fn from_iter<I: IntoIterator<Item = Arc<Target>>>(targets: I) -> Self {
        let mut factory = StubFactory::new(&Config::default());
        let stubs = targets.into_iter().map(|target| Arc::new(factory.wrap(target))).collect();

        let mut list = Self::default();
        list.update(&HashSet::new(), stubs);
        list
    }
}

impl<'a> TargetChanges<'a> {
    /// Adds the differences between two versions of a key's targets.
    fn compare(&mut self, old: &'a [Arc<TargetStub>], new: &'a [Arc<TargetStub>]) {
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
fn is_replaced(old: &Arc<TargetStub>, next: &Arc<TargetStub>) -> bool {
    !Arc::ptr_eq(old, next) && old.place <= next.place
}
