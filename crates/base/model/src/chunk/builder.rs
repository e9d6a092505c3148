//! Builds chunks, and derives a chunk from some rows of another.

use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use hashbrown::{DefaultHashBuilder, HashTable};

use super::{Chunk, MAX_CHUNK_SERIES, Origin, Row, RowSet, Shape, symbol_range};
use crate::metadata::Metadata;

/// The maximum number of symbols in a chunk, because symbols are 16-bit indexes.
const MAX_SYMBOLS: usize = u16::MAX as usize;
/// The maximum text capacity that a builder retains for the next chunk.
const MAX_RETAINED_TEXT_BYTES: usize = 256 << 10;
/// The maximum pair capacity that a builder retains: about twice what 512 series with 30 labels need.
const MAX_RETAINED_PAIRS: usize = 32 << 10;

/// Chunk IDs are unique within the process, so a cache can use them as keys without keeping the chunk alive.
static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// The chunk is full. The caller must finish it and add the series to the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkFull;

/// Builds a chunk series by series.
#[derive(Default)]
pub struct ChunkBuilder {
    text: String,
    symbol_ends: Vec<u32>,
    hasher: DefaultHashBuilder,
    /// The symbols by their text.
    lookup: HashTable<u16>,
    names: Vec<u16>,
    /// The start and the length of each list in `names`, by its content.
    name_lists: HashTable<(u32, u16)>,
    values: Vec<u16>,
    rows: Vec<Row>,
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
        let new_symbols = 2 * match labels.size_hint() {
            (min, Some(max)) if min == max => max,
            _ => labels.clone().count(),
        };
        if self.rows.len() >= MAX_CHUNK_SERIES || self.symbol_ends.len() + new_symbols > MAX_SYMBOLS {
            return Err(ChunkFull);
        }

        // Most strings are those of the previous series, and comparing is faster than a lookup.
        let (names_start, values_start) = match self.rows[..] {
            [.., before, last] => (last.names_start as usize, before.values_end as usize),
            _ => (0, 0),
        };
        for (position, (name, value)) in labels.enumerate() {
            let name = self.symbol(name, self.names.get(names_start + position).copied());
            let value = self.symbol(value, self.values.get(values_start + position).copied());
            self.names.push(name);
            self.values.push(value);
        }

        self.end_series();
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
        Ok(Symbol(self.symbol(text, None)))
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
        if self.rows.len() >= MAX_CHUNK_SERIES || 2 * labels.len() > MAX_SYMBOLS {
            return Err(ChunkFull);
        }

        self.names.extend(labels.iter().map(|(name, _)| name.0));
        self.values.extend(labels.iter().map(|(_, value)| value.0));
        self.end_series();
        self.set_last_metadata(metadata);
        Ok(())
    }

    fn set_last_metadata(&mut self, metadata: Option<&Arc<Metadata>>) {
        if let Some(metadata) = metadata {
            let family = self.family(metadata);
            self.row_families.resize(self.rows.len() - 1, 0);
            self.row_families.push(family);
        }
    }

    /// Returns the number of series.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether there are no series.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Builds the chunk and leaves the builder empty for reuse.
    pub fn finish(&mut self) -> Chunk {
        if !self.families.is_empty() {
            self.row_families.resize(self.rows.len(), 0);
        }
        // The buffers are copied instead of boxed, because an allocator need not release a vector's spare
        // capacity, and the next chunk can reuse the buffers.
        let shape = Shape {
            names: self.names.as_slice().into(),
            values: self.values.as_slice().into(),
            rows: self.rows.as_slice().into(),
            row_families: self.row_families.as_slice().into(),
        };
        let chunk = Chunk {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            text: self.text.as_str().into(),
            symbol_ends: self.symbol_ends.as_slice().into(),
            shape: crate::intern(shape),
            families: self.families.drain(..).collect(),
            hashes: OnceLock::new(),
            origin: None,
        };
        self.clear();
        chunk
    }

    /// Resets the builder. The buffers are kept unless unusually long or numerous labels enlarged them.
    fn clear(&mut self) {
        let largest = self.values.capacity().max(self.symbol_ends.capacity());
        if self.text.capacity() > MAX_RETAINED_TEXT_BYTES || largest > MAX_RETAINED_PAIRS {
            *self = Self::default();
        }
        self.text.clear();
        self.symbol_ends.clear();
        self.lookup.clear();
        self.names.clear();
        self.name_lists.clear();
        self.values.clear();
        self.rows.clear();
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

    /// Completes the series whose names and values were appended last.
    fn end_series(&mut self) {
        let Self { names, name_lists, hasher, .. } = self;
        let len = self.values.len() - self.rows.last().map_or(0, |row| row.values_end as usize);
        let start = names.len() - len;
        let list = |&(start, len): &(u32, u16)| &names[start as usize..][..usize::from(len)];

        let appended = (start as u32, len as u16);
        let entry = name_lists.entry(
            hasher.hash_one(list(&appended)),
            |other| list(other) == list(&appended),
            |other| hasher.hash_one(list(other)),
        );
        let shared = *entry.or_insert(appended).get();
        if shared != appended {
            names.truncate(start);
        }

        self.rows.push(Row { names_start: shared.0, values_end: self.values.len() as u32 });
    }

    /// Returns the symbol of `text`, which is probably `guess`.
    fn symbol(&mut self, text: &str, guess: Option<u16>) -> u16 {
        let is_equal =
            |symbol: &u16| self.text.as_bytes()[symbol_range(&self.symbol_ends, *symbol)] == *text.as_bytes();
        if let Some(symbol) = guess.filter(is_equal) {
            return symbol;
        }

        let hash = self.hasher.hash_one(text);
        if let Some(&symbol) = self.lookup.find(hash, is_equal) {
            return symbol;
        }

        let symbol = self.add_symbol(text);
        let rehash =
            |symbol: &u16| self.hasher.hash_one(&self.text[symbol_range(&self.symbol_ends, *symbol)]);
        self.lookup.insert_unique(hash, symbol, rehash);
        symbol
    }

    fn add_symbol(&mut self, text: &str) -> u16 {
        let symbol = self.symbol_ends.len() as u16; // bounded by MAX_SYMBOLS in the callers
        self.text.push_str(text);
        self.symbol_ends.push(self.text.len() as u32);
        symbol
    }
}

impl Chunk {
    /// Returns a chunk with only `rows`, in the same order. This copies the labels without comparing them,
    /// and caches can derive their results from those for this chunk.
    #[must_use]
    pub fn select(&self, rows: RowSet) -> Self {
        let mut builder = ChunkBuilder::default();
        builder.text.reserve(self.text.len());
        builder.values.reserve(self.shape.values.len());
        let mut copies: Vec<Option<u16>> = vec![None; self.symbol_count()];

        for series in rows.iter().map(|row| self.series(row)) {
            for (name, value) in series.symbols() {
                let mut copy = |symbol: u16| {
                    *copies[usize::from(symbol)]
                        .get_or_insert_with(|| builder.add_symbol(self.symbol(symbol)))
                };
                let name = copy(name);
                let value = copy(value);
                builder.names.push(name);
                builder.values.push(value);
            }
            builder.end_series();
            builder.set_last_metadata(series.metadata());
        }

        let mut selected = builder.finish();
        selected.origin = Some(Box::new(Origin { chunk: self.id, rows }));
        if let Some(hashes) = self.hashes.get() {
            selected.hashes = OnceLock::from(rows.iter().map(|row| hashes[row]).collect::<Box<[u32]>>());
        }
        selected
    }
}
