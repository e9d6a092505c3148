//! The program in a pod of the fleet. It is the same in the simulated cluster and on real Kubernetes.

use std::fmt::Write as _;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use http::{Request, StatusCode, header};
use http_body_util::Full;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use loadtest::clock::{millis, now_ms};
use otlp::Kind;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::export::Export;
use super::item::{INDEX_KEY, ORIGIN_KEY, PodOrigin, Position, SCRAPED_METRIC, Source, format_line};
use super::manifest::{Emitted, Manifest, PodManifest};

/// A busy pod writes its lines in bursts that are this far apart.
const MIN_WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// Longer than an SDK's timeout, so that a stalled machine does not make the pod itself send a duplicate.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// What one pod emits.
#[derive(Clone, Debug)]
pub struct Workload {
    /// Determines when in each interval the pod writes and exports.
    pub seed: u64,
    /// The sources that the pod uses.
    pub sources: Vec<Source>,
    /// The series of each scrape.
    pub series: u32,
    /// The data points, log records and spans of each export.
    pub exported_items: u32,
    /// The rate of the log file. Must be above 0.
    pub lines_per_second: f64,
    /// The time between scrapes, and between exports. Must be above 0.
    pub interval: Duration,
}

/// Generates the items of one pod, and counts them.
#[derive(Debug)]
pub struct Application {
    origin: PodOrigin,
    workload: Workload,
    manifest: Mutex<PodManifest>,
}

impl Application {
    /// Creates an application that has emitted nothing.
    #[must_use]
    pub fn new(origin: PodOrigin, workload: Workload) -> Self {
        let sources = workload.sources.iter().map(|&source| {
            let items_per_round = match source {
                Source::Scrape => workload.series,
                Source::LogFile => 1,
                Source::OtlpMetrics | Source::OtlpLogs | Source::OtlpTraces => workload.exported_items,
            };
            (source, Emitted { items_per_round, rounds: 0, error: None })
        });

        let manifest = PodManifest {
            sources: sources.collect(),
            scrape_interval_ms: millis(workload.interval),
            scrape_times_ms: Vec::new(),
        };
        Self { origin, workload, manifest: Mutex::new(manifest) }
    }

    pub(super) fn origin(&self) -> &PodOrigin {
        &self.origin
    }

    pub(super) fn sources(&self) -> &[Source] {
        &self.workload.sources
    }

    /// Returns what it has emitted so far.
    #[must_use]
    pub fn manifest(&self) -> Manifest {
        Manifest { pods: [(self.origin.clone(), self.manifest.lock().clone())].into() }
    }

    /// Returns the next page in the text format. Each of its samples must then arrive.
    pub fn scrape(&self) -> String {
        let round = {
            let mut manifest = self.manifest.lock();
            let Some(emitted) = manifest.sources.get_mut(&Source::Scrape) else { return String::new() };
            let round = emitted.rounds;
            emitted.rounds += 1;
            manifest.scrape_times_ms.push(now_ms());
            round
        };

        let origin = &self.origin;
        let mut page = format!("# TYPE {SCRAPED_METRIC} gauge\n");
        for index in 0..self.workload.series {
            let _ = writeln!(
                page,
                "{SCRAPED_METRIC}{{{ORIGIN_KEY}=\"{origin}\",{INDEX_KEY}=\"{index}\"}} {round}"
            );
        }
        page
    }

    /// Passes log lines to `write` at the workload's rate, until that fails.
    pub async fn log(&self, mut write: impl FnMut(&str) -> io::Result<()>) {
        let rate = self.workload.lines_per_second;
        let period = Duration::from_secs_f64(rate.recip()).max(MIN_WRITE_INTERVAL);
        let started = Instant::now();
        sleep(self.offset_within(period)).await;

        for round in 0.. {
            while started.elapsed().as_secs_f64() * rate < round as f64 {
                sleep(period).await;
            }

            let result = write(&format_line(&self.origin, Source::LogFile, Position { round, index: 0 }));
            if !self.record(Source::LogFile, result.map_err(|error| error.to_string())) {
                return;
            }
        }
    }

    /// Exports the workload's signals to the base URL of an OTLP/HTTP receiver, and retries each request
    /// until it is acknowledged. `pod_address` is needed unless the connection comes from it.
    pub async fn export(self: Arc<Self>, receiver_url: String, pod_address: Option<Ipv4Addr>) {
        let is_used = |signal: &Kind| self.workload.sources.contains(&Source::exporting(*signal));
        let signals = Kind::ALL.into_iter().filter(is_used);

        join_all(signals.map(|signal| self.export_signal(signal, &receiver_url, pod_address))).await;
    }

    async fn export_signal(&self, signal: Kind, receiver_url: &str, pod_address: Option<Ipv4Addr>) {
        let client = Client::builder(TokioExecutor::new()).build_http();
        let url = format!("{receiver_url}/v1/{}", signal.name());

        let Workload { interval, exported_items: items, .. } = self.workload;
        let mut ticks = interval_at(Instant::now() + self.offset_within(interval), interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        for round in 0..=u64::MAX {
            ticks.tick().await;
            let export = Export { origin: &self.origin, pod_address, round, items, time_ns: otlp::now() };
            let body = Bytes::from(export.encode(signal));

            while !self.record(Source::exporting(signal), post(&client, &url, body.clone()).await) {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Counts a round or stores its error. Returns whether it succeeded.
    fn record(&self, source: Source, result: Result<(), String>) -> bool {
        let is_emitted = result.is_ok();

        if let Some(emitted) = self.manifest.lock().sources.get_mut(&source) {
            emitted.rounds += u64::from(is_emitted);
            emitted.error = result.err();
        }
        is_emitted
    }

    fn offset_within(&self, period: Duration) -> Duration {
        let hash = xxh3_64_with_seed(self.origin.as_str().as_bytes(), self.workload.seed);
        period.mul_f64(hash as f64 / u64::MAX as f64)
    }
}

async fn post(client: &Client<HttpConnector, Full<Bytes>>, url: &str, body: Bytes) -> Result<(), String> {
    let request = Request::post(url).header(header::CONTENT_TYPE, "application/x-protobuf");
    let request = request.body(Full::new(body)).map_err(|error| format!("{url}: {error}"))?;

    match timeout(EXPORT_TIMEOUT, client.request(request)).await {
        Ok(Ok(response)) if response.status() == StatusCode::OK => Ok(()),
        Ok(Ok(response)) => Err(format!("{url}: unexpected status {}", response.status())),
        Ok(Err(error)) => Err(format!("{url}: {error}")),
        Err(_) => Err(format!("{url}: request timed out after {EXPORT_TIMEOUT:?}")),
    }
}
