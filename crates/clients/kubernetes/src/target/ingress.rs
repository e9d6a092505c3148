//! Role `ingress`: a target for each path of a rule.

use std::sync::Arc;

use model::labels::LabelSource;

use super::{ADDRESS, LabelList, NAMESPACE, ObjectLookup, Related, Source};
use crate::object::{Ingress, Object as _, Rule};

impl Source for Ingress {
    fn related(&self, lookup: &ObjectLookup) -> Related {
        Related { namespace: lookup.namespace(self.metadata.namespace()), ..Related::default() }
    }

    fn target_count(&self, _: &Related) -> usize {
        self.spec.rules.iter().map(|rule| rule.http.as_ref().map_or(1, |http| http.paths.len())).sum()
    }

    fn targets(self: Arc<Self>, related: Arc<Related>) -> Arc<dyn LabelSource> {
        let mut common = LabelList::default();
        common
            .add(NAMESPACE, self.metadata.namespace())
            .add("__meta_kubernetes_ingress_class_name", &*self.spec.ingress_class_name)
            .add_meta("ingress", &self.metadata);
        if let Some(namespace) = &related.namespace {
            common.add_attached("namespace", namespace.meta());
        }
        let common = common.build();
        let targets = |rule: &Rule| {
            let has_certificate = self
                .spec
                .tls
                .iter()
                .flat_map(|tls| &tls.hosts)
                .any(|pattern| matches_host(pattern, &rule.host));
            let target = |path: &str| {
                let mut labels = common.to_builder();
                labels
                    .set(ADDRESS, &rule.host)
                    .set("__meta_kubernetes_ingress_scheme", if has_certificate { "https" } else { "http" })
                    .set("__meta_kubernetes_ingress_host", &rule.host)
                    .set("__meta_kubernetes_ingress_path", if path.is_empty() { "/" } else { path });
                labels.build()
            };
            match &rule.http {
                None => vec![target("/")],
                Some(http) => http.paths.iter().map(|path| target(&path.path)).collect::<Vec<_>>(),
            }
        };
        Arc::new(self.spec.rules.iter().flat_map(targets).collect::<Vec<_>>())
    }
}

/// Returns whether a certificate name, which may start with `*.`, matches the host.
fn matches_host(pattern: &str, host: &str) -> bool {
    if pattern == host {
        return true;
    }
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(pattern_domain), Some((_, host_domain))) => pattern_domain == host_domain,
        _ => false,
    }
}
