//! The OpenTelemetry Python SDK sends traces, metrics and logs through the collector. `sdk.py` covers every
//! format and compression, receiver outages and a killed collector. `stack/` runs a Docker Compose stack in
//! containers.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use testkit::outcome::missing_prerequisite;
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::{collector, debian_file, free_port};

/// The scripts' dependencies, pinned to the versions that they were written for.
const PACKAGES: [&str; 5] = [
    "opentelemetry-sdk==1.46.1",
    "opentelemetry-exporter-otlp==1.46.1",
    "prometheus-client==0.27.0",
    "zstandard==0.26.0",
    "python-snappy==0.7.3",
];
const VICTORIA_LOGS: &str = "github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs@v1.52.2";
/// A script takes 90 seconds on its own, and shares two cores with other tests.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Returns a Python with the SDK, installed on first use, or `None` if the machine has no Python.
async fn python() -> Option<PathBuf> {
    // Two tests use the SDK, and each runs in its own process.
    let lock =
        std::fs::File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join("opentelemetry-sdk.lock")).unwrap();
    lock.lock().unwrap();

    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("opentelemetry-sdk");
    let (python, marker_file) = (dir.join("bin/python"), dir.join("complete"));
    if std::fs::read_to_string(&marker_file).is_ok_and(|installed| installed == PACKAGES.join(" ")) {
        return Some(python);
    }
    let created = Command::new("python3").args(["-m", "venv"]).arg(&dir).output().await;
    if !created.is_ok_and(|created| created.status.success()) {
        missing_prerequisite("Python with venv is not installed; run `apt-get install python3-venv`");
        return None;
    }
    let pip = Command::new(&python).args(["-m", "pip", "install", "--quiet"]).args(PACKAGES).output().await;
    let pip = pip.unwrap();
    if !pip.status.success() {
        let command = format!("{} -m pip install {}", python.display(), PACKAGES.join(" "));
        missing_prerequisite(format_args!("failed to install the OpenTelemetry SDK; run `{command}`"));
        return None;
    }

    std::fs::write(marker_file, PACKAGES.join(" ")).unwrap();
    Some(python)
}

/// Returns VictoriaLogs, built on first use, or `None` if the machine has no Go.
async fn victoria_logs() -> Option<PathBuf> {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let binary = dir.join("victoria-logs");
    if binary.exists() {
        return Some(binary);
    }
    // The build takes a minute of CPU, so give other scenarios priority.
    let mut go = Command::new("nice");
    let built =
        go.args(["-n", "19", "go", "install", VICTORIA_LOGS]).env("GOBIN", dir).output().await.unwrap();
    if built.status.code() == Some(127) {
        missing_prerequisite(
            "Go is needed to build VictoriaLogs; run `micromamba install --channel conda-forge go`",
        );
        return None;
    }
    if !built.status.success() {
        let command = format!("GOBIN={} go install {VICTORIA_LOGS}", dir.display());
        missing_prerequisite(format_args!("failed to build VictoriaLogs; run `{command}`"));
        return None;
    }

    Some(binary)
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
    let Some(python) = python().await else { return };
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
    let (Some(python), Some(logs)) = (python().await, victoria_logs().await) else { return };
    let dir = tempfile::tempdir().unwrap();
    let dockerd = debian_file("usr/sbin/dockerd");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]).arg(python);
    command.arg(script("stack/stack.py")).args([collector(), logs]);
    command.arg(dockerd.ancestors().nth(3).unwrap()).arg(dir.path());
    run_script(command, &dir.path().join("dockerd.log")).await;
}
