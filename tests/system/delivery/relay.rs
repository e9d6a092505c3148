//! Nodes with a target of their own, which they cannot give up when the receiver denies them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use harness::telemetry::{counting_target, scrape_numbers};
use harness::{Collector, Launcher, TIMEOUT, wait_until};
use parking_lot::Mutex;
use process_kit::process::Signal;
use testkit::server::{Server, build_response};

/// Only the first node has a target.
const CONFIG: &str = r#"
prometheus.scrape "all" {
    targets         = encoding.from_json(sys.env("TARGETS"))
    scrape_interval = "1s"
    scrape_timeout  = "1s"
    forward_to      = [prometheus.remote_write.out.receiver]
}
prometheus.remote_write "out" {
    endpoint {
        url          = sys.env("URL")
        bearer_token = sys.env("TOKEN")
        headers      = {"X-Scope-OrgID" = sys.env("TENANT")}
        queue_config {
            batch_send_deadline = "100ms"
            max_backoff         = "500ms"
        }
    }
}
"#;

struct Fixture {
    /// The node whose token expires.
    node: Collector,
    is_expired: Arc<AtomicBool>,
    scrapes: Arc<AtomicU64>,
    stored: Arc<Mutex<Vec<u64>>>,
    _running: (Collector, [Server; 2]),
}

impl Fixture {
    /// Starts a node of the tenant `shop` with an expired token, and a peer with a valid one.
    async fn start(peer_tenant: &str) -> Self {
        let is_expired = Arc::new(AtomicBool::new(true));
        let stored = Arc::default();
        let receiver = start_receiver(is_expired.clone(), Arc::clone(&stored)).await;
        let (target, scrapes) = counting_target(0).await;

        let node = launcher(&receiver, "old", Some(&target)).node("expired", None).start().await;
        let peer = launcher(&receiver, "new", None).env("TENANT", peer_tenant).node("valid", Some(&node));

        Self { _running: (peer.start().await, [target, receiver]), node, is_expired, scrapes, stored }
    }

    async fn wait_for_health(&self, text: &str) {
        let path = "/api/v0/web/components/prometheus.remote_write.out";
        wait_until(text, TIMEOUT, async || self.node.get(path).await.1.contains(text)).await;
    }

    async fn assert_backlog_arrives(&self) {
        let scrapes = self.scrapes.load(Relaxed);
        wait_until("a new scrape is stored", TIMEOUT, async || self.stored.lock().last() > Some(&scrapes))
            .await;

        let stored = self.stored.lock();
        assert_eq!(*stored, Vec::from_iter(0..stored.len() as u64));
    }
}

async fn start_receiver(is_expired: Arc<AtomicBool>, stored: Arc<Mutex<Vec<u64>>>) -> Server {
    Server::start(move |request| {
        if is_expired.load(Relaxed) && request.headers()["authorization"] == "Bearer old" {
            return build_response(401, "");
        }

        stored.lock().extend(scrape_numbers(request.body()));
        build_response(204, "")
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn node_delivers_through_transfers_until_it_is_repaired() {
    let fixture = Fixture::start("shop").await;
    fixture.assert_backlog_arrives().await;
    fixture.wait_for_health("401").await;

    fixture.is_expired.store(false, Relaxed);
    fixture.wait_for_health("delivering").await;
    fixture.assert_backlog_arrives().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_of_another_tenant_gets_no_backlog() {
    let fixture = Fixture::start("bank").await;

    // The node would have transferred its backlog by then.
    let scrapes = fixture.scrapes.load(Relaxed) + 14;
    wait_until("there is a backlog", TIMEOUT, async || fixture.scrapes.load(Relaxed) > scrapes).await;
    assert!(fixture.stored.lock().is_empty());

    fixture.is_expired.store(false, Relaxed);
    fixture.assert_backlog_arrives().await;
}

/// Describes a node of the tenant `shop`, which scrapes `target` if there is one.
fn launcher(receiver: &Server, token: &str, target: Option<&Server>) -> Launcher {
    let targets = target.map(|target| serde_json::json!({"__address__": target.address().to_string()}));
    let environment = [
        ("URL", receiver.url("/write")),
        ("TOKEN", token.into()),
        ("TENANT", "shop".into()),
        ("TARGETS", serde_json::Value::from_iter(targets).to_string()),
    ];

    Collector::with(CONFIG).envs(environment)
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_starting_node_is_not_ready_and_transfers_its_samples_when_it_stops() {
    let stored: Arc<Mutex<Vec<u64>>> = Arc::default();
    let receiver = start_receiver(Arc::new(AtomicBool::new(true)), stored.clone()).await;
    let (target, scrapes) = counting_target(0).await;

    let valid = launcher(&receiver, "new", None).node("valid", None).start().await;

    let expired = launcher(&receiver, "old", Some(&target)).node("expired", Some(&valid)).spawn();
    wait_until("there is a backlog", TIMEOUT, async || scrapes.load(Relaxed) > 4).await;
    wait_until("the node reports why it is not ready", TIMEOUT, async || {
        let (status, body) = expired.get("/-/ready").await;
        status != 200 && body.contains("cannot deliver")
    })
    .await;

    expired.signal(Signal::Terminate);
    wait_until("the backlog is stored", TIMEOUT, async || stored.lock().len() >= 4).await;
    assert_eq!(stored.lock()[..4], [0, 1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_waits_for_the_transferred_backlog_of_its_own_target() {
    let stored: Arc<Mutex<Vec<u64>>> = Arc::default();
    let (target, scrapes) = counting_target(0).await;

    // The receiver returns for the next process first.
    let is_down = Arc::new(AtomicBool::new(true));
    let receiver = start_receiver(is_down.clone(), stored.clone()).await;

    let peer = launcher(&receiver, "old", None).node("peer", None).start().await;

    let first = launcher(&receiver, "old", Some(&target)).node("restarted", Some(&peer)).spawn();
    wait_until("there is a backlog", TIMEOUT, async || scrapes.load(Relaxed) > 4).await;
    first.stop().await;

    let _second =
        launcher(&receiver, "new", Some(&target)).dir(first.dir()).node("restarted", Some(&peer)).spawn();
    let restarted_at = scrapes.load(Relaxed);
    wait_until("it scrapes again", TIMEOUT, async || scrapes.load(Relaxed) > restarted_at + 1).await;

    is_down.store(false, Relaxed);
    wait_until("all scrapes are stored", TIMEOUT, async || {
        let stored = stored.lock();
        stored.contains(&1) && stored.last() > Some(&restarted_at)
    })
    .await;

    let stored = stored.lock();
    assert!(stored.is_sorted(), "{stored:?}");
}
