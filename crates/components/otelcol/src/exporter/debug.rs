//! `otelcol.exporter.debug`: writes telemetry to the collector's log or to files.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Consume as _;
use otlp::{Kind, Otlp, Telemetry};
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use syntax::Block;

use crate::output::DebugMetrics;
use crate::own_metrics::Identified;
use crate::{Consumer, Exports};

/// The maximum number of bytes of JSON logged per request.
const MAX_JSON_BYTES: usize = 16 << 10;

/// Writes the telemetry that it receives to the collector's log, for debugging.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Level of detail. `basic` logs item counts. `normal` and `detailed` log the telemetry as JSON,
    /// truncated to 16 KiB per request in the collector's log.
    #[syntax(default = "basic")]
    pub verbosity: String,
    /// Number of batches logged each second before sampling starts.
    #[syntax(default = 2_u64)]
    pub sampling_initial: u64,
    /// After `sampling_initial` is reached, one in this many batches is logged for the rest of the second. 0
    /// logs none.
    #[syntax(default = 1_u64)]
    pub sampling_thereafter: u64,
    /// Write to the collector's own log. If `false`, the output goes to `output_paths`.
    #[syntax(default = true)]
    pub use_internal_logger: bool,
    /// Destinations of the output if `use_internal_logger` is `false`: `stdout`, `stderr` or file paths.
    /// Files are appended to and never rotated.
    #[syntax(default = vec!["stdout".to_owned()])]
    pub output_paths: Vec<String>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    /// Validates `verbosity` case-insensitively, as Alloy does, because Alloy's `convert` writes `Basic`.
    fn check(&self) -> Result<(), String> {
        if !self.use_internal_logger && self.output_paths.is_empty() {
            return Err("output_paths must not be empty if use_internal_logger is false".to_owned());
        }
        match &*self.verbosity.to_lowercase() {
            "basic" | "normal" | "detailed" => Ok(()),
            other => Err(format!("invalid verbosity {other:?}: expected basic, normal or detailed")),
        }
    }
}

/// An open entry of `output_paths`.
type Destination = Box<dyn Write + Send>;

fn open(path: &str) -> Result<Destination, BuildError> {
    match path {
        "stdout" => Ok(Box::new(io::stdout())),
        "stderr" => Ok(Box::new(io::stderr())),
        _ => {
            let file = OpenOptions::new()
                .create(true)
                .append(true)
                .open(path.strip_prefix("file://").unwrap_or(path));
            let file = file.map_err(|error| {
                net::classified(error).context(format_args!("output_paths: cannot open {path:?}"))
            })?;
            Ok(Box::new(file))
        }
    }
}

/// The `otelcol.exporter.debug` component.
pub struct Debug {
    arguments: Arguments,
    id: String,
    /// Counters of received items, indexed by signal.
    sent: Vec<IntCounterVec>,
    destinations: Mutex<Vec<Destination>>,
    window_start: Mutex<Instant>,
    batches_in_window: AtomicU64,
}

impl Transform for Debug {
    const NAME: &'static str = "otelcol.exporter.debug";
    const ACTIVITY: &'static str = "writing to the log";
    const IS_DESTINATION: bool = true;
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let (window_start, batches_in_window) = (Mutex::new(Instant::now()), AtomicU64::new(0));
        let mut destinations = Vec::new();
        if !arguments.use_internal_logger {
            for path in &arguments.output_paths {
                destinations.push(open(path)?);
            }
        } else if arguments.output_paths != ["stdout"] {
            tracing::warn!(component_id = setup.id(), "output_paths requires use_internal_logger = false");
        }
        let destinations = Mutex::new(destinations);
        let metrics = Identified::new("exporter", Self::NAME, setup);
        let sent = Kind::ALL.into_iter().map(|kind| {
            let help =
                format!("Number of {} successfully sent to destination.", kind.items().replace('_', " "));
            metrics.counters(&format!("otelcol_exporter_sent_{}_total", kind.items()), &help, &[])
        });
        Ok(Self {
            sent: sent.collect::<Result<_, _>>().map_err(BuildError::new)?,
            arguments: arguments.clone(),
            id: setup.id().to_owned(),
            destinations,
            window_start,
            batches_in_window,
        })
    }

    fn outputs(_: &Arguments) -> Vec<Consumer> {
        Vec::new()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        self.sent[telemetry.kind() as usize].with_label_values::<&str>(&[]).inc_by(telemetry.items() as u64);
        if self.should_log() {
            let (component_id, kind, items) = (&*self.id, telemetry.kind(), telemetry.items());
            let item_type = kind.items().replace('_', " ");
            let is_basic = self.arguments.verbosity.eq_ignore_ascii_case("basic");
            if !self.arguments.use_internal_logger {
                self.write_line(&format!("received {items} {item_type}"));
                if !is_basic {
                    for part in telemetry.parts() {
                        self.write_line(&otlp::to_json(kind, &part.bytes));
                    }
                }
            } else if is_basic {
                tracing::info!(component_id, items, item_type = %item_type, "received telemetry");
            } else {
                for part in telemetry.parts() {
                    let mut json = otlp::to_json(kind, &part.bytes);
                    json.truncate(json.floor_char_boundary(MAX_JSON_BYTES));
                    tracing::info!(component_id, items = part.items, item_type = %item_type, %json, "received telemetry");
                }
            }
        }
        next.consume(telemetry); // There are no outputs, so this acknowledges the data.
    }
}

impl Debug {
    fn write_line(&self, text: &str) {
        let line = format!("{text}\n");
        for destination in self.destinations.lock().iter_mut() {
            if let Err(error) = destination.write_all(line.as_bytes()) {
                tracing::warn!(component_id = &*self.id, %error, "failed to write to output_paths");
            }
        }
    }

    /// Returns whether sampling selects the current batch for logging.
    fn should_log(&self) -> bool {
        let mut window_start = self.window_start.lock();
        if window_start.elapsed().as_secs() >= 1 {
            *window_start = Instant::now();
            self.batches_in_window.store(0, Ordering::Relaxed);
        }
        let Arguments { sampling_initial: first, sampling_thereafter: thereafter, .. } = self.arguments;
        let number = self.batches_in_window.fetch_add(1, Ordering::Relaxed);
        number < first || thereafter > 0 && (number - first).is_multiple_of(thereafter)
    }
}
