//! Derives resource attributes from the scraped target.

use model::{LabelsBuilder, ScrapedTarget};

/// Resource attributes and the discovery labels that they are read from. The first label present is used.
const KUBERNETES: [(&str, &[&str]); 5] = [
    ("k8s.namespace.name", &["__meta_kubernetes_namespace"]),
    ("k8s.pod.name", &["__meta_kubernetes_pod_name"]),
    ("k8s.pod.uid", &["__meta_kubernetes_pod_uid"]),
    ("k8s.container.name", &["__meta_kubernetes_pod_container_name"]),
    (
        "k8s.node.name",
        &[
            "__meta_kubernetes_pod_node_name",
            "__meta_kubernetes_node_name",
            "__meta_kubernetes_endpoint_node_name",
        ],
    ),
];

/// Returns the attributes for a target with these labels. As in Alloy, the scheme is `http` if the target is
/// unknown.
pub(super) fn attributes<'a>(
    target: Option<&ScrapedTarget>,
    discovered: &'a LabelsBuilder,
) -> Vec<(&'a str, &'a str)> {
    let scheme = if target.is_some_and(|target| target.is_https) { "https" } else { "http" };
    let mut attributes = vec![("http.scheme", scheme), ("url.scheme", scheme)];

    for (attribute, labels) in KUBERNETES {
        if let Some(value) = labels.iter().find_map(|label| discovered.get(label)) {
            attributes.push((attribute, value));
        }
    }
    let controller = discovered.get("__meta_kubernetes_pod_controller_kind").and_then(controller_attribute);
    attributes.extend(controller.zip(discovered.get("__meta_kubernetes_pod_controller_name")));
    attributes
}

/// Returns the attribute that holds the name of a pod's controller.
fn controller_attribute(kind: &str) -> Option<&'static str> {
    match kind {
        "CronJob" => Some("k8s.cronjob.name"),
        "DaemonSet" => Some("k8s.daemonset.name"),
        "Job" => Some("k8s.job.name"),
        "ReplicaSet" => Some("k8s.replicaset.name"),
        "StatefulSet" => Some("k8s.statefulset.name"),
        _ => None,
    }
}
