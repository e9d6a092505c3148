//! Probes, which define targets for a prober such as the blackbox exporter.

use kubernetes::Access;
use kubernetes::object::Ingress;
use kubernetes::target::{FindTargets, Finder, Selection};
use model::Labels;
use model::relabel::Config;
use serde_json::Value;

use super::job::{EndpointRole, Job, JobBuilder, JobSource, ObjectSelection, deserialize};
use super::rules::{ANY, NON_EMPTY, copy, relabel_configs, set_literal};
use super::spec::{CommonSpec, Probe, ProbeIngress, ProbeSpec, Prober, ScrapeSettings, StaticConfig};
use super::{MonitorKind, NamedJob, unread};

impl MonitorKind for Probe {
    const COMPONENT: &'static str = "prometheus.operator.probes";
    const KIND: &'static str = "Probe";
    const TARGETS: &'static [(&'static str, &'static str)] = &[("networking.k8s.io", "ingresses")];
    const FIELDS: unread::Fields = unread::probe;

    fn spec(&self) -> &Value {
        &self.spec
    }

    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String> {
        let (namespace, name) = self.namespaced_name();
        let name = format!("probe/{namespace}/{name}");
        let job = job(builder, &name, self.namespaced_name(), &self.spec);
        Ok(vec![(name, job)])
    }

    fn target_finder(access: &Access, _: EndpointRole, selection: Selection) -> Box<dyn FindTargets> {
        Box::new(Finder::<Ingress>::new(access, &selection))
    }
}

fn job(
    builder: &JobBuilder<'_>,
    name: &str,
    monitor @ (namespace, _): (&str, &str),
    raw_spec: &Value,
) -> Result<Job, String> {
    let spec: ProbeSpec = deserialize(raw_spec)?;
    let common: CommonSpec = deserialize(raw_spec)?;
    // A Probe's `params` is a list, whereas other monitors use a map.
    let mut raw_spec = raw_spec.clone();
    raw_spec.as_object_mut().and_then(|fields| fields.remove("params"));
    let mut settings: ScrapeSettings = deserialize(&raw_spec)?;
    let Prober { url, scheme, path, proxy } = &spec.prober;
    settings.scheme.clone_from(scheme);
    settings.path = if path.is_empty() { "/probe".to_owned() } else { path.clone() };
    settings.http.proxy.clone_from(proxy);
    settings.params = spec.params.iter().map(|param| (param.name.clone(), param.values.clone())).collect();
    if !spec.module.is_empty() {
        settings.params.insert("module".to_owned(), vec![spec.module.clone()]);
    }
    let mut rules = builder.initial_rules()?;
    if !spec.job_name.is_empty() {
        rules.push(set_literal("job", &spec.job_name));
    }

    let (source, own_rules) = match (&spec.targets.static_config, &spec.targets.ingress) {
        (Some(targets), _) => {
            (static_source(&mut rules, targets, url, namespace), &targets.relabeling_configs)
        }
        (None, Some(ingress)) => {
            (ingress_source(&mut rules, ingress, url, namespace)?, &ingress.relabeling_configs)
        }
        (None, None) => return Err("`targets` must contain staticConfig or ingress".to_owned()),
    };
    rules.extend(builder.class_rules(&common)?);
    rules.extend(relabel_configs("relabelingConfigs", own_rules, builder.name_scheme(&common))?);

    builder.job(name, monitor, &settings, &common, rules, source)
}

fn static_source(
    rules: &mut Vec<Config>,
    targets: &StaticConfig,
    prober: &str,
    namespace: &str,
) -> JobSource {
    rules.push(copy(&["__address__"], "__param_target", ANY));
    rules.push(copy(&["__param_target"], "instance", ANY));
    rules.push(set_literal("__address__", prober));

    let target = |address: &String| -> Labels {
        let static_labels = targets.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        [("namespace", namespace)]
            .into_iter()
            .chain(static_labels)
            .chain([("__address__", address.as_str())])
            .collect()
    };
    JobSource::Static(targets.targets.iter().map(target).collect())
}

fn ingress_source(
    rules: &mut Vec<Config>,
    ingress: &ProbeIngress,
    prober: &str,
    namespace: &str,
) -> Result<JobSource, String> {
    let selection = ObjectSelection::new(&ingress.selector, &ingress.namespace_selector, namespace)?;
    let parts = ["__meta_kubernetes_ingress_scheme", "__address__", "__meta_kubernetes_ingress_path"];
    let url = Config {
        replacement: "${1}://${2}${3}".to_owned(),
        ..copy(&parts, "__param_target", "(.+);(.+);(.+)")
    };
    rules.push(url);
    rules.push(copy(&["__meta_kubernetes_namespace"], "namespace", ANY));
    rules.push(copy(&["__meta_kubernetes_ingress_name"], "ingress", ANY));
    rules.push(copy(&["__address__"], "__tmp_ingress_address", NON_EMPTY));
    rules.push(copy(&["__param_target"], "instance", ANY));
    rules.push(set_literal("__address__", prober));
    Ok(JobSource::Objects(selection))
}
