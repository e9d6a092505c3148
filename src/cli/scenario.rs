//! Runs scenarios with nodes of this binary, for `demo` and `loadtest`.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use loadtest::engine::{self, EngineError, EngineOptions, Outcome};
use loadtest::scenario::Scenario;
use sandbox::LoadTestSandbox;

/// The conventional exit code after Ctrl-C.
const INTERRUPTED_EXIT_CODE: u8 = 130;
/// clap's exit code for usage errors.
const USAGE_EXIT_CODE: u8 = 2;

/// Returns options that run this binary as nodes that exit with this process.
pub(super) fn engine_options() -> Result<EngineOptions> {
    let binary = std::env::current_exe().context("failed to locate the current executable")?;
    let runner = vec![
        binary.display().to_string(),
        "tools".to_owned(),
        "with-parent".to_owned(),
        std::process::id().to_string(),
    ];
    let sandbox = LoadTestSandbox(crate::registry::families());
    Ok(EngineOptions { runner, sandbox: Some(Arc::new(sandbox)), ..EngineOptions::new(binary) })
}

/// Runs a scenario and converts its outcome to an exit code.
pub(super) fn run_scenario(options: EngineOptions, scenario: Scenario) -> Result<ExitCode> {
    match runtime()?.block_on(engine::run(options, scenario)) {
        Ok(outcome) => Ok(exit_code(outcome.interrupted, Outcome::passed(&outcome))),
        Err(error) if EngineError::is_usage(&error) => Ok(usage_error(&error)),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn exit_code(interrupted: bool, passed: bool) -> ExitCode {
    match (interrupted, passed) {
        (true, _) => INTERRUPTED_EXIT_CODE.into(),
        (false, true) => ExitCode::SUCCESS,
        (false, false) => ExitCode::FAILURE,
    }
}

pub(super) fn usage_error(error: &impl std::fmt::Display) -> ExitCode {
    eprintln!("Error: {error}");
    USAGE_EXIT_CODE.into()
}

pub(super) fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().enable_all().build()?)
}
