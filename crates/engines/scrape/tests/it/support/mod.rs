//! Misbehaving targets, and an engine that scrapes one of them alongside healthy targets.

use std::collections::BTreeMap;
use std::future::Future;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};
use model::flow::{Consume, Samples, Visitor};
use model::{Batch, Labels};
use parking_lot::Mutex;
use prometheus::{Registry, TextEncoder};
use scrape::series::Rules;
use scrape::{
    Config, Dependencies, Engine, Health, Metrics, Ownership, StandaloneSlots, SystemClock, TargetStatus,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The body size limit in these tests.
pub const LIMIT: u64 = 2 << 20;
/// The number of healthy targets.
const HEALTHY_TARGETS: usize = 10;
/// The timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a target that handles each connection with `serve`. It runs as long as the test's runtime.
pub async fn target<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> String
where
    F: Future<Output = Option<()>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    address
}

pub const TEXT: &str = "Content-Type: text/plain";
pub const OPEN_METRICS: &str = "Content-Type: application/openmetrics-text";
pub const PROTOBUF: &str = "Content-Type: application/vnd.google.protobuf; encoding=delimited";

/// Writes a response head without a length, so that the body extends until the connection closes.
async fn write_head(stream: &mut TcpStream, headers: &str) -> Option<()> {
    let mut request = [0; 4096];
    stream.read(&mut request).await.ok().filter(|read| *read > 0)?;
    stream.write_all(format!("HTTP/1.1 200 OK\r\n{headers}\r\n\r\n").as_bytes()).await.ok()
}

/// Starts a target that responds with a fixed body.
pub async fn fixed_target(headers: &'static str, body: impl Into<Vec<u8>>) -> String {
    let body: Arc<Vec<u8>> = Arc::new(body.into());
    target(move |mut stream| {
        let body = body.clone();
        async move {
            write_head(&mut stream, headers).await?;
            stream.write_all(&body).await.ok()
        }
    })
    .await
}

/// Starts a target whose body begins with `first` and repeats `chunk` forever.
pub async fn endless_target(headers: &'static str, first: Vec<u8>, chunk: Vec<u8>) -> String {
    let (first, chunk) = (Arc::new(first), Arc::new(chunk));
    target(move |mut stream| {
        let first = first.clone();
        let chunk = chunk.clone();
        async move {
            write_head(&mut stream, headers).await?;
            stream.write_all(&first).await.ok()?;
            loop {
                stream.write_all(&chunk).await.ok()?;
            }
        }
    })
    .await
}

pub fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

/// Collects the batches of the target under test.
#[derive(Default)]
pub struct Sink(pub Mutex<Vec<Batch>>);

impl Consume<Samples> for Sink {
    fn consume(&self, batch: Batch) {
        let is_bad_target = batch.layout.iter().next().is_some_and(|series| series.get("who") == Some("bad"));
        if is_bad_target {
            self.0.lock().push(batch);
        }
    }

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

/// An engine with one bad target, which is scraped once, and healthy targets, which are scraped continuously.
pub struct Harness {
    pub engine: Engine,
    pub sink: Arc<Sink>,
    registry: Registry,
}

impl Harness {
    pub async fn start(bad: &str, rules: Rules) -> Self {
        let sink = Arc::new(Sink::default());
        let registry = Registry::new();
        let deps = Dependencies {
            sink: sink.clone(),
            transport: Arc::new(
                net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap(),
            ),
            slots: Arc::new(StandaloneSlots),
            clock: Arc::new(SystemClock::default()),
            metrics: Metrics::register(&registry).unwrap(),
        };
        let config = Config {
            job_name: "j".to_owned(),
            scrape_interval: Duration::from_millis(250),
            scrape_timeout: Duration::from_millis(250),
            max_body_size: LIMIT,
            rules,
            ownership: Ownership::Assigned,
            ..Config::default()
        };
        let good = fixed_target(TEXT, "a 1\n").await;
        let bad: Labels = [
            ("__address__", bad),
            ("who", "bad"),
            ("__scrape_interval__", "1h"),
            ("__scrape_timeout__", "1h"),
        ]
        .into_iter()
        .collect();
        let healthy_target = |n: usize| -> Labels {
            [("__address__", good.as_str()), ("who", &n.to_string())].into_iter().collect()
        };
        let engine = Engine::start(config, deps).unwrap();
        let sync_result = engine.set_targets((0..HEALTHY_TARGETS).map(healthy_target).chain([bad]).collect());
        // A first slot in the past triggers an immediate scrape, so the bad target does not wait an hour for
        // its next slot.
        sync_result.keys.iter().for_each(|(key, _)| engine.own(*key, scrape::SlotNumber::FIRST, None));
        Self { engine, sink, registry }
    }

    /// The bad target's status, and those of the others by name.
    pub fn statuses(&self) -> (TargetStatus, BTreeMap<String, TargetStatus>) {
        let status =
            |target: &Arc<scrape::Target>| (target.labels.get("who").unwrap().to_owned(), target.status());
        let mut all: BTreeMap<String, TargetStatus> = self.engine.targets().iter().map(status).collect();
        (all.remove("bad").unwrap(), all)
    }

    /// Waits until `condition` holds.
    pub async fn wait_until(
        &self,
        description: &str,
        mut condition: impl FnMut(&TargetStatus, &BTreeMap<String, TargetStatus>) -> bool,
    ) {
        let waiting = async {
            loop {
                let (bad, good) = self.statuses();
                if condition(&bad, &good) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = tokio::time::timeout(TIMEOUT, waiting).await;
        assert!(
            waited.is_ok(),
            "timed out waiting for {description}; status of the bad target: {:?}",
            self.statuses().0
        );
    }

    /// Waits until each healthy target has completed another successful scrape, `times` times.
    pub async fn wait_for_healthy_scrapes(&self, times: usize) {
        for _ in 0..times {
            let (_, mut waiting) = self.statuses();
            self.wait_until("the healthy targets", |_, good| {
                let has_progressed = |name: &String, before: &TargetStatus| {
                    let now = &good[name];
                    now.health == Health::Up && now.last_scrape > before.last_scrape
                };
                // Check each target separately, because on a busy machine they may not all be up at once.
                waiting.retain(|name, before| !has_progressed(name, before));
                waiting.is_empty()
            })
            .await;
        }
    }

    /// The error of the bad target's scrapes.
    pub async fn wait_for_error(&self) -> String {
        self.wait_until("an error", |bad, _| bad.health == Health::Down).await;
        self.statuses().0.last_error.to_string()
    }

    pub fn counter_value(&self, name: &str) -> f64 {
        let text = TextEncoder::new().encode_to_string(&self.registry.gather()).unwrap();
        let line = text
            .lines()
            .find(|line| line.starts_with(&format!("{name} ")))
            .unwrap_or_else(|| panic!("{name} not found in {text}"));
        line.rsplit(' ').next().unwrap().parse().unwrap()
    }
}
