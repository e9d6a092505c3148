//! Queries for a group of targets: the pods of a workload, or the targets of a monitor.

use model::LabelsBuilder;
use node_state::target_labels::{NAMESPACE, POD, first_of};

/// The length of the random suffix that Kubernetes appends to the name of a pod.
const SUFFIX_LENGTH: usize = 5;
/// The kinds of monitors, as in the names of their pools.
const MONITOR_KINDS: [&str; 4] = ["serviceMonitor", "podMonitor", "probe", "scrapeConfig"];

/// A name with an optional namespace.
pub(crate) struct ObjectPath {
    namespace: Option<String>,
    pub name: String,
}

impl ObjectPath {
    fn new(path: &str) -> Self {
        let (namespace, name) =
            path.split_once('/').map_or((None, path), |(left, right)| (Some(left), right));
        Self { namespace: namespace.map(str::to_owned), name: name.to_owned() }
    }

    /// An unknown namespace does not exclude the object.
    fn may_be_in(&self, namespace: Option<&str>) -> bool {
        self.namespace.as_deref().zip(namespace).is_none_or(|(wanted, actual)| wanted == actual)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkloadKind {
    Deployment,
    ReplicaSet,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
}

impl WorkloadKind {
    /// Returns the kind of the object that controls the pods.
    const fn controller(self) -> &'static str {
        match self {
            Self::Deployment | Self::ReplicaSet => "ReplicaSet",
            Self::StatefulSet => "StatefulSet",
            Self::DaemonSet => "DaemonSet",
            Self::Job | Self::CronJob => "Job",
        }
    }

    /// Returns the label with which kube-state-metrics names the workload.
    const fn label(self) -> &'static str {
        match self {
            Self::Deployment => "deployment",
            Self::ReplicaSet => "replicaset",
            Self::StatefulSet => "statefulset",
            Self::DaemonSet => "daemonset",
            Self::Job => "job_name",
            Self::CronJob => "cronjob",
        }
    }
}

/// A workload, written as for kubectl.
pub(crate) struct Workload {
    kind: WorkloadKind,
    pub path: ObjectPath,
}

impl Workload {
    /// Parses `KIND/[NAMESPACE/]NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, path) = text.split_once('/')?;
        let kind = match kind.to_ascii_lowercase().trim_end_matches(".apps") {
            "deploy" | "deployment" | "deployments" => WorkloadKind::Deployment,
            "rs" | "replicaset" | "replicasets" => WorkloadKind::ReplicaSet,
            "sts" | "statefulset" | "statefulsets" => WorkloadKind::StatefulSet,
            "ds" | "daemonset" | "daemonsets" => WorkloadKind::DaemonSet,
            "job" => WorkloadKind::Job,
            "cj" | "cronjob" => WorkloadKind::CronJob,
            _ => return None,
        };
        Some(Self { kind, path: ObjectPath::new(path) })
    }

    /// Whether a target belongs to one of its pods.
    pub fn matches(&self, labels: &LabelsBuilder) -> bool {
        let namespace = first_of(labels, &NAMESPACE);
        let has_name = first_of(labels, &POD).is_some_and(|pod| self.has_pod(namespace, pod));
        let Some(controller) = labels.get("__meta_kubernetes_pod_controller_name") else { return has_name };

        self.path.may_be_in(namespace)
            && labels.get("__meta_kubernetes_pod_controller_kind") == Some(self.kind.controller())
            && (has_name || self.has_controller(controller))
    }

    /// Whether the name of a pod is derived from that of the workload. Series do not name the controller.
    pub fn has_pod(&self, namespace: Option<&str>, pod: &str) -> bool {
        let Some((controller, suffix)) = pod.rsplit_once('-') else { return false };
        let is_generated = match self.kind {
            WorkloadKind::StatefulSet => suffix.parse::<u32>().is_ok(),
            _ => suffix.len() == SUFFIX_LENGTH,
        };

        is_generated && self.path.may_be_in(namespace) && self.has_controller(controller)
    }

    /// Whether a series of kube-state-metrics describes the workload itself.
    pub fn is_named_by<'a>(&self, namespace: Option<&str>, get: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.path.may_be_in(namespace) && get(self.kind.label()) == Some(self.path.name.as_str())
    }

    fn has_controller(&self, controller: &str) -> bool {
        match self.kind {
            WorkloadKind::Deployment | WorkloadKind::CronJob => {
                controller.rsplit_once('-').is_some_and(|(owner, _)| owner == self.path.name)
            }
            _ => controller == self.path.name,
        }
    }
}

/// A monitor of the Prometheus Operator.
pub(crate) struct MonitorName {
    pub kind: &'static str,
    pub path: ObjectPath,
}

/// Returns the namespace of the monitor that a pool belongs to.
pub(super) fn monitor_namespace(pool: &str) -> Option<&str> {
    let parts: Vec<&str> = pool.split('/').collect();
    let is_kind = |part: &str| MONITOR_KINDS.iter().any(|kind| kind.eq_ignore_ascii_case(part));
    parts.windows(3).find(|parts| is_kind(parts[0])).map(|parts| parts[1])
}

impl MonitorName {
    /// Parses `KIND/[NAMESPACE/]NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, path) = text.split_once('/')?;
        let singular = kind.strip_suffix('s').unwrap_or(kind);
        let kind = MONITOR_KINDS.into_iter().find(|known| known.eq_ignore_ascii_case(singular))?;

        Some(Self { kind, path: ObjectPath::new(path) })
    }

    pub fn is(&self, kind: &str, namespace: &str, name: &str) -> bool {
        self.kind.eq_ignore_ascii_case(kind) && self.path.name == name && self.path.may_be_in(Some(namespace))
    }

    /// Returns the namespace of the monitor, if the pool belongs to it.
    pub fn namespace_of_pool<'a>(&self, pool: &'a str) -> Option<&'a str> {
        let parts: Vec<&str> = pool.split('/').collect();
        parts.windows(3).find(|parts| self.is(parts[0], parts[1], parts[2])).map(|parts| parts[1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workload_has_only_the_pods_that_are_named_after_it() {
        let has_pod = |text: &str, pod: &str| Workload::parse(text).unwrap().has_pod(Some("shop"), pod);

        assert!(has_pod("deploy/cart", "cart-5d8f7-x2x4z"));
        assert!(has_pod("sts/shop/cart", "cart-12"));
        assert!(has_pod("DaemonSet/cart", "cart-x2x4z"));
        assert!(!has_pod("deploy/cart", "cart-api-5d8f7-x2x4z"));
        assert!(!has_pod("deploy/ads/cart", "cart-5d8f7-x2x4z"));
        assert!(!has_pod("sts/cart", "cart-x2x4z"));
    }

    #[test]
    fn controller_overrides_the_name_of_the_pod() {
        let labels = LabelsBuilder::from_iter([
            (POD[0], "cart-agent-x2x4z"),
            ("__meta_kubernetes_pod_controller_kind", "DaemonSet"),
            ("__meta_kubernetes_pod_controller_name", "cart-agent"),
        ]);

        assert!(Workload::parse("ds/cart-agent").unwrap().matches(&labels));
        assert!(!Workload::parse("deploy/cart").unwrap().matches(&labels));
    }

    #[test]
    fn target_matches_like_its_series_if_the_controller_has_an_unusual_name() {
        let labels = LabelsBuilder::from_iter([
            (POD[0], "cart-5d8f7-x2x4z"),
            ("__meta_kubernetes_pod_controller_kind", "ReplicaSet"),
            ("__meta_kubernetes_pod_controller_name", "cart"),
        ]);

        assert!(Workload::parse("deploy/cart").unwrap().matches(&labels));
    }

    #[test]
    fn monitor_is_found_in_the_name_of_its_pool() {
        let pool = "prometheus.operator.servicemonitors.all/serviceMonitor/shop/cart/0";
        let namespace = |text: &str| MonitorName::parse(text).unwrap().namespace_of_pool(pool);

        assert_eq!(namespace("servicemonitor/cart"), Some("shop"));
        assert_eq!(namespace("servicemonitor/ads/cart"), None);
        assert_eq!(namespace("podmonitor/shop/cart"), None);
    }
}
