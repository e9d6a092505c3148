//! Role `node`: a target for each node, which is its kubelet.

use std::sync::Arc;

use model::Labels;
use model::labels::LabelSource;

use super::{ADDRESS, LabelList, ObjectLookup, Related, Source, host_port, sanitized};
use crate::object::Node;

/// The address types in order of preference.
const ADDRESS_TYPE_PREFERENCE: [&str; 6] =
    ["InternalIP", "InternalDNS", "ExternalIP", "ExternalDNS", "LegacyHostIP", "Hostname"];

impl Source for Node {
    fn related(&self, _: &ObjectLookup) -> Related {
        Related::default()
    }

    fn target_count(&self, _: &Related) -> usize {
        1
    }

    fn targets(self: Arc<Self>, _: Arc<Related>) -> Arc<dyn LabelSource> {
        let addresses = &self.status.addresses;
        let first_of_type = |kind: &str| addresses.iter().find(|address| &*address.kind == kind);
        let Some(address) = ADDRESS_TYPE_PREFERENCE.iter().find_map(|kind| first_of_type(kind)) else {
            return Arc::new(Vec::<Labels>::new());
        };
        let mut labels = LabelList::default();
        labels.add("__meta_kubernetes_node_provider_id", &*self.spec.provider_id);
        for condition in &self.status.conditions {
            let kind = sanitized(&condition.kind.to_lowercase());
            labels.add(format!("__meta_kubernetes_node_condition_{kind}"), condition.status.to_lowercase());
        }
        labels.add_meta("node", &self.metadata);
        // The first address of each type takes precedence.
        for address in addresses.iter().rev() {
            let kind = sanitized(&address.kind);
            labels.add(format!("__meta_kubernetes_node_address_{kind}"), &*address.address);
        }
        let port = self.status.daemon_endpoints.kubelet_endpoint.port;
        labels.add(ADDRESS, host_port(&address.address, port)).add("instance", self.metadata.name());
        Arc::new(vec![labels.build()])
    }
}
