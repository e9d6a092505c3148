//! `local.file_match`: discovers files by glob patterns and exports them as targets.

mod ignored;

use std::sync::Arc;
use std::time::{Duration, Instant};

use attribution::spawn_blocking;
use component::discovery::{DiscoveredTargets, Discovery, RefreshResult};
use component::{ClassifiedError, Target};
use prometheus::Registry;
use syntax::Block;
use tail::{FileSearch, IGNORED_BYTES_LABEL};

use ignored::IgnoredFiles;

/// Discovers files that match glob patterns, and exports one target per file. Patterns support `*`, `?`,
/// `[a-z]`, `{a,b}`, and `**` for any number of directories.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Targets whose `__path__` label is a glob pattern. The optional `__path_exclude__` label is a pattern
    /// for files to skip. Each file's target inherits the other labels.
    #[syntax(required)]
    pub path_targets: Vec<Target>,
    /// Interval between searches. Must be greater than 0.
    #[syntax(default = Duration::from_secs(10))]
    pub sync_period: Duration,
    /// Skip files that were last modified longer ago than this. `0s` disables the check.
    pub ignore_older_than: Duration,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.sync_period.is_zero() { Err("sync_period must be greater than 0".to_owned()) } else { Ok(()) }
    }
}

/// The `local.file_match` component.
pub struct FileMatch(Arguments);

impl Discovery for FileMatch {
    const NAME: &'static str = "local.file_match";
    type Arguments = Arguments;
    // Only this value survives argument updates, which are frequent if another discovery feeds this one.
    type Metrics = Arc<IgnoredFiles>;

    fn metrics(_: &Registry) -> Result<Arc<IgnoredFiles>, prometheus::Error> {
        Ok(Arc::default())
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self(arguments))
    }

    fn interval(&self) -> Duration {
        self.0.sync_period
    }

    fn source(&self) -> String {
        let paths = self.0.path_targets.iter().filter_map(|target| target.0.get("__path__"));
        paths.collect::<Vec<_>>().join(", ")
    }

    async fn refresh(&mut self, ignored: &Arc<IgnoredFiles>) -> RefreshResult {
        let arguments = self.0.clone();
        let ignored = ignored.clone();

        // Directories may be on a network file system, so the search can block.
        spawn_blocking(move || find(&arguments, &ignored, Instant::now()))
            .await
            .unwrap_or_else(|error| RefreshResult::failed(error.to_string()))
    }
}

fn find(arguments: &Arguments, ignored: &IgnoredFiles, now: Instant) -> RefreshResult {
    let (mut targets, mut failures, mut unmatched_patterns) = (Vec::new(), Vec::new(), Vec::new());
    for Target(labels) in &arguments.path_targets {
        let label = |name| labels.get(name).unwrap_or_default();
        let search = match FileSearch::new(
            label("__path__"),
            label("__path_exclude__"),
            arguments.ignore_older_than,
        ) {
            Ok(search) => search,
            Err(error) => {
                failures.push(error.into());
                continue;
            }
        };

        let result = search.find_with_ignored(&mut |path, size| ignored.record(path, size, now));
        if result.files.is_empty() && result.errors.is_empty() {
            unmatched_patterns.push(label("__path__"));
        }
        failures.extend(result.errors);

        for path in result.files.iter().filter_map(|path| path.to_str()) {
            let mut labels = labels.to_builder();
            labels.set("__path__", path);
            if let Some(size) = ignored.size(path.as_ref()) {
                labels.set(IGNORED_BYTES_LABEL, &size.to_string());
            }
            targets.push(Target(labels.build()));
        }
    }

    // This follows the search, so that a size is exported even if `sync_period` exceeds its retention.
    ignored.remove_expired(now);

    let warning = match &unmatched_patterns[..] {
        [] => String::new(),
        [pattern] => format!("no files match {pattern}"),
        [first, others @ ..] => format!("no files match {first} or {} other patterns", others.len()),
    };
    RefreshResult { targets: Some(DiscoveredTargets::Listed(targets)), failures, warning }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn file_that_was_too_old_is_exported_with_its_earlier_size_for_a_while() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let mut file = std::fs::File::create(&path).unwrap();
        file.write_all(b"old\n").unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();

        let arguments = Arguments {
            path_targets: vec![Target([("__path__", path.to_str().unwrap())].into_iter().collect())],
            sync_period: Duration::from_secs(600),
            ignore_older_than: Duration::from_secs(3600),
        };
        let ignored = IgnoredFiles::default();
        let start = Instant::now();
        let exported_sizes = |round: u32| -> Vec<Option<String>> {
            let targets = find(&arguments, &ignored, start + arguments.sync_period * round).targets.unwrap();
            let size = |Target(labels): &Target| labels.get(IGNORED_BYTES_LABEL).map(str::to_owned);
            targets.to_vec().iter().map(size).collect()
        };
        assert!(exported_sizes(0).is_empty());

        file.write_all(b"new\n").unwrap();
        assert_eq!(exported_sizes(1), [Some("4".to_owned())]);
        assert_eq!(exported_sizes(2), [None]);
    }

    #[test]
    fn invalid_pattern_does_not_affect_other_patterns() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.log"), "").unwrap();
        let pattern = |path: String| Target([("__path__", &*path), ("app", "a")].into_iter().collect());
        let good = format!("{}/*.log", dir.path().display());
        let unmatched_patterns = format!("{}/*.txt", dir.path().display());
        let arguments = Arguments {
            path_targets: vec![
                pattern("/x/{".to_owned()),
                pattern(good),
                pattern(unmatched_patterns.clone()),
            ],
            sync_period: Duration::from_secs(1),
            ignore_older_than: Duration::ZERO,
        };
        let result = find(&arguments, &IgnoredFiles::default(), Instant::now());
        assert_eq!(
            (result.failures.len(), result.warning),
            (1, format!("no files match {unmatched_patterns}"))
        );
        let [Target(labels)] = &result.targets.unwrap().to_vec()[..] else { panic!("expected one file") };
        assert!(labels.get("__path__").unwrap().ends_with("/a.log") && labels.get("app") == Some("a"));
    }
}
