//! Tests of clusters whose first node has no join addresses, under paused time.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::sleep;

use super::split_tests::{BODY, FORGET_AFTER, Fixture, Node, addr};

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
async fn peers_continue_without_a_seed_that_has_crashed() {
    let mut cluster = SeededCluster::start(BODY).await;

    cluster.crash(1);
    sleep(RECOVERY_TIME).await;

    cluster.fixture.assert_totals_of_targets(3);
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
async fn forget_lost_nodes_ends_the_wait_for_a_majority() {
    let body = BODY.replace("enabled = true", "\nenabled = true\nforget_lost_nodes = true\n");
    let mut cluster = SeededCluster::start(&body).await;

    cluster.crash(1);
    cluster.crash(2);
    sleep(Duration::from_secs(10)).await;
    cluster.assert_silence(FORGET_AFTER / 2).await;

    sleep(FORGET_AFTER).await;
    cluster.fixture.assert_totals_of_targets(3);
}

#[tokio::test(start_paused = true)]
async fn new_node_follows_a_minority_without_clustering() {
    let mut cluster = SeededCluster::start(WITHIN_SCRAPE).await;
    assert!(!cluster.fixture.totals().is_empty());

    cluster.crash(1);
    cluster.crash(2);
    sleep(2 * FORGET_AFTER).await;

    let health = cluster.node(3).health.get().message;
    assert!(health.contains("reconnect node-1, node-2.") && health.contains("forget_lost_nodes"), "{health}");

    let _new = cluster.fixture.start(4, &ALL[2..], cluster.storage.path());
    cluster.assert_silence(FORGET_AFTER).await;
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
