//! Tests of clusters with gossip disabled, as in large clusters.

use std::time::Duration;

use crate::harness::{
    MemoryNode, MockComponent, clock, each_held_once, memory_addr as addr, participants, wait_until,
};
use cluster::{Clock, memory::Network};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

struct Fixture {
    network: Network,
    clock: Clock,
    max_gossip_nodes: usize,
    nodes: Vec<MemoryNode>,
}

impl Fixture {
    async fn with_size(size: u8, max_gossip_nodes: usize) -> Self {
        let mut this = Self { network: Network::new(), clock: clock(), max_gossip_nodes, nodes: Vec::new() };
        this.network.delay(Duration::from_millis(1));
        this.start(1, &[]);
        (2..=size).for_each(|last| this.start(last, &[1]));
        this.wait_converged(2).await;
        this
    }

    fn start(&mut self, last: u8, peers: &[u8]) {
        let peers: Vec<_> = peers.iter().copied().map(addr).collect();
        let node = MemoryNode::start_with(
            &self.network,
            &self.clock,
            &format!("n{last}"),
            addr(last),
            &peers,
            |config| config.max_gossip_nodes = self.max_gossip_nodes,
        );
        self.nodes.push(node);
    }

    async fn wait_converged(&self, seconds: u32) {
        let sees_all = |node: &MemoryNode| participants(&node.cluster).len() == self.nodes.len();
        wait_until(seconds * SECOND, "all nodes see each other", || self.nodes.iter().all(sees_all)).await;
    }

    /// The sum of `collector_cluster_<name>` over all nodes.
    fn sum(&self, name: &str) -> f64 {
        self.nodes.iter().map(|node| node.metric(&format!("collector_cluster_{name}")).unwrap()).sum()
    }
}

#[tokio::test(start_paused = true)]
async fn clusters_merge_grow_and_detect_losses() {
    let mut cluster = Fixture::with_size(3, 0).await;
    cluster.start(4, &[]);
    cluster.start(5, &[4]);
    sleep(SECOND).await;
    cluster.start(6, &[1, 4]);
    cluster.wait_converged(2).await;
    cluster.start(7, &[2]);
    cluster.start(8, &[5]);
    cluster.wait_converged(1).await;
    sleep(5 * SECOND).await;
    assert_eq!(
        cluster.sum("connections"),
        8.0 * 7.0,
        "expected one connection per pair, counted at both ends"
    );
    assert_eq!((cluster.sum("gossip_running"), cluster.sum("probes_total")), (0.0, 0.0));
    cluster.nodes.remove(3).crash();
    cluster.wait_converged(1).await;
    let silent = cluster.nodes.remove(3);
    cluster.network.stall(silent.addr);
    cluster.wait_converged(10).await;
    cluster.network.resume(silent.addr);
    cluster.nodes.push(silent);
    cluster.wait_converged(5).await;
}

#[tokio::test(start_paused = true)]
async fn probes_bridge_failed_link_and_relay_updates() {
    let mut cluster = Fixture::with_size(6, 0).await;
    cluster.network.cut(addr(1), addr(2));
    cluster.nodes[1].cluster.set_config_hash("new");
    sleep(60 * SECOND).await;
    assert_eq!(cluster.nodes[0].cluster.peers()[1].config_hash, "new");
    cluster.nodes.remove(1).cluster.leave(SECOND).await;
    cluster.wait_converged(5).await;
    assert_eq!(cluster.sum("members_lost_total"), 0.0);
}

#[tokio::test(start_paused = true)]
async fn five_second_stall_is_never_a_loss() {
    let cluster = Fixture::with_size(3, 0).await;
    for step in 0..16 {
        cluster.network.stall(addr(2));
        sleep(5 * SECOND).await;
        cluster.network.resume(addr(2));
        sleep(4 * SECOND + step * SECOND / 4).await;
    }
    assert_eq!(cluster.sum("members_lost_total"), 0.0);
}

#[tokio::test(start_paused = true)]
async fn partitioned_halves_keep_working_and_merge() {
    let cluster = Fixture::with_size(10, 0).await;
    let keys: Vec<u64> = (0..120).collect();
    let components: Vec<_> =
        cluster.nodes.iter().map(|node| MockComponent::claim(&node.cluster, "d", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(5 * SECOND, "all nodes share the keys", || each_held_once(&all, &keys)).await;
    let pairs = || (1..=5).flat_map(|one| (6..=10).map(move |other| (addr(one), addr(other))));
    pairs().for_each(|(one, other)| cluster.network.cut(one, other));
    wait_until(11 * SECOND, "each half holds all keys", || {
        all.chunks(5).all(|half| each_held_once(half, &keys))
    })
    .await;
    sleep(30 * SECOND).await;
    pairs().for_each(|(one, other)| cluster.network.heal(one, other));
    wait_until(10 * SECOND, "all nodes share the keys again", || each_held_once(&all, &keys)).await;
}

#[tokio::test(start_paused = true)]
async fn gossip_resumes_when_the_cluster_shrinks() {
    let mut cluster = Fixture::with_size(5, 4).await;
    sleep(20 * SECOND).await;
    assert_eq!(cluster.sum("gossip_running"), 0.0);

    cluster.nodes.pop().unwrap().cluster.leave(SECOND).await;
    sleep(5 * SECOND).await;
    assert_eq!((cluster.sum("gossip_running"), cluster.sum("members_lost_total")), (4.0, 0.0));
}

#[tokio::test(start_paused = true)]
async fn single_witness_bridges_partition_between_groups() {
    let cluster = Fixture::with_size(25, 0).await;
    for one in 1..=12 {
        (13..=24).for_each(|other| cluster.network.cut(addr(one), addr(other)));
    }
    sleep(60 * SECOND).await;
    assert_eq!(cluster.sum("members_lost_total"), 0.0);
}
