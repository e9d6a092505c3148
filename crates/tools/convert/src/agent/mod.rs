//! Converts Grafana Agent static mode. Its instances are Prometheus, Promtail and OpenTelemetry Collector
//! configurations, and its integrations are exporters. Order and labels match Alloy's converter.

pub mod credentials;
mod exporters;
mod integrations;
mod names;
mod receivers;
mod traces;

use super::Report;
use super::block::{self, Body};
use super::expression::expression;
use super::extra_args::ExtraArgs;
use super::yaml::{Node, Section, Value};
use super::{prometheus, promtail};

/// The Agent's server TLS settings that the `http` block supports, in output order.
const TLS_KEYS: [&str; 8] = [
    "cert_file",
    "key_file",
    "client_ca_file",
    "client_auth_type",
    "cipher_suites",
    "curve_preferences",
    "min_version",
    "max_version",
];

/// The key for certificates from the Windows certificate store.
const WINDOWS_FILTER: &str = "windows_certificate_filter";

/// The replacement for `host_filter`.
const HOST_FILTER: (&str, &str) = (
    "host_filter",
    "run a cluster to distribute the targets across nodes, or keep only this host's targets with a \
     relabeling rule",
);

/// The replacement for `scraping_service`.
const SCRAPING_SERVICE: (&str, &str) =
    ("scraping_service", "run a cluster to distribute the targets across nodes");

/// The settings that integrations inherit from the `metrics` section.
struct MetricsDefaults {
    global: Section,
    remote_writes: Option<Node>,
    /// The instances that have a `remote_write`.
    instances: Vec<String>,
}

/// Converts a whole configuration.
pub fn convert(mut config: Section, extra: ExtraArgs, report: &mut Report) -> Vec<String> {
    let mut blocks = Vec::new();
    let metrics = metrics(config.take_section("metrics"), &mut blocks, report);
    blocks.extend(logs(config.take_section("logs"), report));
    blocks.extend(server(config.take_section("server"), report));
    blocks.extend(integrations::convert(config.take_section("integrations"), &metrics, extra, report));
    blocks.extend(traces::convert(config.take_section("traces"), report));
    report.unsupported_keys("", config);
    blocks
}

fn metrics(mut metrics: Section, out: &mut Vec<String>, report: &mut Report) -> MetricsDefaults {
    let mut global = metrics.take_section("global");
    let mut remote_writes = global.take("remote_write");
    let mut instances = Vec::new();
    for instance in metrics.take_list("configs") {
        let mut instance = report.section("metrics configs", instance);
        let name = instance.take_text("name").unwrap_or_default();
        // Host filtering is unsupported, so only `false` can be ignored.
        instance.0.retain(|(key, node)| key != "host_filter" || node.as_bool() != Some(false));
        report.suggest_replacements("", &mut instance, &[HOST_FILTER]);
        // Global endpoints keep the names generated for the first instance that uses them.
        let mut instance_endpoints = instance.take("remote_write");
        let endpoints = instance_endpoints.as_mut().or(remote_writes.as_mut()).map(|endpoints| {
            names::assign_names(endpoints, &name);
            endpoints.clone()
        });
        instance.insert("remote_write", endpoints);
        if instance.has("remote_write") {
            instances.push(name.clone());
        }
        instance.put("global", Value::Map(global.clone()));
        out.extend(prometheus::instance(instance, &format!("metrics_{name}"), report));
    }
    report.suggest_replacements("metrics", &mut metrics, &[SCRAPING_SERVICE]);
    for (key, node) in metrics.0 {
        if key.starts_with("wal_") {
            report.warn_omitted(&format!("metrics {key}"), node.line, "see the flag --storage.path");
        } else {
            report.unsupported(&format!("metrics {key}"), node.line);
        }
    }
    MetricsDefaults { global, remote_writes, instances }
}

fn logs(mut logs: Section, report: &mut Report) -> Vec<String> {
    let dir = logs.take_text("positions_directory");
    let mut global = logs.take_section("global");
    let clients = global.take("clients");
    let mut blocks = Vec::new();
    for instance in logs.take_list("configs") {
        let mut instance = report.section("logs configs", instance);
        let name = instance.take_text("name").unwrap_or_default();
        if let Some(dir) = dir.as_ref().filter(|_| !instance.has("positions")) {
            let file = format!("{}/{name}.yml", dir.trim_end_matches('/'));
            instance.put("positions", Value::map([("filename", Value::text(file))]));
        }
        if !instance.has("clients") {
            instance.insert("clients", clients.clone());
        }
        instance.put("global", Value::Map(global.clone()));
        blocks.extend(promtail::instance(instance, &format!("logs_{name}"), ExtraArgs::default(), report));
    }
    report.unsupported_keys("logs", logs);
    blocks
}

fn server(mut server: Section, report: &mut Report) -> Vec<String> {
    let mut blocks =
        Vec::from_iter(block::logging(server.take("log_level"), server.take("log_format"), report));
    let tls_line = server.get("http_tls_config").map_or(0, |node| node.line);
    let (mut source, mut tls) = (server.take_section("http_tls_config"), Body::default());
    let supported = source.take_all(&TLS_KEYS).0;
    for (key, node) in &supported {
        tls.set(key, expression(node, "any"));
    }
    let filter = source.take(WINDOWS_FILTER).map(|node| windows_filter(node, report));
    if let Some(filter) = &filter {
        tls.add(WINDOWS_FILTER, filter.clone());
    }
    if !supported.is_empty() || filter.is_some() {
        blocks.push(block::unlabeled_block("http", Body::at_line(tls_line).add("tls", tls), report));
    }
    report.unsupported_keys("server http_tls_config", source);
    for (key, node) in server.0 {
        report.warn_omitted(&format!("server {key}"), node.line, "see the flags --server.http.*");
    }
    blocks
}

fn windows_filter(node: Node, report: &mut Report) -> Body {
    const SERVER: &[&str] =
        &["store", "system_store", "issuer_common_names", "template_id", "refresh_interval"];
    const CLIENT: &[&str] = &["issuer_common_names", "subject_regex", "template_id"];
    report.error(format!(
        "line {}: {WINDOWS_FILTER} is specific to Alloy on Windows; use cert_file and key_file instead",
        node.line
    ));
    let (mut source, mut filter) = (report.section(WINDOWS_FILTER, node), Body::default());
    for (side, keys) in [("server", SERVER), ("client", CLIENT)] {
        let (mut section, mut body) = (source.take_section(side), Body::default());
        if section.0.is_empty() {
            continue;
        }
        if side == "server" {
            section.inherit(Section::from_pairs([("refresh_interval", Value::text("0s"))]));
        }
        for (key, node) in section.take_all(keys).0 {
            body.set(&key, expression(&node, if key == "refresh_interval" { "duration" } else { "string" }));
        }
        report.unsupported_keys(WINDOWS_FILTER, section);
        filter.add(side, body);
    }
    report.unsupported_keys(WINDOWS_FILTER, source);
    filter
}
