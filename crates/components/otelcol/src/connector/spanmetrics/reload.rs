//! Decides whether the series survive a change of the arguments.

use super::{Arguments, SpanMetrics};
use crate::tenant::Tenant;

impl SpanMetrics {
    /// Returns whether this instance would have created the same series as `previous`.
    pub(super) fn can_continue(&self, previous: &Self) -> bool {
        // Other exporters may not forward the tenant, so the series of two tenants would collide there.
        let has_tenants =
            || previous.state.lock().resources.keys().any(|(tenant, _)| *tenant != Tenant::default());
        let may_merge_tenants = self.arguments.output != previous.arguments.output && has_tenants();

        !may_merge_tenants && define_same_series(&previous.arguments, &self.arguments)
    }
}

/// Returns whether the arguments differ only in what determines neither the identity of a series nor the
/// meaning of its value.
fn define_same_series(previous: &Arguments, current: &Arguments) -> bool {
    let with_current_settings = Arguments {
        aggregation_cardinality_limit: current.aggregation_cardinality_limit,
        dimensions_cache_size: current.dimensions_cache_size,
        metric_timestamp_cache_size: current.metric_timestamp_cache_size,
        metrics_expiration: current.metrics_expiration,
        series_expiration: current.series_expiration,
        metrics_flush_interval: current.metrics_flush_interval,
        resource_metrics_cache_size: current.resource_metrics_cache_size,
        exemplars: current.exemplars.clone(),
        clustering: current.clustering.clone(),
        output: current.output.clone(),
        debug_metrics: current.debug_metrics.clone(),
        ..previous.clone()
    };

    with_current_settings == *current
}
