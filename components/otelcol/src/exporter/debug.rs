//! `otelcol.exporter.debug`: writes telemetry into the log.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Consume as _;
use otlp::{Otlp, Telemetry};
use parking_lot::Mutex;
use syntax::Block;

use crate::output::DebugMetrics;
use crate::{Consumer, Exports};

/// Most of a request that is written out.
const LENGTH: usize = 16 << 10;

/// Writes telemetry into the log.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// How much is written: `basic` for numbers, `normal` and `detailed` for everything, as JSON.
    #[syntax(default = "basic")]
    pub verbosity: String,
    /// How many messages are written in a second before some are left out.
    #[syntax(default = 2_u64)]
    pub sampling_initial: u64,
    /// One in so many is written then; 0 for none.
    #[syntax(default = 1_u64)]
    pub sampling_thereafter: u64,
    /// Has no effect: everything goes into the collector's own log.
    #[syntax(default = true)]
    pub use_internal_logger: bool,
    /// Has no effect.
    #[syntax(default = vec!["stdout".to_owned()])]
    pub output_paths: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    /// Any case is taken, as in Alloy, whose `convert` writes `Basic`.
    fn check(&self) -> Result<(), String> {
        match &*self.verbosity.to_lowercase() {
            "basic" | "normal" | "detailed" => Ok(()),
            other => Err(format!("verbosity {other:?} is none of basic, normal, detailed")),
        }
    }
}

/// See the module.
pub struct Debug {
    arguments: Arguments,
    id: String,
    second: Mutex<Instant>,
    written: AtomicU64,
}

impl Transform for Debug {
    const NAME: &'static str = "otelcol.exporter.debug";
    const ACTIVITY: &'static str = "writing to the log";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let (second, written) = (Mutex::new(Instant::now()), AtomicU64::new(0));
        Ok(Self { arguments: arguments.clone(), id: setup.id().to_owned(), second, written })
    }

    fn outputs(_: &Arguments) -> Vec<Consumer> {
        Vec::new()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if self.is_due() {
            let (component_id, kind, items) = (&*self.id, telemetry.kind(), telemetry.items());
            let what = kind.items().replace('_', " ");
            if self.arguments.verbosity.eq_ignore_ascii_case("basic") {
                tracing::info!(component_id, items, "{what} came");
            } else {
                for part in telemetry.parts() {
                    let mut json = otlp::to_json(kind, &part.bytes);
                    json.truncate(json.floor_char_boundary(LENGTH));
                    tracing::info!(component_id, items = part.items, "{what} came: {json}");
                }
            }
        }
        next.consume(telemetry); // to nobody, which settles it
    }
}

impl Debug {
    /// Whether this one is written.
    fn is_due(&self) -> bool {
        let mut second = self.second.lock();
        if second.elapsed().as_secs() >= 1 {
            *second = Instant::now();
            self.written.store(0, Ordering::Relaxed);
        }
        let Arguments { sampling_initial: first, sampling_thereafter: then, .. } = self.arguments;
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        number < first || then > 0 && (number - first).is_multiple_of(then)
    }
}
