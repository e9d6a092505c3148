//! The shared storage of a label set.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::pairs::Pairs;

/// A list of labels and a summary of the set that they produce.
#[derive(Debug)]
pub(super) struct Part {
    pairs: Pairs,
    /// The summary of the whole set, including its base.
    pub total: Total,
}

impl Part {
    /// Creates a part from the differences to `base`, sorted by name. An empty value hides a label of the
    /// base.
    pub fn new<'a>(base: Option<&Self>, pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> Self {
        let mut total = base.map(|base| base.total).unwrap_or_default();
        for (name, value) in pairs.clone() {
            if let Some(hidden) = base.and_then(|base| base.get(name)) {
                total.remove(name, hidden);
            }
            if !value.is_empty() {
                total.add(name, value);
            }
        }
        Self { pairs: Pairs::of_sorted(pairs), total }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.pairs.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.pairs.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }
}

/// A summary that distinguishes most unequal sets in constant time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Total {
    /// The number of labels.
    pub len: usize,
    /// The sum of the labels' hashes, which is independent of how the set is split into base and difference.
    pub hash: u64,
}

impl Total {
    fn add(&mut self, name: &str, value: &str) {
        self.len += 1;
        self.hash = self.hash.wrapping_add(hash(name, value));
    }

    fn remove(&mut self, name: &str, value: &str) {
        self.len -= 1;
        self.hash = self.hash.wrapping_sub(hash(name, value));
    }
}

fn hash(name: &str, value: &str) -> u64 {
    xxh3_64_with_seed(value.as_bytes(), xxh3_64_with_seed(name.as_bytes(), 0))
}
