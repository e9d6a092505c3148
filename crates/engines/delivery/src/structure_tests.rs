//! Checks that the modules of this crate have no import cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Returns the top-level modules that the production code at `path` imports.
fn imports(path: &Path) -> BTreeSet<String> {
    let name = path.file_stem().unwrap().to_str().unwrap();
    if name.ends_with("tests") || name == "simulation" {
        return BTreeSet::new();
    }
    if path.is_dir() {
        return path.read_dir().unwrap().flat_map(|entry| imports(&entry.unwrap().path())).collect();
    }

    let text = std::fs::read_to_string(path).unwrap();
    let production = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = production.lines().filter(|line| !line.trim_start().starts_with("//"));
    let paths =
        lines.flat_map(|line| line.split("crate::").skip(1)).filter(|path| !path.contains("::tests::"));
    paths.filter_map(|path| path.split([':', ';']).next()).map(str::to_owned).collect()
}

#[test]
fn modules_have_no_import_cycle() {
    let mut remaining = BTreeMap::new();
    for entry in Path::new(env!("CARGO_MANIFEST_DIR")).join("src").read_dir().unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let mut imported = imports(&path);
        imported.remove(&name);
        remaining.insert(name, imported);
    }
    assert!(remaining["shards"].contains("queue"));

    // A re-export of the crate root, or a group of modules, would hide an import from the search below.
    for imported in remaining.values().flatten() {
        assert!(remaining.contains_key(imported), "import `crate::{imported}` from its module");
    }

    while !remaining.is_empty() {
        let is_leaf = |imported: &BTreeSet<String>| imported.iter().all(|name| !remaining.contains_key(name));
        let leaf = remaining.iter().find(|(_, imported)| is_leaf(imported)).map(|(name, _)| name.clone());
        let leaf = leaf.unwrap_or_else(|| panic!("these modules contain a cycle: {remaining:#?}"));
        remaining.remove(&leaf);
    }
}
