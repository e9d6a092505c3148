//! `cargo xtask changed`: lints and tests the packages that a change affects.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::test_suite::{Selection, Tier};
use crate::workspace::{self, Package};
use crate::{run, test_suite};

const HELP: &str = "\
cargo xtask changed [COMMIT]

Checks the formatting, runs Clippy and runs the first tier of the packages that the changes since COMMIT affect.
The default is the last commit that the upstream branch contains, or HEAD if there is no upstream branch.
";

/// Files that affect every package.
const WORKSPACE_FILES: &[&str] = &["Cargo.toml", "Cargo.lock", "clippy.toml", ".cargo", ".config"];

/// Runs the checks.
///
/// # Errors
/// Fails if the commit is unknown, or a check or test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    let base = match arguments {
        [] => default_base(),
        [flag] if flag == "--help" || flag == "-h" => {
            print!("{HELP}");
            return Ok(());
        }
        [commit] if !commit.starts_with('-') => commit.clone(),
        _ => bail!("unexpected arguments\n\n{HELP}"),
    };

    let files = changed_files(&base)?;
    let packages = workspace::packages()?;
    let affected = affected_packages(&packages, &files);
    if affected.is_empty() {
        println!("nothing has changed since {base}");
        return Ok(());
    }
    println!("packages affected since {base}: {}", Vec::from_iter(affected.iter().copied()).join(", "));

    run::succeed(run::cargo().args(["fmt", "--all", "--check"])).context("run `cargo fmt --all`")?;

    let mut clippy = run::cargo();
    clippy.args(["clippy", "--all-targets"]).args(package_flags(affected.iter().copied()));
    run::succeed(clippy.args(["--", "-D", "warnings"]))?;

    test(&packages, &affected)
}

fn test(packages: &[Package], affected: &BTreeSet<&str>) -> Result<()> {
    let mut arguments = package_flags(affected.iter().copied());
    let tested = packages.iter().filter(|package| affected.contains(package.name.as_str()));
    arguments.extend(test_suite::first_tier_targets(tested));

    let mut summary = test_suite::run_selected(&Selection { tier: Tier::First, arguments })?;

    let documented = packages.iter().filter(|package| package.runs_doctests);
    let documented = documented.map(|package| package.name.as_str()).filter(|name| affected.contains(name));
    let selection = package_flags(documented);
    if !selection.is_empty() {
        summary.results.extend(test_suite::run_doctests(&selection)?);
    }

    summary.report()
}

fn package_flags<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names.map(|name| format!("--package={name}")).collect()
}

fn git(arguments: &[&str]) -> Result<String> {
    run::output(Command::new("git").current_dir(run::root()).args(arguments))
}

fn default_base() -> String {
    let merge_base = git(&["merge-base", "HEAD", "@{upstream}"]);
    merge_base.map_or_else(|_| "HEAD".to_owned(), |commit| commit.trim().to_owned())
}

/// Returns the files that differ from a commit, including uncommitted and new ones.
fn changed_files(base: &str) -> Result<Vec<PathBuf>> {
    // A moved file also affects the package that it has left.
    let modified = git(&["diff", "--name-only", "--no-renames", "-z", base, "--"])?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;

    Ok(modified.split_terminator('\0').chain(untracked.split_terminator('\0')).map(PathBuf::from).collect())
}

fn any_under(files: &[PathBuf], prefixes: &[&str]) -> bool {
    files.iter().any(|file| prefixes.iter().any(|prefix| file.starts_with(Path::new(prefix))))
}

/// Returns the packages that contain a changed file, and those whose code or tests depend on them.
fn affected_packages<'a>(packages: &'a [Package], files: &[PathBuf]) -> BTreeSet<&'a str> {
    if any_under(files, WORKSPACE_FILES) {
        return packages.iter().map(|package| package.name.as_str()).collect();
    }

    let owners = files.iter().filter_map(|file| workspace::owner(packages, file));
    let mut pending: Vec<&Package> = owners.collect();
    let mut rebuilt = BTreeSet::new();
    while let Some(changed) = pending.pop() {
        if rebuilt.insert(changed.name.as_str()) {
            pending.extend(packages.iter().filter(|package| package.dependencies.contains(&changed.name)));
        }
    }

    // A dev-dependency affects the tests of a package, but not the users of that package.
    let is_affected = |package: &&Package| {
        rebuilt.contains(package.name.as_str())
            || package.dev_dependencies.iter().any(|name| rebuilt.contains(name.as_str()))
    };
    packages.iter().filter(is_affected).map(|package| package.name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, directory: &str, dependencies: &str, dev_dependencies: &str) -> Package {
        Package {
            name: name.to_owned(),
            directory: directory.into(),
            dependencies: dependencies.split_whitespace().map(str::to_owned).collect(),
            dev_dependencies: dev_dependencies.split_whitespace().map(str::to_owned).collect(),
            ..Package::default()
        }
    }

    #[test]
    fn change_affects_its_package_and_the_dependents() {
        let packages = [
            package("collector", "", "cluster scrape", ""),
            package("cluster", "cluster", "sharding", ""),
            package("sharding", "cluster/sharding", "", ""),
            package("scrape", "crates/scrape", "", "testkit"),
            package("testkit", "crates/testkit", "", ""),
        ];

        for (file, expected) in [
            ("cluster/sharding/src/ring.rs", "cluster collector sharding"),
            ("cluster/Cargo.toml", "cluster collector"),
            ("crates/testkit/src/lib.rs", "scrape testkit"),
            ("docs/README.md", "collector"),
            ("Cargo.lock", "cluster collector scrape sharding testkit"),
        ] {
            let affected = affected_packages(&packages, &[PathBuf::from(file)]);
            assert_eq!(Vec::from_iter(affected).join(" "), expected, "{file}");
        }
        assert!(affected_packages(&packages, &[]).is_empty());
    }
}
