//! Runs real processes against 10,000 connections and misbehaving peers. Memory stays bounded, health checks
//! and peers get responses, and each offender is logged once.

#[path = "../../../cluster/tests/it/raw_client/mod.rs"]
#[allow(dead_code, reason = "the cluster's own tests use the rest")]
mod raw_client;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use harness::{collector_binary, get, metrics, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node, metric_sum};
use loadtest::stats::ProcessStats;
use process_kit::process::Signal;
use prost::Message as _;
use raw_client::{
    Intent, NodeRecord, NodeRecords, RawClient, connect_as, fake_node, gossip, hello, identify, kind, want,
};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

const CONFIG: &str = "prometheus.scrape \"dead\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}]\n\tforward_to = []\n\tclustering {\n\t\t\
                      enabled = true\n\t}\n}\n";
const CLUSTER: &str = "loadtest";
const CONNECTIONS: usize = 10_000;
/// The memory allowance for the connections. The server keeps 4,096, each with a task and protocol buffers.
const CONNECTIONS_MEMORY_LIMIT: u64 = 128 << 20;
/// The memory allowance for a misbehaving node: the bounded state kept for it (nodes, gossip, 131,072 keys)
/// plus data in flight.
const ROGUE_NODE_MEMORY_LIMIT: u64 = 128 << 20;

async fn cluster(nodes: usize) -> LocalCluster {
    LocalCluster::start(ClusterOptions {
        nodes,
        ..ClusterOptions::new(collector_binary(), CONFIG.to_owned())
    })
    .await
    .unwrap()
}

fn peak_rss(node: &Node) -> u64 {
    ProcessStats::read(node.process().unwrap().pid()).unwrap().peak_rss_bytes
}

fn address(node: &Node) -> SocketAddr {
    node.address().parse().unwrap()
}

async fn metric(node: &Node, name: &str) -> f64 {
    metric_sum(&metrics(node).await, name).unwrap_or_default()
}

/// Returns the log lines that contain `needle`.
fn log_lines(node: &Node, needle: &str) -> Vec<String> {
    let log = std::fs::read_to_string(node.process().unwrap().log()).unwrap();
    log.lines().filter(|line| line.contains(needle)).map(str::to_owned).collect()
}

/// Opens one of several kinds of idle connection.
async fn open_idle_connection(to: SocketAddr, number: usize) -> Option<TcpStream> {
    let mut socket = TcpStream::connect(to).await.ok()?;
    let request: &[u8] = match number % 5 {
        0 => b"",
        1 => b"GET /metrics HTTP/1.1\r\nHost: x\r\n",
        // These responses are never read. Few requests are for large ones, because the cost of rendering is
        // not under test.
        2 if number % 50 == 2 => b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n",
        2 => b"GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n",
        3 => b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
        _ => b"\x16\x03\x01\x02\x00garbage",
    };
    socket.write_all(request).await.ok()?;
    Some(socket)
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_connections_block_no_client_and_bound_memory() {
    // This process holds one end of every connection, so raise the descriptor limit.
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = limit.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).unwrap();
    let cluster = cluster(2).await;
    let (node, other) = (cluster.node(0).unwrap(), cluster.node(1).unwrap());
    wait_until("both nodes are in the cluster", Duration::from_secs(20), || async {
        metric(&node, "cluster_transport_streams").await == 2.0
    })
    .await;
    let before = peak_rss(&node);
    let mut connections = Vec::with_capacity(CONNECTIONS);
    let mut slowest = Duration::ZERO;
    for number in 0..CONNECTIONS {
        connections.extend(open_idle_connection(address(&node), number).await);
        if number % 500 == 0 {
            let started = Instant::now();
            let (status, text) = get(&node.url("/-/ready")).await;
            assert_eq!(status, 200, "after {number} connections: {text}");
            slowest = slowest.max(started.elapsed());
        }
    }
    assert!(connections.len() > CONNECTIONS * 9 / 10, "{} connections were made", connections.len());
    // A cluster-wide query uses the streams between the nodes.
    wait_until("a peer's query succeeds", Duration::from_secs(20), || async {
        let (status, targets) = get(&other.url("/api/v1/targets?scope=cluster")).await;
        status == 200 && !targets.contains("partial response")
    })
    .await;
    let growth = peak_rss(&node).saturating_sub(before);
    println!("{CONNECTIONS} connections: {} MiB more, slowest response {slowest:?}", growth >> 20);
    assert!(growth <= CONNECTIONS_MEMORY_LIMIT, "grew by {} MiB", growth >> 20);
    wait_until("evicted connections are closed", Duration::from_secs(20), || async {
        metric(&node, "collector_server_connections").await <= 4_200.0
    })
    .await;
    assert!(metric(&node, "collector_server_connections_crowded_out_total").await >= 4_000.0);
    for node in [&node, &other] {
        assert_eq!(metric(node, "collector_cluster_members_lost_total").await, 0.0);
        assert_eq!(metric(node, "collector_cluster_fences_total").await, 0.0);
    }
    assert!(log_lines(&node, "level=warn").len() < 20, "{:#?}", log_lines(&node, "level=warn"));
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_violations_are_all_counted_and_logged_once() {
    let cluster = cluster(1).await;
    let node = cluster.node(0).unwrap();
    for _ in 0..200 {
        let mut garbage = RawClient::dial(address(&node)).await;
        garbage.sender.send("GET / HTTP/1.1\r\n\r\n".into()).await.unwrap();
        garbage.read_to_end().await;
        let foreign = hello("another", fake_node("x"), Intent::Link, false);
        assert_eq!(
            RawClient::dial(address(&node)).await.handshake(&foreign, None).await.unwrap_err().reason,
            2
        );
    }
    wait_until("every rejection is counted", Duration::from_secs(20), || async {
        metric(&node, "collector_cluster_rejected_peers_total").await == 400.0
    })
    .await;
    let logged = log_lines(&node, "rejected a peer");
    assert_eq!(logged.len(), 2, "{logged:#?}");
    assert!(logged.iter().all(|line| line.contains("address=127.0.0.1")), "{logged:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rogue_node_uses_bounded_memory_and_logs_once_per_kind() {
    let cluster = cluster(3).await;
    let mut by_age = Vec::new();
    for node in [0, 1, 2].map(|index| cluster.node(index).unwrap()) {
        by_age.push((identify(address(&node), CLUSTER, None).await, node));
    }
    // The younger node of a pair opens their stream.
    by_age.sort_by_key(|(record, _)| (record.generation, record.name.clone()));
    let Ok([(victim, node), (_, other), (impersonated, rogue)]) = <[_; 3]>::try_from(by_age) else {
        unreachable!()
    };

    wait_until("all nodes are in the cluster", Duration::from_secs(20), || async {
        metric(&node, "cluster_transport_streams").await == 4.0
    })
    .await;
    let before = peak_rss(&node);
    rogue.process().unwrap().signal(Signal::Pause);
    let mut stream = connect_as(impersonated.clone(), address(&node), CLUSTER, None).await;
    stream.discard_incoming();
    for round in 0..200_u64 {
        let fake_names: Vec<_> = (0..500).map(|index| format!("ghost-{round}-{index}")).collect();
        let others = fake_names.iter().map(|name| NodeRecord { phase: 2, ..fake_node(name) }).collect();
        let keys: Vec<u64> = (round * 20_000..round * 20_000 + 16_000).collect();
        let messages = [
            (
                kind::OWNERSHIP,
                want(
                    impersonated.generation,
                    victim.generation,
                    &format!("domain-{round}"),
                    round,
                    keys.into_iter(),
                ),
            ),
            (kind::OWNERSHIP, vec![0xff; 10_000]),
            (kind::NODES, NodeRecords { sender: Some(impersonated.clone()), others }.encode_to_vec()),
            (kind::GOSSIP, gossip(CLUSTER, fake_names.into_iter())),
            (kind::GOSSIP, gossip("another", std::iter::empty())),
            (kind::GOSSIP, vec![1; 10_000]),
        ];
        for (kind, message) in messages {
            assert!(
                stream.send(kind, &message).await,
                "the stream ended in round {round}: {:#?}",
                log_lines(&node, "level=warn")
            );
        }
    }
    wait_until("all messages were processed", Duration::from_secs(60), || async {
        metric(&node, "cluster_transport_stream_rx_packets_failed_total").await >= 200.0
    })
    .await;
    rogue.process().unwrap().signal(Signal::Resume);
    let (status, targets) = get(&other.url("/api/v1/targets?scope=cluster")).await;
    assert_eq!(status, 200, "{targets}");
    let growth = peak_rss(&node).saturating_sub(before);
    println!("rogue node: {} MiB more", growth >> 20);
    assert!(growth <= ROGUE_NODE_MEMORY_LIMIT, "grew by {} MiB", growth >> 20);
    assert_eq!(metric(&node, "collector_cluster_fences_total").await, 0.0);
    let logged = log_lines(&node, "dropped a peer's message");
    assert_eq!(logged.len(), 2, "one log line for each of the two kinds of invalid message: {logged:#?}");
    assert!(log_lines(&node, "").len() < 3_000, "the log has {} lines", log_lines(&node, "").len());
}
