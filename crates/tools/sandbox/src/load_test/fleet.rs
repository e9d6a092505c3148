//! Rewrites discovery and scrapes for a simulated fleet. Rules and intervals stay as written, because every
//! scrape uses the fleet as its proxy.

use std::time::Duration;

use loadtest::fleet::{
    ADDRESS_PLACEHOLDER, HOSTS_PATH, JOB_LABEL, OWN_NAMESPACE, RECORDED_PATH, RECORDED_PREFIX, job_key,
};
use syntax::ast::Block;
use syntax::quoted;

use super::expressions::Expressions;
use super::policy::{TargetSource, derived_label};
use super::rewrite::{DEFAULT_SCRAPE_INTERVAL, Rewriter, in_instance};
use crate::edit::{Edits, blocks};
use crate::modules::Location;

/// The settings that name no server, secret or file.
const DISCOVERY_SETTINGS: [&str; 4] = ["attach_metadata", "namespaces", "role", "selectors"];
const MONITOR_SETTINGS: [&str; 7] =
    ["clustering", "forward_to", "kubernetes_role", "namespaces", "rule", "scrape", "selector"];
/// What the names of each component's jobs contain.
const MONITOR_JOBS: [(&str, &str); 4] = [
    ("prometheus.operator.podmonitors", "podMonitor/"),
    ("prometheus.operator.probes", "probe/"),
    ("prometheus.operator.scrapeconfigs", "scrapeConfig/"),
    ("prometheus.operator.servicemonitors", "serviceMonitor/"),
];
/// The proxy cannot respond to a scrape that uses TLS.
const PLAIN_HTTP_RULE: &str = "rule {\nregex = \"__scheme__\"\naction = \"labeldrop\"\n}";

/// Returns the key of a scrape's jobs in a recording of Prometheus. A collector uses the component's ID.
pub(super) fn prometheus_key(scrape: &Block, location: &Location<'_>) -> String {
    match MONITOR_JOBS.iter().find(|(name, _)| *name == scrape.full_name()) {
        Some((_, key)) => (*key).to_owned(),
        None => job_key(&location.constant::<String>(scrape, "job_name").unwrap_or_default()),
    }
}

impl Rewriter<'_> {
    pub(super) fn kubernetes_discovery(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) {
        edits.remove(block, |name| !DISCOVERY_SETTINGS.contains(&name));
        edits.insert(block, &format!("api_server = \"http://{ADDRESS_PLACEHOLDER}\""));

        for namespaces in blocks(block, "namespaces") {
            if location.constant(namespaces, "own_namespace") == Some(true) {
                let mut names: Vec<String> = location.constant(namespaces, "names").unwrap_or_default();
                names.push(OWN_NAMESPACE.to_owned());
                edits.set(namespaces, "names", &format!("{names:?}"));
            }
            edits.remove(namespaces, |name| name == "own_namespace");
        }

        let mut fields = blocks(block, "selectors")
            .filter_map(|selectors| location.constant::<String>(selectors, "field"));
        if fields.any(|field| field.contains("spec.nodeName=")) {
            self.summary.warnings.insert(format!(
                "{} selects one node, but the result is for a cluster that scrapes all; for a DaemonSet, use --kubernetes-nodes 1",
                block.id()
            ));
        }

        self.note(block, location, "watches the simulated cluster");
    }

    pub(super) fn kubernetes_monitors(
        &mut self,
        block: &Block,
        expressions: &mut Expressions<'_>,
        edits: &mut Edits,
    ) {
        let location = expressions.location;
        edits.remove(block, |name| !MONITOR_SETTINGS.contains(&name));
        edits.insert(block, &format!("client {{\napi_server = \"http://{ADDRESS_PLACEHOLDER}\"\n}}"));
        self.note(block, location, "uses the monitors of the simulated cluster");

        let interval =
            blocks(block, "scrape").find_map(|scrape| location.constant(scrape, "default_scrape_interval"));
        self.summary.intervals.push(interval.unwrap_or(DEFAULT_SCRAPE_INTERVAL));
        self.enable_clustering(block, location, edits);
        self.ensure_writer(block, expressions, edits);
    }

    /// Returns the arguments of the `discovery.http` that replaces a block or its static targets.
    pub(super) fn fleet_discovery_arguments(&self, block: &Block, location: &Location<'_>) -> String {
        let id = block.id();
        if self.inventory.source == TargetSource::Kubernetes && !id.starts_with("prometheus.exporter.") {
            return format!("url = \"http://{ADDRESS_PLACEHOLDER}{HOSTS_PATH}\"");
        }

        let url = format!("http://{ADDRESS_PLACEHOLDER}{RECORDED_PATH}?");
        if id.starts_with("prometheus.scrape.") || id.starts_with("prometheus.operator.") {
            return format!(
                "url = \"{url}{}&\" + {}",
                prometheus_key(block, location),
                in_instance(location, &id)
            );
        }

        let keys = if location.parents.is_empty() { self.inventory.flow.jobs_of(&id) } else { Vec::new() };
        format!("url = {}", quoted(&(url + &keys.join("&"))))
    }

    /// Records the settings of a writer that limit the outage that it survives.
    pub(super) fn record_age_limits(&mut self, writer: &Block, location: &Location<'_>) {
        let queues = blocks(writer, "endpoint").flat_map(|endpoint| blocks(endpoint, "queue_config"));
        let settings = queues.map(|queue| (queue, "sample_age_limit"));

        for (block, name) in settings.chain(blocks(writer, "wal").map(|wal| (wal, "max_keepalive_time"))) {
            let age = location
                .constant::<Duration>(block, name)
                .filter(|age| !age.is_zero() && self.runs(location));
            self.summary.age_limits.extend(age.map(|age| (format!("{name} of {}", writer.id()), age)));
        }
    }

    pub(super) fn fleet_scrape(
        &mut self,
        block: &Block,
        expressions: &mut Expressions<'_>,
        edits: &mut Edits,
    ) {
        let location = expressions.location;
        let id = block.id();
        let flow = &self.inventory.flow;
        let is_recorded = self.inventory.source == TargetSource::Recorded;
        let is_traced = location.parents.is_empty() && flow.is_traced(&id);

        self.summary.self_scrapes.extend(flow.is_self_scrape(&id).then(|| id.clone()));
        if self.runs(location) && !flow.is_local(&id) {
            let interval = location.constant(block, "scrape_interval");
            self.summary.intervals.push(interval.unwrap_or(DEFAULT_SCRAPE_INTERVAL));
        }

        let targets = match block.body.attribute("targets") {
            Some(targets) if is_traced || !is_recorded => expressions.targets(&targets.value),
            _ => {
                self.note(block, location, "scrapes its recorded targets without target rules");
                expressions.synthetic_targets()
            }
        };
        let rules = if is_recorded { replay_rules(block, location) } else { PLAIN_HTTP_RULE.to_owned() };
        let label = derived_label(&id);
        edits.insert_before(
            block,
            &format!("discovery.relabel \"{label}\" {{\ntargets = {targets}\n{rules}\n}}"),
        );
        edits.set(block, "targets", &format!("discovery.relabel.{label}.output"));
        edits.insert(block, &format!("proxy_url = \"http://{ADDRESS_PLACEHOLDER}\""));

        self.enable_clustering(block, location, edits);
        self.ensure_writer(block, expressions, edits);
    }
}

/// Returns rules that keep a job's own targets and restore their labels. A collector reports labels that its
/// rules have already changed, so running those again could merge or multiply targets.
fn replay_rules(scrape: &Block, location: &Location<'_>) -> String {
    let key = prometheus_key(scrape, location);
    let id = in_instance(location, &scrape.id());

    format!(
        r#"rule {{
	source_labels = ["{JOB_LABEL}"]
	regex         = "{key}|" + {id}
	action        = "keep"
}}

rule {{
	regex  = "{RECORDED_PREFIX}.+|__scrape_(interval|timeout)__"
	action = "labelkeep"
}}

rule {{
	regex  = "{RECORDED_PREFIX}(.+)"
	action = "labelmap"
}}

rule {{
	regex  = "{RECORDED_PREFIX}.+"
	action = "labeldrop"
}}"#
    )
}
