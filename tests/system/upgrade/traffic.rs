//! Log lines and OTLP items for each node of a cluster, and a mock backend that records their arrival.
//!
//! Every item contains the text `item:<node>/<kind>:<number>;`, so the mock needs no protobuf decoder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use harness::{TIMEOUT, free_port, wait_until};
use parking_lot::Mutex;
use serde_json::{Value, json};
use testkit::server::{Server, build_response};
use tokio::task::JoinSet;

/// The names that `LocalCluster` assigns. Each node has its name in the variable `LOADTEST_NODE`.
pub const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
const OTLP_SIGNALS: [&str; 3] = ["traces", "metrics", "logs"];
/// The kind of the items in log files.
const LINES: &str = "lines";
/// The kinds with an ordering guarantee. An OTLP exporter sends spans and log records concurrently.
const ORDERED_KINDS: [&str; 2] = [LINES, "metrics"];
/// Each stream sends one batch per interval.
const SEND_INTERVAL: Duration = Duration::from_millis(250);
const BATCH_SIZE: u64 = 5;

/// Item numbers by stream. A stream is named `<node>/<kind>`.
type Streams = BTreeMap<String, Vec<u64>>;

/// The senders and the backend. Dropping it stops both.
pub struct Traffic {
    dir: PathBuf,
    otlp_ports: [u16; 3],
    backend: Server,
    is_backend_up: Arc<AtomicBool>,
    /// The items that were written to a file or acknowledged by a node, in ascending order.
    sent: Arc<Mutex<Streams>>,
    /// The items that the backend has accepted, in arrival order.
    received: Arc<Mutex<Streams>>,
    is_stopping: Arc<AtomicBool>,
    senders: JoinSet<()>,
}

impl Traffic {
    /// Starts the backend and the senders. The log files are created in `dir`.
    pub async fn start(dir: &Path) -> Self {
        let is_backend_up = Arc::new(AtomicBool::new(true));
        let received = Arc::new(Mutex::new(Streams::new()));
        let (is_up, accepted) = (is_backend_up.clone(), received.clone());
        let backend = Server::start(move |request| {
            if !is_up.load(Ordering::SeqCst) {
                return build_response(503, "");
            }
            record_items(request, &mut accepted.lock());
            build_response(200, "")
        })
        .await;
        let otlp_ports = NODES.map(|_| free_port());
        let (sent, is_stopping) = (Arc::new(Mutex::new(Streams::new())), Arc::new(AtomicBool::new(false)));
        let mut senders = JoinSet::new();
        for (node, port) in NODES.into_iter().zip(otlp_ports) {
            let file = Destination::File(File::create(dir.join(format!("{node}.log"))).unwrap());
            let signals = OTLP_SIGNALS.map(|signal| (signal, Destination::otlp(port, signal)));
            for (kind, destination) in [(LINES, file)].into_iter().chain(signals) {
                let stream = format!("{node}/{kind}");
                sent.lock().insert(stream.clone(), Vec::new());
                senders.spawn(send_until_stopped(stream, destination, sent.clone(), is_stopping.clone()));
            }
        }
        Self { dir: dir.to_owned(), otlp_ports, backend, is_backend_up, sent, received, is_stopping, senders }
    }

    /// Returns the blocks that forward a node's traffic to the backend. The text is the same for all nodes.
    pub fn config(&self) -> String {
        let (dir, url) = (self.dir.display(), self.backend.url(""));
        let addresses: Vec<String> = NODES
            .iter()
            .zip(self.otlp_ports)
            .map(|(node, port)| format!("\"{node}\" = \"127.0.0.1:{port}\""))
            .collect();
        let addresses = addresses.join(", ");
        format!(
            r#"
            loki.source.file "in" {{
                targets    = [{{__path__ = "{dir}/" + sys.env("LOADTEST_NODE") + ".log", job = "upgrade"}}]
                forward_to = [loki.write.out.receiver]
            }}
            loki.write "out" {{
                endpoint {{
                    url                = "{url}/loki"
                    max_backoff_period = "2s"
                }}
            }}
            otelcol.receiver.otlp "in" {{
                http {{
                    endpoint = {{{addresses}}}[sys.env("LOADTEST_NODE")]
                }}
                output {{
                    traces  = [otelcol.exporter.otlphttp.out.input]
                    metrics = [otelcol.exporter.otlphttp.out.input]
                    logs    = [otelcol.exporter.otlphttp.out.input]
                }}
            }}
            otelcol.exporter.otlphttp "out" {{
                client {{
                    endpoint    = "{url}"
                    compression = "none"
                }}
                retry_on_failure {{
                    initial_interval = "500ms"
                    max_interval     = "2s"
                }}
            }}
            "#
        )
    }

    /// Starts or ends an outage, in which the backend responds with 503.
    pub fn set_backend_up(&self, is_up: bool) {
        self.is_backend_up.store(is_up, Ordering::SeqCst);
    }

    /// Waits until every stream has sent further items, and all items up to those have arrived.
    pub async fn wait_for_new_items(&self) {
        let before = self.sent.lock().clone();
        wait_until("every node accepts new items of each kind", TIMEOUT, async || {
            self.sent.lock().iter().all(|(stream, numbers)| numbers.len() > before[stream].len())
        })
        .await;
        self.wait_for_sent_items().await;
    }

    /// Stops the senders and waits until all their items have arrived.
    pub async fn drain(&mut self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        while let Some(result) = self.senders.join_next().await {
            result.unwrap();
        }
        self.wait_for_sent_items().await;
    }

    async fn wait_for_sent_items(&self) {
        let sent = self.sent.lock().clone();
        let missing = || missing_items(&sent, &self.received.lock());
        super::poll_until(|| missing().is_empty()).await;
        assert_eq!(missing(), Vec::<String>::new(), "written or acknowledged items are missing");
    }

    /// Asserts that no item arrived twice, and that the ordered kinds arrived in order. Lines have no order
    /// if they were transferred, because two nodes then send the same stream
    /// (docs/development/design/delivery.md). New OTLP points may overtake transferred ones
    /// (docs/development/design/delivery.md), but both keep their own order.
    pub fn assert_unique_and_ordered(&self) {
        let (sent, received) = (self.sent.lock(), self.received.lock());
        assert_eq!(Vec::from_iter(received.keys()), Vec::from_iter(sent.keys()));
        for (stream, numbers) in received.iter() {
            let mut seen = BTreeSet::new();
            let duplicates: Vec<&u64> = numbers.iter().filter(|number| !seen.insert(**number)).collect();
            assert!(duplicates.is_empty(), "{stream} has duplicates: {duplicates:?}");

            let was_transferred = stream.ends_with(LINES);
            if !was_transferred && ORDERED_KINDS.iter().any(|kind| stream.ends_with(kind)) {
                // A request without a successful response may be forwarded at any time, or never.
                let mut acknowledged = numbers.clone();
                acknowledged.retain(|number| sent[stream].binary_search(number).is_ok());
                let last_overtaken = last_overtaken(&acknowledged);
                acknowledged.retain(|number| Some(*number) <= last_overtaken);

                let inversion = acknowledged.windows(2).find(|pair| pair[0] > pair[1]);
                assert_eq!(inversion, None, "{stream} is out of order");
            }
            println!("{stream}: {} sent, {} received", sent[stream].len(), numbers.len());
        }
    }
}

/// Returns the highest number that arrived after a higher one. All numbers above it are in order.
fn last_overtaken(numbers: &[u64]) -> Option<u64> {
    let mut highest = 0;
    let overtaken = numbers.iter().copied().filter(|number| {
        highest = highest.max(*number);
        *number < highest
    });

    overtaken.max()
}

/// Describes each stream with sent items that were not received.
fn missing_items(sent: &Streams, received: &Streams) -> Vec<String> {
    let describe = |(stream, numbers): (&String, &Vec<u64>)| {
        let arrived: BTreeSet<&u64> = received.get(stream).into_iter().flatten().collect();
        let missing: Vec<&u64> = numbers.iter().filter(|number| !arrived.contains(number)).collect();
        let (first, last) = (missing.first()?, missing.last()?);
        Some(format!("{stream}: {} items between {first} and {last}", missing.len()))
    };
    sent.iter().filter_map(describe).collect()
}

fn record_items(request: &http::Request<Bytes>, received: &mut Streams) {
    let body = match request.uri().path() {
        "/loki" => snap::raw::Decoder::new().decompress_vec(request.body()).unwrap(),
        _ => request.body().to_vec(),
    };
    for text in String::from_utf8_lossy(&body).split("item:").skip(1) {
        let (item, _) = text.split_once(';').unwrap();
        let (stream, number) = item.split_once(':').unwrap();
        received.entry(stream.to_owned()).or_default().push(number.parse().unwrap());
    }
}

/// Sends numbered batches. A failed batch is not retried, so every duplicate is caused by a node.
async fn send_until_stopped(
    stream: String,
    mut destination: Destination,
    sent: Arc<Mutex<Streams>>,
    is_stopping: Arc<AtomicBool>,
) {
    let mut batch: Range<u64> = 0..BATCH_SIZE;
    while !is_stopping.load(Ordering::SeqCst) {
        let items: Vec<String> = batch.clone().map(|number| format!("item:{stream}:{number};")).collect();
        if destination.send(&items).await {
            sent.lock().entry(stream.clone()).or_default().extend(batch.clone());
        }
        batch = batch.end..batch.end + BATCH_SIZE;
        tokio::time::sleep(SEND_INTERVAL).await;
    }
}

/// An input of a node.
enum Destination {
    File(File),
    Otlp { client: net::Client, port: u16, signal: &'static str },
}

impl Destination {
    fn otlp(port: u16, signal: &'static str) -> Self {
        let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default());
        Self::Otlp { client: client.unwrap(), port, signal }
    }

    /// Returns whether the items were written or acknowledged. A stopped node acknowledges nothing.
    async fn send(&mut self, items: &[String]) -> bool {
        match self {
            Self::File(file) => {
                file.write_all(format!("{}\n", items.join("\n")).as_bytes()).unwrap();
                true
            }
            Self::Otlp { client, port, signal } => {
                let body = Bytes::from(otlp_request(signal, items).to_string());
                let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/{signal}"))
                    .header("content-type", "application/json")
                    .body(body.into())
                    .unwrap();
                let response = tokio::time::timeout(TIMEOUT, client.send(request)).await;
                matches!(response, Ok(Ok(response)) if response.status().is_success())
            }
        }
    }
}

/// Builds an OTLP/JSON request with one span, metric or log record per item.
fn otlp_request(signal: &str, items: &[String]) -> Value {
    let time = (loadtest::clock::now_ms() * 1_000_000).to_string();
    let list = |build: &dyn Fn(&String) -> Value| items.iter().map(build).collect::<Vec<Value>>();
    match signal {
        "traces" => {
            let (trace_id, span_id) = ("0102030405060708090a0b0c0d0e0f10", "0102030405060708");
            let spans = list(&|item| json!({"name": item, "traceId": trace_id, "spanId": span_id}));
            json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})
        }
        "metrics" => {
            let gauge = json!({"dataPoints": [{"timeUnixNano": time, "asInt": "1"}]});
            let metrics = list(&|item| json!({"name": item, "gauge": gauge}));
            json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]})
        }
        _ => {
            let records = list(&|item| json!({"timeUnixNano": time, "body": {"stringValue": item}}));
            json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]})
        }
    }
}
