//! The per-key state of a machine: the local phase, which peers have discovered the key, and where its token
//! went. The protocol is in `claim`, `handover` and `discovery`.

use bytes::Bytes;

use super::action::{Move, Phase, StartReason};
use super::message::ClaimNumber;
use super::peers::{PeerId, Peers};
use super::thin_list::ThinList;
use super::view::Name;
use crate::placement::KeyPlacement;
use crate::slots::{SlotClock, SlotNumber};

/// The retention of trails and of entries for undiscovered keys. A multiple of the time that views need to
/// converge.
pub(super) const TRAIL_MS: u64 = 60_000;
/// How long an owner retains a key that it no longer discovers for a peer that still does, in milliseconds.
/// The peer requests the key as soon as it is notified. The value covers a retry of a lost request after one
/// second, plus a broken stream.
pub(super) const RETENTION_MS: u64 = 5_000;
/// The maximum length of a trail. One entry is typical; several result from diverging views.
const MAX_TRAIL: usize = 4;
/// How many peers that reported a key's deletion are remembered.
const MAX_WITNESSES: usize = 4;

/// The state of one key. An undiscovered key has an entry only while there is state to retain.
///
/// Every node has one for each target of the cluster, so its size matters.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The key's slots, while it is discovered.
    pub(super) clock: Option<SlotClock>,
    pub(super) key_placement: KeyPlacement,
    pub(super) token: TokenState,
    /// The proposed owner, if it has confirmed that it has discovered the key.
    pub(super) confirmed: Option<PeerId>,
    /// Peers that reported that they have not discovered the key.
    pub(super) undiscovered_by: ThinList<PeerId>,
    /// The recipient of the last query.
    pub(super) queried: Option<PeerId>,
    /// When to retry that query (monotonic ms).
    pub(super) query_due_ms: u64,
    trail: ThinList<Trail>,
    /// Whether peers know that this node has discovered the key, and must be notified when that changes.
    pub(super) announced: bool,
    /// Whether the key has left a job that still runs on this node.
    pub(super) is_dropped: bool,
    /// The previously proposed owner, if it has left.
    pub(super) departed_owner: Option<PeerId>,
    /// Most keys never come to this node.
    history: Option<Box<TokenHistory>>,
}

/// What remains of the times when a key's token came to this node.
#[derive(Debug, Clone)]
pub(super) struct TokenHistory {
    /// Responses to queries with lower numbers cannot prove a duplicate, because the key was not held here
    /// yet.
    pub(super) min_query_round: u64,
    /// The start of the last slot that may have been scraped here (ms since the epoch).
    pub(super) last_ms: Option<u64>,
    /// The number of the last granted want. Grants for this or an earlier want are duplicates.
    pub(super) accepted_claim: ClaimNumber,
    /// The number of the last want whose grant was declined. Resent grants must get the same response,
    /// because the sender acts on it.
    pub(super) declined_claim: ClaimNumber,
    pub(super) last_move: Option<Move>,
    /// The state in a grant whose recipient was lost before it acknowledged. It is kept until the next claim.
    pub(super) unacknowledged_state: Option<Bytes>,
    /// The last peers that reported the key's deletion, newest first. A rollout replaces some of them.
    pub(super) witnesses: [Option<PeerId>; MAX_WITNESSES],
}

static NO_HISTORY: TokenHistory = TokenHistory {
    min_query_round: 0,
    last_ms: None,
    accepted_claim: ClaimNumber(0),
    declined_claim: ClaimNumber(0),
    last_move: None,
    unacknowledged_state: None,
    witnesses: [None; MAX_WITNESSES],
};

/// The state of a key's token on this node. Unrelated to the lease that a scrape loop checks.
#[derive(Debug, Default)]
pub(super) enum TokenState {
    #[default]
    Idle,
    Wanting(Box<PendingClaim>),
    Held(Box<HeldKey>),
    Retained(Box<Retained>),
    Releasing(Box<PendingRelease>),
    Granted(Box<PendingGrant>),
}

/// A key being claimed.
#[derive(Debug)]
pub(super) struct PendingClaim {
    /// Peers whose consent is missing.
    pub(super) pending: Vec<ConsentRequest>,
    /// Peers with this or a higher ID have not been sent the request.
    pub(super) next_peer_id: PeerId,
    /// When the claim began (monotonic ms).
    pub(super) started_ms: u64,
    /// When to retry the peers that rejected the request (monotonic ms). `attempts` is the backoff exponent.
    pub(super) due_ms: u64,
    pub(super) attempts: u32,
    /// The start of the latest slot that a peer reported as scraped.
    pub(super) last_ms: Option<u64>,
    pub(super) departed_owner: Option<Name>,
}

/// An outstanding request for a peer's consent.
#[derive(Debug)]
pub(super) struct ConsentRequest {
    pub(super) peer: PeerId,
    /// Responses to wants with lower numbers are ignored.
    pub(super) min_claim: ClaimNumber,
    pub(super) state: RequestState,
    /// When the peer became silent (monotonic ms).
    pub(super) silent_since: u64,
    /// When the peer first reported the key as free but pointed to a node considered dead here (monotonic
    /// ms).
    pub(super) disputed_since: Option<u64>,
}

/// The state of a request. Times are monotonic ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestState {
    Sent {
        at: u64,
    },
    Rejected,
    /// The peer announced a grant.
    Granting {
        at: u64,
    },
}

/// A key scraped here.
#[derive(Debug)]
pub(super) struct HeldKey {
    pub(super) first_slot: SlotNumber,
    pub(super) since_ms: u64,
    pub(super) reason: StartReason,
    /// The peer that handed the key over. Unlike the name in `reason`, it excludes later incarnations.
    pub(super) granted_by: Option<PeerId>,
}

/// A key that was held here and is no longer discovered. It is not scraped, but this node retains its token,
/// so that a node whose discovery lags can take it over with its series. Otherwise the series end.
#[derive(Debug)]
pub(super) struct Retained {
    pub(super) first_slot: SlotNumber,
    /// The key's last schedule.
    pub(super) clock: SlotClock,
    /// When the retention ends (monotonic ms).
    pub(super) until_ms: u64,
}

/// A key being stopped for a handover.
#[derive(Debug)]
pub(super) struct PendingRelease {
    pub(super) to: PeerId,
    pub(super) claim: ClaimNumber,
    pub(super) first_slot: SlotNumber,
    /// The schedule that the driver's response refers to.
    pub(super) clock: SlotClock,
}

/// A token in flight to a peer.
#[derive(Debug)]
pub(super) struct PendingGrant {
    pub(super) to: PeerId,
    pub(super) claim: ClaimNumber,
    pub(super) last_ms: u64,
    /// The key's schedule on this node.
    pub(super) clock: SlotClock,
    pub(super) state: Option<Bytes>,
    /// When to resend the grant (monotonic ms). `attempts` counts the attempts.
    pub(super) due_ms: u64,
    pub(super) attempts: u32,
}

/// A peer that may hold the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Trail {
    pub(super) peer: PeerId,
    /// True if the peer took the key from this node, false if it only received a response that the key is
    /// free.
    pub(super) taken: bool,
    until_ms: u64,
}

/// Why a peer is added to a key's trail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrailReason {
    /// The peer took the key from this node, or may have.
    Taken,
    /// This node responded to the peer that the key is free.
    ReportedFree,
}

impl Entry {
    /// An entry for a key that this node has not discovered.
    pub(super) fn undiscovered(key_placement: KeyPlacement) -> Self {
        Self { key_placement, ..Self::default() }
    }

    /// Whether this node has discovered the key.
    pub(super) fn discovered(&self) -> bool {
        self.clock.is_some()
    }

    pub(super) fn history(&self) -> &TokenHistory {
        self.history.as_deref().unwrap_or(&NO_HISTORY)
    }

    pub(super) fn history_mut(&mut self) -> &mut TokenHistory {
        self.history.get_or_insert_with(|| Box::new(NO_HISTORY.clone()))
    }

    pub(super) fn phase(&self) -> Phase {
        match self.token {
            TokenState::Idle => Phase::Idle,
            TokenState::Wanting(_) => Phase::Wanting,
            TokenState::Held(_) => Phase::Held,
            TokenState::Retained(_) => Phase::Left,
            TokenState::Releasing(_) => Phase::Releasing,
            TokenState::Granted(_) => Phase::Granted,
        }
    }

    /// Removes state about departed peers. A token in flight to such a peer becomes unowned.
    ///
    /// Only the state of a scheduled key is kept, because its slots show whether the peer can have used it.
    pub(super) fn forget_departed_peers(&mut self, peers: &Peers, is_scheduled: bool) {
        if let Some(peer) = self.confirmed.filter(|peer| !peers.is_alive(*peer)) {
            self.confirmed = None;
            self.departed_owner = Some(peer);
        }
        self.undiscovered_by.retain(|peer| peers.is_alive(*peer));
        self.trail.retain(|trail| peers.is_alive(trail.peer));
        if let TokenState::Granted(granted) = &self.token
            && !peers.is_alive(granted.to)
        {
            let (last_ms, state) = (granted.last_ms, granted.state.clone());
            self.token = TokenState::Idle;

            let history = self.history_mut();
            history.last_ms = Some(last_ms);
            history.unacknowledged_state = state.filter(|_| is_scheduled);
        }
    }

    /// Removes the state of an unacknowledged grant, because some node is about to hold the key.
    pub(super) fn take_unacknowledged_state(&mut self) -> Option<Bytes> {
        self.history.as_mut()?.unacknowledged_state.take()
    }

    /// Records that a peer has reported the key's deletion.
    pub(super) fn add_witness(&mut self, peer: PeerId) {
        let witnesses = &mut self.history_mut().witnesses;
        if !witnesses.contains(&Some(peer)) {
            witnesses.rotate_right(1);
            witnesses[0] = Some(peer);
        }
    }

    /// Forgets the witnesses that do not participate. One that returns from a stall declines all keys at first.
    pub(super) fn retain_witnesses(&mut self, participants: &[Option<PeerId>]) {
        let Some(history) = &mut self.history else { return };

        for witness in &mut history.witnesses {
            witness.take_if(|peer| !participants.contains(&Some(*peer)));
        }
    }

    /// Records that a peer may hold the key.
    pub(super) fn add_to_trail(&mut self, peer: PeerId, reason: TrailReason, mono_ms: u64) {
        let taken =
            reason == TrailReason::Taken || self.trail.iter().any(|trail| trail.peer == peer && trail.taken);

        self.trail.retain(|trail| trail.peer != peer && trail.until_ms > mono_ms);
        if self.trail.len() == MAX_TRAIL {
            self.trail = self.trail[1..].iter().copied().collect();
        }

        let until_ms = mono_ms.saturating_add(TRAIL_MS);
        self.trail.push(Trail { peer, taken, until_ms });
    }

    /// The peers that may hold the key.
    pub(super) fn trail(&self, mono_ms: u64) -> impl Iterator<Item = Trail> {
        self.trail.iter().copied().filter(move |trail| trail.until_ms > mono_ms)
    }

    /// Frees the expired part of the trail.
    pub(super) fn prune_trail(&mut self, mono_ms: u64) {
        self.trail.retain(|trail| trail.until_ms > mono_ms);
    }

    /// Clears the trail, because this node holds the token.
    pub(super) fn clear_trail(&mut self) {
        self.trail.clear();
    }

    /// Returns whether the entry can be removed once its retention has ended.
    pub(super) fn is_expired(&self, mono_ms: u64) -> bool {
        !self.discovered() && matches!(self.token, TokenState::Idle) && self.trail(mono_ms).next().is_none()
    }
}

impl PendingClaim {
    /// Returns the index of the pending request to `peer`, if a response numbered `claim` is valid for it.
    pub(super) fn pending_from(&self, peer: PeerId, claim: ClaimNumber) -> Option<usize> {
        self.pending.iter().position(|request| request.peer == peer && claim >= request.min_claim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One more word would move it to the allocator's next size class, for every target on every node.
    #[test]
    fn entry_stays_compact() {
        assert!(size_of::<Entry>() <= 96);
    }
}
