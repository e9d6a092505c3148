//! Scrape settings that `prometheus.operator.*` sets and users cannot configure.

use model::relabel::Rules;

/// The operator's additional settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OperatorSettings {
    /// Rules applied to scraped series, like `metric_relabel_configs` in Prometheus.
    pub relabeling: Rules,
    /// Whether `job` was set before target relabeling, so that a target without it gets no default.
    pub job_labels_are_final: bool,
}

syntax::impl_empty_block!(OperatorSettings);
