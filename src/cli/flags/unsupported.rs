//! Flags of `alloy run` that are not implemented. Each is accepted if ignoring it is harmless, and otherwise
//! rejected with an alternative.

use anyhow::{Result, bail};
use clap::Args;

use super::values::go_bool;

#[derive(Args, Clone)]
pub struct UnsupportedFlags {
    #[arg(long = "server.http.enable-graphql", env = "COLLECTOR_SERVER_HTTP_ENABLE_GRAPHQL", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    enable_graphql: Option<bool>,
    #[arg(long = "server.http.enable-graphql-playground", env = "COLLECTOR_SERVER_HTTP_ENABLE_GRAPHQL_PLAYGROUND", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    enable_graphql_playground: Option<bool>,
    /// The collector never reports usage data.
    #[arg(long = "disable-reporting", env = "COLLECTOR_DISABLE_REPORTING", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    disable_reporting: Option<bool>,
    /// Only permits community components. A configuration that uses one is rejected at its block.
    #[arg(long = "feature.community-components.enabled", env = "COLLECTOR_FEATURE_COMMUNITY_COMPONENTS_ENABLED", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    community_components: Option<bool>,
    /// There is no label store to bypass.
    #[arg(long = "feature.prometheus.direct-fanout.enabled", env = "COLLECTOR_FEATURE_PROMETHEUS_DIRECT_FANOUT_ENABLED", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    direct_fanout: Option<bool>,
    /// Without effect in Alloy too: a boolean today, `legacy` or `utf-8` in older versions.
    #[arg(long = "feature.prometheus.metric-validation-scheme", env = "COLLECTOR_FEATURE_PROMETHEUS_METRIC_VALIDATION_SCHEME", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    metric_validation_scheme: Option<String>,
    /// Without effect in Alloy too.
    #[arg(long = "cluster.use-discovery-v1", env = "COLLECTOR_CLUSTER_USE_DISCOVERY_V1", hide = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = go_bool)]
    use_discovery_v1: Option<bool>,
    /// Alloy has it on Windows only, and there is no collector for Windows.
    #[arg(long = "windows.priority", env = "COLLECTOR_WINDOWS_PRIORITY", hide = true)]
    windows_priority: Option<String>,
}

impl UnsupportedFlags {
    /// Rejects the unsupported flags.
    ///
    /// # Errors
    /// A flag is unsupported. The message names it and an alternative.
    pub fn check(&self) -> Result<()> {
        if self.enable_graphql == Some(true) {
            bail!(
                "--server.http.enable-graphql is not supported yet; remove it, and query \
                 /api/v0/web/components for the same data as JSON"
            );
        }
        if self.enable_graphql_playground == Some(true) {
            bail!("--server.http.enable-graphql-playground is not supported yet; remove it");
        }
        Ok(())
    }
}
