//! The packages of the workspace, as `cargo metadata` describes them.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::run;

/// A member of the workspace.
#[derive(Debug, Default)]
pub struct Package {
    pub name: String,
    /// Relative to the workspace's root.
    pub directory: PathBuf,
    /// The members that its code uses.
    pub dependencies: Vec<String>,
    /// The members that only its tests and benchmarks use.
    pub dev_dependencies: Vec<String>,
    /// Whether Cargo runs the unit tests of its library.
    pub tests_library: bool,
    /// The names of the binaries whose unit tests Cargo runs.
    pub tested_binaries: Vec<String>,
    /// The names of its test binaries.
    pub integration_tests: Vec<String>,
    /// The files and directories of the binaries whose unit tests are disabled.
    pub untested_binaries: Vec<PathBuf>,
    /// Whether Cargo runs its doctests.
    pub runs_doctests: bool,
}

/// Returns all members.
///
/// # Errors
/// Fails if a manifest is invalid or `Cargo.lock` is out of date.
pub fn packages() -> Result<Vec<Package>> {
    let arguments = ["metadata", "--format-version", "1", "--no-deps", "--locked"];
    let metadata: Value = serde_json::from_str(&run::output(run::cargo().args(arguments))?)?;

    let root = metadata["workspace_root"].as_str().context("cargo metadata has no workspace root")?;
    items(&metadata["packages"]).map(|package| Package::parse(package, Path::new(root))).collect()
}

/// Returns the package that contains a file. Files outside of all other packages belong to the root package.
pub fn owner<'a>(packages: &'a [Package], file: &Path) -> Option<&'a Package> {
    let containing = packages.iter().filter(|package| file.starts_with(&package.directory));
    containing.max_by_key(|package| package.directory.components().count())
}

impl Package {
    fn parse(package: &Value, root: &Path) -> Result<Self> {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap_or_default());
        let mut parsed = Self {
            name: name(package),
            directory: manifest.strip_prefix(root)?.parent().unwrap_or(Path::new("")).to_owned(),
            ..Self::default()
        };

        for dependency in items(&package["dependencies"]).filter(|dependency| dependency["path"].is_string())
        {
            if dependency["kind"] == "dev" {
                parsed.dev_dependencies.push(name(dependency));
            } else {
                parsed.dependencies.push(name(dependency));
            }
        }

        for target in items(&package["targets"]) {
            match target["kind"][0].as_str().filter(|_| target["test"] == true) {
                Some("lib" | "proc-macro") => parsed.tests_library = true,
                Some("bin") => parsed.tested_binaries.push(name(target)),
                Some("test") => parsed.integration_tests.push(name(target)),
                _ => {}
            }
            parsed.runs_doctests |= target["doctest"] == true;

            if target["kind"][0] == "bin" && target["test"] == false {
                let main = Path::new(target["src_path"].as_str().unwrap_or_default()).strip_prefix(root)?;
                let own_directory = main.parent().filter(|directory| directory.ends_with(name(target)));
                parsed.untested_binaries.push(own_directory.unwrap_or(main).to_owned());
            }
        }
        Ok(parsed)
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn name(object: &Value) -> String {
    object["name"].as_str().unwrap_or_default().to_owned()
}
