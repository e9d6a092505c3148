//! A node's view of the other nodes. Updates reach all reachable nodes within three seconds, and silence is
//! detected after four to six.

use std::collections::{BTreeMap, BTreeSet};

use super::node::name_of;
use crate::ownership::{Node, NodeState};

/// The maximum propagation delay.
pub(super) const PROPAGATION_MS: u64 = 3_000;
/// Times within which a silent node is declared dead.
pub(super) const DETECT_MS: std::ops::RangeInclusive<u64> = 4_000..=6_000;

/// The time within which a dead node's keys are claimed after detection, in ms.
pub(super) const CONVERGE_MS: u64 = 2_000;

/// The gossiped state of a node. Later states compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemberState {
    pub(super) incarnation: u64,
    pub(super) stage: Stage,
}

/// A node's lifecycle stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Viewer,
    Participant,
    Terminating,
    Left,
}

/// One node's view of the membership.
#[derive(Debug, Clone, Default)]
pub(super) struct MembershipView {
    pub(super) members: BTreeMap<usize, MemberState>,
    /// The (node, incarnation) pairs that are considered dead.
    pub(super) dead: BTreeSet<(usize, u64)>,
}

impl MembershipView {
    /// Records a member's state. Returns whether it was new.
    pub(super) fn learn(&mut self, subject: usize, member: MemberState) -> bool {
        let known = self.members.get(&subject).copied();
        if known.is_some_and(|known| known >= member) {
            return false;
        }
        self.members.insert(subject, member);
        true
    }

    /// Merges another node's view.
    pub(super) fn merge(&mut self, other: &Self) {
        for (subject, member) in &other.members {
            self.learn(*subject, *member);
        }
        self.dead.extend(other.dead.iter().copied());
    }

    /// The live nodes.
    pub(super) fn nodes(&self) -> Vec<Node> {
        let live =
            self.members.iter().filter(|(node, member)| !self.dead.contains(&(**node, member.incarnation)));
        live.filter_map(|(node, member)| {
            let state = match member.stage {
                Stage::Viewer => NodeState::Viewer,
                Stage::Participant => NodeState::Participant,
                Stage::Terminating => NodeState::Terminating,
                Stage::Left => return None,
            };
            Some(Node { name: name_of(*node), incarnation: member.incarnation, state })
        })
        .collect()
    }
}
