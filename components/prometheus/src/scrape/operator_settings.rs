//! Scrape settings that `prometheus.operator.*` sets and users cannot configure.

use model::relabel::Rules;
use syntax::{Block, Decoder, Object, Schema, Statement};

/// The operator's additional settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OperatorSettings {
    /// Rules applied to scraped series, like `metric_relabel_configs` in Prometheus.
    pub relabeling: Rules,
    /// Whether `job` was set before target relabeling, so that a target without it gets no default.
    pub job_labels_are_final: bool,
}

/// Exposes no configurable fields.
impl Block for OperatorSettings {
    fn schema() -> &'static Schema {
        static SCHEMA: Schema = Schema { doc: "", fields: Vec::new(), map_of: None };
        &SCHEMA
    }

    fn decode_fields(_: &mut Decoder<'_>) -> Option<Self> {
        Self::defaults()
    }

    fn defaults() -> Option<Self> {
        Some(Self::default())
    }

    fn write_statements(&self, _: &mut Vec<Statement>) {}

    fn write_object(&self, _: &mut Object) {}
}
