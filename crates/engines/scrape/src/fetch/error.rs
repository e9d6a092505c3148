//! The errors of a scrape, and their classification.

use std::time::Duration;

use http::StatusCode;
use model::duration;
use net::{DecodeError, ErrorKind};
use tokio::time::Instant;

use super::negotiation::ContentTypeError;
use super::transport::TransportError;
use crate::series::SeriesError;

/// Why a scrape failed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ScrapeError {
    /// The scrape exceeded its timeout.
    #[error("scrape timed out after {} (scrape_timeout){}", duration::format(*.after), if *.response_started { "" } else { " without a response" })]
    Timeout {
        /// The timeout.
        after: Duration,
        /// When it expired. Parsing postpones that.
        deadline: Instant,
        /// Whether the response had started.
        response_started: bool,
    },
    /// The scheme, address and path do not form a valid URL.
    #[error(
        "{0:?} is not a valid URL: expected the scheme http or https, a host, a port up to 65535 and a path"
    )]
    Url(Box<str>),
    /// The request got no response.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The response status was not 200.
    #[error("server returned HTTP status {0}")]
    Status(StatusCode),
    /// The response has an unsupported content type.
    #[error(transparent)]
    ContentType(#[from] ContentTypeError),
    /// The response has an unsupported content encoding.
    #[error("unsupported Content-Encoding {0:?}")]
    Encoding(Box<str>),
    /// The compressed body is corrupt.
    #[error(transparent)]
    Gzip(#[from] DecodeError),
    /// The connection broke before the end of the body.
    #[error("failed to read the response body: {0}")]
    BodyRead(Box<str>),
    /// The body is too large.
    #[error("body size limit exceeded: {limit} bytes or more ({option})")]
    BodySize {
        /// The limit in bytes.
        limit: u64,
        /// The option that set the limit.
        option: &'static str,
    },
    /// The content of the body was rejected.
    #[error(transparent)]
    Series(#[from] SeriesError),
    /// The job exceeds its target limit.
    #[error("target_limit exceeded (number of targets: {targets}, limit: {limit})")]
    TargetLimit {
        /// Targets of the job.
        targets: usize,
        /// The limit.
        limit: usize,
    },
}

/// The scrape failures that have a known remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The timeout expired before the response started.
    NoResponse,
    /// The timeout expired during the response.
    SlowResponse,
    /// The target exceeded a limit on targets, samples, buckets or labels.
    LimitExceeded,
    /// The target's series do not fit the memory budget.
    Yielded,
    /// The request got no response.
    Transport(ErrorKind),
    /// The target responded with this status instead of 200.
    Status(u16),
    /// The response is not in a metrics format.
    Unparsable,
}

impl FailureKind {
    /// Returns the general kind, for the health of a component that reports this failure.
    pub(crate) const fn error_kind(self) -> ErrorKind {
        match self {
            Self::NoResponse | Self::SlowResponse => ErrorKind::Timeout,
            Self::Transport(kind) => kind,
            Self::Status(status) => ErrorKind::of_status(status),
            Self::LimitExceeded | Self::Yielded | Self::Unparsable => ErrorKind::Other,
        }
    }
}

impl ScrapeError {
    /// Classifies the error, if it has a known remedy.
    pub(crate) const fn kind(&self) -> Option<FailureKind> {
        match self {
            Self::Timeout { response_started: false, .. } => Some(FailureKind::NoResponse),
            Self::Timeout { response_started: true, .. } => Some(FailureKind::SlowResponse),
            Self::TargetLimit { .. }
            | Self::Series(
                SeriesError::SampleLimit { .. }
                | SeriesError::BucketLimit { .. }
                | SeriesError::LabelLimit { .. }
                | SeriesError::LabelNameLength { .. }
                | SeriesError::LabelValueLength { .. },
            ) => Some(FailureKind::LimitExceeded),
            Self::Series(SeriesError::Yielded) => Some(FailureKind::Yielded),
            Self::Series(SeriesError::Syntax(_) | SeriesError::Protobuf(_)) => Some(FailureKind::Unparsable),
            Self::Transport(error) => Some(FailureKind::Transport(error.kind())),
            Self::Status(status) => Some(FailureKind::Status(status.as_u16())),
            _ => None,
        }
    }
}
