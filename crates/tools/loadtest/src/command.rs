//! What the commands that run load tests share: the types of their flags, and their exit codes.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use tokio::runtime::{Builder, Runtime};

use crate::engine::{self, EngineError, EngineOptions};
use crate::scenario::Scenario;

/// The conventional exit code after Ctrl-C.
const INTERRUPTED_EXIT_CODE: u8 = 130;
/// clap's exit code for usage errors.
const USAGE_EXIT_CODE: u8 = 2;

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable table
    Table,
    /// Machine-readable JSON; progress goes to standard error
    Json,
}

/// Parses the path of a collector, and makes it absolute, because nodes run in their own working directories.
///
/// # Errors
/// Fails if the file does not exist.
pub fn existing_binary(text: &str) -> Result<PathBuf, &'static str> {
    std::path::absolute(text)
        .ok()
        .filter(|path| path.is_file())
        .ok_or("no such file; pass the path of a collector binary")
}

/// Returns a wrapper command with which nodes exit when this process does. The collector `binary` provides it.
#[must_use]
pub fn child_runner(binary: &Path) -> Vec<String> {
    let parent = std::process::id().to_string();
    vec![binary.display().to_string(), "tools".to_owned(), "with-parent".to_owned(), parent]
}

/// Runs a scenario and converts its outcome to an exit code.
///
/// # Errors
/// Fails if the test environment cannot be started.
pub async fn run_scenario(options: EngineOptions, scenario: Scenario) -> Result<ExitCode, EngineError> {
    match engine::run(options, scenario).await {
        Ok(outcome) => Ok(exit_code(outcome.interrupted, outcome.passed())),
        Err(error) if error.is_usage() => Ok(usage_error(&error)),
        Err(error) => Err(error),
    }
}

/// Returns the exit code of a test that has run.
pub fn exit_code(interrupted: bool, passed: bool) -> ExitCode {
    match (interrupted, passed) {
        (true, _) => INTERRUPTED_EXIT_CODE.into(),
        (false, true) => ExitCode::SUCCESS,
        (false, false) => ExitCode::FAILURE,
    }
}

/// Prints a usage error, and returns its exit code.
pub fn usage_error(error: &impl Display) -> ExitCode {
    eprintln!("Error: {error}");
    USAGE_EXIT_CODE.into()
}

/// Returns the runtime for a test.
///
/// # Errors
/// Fails if the process is out of threads or descriptors.
pub fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread().enable_all().build()
}
