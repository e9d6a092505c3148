//! Checks that production code imports only from its own directory and from lower ones (see `src/lib.rs`).

use std::fs;
use std::path::{Path, PathBuf};

/// The directories of `src`, lowest first.
const DIRECTORIES: [&str; 6] = ["identity", "settings", "series", "fetch", "target", "engine"];
/// The files and directories that only tests compile.
const TEST_CODE: [&str; 3] = ["tests", "tests.rs", "testing.rs"];

fn production_files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries
        .filter(|path| !TEST_CODE.iter().any(|name| path.ends_with(name)))
        .flat_map(|path| if path.is_dir() { production_files(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|extension| extension == "rs"))
        .collect()
}

/// Returns the paths in `source` that pass through the crate root, but not into the directory of `file` or a
/// lower one. That includes every re-export of the root, which would hide its layer. `file` is relative to
/// `src`.
fn forbidden_paths<'a>(file: &Path, source: &'a str) -> Vec<&'a str> {
    let layer = DIRECTORIES.iter().position(|directory| file.starts_with(directory));
    let allowed = &DIRECTORIES[..=layer.unwrap_or_else(|| panic!("{} is in no layer", file.display()))];
    let depth = file.iter().count() - usize::from(file.ends_with("mod.rs"));
    let roots = ["crate::".to_owned(), "super::".repeat(depth)];

    // Clippy rejects items after the test module.
    let production = source.lines().take_while(|line| *line != "mod tests {");
    let code = production.filter(|line| !line.trim_start().starts_with("//"));
    let paths = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':'));

    let is_forbidden = |path: &&str| {
        let from_root = roots.iter().find_map(|root| path.strip_prefix(root));
        from_root.and_then(|rest| rest.split("::").next()).is_some_and(|first| !allowed.contains(&first))
    };
    paths.filter(is_forbidden).collect()
}

#[test]
fn no_module_imports_from_a_higher_layer() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");

    let mut violations = Vec::new();
    for path in production_files(&src).iter().filter(|path| **path != src.join("lib.rs")) {
        let file = path.strip_prefix(&src).unwrap();
        let source = fs::read_to_string(path).unwrap();
        violations
            .extend(forbidden_paths(file, &source).iter().map(|path| format!("{}: {path}", file.display())));
    }

    assert!(
        violations.is_empty(),
        "import from the item's directory, and move the item down if that is a higher layer:\n{}",
        violations.join("\n")
    );
}

#[test]
fn every_route_to_a_higher_layer_is_found() {
    for (file, source, expected) in [
        ("fetch/body.rs", "use crate::target::Target;", "crate::target::Target"),
        ("fetch/body.rs", "use crate::Target;", "crate::Target"),
        ("fetch/body.rs", "use crate::{series::Scratch, Target};", "crate::"),
        ("fetch/body.rs", "use crate::*;", "crate::"),
        ("fetch/body.rs", "fn f(_: &crate::engine::Engine) {}", "crate::engine::Engine"),
        ("fetch/body.rs", "use super::super::Target;", "super::super::Target"),
        ("fetch/mod.rs", "use super::target::Target;", "super::target::Target"),
    ] {
        assert_eq!(forbidden_paths(Path::new(file), source), [expected], "{source}");
    }
}

#[test]
fn lower_layers_comments_and_tests_are_allowed() {
    let source = "use crate::series::Scratch;\nuse super::pool;\n/// See [`crate::Engine`].\n\
                  pub(crate) fn f() {}\n#[cfg(test)]\nmod tests {\n    use crate::Engine;\n}\n";
    assert_eq!(forbidden_paths(Path::new("fetch/body.rs"), source), [""; 0]);
}
