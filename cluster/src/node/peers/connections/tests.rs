//! Tests of dialling. All processes have the same generation, so "me" is younger than "a" and older than "z".

use super::*;
use crate::transport::{ConnectError, frame::FrameError, wire::Node};

struct Fixture {
    cx: Context,
    connections: Connections,
}

impl Fixture {
    fn with_peers(names: &[&str]) -> Self {
        Self { cx: Context::with_peers(names), connections: Connections::default() }
    }

    /// Advances time and returns the resulting dials.
    fn after(&mut self, ms: u64) -> Vec<(SocketAddr, StreamId)> {
        self.cx.advance(ms);
        self.connections.poll(&mut self.cx);
        let dial =
            |action| if let Action::Open { addr, stream } = action { Some((addr, stream)) } else { None };
        self.cx.actions().into_iter().filter_map(dial).collect()
    }

    fn complete_dial(&mut self, (addr, stream): (SocketAddr, StreamId), peer: &Record, mode: Mode) -> bool {
        let nodes = Nodes { sender: Some(Node::from(peer)), ..Nodes::default() };
        self.connections.on_dialed(&mut self.cx, addr, stream, peer, &nodes, mode)
    }

    fn fail(&mut self, (addr, stream): (SocketAddr, StreamId), error: impl Into<DialError>) {
        self.connections.closed(&mut self.cx, addr, stream, error.into());
    }

    fn accept(&mut self, name: &str, stream: StreamId) -> bool {
        self.connections.accepted(&mut self.cx, &Record::named(name), stream)
    }
}

fn addr(name: &str) -> SocketAddr {
    Record::named(name).identity.addr
}

#[test]
fn younger_node_dials_and_older_requests_call_back() {
    let mut node = Fixture::with_peers(&["a", "z"]);
    assert_eq!(node.after(0), [(addr("a"), 1)]);
    assert_eq!(node.after(300), [(addr("z"), 2)]);
    assert!(!node.complete_dial((addr("z"), 2), &Record::named("z"), Mode::CallBack));
    assert!(node.accept("z", 100) && node.connections.is_connected(addr("z")));
    assert_eq!(node.after(5_000), []);
}

#[test]
fn broken_stream_is_redialed_and_refusal_is_broadcast() {
    let mut node = Fixture::with_peers(&["z"]);
    node.accept("z", 100);
    node.fail((addr("z"), 100), FrameError::Closed);
    let dial = node.after(0)[0];
    node.fail(dial, ConnectError::ConnectionRefused);
    assert!(matches!(node.cx.actions()[..], [Action::Close(_), Action::Broadcast(_)]));
    assert_eq!(node.cx.members.lost().count(), 1);
    let dial = node.after(100)[0];
    node.fail(dial, ConnectError::ConnectionRefused);
    assert_eq!((node.after(1_999).len(), node.after(1).len()), (0, 1));
}

#[test]
fn new_stream_replaces_old_one() {
    let mut node = Fixture::with_peers(&["z"]);
    node.accept("z", 100);
    node.after(0);
    node.accept("z", 101);
    assert!(matches!(node.cx.actions()[..], [Action::Close(100), Action::Route { stream: 101, .. }]));
    node.fail((addr("z"), 100), FrameError::Closed);
    assert_eq!((node.connections.open(), node.after(5_000).len()), (1, 0));
}

#[test]
fn streams_that_break_immediately_are_redialed_with_backoff() {
    let mut node = Fixture::with_peers(&["a"]);
    for _ in 0..2 {
        let dial = node.after(0)[0];
        node.complete_dial(dial, &Record::named("a"), Mode::Duplex);
        node.fail(dial, FrameError::Closed);
    }
    assert_eq!((node.after(0).len(), node.after(100).len()), (0, 1));
}

#[test]
fn dial_concurrency_grows_on_success_and_shrinks_on_timeout() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
    let mut node = Fixture::with_peers(&names);
    let first = node.after(0);
    assert_eq!(first.len(), 4);
    let name = names.into_iter().find(|name| addr(name) == first[0].0).unwrap();
    node.complete_dial(first[0], &Record::named(name), Mode::Duplex);
    assert_eq!(node.after(0).len(), 2);
    node.fail(first[1], ConnectError::TimedOut);
    assert_eq!(node.after(0), []);
}

#[test]
fn duplicate_name_at_another_nodes_address_is_ignored() {
    let mut node = Fixture::with_peers(&["a", "z"]);
    let dial = node.after(0)[0];
    let duplicate = Record::new(Identity { name: "z".into(), generation: 9, addr: addr("a") });
    assert!(!node.complete_dial(dial, &duplicate, Mode::Duplex));
    assert_eq!(node.cx.members.liveness(&Record::named("z").identity), Some(Liveness::Alive));
}

#[test]
fn departed_peer_is_read_to_end_and_not_redialed() {
    let mut node = Fixture::with_peers(&["z"]);
    node.accept("z", 100);
    node.cx.members.merge_direct(Record { left: true, counter: 2, ..Record::named("z") }, node.cx.now);
    node.after(0);
    assert_eq!(node.connections.open(), 1);
    node.fail((addr("z"), 100), FrameError::Closed);
    assert!(node.after(5_000).is_empty() && node.connections.connections.is_empty());
}

#[test]
fn half_open_stream_is_reopened_on_call_back() {
    let mut node = Fixture::with_peers(&["a"]);
    let dial = node.after(0)[0];
    node.complete_dial(dial, &Record::named("a"), Mode::Duplex);
    for dials in [0, 1] {
        node.connections.call_back(&mut node.cx, &Record::named("a").identity);
        assert_eq!(
            node.after(8_000).len(),
            dials,
            "the first call-back request may have crossed this node's dial"
        );
    }
}
