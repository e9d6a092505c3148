//! Converts Prometheus configurations. Jobs become discovery, target relabeling and scrape components, and
//! remote-write endpoints become one `prometheus.remote_write`.

mod global;
mod included_files;
mod paths;
mod remote_write;
mod rules;
mod unset;
mod vmagent;

use std::collections::HashSet;

use super::Report;
use super::block::{self, Body, KeyMapping};
use super::discoveries::{discoveries, static_targets};
use super::expression::{concat_targets, expression, list, to_label, unique_label};
use super::yaml::{Node, Section, Value};
pub use included_files::{SourceFiles, resolve_files};

/// The Prometheus keys that have a different argument name.
pub const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[
        ("ca", "ca_pem"),
        ("cert", "cert_pem"),
        ("key", "key_pem"),
        ("write_relabel_configs", "write_relabel_config"),
        ("always_scrape_classic_histograms", "scrape_classic_histograms"),
        ("extra_scrape_metrics", "extra_metrics"),
        ("filters", "filter"),
        ("metric_relabel_configs", "metric_relabel_config"),
        ("fallback_scrape_protocol", "scrape_fallback_protocol"),
    ],
    flattened_blocks: &[],
};

/// An internal job key with which other converters pass a targets expression.
pub const TARGETS: &str = " targets";

/// The version of Prometheus whose defaults apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Prometheus 3, which the OpenTelemetry Collector also embeds.
    Prometheus3,
    /// Grafana Agent, which embeds Prometheus 2 and sends exemplars by default.
    Agent,
}

/// The settings that all jobs of a configuration share.
pub struct Jobs<'a> {
    /// The source's defaults.
    pub dialect: Dialect,
    /// The prefix of component labels.
    pub prefix: &'a str,
    /// The expression for `forward_to`.
    pub receivers: &'a str,
    /// Whether the receivers need the types and help texts of metrics.
    pub needs_metadata: bool,
    /// The component labels in use.
    pub labels: &'a mut HashSet<String>,
}

/// Blocks in the order in which they are written.
#[derive(Default)]
struct Blocks {
    discoveries: Vec<String>,
    relabeled: Vec<String>,
    scrapes: Vec<String>,
}

/// Converts a whole configuration.
pub fn convert(mut config: Section, report: &mut Report) -> Vec<String> {
    vmagent::translate(&mut config, report);
    convert_instance(config, Dialect::Prometheus3, "", report)
}

/// Converts an instance of Grafana Agent, whose labels begin with `prefix`.
pub fn instance(config: Section, prefix: &str, report: &mut Report) -> Vec<String> {
    convert_instance(config, Dialect::Agent, prefix, report)
}

/// Converts jobs of Grafana Agent that forward to existing `receivers`.
pub fn jobs(config: Section, prefix: &str, receivers: &str, report: &mut Report) -> Vec<String> {
    let labels = &mut HashSet::new();

    Jobs { dialect: Dialect::Agent, prefix, receivers, needs_metadata: true, labels }.convert(config, report)
}

fn convert_instance(mut config: Section, dialect: Dialect, prefix: &str, report: &mut Report) -> Vec<String> {
    unset::remove(&mut config);

    let label = if prefix.is_empty() { "default".to_owned() } else { to_label(prefix) };
    let needs_metadata = remote_write::sends_metadata(&config);
    let writer = remote_write::convert(&mut config, dialect, &label, report);

    let receivers = if writer.is_some() {
        format!("[prometheus.remote_write.{label}.receiver]")
    } else {
        report.warn("no data will be sent: the file has no remote_write");
        "[]".to_owned()
    };

    let labels = &mut HashSet::new();
    let mut blocks =
        Jobs { dialect, prefix, receivers: &receivers, needs_metadata, labels }.convert(config, report);
    blocks.extend(writer);
    blocks
}

/// Adds a `clustering` block to the jobs at this key path, and returns their number.
pub fn add_clustering(node: &mut Node, key_path: &[&str], is_enabled: bool) -> usize {
    match (&mut node.value, key_path) {
        (Value::List(items), _) => {
            items.iter_mut().map(|item| add_clustering(item, key_path, is_enabled)).sum()
        }
        (Value::Map(job), []) => {
            job.inherit(Section::from_pairs([(
                "clustering",
                Value::map([("enabled", Value::plain(if is_enabled { "true" } else { "false" }))]),
            )]));
            1
        }
        (Value::Map(section), [next, rest @ ..]) => {
            let inner = section.0.iter_mut().filter(|(key, _)| key == next || *next == "*");
            inner.map(|(_, node)| add_clustering(node, rest, is_enabled)).sum()
        }
        _ => 0,
    }
}

/// A job's label.
pub fn prefixed_label(prefix: &str, name: &str) -> String {
    if prefix.is_empty() { to_label(name) } else { to_label(&format!("{prefix}_{name}")) }
}

impl Jobs<'_> {
    /// Converts the scrape jobs, and reports the other settings of the configuration.
    pub fn convert(&mut self, mut config: Section, report: &mut Report) -> Vec<String> {
        let mut global = report.take_section("", &mut config, "global");
        let defaults = global::Defaults::take(&mut global);

        let mut blocks = Blocks::default();
        let mut names = HashSet::new();
        for node in config.take_list("scrape_configs") {
            let line = node.line;
            let mut job = report.section("scrape_configs", node);
            let name = validated_job_name(&job, line, &mut names, report);

            defaults.apply(&mut job);
            self.write_job(job, &name, line, &mut blocks, report);
        }

        if let Some(node) = config.take("rule_files") {
            let message = "rule_files is omitted, so the series of recording rules are missing: load the rules \
                           into the backend's ruler";
            report.warn_data_change(node.line, message);
        }
        report.unsupported_keys("global", global);
        report.unsupported_keys("", config);

        [blocks.discoveries, blocks.relabeled, blocks.scrapes].concat()
    }

    fn write_job(
        &mut self,
        mut job: Section,
        name: &str,
        line: usize,
        blocks: &mut Blocks,
        report: &mut Report,
    ) {
        // Omit the `integrations/` prefix from an integration's label.
        let short_name = name.strip_prefix("integrations/").filter(|_| self.prefix == "integrations");
        let label = unique_label(prefixed_label(self.prefix, short_name.unwrap_or(name)), self.labels);

        rules::warn_about_integer_bounds(&job, report);
        let target_rules = rules::take_target_rules(&mut job);
        omit_open_metrics_2(&mut job, report);
        self.apply_source_defaults(&mut job);

        let mut target_lists = discoveries(&mut job, &label, &mut blocks.discoveries, report);
        if let Some(Node { value: Value::Expression(targets), .. }) = job.take(TARGETS) {
            target_lists.push(targets);
        }
        target_lists.extend(static_targets(&mut job, None, report).into_iter().map(|target| list([target])));
        let mut targets = concat_targets(&target_lists);

        if !target_rules.is_empty() {
            let mut body = relabel_body(target_rules, "relabel_configs", report);
            body.set("targets", targets);
            blocks.relabeled.extend(block::component("discovery.relabel", &label, &body, report));
            targets = format!("discovery.relabel.{label}.output");
        }

        let job_name = job.take("job_name").unwrap_or(Value::text("").node());
        let mut body = Body::at_line(line);
        body.set("targets", targets);
        body.set("forward_to", self.receivers);
        body.set("job_name", expression(&job_name, "string"));

        let scrape = block::fill_component(
            "prometheus.scrape",
            &label,
            body,
            job,
            &KEY_MAPPING,
            "scrape_configs",
            report,
        );
        blocks.scrapes.extend(scrape);
    }

    /// Sets the arguments for which the source behaves differently than the default of `prometheus.scrape`.
    fn apply_source_defaults(&self, job: &mut Section) {
        if self.dialect == Dialect::Prometheus3 {
            job.put_default("metric_name_validation_scheme", Value::text("utf8"));
        }
        if self.needs_metadata {
            job.put("honor_metadata", Value::plain("true"));
        }

        // Without protobuf, the source gets no native histograms. The component rejects the combination.
        let protocols: Vec<_> = job.items("scrape_protocols").into_iter().map(Node::text).collect();
        let lacks_protobuf =
            protocols.iter().all(|name| name.as_ref().is_some_and(|name| name != "PrometheusProto"));
        if !protocols.is_empty() && lacks_protobuf {
            drop(job.take("scrape_native_histograms"));
        }
    }
}

/// Removes OpenMetrics 2.0, which `prometheus.scrape` cannot parse, from a job that has another protocol.
fn omit_open_metrics_2(job: &mut Section, report: &mut Report) {
    let (omitted, kept): (Vec<Node>, Vec<Node>) = (job.items("scrape_protocols").into_iter())
        .partition(|node| node.clone().text().is_some_and(|name| name == "OpenMetricsText2.0.0"));

    if let Some(node) = omitted.first().filter(|_| !kept.is_empty()) {
        let message = "scrape_protocols: OpenMetricsText2.0.0 is not supported and is omitted, so targets use \
                       one of the other protocols";
        report.warn_at(node.line, message);
        drop(job.take("scrape_protocols"));
        job.put("scrape_protocols", Value::List(kept));
    }
}

/// Returns a job's name. Like Prometheus, rejects missing and duplicate names, because series could collide.
fn validated_job_name(job: &Section, line: usize, used: &mut HashSet<String>, report: &mut Report) -> String {
    let (line, name) =
        job.get("job_name").map_or((line, Some(String::new())), |node| (node.line, node.clone().text()));
    // A name with variables is known only at run time.
    let Some(name) = name else { return String::new() };

    if name.is_empty() {
        report.error_at(line, "a job has no job_name: add one");
    } else if !used.insert(name.clone()) {
        report.error_at(line, &format!("duplicate job_name {name:?}: rename one job, or merge them"));
    }
    name
}

/// The body of a component that has these rules.
pub fn relabel_body(rules: Vec<Node>, location: &str, report: &mut Report) -> Body {
    let mut body = Body::default();
    let rule = report.catalog.schema("discovery.relabel").and_then(|schema| schema.field("rule")?.nested);
    for node in rules {
        let mut inner = Body::default();
        if let Some(rule) = rule {
            inner.fill(rule(), report.section(location, node), &KEY_MAPPING, location, report);
        }
        body.add("rule", inner);
    }
    body
}
