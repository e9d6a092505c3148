//! Finds the row of a series text that is not at its expected position. The index is built on demand and
//! dropped when idle, because most targets never change their series order.

use hashbrown::HashTable;

/// Scrapes in a row without a miss after which the index is dropped.
const MAX_IDLE_SCRAPES: u8 = 8;

/// The number of linear searches per scrape before an index is built, which costs about twenty searches. Most
/// changes affect only a few series.
const MAX_LINEAR_SEARCHES: u8 = 8;

/// A body counts as ordered if at most one in this many rows is not at its expected position.
const ROWS_PER_JUMP: usize = 16;

/// Finds rows that are not where they are expected.
#[derive(Debug, Default)]
pub(super) struct SeriesIndex {
    index: Option<HashIndex>,
    /// The number of linear searches in this scrape.
    linear_searches: u8,
    /// The number of rows that were not at their expected position in this scrape.
    jumps: u32,
    /// The same number for the previous scrape.
    previous_jumps: u32,
}

impl SeriesIndex {
    /// The row of a text.
    pub(super) fn find(&mut self, text: u64, texts: &[u64]) -> Option<u32> {
        if self.index.is_none() && self.linear_searches < MAX_LINEAR_SEARCHES {
            self.linear_searches += 1;
            return linear_search(text, texts);
        }
        self.index.get_or_insert_with(|| HashIndex::new(texts)).find(text, texts)
    }

    /// Returns whether an index has been built.
    pub(super) fn is_indexed(&self) -> bool {
        self.index.is_some()
    }

    /// Counts a row that was not at its expected position.
    pub(super) fn record_jump(&mut self) {
        self.jumps = self.jumps.saturating_add(1);
    }

    /// Returns whether any row of this scrape was not at its expected position.
    pub(super) fn has_jumps(&self) -> bool {
        self.jumps > 0
    }

    /// Returns whether the last two bodies of `rows` rows had the expected order, apart from a few rows.
    pub(super) fn is_mostly_ordered(&self, rows: usize) -> bool {
        self.jumps.max(self.previous_jumps) as usize <= rows / ROWS_PER_JUMP
    }

    /// Records the start of a scrape.
    pub(super) fn begin(&mut self) {
        self.linear_searches = 0;
        self.previous_jumps = std::mem::take(&mut self.jumps);
    }

    /// Records the end of a scrape that did not change the rows.
    pub(super) fn end(&mut self) {
        if self.index.as_mut().is_some_and(|index| !index.record_scrape()) {
            self.index = None;
        }
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.index.as_ref().map_or(0, |index| index.rows.allocation_size())
    }
}

/// Searches linearly. Blocks are compared without branches, so that the compiler can vectorize the loop.
fn linear_search(text: u64, texts: &[u64]) -> Option<u32> {
    const BLOCK: usize = 64;

    let nth = texts
        .chunks(BLOCK)
        .position(|block| block.iter().fold(false, |found, other| found | (*other == text)))?;
    let at = texts[nth * BLOCK..].iter().position(|other| *other == text)?;
    Some((nth * BLOCK + at) as u32)
}

/// From the hash of a text to its row.
#[derive(Debug)]
struct HashIndex {
    rows: HashTable<u32>,
    idle_scrapes: u8,
}

impl HashIndex {
    fn new(texts: &[u64]) -> Self {
        let mut rows = HashTable::with_capacity(texts.len());
        for (row, text) in texts.iter().enumerate() {
            rows.insert_unique(*text, row as u32, |row| texts[*row as usize]);
        }
        Self { rows, idle_scrapes: 0 }
    }

    fn find(&mut self, text: u64, texts: &[u64]) -> Option<u32> {
        self.idle_scrapes = 0;
        self.rows.find(text, |row| texts[*row as usize] == text).copied()
    }

    /// Counts a scrape, and returns whether the index was used recently enough to keep.
    fn record_scrape(&mut self) -> bool {
        self.idle_scrapes += 1;
        self.idle_scrapes <= MAX_IDLE_SCRAPES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_finds_only_known_texts() {
        let texts: Vec<u64> = (0..1000_u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).collect();
        let mut index = HashIndex::new(&texts);
        for (row, text) in texts.iter().enumerate() {
            assert_eq!(index.find(*text, &texts), Some(row as u32));
        }
        assert_eq!(index.find(1, &texts), None);
    }

    #[test]
    fn few_lookups_do_not_build_index() {
        let texts: Vec<u64> = (0..1000).collect();
        let mut index = SeriesIndex::default();
        for text in [0, 63, 64, 130, 999] {
            assert_eq!(index.find(text, &texts), Some(text as u32));
        }
        assert_eq!(index.find(1000, &texts), None);
        assert!(!index.is_indexed());
        let search_many = |index: &mut SeriesIndex| {
            (0..=MAX_LINEAR_SEARCHES.into()).for_each(|text| assert!(index.find(text, &texts).is_some()))
        };
        search_many(&mut index);
        assert!(index.is_indexed() && index.heap_bytes() > 0);
        index.end();
        assert!(index.is_indexed());
    }

    #[test]
    fn idle_index_is_dropped() {
        let mut index = HashIndex::new(&[1]);
        for _ in 0..MAX_IDLE_SCRAPES {
            assert!(index.record_scrape());
        }
        index.find(1, &[1]);
        assert!(index.record_scrape());
        for _ in 1..MAX_IDLE_SCRAPES {
            assert!(index.record_scrape());
        }
        assert!(!index.record_scrape());
    }
}
