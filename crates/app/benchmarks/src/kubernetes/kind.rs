//! The kinds of targets, and their scrape jobs in both configuration formats.

use std::fmt::Write as _;
use std::time::Duration;

use model::relabel::{Action, Config};

/// A kind of target, which is one scrape job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The container metrics of each kubelet, with timestamps.
    Cadvisor,
    /// The own metrics of each kubelet.
    Kubelet,
    /// Three API servers.
    ApiServer,
    /// The node_exporter of each node.
    NodeExporter,
    /// One kube-state-metrics, which lists the pods in changing order.
    KubeStateMetrics,
    /// A small Go service in each pod.
    Application,
}

/// The source labels and the pattern of a rule that drops series.
type DropRule = (&'static [&'static str], &'static str);

/// These rules drop what the defaults of the chart kube-prometheus-stack drop.
const CADVISOR_RULES: &[DropRule] = &[
    (&["__name__"], "container_cpu_(load_average_10s|(cfs_throttled|system|user)_seconds_total)"),
    (&["__name__"], "container_fs_(io_.+|sector_.+|.+_merged_total)"),
    (&["__name__"], "container_memory_(swap|mapped_file)"),
    (&["__name__"], "container_(threads_max|tasks_state|file_descriptors)"),
    (&["__name__"], "container_spec_.+"),
    (&["id", "pod"], ".+;"),
];
/// Thins out the buckets of the largest histograms, as that chart does.
const API_SERVER_RULES: &[DropRule] = &[(
    &["__name__", "le"],
    "(etcd|apiserver)_request(_sl[io])?_duration_seconds_bucket;\
     (0[.]([2346789]|15|35|45)|1[.](25|5|75)|[34][.]5|([2346789]|15|[2345]0|45)([.]0)?)",
)];

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 6] = [
        Self::Cadvisor,
        Self::Kubelet,
        Self::ApiServer,
        Self::NodeExporter,
        Self::KubeStateMetrics,
        Self::Application,
    ];

    /// Returns the name of the job.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cadvisor => "cadvisor",
            Self::Kubelet => "kubelet",
            Self::ApiServer => "apiserver",
            Self::NodeExporter => "node-exporter",
            Self::KubeStateMetrics => "kube-state-metrics",
            Self::Application => "application",
        }
    }

    pub(super) const fn recording(self) -> &'static [u8] {
        match self {
            Self::Cadvisor => include_bytes!("../../pages/cadvisor.txt.zst"),
            Self::Kubelet => include_bytes!("../../pages/kubelet.txt.zst"),
            Self::ApiServer => include_bytes!("../../pages/apiserver.txt.zst"),
            Self::NodeExporter => include_bytes!("../../pages/node-exporter.txt.zst"),
            Self::KubeStateMetrics => include_bytes!("../../pages/kube-state-metrics.txt.zst"),
            Self::Application => include_bytes!("../../pages/application.txt.zst"),
        }
    }

    pub(super) const fn uses_tls(self) -> bool {
        matches!(self, Self::Cadvisor | Self::Kubelet | Self::ApiServer)
    }

    /// kube-state-metrics does not compress by default.
    pub(super) const fn uses_gzip(self) -> bool {
        !matches!(self, Self::KubeStateMetrics)
    }

    const fn honors_labels(self) -> bool {
        matches!(self, Self::Cadvisor | Self::Kubelet | Self::KubeStateMetrics)
    }

    const fn scheme(self) -> &'static str {
        if self.uses_tls() { "https" } else { "http" }
    }

    pub(super) fn rules(self) -> Vec<Config> {
        let rules = match self {
            Self::Cadvisor => CADVISOR_RULES,
            Self::ApiServer => API_SERVER_RULES,
            _ => &[],
        };

        let to_config = |(labels, regex): &DropRule| Config {
            source_labels: labels.iter().map(ToString::to_string).collect(),
            regex: (*regex).to_owned(),
            action: Action::Drop,
            ..Config::default()
        };
        rules.iter().map(to_config).collect()
    }

    /// Returns the components of the job, which forward to `prometheus.remote_write.out`.
    pub(crate) fn alloy_job(self, discovery_url: &str, interval: Duration, refresh: Duration) -> String {
        let name = self.name();
        let label = name.replace('-', "_");
        let mut text = String::new();
        let mut receiver = "prometheus.remote_write.out.receiver".to_owned();

        if !self.rules().is_empty() {
            let _ = writeln!(text, "prometheus.relabel \"{label}\" {{\nforward_to = [{receiver}]");
            for Config { source_labels, regex, .. } in self.rules() {
                let _ = writeln!(
                    text,
                    "rule {{\nsource_labels = {source_labels:?}\nregex = {regex:?}\naction = \"drop\"\n}}"
                );
            }
            text.push_str("}\n");
            receiver = format!("prometheus.relabel.{label}.receiver");
        }

        let scheme = self.scheme();
        let honor_labels = self.honors_labels();
        text + &format!(
            r#"discovery.http "{label}" {{
    url              = "{discovery_url}/{name}"
    refresh_interval = "{refresh:?}"
}}
prometheus.scrape "{label}" {{
    targets                    = discovery.http.{label}.targets
    forward_to                 = [{receiver}]
    job_name                   = "{name}"
    scheme                     = "{scheme}"
    scrape_interval            = "{interval:?}"
    scrape_timeout             = "{interval:?}"
    honor_labels               = {honor_labels}
    track_timestamps_staleness = true
    tls_config {{
        insecure_skip_verify = true
    }}
}}
"#
        )
    }

    /// Returns the entry of `scrape_configs`. vmagent always tracks staleness and has a flag for the refresh
    /// interval, so `refresh` is for Prometheus only.
    pub(crate) fn prometheus_job(self, discovery_url: &str, refresh: Option<Duration>) -> serde_json::Value {
        let rules = self.rules().into_iter().map(|rule| {
            serde_json::json!({"source_labels": rule.source_labels, "regex": rule.regex, "action": "drop"})
        });
        let mut job = serde_json::json!({
            "job_name": self.name(),
            "scheme": self.scheme(),
            "honor_labels": self.honors_labels(),
            "honor_timestamps": true,
            "tls_config": {"insecure_skip_verify": true},
            "http_sd_configs": [{"url": format!("{discovery_url}/{}", self.name())}],
            "metric_relabel_configs": Vec::from_iter(rules),
        });

        if let Some(refresh) = refresh {
            job["track_timestamps_staleness"] = true.into();
            job["http_sd_configs"][0]["refresh_interval"] = format!("{refresh:?}").into();
        }
        job
    }
}
