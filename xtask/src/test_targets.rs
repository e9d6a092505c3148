//! Checks that no test is in a package whose manifest disables it. Packages without unit tests or doctests
//! disable them to save build time, and Cargo would silently ignore a test that is added later.
//! It also checks that the name of a production module does not move its tests out of the first tier.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::test_suite::TIER_DIRECTORIES;
use crate::{run, workspace};

/// The first word after a fence that Rustdoc runs or compiles.
const RUST_FENCES: &[&str] = &["", "rust", "no_run", "should_panic", "compile_fail"];

/// Checks the sources of every package.
///
/// # Errors
/// Lists each file whose tests never run.
pub fn check() -> Result<()> {
    let packages = workspace::packages()?;
    let files = run::output(Command::new("git").current_dir(run::root()).args(["ls-files", "*.rs"]))?;

    let mut violations = Vec::new();
    for file in files.lines().map(Path::new) {
        let Some(package) = workspace::owner(&packages, file) else { continue };
        if !file.starts_with(package.directory.join("src")) {
            continue;
        }
        // A file may be deleted and not yet committed.
        let Ok(source) = std::fs::read_to_string(run::root().join(file)) else { continue };

        let manifest = package.directory.join("Cargo.toml");
        let is_untested_binary = package.untested_binaries.iter().any(|path| file.starts_with(path));
        let runs_unit_tests = package.tests_library || !package.tested_binaries.is_empty();
        if (is_untested_binary || !runs_unit_tests) && has_unit_test(&source) {
            violations.push(format!("{}: remove `test = false` from {}", file.display(), manifest.display()));
        }
        if !package.runs_doctests && has_doctest(&source) {
            violations.push(format!(
                "{}: remove `doctest = false` from {}",
                file.display(),
                manifest.display()
            ));
        }
        if is_in_tier_by_accident(file.strip_prefix(&package.directory)?, &source) {
            violations.push(format!("{}: rename the module, whose name selects a tier", file.display()));
        }
    }

    ensure!(violations.is_empty(), "tests that do not run in the first tier:\n  {}", violations.join("\n  "));
    Ok(())
}

/// Returns whether a file has production code with tests, and a path that selects a tier.
fn is_in_tier_by_accident(file: &Path, source: &str) -> bool {
    let module = file.with_extension("");
    let selects_tier = module.iter().any(|name| TIER_DIRECTORIES.iter().any(|tier| name == *tier));

    selects_tier && source.lines().any(|line| line == "#[cfg(test)]")
}

fn has_unit_test(source: &str) -> bool {
    source.lines().map(str::trim_start).any(|line| line == "#[test]" || line.starts_with("#[tokio::test"))
}

fn has_doctest(source: &str) -> bool {
    let comments = source
        .lines()
        .map(str::trim_start)
        .filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let fences = comments.filter_map(|comment| comment.trim().strip_prefix("```"));

    // Every other fence closes a block.
    fences.step_by(2).any(|info| RUST_FENCES.contains(&info.split(',').next().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rust_blocks_are_doctests() {
        assert!(has_doctest("/// ```\n/// run();\n/// ```\n"));
        assert!(!has_doctest("//! ```text\n//! a diagram\n//! ```\n"));
        assert!(has_doctest("/// ```text\n/// ```\n    /// ```no_run\n    /// ```\n"));
    }

    #[test]
    fn only_test_modules_may_be_named_after_a_tier() {
        let production = "fn detect() {}\n\n#[cfg(test)]\nmod tests {}\n";

        assert!(is_in_tier_by_accident(Path::new("src/system.rs"), production));
        assert!(is_in_tier_by_accident(Path::new("src/scenarios/drain.rs"), production));
        assert!(!is_in_tier_by_accident(Path::new("src/file_system.rs"), production));
        assert!(!is_in_tier_by_accident(Path::new("src/system/mod.rs"), "#[test]\nfn attaches() {}\n"));
    }

    #[test]
    fn every_test_of_the_workspace_runs() {
        check().unwrap();
    }
}
