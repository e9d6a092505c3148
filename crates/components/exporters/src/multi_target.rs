//! Target handling for the multi-target exporters `blackbox` and `snmp`.

use std::collections::BTreeMap;

use component::Target;
use model::LabelsBuilder;

/// The labels of a target, as discovery components export them.
pub type Labels = BTreeMap<String, String>;

/// Checks that every entry of `targets` has a name and an address, and that no `target` blocks are used too.
pub fn check(targets: &[Labels], has_blocks: bool) -> Result<(), String> {
    if has_blocks && !targets.is_empty() {
        return Err("the block `target` and the attribute `targets` are mutually exclusive".to_owned());
    }
    // A target without labels is the placeholder of a discovery component that has no results yet.
    let non_empty = || targets.iter().filter(|target| !target.is_empty());
    if non_empty().any(|target| !target.contains_key("name")) {
        return Err("all targets must have a `name`".to_owned());
    }
    if non_empty().any(|target| address(target).is_none()) {
        return Err("all targets must have an `address` or an `__address__` label".to_owned());
    }
    Ok(())
}

/// Returns a target's `address` or `__address__` label.
pub fn address(target: &Labels) -> Option<&String> {
    target.get("address").or_else(|| target.get("__address__"))
}

/// Builds a scrape target that points at the exporter and passes `parameters` in the query string. The
/// exporter's base labels override `target_labels`. Empty parameters are omitted.
pub fn target(base: &Target, name: &str, target_labels: &Labels, parameters: &[(&str, &str)]) -> Target {
    let mut labels = LabelsBuilder::default();
    for (name, value) in target_labels {
        labels.set(name, value);
    }
    for (name, value) in base.0.iter() {
        labels.set(name, value);
    }
    labels.set("job", &format!("{}/{name}", base.0.get("job").unwrap_or_default()));
    for (parameter, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        labels.set(&format!("__param_{parameter}"), value);
    }
    Target(labels.build())
}
