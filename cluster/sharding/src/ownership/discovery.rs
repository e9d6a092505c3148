//! Tracks which nodes have discovered which keys.
//!
//! Each node runs its own discovery, so the ring may propose a node that lacks a key. The next node in the
//! key's order of preference that has discovered it should then hold it. A node that has discovered a key but
//! is not first in that order queries the first node, continues along the order while the response is
//! "unknown", and remembers the node that confirmed. An owner that is not the proposed owner keeps querying
//! the proposed owner until that node takes the key or reports that it holds it too.
//!
//! A lagging node uses the same responses to leave keys to others: it reports a key as unknown for as long as
//! a node that does not lag has discovered it.

use super::action::{Action, StopReason};
use super::context::{Candidate, Context};
use super::domain::Domain;
use super::entry::{Entry, TokenState, TrailReason};
use super::message::Message;
use super::mutant::Mutant;
use super::peers::PeerId;
use crate::ClaimKey;

impl Domain {
    /// Responds with the queried keys that this node has discovered and holds.
    pub(super) fn on_query(&mut self, cx: &mut Context<'_>, from: PeerId, round: u64, keys: &[u64]) {
        let mut held = Vec::new();
        let mut known = Vec::new();
        let mut unknown = Vec::new();
        for key in keys {
            let list = match self.keys.get_mut(key) {
                Some(entry) if entry.discovered() && cx.may_own_key(&self.name, *key, entry) => {
                    entry.announced = true;

                    // A requester with stale discovery cannot be a substitute, and must not cancel the claim.
                    if !cx.is_lagging() {
                        entry.undiscovered_by.retain(|peer| *peer != from);
                    }

                    // `held` makes the requester stop its duplicate. If this node were about to give the key
                    // up too, neither might scrape it.
                    let is_final_owner = matches!(entry.token, TokenState::Held(_))
                        && cx.candidate(*key, entry) == Candidate::Me;
                    if is_final_owner { &mut held } else { &mut known }
                }
                Some(entry) if entry.is_removal_delayed() => &mut known,
                Some(entry) if entry.is_dropped => {
                    // `unknown` alone proves no deletion: it is also the response after a stall.
                    cx.out.to(from, &self.name).forgot.push(*key);
                    &mut unknown
                }
                _ => &mut unknown,
            };
            list.push(*key);
            self.process_key(cx, *key);
        }

        cx.out.to(from, &self.name).status = Some(Message::Status { round, held, known, unknown });
    }

    /// Handles a peer's response to a query.
    pub(super) fn on_status(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        round: u64,
        [held, known, unknown]: [&[u64]; 3],
    ) {
        for key in held.iter().chain(known) {
            self.on_known(cx, from, *key);
        }
        for key in held {
            self.on_held(cx, from, round, ClaimKey(*key));
        }
        self.on_unknown(cx, from, unknown);
    }

    fn on_known(&mut self, cx: &mut Context<'_>, from: PeerId, key: u64) {
        let Some(entry) = self.keys.get_mut(&key).filter(|entry| entry.discovered()) else { return };
        entry.undiscovered_by.retain(|peer| *peer != from);
        if cx.candidate(key, entry) == Candidate::Peer(from) {
            entry.confirmed = Some(from);
        }
        self.process_key(cx, key);
    }

    /// Handles a report that the proposed owner holds a key. If this node holds it too, it stops its
    /// duplicate.
    fn on_held(&mut self, cx: &mut Context<'_>, from: PeerId, round: u64, ClaimKey(key): ClaimKey) {
        let Some(entry) = self.keys.get_mut(&key) else { return };
        let duplicate =
            matches!(entry.token, TokenState::Held(_)) && round >= entry.history().min_query_round;
        if !duplicate || cx.candidate(key, entry) != Candidate::Peer(from) || cx.mutant(Mutant::DuplicateKept)
        {
            return;
        }

        let owner = cx.name(from);
        entry.record_last_slot(cx.now.wall_ms);
        entry.release(cx.now.wall_ms, Some(owner.clone()));
        entry.add_to_trail(from, TrailReason::Taken, cx.now.mono_ms);

        cx.counters.duplicates_stopped += 1;
        cx.out.push_action(Action::Stop {
            domain: self.name.clone(),
            key,
            reason: StopReason::Duplicate { owner },
        });

        self.process_key(cx, key);
    }

    /// Records that a peer had discovered the keys, and has dropped them.
    pub(super) fn on_forgot(&mut self, cx: &mut Context<'_>, from: PeerId, keys: &[u64]) {
        // A lagging peer only leaves the keys to others, and one that exits drops all of them.
        let is_witness = cx.placement.ids.contains(&Some(from)) && !cx.lagging.contains(&cx.name(from));
        let dropped = if is_witness { keys } else { &[] };
        for key in dropped {
            if let Some(entry) = self.keys.get_mut(key).filter(|entry| entry.discovered()) {
                entry.add_witness(from);
            }
        }

        self.on_unknown(cx, from, keys);
    }

    /// Records that a peer has not discovered the keys, or no longer discovers them.
    fn on_unknown(&mut self, cx: &mut Context<'_>, from: PeerId, keys: &[u64]) {
        for key in keys {
            let Some(entry) = self.keys.get_mut(key).filter(|entry| entry.discovered()) else { continue };
            if !entry.undiscovered_by.contains(&from) {
                entry.undiscovered_by.push(from);
            }
            entry.confirmed.take_if(|peer| *peer == from);
            self.process_key(cx, *key);
        }
    }

    /// Queries peers again about the keys that they confirmed or lacked, because a notification of a change
    /// may have been lost.
    pub(super) fn audit(&mut self, cx: &mut Context<'_>) {
        for (key, entry) in &mut self.keys {
            entry.prune_trail(cx.now.mono_ms);
            for peer in entry.peers_to_audit() {
                cx.out.to(peer, &self.name).queries.push(*key);
            }
        }
    }
}

impl Entry {
    /// Returns the peers whose discovery state determines this key's owner.
    fn peers_to_audit(&self) -> impl Iterator<Item = PeerId> {
        let confirmed = self.confirmed.filter(|_| matches!(self.token, TokenState::Idle));
        self.undiscovered_by.iter().copied().chain(confirmed).filter(|_| self.discovered())
    }
}
