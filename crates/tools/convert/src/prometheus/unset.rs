//! Removes the empty values that Prometheus treats as absent. Templates leave them for unused features.

use super::paths::USER_DEFINED_MAPS;
use crate::yaml::{Node, Section, Value};

/// The sections that enable a feature if they are an empty mapping, but not if they are null.
const OPTIONAL_SECTIONS: [&str; 11] = [
    "authorization",
    "azuread",
    "basic_auth",
    "certificate",
    "google_iam",
    "managed_identity",
    "oauth",
    "oauth2",
    "sdk",
    "sigv4",
    "workload_identity",
];

/// Removes those values at any depth.
pub(super) fn remove(section: &mut Section) {
    section.0.retain(|(key, node)| !is_unset(key, node));

    let nested = section.0.iter_mut().filter(|(key, _)| !USER_DEFINED_MAPS.contains(&key.as_str()));
    nested.for_each(|(_, node)| visit(node));
}

fn visit(node: &mut Node) {
    match &mut node.value {
        Value::Map(section) => remove(section),
        Value::List(items) => items.iter_mut().for_each(visit),
        _ => {}
    }
}

fn is_unset(key: &str, node: &Node) -> bool {
    let is_empty = matches!(&node.value, Value::Scalar(text, _) if text.is_empty());

    match key {
        "cloud" | "signature_algorithm" | "certificate_password" => is_empty,
        "convert_nhcb_to_classic" | "failed_request_logging" => node.as_bool() == Some(false),
        _ if key.ends_with("_ref") => is_empty,
        _ => node.is_null() && OPTIONAL_SECTIONS.contains(&key),
    }
}
