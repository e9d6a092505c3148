//! The valid label sets of a job as targets, before aliases and deduplication.

use std::cmp::Ordering;
use std::sync::Arc;

use key_map::PackedSet;
use model::Labels;

use crate::engine::ids::ClaimKey;
use crate::engine::stub::TargetStub;

/// Identifies the candidates whose series have the same labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GroupId(pub u64);

impl GroupId {
    pub(super) fn of(labels: &Labels) -> Self {
        Self(labels.stable_hash())
    }
}

/// A stub with its natural key, and with the hash of its labels as its ID.
pub(super) type Candidate = Arc<TargetStub>;

/// Finds candidates by their group and by their natural key.
#[derive(Default)]
pub(super) struct CandidateIndex {
    by_group: Index<GroupId>,
    by_key: Index<ClaimKey>,
}

/// A multimap. `None` occurs only as the bound of a search.
type Index<K> = PackedSet<(K, Option<ByAddress>)>;

impl CandidateIndex {
    pub(super) fn insert(&mut self, candidate: &Candidate) {
        self.by_key.insert((candidate.claim_key(), Some(ByAddress(candidate.clone()))));
        self.by_group.insert((candidate.group(), Some(ByAddress(candidate.clone()))));
    }

    pub(super) fn remove(&mut self, candidate: &Candidate) {
        self.by_key.remove(&(candidate.claim_key(), Some(ByAddress(candidate.clone()))));
        self.by_group.remove(&(candidate.group(), Some(ByAddress(candidate.clone()))));
    }

    /// Returns the candidates of a group in no particular order.
    pub(super) fn of_group(&self, group: GroupId) -> impl Iterator<Item = &Candidate> {
        find(&self.by_group, group)
    }

    pub(super) fn of_key(&self, key: ClaimKey) -> impl Iterator<Item = &Candidate> {
        find(&self.by_key, key)
    }
}

fn find<K: Copy + Ord>(index: &Index<K>, key: K) -> impl Iterator<Item = &Candidate> {
    let entries = index.range((key, None)..).take_while(move |(other, _)| *other == key);
    entries.filter_map(|(_, candidate)| Some(&candidate.as_ref()?.0))
}

/// Orders candidates without reading them.
struct ByAddress(Candidate);

impl Ord for ByAddress {
    fn cmp(&self, other: &Self) -> Ordering {
        Arc::as_ptr(&self.0).cmp(&Arc::as_ptr(&other.0))
    }
}

impl PartialOrd for ByAddress {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByAddress {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ByAddress {}
