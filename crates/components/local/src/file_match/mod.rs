//! `local.file_match`: discovers files by glob patterns and exports them as targets.

mod file_end;
mod ignored;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use attribution::spawn_blocking;
use component::discovery::{DiscoveredTargets, Discovery, RefreshResult};
use component::{ClassifiedError, Target};
use parking_lot::Mutex;
use prometheus::Registry;
use syntax::Block;
use tail::{BOOKMARK_LABEL, Bookmark, DirectoryCache, FileSearch, IGNORED_BYTES_LABEL, Listings};

use file_end::{FileEnd, NewContent};
use ignored::{IgnoredFiles, Recording};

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

/// The state that all searches of a component share.
#[derive(Default)]
pub struct SearchState {
    data_path: PathBuf,
    /// `None` until it is loaded. A search locks it only briefly, because one that hangs in a network file
    /// system must not block the search with the next arguments.
    ignored: Mutex<Option<IgnoredFiles>>,
    /// A search takes it out, for the same reason.
    directories: Mutex<DirectoryCache>,
}

impl SearchState {
    fn new(data_path: &Path) -> Self {
        Self { data_path: data_path.to_owned(), ..Self::default() }
    }

    /// Loads the ignored files unless an earlier search has done so, and removes the expired ones.
    fn begin_search(&self, max_age: Duration, now: Instant) -> io::Result<()> {
        let mut ignored = self.ignored.lock();
        let hidden_before = SystemTime::now().checked_sub(max_age).unwrap_or(SystemTime::UNIX_EPOCH);

        match &mut *ignored {
            Some(ignored) => {
                ignored.check_overflow(hidden_before);
                ignored.remove_expired(now);
            }
            None => ignored.insert(IgnoredFiles::open(&self.data_path, now)?).check_overflow(hidden_before),
        }
        Ok(())
    }

    /// Records that a search has ignored a file of `size` bytes.
    fn record_ignored(&self, path: &str, size: u64, now: Instant) {
        let end = match self.with_ignored(|ignored| ignored.mark_ignored(path, now)) {
            Some(Recording::NeedsEnd) => FileEnd::read(path, size),
            Some(Recording::NeedsBookmark(stored)) => stored.read_again(path, size),
            Some(Recording::Done) | None => return,
        };

        // A file that has disappeared needs no entry.
        if let Ok(end) = end {
            self.with_ignored(|ignored| ignored.record(path, &end, now));
        }
    }

    /// Records that a file is a target. If it was ignored before, returns where its new content starts.
    fn export(&self, path: &str, now: Instant) -> Option<NewContent> {
        let own_end = self.with_ignored(|ignored| ignored.export(path, now))?;

        // If the pattern matches rotated files too, this may be a file that was ignored under another name.
        let origins = tail::possible_origins(Path::new(path));
        let rotated = origins.iter().find_map(|origin| {
            let end = self.with_ignored(|ignored| ignored.end(origin))??;
            end.into_rotated_content(origin, path)
        });

        if let Some(content) = rotated.or_else(|| Some(own_end?.into_content(path))) {
            return Some(content);
        }

        // It is better to read the old lines of a file that exceeded the limit than to skip its new ones.
        let hidden_before = self.with_ignored(|ignored| ignored.overflow())??;
        Some(NewContent { offset: 0, bookmark: Some(Bookmark::unknown(Path::new(path), hidden_before)) })
    }

    /// Calls `update` with the ignored files, if they are loaded.
    fn with_ignored<T>(&self, update: impl FnOnce(&mut IgnoredFiles) -> T) -> Option<T> {
        self.ignored.lock().as_mut().map(update)
    }
}

/// The `local.file_match` component.
pub struct FileMatch(Arguments);

impl Discovery for FileMatch {
    const NAME: &'static str = "local.file_match";
    type Arguments = Arguments;
    // Only this value survives argument updates, which are frequent if another discovery feeds this one.
    type Metrics = Arc<SearchState>;

    fn metrics(_: &Registry) -> Result<Arc<SearchState>, prometheus::Error> {
        Ok(Arc::default())
    }

    fn set_data_path(state: &mut Arc<SearchState>, data_path: &Path) {
        *state = Arc::new(SearchState::new(data_path));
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

    async fn refresh(&mut self, state: &Arc<SearchState>) -> RefreshResult {
        let arguments = self.0.clone();
        let state = state.clone();

        // Directories may be on a network file system, so the search can block.
        spawn_blocking(move || find(&arguments, &state, Instant::now()))
            .await
            .unwrap_or_else(|error| RefreshResult::failed(error.to_string()))
    }
}

fn find(arguments: &Arguments, state: &SearchState, now: Instant) -> RefreshResult {
    let mut directories = std::mem::take(&mut *state.directories.lock());
    let result = Listings::with_cache(&mut directories, |listings| search(arguments, state, listings, now));

    *state.directories.lock() = directories;
    result
}

fn search(
    arguments: &Arguments,
    state: &SearchState,
    listings: &mut Listings,
    now: Instant,
) -> RefreshResult {
    let loaded = state.begin_search(arguments.ignore_older_than, now);
    let mut record_ignored = |path: &Path, size| {
        if let Some(path) = path.to_str() {
            state.record_ignored(path, size, now);
        }
    };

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

        let result = search.find_with_ignored(listings, &mut record_ignored);
        if result.files.is_empty() && result.errors.is_empty() {
            unmatched_patterns.push(label("__path__"));
        }
        failures.extend(result.errors);

        for path in result.files.iter().filter_map(|path| path.to_str()) {
            let mut labels = labels.to_builder();
            labels.set("__path__", path);
            if let Some(NewContent { offset, bookmark }) = state.export(path, now) {
                labels.set(IGNORED_BYTES_LABEL, &offset.to_string());

                if let Some(bookmark) = bookmark {
                    labels.set(BOOKMARK_LABEL, &bookmark.to_string());
                }
            }
            targets.push(Target(labels.build()));
        }
    }

    let stored = state.with_ignored(IgnoredFiles::save).unwrap_or(loaded);
    let storage_error = stored.err().filter(|_| !arguments.ignore_older_than.is_zero());

    let mut warnings = Vec::new();
    if let Some(error) = storage_error {
        warnings.push(format!(
            "failed to store the sizes of ignored files in {}: {error}; tail_from_end may skip their new \
             lines; make sure the collector's user owns the directory",
            state.data_path.display()
        ));
    }
    match &unmatched_patterns[..] {
        [] => {}
        [pattern] => warnings.push(format!("no files match {pattern}")),
        [first, others @ ..] => {
            warnings.push(format!("no files match {first} or {} other patterns", others.len()));
        }
    }

    let warning = warnings.join("; ");
    RefreshResult { targets: Some(DiscoveredTargets::Listed(targets)), failures, warning }
}
