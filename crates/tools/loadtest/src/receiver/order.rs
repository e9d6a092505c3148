//! Prometheus's rule for appending to a series, as in `tsdb/head_append.go` without an out-of-order window.

use std::cmp::Ordering;

use super::wire::Sample;

/// How a sample relates to the newest sample of its series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleOrder {
    /// Newer, or the first of its series.
    Newer,
    /// Identical.
    Same,
    /// A different value for the same timestamp.
    Conflict,
    /// Out of order.
    Older,
}

impl SampleOrder {
    /// Compares a sample with the newest one of its series.
    pub fn of(sample: Sample, newest: Option<Sample>) -> Self {
        let Some(newest) = newest else { return Self::Newer };

        match sample.ts_ms.cmp(&newest.ts_ms) {
            Ordering::Greater => Self::Newer,
            Ordering::Equal if sample.bits == newest.bits => Self::Same,
            Ordering::Equal => Self::Conflict,
            Ordering::Less => Self::Older,
        }
    }

    /// Returns Prometheus's error if it rejects such a sample.
    pub fn check(self) -> Result<(), &'static str> {
        match self {
            Self::Newer | Self::Same => Ok(()),
            Self::Conflict => Err("duplicate sample for timestamp"),
            Self::Older => Err("out of order sample"),
        }
    }
}
