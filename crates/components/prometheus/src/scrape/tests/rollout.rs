//! Configuration changes that reach one node after the other. Each series must keep one writer and get no
//! staleness marker.

use std::collections::{BTreeMap, BTreeSet};

use cluster::PeerCall;
use cluster::ownership::Phase;
use tokio::sync::mpsc;

use super::*;

const TARGETS: usize = 6;
const INTERVAL_MS: i64 = 300;

/// A component: its label, its targets, and further arguments.
type ComponentSpec = (&'static str, std::ops::Range<usize>, &'static str);

const BEFORE: &[ComponentSpec] = &[("a", 0..TARGETS, "")];

struct Node {
    cluster: Cluster,
    services: Services,
    /// Dropping a sender removes its component.
    components: BTreeMap<&'static str, mpsc::UnboundedSender<Arguments>>,
}

/// Nodes whose components write to one receiver.
struct TestCluster {
    network: Network,
    address: String,
    queue: MockQueue,
    to: MetricsReceiver,
    nodes: Vec<Node>,
    started: u8,
}

impl TestCluster {
    async fn start(size: usize, blocks: &[ComponentSpec]) -> Self {
        let queue = MockQueue::default();
        let (address, to) = (target("m 1\n").await, receiver(queue.clone()));
        let mut nodes = Self { network: Network::new(), address, queue, to, nodes: Vec::new(), started: 0 };
        for _ in 0..size {
            nodes.add_node(blocks).await;
        }
        nodes.wait_for_scrapes(2).await;
        nodes
    }

    async fn add_node(&mut self, blocks: &[ComponentSpec]) {
        self.started += 1;
        let newest = format!("10.0.0.{}:1", self.started - 1);
        let peers = if self.nodes.is_empty() { vec![] } else { vec![newest.as_str()] };
        let cluster = cluster_node(&self.network, &format!("n{}", self.started), self.started, &peers);
        let services = Services::default().with(cluster.clone()).with(ClaimDirectory::start(cluster.clone()));
        self.nodes.push(Node { cluster, services, components: BTreeMap::new() });
        self.load(self.nodes.len() - 1, blocks);
        wait_until(|| self.nodes.iter().all(|node| node.cluster.peers().len() == self.nodes.len())).await;
    }

    fn load(&mut self, node: usize, blocks: &[ComponentSpec]) {
        let Node { services, components, .. } = &mut self.nodes[node];
        components.retain(|label, _| blocks.iter().any(|block| block.0 == *label));
        for (label, targets, extra) in blocks {
            let target = |number: usize| {
                let (instance, id) = (number.to_string(), number.to_string());
                let labels = [("__address__", &*self.address), ("instance", &instance), ("__param_id", &id)];
                Target(labels.into_iter().collect())
            };
            let arguments = Arguments {
                targets: targets.clone().map(target).collect::<Vec<_>>().into(),
                job_name: "job".to_owned(),
                ..arguments_with(&self.address, &self.to, extra)
            };
            match components.get(label) {
                Some(updates) => updates.send(arguments).unwrap(),
                None => drop(components.insert(label, run(label, arguments, services))),
            }
        }
    }

    /// The timestamps of `up_samples` by instance and replica, and the number of its staleness markers.
    fn up_samples(&self) -> (BTreeMap<String, Vec<i64>>, usize) {
        let (mut samples, mut markers) = (BTreeMap::<String, Vec<i64>>::new(), 0);
        let batches = self.queue.batches();
        for (series, timestamp, value) in batches.iter().flat_map(Batch::iter) {
            match (series.metric_name(), model::stale::is_stale(value)) {
                ("up", true) => markers += 1,
                ("up", false) => samples.entry(series.to_labels().to_string()).or_default().push(timestamp),
                _ => {}
            }
        }
        (samples, markers)
    }

    /// Waits until each series has `count` more samples.
    async fn wait_for_scrapes(&self, count: usize) {
        let before = self.up_samples().0;
        wait_until(|| {
            let now = self.up_samples().0;
            let has_grown = |(series, times): (&String, &Vec<i64>)| {
                times.len() >= before.get(series).map_or(0, Vec::len) + count
            };
            now.len() >= TARGETS && now.iter().all(has_grown)
        })
        .await;
    }

    /// The claims that the nodes hold, once there are `count`.
    async fn claims(&self, count: usize) -> BTreeSet<(String, u64)> {
        for _ in 0..3_000 {
            let mut claims = BTreeSet::new();
            for node in &self.nodes {
                let held = node.cluster.owners().await.into_iter().filter(|owner| owner.phase == Phase::Held);
                claims.extend(held.map(|owner| (owner.domain.to_string(), owner.key)));
            }
            if claims.len() == count {
                return claims;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the nodes do not hold {count} claims");
    }

    fn assert_one_writer(&self) {
        let (samples, markers) = self.up_samples();
        assert_eq!(markers, 0, "expected no staleness markers");
        for (series, mut times) in samples {
            times.sort_unstable();
            let slots = (times[times.len() - 1] - times[0]) / INTERVAL_MS + 2;
            let is_distinct = times.windows(2).all(|pair| pair[0] < pair[1]);
            assert!(is_distinct && times.len() as i64 <= slots, "{series} was scraped twice: {times:?}");
        }
    }
}

fn run(label: &str, arguments: Arguments, services: &Services) -> mpsc::UnboundedSender<Arguments> {
    let setup =
        Setup::detached(&format!("prometheus.scrape.{label}"), Path::new("/nowhere"), services.clone());
    let (mut scrape, _) = Scrape::build(arguments, &setup).unwrap();
    let (sender, mut updates) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                (rank, event) = replica::next_claim_event(&mut scrape.replicas) => {
                    scrape.replicas[rank].handle_events(event);
                }
                update = updates.recv() => match update {
                    Some(arguments) => scrape.update(arguments, &setup).await,
                    None => break,
                },
            }
        }
        scrape.shutdown(Stop::Removed).await;
    });
    sender
}

/// Reloads the nodes one by one.
async fn roll_out(size: usize, before: &[ComponentSpec], after: &[ComponentSpec], replicas: usize) {
    let mut nodes = TestCluster::start(size, before).await;
    let claims = nodes.claims(TARGETS * replicas).await;
    for node in (0..size).rev() {
        nodes.load(node, after);
        nodes.wait_for_scrapes(6).await;
        nodes.assert_one_writer();
        assert_eq!(nodes.claims(TARGETS * replicas).await, claims);
    }
}

#[tokio::test]
async fn url_change_keeps_one_writer_per_series() {
    let changes = ["params = {detail = [\"full\"]}", "metrics_path = \"/other\"", "scheme = \"https\""];
    join_all(changes.map(async |change| roll_out(2, BEFORE, &[("a", 0..TARGETS, change)], 1).await)).await;
}

#[tokio::test]
async fn renamed_component_continues_series() {
    join_all([1, 2].map(|size| roll_out(size, BEFORE, &[("b", 0..TARGETS, "")], 1))).await;
}

#[tokio::test]
async fn renamed_component_finishes_running_scrape() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let queue = MockQueue::default();
    let interval = Duration::from_secs(2);
    let arguments = Arguments {
        job_name: "job".to_owned(),
        scrape_interval: interval,
        scrape_timeout: interval,
        ..arguments_with(&listener.local_addr().unwrap().to_string(), &receiver(queue.clone()), "")
    };
    let cluster = cluster_node(&Network::new(), "n", 1, &[]);
    let services = Services::default().with(cluster.clone()).with(ClaimDirectory::start(cluster));
    let old = run("a", arguments.clone(), &services);

    // The target never responds, so the scrape runs until its timeout and then reports `up_samples`.
    let _connection = listener.accept().await.unwrap();
    let renamed_at = wall_clock::since(std::time::UNIX_EPOCH).as_millis() as i64;
    drop(old);
    let _new = run("b", arguments, &services);

    let first_up = || {
        let batches = queue.batches();
        let mut samples = batches.iter().flat_map(Batch::iter);
        samples
            .find(|(series, ..)| series.metric_name() == "up")
            .map(|(_, timestamp, value)| (timestamp, value))
    };
    wait_until(|| first_up().is_some()).await;
    let (timestamp, value) = first_up().unwrap();
    assert!(
        timestamp < renamed_at + 100 && value == 0.0,
        "the running scrape was canceled: {timestamp} {value}"
    );
}

#[tokio::test]
async fn renamed_component_continues_series_of_each_replica() {
    const TWO_REPLICAS: &str = "clustering {\nenabled = true\nreplication_factor = 2\n}";
    roll_out(3, &[("a", 0..TARGETS, TWO_REPLICAS)], &[("b", 0..TARGETS, TWO_REPLICAS)], 2).await;
}

#[tokio::test]
async fn targets_moved_between_components_continue_series() {
    const SPLIT: &[ComponentSpec] = &[("b", 4..TARGETS, ""), ("a", 0..4, "")];
    const MOVED: &[ComponentSpec] = &[("b", 1..TARGETS, ""), ("a", 0..1, "")];
    join_all([1, 2].map(|size| roll_out(size, SPLIT, MOVED, 1))).await;
}

#[tokio::test]
async fn nodes_started_with_new_config_continue_series() {
    let mut nodes = TestCluster::start(2, BEFORE).await;
    let claims = nodes.claims(TARGETS).await;
    for _ in 0..3 {
        nodes.add_node(&[("b", 0..TARGETS, "params = {detail = [\"full\"]}")]).await;
        nodes.wait_for_scrapes(4).await;
        let oldest = nodes.nodes.remove(0);
        oldest.cluster.leave(Duration::from_secs(30)).await;
        nodes.wait_for_scrapes(2).await;
        nodes.assert_one_writer();
        assert_eq!(nodes.claims(TARGETS).await, claims);
    }
}

#[tokio::test]
async fn additional_component_with_same_targets_gets_own_claims() {
    let mut nodes = TestCluster::start(2, BEFORE).await;
    let claims = nodes.claims(TARGETS).await;
    for node in 0..2 {
        nodes.load(node, &[("a", 0..TARGETS, ""), ("b", 0..TARGETS, "")]);
        assert!(nodes.claims(2 * TARGETS).await.is_superset(&claims));
    }
}

#[tokio::test]
async fn renamed_component_series_go_stale_on_removal() {
    let mut nodes = TestCluster::start(1, BEFORE).await;
    nodes.load(0, &[("b", 0..TARGETS, "")]);
    nodes.wait_for_scrapes(2).await;
    nodes.load(0, &[]);
    wait_until(|| nodes.up_samples().1 == TARGETS).await;
}

struct AnyClaimQuery;

impl PeerCall for AnyClaimQuery {
    const KIND: &str = "scrape.claims.resolve";
    type Request = ();
    type Response = ();
}

#[tokio::test]
async fn new_node_learns_inherited_claims_while_the_coordinator_is_silent() {
    let changed: &[ComponentSpec] = &[("a", 0..TARGETS, "metrics_path = \"/other\"")];
    let mut nodes = TestCluster::start(2, BEFORE).await;
    let claims = nodes.claims(TARGETS).await;
    nodes.load(0, changed);
    nodes.load(1, changed);
    nodes.wait_for_scrapes(2).await;

    nodes.nodes[0].cluster.calls().serve(&AnyClaimQuery, |()| std::future::pending());
    nodes.add_node(changed).await;
    nodes.wait_for_scrapes(20).await;

    nodes.assert_one_writer();
    assert_eq!(nodes.claims(TARGETS).await, claims);
}
