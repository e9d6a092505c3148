//! A chunk: up to 512 series whose labels share a symbol table.
//!
//! Chunks are immutable and shared. Results that depend only on labels, such as relabeling and encoded
//! templates, are cached per chunk, so a change to one series invalidates only one chunk.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::labels::{self, Labels};
use crate::metadata::Metadata;

/// The maximum number of series in a chunk. It is small enough that replacing a chunk is cheap, and large
/// enough to amortize the fixed cost.
pub const MAX_CHUNK_SERIES: usize = 512;

/// The maximum number of symbols in a chunk, because symbols are 16-bit indexes.
const MAX_SYMBOLS: usize = u16::MAX as usize;
/// The maximum text capacity that a builder retains for the next chunk.
const MAX_RETAINED_TEXT_BYTES: usize = 256 << 10;
/// The maximum pair capacity that a builder retains: about twice what 512 series with 30 labels need.
const MAX_RETAINED_PAIRS: usize = 32 << 10;

/// Chunk IDs are unique within the process, so a cache can use them as keys without keeping the chunk alive.
static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// Up to [`MAX_CHUNK_SERIES`] series.
pub struct Chunk {
    id: u64,
    /// The concatenated symbols. Symbol `s` is `text[ends[s-1]..ends[s]]`.
    text: Box<str>,
    symbol_ends: Box<[u32]>,
    /// The concatenated (name symbol, value symbol) pairs of all series.
    pairs: Box<[(u16, u16)]>,
    series_ends: Box<[u32]>,
    /// The metadata of the series' families.
    families: Box<[Arc<Metadata>]>,
    /// For each row, the index in `families` plus one, or 0 without metadata. Empty if no row has metadata.
    row_families: Box<[u16]>,
    hashes: OnceLock<Box<[u32]>>,
}

impl Chunk {
    /// Returns the chunk's ID, which is unique within the process and never reused.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the number of series.
    #[must_use]
    pub fn len(&self) -> usize {
        self.series_ends.len()
    }

    /// Returns whether there are no series.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.series_ends.is_empty()
    }

    /// Returns the series in `row`. Panics if the row is out of bounds.
    #[must_use]
    pub fn series(&self, row: usize) -> SeriesRef<'_> {
        let start = if row == 0 { 0 } else { self.series_ends[row - 1] };
        SeriesRef {
            chunk: self,
            row: row as u16,
            pairs: &self.pairs[start as usize..self.series_ends[row] as usize],
        }
    }

    /// Returns the family metadata of the series in `row`, if the target exposed any.
    #[must_use]
    pub fn metadata(&self, row: usize) -> Option<&Arc<Metadata>> {
        let number = usize::from(*self.row_families.get(row)?);
        self.families.get(number.checked_sub(1)?)
    }

    /// Returns the metadata of all families in the chunk, without duplicates.
    #[must_use]
    pub fn families(&self) -> &[Arc<Metadata>] {
        &self.families
    }

    /// All series in row order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = SeriesRef<'_>> {
        (0..self.len()).map(|row| self.series(row))
    }

    /// Returns a 32-bit hash of each row's labels. The hashes are computed lazily, because few chunks are
    /// ever compared.
    pub(crate) fn hashes(&self) -> &[u32] {
        self.hashes.get_or_init(|| self.iter().map(|series| series.stable_hash() as u32).collect())
    }

    /// Returns the number of distinct strings. Valid symbols are `0..symbol_count()`.
    #[must_use]
    pub fn symbol_count(&self) -> usize {
        self.symbol_ends.len()
    }

    /// Returns the text of a symbol. Panics if the symbol is out of bounds.
    #[must_use]
    pub fn symbol(&self, symbol: u16) -> &str {
        let index = usize::from(symbol);
        let start = if index == 0 { 0 } else { self.symbol_ends[index - 1] };
        &self.text[start as usize..self.symbol_ends[index] as usize]
    }

    /// Returns the heap usage in bytes, excluding the shared metadata.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let words = 4 * (self.symbol_ends.len() + self.pairs.len() + self.series_ends.len());
        let hashes = 4 * self.hashes.get().map_or(0, |hashes| hashes.len());
        self.text.len()
            + words
            + size_of::<Arc<Metadata>>() * self.families.len()
            + 2 * self.row_families.len()
            + hashes
    }
}

impl std::fmt::Debug for Chunk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter().map(|series| series.to_labels())).finish()
    }
}

/// One series of a chunk: its labels in name order.
#[derive(Clone, Copy)]
pub struct SeriesRef<'a> {
    chunk: &'a Chunk,
    row: u16,
    pairs: &'a [(u16, u16)],
}

impl<'a> SeriesRef<'a> {
    /// Iterates over the labels in name order, including `__name__`.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&'a str, &'a str)> + Clone + use<'a> {
        let chunk = self.chunk;
        self.pairs.iter().map(move |&(name, value)| (chunk.symbol(name), chunk.symbol(value)))
    }

    /// The (name, value) symbols of the labels in name order.
    #[must_use]
    pub fn symbols(&self) -> &'a [(u16, u16)] {
        self.pairs
    }

    /// Returns the family metadata, if the target exposed any.
    #[must_use]
    pub fn metadata(&self) -> Option<&'a Arc<Metadata>> {
        self.chunk.metadata(usize::from(self.row))
    }

    /// The value of a label.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.iter().find(|(n, _)| *n == name).map(|(_, value)| value)
    }

    /// Returns the metric name, or an empty string.
    #[must_use]
    pub fn metric_name(&self) -> &'a str {
        self.get(labels::METRIC_NAME).unwrap_or_default()
    }

    /// A hash of the labels that is the same on every node and in every version.
    #[must_use]
    pub fn stable_hash(&self) -> u64 {
        labels::hash_pairs(self.iter())
    }

    /// Copies the labels into an owned set.
    #[must_use]
    pub fn to_labels(&self) -> Labels {
        self.iter().collect()
    }
}

/// The chunk is full. The caller must finish it and add the series to the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkFull;

/// Builds a chunk series by series.
#[derive(Default)]
pub struct ChunkBuilder {
    text: String,
    symbol_ends: Vec<u32>,
    /// Maps strings to symbols. Open addressing over `symbol_ends` would save little, because builders are
    /// short-lived.
    lookup: hashbrown::HashMap<Box<str>, u16>,
    pairs: Vec<(u16, u16)>,
    series_ends: Vec<u32>,
    families: Vec<Arc<Metadata>>,
    /// Shorter than the list of series if the last ones have no metadata.
    row_families: Vec<u16>,
}

/// A string of the chunk that a [`ChunkBuilder`] is building.
#[derive(Clone, Copy, Debug)]
pub struct Symbol(u16);

impl ChunkBuilder {
    /// Adds a series. The labels must be sorted by name, with unique names and non-empty values.
    ///
    /// # Errors
    /// Returns [`ChunkFull`] and adds nothing if the chunk lacks capacity. A series with more than 32,767
    /// labels does not fit even in an empty chunk, so callers must limit the label count first.
    pub fn push<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    ) -> Result<(), ChunkFull> {
        let new_symbols = 2 * labels.clone().count();
        if self.series_ends.len() >= MAX_CHUNK_SERIES || self.symbol_ends.len() + new_symbols > MAX_SYMBOLS {
            return Err(ChunkFull);
        }
        for (name, value) in labels {
            let pair = (self.symbol(name), self.symbol(value));
            self.pairs.push(pair);
        }
        self.series_ends.push(self.pairs.len() as u32);
        Ok(())
    }

    /// Like [`ChunkBuilder::push`], with the metadata of the series' family.
    ///
    /// # Errors
    /// See [`ChunkBuilder::push`].
    pub fn push_with_metadata<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
        metadata: Option<&Arc<Metadata>>,
    ) -> Result<(), ChunkFull> {
        self.push(labels)?;
        self.set_last_metadata(metadata);
        Ok(())
    }

    /// Returns the symbol of `text`, for [`ChunkBuilder::push_symbols`].
    ///
    /// # Errors
    /// Returns [`ChunkFull`] if the chunk has no capacity for another symbol.
    pub fn intern(&mut self, text: &str) -> Result<Symbol, ChunkFull> {
        if self.symbol_ends.len() >= MAX_SYMBOLS {
            return Err(ChunkFull);
        }
        Ok(Symbol(self.symbol(text)))
    }

    /// Like [`ChunkBuilder::push_with_metadata`], for labels that this builder has interned.
    ///
    /// # Errors
    /// Returns [`ChunkFull`] if the chunk has no capacity for another series.
    pub fn push_symbols(
        &mut self,
        labels: &[(Symbol, Symbol)],
        metadata: Option<&Arc<Metadata>>,
    ) -> Result<(), ChunkFull> {
        if self.series_ends.len() >= MAX_CHUNK_SERIES || 2 * labels.len() > MAX_SYMBOLS {
            return Err(ChunkFull);
        }

        self.pairs.extend(labels.iter().map(|(name, value)| (name.0, value.0)));
        self.series_ends.push(self.pairs.len() as u32);
        self.set_last_metadata(metadata);
        Ok(())
    }

    fn set_last_metadata(&mut self, metadata: Option<&Arc<Metadata>>) {
        if let Some(metadata) = metadata {
            let family = self.family(metadata);
            self.row_families.resize(self.series_ends.len() - 1, 0);
            self.row_families.push(family);
        }
    }

    /// Returns the number of series.
    #[must_use]
    pub fn len(&self) -> usize {
        self.series_ends.len()
    }

    /// Returns whether there are no series.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.series_ends.is_empty()
    }

    /// Builds the chunk and leaves the builder empty for reuse.
    pub fn finish(&mut self) -> Chunk {
        if !self.families.is_empty() {
            self.row_families.resize(self.series_ends.len(), 0);
        }
        // The buffers are copied instead of boxed, because an allocator need not release a vector's spare
        // capacity, and the next chunk can reuse the buffers.
        let chunk = Chunk {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            text: self.text.as_str().into(),
            symbol_ends: self.symbol_ends.as_slice().into(),
            pairs: self.pairs.as_slice().into(),
            series_ends: self.series_ends.as_slice().into(),
            families: self.families.drain(..).collect(),
            row_families: self.row_families.as_slice().into(),
            hashes: OnceLock::new(),
        };
        self.clear();
        chunk
    }

    /// Resets the builder. The buffers are kept unless unusually long or numerous labels enlarged them.
    fn clear(&mut self) {
        let largest = self.pairs.capacity().max(self.symbol_ends.capacity());
        if self.text.capacity() > MAX_RETAINED_TEXT_BYTES || largest > MAX_RETAINED_PAIRS {
            *self = Self::default();
        }
        self.text.clear();
        self.symbol_ends.clear();
        self.lookup.clear();
        self.pairs.clear();
        self.series_ends.clear();
        self.row_families.clear();
    }

    /// Returns a family's index plus one. The series of a family are usually adjacent, so the search starts
    /// at the end.
    fn family(&mut self, metadata: &Arc<Metadata>) -> u16 {
        let index =
            self.families.iter().rposition(|existing| Arc::ptr_eq(existing, metadata)).unwrap_or_else(|| {
                self.families.push(metadata.clone());
                self.families.len() - 1
            });
        index as u16 + 1 // at most 512 series, and so at most 512 families
    }

    fn symbol(&mut self, text: &str) -> u16 {
        if let Some(&symbol) = self.lookup.get(text) {
            return symbol;
        }
        let symbol = self.symbol_ends.len() as u16; // bounded by MAX_SYMBOLS in the callers
        self.text.push_str(text);
        self.symbol_ends.push(self.text.len() as u32);
        self.lookup.insert(text.into(), symbol);
        symbol
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: [(&str, &str); 2] = [("__name__", "up"), ("job", "node")];
    const B: [(&str, &str); 3] = [("__name__", "cpu"), ("cpu", "0"), ("job", "node")];

    #[test]
    fn series_round_trip_and_share_symbols() {
        let mut builder = ChunkBuilder::default();
        builder.push(A.into_iter()).unwrap();
        builder.push(B.into_iter()).unwrap();
        let chunk = builder.finish();
        assert_eq!(chunk.len(), 2);
        assert_eq!(chunk.series(0).iter().collect::<Vec<_>>(), A);
        assert_eq!(chunk.series(1).iter().collect::<Vec<_>>(), B);
        assert_eq!(chunk.series(1).metric_name(), "cpu");
        assert_eq!(
            chunk.symbol_count(),
            6,
            "__name__, up, job, node, cpu, 0: `cpu` is one symbol as name and as value"
        );
        assert_eq!(chunk.series(0).stable_hash(), chunk.series(0).to_labels().stable_hash());
        assert!(builder.is_empty());
    }

    #[test]
    fn full_chunk_rejects_series_and_is_unchanged() {
        let mut builder = ChunkBuilder::default();
        for _ in 0..MAX_CHUNK_SERIES {
            builder.push(A.into_iter()).unwrap();
        }
        assert_eq!(builder.push(B.into_iter()), Err(ChunkFull));
        assert_eq!(builder.finish().len(), MAX_CHUNK_SERIES);
    }

    #[test]
    fn symbols_never_overflow() {
        let mut builder = ChunkBuilder::default();
        let wide: Vec<(String, String)> =
            (0..20_000).map(|i| (format!("n{i:05}"), format!("v{i}"))).collect();
        let series = || wide.iter().map(|(n, v)| (n.as_str(), v.as_str()));
        builder.push(series()).unwrap();
        assert_eq!(builder.push(series()), Err(ChunkFull), "the limit assumes that all symbols are new");
        assert_eq!(builder.finish().series(0).iter().count(), 20_000);
    }

    #[test]
    fn series_keep_their_family_metadata() {
        let family = |name: &str| Metadata { family: name.into(), ..Metadata::default() }.shared();
        let (up, cpu) = (family("up"), family("cpu"));
        let mut builder = ChunkBuilder::default();
        builder.push(A.into_iter()).unwrap();
        builder.push_with_metadata(B.into_iter(), Some(&cpu)).unwrap();
        builder.push_with_metadata(B.into_iter(), None).unwrap();
        builder.push_with_metadata(A.into_iter(), Some(&up)).unwrap();
        builder.push_with_metadata(B.into_iter(), Some(&cpu)).unwrap();
        builder.push(A.into_iter()).unwrap();
        let chunk = builder.finish();
        let families: Vec<Option<&str>> =
            chunk.iter().map(|series| Some(&*series.metadata()?.family)).collect();
        assert_eq!(families, [None, Some("cpu"), None, Some("up"), Some("cpu"), None]);
        assert_eq!(chunk.families().len(), 2);
        builder.push(A.into_iter()).unwrap();
        assert!(builder.finish().metadata(0).is_none(), "finish resets the builder");
    }

    #[test]
    fn chunk_ids_are_unique() {
        let mut builder = ChunkBuilder::default();
        assert_ne!(builder.finish().id(), builder.finish().id());
    }
}
