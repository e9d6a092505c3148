//! Role `endpoints`: a target for each address and port behind a service, and for the other ports of the pods
//! there.

use std::cell::OnceCell;
use std::sync::Arc;

use model::{Labels, LabelsBuilder};

use super::pod::{add_container, add_port};
use super::template::PodTemplate;
use super::{ADDRESS, LabelList, NAMESPACE, ObjectLookup, Related, Source, host_port};
use crate::object::{Address, Endpoints, Meta, Object, Pod, Port, Service};

impl Source for Endpoints {
    fn related(&self, lookup: &ObjectLookup) -> Related {
        let Self { metadata, .. } = self;
        let node = |address: &Address| match (&address.node_name, &address.target_ref) {
            (Some(name), _) => lookup.node(name),
            (None, Some(target)) if &*target.kind == "Node" => lookup.node(&target.name),
            _ => None,
        };
        let pods: Vec<_> =
            self.addresses().map(|(address, _)| lookup.pod(address.target_ref.as_deref())).collect();

        Related {
            namespace: lookup.namespace(&metadata.namespace),
            service: lookup.service(&metadata.namespace, &metadata.name),
            workloads: lookup.workloads(pods.iter().filter_map(Option::as_deref)),
            pods,
            nodes: match lookup.nodes {
                Some(_) => self.addresses().map(|(address, _)| node(address)).collect(),
                None => Vec::new(),
            },
        }
    }

    fn warning(&self) -> Option<String> {
        // Kubernetes sets this annotation for services with more than 1,000 addresses.
        let state = self.metadata.annotations.get("endpoints.kubernetes.io/over-capacity");
        (state == Some("truncated")).then(|| {
            format!(
                "endpoints {} are truncated to 1000 addresses; use the endpointslice role",
                self.metadata.key()
            )
        })
    }

    fn selector_meta<'a>(&'a self, related: &'a Related) -> Option<&'a Meta> {
        related.service()
    }

    fn target_count(&self, related: &Related) -> usize {
        let ports = self.subsets.iter().flat_map(|subset| subset.all_addresses().map(|_| subset.ports.len()));
        ports.enumerate().map(|(index, ports)| related.address_target_count(index, ports)).sum()
    }

    fn targets(&self, related: &Related) -> Vec<Labels> {
        let common = common_labels("endpoints", self, related);
        let mut service_targets = ServiceTargets::new(&common, related);
        let mut index = 0;
        for subset in &self.subsets {
            for (address, is_ready) in subset.all_addresses() {
                let pod = related.pods.get(index).cloned().flatten();
                let node = related.nodes.get(index).cloned().flatten();
                index += 1;
                for port in &subset.ports {
                    let mut labels = service_targets.base_labels(pod.as_ref());
                    address.add_to(&mut labels, port, is_ready);
                    if let Some(node) = &node {
                        let mut extra = LabelList::default();
                        extra.add_meta("node", node.meta()).apply_to(&mut labels);
                    }
                    service_targets.add(labels, pod.as_ref(), Some(port.port), Some(&port.protocol));
                }
            }
        }
        service_targets.finish()
    }
}

impl Endpoints {
    /// All addresses, and whether they are ready.
    fn addresses(&self) -> impl Iterator<Item = (&Address, bool)> {
        self.subsets.iter().flat_map(crate::object::Subset::all_addresses)
    }
}

impl crate::object::Subset {
    fn all_addresses(&self) -> impl Iterator<Item = (&Address, bool)> {
        let ready = self.addresses.iter().map(|address| (address, true));
        ready.chain(self.not_ready_addresses.iter().map(|address| (address, false)))
    }
}

impl Address {
    fn add_to(&self, labels: &mut LabelsBuilder, port: &Port, is_ready: bool) {
        labels
            .set(ADDRESS, &host_port(&self.ip, port.port))
            .set("__meta_kubernetes_endpoint_port_name", &port.name)
            .set("__meta_kubernetes_endpoint_port_protocol", &port.protocol)
            .set("__meta_kubernetes_endpoint_ready", if is_ready { "true" } else { "false" })
            .set("__meta_kubernetes_endpoint_hostname", &self.hostname)
            .set("__meta_kubernetes_endpoint_node_name", self.node_name.as_deref().unwrap_or_default());
        if let Some(target) = &self.target_ref {
            labels
                .set("__meta_kubernetes_endpoint_address_target_kind", &target.kind)
                .set("__meta_kubernetes_endpoint_address_target_name", &target.name);
        }
    }
}

/// Returns the labels that all targets of a service share: those of the service, the endpoints object and the
/// namespace.
pub(super) fn common_labels<O: Object>(kind: &str, object: &O, related: &Related) -> LabelList {
    let mut common_labels = LabelList::default();
    common_labels.add(NAMESPACE, &*object.meta().namespace);
    if let Some(service) = &related.service {
        common_labels.add_meta("service", Service::meta(service));
    }
    common_labels.add_meta(kind, object.meta());
    if let Some(namespace) = &related.namespace {
        common_labels.add_attached("namespace", namespace.meta());
    }
    common_labels
}

/// Collects the targets of a service.
pub(super) struct ServiceTargets<'a> {
    common: &'a LabelList,
    related: &'a Related,
    /// The labels that the targets with a pod share.
    template: OnceCell<PodTemplate>,
    /// The labels that the other targets share.
    without_pod: OnceCell<Labels>,
    targets: Vec<Labels>,
    /// The pods, each with its ports that the service exposes.
    pods: Vec<(Arc<Pod>, Vec<u32>)>,
}

impl<'a> ServiceTargets<'a> {
    pub fn new(common: &'a LabelList, related: &'a Related) -> Self {
        Self {
            common,
            related,
            template: OnceCell::new(),
            without_pod: OnceCell::new(),
            targets: Vec::new(),
            pods: Vec::new(),
        }
    }

    /// Returns the base labels of a target, without those of its address and port.
    pub fn base_labels(&self, pod: Option<&Arc<Pod>>) -> LabelsBuilder {
        let Some(pod) = pod else {
            return self.without_pod.get_or_init(|| self.common.clone().build()).to_builder();
        };

        let template = self.template.get_or_init(|| PodTemplate::new(pod, self.common.clone()));
        let mut labels = template.labels_of(pod);
        self.related.add_workload(&mut labels, pod);
        labels
    }

    /// Adds a target; a port without protocol of its own gets that of the container.
    pub fn add(
        &mut self,
        mut labels: LabelsBuilder,
        pod: Option<&Arc<Pod>>,
        port: Option<u32>,
        protocol: Option<&str>,
    ) {
        if let Some(pod) = pod {
            // If several containers declare the port, the last one takes precedence, as in Prometheus.
            for (container, is_init) in pod.containers() {
                if let Some(declared) =
                    container.ports.iter().find(|candidate| Some(candidate.container_port) == port)
                {
                    add_container(&mut labels, container, is_init);
                    add_port(&mut labels, declared, protocol.unwrap_or(&declared.protocol));
                }
            }
            match self.pods.iter_mut().find(|(candidate, _)| Arc::ptr_eq(candidate, pod)) {
                Some((_, ports)) => ports.extend(port),
                None => self.pods.push((pod.clone(), port.into_iter().collect())),
            }
        }
        self.targets.push(labels.build());
    }

    /// Adds the ports that the pods declare and the service does not have.
    pub fn finish(mut self) -> Vec<Labels> {
        for (pod, ports) in std::mem::take(&mut self.pods) {
            if pod.status.pod_ip.is_empty() {
                continue;
            }
            for (container, is_init) in pod.containers() {
                for port in container.ports.iter().filter(|port| !ports.contains(&port.container_port)) {
                    let mut labels = self.base_labels(Some(&pod));
                    labels.set(ADDRESS, &host_port(&pod.status.pod_ip, port.container_port));
                    add_container(&mut labels, container, is_init);
                    add_port(&mut labels, port, &port.protocol);
                    self.targets.push(labels.build());
                }
            }
        }
        self.targets
    }
}
