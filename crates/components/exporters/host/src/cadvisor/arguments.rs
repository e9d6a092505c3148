//! The arguments of `prometheus.exporter.cadvisor`, and the metric groups that they select.

use std::time::Duration;

use syntax::Block;

/// Exposes the resource usage of the machine's containers and other cgroups as a scrape target, with
/// cAdvisor's metric names.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check", warnings = "Arguments::warnings")]
pub struct Arguments {
    /// Add all container labels to the metrics, as `container_label_NAME`.
    #[syntax(default = true)]
    pub store_container_labels: bool,
    /// Container labels to add to the metrics if `store_container_labels` is `false`.
    pub allowlisted_container_labels: Vec<String>,
    /// Name prefixes of the container environment variables to add to the metrics, as `container_env_NAME`.
    pub env_metadata_allowlist: Vec<String>,
    /// Path prefixes of the non-container cgroups to report. If empty, all are reported unless `docker_only`
    /// is set.
    pub raw_cgroup_prefix_allowlist: Vec<String>,
    /// Has no effect: perf events are not collected. To collect them, run cAdvisor and scrape it.
    #[syntax(unsupported)]
    pub perf_events_config: String,
    /// Has no effect: `resctrl` is not read. To collect its metrics, run cAdvisor and scrape it.
    #[syntax(unsupported)]
    pub resctrl_interval: Duration,
    /// Metric groups to turn off. A non-empty list replaces the default list, and so enables `tcp`, `udp` and
    /// `process` unless it names them. Ignored if `enabled_metrics` is set.
    pub disabled_metrics: Vec<String>,
    /// The only metric groups to collect. Supported are `cpu`, `percpu`, `memory`, `disk`, `diskIO`,
    /// `network`, `oom_event` and `pressure`, which are on by default, and `tcp`, `udp` and `process`.
    /// cAdvisor's other groups are accepted but produce no metrics.
    pub enabled_metrics: Vec<String>,
    /// Has no effect: cgroups are read at scrape time.
    #[syntax(default = Duration::from_secs(120), ignored)]
    pub storage_duration: Duration,
    /// Path of the containerd socket.
    #[syntax(default = "/run/containerd/containerd.sock")]
    pub containerd_host: String,
    /// containerd namespace in which containers are looked up.
    #[syntax(default = "k8s.io")]
    pub containerd_namespace: String,
    /// Address of the Docker Engine, as a `unix://` or `tcp://` URL.
    #[syntax(default = "unix:///var/run/docker.sock")]
    pub docker_host: String,
    /// Connect to the Docker Engine over TLS.
    pub use_docker_tls: bool,
    /// Path of the client certificate for `use_docker_tls`.
    #[syntax(default = "cert.pem")]
    pub docker_tls_cert: String,
    /// Path of the client key for `use_docker_tls`.
    #[syntax(default = "key.pem")]
    pub docker_tls_key: String,
    /// Path of the CA certificate that verifies the Docker Engine.
    #[syntax(default = "ca.pem")]
    pub docker_tls_ca: String,
    /// Report only containers, the root cgroup and the cgroups in `raw_cgroup_prefix_allowlist`.
    pub docker_only: bool,
    /// Omit the root cgroup, which represents the whole machine.
    pub disable_root_cgroup_stats: bool,
}

/// The metric groups, and whether each is enabled by default.
const METRIC_GROUPS: [(&str, bool); 22] = [
    ("cpu", true),
    ("percpu", true),
    ("memory", true),
    ("disk", true),
    ("diskIO", true),
    ("network", true),
    ("oom_event", true),
    ("pressure", true),
    ("tcp", false),
    ("udp", false),
    ("process", false),
    // The remaining groups exist in cAdvisor but are not implemented.
    ("cpuLoad", true),
    ("app", true),
    ("perf_event", true),
    ("hugetlb", false),
    ("memory_numa", false),
    ("sched", false),
    ("advtcp", false),
    ("referenced_memory", false),
    ("cpu_topology", false),
    ("resctrl", false),
    ("cpuset", false),
];
/// The number of leading entries in `METRIC_GROUPS` that are implemented.
const SUPPORTED_GROUP_COUNT: usize = 11;

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let lists =
            [("disabled_metrics", &self.disabled_metrics), ("enabled_metrics", &self.enabled_metrics)];
        for (argument, names) in lists {
            let unknown = names.iter().find(|name| !METRIC_GROUPS.iter().any(|(group, _)| group == name));
            if let Some(name) = unknown {
                let valid = METRIC_GROUPS.map(|(group, _)| group).join(", ");
                return Err(format!("{argument}: unknown metric group {name:?}; expected one of {valid}"));
            }
        }
        Ok(())
    }

    /// Returns the groups in `enabled_metrics` that are not implemented.
    pub(super) fn unsupported_groups(&self) -> Vec<&str> {
        let unsupported = &METRIC_GROUPS[SUPPORTED_GROUP_COUNT..];
        let requested = self.enabled_metrics.iter().map(String::as_str);
        requested.filter(|name| unsupported.iter().any(|(group, _)| group == name)).collect()
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        let message =
            |group: &str| format!("metric group {group:?} is not supported; run cAdvisor and scrape it");
        self.unsupported_groups().into_iter().map(|group| ("enabled_metrics", message(group))).collect()
    }

    /// Returns the enabled groups. As in Alloy, `enabled_metrics` takes precedence, and `disabled_metrics`
    /// replaces the default list of disabled groups.
    pub(super) fn metric_groups(&self) -> MetricGroups {
        let has = |names: &[String], group: &str| names.iter().any(|name| name == group);
        let is_enabled = |group: &str, is_default| match (&*self.enabled_metrics, &*self.disabled_metrics) {
            ([], []) => is_default,
            ([], disabled) => !has(disabled, group),
            (enabled, _) => has(enabled, group),
        };
        MetricGroups(
            METRIC_GROUPS
                .into_iter()
                .filter(|(group, is_default)| is_enabled(group, *is_default))
                .map(|(group, _)| group)
                .collect(),
        )
    }
}

/// The enabled metric groups.
#[derive(Clone, Debug)]
pub(super) struct MetricGroups(Vec<&'static str>);

impl MetricGroups {
    pub(super) fn has(&self, group: &str) -> bool {
        self.0.contains(&group)
    }
}
