//! `cargo xtask e2e`: builds and runs the Kubernetes end-to-end suite in `tests/e2e`.

use anyhow::Result;

use crate::run;

/// Arguments with which the suite does not need a debug build of the collector.
const NO_BUILD: [&str; 6] = ["--collector", "--image", "--list", "--check", "--help", "-h"];

/// # Errors
/// A build or a scenario fails.
pub fn run(arguments: &[String]) -> Result<()> {
    let mut flags = arguments.iter().filter_map(|argument| argument.split('=').next());
    if !flags.any(|flag| NO_BUILD.contains(&flag)) {
        run::succeed(&mut run::cargo_for_collector("build"))?;
    }
    // Relative paths in the arguments refer to the caller's directory.
    let mut suite = run::cargo();
    suite.current_dir(std::env::current_dir()?).args(["run", "--quiet", "--package", "e2e", "--"]);
    run::succeed(suite.args(arguments))
}
