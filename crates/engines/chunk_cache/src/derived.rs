//! Results that are derived from a shared, immutable source, such as a chunk or a layout.

use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use memory::{Budget, CachePolicy, Charge, ChargeKind};
use parking_lot::Mutex;

use crate::ENTRY_BYTES;

/// The minimum number of entries that triggers a sweep on insertion.
const MIN_SWEEP_ENTRIES: usize = 64;

/// Keeps one value for each live source. A value must not hold its own source, which would then never end.
///
/// When memory is scarce, existing entries stay and new ones are rejected. Scrapes access the cache
/// cyclically, so evicting the oldest entry would make every lookup miss.
pub struct DerivedCache<S, V> {
    budget: &'static Budget,
    table: Mutex<Table<S, V>>,
}

struct Table<S, V> {
    /// Keyed by the address of the source, which the weak reference keeps from being reused.
    entries: HashMap<usize, Entry<S, V>>,
    charge: Charge,
    sweep_at: usize,
}

struct Entry<S, V> {
    source: Weak<S>,
    value: Arc<V>,
    bytes: usize,
}

impl<S, V> Default for DerivedCache<S, V> {
    fn default() -> Self {
        Self::new(memory::budget())
    }
}

impl<S, V> DerivedCache<S, V> {
    /// Creates an empty cache that is charged to `budget`.
    #[must_use]
    pub fn new(budget: &'static Budget) -> Self {
        let charge = budget.charge(ChargeKind::Cache, 0);
        Self { budget, table: Mutex::new(Table { entries: HashMap::new(), charge, sweep_at: 0 }) }
    }

    /// Returns the value of `source`, if it is cached.
    pub fn get(&self, source: &Arc<S>) -> Option<Arc<V>> {
        let policy = self.budget.cache_policy();
        let mut table = self.table.lock();
        let value = table.entries.get(&address(source)).map(|entry| entry.value.clone());

        match policy {
            CachePolicy::Grow | CachePolicy::Keep => {}
            CachePolicy::Shrink => table.remove(address(source)),
            CachePolicy::Clear => table.clear(),
        }
        value
    }

    /// Sets the value of `source` if the budget allows it, and returns the value in any case. `heap_bytes` is
    /// the memory that the value owns.
    pub fn insert(&self, source: &Arc<S>, value: V, heap_bytes: usize) -> Arc<V> {
        let value = Arc::new(value);
        if self.budget.cache_policy() != CachePolicy::Grow {
            return value;
        }

        let mut table = self.table.lock();
        if table.entries.len() >= table.sweep_at.max(MIN_SWEEP_ENTRIES) {
            table.sweep();
        }

        let bytes = ENTRY_BYTES + size_of::<V>() + heap_bytes;
        let entry = Entry { source: Arc::downgrade(source), value: value.clone(), bytes };
        let replaced = table.entries.insert(address(source), entry);
        table.account(replaced.map_or(0, |entry| entry.bytes), bytes);
        value
    }

    /// Evicts the values of dropped sources, or all values if memory is short. Call it periodically, because
    /// an idle cache has no lookups that would do so.
    pub fn sweep(&self) {
        match self.budget.cache_policy() {
            CachePolicy::Grow | CachePolicy::Keep => self.table.lock().sweep(),
            CachePolicy::Shrink | CachePolicy::Clear => self.table.lock().clear(),
        }
    }
}

impl<S, V> Table<S, V> {
    fn remove(&mut self, address: usize) {
        if let Some(entry) = self.entries.remove(&address) {
            self.account(entry.bytes, 0);
        }
    }

    fn clear(&mut self) {
        self.entries = HashMap::new();
        self.charge.resize(0);
        self.sweep_at = 0;
    }

    fn sweep(&mut self) {
        let evicted = self.entries.extract_if(|_, entry| entry.source.strong_count() == 0);
        let freed = evicted.map(|(_, entry)| entry.bytes).sum();
        self.account(freed, 0);

        // Growth by a fraction keeps the amortized cost of an insertion constant, and dead entries few.
        let live = self.entries.len();
        self.sweep_at = live + live / 8;
        self.entries.shrink_to(2 * live.max(MIN_SWEEP_ENTRIES));
    }

    fn account(&mut self, freed: usize, allocated: usize) {
        self.charge.resize(self.charge.bytes() + allocated - freed);
    }
}

fn address<S>(source: &Arc<S>) -> usize {
    Arc::as_ptr(source).addr()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE_BYTES: usize = 1000;
    const CHARGED: usize = ENTRY_BYTES + size_of::<u32>() + VALUE_BYTES;

    /// Returns a cache with a value for each of `count` sources.
    fn filled(budget: &'static Budget, count: u32) -> (DerivedCache<u32, u32>, Vec<Arc<u32>>) {
        let cache = DerivedCache::new(budget);
        let sources = Vec::from_iter((0..count).map(Arc::new));

        for source in &sources {
            cache.insert(source, **source, VALUE_BYTES);
        }
        (cache, sources)
    }

    #[test]
    fn values_live_as_long_as_their_sources() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let (cache, mut sources) = filled(&BUDGET, 5000);
        assert!(sources.iter().all(|source| cache.get(source).as_ref() == Some(source)));

        sources.truncate(10);
        cache.insert(&sources[0], 7, VALUE_BYTES);
        cache.sweep();
        assert_eq!(cache.get(&sources[0]).as_deref(), Some(&7));
        assert_eq!(BUDGET.charged(ChargeKind::Cache), 10 * CHARGED);

        drop(cache);
        assert_eq!(BUDGET.charged(ChargeKind::Cache), 0);
    }

    #[test]
    fn short_lived_sources_neither_accumulate_nor_evict() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let (cache, steady) = filled(&BUDGET, 800);

        for number in 0..10_000 {
            cache.insert(&Arc::new(number), number, VALUE_BYTES);
            assert!(BUDGET.charged(ChargeKind::Cache) <= 900 * CHARGED);
        }
        assert!(steady.iter().all(|source| cache.get(source).is_some()));
    }

    #[test]
    fn cache_yields_as_usage_rises() {
        static BUDGET: Budget = Budget::new(100);
        let entries = || BUDGET.charged(ChargeKind::Cache) / CHARGED;
        let (cache, sources) = filled(&BUDGET, 3);

        BUDGET.observe(65);
        assert_eq!(*cache.insert(&Arc::new(9), 9, VALUE_BYTES), 9);
        assert_eq!((cache.get(&sources[0]).is_some(), entries()), (true, 3));

        BUDGET.observe(75);
        assert_eq!((cache.get(&sources[0]).is_some(), entries()), (true, 2));

        BUDGET.observe(85);
        assert_eq!((cache.get(&sources[0]).is_some(), entries()), (false, 0));
    }

    #[test]
    fn idle_cache_yields_at_the_next_sweep() {
        static BUDGET: Budget = Budget::new(100);
        let (cache, _sources) = filled(&BUDGET, 3);

        BUDGET.observe(70);
        cache.sweep();

        assert_eq!(BUDGET.charged(ChargeKind::Cache), 0);
    }
}
