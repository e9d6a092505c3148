//! A single collector between synthetic targets and a verifier. Tests stop, kill and restart it on the same
//! storage, and a final report compares the served samples with the received ones.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use loadtest::alloy::Pipeline;
use loadtest::clock::now_ms;
use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver};
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Report, Verifier, VerifierOptions, Window};

use crate::{Collector, faketime, sleep_secs, wait_until};

/// The number of targets.
pub const TARGETS: usize = 4;
/// The scrape interval.
pub const INTERVAL: Duration = Duration::from_millis(500);
const SERIES: usize = 20;
/// An upper bound on the size of any small test disk.
const MAX_SMALL_DISK_BYTES: usize = 64 << 20;

/// The environment of the collector.
enum Environment {
    Plain,
    /// The storage is a private file system of this size.
    SmallDisk(&'static str),
    /// The wall clock is offset by the value in this file.
    Clock(PathBuf),
}

/// A collector with its targets and its backend.
pub struct TestPipeline {
    /// The backend.
    pub receiver: Receiver,
    verifier: Arc<Verifier>,
    targets: Targets,
    /// The collector, which tests may kill and restart.
    pub collector: Collector,
    environment: Environment,
    started_ms: i64,
}

impl TestPipeline {
    /// Starts the pipeline. `endpoint` is inserted into the `endpoint` block.
    pub async fn start(endpoint: &str) -> Self {
        Self::start_with(SERIES, endpoint, Environment::Plain).await
    }

    /// Starts the pipeline with additional `endpoint` blocks and command-line flags.
    pub async fn with_endpoints(endpoints: &str, flags: &[String]) -> Self {
        let anchor = "prometheus.remote_write \"probe\" {\n";
        let edit = |config: String| config.replace(anchor, &format!("{anchor}{endpoints}"));
        Self::start_with_config(SERIES, edit, Environment::Plain, flags).await
    }

    /// Like [`Self::start`], with this many series for each target.
    pub async fn with_series(series: usize, endpoint: &str) -> Self {
        Self::start_with(series, endpoint, Environment::Plain).await
    }

    /// Starts the pipeline with its storage on a private file system of this size.
    pub async fn on_small_disk(size: &'static str) -> Self {
        Self::start_with(SERIES, "", Environment::SmallDisk(size)).await
    }

    /// Starts the pipeline with a wall clock that is offset by the value in a file.
    pub async fn with_clock_offset(offset: &Path) -> Self {
        Self::start_with(SERIES, "", Environment::Clock(offset.to_owned())).await
    }

    async fn start_with(series: usize, endpoint: &str, environment: Environment) -> Self {
        let edit = |config: String| {
            config.replacen("/api/v1/write\"\n", &format!("/api/v1/write\"\n\n\t\t{endpoint}\n"), 1)
        };
        Self::start_with_config(series, edit, environment, &[]).await
    }

    async fn start_with_config(
        series: usize,
        edit: impl Fn(String) -> String,
        environment: Environment,
        flags: &[String],
    ) -> Self {
        let started_ms = now_ms();
        let targets = TargetOptions {
            targets: TARGETS,
            series,
            tick: INTERVAL,
            groups: TARGETS,
            ..TargetOptions::default()
        };
        let targets = Targets::start(targets).await.unwrap();
        // Count invalid samples but accept them, because a sender does not retry a rejected request.
        let verifier = Verifier::new(VerifierOptions { strict: false, ..VerifierOptions::new(INTERVAL) });
        let receiver = Receiver::start(verifier.clone()).await.unwrap();
        let pipeline = Pipeline {
            // In a single-node cluster, slots follow the wall clock as in any other cluster.
            clustering: matches!(environment, Environment::Clock(_)),
            refresh: Duration::from_secs(1),
            batch_deadline: Some(Duration::from_millis(200)),
            ..Pipeline::new(targets.sd_url(), receiver.url(), INTERVAL)
        };
        let launcher = Collector::with(&edit(pipeline.to_string())).flag("--cluster.enabled").flags(flags);
        let launcher = match &environment {
            Environment::Plain => launcher,
            Environment::SmallDisk(size) => {
                let script =
                    format!("mkdir -p data && mount -t tmpfs -o size={size} tmpfs data && exec \"$@\"");
                launcher.runner(["unshare", "--map-root-user", "--mount", "sh", "-c", &script, "sh"])
            }
            Environment::Clock(offset) => launcher
                .envs(faketime())
                .env("FAKETIME_TIMESTAMP_FILE", offset.display())
                .env("FAKETIME_NO_CACHE", 1),
        };
        Self { receiver, verifier, targets, collector: launcher.start().await, environment, started_ms }
    }

    /// Appends blocks to the configuration and reloads it.
    pub async fn add_blocks(&self, blocks: &str) {
        let config = std::fs::read_to_string(self.collector.config_file()).unwrap();
        self.collector.reload(&format!("{config}\n{blocks}")).await;
    }

    /// Sends SIGTERM and asserts a successful exit.
    pub async fn stop(&self) {
        self.collector.stop_within(Duration::from_secs(25)).await;
    }

    /// Waits until samples of every target that are newer than now have arrived.
    pub async fn wait_for_samples(&self) {
        let since = now_ms();
        wait_until("new samples of all targets arrive", Duration::from_secs(30), || async {
            let live = self.verifier.live();
            live.len() == TARGETS && self.newest_ms() > since
        })
        .await;
    }

    /// Returns the latest timestamp that all targets have reached.
    pub fn newest_ms(&self) -> i64 {
        self.verifier.live().values().map(|live| live.newest_ms).min().unwrap_or(i64::MIN)
    }

    /// Stops the collector gracefully and reports on all samples served since the start.
    pub async fn finish(&self) -> Report {
        // A slow machine can delay a scrape.
        let last_slot_ms = now_ms() - INTERVAL.as_millis() as i64;
        self.stop_and_report(last_slot_ms).await
    }

    /// Like [`Self::finish`], for a busy collector whose receiver works. A stop cancels the running scrapes,
    /// so those of the reported slots must end first.
    pub async fn finish_after_running_scrapes(&self) -> Report {
        let last_slot_ms = now_ms();
        self.wait_for_samples().await;
        self.stop_and_report(last_slot_ms).await
    }

    async fn stop_and_report(&self, last_slot_ms: i64) -> Report {
        self.stop().await;

        let to_ms = match &self.environment {
            Environment::Clock(_) => last_slot_ms + 60_000,
            _ => last_slot_ms,
        };
        let window = Window { from_ms: self.started_ms - 60_000, to_ms };
        self.verifier
            .report(window, |instance| Some(self.targets.served(self.targets.by_instance(instance)?)))
    }

    /// Samples that were dropped for a reason.
    pub async fn dropped(&self, reason: &str) -> f64 {
        self.collector.metric(&format!("prometheus_remote_storage_samples_dropped_total|\"{reason}\"")).await
    }

    /// Returns the storage directory of the `prometheus.remote_write` component.
    pub fn writer_dir(&self) -> PathBuf {
        self.collector.storage().join("prometheus.remote_write.probe")
    }

    /// Returns the queue directory of the only endpoint.
    pub fn queue_dir(&self) -> PathBuf {
        let queues = self.writer_dir().join("queue");
        let mut dirs = std::fs::read_dir(&queues).unwrap().map(|entry| entry.unwrap().path());
        dirs.next().expect("the endpoint has a queue directory")
    }

    /// Returns the segment files of the queue.
    pub fn segments(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.queue_dir()).unwrap().map(|entry| entry.unwrap().path());
        files.filter(|path| path.extension().is_some_and(|extension| extension == "v1")).collect()
    }

    /// Returns the size of the queue's segments.
    pub fn disk_bytes(&self) -> u64 {
        // A segment may be deleted after it is listed.
        self.segments().iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum()
    }

    /// Fills the small disk completely.
    pub fn fill_disk(&self) -> PathBuf {
        let filler_path = format!(
            "/proc/{}/root{}",
            self.collector.pid(),
            self.collector.storage().join("ballast").display()
        );
        let mut file = std::fs::File::create(&filler_path).unwrap();
        // Bounded, so that it never fills the machine's own disk if the small one is not there.
        let full = (0..MAX_SMALL_DISK_BYTES / 4096).any(|_| file.write_all(&[1; 4096]).is_err());
        assert!(full, "{filler_path} is not on a size-limited file system");
        filler_path.into()
    }
}

/// The response of a backend that is down.
pub const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };

/// The slots that the loss of one second may cost: for each target, those within the second and the one in
/// progress.
pub const SLOTS_PER_SECOND: u64 = TARGETS as u64 * (1000 / INTERVAL.as_millis() as u64 + 1);

/// Asserts that all scraped samples arrived, in order.
pub fn assert_complete(report: &Report) {
    assert_complete_with_exits(0, report);
}

/// Like `assert_complete`, but allows for `exits` exits of the collector, each of which may abort a scrape
/// that a target has already served.
pub fn assert_complete_with_exits(exits: u64, report: &Report) {
    assert_in_order(report);
    assert!(report.lost <= exits * TARGETS as u64 && report.partial == 0, "{report:#?}");
    // A slow machine misses an occasional slot, whereas a collector that stops scraping misses most.
    assert!(report.filled > 20, "{report:#?}");
}

/// Asserts that no sample was out of order or conflicted with another.
pub fn assert_in_order(report: &Report) {
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
}

/// Starts a pipeline and keeps its receiver down for `seconds`.
pub async fn start_with_outage(seconds: u64) -> TestPipeline {
    let pipeline = TestPipeline::start("").await;
    pipeline.wait_for_samples().await;
    pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
    sleep_secs(seconds).await;
    pipeline
}
