//! `otelcol.exporter.file`: writes telemetry to files.

mod backlog;
mod buffer;
mod metrics;
mod pass;
mod resume;
mod rotation;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Component, Context, Event, FailureLog, Footprint, Locality, RunError, Setup,
    Stop,
};
use otlp::Telemetry;
use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use syntax::{Block, Stability};
use tokio::time::{Instant, sleep_until};

use crate::output::DebugMetrics;
use crate::own_metrics::Identified;
use crate::{Consumer, Exports};
use backlog::Backlog;
use buffer::{Buffer, Input};
use metrics::Metrics;
use pass::Destination;
use resume::ResumeMarker;
pub use rotation::Rotation;
use writer::FileWriter;

/// The backoff after the first failed write.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// The longest backoff. It is short, because it also delays the groups whose files work, and new data stays
/// in memory meanwhile.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// The highest level of zstd.
const MAX_COMPRESSION_LEVEL: i32 = 22;

syntax::text_enum! {
    /// The encoding of the file.
    pub enum Format {
        /// OTLP JSON, with one export request per line.
        Json = "json",
        /// OTLP protobuf. Each export request follows its length, a 32-bit big-endian integer.
        Proto = "proto",
    }
}

/// Writes traces, metrics and logs to a file as OTLP JSON or protobuf.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Path of the file. With `group_by`, it contains one `*`.
    #[syntax(required)]
    pub path: String,
    /// Keep the content of an existing file. Otherwise it is truncated at startup, unless `rotation` is set
    /// or the file has data of a source that continues at a stored position.
    pub append: bool,
    /// Encoding of the file: `json` or `proto`.
    #[syntax(default = Format::Json)]
    pub format: Format,
    /// Must be empty: encoding extensions are not supported. Use `format`.
    pub encoding: String,
    /// Set to `zstd` to compress each export request. Each then follows its length, in both formats.
    pub compression: String,
    /// Has no effect: data is written as soon as it arrives.
    #[syntax(default = Duration::from_secs(1), ignored)]
    pub flush_interval: Duration,
    /// Sets the level of `compression`. Without this block, the level is 1.
    #[syntax(block)]
    pub compression_params: Option<CompressionParams>,
    /// Limits the size of the file by renaming it when it is full.
    #[syntax(block)]
    pub rotation: Option<Rotation>,
    /// Writes to a separate file for each value of a resource attribute.
    #[syntax(block)]
    pub group_by: Option<GroupBy>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Sets the level of `compression`. Without this block, the level is 1.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CompressionParams {
    /// Level of `zstd`, from 1 (fastest) to 22 (smallest). 0 selects the level 1. Has no effect without
    /// `compression`.
    #[syntax(required)]
    pub level: i32,
}

/// Writes to a separate file for each value of a resource attribute.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GroupBy {
    /// Whether to group the telemetry.
    pub enabled: bool,
    /// Resource attribute whose value replaces the `*` in `path`. Resources without it are dropped.
    #[syntax(default = "fileexporter.path_segment")]
    pub resource_attribute: String,
    /// Has no effect: only one file is open at a time.
    #[syntax(default = 100_i64, ignored)]
    pub max_open_files: i64,
}

impl Arguments {
    fn group_attribute(&self) -> Option<&str> {
        self.group_by.as_ref().filter(|group| group.enabled).map(|group| group.resource_attribute.as_str())
    }

    /// Returns the level of zstd, unless the default applies.
    fn compression_level(&self) -> Option<i32> {
        let level = self.compression_params.as_ref()?.level;
        (!self.compression.is_empty() && level != 0).then_some(level)
    }

    fn validate(&self) -> Result<(), String> {
        if let Some(level) =
            self.compression_level().filter(|level| !(1..=MAX_COMPRESSION_LEVEL).contains(level))
        {
            return Err(format!(
                "compression_params: invalid level {level}; use 1 to {MAX_COMPRESSION_LEVEL}"
            ));
        }

        let has_one_placeholder = self.path.matches('*').count() == 1 && !self.path.starts_with('*');
        let error = match self.group_attribute() {
            _ if self.path.is_empty() => "path must not be empty",
            _ if !self.encoding.is_empty() => "encoding is not supported; use format",
            _ if self.append && self.rotation.is_some() => {
                "remove append: a file with rotation is never truncated"
            }
            _ if !matches!(&*self.compression, "" | "zstd") => "compression must be \"zstd\" or empty",
            Some("") => "group_by: resource_attribute must not be empty",
            Some(_) if !has_one_placeholder => "with group_by, path must contain one *, and not at its start",
            _ => return Ok(()),
        };
        Err(error.to_owned())
    }
}

/// The next attempt after a failed write.
struct Retry {
    at: Instant,
    backoff: Backoff,
}

/// The `otelcol.exporter.file` component.
pub struct File {
    input: Consumer,
    buffer: Arc<Buffer>,
    destination: Arc<Mutex<Destination>>,
    /// Set while a write or the check of the directory fails.
    retry: Option<Retry>,
    failures: FailureLog,
    /// Why the last arguments were rejected.
    update_error: Option<ClassifiedError>,
}

impl Component for File {
    const NAME: &'static str = "otelcol.exporter.file";
    const STABILITY: Stability = Stability::PublicPreview;
    type Arguments = Arguments;
    type Exports = Exports;

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        footprint.add("path", &arguments.path);
        footprint.restrict(Locality::Host);
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let metrics = Metrics::new(&Identified::new("exporter", Self::NAME, setup), setup)?;
        let buffer = Arc::new(Buffer::new(metrics));

        let marker = ResumeMarker::load(setup.data_path());
        let existing = marker.existing_content(&arguments.path);
        let writer = FileWriter::new(arguments, existing)?;

        // The first pass writes what earlier runs have left.
        let backlog = Backlog::open(setup.data_path());
        buffer.has_data.notify_one();

        let input: Consumer = setup.receiver();
        input.fill_terminal(Input(buffer.clone()), setup);
        let exports = Exports { input: input.clone() };

        let component = Self {
            input,
            buffer,
            destination: Arc::new(Mutex::new(Destination { writer, marker, backlog })),
            retry: None,
            failures: FailureLog::default(),
            update_error: None,
        };
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("writing");

        let stop = loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(_) => {}
                    Event::Stop(stop) => break stop,
                },
                () = self.write_is_due() => self.write(context.setup()).await,
            }
        };

        self.input.close();
        self.write(context.setup()).await;
        self.discard_unwritten(stop, context.setup());
        Ok(())
    }
}

impl File {
    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let mut destination = self.destination.lock();
        let existing = destination.marker.existing_content(&arguments.path);

        match destination.writer.updated(arguments, existing) {
            Ok(updated) => {
                destination.writer = updated;
                destination.backlog.forget_files();
                self.update_error = None;
                // After a failed write, only the retry shows whether the new arguments help.
                if self.retry.is_none() {
                    setup.health().healthy("writing");
                }
                // The pass checks the new directory, even without data.
                self.buffer.has_data.notify_one();
            }
            Err(error) => {
                setup.health().reject_update(error);
                self.update_error = Some(setup.health().get().error());
            }
        }
    }

    async fn write_is_due(&self) {
        match &self.retry {
            Some(retry) => sleep_until(retry.at).await,
            None => self.buffer.has_data.notified().await,
        }
    }

    async fn write(&mut self, setup: &Setup) {
        let buffer = self.buffer.clone();
        let destination = self.destination.clone();
        let written = attribution::spawn_blocking(move || buffer.write_to(&mut destination.lock())).await;
        let Ok(report) = written else { return setup.supervisor().fail("the task that writes has failed") };

        let previous = self.retry.take();
        if report.has_more {
            self.buffer.has_data.notify_one();
        } else if report.error.is_some() {
            let mut backoff =
                previous.map_or(Backoff::new(MIN_BACKOFF, MAX_BACKOFF, Jitter::Equal), |retry| retry.backoff);
            let at = Instant::now() + backoff.next_delay();
            self.retry = Some(Retry { at, backoff });
        }

        let problem = report.error.as_ref().or(report.warning.as_ref());
        self.failures.update(setup.id(), problem.map_or("", |problem| &problem.message));
        match (&self.update_error, report.error, report.warning) {
            (Some(error), ..) => setup.health().unhealthy(error.clone()),
            (None, Some(error), _) => setup.health().unhealthy(error),
            (None, None, Some(warning)) => setup.health().degraded(warning),
            (None, None, None) => setup.health().healthy("writing"),
        }
    }

    /// Releases the data that the last attempt could neither write nor store.
    fn discard_unwritten(&self, stop: Stop, setup: &Setup) {
        let unwritten = self.buffer.take_unwritten();
        let items: usize = unwritten.iter().map(Telemetry::items).sum();
        if items > 0 {
            tracing::error!(component_id = setup.id(), items, "stopped with telemetry that was not written");
        }

        // Otherwise the receipts fail, so that a source that can resend the data does so for the successor.
        if matches!(stop, Stop::Removed) {
            for telemetry in unwritten {
                buffer::reject(telemetry, "otelcol.exporter.file was removed before it could write the data");
            }
        }
    }
}
