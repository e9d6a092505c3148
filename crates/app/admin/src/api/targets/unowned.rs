//! Finds the known targets that no node reports as scraped.

use std::collections::HashMap;
use std::hash::Hash;

use model::labels::hash_pairs;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::pages::PoolTarget;
use crate::api::target_fields::TargetIdentity;

/// The identity of a target, as hashes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint {
    pool_and_key: u64,
    url_and_labels: u64,
}

impl Fingerprint {
    pub fn of_local((pool, target): &PoolTarget<'_>) -> Self {
        Self::new(pool, target.key, &target.url, scrape::redact_labels(&target.labels).stable_hash())
    }

    pub fn of_reported(target: &TargetIdentity<'_>) -> Self {
        let labels = hash_pairs(target.labels.iter().map(|(name, value)| (*name, *value)));
        Self::new(target.scrape_pool, target.claim_key(), target.scrape_url, labels)
    }

    fn new(pool: &str, key: u64, url: &str, labels_hash: u64) -> Self {
        Self {
            pool_and_key: xxh3_64_with_seed(pool.as_bytes(), key),
            url_and_labels: xxh3_64_with_seed(url.as_bytes(), labels_hash),
        }
    }
}

/// Counts the targets that other nodes scrape.
#[derive(Default)]
pub(super) struct ScrapedTargets(HashMap<Fingerprint, usize>);

impl ScrapedTargets {
    pub fn insert(&mut self, target: Fingerprint) {
        *self.0.entry(target).or_default() += 1;
    }

    /// Removes the scraped targets from `known`.
    ///
    /// Several targets may share a key, and nodes may have different labels for a target. For each target
    /// that the key's owner scrapes with other labels, one unmatched local target counts as scraped.
    pub fn retain_unowned<T>(mut self, known: &mut Vec<T>, fingerprint: impl Fn(&T) -> Fingerprint) {
        known.retain(|target| !consume_match(&mut self.0, &fingerprint(target)));

        let mut by_key: HashMap<u64, usize> = HashMap::new();
        for (target, remaining) in self.0.into_iter().filter(|(_, remaining)| *remaining > 0) {
            *by_key.entry(target.pool_and_key).or_default() += remaining;
        }
        known.retain(|target| !consume_match(&mut by_key, &fingerprint(target).pool_and_key));
    }
}

/// Decrements a count of scraped targets. Returns `false` if none is left to match.
fn consume_match<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: &K) -> bool {
    match counts.get_mut(key) {
        Some(remaining) if *remaining > 0 => {
            *remaining -= 1;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A target is a key and a letter that stands for its labels.
    fn unowned(active: &[(u64, char)], discovered: &[(u64, char)]) -> Vec<(u64, char)> {
        let fingerprint =
            |&(key, labels): &(u64, char)| Fingerprint::new("p", key, "http://h", labels.into());
        let mut scraped = ScrapedTargets::default();
        active.iter().for_each(|target| scraped.insert(fingerprint(target)));

        let mut known = discovered.to_vec();
        scraped.retain_unowned(&mut known, fingerprint);
        known
    }

    #[test]
    fn all_targets_of_an_unowned_key_are_unowned() {
        assert_eq!(unowned(&[(2, 'a')], &[(1, 'a'), (1, 'b'), (2, 'a')]), [(1, 'a'), (1, 'b')]);
    }

    #[test]
    fn only_targets_missing_on_the_keys_owner_are_unowned() {
        assert!(unowned(&[(1, 'b'), (1, 'a')], &[(1, 'a'), (1, 'b')]).is_empty());
        assert_eq!(unowned(&[(1, 'b')], &[(1, 'a'), (1, 'b')]), [(1, 'a')]);
    }

    #[test]
    fn target_with_other_labels_on_its_owner_is_owned() {
        assert!(unowned(&[(1, 'x'), (1, 'b')], &[(1, 'a'), (1, 'b')]).is_empty());
    }
}
