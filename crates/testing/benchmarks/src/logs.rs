//! Measures the cost of tailing log files in the container runtime format.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use futures_util::future::join_all;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use loadtest::local_cluster::metric_sum;
use loadtest::stats::ProcessStats;
use parking_lot::Mutex;
use process_kit::http::{Client, Handler, HttpResponse, LOOPBACK, Server, text};
use process_kit::port::PortReservation;
use process_kit::process::Process;
use serde::Serialize;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::sleep;

use super::report::{MIB, Report, ReportOptions};

/// The timeout for an agent to read the existing lines.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// The idle time after which an agent is considered done. Agents discover new files every second.
const IDLE_TIME: Duration = Duration::from_secs(4);
/// The time for an agent to send the last lines of the steady phase.
const FLUSH_TIME: Duration = Duration::from_secs(3);

/// The log load: a backlog of existing lines, then a steady rate, then many idle files.
#[derive(Debug, Args)]
pub struct LogLoad {
    /// The number of existing lines.
    #[arg(long, default_value_t = 2_000_000)]
    pub lines: usize,
    /// The number of log files.
    #[arg(long, default_value_t = 100)]
    pub files: usize,
    /// Lines written per second.
    #[arg(long, default_value_t = 10_000)]
    pub rate: usize,
    /// The duration of the steady phase, in seconds.
    #[arg(long, default_value_t = 20)]
    pub seconds: usize,
    /// The number of idle files.
    #[arg(long, default_value_t = 10_000)]
    pub quiet: usize,
}

/// The measured cost.
#[derive(Debug, Serialize)]
struct LogMeasurement {
    agent: &'static str,
    /// The CPU time per line of the backlog, including startup.
    cpu_us_per_line: f64,
    peak_rss_bytes: u64,
    cores_at_rate: f64,
    rss_bytes_at_rate: u64,
    /// Excludes file-backed pages, such as the executable.
    anonymous_bytes_at_rate: u64,
    rss_bytes_per_quiet_file: u64,
    /// The lowest fraction of a phase's lines that the agent had sent at the end of that phase.
    delivered: f64,
}

/// Files with lines of 200 bytes on average.
struct LogFiles {
    writers: Vec<BufWriter<File>>,
    written: usize,
}

impl LogFiles {
    fn write(&mut self, lines: usize) -> std::io::Result<()> {
        let files = self.writers.len();
        for number in self.written..self.written + lines {
            let (minute, second, nanos) =
                (number / 6_000_000 % 60, number / 100_000 % 60, number % 100_000 * 10_000);
            writeln!(
                self.writers[number % files],
                "2026-01-02T03:{minute:02}:{second:02}.{nanos:09}Z stdout F {{\"level\":\"info\",\"path\":\"/api/v1/items/{}\",\
                 \"status\":200,\"bytes\":{},\"agent\":\"Mozilla/5.0 (X11; Linux x86_64; rv:144.0)\",\"request\":\"{:016x}\"}}",
                number * 7919 % 100_000,
                number * 31 % 50_000,
                number.wrapping_mul(0x9e37_79b9_7f4a_7c15),
            )?;
        }
        self.written += lines;
        self.writers.iter_mut().try_for_each(BufWriter::flush)
    }
}

/// A program that reads log files and sends their lines.
#[derive(Clone, Debug)]
pub struct LogAgent {
    name: &'static str,
    binary: PathBuf,
    ready_path: &'static str,
    /// Its counter of the lines that it has sent.
    sent_metric: &'static str,
    arguments: fn(&LogJob) -> std::io::Result<Vec<String>>,
}

/// The parameters of a benchmark job.
#[derive(Debug)]
struct LogJob {
    /// The agent's own directory.
    dir: PathBuf,
    /// The files to read.
    glob: String,
    /// The port on 127.0.0.1 for its own HTTP server.
    port: u16,
    /// The base URL of the sink.
    sink: String,
}

impl LogAgent {
    /// The collector.
    #[must_use]
    pub fn collector(binary: &Path) -> Self {
        Self {
            name: "collector",
            binary: binary.to_owned(),
            ready_path: "/-/ready",
            sent_metric: "loki_write_sent_entries_total",
            arguments: run_arguments,
        }
    }

    /// Grafana Alloy, with the same configuration.
    #[must_use]
    pub fn alloy(binary: &Path) -> Self {
        let arguments =
            |job: &LogJob| Ok([run_arguments(job)?, vec!["--disable-reporting".to_owned()]].concat());
        Self { name: "Alloy", arguments, ..Self::collector(binary) }
    }

    /// VictoriaLogs' vlagent, with the flags from its `-help` (1.52). It sends lines unparsed, because it
    /// parses the container runtime format only in files discovered through Kubernetes.
    #[must_use]
    pub fn vlagent(binary: &Path) -> Self {
        Self {
            name: "vlagent",
            binary: binary.to_owned(),
            ready_path: "/health",
            sent_metric: "vlagent_remotewrite_block_size_rows_sum",
            arguments: |job| {
                Ok(vec![
                    format!("-fileCollector.glob={}", job.glob),
                    "-fileCollector.refreshInterval=1s".to_owned(),
                    format!("-remoteWrite.url={}/insert/native", job.sink),
                    format!("-tmpDataPath={}", job.dir.join("data").display()),
                    format!("-httpListenAddr=127.0.0.1:{}", job.port),
                ])
            },
        }
    }
}

fn run_arguments(job: &LogJob) -> std::io::Result<Vec<String>> {
    let file = job.dir.join("config.alloy");
    std::fs::write(&file, alloy_configuration(job))?;
    Ok(vec![
        "run".to_owned(),
        format!("--server.http.listen-addr=127.0.0.1:{}", job.port),
        format!("--storage.path={}", job.dir.join("data").display()),
        file.display().to_string(),
    ])
}

fn alloy_configuration(job: &LogJob) -> String {
    format!(
        "loki.source.file \"in\" {{\ntargets = [{{__path__ = \"{}\", job = \"bench\"}}]\n\
         forward_to = [loki.process.cri.receiver]\nfile_match {{\nenabled = true\nsync_period = \"1s\"\n}}\n}}\n\
         loki.process \"cri\" {{\nforward_to = [loki.write.out.receiver]\nstage.cri {{ }}\n}}\n\
         loki.write \"out\" {{\nendpoint {{\nurl = \"{}/loki/api/v1/push\"\n}}\n}}\n",
        job.glob, job.sink
    )
}

/// Accepts every request and records the time of the last one.
#[derive(Default)]
struct Sink(Mutex<Option<Instant>>);

impl Handler for Sink {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let mut body = request.into_body();
        while let Some(Ok(_)) = body.frame().await {}
        *self.0.lock() = Some(Instant::now());
        text(StatusCode::NO_CONTENT, "")
    }
}

/// A running agent and its sink. Dropping it kills the agent.
struct RunningAgent {
    process: Process,
    port: u16,
    sent_metric: &'static str,
    sink: Arc<Sink>,
    _server: Server,
    _dir: TempDir,
}

impl RunningAgent {
    async fn start(agent: &LogAgent, glob: String) -> Result<Self, String> {
        let io_error = |error: std::io::Error| error.to_string();
        let dir = tempfile::tempdir().map_err(io_error)?;
        let sink = Arc::new(Sink::default());
        let server = Server::bind(LOOPBACK, sink.clone()).await.map_err(io_error)?;
        let reservation = PortReservation::reserve().map_err(io_error)?;
        let port = reservation.number();
        let job =
            LogJob { dir: dir.path().to_owned(), glob, port, sink: format!("http://{}", server.address()) };
        let mut command = Command::new(&agent.binary);
        command.args((agent.arguments)(&job).map_err(io_error)?);
        let process = Process::spawn(agent.name, command, &job.dir.join("output"));
        let process = process.map_err(|error| error.to_string())?;
        let ready = format!("http://127.0.0.1:{port}{}", agent.ready_path);
        process.wait_until_ready(&ready, Duration::from_secs(30)).await.map_err(|error| error.to_string())?;
        Ok(Self { process, port, sent_metric: agent.sent_metric, sink, _server: server, _dir: dir })
    }

    fn stats(&self) -> Result<ProcessStats, String> {
        ProcessStats::read(self.process.pid()).map_err(|error| error.to_string())
    }

    /// Waits until the sink has received a request after `started` and is idle. Returns the agent's resource
    /// usage at the last request. The agent is not polled meanwhile, because rendering metrics for 10,000
    /// files costs more than reading them.
    async fn wait_until_idle(&self, started: Instant) -> Result<ProcessStats, String> {
        let (mut last_request, mut stats) = (started, self.stats()?);
        while last_request == started || last_request.elapsed() < IDLE_TIME {
            if started.elapsed() > READ_TIMEOUT {
                return Err(format!(
                    "the agent sent nothing or did not finish in time; log tail:\n{}",
                    self.process.log_tail()
                ));
            }
            sleep(Duration::from_millis(100)).await;
            if let Some(last) = self.sink.0.lock().filter(|last| *last > last_request) {
                (last_request, stats) = (last, self.stats()?);
            }
        }
        Ok(stats)
    }

    /// Returns the total number of sent lines from the agent's metrics. The sink cannot count them, because
    /// vlagent uses its own format.
    async fn sent_lines(&self) -> Result<f64, String> {
        let client = Client::new(Duration::from_secs(10));
        let metrics = client.get(&format!("http://127.0.0.1:{}/metrics", self.port)).await;
        let (_, metrics) = metrics.map_err(|error| error.to_string())?;
        Ok(metric_sum(&String::from_utf8_lossy(&metrics), self.sent_metric).unwrap_or_default())
    }
}

/// An agent between two phases.
struct Run {
    agent: RunningAgent,
    /// The agent's resource usage at the last reading.
    stats: ProcessStats,
    measurement: LogMeasurement,
}

impl Run {
    /// Starts an agent and measures it while it reads the existing lines.
    async fn read_backlog(agent: &LogAgent, glob: String, lines: usize) -> Result<Self, String> {
        eprintln!("{}: reading {lines} lines", agent.name);
        let started = Instant::now();
        let running = RunningAgent::start(agent, glob).await?;
        let stats = running.wait_until_idle(started).await?;
        let sent = running.sent_lines().await?;
        let measurement = LogMeasurement {
            agent: agent.name,
            cpu_us_per_line: stats.cpu_seconds * 1e6 / sent,
            peak_rss_bytes: stats.peak_rss_bytes,
            cores_at_rate: 0.0,
            rss_bytes_at_rate: 0,
            anonymous_bytes_at_rate: 0,
            rss_bytes_per_quiet_file: 0,
            delivered: (sent / lines as f64).min(1.0),
        };
        Ok(Self { agent: running, stats, measurement })
    }

    fn with_current_stats(self) -> Result<Self, String> {
        Ok(Self { stats: self.agent.stats()?, ..self })
    }

    /// Records the cost of the steady phase, whose lines `phase` have just been written.
    async fn finish_steady(mut self, seconds: f64, phase: Range<usize>) -> Result<Self, String> {
        let before = std::mem::replace(&mut self.stats, self.agent.stats()?);
        self.measurement.cores_at_rate = (self.stats.cpu_seconds - before.cpu_seconds) / seconds;
        self.measurement.rss_bytes_at_rate = self.stats.rss_bytes;
        self.measurement.anonymous_bytes_at_rate = self.stats.anonymous_bytes;
        sleep(FLUSH_TIME).await;
        self.check_delivery(phase).await?;
        Ok(self)
    }

    /// Records the cost of the idle files, which were written after `started` and contain the lines `phase`.
    async fn finish_quiet(mut self, started: Instant, phase: Range<usize>) -> Result<LogMeasurement, String> {
        if !phase.is_empty() {
            self.agent.wait_until_idle(started).await?;
            let growth = self.agent.stats()?.rss_bytes.saturating_sub(self.stats.rss_bytes);
            self.measurement.rss_bytes_per_quiet_file = growth / phase.len() as u64;
            self.check_delivery(phase).await?;
        }
        Ok(self.measurement)
    }

    async fn check_delivery(&mut self, phase: Range<usize>) -> Result<(), String> {
        let missing = phase.end as f64 - self.agent.sent_lines().await?;
        let delivered = (1.0 - missing / phase.len().max(1) as f64).max(0.0);
        self.measurement.delivered = self.measurement.delivered.min(delivered);
        Ok(())
    }
}

/// Measures agents that tail the same log files. They read the backlog one after the other, because that
/// saturates the CPU, and run the other phases concurrently.
///
/// # Errors
///
/// Fails if the log files cannot be written. The report lists the agents that failed.
pub async fn compare_logs(
    agents: &[LogAgent],
    load: &LogLoad,
    options: &ReportOptions,
) -> Result<Report, String> {
    let io_error = |error: std::io::Error| format!("failed to write the log files: {error}");
    let dir = tempfile::tempdir().map_err(io_error)?;
    let glob = dir.path().join("*.log").display().to_string();
    let open = |file| File::create(dir.path().join(format!("{file}.log"))).map(BufWriter::new);
    let writers = (0..load.files.max(1)).map(open).collect::<Result<_, _>>().map_err(io_error)?;
    let mut files = LogFiles { writers, written: 0 };
    files.write(load.lines).map_err(io_error)?;
    let mut runs = Vec::new();
    for agent in agents {
        runs.push(Run::read_backlog(agent, glob.clone(), load.lines).await);
    }

    eprintln!("{} lines per second for {} s", load.rate, load.seconds);
    let runs: Vec<_> = runs.into_iter().map(|run| run.and_then(Run::with_current_stats)).collect();
    let started = Instant::now();
    // An interval keeps the rate steady regardless of how long writing takes.
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    ticks.tick().await;
    for _ in 0..load.seconds * 10 {
        files.write(load.rate / 10).map_err(io_error)?;
        ticks.tick().await;
    }
    let (seconds, written) = (started.elapsed().as_secs_f64(), files.written);
    let finish_steady =
        |run: Result<Run, String>| async move { run?.finish_steady(seconds, load.lines..written).await };
    let runs = join_all(runs.into_iter().map(finish_steady)).await;

    eprintln!("{} more files", load.quiet);
    let started = Instant::now();
    for file in 0..load.quiet {
        std::fs::write(dir.path().join(format!("quiet-{file}.log")), "2026-01-02T03:04:05Z stdout F one\n")
            .map_err(io_error)?;
    }
    let total = written + load.quiet;
    let finish_quiet =
        |run: Result<Run, String>| async move { run?.finish_quiet(started, written..total).await };
    let results = join_all(runs.into_iter().map(finish_quiet)).await;

    let labels = agents.iter().map(|agent| options.label(agent.name, &agent.binary)).collect();
    Ok(report(load, labels, &results))
}

fn report(load: &LogLoad, agents: Vec<String>, results: &[Result<LogMeasurement, String>]) -> Report {
    let LogLoad { lines, files, rate, quiet, .. } = load;
    let workload = format!("{lines} lines in {files} files, then {rate} lines/s, then {quiet} idle files");
    let mut report = Report::new(workload, agents);
    report.record("logs", results);
    report.cost("CPU per line of the backlog (µs)", results, |result| result.cpu_us_per_line);
    report.cost(&format!("Cores at {rate} lines/s"), results, |result| result.cores_at_rate);
    report.cost("RSS at that rate (MiB)", results, |result| result.rss_bytes_at_rate as f64 / MIB);
    report.cost("RSS per idle file (bytes)", results, |result| result.rss_bytes_per_quiet_file as f64);
    report.delivery("Lines delivered", results, 1.0, |result| result.delivered);
    report
}
