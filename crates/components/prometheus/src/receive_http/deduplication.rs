//! Detects retried requests. A sender that got no response resends the same bytes, which must not be
//! forwarded twice. A bounded FIFO cache holds the hashes of accepted bodies.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// The cache's capacity: several minutes of requests from a few senders, in about a megabyte.
const CAPACITY: usize = 8192;

/// The written counts of a request, as reported to remote write 2.0 senders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WrittenCounts {
    pub samples: u64,
    pub histograms: u64,
    pub exemplars: u64,
    /// The number of rejected samples and histograms, if any part of the request was rejected.
    pub rejected: Option<u64>,
}

/// The cache of accepted requests.
pub(super) struct RequestCache {
    seed: u64,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    written: HashMap<u128, WrittenCounts>,
    order: VecDeque<u128>,
}

impl RequestCache {
    pub fn new() -> Self {
        Self { seed: rand::random(), entries: Mutex::default() }
    }

    /// Hashes a request body.
    pub fn key(&self, body: &[u8]) -> u128 {
        xxh3_128_with_seed(body, self.seed)
    }

    /// Returns the written counts of a request that was accepted before.
    pub fn get(&self, key: u128) -> Option<WrittenCounts> {
        self.entries.lock().written.get(&key).copied()
    }

    /// Records a forwarded request.
    pub fn insert(&self, key: u128, written: WrittenCounts) {
        let mut entries = self.entries.lock();
        if entries.written.insert(key, written).is_none() {
            entries.order.push_back(key);
        }
        if entries.order.len() > CAPACITY
            && let Some(oldest) = entries.order.pop_front()
        {
            entries.written.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: WrittenCounts = WrittenCounts { samples: 1, histograms: 2, exemplars: 3, rejected: None };

    #[test]
    fn accepted_requests_are_cached_by_body() {
        let cache = RequestCache::new();
        let (a, b) = (cache.key(b"a"), cache.key(b"b"));
        assert_ne!(a, b);
        cache.insert(a, WRITTEN);
        assert_eq!((cache.get(a), cache.get(b)), (Some(WRITTEN), None));
    }

    #[test]
    fn oldest_entries_are_evicted() {
        let cache = RequestCache::new();
        for key in 0..=CAPACITY as u128 {
            cache.insert(key, WRITTEN);
        }
        assert_eq!((cache.get(0), cache.get(1)), (None, Some(WRITTEN)));
        let entries = cache.entries.lock();
        assert_eq!((entries.written.len(), entries.order.len()), (CAPACITY, CAPACITY));
    }
}
