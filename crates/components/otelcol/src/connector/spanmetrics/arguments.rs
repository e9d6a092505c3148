//! The arguments of `otelcol.connector.spanmetrics`.

use std::time::Duration;

use otlp::encode::Histogram;
use syntax::Block;

use crate::Output;
use crate::clustering::Clustering;
use crate::connector::BUCKETS;
use crate::connector::dimensions::Dimension;
use crate::output::DebugMetrics;

syntax::text_enum! {
    /// The aggregation temporality of generated metrics.
    pub enum Temporality {
        /// Each point covers the time since the series started.
        Cumulative = "CUMULATIVE",
        /// Each point covers the time since the previous flush.
        Delta = "DELTA",
    }
}

syntax::text_enum! {
    /// The unit of the duration histogram.
    pub enum Unit {
        /// Milliseconds.
        Milliseconds = "ms",
        /// Seconds.
        Seconds = "s",
    }
}

/// Aggregates spans into request, error and duration (RED) metrics: a `calls` counter, a `duration` histogram
/// and, optionally, an `events` counter. Resources without `service.name` are ignored.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// `CUMULATIVE` reports totals since the series started. `DELTA` reports the change since the previous
    /// flush.
    #[syntax(default = Temporality::Cumulative)]
    pub aggregation_temporality: Temporality,
    /// Maximum number of series per resource and metric. Further series are merged into one with the
    /// attribute `otel.metric.overflow`. 0 means 100000.
    pub aggregation_cardinality_limit: usize,
    /// Has no effect: dimensions are stored with their series, without a separate cache.
    #[syntax(ignored)]
    pub dimensions_cache_size: usize,
    /// Default dimensions to omit from the series: `service.name`, `span.name`, `span.kind` or `status.code`.
    pub exclude_dimensions: Vec<String>,
    /// Has no effect: there is no separate timestamp cache.
    #[syntax(default = 1000_usize, ignored)]
    pub metric_timestamp_cache_size: usize,
    /// How long a resource may go without spans before its series are removed. 0 disables expiry, which is Alloy's
    /// default.
    #[syntax(default = super::ADOPTED_SERIES_TTL)]
    pub metrics_expiration: Duration,
    /// How long a single series may go without spans before it is removed. 0 disables expiry.
    pub series_expiration: Duration,
    /// Interval at which metrics are emitted. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub metrics_flush_interval: Duration,
    /// Prefix of the metric names, followed by a dot. If empty, the names have no prefix.
    #[syntax(default = "traces.span.metrics")]
    pub namespace: String,
    /// Maximum number of tracked resources. After each flush, the least recently used resources above
    /// this number are evicted.
    #[syntax(default = 1000_usize)]
    pub resource_metrics_cache_size: usize,
    /// Resource attributes that identify a resource for aggregation. If empty, these are
    /// `service.namespace`, `service.name` and `service.instance.id`, or all attributes if that ID is missing.
    pub resource_metrics_key_attributes: Vec<String>,
    /// Names of the instrumentation scopes whose name and version are added to the series.
    pub include_instrumentation_scope: Vec<String>,
    /// Add the attribute `collector.instance.id` to the series. The ID is random and changes on every start.
    /// Each node of a cluster then counts the spans that it receives.
    pub include_collector_instance_id: bool,
    /// Settings of the duration histogram. Requires exactly one of the blocks `explicit` and `exponential`.
    #[syntax(block, required)]
    pub histogram: HistogramConfig,
    /// A span or resource attribute to add to all metrics. Repeat the block for more attributes.
    #[syntax(block)]
    pub dimension: Vec<Dimension>,
    /// A span or resource attribute to add to the `calls` metric only.
    #[syntax(block)]
    pub calls_dimension: Vec<Dimension>,
    /// Settings of the `events` metric, which counts span events.
    #[syntax(block)]
    pub events: Events,
    /// Settings for exemplars, which link data points to traces.
    #[syntax(block)]
    pub exemplars: Exemplars,
    /// Whether the nodes of a cluster forward the spans of each instance to one of them. They do by default.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive the generated metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Settings of the duration histogram. Requires exactly one of the blocks `explicit` and `exponential`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "HistogramConfig::validate")]
pub struct HistogramConfig {
    /// Do not emit the duration histogram.
    pub disable: bool,
    /// Unit of durations: `ms` or `s`.
    #[syntax(default = Unit::Milliseconds)]
    pub unit: Unit,
    /// A span or resource attribute to add to the duration histogram only.
    #[syntax(block)]
    pub dimension: Vec<Dimension>,
    /// Use an exponential histogram, whose buckets adapt to the recorded durations.
    #[syntax(block)]
    pub exponential: Option<ExponentialConfig>,
    /// Use a histogram with fixed bucket bounds.
    #[syntax(block)]
    pub explicit: Option<ExplicitConfig>,
}

/// Use an exponential histogram, whose buckets adapt to the recorded durations.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExponentialConfig {
    /// Maximum number of buckets. Must be greater than 0.
    #[syntax(default = 160_usize)]
    pub max_size: usize,
}

/// Use a histogram with fixed bucket bounds.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ExplicitConfig {
    /// Upper bounds of the buckets, in ascending order.
    #[syntax(default = BUCKETS.map(Duration::from_millis).to_vec())]
    pub buckets: Vec<Duration>,
}

/// Settings of the `events` metric, which counts span events.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Events {
    /// Emit the `events` metric.
    pub enabled: bool,
    /// An event, span or resource attribute to add to the `events` metric.
    #[syntax(block)]
    pub dimension: Vec<Dimension>,
}

/// Settings for exemplars, which link data points to traces.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exemplars {
    /// Attach exemplars to the data points of all metrics.
    pub enabled: bool,
    /// Maximum number of exemplars per data point and flush. 0 means no limit.
    #[syntax(default = 5_usize)]
    pub max_per_data_point: usize,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.metrics_flush_interval.is_zero() {
            return Err("metrics_flush_interval must be greater than 0".to_owned());
        }
        Ok(())
    }
}

impl HistogramConfig {
    fn validate(&self) -> Result<(), String> {
        match (&self.exponential, &self.explicit) {
            (Some(_), Some(_)) => {
                Err("only one of the blocks `exponential` and `explicit` is allowed".to_owned())
            }
            (None, None) => Err("an `exponential` or `explicit` block is required".to_owned()),
            (Some(ExponentialConfig { max_size: 0 }), _) => Err("max_size must be greater than 0".to_owned()),
            (_, Some(explicit)) if !explicit.buckets.is_sorted() => {
                Err("`buckets` must be in ascending order".to_owned())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn bounds(&self) -> Vec<f64> {
        let buckets = self.explicit.as_ref().map_or(&[][..], |explicit| &explicit.buckets);
        buckets.iter().map(|bound| self.in_unit(*bound)).collect()
    }

    /// Converts a duration to the unit. A single division keeps bounds such as 7.3 ms free of rounding
    /// errors.
    pub(super) fn in_unit(&self, duration: Duration) -> f64 {
        duration.as_nanos() as f64 / if self.unit == Unit::Milliseconds { 1e6 } else { 1e9 }
    }

    pub(super) fn new_histogram(&self, bounds: &[f64]) -> Histogram {
        match &self.exponential {
            Some(exponential) => Histogram::exponential(exponential.max_size),
            None => Histogram::explicit(bounds),
        }
    }
}
