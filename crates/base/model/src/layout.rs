//! A layout: the immutable list of a target's series, in chunks. Two scrapes with the same series share one
//! layout, and layouts that differ in a few series share the chunks that do not differ.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use crate::chunk::{Chunk, ChunkBuilder, ChunkFull, RowSet, SeriesRef};
use crate::duplicates;
use crate::metadata::Metadata;

/// An immutable list of series. Cloning shares the chunks.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    chunks: Box<[Arc<Chunk>]>,
    len: usize,
    /// See [`Layout::with_ranks`].
    ranks: Option<Arc<[u32]>>,
    duplicates: OnceLock<Option<DuplicateRows>>,
}

/// The rows of a layout whose labels equal those of an earlier row.
#[derive(Clone, Debug)]
pub struct DuplicateRows {
    /// The duplicate rows, in ascending order.
    pub rows: Box<[u32]>,
    /// Each duplicate row with the first row of the same labels, in the order of the source.
    pairs: Box<[(u32, u32)]>,
    /// The layout without the duplicate rows.
    pub unique: Arc<Layout>,
}

impl DuplicateRows {
    /// Returns the duplicate rows whose timestamp equals that of an earlier sample with the same labels.
    /// `timestamps` is set if samples have their own timestamps.
    #[must_use]
    pub fn redundant_rows(&self, timestamps: Option<&[i64]>) -> Cow<'_, [u32]> {
        let Some(timestamps) = timestamps else { return Cow::Borrowed(&self.rows) };
        let timestamp_of = |row: u32| timestamps[row as usize];
        let mut seen: HashSet<(u32, i64)> =
            self.pairs.iter().map(|(_, first)| (*first, timestamp_of(*first))).collect();

        let is_redundant = |(row, first): &&(u32, u32)| !seen.insert((*first, timestamp_of(*row)));
        Cow::Owned(sorted_rows(self.pairs.iter().filter(is_redundant)))
    }

    /// Iterates over the duplicate rows whose value differs from that of the first row. Receivers accept a
    /// repeated sample, but not two values for one timestamp.
    pub fn conflicts(&self, values: &[f64]) -> impl Iterator<Item = u32> {
        let has_different_value =
            |(row, first): &&(u32, u32)| values[*row as usize].to_bits() != values[*first as usize].to_bits();
        self.pairs.iter().filter(has_different_value).map(|(row, _)| *row)
    }
}

fn sorted_rows<'a>(pairs: impl Iterator<Item = &'a (u32, u32)>) -> Vec<u32> {
    let mut rows: Vec<u32> = pairs.map(|(row, _)| *row).collect();
    rows.sort_unstable();
    rows
}

impl Layout {
    /// Creates a layout from chunks, in the given order.
    #[must_use]
    pub fn new(chunks: Vec<Arc<Chunk>>) -> Self {
        let len = chunks.iter().map(|chunk| chunk.len()).sum();
        Self { chunks: chunks.into_boxed_slice(), len, ranks: None, duplicates: OnceLock::new() }
    }

    /// Sets the position of each row in the source, if that had another order than the layout. Of duplicate
    /// series, the one with the lowest rank counts as the first.
    #[must_use]
    pub fn with_ranks(self, ranks: Option<Arc<[u32]>>) -> Self {
        debug_assert!(ranks.as_ref().is_none_or(|ranks| ranks.len() == self.len));
        Self { ranks, duplicates: OnceLock::new(), ..self }
    }

    /// Returns the argument of [`Layout::with_ranks`].
    #[must_use]
    pub fn ranks(&self) -> Option<&Arc<[u32]>> {
        self.ranks.as_ref()
    }

    /// Returns the number of series.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no series.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The chunks in order.
    #[must_use]
    pub fn chunks(&self) -> &[Arc<Chunk>] {
        &self.chunks
    }

    /// Returns the layout without `rows`, which must be in ascending order. Unaffected chunks are shared.
    #[must_use]
    pub fn without_rows(self: &Arc<Self>, rows: &[u32]) -> Arc<Self> {
        if rows.is_empty() {
            return self.clone();
        }

        let mut removed = rows.iter().peekable();
        Arc::new(self.filter(|row| {
            while removed.next_if(|removed| (**removed as usize) < row).is_some() {}
            removed.peek().is_none_or(|removed| **removed as usize != row)
        }))
    }

    /// Returns the layout with the rows that pass `keep`, which is called in row order. Unaffected chunks are
    /// shared.
    #[must_use]
    pub fn filter(&self, mut keep: impl FnMut(usize) -> bool) -> Self {
        let mut chunks = Vec::with_capacity(self.chunks.len());
        let mut kept_ranks = Vec::new();
        let mut start = 0;

        for chunk in self.chunks() {
            let kept: RowSet = (0..chunk.len()).filter(|row| keep(start + row)).collect();
            chunks.extend(select_shared(chunk, kept));
            if let Some(ranks) = &self.ranks {
                kept_ranks.extend(kept.iter().map(|row| ranks[start + row]));
            }
            start += chunk.len();
        }
        Self::new(chunks).with_ranks(self.ranks.is_some().then(|| kept_ranks.into()))
    }

    /// Returns the duplicate rows, or `None` if all series are distinct. The result is cached.
    #[must_use]
    pub fn duplicates(self: &Arc<Self>) -> Option<&DuplicateRows> {
        let find = || {
            let pairs = duplicates::duplicate_rows(self);
            if pairs.is_empty() {
                return None;
            }

            let rows = sorted_rows(pairs.iter());
            Some(DuplicateRows { unique: self.without_rows(&rows), rows: rows.into(), pairs: pairs.into() })
        };
        self.duplicates.get_or_init(find).as_ref()
    }

    /// All series in order.
    pub fn iter(&self) -> impl Iterator<Item = SeriesRef<'_>> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }
}

/// Returns the `rows` of a chunk, without a copy if they are all its rows. Returns `None` for no rows.
pub(crate) fn select_shared(chunk: &Arc<Chunk>, rows: RowSet) -> Option<Arc<Chunk>> {
    match rows.len() {
        0 => None,
        len if len == chunk.len() => Some(chunk.clone()),
        _ => Some(Arc::new(chunk.select(rows))),
    }
}

/// Finds the series of a layout by their row.
pub struct RowFinder<'a> {
    layout: &'a Layout,
    /// The first row of each chunk.
    starts: Vec<usize>,
}

impl<'a> RowFinder<'a> {
    /// Indexes the chunks of `layout`.
    #[must_use]
    pub fn new(layout: &'a Layout) -> Self {
        let mut starts = Vec::with_capacity(layout.chunks().len());
        let mut start = 0;
        for chunk in layout.chunks() {
            starts.push(start);
            start += chunk.len();
        }
        Self { layout, starts }
    }

    /// Returns the series in `row`. Panics if the row is out of bounds.
    #[must_use]
    pub fn series(&self, row: usize) -> SeriesRef<'a> {
        let chunk = self.starts.partition_point(|start| *start <= row) - 1;
        self.layout.chunks()[chunk].series(row - self.starts[chunk])
    }
}

/// Builds a layout series by series, starting a new chunk whenever one is full.
#[derive(Default)]
pub struct LayoutBuilder {
    chunks: Vec<Arc<Chunk>>,
    open: ChunkBuilder,
}

impl LayoutBuilder {
    /// Adds a series. The labels must be sorted by name, with unique names and non-empty values.
    ///
    /// # Errors
    /// Returns [`ChunkFull`] if the series does not fit in an empty chunk (more than 32,767 labels).
    pub fn push<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    ) -> Result<(), ChunkFull> {
        self.push_with_metadata(labels, None)
    }

    /// Like [`LayoutBuilder::push`], with the metadata of the series' family.
    ///
    /// # Errors
    /// See [`LayoutBuilder::push`].
    pub fn push_with_metadata<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
        metadata: Option<&Arc<Metadata>>,
    ) -> Result<(), ChunkFull> {
        if self.open.push_with_metadata(labels.clone(), metadata).is_ok() {
            return Ok(());
        }
        self.finish_chunk();
        self.open.push_with_metadata(labels, metadata)
    }

    /// Adds a series from an existing chunk, with its metadata. Such a series always fits.
    pub fn push_existing(&mut self, series: SeriesRef<'_>) {
        let pushed = self.push_with_metadata(series.iter(), series.metadata());
        debug_assert!(pushed.is_ok());
    }

    /// Appends an existing chunk after the series added so far.
    pub fn push_chunk(&mut self, chunk: Arc<Chunk>) {
        self.finish_chunk();
        self.chunks.push(chunk);
    }

    /// Ends the open chunk, so that the next series starts a new one.
    pub fn finish_chunk(&mut self) {
        if !self.open.is_empty() {
            self.chunks.push(Arc::new(self.open.finish()));
        }
    }

    /// Builds the layout and leaves the builder empty.
    pub fn finish(&mut self) -> Layout {
        self.finish_chunk();
        Layout::new(std::mem::take(&mut self.chunks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::MAX_CHUNK_SERIES;

    #[test]
    fn series_keep_their_order_across_chunks() {
        let mut builder = LayoutBuilder::default();
        let names: Vec<String> = (0..MAX_CHUNK_SERIES + 3).map(|i| format!("m{i}")).collect();
        for name in &names {
            builder.push([("__name__", name.as_str())].into_iter()).unwrap();
        }
        let layout = builder.finish();
        assert_eq!(layout.len(), names.len());
        assert_eq!(layout.chunks().len(), 2);
        assert!(layout.iter().map(|series| series.metric_name()).eq(names.iter().map(String::as_str)));
    }

    #[test]
    fn removing_rows_shares_unaffected_chunks() {
        let mut builder = LayoutBuilder::default();
        for names in [&["a", "b"][..], &["c"], &["d", "e"]] {
            names.iter().for_each(|name| builder.push([("__name__", *name)].into_iter()).unwrap());
            builder.finish_chunk();
        }
        let before = Arc::new(builder.finish());
        let after = before.without_rows(&[1, 2]);
        assert!(after.iter().map(|series| series.metric_name()).eq(["a", "d", "e"]));
        assert_eq!(after.chunks().len(), 2);
        assert!(Arc::ptr_eq(&after.chunks()[1], &before.chunks()[2]));
        assert!(Arc::ptr_eq(&before.without_rows(&[]), &before));
    }

    #[test]
    fn push_chunk_shares_the_chunk() {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "a")].into_iter()).unwrap();
        let first = builder.finish();
        builder.push([("__name__", "b")].into_iter()).unwrap();
        builder.push_chunk(first.chunks()[0].clone());
        let second = builder.finish();
        assert!(Arc::ptr_eq(&second.chunks()[1], &first.chunks()[0]));
        assert_eq!(second.iter().map(|s| s.metric_name()).collect::<Vec<_>>(), ["b", "a"]);
    }
}
