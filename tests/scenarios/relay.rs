//! Nodes with a target of their own, which they cannot give up when the receiver denies them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use process_kit::process::{Process, Signal};
use testkit::server::{Server, build_response};

use crate::rollouts::{counting_target, scrape_numbers, wait_until_ready};
use crate::support::node::start_node_in_dir;
use crate::support::{TIMEOUT, get, wait_until};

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
    /// The address of the node whose token expires.
    address: String,
    is_expired: Arc<AtomicBool>,
    scrapes: Arc<AtomicU64>,
    stored: Arc<Mutex<Vec<u64>>>,
    _running: ([Process; 2], [Server; 2], tempfile::TempDir),
}

impl Fixture {
    /// Starts a node of the tenant `shop` with an expired token, and a peer with a valid one.
    async fn start(peer_tenant: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.alloy"), CONFIG).unwrap();

        let is_expired = Arc::new(AtomicBool::new(true));
        let stored = Arc::default();
        let receiver = start_receiver(is_expired.clone(), Arc::clone(&stored)).await;
        let (target, scrapes) = counting_target(0).await;

        let url = ("URL", receiver.url("/write"));
        let targets = format!(r#"[{{"__address__": "{}"}}]"#, target.address());
        let environment =
            [url.clone(), ("TOKEN", "old".into()), ("TENANT", "shop".into()), ("TARGETS", targets)];
        let (node, address) = start_node_in_dir(dir.path(), "expired", None, &[], &environment);
        wait_until_ready(&address).await;

        let environment =
            [url, ("TOKEN", "new".into()), ("TENANT", peer_tenant.into()), ("TARGETS", "[]".into())];
        let (peer, peer_address) = start_node_in_dir(dir.path(), "valid", Some(&address), &[], &environment);
        wait_until_ready(&peer_address).await;

        Self { address, is_expired, scrapes, stored, _running: ([node, peer], [target, receiver], dir) }
    }

    async fn wait_for_health(&self, text: &str) {
        let url = format!("http://{}/api/v0/web/components/prometheus.remote_write.out", self.address);
        wait_until(text, TIMEOUT, async || get(&url).await.1.contains(text)).await;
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

/// Starts a node of the tenant `shop`, which scrapes `target` if there is one.
fn start_node(
    dir: &Path,
    name: &str,
    peer: Option<&str>,
    receiver: &Server,
    token: &str,
    target: Option<&Server>,
) -> (Process, String) {
    let targets = target.map(|target| serde_json::json!({"__address__": target.address().to_string()}));
    let environment = [
        ("URL", receiver.url("/write")),
        ("TOKEN", token.into()),
        ("TENANT", "shop".into()),
        ("TARGETS", serde_json::Value::from_iter(targets).to_string()),
    ];

    std::fs::write(dir.join("config.alloy"), CONFIG).unwrap();
    start_node_in_dir(dir, name, peer, &[], &environment)
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_starting_node_is_not_ready_and_transfers_its_samples_when_it_stops() {
    let dir = tempfile::tempdir().unwrap();
    let stored: Arc<Mutex<Vec<u64>>> = Arc::default();
    let receiver = start_receiver(Arc::new(AtomicBool::new(true)), stored.clone()).await;
    let (target, scrapes) = counting_target(0).await;

    let (_valid, seed) = start_node(dir.path(), "valid", None, &receiver, "new", None);
    wait_until_ready(&seed).await;

    let (expired, address) = start_node(dir.path(), "expired", Some(&seed), &receiver, "old", Some(&target));
    wait_until("there is a backlog", TIMEOUT, async || scrapes.load(Relaxed) > 4).await;
    wait_until("the node reports why it is not ready", TIMEOUT, async || {
        let (status, body) = get(&format!("http://{address}/-/ready")).await;
        status != 200 && body.contains("cannot deliver")
    })
    .await;

    expired.signal(Signal::Terminate);
    wait_until("the backlog is stored", TIMEOUT, async || stored.lock().len() >= 4).await;
    assert_eq!(stored.lock()[..4], [0, 1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_waits_for_the_transferred_backlog_of_its_own_target() {
    let dir = tempfile::tempdir().unwrap();
    let stored: Arc<Mutex<Vec<u64>>> = Arc::default();
    let (target, scrapes) = counting_target(0).await;

    // The receiver returns for the next process first.
    let is_down = Arc::new(AtomicBool::new(true));
    let receiver = start_receiver(is_down.clone(), stored.clone()).await;

    let (_peer, seed) = start_node(dir.path(), "peer", None, &receiver, "old", None);
    wait_until_ready(&seed).await;

    let (first, _) = start_node(dir.path(), "restarted", Some(&seed), &receiver, "old", Some(&target));
    wait_until("there is a backlog", TIMEOUT, async || scrapes.load(Relaxed) > 4).await;
    first.signal(Signal::Terminate);
    first.exited().await;

    let _second = start_node(dir.path(), "restarted", Some(&seed), &receiver, "new", Some(&target));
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
