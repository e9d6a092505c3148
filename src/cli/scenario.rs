//! Runs scenarios with nodes of this binary, for `demo` and `loadtest`.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use loadtest::command::{self, child_runner, runtime};
use loadtest::engine::EngineOptions;
use loadtest::scenario::Scenario;
use sandbox::LoadTestSandbox;

/// Returns options that run this binary as nodes that exit with this process.
pub(super) fn engine_options() -> Result<EngineOptions> {
    let binary = std::env::current_exe().context("failed to locate the current executable")?;
    let runner = child_runner(&binary);
    let sandbox = LoadTestSandbox(crate::registry::families());
    Ok(EngineOptions { runner, sandbox: Some(Arc::new(sandbox)), ..EngineOptions::new(binary) })
}

/// Runs a scenario and converts its outcome to an exit code.
pub(super) fn run_scenario(options: EngineOptions, scenario: Scenario) -> Result<ExitCode> {
    Ok(runtime()?.block_on(command::run_scenario(options, scenario))?)
}
