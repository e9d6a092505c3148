//! The series `scrape_failure_reason`, which exists while a target is down.

use std::sync::Arc;

use model::labels::METRIC_NAME;
use model::{Labels, Layout, LayoutBuilder};
use net::Step;

use crate::fetch::{FailureKind, ScrapeError};
use crate::series::{FAILURE_REASON_METRIC, SeriesError};

const REASON_LABEL: &str = "reason";
/// The name under which a target's own `reason` label is kept.
const EXPORTED_REASON_LABEL: &str = "exported_reason";

/// The cause of a failed scrape. The set is fixed, so that the number of series is bounded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureReason {
    Configuration,
    Dns,
    Connection,
    Tls,
    Timeout,
    HttpStatus,
    InvalidResponse,
    Limit,
    Memory,
}

impl FailureReason {
    /// Classifies an error.
    pub(crate) fn of(error: &ScrapeError) -> Self {
        match error {
            ScrapeError::Timeout { .. } => Self::Timeout,
            ScrapeError::Url(_) => Self::Configuration,
            ScrapeError::Transport(error) => Self::of_step(error.step()),
            ScrapeError::BodyRead(_) => Self::Connection,
            ScrapeError::Status(_) => Self::HttpStatus,
            ScrapeError::BodySize { .. } | ScrapeError::TargetLimit { .. } => Self::Limit,
            ScrapeError::Series(
                SeriesError::Memory { .. } | SeriesError::MemoryExhausted(_) | SeriesError::Yielded,
            ) => Self::Memory,
            ScrapeError::Series(_) if error.kind() == Some(FailureKind::LimitExceeded) => Self::Limit,
            ScrapeError::Series(_)
            | ScrapeError::ContentType(_)
            | ScrapeError::Encoding(_)
            | ScrapeError::Gzip(_) => Self::InvalidResponse,
        }
    }

    const fn of_step(step: Step) -> Self {
        match step {
            Step::Request | Step::Credentials => Self::Configuration,
            Step::Dns => Self::Dns,
            Step::Connect | Step::Proxy | Step::Exchange => Self::Connection,
            Step::Tls => Self::Tls,
            Step::Redirect => Self::InvalidResponse,
            Step::Timeout => Self::Timeout,
        }
    }

    /// Returns the value of the `reason` label.
    const fn as_str(self) -> &'static str {
        match self {
            Self::Configuration => "configuration",
            Self::Dns => "dns",
            Self::Connection => "connection",
            Self::Tls => "tls",
            Self::Timeout => "timeout",
            Self::HttpStatus => "http_status",
            Self::InvalidResponse => "invalid_response",
            Self::Limit => "limit",
            Self::Memory => "memory",
        }
    }
}

/// The series of a target that is down. Scrapes that fail for the same reason share it, because downstream
/// components cache their work by chunk.
#[derive(Debug)]
pub(crate) struct FailureSeries {
    pub(crate) reason: FailureReason,
    /// A layout with only this series.
    pub(crate) layout: Arc<Layout>,
}

impl FailureSeries {
    /// Creates the series for a target with these labels.
    pub(crate) fn new(reason: FailureReason, target_labels: &Labels) -> Self {
        let mut labels = target_labels.to_builder();
        if let Some(value) = target_labels.get(REASON_LABEL) {
            labels.set(EXPORTED_REASON_LABEL, value);
        }
        labels.set(METRIC_NAME, FAILURE_REASON_METRIC);
        labels.set(REASON_LABEL, reason.as_str());

        // A target with more labels than a chunk can hold was rejected when it was built.
        let mut builder = LayoutBuilder::default();
        let pushed = builder.push(labels.iter());
        debug_assert!(pushed.is_ok());

        Self { reason, layout: Arc::new(builder.finish()) }
    }
}
