//! `prometheus.exporter.cadvisor`: resource usage of containers and other cgroups.
//!
//! Metric names and labels match cAdvisor 0.54
//! (<https://github.com/google/cadvisor/blob/master/docs/storage/prometheus.md>). The exporter differs where
//! cAdvisor's values are incorrect:
//!
//! - Unknown values, such as the load or the reads of a tmpfs, are omitted instead of reported as 0.
//! - Disk times are in seconds, as the metric names state.
//! - A container's disk metrics cover only that container's I/O, not that of the whole disk.

mod cgroup;
mod containerd;
mod disk_usage;
mod machine;
mod runtimes;
mod usage;
mod writer;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cgroup::CgroupTree;
use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, Setup};
use disk_usage::DiskUsageCache;
use machine::Machine;
use runtimes::{ContainerInfo, Runtimes};
use syntax::Block;
use writer::CgroupWriter;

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
    fn unsupported_groups(&self) -> Vec<&str> {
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
    fn metric_groups(&self) -> MetricGroups {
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
struct MetricGroups(Vec<&'static str>);

impl MetricGroups {
    fn has(&self, group: &str) -> bool {
        self.0.contains(&group)
    }
}

/// The paths of the kernel's file systems. In a container, the host's root is expected at `/rootfs`, as with
/// cAdvisor.
#[derive(Clone, Debug)]
struct HostPaths {
    cgroups: PathBuf,
    root: PathBuf,
    proc: PathBuf,
    sys: PathBuf,
}

impl HostPaths {
    fn detect() -> Self {
        let host_root = PathBuf::from("/rootfs");
        let root = if host_root.join("proc/1").exists() { host_root } else { PathBuf::from("/") };
        let [cgroups, sys] = ["/sys/fs/cgroup", "/sys"].map(PathBuf::from);
        Self { cgroups, proc: root.join("proc"), root, sys }
    }
}

/// The `prometheus.exporter.cadvisor` component.
pub struct Cadvisor {
    arguments: Arc<Arguments>,
    metric_groups: MetricGroups,
    machine: Arc<Machine>,
    disk_usage: Arc<DiskUsageCache>,
    runtimes: Runtimes,
}

impl Exporter for Cadvisor {
    const NAME: &'static str = "prometheus.exporter.cadvisor";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: Arc::new(arguments.clone()),
            metric_groups: arguments.metric_groups(),
            machine: Arc::new(Machine::new(HostPaths::detect())),
            disk_usage: Arc::default(),
            runtimes: Runtimes::new(arguments, setup.id()).map_err(BuildError::new)?,
        })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::hostname()
    }

    fn degradation(&self) -> Option<String> {
        let requested = self.arguments.unsupported_groups();
        (!requested.is_empty()).then(|| {
            format!("unsupported metric groups: {}; the other groups are collected", requested.join(", "))
        })
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), String> {
        let tree = CgroupTree::open(&self.machine.paths.cgroups)?;
        let names = tree.names().map_err(|error| format!("failed to list cgroups: {error}"))?;
        let containers = self.runtimes.lookup(&names, scrape).await;
        let docker_version = self.runtimes.docker_version();
        let collection = Collection {
            arguments: self.arguments.clone(),
            metric_groups: self.metric_groups.clone(),
            machine: self.machine.clone(),
            disk_usage: self.disk_usage.clone(),
        };
        let task = attribution::spawn_blocking(move || {
            collection.collect(&tree, &names, &containers, &docker_version)
        });
        let families = tokio::time::timeout_at(scrape.deadline.into(), task).await;
        *out = families
            .map_err(|_| "timed out reading cgroup statistics")?
            .map_err(|error| error.to_string())?;
        component::exporter::build_info("cadvisor", out);
        Ok(())
    }
}

/// The state that collection needs on a blocking thread.
struct Collection {
    arguments: Arc<Arguments>,
    metric_groups: MetricGroups,
    machine: Arc<Machine>,
    disk_usage: Arc<DiskUsageCache>,
}

impl Collection {
    fn collect(
        &self,
        tree: &CgroupTree,
        names: &[String],
        containers: &BTreeMap<String, ContainerInfo>,
        docker_version: &str,
    ) -> Families {
        let mut out = Families::default();
        self.machine.write_metrics(docker_version, &mut out);
        let no_container = ContainerInfo::default();
        for name in names {
            let container = containers.get(name);
            if !self.is_reported(name, container.is_some()) {
                continue;
            }
            let mut writer =
                CgroupWriter::new(&mut out, self.labels(name, container.unwrap_or(&no_container)));
            let reader = usage::CgroupReader {
                cgroup: tree.cgroup(name),
                metric_groups: &self.metric_groups,
                machine: &self.machine,
                container,
                disk_usage: &self.disk_usage,
            };
            reader.write_metrics(&mut writer);
        }
        self.disk_usage.refresh();
        out
    }

    fn is_reported(&self, name: &str, is_container: bool) -> bool {
        let prefixes = self.arguments.raw_cgroup_prefix_allowlist.iter();
        let prefixes: Vec<&String> = prefixes.filter(|prefix| !prefix.is_empty()).collect();
        match name {
            "/" => !self.arguments.disable_root_cgroup_stats,
            _ if is_container => true,
            _ if prefixes.is_empty() => !self.arguments.docker_only,
            _ => prefixes.iter().any(|prefix| name.starts_with(prefix.as_str())),
        }
    }

    fn labels(&self, name: &str, container: &ContainerInfo) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::from([("id".to_owned(), name.to_owned())]);
        let identity = [("name", &container.name), ("image", &container.image)];
        labels.extend(identity.map(|(name, value)| (name.to_owned(), value.clone())));
        for (name, value) in &container.labels {
            let allowed = &self.arguments.allowlisted_container_labels;
            if self.arguments.store_container_labels || allowed.contains(name) {
                labels
                    .entry(format!("container_label_{}", sanitize_label_name(name)))
                    .or_insert_with(|| value.clone());
            }
        }
        for (name, value) in &container.env {
            labels
                .entry(format!("container_env_{}", sanitize_label_name(name)))
                .or_insert_with(|| value.clone());
        }
        labels.retain(|_, value| !value.is_empty());
        labels
    }
}

/// Converts a name to a valid label name.
fn sanitize_label_name(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}

#[cfg(test)]
mod tests;
