//! `loki.source.file`: selects the files to read and reports their status. The `tail` crate does the reading.

mod arguments;
mod legacy_positions;
mod metrics;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use attribution::spawn_blocking;
use component::{
    BuildError, ClassifiedError, Component, Context, Event, FailureLog, Fanout, HealthCell, NoExports,
    RunError, Setup, Target,
};
use model::Labels;
use model::flow::Downstream as _;
use model::logs::Logs;
use syntax::Block;
use tail::{
    BOOKMARK_LABEL, Bookmark, DirectoryCache, FileSearch, IGNORED_BYTES_LABEL, Listings, Options,
    ReadProblem, Rounds, TailedFiles, TextProblem,
};

use alloy_positions::Offset;
pub use arguments::Arguments;
use arguments::PositionError;
use component::SourceReport;
pub(super) use legacy_positions::ImportedCursors;
use legacy_positions::ImportedPositions;
use metrics::Metrics;

/// How often health is updated and new problems are logged.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long shutdown waits for in-flight lines to become durable. The others are read again on the next
/// start. A flushed queue needs half a second; a queue that the flush no longer reaches needs up to two.
const ACK_TIMEOUT: Duration = Duration::from_millis(2500);

/// How long health reports corrupt positions, which only affect startup.
const CORRUPTION_REPORT_TIME: Duration = Duration::from_secs(3600);

/// The component's state.
pub struct File(Tailer);

/// The reader's state. It moves to a blocking thread for the rounds of file I/O, and returns for each event.
struct Tailer {
    files: TailedFiles,
    directories: DirectoryCache,
    arguments: Arguments,
    outputs: Fanout<Logs>,
    metrics: Metrics,
    id: Box<str>,
    dir: PathBuf,
    failure_log: FailureLog,
    health: HealthCell,
    /// Unreadable files and their errors, so that each is logged once.
    read_problems: HashMap<Arc<str>, ReadProblem>,
    /// Files whose text cannot be decoded or split into lines, so that each is logged once.
    text_problems: HashMap<Arc<str>, TextProblem>,
    /// Errors in targets or patterns.
    target_errors: BTreeSet<ClassifiedError>,
    /// The positions error found at startup, and until when health reports it.
    corruption: Option<(String, Instant)>,
    has_logged_split: bool,
    /// Whether the targets were resolved since the last round.
    has_new_targets: bool,
    last_discovery: Instant,
    last_report: Option<Instant>,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// Always present, which distinguishes an empty list from a missing reply.
    #[syntax(required)]
    target_count: u64,
    /// The status of a file.
    #[syntax(block)]
    targets_info: Vec<TargetInfo>,
}

/// The status of a file. The list of log sources reads these attributes by name.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct TargetInfo {
    path: String,
    labels: String,
    is_running: bool,
    is_missing: bool,
    read_offset: u64,
    unread_bytes: Option<u64>,
    last_read_ms: i64,
    error: String,
}

impl Component for File {
    const NAME: &'static str = "loki.source.file";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self(Tailer::new(arguments, setup)?), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut tailer = self.0;
        let mut next_round = Instant::now();
        loop {
            let mut event = tokio::select! {
                biased;
                event = context.next() => Some(event),
                () = tokio::time::sleep_until(next_round.into()) => None,
            };

            if event.is_none() {
                let (rounds, guard) = Rounds::new();
                let mut task = spawn_blocking(move || (rounds.run(|| tailer.poll_round()), tailer));
                let result = tokio::select! {
                    result = &mut task => result,
                    next = context.next() => {
                        event = Some(next);
                        drop(guard);
                        task.await
                    }
                };
                (next_round, tailer) = result.map_err(RunError::new)?;
            }

            match event {
                None => {}
                Some(Event::Update(arguments)) => tailer.update(arguments, context.setup()),
                Some(Event::Debug(reply)) => reply.send_sources(|| tailer.debug_info(), || tailer.sources()),
                Some(Event::Stop(_)) => {
                    tailer.stop().await;
                    return Ok(());
                }
            }
        }
    }
}

impl Tailer {
    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let dir = setup.data_path();
        let imported = ImportedPositions::read(setup, &arguments.legacy_positions_file)?;
        let imported_corruption = imported.corruption.as_ref().map(|corruption| {
            format!("{}; on_positions_file_error determines where reading starts", corruption.message)
        });
        let options = options(&arguments, imported).map_err(BuildError::new)?;
        let files = TailedFiles::open(dir, options).map_err(|error| {
            net::classified(error).context(format_args!("failed to read the positions in {}", dir.display()))
        })?;
        let corrupt_count = files.positions().corrupt_lines();
        let own_corruption = || {
            format!(
                "{corrupt_count} positions in {} are corrupt; older values are used, so lines may be sent again",
                dir.display()
            )
        };
        let corruption = if corrupt_count > 0 { Some(own_corruption()) } else { imported_corruption };
        if let Some(corruption) = &corruption {
            tracing::warn!(component_id = setup.id(), cause = %corruption, "found corrupt positions");
        }
        let outputs = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let mut tailer = Self {
            files,
            directories: DirectoryCache::default(),
            arguments,
            outputs,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            id: setup.id().into(),
            dir: dir.to_owned(),
            failure_log: FailureLog::default(),
            health: setup.health().clone(),
            read_problems: HashMap::new(),
            text_problems: HashMap::new(),
            target_errors: BTreeSet::new(),
            corruption: corruption.map(|corruption| (corruption, Instant::now() + CORRUPTION_REPORT_TIME)),
            has_logged_split: false,
            has_new_targets: false,
            last_discovery: Instant::now(),
            last_report: None,
        };
        tailer.discover();
        Ok(tailer)
    }

    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let outputs = Fanout::new(arguments.forward_to.clone(), setup);
        let imported = ImportedPositions::read(setup, &arguments.legacy_positions_file);
        let options = imported.and_then(|imported| Ok(options(&arguments, imported)?));
        match (outputs.map_err(net::classified), options) {
            (Ok(outputs), Ok(options)) => {
                self.outputs = outputs;
                self.files.set_options(options, Instant::now());
                self.arguments = arguments;
                self.discover();
            }
            (Err(error), _) | (_, Err(error)) => {
                self.health.reject_update(error);
            }
        }
    }

    /// Resolves the targets to the set of files to follow.
    fn discover(&mut self) {
        self.last_discovery = Instant::now();
        self.last_report = None;
        self.has_new_targets = true;
        let previous_errors = std::mem::take(&mut self.target_errors);
        self.files.follow_each(self.last_discovery, |add_file| {
            Listings::with_cache(&mut self.directories, |listings| {
                for Target(labels) in &self.arguments.targets {
                    let max_age = self.arguments.file_match.ignore_older_than;
                    let errors = resolve_target(labels, &self.arguments, max_age, listings, add_file);
                    self.target_errors.extend(errors);
                }
            });
        });
        for error in self.target_errors.difference(&previous_errors) {
            tracing::warn!(component_id = &*self.id, %error, "failed to resolve a target");
        }
    }

    /// Applies `tail_from_end` to the files that `ignore_older_than` excludes. Applying it when such a file
    /// is next written to would skip the new lines too.
    fn skip_ignored_files(&mut self) {
        if !self.arguments.tail_from_end || self.arguments.file_match.ignore_older_than.is_zero() {
            return;
        }

        let now = Instant::now();
        let mut listings = Listings::default();
        for Target(labels) in &self.arguments.targets {
            // `discover` reports the same errors.
            resolve_target(labels, &self.arguments, Duration::ZERO, &mut listings, &mut |path, labels| {
                self.files.skip_existing(path, labels, now);
            });
        }
    }

    fn poll_round(&mut self) -> Duration {
        let file_match = &self.arguments.file_match;
        let is_sync_due = file_match.enabled && self.last_discovery.elapsed() >= file_match.sync_period;
        if is_sync_due || self.files.can_follow_more() {
            self.discover();
        }
        let delay = self.files.poll_round(Instant::now(), &self.outputs, &mut self.metrics);
        if std::mem::take(&mut self.has_new_targets) {
            self.skip_ignored_files();
        }

        if self.last_report.is_none_or(|last_report| last_report.elapsed() >= REPORT_INTERVAL) {
            self.report();
        }
        delay
    }

    /// Updates health and metrics, and logs new problems.
    fn report(&mut self) {
        self.last_report = Some(Instant::now());
        let (mut active, mut faults, mut missing) = (0, Vec::new(), Vec::new());
        let mut aliases = 0;
        let (mut read_problems, mut text_problems) = (HashMap::new(), HashMap::new());
        for file in self.files.states() {
            active += i64::from(file.offset.is_some());
            if let Some(problem) = file.text_problem {
                if self.text_problems.get(file.path) != Some(&problem) {
                    tracing::warn!(
                        component_id = &*self.id,
                        path = file.path,
                        cause = problem.description(),
                        "unexpected text format in log file"
                    );
                }
                text_problems.insert(file.path.into(), problem);
            }
            let Some(read_problem) = file.error else {
                aliases += usize::from(file.is_alias);
                if file.is_missing && file.offset.is_none() {
                    missing.push(file.path.to_owned());
                }
                continue;
            };
            let text = format!("{}: {}", file.path, read_problem.message);
            if self.read_problems.get(file.path) != Some(read_problem) {
                tracing::warn!(component_id = &*self.id, cause = %text, "cannot read a log file");
            }
            read_problems.insert(file.path.into(), read_problem.clone());
            if read_problem.needs_action {
                faults.push(read_problem.kind.error(text));
            }
        }
        (self.read_problems, self.text_problems) = (read_problems, text_problems);
        faults.extend(self.target_errors.iter().cloned());
        let save_error = self.files.save_error().map(|error| {
            let message = format!(
                "failed to save positions in {}: {error}; lines will be sent again after a restart; make \
                 sure the collector's user owns the directory",
                self.dir.display()
            );
            net::classify(error).error(message)
        });
        self.failure_log.update(&self.id, save_error.as_ref().map_or("", |error| &error.message));
        faults.extend(save_error);
        self.metrics.active.set(active);
        self.count_split_lines();
        self.corruption.take_if(|(_, deadline)| *deadline < Instant::now());
        // Unlike the other text problems, this one prevents all lines of a file from being sent.
        let line_ending_warning =
            self.text_problems.iter().filter(|(_, problem)| **problem == TextProblem::CarriageReturns);
        let line_ending_warning = line_ending_warning.min_by_key(|(path, _)| *path);
        let line_ending_warning =
            line_ending_warning.map(|(path, problem)| format!("{path}: {}", problem.description()));
        match (
            &faults[..],
            self.corruption.as_ref().map(|(corruption, _)| corruption).or(line_ending_warning.as_ref()),
        ) {
            ([], None) => {
                let aliases = if aliases > 0 {
                    format!("; {aliases} paths are other names of them")
                } else {
                    String::new()
                };
                self.health.healthy(format!("reading {active} files{aliases}{}", missing_suffix(&missing)));
            }
            ([], Some(warning)) => self.health.degraded(warning),
            ([first, others @ ..], _) => {
                let suffix =
                    if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
                self.health.unhealthy(first.kind.error(format!("{first}{suffix}")));
            }
        }
    }

    fn count_split_lines(&mut self) {
        let split_count = self.files.take_split_lines();
        self.metrics.split_lines.inc_by(split_count);
        if split_count > 0 && !std::mem::replace(&mut self.has_logged_split, true) {
            tracing::warn!(
                component_id = &*self.id,
                "lines longer than 1 MiB are split; see collector_source_file_cut_lines_total"
            );
        }
    }

    fn sources(&self) -> Vec<SourceReport> {
        let report = |file: tail::FileState<'_>| SourceReport {
            name: file.path.to_owned(),
            labels: Some(file.labels.clone()),
            is_running: file.offset.is_some(),
            is_missing: file.is_missing,
            error: file.error.map(|problem| problem.kind.error(&problem.message)),
            unread_bytes: file.unread_bytes,
            last_read_ms: file.last_read_ms,
        };
        self.files.states().map(report).collect()
    }

    fn debug_info(&self) -> DebugInfo {
        let debug_info = |file: tail::FileState<'_>| TargetInfo {
            path: file.path.to_owned(),
            labels: file.labels.to_string(),
            is_running: file.offset.is_some(),
            is_missing: file.is_missing,
            read_offset: file.offset.unwrap_or_default(),
            unread_bytes: file.unread_bytes,
            last_read_ms: file.last_read_ms,
            error: file.error.map(|read_problem| read_problem.message.clone()).unwrap_or_default(),
        };
        let mut targets_info: Vec<_> = self.files.states().map(debug_info).collect();
        targets_info.sort_by(|a, b| a.path.cmp(&b.path));
        DebugInfo { target_count: targets_info.len() as u64, targets_info }
    }

    /// Waits until the forwarded lines are durable, so that they are not read again.
    async fn stop(mut self) {
        let deadline = Instant::now() + ACK_TIMEOUT;
        self.outputs.flush_all(());
        while !self.files.save_acknowledged() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Calls `add_file` with each file of a target and its labels. Returns error messages.
fn resolve_target(
    target: &Labels,
    arguments: &Arguments,
    max_age: Duration,
    listings: &mut Listings,
    add_file: &mut dyn FnMut(&str, &Labels),
) -> Vec<ClassifiedError> {
    let path = target.get("__path__").unwrap_or_default();
    if path.is_empty() {
        return vec![format!("target {target} has no __path__").into()];
    }
    let mut labels = target.to_builder();
    labels.retain(|name, _| !name.starts_with("__"));
    let labels = labels.build();
    if !arguments.file_match.enabled {
        add_file(path, &labels);
        let is_pattern = path.contains('*') && !Path::new(path).exists();
        let hint =
            "looks like a glob pattern but is treated as a file name; set file_match { enabled = true }";
        return if is_pattern { vec![format!("{path} {hint}").into()] } else { Vec::new() };
    }
    let exclude = target.get("__path_exclude__").unwrap_or_default();
    match FileSearch::new(path, exclude, max_age) {
        Ok(search) => search.for_each_in_pass(listings, &mut |path| {
            path.to_str().into_iter().for_each(|path| add_file(path, &labels))
        }),
        Err(error) => vec![error.into()],
    }
}

/// Builds the tailing options. Imported positions apply to files without a saved position.
fn options(arguments: &Arguments, imported: ImportedPositions) -> Result<Options, String> {
    let fallback = match arguments.on_positions_file_error {
        PositionError::RestartFromBeginning => tail::StartPosition::At(0),
        PositionError::RestartFromEnd => tail::StartPosition::End,
        PositionError::Skip => tail::StartPosition::Skip,
    };
    let decompression = arguments.decompression.as_ref();
    let earlier_ends = earlier_ends(arguments);

    Ok(Options {
        format_key: |labels| crate::labels::text(labels.iter()),
        encoding: arguments.encoding()?,
        code_page: arguments.code_page(),
        format: arguments.format(),
        initial_delay: decompression.map(|decompression| decompression.initial_delay).unwrap_or_default(),
        from_end: arguments.tail_from_end,
        min_poll_interval: arguments
            .file_watch
            .min_poll_frequency
            .min(arguments.file_watch.max_poll_frequency),
        max_poll_interval: arguments.file_watch.max_poll_frequency,
        max_files: tail::max_open_files(),
        legacy_positions: Arc::new(move |path, labels| match imported.offset(path, labels) {
            Some(Offset::Bytes(offset)) => Some(tail::StartPosition::At(offset)),
            Some(Offset::Unreadable) => Some(fallback),
            None => earlier_ends.get(path).copied().map(tail::StartPosition::At),
        }),
        bookmarks: Arc::new(arguments.targets.iter().filter_map(bookmark).collect()),
        search_interval: arguments.file_match.sync_period,
        ..Options::default()
    })
}

/// Returns the path and the bookmark of a target that `local.file_match` has hidden until a write.
fn bookmark(Target(labels): &Target) -> Option<(String, Bookmark)> {
    let bookmark = Bookmark::parse(labels.get(BOOKMARK_LABEL)?)?;

    Some((labels.get("__path__")?.to_owned(), bookmark))
}

/// Returns where `tail_from_end` starts in the files that were hidden but have no bookmark, by path. Their
/// current end is after the lines of the write that has revealed them.
fn earlier_ends(arguments: &Arguments) -> HashMap<String, u64> {
    // Archives are always read from their start.
    if !arguments.tail_from_end || arguments.format().is_some() {
        return HashMap::new();
    }

    let earlier_end = |Target(labels): &Target| {
        let size = labels.get(IGNORED_BYTES_LABEL)?.parse().ok()?;
        Some((labels.get("__path__")?.to_owned(), size))
    };
    arguments.targets.iter().filter(|target| bookmark(target).is_none()).filter_map(earlier_end).collect()
}

/// Formats the health suffix for missing files. They are not errors, because they may appear later.
fn missing_suffix(missing: &[String]) -> String {
    match missing {
        [] => String::new(),
        [path] => format!("; {path} does not exist yet"),
        [first, others @ ..] => format!("; {first} and {} others do not exist yet", others.len()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::time::SystemTime;

    use component::Services;

    use super::*;

    #[test]
    fn tail_from_end_reads_the_new_lines_of_a_file_that_was_too_old() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let mut file = std::fs::File::create(&path).unwrap();
        file.write_all(b"old\n").unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();

        let source = format!(
            "targets = [{{__path__ = {path:?}}}]\nforward_to = []\ntail_from_end = true
            file_match {{\nenabled = true\nignore_older_than = \"1h\"\n}}"
        );
        let arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("x", &dir.path().join("data"), Services::default());
        let mut tailer = Tailer::new(arguments, &setup).unwrap();
        tailer.poll_round();
        assert_eq!(tailer.files.states().count(), 0);

        file.write_all(b"new\n").unwrap();
        tailer.discover();
        let sink = testkit::CollectedLines::default();
        tailer.files.poll_round(Instant::now(), &sink, &mut tailer.metrics);
        let lines: Vec<String> = sink.take().into_iter().map(|line| line.text).collect();
        assert_eq!(lines, ["new"]);
    }

    #[test]
    fn only_tail_from_end_starts_at_the_size_that_a_file_had_while_it_was_ignored() {
        for (tail_from_end, expected) in [(true, &["new"][..]), (false, &["old", "new"])] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("a.log");
            std::fs::write(&path, "old\nnew\n").unwrap();

            let source = format!(
                "targets = [{{__path__ = {path:?}, __ignored_bytes__ = \"4\"}}]
                forward_to = []\ntail_from_end = {tail_from_end}"
            );
            let arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            let setup = Setup::detached("x", &dir.path().join("data"), Services::default());
            let mut tailer = Tailer::new(arguments, &setup).unwrap();

            let sink = testkit::CollectedLines::default();
            tailer.files.poll_round(Instant::now(), &sink, &mut tailer.metrics);
            let lines: Vec<String> = sink.take().into_iter().map(|line| line.text).collect();
            assert_eq!(lines, expected);
        }
    }
}
