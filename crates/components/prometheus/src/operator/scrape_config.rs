//! ScrapeConfigs, which list targets statically or through service discovery.

use kubernetes::Access;
use kubernetes::object::{Pod, nullable};
use kubernetes::target::{FindTargets, Finder, Selection};
use model::Labels;
use serde::Deserialize;
use serde_json::Value;

use super::discovery::{DiscoveryConfig, MECHANISMS, Mechanism};
use super::job::{EndpointRole, Job, JobBuilder, JobSource, deserialize};
use super::rules::{relabel_configs, set_literal};
use super::spec::{CommonSpec, ScrapeConfig, ScrapeSettings, StaticConfig};
use super::{MonitorKind, NamedJob, OptionalResource, unread};

/// The fields that only a ScrapeConfig has, apart from its discovery mechanisms.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    #[serde(deserialize_with = "nullable")]
    job_name: String,
    #[serde(deserialize_with = "nullable")]
    static_configs: Vec<Value>,
}

const fn for_kubernetes_discovery(group: &'static str, plural: &'static str) -> OptionalResource {
    OptionalResource { group, plural, note: "only for ScrapeConfigs with kubernetesSDConfigs" }
}

impl MonitorKind for ScrapeConfig {
    const COMPONENT: &'static str = "prometheus.operator.scrapeconfigs";
    const KIND: &'static str = "ScrapeConfig";
    const TARGETS: &'static [(&'static str, &'static str)] = &[];
    const OPTIONAL_RESOURCES: &'static [OptionalResource] = &[
        for_kubernetes_discovery("", "endpoints"),
        for_kubernetes_discovery("", "nodes"),
        for_kubernetes_discovery("", "pods"),
        for_kubernetes_discovery("", "services"),
        for_kubernetes_discovery("discovery.k8s.io", "endpointslices"),
        for_kubernetes_discovery("networking.k8s.io", "ingresses"),
    ];
    const FIELDS: unread::Fields = unread::scrape_config;

    fn spec(&self) -> &Value {
        &self.spec
    }

    /// Alloy makes a job of each static and HTTP entry. It has no other mechanisms, so those share one job
    /// with the name that the Operator gives it.
    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String> {
        let (namespace, name) = self.namespaced_name();
        let resource_job = format!("scrapeConfig/{namespace}/{name}");
        let spec: Spec = deserialize(&self.spec)?;

        let mut sources: Vec<(String, Result<JobSource, String>)> = Vec::new();
        for (index, entry) in spec.static_configs.iter().enumerate() {
            let source = deserialize(entry).map(|targets| static_source(&targets));
            sources.push((format!("{resource_job}/static/{index}"), source));
        }

        let mut shared: Vec<Result<DiscoveryConfig, String>> = Vec::new();
        for mechanism in MECHANISMS {
            for (index, entry) in self.entries(mechanism)?.iter().enumerate() {
                let config = mechanism.config(index, entry, namespace, builder);
                if mechanism.is_http() {
                    let source = config.map(|config| JobSource::Discovery(vec![config]));
                    sources.push((format!("{resource_job}/http/{index}"), source));
                } else {
                    shared.push(config);
                }
            }
        }
        if !shared.is_empty() {
            sources
                .push((resource_job, shared.into_iter().collect::<Result<_, _>>().map(JobSource::Discovery)));
        }

        let jobs = sources.into_iter().map(|(name, source)| {
            let job = source.and_then(|source| self.job(builder, &name, &spec.job_name, source));
            (name, job)
        });
        Ok(jobs.collect())
    }

    /// Never called, because a ScrapeConfig has no selector.
    fn target_finder(access: &Access, _: EndpointRole, selection: Selection) -> Box<dyn FindTargets> {
        Box::new(Finder::<Pod>::new(access, &selection))
    }
}

impl ScrapeConfig {
    fn entries(&self, mechanism: &Mechanism) -> Result<&[Value], String> {
        match &self.spec[mechanism.field] {
            Value::Null => Ok(&[]),
            Value::Array(entries) => Ok(entries),
            _ => Err(format!("{} must be a list", mechanism.field)),
        }
    }

    /// Builds the job `job_name`. `job_label` replaces that name in the `job` label, unless it is empty.
    fn job(
        &self,
        builder: &JobBuilder<'_>,
        job_name: &str,
        job_label: &str,
        source: JobSource,
    ) -> Result<Job, String> {
        let (namespace, name) = self.namespaced_name();
        let settings: ScrapeSettings = deserialize(&self.spec)?;
        let common: CommonSpec = deserialize(&self.spec)?;

        let mut rules = builder.initial_rules()?;
        rules.push(set_literal("__meta_kubernetes_scrapeconfig_namespace", namespace));
        rules.push(set_literal("__meta_kubernetes_scrapeconfig_name", name));
        rules.extend(builder.class_rules(&common)?);
        if !job_label.is_empty() {
            rules.push(set_literal("job", job_label));
        }
        // `instance` defaults to the address, as for every target.
        rules.extend(relabel_configs("relabelings", &settings.relabelings, builder.name_scheme(&common))?);

        builder.job(job_name, (namespace, name), &settings, &common, rules, source)
    }
}

fn static_source(targets: &StaticConfig) -> JobSource {
    let target = |address: &String| -> Labels {
        let static_labels = targets.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        static_labels.chain([("__address__", address.as_str())]).collect()
    };
    JobSource::Static(targets.targets.iter().map(target).collect())
}
