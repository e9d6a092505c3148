//! Writes a CycloneDX software bill of materials for the crates in the binaries.
//!
//! The input is `cargo tree`, because `Cargo.lock` and `cargo metadata` also include the crates of tests,
//! disabled features and other platforms.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::options::Arch;
use crate::run;

pub fn write(architectures: &[Arch], path: &Path) -> Result<()> {
    let mut tree = run::cargo();
    tree.args(["tree", "--locked", "--package", "collector", "--edges", "normal,no-proc-macro"]);
    tree.args(["--color", "never", "--prefix", "depth", "--format", "|{p}|{l}|"]);
    for arch in architectures {
        tree.args(["--target", arch.target]);
    }
    let document = convert(&run::output(&mut tree)?)?;
    Ok(std::fs::write(path, format!("{document:#}\n"))?)
}

/// Converts lines such as `2|bytes v1.12.0|MIT|`. A workspace crate has its path after the version.
fn convert(tree: &str) -> Result<Value> {
    let mut components = BTreeMap::new();
    let mut dependencies: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut ancestors: Vec<String> = Vec::new();
    for line in tree.lines().filter(|line| !line.is_empty()) {
        let (depth, reference, component) =
            parse_line(line).with_context(|| format!("unexpected output of cargo tree: {line}"))?;
        ancestors.truncate(depth);
        if let Some(parent) = ancestors.last() {
            dependencies.entry(parent.clone()).or_default().insert(reference.clone());
        }
        dependencies.entry(reference.clone()).or_default();
        components.insert(reference.clone(), component);
        ancestors.push(reference);
    }
    let root = ancestors.first().and_then(|root| components.remove(root));
    let mut root = root.context("cargo tree printed no packages")?;
    root["type"] = json!("application");
    let dependencies: Vec<Value> =
        dependencies.iter().map(|(user, used)| json!({"ref": user, "dependsOn": used})).collect();
    // The optional serial number and timestamp are omitted, so that the document is reproducible.
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": root},
        "components": components.into_values().collect::<Vec<_>>(),
        "dependencies": dependencies,
    }))
}

/// Returns the depth, the unique reference and the CycloneDX component.
fn parse_line(line: &str) -> Option<(usize, String, Value)> {
    let mut fields = line.split('|');
    let (depth, package, license) = (fields.next()?.parse().ok()?, fields.next()?, fields.next()?);
    let mut words = package.split(' ');
    let (name, version) = (words.next()?, words.next()?.strip_prefix('v')?);
    let mut component = json!({"type": "library", "name": name, "version": version});
    // A package URL would make scanners confuse a workspace crate with its namesake on crates.io.
    let reference = if words.next().is_some() {
        format!("workspace:{name}@{version}")
    } else {
        let url = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"));
        component["purl"] = json!(url);
        url
    };
    component["bom-ref"] = json!(reference);
    if !license.is_empty() {
        // Older crates separate alternatives with a slash, which is not valid SPDX.
        let expression = license.split('/').map(str::trim).collect::<Vec<_>>().join(" OR ");
        component["licenses"] = json!([{"expression": expression}]);
    }
    Some((depth, reference, component))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tree_becomes_components_and_dependencies() {
        let tree = "0|app v1.0.0 (/src)|MIT|\n1|net v1.0.0 (/src/net)|MIT|\n2|z v2.0.0+c|MIT/ISC|\n\
                    1|z v2.0.0+c|MIT/ISC| (*)\n\n0|app v1.0.0 (/src)|MIT|\n";
        let document = convert(tree).unwrap();
        let z = "pkg:cargo/z@2.0.0%2Bc";
        assert_eq!(document["metadata"]["component"]["name"], "app");
        assert_eq!(document["components"][0]["purl"], z);
        assert_eq!(document["components"][0]["licenses"][0]["expression"], "MIT OR ISC");
        assert_eq!(document["components"][1].get("purl"), None);
        assert_eq!(
            document["dependencies"],
            json!([
                {"ref": z, "dependsOn": []},
                {"ref": "workspace:app@1.0.0", "dependsOn": [z, "workspace:net@1.0.0"]},
                {"ref": "workspace:net@1.0.0", "dependsOn": [z]},
            ])
        );
    }
}
