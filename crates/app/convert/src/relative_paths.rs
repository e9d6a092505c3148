//! Warns about relative paths in a Prometheus configuration. Prometheus resolves them against the directory
//! of its configuration file, and the collector against its working directory.

use std::path::Path;

use super::Report;
use super::yaml::{Node, Section, Value};

/// The top-level keys whose paths appear in the output.
const CONVERTED_KEYS: [&str; 2] = ["scrape_configs", "remote_write"];
/// Mappings with user-defined keys. Their values are not paths, and may be secrets.
const USER_DEFINED_MAPS: [&str; 5] =
    ["labels", "params", "headers", "endpoint_params", "proxy_connect_header"];

/// Reports each relative path in the jobs and remote write endpoints.
pub fn warn(config: &Section, report: &mut Report) {
    for (key, node) in config.0.iter().filter(|(key, _)| CONVERTED_KEYS.contains(&key.as_str())) {
        visit(key, node, report);
    }
}

fn visit(key: &str, node: &Node, report: &mut Report) {
    match &node.value {
        Value::Map(section) if !USER_DEFINED_MAPS.contains(&key) => {
            section.0.iter().for_each(|(key, node)| visit(key, node, report));
        }
        Value::List(items) => items.iter().for_each(|item| visit(key, item, report)),
        Value::Scalar(path, _) if is_path_key(key) && !node.is_null() && is_relative(path) => {
            report.warn(&format!(
                "line {}: {key} has the relative path {path:?}, which the collector resolves against its \
                 working directory: make the path absolute, or run the collector in the directory of the \
                 Prometheus configuration",
                node.line
            ));
        }
        _ => {}
    }
}

fn is_path_key(key: &str) -> bool {
    key == "files" || key.ends_with("_file")
}

fn is_relative(path: &str) -> bool {
    !path.is_empty() && !Path::new(path).has_root()
}

#[cfg(test)]
mod tests {
    use crate::{Report, catalog, convert};

    #[test]
    fn only_relative_paths_in_the_output_are_reported() {
        let file = [
            "scrape_configs:",
            "- job_name: a",
            "  file_sd_configs: [{files: [targets/a.yml, /etc/b.yml]}]",
            "  basic_auth: {username: u, password_file: password}",
            "  tls_config: {ca_file: /etc/ca.pem, cert_file: '', key_file: null}",
            "  static_configs: [{targets: [a], labels: {log_file: a.log}}]",
            "  params: {files: [a]}",
            "remote_write: [{url: 'http://m', tls_config: {ca_file: ../ca.pem}}]",
            "global: {query_log_file: query.log}",
        ]
        .join("\n");
        let mut report = Report::new(catalog::test_families());
        convert(&file, None, "", false, &mut report).unwrap();
        let warnings: Vec<&str> = report
            .lines()
            .iter()
            .filter_map(|line| line.split_once(", which the collector resolves"))
            .map(|(start, _)| start)
            .collect();
        assert_eq!(
            warnings,
            [
                "(Warning) line 3: files has the relative path \"targets/a.yml\"",
                "(Warning) line 4: password_file has the relative path \"password\"",
                "(Warning) line 8: ca_file has the relative path \"../ca.pem\"",
            ]
        );
    }
}
