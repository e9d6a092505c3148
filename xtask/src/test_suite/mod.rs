//! `cargo xtask test`: installs the test runner and Debian's servers, runs the tests and prints the summary.

mod junit;
mod libtest;
mod nextest;

use std::process::Stdio;

use anyhow::{Context as _, Result};

use crate::summary::{Outcome, Summary, TestResult};
use crate::{debian, run, tools};

/// The file under the target directory that `.ci/run` includes in its summary.
const RESULTS_FILE: &str = "test-results.tsv";

/// Runs all tests, or those that `arguments` select as they do for `cargo nextest list`.
///
/// # Errors
/// Fails if a download or the build fails, or a test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    let mut selection = arguments.to_vec();
    if !arguments.iter().any(|argument| argument.starts_with("-p") || argument.starts_with("--package")) {
        selection.insert(0, "--workspace".to_owned());
    }
    let mut summary = run_selected(&selection)?;

    // nextest does not run doctests, and Cargo does not understand nextest's filters.
    if arguments.iter().all(|argument| argument == "--locked") {
        summary.results.extend(run_doctests(&selection)?);
    }

    summary.write(&run::target_dir().join(RESULTS_FILE))?;
    summary.report()
}

/// Installs the prerequisites and runs the selected tests, without doctests.
///
/// # Errors
/// Fails if a download or the build fails. A failed test is part of the summary.
pub fn run_selected(selection: &[String]) -> Result<Summary> {
    tools::install_test_runner()?;
    let debian_root = debian::fetch(debian::TEST_PACKAGES)?;

    Ok(Summary { results: nextest::run(selection, &debian_root)? })
}

/// Runs the doctests of the packages that `selection` selects.
///
/// # Errors
/// Fails if Cargo cannot be started. A failed test is a result.
pub fn run_doctests(selection: &[String]) -> Result<Vec<TestResult>> {
    let mut cargo = run::cargo();
    cargo.args(["test", "--doc", "--no-fail-fast"]).args(selection).stderr(Stdio::inherit());
    let output = cargo.output().context("failed to start Cargo")?;

    let text = String::from_utf8_lossy(&output.stdout);
    let mut results = libtest::results("doctest", &text);
    if !output.status.success() {
        print!("{text}");
        if results.iter().all(|result| result.outcome != Outcome::Failed) {
            results.push(TestResult::new(Outcome::Failed, "cargo test --doc", &output.status.to_string()));
        }
    }
    Ok(results)
}
