//! `collector queue drain`: sends one queue to a URL.
//!
//! The command runs the regular writer component in this process, so retries, splitting and acknowledgements
//! work as in a running collector. The writer gets a temporary storage directory that contains only this
//! queue, which keeps it away from all others.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;
use component::Services;
use delivery::Inspection;
use prometheus_components::remote_write::LABELING_FILE;
use runtime::{Controller, Options, Source};
use self_metrics::{Fate, LossCause};
use serde_json::json;
use syntax::Stability;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::Output;
use super::discover::{DiskQueue, Selection};
use super::receiver::{ReceiverFlags, WriterConfig};
use super::storage::{Access, TemporaryStorage};
use super::verify::{print_problems, problems_json};
use crate::cli::cluster::table::printable;
use crate::cli::flags::go_duration;
use crate::shutdown::Signals;

/// The shortest interval between two progress checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than the interval at which a writer reports its endpoints.
const REPORT_DELAY: Duration = Duration::from_millis(1200);
/// Longer than the writer's own shutdown deadline, so that it always saves its acknowledgements.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// The file in which a writer records a hash of the URL that the queue belongs to.
const RECEIVER_FILE: &str = "receiver";

#[derive(Args)]
pub struct Drain {
    #[command(flatten)]
    selection: Selection,
    /// Stop after this time and leave the remaining items on disk; 0 for no limit
    #[arg(long, value_parser = go_duration, default_value = "5m", value_name = "DURATION")]
    timeout: Duration,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
    #[command(flatten)]
    receiver: ReceiverFlags,
}

/// What was observed while the writer ran.
#[derive(Default)]
struct Progress {
    rejected: u64,
    unconfirmed: u64,
    /// The items that the endpoint's rules have dropped.
    filtered: u64,
    /// The most items that have waited for a replay. They count as rejected.
    dead_letters: u64,
    /// The writer's most recent error.
    last_error: Option<String>,
    /// Set if the writer was stopped before the queue was empty.
    stopped_by: Option<StopCause>,
}

/// Why the writer was stopped early.
#[derive(Clone, Copy)]
enum StopCause {
    Timeout,
    Signal,
}

impl StopCause {
    /// Returns the name in text and JSON output.
    fn as_str(self) -> &'static str {
        match self {
            Self::Timeout => "timeout",
            Self::Signal => "signal",
        }
    }
}

impl Drain {
    /// Returns whether every item was delivered.
    pub fn execute(self) -> Result<bool> {
        let queue = single_queue(self.selection.queues()?)?;
        let config = self.receiver.config(&queue)?;
        let access = Access::check(&queue.path)?;
        let before = queue.inspect()?;
        if let Some(problem) = before.problems.iter().find(|problem| problem.is_io_error()) {
            bail!("{}: {}", problem.file.display(), problem.cause);
        }

        let (progress, after) = if before.items > 0 {
            self.drain(&queue, config, access)?
        } else {
            (Progress::default(), queue.inspect()?)
        };
        if let Some(problem) = after.problems.iter().find(|problem| problem.is_io_error()) {
            bail!("cannot count the remaining items: {}: {}", problem.file.display(), problem.cause);
        }
        let Progress { rejected, unconfirmed, filtered, last_error, stopped_by, .. } = progress;

        // The writers count unconfirmed items as failed too.
        let rejected = rejected.saturating_sub(unconfirmed);
        let remaining = after.items;
        let undelivered = remaining + rejected + unconfirmed;
        let delivered = before.items.saturating_sub(undelivered + filtered);
        let complete = undelivered + before.problem_count == 0 && stopped_by.is_none();
        let last_error = last_error.filter(|_| !complete);
        if self.output == Output::Json {
            let report = json!({
                "delivered": delivered,
                "rejected": rejected,
                "unconfirmed": unconfirmed,
                "dropped": filtered,
                "remaining": remaining,
                "stoppedBy": stopped_by.map(StopCause::as_str),
                "lastError": last_error,
                "problems": problems_json(&before),
            });
            println!("{:#}", queue.to_json(report));
        } else {
            println!("Delivered: {delivered}\nRejected:  {rejected}\nRemaining: {remaining}");
            if filtered > 0 {
                println!("Dropped by the endpoint's rules: {filtered}");
            }
            if unconfirmed > 0 {
                println!("Unconfirmed: {unconfirmed} (sent in requests that the backend partly rejected)");
            }
            if let Some(cause) = stopped_by.map(StopCause::as_str) {
                println!("Stopped by {cause}. Run the command again to send the remaining items.");
            }
            if let Some(error) = last_error {
                println!("Last error: {}", printable(&error));
            }
            print_problems(&before);
        }
        Ok(complete)
    }

    /// Sends the queue or its copy, and returns what remains of it.
    fn drain(
        &self,
        queue: &DiskQueue,
        config: WriterConfig,
        access: Access,
    ) -> Result<(Progress, Inspection)> {
        let storage = TemporaryStorage::new(queue, &config.id, access)?;
        let mut drained = queue.clone();
        if access == Access::Copy {
            eprintln!(
                "{} is on a read-only volume, so a temporary copy is drained. The queue keeps all its items, and \
                 the next run sends them again.",
                queue.path.display()
            );
            drained.path.clone_from(&storage.queue);
        }

        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let sent = runtime.block_on(self.send(&drained, config, &storage.root));
        drop(runtime);

        let mut progress =
            sent.map_err(|error| anyhow!(storage.with_real_path(&format!("{error:#}"), &drained.path)))?;
        progress.last_error = progress.last_error.map(|error| storage.with_real_path(&error, &drained.path));
        Ok((progress, drained.inspect()?))
    }

    /// Runs the writer until the queue is empty, the timeout expires or a signal arrives.
    async fn send(&self, queue: &DiskQueue, config: WriterConfig, storage: &Path) -> Result<Progress> {
        let mut signals = Signals::listen()?;
        let controller = start_writer(queue, config.text, storage).await?;
        let started = Instant::now();
        let mut progress = Progress::default();
        let account = controller.account(&config.id).unwrap_or_default();
        loop {
            let check_started = Instant::now();
            // A single check can miss records that move to a partition while it reads.
            let is_empty = queue.is_empty() && queue.is_empty();
            progress.observe(&controller, &account);
            let time_left = self.timeout.checked_sub(started.elapsed());
            if is_empty {
                break;
            } else if time_left.is_none() && !self.timeout.is_zero() {
                progress.stopped_by = Some(StopCause::Timeout);
                break;
            }
            // A check reads up to 128 MiB, so leave most of the disk's time to the writer.
            let interval = POLL_INTERVAL.max(4 * check_started.elapsed());
            tokio::select! {
                () = sleep(interval.min(time_left.unwrap_or(interval))) => {}
                _ = signals.next() => {
                    progress.stopped_by = Some(StopCause::Signal);
                    break;
                }
            }
        }
        // The writer's next report has its last errors, and it keeps sending while it shuts down.
        if progress.stopped_by.is_none() {
            sleep(REPORT_DELAY).await;
        }
        progress.observe(&controller, &account);
        controller.shutdown(SHUTDOWN_TIMEOUT).await;
        progress.observe(&controller, &account);
        Ok(progress)
    }
}

fn single_queue(mut queues: Vec<DiskQueue>) -> Result<DiskQueue> {
    if queues.len() > 1 {
        let line = |queue: &DiskQueue| {
            format!(
                "\n  --component {} --endpoint {} ({})",
                queue.component,
                queue.endpoint,
                queue.path.display()
            )
        };
        let choices: String = queues.iter().map(line).collect();
        bail!("{} queues match; select one with these flags, or pass its directory:{choices}", queues.len());
    }
    queues.pop().context("no queue found; set --storage.path to the collector's storage directory")
}

async fn start_writer(queue: &DiskQueue, config: String, storage: &Path) -> Result<Controller> {
    let controller = Controller::start(Options {
        families: crate::registry::families(),
        stability: Stability::Experimental,
        version: crate::release::VERSION.to_owned(),
        storage: storage.to_owned(),
        services: Services::default(),
        data: Handle::current(),
        cluster_name: String::new(),
        removal_deadline: SHUTDOWN_TIMEOUT,
        on_logging: Arc::new(|_| {}),
    })?;
    // The writer records its settings in the queue, but the remaining items still belong to the original ones.
    let files = [RECEIVER_FILE, LABELING_FILE].map(|name| queue.path.join(name));
    let originals = files.each_ref().map(fs::read);
    let loaded = controller.load(Source::text("drain", config)).await;
    for (file, original) in files.iter().zip(originals) {
        // Best effort, as in the writer.
        drop(match original {
            Ok(content) if fs::read(file).is_ok_and(|current| current == content) => continue,
            Ok(content) => fs::write(file, content),
            Err(_) => fs::remove_file(file),
        });
    }
    // `Display` omits the source excerpt, which would contain the credentials.
    loaded.map_err(|error| anyhow!("cannot start the writer: {error}"))?;
    Ok(controller)
}

impl Progress {
    /// Reads the state of the writer, which keeps its `account` after it has stopped.
    fn observe(&mut self, controller: &Controller, account: &self_metrics::ItemTotals) {
        let endpoints = controller.endpoints();
        if let Some(error) = endpoints.iter().find_map(|(_, report)| {
            report
                .failure
                .as_ref()
                .map(|(_, error)| error)
                .or(report.last_rejection.as_ref().map(|(_, error)| error))
        }) {
            self.last_error = Some(error.message.clone());
        }

        // Corrupt records are reported separately and are not among the counted items.
        let is_removed =
            |fate| !matches!(fate, Fate::Delivered | Fate::Filtered | Fate::Lost(LossCause::Corrupt));
        let dead_letters = endpoints.iter().map(|(_, report)| report.dead_letters).sum();
        self.dead_letters = self.dead_letters.max(dead_letters);
        self.rejected = account.sum(|entry| is_removed(entry.fate)) + self.dead_letters;
        self.filtered = account.sum(|entry| entry.fate == Fate::Filtered);
        self.unconfirmed = account.sum(|entry| entry.fate == Fate::Lost(LossCause::Unconfirmed));
    }
}
