//! The argument `resource_labels` of the exporters that convert OTLP to labeled data.

use std::collections::BTreeMap;

use otlp::Resource;

use crate::names;

/// Checks that the keys of the argument are label names.
pub(super) fn check(labels: &BTreeMap<String, String>) -> Result<(), String> {
    match labels.keys().find(|name| name.is_empty() || *name == "__name__" || names::label(name) != **name) {
        Some(name) => Err(format!(
            "resource_labels: {name:?} is not a valid label name; the keys are labels, and the values attributes"
        )),
        None => Ok(()),
    }
}

/// Returns the name of each label with its value for a resource, which is empty if the attribute is missing.
pub(super) fn of(labels: &BTreeMap<String, String>, resource: &Resource<'_>) -> Vec<(String, String)> {
    let value = |key: &str| resource.attributes().get(key).map(|value| value.to_text().into_owned());
    labels.iter().map(|(name, key)| (name.clone(), value(key).unwrap_or_default())).collect()
}
