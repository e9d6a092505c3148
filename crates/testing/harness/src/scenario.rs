//! Scenarios of `collector loadtest`, as tests run them.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use serde_json::Value;

use crate::Collector;
use crate::deadlines::expect_on_time;

/// The beginning of a scenario with three nodes and a few targets.
pub const SMALL_CLUSTER: &str = "cluster: {nodes: 3}\ntargets: {count: 18, series: 10, interval: 1s}\n";

/// A timeout that is generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(150);
/// The scrapes of one target that a killed node may not have sent yet.
const MAX_LOST_IN_CRASH: u64 = 2;

/// Runs `collector loadtest`.
pub async fn loadtest(arguments: &[&str]) -> Output {
    let mut command = Collector::command();
    command.arg("loadtest").args(arguments);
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

/// Asserts that a load test passed. A violation that a stall alone can cause counts as a missed deadline, and
/// any other fails the test at once.
pub fn assert_passed(code: Option<i32>, report: &Value) {
    if report["passed"] == true {
        assert_eq!(code, Some(0), "{report:#}");
        return;
    }

    assert!(report["error"].is_null() && report["interrupted"] == false, "{report:#}");
    for check in ["logs", "aggregates", "otlp", "memory"] {
        assert_ne!(report[check]["passed"], false, "the check of {check} failed: {report:#}");
    }
    for growth in report["growth"].as_array().into_iter().flatten() {
        assert_eq!(growth["steady"], true, "{report:#}");
    }

    let mut missed = Vec::new();
    for step in report["steps"].as_array().unwrap() {
        for check in step["promises"].as_array().unwrap().iter().filter(|check| check["kept"] == false) {
            let violation =
                format!("{}: {} {}, {} allowed", step["what"], check["found"], check["of"], check["limit"]);
            assert!(
                is_deadline(check, &step["figures"]),
                "a guarantee was violated at {violation}\n{report:#}"
            );
            missed.push(violation);
        }
    }

    assert!(!missed.is_empty(), "the load test failed without a violation: {report:#}");
    expect_on_time(false, format_args!("{}\n{report:#}", missed.join("; ")));
}

/// Returns whether lateness alone explains a violated guarantee, given the counts of its step.
fn is_deadline(check: &Value, figures: &Value) -> bool {
    let count = |name: &str| figures[name].as_u64().unwrap();

    match check["of"].as_str().unwrap() {
        // Peers take over the targets of a node whose heartbeats are late.
        "seconds of sample age" | "moved" => true,
        "gaps" | "gaps of all other targets" => count("lost") == 0 && count("partial") == 0,
        // A crash loses its node's last scrapes, so only the gaps beyond the limit must be unscraped slots.
        "gaps of a target that is hit" => {
            let excess = check["found"].as_u64().unwrap() - check["limit"].as_u64().unwrap();
            count("partial") == 0
                && count("most_lost") <= MAX_LOST_IN_CRASH
                && excess <= count("never_scraped")
        }
        "duplicates" => {
            let samples_per_scrape =
                count("received_samples").div_ceil(count("slots").saturating_sub(count("gaps")).max(1));
            count("late_scrapes") > 0
                && count("duplicates") == count("late_scrapes")
                && count("duplicate_samples") <= count("late_scrapes") * samples_per_scrape
        }
        _ => false,
    }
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
