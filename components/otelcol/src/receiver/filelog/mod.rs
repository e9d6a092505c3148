//! `otelcol.receiver.filelog`: reads files with the `tail` crate and parses them with the `operators` crate.

mod arguments;
mod records;
mod search;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use attribution::spawn_blocking;
use component::{
    BuildError, Component, Context, Event, FailureLog, Fanout, HealthCell, NoExports, RunError, Setup,
    Stability,
};
use model::flow::{Capacity, Consume, Downstream as _, QueueControl};
use model::logs::{Lines, Logs};
use model::{Labels, Receipt};
use operators::{Encoding, Records};
use otlp::{Kind, Otlp};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};
use tail::{Observer, Options, TailedFiles};

pub use arguments::Arguments;
use records::{Converter, Format, OFFSET_LABEL, PATH_LABEL};
use search::Search;

use super::item_counters::{self, Outcome};
use crate::own_metrics::Identified;

/// The minimum interval between searches for new files. Health is updated after each search.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long shutdown waits for records to become durable. The others are read again on the next start.
const ACK_TIMEOUT: Duration = Duration::from_millis(2500);

/// The `otelcol.receiver.filelog` component. It moves to a blocking thread for each round of file I/O.
pub struct FileLog {
    arguments: Arguments,
    search: Search,
    options: Options,
    dir: PathBuf,
    plain: TailedFiles,
    /// Compressed files are read once, with other options.
    compressed: TailedFiles,
    /// Whether the next round skips the existing content of files without a position.
    skips_existing: bool,
    /// With `start_at = "end"`, compressed files that last changed before this Unix time are skipped.
    min_change_time: i64,
    forwarder: Forwarder,
    last_search: Option<Instant>,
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
}

impl Forwarder {
    fn new(arguments: &Arguments, format: Format, setup: &Setup) -> Result<Self, String> {
        let metrics = Identified::new("receiver", FileLog::NAME, setup);
        let accepted = item_counters::register_single(&metrics, Kind::Logs, Outcome::Accepted, "");
        Ok(Self {
            converter: Mutex::new(Converter::new(arguments, format)),
            outputs: Fanout::new(arguments.output.receivers(), setup).map_err(|error| error.to_string())?,
            accepted: accepted.map_err(|error| error.to_string())?,
        })
    }

    /// Forwards the records that `produce` yields.
    fn forward(&self, receipt: Receipt, produce: impl FnOnce(&mut Converter, &mut Records)) {
        let mut records = Records::default();
        produce(&mut self.converter.lock(), &mut records);
        self.accepted.inc_by(records.len() as u64);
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

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.outputs.queues(Kind::Logs, visit);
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
        Ok((Self::new(arguments, setup).map_err(BuildError::new)?, NoExports {}))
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
                        Event::Debug(_) => {}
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
    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, String> {
        let format = Format::new(&arguments)?;
        let options = options(&arguments, format.encoding);
        let dir = positions_dir(&arguments, setup);
        let (plain, compressed) = open(&dir, &options)?;
        // With `storage`, a file without a position appeared while the collector was stopped.
        let is_resumed =
            arguments.storage.is_some() && !(plain.positions().is_new() && compressed.positions().is_new());
        let skips_existing = arguments.start_at == "end" && !is_resumed;
        let open_files = setup.metrics().gauge("otelcol_fileconsumer_open_files", "Number of open files.");
        Ok(Self {
            search: Search::new(&arguments)?,
            options,
            dir,
            plain,
            compressed,
            skips_existing,
            min_change_time: if skips_existing { jiff::Timestamp::now().as_second() } else { i64::MIN },
            forwarder: Forwarder::new(&arguments, format, setup)?,
            last_search: None,
            id: setup.id().into(),
            health: setup.health().clone(),
            failure_log: FailureLog::default(),
            open_files: open_files.map_err(|error| error.to_string())?,
            arguments,
        })
    }

    fn update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), String> {
        let (format, search) = (Format::new(&arguments)?, Search::new(&arguments)?);
        let options = options(&arguments, format.encoding);
        let forwarder = Forwarder::new(&arguments, format, setup)?;
        let dir = positions_dir(&arguments, setup);
        if dir != self.dir {
            let files = open(&dir, &options)?;
            self.save_positions();
            (self.plain, self.compressed) = files;
        }
        self.forwarder.forward(Receipt::default(), Converter::flush);
        self.compressed.set_options(compressed_options(&options), Instant::now());
        self.plain.set_options(options.clone(), Instant::now());
        self.skips_existing = arguments.start_at == "end";
        (self.arguments, self.search, self.options, self.dir) = (arguments, search, options, dir);
        (self.forwarder, self.last_search) = (forwarder, None);
        Ok(())
    }

    /// Reads new lines, and returns the delay until the next round.
    fn poll_round(&mut self, now: Instant) -> Duration {
        let skips_existing = std::mem::take(&mut self.skips_existing);
        if skips_existing {
            self.plain.set_options(Options { from_end: true, ..self.options.clone() }, now);
        }
        let is_due = self.last_search.is_none_or(|last_search| last_search + SEARCH_INTERVAL <= now);
        let errors = is_due.then(|| self.follow_files(now));
        let mut forwarder = &self.forwarder;
        let had_capacity = forwarder.has_capacity();
        let delay = self.plain.poll_round(now, &self.forwarder, &mut forwarder);
        let delay = delay.min(self.compressed.poll_round(now, &self.forwarder, &mut forwarder));
        // Under backpressure, the rest of a buffered record may be in the file already. Memory pressure does
        // not postpone the flush, because the buffered records may be its cause.
        if had_capacity && forwarder.has_capacity() {
            forwarder.forward(Receipt::default(), Converter::flush_expired);
        }
        // Files that appear later are read from their start.
        if skips_existing {
            self.plain.set_options(self.options.clone(), now);
        }
        if let Some(errors) = errors {
            self.report(errors);
        }
        delay
    }

    /// Updates the set of files, and returns the errors.
    fn follow_files(&mut self, now: Instant) -> Vec<String> {
        self.last_search = Some(now);
        let (paths, mut errors) = self.search.find();
        let compression = self.arguments.compression.as_str();
        let (mut compressed, plain): (Vec<String>, Vec<String>) = paths
            .into_iter()
            .partition(|path| compression == "gzip" || (compression == "auto" && path.ends_with(".gz")));
        compressed.retain(|path| {
            std::fs::metadata(path)
                .is_ok_and(|file| crate::file_metadata::changed(&file) >= self.min_change_time)
        });
        let labels = Labels::default();
        for (files, paths) in [(&mut self.plain, plain), (&mut self.compressed, compressed)] {
            files.follow_each(now, |add| paths.iter().for_each(|path| add(path, &labels)));
            if self.arguments.delete_after_read {
                errors.extend(files.delete_acknowledged());
            }
        }
        errors
    }

    /// Updates health and metrics, and logs changes of the first problem.
    fn report(&mut self, mut faults: Vec<String>) {
        let (mut count, mut warnings) = (0, Vec::new());
        for files in [&self.plain, &self.compressed] {
            for file in files.states() {
                count += i64::from(file.offset.is_some());
                if let Some(problem) = file.error {
                    // The `tail` crate names the arguments of `loki.source.file`.
                    let cause = problem.message.replace("`decompression`", "`compression`");
                    let message = format!("{}: {}", file.path, cause.replace("__path_exclude__", "exclude"));
                    if problem.needs_action { faults.push(message) } else { warnings.push(message) }
                }
                warnings.extend(
                    file.text_problem.map(|problem| format!("{}: {}", file.path, problem.description())),
                );
            }
            faults.extend(files.save_error().map(|error| {
                format!(
                    "failed to save positions in {}: {error}; records will be sent again after a restart; \
                     make sure the collector's user owns the directory",
                    self.dir.display()
                )
            }));
        }
        self.open_files.set(count);
        let (fault, warning) = (faults.iter().min(), warnings.iter().min());
        self.failure_log.update(&self.id, fault.or(warning).map_or("", String::as_str));
        match (fault, warning) {
            (Some(fault), _) if faults.len() > 1 => {
                self.health.unhealthy(format!("{fault}, and {} more", faults.len() - 1));
            }
            (Some(fault), _) => self.health.unhealthy(fault.clone()),
            (None, Some(warning)) => self.health.degraded(warning.clone()),
            (None, None) => self.health.healthy(format!("reading {count} files")),
        }
    }

    /// Returns whether all lines are acknowledged.
    fn save_positions(&mut self) -> bool {
        let is_plain_acknowledged = self.plain.save_acknowledged();
        self.compressed.save_acknowledged() && is_plain_acknowledged
    }

    /// Forwards the buffered records, and waits until all records are durable.
    async fn stop(mut self) {
        let deadline = Instant::now() + ACK_TIMEOUT;
        self.forwarder.forward(Receipt::default(), Converter::flush);
        self.forwarder.outputs.for_each_queue(Kind::Logs, |queue| queue.flush());
        while !self.save_positions() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn positions_dir(arguments: &Arguments, setup: &Setup) -> PathBuf {
    let dir = setup.data_path();
    arguments.storage.as_ref().map_or_else(|| dir.to_owned(), |storage| storage.path_for(dir))
}

/// Opens the positions of the plain and the compressed files.
fn open(dir: &Path, options: &Options) -> Result<(TailedFiles, TailedFiles), String> {
    let failed =
        |error: std::io::Error| format!("failed to read the positions in {}: {error}", dir.display());
    let plain = TailedFiles::open(dir, options.clone()).map_err(failed)?;
    let compressed =
        TailedFiles::open(&dir.join("compressed"), compressed_options(options)).map_err(failed)?;
    if plain.positions().corrupt_lines() + compressed.positions().corrupt_lines() > 0 {
        tracing::warn!(dir = %dir.display(), "found corrupt positions; records may be sent again");
    }
    Ok((plain, compressed))
}

fn options(arguments: &Arguments, encoding: Encoding) -> Options {
    let poll_interval = arguments.poll_interval.max(MIN_POLL_INTERVAL);
    let mut options = Options {
        path_label: PATH_LABEL,
        offset_label: Some(OFFSET_LABEL),
        partial_line_timeout: Some(arguments.force_flush_period).filter(|period| !period.is_zero()),
        min_poll_interval: poll_interval,
        max_poll_interval: poll_interval,
        max_files: tail::max_open_files(),
        ..Options::default()
    };
    match encoding {
        Encoding::Standard(encoding) => options.encoding = encoding,
        Encoding::CodePage(code_page) => options.code_page = Some(code_page),
        Encoding::Binary => {}
    }
    options
}

fn compressed_options(options: &Options) -> Options {
    Options { format: Some(tail::Format::Gzip), ..options.clone() }
}
