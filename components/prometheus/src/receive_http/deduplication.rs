//! Detects retried requests. A sender that got no response resends the same bytes, which must not be
//! forwarded twice. A bounded FIFO cache holds the hashes of accepted bodies.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// The cache's capacity: several minutes of requests from a few senders, in about a megabyte.
const MAX_KNOWN: usize = 8192;

/// The written counts of a request, as reported to remote write 2.0 senders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Written {
    pub samples: u64,
    pub histograms: u64,
    pub exemplars: u64,
    /// The number of rejected samples and histograms, if any part of the request was rejected.
    pub rejected: Option<u64>,
}

/// The cache of accepted requests.
pub(super) struct Deduplication {
    seed: u64,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    written: HashMap<u128, Written>,
    order: VecDeque<u128>,
}

impl Deduplication {
    pub fn new() -> Self {
        Self { seed: rand::random(), known: Mutex::default() }
    }

    /// Hashes a request body.
    pub fn key(&self, body: &[u8]) -> u128 {
        xxh3_128_with_seed(body, self.seed)
    }

    /// Returns the written counts of a request that was accepted before.
    pub fn taken(&self, key: u128) -> Option<Written> {
        self.known.lock().written.get(&key).copied()
    }

    /// Records a forwarded request.
    pub fn note_taken(&self, key: u128, written: Written) {
        let mut known = self.known.lock();
        if known.written.insert(key, written).is_none() {
            known.order.push_back(key);
        }
        if known.order.len() > MAX_KNOWN
            && let Some(oldest) = known.order.pop_front()
        {
            known.written.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: Written = Written { samples: 1, histograms: 2, exemplars: 3, rejected: None };

    #[test]
    fn accepted_requests_are_cached_by_body() {
        let deduplication = Deduplication::new();
        let (a, b) = (deduplication.key(b"a"), deduplication.key(b"b"));
        assert_ne!(a, b);
        deduplication.note_taken(a, WRITTEN);
        assert_eq!((deduplication.taken(a), deduplication.taken(b)), (Some(WRITTEN), None));
    }

    #[test]
    fn oldest_entries_are_evicted() {
        let deduplication = Deduplication::new();
        for key in 0..=MAX_KNOWN as u128 {
            deduplication.note_taken(key, WRITTEN);
        }
        assert_eq!((deduplication.taken(0), deduplication.taken(1)), (None, Some(WRITTEN)));
        let known = deduplication.known.lock();
        assert_eq!((known.written.len(), known.order.len()), (MAX_KNOWN, MAX_KNOWN));
    }
}
