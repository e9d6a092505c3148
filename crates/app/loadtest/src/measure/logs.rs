//! Measures the cost of tailing log files in the container runtime format.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::process::Command;
use tokio::time::sleep;

use crate::http::{Client, Handler, HttpResponse, LOOPBACK, Server, text};
use crate::local_cluster::metric_sum;
use crate::process::{PortReservation, Process};
use crate::stats::ProcessStats;

/// The timeout for an agent to read the existing lines.
const READ_TIMEOUT: Duration = Duration::from_secs(300);
/// The idle time after which an agent is considered done. Agents discover new files every second.
const IDLE_TIME: Duration = Duration::from_secs(4);

/// The log load: a backlog of existing lines, then a steady rate, then many idle files.
#[derive(Debug, Args)]
pub struct LogLoad {
    /// The number of existing lines.
    #[arg(long, default_value_t = 5_000_000)]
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
pub struct LogMeasurement {
    agent: &'static str,
    lines_per_second_and_core: f64,
    peak_rss_mib: u64,
    cores_at_rate: f64,
    rss_mib_at_rate: u64,
    /// Excludes file-backed pages, such as the executable.
    anonymous_mib_at_rate: u64,
    rss_bytes_per_quiet_file: u64,
}

/// Files with lines of 200 bytes on average.
struct LogFiles {
    dir: PathBuf,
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

/// A running agent.
struct RunningAgent {
    process: Process,
    port: u16,
    sent_metric: &'static str,
}

impl RunningAgent {
    async fn start(agent: &LogAgent, dir: &Path, glob: String, sink: String) -> Result<Self, String> {
        let port = PortReservation::reserve().map_err(|error| error.to_string())?.number();
        let job = LogJob { dir: dir.to_owned(), glob, port, sink };
        let mut command = Command::new(&agent.binary);
        command.args((agent.arguments)(&job).map_err(|error| error.to_string())?);
        let process = Process::spawn(agent.name, command, &dir.join("output"));
        let process = process.map_err(|error| error.to_string())?;
        let ready = format!("http://127.0.0.1:{port}{}", agent.ready_path);
        process.wait_until_ready(&ready, Duration::from_secs(30)).await.map_err(|error| error.to_string())?;
        Ok(Self { process, port, sent_metric: agent.sent_metric })
    }

    fn stats(&self) -> Result<ProcessStats, String> {
        ProcessStats::read(self.process.pid()).map_err(|error| error.to_string())
    }

    /// Waits until the sink is idle, and returns the agent's resource usage at the last request. The agent is
    /// not polled meanwhile, because rendering metrics for 10,000 files costs more than reading them.
    async fn wait_until_idle(&self, sink: &Sink) -> Result<ProcessStats, String> {
        let started = Instant::now();
        let (mut last_request, mut stats) = (started, self.stats()?);
        while last_request == started || last_request.elapsed() < IDLE_TIME {
            if started.elapsed() > READ_TIMEOUT {
                return Err(format!(
                    "the agent sent nothing or did not finish in time: {}",
                    self.process.log_tail()
                ));
            }
            sleep(Duration::from_millis(100)).await;
            if let Some(last) = sink.0.lock().filter(|last| *last > last_request) {
                (last_request, stats) = (last, self.stats()?);
            }
        }
        Ok(stats)
    }

    /// Verifies that the agent has sent at least `lines` lines in total.
    async fn ensure_sent(&self, lines: usize) -> Result<(), String> {
        let client = Client::new(Duration::from_secs(10));
        let metrics = client.get(&format!("http://127.0.0.1:{}/metrics", self.port)).await;
        let (_, metrics) = metrics.map_err(|error| error.to_string())?;
        let sent_metric =
            metric_sum(&String::from_utf8_lossy(&metrics), self.sent_metric).unwrap_or_default();
        if sent_metric >= lines as f64 {
            return Ok(());
        }
        Err(format!("only {sent_metric} of {lines} lines were sent: {}", self.process.log_tail()))
    }
}

/// Measures an agent that tails log files and sends the lines to a sink.
///
/// # Errors
///
/// Fails if the agent does not run or does not send all lines.
pub async fn measure_logs(agent: &LogAgent, options: &LogLoad) -> Result<LogMeasurement, String> {
    let io_error = |error: std::io::Error| error.to_string();
    let dir = tempfile::tempdir().map_err(io_error)?;
    let logs = dir.path().join("logs");
    std::fs::create_dir(&logs).map_err(io_error)?;
    let glob = logs.join("*.log").display().to_string();
    let open = |file| File::create(logs.join(format!("{file}.log"))).map(BufWriter::new);
    let open = (0..options.files).map(open).collect::<Result<_, _>>().map_err(io_error)?;
    let mut files = LogFiles { dir: logs, writers: open, written: 0 };
    eprintln!("{}: writing {} lines", agent.name, options.lines);
    files.write(options.lines).map_err(io_error)?;

    let sink = Arc::new(Sink::default());
    let server = Server::bind(LOOPBACK, sink.clone()).await.map_err(io_error)?;
    let running_agent =
        RunningAgent::start(agent, dir.path(), glob, format!("http://{}", server.address())).await?;
    let after_backlog = running_agent.wait_until_idle(&sink).await?;

    eprintln!("{}: {} lines per second for {} s", agent.name, options.rate, options.seconds);
    let before = running_agent.stats()?;
    // An interval keeps the rate steady regardless of how long writing takes.
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    ticks.tick().await;
    for _ in 0..options.seconds * 10 {
        files.write(options.rate / 10).map_err(io_error)?;
        ticks.tick().await;
    }
    let after = running_agent.stats()?;

    eprintln!("{}: {} more files", agent.name, options.quiet);
    for file in 0..options.quiet {
        std::fs::write(files.dir.join(format!("quiet-{file}.log")), "2026-01-02T03:04:05Z stdout F one\n")
            .map_err(io_error)?;
    }
    running_agent.wait_until_idle(&sink).await?;
    let quiet = running_agent.stats()?;
    running_agent.ensure_sent(files.written + options.quiet).await?;
    Ok(LogMeasurement {
        agent: agent.name,
        lines_per_second_and_core: (options.lines as f64 / after_backlog.cpu_seconds).round(),
        peak_rss_mib: after_backlog.peak_rss_bytes >> 20,
        cores_at_rate: (after.cpu_seconds - before.cpu_seconds) / options.seconds as f64,
        rss_mib_at_rate: after.rss_bytes >> 20,
        anonymous_mib_at_rate: after.anonymous_bytes >> 20,
        rss_bytes_per_quiet_file: quiet.rss_bytes.saturating_sub(after.rss_bytes)
            / options.quiet.max(1) as u64,
    })
}
