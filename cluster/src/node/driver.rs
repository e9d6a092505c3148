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
    majority::MajorityTracker,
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
    majority: MajorityTracker,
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
            majority: MajorityTracker::new(cx.now),
            io,
            clock,
            cx,
        }
    }

    pub(super) fn connectivity(&self) -> ConnectivityTracker {
        self.connectivity.clone()
    }

    pub(super) fn majority(&self) -> MajorityTracker {
        self.majority.clone()
    }

    /// Runs the node until it has left.
    pub(super) async fn run(mut self, mut inputs: Inputs) {
        while !self.leave.is_finished(&self.cx, self.peers.open_streams()) {
            let batch = inputs.next(self.cx.members.is_empty()).await;
            // First, so that a stall of this process does not count as its peers' silence.
            self.step(|driver| driver.cx.members.advance(driver.io.local().heartbeats.take(), driver.cx.now));
            // Second, so that an expired lease is detected before an input can renew it.
            self.step(|driver| driver.quorum.check_lease(&mut driver.cx));
            for input in batch {
                self.step(|driver| driver.route(input));
            }
            self.poll();
        }
        self.keys.leases().log_handovers();
        self.leave.end();
    }

    /// Polls the parts in data flow order: each step reads the results of the steps before it.
    fn poll(&mut self) {
        self.step(|driver| {
            driver
                .join
                .poll(&mut driver.cx, driver.leave.has_begun(), &|addr| driver.peers.is_connected(addr))
        });

        // Peers must learn that this node has joined together with its side.
        if self.majority.is_outdated(&self.cx) {
            self.majority.set_addresses(self.join.addresses(&self.cx));
            self.step(|driver| driver.majority.update(&mut driver.cx));
        }

        self.step(|driver| driver.keys.poll(&mut driver.cx));
        self.step(|driver| {
            driver.leave.poll(&mut driver.cx, driver.keys.held(), |cx| driver.quorum.needs_this_node(cx))
        });

        self.step(|driver| driver.cx.publish());
        self.step(|driver| {
            let parts = Parts {
                join: &driver.join,
                peers: &driver.peers,
                keys: &driver.keys,
                quorum: &driver.quorum,
            };
            driver.view.poll(&mut driver.cx, parts);
        });

        self.step(|driver| driver.peers.poll(&mut driver.cx));
    }

    /// Updates the time, calls a part and executes its effects.
    fn step(&mut self, call: impl FnOnce(&mut Self)) {
        self.cx.now = Instant::now();
        self.cx.clock = self.clock.now();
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
        let Self { cx, join, peers, keys, quorum, leave, majority, io, clock, .. } = self;
        match input {
            Input::Stream(Event::Peer(event)) => peers.receive(cx, event, quorum),
            Input::Stream(Event::QuorumReport { from, report }) => quorum.receive(cx, &from, report),
            Input::Stream(Event::Ownership { stamp, .. }) if !quorum.is_fresh(cx, stamp) => {}
            Input::Stream(Event::Ownership { from, envelope, .. }) => {
                keys.leases().receive(cx, &from.name, envelope)
            }
            Input::Join(input) => join.receive(cx, input, &|addr| peers.is_connected(addr)),
            Input::CheckResult(checked) => peers.on_check_result(cx, checked, quorum),
            Input::Gossip(nodes) => peers.on_gossip(cx, nodes),
            Input::Keys(input) => keys.receive(cx, input),
            Input::Leave(input) => leave.receive(cx, input, keys.held_targets()),
            Input::ConfigHash(hash) => cx.change_record(|record| record.config_hash = hash),
            Input::FullConfigHash(hash) => cx.change_record(|record| record.full_config_hash = hash),
            Input::KeyIds(ids) => cx.change_record(|record| record.key_ids = Some(ids)),
            Input::Backlogs(backlogs) => cx.change_record(|record| record.backlogs = backlogs),
            Input::Tick => {
                self.step(|driver| driver.quorum.tick(&mut driver.cx));
                // The process may have stalled since the batch began.
                self.cx.members.tick(self.cx.now);
                self.keys.tick(&mut self.cx);
                self.connectivity.update(&self.cx.members, self.cx.now);
                self.majority.update(&mut self.cx);
            }
            Input::Second => {
                keys.each_second(cx);
                majority.set_addresses(join.addresses(cx));
                peers.each_second(cx, &io.local().skews, clock.read().1);
                Parts { join, peers, keys, quorum }.publish_status(cx);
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
            Signal::QuorumEnforced(enforced) => keys.leases().require_responses(enforced),
            Signal::View(view) => keys.leases().set_view(cx, view),
            Signal::Ownership { to, message } => quorum.send_stamped(cx, to, message),
            Signal::Fenced => join.fenced(cx),
            Signal::Isolated => join.isolated(cx),
            Signal::Drained => leave.drained(),
        }
    }
}
