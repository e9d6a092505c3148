//! The report that a node sends to the table author: its keys and their weights.

use std::collections::BTreeSet;

use prost::Message;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Table, Version};
use crate::Name;

/// The number of heaviest keys that a report lists; the others are reported as a sum. This is enough to
/// balance a node to a thousandth, and a hundredth of a cluster of 150 nodes with 15,000 targets.
pub const MAX_REPORTED_KEYS: usize = 1024;

/// A key that a node holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WeightedKey {
    /// The key's domain.
    pub domain: Name,
    /// The key.
    pub key: u64,
    /// Work per minute in a unit that the component defines, the same on all nodes (samples, for scrapes).
    /// `None` if not measured yet.
    pub weight: Option<u64>,
    /// Whether the current owner considers itself the proposed owner. If not, the key is about to move.
    pub is_proposed_owner: bool,
    /// The zone of the key's target, if it is known and contains a node.
    pub zone: Option<Name>,
}

/// The keys that a node holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The version of the table that the node uses.
    pub version: Version,
    /// Hash of the nodes of its ring.
    pub nodes: u64,
    /// The heaviest keys, and those listed in the table.
    pub keys: Vec<WeightedKey>,
    /// The estimated weight of all other keys, or 0 if none is measured.
    pub rest: u64,
    /// The highest load that fits into the node's memory, if that is known.
    pub capacity: Option<u64>,
}

impl Report {
    /// Builds the report of a node in `zone` that uses `table`. It lists all keys in the table, because a key
    /// that the next table omits returns to its ring position. Of the other keys, it lists the `limit`
    /// heaviest and up to `limit` that belong in another zone.
    pub fn new(table: &Table, nodes: u64, zone: Option<&str>, keys: Vec<WeightedKey>, limit: usize) -> Self {
        let mut unlisted_weight = 0;
        let mut listed: Vec<WeightedKey> = Vec::new();
        let mut others = keys;
        if others.len() > limit {
            listed.extend(others.extract_if(.., |key| table.assignment(&key.domain, key.key).is_some()));
        }

        if others.len() > limit {
            // Only the listed keys are sorted.
            others.select_nth_unstable_by_key(limit, heaviest_first);
            others[..limit].sort_unstable_by_key(heaviest_first);

            let mut misplaced: Vec<WeightedKey> =
                others.extract_if(limit.., |key| is_misplaced(key, zone)).collect();
            // Shuffle per table, so that keys that cannot move to their zones do not hide the rest.
            let epoch = table.version().epoch;
            misplaced.sort_by_cached_key(|key| xxh3_64_with_seed(&key.key.to_le_bytes(), epoch));
            others.extend(misplaced.drain(limit.min(misplaced.len())..));
            listed.append(&mut misplaced);

            unlisted_weight = estimated_weight(others.drain(limit..).as_slice());
        }

        listed.append(&mut others);
        Self { version: table.version(), nodes, keys: listed, rest: unlisted_weight, capacity: None }
    }

    /// Returns whether the report appears to omit unmeasured keys, so that the node's load is unknown. This
    /// happens after a node acquires many keys at once, until it has scraped them.
    pub(crate) fn omits_unmeasured(&self, table: &Table) -> bool {
        if self.rest != 0 || self.keys.len() < MAX_REPORTED_KEYS {
            return false;
        }

        let others = self.keys.iter().filter(|key| table.assignment(&key.domain, key.key).is_none());
        others.clone().any(|key| key.weight.is_none()) && others.count() >= MAX_REPORTED_KEYS
    }

    /// Returns the weight of the measured keys that are listed, and of the rest.
    pub fn load(&self) -> u64 {
        self.keys.iter().filter_map(|key| key.weight).sum::<u64>() + self.rest
    }

    /// Derives the capacity from the share of its memory for keys that the node needs now.
    #[must_use]
    pub fn with_utilization(self, utilization: f64) -> Self {
        let load = self.load();
        let is_known = utilization >= 1.0 || utilization > 0.0 && load > 0;

        Self { capacity: is_known.then(|| (load as f64 / utilization) as u64), ..self }
    }

    /// Encodes the report.
    pub fn encode(&self) -> Vec<u8> {
        let mut domains: Vec<wire::Domain> = Vec::new();
        let zones: BTreeSet<&str> = self.keys.iter().filter_map(|key| key.zone.as_deref()).collect();
        let zones: Vec<String> = zones.into_iter().map(String::from).collect();

        for key in &self.keys {
            let index = domains.iter().position(|domain| *domain.name == *key.domain).unwrap_or_else(|| {
                domains.push(wire::Domain { name: key.domain.to_string(), ..wire::Domain::default() });
                domains.len() - 1
            });

            domains[index].keys.push(key.key);
            // 0 means unmeasured, so a weight of 0 is encoded as 1.
            domains[index].weights.push(key.weight.map_or(0, |weight| weight.max(1)));
            domains[index].settled.push(key.is_proposed_owner);
            let zone = zones.iter().position(|zone| Some(&**zone) == key.zone.as_deref());
            domains[index].zones.push(zone.map_or(0, |index| index as u32 + 1));
        }

        let Version { epoch, digest } = self.version;
        wire::Report {
            epoch,
            digest,
            nodes: self.nodes,
            domains,
            rest: self.rest,
            zones,
            capacity: self.capacity,
        }
        .encode_to_vec()
    }

    /// Decodes a report. Returns `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let wire = wire::Report::decode(bytes).ok()?;
        let mut keys = Vec::with_capacity(wire.domains.iter().map(|domain| domain.keys.len()).sum());
        let names: Vec<Name> = wire.zones.into_iter().map(Name::from).collect();

        for domain in wire.domains {
            if domain.weights.len() != domain.keys.len() || domain.settled.len() != domain.keys.len() {
                return None;
            }

            let name = Name::from(domain.name);
            let mut zones = domain.zones.iter().map(|zone| names.get(zone.checked_sub(1)? as usize).cloned());
            for ((key, weight), is_proposed_owner) in
                domain.keys.into_iter().zip(domain.weights).zip(domain.settled)
            {
                keys.push(WeightedKey {
                    domain: name.clone(),
                    key,
                    weight: (weight > 0).then_some(weight),
                    is_proposed_owner,
                    zone: zones.next().flatten(),
                });
            }
        }

        Some(Self {
            version: Version { epoch: wire.epoch, digest: wire.digest },
            nodes: wire.nodes,
            keys,
            rest: wire.rest,
            capacity: wire.capacity,
        })
    }
}

/// Counts each unmeasured key as an average one. During the first interval, a node that has scraped more of its
/// keys would otherwise seem overloaded.
fn estimated_weight(keys: &[WeightedKey]) -> u64 {
    let measured = keys.iter().filter_map(|key| key.weight);
    let count = measured.clone().count() as u64;
    let total: u64 = measured.sum();

    total + total.checked_div(count).unwrap_or(0) * (keys.len() as u64 - count)
}

/// Returns the sort key that orders keys by descending weight.
fn heaviest_first(key: &WeightedKey) -> (std::cmp::Reverse<u64>, u64) {
    (std::cmp::Reverse(key.weight.unwrap_or(0)), key.key)
}

/// Returns whether the key is measured and belongs in another zone than `zone`.
fn is_misplaced(key: &WeightedKey, zone: Option<&str>) -> bool {
    key.weight.is_some() && key.zone.is_some() && key.zone.as_deref() != zone
}

mod wire {
    #[derive(Clone, PartialEq, Eq, prost::Message)]
    pub(super) struct Report {
        #[prost(uint64, tag = "1")]
        pub(super) epoch: u64,
        #[prost(fixed64, tag = "2")]
        pub(super) digest: u64,
        #[prost(fixed64, tag = "3")]
        pub(super) nodes: u64,
        #[prost(message, repeated, tag = "4")]
        pub(super) domains: Vec<Domain>,
        #[prost(uint64, tag = "5")]
        pub(super) rest: u64,
        #[prost(string, repeated, tag = "6")]
        pub(super) zones: Vec<String>,
        // Tag 7 is reserved.
        #[prost(uint64, optional, tag = "8")]
        pub(super) capacity: Option<u64>,
    }

    #[derive(Clone, PartialEq, Eq, prost::Message)]
    pub(super) struct Domain {
        #[prost(string, tag = "1")]
        pub(super) name: String,
        #[prost(fixed64, repeated, tag = "2")]
        pub(super) keys: Vec<u64>,
        #[prost(uint64, repeated, tag = "3")]
        pub(super) weights: Vec<u64>,
        #[prost(bool, repeated, tag = "4")]
        pub(super) settled: Vec<bool>,
        /// One-based indices into the report's zones, or 0 for no zone.
        #[prost(uint32, repeated, tag = "5")]
        pub(super) zones: Vec<u32>,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::Assignment;

    fn weighted_key(domain: &str, key: u64, weight: Option<u64>) -> WeightedKey {
        WeightedKey {
            domain: Name::from(domain),
            key,
            weight,
            is_proposed_owner: key.is_multiple_of(2),
            zone: (key == 1).then(|| domain.into()),
        }
    }

    #[test]
    fn report_round_trips() {
        let keys =
            vec![weighted_key("a", 1, Some(5)), weighted_key("a", 2, None), weighted_key("b", 1, Some(7))];
        let report =
            Report { version: Version { epoch: 3, digest: 4 }, nodes: 9, keys, rest: 11, capacity: Some(12) };
        assert_eq!(Report::decode(&report.encode()), Some(report));
        assert_eq!(Report::decode(b"\x07"), None);
    }

    #[test]
    fn load_does_not_depend_on_the_progress_of_the_first_interval() {
        for scraped in [20, 50, 100] {
            let keys = (0..100).map(|key| weighted_key("a", key, (key < scraped).then_some(7))).collect();

            assert_eq!(Report::new(&Table::default(), 0, None, keys, 10).load(), 700);
        }
    }

    #[test]
    fn keys_beyond_limit_are_reported_as_a_sum() {
        let keys = (0..10).map(|key| weighted_key("a", key, Some(key + 1))).collect();
        let assignment = Assignment { node: 0, backup: 0, weight: 2 };
        let assignments = [(Name::from("a"), [(1, assignment)].into())].into();
        let table = Table::next_after(Version::default(), "n", vec![Name::from("n")], assignments);
        let report = Report::new(&table, 0, None, keys, 3);
        assert_eq!(
            report.keys.iter().map(|key| key.key).collect::<Vec<_>>(),
            [1, 9, 8, 7],
            "one key is listed in the table"
        );
        assert_eq!((report.rest, report.load()), (26, 55));
    }
}
