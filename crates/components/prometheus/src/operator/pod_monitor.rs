//! PodMonitors, which scrape ports of selected pods.

use kubernetes::Access;
use kubernetes::object::Pod;
use kubernetes::target::{FindTargets, Finder, Selection};
use model::relabel::{Action, Config};
use serde::Deserialize;
use serde_json::Value;

use super::job::{EndpointRole, Job, JobBuilder, JobSource, deserialize};
use super::rules::{ANY, copy, filter, relabel_configs, sanitized, set, set_literal};
use super::service_monitor::{drop_terminated_pods, keep_container_port, port_text, promote_label};
use super::spec::{CommonSpec, PodMonitor, ScrapeSettings};
use super::{MonitorKind, NODE_METADATA, NamedJob, OptionalResource, unread};

/// The spec of a PodMonitor.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    pod_metrics_endpoints: Vec<Value>,
    #[serde(flatten)]
    common: CommonSpec,
}

impl MonitorKind for PodMonitor {
    const COMPONENT: &'static str = "prometheus.operator.podmonitors";
    const KIND: &'static str = "PodMonitor";
    const TARGETS: &'static [(&'static str, &'static str)] = &[("", "pods")];
    const OPTIONAL_RESOURCES: &'static [OptionalResource] = &[NODE_METADATA];
    const FIELDS: unread::Fields = unread::pod_monitor;

    fn spec(&self) -> &Value {
        &self.spec
    }

    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String> {
        let (namespace, name) = self.namespaced_name();
        let Spec { pod_metrics_endpoints, common } = deserialize(&self.spec)?;
        let job = |(index, endpoint): (usize, &Value)| {
            let job_name = format!("podMonitor/{namespace}/{name}/{index}");
            let job = deserialize(endpoint)
                .and_then(|endpoint| job(builder, (namespace, name), &job_name, &endpoint, &common));
            (job_name, job)
        };
        Ok(pod_metrics_endpoints.iter().enumerate().map(job).collect())
    }

    fn target_finder(access: &Access, _: EndpointRole, selection: Selection) -> Box<dyn FindTargets> {
        Box::new(Finder::<Pod>::new(access, &selection))
    }
}

fn job(
    builder: &JobBuilder<'_>,
    (namespace, name): (&str, &str),
    job_name: &str,
    endpoint: &ScrapeSettings,
    common: &CommonSpec,
) -> Result<Job, String> {
    let selection = builder.selection(common, namespace)?;

    let mut rules: Vec<Config> = builder.initial_rules()?;
    rules.extend(drop_terminated_pods(endpoint));
    if !endpoint.port.is_empty() {
        rules.push(filter(Action::Keep, "__meta_kubernetes_pod_container_port_name", &endpoint.port));
    } else if let Some(number) = endpoint.port_number.filter(|number| *number != 0) {
        rules.push(filter(Action::Keep, "__meta_kubernetes_pod_container_port_number", &number.to_string()));
    } else if let Some(target_port) = &endpoint.target_port {
        rules.extend(keep_container_port(target_port));
    }
    rules.push(copy(&["__meta_kubernetes_namespace"], "namespace", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_container_name"], "container", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_name"], "pod", ANY));
    rules.extend(common.pod_target_labels.iter().map(|label| promote_label("pod", label, &sanitized(label))));
    rules.push(set_literal("job", &format!("{namespace}/{name}")));
    if !common.job_label.is_empty() {
        rules.push(promote_label("pod", &common.job_label, "job"));
    }
    let target_port = endpoint.target_port.as_ref().map(port_text).unwrap_or_default();
    let port_label = if endpoint.port.is_empty() { &target_port } else { &endpoint.port };
    if !port_label.is_empty() {
        rules.push(set("endpoint", port_label));
    }

    rules.extend(builder.class_rules(common)?);
    rules.extend(relabel_configs("relabelings", &endpoint.relabelings, builder.name_scheme(common))?);
    builder.job(job_name, (namespace, name), endpoint, common, rules, JobSource::Objects(selection))
}
