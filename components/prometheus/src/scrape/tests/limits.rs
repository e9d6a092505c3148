//! Tests `series_limit` and `prometheus.limit` together in a cluster.

use std::collections::BTreeSet;

use super::*;
use crate::limit::Limit;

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
    let queue = MockQueue::default();
    let scope = Scope::new().with("to", receiver(queue.clone()).to_value());
    let source = format!(
        "forward_to = [to]\nlabel = \"team\"\nmax_series = {BUDGET}\nclustering {{\nenabled = true\n}}"
    );
    let services = Services::default().with(cluster.clone());
    let setup = Setup::detached("prometheus.limit.x", Path::new("/nowhere"), services);
    let (mut limit, exports) = Limit::build(syntax::decode_str(&source, &scope).unwrap(), &setup).unwrap();
    tokio::spawn(async move {
        loop {
            limit.maintain().await;
        }
    });
    let make_target = |number: usize| {
        let id = number.to_string();
        let labels =
            [("__address__", address), ("__param_id", id.as_str()), ("instance", id.as_str()), ("team", "a")];
        Target(labels.into_iter().collect())
    };
    let targets: Vec<Target> = (0..TARGETS).map(make_target).collect();
    let arguments = with_long_interval(arguments_with(address, &exports.receiver, "series_limit = 3"));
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
