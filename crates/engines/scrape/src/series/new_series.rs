//! The series of a scrape that are not yet in the target's state, in body order.

use std::sync::Arc;

use exposition::LabelBuffer;
use hashbrown::HashTable;
use model::{Chunk, ChunkBuilder, Layout, Metadata, SeriesRef};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::error::SeriesError;

/// The memory per series in addition to its labels: 18 bytes in columns and 5 in a table, plus spare
/// capacity.
const SERIES_BYTES: usize = 40;

/// The exposed labels that name an object, in order of preference: a pod, and a cgroup of cAdvisor.
const OBJECT_LABELS: [&str; 2] = ["pod", "id"];

/// Identifies the object that a series describes. The series of an object tend to vanish together.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct ObjectId(u32);

impl ObjectId {
    /// Returns the default if the series names no object.
    pub(super) fn of(exposed: &LabelBuffer) -> Self {
        let mut values = OBJECT_LABELS.into_iter().filter_map(|label| exposed.get(label));
        let Some(name) = values.find(|value| !value.is_empty()) else { return Self::default() };

        let namespace = exposed.get("namespace").unwrap_or_default();
        Self(xxh3_64_with_seed(name.as_bytes(), xxh3_64(namespace.as_bytes())) as u32)
    }
}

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
    pub(super) objects: Vec<ObjectId>,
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

    /// Adds a series with its family's metadata. `len` is the text length for matching at the expected
    /// position, or 0 to disable that.
    pub(super) fn push(
        &mut self,
        (text, len): (&[u8], u16),
        labels: &LabelBuffer,
        object: ObjectId,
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
        self.objects.push(object);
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

    /// Returns the series as a layout whose rows are their numbers; only after [`NewSeries::finish`].
    pub(super) fn to_layout(&self) -> Layout {
        Layout::new(self.chunks.clone())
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
        self.objects.clear();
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
