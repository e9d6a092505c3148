//! A single collector between synthetic targets and a verifier. Tests stop, kill and restart it on the same
//! storage, and a final report compares the served samples with the received ones.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use loadtest::alloy::Pipeline;
use loadtest::clock::now_ms;
use loadtest::receiver::Receiver;
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Report, Verifier, VerifierOptions, Window};
use process_kit::process::{Process, Signal};
use tempfile::TempDir;
use tokio::process::Command;

use super::{collector, debian_file, free_port, get, wait_until};

pub const TARGETS: usize = 4;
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

pub struct TestPipeline {
    pub receiver: Receiver,
    verifier: Arc<Verifier>,
    targets: Targets,
    dir: TempDir,
    address: String,
    environment: Environment,
    /// Further flags.
    flags: Vec<String>,
    process: Option<Process>,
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

    pub async fn with_series(series: usize, endpoint: &str) -> Self {
        Self::start_with(series, endpoint, Environment::Plain).await
    }

    pub async fn on_small_disk(size: &'static str) -> Self {
        Self::start_with(SERIES, "", Environment::SmallDisk(size)).await
    }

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
        let config = edit(pipeline.to_string());
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.alloy"), config).unwrap();
        std::fs::create_dir(dir.path().join("data")).unwrap();
        let address = format!("127.0.0.1:{}", free_port());
        let mut pipeline = Self {
            receiver,
            verifier,
            targets,
            dir,
            address,
            environment,
            flags: flags.to_vec(),
            process: None,
            started_ms,
        };
        pipeline.restart().await;
        pipeline
    }

    /// Starts the collector on the existing storage.
    pub async fn restart(&mut self) {
        assert!(self.process.is_none(), "the collector is already running");
        let data = self.dir.path().join("data");
        let mut command = match &self.environment {
            Environment::Plain => Command::new(collector()),
            Environment::SmallDisk(size) => {
                let mut command = Command::new("unshare");
                let script = format!("mount -t tmpfs -o size={size} tmpfs {} && exec \"$@\"", data.display());
                command.args(["--map-root-user", "--mount", "sh", "-c", &script, "sh"]).arg(collector());
                command
            }
            Environment::Clock(offset) => {
                let mut command = Command::new(collector());
                command
                    .env(
                        "LD_PRELOAD",
                        debian_file(&format!(
                            "usr/lib/{}-linux-gnu/faketime/libfaketime.so.1",
                            std::env::consts::ARCH
                        )),
                    )
                    .env("FAKETIME_TIMESTAMP_FILE", offset);
                command
                    .env("FAKETIME_NO_CACHE", "1")
                    .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
                    .env("DONT_FAKE_MONOTONIC", "1");
                command
            }
        };
        command
            .arg("run")
            .arg("--cluster.enabled")
            .arg(format!("--server.http.listen-addr={}", self.address));
        command
            .arg(format!("--storage.path={}", data.display()))
            .args(&self.flags)
            .arg(self.dir.path().join("config.alloy"));
        let process = Process::spawn("collector", command, &self.dir.path().join("log")).unwrap();
        process
            .wait_until_ready(&format!("http://{}/-/ready", self.address), Duration::from_secs(30))
            .await
            .unwrap();
        self.process = Some(process);
    }

    /// Returns the PID of the running collector.
    pub fn pid(&self) -> u32 {
        self.process.as_ref().unwrap().pid()
    }

    /// Appends blocks to the configuration and reloads it.
    pub async fn add_blocks(&self, blocks: &str) {
        let path = self.dir.path().join("config.alloy");
        let config = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, format!("{config}\n{blocks}")).unwrap();
        let (status, text) = self.get("/-/reload").await;
        assert_eq!(status, 200, "{text}");
    }

    /// Sends SIGTERM and asserts a successful exit.
    pub async fn stop(&mut self) {
        let stopped = self.process.take().unwrap().stop(Duration::from_secs(25)).await.unwrap();
        assert!(stopped.status.success(), "{}", self.log());
    }

    /// SIGKILL.
    pub async fn kill(&mut self) {
        let process = self.process.take().unwrap();
        process.signal(Signal::Kill);
        process.exited().await;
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
    pub async fn finish(&mut self) -> Report {
        // A slow machine can delay a scrape.
        let last_slot_ms = now_ms() - INTERVAL.as_millis() as i64;
        self.stop_and_report(last_slot_ms).await
    }

    /// Like [`Self::finish`], for a busy collector whose receiver works. A stop cancels the running scrapes,
    /// so those of the reported slots must end first.
    pub async fn finish_after_running_scrapes(&mut self) -> Report {
        let last_slot_ms = now_ms();
        self.wait_for_samples().await;
        self.stop_and_report(last_slot_ms).await
    }

    async fn stop_and_report(&mut self, last_slot_ms: i64) -> Report {
        self.stop().await;

        let to_ms = match &self.environment {
            Environment::Clock(_) => last_slot_ms + 60_000,
            _ => last_slot_ms,
        };
        let window = Window { from_ms: self.started_ms - 60_000, to_ms };
        self.verifier
            .report(window, |instance| Some(self.targets.served(self.targets.by_instance(instance)?)))
    }

    pub async fn get(&self, path: &str) -> (u16, String) {
        get(&format!("http://{}{path}", self.address)).await
    }

    pub async fn metrics(&self) -> String {
        self.get("/metrics").await.1
    }

    /// Samples that were dropped for a reason.
    pub async fn dropped(&self, reason: &str) -> f64 {
        let metrics = self.metrics().await;
        let name = "prometheus_remote_storage_samples_dropped_total";
        let lines: Vec<&str> = metrics
            .lines()
            .filter(|line| line.starts_with(name) && line.contains(&format!("\"{reason}\"")))
            .collect();
        loadtest::local_cluster::metric_sum(&lines.join("\n"), name).unwrap_or_default()
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    /// Returns the storage directory of the `prometheus.remote_write` component.
    pub fn writer_dir(&self) -> PathBuf {
        self.dir.path().join("data/prometheus.remote_write.probe")
    }

    /// Returns the queue directory of the only endpoint.
    pub fn queue_dir(&self) -> PathBuf {
        let queues = self.writer_dir().join("queue");
        let mut dirs = std::fs::read_dir(&queues).unwrap().map(|entry| entry.unwrap().path());
        dirs.next().expect("the endpoint has a queue directory")
    }

    pub fn segments(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.queue_dir()).unwrap().map(|entry| entry.unwrap().path());
        files.filter(|path| path.extension().is_some_and(|extension| extension == "v1")).collect()
    }

    pub fn disk_bytes(&self) -> u64 {
        // A segment may be deleted after it is listed.
        self.segments().iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum()
    }

    /// Fills the small disk completely.
    pub fn fill_disk(&self) -> PathBuf {
        let filler_path =
            format!("/proc/{}/root{}", self.pid(), self.dir.path().join("data/ballast").display());
        let mut file = std::fs::File::create(&filler_path).unwrap();
        // Bounded, so that it never fills the machine's own disk if the small one is not there.
        let full = (0..MAX_SMALL_DISK_BYTES / 4096).any(|_| file.write_all(&[1; 4096]).is_err());
        assert!(full, "{filler_path} is not on a size-limited file system");
        filler_path.into()
    }

    pub fn free_disk(&self, filler_file: &Path) {
        std::fs::remove_file(filler_file).unwrap();
    }
}
