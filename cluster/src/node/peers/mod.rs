//! Management of peers. `admission` admits them, `connections` maintains a stream to each, `indirect_probe` checks
//! them indirectly, and `member_log` and `clock_skew` report on them. The member table combines their
//! observations to decide which peers are alive.

mod admission;
mod clock_skew;
mod connections;
mod hearsay;
mod member_log;

use std::{collections::HashSet, net::SocketAddr};

use admission::Admission;
use clock_skew::ClockSkew;
use connections::Connections;
use hearsay::Hearsay;
use member_log::MemberLog;

use super::{
    context::Context,
    effect::{Shown, Signal},
    input::Checked,
    quorum::QuorumGuard,
};
use crate::{
    gossip::Seen,
    membership::{Identity, table::Change},
    slots::Reading,
    transport::{
        clock_skew::Skews,
        event::PeerEvent,
        frame::Kind,
        wire::{Intent, Mode, Node, Nodes, Process},
    },
};

/// The parts that deal with other nodes.
pub(super) struct Peers {
    admission: Admission,
    connections: Connections,
    hearsay: Hearsay,
    log: MemberLog,
    clocks: ClockSkew,
}

impl Peers {
    pub(super) fn new(cx: &mut Context) -> Self {
        Self {
            admission: Admission::default(),
            connections: Connections::default(),
            hearsay: Hearsay::new(cx),
            log: MemberLog::new(cx.now),
            clocks: ClockSkew::default(),
        }
    }

    pub(super) fn receive(&mut self, cx: &mut Context, event: PeerEvent, quorum: &QuorumGuard) {
        match event {
            PeerEvent::Hello { hello, verdict } => {
                if (hello.intent, hello.mode) == (Intent::Link, Mode::CallBack) {
                    self.connections.call_back(cx, &hello.peer.identity);
                }
                let has_room = self.hearsay.has_room(cx, &hello);
                self.admission.hello(cx, hello, verdict, has_room, quorum);
            }
            PeerEvent::Dialled { addr, stream, peer, nodes, mode } => {
                if self.connections.dialled(cx, addr, stream, &peer, &nodes, mode) {
                    greet(cx, peer.identity, &nodes);
                }
            }
            PeerEvent::Accepted { peer, duplex } => {
                if self.connections.accepted(cx, &peer, duplex) {
                    greet(cx, peer.identity, &Nodes::default());
                }
            }
            PeerEvent::Closed { addr, stream, error } => self.connections.closed(cx, addr, stream, error),
            PeerEvent::Nodes { from, nodes } => take_news(cx, &from, &nodes),
            PeerEvent::Probe { from, probe } => self.hearsay.receive(cx, &from, &probe),
        }
    }

    pub(super) fn checked(&mut self, cx: &mut Context, checked: Checked, quorum: &QuorumGuard) {
        self.admission.checked(cx, checked, quorum);
    }

    pub(super) fn gossiped(&mut self, cx: &mut Context, seen: Vec<Seen>) {
        self.hearsay.gossiped(cx, seen);
    }

    pub(super) fn member_changed(&mut self, cx: &mut Context, change: Change) {
        self.log.tell(cx, &change);
        cx.show(Shown::Member(change));
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        self.connections.poll(cx);
    }

    /// Runs the periodic checks. `own` is the reading of this node's clock.
    pub(super) fn each_second(&mut self, cx: &mut Context, skews: &Skews, own: Reading) {
        self.hearsay.each_second(cx, &self.connections);
        self.clocks.watch_peers(cx, skews);
        ClockSkew::watch_own(cx, own);
    }

    /// Reopens all streams after this node's generation changed.
    pub(super) fn reconnect(&mut self, cx: &mut Context) {
        self.connections.close_all(cx);
    }

    pub(super) fn reaches(&self, addr: SocketAddr) -> bool {
        self.connections.reaches(addr)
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
fn greet(cx: &mut Context, peer: Identity, theirs: &Nodes) {
    let mut news = cx.record.news();
    if theirs.complete {
        let listed = theirs.others.iter().chain(&theirs.sender);
        let listed: HashSet<_> = listed.map(|node| (&*node.name, node.generation)).collect();
        let missing = cx
            .members
            .alive()
            .filter(|record| !listed.contains(&(&*record.identity.name, record.identity.generation)));
        news.others = missing.map(Node::from).collect();
    }
    cx.send(&peer.name, Kind::Nodes, &news);
    cx.signal(Signal::Connected(peer));
}

fn take_news(cx: &mut Context, from: &Identity, nodes: &Nodes) {
    if nodes.sender.as_ref().and_then(Node::record).is_none_or(|sender| sender.identity != *from) {
        // The sender must match the stream. A process with a new generation announces it on a new stream.
        return;
    }
    for process in nodes.refused.iter().filter_map(Process::identity) {
        cx.members.reported(&from.name, &process, cx.now);
    }
    cx.learn(nodes);
}
