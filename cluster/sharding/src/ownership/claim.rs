//! The claiming side of the protocol. A node requests a key that it should hold from every peer, and starts
//! the key when the owner grants it or when all peers have responded that they neither hold nor want it.
//!
//! This is safe because two nodes that want the same key each send a request to the other before starting,
//! and each rejects requests while it wants the key itself. A consent remains valid for the whole claim,
//! because the consenting node needs the claimer's consent before it can start the key. The exception is a
//! token that reaches the consenting node through a grant. Therefore a peer that handed a key over names the
//! new owner, which is then queried again. If a peer leaves before consenting, all peers are queried again,
//! because it may have handed the key over first.

use std::collections::BTreeMap;
use std::time::Duration;

use pacing::{Backoff, Jitter};

use super::action::{GAP_BOUNDS, LATENCY_BOUNDS_MS, Start, StartReason};
use super::context::Context;
use super::domain::Domain;
use super::entry::{ConsentRequest, Entry, PendingClaim, RequestState, TokenState};
use super::message::{ClaimNumber, WantResponse};
use super::mutant::Mutant;
use super::peers::PeerId;
use super::view::Name;
use crate::ClaimKey;

/// The delay before an unanswered want is resent, in milliseconds.
const RESEND_MS: u64 = 1_000;
/// The delay before an announced grant is requested again. Longer than the first retries of the grant itself.
const GRANT_TIMEOUT_MS: u64 = 5_000;
/// The clock skew between two nodes up to which no slot is scraped twice after a crash.
const MAX_SKEW_MS: u64 = 1_000;
/// The longest backoff between wants or grants, as a multiple of the first.
const MAX_BACKOFF_FACTOR: u32 = 8;

/// The pointers of a response, resolved and grouped by key.
pub(super) type Pointers = BTreeMap<u64, Vec<PointerAction>>;

/// The condition that a pointer imposes before the key may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PointerAction {
    /// The key moved to this peer, so the peer's earlier response is invalid.
    Requery(PeerId),
    /// The key may be on a node that is considered dead here but alive by the responder. The claim waits
    /// until the views agree.
    Disputed,
}

impl Entry {
    /// Starts claiming the key.
    pub(super) fn begin_claim(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        self.announced = true;

        let mut want = PendingClaim {
            pending: Vec::new(),
            next_peer_id: cx.peers.next_id(),
            started_ms: cx.now.mono_ms,
            due_ms: cx.now.mono_ms,
            attempts: 0,
            last_ms: None,
            departed_owner: self.departed_owner.take().and_then(|peer| cx.peers.retired_name(peer)),
        };
        want.request_from_all(cx, domain, key);

        if want.pending.is_empty() || cx.mutant(Mutant::NoResponseAwaited) {
            self.start_free(cx, domain, key, &want);
        } else {
            self.token = TokenState::Wanting(Box::new(want));
        }
    }

    /// Advances a claim: drops departed peers, sends requests to new peers, retries due requests, and starts
    /// the key once all peers have consented.
    pub(super) fn advance_claim(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let TokenState::Wanting(want) = &mut self.token else { return };
        let before = want.pending.len();
        want.pending.retain(|request| cx.peers.is_alive(request.peer));
        if want.pending.len() < before {
            want.request_from_all(cx, domain, key);
        } else {
            want.request_from_new_peers(cx, domain, key);
            want.retry_requests(cx, domain, key);
        }
        self.start_if_free(cx, domain, key);
    }

    fn start_if_free(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        match std::mem::take(&mut self.token) {
            TokenState::Wanting(want) if want.pending.is_empty() => self.start_free(cx, domain, key, &want),
            lease => self.token = lease,
        }
    }

    /// Starts an unowned key in the slot after the last one reported as scraped. Without a recent report, the
    /// previous owner may have crashed after starting the next slot by its own clock, so the start allows for
    /// skew.
    fn start_free(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, want: &PendingClaim) {
        let Some(clock) = self.clock else { return };

        let current = clock.slot_at(cx.now.wall_ms);
        let last = self
            .history()
            .last_ms
            .max(want.last_ms)
            .map(|last_ms| clock.slot_at(cx.clamp_timestamp(last_ms)));
        let first_slot = match last.filter(|last| last.next() >= current) {
            _ if cx.mutant(Mutant::CurrentSlotOnClaim) => current,
            Some(last) => clock.next_after(cx.now.wall_ms).max(last.next()),
            None => clock.next_after(cx.now.wall_ms.saturating_add(MAX_SKEW_MS)),
        };

        cx.counters.claims += 1;
        let gap = last.map(|last| first_slot.since(last.next()));
        let reason = StartReason::Free { left: want.departed_owner.clone() };

        // The state of a lost grant is current if no slot has begun since.
        let is_unused = gap == Some(0) && want.last_ms <= self.history().last_ms;
        let state = self.take_unacknowledged_state().filter(|_| is_unused);

        let start = Start { domain: domain.clone(), key, first_slot, reason, state, gap };
        self.acquire(cx, start, None);
    }

    /// Cancels a claim. Requests may already be in flight: a running node accepts a late grant, while a
    /// terminating node must wait for it.
    pub(super) fn cancel_claim(&mut self, cx: &Context<'_>) {
        let TokenState::Wanting(want) = &mut self.token else { return };
        if cx.terminating() {
            let now = cx.now.mono_ms;
            want.pending.retain(|request| cx.peers.is_alive(request.peer) && request.may_receive_grant(now));
            if !want.pending.is_empty() {
                return;
            }
        }
        self.token = TokenState::Idle;
    }

    /// Makes rejected requests due immediately and resets their backoff after a cluster change.
    pub(super) fn reset_backoff(&mut self, mono_ms: u64) {
        if let TokenState::Wanting(want) = &mut self.token {
            want.due_ms = mono_ms;
            want.attempts = 0;
        }
    }
}

impl PendingClaim {
    /// Sends the request to every peer and invalidates earlier consents.
    fn request_from_all(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        self.pending.clear();
        self.pending.reserve_exact(cx.peers.ids().count());
        self.next_peer_id = cx.peers.next_id();
        for peer in cx.peers.ids() {
            self.request(cx, domain, key, peer);
        }
    }

    /// Sends the request to peers that joined since the last call.
    fn request_from_new_peers(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let first_new_peer = std::mem::replace(&mut self.next_peer_id, cx.peers.next_id());
        for peer in cx.peers.ids().filter(|peer| *peer >= first_new_peer) {
            self.request(cx, domain, key, peer);
        }
    }

    /// Sends the request to a peer and invalidates its earlier response.
    fn request(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, peer: PeerId) {
        let now = cx.now.mono_ms;
        if self.pending.iter().any(|request| request.peer == peer && request.min_claim == cx.claim_number()) {
            return;
        }

        self.pending.retain(|request| request.peer != peer);
        self.pending.push(ConsentRequest {
            peer,
            min_claim: cx.claim_number(),
            state: RequestState::Sent { at: now },
            silent_since: now,
            disputed_since: None,
        });
        send(cx, domain, key, peer);
    }

    /// Retries due requests. Skips peers that have been silent, or have pointed to an unreachable node, for
    /// too long.
    fn retry_requests(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let now = cx.now.mono_ms;

        let before = self.pending.len();
        if !cx.status.responses_required {
            let timeout = cx.settings.response_timeout_ms;
            self.pending.retain(|request| {
                request.inconclusive_since().is_none_or(|since| now.saturating_sub(since) < timeout)
            });
        }
        if self.pending.is_empty() && before > 0 {
            cx.counters.claims_forced += 1;
        }

        let is_retry_due = self.due_ms <= now;
        for request in self.pending.iter_mut().filter(|request| request.is_due(now, is_retry_due)) {
            if !request.is_silent() {
                request.silent_since = now;
            }
            request.state = RequestState::Sent { at: now };
            send(cx, domain, key, request.peer);
        }
    }

    /// Schedules a retry with backoff after a rejection.
    fn schedule_retry(&mut self, cx: &Context<'_>) {
        if self.due_ms <= cx.now.mono_ms {
            self.due_ms = cx.now.mono_ms.saturating_add(backoff_ms(cx.settings.retry_ms, self.attempts));
            self.attempts = self.attempts.saturating_add(1);
        }
    }
}

impl ConsentRequest {
    fn is_silent(&self) -> bool {
        matches!(self.state, RequestState::Sent { .. })
    }

    /// Returns the time since which the peer has given no conclusive response.
    fn inconclusive_since(&self) -> Option<u64> {
        match self.disputed_since {
            None if self.is_silent() => Some(self.silent_since),
            disputed_since => disputed_since,
        }
    }

    fn is_due(&self, now: u64, is_retry_due: bool) -> bool {
        match self.state {
            RequestState::Sent { at } => now.saturating_sub(at) >= RESEND_MS,
            RequestState::Rejected => is_retry_due,
            RequestState::Granting { at } => now.saturating_sub(at) >= GRANT_TIMEOUT_MS,
        }
    }

    /// Returns whether a grant may still arrive for this request.
    fn may_receive_grant(&self, now: u64) -> bool {
        match self.state {
            RequestState::Sent { at } | RequestState::Granting { at } => {
                now.saturating_sub(at) < GRANT_TIMEOUT_MS
            }
            RequestState::Rejected => false,
        }
    }
}

fn send(cx: &mut Context<'_>, domain: &Name, key: u64, peer: PeerId) {
    cx.counters.wants_sent += 1;
    cx.out.to(peer, domain).wants.push(key);
}

impl Domain {
    /// Handles a peer's response to a want.
    pub(super) fn on_want_response(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        response: &WantResponse,
        pointers: &Pointers,
    ) {
        let last: BTreeMap<ClaimKey, u64> = response.last.iter().copied().collect();
        for key in &response.free {
            self.on_free(cx, from, response.claim, *key, last.get(&ClaimKey(*key)).copied(), pointers);
        }

        for key in &response.busy {
            cx.counters.busy_received += 1;
            self.on_rejection(cx, from, response.claim, *key, RequestState::Rejected);
        }

        for key in &response.granting {
            self.on_rejection(cx, from, response.claim, *key, RequestState::Granting { at: cx.now.mono_ms });
        }
    }

    fn on_free(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        claim: ClaimNumber,
        key: u64,
        last_ms: Option<u64>,
        pointers: &Pointers,
    ) {
        let Some(TokenState::Wanting(want)) = self.keys.get_mut(&key).map(|entry| &mut entry.token) else {
            return;
        };
        let Some(position) = want.pending_from(from, claim) else { return };

        let actions = pointers.get(&key).map_or(&[][..], Vec::as_slice);
        want.last_ms = want.last_ms.max(last_ms);
        if actions.contains(&PointerAction::Disputed) {
            let request = &mut want.pending[position];
            request.disputed_since.get_or_insert(cx.now.mono_ms);
            request.state = RequestState::Rejected;
            want.schedule_retry(cx);
        } else {
            want.pending.swap_remove(position);
        }

        for action in actions {
            if let PointerAction::Requery(peer) = action {
                want.request(cx, &self.name, key, *peer);
            }
        }

        // In a large cluster most responses do not complete the claim, so other due work waits for the tick.
        if want.pending.is_empty() {
            self.process_key(cx, key);
        }
    }

    fn on_rejection(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        claim: ClaimNumber,
        key: u64,
        state: RequestState,
    ) {
        let Some(entry) = self.keys.get_mut(&key) else { return };
        if entry.undiscovered_by.contains(&from) {
            // The peer now holds or wants a key that it previously had not discovered.
            cx.out.to(from, &self.name).queries.push(key);
        }

        let TokenState::Wanting(want) = &mut entry.token else { return };
        let Some(position) = want.pending_from(from, claim) else { return };

        want.pending[position].state = state;
        want.pending[position].disputed_since = None;
        if state == RequestState::Rejected {
            want.schedule_retry(cx);
        }
    }

    /// Resends recent messages to a peer, because they may have been lost.
    pub(super) fn resend_to(&mut self, cx: &mut Context<'_>, peer: PeerId) {
        let keys: Vec<u64> = self
            .keys
            .iter_mut()
            .filter_map(|(key, entry)| entry.mark_for_resend(peer).then_some(*key))
            .collect();
        for key in keys {
            self.process_key(cx, key);
        }
    }
}

impl Entry {
    /// Makes all outstanding messages to a peer due immediately. Returns whether there were any.
    fn mark_for_resend(&mut self, peer: PeerId) -> bool {
        let queried = self.queried.take_if(|queried| *queried == peer).is_some();
        let confirmed = self.confirmed.take_if(|confirmed| *confirmed == peer).is_some();

        let requested = match &mut self.token {
            TokenState::Wanting(want) => {
                let sent = want
                    .pending
                    .iter_mut()
                    .filter(|request| request.peer == peer && request.state != RequestState::Rejected);
                let mut any_sent = false;
                for request in sent {
                    request.state = RequestState::Sent { at: 0 };
                    any_sent = true;
                }
                any_sent
            }
            TokenState::Granted(granted) if granted.to == peer => {
                granted.due_ms = 0;
                true
            }
            _ => false,
        };

        queried || confirmed || requested
    }
}

/// Returns the delay that follows `retries` earlier ones, in milliseconds. It has no jitter, so that a
/// simulation is reproducible from its seed.
pub(super) fn backoff_ms(initial_ms: u64, retries: u32) -> u64 {
    let initial = Duration::from_millis(initial_ms);
    let backoff = Backoff::new(initial, initial * MAX_BACKOFF_FACTOR, Jitter::None);

    u64::try_from(backoff.delay_after(retries).as_millis()).unwrap_or(u64::MAX)
}

/// Records the latency of a handover, from the first want to the start.
pub(super) fn record_latency(cx: &mut Context<'_>, elapsed_ms: u64) {
    cx.counters.handover_latency[bucket(&LATENCY_BOUNDS_MS, elapsed_ms)] += 1;
    cx.counters.handover_latency_sum_ms += elapsed_ms;
}

/// Records the number of slots that a handover skipped.
pub(super) fn record_gap(cx: &mut Context<'_>, slots: u64) {
    cx.counters.handover_gap[bucket(&GAP_BOUNDS, slots)] += 1;
    cx.counters.handover_gap_sum = cx.counters.handover_gap_sum.saturating_add(slots);
}

/// Returns the bucket index of a value, given the upper bounds of all buckets but the last.
fn bucket(bounds: &[u64], value: u64) -> usize {
    bounds.iter().position(|bound| value <= *bound).unwrap_or(bounds.len())
}
