//! Checks that workspace crates depend only on lower layers (docs/development/architecture.md). A crate without a layer,
//! or an upward or sideways dependency, is an error.

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::run;

/// The crates of each layer, lowest first, and their allowed dependencies.
const LAYERS: &[Layer] = &[
    Layer { crates: &["syntax-derive", "allocator", "clock", "commit", "metrics", "sharding"], uses: &[] },
    Layer { crates: &["proto", "model", "syntax"], uses: &["syntax-derive"] },
    Layer { crates: &["otlp"], uses: &["proto", "model"] },
    Layer { crates: &["ottl"], uses: &["proto", "model", "syntax", "otlp"] },
    Layer { crates: &["exposition"], uses: &["proto", "model"] },
    Layer { crates: &["cluster"], uses: &["sharding", "syntax"] },
    Layer { crates: &["net", "watch"], uses: &["proto", "model", "syntax"] },
    Layer {
        crates: &["scrape", "delivery", "loadtest"],
        uses: &["proto", "model", "syntax", "exposition", "net", "cluster"],
    },
    Layer { crates: &["tail"], uses: &["model"] },
    Layer { crates: &["docker", "kafka"], uses: &["net", "syntax"] },
    Layer { crates: &["kubernetes"], uses: &["model", "syntax", "net"] },
    Layer { crates: &["remote_write"], uses: &["model", "delivery"] },
    Layer { crates: &["component"], uses: &["proto", "model", "syntax", "exposition", "metrics"] },
    Layer {
        crates: &["endpoints"],
        uses: &["metrics", "model", "syntax", "net", "cluster", "delivery", "component"],
    },
    Layer {
        crates: &["mirror"],
        uses: &["cluster", "component", "kubernetes", "metrics", "model", "net", "syntax"],
    },
    Layer { crates: &["stages"], uses: &["component", "metrics", "model", "syntax"] },
    Layer { crates: &["target_lists"], uses: &["component", "model", "net", "syntax"] },
    Layer { crates: &["runtime"], uses: &["component", "model", "otlp", "syntax", "watch"] },
    Layer { crates: &["e2e"], uses: &["proto"] },
    Layer { crates: &["testkit"], uses: &["model", "otlp", "proto"] },
    Layer { crates: &["contract"], uses: &["component", "model", "otlp", "runtime", "syntax", "testkit"] },
];

/// Component families (`components/*`) must not depend on these crates or on each other.
const NOT_FOR_FAMILIES: &[&str] = &["runtime", "loadtest", "testkit", "contract"];

/// The product may depend on any crate. `xtask` depends on no workspace crate.
const PRODUCT: &str = "collector";
const CHORES: &str = "xtask";

struct Layer {
    crates: &'static [&'static str],
    uses: &'static [&'static str],
}

/// Checks every normal and build dependency between members.
///
/// # Errors
///
/// Lists each forbidden dependency.
pub fn check() -> Result<()> {
    let metadata =
        run::output(run::cargo().args(["metadata", "--format-version", "1", "--no-deps", "--locked"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let packages = metadata["packages"].as_array().context("cargo metadata names no packages")?;
    let names: Vec<&str> = packages.iter().filter_map(|package| package["name"].as_str()).collect();
    let mut wrong = Vec::new();
    for package in packages {
        let from = package["name"].as_str().unwrap_or_default();
        let dependencies = package["dependencies"].as_array().map_or(&[][..], Vec::as_slice);
        for dependency in dependencies.iter().filter(|dependency| dependency["kind"] != "dev") {
            let to = dependency["name"].as_str().unwrap_or_default();
            if names.contains(&to) && !allowed(from, to) {
                wrong.push(format!("{from} → {to}"));
            }
        }
    }
    if wrong.is_empty() {
        return Ok(());
    }
    bail!("arrows that docs/development/architecture.md does not allow:\n  {}", wrong.join("\n  "))
}

fn allowed(from: &str, to: &str) -> bool {
    if from == PRODUCT {
        return to != CHORES;
    }
    if is_family(from) {
        return !is_family(to) && !NOT_FOR_FAMILIES.contains(&to) && to != CHORES && to != PRODUCT;
    }
    LAYERS.iter().any(|layer| layer.crates.contains(&from) && layer.uses.contains(&to))
}

/// Recognises a crate in `components/*` by its name.
fn is_family(name: &str) -> bool {
    name.ends_with("-components")
}

#[cfg(test)]
mod checks {
    use super::*;

    #[test]
    fn arrows_point_down_only() {
        assert!(allowed("runtime", "component"));
        assert!(allowed("collector", "runtime"));
        assert!(!allowed("runtime", "discovery-components"));
        assert!(allowed("discovery-components", "component"));
        assert!(!allowed("discovery-components", "prometheus-components"));
        assert!(!allowed("discovery-components", "runtime"));
        assert!(!allowed("model", "syntax"));
        assert!(!allowed("unknown", "model"));
    }

    #[test]
    fn the_workspace_keeps_its_arrows() {
        check().unwrap();
    }
}
