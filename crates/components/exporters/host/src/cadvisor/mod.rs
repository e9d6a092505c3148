//! `prometheus.exporter.cadvisor`: resource usage of containers and other cgroups.
//!
//! Metric names and labels match cAdvisor 0.54
//! (<https://github.com/google/cadvisor/blob/master/docs/storage/prometheus.md>). The exporter differs where
//! cAdvisor's values are incorrect:
//!
//! - Unknown values, such as the load or the reads of a tmpfs, are omitted instead of reported as 0.
//! - Disk times are in seconds, as the metric names state.
//! - A container's disk metrics cover only that container's I/O, not that of the whole disk.

mod arguments;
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

pub use arguments::Arguments;
use arguments::MetricGroups;
use cgroup::CgroupTree;
use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use disk_usage::DiskUsageCache;
use machine::Machine;
use runtimes::{ContainerInfo, Runtimes};
use writer::CgroupWriter;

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
        component::exporter::hostname()
    }

    fn degradation(&self) -> Option<String> {
        let requested = self.arguments.unsupported_groups();
        (!requested.is_empty()).then(|| {
            format!("unsupported metric groups: {}; the other groups are collected", requested.join(", "))
        })
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let tree = CgroupTree::open(&self.machine.paths.cgroups)?;
        let names = tree.names().map_err(|error| net::classified(error).context("failed to list cgroups"))?;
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
