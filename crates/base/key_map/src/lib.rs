//! A map by target key whose versions share their unchanged parts.
//!
//! Discovery, scraping and ownership pass each other complete sets, so that updates can be coalesced. Each
//! compares a set with the last one that it saw, at a cost that is proportional to the difference.
//!
//! [`PackedMap`] and [`PackedSet`] are for the other indexes that every node has of all targets.

mod node;
mod packed;

use std::fmt;

use node::{Depth, Node};
pub use packed::{PackedMap, PackedSet};

/// An ordered map whose keys are hashes. Cloning takes constant time.
#[derive(Clone)]
pub struct KeyMap<V> {
    root: Node<V>,
    len: usize,
}

/// A key whose value differs between two maps.
#[derive(Debug, PartialEq, Eq)]
pub struct Change<'a, V> {
    /// The key.
    pub key: u64,
    /// Its value in the earlier map.
    pub old: Option<&'a V>,
    /// Its value in the later map.
    pub new: Option<&'a V>,
}

impl<V> KeyMap<V> {
    /// Returns the number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: u64) -> Option<&V> {
        self.root.get(key, Depth::ROOT)
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl Iterator<Item = &(u64, V)> {
        self.root.entries()
    }
}

impl<V: Clone + PartialEq> KeyMap<V> {
    /// Sets the value of a key, or removes the key if that is `None`.
    pub fn set(&mut self, key: u64, value: Option<V>) {
        let old = self.get(key);
        if old == value.as_ref() {
            return;
        }

        self.len = self.len + usize::from(value.is_some()) - usize::from(old.is_some());
        self.root.set(key, value, Depth::ROOT);
    }

    /// Returns the differences from another map, in key order.
    #[must_use]
    pub fn changes_since<'a>(&'a self, earlier: &'a Self) -> Vec<Change<'a, V>> {
        let mut changes = Vec::new();
        self.root.compare(&earlier.root, &mut changes);
        changes
    }

    /// Returns the entries in key order.
    #[must_use]
    pub fn to_vec(&self) -> Vec<(u64, V)> {
        self.iter().cloned().collect()
    }
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        Self { root: Node::Leaf(<_>::default()), len: 0 }
    }
}

/// If a key occurs more than once, its first value is used.
impl<V: Clone> FromIterator<(u64, V)> for KeyMap<V> {
    fn from_iter<I: IntoIterator<Item = (u64, V)>>(entries: I) -> Self {
        let mut entries = Vec::from_iter(entries);
        entries.sort_by_key(|(key, _)| *key);
        entries.dedup_by_key(|(key, _)| *key);

        Self { len: entries.len(), root: Node::new(entries, Depth::ROOT) }
    }
}

impl<V: Clone + PartialEq> PartialEq for KeyMap<V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.changes_since(other).is_empty()
    }
}

impl<V: Clone + Eq> Eq for KeyMap<V> {}

impl<V: fmt::Debug> fmt::Debug for KeyMap<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter().map(|(key, value)| (key, value))).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

    /// A value that counts its comparisons.
    #[derive(Clone)]
    struct Counted<'a>(&'a Cell<usize>);

    impl PartialEq for Counted<'_> {
        fn eq(&self, _: &Self) -> bool {
            self.0.set(self.0.get() + 1);
            true
        }
    }

    #[test]
    fn comparison_skips_shared_parts() {
        let comparisons = Cell::new(0);
        let keys = (0..100_000_u64).map(|number| number.wrapping_mul(SPREAD));
        let before: KeyMap<_> = keys.map(|key| (key, Counted(&comparisons))).collect();

        let mut after = before.clone();
        after.set(SPREAD, None);

        assert_eq!(after.changes_since(&before).len(), 1);
        assert!(comparisons.get() < 100);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn versions_behave_like_separate_maps(
            spread in prop::sample::select(vec![1, SPREAD]),
            edits in prop::collection::vec((0..200_u64, 0..200_u64, prop::option::of(0..3_u8)), 1..12),
        ) {
            let mut map = KeyMap::default();
            let mut model = BTreeMap::new();

            for (start, count, value) in edits {
                let old_map = map.clone();
                let old_model = model.clone();
                for key in (start..start + count).map(|number| number.wrapping_mul(spread)) {
                    map.set(key, value);
                    model.remove(&key);
                    model.extend(value.map(|value| (key, value)));
                }

                prop_assert_eq!(map.to_vec(), Vec::from_iter(model.clone()));
                prop_assert_eq!(&map, &KeyMap::from_iter(model.clone()));

                let keys: BTreeSet<u64> = model.keys().chain(old_model.keys()).copied().collect();
                let change = |key| Change { key, old: old_model.get(&key), new: model.get(&key) };
                let expected = keys.into_iter().map(change).filter(|change| change.old != change.new);
                prop_assert_eq!(map.changes_since(&old_map), Vec::from_iter(expected));
            }
        }
    }
}
