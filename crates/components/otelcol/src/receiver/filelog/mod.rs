//! `otelcol.receiver.filelog`: reads files with the `tail` crate and parses them with the `operators` crate.

mod arguments;
mod records;
mod search;
mod status;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use attribution::spawn_blocking;
use component::{
    BuildError, ClassifiedError, Component, Context, Event, FailureLog, Fanout, HealthCell, NoExports,
    RunError, Setup, Stability,
};
use model::flow::{Capacity, Consume, Downstream as _, Visitor};
use model::logs::{Lines, Logs};
use model::{Labels, Receipt};
use operators::{Encoding, Multiline, Records};
use otlp::{Kind, Otlp};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};
use reassembly::{ReleaseScope, Tick};
use tail::{Observer, Options, Positions, StartPosition, TailedFiles};

use alloy_positions::{Inherited, Inventory};
pub use arguments::Arguments;
use records::{Converter, Format, OFFSET_LABEL, PATH_LABEL};
use search::Search;

use super::invalid_input::{InvalidCounter, InvalidReason};
use super::item_counters::{self, Outcome};
use crate::own_metrics::Identified;

/// The minimum interval between searches for new files. Health is updated after each search.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long shutdown waits for records to become durable. The others are read again on the next start.
const ACK_TIMEOUT: Duration = Duration::from_millis(2500);
/// The directory in which release 1.0.0 stored the positions of compressed files.
const ARCHIVE_POSITIONS_DIR: &str = "compressed";

/// The `otelcol.receiver.filelog` component. It moves to a blocking thread for each round of file I/O.
pub struct FileLog {
    arguments: Arguments,
    search: Search,
    options: Options,
    dir: PathBuf,
    files: TailedFiles,
    /// Whether the next round skips the existing content of files without a position.
    skips_existing: bool,
    forwarder: Forwarder,
    last_search: Option<Instant>,
    /// When the timeouts of held records were last checked.
    last_tick: Instant,
    id: Box<str>,
    health: HealthCell,
    failure_log: FailureLog,
    open_files: IntGauge,
}

/// Converts the lines that the `tail` crate reads, and forwards the records.
struct Forwarder {
    converter: Mutex<Converter>,
    outputs: Fanout<Otlp>,
    accepted: IntCounter,
    invalid: InvalidCounter,
}

impl Forwarder {
    fn new(arguments: &Arguments, format: Format, setup: &Setup) -> Result<Self, String> {
        let metrics = Identified::new("receiver", FileLog::NAME, setup);
        let accepted = item_counters::register_single(&metrics, Kind::Logs, Outcome::Accepted, "");
        let invalid = InvalidCounter::new(setup).map_err(|error| error.to_string())?;

        Ok(Self {
            converter: Mutex::new(Converter::new(arguments, format, invalid.clone())),
            invalid,
            outputs: Fanout::new(arguments.output.receivers(), setup).map_err(|error| error.to_string())?,
            accepted: accepted.map_err(|error| error.to_string())?,
        })
    }

    /// Forwards the records that `produce` yields.
    fn forward(&self, receipt: Receipt, produce: impl FnOnce(&mut Converter, &mut Records)) {
        let mut records = Records::default();
        produce(&mut self.converter.lock(), &mut records);

        self.accepted.inc_by(records.len() as u64);
        self.invalid.add(InvalidReason::Operator, records.errors());
        if let Some(telemetry) = records.finish(receipt) {
            self.outputs.consume(telemetry);
        }
    }

    fn has_capacity(&self) -> bool {
        self.outputs.capacity(Kind::Logs) == Capacity::Available
    }
}

impl Consume<Logs> for Forwarder {
    fn consume(&self, lines: Lines<'_>) {
        self.forward(lines.receipt.clone(), |converter, out| converter.convert(&lines, out));
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.outputs.walk(Kind::Logs, visitor);
    }
}

impl Observer for &Forwarder {
    fn on_read(&mut self, _: &Arc<str>, _: u64, _: u64, _: u64) {}

    fn on_removed(&mut self, path: &str) {
        self.forward(Receipt::default(), |converter, out| converter.remove(path, out));
    }
}

impl Component for FileLog {
    const NAME: &'static str = "otelcol.receiver.filelog";
    const STABILITY: Stability = Stability::PublicPreview;
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self::new(arguments, setup)?, NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut receiver = self;
        loop {
            let round = spawn_blocking(move || {
                let delay = receiver.poll_round(Instant::now());
                (receiver, delay)
            });
            let delay;
            (receiver, delay) = round.await.map_err(RunError::new)?;
            let next_round = tokio::time::sleep(delay);
            tokio::pin!(next_round);
            loop {
                tokio::select! {
                    biased;
                    event = context.next() => match event {
                        Event::Update(arguments) => {
                            if let Err(error) = receiver.update(arguments, context.setup()) {
                                receiver.health.reject_update(error);
                            }
                            break;
                        }
                        Event::Debug(reply) => {
                            reply.send_sources(|| status::DebugInfo::new(&receiver.files), || status::sources(&receiver.files));
                        }
                        Event::Stop(_) => {
                            receiver.stop().await;
                            return Ok(());
                        }
                    },
                    () = &mut next_round => break,
                }
            }
        }
    }
}

impl FileLog {
    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, ClassifiedError> {
        let format = Format::new(&arguments)?;
        let inherited = inherited_positions(&arguments, setup);
        let resumes_alloy = inherited.has_checkpoints();
        let options = options(&arguments, &format, inherited);
        let dir = positions_dir(&arguments, setup);
        let positions = load_positions(&dir)?;

        // After the first start, a file without a position has appeared while the collector was stopped.
        let skips_existing = arguments.start_at == "end" && positions.is_new() && !resumes_alloy;

        let open_files = setup.metrics().gauge("otelcol_fileconsumer_open_files", "Number of open files.");
        Ok(Self {
            search: Search::new(&arguments)?,
            files: TailedFiles::new(positions, options.clone()),
            options,
            dir,
            skips_existing,
            forwarder: Forwarder::new(&arguments, format, setup)?,
            last_search: None,
            last_tick: Instant::now(),
            id: setup.id().into(),
            health: setup.health().clone(),
            failure_log: FailureLog::default(),
            open_files: open_files.map_err(|error| error.to_string())?,
            arguments,
        })
    }

    fn update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), ClassifiedError> {
        let format = Format::new(&arguments)?;
        let search = Search::new(&arguments)?;
        let options = options(&arguments, &format, inherited_positions(&arguments, setup));
        let forwarder = Forwarder::new(&arguments, format, setup)?;

        let dir = positions_dir(&arguments, setup);
        if dir != self.dir {
            let positions = load_positions(&dir)?;
            self.save_positions();
            self.files = TailedFiles::new(positions, options.clone());
        }

        self.forwarder.forward(Receipt::default(), Converter::flush);
        self.files.set_options(options.clone(), Instant::now());

        self.skips_existing = arguments.start_at == "end";
        self.arguments = arguments;
        self.search = search;
        self.options = options;
        self.dir = dir;
        self.forwarder = forwarder;
        self.last_search = None;
        Ok(())
    }

    /// Reads new lines, and returns the delay until the next round.
    fn poll_round(&mut self, now: Instant) -> Duration {
        let skips_existing = std::mem::take(&mut self.skips_existing);
        if skips_existing {
            self.files.set_options(Options { from_end: true, ..self.options.clone() }, now);
        }

        let is_due = self.last_search.is_none_or(|last_search| last_search + SEARCH_INTERVAL <= now);
        let errors = is_due.then(|| self.follow_files(now));

        let had_capacity = self.forwarder.has_capacity();
        let delay = self.files.poll_round(now, &self.forwarder, &mut &self.forwarder);
        self.release_due(had_capacity && self.forwarder.has_capacity());

        if skips_existing {
            // A file that is too old or ranks too low now is selected when it is next written to.
            let labels = Labels::default();
            self.search.for_each_candidate(&mut |path| self.files.skip_existing(path, &labels, now));

            // Files that appear later are read from their start.
            self.files.set_options(self.options.clone(), now);
        }
        if let Some(errors) = errors {
            self.report(errors);
        }
        delay
    }

    /// Forwards the held records whose timeout has expired. Memory pressure does not suspend the timeouts,
    /// because the held records may be its cause.
    fn release_due(&mut self, has_capacity: bool) {
        let now = Instant::now();
        let elapsed = now.saturating_duration_since(self.last_tick);
        self.last_tick = now;

        let scope = ReleaseScope::Due(Tick { now, elapsed, has_capacity, is_buffer_full: false });
        self.forwarder.forward(Receipt::default(), |converter, out| converter.release(scope, out));
    }

    /// Updates the set of files, and returns the errors.
    fn follow_files(&mut self, now: Instant) -> Vec<ClassifiedError> {
        self.last_search = Some(now);
        let (mut paths, mut errors) = self.search.find();

        // A position at the end of an archive would require decompressing all of it.
        if self.arguments.start_at == "end" {
            let first_start = self.files.first_start();
            paths
                .retain(|path| self.options.format_of(path).is_none() || is_written_since(path, first_start));
        }

        let labels = Labels::default();
        self.files.follow_each(now, |add| paths.iter().for_each(|path| add(path, &labels)));
        if self.arguments.delete_after_read {
            errors.extend(self.files.delete_acknowledged());
        }
        errors
    }

    /// Updates health and metrics, and logs changes of the first problem.
    fn report(&mut self, mut faults: Vec<ClassifiedError>) {
        let mut count = 0;
        let mut warnings = Vec::new();
        for file in self.files.states() {
            count += i64::from(file.offset.is_some());
            if let Some(problem) = file.error {
                let message = format!("{}: {}", file.path, status::describe(problem));
                let error = problem.kind.error(message);
                if problem.needs_action { faults.push(error) } else { warnings.push(error) }
            }
            warnings.extend(
                file.text_problem.map(|problem| format!("{}: {}", file.path, problem.description()).into()),
            );
        }

        faults.extend(self.files.save_error().map(|error| {
            let message = format!(
                "failed to save positions in {}: {error}; records will be sent again after a restart; make \
                 sure the collector's user owns the directory",
                self.dir.display()
            );
            net::classify(error).error(message)
        }));

        self.forwarder.invalid.add(InvalidReason::TooLarge, self.files.take_split_lines());
        self.open_files.set(count);
        let (fault, warning) = (faults.iter().min(), warnings.iter().min());
        self.failure_log.update(&self.id, fault.or(warning).map_or("", |error| &error.message));
        match (fault, warning) {
            (Some(fault), _) if faults.len() > 1 => {
                self.health.unhealthy(fault.kind.error(format!("{fault}, and {} more", faults.len() - 1)));
            }
            (Some(fault), _) => self.health.unhealthy(fault.clone()),
            (None, Some(warning)) => self.health.degraded(warning.clone()),
            (None, None) => self.health.healthy(format!("reading {count} files")),
        }
    }

    /// Returns whether all lines are acknowledged.
    fn save_positions(&mut self) -> bool {
        self.files.save_acknowledged()
    }

    /// Forwards the buffered records, and waits until all records are durable.
    async fn stop(mut self) {
        let deadline = Instant::now() + ACK_TIMEOUT;
        self.forwarder.forward(Receipt::default(), Converter::flush);
        self.forwarder.outputs.flush_all(Kind::Logs);
        while !self.save_positions() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn positions_dir(arguments: &Arguments, setup: &Setup) -> PathBuf {
    let dir = setup.data_path();
    arguments.storage.as_ref().map_or_else(|| dir.to_owned(), |storage| storage.path_for(dir))
}

/// Returns the positions that Alloy has stored for this receiver.
fn inherited_positions(arguments: &Arguments, setup: &Setup) -> Inherited {
    let Some(inventory) = setup.services().get::<Inventory>() else { return Inherited::default() };
    let directory = arguments.storage.as_ref().and_then(|storage| storage.directory());
    let component = setup.clone();

    inventory.inherited(setup.id(), directory, move |path| component.is_configured(path))
}

fn load_positions(dir: &Path) -> Result<Positions, ClassifiedError> {
    let failed = |error: std::io::Error| {
        net::classified(error).context(format_args!("failed to read the positions in {}", dir.display()))
    };

    let mut positions = Positions::open(dir).map_err(failed)?;
    positions.merge_from(&dir.join(ARCHIVE_POSITIONS_DIR)).map_err(failed)?;

    if positions.corrupt_lines() > 0 {
        tracing::warn!(dir = %dir.display(), "found corrupt positions; records may be sent again");
    }
    Ok(positions)
}

/// Returns whether a file was created or modified at `time` or later. Renaming it changes neither time.
fn is_written_since(path: &str, time: SystemTime) -> bool {
    let Ok(metadata) = std::fs::metadata(path) else { return false };
    [metadata.created(), metadata.modified()].into_iter().flatten().any(|written| written >= time)
}

fn options(arguments: &Arguments, format: &Format, inherited: Inherited) -> Options {
    let poll_interval = arguments.poll_interval.max(MIN_POLL_INTERVAL);
    let mut options = Options {
        path_label: PATH_LABEL,
        offset_label: Some(OFFSET_LABEL),
        format: (!arguments.compression.is_empty()).then_some(tail::Format::Gzip),
        archive_suffix: if arguments.compression == "auto" { ".gz" } else { "" },
        max_line_bytes: format.max_line_bytes(),
        keeps_carriage_returns: arguments.multiline.as_ref().is_some_and(Multiline::mentions_carriage_return),
        partial_line_timeout: Some(arguments.force_flush_period).filter(|period| !period.is_zero()),
        min_poll_interval: poll_interval,
        max_poll_interval: poll_interval,
        max_files: tail::max_open_files(),
        search_interval: poll_interval.max(SEARCH_INTERVAL),
        ..Options::default()
    };

    let formats = options.clone();
    options.legacy_positions = Arc::new(move |path, _| {
        inherited.checkpoint(Path::new(path), formats.format_of(path).is_some()).map(StartPosition::At)
    });
    match format.encoding {
        Encoding::Standard(encoding) => options.encoding = encoding,
        Encoding::CodePage(code_page) => options.code_page = Some(code_page),
        Encoding::Binary => {}
    }
    options
}
