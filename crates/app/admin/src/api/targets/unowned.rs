//! Finds the known targets that no node reports as scraped.

use model::labels::hash_pairs;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::pages::PoolTarget;
use crate::api::target_fields::TargetIdentity;

/// The identity of a target, as hashes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
            pool_and_key: pool_and_key(pool, key),
            url_and_labels: xxh3_64_with_seed(url.as_bytes(), labels_hash),
        }
    }
}

fn pool_and_key(pool: &str, key: u64) -> u64 {
    xxh3_64_with_seed(pool.as_bytes(), key)
}

/// The targets that any node scrapes, sorted.
pub(super) struct ScrapedTargets(Vec<Fingerprint>);

impl ScrapedTargets {
    pub fn new(mut targets: Vec<Fingerprint>) -> Self {
        targets.sort_unstable();
        Self(targets)
    }

    /// Returns those of the `known` targets of a key that are not scraped. It reads them only if there are any.
    ///
    /// Nodes may have different labels for a target. For each target that the key's owner scrapes with other
    /// labels, one unmatched known target counts as scraped.
    pub fn unowned<T>(
        &self,
        pool: &str,
        key: u64,
        known: impl ExactSizeIterator<Item = T>,
        fingerprint: impl Fn(&T) -> Fingerprint,
    ) -> Vec<T> {
        let id = pool_and_key(pool, key);
        let following = &self.0[self.0.partition_point(|target| target.pool_and_key < id)..];
        let scraped = &following[..following.partition_point(|target| target.pool_and_key == id)];

        let missing = known.len().saturating_sub(scraped.len());
        if missing == 0 {
            return Vec::new();
        }

        let mut unmatched: Vec<T> =
            known.filter(|target| scraped.binary_search(&fingerprint(target)).is_err()).collect();
        unmatched.split_off(unmatched.len().saturating_sub(missing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A target is a key and a letter that stands for its labels.
    fn unowned(active: &[(u64, char)], discovered: &[(u64, char)]) -> Vec<(u64, char)> {
        let fingerprint =
            |&(key, labels): &(u64, char)| Fingerprint::new("p", key, "http://h", labels.into());
        let scraped = ScrapedTargets::new(active.iter().map(fingerprint).collect());

        let keys = discovered.chunk_by(|one, other| one.0 == other.0);
        keys.flat_map(|known| scraped.unowned("p", known[0].0, known.iter().copied(), fingerprint)).collect()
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
