//! Measures the cost of receiving OTLP over HTTP and forwarding it without compression.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client as PooledClient;
use hyper_util::rt::TokioExecutor;
use proto::wire::{Reader, Value};
use proto::write;
use serde::Serialize;
use tokio::process::Command;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::http::{Handler, HttpResponse, LOOPBACK, Server, text};
use crate::process::{PortReservation, Process};
use crate::stats::ProcessStats;

/// Items per request: the default batch size of the SDKs.
const ITEMS_PER_REQUEST: u64 = 512;
/// The maximum number of items in flight, so that the pipeline is measured rather than the queue.
const MAX_IN_FLIGHT: u64 = 200_000;
/// The timeout for items in flight to arrive.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The load of spans or log records.
#[derive(Debug, Args)]
pub struct OtlpLoad {
    /// The number of items to send at maximum speed.
    #[arg(long, default_value_t = 20_000_000)]
    pub items: u64,
    /// Items per second in the steady phase that follows.
    #[arg(long, default_value_t = 100_000)]
    pub rate: u64,
    /// The duration of the steady phase, in seconds.
    #[arg(long, default_value_t = 15)]
    pub seconds: u64,
}

/// The measured cost.
#[derive(Debug, Serialize)]
pub struct OtlpMeasurement {
    agent: &'static str,
    case: &'static str,
    items_per_second_and_core: f64,
    cores_at_rate: f64,
    rss_mib_at_rate: u64,
    /// Excludes file-backed pages, such as the executable.
    anonymous_mib_at_rate: u64,
}

/// The signal and the processing applied to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtlpCase {
    /// Log records, unmodified.
    Logs,
    /// Log records that get an attribute.
    EditedLogs,
    /// Spans, unmodified.
    Spans,
}

impl OtlpCase {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Logs, Self::EditedLogs, Self::Spans];

    const fn name(self) -> &'static str {
        match self {
            Self::Logs => "logs",
            Self::EditedLogs => "logs, one attribute added",
            Self::Spans => "spans",
        }
    }

    const fn signal(self) -> &'static str {
        if matches!(self, Self::Spans) { "traces" } else { "logs" }
    }

    /// A request with items of 300 bytes.
    fn request(self) -> Bytes {
        let write_attribute = |field: u32, name: &str, value: &str, out: &mut Vec<u8>| {
            write::message(field, out, |out| {
                write::bytes(1, name.as_bytes(), out);
                write::message(2, out, |out| write::bytes(1, value.as_bytes(), out));
            });
        };
        let item = |number: u64, out: &mut Vec<u8>| {
            let is_span = self == Self::Spans;
            let time = 1_700_000_000_000_000_000 + number;
            if is_span {
                write::bytes(1, &(u128::from(number) << 64 | 7).to_be_bytes(), out);
                write::bytes(2, &(number + 1).to_be_bytes(), out);
                write::bytes(5, b"GET /api/v1/items", out);
                write::number(6, 2, out);
                write::fixed64(7, time, out);
                write::fixed64(8, time + 5_000_000, out);
            } else {
                write::fixed64(1, time, out);
                write::number(2, 9, out);
                write::bytes(3, b"INFO", out);
                write::message(5, out, |out| write::bytes(1, b"request handled within its time", out));
            }
            let field = if is_span { 9 } else { 6 };
            write_attribute(field, "http.request.method", "GET", out);
            write_attribute(field, "url.path", &format!("/api/v1/items/{}", number * 7919 % 100_000), out);
            write_attribute(field, "http.response.status_code", "200", out);
            write_attribute(field, "user_agent.original", "Mozilla/5.0 (X11; Linux x86_64)", out);
            write_attribute(field, "client.address", "192.0.2.17", out);
        };
        let mut out = Vec::new();
        write::message(1, &mut out, |out| {
            write::message(1, out, |out| {
                for (name, value) in
                    [("service.name", "shop"), ("host.name", "node-1"), ("service.version", "1.2")]
                {
                    write_attribute(1, name, value, out);
                }
            });
            write::message(2, out, |out| {
                write::message(1, out, |out| write::bytes(1, b"bench", out));
                (0..ITEMS_PER_REQUEST).for_each(|number| write::message(2, out, |out| item(number, out)));
            });
        });
        out.into()
    }
}

/// An agent that forwards OTLP data.
#[derive(Clone, Debug)]
pub struct OtlpAgent {
    name: &'static str,
    binary: PathBuf,
    /// Builds the configuration from the case, the listen port and the sink URL.
    configuration: fn(OtlpCase, u16, &str) -> String,
    arguments: fn(&Path, &str) -> Vec<String>,
}

impl OtlpAgent {
    /// The collector.
    #[must_use]
    pub fn collector(binary: &Path) -> Self {
        Self {
            name: "collector",
            binary: binary.to_owned(),
            configuration: alloy_configuration,
            arguments: |dir, file| {
                let storage = format!("--storage.path={}", dir.join("data").display());
                ["run", "--server.http.listen-addr=127.0.0.1:0", &storage, file].map(str::to_owned).to_vec()
            },
        }
    }

    /// OpenTelemetry's collector, with the receiver `otlp`, the exporter `otlphttp` and the processor
    /// `attributes`.
    #[must_use]
    pub fn otelcol(binary: &Path) -> Self {
        Self {
            name: "otelcol",
            binary: binary.to_owned(),
            configuration: otelcol_configuration,
            arguments: |_, file| vec!["--config".to_owned(), file.to_owned()],
        }
    }
}

fn alloy_configuration(case: OtlpCase, port: u16, sink: &str) -> String {
    let (signal, is_edited) = (case.signal(), case == OtlpCase::EditedLogs);
    let first_component =
        if is_edited { "otelcol.processor.attributes.a" } else { "otelcol.exporter.otlphttp.out" };
    let processor_block = format!(
        "otelcol.processor.attributes \"a\" {{\naction {{\nkey = \"env\"\nvalue = \"prod\"\naction = \"upsert\"\n}}\n\
         output {{\n{signal} = [otelcol.exporter.otlphttp.out.input]\n}}\n}}\n"
    );
    format!(
        "otelcol.receiver.otlp \"in\" {{\nhttp {{\nendpoint = \"127.0.0.1:{port}\"\n}}\noutput {{\n{signal} = [{first_component}.input]\n}}\n}}\n\
         {}otelcol.exporter.otlphttp \"out\" {{\nclient {{\nendpoint = \"{sink}\"\ncompression = \"none\"\n}}\n}}\n",
        if is_edited { processor_block } else { String::new() }
    )
}

fn otelcol_configuration(case: OtlpCase, port: u16, sink: &str) -> String {
    let processors = if case == OtlpCase::EditedLogs { "[attributes]" } else { "[]" };
    format!(
        "receivers: {{otlp: {{protocols: {{http: {{endpoint: \"127.0.0.1:{port}\"}}}}}}}}\n\
         processors: {{attributes: {{actions: [{{key: env, value: prod, action: upsert}}]}}}}\n\
         exporters: {{otlphttp: {{endpoint: \"{sink}\", compression: none}}}}\n\
         service:\n  telemetry: {{metrics: {{level: none}}}}\n  pipelines:\n    \
         {}: {{receivers: [otlp], processors: {processors}, exporters: [otlphttp]}}\n",
        case.signal()
    )
}

/// Counts the received items.
#[derive(Default)]
struct Sink(AtomicU64);

impl Handler for Sink {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        self.0.fetch_add(count_items(&body, 0), Ordering::Relaxed);
        text(StatusCode::OK, "")
    }
}

/// Counts items by descending through request, resource and scope. Items are field 2 of a scope.
fn count_items(content: &[u8], depth: usize) -> u64 {
    let (mut rest, mut items) = (Reader::new(content), 0);
    let expected = if depth == 0 { 1 } else { 2 };
    while let Ok(Some((number, value))) = rest.field() {
        if let (true, Value::Bytes(inner)) = (number == expected, value) {
            items += if depth == 2 { 1 } else { count_items(inner.rest(), depth + 1) };
        }
    }
    items
}

struct Driver {
    process: Process,
    client: PooledClient<hyper_util::client::legacy::connect::HttpConnector, Full<Bytes>>,
    url: String,
    body: Bytes,
    sink: Arc<Sink>,
    sent: u64,
}

impl Driver {
    fn stats(&self) -> Result<ProcessStats, String> {
        ProcessStats::read(self.process.pid()).map_err(|error| error.to_string())
    }

    async fn post(&mut self) -> Result<(), String> {
        let request = Request::post(&self.url).header(header::CONTENT_TYPE, "application/x-protobuf");
        let request = request.body(Full::new(self.body.clone())).map_err(|error| error.to_string())?;
        let response = self.client.request(request).await.map_err(|error| error.to_string())?;
        if response.status() != StatusCode::OK {
            return Err(format!("status {}: {}", response.status(), self.process.log_tail()));
        }
        self.sent += ITEMS_PER_REQUEST;
        Ok(())
    }

    fn in_flight(&self) -> u64 {
        self.sent.saturating_sub(self.sink.0.load(Ordering::Relaxed))
    }

    async fn wait_for_in_flight(&self, max: u64) -> Result<(), String> {
        let started = Instant::now();
        while self.in_flight() > max {
            if started.elapsed() > DELIVERY_TIMEOUT {
                return Err(format!(
                    "{} items did not arrive: {}",
                    self.in_flight(),
                    self.process.log_tail()
                ));
            }
            sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }
}

/// Measures an agent that forwards items to a counting sink.
///
/// # Errors
///
/// Fails if the agent does not run or does not send all items.
pub async fn measure_otlp(
    agent: &OtlpAgent,
    case: OtlpCase,
    load: &OtlpLoad,
) -> Result<OtlpMeasurement, String> {
    let io_error = |error: std::io::Error| error.to_string();
    let dir = tempfile::tempdir().map_err(io_error)?;
    let sink = Arc::new(Sink::default());
    let server = Server::bind(LOOPBACK, sink.clone()).await.map_err(io_error)?;
    let port = PortReservation::reserve().map_err(|error| error.to_string())?.number();
    let file = dir.path().join("configuration");
    let configuration = (agent.configuration)(case, port, &format!("http://{}", server.address()));
    std::fs::write(&file, configuration).map_err(io_error)?;
    let mut command = Command::new(&agent.binary);
    command.args((agent.arguments)(dir.path(), &file.display().to_string()));
    let process = Process::spawn(agent.name, command, &dir.path().join("output"));
    let process = process.map_err(|error| error.to_string())?;
    let url = format!("http://127.0.0.1:{port}/v1/{}", case.signal());
    let client = PooledClient::builder(TokioExecutor::new()).build_http();
    let mut driver = Driver { process, client, url, body: case.request(), sink, sent: 0 };
    let started = Instant::now();
    while let Err(error) = driver.post().await {
        if started.elapsed() > Duration::from_secs(30) {
            return Err(format!("{}: {error}: {}", agent.name, driver.process.log_tail()));
        }
        sleep(Duration::from_millis(50)).await;
    }

    eprintln!("{}, {}: {} items", agent.name, case.name(), load.items);
    let before = driver.stats()?;
    while driver.sent < load.items {
        driver.post().await?;
        driver.wait_for_in_flight(MAX_IN_FLIGHT).await?;
    }
    driver.wait_for_in_flight(0).await?;
    let after_burst = driver.stats()?;

    eprintln!("{}, {}: {} per second for {} s", agent.name, case.name(), load.rate, load.seconds);
    let requests = load.rate / ITEMS_PER_REQUEST;
    let mut ticks = interval(Duration::from_secs(1) / requests.max(1) as u32);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for _ in 0..requests * load.seconds {
        ticks.tick().await;
        driver.post().await?;
    }
    driver.wait_for_in_flight(0).await?;
    let after = driver.stats()?;
    Ok(OtlpMeasurement {
        agent: agent.name,
        case: case.name(),
        items_per_second_and_core: (load.items as f64 / (after_burst.cpu_seconds - before.cpu_seconds))
            .round(),
        cores_at_rate: (after.cpu_seconds - after_burst.cpu_seconds) / load.seconds as f64,
        rss_mib_at_rate: after.rss_bytes >> 20,
        anonymous_mib_at_rate: after.anonymous_bytes >> 20,
    })
}
