//! Tests of the `majority` policy on the in-memory network under paused time. No key may ever have two
//! owners.

use std::time::Duration;

use crate::harness::{MemoryNode, MockComponent, clock, each_held_once, memory_addr as addr, participants};
use cluster::{Clock, Config, PartitionPolicy, memory::Network};
use tokio::time::Instant;

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const QUORUM: &str = "collector_cluster_quorum";
const ELECTORS: &str = "collector_cluster_electors";

/// The interval between ownership checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A cluster whose nodes all claim the same keys.
struct Cluster {
    network: Network,
    clock: Clock,
    keys: Vec<u64>,
    nodes: Vec<Option<(MemoryNode, MockComponent)>>,
}

fn majority(config: &mut Config) {
    config.partition_policy = PartitionPolicy::Majority;
}

impl Cluster {
    async fn start_cluster(size: usize) -> Self {
        Self::start_cluster_with(size, majority).await
    }

    fn new() -> Self {
        Self { network: Network::new(), clock: clock(), keys: (0..40).collect(), nodes: Vec::new() }
    }

    async fn start_cluster_with(size: usize, change: impl Fn(&mut Config)) -> Self {
        let mut cluster = Self::new();
        let peers: Vec<_> = (1..=size as u8).map(addr).collect();
        for index in 0..size {
            cluster.start(index, &peers, &change);
        }
        cluster.wait_until(15, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
        let all_are_voters =
            |cluster: &Self| (0..size).all(|index| cluster.node(index).metric(ELECTORS) == Some(size as f64));
        cluster.wait_until(10, "all nodes are voters", all_are_voters).await;
        cluster
    }

    fn start(&mut self, index: usize, peers: &[std::net::SocketAddr], change: impl FnOnce(&mut Config)) {
        let node = MemoryNode::start_with(
            &self.network,
            &self.clock,
            NAMES[index],
            addr(index as u8 + 1),
            peers,
            change,
        );
        let component = MockComponent::claim(&node.cluster, "scrape", &self.keys, 1_000);
        self.nodes.resize_with(self.nodes.len().max(index + 1), || None);
        self.nodes[index] = Some((node, component));
    }

    fn node(&self, index: usize) -> &MemoryNode {
        &self.nodes[index].as_ref().unwrap().0
    }

    fn held(&self, index: usize) -> usize {
        self.nodes[index].as_ref().unwrap().1.keys().len()
    }

    fn crash(&mut self, index: usize) {
        self.nodes[index].take().unwrap().0.crash();
    }

    async fn leave(&mut self, index: usize) {
        let (node, component) = self.nodes[index].take().unwrap();
        let report = node.cluster.leave(Duration::from_secs(30)).await;
        assert!(report.drained && report.keys_left == 0, "{report:?}");
        node.crash();
        drop(component);
    }

    fn cut(&self, one: &[usize], other: &[usize]) {
        for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
            self.network.cut(addr(a as u8 + 1), addr(b as u8 + 1));
        }
    }

    fn heal(&self) {
        for (a, b) in (1..=9).flat_map(|a| (1..=9).map(move |b| (a, b))) {
            self.network.heal(addr(a), addr(b));
        }
    }

    fn components(&self) -> Vec<&MockComponent> {
        self.nodes.iter().flatten().map(|(_, component)| component).collect()
    }

    fn each_has_one_owner(&self) -> bool {
        each_held_once(&self.components(), &self.keys)
    }

    fn assert_no_duplicate_owners(&self) {
        let mut held: Vec<u64> = self.components().iter().flat_map(|component| component.keys()).collect();
        let all = held.len();
        held.sort_unstable();
        held.dedup();
        assert_eq!(held.len(), all, "a key has two owners");
    }

    /// Waits for a condition while asserting that no key has two owners.
    async fn wait_until(
        &self,
        seconds: u64,
        description: &str,
        condition: impl Fn(&Self) -> bool,
    ) -> Duration {
        let start = Instant::now();
        while !condition(self) {
            assert!(
                start.elapsed() < Duration::from_secs(seconds),
                "timed out after {seconds} s waiting until {description}"
            );
            self.assert_no_duplicate_owners();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        start.elapsed()
    }

    async fn advance(&self, seconds: u64) {
        let end = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < end {
            self.assert_no_duplicate_owners();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn has_quorum(&self, index: usize) -> bool {
        self.node(index).metric(QUORUM) == Some(1.0) && self.node(index).cluster.has_majority()
    }
}

#[tokio::test(start_paused = true)]
async fn new_cluster_creates_electorate_and_has_quorum() {
    let cluster = Cluster::start_cluster(3).await;
    cluster
        .wait_until(2, "all nodes report three voters and a quorum", |cluster| {
            (0..3).all(|index| cluster.node(index).metric(ELECTORS) == Some(3.0) && cluster.has_quorum(index))
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn minority_stops_before_majority_takes_over_and_then_heals() {
    let cluster = Cluster::start_cluster(5).await;
    let before: Vec<_> = (0..5).map(|index| cluster.held(index)).collect();
    cluster.cut(&[0, 1], &[2, 3, 4]);
    let stopped =
        cluster.wait_until(6, "the minority stops", |cluster| cluster.held(0) + cluster.held(1) == 0).await;
    assert!(
        (2..5).all(|index| cluster.held(index) == before[index]),
        "the majority must not have taken over yet"
    );
    cluster
        .wait_until(11 - stopped.as_secs(), "the majority takes over", |cluster| {
            (2..5).map(|index| cluster.held(index)).sum::<usize>() == 40
        })
        .await;
    assert!((2..5).all(|index| cluster.has_quorum(index)));
    cluster
        .wait_until(2, "the minority reports no quorum", |cluster| {
            (0..2).all(|index| cluster.node(index).metric(QUORUM) == Some(0.0))
        })
        .await;
    let problem = cluster.node(0).cluster.problem().unwrap();
    assert!(problem.message.contains("majority") && !cluster.node(0).cluster.has_majority(), "{problem}");
    cluster.advance(60).await;
    cluster.heal();
    cluster
        .wait_until(10, "all nodes work again", |cluster| {
            cluster.each_has_one_owner() && (0..5).all(|index| cluster.held(index) == before[index])
        })
        .await;
    cluster
        .wait_until(2, "all nodes report a quorum", |cluster| (0..5).all(|index| cluster.has_quorum(index)))
        .await;
    assert_eq!(cluster.node(0).cluster.problem(), None);
}

#[tokio::test(start_paused = true)]
async fn even_split_stops_both_sides_until_healed() {
    let cluster = Cluster::start_cluster(4).await;
    cluster.cut(&[0, 1], &[2, 3]);
    cluster.wait_until(6, "all nodes stop", |cluster| (0..4).all(|index| cluster.held(index) == 0)).await;
    cluster.advance(60).await;
    assert!((0..4).all(|index| cluster.held(index) == 0));
    cluster.heal();
    cluster.wait_until(10, "all nodes work again", |cluster| cluster.each_has_one_owner()).await;
}

#[tokio::test(start_paused = true)]
async fn partition_of_any_duration_never_causes_two_owners() {
    for seconds in [3, 5, 6, 8, 12] {
        let cluster = Cluster::start_cluster(3).await;
        cluster.cut(&[0], &[1, 2]);
        cluster.advance(seconds).await;
        cluster.heal();
        cluster.wait_until(10, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
        cluster.advance(5).await;
    }
}

#[tokio::test(start_paused = true)]
async fn partition_during_startup_never_causes_two_owners() {
    for step in [0, 3, 6, 12, 18] {
        let mut cluster = Cluster::new();
        let peers: Vec<_> = (1..=4).map(addr).collect();
        (0..4).for_each(|index| cluster.start(index, &peers, majority));
        cluster
            .wait_until(15, "some node holds keys", |cluster| {
                cluster.components().iter().any(|component| !component.keys().is_empty())
            })
            .await;
        tokio::time::sleep(Duration::from_millis(step * 100)).await;
        cluster.cut(&[0, 1], &[2, 3]);
        cluster.advance(15).await;
        cluster.heal();
        cluster.wait_until(20, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn single_link_failure_changes_nothing() {
    let cluster = Cluster::start_cluster(3).await;
    cluster.cut(&[0], &[1]);
    for _ in 0..60 {
        cluster.advance(1).await;
        assert!(cluster.each_has_one_owner());
    }
}

#[tokio::test(start_paused = true)]
async fn crashes_do_not_shrink_electorate() {
    let mut cluster = Cluster::start_cluster(5).await;
    for index in [4, 3] {
        cluster.crash(index);
        let elapsed =
            cluster.wait_until(12, "the others take over", |cluster| cluster.each_has_one_owner()).await;
        assert!(
            elapsed < Duration::from_secs(5),
            "a refused connection must be detected quickly: {elapsed:?}"
        );
        cluster.advance(20).await;
    }
    assert_eq!(cluster.node(0).metric(ELECTORS), Some(5.0));
    cluster.crash(2);
    cluster.wait_until(6, "two of five stop", |cluster| cluster.held(0) + cluster.held(1) == 0).await;
    cluster.advance(60).await;
    assert_eq!(cluster.held(0) + cluster.held(1), 0);
    // A restarted voter has lost its state, so it cannot restore the majority alone.
    cluster.start(2, &[addr(1), addr(2)], majority);
    cluster.advance(60).await;
    assert!(
        !cluster.has_quorum(0),
        "the restarted voter may have promised a ballot to the crashed nodes, so it must not restore the \
         majority alone"
    );
    cluster.start(3, &[addr(1), addr(2)], majority);
    cluster.start(4, &[addr(1), addr(2)], majority);
    cluster.wait_until(12, "all nodes have returned", |cluster| cluster.each_has_one_owner()).await;
}

#[tokio::test(start_paused = true)]
async fn graceful_leaves_shrink_electorate_without_interruption() {
    let mut cluster = Cluster::start_cluster(5).await;
    for index in [4, 0, 3, 1] {
        cluster.leave(index).await;
        cluster.wait_until(1, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
        for _ in 0..10 {
            cluster.advance(1).await;
            assert!(cluster.each_has_one_owner(), "after {index}");
        }
    }
    assert_eq!(cluster.node(2).metric(ELECTORS), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn cluster_grows_to_six_and_shrinks_to_two_at_once() {
    let mut cluster = Cluster::start_cluster(3).await;
    for index in 3..6 {
        cluster.start(index, &[addr(1)], majority);
    }
    cluster
        .wait_until(5, "six nodes share the keys", |cluster| {
            cluster.each_has_one_owner() && (0..6).all(|index| cluster.held(index) > 0)
        })
        .await;
    cluster
        .wait_until(20, "six nodes are voters", |cluster| {
            (0..6).all(|index| cluster.node(index).metric(ELECTORS) == Some(6.0))
        })
        .await;
    let leavers: Vec<_> = [0, 2, 4, 5].map(|index| cluster.nodes[index].take().unwrap()).into();
    let mut leaving = tokio::task::JoinSet::new();
    for (node, component) in leavers {
        leaving.spawn(async move {
            let report = node.cluster.leave(Duration::from_secs(20)).await;
            node.crash();
            (report, component)
        });
    }
    let start = Instant::now();
    while let Some(left) = leaving.join_next().await {
        assert!(left.unwrap().0.drained);
    }
    assert!(start.elapsed() < Duration::from_secs(12), "{:?}", start.elapsed());
    for _ in 0..20 {
        cluster.wait_until(1, "two nodes hold all keys", |cluster| cluster.each_has_one_owner()).await;
        cluster.advance(1).await;
    }
    assert_eq!(cluster.node(1).metric(ELECTORS), Some(2.0));
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_causes_no_interruption() {
    let mut cluster = Cluster::start_cluster(3).await;
    for index in [0, 1, 2, 0] {
        cluster.leave(index).await;
        cluster.wait_until(1, "the other nodes hold all keys", |cluster| cluster.each_has_one_owner()).await;
        let peers: Vec<_> = (1..=3).map(addr).collect();
        cluster.start(index, &peers, majority);
        cluster
            .wait_until(5, "the restarted node holds keys", |cluster| {
                cluster.held(index) > 0 && cluster.each_has_one_owner()
            })
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn policy_rolls_out_and_back_node_by_node() {
    let mut cluster = Cluster::new();
    let peers: Vec<_> = (1..=3).map(addr).collect();
    (0..3).for_each(|index| cluster.start(index, &peers, |_| {}));
    cluster.wait_until(10, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
    for index in 0..3 {
        assert!(
            cluster.nodes.iter().flatten().all(|(node, _)| node.metric(ELECTORS).unwrap_or(0.0) == 0.0),
            "`both` is in force"
        );
        cluster.leave(index).await;
        cluster.start(index, &peers, majority);
        cluster
            .wait_until(5, "the restarted node holds keys", |cluster| {
                cluster.held(index) > 0 && cluster.each_has_one_owner()
            })
            .await;
        let mixed = if index == 2 { 0.0 } else { 1.0 };
        cluster
            .wait_until(2, "the node reports whether policies are mixed", |cluster| {
                cluster.node(index).metric("collector_cluster_policy_mixed") == Some(mixed)
            })
            .await;
    }
    cluster
        .wait_until(5, "`majority` is in force", |cluster| {
            (0..3).all(|index| cluster.node(index).metric(ELECTORS) == Some(3.0))
        })
        .await;
    cluster.cut(&[0], &[1, 2]);
    cluster.wait_until(6, "the isolated node stops", |cluster| cluster.held(0) == 0).await;
    cluster.heal();
    cluster.wait_until(10, "all nodes work again", |cluster| cluster.each_has_one_owner()).await;
    cluster.advance(10).await;
    cluster.leave(0).await;
    cluster.start(0, &peers, |_| {});
    cluster
        .wait_until(5, "the restarted node holds keys", |cluster| {
            cluster.held(0) > 0 && cluster.each_has_one_owner()
        })
        .await;
    cluster.cut(&[0], &[1, 2]);
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(cluster.held(0), 40, "`both` must be in force again");
}

#[tokio::test(start_paused = true)]
async fn absent_voters_are_removed_after_forget_after() {
    let change = |config: &mut Config| {
        majority(config);
        config.forget_after = Duration::from_secs(900);
    };
    let mut cluster = Cluster::start_cluster_with(3, change).await;
    cluster.crash(2);
    tokio::time::sleep(Duration::from_secs(850)).await;
    assert_eq!(cluster.node(0).metric(ELECTORS), Some(3.0));
    cluster
        .wait_until(80, "two voters remain", |cluster| {
            (0..2).all(|index| cluster.node(index).metric(ELECTORS) == Some(2.0))
        })
        .await;
    assert!(cluster.each_has_one_owner());
}

#[tokio::test(start_paused = true)]
async fn name_at_new_address_waits_for_agreed_loss_of_old_process() {
    let mut cluster = Cluster::start_cluster(3).await;
    cluster.cut(&[2], &[0, 1, 8]);
    let (old, component) = cluster.nodes[2].take().unwrap();
    let restarted =
        MemoryNode::start_with(&cluster.network, &cluster.clock, "c", addr(9), &[addr(1), addr(2)], majority);
    let new_component = MockComponent::claim(&restarted.cluster, "scrape", &cluster.keys, 1_000);
    cluster.nodes.push(Some((restarted, new_component)));
    let new_index = cluster.nodes.len() - 1;
    while cluster.held(new_index) == 0 {
        let held = component.keys();
        assert!(
            cluster.components().iter().all(|other| other.keys().iter().all(|key| !held.contains(key))),
            "a key has two owners"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(component.keys(), [0; 0]);
    cluster.wait_until(10, "each key has one owner", |cluster| cluster.each_has_one_owner()).await;
    assert_eq!(participants(&cluster.node(0).cluster), ["a", "b", "c"]);
    old.crash();
}

#[tokio::test(start_paused = true)]
async fn restarted_minority_creates_no_electorate() {
    let mut cluster = Cluster::start_cluster(5).await;
    cluster.cut(&[0, 1], &[2, 3, 4]);
    cluster.advance(15).await;
    let peers: Vec<_> = (1..=5).map(addr).collect();
    for index in [0, 1] {
        cluster.crash(index);
        cluster.start(index, &peers, majority);
    }
    cluster.advance(180).await;
    assert_eq!(cluster.held(0) + cluster.held(1), 0);
    cluster.heal();
    cluster
        .wait_until(10, "all nodes work", |cluster| {
            cluster.each_has_one_owner() && cluster.held(0) > 0 && cluster.held(1) > 0
        })
        .await;
}
