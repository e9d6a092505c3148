//! The context in which a domain processes an input: clocks, peers, the proposal, this node's status and the
//! outbox.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::action::Counters;
use super::entry::{Entry, TokenState};
use super::message::ClaimNumber;
use super::mutant::Mutant;
use super::outbox::Outbox;
use super::peers::{PeerId, Peers};
use super::surge::Surge;
use super::view::{Name, NodeState, Now, Settings, StaleDomains};
use crate::placement::{KeyPlacement, Proposal, Rank};

/// A timestamp further ahead of the local clock than this indicates a faulty clock and is clamped.
const MAX_AHEAD_MS: u64 = 5_000;

/// The node that should hold a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Candidate {
    Me,
    Peer(PeerId),
    /// No participant has discovered the key.
    Unassigned,
}

/// The proposal from ring and table, with the mapping of its node indices to peers.
#[derive(Debug)]
pub(super) struct Placement {
    pub(super) proposal: Arc<Proposal>,
    /// The peer ID of each ring node. `None` is this node.
    pub(super) ids: Vec<Option<PeerId>>,
}

impl Placement {
    /// Returns the index of the first node in a key's order of preference that is not known to lack the key.
    pub(super) fn first_candidate(&self, key: u64, entry: &Entry) -> Option<usize> {
        let may_have_key = |index: usize| match self.ids[index] {
            None => entry.discovered(),
            Some(peer) => !entry.undiscovered_by.contains(&peer),
        };

        let preferred = self.proposal.first_accepted(key, &entry.key_placement, may_have_key);
        preferred.or_else(|| entry.key_placement.last_resorts().find(|index| may_have_key(*index)))
    }
}

/// This node's status in the cluster.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NodeStatus {
    pub(super) state: Option<NodeState>,
    /// Whether the view is complete.
    pub(super) synced: bool,
    /// Whether the cluster has ever been large enough.
    pub(super) ready: bool,
    /// When this node began terminating (monotonic ms).
    pub(super) leaving_since: Option<u64>,
    /// Whether `Drained` was reported.
    pub(super) drained: bool,
    /// Whether claims wait indefinitely for silent peers.
    pub(super) responses_required: bool,
    /// Wants with lower numbers predate the last fence and are invalid.
    pub(super) min_valid_claim: ClaimNumber,
}

/// The context for processing one input.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) settings: &'a Settings,
    pub(super) status: NodeStatus,
    pub(super) stale: &'a StaleDomains,
    pub(super) stalled: &'a BTreeSet<Name>,
    pub(super) lagging: &'a BTreeSet<Name>,
    pub(super) peers: &'a Peers,
    pub(super) placement: &'a Placement,
    pub(super) surge: &'a mut Surge,
    pub(super) out: &'a mut Outbox,
    pub(super) counters: &'a mut Counters,
    /// The sequence number of this input, used to number the wants and queries that it sends.
    pub(super) sequence: u64,
    pub(super) mutant: Option<Mutant>,
    /// The remaining capacity for entries of undiscovered keys.
    pub(super) undiscovered_capacity: usize,
}

impl Context<'_> {
    /// Returns the number of the wants that this input sends. No claim has a higher number yet.
    pub(super) fn claim_number(&self) -> ClaimNumber {
        ClaimNumber(self.sequence)
    }

    /// Returns whether the given injected fault is enabled.
    pub(super) fn mutant(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// Returns whether this node may claim keys and report them as discovered.
    pub(super) fn may_own(&self) -> bool {
        self.status.state == Some(NodeState::Participant) && self.status.synced && self.status.ready
    }

    /// Returns whether this node may claim a key that no participant has discovered, although it is none itself.
    /// It would otherwise collect less than it does alone.
    pub(super) fn may_own_unassigned(&self) -> bool {
        let has_participants = !self.placement.ids.is_empty();
        self.status.state == Some(NodeState::Viewer)
            && self.status.synced
            && self.status.ready
            && has_participants
    }

    /// Returns whether a key is more likely to be scraped here than on `peer`.
    pub(super) fn is_steadier_than(&self, peer: PeerId) -> bool {
        self.may_own() && self.stalled.contains(&self.name(peer)) && !self.stalled.contains(&self.settings.me)
    }

    /// Returns whether new data would wait behind a backlog on this node, but not on others.
    pub(super) fn is_lagging(&self) -> bool {
        self.lagging.contains(&self.settings.me)
    }

    /// Returns the peer to which this node leaves a key for as long as it lags.
    pub(super) fn substitute(&self, key: u64, entry: &Entry) -> Option<PeerId> {
        if !self.is_lagging() || !matches!(entry.token, TokenState::Idle | TokenState::Wanting(_)) {
            return None;
        }

        let Placement { proposal, ids } = self.placement;
        let index = proposal.first_accepted(key, &entry.key_placement, |index| {
            let is_lagging = self.lagging.contains(&proposal.ring().nodes()[index]);
            !is_lagging && ids[index].is_some_and(|peer| !entry.undiscovered_by.contains(&peer))
        })?;
        ids[index]
    }

    /// Returns whether the node that the placement proposes for a key is lagging.
    pub(super) fn is_proposed_owner_lagging(&self, entry: &Entry) -> bool {
        let nodes = self.placement.proposal.ring().nodes();
        entry.key_placement.owner.is_some_and(|index| self.lagging.contains(&nodes[index as usize]))
    }

    /// Returns whether this node may claim this key and report it as discovered.
    pub(super) fn may_own_key(&self, domain: &str, key: u64, entry: &Entry) -> bool {
        let is_held = matches!(entry.token, TokenState::Held(_));
        let is_excluded = !is_held && self.is_beyond_stale_share(domain, key, entry);

        self.may_own() && !is_excluded && self.substitute(key, entry).is_none()
    }

    /// Returns whether a held key was probably deleted: this node took it over from one that has dropped it,
    /// and its own discovery turned out to be failing.
    pub(super) fn is_presumed_deleted(&self, domain: &str, key: u64, entry: &Entry) -> bool {
        let TokenState::Held(held) = &entry.token else { return false };
        let Some(from) = held.granted_by else { return false };

        // A lagging node also reports the keys as unknown that it leaves to others.
        !self.lagging.contains(&self.name(from))
            && entry.undiscovered_by.contains(&from)
            && self.is_beyond_stale_share(domain, key, entry)
    }

    /// Returns whether a leaving node must end the series of a key that no participant has. If its own discovery
    /// fails, it would not find the key after a restart either.
    pub(super) fn ends_on_leave(&self, domain: &str, entry: &Entry) -> bool {
        self.is_dropped_by_witness(entry)
            || self.stale.contains(domain) && entry.key_placement.owner.is_some()
    }

    /// Returns whether a participant had discovered the key, and has dropped it since. That distinguishes a
    /// deleted target from one that only this node's discovery or configuration ever had.
    pub(super) fn is_dropped_by_witness(&self, entry: &Entry) -> bool {
        // Such nodes also report keys as unknown that they have discovered.
        if !self.lagging.is_empty() || !self.stalled.is_empty() {
            return false;
        }

        entry
            .history()
            .witnesses
            .iter()
            .flatten()
            .any(|&peer| entry.undiscovered_by.contains(&peer) && self.placement.ids.contains(&Some(peer)))
    }

    fn is_beyond_stale_share(&self, domain: &str, key: u64, entry: &Entry) -> bool {
        if !self.stale.contains(domain) {
            return false;
        }

        let proposed = self.placement.proposal.first_accepted(key, &entry.key_placement, |_| true);
        proposed.is_none_or(|index| self.placement.ids[index].is_some())
    }

    /// Returns whether this node is terminating.
    pub(super) fn terminating(&self) -> bool {
        self.status.state == Some(NodeState::Terminating)
    }

    /// Returns whether this node has been terminating for at least `ms` milliseconds.
    pub(super) fn is_leaving_for(&self, ms: u64) -> bool {
        self.status.leaving_since.is_some_and(|since| self.now.mono_ms.saturating_sub(since) >= ms)
    }

    /// Returns a key's placement, for [`Entry::key_placement`].
    pub(super) fn key_placement(&self, domain: &str, key: u64) -> KeyPlacement {
        let domain = if self.mutant(Mutant::ReplicasColocated) { Rank::parse(domain).base() } else { domain };
        self.placement.proposal.key_placement(domain, key)
    }

    /// Returns the first node in the key's order of preference that is not known to lack the key, or the
    /// [`Self::substitute`] for this node.
    pub(super) fn candidate(&self, key: u64, entry: &Entry) -> Candidate {
        match self.placement.first_candidate(key, entry).map(|index| self.placement.ids[index]) {
            Some(None) => self.substitute(key, entry).map_or(Candidate::Me, Candidate::Peer),
            Some(Some(peer)) => Candidate::Peer(peer),
            None => Candidate::Unassigned,
        }
    }

    /// Returns a peer's name, or an empty name if the peer has been forgotten.
    pub(super) fn name(&self, peer: PeerId) -> Name {
        self.peers
            .get(peer)
            .map(|peer| peer.name.clone())
            .or_else(|| self.peers.retired_name(peer))
            .unwrap_or_else(|| Name::from(""))
    }

    /// Clamps a peer's timestamp to the plausible clock skew.
    pub(super) fn clamp_timestamp(&self, last_ms: u64) -> u64 {
        last_ms.min(self.now.wall_ms.saturating_add(MAX_AHEAD_MS))
    }
}
