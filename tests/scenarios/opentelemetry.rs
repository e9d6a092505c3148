//! The OpenTelemetry Python SDK sends traces, metrics and logs through the collector. `sdk.py` covers every
//! format and compression, receiver outages and a killed collector. `stack/` runs a Docker Compose stack in
//! containers.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use testkit::outcome::missing_prerequisite;
use tokio::process::Command;
use tokio::time::timeout;

use crate::real_servers::install_tool;
use crate::support::{collector, debian_file, free_port};

/// A script takes 90 seconds on its own, and shares two cores with other tests.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the path of a Python with the SDK.
async fn python() -> String {
    format!("{}/bin/python", install_tool("opentelemetry-sdk").await)
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios").join(name)
}

/// Runs a script. On failure, prints its output and the end of `log`.
async fn run_script(mut script: Command, log: &Path) {
    let script = script.env("PYTHONDONTWRITEBYTECODE", "1").stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(TIMEOUT, script).await.expect("the script timed out").unwrap();
    let log = std::fs::read_to_string(log).unwrap_or_default();
    let log = &log[log.floor_char_boundary(log.len().saturating_sub(3000))..];
    let combined_output =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned()).concat();
    assert!(output.status.success(), "{combined_output}\n{log}");
}

#[tokio::test]
async fn sdk_data_is_delivered_complete_and_unchanged() {
    let python = python().await;
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(python);
    command.arg(script("sdk.py")).arg(collector()).arg(dir.path());
    command.args([(); 6].map(|()| free_port().to_string()));
    run_script(command, &dir.path().join("log")).await;
}

#[tokio::test]
async fn container_stack_delivers_trace_log_and_exemplar_of_request() {
    let probe = Command::new("unshare").args(["--net", "--mount", "true"]).output().await;
    if !probe.is_ok_and(|output| output.status.success()) {
        return missing_prerequisite("Docker Engine requires root and its own namespaces");
    }

    let python = python().await;
    let logs = Path::new(&install_tool("victoria-logs").await).join("bin/victoria-logs");

    let dir = tempfile::tempdir().unwrap();
    let dockerd = debian_file("usr/sbin/dockerd");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]).arg(python);
    command.arg(script("stack/stack.py")).args([collector(), logs]);
    command.arg(dockerd.ancestors().nth(3).unwrap()).arg(dir.path());
    run_script(command, &dir.path().join("dockerd.log")).await;
}
