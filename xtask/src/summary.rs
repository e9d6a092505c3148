//! The outcome of every test, and the summary that ends a run.

use std::cmp::Reverse;
use std::fmt::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

/// The number of tests whose duration the summary lists.
const SLOWEST_TESTS: usize = 10;

/// What happened to a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Passed,
    /// The test did not run, because a prerequisite is missing.
    Skipped,
    /// The test passed after an attempt that missed a deadline.
    Flaky,
    Failed,
}

impl Outcome {
    const ALL: [Self; 4] = [Self::Passed, Self::Skipped, Self::Flaky, Self::Failed];

    /// Returns the outcome with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|outcome| outcome.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Skipped => "skipped",
            Self::Flaky => "flaky",
            Self::Failed => "failed",
        }
    }
}

/// The result of one test, or of a step of `.ci/run` that did not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestResult {
    pub outcome: Outcome,
    pub name: String,
    /// Why the test did not simply pass.
    pub reason: String,
    /// Zero if it is unknown.
    pub duration: Duration,
}

impl TestResult {
    /// Creates a result. Runs of whitespace become one space, so that the result fits on one line of a file.
    pub fn new(outcome: Outcome, name: &str, reason: &str) -> Self {
        Self { outcome, name: single_line(name), reason: single_line(reason), duration: Duration::ZERO }
    }

    /// Sets the duration from a decimal number of seconds, if there is one.
    pub fn with_seconds(self, seconds: Option<&str>) -> Self {
        let duration = seconds.and_then(|text| Duration::try_from_secs_f64(text.parse().ok()?).ok());
        Self { duration: duration.unwrap_or_default(), ..self }
    }
}

fn single_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The results of a run. Its text names the slowest tests and all that did not pass, and ends
/// with the counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Summary {
    pub results: Vec<TestResult>,
}

impl Summary {
    /// Reads lines of an outcome, a name, a reason and optional seconds, separated by tabs.
    ///
    /// # Errors
    /// Fails if the file cannot be read or a line has another form.
    pub fn read(path: &Path) -> Result<Self> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;

        let mut results = Vec::new();
        for (line, number) in text.lines().zip(1..) {
            let mut fields = line.splitn(4, '\t');
            let outcome = fields.next().and_then(Outcome::parse);
            let Some((outcome, name)) = outcome.zip(fields.next()) else {
                bail!("{}:{number}: expected an outcome, a tab and the name of a test", path.display());
            };
            let reason = fields.next().unwrap_or_default();
            results.push(TestResult::new(outcome, name, reason).with_seconds(fields.next()));
        }
        Ok(Self { results })
    }

    /// Writes the format that [`Summary::read`] reads.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, path: &Path) -> Result<()> {
        let mut text = String::new();
        for TestResult { outcome, name, reason, duration } in &self.results {
            writeln!(text, "{}\t{name}\t{reason}\t{}", outcome.name(), duration.as_secs_f64())?;
        }

        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Returns the number of tests with an outcome.
    pub fn count(&self, outcome: Outcome) -> usize {
        self.results.iter().filter(|result| result.outcome == outcome).count()
    }

    /// Prints the summary.
    ///
    /// # Errors
    /// Fails if a test failed or there is no test.
    pub fn report(&self) -> Result<()> {
        ensure!(!self.results.is_empty(), "no test was selected");
        println!("\n{self}");

        ensure!(self.count(Outcome::Failed) == 0, "some tests failed");
        Ok(())
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut timed = Vec::from_iter(self.results.iter().filter(|result| !result.duration.is_zero()));
        timed.sort_by_key(|result| Reverse(result.duration));
        for result in timed.iter().take(SLOWEST_TESTS) {
            writeln!(f, "slowest {}: {:.1} s", result.name, result.duration.as_secs_f64())?;
        }

        let mut notable: Vec<&TestResult> =
            self.results.iter().filter(|result| result.outcome != Outcome::Passed).collect();
        notable.sort_by_key(|result| (result.outcome, &result.name));
        for TestResult { outcome, name, reason, .. } in notable {
            writeln!(f, "{:<8}{name}: {reason}", outcome.name())?;
        }

        // Flaky tests have their own line, because CI systems parse the last one.
        writeln!(f, "{} flaky", self.count(Outcome::Flaky))?;
        write!(
            f,
            "{} passed, {} failed, {} skipped",
            self.count(Outcome::Passed),
            self.count(Outcome::Failed),
            self.count(Outcome::Skipped)
        )
    }
}

/// `cargo xtask summary FILE…`: prints one summary of several result files.
///
/// # Errors
/// Fails if a file is invalid or a test failed.
pub fn run(paths: &[String]) -> Result<()> {
    let mut summary = Summary::default();
    for path in paths {
        summary.results.extend(Summary::read(Path::new(path))?.results);
    }

    summary.report()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary() -> Summary {
        let results = vec![
            TestResult::new(Outcome::Failed, "d", "assertion\nfailed"),
            TestResult::new(Outcome::Flaky, "c", "stalled for\t400ms").with_seconds(Some("2.5")),
            TestResult::new(Outcome::Passed, "a", "").with_seconds(Some("30")),
            TestResult::new(Outcome::Skipped, "b", "needs Wine"),
        ];
        Summary { results }
    }

    #[test]
    fn every_test_that_did_not_pass_is_named_with_its_reason() {
        let expected = "\
slowest a: 30.0 s
slowest c: 2.5 s
skipped b: needs Wine
flaky   c: stalled for 400ms
failed  d: assertion failed
1 flaky
1 passed, 1 failed, 1 skipped";
        assert_eq!(summary().to_string(), expected);
    }

    #[test]
    fn failed_or_empty_run_is_an_error() {
        assert!(summary().report().is_err());
        assert!(Summary::default().report().is_err());

        let mut without_failure = summary();
        without_failure.results.retain(|result| result.outcome != Outcome::Failed);
        without_failure.report().unwrap();
    }

    #[test]
    fn results_survive_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        summary().write(file.path()).unwrap();
        assert_eq!(Summary::read(file.path()).unwrap(), summary());

        std::fs::write(file.path(), "passed\ta\nok\tb\n").unwrap();
        let error = Summary::read(file.path()).unwrap_err().to_string();
        assert!(error.ends_with(":2: expected an outcome, a tab and the name of a test"), "{error}");
    }
}
