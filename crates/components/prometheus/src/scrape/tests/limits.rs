//! Tests `series_limit` and `prometheus.limit` together in a cluster.

use std::collections::BTreeSet;

use model::flow::Capacity;
use model::source_state::{self, SourceId};
use model::{Batch, LayoutBuilder, Slot};

use super::*;
use crate::limit::Limit;

const TARGETS: usize = 8;
/// Enough for two series of every target, and for a third series of half of them.
const BUDGET: usize = 20;

/// Starts a target that responds with the current content of `body`.
pub(super) async fn changing_target(body: Arc<Mutex<&'static str>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let body = body.clone();
            tokio::spawn(async move {
                let mut request = [0; 4096];
                while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                    let text = *body.lock();
                    let response = format!(
                        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n{text}",
                        text.len()
                    );
                    if stream.write_all(response.as_bytes()).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
}

/// Runs both components on a node, and returns the queue behind them.
fn start_pipeline(cluster: &Cluster, address: &str) -> MockQueue {
    let (input, queue) = start_limit(cluster, BUDGET);
    start_scrape(cluster, address, &input);
    queue
}

/// Runs `prometheus.scrape` with a limit of three series for each target.
fn start_scrape(cluster: &Cluster, address: &str, to: &MetricsReceiver) {
    let make_target = |number: usize| {
        let id = number.to_string();
        let labels =
            [("__address__", address), ("__param_id", id.as_str()), ("instance", id.as_str()), ("team", "a")];
        Target(labels.into_iter().collect())
    };
    let targets: Vec<Target> = (0..TARGETS).map(make_target).collect();
    let arguments = with_long_interval(arguments_with(address, to, "series_limit = 3"));
    drop(spawn_component(cluster, Arguments { targets: targets.into(), ..arguments }, |_| {}));
}

/// Returns the exposed series of which the queues have samples.
fn forwarded(queues: &[&MockQueue]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for batch in queues.iter().flat_map(|queue| queue.batches()) {
        for (series, _, value) in batch.iter() {
            if series.metric_name() == "m" && !model::stale::is_stale(value) {
                all.insert(series.to_labels().to_string());
            }
        }
    }
    all
}

#[tokio::test]
async fn budget_holds_across_nodes_and_a_move_changes_no_admitted_series() {
    let body = Arc::new(Mutex::new("m{id=\"a\"} 1\nm{id=\"b\"} 1\n"));
    let address = changing_target(body.clone()).await;
    let network = Network::new();
    let (a, b) = (cluster_node(&network, "a", 1, &[]), cluster_node(&network, "b", 2, &["10.0.0.1:1"]));
    wait_until(|| a.peers().len() == 2 && b.peers().len() == 2).await;
    let (queue_a, queue_b) = (start_pipeline(&a, &address), start_pipeline(&b, &address));
    let both = [&queue_a, &queue_b];
    wait_until(|| forwarded(&both).len() == 2 * TARGETS).await;

    // The new series come first, so a node without the previous owner's state would prefer them.
    *body.lock() = "m{id=\"x\"} 1\nm{id=\"y\"} 1\nm{id=\"a\"} 1\nm{id=\"b\"} 1\n";
    wait_until(|| forwarded(&both).len() >= BUDGET).await;
    tokio::time::sleep(Duration::from_secs(2) + LONG_INTERVAL).await; // two more rounds, then a scrape
    let admitted = forwarded(&both);
    assert_eq!(admitted.len(), BUDGET);
    assert!(admitted.iter().all(|series| !series.contains("id=\"y\"")), "{admitted:?}");

    let (leaving, staying) = if queue_b.is_empty() { (&a, &queue_b) } else { (&b, &queue_a) };
    assert!(leaving.leave(Duration::from_secs(10)).await.drained);
    drop(staying.take());
    wait_until(|| forwarded(&[staying]).len() >= BUDGET).await;
    tokio::time::sleep(Duration::from_secs(3) + LONG_INTERVAL).await; // the remaining node runs rounds alone
    assert_eq!(forwarded(&[staying]), admitted);
    assert_eq!(staying.value("scrape_series_limit"), Some(3.0));
}

/// Starts `prometheus.limit` with a shared budget, and returns its input and the queue behind it.
fn start_limit(cluster: &Cluster, budget: usize) -> (MetricsReceiver, MockQueue) {
    let queue = MockQueue::default();
    let scope = Scope::new().with("to", receiver(queue.clone()).to_value());
    let source = format!(
        "forward_to = [to]\nlabel = \"team\"\nmax_series = {budget}\nclustering {{\nenabled = true\n}}"
    );

    let services = Services::default().with(cluster.clone());
    let setup = Setup::detached("prometheus.limit.x", Path::new("/nowhere"), services);
    let (mut limit, exports) = Limit::build(syntax::decode_str(&source, &scope).unwrap(), &setup).unwrap();
    tokio::spawn(async move {
        loop {
            limit.maintain().await;
        }
    });

    (exports.receiver, queue)
}

/// Returns a scrape of one metric with these IDs, so that no order of metrics can favor a series.
fn scrape_of(key: u64, ids: impl Iterator<Item = usize>) -> Batch {
    let mut builder = LayoutBuilder::default();
    for id in ids {
        builder
            .push([("__name__", "m"), ("id", id.to_string().as_str()), ("team", "a")].into_iter())
            .unwrap();
    }

    let layout = Arc::new(builder.finish());
    let values: Vec<f64> = vec![1.0; layout.len()];

    // Rejected series count as demand for two intervals. Without demand, a node never gets the whole budget.
    let slot = Slot { interval: 15_000, is_assigned: true, ..Slot::default() };
    Batch { slot: Some(slot), ..Batch::new(key, layout, 1000, values) }
}

async fn three_nodes(network: &Network) -> [Cluster; 3] {
    let nodes = [("a", 1), ("b", 2), ("c", 3)]
        .map(|(name, octet)| cluster_node(network, name, octet, &["10.0.0.1:1"]));

    wait_until(|| nodes.iter().all(|node| node.peers().len() == 3)).await;
    nodes
}

/// Crashes one of [`three_nodes`]. Its tasks keep running, so it must not be able to connect either.
fn crash(network: &Network, index: u8) {
    let addr = |index: u8| format!("10.0.0.{}:1", index % 3 + 1).parse().unwrap();
    (1..3).for_each(|offset| network.refuse(addr(index), addr(index + offset)));
}

/// Waits until `holder` has a backup of all targets of `owner`, for both limits.
async fn wait_for_backups(owner: &Cluster, holder: &Cluster) {
    let has_record = async |name: &str, key: u64| {
        let call = crate::admissions::Fetch { limit: name.to_owned() };
        let sources = vec![SourceId { key, replica: 0 }];
        let response = holder.calls().ask(&call, holder.node_name(), &sources).await;
        !response.unwrap().is_empty()
    };

    let waiting = async {
        loop {
            let mut is_complete = true;
            for held in owner.status().local_owners().await.iter().filter(|key| key.since_ms.is_some()) {
                is_complete &= has_record("prometheus.scrape.x", held.key).await;
                is_complete &= has_record("prometheus.limit.x", held.key).await;
            }

            if is_complete {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting).await.expect("timed out waiting for the backups");
}

/// How a target loses its owner.
#[derive(Clone, Copy)]
enum Move {
    /// The node with this index crashes.
    CrashOf(u8),
    /// The series do not fit into the handover.
    Oversized,
}

/// Moves a target that fills the budget to a node on which other series wait for it.
async fn assert_admission_survives(event: Move) {
    const SOURCE: SourceId = SourceId { key: 1, replica: 0 };

    let network = Network::new();
    let nodes = three_nodes(&network).await;

    let limits = nodes.each_ref().map(|node| start_limit(node, 10));
    let old_index = match event {
        Move::CrashOf(index) => usize::from(index),
        Move::Oversized => 0,
    };
    let (old_input, old_queue) = &limits[old_index];
    let (new_input, new_queue) = &limits[(old_index + 2) % 3];

    let original = scrape_of(SOURCE.key, 0..10);
    wait_until(|| {
        old_input.consume(original.clone());
        forwarded(&[old_queue]).len() == 10
    })
    .await;

    let offender = scrape_of(2, 100..120);
    let run_offender = async |seconds: u64| {
        for _ in 0..10 * seconds {
            new_input.consume(offender.clone());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    run_offender(3).await;

    match event {
        Move::CrashOf(index) => {
            crash(&network, index);
            wait_until(|| nodes[(old_index + 2) % 3].peers().len() == 2).await;
        }
        Move::Oversized => assert!(source_state::export(old_input, SOURCE, 50, 0).is_empty()),
    }

    // Several rounds pass before the first scrape, which has new series in front of the admitted ones.
    run_offender(6).await;
    let grown = scrape_of(SOURCE.key, (0..20).rev());
    wait_until(|| {
        new_input.consume(grown.clone());
        forwarded(&[new_queue]).len() >= 10
    })
    .await;

    run_offender(2).await;
    assert_eq!(forwarded(&[new_queue]), forwarded(&[old_queue]));
}

#[tokio::test]
async fn crash_of_any_node_changes_no_admitted_series() {
    join_all((0..3).map(|index| assert_admission_survives(Move::CrashOf(index)))).await;
}

#[tokio::test]
async fn oversized_handover_changes_no_admitted_series() {
    assert_admission_survives(Move::Oversized).await;
}

#[tokio::test]
async fn new_owners_of_a_crashed_nodes_targets_admit_the_same_series_in_their_first_scrape() {
    let body = Arc::new(Mutex::new("m{id=\"a\"} 1\nm{id=\"b\"} 1\nm{id=\"c\"} 1\n"));
    let address = changing_target(body.clone()).await;

    let network = Network::new();
    let nodes = three_nodes(&network).await;
    let queues = nodes.each_ref().map(|node| {
        let (input, queue) = start_limit(node, 3 * TARGETS);
        start_scrape(node, &address, &input);
        queue
    });

    wait_until(|| forwarded(&queues.each_ref()).len() == 3 * TARGETS).await;
    let admitted = forwarded(&queues.each_ref());

    // The placement can still change, so the node is chosen by the latest scrapes.
    queues.iter().for_each(|queue| drop(queue.take()));
    wait_until(|| forwarded(&queues.each_ref()) == admitted).await;
    let index = (0..3).max_by_key(|index| forwarded(&[&queues[*index]]).len()).unwrap();

    wait_for_backups(&nodes[index], &nodes[(index + 1) % 3]).await;

    crash(&network, index as u8);
    *body.lock() = "m{id=\"x\"} 1\nm{id=\"y\"} 1\nm{id=\"a\"} 1\nm{id=\"b\"} 1\nm{id=\"c\"} 1\n";

    let survivors = [&queues[(index + 1) % 3], &queues[(index + 2) % 3]];
    survivors.iter().for_each(|queue| drop(queue.take()));
    wait_until(|| forwarded(&survivors).len() >= admitted.len()).await;
    assert_eq!(forwarded(&survivors), admitted);

    // All values are 1, so no successful scrape may have lost a sample.
    let batches: Vec<Batch> = survivors.iter().flat_map(|queue| queue.batches()).collect();
    let count = |name: &str| {
        let samples = batches.iter().flat_map(Batch::iter);
        samples.filter(|(series, _, value)| series.metric_name() == name && *value == 1.0).count()
    };
    assert_eq!(count("m"), 3 * count("up"));
}

/// Fills the budget with the pushed series of one sender, which then switches to another node.
async fn assert_pushed_series_follow_their_sender(event: Option<Move>) {
    let pushed = |batch: Batch| Batch { slot: None, ..batch };

    let network = Network::new();
    let nodes = three_nodes(&network).await;
    let [(old_input, old_queue), _holder, (new_input, new_queue)] =
        nodes.each_ref().map(|node| start_limit(node, 10));

    let original = pushed(scrape_of(1, 0..10));
    wait_until(|| {
        old_input.consume(original.clone());
        forwarded(&[&old_queue]).len() == 10
    })
    .await;

    let offender = pushed(scrape_of(2, 100..120));
    let run_offender = async |seconds: u64| {
        for _ in 0..10 * seconds {
            new_input.consume(offender.clone());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    run_offender(5).await;

    if let Some(Move::CrashOf(index)) = event {
        crash(&network, index);
        wait_until(|| nodes[2].peers().len() == 2).await;

        // The copy of the lost node expires in this time.
        run_offender(60).await;
    }

    new_input.consume(pushed(scrape_of(1, (0..20).rev())));
    run_offender(5).await;
    assert_eq!(forwarded(&[&new_queue]), forwarded(&[&old_queue]));
}

#[tokio::test(start_paused = true)]
async fn pushed_series_pass_at_once_on_another_node() {
    assert_pushed_series_follow_their_sender(None).await;
}

#[tokio::test(start_paused = true)]
async fn pushed_series_of_a_crashed_node_keep_their_budget() {
    assert_pushed_series_follow_their_sender(Some(Move::CrashOf(0))).await;
}

/// So many series are copied only every three seconds, and a grant comes every second.
#[tokio::test(start_paused = true)]
async fn starting_node_accepts_pushes_only_once_it_knows_the_series_of_its_peers() {
    const SERIES: usize = 100_000;
    let pushed = |count| Batch { slot: None, ..scrape_of(1, 0..count) };
    let network = Network::new();
    let nodes = three_nodes(&network).await;

    let (input, queue) = start_limit(&nodes[0], SERIES);
    wait_until(|| input.capacity(()) == Capacity::Available).await;
    input.consume(pushed(SERIES));
    assert_eq!(queue.take()[0].len(), SERIES);
    tokio::time::sleep(Duration::from_secs(5)).await;

    for node in &nodes[1..] {
        let (input, queue) = start_limit(node, SERIES);
        wait_until(|| input.capacity(()) == Capacity::Available).await;

        input.consume(pushed(10));
        assert_eq!(forwarded(&[&queue]).len(), 10, "{}", node.node_name());
    }
}

#[tokio::test]
async fn series_limit_keeps_its_series_through_a_crash() {
    let body = Arc::new(Mutex::new("m{id=\"a\"} 1\n"));
    let address = changing_target(body.clone()).await;
    let start = |storage: &Path| {
        let queue = MockQueue::default();
        let arguments = arguments_with(&address, &receiver(queue.clone()), "series_limit = 1");
        let setup = Setup::detached("prometheus.scrape.x", storage, Services::default());
        let (scrape, _) = Scrape::build(with_long_interval(arguments), &setup).unwrap();
        (scrape, queue)
    };

    let storage = tempfile::tempdir().unwrap();
    let (mut crashed, before) = start(storage.path());
    wait_until(|| !forwarded(&[&before]).is_empty()).await;
    wait_until(|| !crashed.replicas[0].engine.admissions().is_empty()).await;

    crashed.replicas[0].checkpoints.flush().await;
    drop(crashed);
    *body.lock() = "m{id=\"x\"} 1\nm{id=\"a\"} 1\n";

    let (_restarted, after) = start(storage.path());
    wait_until(|| !forwarded(&[&after]).is_empty()).await;
    assert_eq!(forwarded(&[&after]), forwarded(&[&before]));
}

/// A scrape component of one target, whose series labels do not depend on the component or the path.
struct NamedScrape {
    remove: tokio::sync::oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
}

impl NamedScrape {
    /// `name` is both the label of the component and the path, so the target inherits no claim.
    fn start(services: &Services, name: &str, address: &str, to: &MetricsReceiver, limit: usize) -> Self {
        let extra = format!("job_name = \"job\"\nmetrics_path = \"/{name}\"\nseries_limit = {limit}");
        let target = Target([("__address__", address), ("team", "a")].into_iter().collect());
        let arguments = with_long_interval(arguments_with(address, to, &extra));
        let arguments = Arguments { targets: vec![target].into(), ..arguments };

        let id = format!("prometheus.scrape.{name}");
        let setup = Setup::detached(&id, Path::new("/nowhere"), services.clone());
        let (mut scrape, _) = Scrape::build(arguments, &setup).unwrap();

        let (remove, mut removed) = tokio::sync::oneshot::channel();
        let task = tokio::spawn(async move {
            loop {
                tokio::select! {
                    (rank, event) = replica::next_claim_event(&mut scrape.replicas) => {
                        scrape.replicas[rank].handle_event(event);
                    }
                    _ = &mut removed => break,
                }
            }
            scrape.shutdown(Stop::Removed).await;
        });
        Self { remove, task }
    }

    async fn remove(self) {
        drop(self.remove);
        self.task.await.unwrap();
    }
}

/// The limit that admits the series of a target.
#[derive(Clone, Copy)]
enum LimitKind {
    SeriesLimit,
    Component,
}

/// What has happened to a target when its successor starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Predecessor {
    Running,
    Removed,
}

/// Replaces a target with one that has the same labels, but another key, component and node.
async fn assert_successor_admits_the_same_series(kind: LimitKind, predecessor: Predecessor) {
    let body = Arc::new(Mutex::new("m{id=\"a\"} 1\nm{id=\"b\"} 1\n"));
    let address = changing_target(body.clone()).await;

    let network = Network::new();
    let nodes = three_nodes(&network).await;
    let services = nodes.each_ref().map(|node| {
        let services = Services::default().with(node.clone()).with(ClaimDirectory::start(node.clone()));
        services.with(TargetRegistry::default())
    });

    let [(old_input, old_queue), (new_input, new_queue), _] = nodes.each_ref().map(|node| match kind {
        LimitKind::Component => start_limit(node, 2),
        LimitKind::SeriesLimit => {
            let queue = MockQueue::default();
            (receiver(queue.clone()), queue)
        }
    });
    let series_limit = match kind {
        LimitKind::SeriesLimit => 2,
        LimitKind::Component => 0,
    };

    let old = NamedScrape::start(&services[0], "old", &address, &old_input, series_limit);
    wait_until(|| forwarded(&[&old_queue]).len() == 2).await;
    let admitted = forwarded(&[&old_queue]);

    *body.lock() = "m{id=\"x\"} 1\nm{id=\"y\"} 1\nm{id=\"a\"} 1\nm{id=\"b\"} 1\n";
    wait_until(|| old_queue.value("scrape_samples_scraped") == Some(4.0)).await;
    if predecessor == Predecessor::Removed {
        old.remove().await;
    }

    let _new = NamedScrape::start(&services[1], "new", &address, &new_input, series_limit);
    wait_until(|| new_queue.value("up") == Some(1.0)).await;
    assert_eq!(forwarded(&[&new_queue]), admitted);
}

#[tokio::test]
async fn series_limit_keeps_its_series_when_the_key_and_the_node_change() {
    let cases = [Predecessor::Running, Predecessor::Removed];
    join_all(cases.map(|case| assert_successor_admits_the_same_series(LimitKind::SeriesLimit, case))).await;
}

#[tokio::test]
async fn budget_keeps_its_series_when_the_key_and_the_node_change() {
    assert_successor_admits_the_same_series(LimitKind::Component, Predecessor::Running).await;
}
