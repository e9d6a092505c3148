//! `cargo xtask compat`: builds the collector and runs the differential suite in `tests/compat`.

use anyhow::Result;

use crate::run;

/// # Errors
/// A build or a case fails.
pub fn run(arguments: &[String]) -> Result<()> {
    if !arguments.iter().any(|argument| argument.starts_with("--collector") || argument == "--help") {
        run::succeed(&mut run::cargo_for_collector("build"))?;
    }
    run::succeed(run::cargo().args(["run", "--quiet", "--package", "compat", "--"]).args(arguments))
}
