//! Measures the cost of a node in an idle cluster: bytes, CPU, memory and file descriptors. The nodes use
//! real HTTP/2 on loopback and hold no keys; scraping is measured elsewhere.
//!
//! Run `cargo bench -p cluster --bench idle -- --nodes 40 --seconds 60`. `--tls 1` enables mutual TLS, and
//! `--starts 5` measures only five cold starts. With more than 80 nodes, half run in a second process because
//! of the descriptor limit, and all start one by one because they share two cores.
//!
//! In a separate network namespace (`unshare -rn`, then `ip link set lo up`), the loopback counters contain
//! only the cluster's traffic, including all headers. Otherwise they include other processes.

#![allow(clippy::unwrap_used, reason = "a benchmark panics if it cannot take a measurement")]

#[path = "../tests/it/harness/mod.rs"]
#[allow(dead_code, reason = "the rest of the harness is used by tests")]
mod harness;

use std::{
    fs,
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    process::{Child, Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use cluster::{Cluster, Config, DEFAULT_GOSSIP_INTERVAL, State};
use harness::{
    CERTIFIED_HOST, Node, bind_at,
    certificates::{Authority, Certificates},
    key, metric,
};
use prometheus::Registry;
use tokio::net::TcpListener;

/// The warm-up time for gossip's failure detectors and the streams.
const WARM_UP: Duration = Duration::from_secs(15);

/// Ticks of `/proc/self/stat` in a second; the same on all architectures of Linux that matter here.
const TICKS_PER_SECOND: f64 = 100.0;

/// The maximum number of nodes that start at once and in one process.
const MAX_NODES_PER_PROCESS: u64 = 80;

fn main() {
    if let half @ 1.. = option("--half", 0) {
        return run_half(half);
    }
    let nodes = option("--nodes", 40);
    let seconds = option("--seconds", 60);
    let starts = option("--starts", 0);
    if starts > 0 {
        return (0..starts).for_each(|_| measure_cold_starts(nodes));
    }
    println!("idle cluster for {seconds} s, gossip every {DEFAULT_GOSSIP_INTERVAL:?}, with a key; per node:");
    measure_idle_cost(nodes, seconds, (option("--tls", 0) > 0).then(certificates));
}

/// Runs half of the nodes until standard input ends, and prints their join address.
fn run_half(count: u64) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let nodes = runtime.block_on(start_sequentially(0..count, None));
    println!("{}", nodes[0].addr);
    std::io::stdin().lines().for_each(drop);
}

fn spawn_half(count: u64) -> (Child, SocketAddr) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--half", &count.to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let line = BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    (child, line.parse().unwrap())
}

async fn start_sequentially(numbers: std::ops::Range<u64>, mut peer: Option<SocketAddr>) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in numbers.map(|number| number as usize) {
        let listener = bind_at(CERTIFIED_HOST).await.0;
        let peer = *peer.get_or_insert(listener.local_addr().unwrap());
        nodes.push(start(listener, &name(number), &[peer], None));
        wait_until(&nodes, |cluster| has_participants(cluster, number + 1)).await;
    }
    nodes
}

/// Measures only cold starts, without and with TLS.
fn measure_cold_starts(count: u64) {
    for certificates in [None, Some(certificates())] {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let before = cpu_seconds();
        print!("{:8}", if certificates.is_some() { "TLS" } else { "plain" });
        let nodes = runtime.block_on(start_all(count, certificates.as_ref()));
        println!("              CPU {:.1} s", cpu_seconds() - before);
        drop(nodes);
        runtime.shutdown_timeout(Duration::from_secs(5));
    }
}

fn option(name: &str, default: u64) -> u64 {
    let mut arguments = std::env::args().skip_while(|argument| argument != name);
    arguments.nth(1).map_or(default, |value| value.parse().unwrap())
}

/// The cost of one node.
#[derive(Clone, Copy)]
struct Cost {
    nodes: f64,
    sent: f64,
    received: f64,
    gossip: f64,
    loopback: f64,
    cpu: f64,
    memory: f64,
    descriptors: f64,
}

impl Cost {
    fn print(&self) {
        println!(
            "  {:4.0} nodes: sent {:6.2} KB/s, received {:6.2} KB/s in frames",
            self.nodes,
            self.sent / 1e3,
            self.received / 1e3
        );
        println!("              gossip before compression {:6.2} KB/s each way", self.gossip / 1e3);
        println!("              loopback interface, all headers {:6.2} KB/s each way", self.loopback / 1e3);
        println!(
            "              CPU {:5.2} % of a core, memory {:6.0} KB, descriptors {:4.0}",
            self.cpu,
            self.memory / 1e3,
            self.descriptors
        );
    }
}

/// Readings of the counters of this process.
struct Readings {
    at: Instant,
    sent: f64,
    received: f64,
    gossip: f64,
    loopback: f64,
    cpu: f64,
}

impl Readings {
    fn take(registries: &[Registry]) -> Self {
        let sum = |name| registries.iter().filter_map(|registry| metric(registry, name)).sum();
        Self {
            at: Instant::now(),
            sent: sum("collector_cluster_wire_sent_bytes_total"),
            received: sum("collector_cluster_wire_received_bytes_total"),
            gossip: sum("cluster_transport_tx_bytes_total"),
            loopback: loopback_bytes(),
            cpu: cpu_seconds(),
        }
    }
}

/// Returns one certificate for all nodes, since they have the same address.
fn certificates() -> Arc<Certificates> {
    let authority = Authority::new();
    Certificates::new(&authority.sign("127.0.0.1"), &[&authority])
}

fn measure_idle_cost(count: u64, seconds: u64, certificates: Option<Arc<Certificates>>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    assert!(
        count <= MAX_NODES_PER_PROCESS || certificates.is_none(),
        "--tls is not supported with two processes because they do not share a CA"
    );
    let half = (count > MAX_NODES_PER_PROCESS).then(|| spawn_half(count / 2));
    let memory = resident_bytes();
    let descriptors = open_files();
    let (cost, nodes) = runtime.block_on(async {
        let certificates = certificates.as_ref();
        let mut nodes = match &half {
            Some((_, peer)) => start_sequentially(count / 2..count, Some(*peer)).await,
            None => start_all(count, certificates).await,
        };
        measure_join_and_leave(&mut nodes, count as usize, certificates).await;
        tokio::time::sleep(WARM_UP).await;
        let registries: Vec<_> = nodes.iter().map(|node| node.registry.clone()).collect();
        let before = Readings::take(&registries);
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let after = Readings::take(&registries);
        let time = (after.at - before.at).as_secs_f64();
        let local_nodes = nodes.len() as f64;
        let rate = |counter: fn(&Readings) -> f64| (counter(&after) - counter(&before)) / time / local_nodes;
        let cost = Cost {
            nodes: count as f64,
            sent: rate(|readings| readings.sent),
            received: rate(|readings| readings.received),
            gossip: rate(|readings| readings.gossip),
            loopback: rate(|readings| readings.loopback) * local_nodes / count as f64,
            cpu: 100.0 * rate(|readings| readings.cpu),
            memory: (resident_bytes() - memory) / local_nodes,
            descriptors: (open_files() - descriptors) / local_nodes,
        };
        (cost, nodes)
    });
    cost.print();
    drop(nodes);
    runtime.shutdown_timeout(Duration::from_secs(5));
}

/// Starts all nodes at once.
async fn start_all(count: u64, certificates: Option<&Arc<Certificates>>) -> Vec<Node> {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(bind_at(CERTIFIED_HOST).await.0);
    }
    let peers: Vec<SocketAddr> = listeners.iter().map(|listener| listener.local_addr().unwrap()).collect();
    let start_time = Instant::now();
    let starting = listeners.into_iter().enumerate();
    let nodes: Vec<_> =
        starting.map(|(index, listener)| start(listener, &name(index), &peers, certificates)).collect();
    wait_until(&nodes, |cluster| has_participants(cluster, count as usize)).await;
    println!("  {count:4} nodes: cold start converged after {:.1?}", start_time.elapsed());
    nodes
}

fn start(
    listener: TcpListener,
    name: &str,
    peers: &[SocketAddr],
    certificates: Option<&Arc<Certificates>>,
) -> Node {
    match certificates {
        Some(certificates) => Node::start_tls_on(listener, name, peers, certificates, production_config),
        None => Node::start_on(listener, name, peers, production_config),
    }
}

/// Measures a join and a leave.
async fn measure_join_and_leave(
    nodes: &mut Vec<Node>,
    count: usize,
    certificates: Option<&Arc<Certificates>>,
) {
    tokio::time::sleep(WARM_UP / 3).await;
    let peers: Vec<_> = nodes.iter().take(3).map(|node| node.addr).collect();
    let listener = bind_at(CERTIFIED_HOST).await.0;
    let start_time = Instant::now();
    nodes.push(start(listener, "newcomer", &peers, certificates));
    wait_until(nodes, |cluster| has_participants(cluster, count + 1)).await;
    let joined = start_time.elapsed();
    tokio::time::sleep(WARM_UP / 3).await;
    let Some(leaver) = nodes.pop() else { return };
    let start_time = Instant::now();
    let leaving = tokio::spawn(async move { leaver.cluster.leave(Duration::from_secs(10)).await });
    wait_until(nodes, |cluster| has_participants(cluster, count)).await;
    println!("              join converged after {joined:.0?}, leave after {:.0?}", start_time.elapsed());
    leaving.await.unwrap();
}

async fn wait_until(nodes: &[Node], condition: impl Fn(&Cluster) -> bool) {
    while !nodes.iter().all(|node| condition(&node.cluster)) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn production_config(config: &mut Config) {
    config.gossip_interval = DEFAULT_GOSSIP_INTERVAL;
    config.key = key("a key as long as one should be..");
}

fn has_participants(cluster: &Cluster, participants: usize) -> bool {
    let peers = cluster.peers();
    peers.len() == participants && peers.iter().all(|peer| peer.state == State::Participant && peer.ready)
}

fn name(index: usize) -> String {
    format!("collector-{index}.collector.monitoring")
}

/// User and system time of this process.
fn cpu_seconds() -> f64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap();
    // The second field is an arbitrary name in parentheses. User and system time are fields 14 and 15.
    let (_, fields) = stat.rsplit_once(')').unwrap();
    fields.split_whitespace().skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>()
        / TICKS_PER_SECOND
}

fn resident_bytes() -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<f64>().unwrap() * 1024.0
}

fn open_files() -> f64 {
    fs::read_dir("/proc/self/fd").unwrap().count() as f64
}

/// Returns the bytes sent over the loopback interface, which is the ninth counter.
fn loopback_bytes() -> f64 {
    let devices = fs::read_to_string("/proc/self/net/dev").unwrap();
    let line = devices.lines().find_map(|line| line.trim().strip_prefix("lo:")).unwrap();
    line.split_whitespace().nth(8).and_then(|bytes| bytes.parse().ok()).unwrap()
}
