//! Management of peers. `admission` admits them, `connections` maintains a stream to each, `indirect_probe`
//! checks them indirectly, and `member_log` and `clock_skew` report on them. The member table combines their
//! observations to decide which peers are alive.

mod admission;
mod clock_skew;
mod connections;
mod indirect_probe;
mod member_log;
#[cfg(test)]
mod tests;

use std::{collections::HashSet, net::SocketAddr};

use admission::PendingPeers;
use clock_skew::ClockSkew;
use connections::Connections;
use indirect_probe::IndirectProber;
use member_log::MemberLog;

use super::{
    context::Context,
    effect::{Signal, StatusUpdate},
    input::CheckResult,
    quorum::QuorumGuard,
};
use crate::{
    gossip::GossipedNode,
    membership::{Identity, table::Change},
    slots::Reading,
    transport::{
        clock_skew::Skews,
        event::PeerEvent,
        frame::FrameKind,
        wire::{Intent, Mode, Node, Nodes, Process},
    },
};

/// The parts that deal with other nodes.
pub(super) struct Peers {
    admission: PendingPeers,
    connections: Connections,
    prober: IndirectProber,
    log: MemberLog,
    clocks: ClockSkew,
}

impl Peers {
    pub(super) fn new(cx: &mut Context) -> Self {
        Self {
            admission: PendingPeers::default(),
            connections: Connections::default(),
            prober: IndirectProber::new(cx),
            log: MemberLog::new(cx.now),
            clocks: ClockSkew::default(),
        }
    }

    pub(super) fn receive(&mut self, cx: &mut Context, event: PeerEvent, quorum: &QuorumGuard) {
        match event {
            PeerEvent::Hello { hello, decision_tx } => {
                if (hello.intent, hello.mode) == (Intent::Link, Mode::CallBack) {
                    self.connections.call_back(cx, &hello.peer.identity);
                }

                self.admission.on_hello(cx, hello, decision_tx, quorum);
            }
            PeerEvent::Dialed { addr, stream, peer, nodes, mode } => {
                if self.connections.on_dialed(cx, addr, stream, &peer, &nodes, mode) {
                    send_initial_nodes(cx, peer.identity, &nodes);
                }
            }
            PeerEvent::Accepted { peer, stream } => {
                if self.connections.accepted(cx, &peer, stream) {
                    send_initial_nodes(cx, peer.identity, &Nodes::default());
                }
            }
            PeerEvent::Closed { addr, stream, error } => self.connections.closed(cx, addr, stream, error),
            PeerEvent::Nodes { from, nodes } => merge_update(cx, &from, &nodes),
            PeerEvent::Probe { from, probe } => self.prober.receive(cx, &from, &probe),
        }
    }

    pub(super) fn on_check_result(&mut self, cx: &mut Context, result: CheckResult, quorum: &QuorumGuard) {
        self.admission.on_check_result(cx, result, quorum);
    }

    pub(super) fn on_gossip(&mut self, cx: &mut Context, seen: Vec<GossipedNode>) {
        self.prober.on_gossip(cx, seen);
    }

    pub(super) fn member_changed(&mut self, cx: &mut Context, change: Change) {
        self.log.record(cx, &change);
        cx.report_status(StatusUpdate::Member(change));
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        self.connections.poll(cx);
    }

    /// Runs the periodic checks. `own` is the reading of this node's clock.
    pub(super) fn each_second(&mut self, cx: &mut Context, skews: &Skews, own: Reading) {
        self.prober.each_second(cx, &self.connections);
        self.clocks.update_peers(cx, skews);
        ClockSkew::update_own_offset(cx, own);
    }

    /// Reopens all streams after this node's generation changed.
    pub(super) fn reconnect(&mut self, cx: &mut Context) {
        self.connections.close_all(cx);
    }

    pub(super) fn is_connected(&self, addr: SocketAddr) -> bool {
        self.connections.is_connected(addr)
    }

    pub(super) fn open_streams(&self) -> usize {
        self.connections.open()
    }

    pub(super) fn clock_ahead_ms(&self, name: &str) -> Option<i64> {
        self.clocks.ahead_ms(name)
    }
}

/// Sends the first message on a stream: this node's record, which may have changed since the handshake, and
/// the members missing from the peer's list.
fn send_initial_nodes(cx: &mut Context, peer: Identity, peer_nodes: &Nodes) {
    let mut update = cx.record.to_message();
    if peer_nodes.complete {
        let listed = peer_nodes.others.iter().chain(&peer_nodes.sender);
        let listed: HashSet<_> = listed.map(|node| (&*node.name, node.generation)).collect();
        let missing = cx
            .members
            .alive()
            .filter(|record| !listed.contains(&(&*record.identity.name, record.identity.generation)));
        update.others = missing.map(|record| cx.list_entry(record)).collect();
    }
    cx.send(&peer.name, FrameKind::Nodes, &update);
    cx.signal(Signal::Connected(peer));
}

fn merge_update(cx: &mut Context, from: &Identity, nodes: &Nodes) {
    if nodes.sender.as_ref().and_then(Node::record).is_none_or(|sender| sender.identity != *from) {
        // The sender must match the stream. A process with a new generation announces it on a new stream.
        return;
    }
    for process in nodes.rejected.iter().filter_map(Process::identity) {
        cx.members.record_refusal_report(&from.name, &process, cx.now);
    }
    cx.merge_nodes(nodes);
}
