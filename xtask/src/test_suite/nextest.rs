//! Runs tests with cargo-nextest, and accounts for every selected test, including those that did not run.

use std::collections::HashSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::needs::Installed;
use super::{Selection, junit, progress};
use crate::summary::{Outcome, TestResult};
use crate::{run, supervisor, tools, workspace};

const PROGRESS_PERIOD: Duration = Duration::from_secs(10);

/// Builds the selected tests, and returns the binary and the name of each, separated by a space.
///
/// # Errors
/// Fails if the build fails or nextest rejects the selection.
pub fn list(selection: &Selection) -> Result<Vec<String>> {
    let mut nextest = run::cargo_like(tools::locate(tools::NEXTEST)?);
    nextest.args(["nextest", "list", "--message-format=json"]).stderr(Stdio::inherit());
    select(&mut nextest, selection)?;

    let output = nextest.output().context("failed to start cargo-nextest")?;
    ensure!(output.status.success(), "cannot build or list the tests; see the error above");

    selected_tests(&serde_json::from_slice(&output.stdout).context("cargo-nextest printed an invalid list")?)
}

fn selected_tests(listing: &Value) -> Result<Vec<String>> {
    let binaries = listing["rust-suites"].as_object().context("cargo-nextest listed no test binaries")?;

    let mut names = Vec::new();
    for (binary, suite) in binaries {
        let cases = suite["testcases"].as_object().into_iter().flatten();
        let selected = cases.filter(|(_, case)| case["filter-match"]["status"] == "matches");
        names.extend(selected.map(|(test, _)| format!("{binary} {test}")));
    }
    Ok(names)
}

/// Runs the listed tests, and returns a result for each.
///
/// # Errors
/// Fails if nextest cannot run. A failed test is a result.
pub fn run(selection: &Selection, tests: &[String], installed: &Installed) -> Result<Vec<TestResult>> {
    // nextest ignores `CARGO_TARGET_DIR` for its report.
    let directory = run::root().join("target/nextest").join(selection.tier.profile());
    std::fs::create_dir_all(&directory)?;

    // The report of an earlier run must not stand in for this one.
    let report_path = directory.join("junit.xml");
    if report_path.exists() {
        std::fs::remove_file(&report_path)?;
    }

    let mut nextest = supervisor::command(tools::locate(tools::NEXTEST)?);
    // NEXTEST_RETRIES would otherwise override the configuration, and retry every kind of failure.
    nextest.args(["nextest", "run", "--no-tests=pass", "--retries=0"]).envs(installed.variables());
    select(&mut nextest, selection)?;

    let status = run_with_progress(&mut nextest, &directory.join("run.log"))?;
    let report = std::fs::read_to_string(&report_path)
        .with_context(|| format!("cargo-nextest wrote no report and ended with {status}"))?;

    let mut results = junit::results(&report)?;
    results.extend(tests_without_result(tests, &results));

    if !status.success() && results.iter().all(|result| result.outcome != Outcome::Failed) {
        results.push(TestResult::new(Outcome::Failed, "cargo-nextest", &status.to_string()));
    }
    Ok(results)
}

fn select(nextest: &mut Command, selection: &Selection) -> Result<()> {
    nextest.args(["--profile", selection.tier.profile()]);
    nextest.args(selection.cargo_arguments(&workspace::packages()?));

    // This would remove the notes of skipped tests from the report.
    nextest.env_remove("NEXTEST_MESSAGE_FORMAT");
    Ok(())
}

fn run_with_progress(nextest: &mut Command, log_path: &Path) -> Result<ExitStatus> {
    let log = File::create(log_path).with_context(|| format!("cannot write {}", log_path.display()))?;
    eprintln!("every result is logged in {}", log_path.display());

    let mut child = nextest.stderr(Stdio::piped()).spawn().context("failed to start cargo-nextest")?;
    let _supervisor_input = child.stdin.take();
    let output = child.stderr.take().context("cargo-nextest has no standard error")?;

    progress::copy(BufReader::new(output), log, std::io::stderr(), PROGRESS_PERIOD)?;
    Ok(child.wait()?)
}

/// Returns a failure for each selected test that is missing from the report, because the run was aborted.
fn tests_without_result(tests: &[String], reported: &[TestResult]) -> Vec<TestResult> {
    let reported: HashSet<&str> = reported.iter().map(|result| result.name.as_str()).collect();

    let aborted = tests.iter().map(|test| TestResult::new(Outcome::Failed, test, "did not run"));
    aborted.filter(|result| !reported.contains(result.name.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn selected_test_that_did_not_run_has_failed() {
        let selected = json!({ "filter-match": { "status": "matches" } });
        let excluded = json!({ "filter-match": { "status": "mismatch" } });
        let suite = json!({ "testcases": { "aborted": selected, "excluded": excluded, "ran": selected } });
        let tests = selected_tests(&json!({ "rust-suites": { "b": suite } })).unwrap();

        let missing = tests_without_result(&tests, &[TestResult::new(Outcome::Passed, "b ran", "")]);
        assert_eq!(missing, [TestResult::new(Outcome::Failed, "b aborted", "did not run")]);
    }
}
