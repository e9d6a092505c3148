//! `cargo xtask test`: installs what the selected tests need, runs them and prints the summary.

mod junit;
mod libtest;
mod needs;
mod nextest;
mod preflight;
mod progress;
mod selection;

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};

pub use self::selection::{Selection, Tier};
use crate::summary::{Outcome, Summary, TestResult};
use crate::{cross, e2e, fuzz, hosts, run, tools, windows, workspace};

const HELP: &str = "\
cargo xtask test [ARGS]                  the first tier: no root, no servers and no real-time deadlines
cargo xtask test --gate [ARGS]           the tests with real processes that .ci/run adds
cargo xtask test --full [AREA]… [ARGS]   all tests, or those of some areas

ARGS narrow the tier as in `cargo nextest list`, for example `-p delivery` or a part of a test's name.
";

/// The file under the target directory that `.ci/run` includes in its summary.
const RESULTS_FILE: &str = "test-results.tsv";

/// Runs the tests that `arguments` select.
///
/// # Errors
/// Fails if a prerequisite is missing, a download or the build fails, or a test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    let help = format!("{HELP}Areas: {}", selection::area_names());
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        println!("{help}");
        return Ok(());
    }

    let selection = Selection::parse(arguments)?;
    let mut summary = run_selected(&selection)?;
    ensure!(!summary.results.is_empty(), "no test of this tier matches the arguments\n\n{help}");

    // nextest does not run doctests, and Cargo does not understand nextest's filters.
    if selection.is_whole_tier() && selection.tier != Tier::Gate {
        // `--doc` overrides `doctest = false`, and rustdoc takes seconds to find that a crate has no test.
        let undocumented = workspace::packages()?.into_iter().filter(|package| !package.runs_doctests);
        let mut arguments = selection.cargo_arguments();
        arguments.extend(undocumented.map(|package| format!("--exclude={}", package.name)));

        summary.results.extend(run_doctests(&arguments)?);
    }

    if selection.is_everything() {
        let benchmarks = run::succeed(run::cargo().args(["build", "--workspace", "--benches"]));
        summary.results.push(step_result("build of the benchmarks", benchmarks));
        summary.results.push(step_result("build of the fuzz targets", fuzz::build().map(drop)));
        summary.results.push(run_kubernetes());
        summary.results.push(step_result("cargo xtask cross-check", cross::check(&[])));
        summary.results.push(step_result("cargo xtask windows", windows::run(&[])));
        summary.results.push(step_result("cargo xtask hosts", hosts::run(&[])));
    }

    summary.write(&run::target_dir().join(RESULTS_FILE))?;
    summary.report()
}

/// Installs the prerequisites and runs the selected tests, without doctests.
///
/// # Errors
/// Fails if a prerequisite is missing, or a download or the build fails. A failed test is part of the summary.
pub fn run_selected(selection: &Selection) -> Result<Summary> {
    preflight::check(selection)?;

    tools::install_test_runner()?;
    let listing = nextest::Listing::build(selection)?;

    let tests = listing.selected_tests();
    if tests.is_empty() {
        return Ok(Summary::default());
    }

    let mut needs = needs::of_tests(selection.tier, &tests);
    if selection.is_everything() {
        needs.extend(needs::of_other_platforms());
    }
    let environment = needs::provide(&needs)?;

    Ok(Summary { results: nextest::run(selection, &listing, environment)? })
}

fn run_kubernetes() -> TestResult {
    const NAME: &str = "cargo xtask e2e";

    match e2e::run(&["--check".to_owned()]) {
        Ok(()) => step_result(NAME, e2e::run(&[])),
        Err(_) => TestResult::new(Outcome::Skipped, NAME, "`cargo xtask e2e --check` names what is missing"),
    }
}

fn step_result(name: &str, result: Result<()>) -> TestResult {
    match result {
        Ok(()) => TestResult::new(Outcome::Passed, name, ""),
        Err(error) => TestResult::new(Outcome::Failed, name, &format!("{error:#}")),
    }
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
