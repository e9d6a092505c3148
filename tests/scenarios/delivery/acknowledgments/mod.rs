//! Whatever a source acknowledges reaches the backend. Every source gets requests during each kind of event,
//! and no sender retries. `ACKNOWLEDGMENT_SEED` selects other times and nodes.

mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use harness::{Collector, TIMEOUT, free_port};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use process_kit::http::{Handler, HttpResponse, LOOPBACK, Server, text};
use process_kit::process::Signal;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::sources::{CONFIG, PORTS, Reply, SOURCES};

/// A marker is this, a number, `x` and padding.
const MARKER: &str = "marker_";

/// Accepts every protocol, and notes the markers.
#[derive(Default)]
struct Backend {
    is_down: AtomicBool,
    rejects_markers: AtomicBool,
    rejected: Mutex<BTreeSet<usize>>,
    stored: Mutex<BTreeSet<usize>>,
}

impl Handler for Backend {
    async fn handle(&self, request: Request<hyper::body::Incoming>) -> HttpResponse {
        let is_snappy = request.uri().path() == "/snappy";
        let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        if self.is_down.load(Relaxed) {
            return text(StatusCode::SERVICE_UNAVAILABLE, "down");
        }

        let body = if is_snappy {
            snap::raw::Decoder::new().decompress_vec(&body).unwrap_or_default()
        } else {
            body.to_vec()
        };
        let body = String::from_utf8_lossy(&body);
        let numbers =
            body.split(MARKER).skip(1).filter_map(|rest| rest.split('x').next()?.parse::<usize>().ok());
        if self.rejects_markers.load(Relaxed) && body.contains(MARKER) {
            self.rejected.lock().unwrap().extend(numbers);
            return text(StatusCode::BAD_REQUEST, "a value is too long");
        }
        self.stored.lock().unwrap().extend(numbers);
        text(StatusCode::NO_CONTENT, "")
    }
}

/// What the senders share with the test.
#[derive(Default)]
struct Traffic {
    /// The ports of the nodes that get requests.
    nodes: Mutex<Vec<[u16; PORTS]>>,
    /// The length of the random padding in each marker.
    padding: AtomicUsize,
    next_number: AtomicUsize,
    /// The source and the reply of each request.
    replies: Mutex<BTreeMap<usize, (&'static str, Reply)>>,
}

struct Fleet {
    root: tempfile::TempDir,
    flags: Vec<String>,
    backend: Arc<Backend>,
    server: Server,
    traffic: Arc<Traffic>,
    nodes: BTreeMap<usize, (Collector, [u16; PORTS])>,
    senders: JoinSet<()>,
    random: StdRng,
}

impl Fleet {
    async fn start(nodes: usize, flags: &[&str]) -> Self {
        let seed = std::env::var("ACKNOWLEDGMENT_SEED").map_or(1, |seed| seed.parse().unwrap());
        let backend = Arc::<Backend>::default();
        let mut fleet = Self {
            root: tempfile::tempdir().unwrap(),
            flags: flags.iter().map(ToString::to_string).collect(),
            server: Server::bind(LOOPBACK, backend.clone()).await.unwrap(),
            backend,
            traffic: Arc::default(),
            nodes: BTreeMap::new(),
            senders: JoinSet::new(),
            random: StdRng::seed_from_u64(seed),
        };

        for number in 0..nodes {
            fleet.start_node(number).await;
        }
        fleet
    }

    fn dir(&self, number: usize) -> std::path::PathBuf {
        self.root.path().join(format!("node-{number}"))
    }

    /// Starts a node with the storage of its predecessor, if that still exists.
    async fn start_node(&mut self, number: usize) {
        let ports = [(); PORTS].map(|()| free_port());
        let mut config = CONFIG.replace("$BACKEND", &format!("http://{}", self.server.address()));
        for (index, port) in ports.iter().enumerate().rev() {
            config = config.replace(&format!("${index}"), &port.to_string());
        }

        let peer = self.nodes.values().next().map(|(node, _)| node);
        let launcher = Collector::with(&config).dir(self.dir(number)).experimental().flags(&self.flags);
        let node = launcher.node(&format!("node-{number}"), peer).start().await;

        self.traffic.nodes.lock().unwrap().push(ports);
        self.nodes.insert(number, (node, ports));
    }

    /// Ends a node while it still gets requests.
    async fn end_node(&mut self, number: usize, signal: Signal) {
        let (node, its_ports) = self.nodes.remove(&number).unwrap();
        node.signal(signal);
        node.exited().await;
        self.traffic.nodes.lock().unwrap().retain(|ports| *ports != its_ports);
    }

    /// Stops a node gracefully, and deletes its volume.
    async fn remove_node(&mut self, number: usize) {
        self.end_node(number, Signal::Terminate).await;
        std::fs::remove_dir_all(self.dir(number)).unwrap();
    }

    fn start_senders(&mut self) {
        for source in &SOURCES {
            let (traffic, mut random) = (self.traffic.clone(), StdRng::seed_from_u64(self.random.random()));
            let client =
                net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();

            self.senders.spawn(async move {
                loop {
                    sleep(Duration::from_millis(random.random_range(50..250))).await;
                    let nodes = traffic.nodes.lock().unwrap().clone();
                    let Some(ports) = nodes.get(random.random_range(0..nodes.len().max(1))) else { continue };

                    let number = traffic.next_number.fetch_add(1, Relaxed);
                    let padding = (0..traffic.padding.load(Relaxed)).map(|_| random.random_range('a'..='z'));
                    let marker = format!("{MARKER}{number}x{}", String::from_iter(padding));

                    let reply = source.push(&client, ports, &marker).await;
                    traffic.replies.lock().unwrap().insert(number, (source.name, reply));
                }
            });
        }
    }

    /// Returns the sources that got a reply for a request from `first` on.
    fn sources_with(&self, wanted: Reply, first: usize) -> BTreeSet<&'static str> {
        let replies = self.traffic.replies.lock().unwrap();
        replies
            .range(first..)
            .filter(|(_, (_, reply))| *reply == wanted)
            .map(|(_, (source, _))| *source)
            .collect()
    }

    /// Waits until every source has got this reply to a new request, and then for a random time.
    async fn wait_for_all(&mut self, wanted: Reply) {
        let (first, started) = (self.traffic.next_number.load(Relaxed), Instant::now());
        while self.sources_with(wanted, first).len() < SOURCES.len() {
            assert!(self.senders.try_join_next().is_none(), "a sender has failed");
            assert!(
                started.elapsed() < TIMEOUT,
                "{wanted:?} only for {:?}",
                self.sources_with(wanted, first)
            );
            sleep(Duration::from_millis(50)).await;
        }
        sleep(Duration::from_millis(self.random.random_range(0..700))).await;
    }

    /// Stops the senders, repairs the backend, and waits for everything that was acknowledged.
    async fn assert_delivered(mut self) {
        self.senders.shutdown().await;
        self.backend.is_down.store(false, Relaxed);

        let missing = || {
            let (replies, stored) =
                (self.traffic.replies.lock().unwrap(), self.backend.stored.lock().unwrap());
            let lost = replies
                .iter()
                .filter(|(number, (_, reply))| *reply == Reply::Acknowledged && !stored.contains(number));
            Vec::from_iter(lost.map(|(number, (source, _))| (*source, *number)))
        };
        let started = Instant::now();
        while !missing().is_empty() && started.elapsed() < TIMEOUT {
            sleep(Duration::from_millis(100)).await;
        }

        let logs = String::from_iter(self.nodes.values().map(|(node, _)| node.log_tail()));
        assert_eq!(missing(), [], "{logs}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn crashes_lose_nothing_if_the_volume_stays() {
    let mut fleet = Fleet::start(2, &[]).await;
    fleet.start_senders();

    for is_down in [false, true, false] {
        fleet.backend.is_down.store(is_down, Relaxed);
        fleet.wait_for_all(Reply::Acknowledged).await;

        let number = fleet.random.random_range(0..2);
        fleet.end_node(number, Signal::Kill).await;
        fleet.start_node(number).await;
    }
    fleet.assert_delivered().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_queues_reject_requests_and_drop_nothing() {
    let mut fleet = Fleet::start(1, &["--storage.limit=8MiB"]).await;
    fleet.backend.is_down.store(true, Relaxed);
    fleet.traffic.padding.store(12_000, Relaxed);
    fleet.start_senders();

    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.wait_for_all(Reply::Rejected).await;
    fleet.assert_delivered().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_volume_rejects_requests_only_while_the_backend_is_down() {
    let mut fleet = Fleet::start(1, &[]).await;
    let data = fleet.nodes[&0].0.storage();
    std::fs::rename(&data, data.with_extension("lost")).unwrap();
    std::fs::write(&data, "not a directory").unwrap();
    fleet.start_senders();

    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.wait_for_all(Reply::Acknowledged).await;
    assert_eq!(fleet.sources_with(Reply::Rejected, 0), BTreeSet::new());

    fleet.backend.is_down.store(true, Relaxed);
    fleet.wait_for_all(Reply::Rejected).await;
    fleet.end_node(0, Signal::Kill).await;
    fleet.assert_delivered().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollout_and_scaling_in_lose_nothing_without_persistent_volumes() {
    let mut fleet = Fleet::start(3, &[]).await;
    fleet.start_senders();
    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.backend.is_down.store(true, Relaxed);

    for number in 0..3 {
        fleet.wait_for_all(Reply::Acknowledged).await;
        fleet.remove_node(number).await;
        fleet.start_node(number).await;
    }

    let number = fleet.random.random_range(0..3);
    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.remove_node(number).await;
    fleet.assert_delivered().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_leave_with_their_node() {
    let mut fleet = Fleet::start(2, &[]).await;
    fleet.backend.rejects_markers.store(true, Relaxed);
    fleet.start_senders();
    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.wait_for_all(Reply::Acknowledged).await;
    fleet.senders.shutdown().await;

    fleet.remove_node(0).await;
    assert!(!fleet.backend.rejected.lock().unwrap().is_empty());
    fleet.backend.rejects_markers.store(false, Relaxed);

    // A request that is in flight can still be set aside after the first replay.
    let url = fleet.nodes[&1].0.url("/api/v1/cluster/dead-letters/replay");
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    tokio::spawn(async move {
        loop {
            drop(client.send(Request::post(&url).body(bytes::Bytes::new().into()).unwrap()).await);
            sleep(Duration::from_secs(1)).await;
        }
    });
    fleet.assert_delivered().await;
}
