//! Tests with misbehaving peers: peers without the key, repeated traffic and faulty nodes. The other nodes must
//! keep working, memory must stay bounded, and each violation must be counted.
//!
//! The nodes run under paused time, so that no timeout adds a violation. The misbehaving peers use HTTP/2.

use std::{net::SocketAddr, time::Duration};

use crate::harness::{
    MemoryNode, MockComponent, TestCall, clock, each_held_once, key, memory_addr, participants,
    rejection_count, wait_until,
};
use crate::raw_client::{
    Heard, Hello, Intent, Listener, NodeRecord, NodeRecords, PeerRequest, Probe, RawClient, connect_as,
    fake_node, gossip, hello, identify, kind, want,
};
use bytes::Bytes;
use cluster::{PeerError, memory::Network};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};

/// The timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(40);
const SECRET: &str = "the key of this cluster, long enough";
const CLUSTER: &str = "test";

impl Listener for &MemoryNode {
    fn addr(self) -> SocketAddr {
        self.addr
    }

    async fn connect(self) -> impl AsyncRead + AsyncWrite + Unpin + Send + 'static {
        self.open_connection()
    }
}

/// Waits until exactly `expected` peers were rejected for a reason.
async fn wait_for_rejections(node: &MemoryNode, reason: &str, expected: f64) {
    let count = || rejection_count(&node.registry, reason);
    wait_until(TIMEOUT, "each violation is counted", || count() >= expected).await;
    assert_eq!(count(), expected, "{reason}");
}

fn streams(node: &MemoryNode) -> f64 {
    node.metric("cluster_transport_streams").unwrap()
}

/// Starts nodes with the key, each after the previous one has joined, and waits until all streams are open.
async fn start_cluster<const N: usize>(network: &Network, names: [&str; N]) -> [MemoryNode; N] {
    let clock = clock();
    let mut nodes = Vec::new();
    for (name, last) in names.into_iter().zip(1..) {
        let seeds = Vec::from_iter(nodes.first().map(|seed: &MemoryNode| seed.addr));
        nodes.push(MemoryNode::start_with(network, &clock, name, memory_addr(last), &seeds, |config| {
            config.key = key(SECRET)
        }));

        let is_connected = |node: &MemoryNode| {
            participants(&node.cluster).len() == usize::from(last)
                && streams(node) == f64::from(2 * (last - 1))
        };
        wait_until(TIMEOUT, "all nodes are connected participants", || nodes.iter().all(is_connected)).await;
    }
    nodes.try_into().ok().unwrap()
}

async fn cluster_of_three(network: &Network) -> [MemoryNode; 3] {
    start_cluster(network, ["a", "b", "rogue"]).await
}

/// Stops the third node, so that a raw client can take its place, and returns its record. Its address becomes
/// silent, because a refused connection would prove that the process is gone.
async fn displace_rogue(network: &Network, [a, b, rogue]: &[MemoryNode; 3]) -> NodeRecord {
    let record = identify(rogue, CLUSTER, Some(SECRET)).await;
    network.stall(rogue.addr);
    rogue.cluster.shutdown();
    network.reset(a.addr, rogue.addr);
    network.reset(b.addr, rogue.addr);

    wait_until(TIMEOUT, "the stream of the stopped node is closed", || streams(a) == 2.0).await;
    record
}

/// Asserts that the two well-behaved nodes still communicate and that no node was declared dead.
async fn assert_others_work(nodes: &[MemoryNode]) {
    nodes[1].cluster.calls().serve(&TestCall("echo"), |body| async move { Ok(body) });
    let body = Bytes::from_static(b"still here");
    assert_eq!(nodes[0].cluster.calls().ask(&TestCall("echo"), "b", &body).await, Ok(body));

    let seen = participants(&nodes[0].cluster);
    assert!(seen.contains(&"a".to_owned()) && seen.contains(&"b".to_owned()), "{seen:?}");
    for node in &nodes[..2] {
        assert_eq!(node.metric("collector_cluster_fences_total"), Some(0.0));
    }
}

#[tokio::test(start_paused = true)]
async fn replayed_frame_closes_stream_and_peer_reconnects() {
    let network = Network::new();
    let nodes = start_cluster(&network, ["a", "b"]).await;
    let [a, b] = &nodes;
    a.cluster.calls().serve(&TestCall("endless"), |_| std::future::pending());

    network.repeat_next_chunk(b.addr, a.addr);
    let result = b.cluster.calls().ask(&TestCall("endless"), "a", &Bytes::new()).await;
    assert_eq!(result, Err(PeerError::NotConnected("a".into())), "the stream must be closed");
    wait_for_rejections(a, "protocol", 1.0).await;

    wait_until(TIMEOUT, "b dials again", || streams(a) == 2.0 && streams(b) == 2.0).await;
    assert_others_work(&nodes).await;
    assert_eq!(a.metric("collector_cluster_members_lost_total"), Some(0.0));
}

#[tokio::test(start_paused = true)]
async fn garbage_and_oversized_frames_are_rejected_and_counted() {
    let nodes = start_cluster(&Network::new(), ["a", "b"]).await;
    let before = rejection_count(&nodes[0].registry, "protocol");

    for bytes in
        [&b"\x00\x00\x00\x04garbage"[..], &u32::MAX.to_be_bytes(), b"\x00\x00\x00\x02\x05\x00", b"\x00"]
    {
        let mut client = RawClient::dial(&nodes[0]).await;
        assert!(client.send_bytes(bytes).await);
        client.finish();
        assert_eq!(client.next().await.map(|(kind, _)| kind), Some(kind::REJECT), "{bytes:?}");
    }

    wait_for_rejections(&nodes[0], "protocol", before + 4.0).await;
    assert!(nodes.iter().all(|node| participants(&node.cluster) == ["a", "b"]));
    assert_others_work(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_hellos_are_rejected_with_their_reasons() {
    let [node] = start_cluster(&Network::new(), ["a"]).await;
    let good = hello(CLUSTER, fake_node("x"), Intent::Check, true);
    let cases = [
        ("version", Hello { protocol: 99, ..good.clone() }, SECRET, 1, "99"),
        ("version", Hello { encryption: false, ..good.clone() }, SECRET, 1, "does not encrypt"),
        ("name", Hello { cluster: "\u{1b}[31mgreen".into(), ..good.clone() }, SECRET, 2, "\"[31mgreen\""),
        ("key", good.clone(), "another key that is long enough", 3, "differs"),
        ("key", Hello { keyed: false, ..good.clone() }, SECRET, 3, "requires"),
        ("protocol", Hello { nonce: vec![1; 7], ..good.clone() }, SECRET, 8, "nonce"),
        ("protocol", Hello { sender: None, ..good }, SECRET, 8, "name and address"),
    ];
    for (reason, hello, secret, number, expected_detail) in cases {
        let before = rejection_count(&node.registry, reason);
        let reject = RawClient::dial(&node).await.handshake(&hello, Some(secret)).await.unwrap_err();
        assert_eq!(reject.reason, number, "{reject:?}");
        assert!(reject.detail.contains(expected_detail), "{reject:?}");
        wait_for_rejections(&node, reason, before + 1.0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn oversized_frames_close_stream_before_and_after_handshake() {
    let network = Network::new();
    let nodes = cluster_of_three(&network).await;
    let lengths = [u32::MAX, 1 << 30, 16 * 1024 + 64];
    for length in lengths {
        let mut client = RawClient::dial(&nodes[0]).await;
        assert!(client.send_bytes(&length.to_be_bytes()).await);
        assert_eq!(
            timeout(TIMEOUT, client.read_to_end()).await.unwrap(),
            1,
            "expected one rejection frame before the stream ends"
        );
    }
    let rogue = displace_rogue(&network, &nodes).await;
    let before = rejection_count(&nodes[0].registry, "protocol");
    let mut stream = connect_as(rogue.clone(), &nodes[0], CLUSTER, Some(SECRET)).await;
    assert!(stream.send_bytes(&u32::MAX.to_be_bytes()).await);
    timeout(TIMEOUT, stream.read_to_end()).await.unwrap();
    // Send an endless member list in fragments that are each within the frame limit.
    let mut stream = connect_as(rogue, &nodes[0], CLUSTER, Some(SECRET)).await;
    let mut fragments = 0;
    while fragments < 200 && stream.send_frame(kind::NODES, true, &[0; 200_000]).await {
        fragments += 1;
    }
    assert!(fragments < 100, "{fragments} fragments of 200 kB were accepted");
    wait_for_rejections(&nodes[0], "protocol", before + 2.0).await;
    assert_others_work(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn peer_that_stops_reading_is_disconnected() {
    let network = Network::new();
    let nodes = cluster_of_three(&network).await;
    nodes[0].cluster.calls().serve(&TestCall("much"), |_| async { Ok(Bytes::from(vec![7; 1 << 20])) });
    let rogue = displace_rogue(&network, &nodes).await;
    let mut stream = connect_as(rogue, &nodes[0], CLUSTER, Some(SECRET)).await;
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

#[tokio::test(start_paused = true)]
async fn one_stream_per_peer_is_kept() {
    let network = Network::new();
    let nodes = cluster_of_three(&network).await;
    let rogue = identify(&nodes[2], CLUSTER, Some(SECRET)).await;
    let hello = Hello { dialled: nodes[0].addr.to_string(), ..hello(CLUSTER, rogue, Intent::Link, true) };
    let mut opened = Vec::new();
    for _ in 0..40 {
        let mut stream = RawClient::dial(&nodes[0]).await;
        stream.handshake(&hello, Some(SECRET)).await.unwrap();
        opened.push(stream);
    }
    for stream in &mut opened {
        assert!(timeout(TIMEOUT, stream.read_to_end()).await.is_ok());
    }
    wait_until(TIMEOUT, "each pair has one stream", || nodes.iter().all(|node| streams(node) == 4.0)).await;
    assert_others_work(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn extreme_probes_are_harmless_and_oversized_one_closes_stream() {
    let network = Network::new();
    let nodes = cluster_of_three(&network).await;
    let (b, rogue) =
        (identify(&nodes[1], CLUSTER, Some(SECRET)).await, displace_rogue(&network, &nodes).await);
    let mut stream = connect_as(rogue, &nodes[0], CLUSTER, Some(SECRET)).await;
    for time in [0, 1 << 40, u64::MAX] {
        let heard = [None, Some(b.clone())].map(|node| Heard { node, ago_ms: time }).into();
        let probe = Probe { asked_ms: time, silent: vec![b.clone(); 8_000], heard, members_hash: Some(time) };
        assert!(stream.send(kind::PROBE, &probe.encode_to_vec()).await);
    }
    let before = rejection_count(&nodes[0].registry, "protocol");
    let oversized = Probe { silent: vec![NodeRecord::default(); 100_000], ..Probe::default() };
    stream.send(kind::PROBE, &oversized.encode_to_vec()).await;
    timeout(TIMEOUT, stream.read_to_end()).await.unwrap();
    wait_for_rejections(&nodes[0], "protocol", before + 1.0).await;
    assert_others_work(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn message_flood_does_not_affect_keys_or_memory() {
    let network = Network::new();
    let nodes = cluster_of_three(&network).await;
    let keys: Vec<u64> = (0..60).collect();
    let components: Vec<_> =
        nodes[..2].iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(TIMEOUT, "each key has one owner", || each_held_once(&all, &keys)).await;
    let (rogue, victim) =
        (displace_rogue(&network, &nodes).await, identify(&nodes[0], CLUSTER, Some(SECRET)).await);
    let mut stream = connect_as(rogue.clone(), &nodes[0], CLUSTER, Some(SECRET)).await;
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
