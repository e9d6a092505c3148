//! The discovery labels of the targets.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::num::NonZeroUsize;

use super::Targets;

/// The start of the discovery query that divides the targets among a number of jobs, and adds pod labels.
pub const JOBS_QUERY: &str = "jobs=";
/// The label with the number of the job that scrapes the target.
pub const JOB_LABEL: &str = "__loadtest_job";
/// The label that keeps a target's name while a user's rules change `instance`.
pub const TARGET_LABEL: &str = "__loadtest_target";

/// The start of the addresses that RFC 2544 reserves for benchmarks. They are never scraped.
const FIRST_POD_IP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
const NAMESPACES: usize = 7;
const PODS_PER_SERVICE: usize = 5;
const PODS_PER_NODE: usize = 30;

pub(super) fn of(target: usize, jobs: Option<NonZeroUsize>) -> BTreeMap<&'static str, String> {
    let name = Targets::instance(target);
    let mut labels =
        BTreeMap::from([("__metrics_path__", Targets::path(target)), ("instance", name.clone())]);
    let Some(jobs) = jobs else { return labels };

    let service = format!("service-{}", target / PODS_PER_SERVICE);
    let node = format!("worker-{}", target / PODS_PER_NODE);
    let pod_ip = Ipv4Addr::from_bits(FIRST_POD_IP.to_bits() + target as u32);
    labels.extend([
        (JOB_LABEL, (target % jobs).to_string()),
        (TARGET_LABEL, name.clone()),
        ("__meta_kubernetes_namespace", format!("namespace-{}", target / PODS_PER_SERVICE % NAMESPACES)),
        ("__meta_kubernetes_node_name", node.clone()),
        ("__meta_kubernetes_pod_container_name", "app".to_owned()),
        ("__meta_kubernetes_pod_ip", pod_ip.to_string()),
        ("__meta_kubernetes_pod_label_app", service.clone()),
        ("__meta_kubernetes_pod_label_app_kubernetes_io_name", service.clone()),
        ("__meta_kubernetes_pod_name", name),
        ("__meta_kubernetes_pod_node_name", node),
        ("__meta_kubernetes_service_name", service),
    ]);
    labels
}
