//! Rewrites a `prometheus.yml`.

use std::path::Path;

use anyhow::Result;

use super::yaml::{self, EditInPlace as _, Inspect as _, Node, Section, Value};
use super::{Addresses, Rewritten, is_connection_setting};

/// Sections that send alerts or traces, query other systems, or concern only a server's own storage.
const REMOVED_SECTIONS: [&str; 6] = ["alerting", "otlp", "remote_read", "rule_files", "storage", "tracing"];
/// Files that a running Prometheus appends to.
const LOG_FILES: [&str; 2] = ["query_log_file", "scrape_failure_log_file"];
/// Mappings whose keys the user defines, and whose values are not paths.
const USER_DEFINED_MAPS: [&str; 6] =
    ["endpoint_params", "external_labels", "headers", "labels", "params", "proxy_connect_header"];

/// Rewrites a configuration that was read from `directory`.
pub fn rewrite(mut config: Section, directory: &Path, addresses: &mut dyn Addresses) -> Result<Rewritten> {
    let disabled = config.remove(|key| REMOVED_SECTIONS.contains(&key));

    // A server that only stores its samples has no writer, but its scrapes can still be compared.
    let writers = config.get_or_add("remote_write").list("remote_write")?;
    if writers.is_empty() {
        writers.push(Node { line: 0, value: Value::Map(Section::default()) });
    }

    for (index, writer) in writers.iter_mut().enumerate() {
        let name = format!("remote_write[{index}]");
        let writer = writer.mapping(&name)?;

        writer.remove(is_connection_setting);
        writer.set("url", Value::text(format!("http://{}/api/v1/write", addresses.writer(&name)?)));
    }

    rewrite_paths(&mut config, directory);
    Ok(Rewritten { text: yaml::document(config), disabled, with_stage_metrics: Vec::new() })
}

/// Removes log files and makes other paths absolute. Prometheus resolves them against the directory of its
/// configuration, and the rewritten file is in another one.
fn rewrite_paths(mapping: &mut Section, directory: &Path) {
    mapping.remove(|key| LOG_FILES.contains(&key));

    for (key, node) in &mut mapping.0 {
        if !USER_DEFINED_MAPS.contains(&key.as_str()) {
            rewrite_paths_below(key, node, directory);
        }
    }
}

fn rewrite_paths_below(key: &str, node: &mut Node, directory: &Path) {
    let is_path = key == "files" || key.ends_with("_file") || key.ends_with("_files");
    if let Some(path) = node.scalar().filter(|path| is_path && !path.is_empty()) {
        node.value = Value::text(directory.join(path).to_string_lossy());
    }

    match &mut node.value {
        Value::Map(mapping) => rewrite_paths(mapping, directory),
        Value::List(items) => items.iter_mut().for_each(|item| rewrite_paths_below(key, item, directory)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::super::Numbered;
    use super::*;

    fn rewritten(text: &str) -> Rewritten {
        rewrite(yaml::parse(text).unwrap(), Path::new("/etc/prometheus"), &mut Numbered::default()).unwrap()
    }

    #[test]
    fn no_backend_or_credential_remains() {
        let config = rewritten(
            "global: {query_log_file: production}
alerting: {alertmanagers: [{static_configs: [{targets: [production]}]}]}
rule_files: [production]
remote_read: [{url: production}]
scrape_configs: [{job_name: a, scrape_failure_log_file: production}]
remote_write:
- &first {url: production, proxy_url: production, basic_auth: {password: production}}
- {<<: *first, headers: {X-Scope-OrgID: tenant}}",
        );

        assert!(!config.text.contains("production"), "{}", config.text);
        assert!(config.text.contains("127.0.0.1:2/") && config.text.contains("tenant"), "{}", config.text);
        assert_eq!(config.disabled, ["alerting", "rule_files", "remote_read"]);
    }

    #[test]
    fn a_server_without_a_writer_gets_one() {
        assert!(rewritten("scrape_configs: []").text.contains("http://127.0.0.1:1/api/v1/write"));
    }

    #[cfg(unix)]
    #[test]
    fn relative_paths_still_name_the_same_files() {
        let config = rewritten(
            "scrape_config_files: [jobs/*.yml]
scrape_configs:
- file_sd_configs: [{files: [a.yml, /b.yml]}]
  tls_config: {ca_file: ca.pem, cert_file: ''}
  static_configs: [{labels: {log_file: c.log}}]",
        );

        let paths = ["/etc/prometheus/jobs/*.yml", "/etc/prometheus/a.yml", "/etc/prometheus/ca.pem"];
        for expected in paths.into_iter().chain(["/b.yml", "", "c.log"]) {
            let is_present = config.text.contains(&format!("\"{expected}\""))
                || config.text.contains(&format!(": {expected}}}"));
            assert!(is_present, "{expected} in {}", config.text);
        }
    }
}
