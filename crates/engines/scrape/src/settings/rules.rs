//! The part of a scrape configuration that controls series: limits and ingestion options.

use exposition::HistogramForms;
use model::relabel;

/// The name validation scheme, as set by `metric_name_validation_scheme`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NameValidation {
    /// `[a-zA-Z_:][a-zA-Z0-9_:]*` for metrics, the same without colons for labels.
    #[default]
    Legacy,
    /// Any UTF-8 that is not empty.
    Utf8,
}

/// Rules for the series of a target. A limit of 0 is no limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// Whether exposed labels override the target's. Otherwise they are renamed to `exported_…`.
    pub honor_labels: bool,
    /// Whether to use the timestamps that the target exposes.
    pub honor_timestamps: bool,
    /// Whether series with explicit timestamps also get staleness markers.
    pub track_timestamps_staleness: bool,
    /// More samples fail the scrape.
    pub sample_limit: usize,
    /// New series beyond this number of series are dropped.
    pub series_limit: usize,
    /// New series beyond this number per clock hour are dropped.
    pub new_series_per_hour_limit: usize,
    /// More labels on one series fail the scrape. The metric name and the target's labels count.
    pub label_limit: usize,
    /// A longer label name (in bytes) fails the scrape.
    pub label_name_length_limit: usize,
    /// A longer label value (in bytes) fails the scrape.
    pub label_value_length_limit: usize,
    /// The name validation scheme. Series with invalid names are dropped.
    pub name_validation: NameValidation,
    /// The histogram forms to ingest.
    pub histograms: HistogramForms,
    /// Native histograms with more buckets are reduced in resolution. If that is not enough, the scrape
    /// fails.
    pub bucket_limit: usize,
    /// Native histograms with a finer schema are reduced to this one; see [`model::max_schema`].
    pub max_schema: i32,
    /// Whether series keep the family metadata that the target exposes.
    pub honor_metadata: bool,
    /// Series get their type and unit as labels `__type__` and `__unit__`.
    pub type_and_unit_labels: bool,
    /// Whether to write a zero sample at the start time of a series.
    pub ingest_start_zeros: bool,
    /// Relabels and drops series before the limits apply. It does not affect the report series.
    pub relabeling: relabel::Rules,
}

impl Rules {
    /// Returns whether the number of series is limited.
    pub(crate) fn limits_series(&self) -> bool {
        self.series_limit > 0 || self.new_series_per_hour_limit > 0
    }

    /// Returns whether family metadata is needed.
    pub(crate) fn wants_families(&self) -> bool {
        self.honor_metadata || self.type_and_unit_labels
    }
}

impl Default for Rules {
    /// Alloy's defaults.
    fn default() -> Self {
        Self {
            honor_labels: false,
            honor_timestamps: true,
            track_timestamps_staleness: false,
            sample_limit: 0,
            series_limit: 0,
            new_series_per_hour_limit: 0,
            label_limit: 0,
            label_name_length_limit: 0,
            label_value_length_limit: 0,
            name_validation: NameValidation::Legacy,
            histograms: HistogramForms::default(),
            bucket_limit: 0,
            max_schema: model::max_schema(0.0),
            honor_metadata: false,
            type_and_unit_labels: false,
            ingest_start_zeros: false,
            relabeling: relabel::Rules::default(),
        }
    }
}
