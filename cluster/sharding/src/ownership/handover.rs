//! The handover protocol: responding to wants, and stopping, granting, acknowledging and accepting tokens.
//!
//! A token leaves a node only after the driver has stopped the key and reported its last slot. The grant is
//! resent until the new owner acknowledges it, declines it or leaves. Only then may the former owner report
//! the key as free, with a pointer to the new owner.

use super::action::{Action, Start, StartReason, StopReason, Stopped};
use super::claim::{backoff_ms, record_gap, record_latency};
use super::context::{Candidate, Context};
use super::domain::Domain;
use super::entry::{
    Entry, PendingGrant, PendingRelease, RETENTION_MS, Retained, TokenState, Trail, TrailReason,
};
use super::message::{ClaimNumber, Grant, MAX_STATE_BYTES, WantResponse};
use super::mutant::Mutant;
use super::peers::PeerId;
use super::view::Name;

/// The initial backoff before an unacknowledged grant is resent, in milliseconds. It doubles up to eight
/// times this value, so that large states are not resent constantly on a slow link.
const RESEND_MS: u64 = 500;
/// The maximum number of stopped, unacknowledged keys per domain. Other keys continue to be scraped and are
/// requested again, so a large move neither stops everything at once nor fills the queues.
const MAX_RELEASING: usize = 4_096;
/// No more keys are released while unacknowledged states occupy this many bytes.
const MAX_UNACKED_BYTES: usize = 64 << 20;

/// The response to a want for one key.
enum WantDecision {
    Free { last_ms: Option<u64>, trail: Vec<Trail> },
    Busy,
    Granting,
}

/// The response to a grant.
enum GrantOutcome {
    Accepted,
    Declined,
}

impl Domain {
    /// Responds to a peer's want.
    pub(super) fn on_want(&mut self, cx: &mut Context<'_>, from: PeerId, claim: ClaimNumber, keys: &[u64]) {
        let mut response = WantResponse { claim, ..WantResponse::default() };

        // Counting visits every pending key, and most wants concern no key of this node.
        let mut tokens = keys.iter().filter_map(|key| self.keys.get(key)).map(|entry| &entry.token);
        let may_release = tokens.any(|token| !matches!(token, TokenState::Idle));
        let mut release_capacity = if may_release { self.release_capacity() } else { 0 };

        for key in keys {
            let decision = self.decide_want(cx, from, claim, *key, release_capacity > 0);
            if matches!(decision, WantDecision::Granting) {
                release_capacity = release_capacity.saturating_sub(1);
            }

            match decision {
                WantDecision::Free { last_ms, trail } => response.add_free(*key, last_ms, &trail, cx.peers),
                WantDecision::Busy => response.busy.push(*key),
                WantDecision::Granting => response.granting.push(*key),
            }
            self.process_key(cx, *key);
        }

        cx.out.to(from, &self.name).response = Some(response);
    }

    /// Returns how many more keys may be in flight.
    fn release_capacity(&self) -> usize {
        let tokens = self.pending_keys.iter().filter_map(|key| self.keys.get(key)).map(|entry| &entry.token);
        let (keys, bytes) = tokens.fold((0, 0), |(keys, bytes), lease| match lease {
            TokenState::Releasing(_) => (keys + 1, bytes),
            TokenState::Granted(granted) => {
                (keys + 1, bytes + granted.state.as_ref().map_or(0, bytes::Bytes::len))
            }
            _ => (keys, bytes),
        });
        if bytes >= MAX_UNACKED_BYTES { 0 } else { MAX_RELEASING.saturating_sub(keys) }
    }

    fn decide_want(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        claim: ClaimNumber,
        key: u64,
        has_capacity: bool,
    ) -> WantDecision {
        let domain = self.name.clone();
        let Some(entry) = self.get_or_create_entry(cx, key) else {
            return WantDecision::Free { last_ms: None, trail: Vec::new() };
        };

        // A peer that requests a key has discovered it.
        entry.undiscovered_by.retain(|peer| *peer != from);
        let candidate = cx.candidate(key, entry);
        if let TokenState::Retained(retained) = &mut entry.token {
            // Extend the retention: a peer has discovered the key but may have to wait for other handovers.
            retained.until_ms = cx.now.mono_ms.saturating_add(RETENTION_MS);
        }

        match &entry.token {
            TokenState::Held(_) if cx.is_steadier_than(from) => WantDecision::Busy,
            TokenState::Held(_)
                if has_capacity && (cx.terminating() || candidate == Candidate::Peer(from)) =>
            {
                entry.begin_release(cx, &domain, key, from, claim);
                WantDecision::Granting
            }
            TokenState::Retained(_) if has_capacity => {
                entry.begin_release(cx, &domain, key, from, claim);
                WantDecision::Granting
            }
            TokenState::Wanting(_) if cx.mutant(Mutant::WrongTieBreak) => entry.report_free(cx, from),
            // If two nodes want a key, the proposed owner keeps its claim. While views differ, both may.
            TokenState::Wanting(_) if candidate == Candidate::Me || cx.terminating() => WantDecision::Busy,
            // Two viewers would otherwise keep yielding to each other.
            TokenState::Wanting(_)
                if candidate == Candidate::Unassigned && cx.settings.me < cx.name(from) =>
            {
                WantDecision::Busy
            }
            TokenState::Wanting(_) => {
                entry.token = TokenState::Idle;
                entry.report_free(cx, from)
            }
            TokenState::Idle => entry.report_free(cx, from),
            TokenState::Releasing(release) if release.to == from => WantDecision::Granting,
            TokenState::Granted(granted) if granted.to == from => WantDecision::Granting,
            TokenState::Held(_)
            | TokenState::Retained(_)
            | TokenState::Releasing(_)
            | TokenState::Granted(_) => WantDecision::Busy,
        }
    }

    /// Grants the keys that the driver has stopped for a handover.
    pub(super) fn on_stopped(&mut self, cx: &mut Context<'_>, stopped: Vec<Stopped>) {
        for Stopped { key, last_slot, state } in stopped {
            let Some(entry) = self.keys.get_mut(&key) else { continue };
            let TokenState::Releasing(release) = &entry.token else { continue };

            let last_slot = last_slot.unwrap_or_else(|| release.first_slot.previous());
            let is_within_limit = state.as_ref().is_none_or(|state| state.len() <= MAX_STATE_BYTES);
            cx.counters.states_dropped += u64::from(!is_within_limit);

            let to = release.to;
            let granted = PendingGrant {
                to,
                claim: release.claim,
                last_ms: release.clock.instant(last_slot),
                clock: release.clock,
                state: state.filter(|_| is_within_limit),
                due_ms: 0,
                attempts: 0,
            };
            entry.token = TokenState::Granted(Box::new(granted));

            // The token was never sent, so no other node can hold it, and the series can continue here.
            if !cx.peers.is_alive(to) {
                entry.resume_after_decline(cx, &self.name, key, to);
            }
            self.process_key(cx, key);
        }
    }

    /// Handles a peer's acknowledgement of accepted and declined tokens.
    pub(super) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        from: PeerId,
        taken: &[(u64, ClaimNumber)],
        declined: &[(u64, ClaimNumber)],
    ) {
        for (key, claim) in taken {
            if let Some(entry) = self.keys.get_mut(key).filter(|entry| entry.is_granted_to(from, *claim)) {
                entry.release(cx.now.wall_ms, Some(cx.name(from)));

                // Later responses must name the new owner, or a node that does not know it could conclude
                // that the key is free.
                entry.add_to_trail(from, TrailReason::Taken, cx.now.mono_ms);
                cx.counters.moves_out += 1;
                self.process_key(cx, *key);
            }
        }

        for (key, claim) in declined {
            if let Some(entry) = self.keys.get_mut(key).filter(|entry| entry.is_granted_to(from, *claim)) {
                cx.counters.grants_declined += 1;
                entry.resume_after_decline(cx, &self.name, *key, from);
                self.process_key(cx, *key);
            }
        }
    }

    /// Handles tokens granted by a peer.
    pub(super) fn on_grant(&mut self, cx: &mut Context<'_>, from: PeerId, grants: Vec<Grant>) {
        for grant in grants {
            let Grant { key, claim, .. } = grant;
            let outcome = match self.keys.get_mut(&key) {
                Some(entry) => entry.receive(cx, &self.name, from, grant, self.is_scheduled),
                None => GrantOutcome::Declined,
            };

            let batch = cx.out.to(from, &self.name);
            match outcome {
                GrantOutcome::Accepted => batch.taken.push((key, claim)),
                GrantOutcome::Declined => batch.declined.push((key, claim)),
            }
            self.process_key(cx, key);
        }
    }
}

impl Entry {
    /// Reports the key as free, and records the requester so that later responses point to it.
    fn report_free(&mut self, cx: &Context<'_>, from: PeerId) -> WantDecision {
        let trail: Vec<Trail> = if cx.mutant(Mutant::NoTrail) {
            Vec::new()
        } else {
            self.trail(cx.now.mono_ms).filter(|trail| trail.peer != from).collect()
        };
        self.add_to_trail(from, TrailReason::ReportedFree, cx.now.mono_ms);
        self.take_unacknowledged_state();
        WantDecision::Free { last_ms: self.history().last_ms, trail }
    }

    fn begin_release(
        &mut self,
        cx: &mut Context<'_>,
        domain: &Name,
        key: u64,
        to: PeerId,
        claim: ClaimNumber,
    ) {
        let (first_slot, clock) = match (&self.token, self.clock) {
            (TokenState::Held(held), Some(clock)) => (held.first_slot, clock),
            (TokenState::Retained(retained), _) => (retained.first_slot, retained.clock),
            _ => return,
        };
        self.token = TokenState::Releasing(Box::new(PendingRelease { to, claim, first_slot, clock }));
        let reason = StopReason::Handover { to: cx.name(to) };
        cx.out.push_action(Action::Stop { domain: domain.clone(), key, reason });
    }

    /// Sends or resends the grant if it is due.
    pub(super) fn resend_grant(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        let TokenState::Granted(granted) = &mut self.token else { return };
        let is_retry = granted.attempts > 0;
        if granted.due_ms > cx.now.mono_ms || (is_retry && cx.mutant(Mutant::NoGrantResend)) {
            return;
        }

        cx.counters.grants_resent += u64::from(is_retry);
        granted.due_ms = cx.now.mono_ms.saturating_add(backoff_ms(RESEND_MS, granted.attempts));
        granted.attempts = granted.attempts.saturating_add(1);

        cx.out.to(granted.to, domain).grants.push(Grant {
            key,
            claim: granted.claim,
            last_ms: granted.last_ms,
            state: granted.state.clone(),
        });
    }

    fn is_granted_to(&self, peer: PeerId, claim: ClaimNumber) -> bool {
        matches!(&self.token, TokenState::Granted(granted) if granted.to == peer && granted.claim == claim)
    }

    /// Resumes scraping after the new owner declined, unless this node is fenced. If the key is no longer
    /// discovered here either, its series are retained for a while for another node.
    fn resume_after_decline(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64, from: PeerId) {
        let TokenState::Granted(granted) = std::mem::take(&mut self.token) else { return };
        self.history_mut().last_ms = Some(granted.last_ms);
        if !cx.status.synced {
            return;
        }

        let clock = self.clock.unwrap_or(granted.clock);
        let by = cx.name(from);
        let next_slot = clock.slot_at(granted.last_ms).next();
        let first_slot = next_slot.max(clock.slot_at(cx.now.wall_ms));
        let reason = StartReason::Returned { by: by.clone() };
        // A deleted target misses no scrapes.
        let gap = Some(if self.discovered() { first_slot.since(next_slot) } else { 0 });
        let start = Start { domain: domain.clone(), key, first_slot, reason, state: granted.state, gap };

        if self.discovered() {
            self.acquire(cx, start, Some(by));
        } else {
            let until_ms = cx.now.mono_ms.saturating_add(RETENTION_MS);
            self.token = TokenState::Retained(Box::new(Retained { first_slot, clock, until_ms }));
            cx.out.push_action(Action::Start(start));
        }
    }

    /// Accepts or declines a token. A discovered key is accepted even if it is no longer wanted, because some
    /// node must hold it.
    fn receive(
        &mut self,
        cx: &mut Context<'_>,
        domain: &Name,
        from: PeerId,
        grant: Grant,
        is_scheduled: bool,
    ) -> GrantOutcome {
        // A grant is resent until it is acknowledged, so a repeated grant gets the same response.
        if grant.claim <= self.history().accepted_claim {
            return GrantOutcome::Accepted;
        }
        if grant.claim <= self.history().declined_claim {
            return GrantOutcome::Declined;
        }

        let requested = (cx.status.min_valid_claim..=cx.claim_number()).contains(&grant.claim);
        let Some(clock) = self.clock.filter(|_| requested && !cx.status.drained) else {
            self.history_mut().declined_claim = self.history().declined_claim.max(grant.claim);
            return GrantOutcome::Declined;
        };
        self.history_mut().accepted_claim = self.history().accepted_claim.max(grant.claim);

        let started_ms = match &self.token {
            // After a partition heals there may be two tokens. Discard the incoming one.
            TokenState::Held(_)
            | TokenState::Retained(_)
            | TokenState::Releasing(_)
            | TokenState::Granted(_) => {
                return GrantOutcome::Accepted;
            }
            TokenState::Wanting(want) => Some(want.started_ms),
            TokenState::Idle => None,
        };

        if let Some(started_ms) = started_ms {
            record_latency(cx, cx.now.mono_ms.saturating_sub(started_ms));
        }
        cx.counters.moves_in += 1;

        let name = cx.name(from);
        let next_slot = clock.slot_at(cx.clamp_timestamp(grant.last_ms)).next();
        let first_slot = next_slot.max(clock.slot_at(cx.now.wall_ms));
        let gap = first_slot.since(next_slot);
        if is_scheduled {
            record_gap(cx, gap);
        }

        let start = Start {
            domain: domain.clone(),
            key: grant.key,
            first_slot,
            reason: StartReason::Handover { from: name.clone() },
            state: grant.state,
            gap: Some(gap),
        };
        self.acquire(cx, start, Some(name));
        if let TokenState::Held(held) = &mut self.token {
            held.granted_by = Some(from);
        }
        GrantOutcome::Accepted
    }
}
