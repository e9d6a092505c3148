//! Runs an agent against synthetic targets and a counting sink, and measures it after a warm-up.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use loadtest::receiver::{Receiver, ReceiverTotals, Sink};
use loadtest::stats::ProcessStats;
use loadtest::targets::{TargetOptions, TargetsError};
use process_kit::port::PortReservation;
use process_kit::process::{Process, ProcessError};
use serde::Serialize;
use tokio::process::Command;

use super::agent::{Agent, Compression, Job};
use super::kubernetes::{Behavior, Kind, SeriesCounts};
use super::scrape_targets::ScrapeTargets;

/// The timeout for an agent to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of samples that an agent adds to each scrape, such as `up`.
const REPORT_SAMPLES: u64 = 5;

/// The load and timing of a comparison.
#[derive(Clone, Debug)]
pub struct CompareOptions {
    /// The synthetic targets.
    pub targets: TargetOptions,
    /// The Kubernetes targets. If there are any, they replace the synthetic ones.
    pub kinds: Vec<Kind>,
    /// How their pages change.
    pub behavior: Behavior,
    /// How often each is scraped.
    pub interval: Duration,
    /// From the start of an agent to the measurement.
    pub warmup: Duration,
    /// Length of the measurement; best a multiple of the interval.
    pub measure: Duration,
    /// The fraction of the targets that is replaced per minute.
    pub target_churn: f64,
    /// See [`Job::compression`].
    pub compression: Compression,
}

impl CompareOptions {
    /// Synthetic targets without churn.
    #[must_use]
    pub fn new(targets: TargetOptions, interval: Duration, warmup: Duration, measure: Duration) -> Self {
        Self {
            targets,
            kinds: Vec::new(),
            behavior: Behavior::Usual,
            interval,
            warmup,
            measure,
            target_churn: 0.0,
            compression: Compression::default(),
        }
    }

    /// Returns the number of targets that have been replaced after `elapsed`.
    pub(super) fn replaced_targets(&self, elapsed: Duration) -> usize {
        let minutes = elapsed.min(self.warmup + self.measure).as_secs_f64() / 60.0;
        (self.targets.targets as f64 * self.target_churn * minutes) as usize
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
}

/// The work and cost of one agent during the measurement.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Measurement {
    /// The agent.
    pub agent: String,
    /// Length of the measurement in seconds.
    pub seconds: f64,
    /// The number of targets.
    pub targets: u64,
    /// The number of series that they expose.
    pub series: u64,
    /// The bytes of all request bodies to the sink.
    pub wire_bytes: u64,
    /// Scrapes served by the targets.
    pub scrapes: u64,
    /// The expected number of scrapes.
    pub expected_scrapes: u64,
    /// Samples accepted by the sink.
    pub samples: u64,
    /// The samples that the targets and the interval should produce, excluding staleness markers.
    pub expected_samples: u64,
    /// Samples per scrape: the series of a target and the agent's own (`up` …); fewer means loss.
    pub samples_per_scrape: f64,
    /// CPU time in seconds.
    pub cpu_seconds: f64,
    /// CPU time per sample in microseconds.
    pub cpu_us_per_sample: f64,
    /// Resident memory in bytes, mean over the measurement.
    pub rss_bytes: u64,
    /// The part of it that no file backs. The kernel can reclaim the rest.
    pub anonymous_bytes: u64,
    /// Resident memory per series of the targets.
    pub rss_bytes_per_series: f64,
    /// The peak resident memory in bytes.
    pub peak_rss_bytes: u64,
    /// Bytes of request bodies to the sink per sample.
    pub wire_bytes_per_sample: f64,
    /// Samples per request.
    pub samples_per_request: f64,
}

/// Starts and measures an agent, then kills it. Each call has its own targets and sink, so calls can run
/// concurrently. The targets' values depend only on the options.
///
/// # Errors
///
/// Fails if the targets cannot be started, or the agent fails to start or exits early.
pub async fn measure_scraping(
    agent: &Agent,
    options: &CompareOptions,
    progress: fn(&str),
) -> Result<Measurement, CompareError> {
    let targets = ScrapeTargets::start(options).await?;
    let dir = tempfile::tempdir()
        .map_err(|source| system_error("failed to create a temporary directory", source))?;
    let receiver = Receiver::start(Arc::new(Sink))
        .await
        .map_err(|source| system_error("failed to start the sink", source))?;
    let process = start(agent, dir.path().to_owned(), targets.discovery_url(), &receiver, options).await?;
    let started = Instant::now();
    let replace_targets = || targets.replace(options, started.elapsed());
    progress(&format!("{}: ready, warming up for {:?}", agent.name, options.warmup));
    observe(&process, options.warmup, &replace_targets).await?;
    progress(&format!("{}: measuring for {:?}", agent.name, options.measure));
    let before = Counters::take(&process, &receiver, &targets)?;
    let memory = observe(&process, options.measure, &replace_targets).await?;
    let after = Counters::take(&process, &receiver, &targets)?;
    Ok(after.since(&before, &agent.name, options, memory))
}

pub(super) fn system_error(operation: &str, source: std::io::Error) -> CompareError {
    CompareError::System { operation: operation.to_owned(), source }
}

async fn start(
    agent: &Agent,
    dir: PathBuf,
    sd_url: String,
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
        sd_url,
        kinds: options.kinds.clone(),
        write_url: receiver.url(),
        interval: options.interval,
        compression: options.compression,
    };
    std::fs::write(&job.config, (agent.config)(&job))
        .map_err(|source| system_error("failed to write the agent's configuration", source))?;
    let mut command = Command::new(&agent.binary);
    command.args((agent.arguments)(&job)).args(&agent.extra_arguments);
    let number = port.number();
    let process = Process::spawn(&agent.name, command, &log)?;
    process
        .wait_until_ready(&format!("http://127.0.0.1:{number}{}", agent.ready_path), READY_TIMEOUT)
        .await?;
    Ok(process)
}

/// The mean memory of a process.
#[derive(Clone, Copy)]
struct MeanMemory {
    rss_bytes: u64,
    anonymous_bytes: u64,
}

/// Calls `tick` and samples the resident memory every second for `duration`. Returns the mean.
async fn observe(
    process: &Process,
    duration: Duration,
    tick: &impl Fn(),
) -> Result<MeanMemory, CompareError> {
    let end = Instant::now() + duration;
    let mut readings = Vec::new();
    while Instant::now() < end {
        tokio::time::sleep(Duration::from_secs(1).min(end.saturating_duration_since(Instant::now()))).await;
        tick();
        readings.push(stats(process)?);
    }

    let mean = |bytes: fn(&ProcessStats) -> u64| {
        readings.iter().map(bytes).sum::<u64>() / readings.len().max(1) as u64
    };
    Ok(MeanMemory {
        rss_bytes: mean(|stats| stats.rss_bytes),
        anonymous_bytes: mean(|stats| stats.anonymous_bytes),
    })
}

/// Reads the resource usage of a process. If it has exited, the error includes the end of its log.
fn stats(process: &Process) -> Result<ProcessStats, CompareError> {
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
    targets: u64,
    series: SeriesCounts,
}

impl Counters {
    fn take(process: &Process, receiver: &Receiver, targets: &ScrapeTargets) -> Result<Self, CompareError> {
        Ok(Self {
            at: Instant::now(),
            stats: stats(process)?,
            received: receiver.received(),
            served: targets.scrapes(),
            targets: targets.len() as u64,
            series: targets.series(),
        })
    }

    fn since(&self, before: &Self, agent: &str, options: &CompareOptions, memory: MeanMemory) -> Measurement {
        let MeanMemory { rss_bytes, anonymous_bytes } = memory;
        let seconds = (self.at - before.at).as_secs_f64();
        let samples = self.received.samples - before.received.samples;
        let scrapes = self.served - before.served;
        let targets = self.targets;
        let rounds = seconds / options.interval.as_secs_f64();
        let samples_per_round = self.series.kept + REPORT_SAMPLES * targets;
        let cpu_seconds = self.stats.cpu_seconds - before.stats.cpu_seconds;
        let ratio = |value: f64, count: u64| if count == 0 { f64::NAN } else { value / count as f64 };
        Measurement {
            agent: agent.to_owned(),
            seconds,
            targets,
            series: self.series.exposed,
            wire_bytes: self.received.wire_bytes - before.received.wire_bytes,
            scrapes,
            expected_scrapes: (targets as f64 * rounds).round() as u64,
            samples,
            expected_samples: (samples_per_round as f64 * rounds).round() as u64,
            samples_per_scrape: ratio(samples as f64, scrapes),
            cpu_seconds,
            cpu_us_per_sample: ratio(cpu_seconds * 1e6, samples),
            rss_bytes,
            anonymous_bytes,
            rss_bytes_per_series: ratio(rss_bytes as f64, self.series.exposed),
            peak_rss_bytes: self.stats.peak_rss_bytes,
            wire_bytes_per_sample: ratio(
                (self.received.wire_bytes - before.received.wire_bytes) as f64,
                samples,
            ),
            samples_per_request: ratio(samples as f64, self.received.accepted - before.received.accepted),
        }
    }
}
