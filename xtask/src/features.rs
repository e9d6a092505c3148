//! Checks that the tests of each package, and the demo, build their dependencies with the same features as
//! the whole workspace. A single difference in a common crate recompiles everything that depends on it.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::{run, workspace};

/// The crate that unifies the features (.config/hakari.toml).
const HACK: &str = "workspace-hack";
/// Packages that do not depend on it: xtask is built before everything else, and macros are built for the
/// host.
const EXEMPT: &[&str] = &[HACK, "build_info", "syntax-derive", "xtask"];
/// The build of `cargo demo`.
const DEMO: &[&str] =
    &["--package=collector", "--no-default-features", "--features", HACK, "--edges=normal,build"];

/// Compares each build with that of the workspace.
///
/// # Errors
/// Names each build that differs, with the dependencies that it would recompile.
pub fn check() -> Result<()> {
    let workspace_features = dependency_features(&["--workspace"])?;

    let mut builds = vec![("cargo demo".to_owned(), dependency_features(DEMO)?)];
    for package in workspace::packages()?.iter().filter(|package| !EXEMPT.contains(&package.name.as_str())) {
        let features = dependency_features(&["--package", &package.name])?;
        builds.push((format!("cargo test -p {}", package.name), features));
    }

    let mut violations = Vec::new();
    for (command, features) in builds {
        let different = features.difference(&workspace_features);
        let names: Vec<&str> = different.filter_map(|line| line.split(' ').next()).collect();
        if !names.is_empty() {
            violations.push(format!("{command}: {}", names.join(", ")));
        }
    }

    ensure!(
        violations.is_empty(),
        "these commands build dependencies with other features than the workspace:\n  {}\n\
         Add `{HACK}` to the dev-dependencies of a new package, and run `cargo hakari generate` \
         (install it with `cargo install --locked cargo-hakari`).",
        violations.join("\n  ")
    );
    Ok(())
}

/// Returns a line with the name, version and features of each dependency of a build.
fn dependency_features(selection: &[&str]) -> Result<BTreeSet<String>> {
    let mut cargo = run::cargo();
    cargo.args([
        "tree",
        "--locked",
        "--target=x86_64-unknown-linux-gnu",
        "--prefix=none",
        "--format={p} {f}",
    ]);
    let tree = run::output(cargo.args(selection))?;

    // The root package is the only one whose features are meant to vary.
    let dependencies = tree.lines().filter(|line| !line.starts_with("collector "));
    Ok(dependencies.map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
