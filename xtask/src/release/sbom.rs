//! Writes a CycloneDX software bill of materials for the crates in the binaries.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::crates::Crate;

pub fn write(crates: &[Crate], path: &Path) -> Result<()> {
    Ok(std::fs::write(path, format!("{:#}\n", convert(crates)?))?)
}

fn convert(crates: &[Crate]) -> Result<Value> {
    let mut components = BTreeMap::new();
    let mut dependencies: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut ancestors: Vec<String> = Vec::new();
    for linked in crates {
        let (reference, component) = describe(linked);
        ancestors.truncate(linked.depth);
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

/// Returns the unique reference and the CycloneDX component.
fn describe(Crate { name, version, license, in_workspace, .. }: &Crate) -> (String, Value) {
    let mut component = json!({"type": "library", "name": name, "version": version});
    // A package URL would make scanners confuse a workspace crate with its namesake on crates.io.
    let reference = if *in_workspace {
        format!("workspace:{name}@{version}")
    } else {
        let url = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"));
        component["purl"] = json!(url);
        url
    };
    component["bom-ref"] = json!(reference);
    if !license.is_empty() {
        component["licenses"] = json!([{"expression": license}]);
    }
    (reference, component)
}

#[cfg(test)]
mod tests {
    use super::super::crates::parse;
    use super::*;

    #[test]
    fn tree_becomes_components_and_dependencies() {
        let tree = "0|app v1.0.0 (/src)|MIT|\n1|net v1.0.0 (/src/net)|MIT|\n2|z v2.0.0+c|MIT/ISC|\n\
                    1|z v2.0.0+c|MIT/ISC| (*)\n\n0|app v1.0.0 (/src)|MIT|\n";
        let document = convert(&parse(tree).unwrap()).unwrap();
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
