//! A cache of series. An SDK exports the same series repeatedly, so their labels are built once, and
//! downstream components recognise them by their shared chunk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use model::{Chunk, ChunkBuilder, MAX_CHUNK_SERIES};
use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3;

use super::rows::Row;

/// Chunks, keyed by a hash of the identities of their series.
#[derive(Default)]
pub(super) struct ChunkCache(Mutex<HashMap<u64, (Arc<Chunk>, Instant)>>);

impl ChunkCache {
    /// Returns the chunks for these rows, in order.
    pub fn for_rows(&self, rows: &[Row<'_>]) -> Vec<Arc<Chunk>> {
        rows.chunks(MAX_CHUNK_SERIES).flat_map(|rows| self.get_or_build(rows)).collect()
    }

    fn get_or_build(&self, rows: &[Row<'_>]) -> Vec<Arc<Chunk>> {
        let mut hash = Xxh3::new();
        rows.iter().for_each(|row| hash.update(&row.identity.to_le_bytes()));
        let hash = hash.digest();
        if let Some((chunk, last_used)) = self.0.lock().get_mut(&hash) {
            *last_used = Instant::now();
            return vec![chunk.clone()];
        }
        let chunks = build_chunks(rows);
        if let [chunk] = &chunks[..] {
            self.0.lock().insert(hash, (chunk.clone(), Instant::now()));
        }
        chunks
    }

    /// Evicts the chunks that have not been used for the duration `max_idle`.
    pub fn sweep(&self, max_idle: Duration) {
        self.0.lock().retain(|_, (_, last_used)| last_used.elapsed() < max_idle);
    }
}

/// Builds the chunks for these rows: usually one, or more if the series have unusually many labels.
fn build_chunks(rows: &[Row<'_>]) -> Vec<Arc<Chunk>> {
    let mut chunks = Vec::new();
    let mut builder = ChunkBuilder::default();
    for row in rows {
        let labels = row.labels();
        if builder.push_with_metadata(labels.iter(), row.metadata.as_ref()).is_err() {
            chunks.push(Arc::new(builder.finish()));
            // One series always fits into an empty chunk, because the request size is limited.
            let _ = builder.push_with_metadata(labels.iter(), row.metadata.as_ref());
        }
    }
    chunks.push(Arc::new(builder.finish()));
    chunks
}
