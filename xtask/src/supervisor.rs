//! Runs a command so that none of its descendants outlives it, or the xtask process that started it.
//!
//! Tests start servers in their own process groups, which Ctrl-C does not reach, and a killed test cannot stop
//! them. The supervisor is a second xtask process that inherits such orphans and kills them. Their private
//! mounts and namespaces end with them.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};

use crate::run;

/// The subcommand of xtask that runs the supervisor.
pub const SUBCOMMAND: &str = "supervise";

/// Returns a command that runs `program` under a supervisor, until the caller closes its standard input.
/// `Child::wait` does that, so take the input first.
///
/// Inheriting orphans needs Linux. Elsewhere, the command runs `program` directly.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    if !cfg!(target_os = "linux") {
        return run::cargo_like(program);
    }

    // A build of the workspace replaces xtask's file while this process runs.
    let mut command = run::cargo_like("/proc/self/exe");
    command.arg(SUBCOMMAND).arg(program).stdin(Stdio::piped());

    // A signal for the caller's process group must not end the supervisor.
    command.process_group(0);
    command
}

/// Runs a program with its arguments, and exits with its exit code.
///
/// # Errors
/// Fails if the program cannot be started.
pub fn run(command_line: &[String]) -> Result<()> {
    let (program, arguments) = command_line.split_first().context("no program to supervise")?;
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;

    let child = Command::new(program).args(arguments).stdin(Stdio::null()).spawn();
    let child = Pid::from_child(&child.with_context(|| format!("failed to start {program}"))?);

    // The pipe closes however the caller ends, also by SIGKILL.
    std::thread::spawn(|| {
        drop(io::copy(&mut io::stdin(), &mut io::sink()));
        kill_children();
    });

    let status = loop {
        if let Some((_, status)) = wait(WaitOptions::empty())?.filter(|(pid, _)| *pid == child) {
            break status;
        }
    };

    // The children of each killed process become ours, until none is left to wait for.
    kill_children();
    while wait(WaitOptions::empty()).is_ok() {
        kill_children();
    }
    std::process::exit(status.exit_status().unwrap_or(1))
}

fn kill_children() {
    let parent_line = format!("\nPPid:\t{}\n", getpid().as_raw_nonzero());

    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let number = entry.file_name().to_str().and_then(|name| name.parse().ok());
        let Some(pid) = number.and_then(Pid::from_raw) else { continue };

        let status = std::fs::read(entry.path().join("status")).unwrap_or_default();
        if String::from_utf8_lossy(&status).contains(&parent_line) {
            // This fails only if the process has ended.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}
