//! Error handling for OTTL statements and conditions (the `error_mode` argument).

use std::fmt;
use std::str::FromStr;
use std::time::{SystemTime, UNIX_EPOCH};

use component::{BuildError, Setup};
use hashbrown::HashMap;
use model::DropCause;
use otlp::Telemetry;
use ottl::RunError;
use parking_lot::Mutex;
use prometheus::IntCounter;
use xxhash_rust::xxh3::xxh3_64;

use crate::exporter::resource_groups::split_by_resource;

/// The minimum number of seconds between log messages for one statement. A faulty statement fails for every
/// record.
const LOG_INTERVAL_SECS: u64 = 60;

/// The reason that live debugging gives for the items of a unit that is passed to [`reject`].
pub const PROPAGATED_ERROR: &str =
    "a failed statement or condition with error_mode = \"propagate\"; see the collector's log";

/// How a failed statement is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorMode {
    /// Log the error and continue with the next statement.
    Ignore,
    /// Continue with the next statement without logging.
    Silent,
    /// Drop the request or the resource group that contains the record.
    Propagate,
}

impl FromStr for ErrorMode {
    type Err = String;

    /// Ignores case, as Alloy does.
    fn from_str(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "ignore" => Ok(Self::Ignore),
            "silent" => Ok(Self::Silent),
            "propagate" => Ok(Self::Propagate),
            _ => Err(format!("{text:?} is not one of ignore, silent, propagate")),
        }
    }
}

impl fmt::Display for ErrorMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ignore => "ignore",
            Self::Silent => "silent",
            Self::Propagate => "propagate",
        })
    }
}

syntax::impl_text_value!(
    ErrorMode,
    "string",
    vec![
        syntax::Choice::new("ignore", &["Log the error and continue with the next statement."]),
        syntax::Choice::new("silent", &["Continue with the next statement without logging."]),
        syntax::Choice::new(
            "propagate",
            &["Drop the request or the resource group that contains the record."]
        ),
    ]
);

/// Divides telemetry into the units that an error drops, so that it does not affect the data of other sources.
///
/// A unit is a resource group. If the sender is waiting, it is the whole request, because the sender repeats
/// all of it after a failure.
pub fn failure_units(telemetry: Telemetry, mode: ErrorMode) -> Vec<Telemetry> {
    if mode != ErrorMode::Propagate {
        return vec![telemetry];
    }

    let kind = telemetry.kind();
    let mut units = Vec::new();
    for part in telemetry.into_parts() {
        let is_sender_waiting = part.receipt.reports_rejection();
        let request = Telemetry::from_part(kind, part);
        if is_sender_waiting {
            units.push(request);
        } else {
            units.extend(split_by_resource(request));
        }
    }
    units
}

/// Drops one of the [`failure_units`]. As in Alloy, a waiting client receives status 503.
pub fn reject(unit: Telemetry) {
    let message = "an OTTL statement or condition failed with error_mode = \"propagate\"; see the \
                   collector's log";
    let rejection = DropCause::new(503, message);
    for part in unit.into_parts() {
        part.receipt.reject(&rejection);
        part.receipt.acknowledge();
    }
}

/// Counts failures and logs them at a limited rate.
pub struct StatementFailures {
    id: String,
    counter: IntCounter,
    /// When each statement's failure was last logged, in seconds since the epoch.
    last_logged: Mutex<HashMap<u64, u64>>,
}

impl StatementFailures {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let help = "Total number of statements and conditions that failed for a record.";
        let counter = setup.metrics().counter("collector_otelcol_statement_errors_total", help);
        let counter = counter.map_err(BuildError::new)?;
        Ok(Self { id: setup.id().to_owned(), counter, last_logged: Mutex::default() })
    }

    /// Records a failure. Returns whether the record's unit must be dropped.
    pub fn record(&self, mode: ErrorMode, text: &str, error: &RunError) -> bool {
        self.counter.inc();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
        let is_due = || {
            let mut last_logged = self.last_logged.lock();
            let last = last_logged.entry(xxh3_64(text.as_bytes())).or_default();
            let is_due = now >= *last + LOG_INTERVAL_SECS;
            if is_due {
                *last = now;
            }
            is_due
        };
        if mode != ErrorMode::Silent && is_due() {
            let component_id = &*self.id;
            if mode == ErrorMode::Propagate {
                tracing::warn!(component_id, %error, statement = %text, "a statement failed; dropping its data");
            } else {
                tracing::warn!(component_id, %error, statement = %text, "a statement failed");
            }
        }
        mode == ErrorMode::Propagate
    }
}
