//! ScrapeConfigs, which list targets statically or through HTTP service discovery.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes::Access;
use kubernetes::object::{Pod, nullable};
use kubernetes::target::{FindTargets, Finder, Selection};
use model::Labels;
use serde::Deserialize;
use serde_json::Value;

use super::http::{client, reject_files};
use super::http_sd::HttpSdConfig;
use super::job::{Job, JobBuilder, JobSource, deserialize, parse_duration};
use super::rules::{relabel_configs, set_literal};
use super::spec::{CommonSpec, Http, ScrapeConfig, ScrapeSettings, StaticConfig};
use super::{Arguments, MonitorKind, NamedJob};

/// The target sources of a ScrapeConfig.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Sources {
    static_configs: Vec<Value>,
    #[serde(rename = "httpSDConfigs", deserialize_with = "nullable")]
    http_sd_configs: Vec<Value>,
    /// All other fields, including unsupported discovery mechanisms.
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

/// An HTTP service discovery configuration.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct HttpSd {
    #[serde(deserialize_with = "nullable")]
    url: String,
    #[serde(deserialize_with = "nullable")]
    refresh_interval: String,
    #[serde(flatten)]
    http: Http,
}

/// The default refresh interval, as in Alloy.
const DEFAULT_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum refresh interval.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

impl MonitorKind for ScrapeConfig {
    const COMPONENT: &'static str = "prometheus.operator.scrapeconfigs";
    const TARGETS: &'static [(&'static str, &'static str)] = &[];

    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String> {
        let (namespace, name) = self.namespaced_name();
        let Sources { static_configs, http_sd_configs, others } = deserialize(&self.spec)?;
        let job_name_for =
            |kind: &str, index: usize| format!("scrapeConfig/{namespace}/{name}/{kind}/{index}");
        let mut jobs: Vec<NamedJob> = Vec::new();
        for (index, targets) in static_configs.iter().enumerate() {
            let job_name = job_name_for("static", index);
            let job = deserialize(targets)
                .and_then(|targets| self.job(builder, &job_name, static_source(&targets)));
            jobs.push((job_name, job));
        }
        for (index, list) in http_sd_configs.iter().enumerate() {
            let job_name = job_name_for("http", index);
            let source = deserialize(list).and_then(|list| http_source(&list, namespace, builder));
            let job = source.and_then(|source| self.job(builder, &job_name, source));
            jobs.push((job_name, job));
        }
        let is_used = |value: &Value| value.as_array().is_some_and(|configs| !configs.is_empty());
        for (field, _) in
            others.iter().filter(|(field, value)| field.ends_with("SDConfigs") && is_used(value))
        {
            let error = format!("{field} are not supported; use discovery.* with prometheus.scrape");
            jobs.push((job_name_for(field, 0), Err(error)));
        }
        Ok(jobs)
    }

    /// Never called, because these targets do not come from Kubernetes objects.
    fn target_finder(access: &Access, _: &Arguments, selection: Selection) -> Box<dyn FindTargets> {
        Box::new(Finder::<Pod>::new(access, &selection))
    }
}

impl ScrapeConfig {
    fn job(&self, builder: &JobBuilder<'_>, job_name: &str, source: JobSource) -> Result<Job, String> {
        let (namespace, name) = self.namespaced_name();
        let (settings, common): (ScrapeSettings, CommonSpec) =
            (deserialize(&self.spec)?, deserialize(&self.spec)?);
        let mut rules = builder.initial_rules()?;
        rules.push(set_literal("__meta_kubernetes_scrapeconfig_namespace", namespace));
        rules.push(set_literal("__meta_kubernetes_scrapeconfig_name", name));
        // `instance` defaults to the address, as for every target.
        rules.extend(relabel_configs("relabelings", &settings.relabelings)?);
        builder.job(job_name, namespace, &settings, &common, rules, source)
    }
}

fn static_source(targets: &StaticConfig) -> JobSource {
    let target = |address: &String| -> Labels {
        let static_labels = targets.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        static_labels.chain([("__address__", address.as_str())]).collect()
    };
    JobSource::Static(targets.targets.iter().map(target).collect())
}

fn http_source(list: &HttpSd, namespace: &str, builder: &JobBuilder<'_>) -> Result<JobSource, String> {
    reject_files(&list.http)?;
    let url = list.url.parse().map_err(|error| format!("url {error}"))?;
    let interval =
        parse_duration("refreshInterval", &list.refresh_interval)?.unwrap_or(DEFAULT_REFRESH_INTERVAL);
    let client = client(&list.http, namespace, builder.secrets)?;
    Ok(JobSource::Http(Box::new(HttpSdConfig { url, interval: interval.max(MIN_REFRESH_INTERVAL), client })))
}
