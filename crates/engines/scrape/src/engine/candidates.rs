//! The valid label sets of a job as targets, before aliases and deduplication.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Labels;

use crate::engine::ids::ClaimKey;
use crate::target::Target;

/// Identifies the candidates whose series have the same labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GroupId(pub u64);

impl GroupId {
    pub(super) fn of(labels: &Labels) -> Self {
        Self(labels.stable_hash())
    }
}

/// Numbers the candidates of a job in the order in which they were discovered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Arrival(pub u64);

impl Arrival {
    const FIRST: Self = Self(0);
    const LAST: Self = Self(u64::MAX);
}

/// A target with its natural key, and with the hash of its labels as its ID.
#[derive(Clone)]
pub(super) struct Candidate {
    pub target: Arc<Target>,
    pub arrival: Arrival,
}

impl Candidate {
    pub(super) fn group(&self) -> GroupId {
        GroupId(self.target.id.0)
    }
}

/// Finds candidates by their group and by their natural key.
#[derive(Default)]
pub(super) struct CandidateIndex {
    by_group: BTreeMap<(GroupId, Arrival), Arc<Target>>,
    by_key: BTreeSet<(ClaimKey, Arrival, GroupId)>,
}

impl CandidateIndex {
    pub(super) fn insert(&mut self, candidate: &Candidate) {
        self.by_key.insert((candidate.target.claim_key(), candidate.arrival, candidate.group()));
        self.by_group.insert((candidate.group(), candidate.arrival), candidate.target.clone());
    }

    pub(super) fn remove(&mut self, candidate: &Candidate) {
        self.by_key.remove(&(candidate.target.claim_key(), candidate.arrival, candidate.group()));
        self.by_group.remove(&(candidate.group(), candidate.arrival));
    }

    /// Returns the candidates of a group in the order of their arrival.
    pub(super) fn of_group(&self, group: GroupId) -> impl Iterator<Item = Candidate> {
        let entries = self.by_group.range((group, Arrival::FIRST)..=(group, Arrival::LAST));
        entries.map(|(&(_, arrival), target)| Candidate { target: target.clone(), arrival })
    }

    pub(super) fn of_key(&self, key: ClaimKey) -> impl Iterator<Item = &Arc<Target>> {
        let entries = self.by_key.range((key, Arrival::FIRST, GroupId(0))..=(key, Arrival::LAST, GroupId(0)));
        entries.filter_map(|&(_, arrival, group)| self.by_group.get(&(group, arrival)))
    }
}
