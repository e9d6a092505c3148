//! `collector loadtest chaos`: fixed seeds over real processes, the failure report and invalid usage.

use std::process::Output;

use serde_json::Value;
use tokio::process::Command;

use crate::support::collector;
use crate::support::deadlines::{expect_on_time, with_deadlines};

/// The command bounds each of its waits, so it needs no timeout here.
async fn chaos(arguments: &[&str]) -> Output {
    let mut command = Command::new(collector());
    command.args(["loadtest", "chaos"]).args(arguments).kill_on_drop(true).output().await.unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

async fn assert_seed_passes(seed: &str, impairment: &str) {
    with_deadlines(async || {
        let output = chaos(&["--seed", seed, "--impairment", impairment, "--output", "json"]).await;
        let summary: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}", text(&output.stderr)));
        let report = &summary["seeds"][0];
        assert!(report["delivered"].as_u64() > Some(36), "{summary:#}");
        assert!(report["aggregates"]["exact"].as_u64() > Some(0), "{summary:#}");

        let violations = report["violations"].as_array().unwrap();
        if let Some(first) = violations.first() {
            let are_deadlines = violations
                .iter()
                .all(|violation| violation["kind"] == "missed_scrape" || violation["kind"] == "late_sample");
            assert!(are_deadlines, "{summary:#}");
            return expect_on_time(false, format_args!("{}\n{summary:#}", first["message"]));
        }

        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        assert_eq!(summary["passed"], true, "{summary:#}");
        assert_eq!(report["dir"], Value::Null, "a seed that passes leaves no files");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_targets_and_discovery_survive_restarts_during_outage() {
    assert_seed_passes("29", "none").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_and_component_rename_during_outage_stay_within_loss_bound() {
    assert_seed_passes("44", "none").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_survive_kills_and_a_rollout_of_new_params() {
    assert_seed_passes("57", "none").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_prints_seed_schedule_and_logs() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = ["--seed", "4-5", "--node-arg=--no-such-flag", "--dir", dir.path().to_str().unwrap()];
    let output = chaos(&arguments).await;
    let report = text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{report}");
    let schedule = text(&chaos(&["--seed", "5", "--print-schedule"]).await.stdout);
    assert!(schedule.starts_with("seed 5: "), "{schedule}");
    let logs = format!("{}/seed-5/node-*/log", dir.path().display());
    for expected in ["seed 5 FAILED", &schedule, "--no-such-flag", &logs, "0 of 2 seeds passed; failed: 4,5"]
    {
        assert!(report.contains(expected), "{expected:?} is missing from:\n{report}");
    }
    assert!(dir.path().join("seed-5/node-1/log").is_file());

    let rerun = chaos(&arguments).await;
    assert_eq!(rerun.status.code(), Some(2));
    assert!(text(&rerun.stderr).contains("seed-4 exists from an earlier run"), "{rerun:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_usage_exits_with_2() {
    let not_executable = tempfile::NamedTempFile::new().unwrap();
    for (arguments, expected) in [
        (vec![], "--seed"),
        (vec!["--seed", "9-1"], "not a seed or an ascending range"),
        (vec!["--seed", "1", "--jobs", "0"], "--jobs"),
        (vec!["--seed", "1", "--binary", "/does/not/exist"], "no such file"),
        (vec!["--seed", "1", "--binary", not_executable.path().to_str().unwrap()], "run --help` failed"),
    ] {
        let output = chaos(&arguments).await;
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(text(&output.stderr).contains(expected), "{arguments:?}: {output:?}");
    }
}
