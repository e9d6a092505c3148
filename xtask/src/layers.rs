//! Checks that workspace crates depend only on their own layer or lower ones. A crate's directory determines
//! its layer (docs/development/architecture.md).

use std::path::Path;

use anyhow::{Result, bail};

use crate::workspace;

/// The directories of each layer, lowest first. The root crate is above all of them.
const LAYERS: &[&[&str]] = &[
    &["crates/base", "proto"],
    &["crates/formats"],
    &["crates/clients"],
    &["crates/engines", "cluster"],
    &["crates/framework"],
    &["crates/components"],
    &["crates/app"],
    &["crates/tools"],
];

/// Development crates may depend on any layer. Product crates may use them only as dev-dependencies.
const DEVELOPMENT: &[&str] = &["crates/testing", "tests", "xtask"];

/// Dependencies that the layers would allow, as pairs of directories. Components must not depend on the
/// runtime that hosts them, and the cluster must stay independent of the data that it distributes.
const FORBIDDEN: &[(&str, &str)] =
    &[("crates/components", "crates/framework/runtime"), ("cluster", "crates/engines")];

/// Checks every normal and build dependency between workspace crates.
///
/// # Errors
///
/// Lists each forbidden dependency.
pub fn check() -> Result<()> {
    let packages = workspace::packages()?;

    let mut violations = Vec::new();
    for package in &packages {
        for dependency in packages.iter().filter(|other| package.dependencies.contains(&other.name)) {
            if !is_allowed(&package.directory, &dependency.directory) {
                violations.push(format!(
                    "{} → {}",
                    package.directory.display(),
                    dependency.directory.display()
                ));
            }
        }
    }

    if violations.is_empty() {
        return Ok(());
    }
    bail!(
        "dependencies that violate the layers (docs/development/architecture.md):\n  {}",
        violations.join("\n  ")
    )
}

/// Returns whether the crate in the directory `from` may depend on the one in `to`.
fn is_allowed(from: &Path, to: &Path) -> bool {
    if DEVELOPMENT.iter().any(|directory| from.starts_with(directory)) {
        return true;
    }
    let (Some(from_layer), Some(to_layer)) = (layer(from), layer(to)) else { return false };
    let crosses_families = family(from).zip(family(to)).is_some_and(|(from, to)| from != to);
    let is_forbidden = FORBIDDEN.iter().any(|(user, used)| from.starts_with(user) && to.starts_with(used));
    to_layer <= from_layer && !crosses_families && !is_forbidden
}

/// Returns the index of a crate's layer, or `None` if its directory belongs to no layer.
fn layer(directory: &Path) -> Option<usize> {
    if directory.as_os_str().is_empty() {
        return Some(LAYERS.len());
    }
    LAYERS.iter().position(|layer| layer.iter().any(|prefix| directory.starts_with(prefix)))
}

/// Returns the component family that a crate belongs to.
fn family(directory: &Path) -> Option<std::path::Component<'_>> {
    directory.strip_prefix("crates/components").ok()?.components().next()
}

#[cfg(test)]
mod checks {
    use super::*;

    #[test]
    fn dependencies_point_to_lower_layers() {
        for (from, to, expected) in [
            ("crates/framework/runtime", "crates/framework/component", true),
            ("", "crates/framework/runtime", true),
            ("crates/components/discovery", "crates/framework/component", true),
            ("crates/components/loki", "crates/components/loki/stages", true),
            ("crates/testing/conformance", "crates/framework/runtime", true),
            ("crates/framework/runtime", "crates/components/discovery", false),
            ("crates/components/discovery", "crates/components/prometheus", false),
            ("crates/components/discovery", "crates/framework/runtime", false),
            ("crates/tools/convert", "crates/framework/runtime", true),
            ("crates/app/admin", "crates/tools/convert", false),
            ("cluster", "crates/engines/scrape", false),
            ("crates/base/model", "crates/clients/net", false),
            ("", "crates/testing/testkit", false),
            ("crates/unknown", "crates/base/model", false),
        ] {
            assert_eq!(is_allowed(Path::new(from), Path::new(to)), expected, "{from} → {to}");
        }
    }

    #[test]
    fn workspace_follows_its_layers() {
        check().unwrap();
    }
}
