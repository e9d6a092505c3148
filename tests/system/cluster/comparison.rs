//! One node and a cluster of three run the same configuration without `clustering` blocks, and get the same
//! input. Each has its own Prometheus, whose series must be equal after a rollout, an outage and a pause.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use harness::{Collector, Prometheus, free_port, get, sleep_secs};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use loadtest::clock::now_ms;
use loadtest::local_cluster::State;
use parking_lot::Mutex;
use rig::comparison::{Endpoints, Feed, GATEWAY, Input, Push, Store};
use serde_json::Value;
use tempfile::TempDir;
use testkit::server::{Server, build_response, serve};
use tokio::net::TcpListener;
use tokio::time::sleep;

/// The time before the input in which the nodes become ready.
const STARTUP_MS: i64 = 20_000;
const OUTAGE_SECS: u64 = 45;
const PAUSE_SECS: u64 = 8;

/// Stores traces, and relays samples to Prometheus.
struct Backend {
    prometheus_address: String,
    client: net::Client,
    is_down: AtomicBool,
    store: Mutex<Store>,
}

impl Backend {
    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();

        let (status, text) = if self.is_down.load(Ordering::Relaxed) {
            (503, "unavailable".to_owned())
        } else if head.uri.path().starts_with("/v1/") {
            self.store.lock().respond(head.uri.path(), &body)
        } else {
            head.uri = format!("http://{}/api/v1/write", self.prometheus_address).parse().unwrap();
            let response = self.client.send(Request::from_parts(head, body.into())).await.unwrap();
            let status = response.status();
            let text =
                String::from_utf8_lossy(&net::read_body(response, 1 << 20).await.unwrap()).into_owned();

            self.store
                .lock()
                .violations
                .extend(status.is_client_error().then(|| format!("{status}: {text}")));
            (status.as_u16(), text)
        };
        Ok(build_response(status, text).map(Full::new))
    }

    /// Returns the traces, and all samples that Prometheus has.
    async fn content(&self) -> Store {
        let query = "%7B__name__=~%22.%2B%22%7D%5B15m%5D"; // {__name__=~".+"}[15m]
        let (_, body) = get(&format!("http://{}/api/v1/query?query={query}", self.prometheus_address)).await;
        let response: Value = serde_json::from_str(&body).unwrap();
        let mut store = std::mem::take(&mut *self.store.lock());

        for series in response["data"]["result"].as_array().expect(&body) {
            let samples: Vec<(f64, String)> = serde_json::from_value(series["values"].clone()).unwrap();
            let samples =
                samples.iter().map(|(time, value)| ((time * 1e3).round() as i64, value.parse().unwrap()));

            store.series.insert(serde_json::from_value(series["metric"].clone()).unwrap(), samples.collect());
        }
        store
    }
}

struct Installation {
    /// The nodes that get requests, from the oldest.
    nodes: Mutex<Vec<Arc<Collector>>>,
    backend: Arc<Backend>,
    _prometheus: Prometheus,
    config: String,
    dir: TempDir,
}

impl Installation {
    async fn start(names: &[&str], targets: &Server) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let prometheus_address = format!("127.0.0.1:{}", free_port());
        let prometheus = Prometheus::start_at(dir.path(), prometheus_address.clone(), "global: {}\n").await;
        assert!(prometheus.is_version_3().await, "set PROMETHEUS to Prometheus 3");

        let client = net::Client::new(&<_>::default(), <_>::default()).unwrap();
        let backend =
            Arc::new(Backend { prometheus_address, client, is_down: false.into(), store: <_>::default() });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let handler = backend.clone();
        tokio::spawn(serve(listener, move |request| handler.clone().respond(request)));

        let endpoints = Endpoints {
            targets: targets.address().to_string(),
            remote_write_server: r#"http {
                listen_address = "127.0.0.1"
                listen_port    = encoding.from_json(sys.env("SAMPLES_PORT"))
            }"#
            .to_owned(),
            otlp_servers: r#"http { endpoint = "127.0.0.1:" + sys.env("OTLP_PORT") }"#.to_owned(),
            remote_write_url: format!("{url}/api/v1/write"),
            otlp_url: url,
        };
        let config = GATEWAY.configuration(&endpoints);

        let installation = Self { nodes: Mutex::default(), backend, _prometheus: prometheus, config, dir };
        for name in names {
            installation.add(name).await;
        }
        installation
    }

    async fn add(&self, name: &str) {
        let ports = ["SAMPLES_PORT", "OTLP_PORT"].map(|variable| (variable, free_port()));
        let launcher = Collector::with(&self.config).dir(self.dir.path().join(name)).envs(ports);
        let peer = self.nodes.lock().last().cloned();

        let node = launcher.node(name, peer.as_deref()).start().await;
        self.nodes.lock().push(Arc::new(node));
    }

    fn oldest(&self) -> Arc<Collector> {
        self.nodes.lock()[0].clone()
    }

    async fn disturb(&self, input: &Input) {
        sleep_until(input.traffic_ms().start + 5_000).await;
        for name in ["d", "e", "f"] {
            self.oldest().stop().await;
            self.nodes.lock().remove(0);
            self.add(name).await;
            sleep_secs(5).await;
        }

        self.backend.is_down.store(true, Ordering::Relaxed);
        sleep_secs(OUTAGE_SECS).await;
        self.backend.is_down.store(false, Ordering::Relaxed);
        sleep_secs(10).await;

        let node = self.oldest();
        node.pause();
        sleep_secs(PAUSE_SECS).await;
        node.resume();
    }

    async fn receive(&self, input: &Input) {
        let pods =
            GATEWAY.feeds().into_iter().flat_map(|feed| input.pushes(feed).map(move |pod| (feed, pod)));

        join_all(pods.map(|(feed, pushes)| self.run_pod(feed, pushes))).await;
    }

    /// Sends the requests of a pod in order. It waits for each response, and retries on another node.
    async fn run_pod(&self, feed: Feed, pushes: Vec<Push>) {
        let client = net::Client::new(&<_>::default(), <_>::default()).unwrap();

        for Push { at_ms, body, choice } in pushes {
            sleep_until(at_ms).await;

            for attempt in 0.. {
                let request = Request::post(self.url(feed, choice + attempt))
                    .header("content-type", "application/x-protobuf")
                    .body(Bytes::from(body.clone()).into());

                match client.send(request.unwrap()).await.map(|response| response.status()) {
                    Ok(status) if status.is_success() => break,
                    failure => assert!(attempt < 100, "no node accepts {feed:?}: {failure:?}"),
                }
                sleep(Duration::from_millis(500)).await;
            }
        }
    }

    /// Spans avoid a paused node: no collector can pair or sample those that their sender still holds.
    fn url(&self, feed: Feed, choice: usize) -> String {
        let mut nodes = self.nodes.lock().clone();
        nodes.retain(|node| !(node.state() == State::Paused && feed == Feed::Spans));

        let node = &nodes[choice % nodes.len()];
        let port = node.variable(if feed == Feed::Samples { "SAMPLES_PORT" } else { "OTLP_PORT" });
        format!("http://127.0.0.1:{port}{}", feed.path())
    }

    fn logs(&self) -> String {
        let paths = std::fs::read_dir(self.dir.path()).unwrap().map(|entry| entry.unwrap().path());
        let logs = paths.map(|path| path.join("log")).filter(|path| path.exists());

        logs.map(|path| format!("{}:\n{}", path.display(), std::fs::read_to_string(&path).unwrap())).collect()
    }
}

async fn sleep_until(time_ms: i64) {
    sleep(Duration::from_millis((time_ms - now_ms()).max(0) as u64)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_equals_one_node_through_a_rollout_an_outage_and_a_pause() {
    let input = Input { seed: 1, start_ms: now_ms() + STARTUP_MS, has_bursts: false };
    let targets = Server::start(move |_| {
        let mut response = build_response(200, input.page(now_ms()));
        response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
        response
    })
    .await;

    let (single, cluster) = tokio::join!(
        Installation::start(&["single"], &targets),
        Installation::start(&["a", "b", "c"], &targets)
    );
    tokio::join!(single.receive(&input), cluster.receive(&input), cluster.disturb(&input));
    sleep_until(input.end_ms()).await;

    let (expected, actual) = tokio::join!(single.backend.content(), cluster.backend.content());
    let differences = GATEWAY.compare(&expected, &actual, &input, &[PAUSE_SECS]);
    assert!(differences.is_empty(), "{}\n{}", cluster.logs(), differences.join("\n"));
}
