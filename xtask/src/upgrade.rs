//! `cargo xtask upgrade`: builds the released version from Git history and tests upgrading a cluster from it.

use std::process::Command;

use anyhow::Result;

use crate::run;

const RELEASED: &str = "096c73c";

/// Runs the upgrade test.
///
/// # Errors
///
/// Fails if the commit is not in this clone or does not build, or if the upgrade loses samples.
pub fn run() -> Result<()> {
    let folder = run::root().join("target").join(RELEASED);
    let archive = folder.join("source.tar");
    std::fs::create_dir_all(&folder)?;
    run::succeed(
        Command::new("git").current_dir(run::root()).args(["archive", RELEASED, "-o"]).arg(&archive),
    )?;
    run::succeed(Command::new("tar").current_dir(&folder).arg("-xf").arg(&archive))?;
    run::succeed(run::cargo().current_dir(&folder).args(["build", "--locked", "--target-dir=target"]))?;
    let test = ["test", "--workspace", "--test", "scenarios", "--", "--ignored", "--nocapture", "upgrade::"];
    run::succeed(run::cargo().args(test).env("RELEASED", folder.join("target/debug/collector")))
}
