//! Helpers for running commands and locating workspace directories.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

/// The workspace's root.
pub fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir.parent().unwrap_or(manifest_dir).to_owned()
}

/// Returns Cargo's target directory.
pub fn target_dir() -> PathBuf {
    // Cargo runs in the root, while installers run in other directories and need an absolute path.
    root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// A cargo command in the workspace's root.
pub fn cargo() -> Command {
    cargo_like(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// A Cargo subcommand for the collector, with the dependency features of the tests, so that it reuses their
/// build.
pub fn cargo_for_collector(subcommand: &str) -> Command {
    let mut command = cargo();
    command.args([subcommand, "--package", "collector", "--features", "workspace-hack"]);
    command
}

/// Like [`cargo`], for another Cargo executable or a program that wraps Cargo.
pub fn cargo_like(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root());
    // `cargo run` sets these variables for xtask itself. ring's build script reruns when they change, which
    // would recompile everything that depends on TLS.
    for (name, _) in std::env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a command to completion.
///
/// # Errors
///
/// Fails if the command cannot be started or exits with a non-zero status.
pub fn succeed(command: &mut Command) -> Result<()> {
    let status =
        command.status().with_context(|| format!("failed to start {}", command.get_program().display()))?;
    if !status.success() {
        bail!("{} failed with {status}", format_command(command));
    }
    Ok(())
}

/// Runs a command to completion and returns its standard output.
///
/// # Errors
///
/// Fails if the command cannot be started, exits with a non-zero status or prints invalid UTF-8.
pub fn output(command: &mut Command) -> Result<String> {
    let output =
        command.output().with_context(|| format!("failed to start {}", command.get_program().display()))?;
    if !output.status.success() {
        bail!(
            "{} failed with {}: {}",
            format_command(command),
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        );
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn format_command(command: &Command) -> String {
    let mut text = command.get_program().to_string_lossy().into_owned();
    for argument in command.get_args() {
        text.push(' ');
        text.push_str(&argument.to_string_lossy());
    }
    text
}
