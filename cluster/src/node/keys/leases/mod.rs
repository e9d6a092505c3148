//! Executes the decisions of the ownership machine: opens and closes leases, notifies components and collects
//! their handover state. The driver delivers the machine's messages and views.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;

use super::{
    handover_log::{MoveLog, PendingMoves},
    lease_set::LeaseSet,
};
use crate::{
    ClaimKey,
    claims::{
        ClaimId, DomainChannel, HANDOVER_TIMEOUT, Handover, HandoverId, HandoverProgress, KeyKind, Lease,
        NodeLease, NodeSender, Request, StartEvent, StopCause, StopEvent,
    },
    clock::Clock,
    metrics::Metrics,
    node::{
        context::Context,
        effect::Signal,
        placement_job::{LoadSnapshot, PlacementSnapshot},
    },
    ownership::{
        Action, Counters, Envelope, KeySpec, Name, Now, Owner, Ownership, Settings, Start, StopReason,
        Stopped, View,
    },
    placement::Table,
    slots::SlotNumber,
};

/// A component's domain.
struct Domain {
    claim_id: ClaimId,
    channel: Arc<DomainChannel>,
    /// Its discovered keys are always those of the machine's domain, so the machine needs only the changes.
    leases: LeaseSet,
}

/// A key that was stopped for a handover and whose component has not responded yet.
struct PendingHandover {
    handover_id: HandoverId,
    last_slot: Option<SlotNumber>,
    started_ms: u64,
    progress: Arc<Mutex<HandoverProgress>>,
}

impl PendingHandover {
    fn has_timed_out(&self, now_ms: u64) -> bool {
        let timeout = HANDOVER_TIMEOUT.saturating_add(self.progress.lock().extension);
        Duration::from_millis(now_ms.saturating_sub(self.started_ms)) >= timeout
    }

    /// Returns the last slot that the next owner must not repeat.
    fn last_completed_slot(&self) -> Option<SlotNumber> {
        let is_interrupted = self.progress.lock().is_interrupted;
        self.last_slot.map(|slot| if is_interrupted { slot.previous() } else { slot })
    }
}

/// The ownership machine with its leases and pending handovers.
pub(in crate::node) struct KeyLeases {
    machine: Ownership,
    node_lease: NodeLease,
    responses_required: bool,
    /// The time until which the quorum permits slots to start, if it sets a limit.
    quorum_deadline_ms: Option<u64>,
    node: NodeSender,
    domains: HashMap<Name, Domain>,
    releasing: HashMap<(Name, u64), PendingHandover>,
    stopped_keys: HashMap<Name, Vec<Stopped>>,
    last_handover_id: HandoverId,
    /// The counters of replaced machines.
    past_counters: Counters,
    moves: PendingMoves,
}

impl KeyLeases {
    pub(super) fn new(cx: &Context, clock: Clock, node: NodeSender) -> Self {
        Self {
            machine: machine(cx),
            node_lease: NodeLease::new(clock, cx.metrics.slots_rejected.clone()),
            responses_required: false,
            quorum_deadline_ms: None,
            node,
            domains: HashMap::new(),
            releasing: HashMap::new(),
            stopped_keys: HashMap::new(),
            last_handover_id: HandoverId::default(),
            past_counters: Counters::default(),
            moves: PendingMoves::default(),
        }
    }

    /// Returns the log of recent moves.
    pub(in crate::node) fn move_log(&self) -> MoveLog {
        self.moves.log.clone()
    }

    /// Keys that may be scraped here now.
    pub(super) fn held(&self) -> usize {
        self.domains.values().map(|domain| domain.leases.len()).sum()
    }

    /// Returns the number of held keys that are targets.
    pub(super) fn held_targets(&self) -> usize {
        let domains = self.domains.values().filter(|domain| domain.channel.kind().is_target());
        domains.map(|domain| domain.leases.len()).sum()
    }

    /// Returns the number of discovered keys that are not targets.
    pub(super) fn internal_keys(&self) -> u64 {
        let domains = self.domains.values().filter(|domain| !domain.channel.kind().is_target());
        domains.map(|domain| domain.leases.discovered().len() as u64).sum()
    }

    /// Replaces a key with the source under which its data is queued.
    pub(super) fn by_source(&self, owner: Owner) -> Owner {
        let domain = self.domains.get(&owner.domain);
        Owner {
            key: domain.map_or(owner.key, |domain| domain.channel.source_of(ClaimKey(owner.key))),
            ..owner
        }
    }

    fn kind(&self, name: &Name) -> KeyKind {
        self.domains.get(name).map(|domain| domain.channel.kind()).unwrap_or_default()
    }

    pub(super) fn machine(&self) -> &Ownership {
        &self.machine
    }

    /// Returns a snapshot of the placement inputs.
    pub(super) fn snapshot(&self, cx: &Context) -> PlacementSnapshot {
        let mut domains = Vec::from_iter(&self.domains);
        domains.sort_unstable_by_key(|(name, _)| *name);
        let held =
            domains.into_iter().flat_map(|(name, domain)| self.machine.held(name, domain.leases.open_keys()));

        PlacementSnapshot {
            table: self.machine.table().clone(),
            proposal: self.machine.proposal().clone(),
            held: held.collect(),
            channels: self
                .domains
                .iter()
                .map(|(name, domain)| (name.clone(), domain.channel.clone()))
                .collect(),
            zone: cx.me().zone.as_str().into(),
        }
    }

    /// Returns the inputs for computing this node's load.
    pub(super) fn load_snapshot(&self) -> LoadSnapshot {
        let domains = self.domains.values().map(|domain| (domain.channel.clone(), domain.leases.open_keys()));
        LoadSnapshot { domains: domains.collect() }
    }

    /// Logs the moves since the last call.
    pub(in crate::node) fn log_handovers(&mut self) {
        self.moves.flush();
    }

    /// Applies a newer placement table.
    pub(super) fn apply_table(&mut self, cx: &mut Context, table: Arc<Table>) {
        self.input(cx, |machine, now| machine.set_table(now, table));
    }

    pub(super) fn report_metrics(&self, metrics: &Metrics) {
        metrics.observers.set(self.domains.len() as i64);
        metrics.held_keys.set(self.held_targets() as i64);
        metrics.ownership(&sum(&self.past_counters, self.machine.counters()));
    }

    pub(super) fn request(&mut self, cx: &mut Context, request: Request) {
        match request {
            // Evict the domain's previous component.
            Request::Register { domain, claim_id, channel } => {
                self.remove(cx, &domain);
                self.domains.insert(domain, Domain { claim_id, channel, leases: LeaseSet::default() });
            }
            Request::SetKeys { domain, claim_id } => self.keys_changed(cx, &domain, claim_id),
            Request::Release { domain, claim_id } => {
                if self.domains.get(&domain).is_some_and(|known| known.claim_id == claim_id) {
                    self.remove(cx, &domain);
                }
            }
            Request::Stopped { domain, key, handover, state } => self.stopped(domain, key, handover, state),
        }
    }

    fn remove(&mut self, cx: &mut Context, name: &Name) {
        let Some(mut domain) = self.domains.remove(name) else {
            return;
        };
        domain.leases.close_all();
        domain.channel.inbox.close();
        let released: Vec<_> = self.releasing.keys().filter(|(domain, _)| domain == name).cloned().collect();
        for key in released {
            self.complete_handover(&key, None);
        }
        self.input(cx, |machine, now| machine.remove_domain(now, name));
    }

    /// Applies the keys that a component has set.
    fn keys_changed(&mut self, cx: &mut Context, name: &Name, claim_id: ClaimId) {
        let Some(domain) = self.domains.get_mut(name).filter(|domain| domain.claim_id == claim_id) else {
            return;
        };
        let Some(keys) = domain.channel.take_keys() else {
            return;
        };
        let changes = domain.leases.set_discovered(keys);
        self.input(cx, |machine, now| machine.update_keys(now, name, &changes));
        self.apply_kind(name);
    }

    fn apply_kind(&mut self, name: &Name) {
        let is_scheduled = self.kind(name).is_scheduled();
        self.machine.set_scheduled(name, is_scheduled);

        let may_differ = self
            .domains
            .get(name)
            .is_some_and(|domain| domain.channel.keys_may_differ.load(Ordering::Relaxed));
        self.machine.set_compared(name, !may_differ);
    }

    /// Records a component's handover state. [`Self::flush`] passes it to the machine.
    fn stopped(&mut self, domain: Name, key: u64, handover_id: HandoverId, state: Option<Bytes>) {
        let id = (domain, key);
        if self.releasing.get(&id).is_some_and(|releasing| releasing.handover_id == handover_id) {
            self.complete_handover(&id, state);
        }
    }

    fn complete_handover(&mut self, id: &(Name, u64), state: Option<Bytes>) {
        if let Some(releasing) = self.releasing.remove(id) {
            let stopped = Stopped { key: id.1, last_slot: releasing.last_completed_slot(), state };
            self.stopped_keys.entry(id.0.clone()).or_default().push(stopped);
        }
    }

    /// Passes the components' handover responses to the machine.
    pub(super) fn flush(&mut self, cx: &mut Context) {
        for (domain, stopped) in std::mem::take(&mut self.stopped_keys) {
            self.input(cx, |machine, now| machine.stopped(now, &domain, stopped));
        }
    }

    /// Applies a new membership view.
    pub(in crate::node) fn set_view(&mut self, cx: &mut Context, view: View) {
        let timer = cx.metrics.update_duration.start_timer();
        self.input(cx, |machine, now| machine.set_view(now, view));
        timer.observe_duration();
        self.report_metrics(&cx.metrics);
    }

    /// Handles a peer's message.
    pub(in crate::node) fn receive(&mut self, cx: &mut Context, from: &str, envelope: Envelope) {
        self.input(cx, |machine, now| machine.receive(now, from, envelope));
    }

    /// Sets the monotonic time from which the quorum permits no more slots, or lifts that limit.
    pub(in crate::node) fn set_node_lease(&mut self, until_ms: Option<u64>) {
        self.quorum_deadline_ms = until_ms;
        self.extend_node_lease();
    }

    fn extend_node_lease(&self) {
        let fence_ms = self.machine.scrape_until_ms();
        let until_ms = self.quorum_deadline_ms.map_or(fence_ms, |quorum_ms| quorum_ms.min(fence_ms));
        self.node_lease.set_deadline(until_ms);
    }

    /// Releases all keys after this node lost quorum.
    pub(in crate::node) fn isolate(&mut self, cx: &mut Context) {
        tracing::warn!(held = self.held(), "quorum lost; this node stops scraping");
        self.input(cx, Ownership::isolate);
    }

    /// Sets whether claims wait for every node's response.
    pub(in crate::node) fn require_responses(&mut self, required: bool) {
        self.responses_required = required;
        self.machine.require_responses(required);
    }

    /// Resends outstanding messages after the stream to a peer was reopened.
    pub(in crate::node) fn connected(&mut self, cx: &mut Context, name: &str) {
        self.input(cx, |machine, now| machine.peer_connected(now, name));
    }

    /// Advances time and expires overdue handovers.
    pub(super) fn tick(&mut self, cx: &mut Context) {
        let now_ms = cx.clock.mono_ms;
        let overdue: Vec<_> = self
            .releasing
            .iter()
            .filter(|(_, releasing)| releasing.has_timed_out(now_ms))
            .map(|(id, _)| id.clone())
            .collect();

        if let Some((domain, key)) = overdue.first() {
            let keys = overdue.len();
            tracing::warn!(%domain, key, keys, "timed out waiting for the component's handover state");
        }
        for id in overdue {
            self.complete_handover(&id, None);
        }

        self.input(cx, |machine, now| machine.tick(now));
        self.flush(cx);
    }

    /// Replaces the machine with one for the current generation that holds no keys.
    pub(in crate::node) fn restart(&mut self, cx: &mut Context) {
        self.fence_all();
        self.past_counters = sum(&self.past_counters, self.machine.counters());

        let table = self.machine.table().clone();
        self.machine = machine(cx);
        self.machine.require_responses(self.responses_required);
        self.stopped_keys.clear();
        self.apply_table(cx, table);

        let keys: Vec<(Name, Vec<KeySpec>)> =
            self.domains.iter().map(|(name, domain)| (name.clone(), domain.leases.discovered())).collect();
        for (name, keys) in keys {
            self.input(cx, |machine, now| machine.set_keys(now, &name, &keys));
            self.apply_kind(&name);
        }
    }

    fn input(&mut self, cx: &mut Context, input: impl FnOnce(&mut Ownership, Now) -> Vec<Action>) {
        for action in input(&mut self.machine, cx.clock) {
            self.execute(cx, action);
        }
        // Extend last, so that a stalled node has closed its leases before slots may start again.
        self.extend_node_lease();
    }

    fn execute(&mut self, cx: &mut Context, action: Action) {
        match action {
            Action::Send { to, envelope } => cx.signal(Signal::Ownership { to, message: envelope.encode() }),
            Action::Start(start) => self.start(start),
            Action::Stop { domain, key, reason } => self.stop(cx, domain, key, reason),
            Action::Fence { late_ms } => {
                if late_ms > 0 {
                    tracing::warn!(
                        late_ms,
                        "this node stalled; scraping is paused until it has synchronized with its peers"
                    );
                }
                self.fence_all();
                cx.signal(if late_ms > 0 { Signal::Fenced } else { Signal::Isolated });
            }
            Action::Drained => cx.signal(Signal::Drained),
        }
    }

    fn start(&mut self, start: Start) {
        let Some(domain) = self.domains.get_mut(&start.domain) else { return };

        let interval_ms = domain.leases.interval_ms(start.key);
        let lease = Lease::new(self.node_lease.clone(), start.first_slot, interval_ms);
        domain.leases.open(start.key, lease.clone());

        self.moves.record_start(&start, domain.channel.kind());
        domain.channel.inbox.start(StartEvent {
            key: start.key,
            first_slot: start.first_slot,
            lease,
            reason: start.reason,
            state: start.state,
            gap: start.gap,
        });
    }

    fn stop(&mut self, cx: &Context, name: Name, key: u64, reason: StopReason) {
        let kind = self.kind(&name);
        self.moves.record_stop(&name, &reason, kind);

        let mut last_slot = None;
        let mut channel = None;
        if let Some(domain) = self.domains.get_mut(&name) {
            // Closing takes the lease's lock, so the returned slot is the last one to start.
            last_slot = domain.leases.close(key);
            channel = Some(domain.channel.clone());
        }

        let handover =
            matches!(reason, StopReason::Handover { .. }).then(|| self.handover(cx, name, key, last_slot));

        // Without a component the handover is dropped here, which completes it.
        if let Some(channel) = channel {
            handover.iter().for_each(|handover| handover.extend(*channel.handover_extension.lock()));
            channel.inbox.stop(StopEvent { key, reason: reason.into(), handover });
        }
    }

    fn handover(&mut self, cx: &Context, domain: Name, key: u64, last_slot: Option<SlotNumber>) -> Handover {
        let handover_id = self.last_handover_id.advance();
        let node = self.node.clone();
        let id = (domain.clone(), key);
        let handover = Handover::new(move |state| {
            node(Request::Stopped { domain: domain.clone(), key, handover: handover_id, state });
        });

        let started_ms = cx.clock.mono_ms;
        let progress = handover.progress();
        self.releasing.insert(id, PendingHandover { handover_id, last_slot, started_ms, progress });
        handover
    }

    fn fence_all(&mut self) {
        self.releasing.clear();
        for domain in self.domains.values_mut() {
            for key in domain.leases.close_all() {
                domain.channel.inbox.stop(StopEvent { key, reason: StopCause::Fenced, handover: None });
            }
        }
    }
}

impl Drop for KeyLeases {
    fn drop(&mut self) {
        // Without a machine, no key is known to be safe to scrape.
        self.node_lease.set_deadline(0);
        for domain in self.domains.values() {
            domain.channel.inbox.close();
        }
    }
}

fn machine(cx: &Context) -> Ownership {
    let me = &cx.me().identity;
    Ownership::new(Settings::new(cx.config.cluster_name.clone(), me.name.clone(), me.generation), cx.clock)
}

fn sum(left: &Counters, right: &Counters) -> Counters {
    Counters {
        moves_in: left.moves_in + right.moves_in,
        moves_out: left.moves_out + right.moves_out,
        claims: left.claims + right.claims,
        claims_forced: left.claims_forced + right.claims_forced,
        wants_sent: left.wants_sent + right.wants_sent,
        busy_received: left.busy_received + right.busy_received,
        grants_resent: left.grants_resent + right.grants_resent,
        grants_declined: left.grants_declined + right.grants_declined,
        states_dropped: left.states_dropped + right.states_dropped,
        duplicates_stopped: left.duplicates_stopped + right.duplicates_stopped,
        fences: left.fences + right.fences,
        stale_messages: left.stale_messages + right.stale_messages,
        handover_latency: add_buckets(left.handover_latency, right.handover_latency),
        handover_latency_sum_ms: left.handover_latency_sum_ms + right.handover_latency_sum_ms,
        handover_gap: add_buckets(left.handover_gap, right.handover_gap),
        handover_gap_sum: left.handover_gap_sum.saturating_add(right.handover_gap_sum),
    }
}

fn add_buckets<const BUCKETS: usize>(mut left: [u64; BUCKETS], right: [u64; BUCKETS]) -> [u64; BUCKETS] {
    left.iter_mut().zip(right).for_each(|(sum, count)| *sum += count);
    left
}

#[cfg(test)]
mod tests;
