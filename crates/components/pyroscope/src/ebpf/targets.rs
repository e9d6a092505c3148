//! Finds the local processes that the targets select.

use std::collections::HashMap;
use std::fs;

use model::Labels;

use super::Arguments;
use crate::names::{NAME, SERVICE};
use crate::process_target::{self, PID};

const CONTAINER_ID: &str = "__container_id__";
/// The number of hexadecimal digits in a container ID.
const CONTAINER_ID_DIGITS: usize = 64;

/// Returns the profile labels of each selected process. A process ID takes precedence over a container ID.
pub(super) fn select(arguments: &Arguments) -> HashMap<u32, Labels> {
    let mut processes = HashMap::new();
    let mut containers = HashMap::new();
    for target in &arguments.targets {
        if let Some(pid) = process_target::pid(&target.0) {
            processes.insert(pid, labels(&target.0, Some((PID, pid.to_string().as_str()))));
        } else if let Some(id) = container_id(&target.0) {
            containers.insert(id, &target.0);
        }
    }
    if containers.is_empty() && arguments.targets_only {
        return processes;
    }
    let unspecified: Labels = [(SERVICE, "ebpf/unspecified")].into_iter().collect();
    let unspecified = (!arguments.targets_only).then(|| labels(&unspecified, None));
    for pid in numeric_entries("/proc") {
        let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let container = container_ids(&cgroups)
            .find_map(|id| containers.get(id).map(|target| labels(target, Some((CONTAINER_ID, id)))));
        if let Some(labels) = container.or_else(|| unspecified.clone()) {
            processes.entry(pid).or_insert(labels);
        }
    }
    processes
}

/// Returns the process or thread IDs in a directory of procfs.
pub(super) fn numeric_entries(directory: &str) -> Vec<u32> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

fn labels(target: &Labels, selector: Option<(&str, &str)>) -> Labels {
    let mut labels = process_target::profile_labels(target, "ebpf");
    labels.set(NAME, "process_cpu");
    if let Some((name, value)) = selector {
        labels.set(name, value);
    }
    labels.build()
}

fn container_id(target: &Labels) -> Option<&str> {
    let kubernetes = || Some(target.get("__meta_kubernetes_pod_container_id")?.split_once("://")?.1);
    target
        .get(CONTAINER_ID)
        .or_else(kubernetes)
        .or_else(|| target.get("__meta_docker_container_id"))
        .or_else(|| target.get("__meta_dockerswarm_task_container_id"))
}

/// Returns the container IDs in `/proc/PID/cgroup`. The innermost of nested containers comes first.
fn container_ids(cgroups: &str) -> impl Iterator<Item = &str> {
    cgroups.rsplit(|c: char| !c.is_ascii_hexdigit()).filter(|word| word.len() == CONTAINER_ID_DIGITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_id_is_found_in_targets_and_cgroups() {
        let id = "0123456789abcdef".repeat(4);
        let target = [("__meta_kubernetes_pod_container_id", format!("containerd://{id}"))];
        assert_eq!(container_id(&target.into_iter().collect()), Some(id.as_str()));
        for path in ["/docker/ID", "/kubepods.slice/cri-containerd-ID.scope", "/../crio-ID.scope/container"] {
            let cgroups = format!("0::{}\n", path.replace("ID", &id));
            assert_eq!(container_ids(&cgroups).next(), Some(id.as_str()));
        }
        assert_eq!(container_ids("0::/user.slice\n").next(), None);
    }
}
