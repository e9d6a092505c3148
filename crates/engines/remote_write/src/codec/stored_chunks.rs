//! The chunks of a file that is being read. With churn or pushed series, they can exceed the memory, so a
//! chunk that is no longer in use is read again on demand.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use memory::CachePolicy;
use model::Chunk;

use super::{DecompressionBudget, RecordContent, read};

/// All readers together keep decoded chunks up to the memory limit divided by this.
const CACHE_DIVISOR: usize = 16;

/// The memory of the chunks that all readers keep.
static CACHED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The chunks of one file, by number.
#[derive(Default)]
pub(super) struct StoredChunks {
    entries: HashMap<u32, Entry>,
    cached: Vec<CachedChunk>,
}

#[derive(Default)]
struct Entry {
    /// The offset of the latest intact copy.
    offset: u64,
    decoded: Weak<Chunk>,
}

/// Keeps a chunk alive, and with it the templates that encode it.
struct CachedChunk(Arc<Chunk>);

impl Drop for CachedChunk {
    fn drop(&mut self) {
        CACHED_BYTES.fetch_sub(self.0.heap_bytes(), Relaxed);
    }
}

impl StoredChunks {
    /// Records where the file has a chunk.
    pub(super) fn locate(&mut self, number: u32, offset: u64) {
        self.entries.entry(number).or_default().offset = offset;
    }

    /// Returns a chunk, or `None` if the file has no valid copy of it.
    pub(super) fn get(
        &mut self,
        number: u32,
        record_at: &mut dyn FnMut(u64) -> Option<Vec<u8>>,
    ) -> Option<Arc<Chunk>> {
        let entry = self.entries.get_mut(&number)?;
        if let Some(chunk) = entry.decoded.upgrade() {
            return Some(chunk);
        }

        let content = record_at(entry.offset)?;
        let Ok(RecordContent::Chunk(_, chunk)) = read(&content, &mut DecompressionBudget::for_disk()) else {
            return None;
        };
        let chunk = Arc::new(chunk);
        entry.decoded = Arc::downgrade(&chunk);

        let budget = memory::budget();
        if budget.cache_policy() == CachePolicy::Grow
            && CACHED_BYTES.load(Relaxed) < budget.share(CACHE_DIVISOR)
        {
            CACHED_BYTES.fetch_add(chunk.heap_bytes(), Relaxed);
            self.cached.push(CachedChunk(chunk.clone()));
        }
        Some(chunk)
    }
}
