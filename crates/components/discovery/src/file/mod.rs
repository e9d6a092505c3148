//! `discovery.file`: reads target groups from files, like Prometheus' file service discovery. Files are read
//! periodically and whenever their directories change.

mod pattern;
mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use component::ClassifiedError;
use fs_watch::Watcher;
use prometheus::{GaugeVec, IntCounter, Opts, Registry};
use syntax::Block;
use target_groups::Document;

use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval};
use component::discovery::{DurationSummary, counter};
use pattern::Pattern;
use scan::ScanResult;

/// The minimum time between scans while memory is short.
const LOW_MEMORY_INTERVAL: Duration = Duration::from_secs(3);

/// Discovers targets from JSON or YAML files.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Paths of the files to read. Each file name must end in `.json`, `.yml` or `.yaml`. Any path element
    /// may contain wildcards.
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
pub struct FileDiscovery {
    interval: Duration,
    patterns: Vec<Pattern>,
    watcher: Watcher,
    /// The targets from the last successful read of each existing file.
    last_targets: BTreeMap<PathBuf, Arc<Document>>,
    /// Whether watching a directory failed in the last refresh. Only the first failure in a row is counted
    /// and logged.
    had_watch_error: bool,
    scanned_at: tokio::time::Instant,
}

/// The metrics that Prometheus exposes for file discovery.
pub struct Metrics {
    read_errors: IntCounter,
    watcher_errors: IntCounter,
    scan_duration: DurationSummary,
    mtime: GaugeVec,
}

impl Discovery for FileDiscovery {
    const NAME: &'static str = "discovery.file";
    type Arguments = Arguments;
    type Metrics = Metrics;

    fn metrics(registry: &Registry) -> Result<Metrics, prometheus::Error> {
        let scan_duration = DurationSummary::new(Opts::new(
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

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let patterns = arguments.patterns()?;
        Ok(Self {
            interval: arguments.refresh_interval,
            patterns,
            watcher: Watcher::new(),
            last_targets: BTreeMap::new(),
            had_watch_error: false,
            scanned_at: tokio::time::Instant::now(),
        })
    }

    fn interval(&self) -> Duration {
        self.interval
    }

    fn source(&self) -> String {
        self.patterns.iter().map(Pattern::text).collect::<Vec<_>>().join(", ")
    }

    async fn refresh(&mut self, metrics: &Metrics) -> RefreshResult {
        let patterns = self.patterns.clone();
        let dirs = attribution::spawn_blocking(move || patterns.iter().flat_map(Pattern::dirs).collect());
        // Start watching before reading, so that no change is missed.
        self.watch(dirs.await.unwrap_or_default(), metrics);
        let started = Instant::now();
        let patterns = self.patterns.clone();
        let previous = self.last_targets.clone();
        let scanned = attribution::spawn_blocking(move || scan::scan(&patterns, &previous)).await;
        metrics.scan_duration.observe(started.elapsed());
        self.scanned_at = tokio::time::Instant::now();

        match scanned {
            Ok(scan_result) => self.apply_scan(scan_result, metrics),
            Err(error) => RefreshResult::failed(format!("the file scan was interrupted: {error}")),
        }
    }

    async fn changed(&mut self) {
        // The allocator returns the memory of a scan after a second, so frequent scans add up.
        if memory::budget().cache_policy() != memory::CachePolicy::Grow {
            tokio::time::sleep_until(self.scanned_at + LOW_MEMORY_INTERVAL).await;
        }
        self.watcher.changed().await;
    }
}

impl FileDiscovery {
    fn watch(&mut self, dirs: BTreeSet<PathBuf>, metrics: &Metrics) {
        let unwatched = self.watcher.watch(dirs);
        if !unwatched.is_empty() && !self.had_watch_error {
            metrics.watcher_errors.inc();
            tracing::warn!(dir = %unwatched[0].dir.display(), error = unwatched[0].cause, "failed to watch directory; changes are detected only at refresh_interval");
        }
        self.had_watch_error = !unwatched.is_empty();
    }

    /// Applies the result of a scan. An unreadable file keeps its previous targets, and a deleted file loses
    /// them.
    fn apply_scan(&mut self, scan_result: ScanResult, metrics: &Metrics) -> RefreshResult {
        let mut failures = scan_result.errors;
        let mut previous = std::mem::take(&mut self.last_targets);
        for (path, content) in scan_result.files {
            match content {
                Ok(content) => {
                    let modified = content
                        .modified
                        .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
                        .unwrap_or_default();
                    metrics.mtime.with_label_values(&[path.to_string_lossy()]).set(modified.as_secs() as f64);
                    previous.remove(&path);
                    self.last_targets.insert(path, Arc::new(content.document));
                }
                Err(error) => {
                    metrics.read_errors.inc();
                    failures.push(error);
                    let last_good = previous.remove(&path).unwrap_or_default();
                    self.last_targets.insert(path, last_good);
                }
            }
        }
        for removed in previous.keys() {
            // The series does not exist if the file was never read successfully.
            let _ = metrics.mtime.remove_label_values(&[removed.to_string_lossy()]);
        }
        let targets = self.last_targets.values().flat_map(|document| document.targets()).cloned().collect();
        let warning = scan_result
            .unmatched_patterns
            .first()
            .map_or_else(String::new, |pattern| format!("no file matches {pattern:?}"));
        RefreshResult { targets: Some(DiscoveredTargets::Listed(targets)), failures, warning }
    }
}
