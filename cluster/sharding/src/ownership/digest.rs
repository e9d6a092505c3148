//! An incrementally updated, order-independent digest of the discovered keys of all domains.
//!
//! Nodes exchange and compare digests to detect that they have discovered different keys.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::machine::Ownership;

/// A digest of a set of keys from any number of domains. Different sets collide with probability 2⁻⁶⁴.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KeysDigest {
    /// The number of keys.
    pub count: u64,
    /// The sum modulo 2⁶⁴ of the key hashes. Each hash is the 64-bit xxh3 of the key's eight little-endian
    /// bytes, seeded with the 64-bit xxh3 (seed 0) of the domain name.
    pub sum: u64,
}

impl KeysDigest {
    /// Returns the digest of the union of two disjoint sets.
    #[must_use]
    pub fn combine(self, other: Self) -> Self {
        Self { count: self.count.wrapping_add(other.count), sum: self.sum.wrapping_add(other.sum) }
    }
}

/// The digest of one domain's keys.
#[derive(Debug)]
pub(super) struct DomainDigest {
    seed: u64,
    keys: KeysDigest,
}

impl DomainDigest {
    pub(super) fn new(domain: &str) -> Self {
        Self { seed: xxh3_64(domain.as_bytes()), keys: KeysDigest::default() }
    }

    /// Adds a key that is not in the set.
    pub(super) fn add(&mut self, key: u64) {
        self.keys = self.keys.combine(KeysDigest { count: 1, sum: self.hash(key) });
    }

    /// Removes a key that is in the set.
    pub(super) fn remove(&mut self, key: u64) {
        // Digests combine by wrapping addition, so the negated digest of the key removes it.
        let negated = KeysDigest { count: 1_u64.wrapping_neg(), sum: self.hash(key).wrapping_neg() };
        self.keys = self.keys.combine(negated);
    }

    fn hash(&self, key: u64) -> u64 {
        xxh3_64_with_seed(&key.to_le_bytes(), self.seed)
    }
}

impl Ownership {
    /// Sets whether nodes with the same configuration are expected to discover the same keys in a known
    /// domain, which is the default.
    pub fn set_compared(&mut self, domain: &str, is_compared: bool) {
        if let Some(domain) = self.domains.get_mut(domain) {
            domain.is_compared = is_compared;
        }
    }

    /// Returns the digest of the keys that this node has discovered in the compared domains.
    #[must_use]
    pub fn keys_digest(&self) -> KeysDigest {
        let compared = self.domains.values().filter(|domain| domain.is_compared);
        compared.fold(KeysDigest::default(), |sum, domain| sum.combine(domain.digest.keys))
    }

    /// Returns the number of keys that this node has discovered in the other domains.
    #[must_use]
    pub fn uncompared_keys(&self) -> u64 {
        let uncompared = self.domains.values().filter(|domain| !domain.is_compared);
        uncompared.map(|domain| domain.digest.keys.count).sum()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ownership::{KeySpec, Now, Settings};

    const NOW: Now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000 };

    fn empty() -> Ownership {
        Ownership::new(Settings::new("test", "a", 1), NOW)
    }

    fn set(machine: &mut Ownership, domain: &str, keys: &[u64]) {
        let specs: Vec<KeySpec> = keys.iter().map(|key| KeySpec { key: *key, interval_ms: 1_000 }).collect();
        drop(machine.set_keys(NOW, domain, &specs));
    }

    #[test]
    fn digest_values_are_stable() {
        let mut machine = empty();
        assert_eq!(machine.keys_digest(), KeysDigest::default());
        set(&mut machine, "prometheus.scrape.a", &[1]);
        // Computed with an independent xxh3 implementation. All versions and architectures must agree.
        assert_eq!(machine.keys_digest(), KeysDigest { count: 1, sum: ONE_KEY_SUM });
        set(&mut machine, "prometheus.scrape.a", &[u64::MAX, 1, 1]);
        assert_eq!(machine.keys_digest(), KeysDigest { count: 2, sum: TWO_KEY_SUM });
    }

    const ONE_KEY_SUM: u64 = 6_732_370_012_066_546_525;
    const TWO_KEY_SUM: u64 = 16_565_456_204_773_565_401;

    #[test]
    fn digest_depends_on_domain() {
        let (mut one, mut other) = (empty(), empty());
        set(&mut one, "a", &[1, 2]);
        set(&mut other, "b", &[1, 2]);
        assert_ne!(one.keys_digest(), other.keys_digest());
        set(&mut other, "a", &[1, 2]);
        set(&mut other, "b", &[]);
        assert_eq!(one.keys_digest(), other.keys_digest());
    }

    proptest! {
        #[test]
        fn digest_depends_only_on_current_keys(
            steps in prop::collection::vec((prop::bool::ANY, prop::collection::vec(0..20_u64, 0..12)), 1..20)
        ) {
            let mut machine = empty();
            let mut fresh = empty();
            let mut last = [vec![], vec![]];
            for (second, keys) in steps {
                set(&mut machine, ["a", "b"][usize::from(second)], &keys);
                last[usize::from(second)] = keys;
            }
            last[0].reverse();
            set(&mut fresh, "b", &last[1]);
            set(&mut fresh, "a", &last[0]);
            prop_assert_eq!(machine.keys_digest(), fresh.keys_digest());
        }
    }
}
