//! A chunk: up to 512 series whose labels share a symbol table.
//!
//! Chunks are immutable and shared. Results that depend only on labels, such as relabeling and encoded
//! templates, are cached per chunk, so a change to one series invalidates only one chunk.

mod builder;
mod row_set;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use xxhash_rust::xxh3::xxh3_64;

pub use builder::{ChunkBuilder, ChunkFull, Symbol};
pub use row_set::RowSet;

use crate::labels::{self, Labels};
use crate::metadata::Metadata;

/// The maximum number of series in a chunk. It is small enough that replacing a chunk is cheap, and large
/// enough to amortize the fixed cost.
pub const MAX_CHUNK_SERIES: usize = 512;

/// Up to [`MAX_CHUNK_SERIES`] series.
pub struct Chunk {
    id: u64,
    /// The concatenated symbols. Symbol `s` is `text[ends[s-1]..ends[s]]`.
    text: Box<str>,
    symbol_ends: Box<[u32]>,
    shape: Arc<Shape>,
    /// The metadata of the series' families.
    families: Box<[Arc<Metadata>]>,
    hashes: OnceLock<Box<[u32]>>,
    origin: Option<Box<Origin>>,
}

/// Which symbols each series has. Symbols are numbered in their order of appearance, so the replicas of an
/// application share this part, although their strings differ.
#[derive(PartialEq, Hash)]
struct Shape {
    /// The distinct lists of label names, concatenated. Most series share theirs.
    names: Box<[u16]>,
    /// The label values of all series, concatenated.
    values: Box<[u16]>,
    rows: Box<[Row]>,
    /// For each row, the index in `families` plus one, or 0 without metadata. Empty if no row has metadata.
    row_families: Box<[u16]>,
}

/// The location of a series' labels.
#[derive(Clone, Copy, PartialEq, Hash)]
struct Row {
    names_start: u32,
    /// The values start at the end of those of the previous row.
    values_end: u32,
}

/// The arguments of the [`Chunk::select`] that created a chunk.
pub(crate) struct Origin {
    /// The ID of the original chunk.
    pub chunk: u64,
    pub rows: RowSet,
}

#[inline]
fn symbol_range(symbol_ends: &[u32], symbol: u16) -> Range<usize> {
    let index = usize::from(symbol);
    let start = if index == 0 { 0 } else { symbol_ends[index - 1] };
    start as usize..symbol_ends[index] as usize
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
        self.shape.rows.len()
    }

    /// Returns whether there are no series.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.shape.rows.is_empty()
    }

    /// Returns the series in `row`. Panics if the row is out of bounds.
    #[must_use]
    #[inline]
    pub fn series(&self, row: usize) -> SeriesRef<'_> {
        let values_start = if row == 0 { 0 } else { self.shape.rows[row - 1].values_end };
        let Row { names_start, values_end } = self.shape.rows[row];

        let values = &self.shape.values[values_start as usize..values_end as usize];
        let names = &self.shape.names[names_start as usize..][..values.len()];
        SeriesRef { chunk: self, row: row as u16, names, values }
    }

    /// Returns the family metadata of the series in `row`, if the target exposed any.
    #[must_use]
    pub fn metadata(&self, row: usize) -> Option<&Arc<Metadata>> {
        let number = usize::from(*self.shape.row_families.get(row)?);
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

    /// Returns a 32-bit hash of each row's labels, which is computed on first use.
    pub(crate) fn hashes(&self) -> &[u32] {
        self.hashes.get_or_init(|| {
            let symbols = 0..self.symbol_count() as u16;
            let symbol_hashes: Vec<u64> =
                symbols.map(|symbol| xxh3_64(self.symbol(symbol).as_bytes())).collect();

            // The rotation distinguishes a name from a value.
            let hash_label = |(name, value): (u16, u16)| {
                let name = symbol_hashes[usize::from(name)].rotate_left(32) | 1;
                name.wrapping_mul(symbol_hashes[usize::from(value)])
            };
            let sums = self.iter().map(|series| series.symbols().map(hash_label).fold(0, u64::wrapping_add));
            sums.map(|sum| (sum >> 32) as u32).collect()
        })
    }

    pub(crate) fn origin(&self) -> Option<&Origin> {
        self.origin.as_deref()
    }

    /// Returns the number of distinct strings. Valid symbols are `0..symbol_count()`.
    #[must_use]
    pub fn symbol_count(&self) -> usize {
        self.symbol_ends.len()
    }

    /// Returns the text of a symbol. Panics if the symbol is out of bounds.
    #[must_use]
    #[inline]
    pub fn symbol(&self, symbol: u16) -> &str {
        &self.text[symbol_range(&self.symbol_ends, symbol)]
    }

    /// Returns the heap usage in bytes, excluding the shared metadata. The shape counts in full, because
    /// any change can end its sharing.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let indexes = size_of_val(&*self.symbol_ends)
            + size_of_val(&*self.shape.names)
            + size_of_val(&*self.shape.values)
            + size_of_val(&*self.shape.rows);
        let hashes = 4 * self.hashes.get().map_or(0, |hashes| hashes.len());
        self.text.len()
            + indexes
            + size_of::<Arc<Metadata>>() * self.families.len()
            + 2 * self.shape.row_families.len()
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
    names: &'a [u16],
    values: &'a [u16],
}

impl<'a> SeriesRef<'a> {
    /// Iterates over the labels in name order, including `__name__`.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&'a str, &'a str)> + Clone + use<'a> {
        let chunk = self.chunk;
        self.symbols().map(move |(name, value)| (chunk.symbol(name), chunk.symbol(value)))
    }

    /// The (name, value) symbols of the labels in name order.
    #[inline]
    pub fn symbols(&self) -> impl ExactSizeIterator<Item = (u16, u16)> + Clone + use<'a> {
        self.names.iter().copied().zip(self.values.iter().copied())
    }

    /// Returns the chunk to which the symbols refer.
    #[must_use]
    pub fn chunk(&self) -> &'a Chunk {
        self.chunk
    }

    /// Returns whether another series of the same chunk has the same label names. A chunk stores each list of
    /// names once, so this compares no strings.
    #[must_use]
    #[inline]
    pub fn shares_names_with(&self, other: SeriesRef<'_>) -> bool {
        std::ptr::eq(self.names, other.names)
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
    fn replicas_share_their_shape_and_keep_their_labels() {
        let labels = |pod| [("job", "app"), ("pod", pod)];
        let [a, b, named_like_job] = ["a", "b", "app"].map(|pod| {
            let mut builder = ChunkBuilder::default();
            builder.push(labels(pod).into_iter()).unwrap();
            builder.finish()
        });

        assert!(Arc::ptr_eq(&a.shape, &b.shape));
        assert!(b.series(0).iter().eq(labels("b")));
        assert!(named_like_job.series(0).iter().eq(labels("app")));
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
    fn selection_has_no_strings_or_families_of_other_rows() {
        let family = |name: &str| Metadata { family: name.into(), ..Metadata::default() }.shared();
        let mut builder = ChunkBuilder::default();
        builder.push_with_metadata(B.into_iter(), Some(&family("cpu"))).unwrap();
        builder.push(std::iter::empty()).unwrap();
        builder.push_with_metadata(A.into_iter(), Some(&family("up"))).unwrap();
        let chunk = builder.finish();

        let selected = chunk.select((1..3).collect());

        assert_eq!(selected.series(0).iter().count(), 0);
        assert_eq!(selected.series(1).iter().collect::<Vec<_>>(), A);
        assert_eq!(selected.symbol_count(), 4);
        assert_eq!(selected.families(), [family("up")]);
        assert_eq!(selected.hashes(), &chunk.hashes()[1..]);
    }

    #[test]
    fn chunk_ids_are_unique() {
        let mut builder = ChunkBuilder::default();
        assert_ne!(builder.finish().id(), builder.finish().id());
    }
}
