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

use super::action::{GAP_BOUNDS, LATENCY_BOUNDS_MS, Start, StartReason};
use super::context::Context;
use super::domain::Domain;
use super::entry::{Ask, AskState, Entry, Lease, Want};
use super::message::Answer;
use super::mutant::Mutant;
use super::peers::PeerId;
use super::view::Name;

/// The delay before an unanswered want is resent, in milliseconds.
const RESEND_MS: u64 = 1_000;
/// The delay before an announced grant is requested again. Longer than the first retries of the grant itself.
const GRANT_PATIENCE_MS: u64 = 5_000;
/// The clock skew between two nodes up to which no slot is scraped twice after a crash.
const MAX_SKEW_MS: u64 = 1_000;
/// The maximum number of times that the backoff between wants doubles.
const MAX_DOUBLINGS: u32 = 3;

/// The pointers of a response, resolved and grouped by key.
pub(super) type Pointers = BTreeMap<u64, Vec<Lead>>;

/// The condition that a pointer imposes before the key may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lead {
    /// The key moved to this peer, so the peer's earlier response is invalid.
    Ask(PeerId),
    /// The key may be on a node that is considered dead here but alive by the responder. The claim waits
    /// until the views agree.
    Disputed,
}

impl Entry {
    /// Starts claiming the key.
    pub(super) fn begin_claim(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        self.vouched = true;
        let mut want = Want {
            pending: Vec::new(),
            horizon: cx.peers.horizon(),
            began_ms: cx.now.mono_ms,
            due_ms: cx.now.mono_ms,
            tries: 0,
            last_ms: None,
            left: self.left.take(),
        };
        want.ask_all(cx, domain, key);
        if want.pending.is_empty() || cx.mutant(Mutant::NoAnswerAwaited) {
            self.start_free(cx, domain, key, &want);
        } else {
            self.lease = Lease::Wanting(Box::new(want));
        }
    }

    /// Advances a claim: drops departed peers, sends requests to new peers, retries due requests, and starts
    /// the key once all peers have consented.
    pub(super) fn pursue(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let Lease::Wanting(want) = &mut self.lease else { return };
        let before = want.pending.len();
        want.pending.retain(|ask| cx.peers.is_alive(ask.peer));
        if want.pending.len() < before {
            want.ask_all(cx, domain, key);
        } else {
            want.ask_new(cx, domain, key);
            want.repeat(cx, domain, key);
        }
        self.start_if_free(cx, domain, key);
    }

    fn start_if_free(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        match std::mem::take(&mut self.lease) {
            Lease::Wanting(want) if want.pending.is_empty() => self.start_free(cx, domain, key, &want),
            lease => self.lease = lease,
        }
    }

    /// Starts an unowned key in the slot after the last one reported as scraped. Without a recent report, the
    /// previous owner may have crashed after starting the next slot by its own clock, so the start allows for
    /// skew.
    fn start_free(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, want: &Want) {
        let Some(clock) = self.clock else { return };
        let current = clock.slot_at(cx.now.wall_ms);
        let last = self.last_ms.max(want.last_ms).map(|last_ms| clock.slot_at(cx.plausible(last_ms)));
        let first_slot = match last.filter(|last| last.saturating_add(1) >= current) {
            _ if cx.mutant(Mutant::CurrentSlotOnClaim) => current,
            Some(last) => clock.next_after(cx.now.wall_ms).max(last.saturating_add(1)),
            None => clock.next_after(cx.now.wall_ms.saturating_add(MAX_SKEW_MS)),
        };
        cx.counters.claims += 1;
        let gap = last.map(|last| first_slot.saturating_sub(last.saturating_add(1)));
        let reason = StartReason::Free { left: want.left.clone() };
        let start = Start { domain: domain.clone(), key, first_slot, reason, state: None, gap };
        self.lease(cx, start, None);
    }

    /// Cancels a claim. Requests may already be in flight: a running node accepts a late grant, while a
    /// terminating node must wait for it.
    pub(super) fn give_up(&mut self, cx: &Context<'_>) {
        let Lease::Wanting(want) = &mut self.lease else { return };
        if cx.terminating() {
            let now = cx.now.mono_ms;
            want.pending.retain(|ask| cx.peers.is_alive(ask.peer) && ask.may_bring_grant(now));
            if !want.pending.is_empty() {
                return;
            }
        }
        self.lease = Lease::Idle;
    }

    /// Makes rejected requests due immediately and resets their backoff after a cluster change.
    pub(super) fn hurry(&mut self, mono_ms: u64) {
        if let Lease::Wanting(want) = &mut self.lease {
            want.due_ms = mono_ms;
            want.tries = 0;
        }
    }
}

impl Want {
    /// Sends the request to every peer and invalidates earlier consents.
    fn ask_all(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        self.pending.clear();
        self.horizon = cx.peers.horizon();
        for peer in cx.peers.ids() {
            self.ask(cx, domain, key, peer);
        }
    }

    /// Sends the request to peers that joined since the last call.
    fn ask_new(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let horizon = std::mem::replace(&mut self.horizon, cx.peers.horizon());
        for peer in cx.peers.ids().filter(|peer| *peer >= horizon) {
            self.ask(cx, domain, key, peer);
        }
    }

    /// Sends the request to a peer and invalidates its earlier response.
    fn ask(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, peer: PeerId) {
        let now = cx.now.mono_ms;
        if self.pending.iter().any(|ask| ask.peer == peer && ask.min_claim == cx.sequence) {
            return;
        }
        self.pending.retain(|ask| ask.peer != peer);
        self.pending.push(Ask {
            peer,
            min_claim: cx.sequence,
            state: AskState::Sent { at: now },
            silent_since: now,
            disputed_since: None,
        });
        send(cx, domain, key, peer);
    }

    /// Retries due requests. Skips peers that have been silent, or have pointed to an unreachable node, for
    /// too long.
    fn repeat(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let now = cx.now.mono_ms;
        let patience = if cx.standing.answers_required { u64::MAX } else { cx.settings.answer_timeout_ms };
        let before = self.pending.len();
        self.pending
            .retain(|ask| ask.unsettled_since().is_none_or(|since| now.saturating_sub(since) < patience));
        if self.pending.is_empty() && before > 0 {
            cx.counters.claims_forced += 1;
        }
        let refused_due = self.due_ms <= now;
        for ask in self.pending.iter_mut().filter(|ask| ask.is_due(now, refused_due)) {
            if !ask.is_silent() {
                ask.silent_since = now;
            }
            ask.state = AskState::Sent { at: now };
            send(cx, domain, key, ask.peer);
        }
    }

    /// Schedules a retry with backoff after a rejection.
    fn postpone(&mut self, cx: &Context<'_>) {
        if self.due_ms <= cx.now.mono_ms {
            self.due_ms = cx.now.mono_ms.saturating_add(cx.settings.retry_ms << self.tries);
            self.tries = (self.tries + 1).min(MAX_DOUBLINGS);
        }
    }
}

impl Ask {
    fn is_silent(&self) -> bool {
        matches!(self.state, AskState::Sent { .. })
    }

    /// Returns the time since which the peer has given no conclusive response.
    fn unsettled_since(&self) -> Option<u64> {
        self.disputed_since.or(self.is_silent().then_some(self.silent_since))
    }

    fn is_due(&self, now: u64, refused_due: bool) -> bool {
        match self.state {
            AskState::Sent { at } => now.saturating_sub(at) >= RESEND_MS,
            AskState::Refused => refused_due,
            AskState::Granting { at } => now.saturating_sub(at) >= GRANT_PATIENCE_MS,
        }
    }

    /// Returns whether a grant may still arrive for this request.
    fn may_bring_grant(&self, now: u64) -> bool {
        match self.state {
            AskState::Sent { at } | AskState::Granting { at } => now.saturating_sub(at) < GRANT_PATIENCE_MS,
            AskState::Refused => false,
        }
    }
}

fn send(cx: &mut Context<'_>, domain: &Name, key: u64, peer: PeerId) {
    cx.counters.wants_sent += 1;
    cx.out.to(peer, domain).wants.push(key);
}

impl Domain {
    /// Handles a peer's response to a want.
    pub(super) fn on_answer(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        answer: &Answer,
        pointers: &Pointers,
    ) {
        let last: BTreeMap<u64, u64> = answer.last.iter().copied().collect();
        for key in &answer.free {
            self.on_free(cx, from, answer.claim, *key, last.get(key).copied(), pointers);
        }
        for key in &answer.busy {
            cx.counters.busy_received += 1;
            self.on_refusal(cx, from, answer.claim, *key, AskState::Refused);
        }
        for key in &answer.granting {
            self.on_refusal(cx, from, answer.claim, *key, AskState::Granting { at: cx.now.mono_ms });
        }
    }

    fn on_free(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        claim: u64,
        key: u64,
        last_ms: Option<u64>,
        pointers: &Pointers,
    ) {
        let Some(Lease::Wanting(want)) = self.keys.get_mut(&key).map(|entry| &mut entry.lease) else {
            return;
        };
        let Some(position) = want.pending_from(from, claim) else { return };
        let leads = pointers.get(&key).map_or(&[][..], Vec::as_slice);
        want.last_ms = want.last_ms.max(last_ms);
        if leads.contains(&Lead::Disputed) {
            let ask = &mut want.pending[position];
            ask.disputed_since.get_or_insert(cx.now.mono_ms);
            ask.state = AskState::Refused;
            want.postpone(cx);
        } else {
            want.pending.swap_remove(position);
        }
        for lead in leads {
            if let Lead::Ask(peer) = lead {
                want.ask(cx, &self.name, key, *peer);
            }
        }
        // In a large cluster most responses do not complete the claim, so other due work waits for the tick.
        if want.pending.is_empty() {
            self.attend(cx, key);
        }
    }

    fn on_refusal(&mut self, cx: &mut Context<'_>, from: PeerId, claim: u64, key: u64, state: AskState) {
        let Some(entry) = self.keys.get_mut(&key) else { return };
        if entry.unknown_at.contains(&from) {
            // The peer now holds or wants a key that it previously had not discovered.
            cx.out.to(from, &self.name).queries.push(key);
        }
        let Lease::Wanting(want) = &mut entry.lease else { return };
        let Some(position) = want.pending_from(from, claim) else { return };
        want.pending[position].state = state;
        want.pending[position].disputed_since = None;
        if state == AskState::Refused {
            want.postpone(cx);
        }
    }

    /// Resends recent messages to a peer, because they may have been lost.
    pub(super) fn repeat_to(&mut self, cx: &mut Context<'_>, peer: PeerId) {
        let keys: Vec<u64> =
            self.keys.iter_mut().filter_map(|(key, entry)| entry.forget_sent(peer).then_some(*key)).collect();
        for key in keys {
            self.attend(cx, key);
        }
    }
}

impl Entry {
    /// Makes all outstanding messages to a peer due immediately. Returns whether there were any.
    fn forget_sent(&mut self, peer: PeerId) -> bool {
        let queried = self.queried.take_if(|(queried, _)| *queried == peer).is_some();
        let confirmed = self.confirmed.take_if(|confirmed| *confirmed == peer).is_some();
        let asked = match &mut self.lease {
            Lease::Wanting(want) => {
                let sent =
                    want.pending.iter_mut().filter(|ask| ask.peer == peer && ask.state != AskState::Refused);
                sent.map(|ask| ask.state = AskState::Sent { at: 0 }).count() > 0
            }
            Lease::Granted(granted) if granted.to == peer => {
                granted.due_ms = 0;
                true
            }
            _ => false,
        };
        queried || confirmed || asked
    }
}

/// Records the latency of a handover, from the first want to the start.
pub(super) fn count_latency(cx: &mut Context<'_>, elapsed_ms: u64) {
    cx.counters.handover_latency[bucket(&LATENCY_BOUNDS_MS, elapsed_ms)] += 1;
    cx.counters.handover_latency_sum_ms += elapsed_ms;
}

/// Records the number of slots that a handover skipped.
pub(super) fn count_gap(cx: &mut Context<'_>, slots: u64) {
    cx.counters.handover_gap[bucket(&GAP_BOUNDS, slots)] += 1;
    cx.counters.handover_gap_sum = cx.counters.handover_gap_sum.saturating_add(slots);
}

/// Returns the bucket index of a value, given the upper bounds of all buckets but the last.
fn bucket(bounds: &[u64], value: u64) -> usize {
    bounds.iter().position(|bound| value <= *bound).unwrap_or(bounds.len())
}
