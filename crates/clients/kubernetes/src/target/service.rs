//! Role `service`: a target for each port of a service.

use std::sync::Arc;

use model::labels::LabelSource;

use super::{ADDRESS, LabelList, NAMESPACE, ObjectLookup, Related, Source, host_port};
use crate::object::{Object as _, Service};

impl Source for Service {
    fn related(&self, lookup: &ObjectLookup) -> Related {
        Related { namespace: lookup.namespace(self.metadata.namespace()), ..Related::default() }
    }

    fn target_count(&self, _: &Related) -> usize {
        self.spec.ports.len()
    }

    fn targets(self: Arc<Self>, related: Arc<Related>) -> Arc<dyn LabelSource> {
        let Self { metadata, spec, .. } = &*self;
        let mut common = LabelList::default();
        common.add(NAMESPACE, metadata.namespace()).add_meta("service", metadata);
        if let Some(namespace) = &related.namespace {
            common.add_attached("namespace", namespace.meta());
        }
        common.add("__meta_kubernetes_service_type", &*spec.kind);
        if &*spec.kind == "ExternalName" {
            common.add("__meta_kubernetes_service_external_name", &*spec.external_name);
        } else {
            common.add("__meta_kubernetes_service_cluster_ip", &*spec.cluster_ip);
        }
        if &*spec.kind == "LoadBalancer" {
            common.add("__meta_kubernetes_service_loadbalancer_ip", self.load_balancer_ips());
        }
        let common = common.build();
        let target = |port: &crate::object::Port| {
            let host = format!("{}.{}.svc", metadata.name(), metadata.namespace());
            let mut labels = common.to_builder();
            labels
                .set(ADDRESS, &host_port(&host, port.port))
                .set("__meta_kubernetes_service_port_name", &port.name)
                .set("__meta_kubernetes_service_port_number", &port.port.to_string())
                .set("__meta_kubernetes_service_port_protocol", &port.protocol);
            labels.build()
        };
        Arc::new(spec.ports.iter().map(target).collect::<Vec<_>>())
    }
}

impl Service {
    /// Returns the assigned load balancer addresses, or the requested one until they are assigned.
    fn load_balancer_ips(&self) -> String {
        let assigned = self.status.load_balancer.ingress.iter().map(|address| &*address.ip);
        let assigned: Vec<&str> = assigned.filter(|ip| !ip.is_empty()).collect();
        if assigned.is_empty() { self.spec.load_balancer_ip.to_string() } else { assigned.join(",") }
    }

    /// Returns whether a slice repeats the service's pods in its secondary IP family (prometheus #17193).
    pub(super) fn is_secondary_ip_family(&self, address_type: &str) -> bool {
        let is_dual_stack = matches!(&*self.spec.ip_family_policy, "PreferDualStack" | "RequireDualStack");
        is_dual_stack && self.spec.ip_families.first().is_some_and(|first| &**first != address_type)
    }
}
