//! Role `pod`: a target for each port of a container, and for each container without ports.

use model::{Labels, LabelsBuilder};

use super::{ADDRESS, LabelList, NAMESPACE, ObjectLookup, Related, Source, host_port};
use crate::object::{Container, ContainerPort, Object as _, Pod};

impl Source for Pod {
    fn related(&self, lookup: &ObjectLookup) -> Related {
        let nodes = lookup.nodes.as_ref().map(|_| lookup.node(&self.spec.node_name));
        Related {
            namespace: lookup.namespace(&self.metadata.namespace),
            nodes: nodes.into_iter().collect(),
            workloads: lookup.workloads([self]),
            ..Related::default()
        }
    }

    fn target_count(&self, _: &Related) -> usize {
        if self.status.pod_ip.is_empty() {
            return 0;
        }
        self.containers().map(|(container, _)| container.ports.len().max(1)).sum()
    }

    /// If nodes are watched, a pod on an unwatched node has no targets.
    fn targets(&self, related: &Related) -> Vec<Labels> {
        if self.status.pod_ip.is_empty() || related.nodes.iter().any(Option::is_none) {
            return Vec::new();
        }
        let mut extra = LabelList::default();
        extra.add(NAMESPACE, &*self.metadata.namespace);
        if let Some(Some(node)) = related.nodes.first() {
            extra.add_meta("node", node.meta());
        }
        if let Some(namespace) = &related.namespace {
            extra.add_attached("namespace", namespace.meta());
        }
        let mut common = self.labels();
        related.add_workload(&mut common, self);
        extra.apply_to(&mut common);

        let target = |(container, is_init): (&Container, bool), port: Option<&ContainerPort>| {
            let mut labels = common.clone();
            let ip = &self.status.pod_ip;
            match port {
                None => labels.set(ADDRESS, ip),
                Some(port) => labels.set(ADDRESS, &host_port(ip, port.container_port)),
            };
            labels.set("__meta_kubernetes_pod_container_id", self.container_id(container, is_init));
            add_container(&mut labels, container, is_init);
            if let Some(port) = port {
                add_port(&mut labels, port, &port.protocol);
            }
            labels.build()
        };
        let container_targets = |(container, is_init): (&Container, bool)| -> Vec<Labels> {
            if container.ports.is_empty() {
                return vec![target((container, is_init), None)];
            }
            container.ports.iter().map(|port| target((container, is_init), Some(port))).collect()
        };
        self.containers().flat_map(container_targets).collect()
    }
}

/// Returns the targets of pods that a kubelet lists, without namespace or node metadata.
#[must_use]
pub fn pod_targets<'a>(pods: impl Iterator<Item = &'a Pod>) -> Vec<Labels> {
    pods.flat_map(|pod| pod.targets(&Related::default())).collect()
}

pub(super) fn add_container(labels: &mut LabelsBuilder, container: &Container, is_init: bool) {
    labels
        .set("__meta_kubernetes_pod_container_name", &container.name)
        .set("__meta_kubernetes_pod_container_image", &container.image)
        .set("__meta_kubernetes_pod_container_init", if is_init { "true" } else { "false" });
}

pub(super) fn remove_container(labels: &mut LabelsBuilder) {
    labels
        .remove("__meta_kubernetes_pod_container_name")
        .remove("__meta_kubernetes_pod_container_image")
        .remove("__meta_kubernetes_pod_container_init");
}

pub(super) fn add_port(labels: &mut LabelsBuilder, port: &ContainerPort, protocol: &str) {
    labels
        .set("__meta_kubernetes_pod_container_port_name", &port.name)
        .set("__meta_kubernetes_pod_container_port_number", &port.container_port.to_string())
        .set("__meta_kubernetes_pod_container_port_protocol", protocol);
}

impl Pod {
    /// All containers, and whether they are init containers.
    pub(super) fn containers(&self) -> impl Iterator<Item = (&Container, bool)> {
        let regular = self.spec.containers.iter().map(|container| (container, false));
        regular.chain(self.spec.init_containers.iter().map(|container| (container, true)))
    }

    fn container_id(&self, container: &Container, is_init: bool) -> &str {
        let statuses =
            if is_init { &self.status.init_container_statuses } else { &self.status.container_statuses };
        statuses.iter().find(|status| status.name == container.name).map_or("", |status| &*status.id)
    }
}
