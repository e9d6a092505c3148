//! The arguments of `prometheus.scrape`, with Alloy's defaults. `checks` validates them.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{MetricsReceiver, RuleBlock, Targets};
use net::HttpClientConfig;
use syntax::{Block, ByteSize};

use super::operator_settings::OperatorSettings;

/// The default scrape timeout.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Alloy's default protocols, in order of preference.
pub(super) const DEFAULT_PROTOCOLS: [&str; 4] =
    ["OpenMetricsText1.0.0", "OpenMetricsText0.0.1", "PrometheusText1.0.0", "PrometheusText0.0.4"];

/// Scrapes targets that expose metrics over HTTP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Targets to scrape.
    #[syntax(required)]
    pub targets: Targets,
    /// Receivers to forward scraped metrics to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Value of the `job` label for targets that have none. Defaults to the component's ID.
    pub job_name: String,
    /// Whether a target without a `job` label gets one. Disable it if target relabeling sets `job` and may
    /// remove it on purpose. Alloy does not have this argument.
    #[syntax(default = true)]
    pub add_job_label: bool,
    /// Whether labels in the scraped data take precedence over conflicting target labels.
    pub honor_labels: bool,
    /// Whether timestamps that the target exposes are kept.
    #[syntax(default = true)]
    pub honor_timestamps: bool,
    /// Whether to write staleness markers for series that have explicit timestamps.
    pub track_timestamps_staleness: bool,
    /// Query parameters to add to the scrape URL.
    pub params: BTreeMap<String, Vec<String>>,
    /// Whether to scrape native histograms. `scrape_protocols` must then include `PrometheusProto`, and
    /// starts with it by default. The target label `__scrape_native_histograms__` overrides this setting.
    pub scrape_native_histograms: bool,
    /// Whether to also scrape the classic form of a histogram that is exposed as a native histogram. The
    /// target label `__always_scrape_classic_histograms__` overrides this setting.
    pub scrape_classic_histograms: bool,
    /// Whether to convert classic histograms to native histograms with custom buckets. The target label
    /// `__convert_classic_histograms_to_nhcb__` overrides this setting.
    pub convert_classic_histograms_to_nhcb: bool,
    /// Interval between scrapes of each target. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub scrape_interval: Duration,
    /// Timeout of each scrape, without the time for parsing. Must not exceed `scrape_interval`.
    #[syntax(default = DEFAULT_TIMEOUT)]
    pub scrape_timeout: Duration,
    /// File to which scrapes that get no response body are appended, as one JSON object per line.
    pub scrape_failure_log_file: String,
    /// Protocols to negotiate, in order of preference: `PrometheusProto`, `OpenMetricsText1.0.0`,
    /// `OpenMetricsText0.0.1`, `PrometheusText1.0.0`, `PrometheusText0.0.4`. An empty list lets the target
    /// choose.
    #[syntax(default = DEFAULT_PROTOCOLS.map(str::to_owned).to_vec())]
    pub scrape_protocols: Vec<String>,
    /// Protocol to assume if a response's content type is missing, invalid or unknown. With `""`, such
    /// scrapes fail.
    #[syntax(default = "PrometheusText0_0_4".to_owned())]
    pub scrape_fallback_protocol: String,
    /// HTTP path to scrape.
    #[syntax(default = "/metrics".to_owned())]
    pub metrics_path: String,
    /// URL scheme: `http` or `https`.
    #[syntax(default = "http".to_owned())]
    pub scheme: String,
    /// Uncompressed body size at which a scrape fails: a number of bytes, or a string such as `"10MB"`. 0
    /// uses the process-wide limit, `--scrape.max-body-size`.
    pub body_size_limit: ByteSize,
    /// Maximum number of samples per scrape, after `metric_relabel_config`. A scrape with more fails. 0 means
    /// no limit.
    pub sample_limit: u64,
    /// Maximum number of series per target. Known series continue, further series are dropped, and the scrape
    /// succeeds. 0 means no limit. Alloy does not have this argument.
    pub series_limit: u64,
    /// Maximum number of series that a target may add per clock hour, excluding its first scrape. Further
    /// series are dropped. 0 means no limit. Alloy does not have this argument.
    pub new_series_per_hour_limit: u64,
    /// If this node has more targets to scrape than this, all of its scrapes fail. In a cluster, only the
    /// node's own share counts. 0 for no limit.
    pub target_limit: u64,
    /// Maximum number of labels per series. 0 means no limit.
    pub label_limit: u64,
    /// Maximum length of a label name. 0 means no limit.
    pub label_name_length_limit: u64,
    /// Maximum length of a label value. 0 means no limit.
    pub label_value_length_limit: u64,
    /// Validation scheme for metric and label names: `legacy` or `utf8`.
    #[syntax(default = "legacy".to_owned())]
    pub metric_name_validation_scheme: String,
    /// Escaping to request from targets for names that are invalid in the legacy scheme: `underscores`,
    /// `dots`, `values` or `allow-utf-8`. The last requires `metric_name_validation_scheme = "utf8"`, and is
    /// then the default.
    pub metric_name_escaping_scheme: String,
    /// Maximum number of buckets in a native histogram. The resolution of larger ones is reduced, and the
    /// scrape fails if that is impossible. 0 means no limit.
    pub native_histogram_bucket_limit: u64,
    /// Minimum growth factor between native histogram buckets. The resolution of finer histograms is reduced.
    /// 0 means no limit.
    pub native_histogram_min_bucket_factor: f64,
    /// Whether to request gzip-compressed responses.
    #[syntax(default = true)]
    pub enable_compression: bool,
    /// Deprecated: equivalent to `scrape_native_histograms = true`. Cannot be combined with
    /// `scrape_protocols`.
    pub enable_protobuf_negotiation: bool,
    /// Whether to write scrape_timeout_seconds, scrape_sample_limit and scrape_body_size_bytes too.
    pub extra_metrics: bool,
    /// Whether to write `scrape_failure_reason` while a target is down. Alloy does not have this argument.
    pub report_failure_reason: bool,
    /// Whether to forward metric metadata (type, help and unit) to downstream components.
    pub honor_metadata: bool,
    /// Experimental: whether to add the `__type__` and `__unit__` labels to series.
    pub enable_type_and_unit_labels: bool,
    /// Experimental: whether to insert a zero sample at the start timestamp that a target reports for a
    /// series.
    pub start_timestamp_zero_ingestion: bool,
    /// HTTP client settings.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// A relabeling rule for scraped series, like `metric_relabel_configs` in Prometheus. The rules apply
    /// before the limits, and not to generated series such as `up`. Alloy does not have this block.
    #[syntax(block)]
    pub metric_relabel_config: Vec<RuleBlock>,
    /// Overrides how the nodes of a cluster share the targets. Without it, they share those that they would
    /// send with the same labels to the same backend, except for targets on their own host.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// Settings that only other components can set.
    #[syntax(squash)]
    pub operated: OperatorSettings,
}

/// Overrides how the nodes of a cluster share the targets.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(warnings = "Clustering::warnings")]
pub struct Clustering {
    /// If `true`, the nodes share a remote target even if their labels or backends differ, and a target on
    /// the own host if those are equal. If `false`, or outside a cluster, this node scrapes all targets.
    #[syntax(required)]
    pub enabled: bool,
    /// Additional labels, after relabeling, that distinguish targets with the same URL and job. Targets that
    /// are equal in URL, job and these labels are assigned to the same node.
    pub included_labels: Vec<String>,
    /// URL or job labels to ignore when assigning targets, such as `__param_sig` of a signed URL. Applies to
    /// `__address__`, `__metrics_path__`, `__param_<name>`, `__scheme__` and `job`. Other labels are ignored
    /// unless they are in `included_labels`.
    pub excluded_labels: Vec<String>,
    /// Number of nodes that scrape each target, from 1 to 5. Each produces a complete replica of the series.
    /// With fewer nodes, the last replicas are not scraped. Nodes with different `--cluster.zone` are
    /// preferred.
    #[syntax(default = 1)]
    pub replication_factor: u64,
    /// Label that distinguishes replicas, with the values `r0`, `r1` and so on. It is not added if this is
    /// empty or `replication_factor` is 1.
    #[syntax(default = "__replica__".to_owned())]
    pub replica_label: String,
}

impl Clustering {
    fn warnings(&self) -> Vec<(&'static str, String)> {
        if !self.enabled || self.replication_factor < 2 || self.replica_label != "__replica__" {
            return Vec::new();
        }

        let message = "the HA tracker of Mimir and Cortex keeps one replica for the whole cluster and does not fail \
                       over when one node is lost, so replication leaves the same gap there; deduplicate by series \
                       instead, and set replica_label to the label that the backend uses for that";
        vec![("replication_factor", message.to_owned())]
    }
}

impl Arguments {
    /// Returns the default `job` label.
    pub(super) fn job(&self, id: &str) -> String {
        if self.job_name.is_empty() { id.to_owned() } else { self.job_name.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::Scope;

    fn decode(extra: &str) -> Result<Arguments, String> {
        syntax::decode_str(&format!("targets = []\nforward_to = []\n{extra}"), &Scope::new())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_alloy() {
        let arguments = decode("").unwrap();
        assert_eq!(arguments.scrape_interval, Duration::from_secs(60));
        assert_eq!(arguments.scrape_timeout, Duration::from_secs(10));
        assert_eq!((arguments.metrics_path.as_str(), arguments.scheme.as_str()), ("/metrics", "http"));
        assert!(arguments.honor_timestamps && arguments.enable_compression);
        assert!(arguments.clustering.is_none());
        assert_eq!(arguments.protocols(), DEFAULT_PROTOCOLS);
        assert!(!arguments.native_histograms());
    }
}
