//! A node that the receiver denies or throttles.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::join_all;
use harness::telemetry::counting_target;
use harness::{Collector, TIMEOUT, sleep_secs, wait_until};
use parking_lot::Mutex;
use process_kit::process::Signal;
use prost::Message as _;
use proto::prometheus::WriteRequest;
use testkit::server::{Server, build_response};

/// Enough for each node to own some.
const TARGETS: usize = 24;

const CONFIG: &str = r#"
prometheus.scrape "all" {
    targets         = encoding.from_json(sys.env("TARGETS"))
    scrape_interval = "3s"
    scrape_timeout  = "3s"
    forward_to      = [prometheus.remote_write.out.receiver]
    clustering {
        enabled = sys.env("CLUSTERED") == "true"
    }
}

prometheus.remote_write "out" {
    endpoint {
        url     = sys.env("URL")
        headers = {"X-Api-Key" = sys.env("KEY")}
        queue_config {
            batch_send_deadline = "100ms"
            max_backoff         = "500ms"
        }
    }
}
"#;

/// The stored scrape numbers of each instance, in order of arrival.
type Stored = Arc<Mutex<BTreeMap<String, Vec<u64>>>>;

async fn start_receiver(is_revoked: Arc<AtomicBool>, stored: Stored) -> Server {
    Server::start(move |request| {
        let key = &request.headers()["x-api-key"];
        let body = snap::raw::Decoder::new().decompress_vec(request.body()).unwrap();

        if is_revoked.load(Relaxed) && key != "valid" {
            return build_response(if key == "throttled" { 429 } else { 401 }, "the key is revoked");
        }

        let series = WriteRequest::decode(&body[..]).unwrap().timeseries;
        for series in series.iter().filter(|series| series.labels[0].value == "scrape_number") {
            let numbers = series.samples.iter().map(|sample| sample.value as u64);
            stored.lock().entry(series.labels[1].value.clone()).or_default().extend(numbers);
        }
        build_response(204, "")
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_node_gives_its_targets_and_their_backlog_to_a_peer() {
    deny(&["first"], Scraper::Cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_of_a_denied_node_avoids_a_throttled_peer() {
    deny(&["first", "throttled"], Scraper::Node("first")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaving_node_waits_for_its_only_peer_to_return() {
    let is_revoked = Arc::new(AtomicBool::new(false));
    let stored = Stored::default();
    let receiver = start_receiver(is_revoked.clone(), stored.clone()).await;
    let (target, scrapes) = counting_target(0).await;

    let start = |name: &str, seed: Option<&Collector>, list: String| {
        let environment = [("URL", receiver.url("/write")), ("KEY", name.into()), ("TARGETS", list)];
        Collector::with(CONFIG).flag("--shutdown.grace-period=60s").envs(environment).node(name, seed).spawn()
    };
    let peer = start("valid", None, "[]".into());
    peer.wait_until_ready().await;
    let list = serde_json::json!([{"__address__": target.address().to_string()}]);
    let leaving = start("leaving", Some(&peer), list.to_string());
    leaving.wait_until_ready().await;

    peer.pause();
    is_revoked.store(true, Relaxed);
    let first_denied = scrapes.load(Relaxed);
    wait_until("the peer is lost", TIMEOUT, async || {
        let log = leaving.log();
        log.contains("node lost") && scrapes.load(Relaxed) > first_denied + 1
    })
    .await;

    leaving.signal(Signal::Terminate);
    sleep_secs(3).await;
    peer.resume();

    wait_until("the backlog is stored", TIMEOUT, async || {
        stored.lock().values().flatten().any(|number| *number == first_denied)
    })
    .await;
}

/// What scrapes the targets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scraper<'a> {
    Cluster,
    Node(&'a str),
}

/// Starts one node with a valid key and the named nodes, whose keys are revoked for a while.
async fn deny(names: &[&str], scraper: Scraper<'_>) {
    let is_revoked = Arc::new(AtomicBool::new(false));
    let stored = Stored::default();
    let receiver = start_receiver(is_revoked.clone(), stored.clone()).await;
    let targets = join_all((0..TARGETS).map(|_| counting_target(0))).await;

    let list =
        targets.iter().map(|(target, _)| serde_json::json!({"__address__": target.address().to_string()}));
    let list = serde_json::Value::from_iter(list).to_string();
    let start = |name: &str, seed: Option<&Collector>| {
        let is_clustered = scraper == Scraper::Cluster;
        let list = if is_clustered || scraper == Scraper::Node(name) { &list } else { "[]" };
        let environment = [
            ("URL", receiver.url("/write")),
            ("KEY", name.into()),
            ("TARGETS", list.into()),
            ("CLUSTERED", is_clustered.to_string()),
        ];
        Collector::with(CONFIG).envs(environment).node(name, seed).spawn()
    };
    let assert_all_scrapes_arrive = async || {
        let next_numbers: Vec<u64> = targets.iter().map(|(_, scrapes)| scrapes.load(Relaxed)).collect();
        for ((target, _), next) in targets.iter().zip(next_numbers) {
            let numbers = || stored.lock().get(&target.address().to_string()).cloned().unwrap_or_default();
            wait_until("a new scrape is stored", TIMEOUT, async || numbers().contains(&next)).await;

            let numbers = numbers();
            assert_eq!(numbers, Vec::from_iter(0..numbers.len() as u64));
        }
    };

    let valid = start("valid", None);
    valid.wait_until_ready().await;
    let nodes: Vec<_> = names.iter().map(|name| start(name, Some(&valid))).collect();
    let wait_until_all_ready = async || join_all(nodes.iter().map(Collector::wait_until_ready)).await;
    wait_until_all_ready().await;
    assert_all_scrapes_arrive().await;

    is_revoked.store(true, Relaxed);
    wait_until("a node is not ready and reports the cause", TIMEOUT, async || {
        let responses = join_all(nodes.iter().map(Collector::ready)).await;
        responses.iter().any(|(status, text)| *status == 503 && text.contains("the key is revoked"))
    })
    .await;
    assert_all_scrapes_arrive().await;

    is_revoked.store(false, Relaxed);
    wait_until_all_ready().await;
    assert_all_scrapes_arrive().await;
}
