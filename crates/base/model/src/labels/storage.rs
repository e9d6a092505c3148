//! The shared storage of a label set.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::pairs::Pairs;

/// A list of labels and a summary of the set that they produce.
#[derive(Debug)]
pub(super) struct LabelStorage {
    pairs: Pairs,
    /// The summary of the whole set, including its base.
    pub summary: LabelSummary,
}

impl LabelStorage {
    /// Creates storage from the differences to `base`, sorted by name. An empty value hides a label of the
    /// base.
    pub fn new<'a>(base: Option<&Self>, pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> Self {
        let mut summary = base.map(|base| base.summary).unwrap_or_default();
        for (name, value) in pairs.clone() {
            if let Some(hidden) = base.and_then(|base| base.get(name)) {
                summary.remove(name, hidden);
            }
            if !value.is_empty() {
                summary.add(name, value);
            }
        }
        Self { pairs: Pairs::from_sorted(pairs), summary }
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
pub(super) struct LabelSummary {
    /// The number of labels.
    pub len: usize,
    /// The sum of the labels' hashes, which is independent of how the set is split into base and difference.
    pub hash: u64,
}

impl LabelSummary {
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
