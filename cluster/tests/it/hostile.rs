//! Tests with misbehaving peers over real sockets: peers without the key, replayed traffic and faulty nodes.
//! The other nodes must keep working, memory must stay bounded, and each violation must be counted.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use crate::harness::{
    MockComponent, Node, TestCall, bind, each_held_once, key, participants, stall_count, wait_until,
    watch_for_stalls,
};
use crate::raw_client::{
    Heard, Hello, Intent, NodeRecord, NodeRecords, PeerRequest, Probe, RawClient, connect_as, fake_node,
    gossip, hello, identify, kind, want,
};
use crate::relay::Relay;
use bytes::Bytes;
use prost::Message;
use tokio::time::timeout;

/// The timeout for every wait, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
const SECRET: &str = "the key of this cluster, long enough";
const CLUSTER: &str = "test";

fn rejection_count(node: &Node, reason: &str) -> f64 {
    node.metric(&format!(
        "collector_cluster_rejected_peers_total{{cluster_name=\"test\",reason=\"{reason}\"}}"
    ))
    .unwrap()
}

/// Waits until exactly `expected` peers were rejected for a reason. More are tolerated after a stall, because
/// a timed-out handshake is counted too.
async fn wait_for_rejections(node: &Node, reason: &str, expected: f64) {
    wait_until(TIMEOUT, "each violation is counted", || rejection_count(node, reason) >= expected).await;
    assert!(
        rejection_count(node, reason) == expected || stall_count() > 0,
        "{reason}: got {}, expected {expected}",
        rejection_count(node, reason)
    );
}

fn streams(node: &Node) -> f64 {
    node.metric("cluster_transport_streams").unwrap()
}

async fn start_keyed_node(name: &str, peers: &[SocketAddr]) -> Node {
    Node::start_with(name, peers, |config| config.key = key(SECRET)).await
}

/// A cluster of three, whose streams are all open.
async fn cluster_of_three() -> [Node; 3] {
    watch_for_stalls();
    let a = start_keyed_node("a", &[]).await;
    let (b, rogue) = (start_keyed_node("b", &[a.addr]).await, start_keyed_node("rogue", &[a.addr]).await);
    let nodes = [a, b, rogue];
    wait_until(TIMEOUT, "all streams are open", || nodes.iter().all(|node| streams(node) == 4.0)).await;
    wait_until(TIMEOUT, "all nodes are participants", || participants(&nodes[0].cluster).len() == 3).await;
    nodes
}

/// Stops the third node, so that a raw client can take its place, and returns its record. Its listener stays,
/// because a refused connection would prove that the process is gone.
async fn displace_rogue(nodes: &[Node; 3]) -> NodeRecord {
    let rogue = identify(nodes[2].addr, CLUSTER, Some(SECRET)).await;
    nodes[2].cluster.shutdown();
    wait_until(TIMEOUT, "the stream of the stopped node is closed", || streams(&nodes[0]) == 2.0).await;
    rogue
}

/// Asserts that the two well-behaved nodes still communicate and that no node was declared dead.
async fn assert_others_work(nodes: &[Node; 3]) {
    nodes[1].cluster.calls().serve(&TestCall("echo"), |body| async move { Ok(body) });
    let response = timeout(
        TIMEOUT,
        nodes[0].cluster.calls().ask(&TestCall("echo"), "b", &Bytes::from_static(b"still here")),
    )
    .await;
    assert_eq!(response.unwrap(), Ok(Bytes::from_static(b"still here")));
    let seen = participants(&nodes[0].cluster);
    assert!(seen.contains(&"a".to_owned()) && seen.contains(&"b".to_owned()), "{seen:?}");
    for node in &nodes[..2] {
        let fences = node.metric("collector_cluster_fences_total").unwrap();
        let stalls = f64::from(stall_count());
        assert!(fences <= stalls, "{fences} fences, but only {stalls} scheduler stalls");
    }
}

/// Two nodes whose streams are open, and the relay through which the second reaches the first.
async fn pair_with_relay() -> (Relay, Node, Node) {
    watch_for_stalls();
    let (listener, addr) = bind().await;
    let relay = Relay::start(addr).await;
    let a = Node::start_on(listener, "a", &[], |config| {
        config.key = key(SECRET);
        config.advertise_addr = relay.addr;
    });
    let b = start_keyed_node("b", &[relay.addr]).await;
    wait_until(TIMEOUT, "the streams are open", || streams(&a) == 2.0 && streams(&b) == 2.0).await;
    wait_until(TIMEOUT, "both nodes are participants", || participants(&a.cluster) == ["a", "b"]).await;
    (relay, a, b)
}

#[tokio::test]
async fn relay_cannot_read_requests_between_nodes_with_a_key() {
    let (relay, a, b) = pair_with_relay().await;
    let body = Bytes::from("a log line\n".repeat(100_000));

    a.cluster.calls().serve(&TestCall("echo"), |body| async move { Ok(body) });
    assert_eq!(b.cluster.calls().ask(&TestCall("echo"), "a", &body).await, Ok(body.clone()));

    let recorded = relay.recorded().concat();
    assert!(recorded.len() > body.len(), "the request must pass the relay");
    assert!(!recorded.windows(10).any(|window| window == b"a log line"));
    assert!(a.cluster.is_encrypted() && b.cluster.is_encrypted());
}

/// The raw client speaks the protocol of release 1.3.0, and its records have no key IDs.
#[tokio::test]
async fn cluster_is_not_encrypted_while_a_member_uses_the_plain_protocol() {
    let nodes = cluster_of_three().await;
    let a = &nodes[0];
    assert!(a.cluster.is_encrypted());

    let rogue = displace_rogue(&nodes).await;
    let record = NodeRecord { counter: rogue.counter + 1000, ..rogue };
    let _client = connect_as(record, a.addr, CLUSTER, Some(SECRET)).await;
    wait_until(TIMEOUT, "the record has arrived", || !a.cluster.is_encrypted()).await;

    let peers = a.cluster.peers();
    let plain = peers.iter().filter(|peer| !a.cluster.is_encrypted_to(peer));
    assert_eq!(Vec::from_iter(plain.map(|peer| &peer.name)), ["rogue"]);
}

#[tokio::test]
async fn replayed_handshake_is_rejected() {
    let (relay, a, _b) = pair_with_relay().await;
    let before = rejection_count(&a, "key");
    let recorded = relay.recorded();
    assert!(recorded.len() >= 2, "expected a join connection and a link connection from b");
    for (bytes, number) in recorded.iter().zip(1_u32..) {
        let _open = crate::relay::replay(a.addr, bytes).await;
        wait_for_rejections(&a, "key", before + f64::from(number)).await;
    }
    assert_eq!((streams(&a), participants(&a.cluster)), (2.0, vec!["a".to_owned(), "b".to_owned()]));
    assert_eq!(a.metric("collector_cluster_members_lost_total"), Some(0.0));
}

#[tokio::test]
async fn replayed_frame_closes_stream_and_peer_reconnects() {
    let (relay, a, b) = pair_with_relay().await;
    let connections = relay.recorded().len();
    relay.repeat_next_data();
    wait_for_rejections(&a, "protocol", 1.0).await;
    wait_until(TIMEOUT, "b dials again", || {
        relay.recorded().len() > connections && streams(&a) == 2.0 && streams(&b) == 2.0
    })
    .await;
    assert_eq!(participants(&a.cluster), ["a", "b"]);
    assert_eq!(a.metric("collector_cluster_members_lost_total"), Some(0.0));
}

#[tokio::test]
async fn invalid_hellos_are_rejected_with_their_reasons() {
    watch_for_stalls();
    let node = start_keyed_node("a", &[]).await;
    let good = hello(CLUSTER, fake_node("x"), Intent::Check, true);
    let cases = [
        ("version", Hello { protocol: 99, ..good.clone() }, SECRET, 1, "99"),
        ("name", Hello { cluster: "\u{1b}[31mgreen".into(), ..good.clone() }, SECRET, 2, "\"[31mgreen\""),
        ("key", good.clone(), "another key that is long enough", 3, "differs"),
        ("key", Hello { keyed: false, ..good.clone() }, SECRET, 3, "requires"),
        ("protocol", Hello { nonce: vec![1; 7], ..good.clone() }, SECRET, 8, "nonce"),
        ("protocol", Hello { sender: None, ..good }, SECRET, 8, "name and address"),
    ];
    for (reason, hello, secret, number, expected_detail) in cases {
        let before = rejection_count(&node, reason);
        let reject = RawClient::dial(node.addr).await.handshake(&hello, Some(secret)).await.unwrap_err();
        assert_eq!(reject.reason, number, "{reject:?}");
        assert!(reject.detail.contains(expected_detail), "{reject:?}");
        wait_for_rejections(&node, reason, before + 1.0).await;
    }
}

#[tokio::test]
async fn oversized_frames_close_stream_before_and_after_handshake() {
    let nodes = cluster_of_three().await;
    let lengths = [u32::MAX, 1 << 30, 16 * 1024 + 64];
    for length in lengths {
        let client = RawClient::dial(nodes[0].addr).await;
        client.sender.send(Bytes::copy_from_slice(&length.to_be_bytes())).await.unwrap();
        let mut client = client;
        assert_eq!(
            timeout(TIMEOUT, client.read_to_end()).await.unwrap(),
            1,
            "expected one rejection frame before the stream ends"
        );
    }
    let rogue = displace_rogue(&nodes).await;
    let before = rejection_count(&nodes[0], "protocol");
    let mut stream = connect_as(rogue.clone(), nodes[0].addr, CLUSTER, Some(SECRET)).await;
    stream.sender.send(Bytes::copy_from_slice(&u32::MAX.to_be_bytes())).await.unwrap();
    timeout(TIMEOUT, stream.read_to_end()).await.unwrap();
    // Send an endless member list in fragments that are each within the frame limit.
    let mut stream = connect_as(rogue, nodes[0].addr, CLUSTER, Some(SECRET)).await;
    let mut fragments = 0;
    while fragments < 200 && stream.send_frame(kind::NODES, true, &[0; 200_000]).await {
        fragments += 1;
    }
    assert!(fragments < 100, "{fragments} fragments of 200 kB were accepted");
    wait_for_rejections(&nodes[0], "protocol", before + 2.0).await;
    assert_others_work(&nodes).await;
}

#[tokio::test]
async fn peer_that_stops_reading_is_disconnected() {
    let nodes = cluster_of_three().await;
    nodes[0].cluster.calls().serve(&TestCall("much"), |_| async { Ok(Bytes::from(vec![7; 1 << 20])) });
    let rogue = displace_rogue(&nodes).await;
    let mut stream = connect_as(rogue, nodes[0].addr, CLUSTER, Some(SECRET)).await;
    wait_until(TIMEOUT, "the peer's stream is open", || streams(&nodes[0]) == 4.0).await;
    let started_at = Instant::now();
    for id in 0..100 {
        stream.send(kind::REQUEST, &PeerRequest { id, kind: "test much".into() }.encode_to_vec()).await;
    }
    assert_others_work(&nodes).await;
    // The peer stays connected but reads nothing.
    wait_until(TIMEOUT, "the peer's stream is closed", || streams(&nodes[0]) == 2.0).await;
    let waiting = started_at.elapsed();
    assert!(waiting >= Duration::from_secs(5), "a 5 s stall must be tolerated: {waiting:?}");
    assert_others_work(&nodes).await;
}

#[tokio::test]
async fn one_stream_per_peer_is_kept() {
    let nodes = cluster_of_three().await;
    let rogue = identify(nodes[2].addr, CLUSTER, Some(SECRET)).await;
    let hello = Hello { dialled: nodes[0].addr.to_string(), ..hello(CLUSTER, rogue, Intent::Link, true) };
    let mut opened = Vec::new();
    for _ in 0..40 {
        let mut stream = RawClient::dial(nodes[0].addr).await;
        stream.handshake(&hello, Some(SECRET)).await.unwrap();
        opened.push(stream);
    }
    for stream in &mut opened {
        assert!(timeout(TIMEOUT, stream.read_to_end()).await.is_ok());
    }
    wait_until(TIMEOUT, "each pair has one stream", || nodes.iter().all(|node| streams(node) == 4.0)).await;
    assert_others_work(&nodes).await;
}

#[tokio::test]
async fn extreme_probes_are_harmless_and_oversized_one_closes_stream() {
    let nodes = cluster_of_three().await;
    let (b, rogue) = (identify(nodes[1].addr, CLUSTER, Some(SECRET)).await, displace_rogue(&nodes).await);
    let mut stream = connect_as(rogue, nodes[0].addr, CLUSTER, Some(SECRET)).await;
    for time in [0, 1 << 40, u64::MAX] {
        let heard = [None, Some(b.clone())].map(|node| Heard { node, ago_ms: time }).into();
        let probe = Probe { asked_ms: time, silent: vec![b.clone(); 8_000], heard, members_hash: Some(time) };
        assert!(stream.send(kind::PROBE, &probe.encode_to_vec()).await);
    }
    let before = rejection_count(&nodes[0], "protocol");
    let oversized = Probe { silent: vec![NodeRecord::default(); 100_000], ..Probe::default() };
    stream.send(kind::PROBE, &oversized.encode_to_vec()).await;
    timeout(TIMEOUT, stream.read_to_end()).await.unwrap();
    wait_for_rejections(&nodes[0], "protocol", before + 1.0).await;
    assert_others_work(&nodes).await;
}

#[tokio::test]
async fn message_flood_does_not_affect_keys_or_memory() {
    let nodes = cluster_of_three().await;
    let keys: Vec<u64> = (0..60).collect();
    let components: Vec<_> =
        nodes[..2].iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(TIMEOUT, "each key has one owner", || each_held_once(&all, &keys)).await;
    let (rogue, victim) =
        (displace_rogue(&nodes).await, identify(nodes[0].addr, CLUSTER, Some(SECRET)).await);
    let mut stream = connect_as(rogue.clone(), nodes[0].addr, CLUSTER, Some(SECRET)).await;
    stream.discard_incoming();
    let fake_record = |name: String| NodeRecord { state: 0, phase: 2, ..fake_node(&name) };
    for round in 0..80_u64 {
        let fake_names = (0..300).map(|index| format!("ghost-{round}-{index}"));
        let key_range = round * 1_000_000..round * 1_000_000 + 4_000;
        let keys = key_range.collect::<Vec<_>>().into_iter();
        let messages = [
            (
                kind::OWNERSHIP,
                want(rogue.generation, victim.generation, &format!("domain-{round}"), round, keys),
            ),
            (kind::OWNERSHIP, vec![0xff; 100]),
            (
                kind::NODES,
                NodeRecords {
                    sender: Some(rogue.clone()),
                    others: fake_names.clone().map(fake_record).collect(),
                }
                .encode_to_vec(),
            ),
            (kind::GOSSIP, gossip(CLUSTER, fake_names.collect::<Vec<_>>().into_iter())),
            (kind::GOSSIP, gossip("another", std::iter::empty())),
            (kind::GOSSIP, vec![1; 100]),
        ];
        for (kind, message) in messages {
            assert!(stream.send(kind, &message).await, "the stream must stay open");
        }
    }
    let all_counted = || {
        let count = |name: &str| nodes[0].metric(name).unwrap();
        count("cluster_transport_stream_rx_packets_failed_total") >= 80.0
            && count("cluster_transport_rx_packets_failed_total") >= 80.0
    };
    wait_until(TIMEOUT, "invalid messages are counted", all_counted).await;
    let known = nodes[0].metric("cluster_node_gossip_alive_peers").unwrap();
    assert!(known <= 4_097.0, "{known} nodes are remembered");
    assert_others_work(&nodes).await;
    wait_until(TIMEOUT, "each key has one owner", || each_held_once(&all, &keys)).await;
}
