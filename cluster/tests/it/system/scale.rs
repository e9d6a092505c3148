//! Tests at the supported cluster size: 150 nodes on the in-memory network under paused time, which measures
//! only the protocol, and 40 over real HTTP/2 on loopback, where machine load adds delay. `benches/idle.rs`
//! measures the cost of a node.

use std::{net::SocketAddr, time::Duration};

use crate::harness::{
    CERTIFIED_HOST, MemoryNode, Node, bind_at,
    certificates::{Authority, Certificates},
    clock, memory_addr as addr,
};
use cluster::{Clock, Cluster, Config, DEFAULT_GOSSIP_INTERVAL, State, memory::Network};
use tokio::{net::TcpListener, time::Instant};

/// Nodes in memory.
const MEMORY_NODES: u8 = 150;

/// Nodes over HTTP/2.
const HTTP2_NODES: usize = 40;

/// The interval at which the nodes' views are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The delay between two events. Longer than gossip needs to spread one.
const EVENT_GAP: Duration = Duration::from_millis(700);

/// The time that each node took to observe an event.
#[derive(Default)]
struct Latencies(Vec<Duration>);

impl Latencies {
    /// Watches until all nodes see it, at most for `max_wait`.
    async fn watch(
        &mut self,
        nodes: &[Cluster],
        description: &str,
        max_wait: Duration,
        has_converged: impl Fn(&Cluster) -> bool,
    ) {
        let start = Instant::now();
        let mut waiting: Vec<&Cluster> = nodes.iter().collect();
        loop {
            let before = waiting.len();
            waiting.retain(|node| !has_converged(node));
            self.0.extend(std::iter::repeat_n(start.elapsed(), before - waiting.len()));
            if waiting.is_empty() {
                return;
            }
            assert!(
                start.elapsed() < max_wait,
                "{description} did not converge within {max_wait:?}; {} of {} nodes lag:\n{}",
                waiting.len(),
                nodes.len(),
                waiting.iter().map(|node| describe_view(node)).collect::<String>()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a quantile of the latencies.
    fn quantile(&mut self, fraction: f64) -> Duration {
        self.0.sort_unstable();
        let index = (self.0.len() as f64 * fraction).ceil() as usize;
        self.0[index.clamp(1, self.0.len()) - 1]
    }

    fn print(&mut self, description: &str) {
        let (p50, p99, max) = (self.quantile(0.5), self.quantile(0.99), self.quantile(1.0));
        println!("{description}: p50 {p50:.0?}, p99 {p99:.0?}, max {max:.0?} ({} samples)", self.0.len());
    }
}

/// Summarises a node's view in one line.
fn describe_view(node: &Cluster) -> String {
    let peers = node.peers();
    let own = peers.iter().find(|peer| peer.is_self).map(|peer| (peer.name.as_str(), peer.state, peer.ready));
    let participants = peers.iter().filter(|peer| peer.state == State::Participant).count();
    format!("{own:?}: {} peers, {participants} participants, problem: {:?}\n", peers.len(), node.problem())
}

/// Returns whether a node's view has exactly `participants` nodes, all of them ready participants.
fn sees(node: &Cluster, participants: usize) -> bool {
    let peers = node.peers();
    peers.len() == participants && peers.iter().all(|peer| peer.state == State::Participant && peer.ready)
}

fn participates(node: &Cluster, name: &str) -> bool {
    node.peers().iter().any(|peer| peer.name == name && peer.state == State::Participant)
}

fn has_peer(node: &Cluster, name: &str) -> bool {
    node.peers().iter().any(|peer| peer.name == name)
}

fn name(last: impl std::fmt::Display) -> String {
    format!("collector-{last}")
}

/// Starts all nodes at once, each with all addresses, as a headless Service provides them.
async fn start_memory_nodes(network: &Network, clock: &Clock, times: &mut Latencies) -> Vec<MemoryNode> {
    let peers: Vec<_> = (1..=MEMORY_NODES).map(addr).collect();
    let nodes: Vec<_> = (1..=MEMORY_NODES)
        .map(|last| MemoryNode::start(network, clock, &name(last), addr(last), &peers))
        .collect();
    let max_wait = Duration::from_secs(5);
    times
        .watch(&clusters(&nodes), "cold start", max_wait, |node| sees(node, usize::from(MEMORY_NODES)))
        .await;
    nodes
}

fn clusters(nodes: &[MemoryNode]) -> Vec<Cluster> {
    nodes.iter().map(|node| node.cluster.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn membership_changes_converge_in_time_with_150_nodes() {
    let network = Network::new();
    let clock = clock();
    network.delay(Duration::from_millis(1));
    let mut cold = Latencies::default();
    let mut nodes = start_memory_nodes(&network, &clock, &mut cold).await;
    cold.print("cold start of 150");
    tokio::time::sleep(EVENT_GAP).await;

    let max_wait = Duration::from_secs(3);
    let mut joins = Latencies::default();
    for last in MEMORY_NODES + 1..=MEMORY_NODES + 4 {
        let peers: Vec<_> = (1..=3).map(addr).collect();
        nodes.push(MemoryNode::start(&network, &clock, &name(last), addr(last), &peers));
        joins.watch(&clusters(&nodes), "a join", max_wait, |node| participates(node, &name(last))).await;
        tokio::time::sleep(EVENT_GAP).await;
    }
    joins.print("a join, 150 nodes");

    let mut leaves = Latencies::default();
    for _ in 0..4 {
        let leaver = nodes.remove(7);
        let name =
            leaver.cluster.peers().iter().find(|peer| peer.is_self).map(|peer| peer.name.clone()).unwrap();
        let leave_timeout = Duration::from_secs(10);
        let remaining_nodes = clusters(&nodes);
        let watching = leaves.watch(&remaining_nodes, "a leave", max_wait, |node| !has_peer(node, &name));
        let (report, ()) = tokio::join!(leaver.cluster.leave(leave_timeout), watching);
        assert!(report.drained);
        tokio::time::sleep(EVENT_GAP).await;
    }
    leaves.print("a planned leave, 150 nodes");

    let mut crashes = Latencies::default();
    let dead = nodes.remove(20);
    dead.crash();
    let remaining = nodes.len();
    crashes.watch(&clusters(&nodes), "a crash", Duration::from_secs(2), |node| sees(node, remaining)).await;
    crashes.print("a crash with connections reset, 150 nodes");

    let silent = nodes.remove(30);
    network.stall(silent.addr);
    let mut losses = Latencies::default();
    losses
        .watch(&clusters(&nodes), "a silent failure", Duration::from_secs(10), |node| {
            sees(node, remaining - 1)
        })
        .await;
    losses.print("a silent failure, 150 nodes");

    for (description, times) in [("joins", &mut joins), ("leaves", &mut leaves)] {
        assert!(times.quantile(0.99) < Duration::from_secs(1), "{description}: {:?}", times.quantile(0.99));
    }
}

/// Restores the default gossip interval, which other tests shorten.
fn default_gossip(config: &mut Config) {
    config.gossip_interval = DEFAULT_GOSSIP_INTERVAL;
}

/// Starts a node behind a listener, with the caller's choice of transport.
type Start<'a> = &'a dyn Fn(TcpListener, &str, &[SocketAddr]) -> Node;

/// Runs joins and leaves with timeouts for a busy machine. The benchmark measures the guarantees on an idle
/// one.
async fn joins_and_leaves_over_streams(start: Start<'_>) {
    let max_wait = Duration::from_secs(300);
    let clusters = |nodes: &[Node]| nodes.iter().map(|node| node.cluster.clone()).collect::<Vec<_>>();
    let mut listeners = Vec::new();
    for _ in 0..HTTP2_NODES {
        listeners.push(bind_at(CERTIFIED_HOST).await.0);
    }
    let peers: Vec<_> = listeners.iter().map(|listener| listener.local_addr().unwrap()).collect();
    let mut nodes: Vec<_> = listeners
        .into_iter()
        .zip(0..)
        .map(|(listener, index)| start(listener, &name(index), &peers))
        .collect();
    let mut cold = Latencies::default();
    cold.watch(&clusters(&nodes), "cold start", max_wait, |node| sees(node, HTTP2_NODES)).await;
    cold.print("cold start of 40");

    nodes.push(start(bind_at(CERTIFIED_HOST).await.0, &name(200), &peers[..3]));
    let mut join = Latencies::default();
    join.watch(&clusters(&nodes), "a join", max_wait, |node| sees(node, HTTP2_NODES + 1)).await;
    join.print("a join, 40 nodes");

    let leaver = nodes.remove(7);
    let remaining_nodes = clusters(&nodes);
    let mut leave = Latencies::default();
    let watching = leave.watch(&remaining_nodes, "a leave", max_wait, |node| sees(node, HTTP2_NODES));
    let (report, ()) = tokio::join!(leaver.cluster.leave(max_wait), watching);
    assert!(report.drained);
    leave.print("a planned leave, 40 nodes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forty_nodes_over_plain_http2_see_joins_and_leaves() {
    joins_and_leaves_over_streams(&|listener, name, peers| {
        Node::start_on(listener, name, peers, default_gossip)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forty_nodes_over_tls_see_joins_and_leaves() {
    let authority = Authority::new();
    let certificates = Certificates::new(&authority.sign("127.0.0.1"), &[&authority]);
    joins_and_leaves_over_streams(&|listener, name, peers| {
        Node::start_tls_on(listener, name, peers, &certificates, default_gossip)
    })
    .await;
}
