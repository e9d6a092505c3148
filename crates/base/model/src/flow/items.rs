//! The kinds of items that pipelines count.

use std::fmt;

/// What the items of a signal are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Items {
    /// Prometheus samples and histograms.
    Samples,
    /// Loki lines.
    LogEntries,
    /// Pyroscope profiles.
    Profiles,
    /// OpenTelemetry spans.
    Spans,
    /// OpenTelemetry metrics.
    DataPoints,
    /// OpenTelemetry logs.
    LogRecords,
    /// Spans, data points and log records together.
    OpenTelemetry,
}

impl Items {
    /// Returns the name in messages, accounts and the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Samples => "samples",
            Self::LogEntries => "log entries",
            Self::Profiles => "profiles",
            Self::Spans => "spans",
            Self::DataPoints => "data points",
            Self::LogRecords => "log records",
            Self::OpenTelemetry => "OpenTelemetry items",
        }
    }
}

impl fmt::Display for Items {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
