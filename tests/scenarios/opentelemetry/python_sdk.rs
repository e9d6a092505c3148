//! The OpenTelemetry Python SDK sends traces, metrics and logs through the collector. `sdk.py` covers every
//! format and compression, backend outages and a killed collector.

use harness::python::{python, run_script};
use harness::{collector_binary, free_port, repository_path};
use tokio::process::Command;

#[tokio::test]
async fn sdk_data_is_delivered_complete_and_unchanged() {
    let python = python().await;
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(python);
    command
        .arg(repository_path("tests/scenarios/opentelemetry/sdk.py"))
        .arg(collector_binary())
        .arg(dir.path());
    command.args([(); 6].map(|()| free_port().to_string()));
    run_script(command, &dir.path().join("log")).await;
}
