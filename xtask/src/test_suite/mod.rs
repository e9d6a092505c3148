//! `cargo xtask test`: installs what the selected tests need, runs them and prints the summary.

mod full;
mod junit;
mod libtest;
mod needs;
mod nextest;
mod preflight;
mod progress;
mod selection;

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};

pub use self::full::describe_record;
use self::selection::Request;
pub use self::selection::{Selection, TIER_DIRECTORIES, Tier, first_tier_targets};
use crate::summary::{Outcome, Summary, TestResult};
use crate::{run, tools, workspace};

const HELP: &str = "\
cargo xtask test [ARGS]            the first tier: no root, no servers and no real-time deadlines
cargo xtask test --gate [ARGS]     the tests in directories named `scenarios`, which .ci/run adds
cargo xtask test --full [NAME]…    the suites that have not passed on this commit
    --list                         print these suites, and which of them have passed
    --again                        also run those that have passed
cargo xtask test --full -- ARGS    tests of any tier, without a record

NAME is a suite such as `system/delivery`, or a part of one between slashes, such as `system` or `delivery`.
ARGS select tests as in `cargo nextest list`, for example `-p delivery` or a part of a test's name.";

/// The file under the target directory that `.ci/run` includes in its summary.
const RESULTS_FILE: &str = "test-results.tsv";

/// Runs the tests that `arguments` select.
///
/// # Errors
/// Fails if a prerequisite is missing, a download or the build fails, or a test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        println!("{HELP}");
        return Ok(());
    }

    let selection = match Request::parse(arguments)? {
        Request::Suites(options) => return full::run(&options),
        Request::Tests(selection) => selection,
    };

    let mut summary = run_selected(&selection)?;
    ensure!(!summary.results.is_empty(), "no test of this tier matches the arguments\n\n{HELP}");

    // nextest does not run doctests, and Cargo does not understand nextest's filters.
    if selection.tier == Tier::First && selection.is_whole_tier() {
        summary.results.extend(run_all_doctests()?);
    }

    summary.write(&run::target_dir().join(RESULTS_FILE))?;
    summary.report()
}

/// Installs the prerequisites and runs the selected tests, without doctests.
///
/// # Errors
/// Fails if a prerequisite is missing, or a download or the build fails. A failed test is part of the summary.
pub fn run_selected(selection: &Selection) -> Result<Summary> {
    let tests = list(selection)?;
    if tests.is_empty() {
        return Ok(Summary::default());
    }

    let installed = needs::provide(&needs::of_tests(&tests))?;
    Ok(Summary { results: nextest::run(selection, &tests, &installed)? })
}

/// Builds the selected tests, and returns their names.
fn list(selection: &Selection) -> Result<Vec<String>> {
    preflight::check(selection)?;
    tools::install_test_runner()?;

    nextest::list(selection)
}

fn run_all_doctests() -> Result<Vec<TestResult>> {
    // `--doc` overrides `doctest = false`, and rustdoc takes seconds to find that a crate has no test.
    let undocumented = workspace::packages()?.into_iter().filter(|package| !package.runs_doctests);
    let mut arguments = vec!["--workspace".to_owned()];
    arguments.extend(undocumented.map(|package| format!("--exclude={}", package.name)));

    run_doctests(&arguments)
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
