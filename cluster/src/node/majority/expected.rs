//! The nodes that a starting node expects: those behind its join addresses, and the voters of its previous
//! process. They may be working beyond a partition, although this process has never seen them.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::voters::{has_departed, is_forgotten};
use crate::{
    membership::table::{Liveness, MAX_NODES},
    node::{context::Context, join::JoinAddresses},
    ownership::Name,
};

pub(super) struct ExpectedNodes {
    /// The start of this node.
    since: Instant,
    recalled: BTreeSet<Name>,
    /// The recalled voters that were seeds.
    seeds: BTreeSet<Name>,
}

impl ExpectedNodes {
    pub(super) fn new(now: Instant) -> Self {
        Self { since: now, recalled: BTreeSet::new(), seeds: BTreeSet::new() }
    }

    /// Adds voters of the previous process.
    pub(super) fn recall(&mut self, names: &[String]) {
        self.recalled.extend(names.iter().take(MAX_NODES).map(|name| Name::from(name.as_str())));
    }

    /// Adds seeds of the previous process.
    pub(super) fn recall_seeds(&mut self, names: &[String]) {
        self.seeds.extend(names.iter().take(MAX_NODES).map(|name| Name::from(name.as_str())));
    }

    pub(super) fn seeds(&self) -> impl Iterator<Item = &Name> {
        self.seeds.iter()
    }

    pub(super) fn recalled(&self) -> impl Iterator<Item = &Name> {
        self.recalled.iter()
    }

    /// Returns whether a seed is missing, or half of the expected nodes or more. No name breaks a tie,
    /// because the missing nodes may have removed this one from their voters.
    pub(super) fn are_missing(&self, cx: &Context, addresses: &JoinAddresses) -> bool {
        if is_forgotten(self.since, cx) {
            return false;
        }

        if !self.seeds.iter().all(|name| is_accounted_for(name, cx)) {
            return true;
        }

        let present = self.recalled.iter().filter(|name| is_accounted_for(name, cx)).count();
        let absent = self.recalled.len() - present;

        // The summary includes this node, and the recalled voters do not.
        addresses.unreached >= cx.members.summary().count || absent > present
    }
}

/// Returns whether a node is alive or has left gracefully.
fn is_accounted_for(name: &Name, cx: &Context) -> bool {
    cx.members.get(name).is_some_and(|(record, liveness)| liveness == Liveness::Alive || has_departed(record))
}
