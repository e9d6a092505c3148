//! Tests log tailing under file rotation, restarts, a kill and a receiver outage. No line may be lost, and
//! duplicates are allowed only after the kill.

pub mod flow;
pub mod line;
pub mod push;
mod report;
mod verifier;
mod writer;

use std::time::Duration;

use clap::Args;
use process_kit::process::interrupted;
use tokio::time::{Instant, sleep_until};

use crate::clock::parse_duration;
use crate::engine::{EngineError, EngineOptions};
use crate::local_cluster::{ClusterError, ClusterOptions, LocalCluster, Node};
use crate::receiver::{FaultDuration, InjectedFailure};
use crate::stats::ProcessStats;
use flow::{LogFlow, LogLoad};
pub use report::LogReport;

/// Options for the log load test.
#[derive(Args, Clone, Debug)]
pub struct LogTestOptions {
    /// Lines written per second
    #[arg(long, value_name = "COUNT", default_value_t = 10_000)]
    pub rate: usize,
    /// Number of log files
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub files: usize,
    /// How often each file is rotated: by renaming, by copying and truncating, or with compression
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    pub rotate: Duration,
    /// How long lines are written
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration, default_value = "1m")]
    pub length: Duration,
    /// How long the backend responds with 503 during the run
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    pub outage: Duration,
}

/// Invalid options.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidLogOptions(String);

impl LogTestOptions {
    /// Validates the options.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn check(&self) -> Result<(), InvalidLogOptions> {
        let invalid = |text: String| Err(InvalidLogOptions(text));
        if self.length < Duration::from_secs(10) || self.outage > self.length / 2 {
            return invalid("--for must be at least 10s and at least twice --outage".to_owned());
        }
        self.load().validation_error(self.length, "--").map_or(Ok(()), invalid)
    }

    fn load(&self) -> LogLoad {
        LogLoad { rate: self.rate, files: self.files, rotate: self.rotate }
    }

    /// Returns the steps, scheduled at fractions of the run's duration.
    fn schedule(&self) -> [(Duration, Step); 7] {
        let outage_start = self.length.mul_f64(0.3);
        [
            (self.length.mul_f64(0.1), Step::Reload),
            (self.length.mul_f64(0.2), Step::Restart),
            (outage_start, Step::OutageStart),
            (outage_start + self.outage / 2, Step::Restart),
            (outage_start + self.outage, Step::OutageEnd),
            (self.length.mul_f64(0.85), Step::Kill),
            (self.length, Step::End),
        ]
    }
}

#[derive(Clone, Copy)]
enum Step {
    Reload,
    Restart,
    OutageStart,
    OutageEnd,
    Kill,
    End,
}

/// The running test environment.
struct LogTest<'a> {
    cluster: LocalCluster,
    flow: &'a LogFlow,
    /// The CPU time of the collector processes that have exited.
    cpu_seconds: f64,
    peak_rss_bytes: u64,
}

/// Runs the test. Ctrl-C stops it with a partial report.
///
/// # Errors
///
/// Fails if the test environment cannot be started, or the collector does not stop or become ready.
pub async fn run(options: &EngineOptions, lines: &LogTestOptions) -> Result<LogReport, EngineError> {
    let flow = &LogFlow::new(lines.load(), lines.length).await?;
    let cluster = ClusterOptions {
        nodes: 1,
        runner: options.runner.clone(),
        launch: options.launch,
        arguments: options.arguments.clone(),
        dir: options.dir.clone(),
        ..ClusterOptions::new(options.binary.clone(), flow.configuration())
    };
    let cluster = LocalCluster::start(cluster).await?;
    eprintln!("writing {} lines per second to {} files for {:?}", lines.rate, lines.files, lines.length);
    flow.begin(&cluster.nodes());
    let mut run = LogTest { cluster, flow, cpu_seconds: 0.0, peak_rss_bytes: 0 };
    let interrupted = tokio::select! {
        result = run.run_steps(lines, Instant::now()) => result.map(|()| false)?,
        () = interrupted() => true,
        () = flow.failed() => true,
    };
    flow.drain().await?;
    run.add_usage(&*run.cluster.node(0)?);
    run.cluster.stop(0).await?;
    Ok(LogReport {
        interrupted,
        cpu_seconds: run.cpu_seconds,
        peak_rss_bytes: run.peak_rss_bytes,
        ..flow.report()
    })
}

impl LogTest<'_> {
    async fn run_steps(&mut self, lines: &LogTestOptions, started: Instant) -> Result<(), ClusterError> {
        for (at, step) in lines.schedule() {
            sleep_until(started + at).await;
            self.perform(step).await?;
        }
        Ok(())
    }

    async fn perform(&mut self, step: Step) -> Result<(), ClusterError> {
        let node = self.cluster.node(0)?;
        let written = self.flow.written();
        let log_step = |text: &str| eprintln!("after {written} lines: {text}");
        match step {
            Step::Reload => {
                log_step("reloading the collector's configuration");
                node.reload().await.map_err(|error| ClusterError::Reload {
                    name: node.name().to_owned(),
                    reason: error.to_string(),
                })?;
            }
            Step::Restart => {
                log_step("restarting the collector (SIGTERM)");
                self.add_usage(&node);
                self.cluster.stop(0).await?;
                self.cluster.restart(0).await?;
            }
            Step::OutageStart => {
                log_step("the backend responds with 503");
                self.flow
                    .receiver()
                    .faults()
                    .fail(InjectedFailure { status: 503, retry_after: None }, FaultDuration::UntilHealed);
            }
            Step::OutageEnd => {
                log_step("the backend has recovered");
                self.flow.receiver().faults().heal();
            }
            Step::Kill => {
                log_step("killing (SIGKILL) and restarting the collector");
                self.flow.before_kill();
                self.add_usage(&node);
                node.kill();
                if let Some(process) = node.process() {
                    process.exited().await;
                }
                self.cluster.restart(0).await?;
            }
            Step::End => {}
        }
        Ok(())
    }

    /// Adds the resource usage of a process that is about to exit.
    fn add_usage(&mut self, node: &Node) {
        let stats = node.process().and_then(|process| ProcessStats::read(process.pid()).ok());
        if let Some(stats) = stats {
            self.cpu_seconds += stats.cpu_seconds;
            self.peak_rss_bytes = self.peak_rss_bytes.max(stats.peak_rss_bytes);
        }
    }
}
