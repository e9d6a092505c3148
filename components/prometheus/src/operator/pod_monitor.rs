//! PodMonitors, which scrape ports of selected pods.

use kubernetes::Access;
use kubernetes::object::Pod;
use kubernetes::target::{Find, Finder, Wanted};
use model::relabel::{Action, Config};
use serde::Deserialize;
use serde_json::Value;

use super::job::{Chosen, Job, Source, Workshop, read};
use super::rules::{ANY, copy, filter, sanitized, set, set_literally, written};
use super::service_monitor::{container_port, promoted, running_only, text};
use super::spec::{Common, PodMonitor, Scraping};
use super::{Arguments, Kind, Named};

/// The spec of a PodMonitor.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    pod_metrics_endpoints: Vec<Value>,
    #[serde(flatten)]
    common: Common,
}

impl Kind for PodMonitor {
    const COMPONENT: &'static str = "prometheus.operator.podmonitors";
    const TARGETS: &'static [(&'static str, &'static str)] = &[("", "pods")];
    const HAS_NODES: bool = true;

    fn jobs(&self, workshop: &Workshop<'_>) -> Result<Vec<Named>, String> {
        let (namespace, name) = self.place();
        let Spec { pod_metrics_endpoints, common } = read(&self.spec)?;
        let job = |(at, endpoint): (usize, &Value)| {
            let job_name = format!("podMonitor/{namespace}/{name}/{at}");
            let job = read(endpoint)
                .and_then(|endpoint| job(workshop, (namespace, name), &job_name, &endpoint, &common));
            (job_name, job)
        };
        Ok(pod_metrics_endpoints.iter().enumerate().map(job).collect())
    }

    fn finder(access: &Access, _: &Arguments, wanted: Wanted) -> Box<dyn Find> {
        Box::new(Finder::<Pod>::new(access, &wanted))
    }
}

fn job(
    workshop: &Workshop<'_>,
    (namespace, name): (&str, &str),
    job_name: &str,
    endpoint: &Scraping,
    common: &Common,
) -> Result<Job, String> {
    let mut chosen = Chosen::new(&common.selector, &common.namespace_selector, namespace)?;
    chosen.has_nodes = common.attach_metadata.node;
    let mut rules: Vec<Config> = workshop.first_rules()?;
    rules.extend(running_only(endpoint));
    if !endpoint.port.is_empty() {
        rules.push(filter(Action::Keep, "__meta_kubernetes_pod_container_port_name", &endpoint.port));
    } else if let Some(number) = endpoint.port_number.filter(|number| *number != 0) {
        rules.push(filter(Action::Keep, "__meta_kubernetes_pod_container_port_number", &number.to_string()));
    } else if let Some(target_port) = &endpoint.target_port {
        rules.extend(container_port(target_port));
    }
    rules.push(copy(&["__meta_kubernetes_namespace"], "namespace", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_container_name"], "container", ANY));
    rules.push(copy(&["__meta_kubernetes_pod_name"], "pod", ANY));
    rules.extend(common.pod_target_labels.iter().map(|label| promoted("pod", label, &sanitized(label))));
    rules.push(set_literally("job", &format!("{namespace}/{name}")));
    if !common.job_label.is_empty() {
        rules.push(promoted("pod", &common.job_label, "job"));
    }
    let target_port = endpoint.target_port.as_ref().map(text).unwrap_or_default();
    let shown = if endpoint.port.is_empty() { &target_port } else { &endpoint.port };
    if !shown.is_empty() {
        rules.push(set("endpoint", shown));
    }
    rules.extend(written("relabelings", &endpoint.relabelings)?);
    workshop.job(job_name, namespace, endpoint, common, rules, Source::Objects(chosen))
}
