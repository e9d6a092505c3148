//! Checks that there are no import cycles between the modules of the cluster crates.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Result, bail};

use crate::run;

const CRATES: [&str; 2] = ["cluster/src", "cluster/sharding/src"];
/// Tests may import anything, and `ownership` is one state machine split over several files.
const EXEMPT: [&str; 3] = ["tests", "sim", "ownership"];

/// A module path from the crate root.
type Path = Vec<String>;
/// What each module imports.
type Imports = BTreeMap<Path, Vec<Path>>;

/// Checks for import cycles.
///
/// # Errors
///
/// Lists the modules that are part of a cycle.
pub fn check() -> Result<()> {
    for dir in CRATES {
        let root = run::root().join(dir);
        let mut imports = Imports::new();
        for file in run::output(Command::new("git").current_dir(&root).args(["ls-files", "*.rs"]))?.lines() {
            let names = file.trim_end_matches(".rs").split('/').filter(|name| !["mod", "lib"].contains(name));
            let module: Path = names.map(str::to_owned).collect();
            let exempt = module.iter().any(|name| EXEMPT.contains(&&**name));
            let source = if exempt {
                String::new()
            } else {
                std::fs::read_to_string(root.join(file)).unwrap_or_default()
            };
            imports.insert(module.clone(), parse_imports(&module, &source));
        }
        let cyclic = modules_in_cycles(&imports);
        if !cyclic.is_empty() {
            bail!("{dir}: import cycle; move the shared items to a lower module: {}", cyclic.join(", "));
        }
    }
    Ok(())
}

/// The paths of the `use` declarations at the top level of a file.
fn parse_imports(module: &Path, source: &str) -> Vec<Path> {
    let starts = ["\nuse ", "\npub use ", "\npub(crate) use ", "\npub(super) use "];
    let trees = starts.iter().flat_map(|start| source.split(start).skip(1));
    let mut paths = Vec::new();
    for tree in trees.filter_map(|rest| rest.split_inclusive(';').next()) {
        let mut prefixes = vec![module.clone()];
        for token in tree.split_inclusive(['{', '}', ',', ';']) {
            let (names, end) = token.split_at(token.len() - 1);
            let path = join_path(prefixes.last().cloned().unwrap_or_default(), names);
            match end {
                "{" => prefixes.push(path),
                _ if names.trim().is_empty() => {}
                _ => paths.push(path),
            }
            if end == "}" {
                prefixes.pop();
            }
        }
    }
    paths
}

fn join_path(mut path: Path, names: &str) -> Path {
    for name in names.split("::").filter_map(|name| name.split_whitespace().next()) {
        match name {
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            name => path.push(name.to_owned()),
        }
    }
    path
}

/// Resolves a path to its defining module, following re-exports. Returns `None` for the crate root and other
/// crates.
fn defining_module<'a>(imports: &'a Imports, path: &Path) -> Option<&'a Path> {
    let (module, uses) = (1..=path.len()).rev().find_map(|length| imports.get_key_value(&path[..length]))?;
    let export = uses.iter().find(|used| *used != path && used.last() == path.get(module.len()));
    export.map_or(Some(module), |export| defining_module(imports, export))
}

fn modules_in_cycles(imports: &Imports) -> Vec<String> {
    let dependencies_of = |module: &Path| -> Vec<&Path> {
        imports[module]
            .iter()
            .filter_map(|path| defining_module(imports, path))
            .filter(|imported| *imported != module)
            .collect()
    };
    let reaches_itself = |module: &&Path| {
        let mut seen = BTreeSet::new();
        let mut stack = dependencies_of(module);
        while let Some(reached) = stack.pop() {
            if seen.insert(reached) {
                stack.extend(dependencies_of(reached));
            }
        }
        seen.contains(module)
    };
    imports.keys().filter(reaches_itself).map(|module| module.join("::")).collect()
}

#[cfg(test)]
mod checks {
    use super::*;

    fn cyclic(last: &str) -> Vec<String> {
        let files = [
            ("a", "\npub use b::B;"),
            ("a::b", "\nuse std::fmt;"),
            ("a::c", "\nuse super::{B, d::{self, D}};"),
            ("a::d", last),
        ];
        let file = |(name, source)| {
            (join_path(Path::new(), name), parse_imports(&join_path(Path::new(), name), source))
        };
        modules_in_cycles(&files.map(file).into())
    }

    #[test]
    fn detects_cycles_and_follows_re_exports() {
        assert!(cyclic("\nuse crate::a::B;").is_empty());
        assert_eq!(cyclic("\nuse crate::{\n    a::c::C,\n};"), ["a::c", "a::d"]);
    }

    #[test]
    fn cluster_crates_have_no_import_cycles() {
        check().unwrap();
    }
}
