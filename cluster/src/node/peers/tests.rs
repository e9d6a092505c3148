//! Tests of what joining nodes learn about a silent member, on an in-memory network in simulated time.

use std::{net::SocketAddr, time::Duration};

use prometheus::Registry;
use tokio::{runtime::Handle, time::sleep};

use crate::{
    Clock, Cluster, PartitionPolicy, config::Config, membership::table::SILENCE_MAX,
    transport::memory::Network,
};

const SECOND: Duration = Duration::from_secs(1);
/// The index of the node that falls silent.
const SILENT: usize = 1;

struct Rollout {
    network: Network,
    clock: Clock,
    configure: fn(&mut Config),
    nodes: Vec<Cluster>,
}

fn addr(index: usize) -> SocketAddr {
    ([10, 0, 0, index as u8 + 1], 12345).into()
}

fn name(index: usize) -> String {
    format!("node-{index}")
}

impl Rollout {
    /// Starts a cluster of three nodes, and lets it converge.
    async fn start(configure: fn(&mut Config)) -> Self {
        let clock = Clock::virtual_from(1_700_000_000 * SECOND);
        let mut rollout = Self { network: Network::new(), clock, configure, nodes: Vec::new() };

        for _ in 0..3 {
            rollout.add_node(&[0, 1, 2]);
        }
        sleep(20 * SECOND).await;

        assert_eq!(rollout.nodes_that_list(SILENT), [0, 2]);
        rollout
    }

    fn add_node(&mut self, peers: &[usize]) {
        let index = self.nodes.len();
        let peers: Vec<String> = peers.iter().map(|peer| addr(*peer).to_string()).collect();

        let config = Config::new(name(index), addr(index));
        let mut config = config.joining(peers.iter().map(String::as_str)).unwrap();
        (self.configure)(&mut config);

        let clock = self.clock.clone();
        let node =
            Cluster::start_in_memory(config, &self.network, clock, &Registry::new(), &Handle::current());
        let node = node.unwrap();

        node.participate();
        self.nodes.push(node);
    }

    /// Adds one node per second for `duration`. Each joins through the previous one.
    async fn add_nodes_for(&mut self, duration: Duration) {
        for _ in 0..duration.as_secs() {
            self.add_node(&[self.nodes.len() - 1]);
            sleep(SECOND).await;
        }
    }

    /// Returns the other nodes that have `member` among their peers.
    fn nodes_that_list(&self, member: usize) -> Vec<usize> {
        let is_listed = |node: &Cluster| node.peers().iter().any(|peer| peer.name == name(member));
        (0..self.nodes.len()).filter(|index| *index != member && is_listed(&self.nodes[*index])).collect()
    }
}

/// Asserts that no node, however new, keeps a silent member for longer than [`SILENCE_MAX`].
async fn assert_lost_everywhere(configure: fn(&mut Config)) {
    let mut rollout = Rollout::start(configure).await;
    rollout.network.stall(addr(SILENT));

    rollout.add_nodes_for(SILENCE_MAX + SECOND).await;

    assert_eq!(rollout.nodes_that_list(SILENT), [0; 0]);
    assert_eq!(rollout.nodes_that_list(0).len(), rollout.nodes.len() - 2, "all new nodes have joined");
}

#[tokio::test(start_paused = true)]
async fn joining_nodes_do_not_postpone_a_loss() {
    assert_lost_everywhere(|_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn joining_nodes_do_not_postpone_a_loss_without_gossip() {
    assert_lost_everywhere(|config| config.max_gossip_nodes = 0).await;
}

#[tokio::test(start_paused = true)]
async fn joining_nodes_do_not_postpone_a_loss_under_the_majority_policy() {
    let configure = |config: &mut Config| config.partition_policy = PartitionPolicy::Majority;
    assert_lost_everywhere(configure).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_join_during_a_tolerated_stall_do_not_lose_the_stalled_node() {
    let mut rollout = Rollout::start(|_| {}).await;

    rollout.network.stall(addr(SILENT));
    rollout.add_nodes_for(5 * SECOND).await;
    rollout.network.resume(addr(SILENT));

    for _ in 0..100 {
        assert!(rollout.nodes.iter().all(|node| node.lost_nodes().is_empty()));
        sleep(SECOND / 20).await;
    }
    assert_eq!(rollout.nodes_that_list(SILENT).len(), rollout.nodes.len() - 1);
}

#[tokio::test(start_paused = true)]
async fn joining_node_keeps_a_member_that_only_its_peers_can_reach() {
    let mut rollout = Rollout::start(|_| {}).await;
    rollout.network.cut(addr(3), addr(SILENT));

    rollout.add_node(&[0]);
    sleep(3 * SILENCE_MAX).await;

    assert_eq!(rollout.nodes_that_list(SILENT), [0, 2, 3]);
}
