//! ServiceMonitors, which scrape the endpoints of selected services.

use kubernetes::Access;
use kubernetes::object::{EndpointSlice, Endpoints, nullable};
use kubernetes::target::{FindTargets, Finder, Selection};
use model::relabel::{Action, Config};
use serde::Deserialize;
use serde_json::Value;

use super::file_access::{FileAccess, FileAccessNamespaces};
use super::job::{EndpointRole, Job, JobBuilder, JobSource, deserialize};
use super::rules::{ANY, NON_EMPTY, copy, filter, relabel_configs, sanitized, set};
use super::spec::{CommonSpec, ScrapeSettings, ServiceMonitor};
use super::{Arguments, MonitorKind, NODE_METADATA, NamedJob, OptionalResource, unread};

/// The spec of a ServiceMonitor.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    endpoints: Vec<Value>,
    #[serde(deserialize_with = "nullable")]
    service_discovery_role: String,
    #[serde(flatten)]
    common: CommonSpec,
}

impl MonitorKind for ServiceMonitor {
    const COMPONENT: &'static str = "prometheus.operator.servicemonitors";
    const KIND: &'static str = "ServiceMonitor";
    const TARGETS: &'static [(&'static str, &'static str)] =
        &[("", "endpoints"), ("discovery.k8s.io", "endpointslices"), ("", "services"), ("", "pods")];
    const OPTIONAL_RESOURCES: &'static [OptionalResource] = &[NODE_METADATA];
    const FIELDS: unread::Fields = unread::service_monitor;

    fn spec(&self) -> &Value {
        &self.spec
    }

    fn file_access<'a>(options: &Arguments, trusted: &'a FileAccessNamespaces) -> FileAccess<'a> {
        if options.allow_arbitrary_file_access {
            FileAccess::Allowed
        } else {
            FileAccess::InNamespaces(&trusted.0)
        }
    }

    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String> {
        let (namespace, name) = self.namespaced_name();
        let Spec { endpoints, service_discovery_role, common } = deserialize(&self.spec)?;
        let role = match (service_discovery_role.as_str(), builder.options.kubernetes_role.as_str()) {
            ("EndpointSlice", _) | ("", "endpointslice") => EndpointRole::EndpointSlice,
            ("Endpoints" | "", _) => EndpointRole::Endpoints,
            (other, _) => {
                return Err(format!("serviceDiscoveryRole {other:?} must be Endpoints or EndpointSlice"));
            }
        };

        let job = |(index, endpoint): (usize, &Value)| {
            let name = format!("serviceMonitor/{namespace}/{name}/{index}");
            let job = deserialize(endpoint)
                .and_then(|endpoint| job(builder, &name, self.namespaced_name(), &endpoint, &common, role));
            (name, job)
        };
        Ok(endpoints.iter().enumerate().map(job).collect())
    }

    fn target_finder(access: &Access, role: EndpointRole, mut selection: Selection) -> Box<dyn FindTargets> {
        selection.pods_and_services = true;
        match role {
            EndpointRole::EndpointSlice => Box::new(Finder::<EndpointSlice>::new(access, &selection)),
            EndpointRole::Endpoints => Box::new(Finder::<Endpoints>::new(access, &selection)),
        }
    }
}

fn job(
    builder: &JobBuilder<'_>,
    name: &str,
    monitor @ (namespace, _): (&str, &str),
    endpoint: &ScrapeSettings,
    common: &CommonSpec,
    role: EndpointRole,
) -> Result<Job, String> {
    let mut selection = builder.selection(common, namespace)?;
    selection.watches.role = role;

    let mut rules = generated_rules(builder.initial_rules()?, endpoint, common, role);
    rules.extend(builder.class_rules(common)?);
    rules.extend(relabel_configs("relabelings", &endpoint.relabelings, builder.name_scheme(common))?);

    builder.job(name, monitor, endpoint, common, rules, JobSource::Objects(selection))
}

/// Appends the operator's rules in order.
fn generated_rules(
    mut rules: Vec<Config>,
    endpoint: &ScrapeSettings,
    common: &CommonSpec,
    role: EndpointRole,
) -> Vec<Config> {
    // The infix of the discovered endpoint labels.
    let role = match role {
        EndpointRole::Endpoints => "endpoint",
        EndpointRole::EndpointSlice => "endpointslice",
    };

    let port = endpoint.target_port.as_ref().map(port_text).unwrap_or_default();
    if !endpoint.port.is_empty() {
        rules.push(filter(Action::Keep, &format!("__meta_kubernetes_{role}_port_name"), &endpoint.port));
    } else if let Some(target_port) = &endpoint.target_port {
        rules.extend(keep_container_port(target_port));
    }
    let [kind, name] = ["kind", "name"].map(|part| format!("__meta_kubernetes_{role}_address_target_{part}"));
    rules.push(copy(&[&kind, &name], "node", "Node;(.*)"));
    rules.push(copy(&[&kind, &name], "pod", "Pod;(.*)"));
    rules.push(copy(&["__meta_kubernetes_namespace"], "namespace", ANY));
    rules.push(copy(&["__meta_kubernetes_service_name"], "service", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_container_name"], "container", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_name"], "pod", ANY));
    rules.extend(drop_terminated_pods(endpoint));
    for (kind, labels) in [("service", &common.target_labels), ("pod", &common.pod_target_labels)] {
        rules.extend(labels.iter().map(|label| promote_label(kind, label, &sanitized(label))));
    }
    rules.push(copy(&["__meta_kubernetes_service_name"], "job", ANY));
    if !common.job_label.is_empty() {
        rules.push(promote_label("service", &common.job_label, "job"));
    }
    let port_label = if endpoint.port.is_empty() { &port } else { &endpoint.port };
    if !port_label.is_empty() {
        rules.push(set("endpoint", port_label));
    }
    rules
}

/// Builds a rule that copies a service or pod label to the target, if it is set.
pub(super) fn promote_label(kind: &str, label: &str, to: &str) -> Config {
    copy(&[&format!("__meta_kubernetes_{kind}_label_{}", sanitized(label))], to, NON_EMPTY)
}

/// Builds a rule that drops terminated pods, unless `filterRunning` is false.
pub(super) fn drop_terminated_pods(endpoint: &ScrapeSettings) -> Option<Config> {
    let enabled = endpoint.filter_running.unwrap_or(true);
    enabled.then(|| filter(Action::Drop, "__meta_kubernetes_pod_phase", "(Failed|Succeeded)"))
}

/// Builds a rule that selects a container port by number, or by name for any string. 0 selects all ports.
pub(super) fn keep_container_port(port: &Value) -> Option<Config> {
    match port {
        Value::String(name) if !name.is_empty() => {
            Some(filter(Action::Keep, "__meta_kubernetes_pod_container_port_name", name))
        }
        Value::Number(number) if number.as_u64() != Some(0) => {
            Some(filter(Action::Keep, "__meta_kubernetes_pod_container_port_number", &number.to_string()))
        }
        _ => None,
    }
}

/// Formats a port for the `endpoint` label.
pub(super) fn port_text(port: &Value) -> String {
    match port {
        Value::String(name) => name.clone(),
        _ => port.as_u64().map(|number| number.to_string()).unwrap_or_default(),
    }
}
