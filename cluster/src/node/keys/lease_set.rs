//! The leases of one component's keys. Leases of keys that it no longer discovers are closed, but retained
//! until another node takes the keys over or they end.

use key_map::PackedMap;

use crate::{
    claims::Lease,
    ownership::{KeyChanges, KeySet, KeySpec},
    slots::SlotNumber,
};

#[derive(Default)]
pub(super) struct LeaseSet {
    /// The keys that the component has discovered.
    discovered: KeySet,
    open: PackedMap<u64, Lease>,
    retained: PackedMap<u64, Lease>,
}

impl LeaseSet {
    /// Replaces the discovered keys and closes the leases of all others. Returns the differences.
    pub(super) fn set_discovered(&mut self, keys: KeySet) -> KeyChanges {
        let changes = self.discovered.replace(keys);
        for key in &changes.removed {
            if let Some(lease) = self.open.remove(key) {
                lease.close();
                self.retained.insert(*key, lease);
            }
        }
        changes
    }

    /// Returns the discovered keys.
    pub(super) fn discovered(&self) -> Vec<KeySpec> {
        self.discovered.specs()
    }

    /// Returns the interval of a key, or 0 if the component has not discovered it.
    pub(super) fn interval_ms(&self, key: u64) -> u64 {
        self.discovered.interval_ms(key).unwrap_or(0)
    }

    /// Replaces a key's lease. The lease is closed immediately if the key was returned but is no longer
    /// discovered.
    pub(super) fn open(&mut self, key: u64, lease: Lease) {
        self.close(key);
        if self.discovered.interval_ms(key).is_some() {
            self.open.insert(key, lease);
        } else {
            lease.close();
            self.retained.insert(key, lease);
        }
    }

    /// Closes a key's lease and returns the last slot that started.
    pub(super) fn close(&mut self, key: u64) -> Option<SlotNumber> {
        self.open.remove(&key).or_else(|| self.retained.remove(&key))?.close()
    }

    /// Closes all leases and returns their keys in order.
    pub(super) fn close_all(&mut self) -> Vec<u64> {
        let mut keys: Vec<u64> = self.open.keys().chain(self.retained.keys()).copied().collect();
        keys.sort_unstable();
        for key in &keys {
            self.close(*key);
        }
        keys
    }

    /// Returns the keys that may be scraped, in ascending order.
    pub(super) fn open_keys(&self) -> Vec<u64> {
        self.open.keys().copied().collect()
    }

    /// How many keys may be scraped.
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{claims::NodeLease, clock::Clock};

    fn lease() -> Lease {
        Lease::new(NodeLease::unbounded(Clock::system()), SlotNumber::FIRST, 1_000)
    }

    fn spec(key: u64) -> KeySpec {
        KeySpec { key, interval_ms: 1_000 }
    }

    #[test]
    fn undiscovered_key_closes_lease_and_keeps_last_slot() {
        let mut leases = LeaseSet::default();
        let one = lease();
        let other = lease();
        leases.set_discovered(KeySet::new(vec![spec(1), spec(2)]));
        leases.open(1, one.clone());
        leases.open(2, other.clone());
        assert!(one.begin(SlotNumber(7)) && leases.len() == 2);
        leases.set_discovered(KeySet::new(vec![spec(2)]));
        assert!(!one.begin(SlotNumber(8)) && other.begin(SlotNumber(8)));
        assert_eq!((leases.len(), leases.close(1), leases.close(1)), (1, Some(SlotNumber(7)), None));
    }

    #[test]
    fn lease_for_undiscovered_key_is_closed_immediately() {
        let mut leases = LeaseSet::default();
        let one = lease();
        leases.set_discovered(KeySet::new(vec![spec(2)]));
        leases.open(1, one.clone());
        assert!(!one.begin(SlotNumber(1)));
        assert_eq!((leases.len(), leases.close_all()), (0, vec![1]));
        assert!(leases.close_all().is_empty());
    }
}
