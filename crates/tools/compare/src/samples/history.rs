//! The samples that one agent sent for one series.

use std::sync::Arc;

use crate::capture::Phase;
use crate::record::Fields;
use crate::time::UnixNanos;

use super::VALUE_FIELD;

/// The fields that hold the number of a sample or data point, or the count of a histogram.
const NUMBER_FIELDS: [&str; 4] = [VALUE_FIELD, "asInt", "asDouble", "count"];
/// OTLP's flag for a point without a recorded value, which is its stale marker.
const NO_RECORDED_VALUE: &str = "1";
/// The memory of a value, without its text.
const VALUE_BYTES: usize = 96;
/// The memory of a sample, with the unused capacity of its list.
const SAMPLE_BYTES: usize = 2 * size_of::<Sample>();

/// The value of a sample or data point.
#[derive(Debug)]
pub struct Value {
    /// All of its fields. Two values are equal if their texts are.
    pub text: String,
    pub number: Option<f64>,
}

impl Value {
    /// Combines the fields of a sample. Returns `None` for a stale marker, whose time depends on the agent.
    pub fn from_fields(fields: &Fields) -> Option<Self> {
        let sample = fields.get(VALUE_FIELD);
        let is_stale = sample.is_some_and(|text| text == "stale" || text.contains(" sum=stale "))
            || fields.get("flags").is_some_and(|flags| flags == NO_RECORDED_VALUE);
        if is_stale {
            return None;
        }

        let number = NUMBER_FIELDS.iter().find_map(|name| fields.get(*name)?.parse().ok());
        let text = sample.cloned().unwrap_or_else(|| {
            let pairs: Vec<String> = fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
            pairs.join(" ")
        });

        Some(Self { text, number })
    }
}

/// One sample.
#[derive(Debug)]
pub struct Sample {
    pub time: UnixNanos,
    /// Shared with the previous sample if it is equal, because most series rarely change.
    pub value: Arc<Value>,
    /// The phase in which it arrived.
    pub phase: Phase,
}

/// Samples in the order of their timestamps.
pub type Timeline<'a> = &'a [&'a Sample];

/// Samples in the order of their arrival.
#[derive(Debug, Default)]
pub struct History {
    samples: Vec<Sample>,
    is_truncated: bool,
}

impl History {
    /// Adds a sample, and returns the memory that it occupies.
    pub fn push(&mut self, time: UnixNanos, value: Value, phase: Phase) -> usize {
        let previous = self.samples.last().filter(|previous| previous.value.text == value.text);
        let (value, value_bytes) = match previous {
            Some(previous) => (previous.value.clone(), 0),
            None => {
                let bytes = VALUE_BYTES + value.text.len();
                (Arc::new(value), bytes)
            }
        };

        self.samples.push(Sample { time, value, phase });
        SAMPLE_BYTES + value_bytes
    }

    /// Records that a sample was not stored.
    pub const fn truncate(&mut self) {
        self.is_truncated = true;
    }

    /// Returns whether samples are missing.
    pub const fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// Returns whether the record has no samples at all, like a stream or metadata.
    pub const fn is_empty(&self) -> bool {
        self.samples.is_empty() && !self.is_truncated
    }

    /// Counts the samples so far as part of the observation.
    pub fn require_all(&mut self) {
        for sample in &mut self.samples {
            sample.phase = Phase::Observation;
        }
    }

    /// Returns the samples in the order of their timestamps.
    pub fn timeline(&self) -> Vec<&Sample> {
        let mut timeline: Vec<&Sample> = self.samples.iter().collect();
        timeline.sort_by_key(|sample| sample.time);
        timeline
    }
}
