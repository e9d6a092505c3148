//! The placement table: explicit key-to-node assignments, their versioning and their encoding.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::Name;

/// The maximum number of keys in a table, at 25 bytes each on the wire. A cluster of 150 nodes needs ten per
/// node.
pub(crate) const MAX_ASSIGNMENTS: usize = 1 << 17;

/// A key that weighs at least a share divided by this is always listed. Lighter keys balance well enough by
/// count.
pub(super) const HEAVY_DIVISOR: u64 = 64;

/// A table version. The greater version wins on every node. The default precedes the first table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// Grows by one with each table that is written.
    pub epoch: u64,
    /// A hash of the content. Distinguishes tables from two authors that could not see each other.
    pub digest: u64,
}

/// The assignment of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    /// Index of the node's name.
    pub node: u32,
    /// Index of the node that holds the key while the first one is not in the ring.
    pub backup: u32,
    /// The key's weight when the table was written. See [`super::WeightedKey`].
    pub weight: u64,
}

/// An immutable placement table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Table {
    version: Version,
    author: String,
    nodes: Vec<Name>,
    assignments: BTreeMap<Name, HashMap<u64, Assignment>>,
    /// The original encoding. It is forwarded unchanged, so that fields added by later versions keep the
    /// digest intact.
    encoded: Bytes,
}

/// An error decoding a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    #[error("the encoding is invalid")]
    Malformed,
    #[error("the table has lists of different lengths or refers to an unlisted node")]
    Inconsistent,
    #[error("the table has more than {MAX_ASSIGNMENTS} keys")]
    TooLarge,
}

impl Table {
    /// Creates the table that follows `previous`. Assignments refer to `nodes` by index.
    pub fn next_after(
        previous: Version,
        author: &str,
        nodes: Vec<Name>,
        assignments: BTreeMap<Name, HashMap<u64, Assignment>>,
    ) -> Self {
        let encoded = Bytes::from(to_wire(author, &nodes, &assignments).encode_to_vec());
        let version = Version { epoch: previous.epoch + 1, digest: xxh3_64(&encoded) };
        Self { version, author: author.to_owned(), nodes, assignments, encoded }
    }

    /// Returns the table's version.
    pub fn version(&self) -> Version {
        self.version
    }

    /// The name of the node that wrote it; empty before the first one.
    pub fn author(&self) -> &str {
        &self.author
    }

    /// Returns the node names that assignments refer to.
    pub fn nodes(&self) -> &[Name] {
        &self.nodes
    }

    /// Keys in the table.
    pub fn len(&self) -> usize {
        self.assignments.values().map(HashMap::len).sum()
    }

    /// Whether the ring alone places all keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the assignments of each domain.
    pub fn domains(&self) -> impl Iterator<Item = (&Name, &HashMap<u64, Assignment>)> {
        self.assignments.iter()
    }

    /// Returns a key's assignment, if the table lists it.
    pub fn assignment(&self, domain: &str, key: u64) -> Option<&Assignment> {
        self.assignments.get(domain)?.get(&key)
    }

    /// Returns whether two tables have the same assignments, ignoring author, version and weights.
    pub fn has_same_assignments(&self, other: &Self) -> bool {
        self.assignments_by_name() == other.assignments_by_name()
    }

    /// Returns the node and the backup of each key by name, because indices differ between tables.
    fn assignments_by_name(&self) -> BTreeMap<(&Name, u64), (&Name, &Name)> {
        let mut by_name = BTreeMap::new();
        for (domain, assignments) in &self.assignments {
            for (key, assignment) in assignments {
                let node = &self.nodes[assignment.node as usize];
                let backup = &self.nodes[assignment.backup as usize];
                by_name.insert((domain, *key), (node, backup));
            }
        }
        by_name
    }

    /// Returns the encoded table, without the version.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// Decodes the table of an epoch. The digest is computed locally.
    pub fn decode(epoch: u64, encoded: Bytes) -> Result<Self, TableError> {
        let wire = wire::Table::decode(encoded.clone()).map_err(|_| TableError::Malformed)?;
        if wire.domains.iter().map(|domain| domain.keys.len()).sum::<usize>() > MAX_ASSIGNMENTS {
            return Err(TableError::TooLarge);
        }

        let nodes: Vec<Name> = wire.nodes.iter().map(|name| Name::from(name.as_str())).collect();
        let domains = wire
            .domains
            .iter()
            .map(|domain| Ok((Name::from(domain.name.as_str()), domain.assignments(nodes.len())?)));
        let assignments = domains.collect::<Result<_, _>>()?;

        Ok(Self {
            version: Version { epoch, digest: xxh3_64(&encoded) },
            author: wire.author,
            nodes,
            assignments,
            encoded,
        })
    }
}

/// Converts to the wire format.
fn to_wire(
    author: &str,
    nodes: &[Name],
    assignments: &BTreeMap<Name, HashMap<u64, Assignment>>,
) -> wire::Table {
    let domains = assignments.iter().map(|(name, assignments)| domain_to_wire(name, assignments));
    wire::Table {
        author: author.to_owned(),
        nodes: nodes.iter().map(ToString::to_string).collect(),
        domains: domains.collect(),
    }
}

/// Converts a domain, sorted by key so that the encoding is deterministic.
fn domain_to_wire(name: &Name, assignments: &HashMap<u64, Assignment>) -> wire::Domain {
    let mut sorted: Vec<_> = assignments.iter().collect();
    sorted.sort_unstable_by_key(|(key, _)| **key);

    wire::Domain {
        name: name.to_string(),
        keys: sorted.iter().map(|(key, _)| **key).collect(),
        nodes: sorted.iter().map(|(_, assignment)| assignment.node).collect(),
        backups: sorted.iter().map(|(_, assignment)| assignment.backup).collect(),
        weights: sorted.iter().map(|(_, assignment)| assignment.weight).collect(),
    }
}

mod wire {
    use std::collections::HashMap;

    use super::{Assignment, TableError};

    #[derive(Clone, PartialEq, Eq, prost::Message)]
    pub(super) struct Table {
        #[prost(string, tag = "1")]
        pub(super) author: String,
        #[prost(string, repeated, tag = "2")]
        pub(super) nodes: Vec<String>,
        #[prost(message, repeated, tag = "3")]
        pub(super) domains: Vec<Domain>,
    }

    /// The assignments of one domain, as parallel arrays.
    #[derive(Clone, PartialEq, Eq, prost::Message)]
    pub(super) struct Domain {
        #[prost(string, tag = "1")]
        pub(super) name: String,
        #[prost(fixed64, repeated, tag = "2")]
        pub(super) keys: Vec<u64>,
        #[prost(uint32, repeated, tag = "3")]
        pub(super) nodes: Vec<u32>,
        #[prost(uint32, repeated, tag = "4")]
        pub(super) backups: Vec<u32>,
        #[prost(uint64, repeated, tag = "5")]
        pub(super) weights: Vec<u64>,
    }

    impl Domain {
        pub(super) fn assignments(&self, nodes: usize) -> Result<HashMap<u64, Assignment>, TableError> {
            let count = self.keys.len();
            let is_complete = [self.nodes.len(), self.backups.len(), self.weights.len()] == [count; 3];
            let has_known_nodes =
                self.nodes.iter().chain(&self.backups).all(|index| (*index as usize) < nodes);
            if !is_complete || !has_known_nodes {
                return Err(TableError::Inconsistent);
            }

            let assignments = (0..count).map(|index| Assignment {
                node: self.nodes[index],
                backup: self.backups[index],
                weight: self.weights[index],
            });
            Ok(self.keys.iter().copied().zip(assignments).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let assignments = |count: u64| {
            (0..count)
                .map(|key| (key, Assignment { node: (key % 2) as u32, backup: 1, weight: key * 100 }))
                .collect()
        };
        let domains = [(Name::from("a"), assignments(3)), (Name::from("b"), assignments(50))];
        Table::next_after(
            Version { epoch: 6, digest: 1 },
            "n0",
            vec![Name::from("n0"), Name::from("n1")],
            domains.into(),
        )
    }

    #[test]
    fn table_round_trips_with_version() {
        let table = table();
        assert_eq!((table.version().epoch, table.len()), (7, 53));
        assert_eq!(Table::decode(7, table.encoded().clone()).unwrap(), table);
        assert_eq!(table.assignment("b", 49), Some(&Assignment { node: 1, backup: 1, weight: 4_900 }));
        assert_eq!(table.assignment("c", 0), None);
    }

    #[test]
    fn versions_order_by_epoch_and_differ_by_author() {
        let first = table();
        let next = Table::next_after(first.version(), "n1", Vec::new(), BTreeMap::new());
        let other = Table::next_after(first.version(), "n2", Vec::new(), BTreeMap::new());
        assert!(next.version() > first.version() && other.version() > first.version());
        assert_ne!(next.version(), other.version());
    }

    #[test]
    fn invalid_table_is_rejected() {
        assert_eq!(Table::decode(1, Bytes::from_static(b"\xff\xff")), Err(TableError::Malformed));
        let decode_corrupted = |corrupt: fn(&mut wire::Table)| {
            let mut wire = wire::Table::decode(table().encoded().clone()).unwrap();
            corrupt(&mut wire);
            Table::decode(7, wire.encode_to_vec().into())
        };
        assert_eq!(decode_corrupted(|wire| wire.domains[0].nodes[0] = 2), Err(TableError::Inconsistent));
        assert_eq!(decode_corrupted(|wire| wire.domains[0].backups.clear()), Err(TableError::Inconsistent));
        assert_eq!(decode_corrupted(|wire| wire.domains[1].weights.push(1)), Err(TableError::Inconsistent));
        assert_eq!(
            decode_corrupted(|wire| wire.domains[1].keys = vec![0; MAX_ASSIGNMENTS + 1]),
            Err(TableError::TooLarge)
        );
    }
}
