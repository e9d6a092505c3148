//! Identifies series by hash without decoding their labels, and assigns their routing keys.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_secret};

/// The number of routing keys, and so the maximum number of sample batches per request. It fits a 64-bit
/// progress mask, and covers the default maximum of 50 shards in `prometheus.remote_write`.
pub(super) const SOURCES: usize = remote_write::RECEIVED_SOURCES as usize;

/// The routing key of batches of a source.
pub(super) fn routing_key(source: u8) -> u64 {
    remote_write::FIRST_PUSH_SOURCE + u64::from(source)
}

/// A randomly keyed hash, so that a client cannot construct colliding label sets.
pub(super) struct SeriesHasher {
    secret: [u8; 192],
    multiplier: u128,
}

impl SeriesHasher {
    pub fn random() -> Self {
        let mut secret = [0; 192];
        rand::fill(&mut secret);
        Self { secret, multiplier: rand::random::<u128>() | 1 }
    }

    /// The hash of bytes.
    #[inline]
    pub fn hash_bytes(&self, bytes: &[u8]) -> u128 {
        xxh3_128_with_secret(bytes, &self.secret)
    }

    /// Extends the `hash` of a sequence with the element `next`.
    #[inline]
    pub fn combine(&self, hash: u128, next: u128) -> u128 {
        hash.wrapping_mul(self.multiplier).wrapping_add(next)
    }
}

/// The labels that assign a series to one of the [`SOURCES`]. The result does not depend on sender,
/// connection or encoding, so the samples of a series stay in order (see `model::Batch::source`). Series are
/// grouped by target, because they arrive and are cached together. Without an `instance` label, they are
/// grouped by metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RoutingLabels<'a> {
    pub job: &'a [u8],
    pub instance: &'a [u8],
    pub name: &'a [u8],
}

impl RoutingLabels<'_> {
    pub fn source(&self) -> u8 {
        let group_hash = if self.instance.is_empty() { xxh3_64(self.name) } else { !xxh3_64(self.instance) };
        let hash = xxh3_64(self.job).rotate_left(32) ^ group_hash;
        (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58) as u8
    }
}

/// Caches the source of the previous series, which usually has the same target as the next.
#[derive(Default)]
pub(super) struct LastRoute<'a> {
    labels: RoutingLabels<'a>,
    source: Option<u8>,
}

impl<'a> LastRoute<'a> {
    #[inline]
    pub fn source(&mut self, labels: RoutingLabels<'a>) -> u8 {
        let same = labels.instance == self.labels.instance
            && labels.job == self.labels.job
            && (!labels.instance.is_empty() || labels.name == self.labels.name);
        match self.source {
            Some(source) if same => source,
            _ => {
                self.labels = labels;
                *self.source.insert(labels.source())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(job: &'static str, instance: &'static str, name: &'static str) -> RoutingLabels<'static> {
        RoutingLabels { job: job.as_bytes(), instance: instance.as_bytes(), name: name.as_bytes() }
    }

    #[test]
    fn series_are_routed_by_target_or_metric_name() {
        assert_eq!(labels("j", "i:1", "a").source(), labels("j", "i:1", "b").source());
        let targets: Vec<String> = (0..1000).map(|n| format!("10.0.{}.{}:9100", n / 256, n % 256)).collect();
        let sources = targets
            .iter()
            .map(|target| RoutingLabels { job: b"node", instance: target.as_bytes(), name: b"up" }.source());
        let mut counts = [0; SOURCES];
        sources.for_each(|source| counts[usize::from(source)] += 1);
        assert!(counts.iter().all(|count| (1..=48).contains(count)), "{counts:?}");
        let metrics: std::collections::HashSet<u8> =
            ["a", "b", "c", "d", "e", "f"].map(|name| labels("", "", name).source()).into();
        assert!(metrics.len() > 1);
    }

    #[test]
    fn cached_route_matches_computed_route() {
        let mut last = LastRoute::default();
        for next in [
            labels("j", "i", "a"),
            labels("j", "i", "b"),
            labels("k", "i", "b"),
            labels("k", "", "b"),
            labels("k", "", "c"),
            labels("", "", ""),
        ] {
            assert_eq!(last.source(next), next.source(), "{next:?}");
        }
    }

    #[test]
    fn routing_is_stable_across_versions() {
        // A fixed test vector: after an upgrade, data on disk must be routed like new data.
        assert_eq!([labels("node", "10.0.0.1:9100", "up").source(), labels("", "", "up").source()], [60, 1]);
    }

    #[test]
    fn sequence_hash_depends_on_order_and_elements() {
        let hasher = SeriesHasher::random();
        let (a, b) = (hasher.hash_bytes(b"a"), hasher.hash_bytes(b"b"));
        let sequence = |parts: &[u128]| parts.iter().fold(0, |hash, part| hasher.combine(hash, *part));
        assert_ne!(sequence(&[a, b]), sequence(&[b, a]));
        assert_ne!(sequence(&[a]), sequence(&[a, b]));
        assert_eq!(hasher.hash_bytes(b"a"), a);
        assert_ne!(SeriesHasher::random().hash_bytes(b"a"), a, "the hash is randomly keyed");
    }
}
