//! Identifies series by hash without decoding their labels, and assigns their routing keys.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_secret};

/// The number of routing keys, and so the maximum number of sample batches per request. It fits a 64-bit
/// progress mask, and covers the default maximum of 50 shards in `prometheus.remote_write`.
pub(super) const SOURCES: usize = 64;

/// The routing key of batches of a source.
pub(super) fn routing_key(source: u8) -> u64 {
    remote_write::FIRST_PUSH_SOURCE + u64::from(source)
}

/// A randomly keyed hash, so that a client cannot construct colliding label sets.
pub(super) struct Identity {
    secret: [u8; 192],
    multiplier: u128,
}

impl Identity {
    pub fn random() -> Self {
        let mut secret = [0; 192];
        rand::fill(&mut secret);
        Self { secret, multiplier: rand::random::<u128>() | 1 }
    }

    /// The hash of bytes.
    #[inline]
    pub fn of(&self, bytes: &[u8]) -> u128 {
        xxh3_128_with_secret(bytes, &self.secret)
    }

    /// Extends the `hash` of a sequence with the element `next`.
    #[inline]
    pub fn then(&self, hash: u128, next: u128) -> u128 {
        hash.wrapping_mul(self.multiplier).wrapping_add(next)
    }
}

/// The labels that assign a series to one of the [`SOURCES`]. The result does not depend on sender,
/// connection or encoding, so the samples of a series stay in order (see `model::Batch::source`). Series are
/// grouped by target, because they arrive and are cached together. Without an `instance` label, they are
/// grouped by metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Place<'a> {
    pub job: &'a [u8],
    pub instance: &'a [u8],
    pub name: &'a [u8],
}

impl Place<'_> {
    pub fn source(&self) -> u8 {
        let within = if self.instance.is_empty() { xxh3_64(self.name) } else { !xxh3_64(self.instance) };
        let hash = xxh3_64(self.job).rotate_left(32) ^ within;
        (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58) as u8
    }
}

/// Caches the source of the previous series, which usually has the same target as the next.
#[derive(Default)]
pub(super) struct LastPlace<'a> {
    place: Place<'a>,
    source: Option<u8>,
}

impl<'a> LastPlace<'a> {
    #[inline]
    pub fn source(&mut self, place: Place<'a>) -> u8 {
        let same = place.instance == self.place.instance
            && place.job == self.place.job
            && (!place.instance.is_empty() || place.name == self.place.name);
        match self.source {
            Some(source) if same => source,
            _ => {
                self.place = place;
                *self.source.insert(place.source())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(job: &'static str, instance: &'static str, name: &'static str) -> Place<'static> {
        Place { job: job.as_bytes(), instance: instance.as_bytes(), name: name.as_bytes() }
    }

    #[test]
    fn series_are_routed_by_target_or_metric_name() {
        assert_eq!(place("j", "i:1", "a").source(), place("j", "i:1", "b").source());
        let targets: Vec<String> = (0..1000).map(|n| format!("10.0.{}.{}:9100", n / 256, n % 256)).collect();
        let ways = targets
            .iter()
            .map(|target| Place { job: b"node", instance: target.as_bytes(), name: b"up" }.source());
        let mut counts = [0; SOURCES];
        ways.for_each(|way| counts[usize::from(way)] += 1);
        assert!(counts.iter().all(|count| (1..=48).contains(count)), "{counts:?}");
        let metrics: std::collections::HashSet<u8> =
            ["a", "b", "c", "d", "e", "f"].map(|name| place("", "", name).source()).into();
        assert!(metrics.len() > 1);
    }

    #[test]
    fn cached_route_matches_computed_route() {
        let mut last = LastPlace::default();
        for next in [
            place("j", "i", "a"),
            place("j", "i", "b"),
            place("k", "i", "b"),
            place("k", "", "b"),
            place("k", "", "c"),
            place("", "", ""),
        ] {
            assert_eq!(last.source(next), next.source(), "{next:?}");
        }
    }

    #[test]
    fn routing_is_stable_across_versions() {
        // A fixed test vector: after an upgrade, data on disk must be routed like new data.
        assert_eq!([place("node", "10.0.0.1:9100", "up").source(), place("", "", "up").source()], [60, 1]);
    }

    #[test]
    fn sequence_hash_depends_on_order_and_elements() {
        let identity = Identity::random();
        let (a, b) = (identity.of(b"a"), identity.of(b"b"));
        let sequence = |parts: &[u128]| parts.iter().fold(0, |hash, part| identity.then(hash, *part));
        assert_ne!(sequence(&[a, b]), sequence(&[b, a]));
        assert_ne!(sequence(&[a]), sequence(&[a, b]));
        assert_eq!(identity.of(b"a"), a);
        assert_ne!(Identity::random().of(b"a"), a, "the hash is randomly keyed");
    }
}
