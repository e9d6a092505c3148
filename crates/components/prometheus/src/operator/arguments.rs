//! The arguments of the `prometheus.operator.*` components, with Alloy's defaults.

use std::time::Duration;

use component::{MetricsReceiver, RuleBlock};
use kubernetes::{ClientArguments, Selector};
use syntax::Block;

use super::enforcement::Enforcement;
use super::scrape_class::{ScrapeClass, check_classes};
use crate::scrape::Clustering;

/// Discovers Prometheus Operator resources (monitors) in Kubernetes and scrapes the targets that they select.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward scraped metrics to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Namespaces to search for monitors. If empty, all namespaces are searched. Each monitor selects the
    /// namespaces of its own targets.
    pub namespaces: Vec<String>,
    /// The component waits for the API server indefinitely.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub informer_sync_timeout: Duration,
    /// Resource used to discover the targets of ServiceMonitors: `endpoints` or `endpointslice`. A monitor's
    /// `serviceDiscoveryRole` overrides it.
    #[syntax(default = "endpoints".to_owned())]
    pub kubernetes_role: String,
    /// Whether ServiceMonitors may refer to local files in `bearerTokenFile`, and in `caFile`, `certFile` and
    /// `keyFile` of `tlsConfig`, and whether ScrapeConfigs may use `fileSDConfigs` and Unix sockets. Anyone
    /// who can create such a resource can then read these files.
    pub allow_arbitrary_file_access: bool,
    /// Whether to create a Kubernetes Event for a monitor that is invalid, exceeds a limit or has no targets.
    /// The account then needs `create` for `events`. Alloy does not have this argument.
    pub emit_events: bool,
    /// Which API server to use. A change of a referenced Secret or ConfigMap applies within about 5 s if the
    /// account may `list` and `watch` that object, and within about 35 s if it may only `get` it.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Selects monitors by their labels.
    #[syntax(block)]
    pub selector: Selector,
    /// Overrides how the nodes of a cluster share the targets. Without it, they share those that they would
    /// send with the same labels to the same backend, except for targets on their own host.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// A relabeling rule for all targets, applied before the monitors' own rules.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
    /// Default scrape settings, used where a monitor does not specify them.
    #[syntax(block)]
    pub scrape: ScrapeDefaults,
    /// Settings that monitors select with `scrapeClass`, like an entry of `scrapeClasses` in a `Prometheus`
    /// or `PrometheusAgent` resource. Alloy does not have this block.
    #[syntax(block)]
    pub scrape_class: Vec<ScrapeClass>,
    /// Settings that monitors cannot override, like those of a `Prometheus` resource. Alloy does not have
    /// this block.
    #[syntax(block)]
    pub enforce: Enforcement,
}

/// Default scrape settings, used where a monitor does not specify them.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ScrapeDefaults {
    /// Default interval between scrapes. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub default_scrape_interval: Duration,
    /// Default scrape timeout, capped at the interval. Must be greater than 0.
    #[syntax(default = Duration::from_secs(10))]
    pub default_scrape_timeout: Duration,
    /// Default maximum number of samples per scrape. 0 means no limit.
    pub default_sample_limit: u64,
    /// Maximum number of series per target, as in `prometheus.scrape`. The target label `__series_limit__`
    /// overrides it. 0 means no limit. Alloy does not have this argument.
    pub series_limit: u64,
    /// Maximum number of series that a target may add per clock hour, as in `prometheus.scrape`. 0 means no
    /// limit. Alloy does not have this argument.
    pub new_series_per_hour_limit: u64,
    /// Default validation of metric and label names: `legacy`, or `utf8` as in Prometheus 3. Alloy does not
    /// have this argument.
    #[syntax(default = "legacy".to_owned())]
    pub metric_name_validation_scheme: String,
    /// Whether to scrape native histograms.
    pub scrape_native_histograms: bool,
    /// Whether to also scrape the classic form of a histogram that is exposed as a native histogram.
    pub scrape_classic_histograms: bool,
    /// Whether to convert classic histograms to native histograms with custom buckets.
    pub convert_classic_histograms_to_nhcb: bool,
    /// Maximum number of buckets in a native histogram. The resolution of larger ones is reduced. 0 means no
    /// limit.
    pub native_histogram_bucket_limit: u64,
    /// Minimum growth factor between native histogram buckets. The resolution of finer histograms is reduced.
    /// 0 means no limit.
    pub native_histogram_min_bucket_factor: f64,
    /// Experimental: whether to forward metric metadata (type, help and unit).
    pub honor_metadata: bool,
    /// Experimental: whether to add the `__type__` and `__unit__` labels to series.
    pub enable_type_and_unit_labels: bool,
    /// Experimental: whether to insert a zero sample at the start timestamp of a series.
    pub start_timestamp_zero_ingestion: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if !["endpoints", "endpointslice"].contains(&self.kubernetes_role.as_str()) {
            return Err(format!(
                "kubernetes_role must be \"endpoints\" or \"endpointslice\", got {:?}",
                self.kubernetes_role
            ));
        }
        for duration in [self.scrape.default_scrape_interval, self.scrape.default_scrape_timeout] {
            if duration.is_zero() {
                return Err(
                    "default_scrape_interval and default_scrape_timeout must be greater than 0".to_owned()
                );
            }
        }

        let scheme = &self.scrape.metric_name_validation_scheme;
        if !["legacy", "utf8"].contains(&scheme.as_str()) {
            return Err(format!(
                "metric_name_validation_scheme must be \"legacy\" or \"utf8\", got {scheme:?}"
            ));
        }

        check_classes(&self.scrape_class)?;
        RuleBlock::compile(&self.rule).map(drop)
    }
}
