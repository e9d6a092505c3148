//! The arguments of `otelcol.connector.signaltometrics`.

use syntax::Block;

use super::definition;
use crate::Output;
use crate::connector::BUCKETS;
use crate::output::DebugMetrics;
use crate::processor::statements::ErrorMode;

/// Derives sums, gauges and histograms from spans, data points and log records with OTTL expressions.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How an expression or condition that fails for an item is handled.
    #[syntax(default = ErrorMode::Propagate)]
    pub error_mode: ErrorMode,
    /// A metric to derive from spans. Repeat the block for more metrics.
    #[syntax(block)]
    pub spans: Vec<Metric>,
    /// A metric to derive from data points. Repeat the block for more metrics.
    #[syntax(block)]
    pub datapoints: Vec<Metric>,
    /// A metric to derive from log records. Repeat the block for more metrics.
    #[syntax(block)]
    pub logs: Vec<Metric>,
    /// The components that receive the generated metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        definition::compile(self).map(drop)
    }
}

/// The definition of one metric. It needs exactly one of `sum`, `gauge`, `histogram` and
/// `exponential_histogram`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name of the metric.
    #[syntax(required)]
    pub name: String,
    /// Description of the metric.
    pub description: String,
    /// Unit of the metric, such as `ms`.
    pub unit: String,
    /// OTTL conditions. An item is used if any condition matches. If empty, all items are used.
    pub conditions: Vec<String>,
    /// A resource attribute to keep. Without this block, all resource attributes are kept.
    #[syntax(block)]
    pub include_resource_attributes: Vec<Attribute>,
    /// An attribute of the item to group by. Items that lack it are skipped, unless it is optional or has a
    /// default value.
    #[syntax(block)]
    pub attributes: Vec<Attribute>,
    /// Produces a histogram with explicit bucket bounds.
    #[syntax(block)]
    pub histogram: Option<ExplicitHistogram>,
    /// Produces an exponential histogram.
    #[syntax(block)]
    pub exponential_histogram: Option<ExponentialHistogram>,
    /// Produces the sum of the values.
    #[syntax(block)]
    pub sum: Option<NumberValue>,
    /// Produces a gauge with the last value.
    #[syntax(block)]
    pub gauge: Option<NumberValue>,
}

/// An attribute to copy to the metric.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Attribute {
    /// Key of the attribute to copy.
    #[syntax(required)]
    pub key: String,
    /// Also use items that lack the attribute. Cannot be combined with `default_value`.
    pub optional: bool,
    /// Value to use if the attribute is missing.
    pub default_value: syntax::Value,
}

/// A histogram with explicit bucket bounds.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExplicitHistogram {
    /// OTTL expression for the observed value.
    #[syntax(required)]
    pub value: String,
    /// OTTL expression for the number of observations per item, such as `AdjustedCount()`. Defaults to 1.
    pub count: String,
    /// Upper bounds of the buckets.
    #[syntax(default = default_bounds())]
    pub buckets: Vec<f64>,
}

pub(super) fn default_bounds() -> Vec<f64> {
    BUCKETS.iter().map(|bound| *bound as f64).collect()
}

/// An exponential histogram.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExponentialHistogram {
    /// OTTL expression for the observed value.
    #[syntax(required)]
    pub value: String,
    /// OTTL expression for the number of observations per item, such as `AdjustedCount()`. Defaults to 1.
    pub count: String,
    /// Maximum number of buckets for positive values, and also for negative values, from 2 to 16384.
    #[syntax(default = 160)]
    pub max_size: usize,
}

/// The value of a sum or a gauge.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct NumberValue {
    /// OTTL expression that returns an integer or a floating-point number.
    #[syntax(required)]
    pub value: String,
}
