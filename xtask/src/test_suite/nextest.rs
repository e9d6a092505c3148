//! Runs tests with cargo-nextest, and accounts for every selected test, including those that did not run.

use std::collections::HashSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};

use super::needs::Environment;
use super::{Selection, Tier, junit, libtest, progress};
use crate::summary::{Outcome, TestResult};
use crate::{run, supervisor, tools};

const PROGRESS_PERIOD: Duration = Duration::from_secs(10);

/// nextest's list of the tests of each binary, in which the ignored tests also count as selected.
pub struct Listing {
    suites: Map<String, Value>,
}

impl Listing {
    /// Builds and lists the tests.
    ///
    /// # Errors
    /// Fails if the build fails or nextest rejects the selection.
    pub fn build(selection: &Selection) -> Result<Self> {
        let mut nextest = run::cargo_like(tools::locate(tools::NEXTEST)?);
        nextest.args(["nextest", "list", "--message-format=json"]).stderr(Stdio::inherit());
        select(&mut nextest, selection, Ignored::Included);

        let output = nextest.output().context("failed to start cargo-nextest")?;
        ensure!(output.status.success(), "cannot build or list the tests; see the error above");

        let listing: Value =
            serde_json::from_slice(&output.stdout).context("cargo-nextest printed an invalid list")?;
        let suites = listing["rust-suites"].as_object().context("cargo-nextest listed no test binaries")?;
        Ok(Self { suites: suites.clone() })
    }

    /// Returns the binary and the name of each selected test, separated by a space.
    pub fn selected_tests(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (binary, suite) in &self.suites {
            names.extend(selected_cases(suite).map(|(test, _)| format!("{binary} {test}")));
        }
        names
    }
}

fn selected_cases(suite: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let cases = suite["testcases"].as_object().into_iter().flatten();
    cases.filter(|(_, case)| case["filter-match"]["status"] == "matches")
}

/// Runs the listed tests, and returns a result for each.
///
/// # Errors
/// Fails if nextest cannot run. A failed test is a result.
pub fn run(selection: &Selection, listing: &Listing, environment: Environment) -> Result<Vec<TestResult>> {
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
    nextest.args(["nextest", "run", "--no-tests=pass", "--retries=0"]).envs(environment);
    let ignored = if selection.tier == Tier::Full { Ignored::Included } else { Ignored::Omitted };
    select(&mut nextest, selection, ignored);

    let status = run_with_progress(&mut nextest, &directory.join("run.log"))?;
    let report = std::fs::read_to_string(&report_path)
        .with_context(|| format!("cargo-nextest wrote no report and ended with {status}"))?;

    let mut results = junit::results(&report)?;
    for (binary, suite) in &listing.suites {
        results.extend(tests_without_result(binary, suite, &results)?);
    }

    if !status.success() && results.iter().all(|result| result.outcome != Outcome::Failed) {
        results.push(TestResult::new(Outcome::Failed, "cargo-nextest", &status.to_string()));
    }
    Ok(results)
}

/// Whether a command selects the tests that are marked `#[ignore]`, unless the user's arguments decide.
#[derive(PartialEq)]
enum Ignored {
    Included,
    Omitted,
}

fn select(nextest: &mut Command, selection: &Selection, ignored: Ignored) {
    let is_explicit =
        selection.arguments.iter().any(|argument| argument.starts_with("--") && argument.contains("ignored"));
    if ignored == Ignored::Included && !is_explicit {
        nextest.arg("--run-ignored=all");
    }

    nextest.args(["--profile", selection.tier.profile()]).args(selection.cargo_arguments());
    // This would remove the notes of skipped tests from the report.
    nextest.env_remove("NEXTEST_MESSAGE_FORMAT");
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

/// Returns the selected tests of one binary that are missing from the report. They are either ignored, or
/// failed because the run was aborted.
fn tests_without_result(binary: &str, suite: &Value, reported: &[TestResult]) -> Result<Vec<TestResult>> {
    let reported: HashSet<&str> = reported.iter().map(|result| result.name.as_str()).collect();

    let mut results = Vec::new();
    for (test, case) in selected_cases(suite) {
        let aborted = TestResult::new(Outcome::Failed, &format!("{binary} {test}"), "did not run");
        if reported.contains(aborted.name.as_str()) {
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
