//! The nodes that a starting node expects: those behind its join addresses, and the voters of its previous
//! process. They may be working beyond a partition, although this process has never seen them.

use std::collections::BTreeSet;

use super::voters::has_departed;
use crate::{
    membership::table::{Liveness, MAX_NODES},
    node::{context::Context, join::JoinAddresses},
    ownership::Name,
};

/// The peers that are known by name, in addition to those at the join addresses.
#[derive(Default)]
pub(super) struct ExpectedNodes {
    recalled: BTreeSet<Name>,
}

impl ExpectedNodes {
    /// Adds earlier voters.
    pub(super) fn recall(&mut self, names: impl IntoIterator<Item = Name>) {
        self.recalled.extend(names.into_iter().take(MAX_NODES));
    }

    pub(super) fn recalled(&self) -> impl Iterator<Item = &Name> {
        self.recalled.iter()
    }

    /// Returns whether half of the expected nodes or more are missing. No name breaks a tie, because the
    /// missing nodes may have removed this one from their voters.
    pub(super) fn are_missing(&self, cx: &Context, addresses: &JoinAddresses) -> bool {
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
