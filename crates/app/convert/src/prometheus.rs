//! Converts Prometheus configurations. Jobs become discovery, scrape and relabeling components, and
//! remote-write endpoints become one `prometheus.remote_write`. Order and labels match Alloy's converter.

use std::collections::HashSet;
use std::time::Duration;

use syntax::quoted;

use super::Report;
use super::block::{self, Body, KeyMapping};
use super::differences;
use super::discoveries::{discoveries, static_targets};
use super::expression::{concat_targets, expression, list, to_label, unique_label};
use super::relative_paths;
use super::variables::convert_variables;
use super::yaml::{Node, Section, Value};

/// The Prometheus keys that have a different argument name.
pub const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[
        ("ca", "ca_pem"),
        ("cert", "cert_pem"),
        ("key", "key_pem"),
        ("write_relabel_configs", "write_relabel_config"),
        ("always_scrape_classic_histograms", "scrape_classic_histograms"),
        ("filters", "filter"),
        ("fallback_scrape_protocol", "scrape_fallback_protocol"),
    ],
    flattened_blocks: &[],
};

/// <https://prometheus.io/docs/prometheus/latest/configuration/configuration/>
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The settings that jobs inherit from `global`.
const INHERITED_KEYS: [&str; 15] = [
    "scrape_interval",
    "scrape_timeout",
    "scrape_protocols",
    "scrape_failure_log_file",
    "scrape_native_histograms",
    "always_scrape_classic_histograms",
    "convert_classic_histograms_to_nhcb",
    "body_size_limit",
    "sample_limit",
    "target_limit",
    "label_limit",
    "label_name_length_limit",
    "label_value_length_limit",
    "metric_name_validation_scheme",
    "metric_name_escaping_scheme",
];
/// The top-level settings that only a Prometheus server uses, each with the reason or an alternative.
const SERVER_KEYS: [(&str, &str); 7] = [
    ("rule_files", "the collector does not evaluate rules; load them into the backend's ruler"),
    ("alerting", "the collector does not send alerts; configure Alertmanager in the backend's ruler"),
    ("remote_read", NO_QUERIES),
    ("storage", "the collector has no local time series database"),
    ("otlp", "to receive OTLP, add otelcol.receiver.otlp and otelcol.exporter.prometheus"),
    ("runtime", "it only tunes the Go runtime"),
    ("tracing", "to export the collector's own traces, add a tracing block"),
];
/// The `global` settings that only a Prometheus server uses.
const GLOBAL_SERVER_KEYS: [(&str, &str); 3] =
    [("evaluation_interval", NO_RULES), ("rule_query_offset", NO_RULES), ("query_log_file", NO_QUERIES)];
const NO_RULES: &str = "the collector does not evaluate rules";
const NO_QUERIES: &str = "the collector does not run queries";
/// Alloy's converter writes them for every endpoint.
const ALWAYS_WRITTEN: [&str; 2] = ["queue_config", "metadata_config"];

/// Blocks in the order in which they are written.
#[derive(Default)]
struct Blocks {
    names: HashSet<String>,
    labels: HashSet<String>,
    discoveries: Vec<String>,
    relabeled: Vec<String>,
    scrapes: Vec<String>,
    metrics: Vec<String>,
}

/// An internal job key with which other converters pass a targets expression.
pub const TARGETS: &str = " targets";

/// Converts a whole configuration.
pub fn convert(config: Section, report: &mut Report) -> Vec<String> {
    relative_paths::warn(&config, report);
    instance(config, "", report)
}

/// Converts one of several configurations, whose labels begin with `prefix`.
pub fn instance(mut config: Section, prefix: &str, report: &mut Report) -> Vec<String> {
    let mut writes = Vec::new();
    let label = if prefix.is_empty() { "default".to_owned() } else { to_label(prefix) };
    write_remote_write(&mut config, &label, &mut writes, report);
    let receiver = if writes.is_empty() {
        report.warn("no data will be sent: the file has no remote_write");
        "[]".to_owned()
    } else {
        format!("[prometheus.remote_write.{label}.receiver]")
    };
    let mut blocks = jobs(config, prefix, &receiver, report);
    blocks.extend(writes);
    blocks
}

/// Adds a `clustering` block to the jobs at this key path, and returns their number.
pub fn enable_clustering(node: &mut Node, key_path: &[&str]) -> usize {
    match (&mut node.value, key_path) {
        (Value::List(items), _) => items.iter_mut().map(|item| enable_clustering(item, key_path)).sum(),
        (Value::Map(job), []) => {
            job.inherit(Section::from_pairs([(
                "clustering",
                Value::map([("enabled", Value::plain("true"))]),
            )]));
            1
        }
        (Value::Map(section), [next, rest @ ..]) => {
            let inner = section.0.iter_mut().filter(|(key, _)| key == next || *next == "*");
            inner.map(|(_, node)| enable_clustering(node, rest)).sum()
        }
        _ => 0,
    }
}

/// A job's label.
pub fn prefixed_label(prefix: &str, name: &str) -> String {
    if prefix.is_empty() { to_label(name) } else { to_label(&format!("{prefix}_{name}")) }
}

/// Converts the scrape jobs, which forward to `receiver`.
pub fn jobs(mut config: Section, prefix: &str, receiver: &str, report: &mut Report) -> Vec<String> {
    let mut blocks = Blocks::default();
    let mut global = config.take_section("global");
    let defaults = global.take_all(&INHERITED_KEYS);
    for job in config.take_list("scrape_configs") {
        scrape(job, &defaults, [prefix, receiver], &mut blocks, report);
    }
    if let Some(node) = config.take("scrape_config_files") {
        report.error(format!(
            "line {}: scrape_config_files cannot be converted; copy the jobs of those files into \
             scrape_configs",
            node.line
        ));
    }
    omit_server_keys("global ", &mut global, &GLOBAL_SERVER_KEYS, report);
    omit_server_keys("", &mut config, &SERVER_KEYS, report);
    report.unsupported_keys("global", global);
    report.unsupported_keys("", config);
    let Blocks { discoveries, relabeled, scrapes, metrics, .. } = blocks;
    [discoveries, relabeled, scrapes, metrics].concat()
}

/// Removes settings that do not affect scraping or remote write, with a warning for each.
fn omit_server_keys(prefix: &str, section: &mut Section, keys: &[(&str, &str)], report: &mut Report) {
    for (key, reason) in keys {
        if let Some(node) = section.take(key) {
            report.warn_omitted(&format!("{prefix}{key}"), node.line, reason);
        }
    }
}

fn write_remote_write(config: &mut Section, label: &str, out: &mut Vec<String>, report: &mut Report) {
    let endpoints = config.take_list("remote_write");
    let global = config.0.iter_mut().find(|(key, _)| key == "global");
    let labels = global.and_then(|(_, node)| match &mut node.value {
        Value::Map(global) => global.take("external_labels"),
        _ => None,
    });
    let Some(schema) = report.catalog.schema("prometheus.remote_write").filter(|_| !endpoints.is_empty())
    else {
        return;
    };
    let mut body = Body::default();
    if let Some(mut labels) = labels {
        convert_variables(&mut labels, true); // only expanded here
        body.set("external_labels", expression(&labels, "map(string)"));
    }
    let endpoint = schema.field("endpoint").and_then(|field| field.nested);
    for node in endpoints {
        let mut inner = Body::at_line(node.line);
        let mut section = report.section("remote_write", node);
        for block in ALWAYS_WRITTEN {
            if !section.has(block) {
                section.put(block, Value::Map(Section::default()));
            }
        }
        if let Some(endpoint) = endpoint {
            inner.fill(endpoint(), section, &KEY_MAPPING, "remote_write", report);
            inner.keep(&ALWAYS_WRITTEN);
        }
        body.add("endpoint", inner);
    }
    out.extend(block::component("prometheus.remote_write", label, &body, report));
}

fn scrape(
    job: Node,
    defaults: &Section,
    [prefix, receiver]: [&str; 2],
    blocks: &mut Blocks,
    report: &mut Report,
) {
    let line = job.line;
    let mut job = report.section("scrape_configs", job);
    let name = validated_job_name(&job, line, &mut blocks.names, report);
    // Omit the `integrations/` prefix from an integration's label.
    let short_name = name.strip_prefix("integrations/").filter(|_| prefix == "integrations");
    let label = unique_label(prefixed_label(prefix, short_name.unwrap_or(&name)), &mut blocks.labels);
    let has_timeout = job.has("scrape_timeout");
    job.0.retain(|(_, node)| !node.is_null());
    job.inherit(defaults.clone());
    if !has_timeout {
        cap_timeout(&mut job);
    }
    // A job with such labels is valid only in Prometheus 3, where `utf8` is the default.
    if !job.has("metric_name_validation_scheme") && differences::has_utf8_target_labels(&job) {
        job.put("metric_name_validation_scheme", Value::text("utf8"));
    }
    differences::warn(&job, report);
    let job_name = match job.take("job_name").map(|node| node.value) {
        Some(Value::Expression(text)) => text,
        _ => quoted(&name),
    };
    let mut forward_to = receiver.to_owned();
    let rules = job.take_list("metric_relabel_configs");
    if !rules.is_empty() {
        let mut body = relabel_body(rules, "metric_relabel_configs", report);
        body.set("forward_to", forward_to);
        blocks.metrics.extend(block::component("prometheus.relabel", &label, &body, report));
        forward_to = format!("[prometheus.relabel.{label}.receiver]");
    }
    let mut target_lists = discoveries(&mut job, &label, &mut blocks.discoveries, report);
    if let Some(Node { value: Value::Expression(targets), .. }) = job.take(TARGETS) {
        target_lists.push(targets);
    }
    target_lists.extend(static_targets(&mut job, None, report).into_iter().map(|target| list([target])));
    let mut targets = concat_targets(&target_lists);
    let rules = job.take_list("relabel_configs");
    if !rules.is_empty() {
        let mut body = relabel_body(rules, "relabel_configs", report);
        body.set("targets", targets);
        blocks.relabeled.extend(block::component("discovery.relabel", &label, &body, report));
        targets = format!("discovery.relabel.{label}.output");
    }
    let mut body = Body::at_line(line);
    body.set("targets", targets).set("forward_to", forward_to).set("job_name", job_name);
    if let Some(schema) = report.catalog.schema("prometheus.scrape") {
        body.fill(schema, job, &KEY_MAPPING, "scrape_configs", report);
    }
    blocks.scrapes.extend(block::component("prometheus.scrape", &label, &body, report));
}

/// Returns a job's name. Like Prometheus, rejects missing and duplicate names, because series could collide.
fn validated_job_name(job: &Section, line: usize, used: &mut HashSet<String>, report: &mut Report) -> String {
    let (line, name) =
        job.get("job_name").map_or((line, Some(String::new())), |node| (node.line, node.clone().text()));
    // A name with variables is known only at run time.
    let Some(name) = name else { return String::new() };
    if name.is_empty() {
        report.error(format!("line {line}: a job has no job_name: add one"));
    } else if !used.insert(name.clone()) {
        report.error(format!("line {line}: duplicate job_name {name:?}: rename one job, or merge them"));
    }
    name
}

/// Caps an inherited or default timeout at the job's interval, as Prometheus does.
fn cap_timeout(job: &mut Section) {
    const TIMEOUT: &str = "scrape_timeout";
    let duration = |key| {
        let (_, node) = job.0.iter().find(|(candidate, _)| candidate == key)?;
        model::duration::parse(&node.clone().text()?)
    };
    let Some(interval) = duration("scrape_interval") else { return };
    if duration(TIMEOUT).unwrap_or(DEFAULT_TIMEOUT) > interval {
        drop(job.take(TIMEOUT));
        job.put(TIMEOUT, Value::Scalar(syntax::format_duration(interval), true));
    }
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
