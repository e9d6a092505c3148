//! The series of a scrape that are not yet in the target's state, in body order.

use std::sync::Arc;

use exposition::LabelBuffer;
use hashbrown::HashTable;
use model::{Chunk, ChunkBuilder, Metadata, SeriesRef, labels::hash_pairs};
use xxhash_rust::xxh3::xxh3_64;

use super::error::SeriesError;

/// The memory per series in addition to its labels: 18 bytes in columns and 5 in a table, plus spare
/// capacity.
const SERIES_BYTES: usize = 40;

/// New series, stored in chunks so that the first scrape of a target can use those chunks directly.
#[derive(Default)]
pub(super) struct NewSeries {
    open_chunk: ChunkBuilder,
    chunks: Vec<Arc<Chunk>>,
    /// The number of the first series of each chunk.
    starts: Vec<u32>,
    /// Numbers by their texts' hashes.
    by_text: HashTable<u32>,
    /// Heap of the finished chunks.
    chunk_bytes: usize,
    /// The text length of the series in the open chunk, which approximates its heap.
    open_bytes: usize,
    pub(super) texts: Vec<u64>,
    pub(super) lens: Vec<u16>,
    pub(super) ids: Vec<u32>,
    /// The row of the target's layout before which the series was found.
    pub(super) insert_before: Vec<u32>,
}

impl NewSeries {
    pub(super) fn len(&self) -> usize {
        self.texts.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    pub(super) fn find(&self, text: u64) -> Option<u32> {
        self.by_text.find(text, |number| self.texts[*number as usize] == text).copied()
    }

    /// Adds a series that was found before row `insert_before`, with its family's metadata. `len` is the text
    /// length for matching at the expected position, or 0 to disable that.
    pub(super) fn push(
        &mut self,
        (text, len): (&[u8], u16),
        labels: &LabelBuffer,
        insert_before: u32,
        family: Option<&Arc<Metadata>>,
    ) -> Result<(), SeriesError> {
        let number = self.len() as u32;
        if self.open_chunk.push_with_metadata(labels.iter(), family).is_err() {
            self.finish_chunk();
            // Label counts are bounded, so any series fits into an empty chunk.
            self.open_chunk
                .push_with_metadata(labels.iter(), family)
                .map_err(|_| SeriesError::TooManySeries)?;
        }
        self.open_bytes += text.len();
        let hash = xxh3_64(text);
        self.texts.push(hash);
        let texts = &self.texts;
        self.by_text.insert_unique(hash, number, |number| texts[*number as usize]);
        self.lens.push(len);
        self.ids.push(id(labels.iter()));
        self.insert_before.push(insert_before);
        Ok(())
    }

    /// Closes the last chunk, so that all series can be read.
    pub(super) fn finish(&mut self) {
        self.finish_chunk();
    }

    /// The chunks; only after [`NewSeries::finish`].
    pub(super) fn chunks(&self) -> &[Arc<Chunk>] {
        &self.chunks
    }

    /// A series by its number; only after [`NewSeries::finish`].
    pub(super) fn series(&self, number: u32) -> SeriesRef<'_> {
        let chunk = self.starts.partition_point(|start| *start <= number) - 1;
        self.chunks[chunk].series((number - self.starts[chunk]) as usize)
    }

    pub(super) fn clear(&mut self) {
        self.finish_chunk();
        self.chunks.clear();
        self.chunk_bytes = 0;
        self.starts.clear();
        self.by_text.clear();
        self.texts.clear();
        self.lens.clear();
        self.ids.clear();
        self.insert_before.clear();
    }

    fn finish_chunk(&mut self) {
        if !self.open_chunk.is_empty() {
            self.starts.push((self.len() - self.open_chunk.len()) as u32);
            let chunk = self.open_chunk.finish();
            self.chunk_bytes += chunk.heap_bytes();
            self.open_bytes = 0;
            self.chunks.push(Arc::new(chunk));
        }
    }

    /// Returns the approximate memory of all labels.
    pub(super) fn label_bytes(&self) -> usize {
        self.chunk_bytes + self.open_bytes
    }

    /// Returns the approximate memory use, excluding the labels of the open chunk. Reused buffers count only
    /// as far as they are filled.
    pub(super) fn bytes(&self) -> usize {
        self.chunk_bytes + SERIES_BYTES * self.len()
    }
}

/// Returns a short hash of a series' labels. Callers resolve collisions by comparing the labels.
pub(super) fn id<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> u32 {
    hash_pairs(labels) as u32
}
