//! A chain of real processes: one collector scrapes synthetic targets and pushes to a second, which pushes to
//! a verifier. Each sample must arrive once, even while the second is killed or receives invalid requests.
//!
//! Scrape timing is not checked, because a busy machine delays some scrapes. The tests compare the number of
//! scraped samples with the number that the verifier received.

use std::sync::Arc;
use std::time::Duration;

use harness::{Collector, free_port, wait_until};
use loadtest::receiver::Receiver;
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Totals, Verifier, VerifierOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const TARGETS: usize = 6;
const SERIES: usize = 300;
/// Samples per round of scrapes, including the five that each scrape adds.
const SAMPLES_PER_ROUND: u64 = TARGETS as u64 * (SERIES as u64 + 5);
const PUSH_PATH: &str = "/api/v1/metrics/write";
/// A timeout that is generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Requests of 500 samples split the 300 series of a target at a different point each time.
const QUEUE_CONFIG: &str =
    "queue_config {\nbatch_send_deadline = \"300ms\"\nmax_samples_per_send = 500\nmax_backoff = \"200ms\"\n}";

/// The wire formats of the first collector.
const V1: &str = "";
const V2_ZSTD: &str = "protobuf_message = \"io.prometheus.write.v2.Request\"\ncompression = \"zstd\"";

/// Targets, the two collectors, and the verifier.
struct Chain {
    targets: Targets,
    verifier: Arc<Verifier>,
    _receiver: Receiver,
    first: Collector,
    second: Collector,
    /// The address at which the second collector accepts samples.
    push_address: String,
}

impl Chain {
    /// Starts the chain and waits for samples from all targets. `http` is inserted into the server block of
    /// the second collector.
    async fn start(strict: bool, wire_format: &str, http: &str) -> Self {
        let targets =
            Targets::start(TargetOptions { targets: TARGETS, series: SERIES, ..TargetOptions::default() })
                .await
                .unwrap();
        let verifier =
            Verifier::new(VerifierOptions { strict, ..VerifierOptions::new(Duration::from_secs(1)) });
        let receiver = Receiver::start(verifier.clone()).await.unwrap();
        let push_address = format!("127.0.0.1:{}", free_port());
        let second = format!(
            "prometheus.receive_http \"in\" {{\nhttp {{\nlisten_address = \"127.0.0.1\"\nlisten_port = {}\n{http}\n}}\n\
             accepted_remote_write_protobuf_messages = [\"prometheus.WriteRequest\", \"io.prometheus.write.v2.Request\"]\n\
             append_metadata = true\nforward_to = [prometheus.remote_write.out.receiver]\n}}\n\
             prometheus.remote_write \"out\" {{\nendpoint {{\nurl = {:?}\n{QUEUE_CONFIG}\n}}\n}}\n",
            push_address.rsplit(':').next().unwrap(),
            receiver.url()
        );
        let first = format!(
            "discovery.http \"probe\" {{\nurl = {:?}\nrefresh_interval = \"500ms\"\n}}\n\
             prometheus.scrape \"probe\" {{\ntargets = discovery.http.probe.targets\nforward_to = [prometheus.remote_write.out.receiver]\n\
             job_name = \"probe\"\nscrape_interval = \"1s\"\nscrape_timeout = \"1s\"\n}}\n\
             prometheus.remote_write \"out\" {{\nendpoint {{\nurl = \"http://{push_address}{PUSH_PATH}\"\n{wire_format}\n{QUEUE_CONFIG}\n}}\n}}\n",
            targets.sd_url()
        );
        let second = Collector::with(&second).experimental().start().await;
        let first = Collector::with(&first).experimental().start().await;
        let chain = Self { targets, verifier, _receiver: receiver, first, second, push_address };
        wait_until("all targets are received", TIMEOUT, || async {
            chain.verifier.targets_seen() == TARGETS
        })
        .await;
        chain
    }

    /// Returns the number of samples that the first collector has scraped.
    async fn scraped(&self) -> u64 {
        self.first.metric("prometheus_forwarded_samples_total|prometheus.scrape.probe").await as u64
    }

    /// Sums the second collector's series with this name and label.
    async fn second_metric(&self, name: &str, label: &str) -> f64 {
        self.second.metric(&format!("{name}|{label}")).await
    }

    /// Waits until `rounds` more rounds of scrapes have been made.
    async fn wait_for_rounds(&self, rounds: u64) {
        let target_count = self.scraped().await + rounds * SAMPLES_PER_ROUND;
        wait_until("more samples are scraped", TIMEOUT, || async { self.scraped().await >= target_count })
            .await;
    }

    /// Removes the targets, so that all series end, and waits until nothing is in flight. Returns the number
    /// of scraped samples and the verifier's totals.
    async fn finish(&self) -> (u64, Totals) {
        self.targets.list_first(0);
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut before = None;
        loop {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let now = (self.scraped().await, self.verifier.totals().samples);
            let pending = "prometheus_remote_storage_samples_pending";
            let pending_samples = self.first.metric(pending).await + self.second_metric(pending, "").await;
            if before == Some(now) && pending_samples == 0.0 {
                return (now.0, self.verifier.totals());
            }
            assert!(
                tokio::time::Instant::now() < deadline,
                "{pending_samples} samples are still pending: {}",
                self.logs()
            );
            before = Some(now);
        }
    }

    fn logs(&self) -> String {
        format!("first:\n{}\nsecond:\n{}", self.first.log_tail(), self.second.log_tail())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_arrive_once_and_end_with_staleness_markers() {
    let chain = Chain::start(true, V1, "").await;
    chain.wait_for_rounds(4).await;
    chain.targets.list_first(TARGETS - 1);
    wait_until("the last target's series end", TIMEOUT, || async {
        chain.verifier.totals().markers >= SERIES as u64
    })
    .await;
    let (scraped, totals) = chain.finish().await;
    let diagnostics = || format!("{totals:?}\n{}", chain.logs());
    assert_eq!(totals.samples, scraped, "{}", diagnostics());
    assert!(totals.markers >= totals.series, "each series ends: {}", diagnostics());
    assert_eq!((totals.resends, totals.disorders, totals.conflicts), (0, 0, 0), "{}", diagnostics());
    assert_eq!((totals.bad_labels, totals.refused_requests, totals.foreign), (0, 0, 0), "{}", diagnostics());
    let known = chain.second_metric("collector_receive_http_series_total", "known=\"true\"").await;
    println!("{scraped} samples, {:.0} % of series known", 100.0 * known / scraped as f64);
    assert!(known > 0.0, "{}", diagnostics());
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_receiver_loses_only_acknowledged_unwritten_samples() {
    let chain = Chain::start(false, V2_ZSTD, "").await;
    chain.wait_for_rounds(3).await;
    assert_eq!(
        chain.second_metric("collector_receive_http_rejected_requests_total", "").await,
        0.0,
        "2.0 with zstd is accepted without a fallback"
    );
    chain.second.kill().await;
    chain.wait_for_rounds(6).await;
    chain.second.restart().await;
    chain.wait_for_rounds(3).await;
    let (scraped, totals) = chain.finish().await;
    let diagnostics = || format!("{totals:?}\n{}", chain.logs());
    let lost = scraped.saturating_sub(totals.samples);
    println!("{scraped} samples, {lost} lost, {} sent again", totals.resends);
    // Acknowledged samples reach the disk within half a second. The first collector buffered the six rounds
    // that were scraped while the second was down.
    assert!(lost <= 3 * SAMPLES_PER_ROUND, "{lost} lost: {}", diagnostics());
    assert_eq!((totals.conflicts, totals.bad_labels, totals.foreign), (0, 0, 0), "{}", diagnostics());
}

/// Sends raw bytes and returns the response, which is empty if the server only closes the connection.
async fn send_raw(address: &str, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let _ = stream.write_all(request).await; // the server may close the connection early
    let mut response = Vec::new();
    let _ = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut response)).await;
    String::from_utf8_lossy(&response).into_owned()
}

fn post(body: &[u8]) -> Vec<u8> {
    let head = format!(
        "POST {PUSH_PATH} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/x-protobuf\r\ncontent-encoding: snappy\r\n\
         content-length: {}\r\n\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

/// Builds a Snappy block that expands to `len` repetitions of `first`, in 64-byte copies.
fn snappy_bomb(first: u8, len: usize) -> Vec<u8> {
    let mut block = Vec::new();
    let mut rest = len;
    while rest >= 0x80 {
        block.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    block.extend([rest as u8, 0, first]);
    block.extend([(63 << 2) | 2, 1, 0].repeat((len - 1) / 64));
    block
}

/// Resident memory of a process, in bytes.
fn resident_bytes(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_pushes_are_rejected_without_affecting_other_clients() {
    let chain = Chain::start(true, V1, "conn_limit = 40\nserver_read_timeout = \"20s\"").await;
    let pid = chain.second.pid();
    let before = resident_bytes(pid);
    let head = |line: &str| format!("{line}\r\nhost: x\r\nconnection: close\r\n\r\n");
    let (small, huge) = (snappy_bomb(0, 64 * 16 + 1), snappy_bomb(0x0a, (32 << 20) + 65));
    for (request, status) in [
        (b"garbage\r\n\r\n".to_vec(), "400"),
        (post(b"garbage"), "400"),
        (post(&small), "400"),
        (post(&small[..small.len() - 4]), "400"),
        (post(&huge), "400"),
        (post(&[0xff; 64]), "400"),
        (head(&format!("GET {PUSH_PATH} HTTP/1.1")).into_bytes(), "405"),
        (head("POST /api/v1/write HTTP/1.1").into_bytes(), "404"),
        (head(&format!("POST {PUSH_PATH} HTTP/1.1\r\ncontent-type: text/plain")).into_bytes(), "415"),
    ] {
        let response = send_raw(&chain.push_address, &request).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{status}: {response}");
    }
    push_bombs(&chain).await;
    let rejected = exceed_connection_limit(&chain).await;
    assert!(rejected >= 15, "{rejected}");
    let broken_connections =
        |reason: &'static str| chain.second_metric("collector_server_broken_connections_total", reason);
    wait_until("slow connections are closed", TIMEOUT, || async {
        broken_connections("reason=\"timeout\"").await >= 30.0
    })
    .await;
    assert!(broken_connections("reason=\"limit\"").await >= 15.0);
    assert!(chain.second_metric("collector_receive_http_rejected_requests_total", "").await >= 20.0);
    let growth = resident_bytes(pid).saturating_sub(before) >> 20;
    chain.wait_for_rounds(1).await;
    let (scraped, totals) = chain.finish().await;
    let diagnostics = || format!("{totals:?}\n{}", chain.logs());
    println!("{scraped} samples, memory grew by {growth} MiB");
    assert_eq!(
        (totals.samples, totals.resends, totals.refused_requests),
        (scraped, 0, 0),
        "{}",
        diagnostics()
    );
    assert!(growth <= 2 * 32, "memory grew by {growth} MiB: {}", diagnostics());
}

/// Repeatedly sends the largest accepted blocks, several at a time.
async fn push_bombs(chain: &Chain) {
    let largest_request = Arc::new(post(&snappy_bomb(0x0a, (32 << 20) - 63)));
    for _ in 0..4 {
        let requests = (0..4).map(|_| {
            let push = chain.push_address.clone();
            let largest_request = largest_request.clone();
            tokio::spawn(async move { send_raw(&push, &largest_request).await })
        });
        for response in requests.collect::<Vec<_>>() {
            let response = response.await.unwrap();
            assert!(response.starts_with("HTTP/1.1 400"), "{response:?}");
        }
    }
}

/// Opens more connections than the limit, each with an incomplete request. Returns how many get a 503.
async fn exceed_connection_limit(chain: &Chain) -> usize {
    let mut streams = Vec::new();
    for _ in 0..60 {
        let mut stream = TcpStream::connect(&chain.push_address).await.unwrap();
        let _ = stream.write_all(format!("POST {PUSH_PATH} HTTP/1.1\r\nhost: ").as_bytes()).await; // may be closed
        streams.push(stream);
    }
    let responses = streams.into_iter().map(|mut stream| {
        tokio::spawn(async move {
            let mut response = String::new();
            let _ = tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut response)).await;
            response
        })
    });
    let mut rejected = 0;
    for response in responses.collect::<Vec<_>>() {
        rejected += usize::from(response.await.unwrap().starts_with("HTTP/1.1 503"));
    }
    rejected
}
