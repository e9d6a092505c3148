//! Engine tests in virtual time with in-memory HTTP, and a few tests over real sockets.

mod admissions;
mod aggregation;
mod clock;
mod compaction;
mod equal_labels;
mod failure_reason;
mod formats;
mod generated;
mod keys;
mod loopback;
mod moves;
mod outcome;
mod ownership;
mod partition;
mod reload;
mod schedule;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use model::{Batch, Labels, stale::is_stale};
use parking_lot::Mutex;
use prometheus::Registry;
use testkit::MockQueue;
use tokio::time::Instant;

use super::*;
use crate::fetch::{ResponseFuture, TransportError};
use crate::settings::Ownership;
use crate::target::slots::{NetworkState, SlotNumber, StatelessTarget};
use crate::testing::{BodyEnd, ChunkedBody, text};

/// The virtual epoch: a round number of seconds.
const EPOCH: i64 = 1_700_000_000_000;

/// Makes the transport panic.
const PANIC_STATUS: u16 = 599;

/// How a target responds to a request.
#[derive(Clone)]
enum MockResponse {
    Text(String),
    /// With a content type.
    Typed(&'static str, Vec<u8>),
    Status(u16),
    Delayed(Duration, String),
    Hang,
    Panic,
}

fn respond(body: &str) -> MockResponse {
    MockResponse::Text(body.to_owned())
}

/// In-memory targets. Each request gets its own connection, without a socket.
struct MockTargets(Mutex<Handler>);

type Handler = Box<dyn FnMut(&Request<Incoming>) -> MockResponse + Send>;

impl MockTargets {
    async fn serve(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<ChunkedBody>, Infallible> {
        let mock_response = self.0.lock()(&request);
        let (delay, body) = match mock_response {
            MockResponse::Text(body) => (Duration::ZERO, body),
            MockResponse::Typed(content_type, body) => {
                let mut response = text(body);
                response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
                return Ok(response);
            }
            MockResponse::Delayed(delay, body) => (delay, body),
            MockResponse::Panic => {
                return Ok(Response::builder()
                    .status(PANIC_STATUS)
                    .body(ChunkedBody::new([], BodyEnd::End))
                    .unwrap());
            }
            MockResponse::Status(status) => {
                let mut response = text("");
                *response.status_mut() = StatusCode::from_u16(status).unwrap();
                return Ok(response);
            }
            MockResponse::Hang => (Duration::from_secs(1_000_000), String::new()),
        };
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Ok(text(body))
    }
}

struct MockTransport(Arc<MockTargets>);

impl Transport for MockTransport {
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Box::pin(async move {
            let (client_io, server_io) = tokio::io::duplex(64 * 1024);
            let targets = self.0.clone();
            let service = service_fn(move |request| targets.clone().serve(request));
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(server_io), service),
            );
            let (mut sender, connection) =
                hyper::client::conn::http1::handshake(TokioIo::new(client_io)).await.unwrap();
            tokio::spawn(connection);
            let response = sender
                .send_request(request)
                .await
                .map_err(|error| TransportError::new(&error.to_string()))?;
            assert_ne!(response.status(), PANIC_STATUS, "intentional panic");
            Ok(response.map(Into::into))
        })
    }
}

/// Virtual time, with an offset that tests may change.
struct TestClock {
    start: Instant,
    offset: AtomicI64,
    /// How often the clock was read. The driver reads it whenever it wakes up.
    readings: AtomicI64,
}

impl Clock for TestClock {
    fn now_ms(&self) -> i64 {
        self.readings.fetch_add(1, Ordering::Relaxed);
        EPOCH + self.start.elapsed().as_millis() as i64 + self.offset.load(Ordering::Relaxed)
    }
}

/// Slots at a quarter of the interval, which may be denied.
#[derive(Default)]
struct QuarterPhaseSlots {
    denied: AtomicBool,
    requested: Mutex<Vec<(u64, SlotNumber)>>,
    network: Mutex<NetworkState>,
    /// How long a first scrape waits for admitted series.
    fetch_time: Mutex<Option<Duration>>,
    /// The targets of other jobs that have the same labels.
    continuing: Mutex<Vec<Arc<Target>>>,
    /// The targets whose predecessors were requested.
    successors: Mutex<Vec<StatelessTarget>>,
}

impl Slots for QuarterPhaseSlots {
    fn phase_ms(&self, _key: ClaimKey, interval_ms: u64) -> u64 {
        interval_ms / 4
    }

    fn begin(&self, key: ClaimKey, slot: SlotNumber) -> bool {
        self.requested.lock().push((key.0, slot));
        !self.denied.load(Ordering::Relaxed)
    }

    fn network_state(&self, _start: Instant, _end: Instant) -> NetworkState {
        *self.network.lock()
    }

    fn continuing_targets(&self, _target: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        self.continuing.lock().clone()
    }

    fn fetch_predecessor(&self, successor: StatelessTarget) {
        self.successors.lock().push(successor);
    }

    fn pending_admissions(&self, _source: u64) -> Option<crate::PendingAdmissions> {
        let fetch_time = (*self.fetch_time.lock())?;
        Some(Box::pin(tokio::time::sleep(fetch_time)))
    }
}

/// A job with its test dependencies.
struct Harness {
    engine: Engine,
    sink: Arc<MockQueue>,
    clock: Arc<TestClock>,
    slots: Arc<QuarterPhaseSlots>,
    deps: Dependencies,
}

fn config() -> Config {
    Config {
        job_name: "j".to_owned(),
        scrape_interval: Duration::from_secs(10),
        scrape_timeout: Duration::from_secs(5),
        ..Config::default()
    }
}

impl Harness {
    fn new(config: Config, handler: impl FnMut(&Request<Incoming>) -> MockResponse + Send + 'static) -> Self {
        let sink = Arc::new(MockQueue::default());
        let clock = Arc::new(TestClock {
            start: Instant::now(),
            offset: AtomicI64::new(0),
            readings: AtomicI64::new(0),
        });
        let slots = Arc::new(QuarterPhaseSlots::default());
        let deps = Dependencies {
            sink: sink.clone(),
            transport: Arc::new(MockTransport(Arc::new(MockTargets(Mutex::new(Box::new(handler)))))),
            slots: slots.clone(),
            clock: clock.clone(),
            metrics: Metrics::register(&Registry::new()).unwrap(),
        };
        Self { engine: Engine::start(config, deps.clone()).unwrap(), sink, clock, slots, deps }
    }

    /// Creates a job with one target that always returns the same body.
    fn with_target(body: &'static str) -> Self {
        let harness = Self::new(config(), move |_| respond(body));
        harness.engine.set_targets(vec![target("t")]);
        harness
    }

    /// Advances the time to this many seconds after the start.
    async fn advance_to(&self, seconds: f64) {
        tokio::time::sleep_until(self.clock.start + Duration::from_secs_f64(seconds)).await;
    }

    /// Returns the samples since the last call, one per line: name, labels except `instance` and `job`,
    /// seconds after the epoch, and value. Of the report series, only `up` is included.
    fn take_samples(&self) -> Vec<String> {
        let batches = self.sink.take();
        let mut lines = Vec::new();
        for (series, timestamp, value) in batches.iter().flat_map(Batch::iter) {
            if series.metric_name().starts_with("scrape_") && series.get("reason").is_none() {
                continue;
            }
            let hidden = ["__name__", "instance", "job"];
            let labels: String = series
                .iter()
                .filter(|(name, _)| !hidden.contains(name))
                .map(|(n, v)| format!(" {n}={v}"))
                .collect();
            let value = if is_stale(value) { "stale".to_owned() } else { value.to_string() };
            lines.push(format!(
                "{}{labels} @{} {value}",
                series.metric_name(),
                (timestamp - EPOCH) as f64 / 1000.0
            ));
        }
        lines
    }

    fn status(&self) -> crate::target::TargetStatus {
        self.engine.targets()[0].status()
    }
}

fn target(address: &str) -> Labels {
    [("__address__", address)].into_iter().collect()
}

fn key(address: &str) -> u64 {
    key_of(&target(address))
}

fn key_of(labels: &Labels) -> u64 {
    Target::new(labels, &config()).unwrap().key
}
