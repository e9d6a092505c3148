//! Reads nextest's JUnit report. nextest only knows whether a test's process succeeded, so the other outcomes
//! come from the notes that `testkit::outcome` writes to standard error.

use anyhow::{Context as _, Result};
use roxmltree::{Document, Node};

use crate::summary::{Outcome, TestResult};

const NOTE_PREFIX: &str = "test outcome: ";
/// The length at which the reason of a failure is cut. nextest has printed the whole output.
const MAX_REASON_CHARS: usize = 200;

/// Returns the result of every test that ran.
///
/// # Errors
/// Fails if the report is not well-formed.
pub fn results(report: &str) -> Result<Vec<TestResult>> {
    // nextest copies these characters from a test's output, although XML forbids them.
    let report = report.replace(['\u{fffe}', '\u{ffff}'], "");
    let document = Document::parse(&report).context("nextest wrote an invalid JUnit report")?;

    Ok(document.descendants().filter(|node| node.has_tag_name("testcase")).map(timed_result).collect())
}

fn timed_result(case: Node<'_, '_>) -> TestResult {
    result(case).with_seconds(case.attribute("time"))
}

fn result(case: Node<'_, '_>) -> TestResult {
    let binary = case.attribute("classname").unwrap_or_default();
    let name = format!("{binary} {}", case.attribute("name").unwrap_or_default());

    if let Some(failure) = child(case, "failure").or_else(|| child(case, "error")) {
        return TestResult::new(Outcome::Failed, &name, &failure_reason(failure));
    }

    if let Some(skipped) = child(case, "skipped") {
        return TestResult::new(Outcome::Skipped, &name, skipped.attribute("message").unwrap_or_default());
    }

    if let Some(failure) = child(case, "flakyFailure").or_else(|| child(case, "flakyError")) {
        return TestResult::new(Outcome::Flaky, &name, &failure_reason(failure));
    }

    let stderr = child(case, "system-err").and_then(|node| node.text()).unwrap_or_default();
    let notes: Vec<(Outcome, &str)> = stderr.lines().filter_map(note).collect();
    let outcome = notes.iter().map(|(outcome, _)| *outcome).max().unwrap_or(Outcome::Passed);
    let reasons: Vec<&str> = notes.iter().map(|(_, reason)| *reason).collect();
    TestResult::new(outcome, &name, &reasons.join("; "))
}

fn child<'a, 'input>(parent: Node<'a, 'input>, tag: &str) -> Option<Node<'a, 'input>> {
    parent.children().find(|node| node.has_tag_name(tag))
}

fn note(line: &str) -> Option<(Outcome, &str)> {
    let (outcome, reason) = line.strip_prefix(NOTE_PREFIX)?.split_once(": ")?;
    Some((Outcome::parse(outcome)?, reason))
}

fn failure_reason(failure: Node<'_, '_>) -> String {
    let text = failure.text().map(str::trim).filter(|text| !text.is_empty());
    let text = text.or_else(|| failure.attribute("type")).unwrap_or("see its output above");

    // A panic has its location in the first line and its message in the second.
    let start: Vec<&str> = text.lines().take(2).collect();
    start.join(" ").chars().take(MAX_REASON_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_decide_the_outcome_unless_the_test_failed() {
        let report = r#"<testsuites><testsuite name="b">
<testcase name="passes" classname="b" time="1.5"><system-err>a log line</system-err></testcase>
<testcase name="skips" classname="b"><system-err>
test outcome: skipped: no Go; run `apt-get install golang`
</system-err></testcase>
<testcase name="retries" classname="b"><system-err>
test outcome: flaky: first
test outcome: flaky: second
</system-err></testcase>
<testcase name="fails" classname="b">
<failure type="test failure">panicked at a.rs:1:
duplicate sample
stack backtrace:</failure>
<system-err>test outcome: flaky: first</system-err></testcase>
<testcase name="hangs" classname="b"><failure type="test timeout"/></testcase>
</testsuite></testsuites>"#;

        let expected = [
            TestResult::new(Outcome::Passed, "b passes", "").with_seconds(Some("1.5")),
            TestResult::new(Outcome::Skipped, "b skips", "no Go; run `apt-get install golang`"),
            TestResult::new(Outcome::Flaky, "b retries", "first; second"),
            TestResult::new(Outcome::Failed, "b fails", "panicked at a.rs:1: duplicate sample"),
            TestResult::new(Outcome::Failed, "b hangs", "test timeout"),
        ];
        assert_eq!(results(report).unwrap(), expected);
    }
}
