//! Finds and runs the collector and the other programs that tests need.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use process_kit::process::Process;
use tokio::process::Command;

use crate::{TIMEOUT, free_port};

/// Returns the collector under test. Cargo and nextest name it to the root package's tests.
pub fn collector_binary() -> PathBuf {
    let path = std::env::var_os("CARGO_BIN_EXE_collector");
    path.expect("CARGO_BIN_EXE_collector must be the absolute path of the collector").into()
}

/// Resolves a path that is relative to the root of the repository.
pub fn repository_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).unwrap().join(path)
}

/// Runs a command that must exit within [`TIMEOUT`].
pub async fn output_of(command: &mut Command) -> Output {
    let output = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    output.unwrap_or_else(|_| panic!("{command:?} is still running")).unwrap()
}

/// One of Debian's programs.
pub fn debian_program(process: &str) -> PathBuf {
    debian_file(&format!("usr/bin/{process}"))
}

/// Returns the path of a file from a Debian package. If it is missing, the test fails with installation
/// instructions instead of being skipped.
pub fn debian_file(path: &str) -> PathBuf {
    let root = std::env::var_os("COLLECTOR_TEST_DEBIAN_ROOT").map(PathBuf::from);
    let root = root.unwrap_or_else(|| repository_path("target/debian"));
    let path = root.join(path);
    assert!(
        path.exists(),
        "{} is missing; run the tests with `cargo xtask test`, or install it with `cargo xtask debian`",
        path.display()
    );
    path
}

/// Debian's node_exporter on a free port.
pub async fn node_exporter(dir: &Path) -> (Process, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(debian_program("prometheus-node-exporter"));
    command.arg(format!("--web.listen-address={address}"));
    let log = dir.join(format!("node-exporter-{address}.log"));
    let process = Process::spawn("node_exporter", command, &log).unwrap();
    process.wait_until_ready(&format!("http://{address}/metrics"), Duration::from_secs(20)).await.unwrap();
    (process, address)
}

/// Returns the binary that the variable `PROMETHEUS` names, or else Debian's.
pub fn prometheus_program() -> PathBuf {
    std::env::var_os("PROMETHEUS").map_or_else(|| debian_program("prometheus"), PathBuf::from)
}

/// Returns the directory of a program that Debian lacks. `cargo xtask test` has installed it already.
pub async fn install_tool(name: &str) -> String {
    let parts = collector_binary().ancestors().nth(2).unwrap().join("tmp/parts");
    let mut installer = Command::new(repository_path("tests/parts/install"));
    let output = installer.arg(&parts).arg(name).output().await.unwrap();

    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "failed to install {name}: {}", String::from_utf8_lossy(&text));
    parts.join(name).display().to_string()
}

/// Returns the variables with which libfaketime changes only the wall clock. The caller adds the offset.
pub fn faketime() -> [(&'static str, String); 3] {
    let library = format!("usr/lib/{}-linux-gnu/faketime/libfaketime.so.1", std::env::consts::ARCH);
    [
        ("LD_PRELOAD", debian_file(&library).display().to_string()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}
