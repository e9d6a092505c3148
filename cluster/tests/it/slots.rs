//! End-to-end tests of the slot guarantee, on the in-memory network under paused time. Scrape loops that
//! follow their events start every slot of every key exactly once while the cluster changes, and never twice
//! after a crash.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use crate::harness::{MemoryNode, clock, memory_addr as addr, participants, wait_until};
use bytes::Bytes;
use cluster::{
    ClaimEvent, Claims, Clock, Lease, Protocols, StartEvent,
    memory::Network,
    ownership::KeySpec,
    slots::{SlotClock, SlotNumber},
};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::task::{AbortHandle, JoinSet};

const INTERVAL_MS: u64 = 1_000;

/// By key and slot: the nodes that began it.
type StartedSlots = BTreeMap<(u64, u64), Vec<String>>;

/// Records which node started each slot of each key.
#[derive(Clone, Default)]
struct SlotLog {
    started: Arc<Mutex<StartedSlots>>,
}

impl SlotLog {
    fn record(&self, key: u64, slot: SlotNumber, node: &str) {
        self.started.lock().entry((key, slot.0)).or_default().push(node.to_owned());
    }

    /// Slots begun more than once.
    fn duplicated(&self) -> Vec<((u64, u64), Vec<String>)> {
        let started = self.started.lock();
        started
            .iter()
            .filter(|(_, nodes)| nodes.len() > 1)
            .map(|(slot, nodes)| (*slot, nodes.clone()))
            .collect()
    }

    /// Returns the slots between a key's first and last that no node started.
    fn missed(&self) -> Vec<(u64, u64)> {
        let started = self.started.lock();
        let mut by_key: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for (key, slot) in started.keys() {
            by_key.entry(*key).or_default().push(*slot);
        }
        let gaps = by_key.into_iter().flat_map(|(key, slots)| {
            let all = slots[0]..=slots[slots.len() - 1];
            all.filter(move |slot| slots.binary_search(slot).is_err()).map(move |slot| (key, slot))
        });
        gaps.collect()
    }

    fn len(&self) -> usize {
        self.started.lock().len()
    }
}

/// Runs a loop for each assigned key, like a scrape component. A scrape takes 300 ms.
async fn scrape(mut claims: Claims, name: String, slot_log: SlotLog) {
    let mut loops: HashMap<u64, AbortHandle> = HashMap::new();
    let mut tasks = JoinSet::new();
    while let Some(event) = claims.next_event().await {
        match event {
            ClaimEvent::Start(start) => {
                let slots = claims.slots(KeySpec { key: start.key, interval_ms: INTERVAL_MS });
                let key = start.key;
                let task = tasks.spawn(scrape_loop(
                    start,
                    slots,
                    claims.clock().clone(),
                    name.clone(),
                    slot_log.clone(),
                ));
                if let Some(old) = loops.insert(key, task) {
                    old.abort();
                }
            }
            ClaimEvent::Stop(stop) => {
                if let Some(task) = loops.remove(&stop.key) {
                    tasks.spawn(async move {
                        // A component may be slow to stop its loop. The lease must prevent further slots.
                        tokio::time::sleep(Duration::from_millis(2_500)).await;
                        task.abort();
                    });
                }
                if let Some(handover) = stop.handover {
                    tasks.spawn(async move {
                        // The last scrape is still under way.
                        tokio::time::sleep(Duration::from_millis(100)).await;
                        handover.with_state(Bytes::from_static(b"layout"));
                    });
                }
            }
        }
    }
}

async fn scrape_loop(start: StartEvent, slots: SlotClock, clock: Clock, name: String, slot_log: SlotLog) {
    let mut slot = start.first_slot;
    loop {
        let wait = slots.instant(slot).saturating_sub(clock.now().wall_ms);
        tokio::time::sleep(Duration::from_millis(wait)).await;
        if begin(&start.lease, slot) {
            slot_log.record(start.key, slot, &name);
        }
        slot = slots.next_after(clock.now().wall_ms).max(slot + 1);
    }
}

fn begin(lease: &Lease, slot: SlotNumber) -> bool {
    lease.begin(slot)
}

struct Cluster {
    network: Network,
    clock: Clock,
    slot_log: SlotLog,
    nodes: BTreeMap<u8, MemoryNode>,
    keys: Vec<u64>,
}

impl Cluster {
    async fn start(size: u8, keys: u64) -> Self {
        let network = Network::new();
        let clock = clock();
        let slot_log = SlotLog::default();
        network.delay(Duration::from_millis(3));
        let keys = (0..keys).map(|key| key.wrapping_mul(0x9e37_79b9_7f4a_7c15)).collect();
        let mut cluster = Self { network, clock, slot_log, nodes: BTreeMap::new(), keys };
        for last in 1..=size {
            cluster.join(last);
        }
        cluster.wait_converged().await;
        cluster
    }

    fn join(&mut self, last: u8) {
        let peers: Vec<_> = (1..=8).map(addr).collect();
        self.join_with(last, &peers, |_| {});
    }

    /// Joins a node that supports these protocol versions.
    fn join_with_protocols(&mut self, last: u8, oldest: u32, newest: u32) {
        let peers: Vec<_> = (1..=8).map(addr).collect();
        self.join_with(last, &peers, |config| config.protocols = Protocols::new(oldest, newest));
    }

    fn join_at(&mut self, last: u8, peers: &[SocketAddr], rejoin_interval: Duration) {
        self.join_with(last, peers, |config| config.rejoin_interval = rejoin_interval);
    }

    fn join_with(&mut self, last: u8, peers: &[SocketAddr], change: impl FnOnce(&mut cluster::Config)) {
        let name = format!("node-{last:03}");
        let node = MemoryNode::start_with(&self.network, &self.clock, &name, addr(last), peers, change);
        let claims = node.cluster.claims("prometheus.scrape.default");
        claims
            .set_keys(self.keys.iter().map(|key| KeySpec { key: *key, interval_ms: INTERVAL_MS }).collect());
        tokio::spawn(scrape(claims, name, self.slot_log.clone()));
        self.nodes.insert(last, node);
    }

    /// Waits until every node sees all nodes.
    async fn wait_converged(&self) {
        let count = self.nodes.len();
        wait_until(Duration::from_secs(20), "all nodes see each other", || {
            self.nodes.values().all(|node| participants(&node.cluster).len() == count)
        })
        .await;
    }

    async fn advance(&self, seconds: u64) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }

    async fn leave(&mut self, last: u8) {
        let node = self.nodes.remove(&last).unwrap();
        let report = node.cluster.leave(Duration::from_secs(30)).await;
        assert!(report.drained && report.keys_left == 0, "{report:?}");
        node.crash();
    }
}

#[tokio::test(start_paused = true)]
async fn every_slot_starts_once_during_joins_and_leaves() {
    let mut cluster = Cluster::start(3, 60).await;
    cluster.advance(5).await;
    let start = cluster.slot_log.len();
    for last in 4..=6 {
        cluster.join(last);
        cluster.advance(2).await;
    }
    for last in [2, 5, 1] {
        cluster.leave(last).await;
        cluster.advance(1).await;
    }
    cluster.join(1);
    cluster.advance(5).await;
    assert_eq!(cluster.slot_log.duplicated(), []);
    assert_eq!(cluster.slot_log.missed(), []);
    assert!(cluster.slot_log.len() >= start + 60 * 13, "the cluster must have scraped throughout");
    let moved: f64 =
        cluster.nodes.values().filter_map(|node| node.metric("collector_cluster_moves_in_total")).sum();
    assert!(moved > 20.0, "keys must have moved: {moved}");
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_misses_and_duplicates_no_slot() {
    let mut cluster = Cluster::start(4, 40).await;
    cluster.advance(3).await;
    for last in [4, 3, 2, 1] {
        cluster.leave(last).await;
        cluster.advance(1).await;
        cluster.join(last);
        cluster.wait_converged().await;
        cluster.advance(2).await;
    }
    assert_eq!(cluster.slot_log.duplicated(), []);
    assert_eq!(cluster.slot_log.missed(), []);
}

#[tokio::test(start_paused = true)]
async fn rolling_protocol_upgrade_misses_and_duplicates_no_slot() {
    let mut cluster = Cluster::start(4, 40).await;
    cluster.advance(3).await;
    // First roll out the release that supports both versions, then the one that drops the old version.
    for (oldest, newest) in [(1, 2), (2, 2)] {
        for last in [4, 3, 2, 1] {
            cluster.leave(last).await;
            cluster.join_with_protocols(last, oldest, newest);
            cluster.wait_converged().await;
            cluster.advance(2).await;
        }
    }
    assert_eq!(cluster.slot_log.duplicated(), []);
    assert_eq!(cluster.slot_log.missed(), []);
    let metric_name = "collector_cluster_rejected_peers_total{cluster_name=\"test\",reason=\"version\"}";
    let rejected: f64 = cluster.nodes.values().map(|node| node.metric(metric_name).unwrap()).sum();
    assert_eq!(rejected, 0.0, "no node may be rejected for its protocol version");
}

#[tokio::test(start_paused = true)]
async fn crash_duplicates_nothing_and_costs_only_detection_time() {
    let mut cluster = Cluster::start(4, 60).await;
    cluster.advance(5).await;
    assert_eq!((cluster.slot_log.duplicated().len(), cluster.slot_log.missed().len()), (0, 0));
    cluster.nodes.remove(&2).unwrap().crash();
    cluster.advance(10).await;
    assert_eq!(cluster.slot_log.duplicated(), []);
    let missed = cluster.slot_log.missed();
    let missed_by_key = missed.iter().fold(BTreeMap::<u64, usize>::new(), |mut by_key, (key, _)| {
        *by_key.entry(*key).or_default() += 1;
        by_key
    });
    assert!(
        missed_by_key.values().all(|count| *count <= 2),
        "a key misses at most two slots of one second: {missed_by_key:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn broken_streams_miss_and_duplicate_no_slot() {
    let mut cluster = Cluster::start(4, 60).await;
    cluster.advance(3).await;
    for (one, other) in [(1, 2), (3, 4), (2, 3), (1, 4)] {
        cluster.join(5);
        tokio::time::sleep(Duration::from_millis(40)).await;
        cluster.network.reset(addr(one), addr(other));
        cluster.network.reset(addr(one), addr(5));
        cluster.advance(3).await;
        cluster.leave(5).await;
        cluster.advance(1).await;
    }
    assert_eq!(cluster.slot_log.duplicated(), []);
    assert_eq!(cluster.slot_log.missed(), []);
}

#[tokio::test(start_paused = true)]
async fn node_found_by_cluster_learns_members_before_claiming() {
    let mut cluster = Cluster::start(2, 60).await;
    cluster.join_at(3, &[addr(1), addr(9)], Duration::from_secs(4));
    cluster.wait_converged().await;
    cluster.advance(4).await;
    // The new node's join address is silent, and only the third node has the new node as a join address.
    cluster.network.stall(addr(200));
    cluster.join_at(9, &[addr(200)], Duration::from_secs(60));
    cluster.wait_converged().await;
    cluster.advance(5).await;
    assert_eq!(cluster.slot_log.duplicated(), []);
    assert_eq!(cluster.slot_log.missed(), []);
}

/// Applies a seeded sequence of overlapping changes: joins, leaves, broken streams and optionally crashes.
async fn run_random_changes(seed: u64, with_crashes: bool) -> Cluster {
    let mut random = StdRng::seed_from_u64(seed);
    let mut cluster = Cluster::start(4, 40).await;
    cluster.advance(2).await;
    for _ in 0..10 {
        let present: Vec<u8> = cluster.nodes.keys().copied().collect();
        let absent: Vec<u8> = (1..=8).filter(|last| !present.contains(last)).collect();
        let one = present[random.random_range(0..present.len())];
        let other = present[random.random_range(0..present.len())];
        match random.random_range(0..5) {
            0 if present.len() > 2 => cluster.leave(one).await,
            1 if present.len() > 2 && with_crashes => cluster.nodes.remove(&one).unwrap().crash(),
            2 | 3 if !absent.is_empty() => cluster.join(absent[random.random_range(0..absent.len())]),
            _ => cluster.network.reset(addr(one), addr(other)),
        }
        tokio::time::sleep(Duration::from_millis(random.random_range(0..2_500))).await;
    }
    cluster.wait_converged().await;
    cluster.advance(12).await;
    cluster
}

/// Returns the seeds to run. `CLUSTER_SEEDS` overrides their number.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("CLUSTER_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(2)
}

#[tokio::test(start_paused = true)]
async fn random_planned_changes_miss_and_duplicate_no_slot() {
    for seed in seeds() {
        let cluster = run_random_changes(seed, false).await;
        assert_eq!(cluster.slot_log.duplicated(), [], "seed {seed}");
        assert_eq!(cluster.slot_log.missed(), [], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn random_changes_with_crashes_duplicate_no_slot() {
    for seed in seeds() {
        let cluster = run_random_changes(seed, true).await;
        assert_eq!(cluster.slot_log.duplicated(), [], "seed {seed}");
    }
}
