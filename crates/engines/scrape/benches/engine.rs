//! Measures the scraping thread's CPU time per sample for the whole engine, with the real client over
//! loopback. The arguments are the number of targets, the interval in milliseconds and the duration in
//! seconds.

#![allow(clippy::unwrap_used)] // benchmarks fail by panicking

#[allow(dead_code)] // each benchmark uses only some bodies
#[path = "../../../formats/exposition/benches/corpus/mod.rs"]
mod corpus;

use std::convert::Infallible;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderValue, Request, Response, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use model::flow::{Consume, Samples, Visitor};
use model::{Batch, Labels};
use prometheus::Registry;
use scrape::{Config, Dependencies, Engine, Metrics, StandaloneSlots, StopReason, SystemClock};

/// Samples of one scrape: those of the body and five of the report.
const SAMPLES: f64 = 1018.0;

/// Counts and discards samples.
#[derive(Default)]
struct CountingSink(AtomicU64);

impl Consume<Samples> for CountingSink {
    fn consume(&self, batch: Batch) {
        self.0.fetch_add(batch.len() as u64, Ordering::Relaxed);
    }

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

fn main() {
    // `cargo test` and `cargo bench` may pass options that are meant for other harnesses.
    let numbers: Vec<u64> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let [targets, interval, seconds] =
        [0, 1, 2].map(|index| numbers.get(index).copied().unwrap_or([500, 1000, 6][index]));
    if std::env::args().any(|argument| argument == "--test") {
        return;
    }
    let address = serve();
    println!("{targets} targets every {interval} ms for {seconds} s");
    println!("body   samples/s  ns CPU/sample  us CPU/scrape  RSS MiB (serving included)");
    for compressed in [false, true] {
        measure(address, compressed, targets, Duration::from_millis(interval), Duration::from_secs(seconds));
    }
}

fn measure(address: SocketAddr, compressed: bool, targets: u64, interval: Duration, time: Duration) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let sink = Arc::new(CountingSink::default());
        let deps = Dependencies {
            sink: sink.clone(),
            transport: Arc::new(
                net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap(),
            ),
            slots: Arc::new(StandaloneSlots),
            clock: Arc::new(SystemClock::default()),
            metrics: Metrics::register(&Registry::new()).unwrap(),
        };
        let config = Config {
            job_name: "bench".to_owned(),
            scrape_interval: interval,
            scrape_timeout: interval,
            enable_compression: compressed,
            ..Config::default()
        };
        let engine = Engine::start(config, deps).unwrap();
        let target = |n: u64| -> Labels {
            // A distinct path gives each target its own key, and therefore its own phase.
            let address = address.to_string();
            let instance = format!("host-{n}:9100");
            let path = format!("/{n}/metrics");
            [("__address__", address.as_str()), ("__metrics_path__", &path), ("instance", &instance)]
                .into_iter()
                .collect()
        };
        engine.set_targets((0..targets).map(target).collect());
        tokio::time::sleep(interval * 3).await;
        let samples = sink.0.load(Ordering::Relaxed);
        let cpu = cpu_ns();
        tokio::time::sleep(time).await;
        let samples = sink.0.load(Ordering::Relaxed) - samples;
        let cpu = cpu_ns() - cpu;
        let overview = engine.overview();
        assert_eq!(overview.up as u64, targets, "{overview:?}");
        let scrapes = samples as f64 / SAMPLES;
        println!(
            "{:5}  {:9.0}  {:13.1}  {:13.1}  {:7.1}",
            if compressed { "gzip" } else { "plain" },
            samples as f64 / time.as_secs_f64(),
            cpu as f64 / samples as f64,
            cpu as f64 / scrapes / 1000.0,
            rss() as f64 / f64::from(1 << 20),
        );
        engine.stop(StopReason::Continued).await;
    });
}

/// Serves a target on a separate thread, so that its CPU time is not measured.
fn serve() -> SocketAddr {
    let bodies: Arc<Vec<(Bytes, Bytes)>> =
        Arc::new((1..9).map(|seed| (corpus::body(seed).into(), gzip(&corpus::body(seed)))).collect());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let request_count = Arc::new(AtomicU64::new(0));
            while let Ok((stream, _)) = listener.accept().await {
                let bodies = bodies.clone();
                let request_count = request_count.clone();
                let service = service_fn(move |request| {
                    let (plain, gzipped) =
                        bodies[request_count.fetch_add(1, Ordering::Relaxed) as usize % bodies.len()].clone();
                    async move { Ok::<_, Infallible>(respond(&request, plain, gzipped)) }
                });
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service),
                );
            }
        });
    });
    address
}

fn respond(request: &Request<Incoming>, plain: Bytes, gzipped: Bytes) -> Response<Full<Bytes>> {
    let compressed =
        request.headers().get(header::ACCEPT_ENCODING).is_some_and(|encoding| encoding == "gzip");
    let mut response = Response::new(Full::new(if compressed { gzipped } else { plain }));
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
    if compressed {
        response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

fn gzip(text: &str) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap().into()
}

/// CPU time of this thread in nanoseconds.
fn cpu_ns() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    stat.split_whitespace().next().unwrap().parse().unwrap()
}

/// Resident memory of the process in bytes.
fn rss() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    4096 * statm.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()
}
