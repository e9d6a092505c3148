//! Measures the cost of consuming log records from Kafka and exporting them with OTLP.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use futures_util::future::join_all;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client as PooledClient;
use hyper_util::rt::TokioExecutor;
use loadtest::stats::ProcessStats;
use otlp::{Kind, Part, RequestWriter, ScopeGroupWriter, Severity, Telemetry};
use process_kit::http::{Handler, HttpResponse, LOOPBACK, Server, text};
use process_kit::port::PortReservation;
use process_kit::process::{Process, Signal};
use serde::Serialize;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::report::{MIB, Report, ReportOptions};

/// Items per request: the default batch size of the SDKs.
const ITEMS_PER_REQUEST: u64 = 512;
/// The maximum number of items in flight, so that the pipeline is measured rather than the queue.
const MAX_IN_FLIGHT: u64 = 50_000;
/// The timeout for items in flight to arrive.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time after the steady phase within which its items must arrive.
const FLUSH_TIME: Duration = Duration::from_secs(1);
/// The timeout for an agent to accept its first request.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of requests in the backlog that a Kafka consumer catches up with.
const BACKLOG_REQUESTS: u64 = 1000;
/// The number of backlogs whose median is reported. A new broker's JVM compiles its code during the first
/// ones, which would slow only the agent that is measured first.
const BACKLOG_ROUNDS: usize = 7;

/// With fewer brokers, a client that waits for all of them in each round looks faster than it is.
const MIN_KAFKA_BROKERS: usize = 3;

/// The load of log records.
#[derive(Debug, Args)]
pub struct KafkaLoad {
    /// The duration of the phase at maximum speed, in seconds.
    #[arg(long, default_value_t = 5)]
    burst_seconds: u64,
    /// Items per second in the steady phase that follows.
    #[arg(long, default_value_t = 20_000)]
    rate: u64,
    /// The duration of the steady phase, in seconds.
    #[arg(long, default_value_t = 15)]
    seconds: u64,
    /// A broker of a running Kafka cluster. The cluster must have at least three brokers, and create topics
    /// with a partition on each, as `tests/compat/servers/kafka-cluster` does.
    #[arg(long, value_name = "HOST:PORT")]
    broker: String,
}

/// The measured cost.
#[derive(Debug, Serialize)]
struct KafkaMeasurement {
    agent: String,
    /// The CPU time per item at maximum speed.
    cpu_us_per_item: f64,
    /// The median time to consume a backlog.
    backlog_us_per_item: f64,
    cores_at_rate: f64,
    rss_bytes_at_rate: u64,
    /// Excludes file-backed pages, such as the executable.
    anonymous_bytes_at_rate: u64,
    /// The fraction of the steady phase's items that arrived in time.
    delivered: f64,
}

/// A request with items of 300 bytes.
fn request() -> Bytes {
    let mut out = Vec::new();
    RequestWriter::new(&mut out).resource_group(|group| {
        group.resource(|resource| {
            resource.attribute("service.name", &"shop".into());
            resource.attribute("host.name", &"node-1".into());
            resource.attribute("service.version", &"1.2".into());
        });
        group.scope_group(|group| {
            group.scope(|scope| scope.name("bench"));
            (0..ITEMS_PER_REQUEST).for_each(|number| write_record(number, group));
        });
    });
    out.into()
}

fn write_record(number: u64, group: &mut ScopeGroupWriter<'_>) {
    let time = 1_700_000_000_000_000_000 + number;
    let path = format!("/api/v1/items/{}", number * 7919 % 100_000);
    let attributes = [
        ("http.request.method", "GET"),
        ("url.path", &path),
        ("http.response.status_code", "200"),
        ("user_agent.original", "Mozilla/5.0 (X11; Linux x86_64)"),
        ("client.address", "192.0.2.17"),
    ];

    group.log_record(|record| {
        record.time(time);
        record.severity(Severity::INFO);
        record.severity_text("INFO");
        record.body(&"request handled within its time".into());
        attributes.into_iter().for_each(|(key, value)| record.attribute(key, &value.into()));
    });
}

/// An agent that consumes from Kafka.
#[derive(Clone, Debug)]
pub struct KafkaAgent {
    name: &'static str,
    binary: PathBuf,
    /// Builds the configuration of a Kafka consumer from the broker, the topic and the sink URL.
    configuration: fn(&str, &str, &str) -> String,
    /// Builds the arguments from the agent's directory, its configuration file and a free port.
    arguments: fn(&Path, &str, u16) -> Vec<String>,
}

impl KafkaAgent {
    /// The collector.
    #[must_use]
    pub fn collector(binary: &Path) -> Self {
        Self {
            name: "collector",
            binary: binary.to_owned(),
            configuration: alloy_configuration,
            arguments: run_arguments,
        }
    }

    /// Grafana Alloy, with the same configuration.
    #[must_use]
    pub fn alloy(binary: &Path) -> Self {
        Self {
            name: "Alloy",
            arguments: |dir, file, port| {
                [run_arguments(dir, file, port), vec!["--disable-reporting".to_owned()]].concat()
            },
            ..Self::collector(binary)
        }
    }

    /// The OpenTelemetry Collector, with the receiver `kafka` and the exporter `otlp_http`.
    #[must_use]
    pub fn otelcol(binary: &Path) -> Self {
        Self {
            name: "otelcol",
            binary: binary.to_owned(),
            configuration: otelcol_configuration,
            arguments: |_, file, _| vec!["--config".to_owned(), file.to_owned()],
        }
    }
}

fn run_arguments(dir: &Path, file: &str, port: u16) -> Vec<String> {
    vec![
        "run".to_owned(),
        format!("--server.http.listen-addr=127.0.0.1:{port}"),
        format!("--storage.path={}", dir.join("data").display()),
        file.to_owned(),
    ]
}

fn alloy_configuration(broker: &str, topic: &str, sink: &str) -> String {
    format!(
        "otelcol.receiver.kafka \"in\" {{\nbrokers = [\"{broker}\"]\nprotocol_version = \"2.4.0\"\n\
         group_id = \"{topic}\"\ninitial_offset = \"earliest\"\nsession_timeout = \"60s\"\n\
         logs {{\ntopics = [\"{topic}\"]\n}}\n\
         output {{\nlogs = [otelcol.exporter.otlphttp.out.input]\n}}\n}}\n\
         otelcol.exporter.otlphttp \"out\" {{\n\
         client {{\nendpoint = \"{sink}\"\ncompression = \"none\"\n}}\n}}\n"
    )
}

fn otelcol_configuration(broker: &str, topic: &str, sink: &str) -> String {
    format!(
        "receivers: {{kafka: {{brokers: [\"{broker}\"], group_id: {topic}, initial_offset: earliest, \
         session_timeout: 60s, logs: {{topics: [{topic}]}}}}}}\n\
         exporters: {{otlp_http: {{endpoint: \"{sink}\", compression: none}}}}\n\
         service:\n  telemetry: {{metrics: {{level: none}}}}\n  pipelines:\n    \
         logs: {{receivers: [kafka], exporters: [otlp_http]}}\n"
    )
}

/// Starts a collector that writes the logs that it receives on `port` to all partitions of a topic. It
/// responds to a request when a broker has stored it.
fn start_producer(
    collector: &Path,
    dir: &Path,
    [port, admin_port]: [u16; 2],
    broker: &str,
    topic: &str,
) -> Result<Process, String> {
    let configuration = format!(
        "otelcol.receiver.otlp \"in\" {{\nhttp {{\nendpoint = \"127.0.0.1:{port}\"\n}}\n\
         output {{\nlogs = [otelcol.exporter.kafka.out.input]\n}}\n}}\n\
         otelcol.exporter.kafka \"out\" {{\nbrokers = [\"{broker}\"]\nprotocol_version = \"2.4.0\"\n\
         logs {{\ntopic = \"{topic}\"\n}}\nsending_queue {{\nwait_for_result = true\n}}\n\
         producer {{\nlinger = \"0s\"\n}}\nrecord_partitioner {{\nround_robin = true\n}}\n}}\n\
         prometheus.exporter.kafka \"cluster\" {{\nkafka_uris = [\"{broker}\"]\n\
         topics_filter_regex = \"^{topic}$\"\n}}\n"
    );
    let (dir, file) = (dir.join("producer"), dir.join("producer.alloy"));
    std::fs::write(&file, configuration).map_err(|error| error.to_string())?;
    let mut command = Command::new(collector);
    command.args(run_arguments(&dir, &file.display().to_string(), admin_port));
    Process::spawn("producer", command, &dir.with_extension("log")).map_err(|error| error.to_string())
}

/// Counts the received items.
#[derive(Default)]
struct Sink(AtomicU64);

impl Handler for Sink {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        self.0.fetch_add(count_items(body), Ordering::Relaxed);
        text(StatusCode::OK, "")
    }
}

/// Counts the log records of a request. Validating it would take CPU time from the measured agent.
fn count_items(request: Bytes) -> u64 {
    let telemetry = Telemetry::from_part(Kind::Logs, Part { bytes: request, ..Part::default() });
    telemetry.scopes().flat_map(|scope| scope.encoded_items()).count() as u64
}

/// A running agent with its client and sink. Dropping it kills the agent.
struct Driver {
    process: Process,
    client: PooledClient<hyper_util::client::legacy::connect::HttpConnector, Full<Bytes>>,
    url: String,
    body: Bytes,
    sink: Arc<Sink>,
    sent: u64,
    backlog_us_per_item: f64,
    _producer: Process,
    _server: Server,
    _dir: TempDir,
}

impl Driver {
    /// Starts an agent and waits until it has forwarded one request. `collector` is the Kafka producer.
    async fn start(agent: &KafkaAgent, load: &KafkaLoad, collector: &Path) -> Result<Self, String> {
        let io_error = |error: std::io::Error| error.to_string();
        let dir = tempfile::tempdir().map_err(io_error)?;
        let sink = Arc::new(Sink::default());
        let server = Server::bind(LOOPBACK, sink.clone()).await.map_err(io_error)?;
        let reserve = || PortReservation::reserve().map_err(io_error);
        let reservations = [reserve()?, reserve()?, reserve()?];
        let [port, admin_port, producer_port] = reservations.each_ref().map(PortReservation::number);
        let file = dir.path().join("configuration");
        let sink_url = format!("http://{}", server.address());
        let topic = format!("bench-{}-{port}", std::process::id());
        let producer = start_producer(collector, dir.path(), [port, producer_port], &load.broker, &topic)?;
        let configuration = (agent.configuration)(&load.broker, &topic, &sink_url);
        std::fs::write(&file, configuration).map_err(io_error)?;
        let mut command = Command::new(&agent.binary);
        command.args((agent.arguments)(dir.path(), &file.display().to_string(), admin_port));
        let process = Process::spawn(agent.name, command, &dir.path().join("output"));
        let mut driver = Self {
            process: process.map_err(|error| error.to_string())?,
            client: PooledClient::builder(TokioExecutor::new()).build_http(),
            url: format!("http://127.0.0.1:{port}/v1/logs"),
            body: request(),
            sink,
            sent: 0,
            backlog_us_per_item: 0.0,
            _producer: producer,
            _server: server,
            _dir: dir,
        };
        let started = Instant::now();
        while let Err(error) = driver.post().await {
            if driver.process.exit_status().is_some() || started.elapsed() > READY_TIMEOUT {
                let log = driver.process.log_tail();
                return Err(format!("the agent did not start\n{error}; log tail:\n{log}"));
            }
            sleep(Duration::from_millis(50)).await;
        }
        driver.wait_for_in_flight(0).await?;
        driver.check_brokers(producer_port).await?;
        Ok(driver)
    }

    /// Checks that the topic is spread over enough brokers, with the exporter of the producer.
    async fn check_brokers(&self, producer_port: u16) -> Result<(), String> {
        let path = "api/v0/component/prometheus.exporter.kafka.cluster/metrics";
        let url = format!("http://127.0.0.1:{producer_port}/{path}");
        let request = Request::get(url).body(Full::default()).map_err(|error| error.to_string())?;
        let response = self.client.request(request).await.map_err(|error| error.to_string())?;
        let body = response.into_body().collect().await.map_err(|error| error.to_string())?.to_bytes();

        let page = String::from_utf8_lossy(&body);
        let samples = page.lines().filter(|line| line.starts_with("kafka_topic_partition_leader{"));
        let leaders: BTreeSet<&str> = samples.filter_map(|line| line.rsplit(' ').next()).collect();
        if leaders.len() < MIN_KAFKA_BROKERS {
            return Err(format!(
                "the topic is on {} brokers, but the benchmark needs {MIN_KAFKA_BROKERS}; start a \
                 cluster with tests/compat/servers/kafka-cluster",
                leaders.len()
            ));
        }
        Ok(())
    }

    fn stats(&self) -> Result<ProcessStats, String> {
        ProcessStats::read(self.process.pid()).map_err(|error| error.to_string())
    }

    async fn post(&mut self) -> Result<(), String> {
        let request = Request::post(&self.url).header(header::CONTENT_TYPE, "application/x-protobuf");
        let request = request.body(Full::new(self.body.clone())).map_err(|error| error.to_string())?;
        let response = self.client.request(request).await.map_err(|error| error.to_string())?;
        if response.status() != StatusCode::OK {
            return Err(format!("status {}; log tail:\n{}", response.status(), self.process.log_tail()));
        }
        self.sent += ITEMS_PER_REQUEST;
        Ok(())
    }

    /// Measures the median of [`BACKLOG_ROUNDS`] backlogs, and logs each of them to expose the spread.
    async fn measure_backlogs(&mut self) -> Result<(), String> {
        let mut rounds = Vec::new();
        for _ in 0..BACKLOG_ROUNDS {
            rounds.push(self.consume_backlog().await?);
        }
        eprintln!("{}: the backlogs took {rounds:.2?}", self.process.name());

        rounds.sort_unstable();
        let median = rounds[BACKLOG_ROUNDS / 2];
        let items = BACKLOG_REQUESTS * ITEMS_PER_REQUEST;
        self.backlog_us_per_item = median.as_secs_f64() * 1e6 / items as f64;
        Ok(())
    }

    /// Fills the topic while the agent is suspended, and returns how long it takes to catch up.
    async fn consume_backlog(&mut self) -> Result<Duration, String> {
        self.process.signal(Signal::Pause);
        for _ in 0..BACKLOG_REQUESTS {
            self.post().await?;
        }

        let started = Instant::now();
        self.process.signal(Signal::Resume);
        self.wait_for_in_flight(0).await?;
        Ok(started.elapsed())
    }

    fn in_flight(&self) -> u64 {
        self.sent.saturating_sub(self.sink.0.load(Ordering::Relaxed))
    }

    async fn wait_for_in_flight(&self, max: u64) -> Result<(), String> {
        let started = Instant::now();
        while self.in_flight() > max {
            if started.elapsed() > DELIVERY_TIMEOUT {
                return Err(format!(
                    "{} items did not arrive; log tail:\n{}",
                    self.in_flight(),
                    self.process.log_tail()
                ));
            }
            sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }
}

/// Starts an agent and sends items at maximum speed. Returns the agent and its CPU microseconds per item.
async fn measure_burst(
    agent: &KafkaAgent,
    load: &KafkaLoad,
    collector: &Path,
) -> Result<(Driver, f64), String> {
    eprintln!("{}: maximum speed for {} s", agent.name, load.burst_seconds);
    let mut driver = Driver::start(agent, load, collector).await?;
    driver.measure_backlogs().await?;
    let (before, sent_before, started) = (driver.stats()?, driver.sent, Instant::now());
    while started.elapsed() < Duration::from_secs(load.burst_seconds) {
        driver.post().await?;
        driver.wait_for_in_flight(MAX_IN_FLIGHT).await?;
    }
    driver.wait_for_in_flight(0).await?;
    let cpu_seconds = driver.stats()?.cpu_seconds - before.cpu_seconds;
    let cpu_us_per_item = cpu_seconds * 1e6 / (driver.sent - sent_before) as f64;
    Ok((driver, cpu_us_per_item))
}

/// Sends items at the steady rate to an agent that has completed [`measure_burst`].
async fn measure_steady(
    burst: Result<(Driver, f64), String>,
    load: &KafkaLoad,
) -> Result<KafkaMeasurement, String> {
    let (mut driver, cpu_us_per_item) = burst?;
    let (before, sent_before) = (driver.stats()?, driver.sent);
    let expected = (load.rate * load.seconds).div_ceil(ITEMS_PER_REQUEST) * ITEMS_PER_REQUEST;
    let mut ticks = interval(Duration::from_secs_f64(ITEMS_PER_REQUEST as f64 / load.rate.max(1) as f64));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let deadline = Instant::now() + Duration::from_secs(load.seconds) + FLUSH_TIME;
    while driver.sent - sent_before < expected && Instant::now() < deadline {
        ticks.tick().await;
        driver.post().await?;
    }
    while driver.in_flight() > 0 && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
    let after = driver.stats()?;
    let delivered = (driver.sent - sent_before).saturating_sub(driver.in_flight());
    Ok(KafkaMeasurement {
        agent: driver.process.name().to_owned(),
        cpu_us_per_item,
        backlog_us_per_item: driver.backlog_us_per_item,
        cores_at_rate: (after.cpu_seconds - before.cpu_seconds) / load.seconds as f64,
        rss_bytes_at_rate: after.rss_bytes,
        anonymous_bytes_at_rate: after.anonymous_bytes,
        delivered: delivered as f64 / expected as f64,
    })
}

/// Measures agents that forward items to counting sinks. The phase at maximum speed saturates the CPU, so the
/// agents run it one after the other. They run the steady phase concurrently. The first agent must be
/// the collector, which also serves as the Kafka producer.
pub async fn compare_kafka(agents: &[KafkaAgent], load: &KafkaLoad, options: &ReportOptions) -> Report {
    let labels = agents.iter().map(|agent| options.label(agent.name, &agent.binary)).collect();
    let mut report = Report::new(format!("Logs from Kafka, {ITEMS_PER_REQUEST} items per request"), labels);
    let mut bursts = Vec::new();
    for agent in agents {
        bursts.push(measure_burst(agent, load, &agents[0].binary).await);
    }

    let rate = load.rate;
    eprintln!("{rate} items per second for {} s", load.seconds);
    let results = join_all(bursts.into_iter().map(|burst| measure_steady(burst, load))).await;
    report.record("Logs from Kafka", &results);
    report.cost("Time per item of a backlog (µs)", &results, |result| result.backlog_us_per_item);
    report.cost("CPU per item (µs)", &results, |result| result.cpu_us_per_item);
    report.cost(&format!("Cores at {rate} items/s"), &results, |result| result.cores_at_rate);
    report.cost("RSS (MiB)", &results, |result| result.rss_bytes_at_rate as f64 / MIB);
    report.delivery("Items delivered", &results, 1.0, |result| result.delivered);
    report
}
