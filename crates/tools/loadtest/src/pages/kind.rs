//! The kinds of targets that have a recorded page.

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

    /// Returns the kind that a job name or a URL suggests.
    pub fn guess(text: &str) -> Self {
        let text = text.replace('_', "-").replace(":9100", "node-exporter").replace(":10250", "kubelet");
        Self::ALL.into_iter().find(|kind| text.contains(kind.name())).unwrap_or(Self::Application)
    }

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

    /// Returns whether the real program serves HTTPS.
    pub const fn uses_tls(self) -> bool {
        matches!(self, Self::Cadvisor | Self::Kubelet | Self::ApiServer)
    }

    /// kube-state-metrics does not compress by default.
    pub const fn uses_gzip(self) -> bool {
        !matches!(self, Self::KubeStateMetrics)
    }

    /// Returns the usual metric relabeling rules.
    pub fn rules(self) -> Vec<Config> {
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
}
