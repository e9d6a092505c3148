//! Builds the previous release from the Git history, for the tests of an upgrade from it.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::run;

/// The previous release, 2.0.0. It is the only one that can share a cluster with this version.
pub const PREVIOUS_RELEASE: &str = "65211491";

/// Builds the previous release in its own target directory, and returns the path of its binary.
///
/// # Errors
/// Fails if the commit is not in this clone or does not build.
pub fn build() -> Result<PathBuf> {
    let commit = PREVIOUS_RELEASE;
    eprintln!("building the release {commit}; to use an existing binary, set RELEASED");

    let dir = run::root().join("target").join(commit);
    let archive = dir.join("source.tar");
    std::fs::create_dir_all(&dir)?;
    run::succeed(Command::new("git").current_dir(run::root()).args(["archive", commit, "-o"]).arg(&archive))?;
    run::succeed(Command::new("tar").current_dir(&dir).arg("-xf").arg(&archive))?;
    run::succeed(run::cargo().current_dir(&dir).args(["build", "--locked", "--target-dir=target"]))?;
    Ok(dir.join("target/debug/collector"))
}
