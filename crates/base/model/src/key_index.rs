//! Key lookup in an ordered list of pairs, which keeps building a large list from taking quadratic time.

use std::collections::{BTreeMap, BTreeSet};

/// Up to this many pairs, a linear search is faster than building an index.
const MAX_LINEAR: usize = 64;

/// A lazy index of one list. Between calls, pairs may only be appended, and keys must not change.
#[derive(Debug, Default)]
pub struct KeyIndex {
    positions: BTreeMap<String, usize>,
    indexed: usize,
}

impl KeyIndex {
    /// Returns the position of the first pair with this key.
    pub fn position<K: AsRef<str>, V>(&mut self, pairs: &[(K, V)], key: &str) -> Option<usize> {
        if pairs.len() <= MAX_LINEAR {
            return pairs.iter().position(|(other, _)| other.as_ref() == key);
        }
        for (position, (other, _)) in pairs.iter().enumerate().skip(self.indexed) {
            self.positions.entry(other.as_ref().to_owned()).or_insert(position);
        }
        self.indexed = pairs.len();
        self.positions.get(key).copied()
    }

    /// Replaces the value of a key, or appends the pair if the key is new.
    pub fn upsert<K: AsRef<str>, V>(&mut self, pairs: &mut Vec<(K, V)>, key: K, value: V) {
        match self.position(pairs.as_slice(), key.as_ref()) {
            Some(position) => pairs[position].1 = value,
            None => pairs.push((key, value)),
        }
    }
}

/// Returns a predicate that tests whether `pairs` has a key.
pub fn has_key<K: AsRef<str>, V>(pairs: &[(K, V)]) -> impl Fn(&str) -> bool {
    let keys: Option<BTreeSet<&str>> =
        (pairs.len() > MAX_LINEAR).then(|| pairs.iter().map(|(key, _)| key.as_ref()).collect());
    move |key: &str| match &keys {
        Some(keys) => keys.contains(key),
        None => pairs.iter().any(|(other, _)| other.as_ref() == key),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A key that counts how often it is read.
    struct CountedKey<'a>(String, &'a Cell<usize>);

    impl AsRef<str> for CountedKey<'_> {
        fn as_ref(&self) -> &str {
            self.1.set(self.1.get() + 1);
            &self.0
        }
    }

    #[test]
    fn upserts_read_each_key_a_bounded_number_of_times() {
        let reads = Cell::new(0);
        let (mut index, mut pairs) = (KeyIndex::default(), Vec::new());
        for number in 0..4000_usize {
            index.upsert(&mut pairs, CountedKey((number % 2000).to_string(), &reads), number);
        }
        assert!(pairs.iter().map(|(_, value)| *value).eq(2000..4000));
        assert!(reads.get() < 10_000, "{}", reads.get());
    }
}
