//! Caches that let work on labels run once per series instead of once per sample.
//!
//! - [`DerivedCache`] keeps a result for as long as the chunk or layout from which it was derived exists.
//! - [`PushCache`] gives pushed series recurring chunks, so that such results can be reused for them too.
//!
//! Neither has a fixed size. They follow the live series, and yield to the memory budget as
//! [`memory::Budget::cache_policy`] specifies. Their callers must produce the same output without them.

mod derived;
mod push;

use model::{Chunk, Layout};

pub use derived::DerivedCache;
pub use push::{PushCache, PushCacheStats, Run};

/// The memory of a cache entry apart from its value: a slot in a half-empty table, and allocation headers.
const ENTRY_BYTES: usize = 128;

/// Returns the memory of a layout and its chunks. This is an upper bound: it includes the hashes that
/// duplicate detection may add, and the structure that similar chunks share.
#[must_use]
pub fn layout_bytes(layout: &Layout) -> usize {
    let chunks = layout.chunks().iter().map(|chunk| size_of::<Chunk>() + chunk.heap_bytes());

    list_bytes(layout) + chunks.sum::<usize>() + size_of::<u32>() * layout.len()
}

/// Returns the memory of a layout without its chunks.
fn list_bytes(layout: &Layout) -> usize {
    size_of::<Layout>() + size_of_val(layout.chunks())
}
