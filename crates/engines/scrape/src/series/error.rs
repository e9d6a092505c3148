//! Errors in a body or a series. Most fail the scrape, which discards its samples and marks the previous
//! series as stale.

use exposition::{ProtobufError, SyntaxError};

use super::labels::MAX_LABELS;

/// Why a scrape failed although its body arrived.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum SeriesError {
    /// The body has a syntax error.
    #[error("failed to parse the response: {0}")]
    Syntax(#[from] SyntaxError),
    /// The body is not in the protobuf format.
    #[error("failed to parse the response: {0}")]
    Protobuf(#[from] ProtobufError),
    /// A series has a duplicate label.
    #[error("series {series}: duplicate label {name:?}")]
    DuplicateLabel {
        /// The abbreviated series.
        series: Box<str>,
        /// The label.
        name: Box<str>,
    },
    /// A metric whose quoted name is empty.
    #[error("missing metric name (__name__ label)")]
    NoName,
    /// A name that `metric_name_validation_scheme` doesn't allow.
    #[error("invalid metric name or label names: {series}")]
    InvalidName {
        /// The abbreviated series.
        series: Box<str>,
    },
    /// An exposed series equals one that the scrape generates, such as `up`.
    #[error(
        "series {series}: the scrape generates a series with the same labels; rename the target's metric"
    )]
    Generated {
        /// The first labels of the series.
        series: Box<str>,
    },
    /// `sample_limit` is breached.
    #[error("sample_limit exceeded (samples: {samples}, limit: {limit})")]
    SampleLimit {
        /// Samples in the body.
        samples: usize,
        /// The limit.
        limit: usize,
    },
    /// A histogram exceeds `native_histogram_bucket_limit` at its lowest resolution.
    #[error("native_histogram_bucket_limit exceeded (series: {series}, buckets: {buckets}, limit: {limit})")]
    BucketLimit {
        /// The abbreviated series.
        series: Box<str>,
        /// Its buckets, at the lowest resolution.
        buckets: usize,
        /// The limit.
        limit: usize,
    },
    /// `label_limit` is breached.
    #[error("label_limit exceeded (metric: {metric}, number of labels: {labels}, limit: {limit})")]
    LabelLimit {
        /// The abbreviated metric name.
        metric: Box<str>,
        /// The number of labels.
        labels: usize,
        /// The limit.
        limit: usize,
    },
    /// `label_name_length_limit` is breached.
    #[error(
        "label_name_length_limit exceeded (metric: {metric}, label name: {name}, length: {length}, limit: {limit})"
    )]
    LabelNameLength {
        /// The abbreviated metric name.
        metric: Box<str>,
        /// The abbreviated label name.
        name: Box<str>,
        /// Bytes of the name.
        length: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// `label_value_length_limit` is breached.
    #[error(
        "label_value_length_limit exceeded (metric: {metric}, label name: {name}, value: {value:?}, length: {length}, limit: {limit})"
    )]
    LabelValueLength {
        /// The abbreviated metric name.
        metric: Box<str>,
        /// The abbreviated label name.
        name: Box<str>,
        /// The abbreviated label value.
        value: Box<str>,
        /// Bytes of the value.
        length: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A series has more labels than a chunk can hold.
    #[error("series {series}: {labels} labels exceed the maximum of {}", MAX_LABELS)]
    TooManyLabels {
        /// The abbreviated series.
        series: Box<str>,
        /// The number of labels.
        labels: usize,
    },
    /// New series, histograms and exemplars exceed the memory limit.
    #[error(
        "new series, histograms and exemplars exceed the memory limit of {limit} bytes \
         (--scrape.max-body-size)"
    )]
    Memory {
        /// The bound in bytes.
        limit: usize,
    },
    /// The scrape does not fit the memory budget of the process.
    #[error(transparent)]
    MemoryExhausted(#[from] memory::Exhausted),
    /// The series of the target do not fit beside those of the others. The caller must free them.
    #[error("not enough memory for the target's series; {}", memory::REMEDY)]
    Yielded,
    /// The number of series exceeds the range of row numbers.
    #[error("the target exposes more than 4294967294 series")]
    TooManySeries,
}

impl SeriesError {
    /// Returns whether the error affects only one series, which is dropped while the scrape continues.
    #[must_use]
    pub fn affects_one_series(&self) -> bool {
        matches!(
            self,
            Self::DuplicateLabel { .. }
                | Self::NoName
                | Self::Generated { .. }
                | Self::InvalidName { .. }
                | Self::TooManyLabels { .. }
        )
    }

    /// Returns whether a sample caused the error. That sample counts as scraped but not accepted.
    #[must_use]
    pub fn is_caused_by_sample(&self) -> bool {
        matches!(self, Self::TooManySeries | Self::Memory { .. })
            || self.affects_one_series()
            || self.is_label_limit()
    }

    /// Whether one of the three label limits is breached.
    #[must_use]
    pub fn is_label_limit(&self) -> bool {
        matches!(self, Self::LabelLimit { .. } | Self::LabelNameLength { .. } | Self::LabelValueLength { .. })
    }
}

/// Truncates a text to 50 characters, as Prometheus does in these errors.
pub(super) fn truncate(text: &str) -> Box<str> {
    text.chars().take(50).collect()
}
