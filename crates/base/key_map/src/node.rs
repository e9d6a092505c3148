//! A trie over the leading bits of the keys. A change copies the path to its leaf.

use std::sync::Arc;

use crate::Change;

/// The bits of a key that one branch consumes. With few children, the leaves are well filled after a split.
const BITS: u32 = 2;
const CHILDREN: usize = 1 << BITS;
/// A larger leaf is split, and a branch with half as many entries is merged.
const MAX_LEAF_LEN: usize = 32;

/// The number of branches above a node.
#[derive(Clone, Copy)]
pub(crate) struct Depth(u32);

impl Depth {
    pub const ROOT: Self = Self(0);

    fn child_of(self, key: u64) -> usize {
        ((key << (self.0 * BITS)) >> (u64::BITS - BITS)) as usize
    }

    fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

#[derive(Clone)]
pub(crate) enum Node<V> {
    /// Sorted by key.
    Leaf(Arc<[(u64, V)]>),
    Branch(Arc<[Self; CHILDREN]>),
}

impl<V> Node<V> {
    /// Builds a node from sorted entries with distinct keys.
    pub fn new(entries: Vec<(u64, V)>, depth: Depth) -> Self {
        if entries.len() <= MAX_LEAF_LEN {
            return Self::Leaf(entries.into());
        }

        let mut children: [Vec<_>; CHILDREN] = Default::default();
        for (key, value) in entries {
            children[depth.child_of(key)].push((key, value));
        }
        Self::Branch(Arc::new(children.map(|entries| Self::new(entries, depth.next()))))
    }

    pub fn get(&self, key: u64, depth: Depth) -> Option<&V> {
        match self {
            Self::Leaf(entries) => entries.iter().find(|(other, _)| *other == key).map(|(_, value)| value),
            Self::Branch(children) => children[depth.child_of(key)].get(key, depth.next()),
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = &(u64, V)> {
        let mut pending = vec![self];

        let leaves = std::iter::from_fn(move || {
            loop {
                match pending.pop()? {
                    Self::Leaf(entries) => return Some(&**entries),
                    Self::Branch(children) => pending.extend(children.iter().rev()),
                }
            }
        });
        leaves.flatten()
    }

    fn leaf_len(&self) -> Option<usize> {
        match self {
            Self::Leaf(entries) => Some(entries.len()),
            Self::Branch(_) => None,
        }
    }
}

impl<V: Clone + PartialEq> Node<V> {
    pub fn set(&mut self, key: u64, value: Option<V>, depth: Depth) {
        match self {
            Self::Leaf(entries) => {
                let before = &entries[..entries.partition_point(|(other, _)| *other < key)];
                let after = &entries[entries.partition_point(|(other, _)| *other <= key)..];
                let entry = value.map(|value| (key, value));

                *self = Self::new([before, entry.as_slice(), after].concat(), depth);
            }
            Self::Branch(children) => {
                Arc::make_mut(children)[depth.child_of(key)].set(key, value, depth.next());

                let len: Option<usize> = children.iter().map(Self::leaf_len).sum();
                if len.is_some_and(|len| len <= MAX_LEAF_LEN / 2) {
                    *self = Self::Leaf(self.entries().cloned().collect());
                }
            }
        }
    }

    /// Appends the differences from the node at the same place in another map.
    pub fn compare<'a>(&'a self, earlier: &'a Self, changes: &mut Vec<Change<'a, V>>) {
        match (self, earlier) {
            (Self::Leaf(new), Self::Leaf(old)) if Arc::ptr_eq(new, old) => {}
            (Self::Branch(new), Self::Branch(old)) if Arc::ptr_eq(new, old) => {}
            (Self::Branch(new), Self::Branch(old)) => {
                for (new, old) in new.iter().zip(old.iter()) {
                    new.compare(old, changes);
                }
            }
            _ => self.compare_entries(earlier, changes),
        }
    }

    fn compare_entries<'a>(&'a self, earlier: &'a Self, changes: &mut Vec<Change<'a, V>>) {
        let mut old_entries = earlier.entries().peekable();
        let mut new_entries = self.entries().peekable();

        loop {
            let next_entries = old_entries.peek().into_iter().chain(new_entries.peek());
            let Some(key) = next_entries.map(|(key, _)| *key).min() else { return };

            let old = old_entries.next_if(|(other, _)| *other == key).map(|(_, value)| value);
            let new = new_entries.next_if(|(other, _)| *other == key).map(|(_, value)| value);
            if old != new {
                changes.push(Change { key, old, new });
            }
        }
    }
}
