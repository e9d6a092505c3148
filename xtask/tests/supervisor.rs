//! No process outlives a supervised command.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)] // tests fail by panicking

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// Supervises a script that starts a server in another session, and then runs `rest`. Returns the server's
/// directory in `/proc`.
fn start(rest: &str) -> (Child, PathBuf) {
    let script = format!("setsid sleep 600 & echo $!; {rest}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_xtask"));
    command.args(["supervise", "sh", "-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut supervisor = command.spawn().unwrap();

    let pid = BufReader::new(supervisor.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    (supervisor, PathBuf::from("/proc").join(pid))
}

#[test]
fn orphan_ends_with_the_command() {
    let (mut supervisor, server) = start("exit 7");
    let _input = supervisor.stdin.take();

    assert_eq!(supervisor.wait().unwrap().code(), Some(7));
    assert!(!server.exists());
}

#[test]
fn all_processes_end_with_the_caller() {
    let (mut supervisor, server) = start("wait");
    assert!(server.exists());

    drop(supervisor.stdin.take());

    assert!(!supervisor.wait().unwrap().success());
    assert!(!server.exists());
}
