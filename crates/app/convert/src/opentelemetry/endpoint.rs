//! Converts an exporter's HTTP client settings to the `endpoint` block of `prometheus.remote_write` or
//! `loki.write`.

use super::super::Report;
use super::super::yaml::{Node, Section, Value};

/// Settings of the source's queue and retries, which the writers' delivery policy replaces.
const DELIVERY_KEYS: [&str; 4] = ["remote_write_queue", "retry_on_failure", "sending_queue", "wal"];

/// Removes the client settings from `config`, and returns a section with the equivalent `endpoint` block.
pub fn take(config: &mut Section, location: &str, report: &mut Report) -> Section {
    for (key, node) in config.take_all(&DELIVERY_KEYS).0 {
        let reason = "the collector queues unsent data on disk and retries with its own backoff";
        report.warn_omitted(&format!("{location} {key}"), node.line, reason);
    }
    let mut endpoint = Section::default();
    for (from, to) in [("endpoint", "url"), ("headers", "headers"), ("timeout", "remote_timeout")] {
        endpoint.insert(to, config.take(from));
    }
    if let Some(node) = config.take("tls") {
        let location = format!("{location} tls");
        let section = report.section(&location, node);
        let tls = tls_config(section, &location, report);
        if !tls.0.is_empty() {
            endpoint.put("tls_config", Value::Map(tls));
        }
    }
    Section::from_pairs([("endpoint", Value::Map(endpoint))])
}

fn tls_config(mut tls: Section, location: &str, report: &mut Report) -> Section {
    // The URL's scheme selects TLS. In the source, `insecure` without a CA only disables the other settings.
    let is_insecure = tls.get("insecure").and_then(Node::as_bool) == Some(true);
    drop(tls.take("insecure"));
    if is_insecure && !tls.has("ca_file") && !tls.has("ca_pem") {
        for (key, node) in tls.0 {
            report.warn_omitted(&format!("{location} {key}"), node.line, "`insecure: true` disables it");
        }
        return Section::default();
    }
    tls.rename("server_name_override", "server_name");
    for (_, node) in tls.0.iter_mut().filter(|(key, _)| key == "min_version") {
        let version = node.clone().text().unwrap_or_default();
        if let Some(minor) = version.strip_prefix("1.") {
            node.value = Value::text(format!("TLS1{minor}"));
        }
    }
    tls
}
