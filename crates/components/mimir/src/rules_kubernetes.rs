//! `mimir.rules.kubernetes`: synchronises Kubernetes PrometheusRule objects to Mimir.

use std::time::Duration;

use kubernetes_sync::ruler::{Common, Language, Ruler, Settings, check};
use syntax::Block;

/// Synchronises Kubernetes PrometheusRule objects to Mimir's ruler. In a cluster of collectors, only one node
/// does this.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// The connection to Mimir and the selection of rules.
    #[syntax(squash)]
    pub common: Common,
    /// Interval of the full comparison between the rules in Mimir and in Kubernetes. Changes in Kubernetes
    /// are applied immediately.
    #[syntax(default = Duration::from_secs(300))]
    pub sync_interval: Duration,
    /// Prefix of the rule namespaces in Mimir. Use a different prefix for every component and Kubernetes
    /// cluster, even within one configuration, because each component deletes the rules under its prefix that
    /// it does not manage.
    #[syntax(default = "alloy".to_owned())]
    pub mimir_namespace_prefix: String,
    /// Separator between the parts of a rule namespace's name.
    #[syntax(default = "/".to_owned())]
    pub mimir_namespace_separator: String,
    /// Path prefix of Mimir's Prometheus API. Ignored if `use_legacy_routes` is set.
    #[syntax(default = "/prometheus".to_owned())]
    pub prometheus_http_prefix: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        check(self.sync_interval, &self.mimir_namespace_prefix, &self.mimir_namespace_separator)
    }
}

/// Describes Mimir's ruler API.
pub struct Mimir;

impl Ruler for Mimir {
    const NAME: &'static str = "mimir.rules.kubernetes";
    const METRICS: &'static str = "mimir_rules";
    const DURATION_METRIC: &'static str = "mimir_rules_mimir_client_request_duration_seconds";
    const LANGUAGE: Language = Language::PromQl;
    type Arguments = Arguments;

    fn settings(arguments: &Arguments) -> Settings<'_> {
        let path = match arguments.common.use_legacy_routes {
            true => "/api/v1/rules".to_owned(),
            false => format!("{}/config/v1/rules", arguments.prometheus_http_prefix.trim_end_matches('/')),
        };
        Settings {
            common: &arguments.common,
            path,
            sync_interval: arguments.sync_interval,
            prefix: &arguments.mimir_namespace_prefix,
            separator: &arguments.mimir_namespace_separator,
            default_separator: "/",
        }
    }
}
