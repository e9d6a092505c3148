//! Tests of clusters that lose a node which then starts without storage, under paused time.

use std::collections::HashSet;
use std::time::Duration;

use model::Batch;
use model::stale::is_stale;
use tempfile::TempDir;
use tokio::time::sleep;

use super::split_tests::{BODY, FORGET_AFTER, Fixture, Node, SERIES, addr};

const ALL: [&str; 3] = ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"];
/// The time in which a node resumes after it has a majority again, and writes its first windows.
const RECOVERY_TIME: Duration = Duration::from_secs(20);

const WITHIN_SCRAPE: &str = r#"
    rule {
        match   = "{}"
        without = ["cpu"]
        outputs = ["total"]
    }"#;

/// Three nodes, of which the first has no join addresses. A stopped node is `None`.
struct SeededCluster {
    fixture: Fixture,
    storage: TempDir,
    nodes: [Option<Node>; 3],
}

impl SeededCluster {
    async fn start(body: &str) -> Self {
        let mut fixture = Fixture::new();
        body.clone_into(&mut fixture.body);

        let mut cluster = Self { fixture, storage: tempfile::tempdir().unwrap(), nodes: Default::default() };
        (1..=3).for_each(|number| cluster.start_node(number, "kept"));

        sleep(Duration::from_secs(30)).await;
        cluster
    }

    fn start_node(&mut self, number: u8, directory: &str) {
        let join_addresses: &[&str] = if number == 1 { &[] } else { &ALL };
        let storage = self.storage.path().join(format!("{directory}-{number}"));

        self.nodes[usize::from(number - 1)] = Some(self.fixture.start(number, join_addresses, &storage));
    }

    fn node(&self, number: u8) -> &Node {
        self.nodes[usize::from(number - 1)].as_ref().unwrap()
    }

    fn crash(&mut self, number: u8) {
        self.fixture.network.crash(addr(number));
        self.nodes[usize::from(number - 1)] = None;
    }

    /// Asserts that nothing is written for some time.
    async fn assert_silence(&self, duration: Duration) {
        let before = self.fixture.totals();
        sleep(duration).await;

        assert!(self.fixture.totals() == before, "totals were written");
    }
}

#[tokio::test(start_paused = true)]
async fn seed_that_restarts_without_storage_in_a_split_is_the_only_writer() {
    for is_refused in [false, true] {
        let mut cluster = SeededCluster::start(BODY).await;
        let network = cluster.fixture.network.clone();

        for peer in [addr(2), addr(3)] {
            if is_refused { network.refuse(addr(1), peer) } else { network.cut(addr(1), peer) }
        }
        cluster.nodes[0] = None;
        cluster.start_node(1, "empty");

        sleep(2 * FORGET_AFTER).await;
        cluster.fixture.assert_totals_of_targets(3);

        let health = cluster.node(2).health.get().message;
        for part in ["reconnect node-1,", "--cluster.join-addresses", "forget_lost_nodes"] {
            assert!(health.contains(part), "{health}");
        }

        [addr(2), addr(3)].into_iter().for_each(|peer| network.heal(addr(1), peer));
        sleep(Duration::from_secs(90)).await;

        cluster.fixture.assert_totals_of_targets(3);
        assert!(cluster.node(2).health.get().message.starts_with("aggregating"));
    }
}

#[tokio::test(start_paused = true)]
async fn peers_resume_when_a_crashed_seed_returns() {
    for directory in ["kept", "empty"] {
        let mut cluster = SeededCluster::start(BODY).await;

        cluster.crash(1);
        sleep(Duration::from_secs(1)).await;
        cluster.start_node(1, directory);

        sleep(RECOVERY_TIME).await;
        cluster.fixture.assert_totals_of_targets(3);
    }
}

#[tokio::test(start_paused = true)]
async fn peers_continue_without_a_seed_that_has_left() {
    let mut cluster = SeededCluster::start(BODY).await;

    cluster.node(1).cluster.leave(Duration::from_secs(5)).await;
    cluster.crash(1);

    for _ in 0..30 {
        sleep(Duration::from_secs(1)).await;
        cluster.fixture.assert_totals_of_targets(3);
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_do_not_make_peers_forget_a_lost_seed() {
    let mut cluster = SeededCluster::start(BODY).await;
    cluster.crash(1);
    sleep(Duration::from_secs(10)).await;

    // The first has lost its storage, and follows the other. Then both rely on their files.
    for restarted in [&[(2, "empty")][..], &[(2, "kept"), (3, "kept")]] {
        restarted.iter().for_each(|(number, _)| cluster.crash(*number));
        restarted.iter().for_each(|(number, directory)| cluster.start_node(*number, directory));

        cluster.assert_silence(2 * FORGET_AFTER).await;
    }

    cluster.start_node(1, "empty");
    sleep(Duration::from_secs(90)).await;
    cluster.fixture.assert_totals_of_targets(3);
}

#[tokio::test(start_paused = true)]
async fn forget_lost_nodes_ends_the_wait_for_a_seed() {
    let body = BODY.replace("enabled = true", "\nenabled = true\nforget_lost_nodes = true\n");
    let mut cluster = SeededCluster::start(&body).await;

    cluster.crash(1);
    sleep(Duration::from_secs(10)).await;
    cluster.assert_silence(FORGET_AFTER / 2).await;

    sleep(FORGET_AFTER).await;
    cluster.fixture.assert_totals_of_targets(3);
}

#[tokio::test(start_paused = true)]
async fn new_node_follows_a_stranded_peer_without_clustering() {
    let mut cluster = SeededCluster::start(WITHIN_SCRAPE).await;
    assert!(!cluster.fixture.totals().is_empty());

    cluster.crash(1);
    sleep(2 * FORGET_AFTER).await;

    cluster.crash(3);
    cluster.start_node(3, "empty");
    cluster.assert_silence(FORGET_AFTER).await;
}

#[tokio::test(start_paused = true)]
async fn peer_ends_all_gauges_of_a_node_that_returns_without_storage_and_without_their_rule() {
    // Each group has one target, so the peers of its node do not add to it.
    let gauges = BODY
        .replace(r#"["instance"]"#, r#"["cpu"]"#)
        .replace(r#"["total"]"#, "[\"max\"]\nkeep_metric_names = true");

    // The loss of the seed also makes its peers discard their own partitions.
    for number in [1, 3] {
        let mut cluster = SeededCluster::start(&gauges).await;
        let earlier_batches = cluster.fixture.receiver.batches().len();

        cluster.crash(number);
        sleep(Duration::from_millis(500)).await;

        cluster.fixture.body = BODY.replace(r#""{}""#, r#""other""#);
        cluster.start_node(number, "empty");
        sleep(Duration::from_secs(5)).await;

        let batches = cluster.fixture.receiver.batches();
        let markers =
            batches[earlier_batches..].iter().flat_map(Batch::iter).filter(|(.., value)| is_stale(*value));

        let ended: HashSet<u64> = markers.map(|(series, ..)| series.stable_hash()).collect();
        assert_eq!(ended.len(), 3 * SERIES, "node {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn peers_find_a_seed_that_has_left_before_it_writes_alone() {
    let mut cluster = SeededCluster::start(BODY).await;

    cluster.node(1).cluster.leave(Duration::from_secs(5)).await;
    cluster.crash(1);
    sleep(Duration::from_secs(10)).await;

    cluster.start_node(1, "empty");
    sleep(RECOVERY_TIME).await;
    cluster.fixture.assert_totals_of_targets(3);
}
