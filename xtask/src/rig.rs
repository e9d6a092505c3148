//! `cargo xtask chaos` and `cargo xtask endurance`: build the collector, and run a test of
//! `crates/testing/rig` on it.

use std::os::unix::process::CommandExt as _;

use anyhow::{Context as _, Result};

use crate::run;

/// Arguments with which a test needs no build of the collector.
const NO_BUILD: [&str; 4] = ["--binary", "--print-schedule", "--help", "-h"];

/// Replaces this process with the test, which thus receives its signals and determines its exit code.
///
/// # Errors
/// The collector fails to build, or Cargo to start.
pub fn run(test: &str, arguments: &[String]) -> Result<()> {
    let has_flag = |flag: &str| arguments.iter().any(|argument| argument.split('=').next() == Some(flag));
    let build = if has_flag("--release") { "--release" } else { "--features=workspace-hack" };

    if !NO_BUILD.into_iter().any(has_flag) {
        run::succeed(run::cargo().args(["build", "--package", "collector", build]))?;
    }

    // Relative paths in the arguments refer to the caller's directory.
    let mut rig = run::cargo();
    rig.current_dir(std::env::current_dir()?).args(["run", "--quiet", "--package", "rig", build, "--", test]);
    Err(rig.args(arguments).exec()).context("failed to start cargo")
}
