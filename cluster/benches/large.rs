//! Measures the protocol alone in a large cluster, on the in-memory network under virtual time with 1 ms of
//! latency. Handshakes, frames and MACs are the real ones, and no node holds a key.
//!
//! Run `cargo bench -p cluster --bench large -- 1000`. A thousand nodes need 16 GB.

#![allow(clippy::unwrap_used, reason = "a benchmark panics if it cannot take a measurement")]

#[path = "../tests/it/harness/mod.rs"]
#[allow(dead_code, reason = "the rest of the harness is used by tests")]
mod harness;

use std::{net::SocketAddr, time::Duration};

use cluster::{Clock, Cluster, State, memory::Network};
use harness::{MemoryNode, clock, key};
use tokio::time::{Instant, sleep};

/// The idle measurement period, a multiple of every heartbeat interval.
const IDLE_PERIOD: Duration = Duration::from_secs(12);

const JOINS: u16 = 3;

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() {
    let count = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(150);
    let network = Network::new();
    let clock = clock();
    network.delay(Duration::from_millis(1));
    let mut nodes: Vec<_> = (0..count).map(|index| start(&network, &clock, index)).collect();
    measure_convergence(&nodes, &format!("cold start of {count}")).await;
    sleep(IDLE_PERIOD / 2).await;

    let sent = || mean(&nodes, "collector_cluster_wire_sent_bytes_total");
    let before = sent();
    sleep(IDLE_PERIOD).await;
    let rate = (sent() - before) / IDLE_PERIOD.as_secs_f64() / 1e3;
    println!(
        "idle: {rate:.1} KB/s in frames and {:.0} connections per node",
        mean(&nodes, "collector_cluster_connections")
    );

    for index in count..count + JOINS {
        nodes.push(start(&network, &clock, index));
        measure_convergence(&nodes, "join").await;
    }
    let leaver = nodes.remove(7);
    tokio::join!(leaver.cluster.leave(IDLE_PERIOD), measure_convergence(&nodes, "leave"));
    nodes.remove(7).crash();
    measure_convergence(&nodes, "crash").await;
    let silent = nodes.remove(7);
    network.stall(silent.addr);
    measure_convergence(&nodes, "silent failure").await;
    println!("lost members per node: {}", mean(&nodes, "collector_cluster_members_lost_total"));
    // Half a million connections take long to close one by one.
    std::process::exit(0);
}

fn start(network: &Network, clock: &Clock, index: u16) -> MemoryNode {
    let addr = |index: u16| SocketAddr::from(([10, 0, (index >> 8) as u8, index as u8], 12345));
    let name = format!("collector-{index}.collector.monitoring");
    MemoryNode::start_with(network, clock, &name, addr(index), &[0, 1, 2].map(addr), |config| {
        config.key = key("a key as long as one should be..");
    })
}

/// Prints how long the nodes take until their views contain exactly each other as participants.
async fn measure_convergence(nodes: &[MemoryNode], label: &str) {
    let has_converged = |node: &Cluster| {
        let peers = node.peers();
        peers.len() == nodes.len() && peers.iter().all(|peer| peer.state == State::Participant)
    };
    let start_time = Instant::now();
    let mut waiting: Vec<_> = nodes.iter().collect();
    let mut times = Vec::new();
    while !waiting.is_empty() {
        assert!(
            start_time.elapsed() < Duration::from_secs(60),
            "{label}: {} nodes did not converge",
            waiting.len()
        );
        sleep(Duration::from_millis(10)).await;
        times.extend(
            waiting.extract_if(.., |node| has_converged(&node.cluster)).map(|_| start_time.elapsed()),
        );
    }
    let [p50, p99, max] = [50, 99, 100].map(|percent| times[(times.len() * percent).div_ceil(100) - 1]);
    println!("{label}: p50 {p50:.2?}, p99 {p99:.2?}, max {max:.2?}");
}

fn mean(nodes: &[MemoryNode], metric: &str) -> f64 {
    nodes.iter().map(|node| node.metric(metric).unwrap()).sum::<f64>() / nodes.len() as f64
}
