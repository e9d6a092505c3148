//! The keys of one domain on this node, and the next step for each. Claiming is in `claim`, handovers are in
//! `handover`, and tracking of which nodes have discovered a key is in `discovery`.

use std::collections::{BTreeMap, BTreeSet};

use super::action::{Action, Move, Start, StartReason, StopReason};
use super::churn::ChangeCause;
use super::context::{Candidate, Context};
use super::digest::DomainDigest;
use super::entry::{Entry, HeldKey, RETENTION_MS, Retained, TRAIL_MS, TokenState, TrailReason};
use super::key_set::KeyChanges;
use super::mutant::Mutant;
use super::peers::PeerId;
use super::view::{KeySpec, Name};
use crate::ClaimKey;
use crate::slots::SlotClock;

/// The delay before an inconclusive query is retried, in milliseconds.
const QUERY_RETRY_MS: u64 = 1_000;
/// How long a terminating node waits when no peer can take over its keys, in milliseconds. A viewer may have
/// become a participant, or a stalled node may return. Longer than the gossip propagation time.
const LINGER_MS: u64 = 5_000;
/// How long after it began to terminate a node still retains keys, in milliseconds. Shorter than its deadline
/// for handovers, after which no node could end their series.
const LAST_RETENTION_MS: u64 = 8_000;

/// What happens to keys that this node no longer discovers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReleaseMode {
    /// Peers that still discover them may take them over with their series.
    AllowHandover(ChangeCause),
    /// No handover takes place, because the state of their series is gone.
    NoHandover,
}

/// The state of one domain.
#[derive(Debug)]
pub(super) struct Domain {
    pub(super) name: Name,
    /// Entries are boxed, because keys arrive in order, which leaves the tree's nodes half empty.
    pub(super) keys: BTreeMap<u64, Box<Entry>>,
    /// The keys that `tick` must process. It removes those that need no further work.
    pub(super) pending_keys: BTreeSet<u64>,
    /// The new keys that wait for their proposed owner, each after the end of its delay (monotonic ms).
    pub(super) delayed: BTreeSet<(u64, u64)>,
    /// The digest of the discovered keys.
    pub(super) digest: DomainDigest,
    /// Whether the slots that a handover skips count as missed scrapes.
    pub(super) is_scheduled: bool,
    /// Whether nodes with the same configuration are expected to discover the same keys.
    pub(super) is_compared: bool,
    /// The keys that have an entry and are not discovered, each with the end of its retention (monotonic ms).
    undiscovered: BTreeMap<u64, u64>,
}

impl Domain {
    pub(super) fn new(name: Name) -> Self {
        Self {
            digest: DomainDigest::new(&name),
            name,
            keys: BTreeMap::new(),
            pending_keys: BTreeSet::new(),
            delayed: BTreeSet::new(),
            is_scheduled: true,
            is_compared: true,
            undiscovered: BTreeMap::new(),
        }
    }

    /// Returns the number of entries for undiscovered keys.
    pub(super) fn undiscovered_count(&self) -> usize {
        self.undiscovered.len()
    }

    /// Replaces the set of discovered keys.
    pub(super) fn set_keys(&mut self, cx: &mut Context<'_>, specs: &[KeySpec]) {
        let mut wanted = specs.to_vec();
        // The sort is stable, so the first spec of a key counts.
        wanted.sort_by_key(|spec| spec.key);
        wanted.dedup_by_key(|spec| spec.key);

        // Merge the sorted lists, so that only keys that differ are looked up and processed.
        let mut wanted = wanted.into_iter().peekable();
        let mut changed = Vec::new();
        let mut removed = Vec::new();
        for (key, entry) in &self.keys {
            let Some(clock) = entry.clock else { continue };
            while let Some(added) = wanted.next_if(|spec| spec.key < *key) {
                changed.push(added);
            }
            match wanted.next_if(|spec| spec.key == *key) {
                Some(spec) if spec.interval_ms == clock.interval_ms() => {}
                Some(rescheduled) => changed.push(rescheduled),
                None => removed.push(*key),
            }
        }
        changed.extend(wanted);

        self.update_keys(cx, &KeyChanges { changed, removed });
    }

    /// Applies the differences between the discovered keys and their next set.
    pub(super) fn update_keys(&mut self, cx: &mut Context<'_>, changes: &KeyChanges) {
        let discovered = self.keys.len().saturating_sub(self.undiscovered.len());
        let is_running = discovered > 0 && discovered + changes.changed.len() > changes.removed.len();
        let cause = if is_running && self.is_scheduled { ChangeCause::Churn } else { ChangeCause::Other };

        cx.surge.record(changes.changed.len(), cx.now.mono_ms, cx.settings);

        self.undiscover(cx, &changes.removed, ReleaseMode::AllowHandover(cause));
        for spec in &changes.changed {
            self.discover(cx, *spec, cause);
        }
    }

    fn discover(&mut self, cx: &mut Context<'_>, spec: KeySpec, cause: ChangeCause) {
        let key = spec.key;
        let by_host = cx.mutant(Mutant::PhaseByHost);
        let cluster = if by_host { &*cx.settings.me } else { cx.settings.cluster.as_str() };
        let clock = SlotClock::new(cluster, ClaimKey(key), spec.interval_ms);

        // A key with an entry has been claimed before, so there is nothing to wait for.
        let is_new = !self.keys.contains_key(&key);
        let delay_ms = if is_new { cause.delay_ms(cx, clock) } else { 0 };

        let entry = self
            .keys
            .entry(key)
            .or_insert_with(|| Box::new(Entry::undiscovered(cx.key_placement(&self.name, key))));
        if entry.clock == Some(clock) {
            return;
        }

        if entry.clock.replace(clock).is_none() {
            entry.is_dropped = false;
            self.undiscovered.remove(&key);
            self.digest.add(key);
        }
        entry.reschedule(cx, &self.name, key, clock);

        if is_new && entry.awaits_surge(cx, key) {
            return;
        }

        // A lagging node leaves its new keys to others, so waiting for it would only miss the first slot.
        if delay_ms > 0 && cx.candidate(key, entry) != Candidate::Me && !cx.is_proposed_owner_lagging(entry) {
            self.delayed.insert((cx.now.mono_ms.saturating_add(delay_ms), key));
        } else {
            self.process_key(cx, key);
        }
    }

    /// Releases all keys without a handover, because the component and its handover state are gone.
    pub(super) fn abandon(&mut self, cx: &mut Context<'_>) {
        let keys: Vec<u64> = self.keys.keys().copied().collect();
        self.undiscover(cx, &keys, ReleaseMode::NoHandover);
    }

    /// Removes keys from the discovered set. A node never scrapes a key that it has not discovered.
    fn undiscover(&mut self, cx: &mut Context<'_>, keys: &[u64], mode: ReleaseMode) {
        let mut announced = Vec::new();
        for key in keys {
            let Some(entry) = self.keys.get_mut(key) else { continue };
            entry.record_last_slot(cx.now.wall_ms);

            let mut delay_ms = 0;
            match (&entry.token, entry.clock, mode) {
                (TokenState::Held(held), Some(clock), ReleaseMode::AllowHandover(cause))
                    if cx.peers.ids().next().is_some() && !cx.mutant(Mutant::NoRetention) =>
                {
                    // A peer whose discovery lags may still take the key over and continue its series.
                    delay_ms = cause.delay_ms(cx, clock);
                    let until_ms = cx.now.mono_ms.saturating_add(delay_ms + RETENTION_MS);
                    let retained = Retained { first_slot: held.first_slot, clock, until_ms };
                    entry.token = TokenState::Retained(Box::new(retained));
                    self.pending_keys.insert(*key);
                }
                (TokenState::Held(_) | TokenState::Retained(_), ..) => entry.end_series(cx, &self.name, *key),
                _ => {}
            }
            if matches!(entry.token, TokenState::Wanting(_)) {
                entry.token = TokenState::Idle;
            }

            if delay_ms == 0 && std::mem::take(&mut entry.announced) {
                announced.push(*key);
            }
            if entry.clock.take().is_some() {
                entry.is_dropped = mode != ReleaseMode::NoHandover;
                self.digest.remove(*key);
            }

            entry.confirmed = None;
            entry.undiscovered_by.clear();

            // Peers that claim the key later still need its last slot and its trail.
            self.undiscovered.insert(*key, cx.now.mono_ms.saturating_add(TRAIL_MS));
        }

        if announced.is_empty() {
            return;
        }
        for peer in cx.peers.ids() {
            cx.out.to(peer, &self.name).forgot.extend(&announced);
        }
    }

    /// Returns the entry of a key that a peer mentioned. Creates one for an undiscovered key if capacity
    /// remains.
    pub(super) fn get_or_create_entry(&mut self, cx: &mut Context<'_>, key: u64) -> Option<&mut Entry> {
        if !self.keys.contains_key(&key) {
            cx.undiscovered_capacity = cx.undiscovered_capacity.checked_sub(1)?;
            self.undiscovered.insert(key, cx.now.mono_ms.saturating_add(TRAIL_MS));
            let entry = Entry::undiscovered(cx.key_placement(&self.name, key));
            self.keys.insert(key, Box::new(entry));
        }
        self.keys.get_mut(&key).map(Box::as_mut)
    }

    /// Re-evaluates every key after a change of the peers, the proposal or this node's status.
    pub(super) fn refresh(&mut self, cx: &mut Context<'_>) {
        for (key, entry) in &mut self.keys {
            entry.key_placement = cx.key_placement(&self.name, *key);
            entry.forget_departed_peers(cx.peers, self.is_scheduled);
            entry.retain_witnesses(&cx.placement.ids);
            entry.reset_backoff(cx.now.mono_ms);
            if !entry.awaits_surge(cx, *key) && entry.advance(cx, &self.name, *key, self.is_compared) {
                self.pending_keys.insert(*key);
            } else {
                self.pending_keys.remove(key);
            }
        }
    }

    /// Processes the keys that have pending work.
    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        self.process_delayed(cx);

        let keys: Vec<u64> = self.pending_keys.iter().copied().collect();
        for key in keys {
            self.process_key(cx, key);
        }
    }

    /// Performs the due work for a key and records whether more is pending.
    pub(super) fn process_key(&mut self, cx: &mut Context<'_>, key: u64) {
        let Some(entry) = self.keys.get_mut(&key) else {
            self.pending_keys.remove(&key);
            return;
        };
        if entry.advance(cx, &self.name, key, self.is_compared) {
            self.pending_keys.insert(key);
        } else {
            self.pending_keys.remove(&key);
        }
    }

    /// Removes expired entries of undiscovered keys.
    pub(super) fn prune(&mut self, mono_ms: u64) {
        self.undiscovered.retain(|key, until_ms| {
            let is_expired =
                *until_ms <= mono_ms && self.keys.get(key).is_none_or(|entry| entry.is_expired(mono_ms));
            if is_expired {
                self.keys.remove(key);
            }
            !is_expired
        });
    }

    /// Releases all keys because this node is fenced.
    pub(super) fn fence(&mut self, cx: &mut Context<'_>) {
        for (key, entry) in &mut self.keys {
            if matches!(
                entry.token,
                TokenState::Held(_)
                    | TokenState::Retained(_)
                    | TokenState::Wanting(_)
                    | TokenState::Releasing(_)
            ) {
                entry.record_last_slot(cx.now.wall_ms);
                entry.release(cx.now.wall_ms, None);
                self.pending_keys.insert(*key);
            }
        }
    }

    /// Stops tracking in-flight tokens, which may or may not arrive, and records their recipients as possible
    /// owners.
    pub(super) fn drop_tokens(&mut self, cx: &mut Context<'_>) {
        for entry in self.keys.values_mut() {
            let TokenState::Granted(granted) = &entry.token else { continue };
            let to = granted.to;
            let last_ms = granted.last_ms;

            entry.release(cx.now.wall_ms, Some(cx.name(to)));
            entry.history_mut().last_ms = Some(last_ms);
            entry.add_to_trail(to, TrailReason::Taken, cx.now.mono_ms);
        }
    }

    /// Returns whether this domain allows a terminating node to exit: no token is in flight, and no peer has
    /// discovered the keys that it still holds.
    pub(super) fn is_drained(&self, cx: &Context<'_>) -> bool {
        let lingering = cx.peers.any_not_terminating() && !cx.is_leaving_for(LINGER_MS);
        let pending_keys = self.pending_keys.iter().filter_map(|key| Some((*key, self.keys.get(key)?)));
        pending_keys.into_iter().all(|(key, entry)| match entry.token {
            TokenState::Idle => true,
            TokenState::Held(_) => {
                !lingering
                    && cx.candidate(key, entry) == Candidate::Unassigned
                    && !cx.ends_on_leave(&self.name, entry)
            }
            _ => false,
        })
    }
}

/// Makes all peers skip this node in the order of preference of a key.
pub(super) fn announce_forgotten(cx: &mut Context<'_>, domain: &Name, key: u64) {
    for peer in cx.peers.ids() {
        cx.out.to(peer, domain).forgot.push(key);
    }
}

impl Entry {
    /// Performs the due work for this key. Returns whether more is pending. See [`Domain::is_compared`].
    pub(super) fn advance(
        &mut self,
        cx: &mut Context<'_>,
        domain: &Name,
        key: u64,
        is_compared: bool,
    ) -> bool {
        self.announce_removal_if_due(cx, domain, key);

        match (&self.token, cx.candidate(key, self)) {
            (TokenState::Granted(_), _) => {
                self.resend_grant(cx, domain, key);
                true
            }
            (TokenState::Releasing(_), _) => true,
            (TokenState::Retained(retained), _) => {
                let has_ended = retained.until_ms <= cx.now.mono_ms
                    || cx.peers.ids().next().is_none()
                    || cx.is_leaving_for(LAST_RETENTION_MS);
                if has_ended {
                    self.end_series(cx, domain, key);
                }
                !has_ended
            }
            (TokenState::Wanting(_), candidate)
                if self.may_claim(cx, domain, key, candidate, is_compared) =>
            {
                self.advance_claim(cx, domain, key);
                matches!(self.token, TokenState::Wanting(_))
            }
            (TokenState::Wanting(_), _) => {
                self.cancel_claim(cx);
                self.advance_unclaimed(cx, domain, key, is_compared)
            }
            _ => self.advance_unclaimed(cx, domain, key, is_compared),
        }
    }

    fn may_claim(
        &self,
        cx: &Context<'_>,
        domain: &Name,
        key: u64,
        candidate: Candidate,
        is_compared: bool,
    ) -> bool {
        match candidate {
            Candidate::Me => cx.may_own_key(domain, key, self),
            Candidate::Unassigned => {
                // In a compared domain, the participants are about to discover the key, or have seen it
                // deleted, unless they are too few for this replica.
                let is_surplus_replica = self.key_placement.owner.is_none() && !cx.stale.contains(domain);

                (!is_compared || is_surplus_replica)
                    && cx.may_own_unassigned()
                    && !cx.is_dropped_by_witness(self)
            }
            Candidate::Peer(_) => false,
        }
    }

    /// Like `advance`, for a key that is held, idle or has a cancelled claim.
    fn advance_unclaimed(
        &mut self,
        cx: &mut Context<'_>,
        domain: &Name,
        key: u64,
        is_compared: bool,
    ) -> bool {
        if !self.discovered() || !cx.status.synced {
            return !matches!(self.token, TokenState::Idle);
        }

        // Peers that rely on this node would not claim the key when it becomes free.
        if self.announced && cx.substitute(key, self).is_some() {
            self.announced = false;
            announce_forgotten(cx, domain, key);
        }

        match (&self.token, cx.candidate(key, self)) {
            (TokenState::Idle, candidate) if self.may_claim(cx, domain, key, candidate, is_compared) => {
                self.begin_claim(cx, domain, key);
                matches!(self.token, TokenState::Wanting(_))
            }
            (TokenState::Idle, Candidate::Peer(peer)) if self.confirmed != Some(peer) => {
                self.query(cx, domain, key, peer);
                true
            }
            (TokenState::Held(_), Candidate::Peer(peer)) => {
                self.query(cx, domain, key, peer);
                true
            }
            (TokenState::Held(_), Candidate::Me) if cx.is_presumed_deleted(domain, key, self) => {
                self.record_last_slot(cx.now.wall_ms);
                self.end_series(cx, domain, key);

                // A node that still discovers the key can then claim it.
                announce_forgotten(cx, domain, key);
                false
            }
            // This node would exit before its own discovery reports the deletion.
            (TokenState::Held(_), Candidate::Unassigned)
                if cx.is_leaving_for(LINGER_MS) && cx.ends_on_leave(domain, self) =>
            {
                self.record_last_slot(cx.now.wall_ms);
                self.end_series(cx, domain, key);
                false
            }
            (TokenState::Held(_), _) => cx.terminating(),
            (TokenState::Idle, _) => false,
            _ => true,
        }
    }

    /// Queries a candidate about this key, immediately at first and then at intervals.
    fn query(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, peer: PeerId) {
        if cx.mutant(Mutant::NoQuery) {
            self.confirmed = Some(peer);
            return;
        }
        if self.queried == Some(peer) && self.query_due_ms > cx.now.mono_ms {
            return;
        }
        self.queried = Some(peer);
        self.query_due_ms = cx.now.mono_ms.saturating_add(QUERY_RETRY_MS);
        cx.out.to(peer, domain).queries.push(key);
    }

    /// Restarts a key at its next slot after its interval changed, or after it was rediscovered before
    /// another node took it over.
    fn reschedule(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, clock: SlotClock) {
        let first_slot = clock.next_after(cx.now.wall_ms);
        match &mut self.token {
            TokenState::Held(held) => held.first_slot = first_slot,
            TokenState::Retained(_) => {
                let since_ms = cx.now.wall_ms;
                let reason = StartReason::Rescheduled;
                self.token =
                    TokenState::Held(Box::new(HeldKey { first_slot, since_ms, reason, granted_by: None }));
            }
            _ => return,
        }

        cx.out.push_action(Action::Start(Start {
            domain: domain.clone(),
            key,
            first_slot,
            reason: StartReason::Rescheduled,
            state: None,
            gap: None,
        }));
    }

    /// Releases the key and ends its series, because no other node is known to continue them.
    fn end_series(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        self.release(cx.now.wall_ms, None);
        cx.out.push_action(Action::Stop { domain: domain.clone(), key, reason: StopReason::Undiscovered });
    }

    /// Acquires the key and emits the start action.
    pub(super) fn acquire(&mut self, cx: &mut Context<'_>, start: Start, peer: Option<Name>) {
        self.token = TokenState::Held(Box::new(HeldKey {
            first_slot: start.first_slot,
            since_ms: cx.now.wall_ms,
            reason: start.reason.clone(),
            granted_by: None,
        }));
        self.clear_trail();
        self.take_unacknowledged_state();
        self.history_mut().min_query_round = cx.sequence;
        self.queried = None;
        self.history_mut().last_move = Some(Move { at_ms: cx.now.wall_ms, arrived: true, peer });
        cx.out.push_action(Action::Start(start));
    }

    /// Records that this node may have scraped all slots up to the current one.
    pub(super) fn record_last_slot(&mut self, wall_ms: u64) {
        if let (TokenState::Held(_) | TokenState::Releasing(_), Some(clock)) = (&self.token, self.clock) {
            self.history_mut().last_ms = Some(clock.instant(clock.slot_at(wall_ms)));
        }
    }

    /// Returns the key to the idle state.
    pub(super) fn release(&mut self, wall_ms: u64, peer: Option<Name>) {
        if !matches!(self.token, TokenState::Wanting(_)) {
            self.history_mut().last_move = Some(Move { at_ms: wall_ms, arrived: false, peer });
        }
        self.token = TokenState::Idle;
        self.queried = None;
    }
}
