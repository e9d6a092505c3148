//! `collector test`: runs a configuration against test data. Components with external effects are mocked, so
//! tests make no requests and send no data.

mod case;
mod line;
pub(super) mod mock;
mod run;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use case::TestCase;
use clap::Args;
use syntax::Stability;

/// The extension of test files. With `.alloy`, they would be loaded as configuration.
const TEST_EXTENSION: &str = "test";

#[derive(Args)]
pub struct Test {
    /// Configuration file, or directory of *.alloy files
    #[arg(value_name = "FILE|DIR")]
    config: PathBuf,
    /// Test files; by default the `.test` file next to the configuration, or those in its directory
    #[arg(value_name = "TESTS")]
    tests: Vec<PathBuf>,
    /// Run only the tests whose name contains this text; repeatable
    #[arg(long, value_name = "TEXT")]
    run: Vec<String>,
    /// Run only the test with this index, in this process; used for tests that set environment variables
    #[arg(long, hide = true)]
    number: Option<usize>,
    /// Replace the expected results in the test files with the actual ones
    #[arg(long)]
    update: bool,
    /// Also write the results to this file in JUnit format
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Minimum stability level that the configuration may use
    #[arg(long = "stability.level", default_value_t = Stability::Experimental, value_name = "LEVEL")]
    stability: Stability,
}

/// The result of a test.
struct TestOutcome {
    file: String,
    name: String,
    seconds: f64,
    /// The failure message, if it failed.
    failure: Option<String>,
}

impl Test {
    pub fn execute(self) -> Result<ExitCode> {
        let files = self.files()?;
        let mut outcomes = Vec::new();
        for file in &files {
            self.run_file(file, &mut outcomes)?;
        }
        if outcomes.is_empty() {
            let texts: Vec<String> = self.run.iter().map(|text| format!("{text:?}")).collect();
            anyhow::ensure!(!texts.is_empty(), "the files contain no tests");
            bail!("no test name contains {}", texts.join(" or "));
        }
        let failed = outcomes.iter().filter(|outcome| outcome.failure.is_some()).count();
        println!("{} passed, {failed} failed", outcomes.len() - failed);
        if let Some(path) = &self.junit {
            std::fs::write(path, junit(&outcomes)).with_context(|| path.display().to_string())?;
        }
        Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn files(&self) -> Result<Vec<PathBuf>> {
        if !self.tests.is_empty() {
            return Ok(self.tests.clone());
        }
        let files = if self.config.is_dir() {
            let entries =
                std::fs::read_dir(&self.config).with_context(|| self.config.display().to_string())?;
            let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
            files.retain(|path| path.extension().is_some_and(|extension| extension == TEST_EXTENSION));
            files.sort();
            files
        } else {
            vec![self.config.with_extension(TEST_EXTENSION)]
                .into_iter()
                .filter(|path| path.exists())
                .collect()
        };
        if files.is_empty() {
            let default_path = self.config.with_extension(TEST_EXTENSION);
            bail!("no tests found for {}: create {}", self.config.display(), default_path.display());
        }
        Ok(files)
    }

    fn run_file(&self, path: &Path, outcomes: &mut Vec<TestOutcome>) -> Result<()> {
        let (_, cases) = read_test_file(path)?;
        let is_selected = |(number, test_case): &(usize, &TestCase)| match self.number {
            Some(selected) => selected == *number,
            None => self.run.is_empty() || self.run.iter().any(|text| test_case.name.contains(text)),
        };
        let selected: Vec<(usize, &TestCase)> = cases.iter().enumerate().filter(is_selected).collect();
        let (in_subprocess, in_process): (Vec<_>, Vec<_>) = selected
            .into_iter()
            .partition(|(_, test_case)| self.number.is_none() && !test_case.env.is_empty());
        let in_process: Vec<usize> = in_process.into_iter().map(|(number, _)| number).collect();
        let mut run = |test_case: &TestCase, failure: &mut dyn FnMut() -> Option<String>| {
            let start = Instant::now();
            let failure = failure();
            match &failure {
                None => println!("ok      {}", test_case.name),
                Some(failure) => println!("FAILED  {}\n{}", test_case.name, indent(failure)),
            }
            let (file, name) = (path.display().to_string(), test_case.name.clone());
            outcomes.push(TestOutcome { file, name, seconds: start.elapsed().as_secs_f64(), failure });
        };
        for (number, test_case) in in_subprocess {
            run(test_case, &mut || {
                self.run_in_subprocess(path, number, test_case)
                    .unwrap_or_else(|error| Some(error.to_string()))
            });
        }
        // Read the file again: with --update, the subprocesses may have changed it.
        let (text, cases) = read_test_file(path)?;
        let mut edits = Vec::new();
        for test_case in in_process.into_iter().filter_map(|number| cases.get(number)) {
            run(test_case, &mut || self.run_case(test_case, &mut edits));
        }
        if self.update && !edits.is_empty() {
            write_test_file(path, text, edits)?;
        }
        Ok(())
    }

    /// Runs a test, and returns its failure message if it fails.
    fn run_case(&self, test_case: &TestCase, edits: &mut Vec<run::Edit>) -> Option<String> {
        match run::run(&self.config, self.stability, test_case) {
            Err(failure) => Some(failure),
            Ok(mismatches) if self.update => {
                edits.extend(mismatches.into_iter().map(|mismatch| mismatch.edit));
                None
            }
            Ok(mismatches) => {
                let output_text: Vec<String> =
                    mismatches.into_iter().map(|mismatch| mismatch.difference).collect();
                (!output_text.is_empty()).then(|| output_text.join("\n"))
            }
        }
    }

    /// Runs a test in a subprocess, because environment variables are process-wide.
    fn run_in_subprocess(&self, path: &Path, number: usize, test_case: &TestCase) -> Result<Option<String>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("test").arg(&self.config).arg(path).args(["--number", &number.to_string()]);
        command.arg("--stability.level").arg(self.stability.to_string());
        command.args(self.update.then_some("--update")).envs(test_case.env.iter().cloned());
        let output = command.output()?;
        if output.status.success() {
            return Ok(None);
        }
        let output_text = [output.stdout, output.stderr].concat();
        let output_text = String::from_utf8_lossy(&output_text).into_owned();
        let is_summary_line = |line: &&str| line.starts_with("FAILED ") || line.ends_with(" failed");
        let lines = output_text.lines().filter(|line| !is_summary_line(line));
        Ok(Some(lines.map(str::trim_start).collect::<Vec<_>>().join("\n")))
    }
}

/// A file's text, and its tests.
fn read_test_file(path: &Path) -> Result<(String, Vec<TestCase>)> {
    let name = path.display().to_string();
    let text = syntax::read_text(path).with_context(|| name.clone())?;
    let cases = case::read(&name, &text).map_err(anyhow::Error::msg)?;
    Ok((text, cases))
}

/// Writes the actual results to a test file.
fn write_test_file(path: &Path, mut text: String, mut edits: Vec<run::Edit>) -> Result<()> {
    let name = path.display().to_string();
    edits.sort_by_key(|edit| std::cmp::Reverse(edit.range.start));
    edits.into_iter().for_each(|edit| text.replace_range(edit.range, &edit.text));
    let formatted = syntax::format(&name, &text).unwrap_or(text);
    std::fs::write(path, formatted).with_context(|| name.clone())?;
    println!("updated {name}");
    Ok(())
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("        {line}\n")).collect::<String>().trim_end().to_owned()
}

/// <https://github.com/testmoapp/junitxml>
fn junit(outcomes: &[TestOutcome]) -> String {
    let failures = outcomes.iter().filter(|outcome| outcome.failure.is_some()).count();
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n<testsuite name=\"collector test\" tests=\"{}\" failures=\"{failures}\">\n",
        outcomes.len()
    );
    for TestOutcome { file, name, seconds, failure } in outcomes {
        let (file, name) = (escape_xml(file), escape_xml(name));
        // Writing to a string never fails.
        let _ = write!(xml, "<testcase classname=\"{file}\" name=\"{name}\" time=\"{seconds:.3}\"");
        match failure {
            None => xml += "/>\n",
            Some(failure) => {
                let _ = writeln!(xml, ">\n<failure>{}</failure>\n</testcase>", escape_xml(failure));
            }
        }
    }
    xml + "</testsuite>\n</testsuites>\n"
}

/// Escapes text for XML, and removes the characters that XML cannot represent.
fn escape_xml(text: &str) -> String {
    let printable = text.chars().filter(|character| !character.is_control() || "\n\t".contains(*character));
    let text: String = printable.collect();
    html_escape::encode_double_quoted_attribute(&text).into_owned()
}

#[cfg(test)]
mod tests;
