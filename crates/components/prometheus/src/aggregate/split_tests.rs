//! Tests of the totals that two nodes write while a firewall rejects their connections, under paused time.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{Component as _, HealthCell, MetricsReceiver, Services, Setup};
use model::flow::Consume as _;
use model::stale::is_stale;
use model::{Batch, Slot};
use testkit::MockQueue;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::tests::{arguments, samples_of_target};
use super::{Aggregate, shared};

pub(super) const BODY: &str = r#"
    delay = "2s"
    clustering { enabled = true }
    rule {
        match    = "{}"
        without  = ["instance"]
        interval = "1s"
        outputs  = ["total"]
    }"#;
/// Enough series for both nodes to own some.
pub(super) const SERIES: usize = 20;
pub(super) const FORGET_AFTER: Duration = Duration::from_secs(40);

pub(super) fn addr(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 1))
}

/// A node that scrapes a target of its own, whose counters grow by 1 per second. Dropping it is a crash.
pub(super) struct Node {
    pub(super) cluster: Cluster,
    pub(super) health: HealthCell,
    task: JoinHandle<()>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
        self.cluster.shutdown();
    }
}

pub(super) struct Fixture {
    pub(super) network: Network,
    clock: Clock,
    pub(super) receiver: MockQueue,
    forget_after: Duration,
    /// The arguments of the nodes that start from now on.
    pub(super) body: String,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        Self {
            network: Network::new(),
            clock,
            receiver: MockQueue::default(),
            forget_after: FORGET_AFTER,
            body: BODY.to_owned(),
        }
    }

    pub(super) fn start(&self, number: u8, join_addresses: &[&str], storage: &Path) -> Node {
        let config = Config::new(format!("node-{number}").as_str(), addr(number));
        let mut config = config.joining(join_addresses.iter().copied()).unwrap();
        config.forget_after = self.forget_after;

        let registry = prometheus::Registry::new();
        let runtime = tokio::runtime::Handle::current();
        let cluster =
            Cluster::start_in_memory(config, &self.network, self.clock.clone(), &registry, &runtime).unwrap();

        let to = MetricsReceiver::new("to");
        to.fill(self.receiver.clone());
        let setup =
            Setup::detached("prometheus.aggregate.x", storage, Services::default().with(cluster.clone()));
        let (mut component, exports) = Aggregate::build(arguments(&to, &self.body).unwrap(), &setup).unwrap();
        cluster.participate();

        let clock = self.clock.clone();
        let task = tokio::spawn(async move {
            let mut scrapes = tokio::time::interval(Duration::from_secs(1));
            loop {
                tokio::select! {
                    _ = scrapes.tick() => exports.receiver.consume(scrape(number, shared::now_ms(&clock))),
                    work = component.next_work() => component.handle(work),
                }
            }
        });
        Node { cluster, health: setup.health().clone(), task }
    }

    /// Returns the timestamps and values of each total, as a database would order them.
    pub(super) fn totals(&self) -> BTreeMap<String, Vec<(i64, f64)>> {
        let mut totals = BTreeMap::<String, Vec<(i64, f64)>>::new();
        for batch in self.receiver.batches() {
            for (series, timestamp, value) in batch.iter().filter(|(.., value)| !is_stale(*value)) {
                totals.entry(series.metric_name().to_owned()).or_default().push((timestamp, value));
            }
        }

        totals.values_mut().for_each(|samples| samples.sort_by_key(|(timestamp, _)| *timestamp));
        totals
    }

    /// Checks that all totals are current, and that none has ever grown faster than two targets together.
    fn assert_totals_are_never_too_high(&self) {
        self.assert_totals_of_targets(2);
    }

    /// Checks that all totals are current, and that none has ever grown faster than this many targets.
    #[track_caller]
    pub(super) fn assert_totals_of_targets(&self, targets: u8) {
        let totals = self.totals();
        assert_eq!(totals.len(), SERIES);

        for (name, samples) in totals {
            for (&(before_ms, before), &(after_ms, after)) in samples.iter().zip(&samples[1..]) {
                let increase = if after < before { after } else { after - before };
                let windows = ((after_ms - before_ms) as f64 / 1000.0).ceil();
                assert!(
                    before_ms < after_ms && increase <= f64::from(targets) * windows,
                    "{name}: {samples:?}"
                );
            }

            let age_ms = shared::now_ms(&self.clock) - samples.last().unwrap().0;
            assert!(age_ms < 5_000, "{name}: {samples:?}");
        }
    }
}

fn scrape(target: u8, now: i64) -> Batch {
    let slot = Some(Slot { start: now, interval: 1000, is_assigned: true, ..Slot::default() });
    Batch { slot, ..samples_of_target(target.into(), now, (now / 1000) as f64, SERIES) }
}

#[tokio::test(start_paused = true)]
async fn totals_have_one_writer_while_connections_are_refused() {
    let fixture = Fixture::new();
    let storage = tempfile::tempdir().unwrap();
    let _first = fixture.start(1, &[], &storage.path().join("1"));
    let _second = fixture.start(2, &["10.0.0.1:1"], &storage.path().join("2"));
    sleep(Duration::from_secs(60)).await;

    fixture.network.refuse(addr(1), addr(2));
    sleep(Duration::from_secs(30)).await;
    fixture.assert_totals_are_never_too_high();

    fixture.network.heal(addr(1), addr(2));
    sleep(Duration::from_secs(30)).await;
    fixture.assert_totals_are_never_too_high();
}

#[tokio::test(start_paused = true)]
async fn minority_stays_excluded_for_longer_than_forget_after() {
    let fixture = Fixture::new();
    let storage = tempfile::tempdir().unwrap();
    let _first = fixture.start(1, &[], &storage.path().join("1"));
    let second = fixture.start(2, &["10.0.0.1:1"], &storage.path().join("2"));
    sleep(Duration::from_secs(60)).await;

    fixture.network.refuse(addr(1), addr(2));
    fixture.network.refuse(addr(1), addr(3));
    sleep(2 * FORGET_AFTER).await;
    fixture.assert_totals_are_never_too_high();

    // Neither a restart nor a new node makes it a majority.
    drop(second);
    let _restarted = fixture.start(2, &[], &storage.path().join("2"));
    sleep(2 * FORGET_AFTER).await;
    let third = fixture.start(3, &["10.0.0.2:1"], &storage.path().join("3"));
    sleep(FORGET_AFTER).await;
    fixture.assert_totals_are_never_too_high();

    third.cluster.leave(Duration::from_secs(5)).await;
    drop(third);
    fixture.network.heal(addr(1), addr(2));
    sleep(Duration::from_secs(90)).await;
    fixture.assert_totals_are_never_too_high();
}

#[tokio::test(start_paused = true)]
async fn new_node_keeps_waiting_for_the_nodes_at_its_join_addresses() {
    let fixture = Fixture { forget_after: cluster::DEFAULT_FORGET_AFTER / 10, ..Fixture::new() };
    let storage = tempfile::tempdir().unwrap();
    fixture.network.refuse(addr(1), addr(2));

    let _waiting = fixture.start(2, &["10.0.0.1:1"], storage.path());
    sleep(fixture.forget_after + Duration::from_secs(30)).await;

    assert!(fixture.totals().is_empty());
}

#[tokio::test(start_paused = true)]
async fn node_that_restarts_without_join_addresses_remembers_its_peer() {
    let fixture = Fixture::new();
    let storage = tempfile::tempdir().unwrap();
    let second = fixture.start(2, &["10.0.0.1:1"], &storage.path().join("2"));
    let _first = fixture.start(1, &["10.0.0.2:1"], &storage.path().join("1"));
    sleep(Duration::from_secs(60)).await;

    fixture.network.refuse(addr(1), addr(2));
    drop(second);
    sleep(Duration::from_secs(1)).await;

    let _restarted = fixture.start(2, &[], &storage.path().join("2"));
    sleep(Duration::from_secs(30)).await;
    fixture.assert_totals_are_never_too_high();
}

#[tokio::test(start_paused = true)]
async fn totals_restart_only_when_a_lost_owner_must_have_stopped() {
    let fixture = Fixture::new();
    let storage = tempfile::tempdir().unwrap();
    let _first = fixture.start(1, &[], &storage.path().join("1"));
    let second = fixture.start(2, &["10.0.0.1:1"], &storage.path().join("2"));
    sleep(Duration::from_secs(60)).await;

    let lost_ms = shared::now_ms(&fixture.clock);
    fixture.network.crash(addr(2));
    drop(second);
    sleep(Duration::from_secs(30)).await;

    // If the node had only been cut off, it could have written for another 4 s, with a delay of 2 s.
    let samples = fixture.totals().into_values().flatten();
    let restarts = samples.filter(|(at_ms, value)| *value == 0.0 && *at_ms > lost_ms - 10_000);
    let first_restart_ms = restarts.map(|(at_ms, _)| at_ms).min().unwrap();
    assert!(first_restart_ms > lost_ms + 2_000, "{}", first_restart_ms - lost_ms);
    fixture.assert_totals_are_never_too_high();
}

#[tokio::test(start_paused = true)]
async fn node_that_lists_its_peer_and_restarts_without_storage_in_a_split_writes_nothing() {
    const ALL: [&str; 2] = ["10.0.0.1:1", "10.0.0.2:1"];

    let fixture = Fixture::new();
    let storage = tempfile::tempdir().unwrap();
    let _first = fixture.start(1, &ALL, &storage.path().join("1"));
    let second = fixture.start(2, &ALL, &storage.path().join("2"));
    sleep(Duration::from_secs(60)).await;

    fixture.network.refuse(addr(1), addr(2));
    drop(second);
    sleep(Duration::from_secs(1)).await;

    let _restarted = fixture.start(2, &ALL, &storage.path().join("empty"));
    sleep(Duration::from_secs(30)).await;
    fixture.assert_totals_are_never_too_high();
}
