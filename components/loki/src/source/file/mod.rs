//! `loki.source.file`: selects the files to read and reports their status. The `tail` crate does the reading.

mod arguments;
mod before;
mod metrics;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{
    BuildError, Component, Context, Event, Fanout, HealthCell, NoExports, RunError, Setup, Target, Told,
};
use model::Labels;
use model::flow::Downstream as _;
use model::logs::Logs;
use syntax::Block;
use tail::{Files, Options, Search, TextProblem, Trouble};
use tokio::task::spawn_blocking;

pub use arguments::Arguments;
use arguments::PositionError;
use before::Before;
pub(super) use before::cursors;
use metrics::Metrics;

/// How often health is updated and new problems are logged.
const REPORT: Duration = Duration::from_secs(1);
/// How long shutdown waits for in-flight lines to become durable. The others are read again on the next
/// start. A flushed queue needs half a second; a queue that the flush no longer reaches needs up to two.
const SETTLE: Duration = Duration::from_millis(2500);

/// How long health reports corrupt positions, which only affect startup.
const DAMAGE_SHOWN: Duration = Duration::from_secs(3600);

/// The component's state.
pub struct File(Reading);

/// The reader's state. It moves to a blocking thread for each round of file I/O.
struct Reading {
    files: Files,
    arguments: Arguments,
    next: Fanout<Logs>,
    metrics: Metrics,
    id: Box<str>,
    folder: PathBuf,
    told: Told,
    health: HealthCell,
    /// Unreadable files and their errors, so that each is logged once.
    troubles: HashMap<Arc<str>, Trouble>,
    /// Files whose text cannot be decoded or split into lines, so that each is logged once.
    text_problems: HashMap<Arc<str>, TextProblem>,
    /// Errors in targets or patterns.
    wrong: BTreeSet<String>,
    /// The positions error found at startup, and until when health reports it.
    damage: Option<(String, Instant)>,
    has_cut: bool,
    matched: Instant,
    reported: Option<Instant>,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// The status of a file.
    #[syntax(block)]
    targets_info: Vec<TargetInfo>,
}

/// The status of a file.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct TargetInfo {
    path: String,
    labels: String,
    is_running: bool,
    read_offset: u64,
    error: String,
}

impl Component for File {
    const NAME: &'static str = "loki.source.file";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self(Reading::new(arguments, setup)?), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut reading = self.0;
        loop {
            let round = spawn_blocking(move || {
                let pause = reading.round();
                (reading, pause)
            });
            let pause;
            (reading, pause) = round.await.map_err(RunError::new)?;
            let again = tokio::time::sleep(pause);
            tokio::pin!(again);
            loop {
                tokio::select! {
                    biased;
                    event = context.next() => match event {
                        Event::Update(arguments) => reading.update(arguments, context.setup()),
                        Event::Debug(reply) => reply.send(&reading.info()),
                        Event::Stop(_) => {
                            reading.stop().await;
                            return Ok(());
                        }
                    },
                    () = &mut again => break,
                }
            }
        }
    }
}

impl Reading {
    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let folder = setup.data_path();
        let before = Before::read(folder, &arguments.legacy_positions_file).map_err(BuildError::new)?;
        let of_others = before.damage.as_ref().map(|damage| {
            format!("{}; on_positions_file_error determines where reading starts", damage.text)
        });
        let options = options(&arguments, before).map_err(BuildError::new)?;
        let files = Files::open(folder, options).map_err(|error| {
            BuildError::new(format!("failed to read the positions in {}: {error}", folder.display()))
        })?;
        let damaged = files.positions().damaged();
        let own = || {
            format!(
                "{damaged} positions in {} are corrupt; older values are used, so lines may be sent again",
                folder.display()
            )
        };
        let damage = (damaged > 0).then(own).or(of_others);
        damage.iter().for_each(|damage| tracing::warn!(component_id = setup.id(), "{damage}"));
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let mut reading = Self {
            files,
            arguments,
            next,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            id: setup.id().into(),
            folder: folder.to_owned(),
            told: Told::default(),
            health: setup.health().clone(),
            troubles: HashMap::new(),
            text_problems: HashMap::new(),
            wrong: BTreeSet::new(),
            damage: damage.map(|damage| (damage, Instant::now() + DAMAGE_SHOWN)),
            has_cut: false,
            matched: Instant::now(),
            reported: None,
        };
        reading.find();
        Ok(reading)
    }

    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let next = Fanout::new(arguments.forward_to.clone(), setup);
        let before = Before::read(setup.data_path(), &arguments.legacy_positions_file);
        let options = before.and_then(|before| options(&arguments, before));
        match (next.map_err(|error| error.to_string()), options) {
            (Ok(next), Ok(options)) => {
                self.next = next;
                self.files.set_options(options, Instant::now());
                self.arguments = arguments;
                self.find();
            }
            (Err(error), _) | (_, Err(error)) => {
                self.health.refused(error);
            }
        }
    }

    /// Resolves the targets to the set of files to follow.
    fn find(&mut self) {
        self.matched = Instant::now();
        self.reported = None;
        let told = std::mem::take(&mut self.wrong);
        self.files.follow_each(self.matched, |want| {
            for Target(labels) in &self.arguments.targets {
                self.wrong.extend(paths(labels, &self.arguments, want));
            }
        });
        self.wrong.difference(&told).for_each(|wrong| tracing::warn!(component_id = &*self.id, "{wrong}"));
    }

    fn round(&mut self) -> Duration {
        if self.arguments.file_match.enabled
            && self.matched.elapsed() >= self.arguments.file_match.sync_period
        {
            self.find();
        }
        let pause = self.files.round(Instant::now(), &self.next, &mut self.metrics);
        if self.reported.is_none_or(|reported| reported.elapsed() >= REPORT) {
            self.report();
        }
        pause
    }

    /// Updates health and metrics, and logs new problems.
    fn report(&mut self) {
        self.reported = Some(Instant::now());
        let (mut active, mut faults, mut missing) = (0, Vec::new(), Vec::new());
        let (mut troubles, mut text_problems) = (HashMap::new(), HashMap::new());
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
            let Some(trouble) = file.trouble else {
                missing.extend(file.offset.is_none().then(|| file.path.to_owned()));
                continue;
            };
            let text = format!("{}: {}", file.path, trouble.text);
            if self.troubles.get(file.path) != Some(trouble) {
                tracing::warn!(component_id = &*self.id, cause = %text, "cannot read a log file");
            }
            troubles.insert(file.path.into(), trouble.clone());
            if trouble.is_fault {
                faults.push(text);
            }
        }
        (self.troubles, self.text_problems) = (troubles, text_problems);
        faults.extend(self.wrong.iter().cloned());
        let unsaved = self.files.unsaved().map(|error| {
            format!(
                "failed to save positions in {}: {error}; lines will be sent again after a restart; make \
                 sure the collector's user owns the directory",
                self.folder.display()
            )
        });
        self.told.tell(&self.id, unsaved.as_deref().unwrap_or_default());
        faults.extend(unsaved);
        self.metrics.active.set(active);
        self.count_cut_lines();
        self.damage.take_if(|(_, until)| *until < Instant::now());
        // Unlike the other text problems, this one prevents all lines of a file from being sent.
        let unsplit =
            self.text_problems.iter().filter(|(_, problem)| **problem == TextProblem::CarriageReturns);
        let unsplit = unsplit.min_by_key(|(path, _)| *path);
        let unsplit = unsplit.map(|(path, problem)| format!("{path}: {}", problem.description()));
        match (&faults[..], self.damage.as_ref().map(|(damage, _)| damage).or(unsplit.as_ref())) {
            ([], None) => self.health.healthy(format!("reading {active} files{}", without(&missing))),
            ([], Some(flaw)) => self.health.flawed(flaw),
            ([first, others @ ..], _) => {
                let more =
                    if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
                self.health.unhealthy(format!("{first}{more}"));
            }
        }
    }

    fn count_cut_lines(&mut self) {
        let cut = self.files.take_cut();
        self.metrics.cut.inc_by(cut);
        if cut > 0 && !std::mem::replace(&mut self.has_cut, true) {
            tracing::warn!(
                component_id = &*self.id,
                "lines longer than 1 MiB are split; see collector_source_file_cut_lines_total"
            );
        }
    }

    fn info(&self) -> DebugInfo {
        let info = |file: tail::FileState<'_>| TargetInfo {
            path: file.path.to_owned(),
            labels: file.labels.to_string(),
            is_running: file.offset.is_some(),
            read_offset: file.offset.unwrap_or_default(),
            error: file.trouble.map(|trouble| trouble.text.clone()).unwrap_or_default(),
        };
        let mut targets_info: Vec<_> = self.files.states().map(info).collect();
        targets_info.sort_by(|a, b| a.path.cmp(&b.path));
        DebugInfo { targets_info }
    }

    /// Waits until the forwarded lines are durable, so that they are not read again.
    async fn stop(mut self) {
        let until = Instant::now() + SETTLE;
        self.next.each((), |queue| queue.flush());
        while !self.files.settle() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Calls `want` with each file of a target and its labels. Returns error messages.
fn paths(target: &Labels, arguments: &Arguments, want: &mut dyn FnMut(&str, &Labels)) -> Vec<String> {
    let path = target.get("__path__").unwrap_or_default();
    if path.is_empty() {
        return vec![format!("target {target} has no __path__")];
    }
    let mut own = target.to_builder();
    own.retain(|name, _| !name.starts_with("__"));
    let own = own.build();
    if !arguments.file_match.enabled {
        want(path, &own);
        let is_pattern = path.contains('*') && !Path::new(path).exists();
        let remark =
            "looks like a glob pattern but is treated as a file name; set file_match { enabled = true }";
        return is_pattern.then(|| format!("{path} {remark}")).into_iter().collect();
    }
    let except = target.get("__path_exclude__").unwrap_or_default();
    match Search::new(path, except, arguments.file_match.ignore_older_than) {
        Ok(search) => search.each(&mut |path| path.to_str().into_iter().for_each(|path| want(path, &own))),
        Err(error) => vec![error],
    }
}

/// The limit on open files. A quarter of the process's descriptors is reserved for connections, queues and
/// configuration.
fn max_files() -> usize {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| usize::try_from(limit / 4 * 3).unwrap_or(usize::MAX))
}

/// Builds the tailing options. Imported positions apply to files without a saved position.
fn options(arguments: &Arguments, before: Before) -> Result<Options, String> {
    let otherwise = match arguments.on_positions_file_error {
        PositionError::RestartFromBeginning => tail::Start::At(0),
        PositionError::RestartFromEnd => tail::Start::End,
        PositionError::Skip => tail::Start::Never,
    };
    let decompression = arguments.decompression.as_ref();
    Ok(Options {
        about: |labels| crate::labels::text(labels.iter()),
        encoding: arguments.encoding()?,
        format: arguments.format(),
        initial_delay: decompression.map(|decompression| decompression.initial_delay).unwrap_or_default(),
        from_end: arguments.tail_from_end,
        min_pause: arguments.file_watch.min_poll_frequency.min(arguments.file_watch.max_poll_frequency),
        max_pause: arguments.file_watch.max_poll_frequency,
        max_files: max_files(),
        before: Arc::new(move |path, labels| {
            Some(before.get(path, labels)?.map_or(otherwise, tail::Start::At))
        }),
        ..Options::default()
    })
}

/// Formats the health suffix for missing files. They are not errors, because they may appear later.
fn without(missing: &[String]) -> String {
    match missing {
        [] => String::new(),
        [one] => format!("; {one} does not exist yet"),
        [first, others @ ..] => format!("; {first} and {} others do not exist yet", others.len()),
    }
}
