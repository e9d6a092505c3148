//! Scenarios of `collector loadtest`, as tests run them.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use serde_json::Value;
use tokio::process::Command;

use super::collector;

/// A timeout that is generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(150);

/// Runs `collector loadtest`.
pub async fn loadtest(arguments: &[&str]) -> Output {
    let mut command = Command::new(collector());
    command.arg("loadtest").args(arguments).kill_on_drop(true);
    tokio::time::timeout(TIMEOUT, command.output()).await.expect("the load test finishes in time").unwrap()
}

/// Runs a scenario and returns the exit code and the report.
pub async fn run_scenario(text: &str) -> (Option<i32>, Value) {
    let dir = tempfile::tempdir().unwrap();
    run_scenario_in(dir.path(), text).await
}

/// Like `run_scenario`, but keeps the nodes' files in `dir`.
pub async fn run_scenario_in(dir: &Path, text: &str) -> (Option<i32>, Value) {
    let (file, cluster) = (dir.join("small.yaml"), dir.join("cluster"));
    std::fs::write(&file, text).unwrap();
    let output = loadtest(&[
        "--output",
        "json",
        "--dir",
        cluster.to_str().unwrap(),
        "--scenario",
        file.to_str().unwrap(),
    ])
    .await;
    let report = serde_json::from_slice(&output.stdout);
    (
        output.status.code(),
        report.unwrap_or_else(|e| panic!("{e}: {}", String::from_utf8_lossy(&output.stderr))),
    )
}

/// The lines with `text` in the logs of all nodes that ran in `dir`.
pub fn log_lines_with(dir: &Path, text: &str) -> Vec<String> {
    let logs = std::fs::read_dir(dir.join("cluster")).unwrap().map(|node| node.unwrap().path().join("log"));
    let texts: Vec<String> = logs.filter_map(|log| std::fs::read_to_string(log).ok()).collect();
    texts.iter().flat_map(|log| log.lines()).filter(|line| line.contains(text)).map(str::to_owned).collect()
}

/// Returns the guarantees of a step and whether each held.
pub fn guarantee_results<'a>(report: &'a Value, step: &str) -> Vec<(&'a str, bool)> {
    let step = report["steps"].as_array().unwrap().iter().find(|entry| entry["step"] == step).unwrap();
    step["promises"]
        .as_array()
        .unwrap()
        .iter()
        .map(|guarantee| (guarantee["of"].as_str().unwrap(), guarantee["kept"].as_bool().unwrap()))
        .collect()
}
