//! Determines the proposed owner of a key: the table's entry if there is one, otherwise the ring's. Each
//! further replica of a key is placed on a different node.

use std::collections::{BTreeMap, HashMap};

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::{Assignment, Rank, Table};
use crate::Name;
use crate::ring::Ring;

/// The basis of a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Basis {
    /// The key's position on the ring.
    Ring,
    /// The table names this node.
    Table,
    /// The node in the table is absent, and this node is its backup.
    Backup,
    /// The preferred node has not discovered the key, and this is the next node that has.
    Fallback,
}

/// A node's index in the ring, and the basis for selecting it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NodeChoice {
    node: u32,
    basis: Basis,
}

/// The placement of a key. Computed only when the ring or table changes, because a lookup in a large ring
/// misses the CPU cache.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KeyPlacement {
    /// The index of the proposed owner, if any.
    pub(crate) owner: Option<u32>,
    /// `None` for the first replica, which is the only one of most keys.
    replica: Option<Box<FurtherReplica>>,
}

/// What places a replica other than the first.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FurtherReplica {
    rank: u32,
    lower_rank_owners: Box<[u32]>,
}

impl KeyPlacement {
    /// Returns the replica number.
    fn rank(&self) -> u32 {
        self.replica.as_ref().map_or(0, |replica| replica.rank)
    }

    /// Returns the proposed owners of the lower-ranked replicas. They are the last choice for this replica.
    fn lower_rank_owners(&self) -> &[u32] {
        self.replica.as_ref().map(|replica| &*replica.lower_rank_owners).unwrap_or_default()
    }

    /// Returns the nodes that hold this replica beside another one if no other node has discovered the key.
    /// A replica for which the cluster is too small has none.
    pub(crate) fn last_resorts(&self) -> impl Iterator<Item = usize> {
        self.lower_rank_owners().iter().filter(|_| self.owner.is_some()).map(|node| *node as usize)
    }
}

/// Ring and table for one set of nodes.
#[derive(Debug)]
pub struct Proposal {
    ring: Ring,
    /// The zone of each ring node, if it reported one.
    zones: Vec<Option<Name>>,
    choices: HashMap<Name, HashMap<u64, NodeChoice>>,
}

/// Returns the assigned node, or its backup if the node has left. `ring_indexes` has the ring index of each
/// node of the table.
fn choose_node(assignment: &Assignment, ring_indexes: &[Option<u32>]) -> Option<NodeChoice> {
    if let Some(node) = ring_indexes[assignment.node as usize] {
        return Some(NodeChoice { node, basis: Basis::Table });
    }

    let node = ring_indexes[assignment.backup as usize]?;
    Some(NodeChoice { node, basis: Basis::Backup })
}

impl Proposal {
    pub(crate) fn new(ring: Ring, zones: &BTreeMap<Name, Name>, table: &Table) -> Self {
        // The ring index of each node of the table, unless the node has left.
        let nodes: Vec<Option<u32>> = table
            .nodes()
            .iter()
            .map(|name| ring.nodes().binary_search(name).ok().and_then(|index| u32::try_from(index).ok()))
            .collect();

        let choices = table.domains().map(|(domain, assignments)| {
            let choices = assignments
                .iter()
                .filter_map(|(key, assignment)| Some((*key, choose_node(assignment, &nodes)?)));
            (domain.clone(), choices.collect())
        });
        let choices = choices.collect();

        let zones = ring.nodes().iter().map(|name| zones.get(name).cloned()).collect();
        Self { zones, choices, ring }
    }

    /// Returns the ring.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// Returns the zone of each node by name.
    pub fn zones(&self) -> BTreeMap<Name, Name> {
        let named = self.ring.nodes().iter().zip(&self.zones);
        named.filter_map(|(name, zone)| Some((name.clone(), zone.clone()?))).collect()
    }

    /// Returns a hash of the node names and zones. Nodes with the same hash and table compute the same
    /// proposal.
    pub fn nodes_hash(&self) -> u64 {
        let mut hash = Xxh3::new();
        for (name, zone) in self.ring.nodes().iter().zip(&self.zones) {
            hash.update(name.as_bytes());
            hash.update(&[0xff]);
            hash.update(zone.as_deref().unwrap_or_default().as_bytes());
            hash.update(&[0xff]);
        }
        hash.digest()
    }

    /// Returns the placement of a key.
    pub(crate) fn key_placement(&self, domain: &str, key: u64) -> KeyPlacement {
        let rank = Rank::parse(domain);
        if rank.number == 0 {
            return KeyPlacement {
                owner: self.choose(domain, key, 0, &[]).map(|choice| choice.node),
                ..KeyPlacement::default()
            };
        }

        // A replica avoids the owners of the lower ranks, so these are chosen first.
        let mut others = Vec::with_capacity(rank.number as usize);
        for lower in 0..rank.number {
            others.extend(self.choose(&rank.sibling(lower), key, lower, &others).map(|choice| choice.node));
        }

        let owner = self.choose(domain, key, rank.number, &others).map(|choice| choice.node);
        let replica = FurtherReplica { rank: rank.number, lower_rank_owners: others.into() };
        KeyPlacement { owner, replica: Some(Box::new(replica)) }
    }

    /// Returns the index of a key's proposed owner, if any.
    pub(crate) fn owner(&self, domain: &str, key: u64) -> Option<u32> {
        self.key_placement(domain, key).owner
    }

    /// Returns the name of a key's proposed owner, if any.
    pub(crate) fn owner_name(&self, domain: &str, key: u64) -> Option<&Name> {
        self.owner(domain, key).map(|node| &self.ring.nodes()[node as usize])
    }

    /// Returns the basis of a key's proposal.
    pub(crate) fn basis(&self, domain: &str, key: u64) -> Basis {
        let key_placement = self.key_placement(domain, key);
        self.choose(domain, key, key_placement.rank(), key_placement.lower_rank_owners())
            .map_or(Basis::Ring, |choice| choice.basis)
    }

    /// Returns the first node that satisfies `accepts`, starting with the key's proposed owner. It skips the
    /// owners of lower-ranked replicas.
    pub(crate) fn first_accepted(
        &self,
        key: u64,
        key_placement: &KeyPlacement,
        accepts: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let owner = key_placement.owner? as usize;

        self.ring.first_accepted_after(owner, replica_key(key, key_placement.rank()), |index| {
            !contains_node(key_placement.lower_rank_owners(), index) && accepts(index)
        })
    }

    /// Returns all nodes that may hold a key, in order of preference.
    pub(crate) fn preference_order(&self, key: u64, key_placement: &KeyPlacement) -> Vec<usize> {
        let Some(owner) = key_placement.owner else { return Vec::new() };
        let mut order = self.ring.preference(owner as usize, replica_key(key, key_placement.rank()));
        order.retain(|index| !contains_node(key_placement.lower_rank_owners(), *index));
        order.extend(key_placement.last_resorts());
        order
    }

    /// Returns the zone of the node with this index.
    pub(crate) fn zone(&self, node: usize) -> Option<&str> {
        self.zones[node].as_deref()
    }

    /// Whether two nodes are known to be in one zone.
    pub(crate) fn in_same_zone(&self, one: usize, other: usize) -> bool {
        self.zones[one].is_some() && self.zones[one] == self.zones[other]
    }

    /// Selects the owner of a replica, excluding `others`, which hold the earlier replicas. Prefers a zone
    /// that has no replica yet.
    fn choose(&self, domain: &str, key: u64, rank: u32, others: &[u32]) -> Option<NodeChoice> {
        if let Some(choice) =
            self.choice(domain, key).filter(|choice| !contains_node(others, choice.node as usize))
        {
            return Some(choice);
        }

        let key = replica_key(key, rank);
        let owner = self.ring.owner_index(key)?;
        let chosen = self
            .ring
            .first_accepted_after(owner, key, |index| self.is_in_unused_zone(index, others))
            .or_else(|| self.ring.first_accepted_after(owner, key, |index| !contains_node(others, index)))?;
        Some(NodeChoice { node: u32::try_from(chosen).ok()?, basis: Basis::Ring })
    }

    /// Returns whether the node at `index` is neither among `others` nor in one of their zones.
    fn is_in_unused_zone(&self, index: usize, others: &[u32]) -> bool {
        !contains_node(others, index) && !others.iter().any(|other| self.in_same_zone(*other as usize, index))
    }

    fn choice(&self, domain: &str, key: u64) -> Option<NodeChoice> {
        // Most clusters have few keys in the table, and many none.
        if self.choices.is_empty() {
            return None;
        }
        self.choices.get(domain)?.get(&key).copied()
    }
}

/// Returns the key that places a replica. Each replica has its own ring position, so moving one does not
/// affect the others.
fn replica_key(key: u64, rank: u32) -> u64 {
    if rank == 0 {
        return key;
    }
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&key.to_le_bytes());
    bytes[8..].copy_from_slice(&rank.to_le_bytes());
    xxh3_64(&bytes)
}

fn contains_node(nodes: &[u32], index: usize) -> bool {
    nodes.iter().any(|node| *node as usize == index)
}
