//! Runs Python scripts that use the OpenTelemetry SDK.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use crate::install_tool;

/// A script takes 90 seconds on its own, and shares two cores with other tests.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the path of a Python with the SDK.
pub async fn python() -> String {
    format!("{}/bin/python", install_tool("opentelemetry-sdk").await)
}

/// Runs a script. On failure, prints its output and the end of `log`.
pub async fn run_script(mut script: Command, log: &Path) {
    let script = script.env("PYTHONDONTWRITEBYTECODE", "1").stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(SCRIPT_TIMEOUT, script).await.expect("the script timed out").unwrap();
    let log = std::fs::read_to_string(log).unwrap_or_default();
    let log = &log[log.floor_char_boundary(log.len().saturating_sub(3000))..];
    let combined_output =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned()).concat();
    assert!(output.status.success(), "{combined_output}\n{log}");
}
