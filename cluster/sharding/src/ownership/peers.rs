//! The peers known to a machine: the nodes in its view, and *provisional* peers, which are learned from
//! messages before they appear in the view. Each incarnation of a peer gets its own ID, so that state about
//! an earlier incarnation never applies to a later one.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU32;

use super::view::{Name, Node, NodeState};

/// The retention of a silent provisional peer that is not in the view. Longer than gossip's propagation time,
/// but short because claims wait for the peer.
const PROVISIONAL_RETENTION_MS: u64 = 4_000;
/// How long an ended incarnation is remembered.
const DEPARTED_RETENTION_MS: u64 = 300_000;
/// The maximum number of provisional peers, and of remembered ended incarnations. Equal to the number of
/// names that a node remembers.
const MAX_PROVISIONAL_PEERS: usize = 4_096;
/// The number of names of ended incarnations that are kept to report a claimed key's previous owner.
const MAX_RETIRED_NAMES: usize = 256;

/// Identifies one incarnation of a peer. IDs increase in order of first contact and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PeerId(NonZeroU32);

/// The state of a peer.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    pub(super) name: Name,
    pub(super) incarnation: u64,
    /// The peer's state in the view or, for a provisional peer, its expiry time (monotonic ms).
    status: PeerStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerStatus {
    Node(NodeState),
    Provisional { until_ms: u64 },
}

/// An incarnation that has ended. It is remembered so that its late messages do not revive it.
#[derive(Debug, Clone, Copy)]
struct Departed {
    incarnation: u64,
    until_ms: u64,
}

/// The status of a peer that another peer pointed to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PointerTarget {
    /// The peer can be sent requests.
    Alive(PeerId),
    /// The peer has restarted, so that incarnation has definitely ended.
    Ended,
    /// This node considers the peer dead. Either node's information may be outdated.
    Disputed,
}

/// All known peers, excluding this node.
#[derive(Debug, Default)]
pub(super) struct Peers {
    by_id: BTreeMap<PeerId, Peer>,
    by_name: BTreeMap<Name, PeerId>,
    departed: BTreeMap<Name, Departed>,
    retired_names: VecDeque<(PeerId, Name)>,
    next: u32,
    retirements: u64,
}

impl Peers {
    /// Applies the nodes of a view (excluding this node, one entry per name). Returns whether anything
    /// changed.
    pub(super) fn apply(&mut self, nodes: &BTreeMap<Name, Node>, mono_ms: u64) -> bool {
        let lost: Vec<PeerId> = self
            .by_id
            .iter()
            .filter(|(_, peer)| Self::is_lost(peer, nodes.get(&peer.name)))
            .map(|(id, _)| *id)
            .collect();
        let mut changed = !lost.is_empty();
        lost.into_iter().for_each(|id| self.retire(id, mono_ms));
        for node in nodes.values() {
            changed |= self.upsert(node);
        }
        changed
    }

    /// Returns whether a known peer must be removed, given its entry in the view.
    fn is_lost(peer: &Peer, node: Option<&Node>) -> bool {
        match node {
            Some(node) => node.incarnation > peer.incarnation,
            None => matches!(peer.status, PeerStatus::Node(_)),
        }
    }

    /// Adds or updates a node. Returns whether that changed anything.
    fn upsert(&mut self, node: &Node) -> bool {
        let status = PeerStatus::Node(node.state);
        if let Some(peer) = self.by_name.get(&node.name).and_then(|id| self.by_id.get_mut(id)) {
            // A view entry for an earlier incarnation does not affect the later one.
            let changed = peer.incarnation == node.incarnation && peer.status != status;
            if changed {
                peer.status = status;
            }
            return changed;
        }
        self.departed.remove(&node.name);
        self.add(node.name.clone(), node.incarnation, status);
        true
    }

    /// Records a message from a peer and returns its ID. Returns `None` if that incarnation has ended or the
    /// peer limit is reached.
    pub(super) fn record_message(&mut self, name: &str, incarnation: u64, mono_ms: u64) -> Option<PeerId> {
        self.get_or_add(name, incarnation, mono_ms, |ended| ended > incarnation)
    }

    /// Resolves a peer that another peer pointed to and considers alive.
    pub(super) fn resolve_pointer(&mut self, name: &str, incarnation: u64, mono_ms: u64) -> PointerTarget {
        let alive = self.by_name.get(name).and_then(|id| self.by_id.get(id)).map(|peer| peer.incarnation);
        let ended = self.departed.get(name).map(|departed| departed.incarnation);
        if alive.max(ended).is_some_and(|known| known > incarnation) {
            return PointerTarget::Ended;
        }
        match self.get_or_add(name, incarnation, mono_ms, |ended| ended >= incarnation) {
            Some(peer) => PointerTarget::Alive(peer),
            None => PointerTarget::Disputed,
        }
    }

    fn get_or_add(
        &mut self,
        name: &str,
        incarnation: u64,
        mono_ms: u64,
        has_ended: impl Fn(u64) -> bool,
    ) -> Option<PeerId> {
        let until_ms = mono_ms.saturating_add(PROVISIONAL_RETENTION_MS);
        if let Some(id) = self.by_name.get(name).copied() {
            let peer = self.by_id.get_mut(&id)?;
            if peer.incarnation >= incarnation {
                return (peer.incarnation == incarnation).then_some(id);
            }
            self.retire(id, mono_ms);
        } else if self.departed.get(name).is_some_and(|departed| has_ended(departed.incarnation))
            || self.by_id.len() >= MAX_PROVISIONAL_PEERS
        {
            return None;
        }

        self.departed.remove(name);
        Some(self.add(Name::from(name), incarnation, PeerStatus::Provisional { until_ms }))
    }

    /// Extends the retention of a provisional peer that sent a message.
    pub(super) fn extend_retention(&mut self, id: PeerId, mono_ms: u64) {
        if let Some(Peer { status: PeerStatus::Provisional { until_ms }, .. }) = self.by_id.get_mut(&id) {
            *until_ms = mono_ms.saturating_add(PROVISIONAL_RETENTION_MS);
        }
    }

    /// Removes expired provisional peers. Returns whether there were any.
    pub(super) fn expire(&mut self, mono_ms: u64) -> bool {
        self.departed.retain(|_, departed| departed.until_ms > mono_ms);
        let silent: Vec<PeerId> = self
            .by_id
            .iter()
            .filter(|(_, peer)| matches!(peer.status, PeerStatus::Provisional { until_ms } if until_ms <= mono_ms))
            .map(|(id, _)| *id)
            .collect();
        let changed = !silent.is_empty();
        silent.into_iter().for_each(|id| self.retire(id, mono_ms));
        changed
    }

    /// The nodes that are in the ring.
    pub(super) fn participants(&self) -> impl Iterator<Item = (PeerId, &Name)> {
        self.by_id
            .iter()
            .filter(|(_, peer)| peer.status == PeerStatus::Node(NodeState::Participant))
            .map(|(id, peer)| (*id, &peer.name))
    }

    /// Returns whether any known peer is not terminating.
    pub(super) fn any_not_terminating(&self) -> bool {
        self.by_id.values().any(|peer| peer.status != PeerStatus::Node(NodeState::Terminating))
    }

    /// Returns all peers that may hold a key. This includes viewers, which may have become participants.
    pub(super) fn ids(&self) -> impl Iterator<Item = PeerId> {
        self.by_id.keys().copied()
    }

    /// Looks up a peer's ID by name.
    pub(super) fn id(&self, name: &str) -> Option<PeerId> {
        self.by_name.get(name).copied()
    }

    /// A peer that is still known.
    pub(super) fn get(&self, id: PeerId) -> Option<&Peer> {
        self.by_id.get(&id)
    }

    /// Returns whether an incarnation is still alive.
    pub(super) fn is_alive(&self, id: PeerId) -> bool {
        self.by_id.contains_key(&id)
    }

    /// Returns the name of a recently ended incarnation.
    pub(super) fn retired_name(&self, id: PeerId) -> Option<Name> {
        self.retired_names.iter().find(|(retired_id, _)| *retired_id == id).map(|(_, name)| name.clone())
    }

    /// Returns the number of incarnations that have ended so far.
    pub(super) fn retirements(&self) -> u64 {
        self.retirements
    }

    /// Returns the ID that the next new peer will get. All current peers have lower IDs.
    pub(super) fn next_id(&self) -> PeerId {
        PeerId(NonZeroU32::MIN.saturating_add(self.next))
    }

    fn add(&mut self, name: Name, incarnation: u64, status: PeerStatus) -> PeerId {
        let id = self.next_id();
        self.next += 1;
        self.by_name.insert(name.clone(), id);
        self.by_id.insert(id, Peer { name, incarnation, status });
        id
    }

    fn retire(&mut self, id: PeerId, mono_ms: u64) {
        let Some(peer) = self.by_id.remove(&id) else {
            return;
        };

        self.by_name.remove(&peer.name);
        self.retirements += 1;

        if self.retired_names.len() == MAX_RETIRED_NAMES {
            self.retired_names.pop_front();
        }
        self.retired_names.push_back((id, peer.name.clone()));

        if self.departed.len() < MAX_PROVISIONAL_PEERS {
            let until_ms = mono_ms.saturating_add(DEPARTED_RETENTION_MS);
            self.departed.insert(peer.name, Departed { incarnation: peer.incarnation, until_ms });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(list: &[(&str, u64)]) -> BTreeMap<Name, Node> {
        let node = |(name, incarnation): &(&str, u64)| Node {
            name: Name::from(*name),
            incarnation: *incarnation,
            state: NodeState::Participant,
        };
        list.iter().map(|entry| (Name::from(entry.0), node(entry))).collect()
    }

    #[test]
    fn new_incarnation_replaces_old_peer() {
        let mut peers = Peers::default();
        assert!(peers.apply(&nodes(&[("b", 1)]), 0));
        let first = peers.id("b").unwrap();
        assert!(!peers.apply(&nodes(&[("b", 1)]), 0), "an identical view must not be a change");
        assert!(peers.apply(&nodes(&[("b", 2)]), 0));
        assert!(!peers.is_alive(first));
        assert!(peers.id("b").unwrap() > first);
        assert_eq!(
            peers.record_message("b", 1, 0),
            None,
            "messages from the old incarnation must be ignored"
        );
    }

    #[test]
    fn provisional_peer_expires_after_four_seconds_of_silence() {
        let mut peers = Peers::default();
        let id = peers.record_message("new", 7, 0).unwrap();
        assert!(!peers.apply(&nodes(&[]), 5_000), "a view without the provisional peer must not remove it");
        peers.extend_retention(id, 5_000);
        assert!(!peers.expire(8_999));
        assert!(peers.expire(9_000));
        assert_eq!(
            peers.resolve_pointer("new", 7, 9_000),
            PointerTarget::Disputed,
            "another peer considers it alive"
        );
        assert_eq!(peers.resolve_pointer("new", 6, 9_000), PointerTarget::Ended);
        assert!(
            peers.record_message("new", 7, 9_000).is_some(),
            "a message from the peer proves that it is alive"
        );
    }

    #[test]
    fn newer_incarnation_survives_stale_view() {
        let mut peers = Peers::default();
        peers.apply(&nodes(&[("b", 1)]), 0);
        let second = peers.record_message("b", 2, 0).unwrap();
        assert!(!peers.apply(&nodes(&[("b", 1)]), 1));
        assert!(peers.is_alive(second));
        assert_eq!(
            peers.participants().count(),
            0,
            "ring membership of the newer incarnation is not known yet"
        );
        assert!(peers.apply(&nodes(&[("b", 2)]), 2));
        assert_eq!(peers.participants().count(), 1);
    }

    #[test]
    fn removed_peer_rejoins_the_ring_with_the_next_view() {
        let mut peers = Peers::default();
        peers.apply(&nodes(&[("b", 1)]), 0);
        assert!(peers.apply(&nodes(&[]), 1));
        assert_eq!(peers.resolve_pointer("b", 1, 1), PointerTarget::Disputed);
        assert!(peers.record_message("b", 1, 2).is_some());
        assert_eq!(peers.participants().count(), 0);
        assert!(peers.apply(&nodes(&[("b", 1)]), 2));
        assert_eq!(peers.participants().count(), 1);
    }

    #[test]
    fn provisional_peer_count_is_bounded() {
        let mut peers = Peers::default();
        let added = (0..2 * MAX_PROVISIONAL_PEERS)
            .filter(|index| peers.record_message(&format!("n{index}"), 1, 0).is_some())
            .count();
        assert_eq!(added, MAX_PROVISIONAL_PEERS);
    }
}
