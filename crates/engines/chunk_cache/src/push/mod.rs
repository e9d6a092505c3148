//! The chunks of pushed series. Relabeling results and encoding templates are cached per chunk, so reusing
//! chunks makes pushed series as cheap downstream as scraped ones.
//!
//! Senders split requests by size, and add and omit series, so positions shift all the time. Chunk boundaries
//! are therefore content-defined: a run ends after a series whose key has certain bits clear. After a shift,
//! the following runs match the cache again.
//!
//! A run is admitted when it occurs for the second time. Series that never recur thus take no capacity, and
//! evict nothing.

mod seen;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use memory::{Budget, CachePolicy, Charge, ChargeKind};
use model::{Chunk, Layout, MAX_CHUNK_SERIES};
use parking_lot::Mutex;

use crate::{ENTRY_BYTES, layout_bytes, list_bytes};
use seen::SeenKeys;

/// The minimum number of series in a run, except at the end of a request.
const MIN_SERIES: usize = 32;
/// Above the minimum, one series in 64 ends a run, which gives 84 series on average. With shifting request
/// boundaries, 92% of the series are then in cached chunks. Doubling the length lowers that to 87%, and saves
/// 5% of the bytes downstream.
const END_MASK: u128 = 64 - 1;
/// The chunks take at most the memory limit divided by this. They outlive their series by the idle timeout, so
/// churn could otherwise leave nothing for the caches of other components.
const CHUNKS_DIVISOR: usize = 4;
/// The keys that were seen once take at most the memory limit divided by this. A key is less than a hundredth
/// of a typical run, so there is capacity for the keys of all runs that could be admitted.
const SEEN_DIVISOR: usize = 256;

/// The chunks that one component has built for its senders.
pub struct PushCache {
    budget: &'static Budget,
    /// Random, so that a sender cannot construct runs with equal keys.
    multiplier: u128,
    state: Mutex<State>,
}

/// Consecutive series that are cached together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The number of series.
    pub series: usize,
    key: Key,
}

/// Statistics of a [`PushCache`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PushCacheStats {
    /// The total number of series found in cached chunks.
    pub cached: u64,
    /// The total number of series whose chunks had to be built.
    pub new: u64,
    /// The size of the cached chunks.
    pub bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Key {
    /// The hash of the keys of a run's series.
    Run(u128),
    /// The hash of the IDs of a batch's chunks.
    Batch(u128),
}

struct State {
    entries: HashMap<Key, Entry>,
    seen: SeenKeys,
    stats: PushCacheStats,
    charge: Charge,
}

struct Entry {
    layout: Arc<Layout>,
    bytes: usize,
    /// The time of the first sweep after the last use.
    idle_since: Option<Instant>,
}

impl Default for PushCache {
    fn default() -> Self {
        Self::new(memory::budget())
    }
}

impl PushCache {
    /// Creates an empty cache that is charged to `budget`.
    #[must_use]
    pub fn new(budget: &'static Budget) -> Self {
        let state = State {
            entries: HashMap::new(),
            seen: SeenKeys::default(),
            stats: PushCacheStats::default(),
            charge: budget.charge(ChargeKind::Cache, 0),
        };
        Self { budget, multiplier: rand::random::<u128>() | 1, state: Mutex::new(state) }
    }

    /// Returns the run that starts at the first of these series. The key of a series must be a hash of
    /// everything that its chunk stores. Its upper half determines the boundaries.
    pub fn next_run(&self, series_keys: impl Iterator<Item = u128>) -> Run {
        let mut series = 0;
        let mut hash = 0;

        for series_key in series_keys.take(MAX_CHUNK_SERIES) {
            series += 1;
            hash = self.combine(hash, series_key);
            if series >= MIN_SERIES && (series_key >> 64) & END_MASK == 0 {
                break;
            }
        }
        Run { series, key: Key::Run(hash) }
    }

    /// Returns the series of a run if they are cached. Otherwise, the caller builds and
    /// [offers](Self::offer) them.
    pub fn find(&self, run: Run) -> Option<Arc<Layout>> {
        let mut state = self.state.lock();
        let found = state.find(run.key, self.budget.cache_policy());

        match found {
            Some(_) => state.stats.cached += run.series as u64,
            None => state.stats.new += run.series as u64,
        }
        found
    }

    /// Caches the series of a run if it was offered before and the budget allows it.
    pub fn offer(&self, run: Run, series: &Arc<Layout>) {
        self.admit(run.key, series, layout_bytes(series));
    }

    /// Returns the layout of these chunks, which is shared with earlier batches that had the same chunks.
    pub fn layout(&self, chunks: Vec<Arc<Chunk>>) -> Arc<Layout> {
        let key = Key::Batch(chunks.iter().fold(0, |hash, chunk| self.combine(hash, chunk.id().into())));
        let cached = self.state.lock().find(key, self.budget.cache_policy());

        let has_these_chunks = |layout: &Arc<Layout>| {
            layout.chunks().iter().map(|chunk| chunk.id()).eq(chunks.iter().map(|chunk| chunk.id()))
        };
        if let Some(layout) = cached.filter(has_these_chunks) {
            return layout;
        }

        // Only cached chunks recur, and their runs are charged for them.
        let layout = Arc::new(Layout::new(chunks));
        self.admit(key, &layout, list_bytes(&layout));
        layout
    }

    /// Evicts the entries that no lookup has used for `max_idle`, or all entries if memory is short. Call it
    /// periodically: idle time counts from the first call after the last use.
    pub fn sweep(&self, now: Instant, max_idle: Duration) {
        let mut state = self.state.lock();

        match self.budget.cache_policy() {
            CachePolicy::Grow | CachePolicy::Keep => state.evict_idle(now, max_idle),
            CachePolicy::Shrink | CachePolicy::Clear => state.clear(),
        }
    }

    /// Returns the statistics.
    #[must_use]
    pub fn stats(&self) -> PushCacheStats {
        self.state.lock().stats
    }

    fn admit(&self, key: Key, layout: &Arc<Layout>, heap_bytes: usize) {
        if self.budget.cache_policy() != CachePolicy::Grow {
            return;
        }

        let (Key::Run(hash) | Key::Batch(hash)) = key;
        let bytes = ENTRY_BYTES + heap_bytes;
        let mut state = self.state.lock();

        let is_recurring = state.seen.record(hash, self.budget.share(SEEN_DIVISOR));
        if is_recurring && state.stats.bytes + bytes <= self.budget.share(CHUNKS_DIVISOR) {
            state.remove(key);
            state.entries.insert(key, Entry { layout: layout.clone(), bytes, idle_since: None });
            state.stats.bytes += bytes;
        }
        state.update_charge();
    }

    /// Extends the `hash` of a sequence with the element `next`.
    fn combine(&self, hash: u128, next: u128) -> u128 {
        hash.wrapping_mul(self.multiplier).wrapping_add(next)
    }
}

impl State {
    fn find(&mut self, key: Key, policy: CachePolicy) -> Option<Arc<Layout>> {
        let found = self.entries.get_mut(&key).map(|entry| {
            entry.idle_since = None;
            entry.layout.clone()
        });

        match policy {
            CachePolicy::Grow | CachePolicy::Keep => {}
            CachePolicy::Shrink => self.remove(key),
            CachePolicy::Clear => self.clear(),
        }
        found
    }

    fn remove(&mut self, key: Key) {
        if let Some(entry) = self.entries.remove(&key) {
            self.stats.bytes -= entry.bytes;
            self.update_charge();
        }
    }

    fn evict_idle(&mut self, now: Instant, max_idle: Duration) {
        let evicted = self.entries.extract_if(|_, entry| {
            now.saturating_duration_since(*entry.idle_since.get_or_insert(now)) >= max_idle
        });
        self.stats.bytes -= evicted.map(|(_, entry)| entry.bytes).sum::<usize>();

        self.entries.shrink_to(2 * self.entries.len());
        self.seen.expire(now, max_idle);
        self.update_charge();
    }

    fn clear(&mut self) {
        self.entries = HashMap::new();
        self.seen = SeenKeys::default();
        self.stats.bytes = 0;
        self.update_charge();
    }

    fn update_charge(&mut self) {
        self.charge.resize(self.stats.bytes + self.seen.bytes());
    }
}
