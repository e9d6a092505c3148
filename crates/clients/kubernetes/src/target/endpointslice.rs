//! Role `endpointslice`: like role `endpoints`, but based on EndpointSlices.

use model::{Labels, LabelsBuilder};

use super::endpoints::{ServiceTargets, common_labels};
use super::{ADDRESS, LabelList, ObjectLookup, Related, Source, host_port};
use crate::object::{Endpoint, EndpointSlice, Meta, Object as _, SlicePort};

/// The label that names a slice's service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

impl Source for EndpointSlice {
    fn related(&self, lookup: &ObjectLookup) -> Related {
        let Self { metadata, endpoints, .. } = self;
        let node = |endpoint: &Endpoint| match (&endpoint.target_ref, &endpoint.node_name) {
            (Some(target), _) if &*target.kind == "Node" => lookup.node(&target.name),
            (_, Some(name)) => lookup.node(name),
            _ => None,
        };
        let service = metadata.labels.get(SERVICE_NAME);
        let pods: Vec<_> =
            endpoints.iter().map(|endpoint| lookup.pod(endpoint.target_ref.as_deref())).collect();

        Related {
            namespace: lookup.namespace(&metadata.namespace),
            service: service.and_then(|name| lookup.service(&metadata.namespace, name)),
            workloads: lookup.workloads(pods.iter().filter_map(Option::as_deref)),
            pods,
            nodes: match lookup.nodes {
                Some(_) => endpoints.iter().map(node).collect(),
                None => Vec::new(),
            },
        }
    }

    fn selector_meta<'a>(&'a self, related: &'a Related) -> Option<&'a Meta> {
        related.service()
    }

    fn target_count(&self, related: &Related) -> usize {
        let ports = self.endpoints.iter().map(|endpoint| endpoint.addresses.len() * self.ports.len());
        ports.enumerate().map(|(index, ports)| related.address_target_count(index, ports)).sum()
    }

    fn targets(&self, related: &Related) -> Vec<Labels> {
        if related.service.as_ref().is_some_and(|service| service.is_secondary_ip_family(&self.address_type))
        {
            return Vec::new();
        }
        let mut common = common_labels("endpointslice", self, related);
        common.add("__meta_kubernetes_endpointslice_address_type", &*self.address_type);
        let mut service_targets = ServiceTargets::new(&common, related);
        for (index, endpoint) in self.endpoints.iter().enumerate() {
            let pod = related.pods.get(index).cloned().flatten();
            let mut endpoint_labels = endpoint.labels();
            if let Some(Some(node)) = related.nodes.get(index) {
                endpoint_labels.add_meta("node", node.meta());
            }
            for port in &self.ports {
                for address in &endpoint.addresses {
                    let mut labels = service_targets.base_labels(pod.as_ref());
                    endpoint_labels.apply_to(&mut labels);
                    port.add_to(&mut labels, address);
                    service_targets.add(labels, pod.as_ref(), port.port, None);
                }
            }
        }
        service_targets.finish()
    }
}

impl Endpoint {
    /// Returns the endpoint's labels. Unknown fields produce no label.
    fn labels(&self) -> LabelList {
        let mut labels = LabelList::default();
        let conditions = [
            ("ready", self.conditions.ready),
            ("serving", self.conditions.serving),
            ("terminating", self.conditions.terminating),
        ];
        for (name, condition) in conditions {
            if let Some(condition) = condition {
                labels.add(
                    format!("__meta_kubernetes_endpointslice_endpoint_conditions_{name}"),
                    condition.to_string(),
                );
            }
        }
        let texts = [
            ("hostname", self.hostname.as_deref()),
            ("node_name", self.node_name.as_deref()),
            ("zone", self.zone.as_deref()),
        ];
        for (name, text) in texts {
            if let Some(text) = text {
                labels.add(format!("__meta_kubernetes_endpointslice_endpoint_{name}"), text);
            }
        }
        for (name, value) in self.deprecated_topology.iter() {
            let name = super::sanitized(name);
            labels
                .add(format!("__meta_kubernetes_endpointslice_endpoint_topology_{name}"), value)
                .add(format!("__meta_kubernetes_endpointslice_endpoint_topology_present_{name}"), "true");
        }
        if let Some(target) = &self.target_ref {
            labels
                .add("__meta_kubernetes_endpointslice_address_target_kind", &*target.kind)
                .add("__meta_kubernetes_endpointslice_address_target_name", &*target.name);
        }
        labels
    }
}

impl SlicePort {
    fn add_to(&self, labels: &mut LabelsBuilder, address: &str) {
        let text = |text: &Option<Box<str>>| text.as_deref().unwrap_or_default().to_owned();
        labels
            .set("__meta_kubernetes_endpointslice_port_name", &text(&self.name))
            .set("__meta_kubernetes_endpointslice_port_protocol", &text(&self.protocol))
            .set("__meta_kubernetes_endpointslice_port_app_protocol", &text(&self.app_protocol));
        match self.port {
            None => labels.set(ADDRESS, address),
            Some(port) => labels
                .set(ADDRESS, &host_port(address, port))
                .set("__meta_kubernetes_endpointslice_port", &port.to_string()),
        };
    }
}
