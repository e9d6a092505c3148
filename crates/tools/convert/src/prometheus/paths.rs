//! Resolves the relative paths of a Prometheus configuration. Prometheus resolves them against the directory
//! of their file, and the collector against its working directory.

use std::path::Path;

use crate::Report;
use crate::yaml::{Node, Section, Value};

/// The top-level keys whose paths are used.
const CONVERTED_KEYS: [&str; 4] = ["global", "scrape_configs", "scrape_config_files", "remote_write"];
/// Mappings with user-defined keys. Their values are not paths, and may be secrets.
pub(super) const USER_DEFINED_MAPS: [&str; 9] = [
    "claims",
    "tags",
    "labels",
    "external_labels",
    "params",
    "headers",
    "endpoint_params",
    "proxy_connect_header",
    "node_meta",
];

/// Makes the relative paths absolute. Without a directory, warns about each.
pub(super) fn resolve(config: &mut Section, directory: Option<&Path>, report: &mut Report) {
    for (key, node) in config.0.iter_mut().filter(|(key, _)| CONVERTED_KEYS.contains(&key.as_str())) {
        visit(key, node, directory, report);
    }
}

fn visit(key: &str, node: &mut Node, directory: Option<&Path>, report: &mut Report) {
    if node.is_null() {
        return;
    }

    match &mut node.value {
        Value::Map(section) if !USER_DEFINED_MAPS.contains(&key) => {
            section.0.iter_mut().for_each(|(key, node)| visit(key, node, directory, report));
        }
        Value::List(items) => items.iter_mut().for_each(|item| visit(key, item, directory, report)),
        Value::Scalar(path, _) if is_path_key(key) && is_relative(path) => match directory {
            Some(directory) => *path = directory.join(&*path).display().to_string(),
            None => report.warn_at(
                node.line,
                &format!(
                    "{key} has the relative path {path:?}, which the collector resolves against its working \
                     directory: convert the file by its name instead of from standard input"
                ),
            ),
        },
        _ => {}
    }
}

fn is_path_key(key: &str) -> bool {
    ["files", "scrape_config_files"].contains(&key) || (key.ends_with("_file") && key != "query_log_file")
}

fn is_relative(path: &str) -> bool {
    !path.is_empty() && !Path::new(path).has_root()
}
