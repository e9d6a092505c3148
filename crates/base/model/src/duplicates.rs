//! Finds series with equal labels. This reads one cached hash per series, and the labels of few candidates.

use std::sync::Arc;

use hashbrown::HashTable;

use crate::chunk::SeriesRef;
use crate::layout::{Layout, RowFinder};

/// The bits per row of a [`HashFilter`]. Its false positive rate is about 5%.
const BITS_PER_ROW: usize = 16;

/// A Bloom filter with one hash function.
struct HashFilter(Vec<u64>);

impl HashFilter {
    fn new(rows: usize) -> Self {
        Self(vec![0; (BITS_PER_ROW * rows).next_power_of_two().div_ceil(64)])
    }

    fn word(&self, hash: u32) -> usize {
        (hash / 64) as usize & (self.0.len() - 1)
    }

    fn insert(&mut self, hash: u32) {
        let word = self.word(hash);
        self.0[word] |= 1 << (hash % 64);
    }

    fn may_contain(&self, hash: u32) -> bool {
        self.0[self.word(hash)] & (1 << (hash % 64)) != 0
    }
}

/// Some rows of a layout, by the hash of their labels.
struct RowIndex<'a> {
    finder: RowFinder<'a>,
    /// Pairs of a hash and a row.
    rows: HashTable<(u32, u32)>,
}

impl<'a> RowIndex<'a> {
    fn new(layout: &'a Layout) -> Self {
        Self { finder: RowFinder::new(layout), rows: HashTable::new() }
    }

    /// Returns the row with the labels of `series`, which is called only if a hash matches.
    fn find<'b>(&self, hash: u32, series: impl Fn() -> SeriesRef<'b>) -> Option<u32> {
        let is_equal = |&(other_hash, row): &(u32, u32)| {
            other_hash == hash && self.finder.series(row as usize).iter().eq(series().iter())
        };
        self.rows.find(spread(hash), is_equal).map(|(_, row)| *row)
    }

    /// Adds a row. If the index has a row with the same labels, returns that row instead.
    fn insert(&mut self, hash: u32, row: u32) -> Option<u32> {
        let first = self.find(hash, || self.finder.series(row as usize));
        if first.is_none() {
            self.rows.insert_unique(spread(hash), (hash, row), |(hash, _)| spread(*hash));
        }
        first
    }
}

/// Spreads a hash over 64 bits, because the hash table uses the highest bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn for_each_hash(layout: &Layout, mut visit: impl FnMut(u32, u32)) {
    let mut row = 0;
    for chunk in layout.chunks() {
        for &hash in chunk.hashes() {
            visit(hash, row);
            row += 1;
        }
    }
}

/// Returns the rows whose labels equal those of an earlier row, each with the first such row. The order is
/// that of the [ranks](Layout::with_ranks).
#[must_use]
pub fn duplicate_rows(layout: &Layout) -> Vec<(u32, u32)> {
    let mut seen_once = HashFilter::new(layout.len());
    let mut seen_twice = HashFilter::new(layout.len());
    for_each_hash(layout, |hash, _| {
        if seen_once.may_contain(hash) {
            seen_twice.insert(hash);
        }
        seen_once.insert(hash);
    });

    let mut candidates = Vec::new();
    for_each_hash(layout, |hash, row| {
        if seen_twice.may_contain(hash) {
            candidates.push((hash, row));
        }
    });
    if let Some(ranks) = layout.ranks() {
        candidates.sort_unstable_by_key(|(_, row)| ranks[*row as usize]);
    }

    let mut index = RowIndex::new(layout);
    candidates.into_iter().filter_map(|(hash, row)| Some((row, index.insert(hash, row)?))).collect()
}

/// Returns pairs of a row of `layout` and a row of `other` with equal labels, in the order of `other`. Of
/// equal rows in `layout`, only the first is matched. `layout` should be the smaller one.
#[must_use]
pub fn equal_rows(layout: &Layout, other: &Layout) -> Vec<(u32, u32)> {
    if other.is_empty() {
        return Vec::new();
    }

    let mut filter = HashFilter::new(layout.len());
    let mut index = RowIndex::new(layout);
    for_each_hash(layout, |hash, row| {
        filter.insert(hash);
        index.insert(hash, row);
    });

    let finder = RowFinder::new(other);
    let mut pairs = Vec::new();
    for_each_hash(other, |hash, other_row| {
        if filter.may_contain(hash) {
            pairs.extend(index.find(hash, || finder.series(other_row as usize)).map(|row| (row, other_row)));
        }
    });
    pairs
}

/// Returns the rows of `layout` whose labels also occur in `others`, in ascending order.
#[must_use]
pub fn shared_rows(layout: &Layout, others: &[Arc<Layout>]) -> Vec<u32> {
    let others = Layout::new(others.iter().flat_map(|other| other.chunks()).cloned().collect());
    let pairs = equal_rows(layout, &others);
    if pairs.is_empty() {
        return Vec::new();
    }

    let mut is_shared = vec![false; layout.len()];
    for (row, _) in pairs {
        is_shared[row as usize] = true;
    }
    for (row, first) in duplicate_rows(&Layout::new(layout.chunks().to_vec())) {
        is_shared[row as usize] = is_shared[first as usize];
    }
    (0..layout.len() as u32).filter(|row| is_shared[*row as usize]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::LayoutBuilder;

    fn layout(names: &[&str]) -> Arc<Layout> {
        let mut builder = LayoutBuilder::default();
        for name in names {
            builder.push([("__name__", *name), ("job", "j")].into_iter()).unwrap();
        }
        Arc::new(builder.finish())
    }

    #[test]
    fn finds_rows_that_duplicate_an_earlier_row() {
        assert_eq!(duplicate_rows(&layout(&["a", "b", "a", "c", "b", "a"])), [(2, 0), (4, 1), (5, 0)]);
        let many: Vec<String> = (0..5000).map(|n| format!("m{}", n % 4999)).collect();
        assert_eq!(
            duplicate_rows(&layout(&many.iter().map(String::as_str).collect::<Vec<_>>())),
            [(4999, 0)]
        );
        assert!(duplicate_rows(&Layout::default()).is_empty());
    }

    #[test]
    fn finds_rows_that_occur_in_other_layouts() {
        assert_eq!(
            shared_rows(&layout(&["a", "b", "c", "a"]), &[layout(&["x", "a"]), layout(&["c", "a"])]),
            [0, 2, 3]
        );
        assert!(shared_rows(&layout(&["a"]), &[]).is_empty());
    }
}
