//! Ordered collections for the indexes that have an entry for every pod or target of a cluster.
//!
//! Under churn, the nodes of a `BTreeMap` are a third to a half empty, and a hash table is up to three
//! quarters empty. These keep their entries in sorted runs that have almost no spare capacity.

use std::borrow::Borrow;
use std::ops::{Bound, Index, RangeBounds};

/// A longer run is split. An insertion moves half a run on average.
const MAX_RUN_LEN: usize = 64;
/// The number of entries by which the capacity of a run changes.
const CAPACITY_STEP: usize = 4;

/// An ordered map with little overhead per entry.
#[derive(Clone, Debug)]
pub struct PackedMap<K, V> {
    /// None of them is empty.
    runs: Vec<Vec<(K, V)>>,
    len: usize,
}

/// Where a key is, or would be inserted.
struct Position {
    run: usize,
    offset: usize,
}

impl<K, V> Default for PackedMap<K, V> {
    fn default() -> Self {
        Self { runs: Vec::new(), len: 0 }
    }
}

impl<K: Ord, V> PackedMap<K, V> {
    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the stored key and its value.
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Position { run, offset } = self.search(key).ok()?;
        let (key, value) = &self.runs[run][offset];
        Some((key, value))
    }

    /// Returns the value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.get_key_value(key).map(|(_, value)| value)
    }

    /// Returns the value of a key for a change.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let Position { run, offset } = self.search(key).ok()?;
        Some(&mut self.runs[run][offset].1)
    }

    /// Returns whether the key has a value.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    /// Sets a value, and returns the previous one. It also replaces an equal key, which may share the memory
    /// of the previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let Position { run, offset } = match self.search(&key) {
            Ok(Position { run, offset }) => {
                return Some(std::mem::replace(&mut self.runs[run][offset], (key, value)).1);
            }
            Err(vacant) => vacant,
        };

        if self.runs.is_empty() {
            self.runs.push(Vec::new());
        }

        let entries = &mut self.runs[run];
        if entries.len() == entries.capacity() {
            entries.reserve_exact(CAPACITY_STEP);
        }
        entries.insert(offset, (key, value));
        self.len += 1;

        if entries.len() > MAX_RUN_LEN {
            let upper_half = entries.split_off(MAX_RUN_LEN / 2);
            entries.shrink_to_fit();
            self.runs.insert(run + 1, upper_half);
        }
        None
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Position { run, offset } = self.search(key).ok()?;
        let entries = &mut self.runs[run];
        let (_, value) = entries.remove(offset);
        self.len -= 1;

        if entries.is_empty() {
            self.runs.remove(run);
        } else if entries.capacity() > entries.len() + CAPACITY_STEP {
            entries.shrink_to_fit();
        }
        Some(value)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.runs.iter().flatten().map(|(key, value)| (key, value))
    }

    /// Iterates over the keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the entries whose keys are in a range.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> impl Iterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Position { run, offset } = match range.start_bound() {
            Bound::Unbounded => Position { run: 0, offset: 0 },
            Bound::Included(key) => self.search(key).unwrap_or_else(|vacant| vacant),
            Bound::Excluded(key) => match self.search(key) {
                Ok(Position { run, offset }) => Position { run, offset: offset + 1 },
                Err(vacant) => vacant,
            },
        };

        let entries = self.runs[run..].iter().flatten().skip(offset);
        entries.take_while(move |(key, _)| range.contains(key.borrow())).map(|(key, value)| (key, value))
    }

    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let run = self.runs.partition_point(|entries| entries[0].0.borrow() <= key).saturating_sub(1);
        let entries = self.runs.get(run).map(Vec::as_slice).unwrap_or_default();

        let position = |offset| Position { run, offset };
        entries.binary_search_by(|(other, _)| other.borrow().cmp(key)).map(position).map_err(position)
    }
}

/// Panics if the key has no value, as the standard maps do.
impl<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for PackedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).unwrap_or_else(|| panic!("no entry found for key"))
    }
}

/// An ordered set with little overhead per item.
#[derive(Clone, Debug)]
pub struct PackedSet<T>(PackedMap<T, ()>);

impl<T> Default for PackedSet<T> {
    fn default() -> Self {
        Self(PackedMap::default())
    }
}

impl<T: Ord> PackedSet<T> {
    /// Adds an item.
    pub fn insert(&mut self, item: T) {
        self.0.insert(item, ());
    }

    /// Removes an item.
    pub fn remove(&mut self, item: &T) {
        self.0.remove(item);
    }

    /// Iterates over the items in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.keys()
    }

    /// Iterates over the items in a range.
    pub fn range(&self, range: impl RangeBounds<T>) -> impl Iterator<Item = &T> {
        self.0.range(range).map(|(item, ())| item)
    }
}

impl<T: Ord> Extend<T> for PackedSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        items.into_iter().for_each(|item| self.insert(item));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(
            // Whole ranges are set or removed, so that runs split and become empty.
            changes in prop::collection::vec((0..600_u32, 1..100_u32, any::<Option<u8>>()), 0..30),
        ) {
            let mut packed = PackedMap::default();
            let mut expected = BTreeMap::new();

            for (first, count, value) in changes {
                for range in [
                    (Bound::Included(first), Bound::Excluded(first + count)),
                    (Bound::Excluded(first), Bound::Unbounded),
                    (Bound::Unbounded, Bound::Included(first)),
                ] {
                    prop_assert!(packed.range(range).eq(expected.range(range)));
                }

                for key in first..first + count {
                    prop_assert_eq!(packed.get(&key), expected.get(&key));
                    match value {
                        Some(value) => prop_assert_eq!(packed.insert(key, value), expected.insert(key, value)),
                        None => prop_assert_eq!(packed.remove(&key), expected.remove(&key)),
                    }
                }
            }

            prop_assert_eq!(packed.len(), expected.len());
            prop_assert!(packed.iter().eq(&expected));
        }
    }

    #[test]
    fn churn_leaves_little_spare_capacity() {
        let key = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15).swap_bytes();
        let mut map = PackedMap::default();

        for number in 0..100_000 {
            map.insert(key(number), ());
            map.remove(&key(number.wrapping_sub(10_000)));
        }

        assert_eq!(map.len(), 10_000);
        assert!(map.runs.iter().map(Vec::capacity).sum::<usize>() < 11_000);
    }
}
