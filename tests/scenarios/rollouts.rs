//! Rollouts that change how a cluster reaches its receiver.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use process_kit::process::{Process, Signal};
use prost::Message as _;
use proto::prometheus::WriteRequest;
use testkit::server::{Server, build_response};

use crate::support::node::{counter, ready, start_node_in_dir};
use crate::support::{TIMEOUT, wait_until};

const CONFIG: &str = r#"
prometheus.scrape "all" {
    targets         = [{"__address__" = sys.env("TARGET")}]
    scrape_interval = "500ms"
    scrape_timeout  = "500ms"
    forward_to      = [prometheus.remote_write.out.receiver]
    clustering { enabled = true }
}
prometheus.remote_write "out" {
    endpoint {
        url = sys.env("URL")
        queue_config { batch_send_deadline = "100ms" }
    }
}
"#;

/// A target that numbers its scrapes, and a receiver whose path is the status of its response.
struct Fixture {
    dir: tempfile::TempDir,
    scrapes: Arc<AtomicU64>,
    target: Server,
    receiver: Server,
}

impl Fixture {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.alloy"), CONFIG).unwrap();

        let (target, scrapes) = counting_target(0).await;
        let receiver =
            Server::start(|request| build_response(request.uri().path()[1..].parse().unwrap(), "")).await;
        Self { dir, scrapes, target, receiver }
    }

    /// Starts a node whose requests get `status`.
    fn start_node(&self, name: &str, peer: Option<&str>, status: u16) -> (Process, String) {
        let url = self.receiver.url(&format!("/{status}"));
        let environment = [("TARGET", self.target.address().to_string()), ("URL", url)];
        start_node_in_dir(self.dir.path(), name, peer, &[], &environment)
    }

    /// Starts a node that cannot deliver, and returns when it has a backlog.
    async fn start_with_backlog(&self) -> (Process, String) {
        let (node, address) = self.start_node("old", None, 503);
        wait_for_backlog(&address).await;
        (node, address)
    }

    /// Returns the numbers of the scrapes that were stored since the last call.
    fn take_stored(&self) -> Vec<u64> {
        let stored = self.receiver.take().into_iter().filter(|request| request.uri().path() == "/204");
        stored.flat_map(|request| scrape_numbers(request.body())).collect()
    }
}

/// Returns the values of `scrape_number` in the body of a remote-write request.
pub fn scrape_numbers(body: &[u8]) -> Vec<u64> {
    let body = snap::raw::Decoder::new().decompress_vec(body).unwrap();
    let series = WriteRequest::decode(&body[..]).unwrap().timeseries;

    let numbered = series.iter().filter(|series| series.labels[0].value == "scrape_number");
    numbered.flat_map(|series| &series.samples).map(|sample| sample.value as u64).collect()
}

/// Starts a target with the series `scrape_number` and `padding` others. Also returns its count of scrapes.
pub async fn counting_target(padding: usize) -> (Server, Arc<AtomicU64>) {
    let scrapes = Arc::new(AtomicU64::new(0));
    let count = scrapes.clone();
    let others: Vec<String> = (0..padding).map(|number| format!("other_{number} 1\n")).collect();

    let target = Server::start(move |_| {
        let body = format!("scrape_number {}\n{}", count.fetch_add(1, Relaxed), others.concat());
        let mut response = build_response(200, body);
        response.headers_mut().insert("content-type", "text/plain".parse().unwrap());
        response
    });
    (target.await, scrapes)
}

pub async fn wait_until_ready(address: &str) {
    wait_until("the node is ready", TIMEOUT, async || ready(address).await.0 == 200).await;
}

async fn wait_for_backlog(address: &str) {
    wait_until("the node has a backlog", TIMEOUT, async || {
        counter(address, "collector_remote_write_spilled_samples_total|").await >= 20.0
    })
    .await;
}

fn errors(log: &Path) -> Vec<String> {
    let log = std::fs::read_to_string(log).unwrap();
    log.lines().filter(|line| line.contains("level=error")).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_is_an_error_when_the_peer_stalls_until_the_deadline() {
    let fixture = Fixture::start().await;
    let config = CONFIG.replace("enabled = true", "enabled = false");
    std::fs::write(fixture.dir.path().join("config.alloy"), config).unwrap();

    let (peer, seed) = fixture.start_with_backlog().await;
    let environment = [
        ("TARGET", fixture.target.address().to_string()),
        ("URL", fixture.receiver.url("/503")),
        ("COLLECTOR_SHUTDOWN_GRACE_PERIOD", "8s".to_owned()),
    ];
    let (node, address) = start_node_in_dir(fixture.dir.path(), "leaving", Some(&seed), &[], &environment);
    wait_until_ready(&address).await;
    wait_for_backlog(&address).await;

    peer.signal(Signal::Pause);
    node.stop(TIMEOUT).await.unwrap();
    peer.signal(Signal::Resume);

    let errors = errors(node.log());
    assert!(errors.iter().any(|error| error.contains("before all samples were sent")), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_rejected_credentials_is_not_ready_while_its_peer_delivers() {
    let fixture = Fixture::start().await;
    let (working, seed) = fixture.start_node("working", None, 204);
    wait_until_ready(&seed).await;

    let (_denied, address) = fixture.start_node("denied", Some(&seed), 401);
    wait_until("the node reports the cause", TIMEOUT, async || {
        let (status, body) = ready(&address).await;
        assert_ne!(status, 200, "the node is ready although it cannot deliver");
        body.contains("prometheus.remote_write.out cannot deliver") && body.contains("401")
    })
    .await;

    // Without a working peer, waiting protects no target.
    working.stop(TIMEOUT).await.unwrap();
    wait_until_ready(&address).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_that_another_component_continues_get_no_marker() {
    assert_renaming_writes_no_marker(CONFIG).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_that_continue_through_equal_relabeling_get_no_marker() {
    let config = CONFIG.replace("prometheus.remote_write.out.", "prometheus.relabel.all.");
    let relabel = r#"prometheus.relabel "all" { forward_to = [prometheus.remote_write.out.receiver] }"#;
    assert_renaming_writes_no_marker(&(config + relabel)).await;
}

/// Reloads a node with a new label for each component that is labeled `all`.
async fn assert_renaming_writes_no_marker(config: &str) {
    let fixture = Fixture::start().await;
    let path = fixture.dir.path().join("config.alloy");
    let config = config.replace("clustering { enabled = true }", "job_name = \"shop\"");
    std::fs::write(&path, &config).unwrap();
    let (_node, address) = fixture.start_node("only", None, 204);
    testkit::until("the target is scraped", || !fixture.take_stored().is_empty()).await;

    std::fs::write(&path, config.replace("\"all\"", "\"renamed\"").replace(".all.", ".renamed.")).unwrap();
    assert_eq!(crate::support::get(&format!("http://{address}/-/reload")).await.0, 200);

    // A staleness marker is a NaN, which converts to 0.
    let reloaded_at = fixture.scrapes.load(Relaxed);
    testkit::until("the new component has scraped twice", || {
        let stored = fixture.take_stored();
        assert!(!stored.contains(&0), "the series got a staleness marker");
        stored.iter().any(|number| *number > reloaded_at + 1)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_that_another_component_relabels_differently_get_a_marker() {
    const PIPELINE: &str = r#"
        prometheus.scrape "NAME" {
            targets         = [{"__address__" = sys.env("TARGET")}]
            job_name        = "shop"
            scrape_interval = "500ms"
            scrape_timeout  = "500ms"
            forward_to      = [prometheus.relabel.NAME.receiver]
        }
        prometheus.relabel "NAME" {
            forward_to = [prometheus.remote_write.out.receiver]
            rule {
                target_label = "pipeline"
                replacement  = "NAME"
            }
        }
    "#;
    let fixture = Fixture::start().await;
    let path = fixture.dir.path().join("config.alloy");
    let writer = &CONFIG[CONFIG.find("prometheus.remote_write \"out\"").unwrap()..];
    let config = [&PIPELINE.replace("NAME", "x"), &PIPELINE.replace("NAME", "y"), writer].concat();
    std::fs::write(&path, &config).unwrap();
    let (_node, address) = fixture.start_node("only", None, 204);
    testkit::until("both have scraped", || fixture.take_stored().iter().any(|number| *number > 4)).await;

    let without_first_target = config.replacen(r#"{"__address__" = sys.env("TARGET")}"#, "", 1);
    std::fs::write(&path, without_first_target).unwrap();
    assert_eq!(crate::support::get(&format!("http://{address}/-/reload")).await.0, 200);

    // A staleness marker is a NaN, which converts to 0.
    testkit::until("the series gets a marker", || fixture.take_stored().contains(&0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_of_a_removed_component_is_an_error_when_the_node_leaves() {
    let fixture = Fixture::start().await;
    let (node, _) = fixture.start_with_backlog().await;
    node.stop(TIMEOUT).await.unwrap();

    let renamed = CONFIG.replace("\"out\"", "\"other\"").replace(".out.", ".other.");
    std::fs::write(fixture.dir.path().join("config.alloy"), renamed).unwrap();
    let (node, address) = fixture.start_node("old", None, 204);
    wait_until_ready(&address).await;
    node.stop(TIMEOUT).await.unwrap();

    let errors = errors(node.log());
    assert!(errors.iter().any(|error| error.contains("no longer configured")), "{errors:?}");
}
