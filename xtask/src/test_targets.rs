//! Checks that no test is in a package whose manifest disables it. Packages without unit tests or doctests
//! disable them to save build time, and Cargo would silently ignore a test that is added later.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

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
        if (is_untested_binary || !package.runs_unit_tests) && has_unit_test(&source) {
            violations.push(format!("{}: remove `test = false` from {}", file.display(), manifest.display()));
        }
        if !package.runs_doctests && has_doctest(&source) {
            violations.push(format!(
                "{}: remove `doctest = false` from {}",
                file.display(),
                manifest.display()
            ));
        }
    }

    ensure!(violations.is_empty(), "tests that never run:\n  {}", violations.join("\n  "));
    Ok(())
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
    fn every_test_of_the_workspace_runs() {
        check().unwrap();
    }
}
