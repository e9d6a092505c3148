//! The result of the OTLP flow.

use std::fmt;

use serde::Serialize;

use crate::endurance::status;

/// The delivery results of OTLP log records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct OtlpReport {
    /// Whether every record was acknowledged and arrived unmodified.
    pub passed: bool,
    /// Records that a node acknowledged.
    pub acknowledged: u64,
    /// Records that were still being retried at the end.
    pub unacknowledged: u64,
    /// Distinct records received.
    pub received: u64,
    /// Acknowledged records that were not received.
    pub lost: u64,
    /// Additional copies, which at-least-once delivery permits.
    pub duplicates: u64,
    /// Records that do not match any sent record.
    pub unrecognized: u64,
}

impl fmt::Display for OtlpReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, unacknowledged, lost, duplicates, unrecognized, .. } = self;
        write!(f, "OTLP records: {acknowledged} acknowledged, {lost} lost, {duplicates} duplicates: ")?;
        f.write_str(status(self.passed))?;
        if unacknowledged + unrecognized > 0 {
            write!(f, "\n  {unacknowledged} were never acknowledged, {unrecognized} match no sent record")?;
        }
        Ok(())
    }
}
