//! Runs agents against the same targets and a counting sink, one after the other or side by side, and
//! measures each after a warm-up.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::process::Command;
use tokio::task::JoinSet;

use super::agent::{Agent, Job};
use crate::process::{PortReservation, Process, ProcessError};
use crate::receiver::{Receiver, ReceiverTotals, Sink};
use crate::stats::ProcessStats;
use crate::targets::{TargetOptions, Targets, TargetsError};

/// The timeout for an agent to become ready.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for an agent to exit.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The load and timing of a comparison.
#[derive(Clone, Debug)]
pub struct CompareOptions {
    /// The targets.
    pub targets: TargetOptions,
    /// How often each is scraped.
    pub interval: Duration,
    /// From the start of an agent to the measurement.
    pub warmup: Duration,
    /// Length of the measurement; best a multiple of the interval.
    pub measure: Duration,
    /// Whether the agents run side by side instead of one after the other.
    pub parallel: bool,
    /// See [`Job::endpoints`].
    pub endpoints: usize,
    /// See [`Job::relabel_rules`].
    pub relabel_rules: usize,
}

impl CompareOptions {
    /// One endpoint, no relabeling.
    #[must_use]
    pub fn new(targets: TargetOptions, interval: Duration, warmup: Duration, measure: Duration) -> Self {
        Self { targets, interval, warmup, measure, parallel: false, endpoints: 1, relabel_rules: 0 }
    }
}

/// An error that aborts a comparison.
#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    /// The targets could not be started.
    #[error(transparent)]
    Targets(#[from] TargetsError),
    /// An agent failed to start or stop.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A file, port or `/proc` operation failed.
    #[error("{operation}: {source}")]
    System {
        /// The operation.
        operation: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// A comparison needs an agent.
    #[error("no agent to measure: pass the path of at least one")]
    NoAgent,
    /// A measurement task panicked or was canceled.
    #[error("a measurement was aborted: {0}")]
    Task(#[from] tokio::task::JoinError),
}

/// The work and cost of one agent during the measurement.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Measurement {
    /// The agent.
    pub agent: String,
    /// Length of the measurement in seconds.
    pub seconds: f64,
    /// Scrapes served by the targets, divided equally if agents run in parallel.
    pub scrapes: u64,
    /// The expected number of scrapes.
    pub expected_scrapes: u64,
    /// Samples accepted by the sink.
    pub samples: u64,
    /// Samples per scrape: the series of a target and the agent's own (`up` …); fewer means loss.
    pub samples_per_scrape: f64,
    /// CPU time in seconds.
    pub cpu_seconds: f64,
    /// CPU time per sample in microseconds.
    pub cpu_us_per_sample: f64,
    /// Resident memory in bytes, mean over the measurement.
    pub rss_bytes: u64,
    /// Resident memory per series of the targets.
    pub rss_bytes_per_series: f64,
    /// The peak resident memory in bytes.
    pub peak_rss_bytes: u64,
    /// Bytes of request bodies to the sink per sample.
    pub wire_bytes_per_sample: f64,
    /// Samples per request.
    pub samples_per_request: f64,
}

/// Measures the agents and reports progress to `progress`.
///
/// # Errors
///
/// Fails if the targets cannot be started, or an agent fails to start or exits early.
pub async fn compare(
    agents: &[Agent],
    options: &CompareOptions,
    progress: fn(&str),
) -> Result<Vec<Measurement>, CompareError> {
    if agents.is_empty() {
        return Err(CompareError::NoAgent);
    }
    let targets = Arc::new(Targets::start(options.targets.clone()).await?);
    let mut tasks = JoinSet::new();
    let mut measured = Vec::new();
    for (index, agent) in agents.iter().enumerate() {
        let concurrent_agents = if options.parallel { agents.len() as u64 } else { 1 };
        let measurement =
            measure(agent.clone(), options.clone(), Arc::clone(&targets), concurrent_agents, progress);
        tasks.spawn(async move { (index, measurement.await) });
        if !options.parallel {
            while let Some(done) = tasks.join_next().await {
                measured.push(done?);
            }
        }
    }
    while let Some(done) = tasks.join_next().await {
        measured.push(done?);
    }
    measured.sort_by_key(|(index, _)| *index);
    measured.into_iter().map(|(_, measurement)| measurement).collect()
}

/// Starts, measures and stops one agent.
async fn measure(
    agent: Agent,
    options: CompareOptions,
    targets: Arc<Targets>,
    concurrent_agents: u64,
    progress: fn(&str),
) -> Result<Measurement, CompareError> {
    let dir = tempfile::tempdir()
        .map_err(|source| system_error("failed to create a temporary directory", source))?;
    let receiver = Receiver::start(Arc::new(Sink))
        .await
        .map_err(|source| system_error("failed to start the sink", source))?;
    let process = start(&agent, dir.path().to_owned(), &targets, &receiver, &options).await?;
    progress(&format!("{}: ready, warming up for {:?}", agent.name, options.warmup));
    tokio::time::sleep(options.warmup).await;
    progress(&format!("{}: measuring for {:?}", agent.name, options.measure));
    let before = Counters::take(&process, &receiver, &targets)?;
    let rss_bytes = mean_rss(&process, options.measure).await?;
    let after = Counters::take(&process, &receiver, &targets)?;
    let results = after.since(&before, &agent.name, &options, concurrent_agents, rss_bytes);
    let stopped = process.stop(STOP_TIMEOUT).await?;
    progress(&format!("{}: exited after {:?} with {}", agent.name, stopped.duration, stopped.status));
    Ok(results)
}

pub(super) fn system_error(operation: &str, source: std::io::Error) -> CompareError {
    CompareError::System { operation: operation.to_owned(), source }
}

pub(super) async fn start(
    agent: &Agent,
    dir: PathBuf,
    targets: &Targets,
    receiver: &Receiver,
    options: &CompareOptions,
) -> Result<Process, CompareError> {
    let port = PortReservation::reserve()
        .map_err(|source| system_error("failed to reserve a port for the agent", source))?;
    let config = dir.join(agent.config_file);
    let log = dir.join("log");
    let job = Job {
        dir,
        config,
        port: port.number(),
        sd_url: targets.sd_url(),
        write_url: receiver.url(),
        interval: options.interval,
        endpoints: options.endpoints,
        relabel_rules: options.relabel_rules,
    };
    std::fs::write(&job.config, (agent.config)(&job))
        .map_err(|source| system_error("failed to write the agent's configuration", source))?;
    let mut command = Command::new(&agent.binary);
    command.args((agent.arguments)(&job)).args(&agent.extra_arguments);
    let number = port.number();
    drop(port);
    let process = Process::spawn(&agent.name, command, &log)?;
    process
        .wait_until_ready(&format!("http://127.0.0.1:{number}{}", agent.ready_path), READY_TIMEOUT)
        .await?;
    Ok(process)
}

/// Returns the mean resident memory, sampled every second.
async fn mean_rss(process: &Process, duration: Duration) -> Result<u64, CompareError> {
    let end = Instant::now() + duration;
    let (mut sum, mut readings) = (0, 0);
    while Instant::now() < end {
        tokio::time::sleep(Duration::from_secs(1).min(end.saturating_duration_since(Instant::now()))).await;
        sum += stats(process)?.rss_bytes;
        readings += 1;
    }
    Ok(sum.checked_div(readings).unwrap_or(0))
}

/// Reads the resource usage of a process. If it has exited, the error includes the end of its log.
pub(super) fn stats(process: &Process) -> Result<ProcessStats, CompareError> {
    ProcessStats::read(process.pid()).map_err(|source| match process.exit_status() {
        Some(status) => ProcessError::Exited {
            name: process.name().to_owned(),
            status: status.to_string(),
            log: process.log_tail(),
        }
        .into(),
        None => system_error(&format!("failed to read the resource usage of {}", process.name()), source),
    })
}

/// All counters at one moment.
struct Counters {
    at: Instant,
    stats: ProcessStats,
    received: ReceiverTotals,
    served: u64,
    /// The total number of series of all targets.
    series: u64,
}

impl Counters {
    fn take(process: &Process, receiver: &Receiver, targets: &Targets) -> Result<Self, CompareError> {
        let series = (0..targets.len()).map(|t| targets.series(t) as u64).sum();
        Ok(Self {
            at: Instant::now(),
            stats: stats(process)?,
            received: receiver.received(),
            served: targets.served_total(),
            series,
        })
    }

    fn since(
        &self,
        before: &Self,
        agent: &str,
        options: &CompareOptions,
        concurrent_agents: u64,
        rss_bytes: u64,
    ) -> Measurement {
        let seconds = (self.at - before.at).as_secs_f64();
        let samples = self.received.samples - before.received.samples;
        let scrapes = (self.served - before.served) / concurrent_agents;
        let cpu_seconds = self.stats.cpu_seconds - before.stats.cpu_seconds;
        let ratio = |value: f64, count: u64| if count == 0 { f64::NAN } else { value / count as f64 };
        Measurement {
            agent: agent.to_owned(),
            seconds,
            scrapes,
            expected_scrapes: (options.targets.targets as f64 * seconds / options.interval.as_secs_f64())
                .round() as u64,
            samples,
            samples_per_scrape: ratio(samples as f64, scrapes),
            cpu_seconds,
            cpu_us_per_sample: ratio(cpu_seconds * 1e6, samples),
            rss_bytes,
            rss_bytes_per_series: ratio(rss_bytes as f64, self.series),
            peak_rss_bytes: self.stats.peak_rss_bytes,
            wire_bytes_per_sample: ratio(
                (self.received.wire_bytes - before.received.wire_bytes) as f64,
                samples,
            ),
            samples_per_request: ratio(samples as f64, self.received.accepted - before.received.accepted),
        }
    }
}
