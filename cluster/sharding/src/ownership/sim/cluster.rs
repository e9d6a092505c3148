//! The simulated cluster: time, the event queue and the event handlers. `verify` checks the outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::mutant::Mutant;
use super::gossip::{CONVERGE_MS, DETECT_MS, MemberState, PROPAGATION_MS, Stage};
use super::majority::Frame;
use super::network::Network;
use super::node::{Node, REPLICA_DOMAIN, domain_of, node_of};
use super::script::{Class, Op, Script};
use super::verify::Log;
use crate::ownership::{Envelope, Name, Now, Ownership, View};
use crate::placement::Table;
use crate::quorum;

/// Milliseconds since the epoch at which every run begins.
pub(super) const START_MS: u64 = 1_700_000_000_000;

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    Op(Op),
    Deliver {
        from: usize,
        to: usize,
        epoch: u64,
        frame: Frame,
    },
    Wake(usize),
    /// An event for one incarnation of a node.
    Node {
        node: usize,
        incarnation: u64,
        event: NodeEvent,
    },
}

/// An event on a node.
#[derive(Debug)]
pub(super) enum NodeEvent {
    Tick,
    /// Gossip about a node arrives.
    Learn(usize),
    /// An incarnation may have been silent for too long.
    Suspect(usize, Silence),
    /// An exchange with a peer completes the view.
    Sync(u64),
    /// Service discovery has its first result.
    Discover,
    /// The stream to a peer is open again.
    Connected(usize),
    /// The newest table arrives.
    Table,
    /// Pass the current view to the machine.
    View,
    Scrape {
        domain: Name,
        key: u64,
        generation: u64,
    },
    /// The driver's response to a stop is ready.
    Stopped {
        domain: Name,
        key: u64,
        generation: u64,
    },
    Exit,
}

/// An incarnation and the time at which it became silent.
pub(super) type Silence = (u64, u64);

/// The simulated cluster.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) script: Script,
    pub(super) rng: StdRng,
    pub(super) now: u64,
    pub(super) nodes: BTreeMap<usize, Node>,
    pub(super) network: Network,
    pub(super) log: Log,
    pub(super) mutant: Option<Mutant>,
    pub(super) quorum_mutant: Option<quorum::Mutant>,
    pub(super) actual_states: BTreeMap<usize, MemberState>,
    /// The newest table.
    pub(super) table: Arc<Table>,
    queue: BTreeMap<(u64, u64), Event>,
    event_sequence: u64,
    /// When each silent node became silent.
    pub(super) silent_since: BTreeMap<usize, u64>,
    /// Events queued for stalled nodes.
    backlog: BTreeMap<usize, Vec<Event>>,
    /// Pairs of nodes that are connected, even if gossip has not introduced them yet.
    pub(super) contacts: BTreeSet<(usize, usize)>,
    /// Messages held until a partition heals, with the time at which each was held.
    pub(super) delayed: Vec<(u64, Event)>,
}

impl Cluster {
    pub(super) fn new(script: Script, mutant: Option<Mutant>, verbose: bool) -> Self {
        let mut cluster = Self {
            rng: StdRng::seed_from_u64(script.seed ^ 0x5eed),
            now: START_MS,
            nodes: BTreeMap::new(),
            network: Network::new(if script.class == Class::Lossy { 0.01 } else { 0.0 }),
            log: Log::new(verbose),
            mutant,
            quorum_mutant: None,
            actual_states: BTreeMap::new(),
            table: Arc::default(),
            queue: BTreeMap::new(),
            event_sequence: 0,
            silent_since: BTreeMap::new(),
            backlog: BTreeMap::new(),
            contacts: BTreeSet::new(),
            delayed: Vec::new(),
            script,
        };
        for (offset_ms, op) in cluster.script.ops.clone() {
            cluster.schedule_at(START_MS + offset_ms, Event::Op(op));
        }
        cluster
    }

    /// Runs to the end of the script.
    pub(super) fn run(&mut self) {
        let end = START_MS + self.script.end_ms;
        while let Some(((time_ms, _), event)) = self.queue.pop_first() {
            if time_ms > end {
                break;
            }
            self.now = time_ms;
            self.handle_event(event);
        }
        self.now = end;
    }

    pub(super) fn schedule_at(&mut self, time_ms: u64, event: Event) {
        self.event_sequence += 1;
        self.queue.insert((time_ms.max(self.now), self.event_sequence), event);
    }

    /// Schedules an event for a node's current incarnation, `delay` ms from now.
    pub(super) fn schedule_after(&mut self, delay: u64, node: usize, event: NodeEvent) {
        if let Some(incarnation) = self.nodes.get(&node).map(|node| node.incarnation) {
            self.schedule_at(self.now + delay, Event::Node { node, incarnation, event });
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Op(op) => self.execute(op),
            Event::Wake(node) => self.wake(node),
            Event::Deliver { from, to, epoch, frame } => match self.nodes.get(&to).map(|node| node.stalled) {
                Some(true) => {
                    self.backlog.entry(to).or_default().push(Event::Deliver { from, to, epoch, frame })
                }
                Some(false) if self.network.arrives(from, to, epoch) => self.receive_frame(from, to, frame),
                Some(false)
                    if self.script.class == Class::Majority
                        && self.network.is_current_epoch(from, to, epoch) =>
                {
                    self.delayed.push((self.now, Event::Deliver { from, to, epoch, frame }));
                }
                _ => {}
            },
            Event::Node { node, incarnation, event } => match self.nodes.get(&node) {
                Some(known) if known.incarnation == incarnation && known.stalled => {
                    self.backlog.entry(node).or_default().push(Event::Node { node, incarnation, event });
                }
                Some(known) if known.incarnation == incarnation => self.node_event(node, event),
                _ => {}
            },
        }
    }

    fn wake(&mut self, node: usize) {
        let Some(woken) = self.nodes.get_mut(&node) else { return };
        woken.stalled = false;
        self.silent_since.remove(&node);
        self.log.trace(self.now, format_args!("node-{node} resumes"));
        self.propagate_state(node);
        for event in self.backlog.remove(&node).unwrap_or_default() {
            self.handle_event(event);
        }
    }

    pub(super) fn deliver(&mut self, from: usize, to: usize, frame: &[u8]) {
        self.contacts.insert((to, from));
        let envelope = Envelope::decode(frame).unwrap();
        self.log.trace(self.now, format_args!("node-{from} -> node-{to}: {:?}", envelope.message));
        let name = super::node::name_of(from);
        self.input(to, |machine, now| machine.receive(now, &name, envelope));
    }

    fn node_event(&mut self, node: usize, event: NodeEvent) {
        match event {
            NodeEvent::Tick => {
                self.tick_quorum(node);
                self.input(node, Ownership::tick);
                let delay = self.rng.random_range(100..300);
                self.schedule_after(delay, node, NodeEvent::Tick);
            }
            NodeEvent::Learn(subject) => self.learn(node, subject),
            NodeEvent::Suspect(subject, silence) => self.suspect(node, subject, silence),
            NodeEvent::Sync(round) => self.sync(node, round),
            NodeEvent::Discover => self.discover_all(node),
            NodeEvent::Connected(peer) => {
                let name = super::node::name_of(peer);
                self.input(node, |machine, now| machine.peer_connected(now, &name));
            }
            NodeEvent::Table => self.apply_table(node),
            NodeEvent::View => self.update_view(node),
            NodeEvent::Scrape { domain, key, generation } => self.scrape(node, domain, key, generation),
            NodeEvent::Stopped { domain, key, generation } => self.stopped(node, &domain, key, generation),
            NodeEvent::Exit => self.exit(node),
        }
    }

    /// Passes an input to a node's machine and executes the resulting actions.
    pub(super) fn input(
        &mut self,
        node: usize,
        input: impl FnOnce(&mut Ownership, Now) -> Vec<crate::ownership::Action>,
    ) {
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let now = running.now(self.now);
        for action in input(&mut running.machine, now) {
            self.execute_action(node, action);
        }
    }

    pub(super) fn update_view(&mut self, node: usize) {
        let Some(view) = self.nodes.get(&node).map(Node::view) else { return };
        if self.log.verbose {
            self.log.trace(self.now, format_args!("node-{node} view {}", format_view(&view)));
        }
        self.input(node, |machine, now| machine.set_view(now, view));
    }

    pub(super) fn send(&mut self, from: usize, to: &str, envelope: &Envelope) {
        let to = node_of(to);
        let known = self.nodes.get(&from).is_some_and(|node| node.membership.members.contains_key(&to));
        if !known && !self.contacts.contains(&(from, to)) {
            return;
        }
        let frame = self.stamp(from, to, envelope.encode());
        self.send_frame(from, to, frame);
    }

    /// Propagates a node's current state to all other nodes with random delays.
    pub(super) fn propagate_state(&mut self, subject: usize) {
        for node in self.others(subject) {
            let delay = if self.rng.random_bool(0.5) {
                self.rng.random_range(0..500)
            } else {
                self.rng.random_range(0..PROPAGATION_MS)
            };
            self.schedule_after(delay, node, NodeEvent::Learn(subject));
        }
    }

    /// Marks a node as silent. All other nodes detect this if the silence lasts.
    pub(super) fn mark_silent(&mut self, subject: usize) {
        let Some(incarnation) = self.actual_states.get(&subject).map(|member| member.incarnation) else {
            return;
        };
        self.silent_since.insert(subject, self.now);
        for node in self.others(subject) {
            let delay = self.rng.random_range(DETECT_MS);
            self.schedule_after(delay, node, NodeEvent::Suspect(subject, (incarnation, self.now)));
        }
    }

    pub(super) fn others(&self, node: usize) -> Vec<usize> {
        self.nodes.keys().copied().filter(|other| *other != node).collect()
    }

    /// Whether a node runs and can be reached from another.
    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        self.network.connected(from, to) && self.nodes.get(&to).is_some_and(|node| !node.stalled)
    }

    fn learn(&mut self, node: usize, subject: usize) {
        let Some(member) = self.actual_states.get(&subject).copied() else { return };
        if !self.network.connected(node, subject) {
            return;
        }
        let reached = self.reaches(node, subject);
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let revived = reached && running.membership.dead.remove(&(subject, member.incarnation));
        if running.membership.learn(subject, member) || revived {
            self.update_view(node);
        }
    }

    fn suspect(&mut self, node: usize, subject: usize, (incarnation, since): Silence) {
        if self.nodes.get(&node).is_some_and(|node| node.quorum_view.is_some()) {
            return self.simulate_connection_refused(node, subject, incarnation);
        }
        let same_incarnation =
            self.actual_states.get(&subject).is_some_and(|member| member.incarnation == incarnation);
        let heard = self.silent_since.get(&subject) != Some(&since);
        if same_incarnation && (heard || self.reaches(node, subject)) {
            return;
        }
        let Some(running) = self.nodes.get_mut(&node) else { return };
        if running.membership.dead.insert((subject, incarnation)) {
            self.update_view(node);
        }
    }

    /// Completes a node's view from a peer that has a complete view, if there is one.
    fn sync(&mut self, node: usize, round: u64) {
        let peers: Vec<usize> =
            self.others(node).into_iter().filter(|other| self.reaches(node, *other)).collect();
        let synced: Vec<usize> = peers.iter().copied().filter(|other| self.nodes[other].synced).collect();
        if self.nodes[&node].sync_round != round {
            return;
        }
        // A starting node waits for a synchronised peer. If there is none, the first node begins.
        let must_wait = self.others(node).iter().any(|other| self.nodes[other].stalled || *other < node);
        if synced.is_empty() && must_wait && (self.network.cut.is_none() || !peers.is_empty()) {
            return self.schedule_after(200, node, NodeEvent::Sync(round));
        }
        if !synced.is_empty() {
            let seed = synced[self.rng.random_range(0..synced.len())];
            let membership = self.nodes[&seed].membership.clone();
            self.nodes.get_mut(&node).unwrap().membership.merge(&membership);
        }
        if !self.has_lease(node, &synced) {
            return self.schedule_after(200, node, NodeEvent::Sync(round));
        }
        let running = self.nodes.get_mut(&node).unwrap();
        running.membership.dead.remove(&(node, running.incarnation));
        running.synced = true;
        self.catch_up(node);
        self.update_view(node);
        self.promote_if_ready(node);
    }

    /// Schedules the member states that the node's seed did not know either.
    fn catch_up(&mut self, node: usize) {
        for subject in self.actual_states.keys().copied().collect::<Vec<_>>() {
            let delay = self.rng.random_range(0..PROPAGATION_MS);
            self.schedule_after(delay, node, NodeEvent::Learn(subject));
            if self.actual_states[&subject].stage != Stage::Left && !self.reaches(node, subject) {
                let since = *self.silent_since.entry(subject).or_insert(self.now);
                let delay = self.rng.random_range(DETECT_MS);
                let silence = (self.actual_states[&subject].incarnation, since);
                // A new node needs the full detection time to find dead nodes.
                self.log.fault(self.now, self.now + DETECT_MS.end() + CONVERGE_MS);
                self.schedule_after(delay, node, NodeEvent::Suspect(subject, silence));
            }
        }
    }

    fn discover_all(&mut self, node: usize) {
        let seen = self.script.keys.iter().filter(|plan| (plan.hidden >> node) & 1 == 0);
        let keys = seen.map(|plan| ((plan.domain, plan.key), plan.interval_ms)).collect();
        let running = self.nodes.get_mut(&node).unwrap();
        running.keys = keys;
        running.discovered = true;
        for domain in [0, 1, REPLICA_DOMAIN] {
            self.update_keys(node, domain);
        }
        self.promote_if_ready(node);
    }

    pub(super) fn update_keys(&mut self, node: usize, domain: usize) {
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let specs = running.specs(domain);
        let name = domain_of(domain);
        // Loops of keys that are no longer discovered stop regardless of the machine's actions.
        let removed = running.loops.iter_mut().filter(|((key_domain, key), _)| {
            *key_domain == name && !specs.iter().any(|spec| spec.key == *key)
        });
        removed.for_each(|(_, removed)| removed.stopping = true);
        self.input(node, |machine, now| machine.set_keys(now, &domain_of(domain), &specs));
    }

    /// Promotes a ready viewer to participant. In some runs it does not wait for its targets.
    fn promote_if_ready(&mut self, node: usize) {
        let eager = self.script.class == Class::Sets && self.script.seed % 2 == 1;
        let running = &self.nodes[&node];
        if running.stage == Stage::Viewer && running.synced && (running.discovered || eager) {
            self.enter_stage(node, Stage::Participant);
        }
    }

    pub(super) fn enter_stage(&mut self, node: usize, stage: Stage) {
        let Some(running) = self.nodes.get_mut(&node) else { return };
        running.stage = stage;
        let member = MemberState { incarnation: running.incarnation, stage };
        running.membership.learn(node, member);
        self.actual_states.insert(node, member);
        self.log.trace(self.now, format_args!("node-{node} is {stage:?}"));
        self.update_view(node);
        self.propagate_state(node);
    }
}

fn format_view(view: &View) -> String {
    let nodes: Vec<String> = view
        .nodes
        .iter()
        .map(|node| format!("{}/{}{:.1}", node.name, node.incarnation, format!("{:?}", node.state)))
        .collect();
    format!("{} synced={}", nodes.join(" "), view.synced)
}
