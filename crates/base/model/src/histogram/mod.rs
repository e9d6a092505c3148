//! Native histograms with sparse integer or float buckets, and their validation, compaction and resolution
//! reduction. `exposition` parses them, `delivery` encodes them, and `scrape` applies the limits.

mod buckets;
mod compact;
mod resolution;
mod validate;

pub use resolution::{BucketLimitError, max_schema};
pub use validate::InvalidHistogram;

/// The schema number of histograms whose bucket bounds are listed ([`Histogram::custom_values`]) instead of
/// computed.
pub const CUSTOM_BUCKETS_SCHEMA: i32 = -53;

/// The schemas of exponential buckets: bounds grow by 2^(2^-schema) (Prometheus `model/histogram`:
/// `ExponentialSchemaMin`, `-Max`).
pub const EXPONENTIAL_SCHEMAS: std::ops::RangeInclusive<i32> = -4..=8;

/// A run of consecutive buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The gap to the previous span, in buckets. For the first span, this is the index of its first bucket,
    /// and only then may it be negative.
    pub offset: i32,
    /// The number of buckets.
    pub length: u32,
}

/// A hint about counter resets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResetHint {
    /// Unknown. Readers detect resets by comparing counts.
    #[default]
    Unknown,
    /// The histogram was reset since the previous sample.
    Yes,
    /// The histogram was not reset.
    No,
    /// A gauge histogram, whose counts may decrease without a reset.
    Gauge,
}

/// The counts of a histogram: integers with delta-encoded buckets, as targets expose them, or floats with
/// absolute buckets.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)] // the variants document their fields
pub enum Counts {
    /// `positive` and `negative` hold the first bucket's count, followed by each bucket's difference from the
    /// previous one.
    Integer { count: u64, zero_count: u64, positive: Box<[i64]>, negative: Box<[i64]> },
    /// `positive` and `negative` hold absolute counts.
    Float { count: f64, zero_count: f64, positive: Box<[f64]>, negative: Box<[f64]> },
}

impl Counts {
    /// Returns the total number of observations.
    #[must_use]
    pub fn total(&self) -> f64 {
        match self {
            Self::Integer { count, .. } => *count as f64,
            Self::Float { count, .. } => *count,
        }
    }

    /// Returns the total number of positive and negative buckets.
    #[must_use]
    pub fn buckets(&self) -> usize {
        match self {
            Self::Integer { positive, negative, .. } => positive.len() + negative.len(),
            Self::Float { positive, negative, .. } => positive.len() + negative.len(),
        }
    }

    fn positive_len(&self) -> usize {
        match self {
            Self::Integer { positive, .. } => positive.len(),
            Self::Float { positive, .. } => positive.len(),
        }
    }

    fn negative_len(&self) -> usize {
        self.buckets() - self.positive_len()
    }
}

/// A native histogram.
#[derive(Clone, Debug, PartialEq)]
pub struct Histogram {
    /// -4 to 8: bucket bounds grow by 2^(2^-schema). [`CUSTOM_BUCKETS_SCHEMA`]: the bounds are
    /// [`Histogram::custom_values`].
    pub schema: i32,
    /// The largest absolute value that falls into the zero bucket.
    pub zero_threshold: f64,
    /// The sum of all observations.
    pub sum: f64,
    /// The total, zero-bucket and per-bucket counts.
    pub counts: Counts,
    /// The spans of the positive buckets.
    pub positive_spans: Box<[Span]>,
    /// The spans of the negative buckets. Empty for custom buckets.
    pub negative_spans: Box<[Span]>,
    /// The ascending upper bounds of custom buckets, without the final `+Inf`. Empty for other schemas.
    pub custom_values: Box<[f64]>,
    /// The counter reset hint.
    pub reset_hint: ResetHint,
}

impl Histogram {
    /// Returns the heap usage in bytes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        8 * (self.counts.buckets()
            + self.positive_spans.len()
            + self.negative_spans.len()
            + self.custom_values.len())
    }
}
