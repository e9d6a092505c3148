//! Role `endpointslice`: like role `endpoints`, but based on EndpointSlices.

use model::{Labels, LabelsBuilder};

use super::endpoints::{Behind, common};
use super::{ADDRESS, Around, Collected, Related, Source, joined};
use crate::object::{Endpoint, EndpointSlice, Meta, Object as _, SlicePort};

/// The label that names a slice's service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

impl Source for EndpointSlice {
    fn related(&self, around: &Around) -> Related {
        let Self { metadata, endpoints, .. } = self;
        let node = |endpoint: &Endpoint| match (&endpoint.target_ref, &endpoint.node_name) {
            (Some(target), _) if &*target.kind == "Node" => around.node(&target.name),
            (_, Some(name)) => around.node(name),
            _ => None,
        };
        let service = metadata.labels.get(SERVICE_NAME);
        Related {
            namespace: around.namespace(&metadata.namespace),
            service: service.and_then(|name| around.service(&metadata.namespace, name)),
            pods: endpoints.iter().map(|endpoint| around.pod(endpoint.target_ref.as_deref())).collect(),
            nodes: around.nodes.iter().flat_map(|_| endpoints.iter().map(node)).collect(),
        }
    }

    fn chosen<'a>(&'a self, related: &'a Related) -> Option<&'a Meta> {
        related.service()
    }

    fn targets(&self, related: &Related) -> Vec<Labels> {
        if related.service.as_ref().is_some_and(|service| service.is_second_family(&self.address_type)) {
            return Vec::new();
        }
        let mut common = common("endpointslice", self, related);
        common.add("__meta_kubernetes_endpointslice_address_type", &*self.address_type);
        let mut found = Behind::new(&common);
        for (at, endpoint) in self.endpoints.iter().enumerate() {
            let pod = related.pods.get(at).cloned().flatten();
            let mut of_endpoint = endpoint.labels();
            if let Some(Some(node)) = related.nodes.get(at) {
                of_endpoint.add_meta("node", node.meta());
            }
            for port in &self.ports {
                for address in &endpoint.addresses {
                    let mut labels = found.start(pod.as_ref());
                    of_endpoint.onto(&mut labels);
                    port.add_to(&mut labels, address);
                    found.add(labels, pod.as_ref(), port.port, None);
                }
            }
        }
        found.finish()
    }
}

impl Endpoint {
    /// Returns the endpoint's labels. Unknown fields produce no label.
    fn labels(&self) -> Collected {
        let mut labels = Collected::default();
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
        let texts = [("hostname", &self.hostname), ("node_name", &self.node_name), ("zone", &self.zone)];
        for (name, text) in texts {
            if let Some(text) = text {
                labels.add(format!("__meta_kubernetes_endpointslice_endpoint_{name}"), &**text);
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
                .set(ADDRESS, &joined(address, port))
                .set("__meta_kubernetes_endpointslice_port", &port.to_string()),
        };
    }
}
