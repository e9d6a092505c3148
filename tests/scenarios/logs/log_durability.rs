//! Tests the durability of logs and profiles across SIGTERM and SIGKILL while their receiver is down.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::local_cluster::metric_sum;
use parking_lot::Mutex;
use tempfile::TempDir;
use testkit::server::{Server, build_response};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};

/// What [`Fixture::push`] sends, one item per source.
const PUSHED_ITEMS: [&str; 5] = ["from-api", "from-tcp", "from-udp", "from-gelf", "from-sdk"];
const RATE_LIMIT_STAGE: &str = "stage.limit {\nrate = 0.0001\nburst = 1\n}";

/// A file, the push sources, and a receiver that responds with 503 until it is up.
struct Fixture {
    directory: TempDir,
    ports: [u16; 4],
    receiver: Server,
    is_up: Arc<AtomicBool>,
    /// The bodies that the receiver has accepted.
    accepted: Arc<Mutex<String>>,
}

impl Fixture {
    async fn new() -> Self {
        let (is_up, accepted) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(String::new())));
        let (up, bodies) = (is_up.clone(), accepted.clone());
        let receiver = Server::start(move |request| {
            if !up.load(Ordering::SeqCst) {
                return build_response(503, "");
            }
            let body = match request.uri().path() {
                "/loki" => {
                    net::BodyEncoding::Snappy.decompress(request.body(), 1 << 20).unwrap().into_owned()
                }
                _ => request.body().to_vec(),
            };
            bodies.lock().push_str(&String::from_utf8_lossy(&body));
            build_response(200, "")
        });
        let (directory, ports) = (tempfile::tempdir().unwrap(), [(); 4].map(|()| free_port()));
        Self { directory, ports, receiver: receiver.await, is_up, accepted }
    }

    /// Starts the collector. All lines pass through `stages`.
    async fn start(&self, stages: &str) -> Collector {
        let [api, syslog, gelf, profiles] = self.ports;
        let (file, url) = (self.directory.path().join("app.log"), self.receiver.url(""));
        let configuration = api_source_config(api, "loki.process.all.receiver")
            + &format!(
                r#"
                loki.source.file "in" {{
                    targets    = [{{__path__ = {file:?}, job = "file"}}]
                    forward_to = [loki.process.all.receiver]
                }}
                loki.source.syslog "in" {{
                    forward_to = [loki.process.all.receiver]
                    listener {{ address = "127.0.0.1:{syslog}" }}
                    listener {{
                        address  = "127.0.0.1:{syslog}"
                        protocol = "udp"
                    }}
                }}
                loki.source.gelf "in" {{
                    listen_address = "127.0.0.1:{gelf}"
                    forward_to     = [loki.process.all.receiver]
                }}
                loki.process "all" {{
                    forward_to = [loki.write.out.receiver]
                    {stages}
                }}
                loki.write "out" {{
                    endpoint {{ url = "{url}/loki" }}
                }}
                pyroscope.receive_http "in" {{
                    forward_to = [pyroscope.write.out.receiver]
                    http {{
                        listen_address = "127.0.0.1"
                        listen_port    = {profiles}
                    }}
                }}
                pyroscope.write "out" {{
                    endpoint {{ url = "{url}" }}
                }}
                "#
            );
        Collector::with(&configuration)
            .dir(self.directory.path().join("collector"))
            .experimental()
            .start()
            .await
    }

    fn append(&self, text: &str) {
        let path = self.directory.path().join("app.log");
        let mut file = std::fs::File::options().create(true).append(true).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    /// Pushes to every source. `api_status` is the response for a line.
    async fn push(&self, api_status: u16) {
        let [api, syslog, gelf, profiles] = self.ports;
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        for (port, path, body, status) in
            [(api, "loki/api/v1/raw", "from-api", api_status), (profiles, "ingest?name=a", "from-sdk", 200)]
        {
            let request = http::Request::post(format!("http://127.0.0.1:{port}/{path}"));
            let response = client.send(request.body(Bytes::from(body).into()).unwrap()).await.unwrap();
            assert_eq!(response.status(), status, "{path}");
        }
        let mut stream = TcpStream::connect(("127.0.0.1", syslog)).await.unwrap();
        stream.write_all(b"<13>1 - - - - - - from-tcp\n").await.unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.send_to(b"<13>1 - - - - - - from-udp", ("127.0.0.1", syslog)).await.unwrap();
        socket.send_to(br#"{"short_message":"from-gelf"}"#, ("127.0.0.1", gelf)).await.unwrap();
    }

    /// Restarts the collector with a working receiver, and returns how often each of `items` has arrived.
    async fn recover(&self, items: &[&str]) -> Vec<usize> {
        self.is_up.store(true, Ordering::SeqCst);
        // Whatever is read again from the file comes before this line.
        self.append("end-of-file\n");
        let _collector = self.start("").await;
        let count = |item: &&str| self.accepted.lock().matches(item).count();
        let all = [items, &["end-of-file"]].concat();
        wait_until("all items arrive", TIMEOUT, async || all.iter().all(|item| count(item) > 0)).await;
        items.iter().map(count).collect()
    }
}

async fn wait_for_metric(collector: &Collector, metric: &str, value: f64) {
    wait_until(metric, TIMEOUT, async || {
        let (_, metrics) = collector.get("/metrics").await;
        metric_sum(&metrics, metric).is_some_and(|sum| sum >= value)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_during_outage_loses_and_duplicates_nothing() {
    let fixture = Fixture::new().await;
    fixture.append("first-line\nsecond-line\n2026-01-02T03:04:05Z stdout P partial-line\n");
    let collector = fixture.start(&format!("stage.cri {{}}\n{RATE_LIMIT_STAGE}")).await;
    wait_for_metric(&collector, "collector_process_delayed_lines_total", 1.0).await;
    // The rate limit holds the line in memory, so it is not acknowledged.
    fixture.push(503).await;
    for (metric, value) in
        [("loki_source_syslog_entries_total", 2.0), ("loki_source_gelf_target_entries_total", 1.0)]
    {
        wait_for_metric(&collector, metric, value).await;
    }
    collector.stop().await;
    let items = [&PUSHED_ITEMS[..], &["first-line", "second-line", "partial-line"]].concat();
    assert_eq!(fixture.recover(&items).await, [1; 8], "{items:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sigkill_loses_neither_file_lines_nor_spilled_pushes() {
    let fixture = Fixture::new().await;
    fixture.append("first-line\ndelayed-line\n");
    let stages = format!("stage.match {{\nselector = `{{job=\"file\"}}`\n{RATE_LIMIT_STAGE}\n}}");
    let collector = fixture.start(&stages).await;
    fixture.push(204).await;
    wait_for_metric(&collector, "collector_queue_spilled_total", PUSHED_ITEMS.len() as f64 + 1.0).await;
    collector.kill().await;
    let counts = fixture.recover(&[&PUSHED_ITEMS[..], &["delayed-line", "first-line"]].concat()).await;
    // `first-line` was on disk, but it is read again with the delayed line of the same read.
    assert_eq!(counts[..6], [1; 6]);
}
