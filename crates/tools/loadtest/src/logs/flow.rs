//! The log flow of a run: lines are written to files in the nodes' directories and verified at the receiver.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Deserializer};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::report::LogReport;
use super::verifier::LogVerifier;
use super::writer::{self, Progress, WritePlan};
use crate::engine::EngineError;
use crate::local_cluster::{Node, system_error};
use crate::receiver::Receiver;

/// The maximum number of lines in a run. The verifier keeps 16 bytes per line.
const MAX_LINES: usize = 200_000_000;
/// How long the final drain waits without progress while lines are missing.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The poll interval while waiting for delivery to complete.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The log load of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogLoad {
    /// Lines written per second.
    pub rate: usize,
    /// The number of log files.
    pub files: usize,
    /// How often each file is rotated.
    #[serde(deserialize_with = "duration")]
    pub rotate: Duration,
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    crate::load::duration(deserializer).map(Option::unwrap_or_default)
}

impl Default for LogLoad {
    fn default() -> Self {
        Self { rate: 10_000, files: 100, rotate: Duration::from_secs(10) }
    }
}

impl LogLoad {
    /// Validates the load for a run of this length. `prefix` is prepended to field names in the message.
    pub(crate) fn validation_error(self, length: Duration, prefix: &str) -> Option<String> {
        if self.rate == 0 || self.files == 0 {
            return Some(format!("{prefix}rate and {prefix}files must be at least 1"));
        }
        if self.rotate < Duration::from_secs(1) {
            return Some(format!("{prefix}rotate must be at least 1s"));
        }
        let lines = self.lines(length);
        (lines > MAX_LINES).then(|| format!("{lines} lines are too many to verify: the limit is {MAX_LINES}"))
    }

    fn lines(self, length: Duration) -> usize {
        (self.rate as f64 * length.as_secs_f64()) as usize
    }
}

/// Writer, receiver and verifier of a run.
pub(crate) struct LogFlow {
    plan: WritePlan,
    verifier: Arc<LogVerifier>,
    receiver: Receiver,
    progress: Arc<Progress>,
    writer_task: Mutex<Option<JoinHandle<io::Result<()>>>>,
    duplicates_before_kill: OnceLock<usize>,
}

impl Drop for LogFlow {
    fn drop(&mut self) {
        self.progress.stop.store(true, Ordering::Relaxed);
    }
}

impl LogFlow {
    pub(crate) async fn new(load: LogLoad, length: Duration) -> Result<Self, EngineError> {
        let plan =
            WritePlan { files: load.files, lines: load.lines(length), rate: load.rate, rotate: load.rotate };
        let verifier = Arc::new(LogVerifier::new(plan.files, plan.lines));
        let receiver = Receiver::start(verifier.clone()).await.map_err(EngineError::Receiver)?;
        Ok(Self {
            plan,
            verifier,
            receiver,
            progress: Arc::default(),
            writer_task: Mutex::default(),
            duplicates_before_kill: OnceLock::new(),
        })
    }

    /// Returns the configuration blocks with which a node tails the files in its own directory.
    pub(crate) fn configuration(&self) -> String {
        format!(
            "\nloki.source.file \"files\" {{\n  targets    = [{{__path__ = \"logs/*.log\", job = \"loadtest\"}}]\n  \
             forward_to = [loki.write.receiver.receiver]\n\n  file_match {{\n    enabled     = true\n    sync_period = \"1s\"\n  }}\n}}\n\n\
             loki.write \"receiver\" {{\n  endpoint {{\n    url = \"{}\"\n  }}\n}}\n",
            self.receiver.url()
        )
    }

    /// Starts writing, with the files distributed across these nodes.
    pub(crate) fn begin(&self, nodes: &[Arc<Node>]) {
        let dirs: Vec<_> = nodes.iter().map(|node| node.dir().join("logs")).collect();
        let (plan, progress) = (self.plan, self.progress.clone());
        *self.writer_task.lock() = Some(tokio::task::spawn_blocking(move || {
            let written = writer::write(&dirs, plan, &progress);
            progress.stop.fetch_or(written.is_err(), Ordering::Relaxed);
            written.map_err(|error| io::Error::other(format!("{}: {error}", dirs[0].display())))
        }));
    }

    pub(crate) fn receiver(&self) -> &Receiver {
        &self.receiver
    }

    pub(super) fn written(&self) -> usize {
        self.progress.written.load(Ordering::Relaxed)
    }

    /// Completes when the writer fails.
    pub(super) async fn failed(&self) {
        while !self.progress.stop.load(Ordering::Relaxed) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records the duplicate count before the first kill. Identical duplicates are allowed afterwards.
    pub(crate) fn before_kill(&self) {
        self.duplicates_before_kill.get_or_init(|| self.verifier.tally().duplicates);
    }

    /// Stops writing and waits for the lines in flight.
    pub(crate) async fn drain(&self) -> Result<(), EngineError> {
        self.progress.stop.store(true, Ordering::Relaxed);
        let Some(writer_task) = self.writer_task.lock().take() else { return Ok(()) };
        writer_task.await?.map_err(|source| system_error("failed to write log lines".to_owned(), source))?;
        self.receiver.faults().heal();
        let (mut last, mut last_progress) = (0, Instant::now());
        while last < self.written() && last_progress.elapsed() < DRAIN_IDLE_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let received = self.verifier.tally().received;
            if received != last {
                (last, last_progress) = (received, Instant::now());
            }
        }
        Ok(())
    }

    /// Builds the report. Call it after the nodes have exited, so that lines flushed at shutdown are counted.
    pub(crate) fn report(&self) -> LogReport {
        let seconds = self.written() as f64 / self.plan.rate as f64;
        let mut report = LogReport { files: self.plan.files, seconds, ..LogReport::default() };
        let rotated = self.progress.rotated.load(Ordering::Relaxed);
        report.count(self.written(), rotated, self.duplicates_before_kill.get().copied(), &self.verifier);
        report
    }
}
