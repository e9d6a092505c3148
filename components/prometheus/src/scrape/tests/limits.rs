//! Tests `series_limit` and `prometheus.limit` together in a cluster.

use std::collections::BTreeSet;

use model::flow::Consume as _;
use model::source_state::{self, SourceId};
use model::{Batch, LayoutBuilder, Slot};

use super::*;
use crate::limit::Limit;
use crate::scrape::stored_limits;
use crate::state_file::StateFile;

const TARGETS: usize = 8;
/// Enough for two series of every target, and for a third series of half of them.
const BUDGET: usize = 20;

/// Starts a target that responds with the current content of `body`.
async fn changing_target(body: Arc<Mutex<&'static str>>) -> String {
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
    let make_target = |number: usize| {
        let id = number.to_string();
        let labels =
            [("__address__", address), ("__param_id", id.as_str()), ("instance", id.as_str()), ("team", "a")];
        Target(labels.into_iter().collect())
    };
    let targets: Vec<Target> = (0..TARGETS).map(make_target).collect();
    let arguments = with_long_interval(arguments_with(address, &input, "series_limit = 3"));
    drop(spawn_component(cluster, Arguments { targets: targets.into(), ..arguments }, |_| {}));
    queue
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
    let slot = Slot { interval: 15_000, ..Slot::default() };
    Batch { slot: Some(slot), ..Batch::new(key, layout, 1000, values) }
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
    let nodes = [("a", 1), ("b", 2), ("c", 3)]
        .map(|(name, octet)| cluster_node(&network, name, octet, &["10.0.0.1:1"]));
    wait_until(|| nodes.iter().all(|node| node.peers().len() == 3)).await;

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
            // The node's tasks keep running, so it must not be able to connect either.
            let addr = |index: u8| format!("10.0.0.{}:1", index % 3 + 1).parse().unwrap();
            (1..3).for_each(|offset| network.refuse(addr(index), addr(index + offset)));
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
async fn series_limit_keeps_its_series_through_a_crash() {
    let body = Arc::new(Mutex::new("m{id=\"a\"} 1\n"));
    let address = changing_target(body.clone()).await;
    let start = |storage: &Path| {
        let queue = MockQueue::default();
        let arguments = arguments_with(&address, &receiver(queue.clone()), "series_limit = 1");
        let setup = Setup::detached("prometheus.scrape.x", storage, Services::default());
        let (scrape, _) = Scrape::build(with_long_interval(arguments), &setup).unwrap();
        (scrape, setup, queue)
    };

    let storage = tempfile::tempdir().unwrap();
    let (mut crashed, setup, before) = start(storage.path());
    wait_until(|| !forwarded(&[&before]).is_empty()).await;

    *body.lock() = "m{id=\"x\"} 1\nm{id=\"a\"} 1\n";
    let is_stored = || {
        let mut files = std::fs::read_dir(setup.data_path()).into_iter().flatten().flatten();
        // The header, one hash and the checksum.
        files.any(|file| file.metadata().unwrap().len() == 6 * 8)
    };
    wait_until(|| {
        crashed.tick(&setup);
        is_stored()
    })
    .await;
    drop(crashed);

    let (_restarted, _, after) = start(storage.path());
    wait_until(|| !forwarded(&[&after]).is_empty()).await;
    assert_eq!(forwarded(&[&after]), forwarded(&[&before]));
}

#[tokio::test]
async fn checkpoint_is_deleted_when_no_target_exceeds_a_limit() {
    let address = changing_target(Arc::new(Mutex::new("m 1\n"))).await;
    let arguments = arguments_with(&address, &receiver(MockQueue::default()), "series_limit = 1");
    let storage = tempfile::tempdir().unwrap();
    let setup = Setup::detached("prometheus.scrape.x", storage.path(), Services::default());
    let (scrape, _) = Scrape::build(with_long_interval(arguments), &setup).unwrap();

    let file = StateFile::new(storage.path(), "checkpoint");
    file.save(b"series of a past shortage".to_vec()).await;
    assert!(file.modified().is_some());

    stored_limits::checkpoint(file.clone(), scrape.replicas[0].engine.clone()).await;
    assert!(file.modified().is_none());
}
