//! A node that crashes in an outage, and returns with its backlog after the others have stopped waiting.
//!
//! The receiver first blocks the outdated samples, and then rejects them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use harness::telemetry::counting_target;
use harness::{Collector, TIMEOUT, wait_until};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::WriteRequest;
use testkit::server::{Server, build_response, serve};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// Enough for each node to own some.
const TARGETS: usize = 24;
const RETURNING: &str = "returning";
/// The time that the receiver takes for a rejection.
const SLOW_REJECTION: Duration = Duration::from_millis(100);

const CONFIG: &str = r#"
prometheus.scrape "all" {
    targets         = encoding.from_json(sys.env("TARGETS"))
    scrape_interval = "2s"
    scrape_timeout  = "2s"
    forward_to      = [prometheus.remote_write.out.receiver]
    clustering {
        enabled = true
    }
}

prometheus.remote_write "out" {
    endpoint {
        url            = sys.env("URL")
        headers        = {"X-Node" = sys.env("NODE")}
        remote_timeout = "10m"
        queue_config {
            batch_send_deadline = "100ms"
            max_backoff         = "500ms"
            max_shards          = 1
        }
    }
}
"#;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Down,
    /// A request with an outdated sample waits for the next mode.
    Blocking,
    /// Such a request is rejected after [`SLOW_REJECTION`].
    Rejecting,
}

/// The newest stored sample of a series.
struct Head {
    timestamp: i64,
    value: f64,
    sender: String,
}

/// A receiver that needs the samples of each series in order.
struct Receiver {
    mode: watch::Sender<Mode>,
    /// By metric name and instance.
    heads: Mutex<BTreeMap<(String, String), Head>>,
    outdated_requests: AtomicU64,
}

impl Receiver {
    async fn respond(&self, request: Request<Incoming>) -> (u16, &'static str) {
        let sender = request.headers()["x-node"].to_str().unwrap().to_owned();
        let Ok(body) = request.into_body().collect().await else { return (400, "incomplete request") };
        let body = snap::raw::Decoder::new().decompress_vec(&body.to_bytes()).unwrap();

        if *self.mode.borrow() == Mode::Down {
            return (503, "down");
        }
        if self.store(&WriteRequest::decode(&body[..]).unwrap(), &sender) {
            return (204, "");
        }

        self.outdated_requests.fetch_add(1, Relaxed);
        self.mode.subscribe().wait_for(|mode| *mode != Mode::Blocking).await.unwrap();
        tokio::time::sleep(SLOW_REJECTION).await;
        (400, "out of order sample")
    }

    /// Stores all samples of a request, unless one is outdated.
    fn store(&self, request: &WriteRequest, sender: &str) -> bool {
        let mut samples = Vec::new();
        for series in &request.timeseries {
            let id = (series.labels[0].value.clone(), series.labels[1].value.clone());
            samples.extend(series.samples.iter().map(|sample| (id.clone(), sample)));
        }

        let mut heads = self.heads.lock();
        if samples
            .iter()
            .any(|(id, sample)| heads.get(id).is_some_and(|head| head.timestamp > sample.timestamp))
        {
            return false;
        }

        for (id, sample) in samples {
            heads.insert(
                id,
                Head { timestamp: sample.timestamp, value: sample.value, sender: sender.to_owned() },
            );
        }
        true
    }
}

/// Three nodes with their targets and their receiver.
struct Rig {
    url: String,
    receiver: Arc<Receiver>,
    targets: Vec<(Server, Arc<AtomicU64>)>,
    /// The nodes that keep running.
    staying: Vec<Collector>,
}

impl Rig {
    /// Starts everything but the returning node.
    async fn start() -> Self {
        let receiver = Arc::new(Receiver {
            mode: watch::Sender::new(Mode::Rejecting),
            heads: Mutex::default(),
            outdated_requests: AtomicU64::new(0),
        });

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/write", listener.local_addr().unwrap());
        let handler = receiver.clone();
        tokio::spawn(serve(listener, move |request| {
            let receiver = handler.clone();
            async move {
                let (status, text) = receiver.respond(request).await;
                Ok::<_, Infallible>(build_response(status, text).map(Full::<Bytes>::new))
            }
        }));

        let targets = join_all((0..TARGETS).map(|_| counting_target(0))).await;
        let mut rig = Self { url, receiver, targets, staying: Vec::new() };
        for name in ["first", "second"] {
            let node = rig.start_node(name).await;
            rig.staying.push(node);
        }
        rig
    }

    async fn start_node(&self, name: &str) -> Collector {
        let addresses = self.targets.iter().map(|(target, _)| target.address().to_string());
        let list = addresses.map(|address| serde_json::json!({"__address__": address}));
        let list = serde_json::Value::from_iter(list).to_string();

        let environment = [("URL", self.url.clone()), ("NODE", name.into()), ("TARGETS", list)];

        Collector::with(CONFIG)
            .flag("--cluster.backlog-wait=2s")
            .envs(environment)
            .node(name, self.staying.first())
            .start()
            .await
    }

    /// Lets a node crash with a backlog and return too late. The receiver then blocks that backlog.
    async fn crash_and_return(&self) -> Collector {
        let node = self.start_node(RETURNING).await;
        self.wait_for_samples_from(RETURNING).await;

        self.receiver.mode.send_replace(Mode::Down);
        wait_until("the node has a backlog", TIMEOUT, async || {
            node.metric("collector_remote_write_spilled_samples_total").await >= 150.0
        })
        .await;
        node.kill().await;

        self.receiver.mode.send_replace(Mode::Blocking);
        self.wait_for_fresh_scrapes().await;

        node.restart().await;
        wait_until("the node sends its backlog", TIMEOUT, async || {
            self.receiver.outdated_requests.load(Relaxed) > 0
        })
        .await;
        node
    }

    /// Waits until the receiver has stored a scrape of each target that is three intervals in the future.
    async fn wait_for_fresh_scrapes(&self) {
        let numbers: Vec<u64> = self.targets.iter().map(|(_, scrapes)| scrapes.load(Relaxed) + 2).collect();

        for ((target, _), number) in self.targets.iter().zip(numbers) {
            let id = ("scrape_number".to_owned(), target.address().to_string());
            wait_until("a fresh scrape is stored", TIMEOUT, async || {
                self.receiver.heads.lock().get(&id).is_some_and(|head| head.value >= number as f64)
            })
            .await;
        }
    }

    async fn wait_for_samples_from(&self, node: &str) {
        wait_until("the node delivers the samples of a target", TIMEOUT, async || {
            self.receiver.heads.lock().values().any(|head| head.sender == node)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recipient_gives_up_the_outdated_backlog_of_a_leaving_node() {
    let rig = Rig::start().await;

    let returned = rig.crash_and_return().await;
    returned.stop_cleanly().await;

    let series = "collector_remote_write_backlog_taken_samples_total";
    let taken = join_all(rig.staying.iter().map(|node| node.metric(series))).await;
    assert!(taken.iter().sum::<f64>() > 0.0, "the backlog was not transferred");

    rig.receiver.mode.send_replace(Mode::Rejecting);
    rig.wait_for_fresh_scrapes().await;
}
