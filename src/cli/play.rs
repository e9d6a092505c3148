//! Playing a scenario with nodes of this program, for `demo` and `loadtest`.

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use loadtest::engine::{self, EngineError, EngineOptions, Outcome};
use loadtest::scenario::Scenario;

/// Ended by Ctrl-C, as shells count it.
const INTERRUPTED: u8 = 130;
/// Wrong usage, as clap counts it.
const USAGE: u8 = 2;

/// Runs the program itself, bound to this process.
pub(super) fn engine_options() -> Result<EngineOptions> {
    let binary = std::env::current_exe().context("can't find the running program")?;
    let runner =
        ["tools", "with-parent"].map(str::to_owned).into_iter().chain([std::process::id().to_string()]);
    let runner = [binary.display().to_string()].into_iter().chain(runner).collect();
    Ok(EngineOptions { runner, ..EngineOptions::new(binary) })
}

/// Plays a scenario and turns its outcome into an exit code.
pub(super) fn play(options: EngineOptions, scenario: Scenario) -> Result<ExitCode> {
    match runtime()?.block_on(engine::run(options, scenario)) {
        Ok(outcome) => Ok(code(outcome.interrupted, Outcome::passed(&outcome))),
        Err(error) if EngineError::is_usage(&error) => Ok(usage(&error)),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn code(interrupted: bool, passed: bool) -> ExitCode {
    match (interrupted, passed) {
        (true, _) => INTERRUPTED.into(),
        (false, true) => ExitCode::SUCCESS,
        (false, false) => ExitCode::FAILURE,
    }
}

pub(super) fn usage(error: &impl std::fmt::Display) -> ExitCode {
    eprintln!("Error: {error}");
    USAGE.into()
}

pub(super) fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().enable_all().build()?)
}
