//! Runs tests with cargo-nextest, and accounts for every selected test, including those that did not run.

use std::collections::HashSet;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{junit, libtest};
use crate::summary::{Outcome, TestResult};
use crate::{run, tools};

/// Where the tests find Debian's programs.
const DEBIAN_ROOT: &str = "COLLECTOR_TEST_DEBIAN_ROOT";
/// The report that `.config/nextest.toml` enables. nextest ignores `CARGO_TARGET_DIR` for it.
const REPORT: &str = "target/nextest/default/junit.xml";

/// Builds and runs the tests that `selection` selects, and returns a result for each.
///
/// # Errors
/// Fails if the build fails or nextest cannot run. A failed test is a result.
pub fn run(selection: &[String], debian_root: &Path) -> Result<Vec<TestResult>> {
    let listing = list(selection)?;

    // The report of an earlier run must not stand in for this one.
    let report_path = run::root().join(REPORT);
    if report_path.exists() {
        std::fs::remove_file(&report_path)?;
    }

    let mut nextest = command("run")?;
    // NEXTEST_RETRIES would otherwise override the configuration, and retry every kind of failure.
    nextest.args(["--no-tests=pass", "--retries=0"]).args(selection).env(DEBIAN_ROOT, debian_root);
    let status = nextest.status().context("failed to start cargo-nextest")?;
    let report = std::fs::read_to_string(&report_path)
        .with_context(|| format!("cargo-nextest wrote no report and ended with {status}"))?;

    let mut results = junit::results(&report)?;
    let suites = listing["rust-suites"].as_object().context("cargo-nextest listed no test binaries")?;
    for (binary, suite) in suites {
        results.extend(tests_without_result(binary, suite, &results)?);
    }

    if !status.success() && results.iter().all(|result| result.outcome != Outcome::Failed) {
        results.push(TestResult::new(Outcome::Failed, "cargo-nextest", &status.to_string()));
    }
    Ok(results)
}

fn command(subcommand: &str) -> Result<Command> {
    let mut command = run::cargo_like(tools::locate(tools::NEXTEST)?);
    command.args(["nextest", subcommand]);

    // These would move the report, or remove the notes of skipped tests from it.
    command.env_remove("NEXTEST_PROFILE").env_remove("NEXTEST_MESSAGE_FORMAT");
    Ok(command)
}

/// Builds the tests and returns nextest's list, in which the ignored tests also count as selected.
fn list(selection: &[String]) -> Result<Value> {
    let mut nextest = command("list")?;
    nextest.arg("--message-format=json").stderr(Stdio::inherit());

    let selects_ignored =
        selection.iter().any(|argument| argument.starts_with("--") && argument.contains("ignored"));
    if !selects_ignored {
        nextest.arg("--run-ignored=all");
    }

    let listing = run::output(nextest.args(selection))?;
    serde_json::from_str(&listing).context("cargo-nextest printed an invalid list")
}

/// Returns the selected tests of one binary that are missing from the report. They are either ignored, or
/// failed because the run was aborted.
fn tests_without_result(binary: &str, suite: &Value, reported: &[TestResult]) -> Result<Vec<TestResult>> {
    let reported: HashSet<&str> = reported.iter().map(|result| result.name.as_str()).collect();

    let mut results = Vec::new();
    for (test, case) in suite["testcases"].as_object().into_iter().flatten() {
        let aborted = TestResult::new(Outcome::Failed, &format!("{binary} {test}"), "did not run");
        if case["filter-match"]["status"] != "matches" || reported.contains(aborted.name.as_str()) {
            continue;
        }

        let ignored = if case["ignored"] == true { ignored_result(binary, suite, test)? } else { None };
        results.push(ignored.unwrap_or(aborted));
    }
    Ok(results)
}

/// nextest does not expose the reason in `#[ignore]`, but the test binary prints it.
fn ignored_result(binary: &str, suite: &Value, test: &str) -> Result<Option<TestResult>> {
    let path = suite["binary-path"].as_str().context("cargo-nextest listed a binary without a path")?;
    let output = run::output(Command::new(path).args(["--exact", test]))?;

    Ok(libtest::results(binary, &output).pop())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn selected_test_that_did_not_run_has_failed() {
        let selected = json!({ "ignored": false, "filter-match": { "status": "matches" } });
        let excluded = json!({ "ignored": false, "filter-match": { "status": "mismatch" } });
        let suite = json!({ "testcases": { "aborted": selected, "excluded": excluded, "ran": selected } });
        let reported = [TestResult::new(Outcome::Passed, "b ran", "")];

        let missing = tests_without_result("b", &suite, &reported).unwrap();
        assert_eq!(missing, [TestResult::new(Outcome::Failed, "b aborted", "did not run")]);
    }
}
