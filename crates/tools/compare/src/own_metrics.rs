//! Scrapes of an agent's own metrics, which contain the results of `stage.metrics`.
//!
//! The agents under test do not have the address of the agent in production. A scrape of that address is
//! redirected to a proxy, which serves the part of the scraping agent's page that both programs must agree
//! on. An agent that is scraped at another address is recognized by its series.

use std::collections::{BTreeSet, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::record::Record;
use crate::transport::{self, text_response};

/// Every series of a `loki.process` component has this text.
const PROCESS_LABEL: &str = "component_id=\"loki.process.";
/// A counter that the collector exposes from the start, and Alloy only after the first drop.
const DROPPED_LINES: &str = "loki_process_dropped_lines_total";
/// The prefixes of the metrics with which an agent describes any of its components.
const CONTROLLER_PREFIXES: [&str; 2] = ["alloy_", "collector_"];
/// The starts of names that only the own metrics of an agent have.
const AGENT_PREFIXES: [&str; 10] = [
    "agent_build_info",
    "alloy_",
    "collector_build_info",
    "loki_process_",
    "loki_source_",
    "loki_write_",
    "otelcol_",
    "prometheus_build_info",
    "prometheus_remote_storage_",
    "prometheus_tsdb_",
];
/// The fields that identify a scraped target, in remote write and in OTLP: its job, and its instance.
const TARGET_FIELDS: [[&str; 2]; 2] = [
    ["labels[job]", "labels[instance]"],
    ["resource.attributes[service.name]", "resource.attributes[service.instance.id]"],
];

/// What the proxies have served. The configuration bounds its size.
#[derive(Clone, Debug, Default)]
pub struct Served {
    /// Whether an agent has scraped its own metrics.
    pub is_scraped: bool,
    /// The names of the series.
    pub names: BTreeSet<String>,
    /// The local IDs of the components that they belong to.
    pub components: BTreeSet<String>,
}

/// Serves each agent's own metrics to that agent. Clones share what was served.
#[derive(Clone, Debug, Default)]
pub struct Proxy(Arc<Mutex<Served>>);

impl Proxy {
    /// Forwards requests to the agent's HTTP server until the future is dropped.
    pub async fn serve(self, listener: TcpListener, agent: SocketAddr) {
        transport::serve(listener, move |request| {
            let proxy = self.clone();
            async move {
                let response = proxy.forward(&request, agent).await;
                response
                    .unwrap_or_else(|error| text_response(StatusCode::BAD_GATEWAY, format!("{error:#}\n")))
            }
        })
        .await;
    }

    /// Returns what has been served so far.
    pub fn served(&self) -> Served {
        self.0.lock().clone()
    }

    async fn forward(&self, request: &Request<Bytes>, agent: SocketAddr) -> Result<Response<Bytes>> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let forwarded = Request::get(path).header(header::HOST, agent.to_string());
        let response =
            transport::send(agent, forwarded.header(header::ACCEPT, "text/plain").body(Bytes::new())?)
                .await?;

        // Any other path is the page of an exporter.
        let is_own_page = request.uri().path() == "/metrics" || path.contains("/prometheus.exporter.self.");
        if !is_own_page || !response.status().is_success() {
            return Ok(response);
        }
        let page = self.pipeline_results(&String::from_utf8_lossy(response.body()));
        Ok(Response::builder().header(header::CONTENT_TYPE, "text/plain; version=0.0.4").body(page.into())?)
    }

    /// Returns the series of `loki.process` in a page of the text format, with their metadata.
    fn pipeline_results(&self, page: &str) -> String {
        let mut served = self.0.lock();
        served.is_scraped = true;

        let (mut results, mut metadata) = (String::new(), String::new());
        let mut is_in_metadata = false;
        for line in page.split_inclusive('\n') {
            if line.starts_with('#') {
                if !std::mem::replace(&mut is_in_metadata, true) {
                    metadata.clear();
                }
                metadata += line;
                continue;
            }

            is_in_metadata = false;
            let Some((name, labels)) = line.split_once('{') else { continue };
            let Some((_, after_kind)) = labels.split_once(PROCESS_LABEL) else { continue };
            let is_unused = name == DROPPED_LINES && line.trim_end().ends_with(" 0");
            if !is_unused && !CONTROLLER_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                served.names.insert(name.to_owned());
                served
                    .components
                    .extend(after_kind.split('"').next().map(|label| format!("loki.process.{label}")));
                results += &std::mem::take(&mut metadata);
                results += line;
            }
        }
        results
    }
}

/// The targets that are agents, but not those under test.
#[derive(Debug)]
pub struct OtherAgents<'a> {
    served: &'a Served,
    targets: HashSet<[String; 2]>,
}

impl<'a> OtherAgents<'a> {
    /// Finds the targets from which any of the records is an agent's own metric.
    pub fn find<'r>(records: impl Iterator<Item = &'r Record>, served: &'a Served) -> Self {
        let targets = records.filter(|record| is_own_metric(record, served)).filter_map(target);
        Self { served, targets: targets.collect() }
    }

    /// Returns whether a record was scraped from such an agent.
    pub fn contains(&self, record: &Record) -> bool {
        is_own_metric(record, self.served)
            || target(record).is_some_and(|target| self.targets.contains(&target))
    }
}

fn is_metric(record: &Record) -> bool {
    ["series", "exemplar", "data point"].contains(&record.kind.as_str())
}

fn is_own_metric(record: &Record, served: &Served) -> bool {
    let has_component = ["labels[component_path]", "attributes[component_path]"]
        .iter()
        .any(|field| record.fields.contains_key(*field));
    let has_prefix = AGENT_PREFIXES.iter().any(|prefix| record.name.starts_with(prefix));
    // A histogram of OTLP has the name of its family.
    let is_served = || {
        [record.name.clone(), format!("{}_count", record.name)].iter().any(|name| served.names.contains(name))
    };

    is_metric(record) && (has_component || has_prefix) && !is_served()
}

fn target(record: &Record) -> Option<[String; 2]> {
    let field = |name: &str| record.fields.get(name).cloned();
    let target = |[job, instance]: [&str; 2]| Some([field(job).unwrap_or_default(), field(instance)?]);

    TARGET_FIELDS.into_iter().filter(|_| is_metric(record)).find_map(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_results_of_stages_are_served() {
        let kept =
            "# HELP n Lines.\n# TYPE n counter\nn{component_id=\"loki.process.p\",component_path=\"/\"} 1\n";
        let page = format!(
            "# TYPE alloy_slow gauge\nalloy_slow{{component_id=\"loki.process.p\"}} 1\n{kept}\
             n{{component_id=\"loki.write.w\"}} 1\n{DROPPED_LINES}{{component_id=\"loki.process.p\"}} 0\n\
             # TYPE go_threads gauge\ngo_threads 7\n"
        );
        let proxy = Proxy::default();

        assert_eq!(proxy.pipeline_results(&page), kept);
        assert_eq!(Vec::from_iter(proxy.served().components), ["loki.process.p"]);
    }

    #[test]
    fn all_series_of_another_agent_are_recognized() {
        let series =
            |name: &str, instance: &str| Record::new("series", name).with("labels[instance]", instance);
        let records = [
            series("alloy_build_info", "production"),
            series("go_threads", "production"),
            series("lines_total", "filtered").with("labels[component_path]", "/"),
            series("go_threads", "application"),
            series("loki_process_custom_total", "itself"),
        ];
        let served = Served { names: ["loki_process_custom_total".to_owned()].into(), ..Served::default() };

        let agents = OtherAgents::find(records.iter(), &served);
        assert_eq!(
            records.each_ref().map(|record| agents.contains(record)),
            [true, true, true, false, false]
        );
    }
}
