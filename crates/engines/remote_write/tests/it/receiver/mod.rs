//! A scripted mock receiver that records its requests, and test helpers.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use model::{Batch, Labels, Layout, LayoutBuilder};
use parking_lot::Mutex;
use prometheus::Registry;
use prost::Message as _;
use proto::prometheus::{Exemplar, Histogram, Label, TimeSeries, WriteRequest};
use proto::write_v2;
use remote_write::{
    BufferConfig, Config, Content, Delivery, DiskConfig, Encoding, Metrics, Post, PostError, QueueConfig,
    Response, Tally, WrittenCounts,
};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

pub const NOW: i64 = 1_763_637_480_123;

/// A scripted response.
#[derive(Clone, Debug)]
pub enum MockResponse {
    Status(u16),
    RetryAfter(u16, &'static str),
    Text(u16, &'static str),
    /// 200 after a delay.
    Slow(Duration),
    /// 503 after this much wall-clock time.
    UnavailableAfter(Duration),
    /// 200, with headers that report everything as written.
    AllWritten,
    /// This status, with headers that report these written samples, histograms and exemplars.
    Written(u16, [usize; 3]),
    /// 415 to a message of 2.0, else 204.
    OnlyV1,
    /// 415 to zstd, else as `AllWritten`.
    OnlySnappy,
    /// 413 to more bytes than this, else 200.
    SizeLimit(usize),
    /// 400 if a series with this text is in it, as Prometheus does it, else 200.
    RejectSeries(&'static str),
    /// 429 to this tenant, else 200.
    ThrottleTenant(&'static str),
    /// 400 to a message of 2.0, else 200.
    RejectV2AsMalformed,
    /// The connection breaks.
    ConnectionReset,
    /// No response.
    NoResponse,
}

/// A received request.
#[derive(Clone, Debug)]
pub struct ReceivedRequest {
    pub at: Instant,
    pub headers: HeaderMap,
    pub body: Bytes,
    pub status: u16,
}

impl ReceivedRequest {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn is_v2(&self) -> bool {
        self.header("content-type").ends_with("io.prometheus.write.v2.Request")
    }

    /// Returns the decompressed body.
    pub fn decompressed(&self) -> Vec<u8> {
        match self.header("content-encoding") {
            "zstd" => zstd::bulk::decompress(&self.body, 64 << 20).expect("valid zstd frame"),
            encoding => {
                assert_eq!(encoding, "snappy");
                snap::raw::Decoder::new().decompress_vec(&self.body).expect("valid snappy block")
            }
        }
    }

    /// Decodes the request, and converts version 2 to the equivalent version 1 request.
    pub fn message(&self) -> WriteRequest {
        let decompressed = self.decompressed();
        if self.is_v2() {
            as_v1(write_v2::Request::decode(&decompressed[..]).unwrap())
        } else {
            WriteRequest::decode(&decompressed[..]).unwrap()
        }
    }

    /// Counts the samples whose series contains `text`.
    pub fn count_samples(&self, text: &str) -> usize {
        samples_of(self.message()).iter().filter(|(series, ..)| series.contains(text)).count()
    }

    pub fn tally(&self) -> Tally {
        let mut tally = Tally::default();
        for series in self.message().timeseries {
            tally += Tally {
                samples: series.samples.len(),
                histograms: series.histograms.len(),
                exemplars: series.exemplars.len(),
            };
        }
        tally
    }
}

fn as_v1(request: write_v2::Request) -> WriteRequest {
    let labels = |refs: &[u32]| -> Vec<Label> {
        let pairs = refs
            .chunks(2)
            .map(|pair| (&request.symbols[pair[0] as usize], &request.symbols[pair[1] as usize]));
        pairs.map(|(name, value)| Label { name: name.clone(), value: value.clone() }).collect()
    };
    let series = request.timeseries.iter().map(|series| TimeSeries {
        labels: labels(&series.labels_refs),
        samples: series
            .samples
            .iter()
            .map(|s| proto::prometheus::Sample { value: s.value, timestamp: s.timestamp })
            .collect(),
        exemplars: series
            .exemplars
            .iter()
            .map(|e| Exemplar { labels: labels(&e.labels_refs), value: e.value, timestamp: e.timestamp })
            .collect(),
        histograms: series
            .histograms
            .iter()
            .map(|h| Histogram { sum: h.sum, timestamp: h.timestamp, ..Default::default() })
            .collect(),
    });
    WriteRequest { timeseries: series.collect(), metadata: Vec::new() }
}

/// A sample of a request: series, timestamp, value.
pub type Sample = (String, i64, f64);

#[derive(Default)]
struct State {
    script: VecDeque<MockResponse>,
    default_response: Option<MockResponse>,
    received: Vec<ReceivedRequest>,
    /// The number of samples in requests that got status 200.
    accepted: usize,
    in_flight: usize,
    max_in_flight: usize,
}

#[derive(Clone, Default)]
pub struct MockReceiver {
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

impl MockReceiver {
    /// Creates a receiver that follows `script`, and then responds with 200.
    pub fn with_script(script: impl IntoIterator<Item = MockResponse>) -> Self {
        let receiver = Self::default();
        receiver.state.lock().script.extend(script);
        receiver
    }

    /// Appends responses to the script.
    pub fn extend_script(&self, script: impl IntoIterator<Item = MockResponse>) {
        self.state.lock().script.extend(script);
    }

    /// Sets the response to use after the script ends.
    pub fn set_default_response(&self, response: MockResponse) {
        self.state.lock().default_response = Some(response);
    }

    pub fn received(&self) -> Vec<ReceivedRequest> {
        self.state.lock().received.clone()
    }

    pub fn max_in_flight(&self) -> usize {
        self.state.lock().max_in_flight
    }

    /// Returns the samples of requests that got status 200, in order of arrival.
    pub fn samples(&self) -> Vec<Sample> {
        self.received()
            .iter()
            .filter(|received| received.status == 200)
            .flat_map(|received| samples_of(received.message()))
            .collect()
    }

    /// Returns the accepted timestamps of each series, in order of arrival.
    pub fn by_series(&self) -> BTreeMap<String, Vec<i64>> {
        let mut all: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        for (series, timestamp, _) in self.samples() {
            all.entry(series).or_default().push(timestamp);
        }
        all
    }

    /// Waits until `count` requests have arrived.
    pub async fn wait_for_requests(&self, count: usize) -> Vec<ReceivedRequest> {
        self.wait_until(|state| state.received.len() >= count).await;
        self.received()
    }

    /// Waits until `count` samples have been accepted.
    pub async fn wait_for_samples(&self, count: usize) -> Vec<Sample> {
        self.wait_until(|state| state.accepted >= count).await;
        self.samples()
    }

    fn record(&self, received: ReceivedRequest) {
        let samples = if received.status == 200 { samples_of(received.message()).len() } else { 0 };
        let mut state = self.state.lock();
        state.accepted += samples;
        state.received.push(received);
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        let waiting = async {
            loop {
                let changed = self.changed.notified();
                if condition(&self.state.lock()) {
                    return;
                }
                changed.await;
            }
        };
        tokio::time::timeout(Duration::from_secs(3600), waiting)
            .await
            .expect("timed out waiting for requests");
    }
}

impl Post for MockReceiver {
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        let at = Instant::now();
        let response = {
            let mut state = self.state.lock();
            state.in_flight += 1;
            state.max_in_flight = state.max_in_flight.max(state.in_flight);
            state
                .script
                .pop_front()
                .or_else(|| state.default_response.clone())
                .unwrap_or(MockResponse::Status(200))
        };
        let in_flight = InFlightGuard(self.state.clone());
        let received = ReceivedRequest { at, headers, body, status: 0 };
        let mut written = WrittenCounts::default();
        let (status, retry_after, text) = match response {
            MockResponse::OnlyV1 if received.is_v2() => (415, None, "unsupported media type"),
            MockResponse::OnlyV1 => (200, None, ""),
            MockResponse::SizeLimit(bytes) => (if received.body.len() > bytes { 413 } else { 200 }, None, ""),
            MockResponse::RejectSeries(rejected_series) => {
                let is_rejected = received.count_samples(rejected_series) > 0;
                (if is_rejected { 400 } else { 200 }, None, "out of order sample\n")
            }
            MockResponse::ThrottleTenant(tenant) => {
                (if received.header("x-scope-orgid") == tenant { 429 } else { 200 }, None, "")
            }
            MockResponse::RejectV2AsMalformed => {
                (if received.is_v2() { 400 } else { 200 }, None, "proto: wrong wireType")
            }
            MockResponse::OnlySnappy if received.header("content-encoding") == "zstd" => {
                (415, None, "unknown encoding")
            }
            MockResponse::AllWritten | MockResponse::OnlySnappy => {
                written = received.tally().into();
                (200, None, "")
            }
            MockResponse::Written(status, [samples, histograms, exemplars]) => {
                written = Tally { samples, histograms, exemplars }.into();
                (status, None, "out of order")
            }
            MockResponse::Status(status) => (status, None, ""),
            MockResponse::RetryAfter(status, after) => (status, Some(after.into()), ""),
            MockResponse::Text(status, text) => (status, None, text),
            MockResponse::UnavailableAfter(time) => {
                std::thread::sleep(time); // simulated time does not move the wall clock
                (503, None, "")
            }
            MockResponse::ConnectionReset => (0, None, ""),
            MockResponse::NoResponse => (1, None, ""),
            MockResponse::Slow(time) => {
                sleep(time).await;
                (200, None, "")
            }
        };
        drop(in_flight);
        self.record(ReceivedRequest { status, ..received });
        self.changed.notify_waiters();
        match status {
            0 => Err(PostError("connection reset".into())),
            1 => std::future::pending().await,
            _ => Ok(Response { status, retry_after, written, body_excerpt: text.into() }),
        }
    }
}

struct InFlightGuard(Arc<Mutex<State>>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.lock().in_flight -= 1;
    }
}

/// The message of a body.
pub fn message(body: &[u8]) -> WriteRequest {
    let decompressed = snap::raw::Decoder::new().decompress_vec(body).expect("valid snappy block");
    WriteRequest::decode(&decompressed[..]).expect("valid write request")
}

/// The samples of a body.
pub fn decode(body: &[u8]) -> Vec<Sample> {
    samples_of(message(body))
}

/// The samples of a message.
pub fn samples_of(request: WriteRequest) -> Vec<Sample> {
    let all = request.timeseries.into_iter().flat_map(|series| {
        let name: Vec<String> =
            series.labels.iter().map(|label| format!("{}={}", label.name, label.value)).collect();
        series.samples.into_iter().map(move |sample| (name.join(","), sample.timestamp, sample.value))
    });
    all.collect()
}

/// A scrape target with a fixed layout.
pub struct Target {
    pub source: u64,
    pub layout: Arc<Layout>,
}

impl Target {
    pub fn new(source: u64, series: usize) -> Self {
        let mut builder = LayoutBuilder::default();
        for i in 0..series {
            let (name, target) = (format!("metric_{i}_total"), format!("t{source}"));
            builder
                .push(
                    [("__name__", name.as_str()), ("instance", target.as_str()), ("job", "test")].into_iter(),
                )
                .unwrap();
        }
        Self { source, layout: Arc::new(builder.finish()) }
    }

    /// A scrape at `NOW` plus `after` milliseconds; values are row plus `after`.
    pub fn batch(&self, after: i64) -> Batch {
        let values: Vec<f64> = (0..self.layout.len()).map(|row| (row as i64 + after) as f64).collect();
        Batch::new(self.source, self.layout.clone(), NOW + after, values)
    }

    /// Returns the samples expected for [`Target::batch`].
    pub fn samples(&self, after: i64) -> Vec<Sample> {
        let batch = self.batch(after);
        let name = |labels: model::SeriesRef<'_>| {
            labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
        };
        batch.iter().map(|(labels, timestamp, value)| (name(labels), timestamp, value)).collect()
    }
}

/// Returns a configuration with a disk queue under `directory`.
pub fn with_disk(directory: &Path, change: impl FnOnce(&mut Config)) -> Config {
    config(|config| {
        config.buffer.disk = Some(DiskConfig {
            directory: directory.join("endpoint"),
            max_bytes: Some(1 << 30),
            fsync: remote_write::SyncPolicy::Never,
        });
        change(config);
    })
}

pub fn config(change: impl FnOnce(&mut Config)) -> Config {
    let mut config = Config {
        is_clustered: false,
        labeling: remote_write::SettingsHash(1),
        name: "test".into(),
        url: "http://user:secret@receiver:9009/api/v1/push".into(),
        user_agent: "collector/0.1.0".into(),
        external_labels: Labels::empty(),
        relabel: None,
        tenant: None,
        retention: None,
        content: Content::default(),
        encoding: Encoding::default(),
        metadata: None,
        remote_timeout: Duration::from_secs(30),
        queue: QueueConfig::default(),
        buffer: BufferConfig::default(),
    };
    change(&mut config);
    config
}

/// A started endpoint, with its registry.
pub fn start(config: Config, receiver: &MockReceiver) -> (Delivery, Registry) {
    let registry = Registry::new();
    let metrics = Metrics::register(&registry).unwrap();
    let delivery = Delivery::start(config, receiver.clone(), &metrics, &Handle::current()).unwrap();
    (delivery, registry)
}

/// Sums a metric over the series with `label` (`name=value`), or over all series if it is empty. Histograms
/// yield their count.
pub fn metric(registry: &Registry, name: &str, label: &str) -> f64 {
    let families = registry.gather();
    let family = families
        .iter()
        .find(|family| family.name() == name)
        .unwrap_or_else(|| panic!("metric {name} is not registered"));
    let has_label = |metric: &&prometheus::proto::Metric| {
        label.is_empty()
            || metric.get_label().iter().any(|pair| format!("{}={}", pair.name(), pair.value()) == label)
    };
    let value = |metric: &prometheus::proto::Metric| {
        metric.get_counter().get_value()
            + metric.get_gauge().get_value()
            + metric.get_histogram().get_sample_count() as f64
    };
    family.get_metric().iter().filter(has_label).map(value).sum()
}
