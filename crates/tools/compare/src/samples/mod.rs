//! The samples of a series, and the comparison of those that both agents must agree on.
//!
//! Two agents read a live source at different times, so most scraped values legitimately differ. [`compare`]
//! reports a difference only if timing cannot explain it.

mod cadence;
mod history;
#[cfg(test)]
mod tests;
mod values;

use std::collections::HashSet;

pub use history::{History, Value};

use crate::record::Record;
use crate::time::UnixNanos;

/// The report's field for a sample's value.
pub const VALUE_FIELD: &str = "value";
/// The report's field for the number and interval of samples.
pub const SAMPLES_FIELD: &str = "samples";

/// The timestamps whose origin is known.
#[derive(Debug, Default)]
pub struct KnownTimes {
    /// When either agent scraped a target.
    pub scraped: HashSet<UnixNanos>,
    /// The timestamps of samples that a mirror copied to both agents, in whole milliseconds.
    pub pushed: HashSet<UnixNanos>,
}

/// The result for one aspect of a series. Pairs hold the reference's side first.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Equal,
    /// The description of each side.
    Different([String; 2]),
    /// The values differ, but a changing source would explain so few samples too.
    Suspect([String; 2]),
    /// Timing can explain any difference.
    Unknown,
}

/// The results for one series.
#[derive(Debug, PartialEq, Eq)]
pub struct Comparison {
    pub values: Outcome,
    /// The number of samples, and their interval.
    pub samples: Outcome,
}

/// Compares the samples that each agent sent for `record`.
pub fn compare(record: &Record, histories: [&History; 2], times: &KnownTimes) -> Comparison {
    let timelines = histories.map(History::timeline);
    if timelines.iter().any(Vec::is_empty) {
        return Comparison { values: Outcome::Unknown, samples: Outcome::Unknown };
    }
    let timelines = timelines.each_ref().map(Vec::as_slice);

    // A truncated history lacks samples that the agent did send.
    let is_complete = histories.iter().all(|history| !history.is_truncated());
    let is_pushed = values::is_pushed(timelines, times);

    let samples = if !is_complete {
        Outcome::Unknown
    } else if is_pushed {
        cadence::compare_pushed(timelines)
    } else if record.kind == "exemplar" {
        // An agent sees only the exemplars that are current when it scrapes.
        Outcome::Equal
    } else {
        cadence::compare_periodic(record, timelines)
    };

    let values = if is_pushed || values::has_source_times(timelines, times) {
        values::compare_by_time(timelines)
    } else {
        values::compare_readings(record, timelines)
    };

    Comparison { values, samples }
}
