//! The keys that have occurred once, in two generations.

use std::time::{Duration, Instant};

use hashbrown::HashSet;

/// The memory of a key in a half-empty table.
const KEY_BYTES: usize = 20;

/// A bounded set of recent keys. A collision only admits an entry early, so half of each key suffices.
#[derive(Default)]
pub(super) struct SeenKeys {
    current: HashSet<u64>,
    previous: HashSet<u64>,
    /// The time of the first expiry check of the current generation.
    current_since: Option<Instant>,
}

impl SeenKeys {
    /// Returns whether the key was seen before. If not, records it, and forgets the older generation if both
    /// could otherwise exceed `max_bytes`.
    pub fn record(&mut self, key: u128, max_bytes: usize) -> bool {
        let key = (key >> 64) as u64 ^ key as u64;
        if self.current.remove(&key) || self.previous.remove(&key) {
            return true;
        }

        if 2 * KEY_BYTES * self.current.len() >= max_bytes {
            self.rotate();
        }
        self.current.insert(key);
        false
    }

    /// Forgets the keys that are older than `max_age`, some of them only after twice that time.
    pub fn expire(&mut self, now: Instant, max_age: Duration) {
        if now.saturating_duration_since(*self.current_since.get_or_insert(now)) >= max_age {
            self.rotate();
        }
    }

    /// Returns the memory of the tables.
    pub fn bytes(&self) -> usize {
        self.current.allocation_size() + self.previous.allocation_size()
    }

    fn rotate(&mut self) {
        self.previous = std::mem::take(&mut self.current);
        self.current_since = None;
    }
}
