//! A set of rows of one chunk.

use super::MAX_CHUNK_SERIES;

const WORD_BITS: usize = u64::BITS as usize;

/// A set of rows of a chunk. Rows must be below [`MAX_CHUNK_SERIES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowSet([u64; MAX_CHUNK_SERIES / WORD_BITS]);

impl RowSet {
    /// Adds a row.
    #[inline]
    pub fn insert(&mut self, row: usize) {
        self.0[row / WORD_BITS] |= 1 << (row % WORD_BITS);
    }

    /// Returns whether the set has this row.
    #[must_use]
    #[inline]
    pub fn contains(&self, row: usize) -> bool {
        self.0[row / WORD_BITS] & (1 << (row % WORD_BITS)) != 0
    }

    /// Returns the number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// Returns whether there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Iterates over the rows in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        (0..MAX_CHUNK_SERIES).filter(move |row| self.contains(*row))
    }
}

impl FromIterator<usize> for RowSet {
    fn from_iter<I: IntoIterator<Item = usize>>(rows: I) -> Self {
        let mut set = Self::default();
        rows.into_iter().for_each(|row| set.insert(row));
        set
    }
}
