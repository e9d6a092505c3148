//! Shares equal values within the process, for as long as they are in use.

use std::any::{Any, TypeId};
use std::hash::{BuildHasher as _, Hash};
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use hashbrown::{DefaultHashBuilder, HashMap};

/// The table is sharded so that threads that intern different values rarely contend.
const SHARDS: usize = 16;
/// The minimum number of entries of a shard that triggers a sweep.
const MIN_SWEEP: usize = 64;

/// Returns the shared copy of `value`.
pub fn intern<T: Any + Hash + PartialEq + Send + Sync>(value: T) -> Arc<T> {
    static TABLE: LazyLock<Table> = LazyLock::new(Table::default);
    TABLE.intern(value)
}

#[derive(Default)]
struct Table {
    hasher: DefaultHashBuilder,
    shards: [Mutex<Shard>; SHARDS],
}

#[derive(Default)]
struct Shard {
    /// On a collision, the later value replaces the earlier one.
    by_hash: HashMap<u64, Weak<dyn Any + Send + Sync>>,
    /// The number of entries at which unused ones are removed.
    sweep_at: usize,
}

impl Table {
    fn intern<T: Any + Hash + PartialEq + Send + Sync>(&self, value: T) -> Arc<T> {
        let hash = self.hasher.hash_one((TypeId::of::<T>(), &value));
        // A panic cannot leave a shard half changed.
        let mut shard = self.shards[hash as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner);

        let existing = shard.by_hash.get(&hash).and_then(|weak| weak.upgrade()?.downcast::<T>().ok());
        if let Some(existing) = existing.filter(|existing| **existing == value) {
            return existing;
        }

        let shared = Arc::new(value);
        shard.insert(hash, Arc::<T>::downgrade(&shared));
        shared
    }
}

impl Shard {
    fn insert(&mut self, hash: u64, value: Weak<dyn Any + Send + Sync>) {
        if self.by_hash.len() >= self.sweep_at.max(MIN_SWEEP) {
            self.by_hash.retain(|_, value| value.strong_count() > 0);
            self.sweep_at = 2 * self.by_hash.len();
        }
        self.by_hash.insert(hash, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_in_use_are_kept() {
        let table = Table::default();
        let used = table.intern(0_u32);

        for number in 0..100_000_i32 {
            table.intern(number);
        }

        assert!(Arc::ptr_eq(&used, &table.intern(0)));
        assert!(table.shards.iter().all(|shard| shard.lock().unwrap().by_hash.len() <= MIN_SWEEP));
    }
}
