//! ScrapeConfigs, which list targets statically or through HTTP service discovery.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes::Access;
use kubernetes::object::{Pod, nullable};
use kubernetes::target::{Find, Finder, Wanted};
use model::Labels;
use serde::Deserialize;
use serde_json::Value;

use super::http::{client, refuse_files};
use super::job::{Job, Source, Workshop, read, time};
use super::lists::Listed;
use super::rules::{set_literally, written};
use super::spec::{Common, Http, ScrapeConfig, Scraping, Static};
use super::{Arguments, Kind, Named};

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
const REFRESH: Duration = Duration::from_secs(30);
/// The minimum refresh interval.
const SHORTEST: Duration = Duration::from_secs(1);

impl Kind for ScrapeConfig {
    const COMPONENT: &'static str = "prometheus.operator.scrapeconfigs";
    const TARGETS: &'static [(&'static str, &'static str)] = &[];

    fn jobs(&self, workshop: &Workshop<'_>) -> Result<Vec<Named>, String> {
        let (namespace, name) = self.place();
        let Sources { static_configs, http_sd_configs, others } = read(&self.spec)?;
        let place = |kind: &str, at: usize| format!("scrapeConfig/{namespace}/{name}/{kind}/{at}");
        let mut jobs: Vec<Named> = Vec::new();
        for (at, targets) in static_configs.iter().enumerate() {
            let job_name = place("static", at);
            let job = read(targets).and_then(|targets| self.job(workshop, &job_name, here(&targets)));
            jobs.push((job_name, job));
        }
        for (at, list) in http_sd_configs.iter().enumerate() {
            let job_name = place("http", at);
            let source = read(list).and_then(|list| listed(&list, namespace, workshop));
            let job = source.and_then(|source| self.job(workshop, &job_name, source));
            jobs.push((job_name, job));
        }
        let is_used = |value: &Value| value.as_array().is_some_and(|configs| !configs.is_empty());
        for (field, _) in
            others.iter().filter(|(field, value)| field.ends_with("SDConfigs") && is_used(value))
        {
            let error = format!("{field} are not supported; use discovery.* with prometheus.scrape");
            jobs.push((place(field, 0), Err(error)));
        }
        Ok(jobs)
    }

    /// Never called, because these targets do not come from Kubernetes objects.
    fn finder(access: &Access, _: &Arguments, wanted: Wanted) -> Box<dyn Find> {
        Box::new(Finder::<Pod>::new(access, &wanted))
    }
}

impl ScrapeConfig {
    fn job(&self, workshop: &Workshop<'_>, job_name: &str, source: Source) -> Result<Job, String> {
        let (namespace, name) = self.place();
        let (scraping, common): (Scraping, Common) = (read(&self.spec)?, read(&self.spec)?);
        let mut rules = workshop.first_rules()?;
        rules.push(set_literally("__meta_kubernetes_scrapeconfig_namespace", namespace));
        rules.push(set_literally("__meta_kubernetes_scrapeconfig_name", name));
        // `instance` defaults to the address, as for every target.
        rules.extend(written("relabelings", &scraping.relabelings)?);
        workshop.job(job_name, namespace, &scraping, &common, rules, source)
    }
}

fn here(targets: &Static) -> Source {
    let target = |address: &String| -> Labels {
        let own = targets.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        own.chain([("__address__", address.as_str())]).collect()
    };
    Source::Static(targets.targets.iter().map(target).collect())
}

fn listed(list: &HttpSd, namespace: &str, workshop: &Workshop<'_>) -> Result<Source, String> {
    refuse_files(&list.http)?;
    let url = list.url.parse().map_err(|error| format!("url {error}"))?;
    let interval = time("refreshInterval", &list.refresh_interval)?.unwrap_or(REFRESH);
    let client = client(&list.http, namespace, workshop.secrets)?;
    Ok(Source::Listed(Box::new(Listed { url, interval: interval.max(SHORTEST), client })))
}
