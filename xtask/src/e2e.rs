//! `cargo xtask e2e`: builds and runs the Kubernetes end-to-end suite in `tests/e2e`.

use std::path::PathBuf;
use std::process::Command;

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

/// Returns the directory of the suite's own cluster.
pub fn cluster_directory() -> PathBuf {
    run::target_dir().join("e2e/cluster")
}

/// Returns why this machine cannot run that cluster, if it cannot.
pub fn unsupported_reason() -> Option<String> {
    let mut script = Command::new(run::root().join("tests/e2e/scripts/cluster.sh"));

    match script.arg("check").arg(cluster_directory()).output() {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        Err(error) => Some(format!("cannot start tests/e2e/scripts/cluster.sh: {error}")),
    }
}
