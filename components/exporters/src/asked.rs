//! What exporters ask that ask others than their own server: `blackbox` and `snmp`.

use std::collections::BTreeMap;

use component::Target;
use model::LabelsBuilder;

/// Labels of a target, as other components export it.
pub type Labels = BTreeMap<String, String>;

/// Whether all targets of the attribute `targets` have a name and an address.
pub fn check(targets: &[Labels], has_blocks: bool) -> Result<(), String> {
    if has_blocks && !targets.is_empty() {
        return Err("the block `target` and the attribute `targets` are mutually exclusive".to_owned());
    }
    // Until a discovery has found something, one without labels stands for its targets.
    let known = || targets.iter().filter(|target| !target.is_empty());
    if known().any(|target| !target.contains_key("name")) {
        return Err("all targets must have a `name`".to_owned());
    }
    if known().any(|target| address(target).is_none()) {
        return Err("all targets must have an `address` or an `__address__` label".to_owned());
    }
    Ok(())
}

/// Where a target is.
pub fn address(target: &Labels) -> Option<&String> {
    target.get("address").or_else(|| target.get("__address__"))
}

/// The target that leads to the exporter and tells it what to ask. The labels give way to those of every
/// exporter; parameters without a value are left out.
pub fn target(base: &Target, name: &str, own: &Labels, parameters: &[(&str, &str)]) -> Target {
    let mut labels = LabelsBuilder::default();
    for (name, value) in own {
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
