//! Rollouts that change how a cluster reaches its receiver.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use harness::telemetry::{counting_target, scrape_numbers};
use harness::{Collector, Launcher, TIMEOUT, wait_until};
use testkit::server::{Server, build_response};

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
    scrapes: Arc<AtomicU64>,
    target: Server,
    receiver: Server,
}

impl Fixture {
    async fn start() -> Self {
        let (target, scrapes) = counting_target(0).await;
        let receiver =
            Server::start(|request| build_response(request.uri().path()[1..].parse().unwrap(), "")).await;
        Self { scrapes, target, receiver }
    }

    /// Describes a node whose requests get `status`.
    fn launcher(&self, config: &str, status: u16) -> Launcher {
        let url = self.receiver.url(&format!("/{status}"));
        Collector::with(config).env("TARGET", self.target.address()).env("URL", url)
    }

    /// Starts a node that cannot deliver, and returns when it has a backlog.
    async fn start_with_backlog(&self, config: &str) -> Collector {
        let node = self.launcher(config, 503).node("old", None).spawn();
        wait_for_backlog(&node).await;
        node
    }

    /// Returns the numbers of the scrapes that were stored since the last call.
    fn take_stored(&self) -> Vec<u64> {
        let stored = self.receiver.take().into_iter().filter(|request| request.uri().path() == "/204");
        stored.flat_map(|request| scrape_numbers(request.body())).collect()
    }
}

async fn wait_for_backlog(node: &Collector) {
    wait_until("the node has a backlog", TIMEOUT, async || {
        node.metric("collector_remote_write_spilled_samples_total").await >= 20.0
    })
    .await;
}

fn errors(node: &Collector) -> Vec<String> {
    node.log().lines().filter(|line| line.contains("level=error")).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_is_an_error_when_the_peer_stalls_until_the_deadline() {
    let fixture = Fixture::start().await;
    let config = CONFIG.replace("enabled = true", "enabled = false");

    let peer = fixture.start_with_backlog(&config).await;
    let launcher = fixture.launcher(&config, 503).env("COLLECTOR_SHUTDOWN_GRACE_PERIOD", "8s");
    let node = launcher.node("leaving", Some(&peer)).start().await;
    wait_for_backlog(&node).await;

    peer.pause();
    node.stop().await;
    peer.resume();

    let errors = errors(&node);
    assert!(errors.iter().any(|error| error.contains("before all samples were sent")), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_rejected_credentials_is_not_ready_while_its_peer_delivers() {
    let fixture = Fixture::start().await;
    let working = fixture.launcher(CONFIG, 204).node("working", None).start().await;

    let denied = fixture.launcher(CONFIG, 401).node("denied", Some(&working)).spawn();
    wait_until("the node reports the cause", TIMEOUT, async || {
        let (status, body) = denied.ready().await;
        assert_ne!(status, 200, "the node is ready although it cannot deliver");
        body.contains("prometheus.remote_write.out cannot deliver") && body.contains("401")
    })
    .await;

    // Without a working peer, waiting protects no target.
    working.stop().await;
    denied.wait_until_ready().await;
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

    let config = config.replace("clustering { enabled = true }", "job_name = \"shop\"");

    let node = fixture.launcher(&config, 204).node("only", None).spawn();
    testkit::until("the target is scraped", || !fixture.take_stored().is_empty()).await;

    node.reload(&config.replace("\"all\"", "\"renamed\"").replace(".all.", ".renamed.")).await;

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

    let writer = &CONFIG[CONFIG.find("prometheus.remote_write \"out\"").unwrap()..];
    let config = [&PIPELINE.replace("NAME", "x"), &PIPELINE.replace("NAME", "y"), writer].concat();

    let node = fixture.launcher(&config, 204).node("only", None).spawn();
    testkit::until("both have scraped", || fixture.take_stored().iter().any(|number| *number > 4)).await;

    let without_first_target = config.replacen(r#"{"__address__" = sys.env("TARGET")}"#, "", 1);
    node.reload(&without_first_target).await;

    // A staleness marker is a NaN, which converts to 0.
    testkit::until("the series gets a marker", || fixture.take_stored().contains(&0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_of_a_removed_component_is_an_error_when_the_node_leaves() {
    let fixture = Fixture::start().await;
    let old = fixture.start_with_backlog(CONFIG).await;
    old.stop().await;

    let renamed = CONFIG.replace("\"out\"", "\"other\"").replace(".out.", ".other.");
    let node = fixture.launcher(&renamed, 204).dir(old.dir()).node("old", None).start().await;
    node.stop().await;

    let errors = errors(&node);
    assert!(errors.iter().any(|error| error.contains("no longer configured")), "{errors:?}");
}
