//! A cache of series chunks. Relabeling results and encoding templates are cached per chunk, so reusing
//! chunks makes pushed series as cheap downstream as scraped ones.
//!
//! Senders split requests by size, so request boundaries shift every time. Chunk boundaries are therefore
//! content-defined: a chunk ends after a series whose key has certain bits clear. After a shifted request
//! boundary, the following chunks match the cache again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed};

use memory::Budget;
use model::{Chunk, Layout, MAX_CHUNK_SERIES};
use parking_lot::{Mutex, MutexGuard};

use super::identity::{SOURCES, SeriesHasher};
use super::parsed::{Row, Series};

/// The minimum number of series in a chunk, except at the end of a request.
const MIN_SERIES: usize = 32;
/// Above the minimum, one series in 64 ends a chunk, which gives 84 series on average. With shifting request
/// boundaries, 92% of the series are then in cached chunks. Doubling the length lowers that to 87%, and saves
/// 5% of the bytes downstream.
const END_MASK: u128 = 64 - 1;
/// The cache's capacity in bytes. Chunks that do not fit are rebuilt for each request.
const MAX_BYTES: usize = 256 << 20;
/// The capacity is also at most the memory limit divided by this.
const BUDGET_DIVISOR: usize = 8;
/// The memory charged per cached chunk for its map entry and headers.
const OVERHEAD: usize = 160;
/// Chunks that are unused for this many ticks (minutes) are evicted.
const IDLE_TICKS: u32 = 10;
/// The number of keys of once-seen chunks per source at which the set is rotated.
const MAX_SEEN: usize = 16 << 10;

/// The chunk cache of all sources.
pub(super) struct ChunkCache {
    budget: &'static Budget,
    sources: Box<[Mutex<SourceCache>]>,
    bytes: AtomicUsize,
    now: AtomicU32,
    cached_series: AtomicU64,
    new_series: AtomicU64,
}

/// Statistics of the chunk cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkStats {
    /// The total number of series found in cached chunks.
    pub cached: u64,
    /// The total number of series whose chunks had to be built.
    pub new: u64,
    /// The size of the cached chunks.
    pub bytes: usize,
}

/// Chunks of one source.
#[derive(Default)]
pub(super) struct SourceCache {
    chunks: HashMap<u128, CachedChunks>,
    layouts: HashMap<u128, (Arc<Layout>, u32)>,
    /// The keys of chunks seen once. Chunks at request boundaries rarely repeat, so a chunk is cached only on
    /// its second occurrence.
    seen: HashSet<u64>,
    seen_before: HashSet<u64>,
    last_rotation: u32,
}

struct CachedChunks {
    chunks: Box<[Arc<Chunk>]>,
    bytes: usize,
    last_used: u32,
}

/// A run of rows that makes a chunk, and its key.
pub(super) struct RowRun {
    pub len: usize,
    pub key: u128,
}

/// Returns the run that starts at the first of `rows`.
pub(super) fn next_run(rows: &[u32], all_rows: &[Row], series: &[Series], hasher: &SeriesHasher) -> RowRun {
    let mut key = 0;
    for (index, row) in rows.iter().enumerate().take(MAX_CHUNK_SERIES) {
        let series_key = series[all_rows[*row as usize].series as usize].key;
        key = hasher.combine(key, series_key);
        if index + 1 >= MIN_SERIES && (series_key >> 64) & END_MASK == 0 {
            return RowRun { len: index + 1, key };
        }
    }
    RowRun { len: rows.len().min(MAX_CHUNK_SERIES), key }
}

impl ChunkCache {
    pub fn new() -> Self {
        Self {
            budget: memory::budget(),
            sources: (0..SOURCES).map(|_| Mutex::default()).collect(),
            bytes: AtomicUsize::new(0),
            now: AtomicU32::new(0),
            cached_series: AtomicU64::new(0),
            new_series: AtomicU64::new(0),
        }
    }

    pub fn stats(&self) -> ChunkStats {
        ChunkStats {
            cached: self.cached_series.load(Relaxed),
            new: self.new_series.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
        }
    }

    /// Evicts idle chunks. Call it once per minute.
    pub fn tick(&self) {
        let now = self.now.fetch_add(1, Relaxed) + 1;
        for source in &self.sources {
            source.lock().sweep(now, &self.bytes);
        }
    }

    /// Locks the cache of one source for a request.
    pub fn lock_source(&self, source: u8) -> SourceGuard<'_> {
        SourceGuard {
            cache: self,
            source: self.sources[usize::from(source)].lock(),
            now: self.now.load(Relaxed),
            all_cached: true,
            key: 0,
        }
    }
}

impl SourceCache {
    fn sweep(&mut self, now: u32, bytes: &AtomicUsize) {
        self.layouts.retain(|_, (_, last_used)| now.wrapping_sub(*last_used) < IDLE_TICKS);
        self.chunks.retain(|_, entry| {
            let is_live = now.wrapping_sub(entry.last_used) < IDLE_TICKS;
            if !is_live {
                bytes.fetch_sub(entry.bytes, Relaxed);
            }
            is_live
        });
        if now.wrapping_sub(self.last_rotation) >= IDLE_TICKS {
            self.last_rotation = now;
            self.seen_before = std::mem::take(&mut self.seen);
        }
    }

    /// Records a chunk's key, and returns whether it was seen before.
    fn record_seen(&mut self, key: u128) -> bool {
        let key = (key >> 64) as u64;
        if self.seen.remove(&key) || self.seen_before.remove(&key) {
            return true;
        }
        if self.seen.len() >= MAX_SEEN {
            self.seen_before = std::mem::take(&mut self.seen);
        }
        self.seen.insert(key);
        false
    }
}

/// See [`ChunkCache::lock_source`].
pub(super) struct SourceGuard<'k> {
    cache: &'k ChunkCache,
    source: MutexGuard<'k, SourceCache>,
    now: u32,
    /// Whether all chunks so far were cached.
    all_cached: bool,
    /// The combined key of the chunks so far.
    key: u128,
}

impl SourceGuard<'_> {
    /// Appends the chunks of a run if it is cached, and returns whether it was.
    pub fn find(&mut self, run: &RowRun, hasher: &SeriesHasher, out: &mut Vec<Arc<Chunk>>) -> bool {
        let Some(entry) = self.source.chunks.get_mut(&run.key) else {
            self.all_cached = false;
            self.cache.new_series.fetch_add(run.len as u64, Relaxed);
            return false;
        };
        entry.last_used = self.now;
        out.extend_from_slice(&entry.chunks);
        self.key = hasher.combine(self.key, run.key);
        self.cache.cached_series.fetch_add(run.len as u64, Relaxed);
        true
    }

    /// Caches the chunks of a run if it was seen before and the cache has capacity.
    pub fn insert(&mut self, run: &RowRun, chunks: &[Arc<Chunk>]) {
        if !self.source.record_seen(run.key) {
            return;
        }
        let bytes =
            OVERHEAD + chunks.iter().map(|chunk| size_of::<Chunk>() + chunk.heap_bytes()).sum::<usize>();
        let budget = self.cache.budget;
        let capacity = MAX_BYTES.min(budget.share(BUDGET_DIVISOR));
        if self.cache.bytes.load(Relaxed) + bytes > capacity || !budget.admits_state() {
            return;
        }
        self.cache.bytes.fetch_add(bytes, Relaxed);
        if let Some(replaced) = self
            .source
            .chunks
            .insert(run.key, CachedChunks { chunks: chunks.into(), bytes, last_used: self.now })
        {
            self.cache.bytes.fetch_sub(replaced.bytes, Relaxed);
        }
    }

    /// Returns the layout of these chunks. If all are cached, it is shared with earlier requests that had the
    /// same chunks.
    pub fn layout(&mut self, chunks: Vec<Arc<Chunk>>) -> Arc<Layout> {
        if !self.all_cached {
            return Arc::new(Layout::new(chunks));
        }
        let entry = self.source.layouts.entry(self.key).or_insert_with(|| (Arc::new(Layout::new(chunks)), 0));
        entry.1 = self.now;
        entry.0.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::super::parsed::MetadataRefs;
    use super::*;
    use model::LayoutBuilder;

    fn run(key: u128) -> RowRun {
        RowRun { len: 1, key }
    }

    fn chunk() -> Arc<Chunk> {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "up")].into_iter()).unwrap();
        builder.finish().chunks()[0].clone()
    }

    /// Looks up a run, and builds it on a miss.
    fn lookup(cache: &ChunkCache, key: u128) -> (Arc<Chunk>, Arc<Layout>) {
        let hasher = SeriesHasher::random();
        let mut chunks = Vec::new();
        let mut guard = cache.lock_source(3);
        if !guard.find(&run(key), &hasher, &mut chunks) {
            chunks.push(chunk());
            guard.insert(&run(key), &chunks);
        }
        (chunks[0].clone(), guard.layout(chunks))
    }

    #[test]
    fn chunk_is_cached_on_second_occurrence() {
        let cache = ChunkCache::new();
        let key = 7 << 64;
        let chunks: Vec<_> = (0..4).map(|_| lookup(&cache, key)).collect();
        assert_ne!(chunks[0].0.id(), chunks[1].0.id());
        assert_eq!(chunks[1].0.id(), chunks[2].0.id());
        assert_eq!(chunks[2].0.id(), chunks[3].0.id());
        assert_eq!((cache.stats().cached, cache.stats().new), (2, 2));
        assert!(cache.stats().bytes > OVERHEAD);
    }

    #[test]
    fn cache_stays_within_the_memory_budget() {
        static BUDGET: Budget = Budget::new(80_000);
        let cache = ChunkCache { budget: &BUDGET, ..ChunkCache::new() };
        let fill = || {
            for key in 0..400_u128 {
                lookup(&cache, (key / 2) << 64);
            }
        };
        BUDGET.observe(80_000);
        fill();
        assert_eq!(cache.stats().bytes, 0);
        BUDGET.observe(0);
        fill();
        assert!((1..=10_000).contains(&cache.stats().bytes));
    }

    #[test]
    fn idle_chunks_are_evicted() {
        let cache = ChunkCache::new();
        for _ in 0..3 {
            lookup(&cache, 7 << 64);
        }
        for _ in 0..IDLE_TICKS - 1 {
            cache.tick();
        }
        lookup(&cache, 7 << 64);
        for _ in 0..IDLE_TICKS - 1 {
            cache.tick();
        }
        assert!(cache.stats().bytes > 0, "a lookup resets the idle time");
        cache.tick();
        assert_eq!(cache.stats().bytes, 0);
        assert!(cache.lock_source(3).source.layouts.is_empty());
    }

    #[test]
    fn one_off_chunks_do_not_accumulate() {
        let cache = ChunkCache::new();
        for key in 0..3 * MAX_SEEN as u128 {
            lookup(&cache, key << 64);
        }
        assert_eq!(cache.stats().bytes, 0);
        let guard = cache.lock_source(3);
        assert!(guard.source.seen.len() <= MAX_SEEN && guard.source.seen_before.len() <= MAX_SEEN);
    }

    /// Returns the lengths and keys of the chunks of a sequence of series, starting at index `from`.
    fn keys(series: &[Series], hasher: &SeriesHasher, from: usize) -> Vec<(usize, u128)> {
        let rows: Vec<Row> =
            (0..series.len()).map(|index| Row { value: 0.0, timestamp: 0, series: index as u32 }).collect();
        let order: Vec<u32> = (0..series.len() as u32).collect();
        let mut index = from;
        let mut keys = Vec::new();
        while index < order.len() {
            let run = next_run(&order[index..], &rows, series, hasher);
            index += run.len;
            keys.push((run.len, run.key));
        }
        keys
    }

    #[test]
    fn chunk_boundaries_realign_after_shift() {
        let hasher = SeriesHasher::random();
        let series = |n: u32| Series {
            key: hasher.hash_bytes(&n.to_le_bytes()),
            from: 0,
            to: 0,
            metadata_refs: MetadataRefs::default(),
            last_row: None,
            source: 0,
        };
        let all: Vec<Series> = (0..20_000).map(series).collect();
        let whole = keys(&all, &hasher, 0);
        assert!(whole.iter().all(|(len, _)| *len <= MAX_CHUNK_SERIES));
        assert!(whole[..whole.len() - 1].iter().all(|(len, _)| *len >= MIN_SERIES));
        let later = keys(&all, &hasher, 777);
        let common = later.iter().filter(|key| whole.contains(key)).count();
        // The boundaries realign at the first common one. The margin is wide so that the test is not flaky.
        assert!(common * 10 >= later.len() * 5, "{common} of {} chunks", later.len());
    }
}
