//! The node's task. It routes inputs to the parts, and their effects to `io` or to other parts. Its only
//! logic is the order of these calls.

use tokio::time::Instant;

use super::{
    connectivity::ConnectivityTracker,
    context::Context,
    effect::{Effect, Signal},
    input::{Input, Inputs},
    io::Io,
    join::Join,
    keys::Keys,
    leave::Leave,
    peers::Peers,
    quorum::QuorumGuard,
    view::{Parts, ViewPublisher},
};
use crate::{clock::Clock, membership::table::Change, transport::event::Event};

/// The parts of a node.
pub(super) struct Driver {
    cx: Context,
    join: Join,
    peers: Peers,
    keys: Keys,
    quorum: QuorumGuard,
    leave: Leave,
    view: ViewPublisher,
    connectivity: ConnectivityTracker,
    io: Io,
    clock: Clock,
}

impl Driver {
    pub(super) fn new(mut cx: Context, keys: Keys, io: Io, clock: Clock) -> Self {
        let quorum = QuorumGuard::new(&mut cx);
        Self {
            join: Join::new(&cx),
            peers: Peers::new(&mut cx),
            keys,
            quorum,
            leave: Leave::default(),
            view: ViewPublisher::new(&cx),
            connectivity: ConnectivityTracker::default(),
            io,
            clock,
            cx,
        }
    }

    pub(super) fn connectivity(&self) -> ConnectivityTracker {
        self.connectivity.clone()
    }

    /// Runs the node until it has left.
    pub(super) async fn run(mut self, mut inputs: Inputs) {
        while !self.leave.is_over(&self.cx, self.peers.open_streams()) {
            let batch = inputs.next().await;
            // First, so that a stall of this process does not count as its peers' silence.
            self.step(|d| d.cx.members.advance(d.io.local().heartbeats.take(), d.cx.now));
            // Second, so that an expired lease is detected before an input can renew it.
            self.step(|d| d.quorum.check_lease(&mut d.cx));
            for input in batch {
                self.step(|d| d.route(input));
            }
            self.poll();
        }
        self.keys.leases().log_handovers();
        self.leave.end();
    }

    /// Polls the parts in data flow order: each step reads the results of the steps before it.
    fn poll(&mut self) {
        self.step(|d| d.join.poll(&mut d.cx, d.leave.has_begun(), &|addr| d.peers.reaches(addr)));
        self.step(|d| d.keys.poll(&mut d.cx));
        self.step(|d| d.leave.poll(&mut d.cx, d.keys.held(), |cx| d.quorum.needs_this_node(cx)));
        self.step(|d| d.cx.publish());
        self.step(|d| {
            let parts = Parts { join: &d.join, peers: &d.peers, keys: &d.keys, quorum: &d.quorum };
            d.view.poll(&mut d.cx, parts);
        });
        self.step(|d| d.peers.poll(&mut d.cx));
    }

    /// Updates the time, calls a part and executes its effects.
    fn step(&mut self, call: impl FnOnce(&mut Self)) {
        (self.cx.now, self.cx.clock) = (Instant::now(), self.clock.now());
        call(self);
        *self.io.local().members.lock() = self.cx.members.summary();
        while let Some(effect) = self.cx.next_effect() {
            match effect {
                Effect::Io(action) => self.io.run(action),
                Effect::Signal(signal) => self.signal(signal),
            }
        }
    }

    fn route(&mut self, input: Input) {
        let Self { cx, join, peers, keys, quorum, leave, io, clock, .. } = self;
        match input {
            Input::Stream(Event::Peer(event)) => peers.receive(cx, event, quorum),
            Input::Stream(Event::QuorumReport { from, report }) => quorum.receive(cx, &from, report),
            Input::Stream(Event::Ownership { dated, .. }) if !quorum.is_fresh(cx, dated) => {}
            Input::Stream(Event::Ownership { from, envelope, .. }) => {
                keys.leases().receive(cx, &from.name, envelope)
            }
            Input::Join(input) => join.receive(cx, input, &|addr| peers.reaches(addr)),
            Input::Checked(checked) => peers.checked(cx, checked, quorum),
            Input::Gossip(seen) => peers.gossiped(cx, seen),
            Input::Keys(input) => keys.receive(cx, input),
            Input::Leave(input) => leave.receive(cx, input, keys.held()),
            Input::ConfigHash(hash) => cx.change_record(|record| record.config_hash = hash),
            Input::Tick => {
                self.step(|d| d.quorum.tick(&mut d.cx));
                self.keys.tick(&mut self.cx);
                self.connectivity.update(&self.cx.members, self.cx.now);
            }
            Input::Second => {
                keys.each_second(cx);
                peers.each_second(cx, &io.local().skews, clock.read().1);
                Parts { join, peers, keys, quorum }.show(cx);
            }
        }
    }

    /// Dispatches a signal. No signal causes itself, so every step terminates.
    fn signal(&mut self, signal: Signal) {
        let Self { cx, join, peers, keys, quorum, leave, .. } = self;
        match signal {
            Signal::Member(Change::Superseded(by)) => join.superseded(cx, &by),
            Signal::Member(change) => peers.member_changed(cx, change),
            Signal::Connected(peer) => {
                join.connected(cx, &peer);
                keys.leases().connected(cx, &peer.name);
            }
            Signal::DialFailed { addr, error } => join.dial_failed(cx, addr, &error),
            Signal::NameLost => keys.leases().restart(cx),
            Signal::NewGeneration => {
                peers.reconnect(cx);
                quorum.restart(cx);
                keys.leases().restart(cx);
            }
            Signal::NodeLease(until_ms) => keys.leases().set_node_lease(until_ms),
            Signal::QuorumLost => {
                join.quorum_lost(cx);
                keys.leases().isolate(cx);
            }
            Signal::QuorumRegained => join.quorum_regained(cx),
            Signal::QuorumEnforced(enforced) => keys.leases().require_answers(enforced),
            Signal::View(view) => keys.leases().set_view(cx, view),
            Signal::Ownership { to, message } => quorum.send_dated(cx, to, message),
            Signal::Fenced => join.fenced(cx),
            Signal::Drained => leave.drained(),
        }
    }
}
