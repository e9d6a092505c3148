//! `discovery.file`: reads target groups from files, like Prometheus' file service discovery. Files are read
//! periodically and whenever their directories change.

mod pattern;
mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use component::Target;
use fs_watch::Watcher;
use prometheus::{GaugeVec, IntCounter, Opts, Registry};
use syntax::Block;

use component::discovery::{Discovery, Refreshed, check_interval};
use component::discovery::{Durations, counter};
use pattern::Pattern;
use scan::Found;

/// Discovers targets from JSON or YAML files.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Paths of the files to read. Each must end in `.json`, `.yml` or `.yaml`. Any path element may contain
    /// wildcards.
    #[syntax(required)]
    pub files: Vec<String>,
    /// How often to reread the files even if no change was detected. Must be greater than 0.
    #[syntax(default = Duration::from_secs(300))]
    pub refresh_interval: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)?;
        self.patterns().map(drop)
    }

    fn patterns(&self) -> Result<Vec<Pattern>, String> {
        self.files.iter().map(|text| Pattern::new(text)).collect()
    }
}

/// The `discovery.file` implementation.
pub struct Files {
    interval: Duration,
    patterns: Vec<Pattern>,
    watcher: Watcher,
    /// The targets from the last successful read of each existing file.
    known: BTreeMap<PathBuf, Vec<Target>>,
    /// Whether watching a directory failed in the last refresh. Only the first failure in a row is counted
    /// and logged.
    was_blind: bool,
}

/// The metrics that Prometheus exposes for file discovery.
pub struct Metrics {
    read_errors: IntCounter,
    watcher_errors: IntCounter,
    scan_duration: Durations,
    mtime: GaugeVec,
}

impl Discovery for Files {
    const NAME: &'static str = "discovery.file";
    type Arguments = Arguments;
    type Metrics = Metrics;

    fn metrics(registry: &Registry) -> Result<Metrics, prometheus::Error> {
        let scan_duration = Durations::new(Opts::new(
            "prometheus_sd_file_scan_duration_seconds",
            "The duration of the File-SD scan in seconds.",
        ))?;
        let mtime = GaugeVec::new(
            Opts::new(
                "prometheus_sd_file_mtime_seconds",
                "Timestamp (mtime) of files read by FileSD. Timestamp is set at read time.",
            ),
            &["filename"],
        )?;
        registry.register(Box::new(scan_duration.clone()))?;
        registry.register(Box::new(mtime.clone()))?;
        Ok(Metrics {
            read_errors: counter(
                registry,
                "prometheus_sd_file_read_errors_total",
                "The number of File-SD read errors.",
            )?,
            watcher_errors: counter(
                registry,
                "prometheus_sd_file_watcher_errors_total",
                "The number of File-SD errors caused by filesystem watch failures.",
            )?,
            scan_duration,
            mtime,
        })
    }

    fn new(arguments: Arguments) -> Result<Self, String> {
        let patterns = arguments.patterns()?;
        Ok(Self {
            interval: arguments.refresh_interval,
            patterns,
            watcher: Watcher::new(),
            known: BTreeMap::new(),
            was_blind: false,
        })
    }

    fn interval(&self) -> Duration {
        self.interval
    }

    fn source(&self) -> String {
        self.patterns.iter().map(Pattern::text).collect::<Vec<_>>().join(", ")
    }

    async fn refresh(&mut self, metrics: &Metrics) -> Refreshed {
        let patterns = self.patterns.clone();
        let folders =
            tokio::task::spawn_blocking(move || patterns.iter().flat_map(Pattern::folders).collect());
        // Start watching before reading, so that no change is missed.
        self.watch(folders.await.unwrap_or_default(), metrics);
        let started = Instant::now();
        let patterns = self.patterns.clone();
        let scanned = tokio::task::spawn_blocking(move || scan::scan(&patterns)).await;
        metrics.scan_duration.observe(started.elapsed());
        match scanned {
            Ok(found) => self.take(found, metrics),
            Err(error) => Refreshed::failed(format!("the file scan was interrupted: {error}")),
        }
    }

    async fn changed(&mut self) {
        self.watcher.changed().await;
    }
}

impl Files {
    fn watch(&mut self, folders: BTreeSet<PathBuf>, metrics: &Metrics) {
        let blind = self.watcher.watch(folders);
        if !blind.is_empty() && !self.was_blind {
            metrics.watcher_errors.inc();
            tracing::warn!(folder = %blind[0].folder.display(), error = blind[0].cause, "failed to watch directory; changes are detected only at refresh_interval");
        }
        self.was_blind = !blind.is_empty();
    }

    /// Applies the result of a scan. An unreadable file keeps its previous targets, and a deleted file loses
    /// them.
    fn take(&mut self, found: Found, metrics: &Metrics) -> Refreshed {
        let mut failures = found.problems;
        let mut before = std::mem::take(&mut self.known);
        for (path, content) in found.files {
            match content {
                Ok(content) => {
                    let modified = content
                        .modified
                        .and_then(|at| at.duration_since(UNIX_EPOCH).ok())
                        .unwrap_or_default();
                    metrics.mtime.with_label_values(&[path.to_string_lossy()]).set(modified.as_secs() as f64);
                    before.remove(&path);
                    self.known.insert(path, content.targets);
                }
                Err(error) => {
                    metrics.read_errors.inc();
                    failures.push(error);
                    let last_good = before.remove(&path).unwrap_or_default();
                    self.known.insert(path, last_good);
                }
            }
        }
        for gone in before.keys() {
            // The series does not exist if the file was never read successfully.
            let _ = metrics.mtime.remove_label_values(&[gone.to_string_lossy()]);
        }
        let targets = self.known.values().flatten().cloned().collect();
        let remark =
            found.missing.first().map_or_else(String::new, |pattern| format!("no file matches {pattern:?}"));
        Refreshed { targets: Some(targets), failures, remark }
    }
}
