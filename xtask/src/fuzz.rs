//! Builds the fuzz targets, which are a separate workspace.

use anyhow::{Context as _, Result};

use crate::run;

/// Compiles and links every target, without the instrumentation that a fuzzing run needs.
///
/// # Errors
/// Fails if the build fails.
pub fn build() -> Result<()> {
    // The targets use the same dependency versions as the program.
    let root = run::root();
    std::fs::copy(root.join("Cargo.lock"), root.join("fuzz/Cargo.lock"))
        .context("cannot copy Cargo.lock to fuzz/")?;

    // That workspace's release profile is unoptimized and has no debug information.
    let mut cargo = run::cargo();
    cargo.args(["build", "--release", "--manifest-path=fuzz/Cargo.toml", "--target-dir"]);
    run::succeed(cargo.arg(run::target_dir().join("fuzz")))
}
