//! `cargo xtask upgrade`: builds the released version from Git history and tests upgrading a cluster from it.

use std::process::Command;

use anyhow::Result;

use crate::run;

const RELEASED_COMMIT: &str = "096c73c";

/// Runs the upgrade test.
///
/// # Errors
///
/// Fails if the commit is not in this clone or does not build, or if the upgrade loses samples.
pub fn run() -> Result<()> {
    let dir = run::root().join("target").join(RELEASED_COMMIT);
    let archive = dir.join("source.tar");
    std::fs::create_dir_all(&dir)?;
    run::succeed(
        Command::new("git").current_dir(run::root()).args(["archive", RELEASED_COMMIT, "-o"]).arg(&archive),
    )?;
    run::succeed(Command::new("tar").current_dir(&dir).arg("-xf").arg(&archive))?;
    run::succeed(run::cargo().current_dir(&dir).args(["build", "--locked", "--target-dir=target"]))?;
    let test = ["test", "--workspace", "--test", "scenarios", "--", "--ignored", "--nocapture", "upgrade::"];
    run::succeed(run::cargo().args(test).env("RELEASED", dir.join("target/debug/collector")))
}
