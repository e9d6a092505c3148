//! `cargo xtask chaos`: the failure report and invalid usage.

use std::process::Output;

use crate::{rig, text};

const FAILING_COLLECTOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios/failing-collector");

fn chaos(arguments: &[&str]) -> Output {
    rig("chaos", arguments)
}

#[test]
fn failure_prints_seed_schedule_and_logs() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let arguments =
        ["--seed", "4-5", "--binary", FAILING_COLLECTOR, "--node-arg=--no-such-flag", "--dir", path];
    let output = chaos(&arguments);
    let report = text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{report}");
    let schedule = text(&chaos(&["--seed", "5", "--print-schedule"]).stdout);
    assert!(schedule.starts_with("seed 5: "), "{schedule}");
    let logs = format!("{}/seed-5/node-*/log", dir.path().display());
    for expected in ["seed 5 FAILED", &schedule, "--no-such-flag", &logs, "0 of 2 seeds passed; failed: 4,5"]
    {
        assert!(report.contains(expected), "{expected:?} is missing from:\n{report}");
    }
    assert!(dir.path().join("seed-5/node-1/log").is_file());

    let rerun = chaos(&arguments);
    assert_eq!(rerun.status.code(), Some(2));
    assert!(text(&rerun.stderr).contains("seed-4 exists from an earlier run"), "{rerun:?}");
}

#[test]
fn invalid_usage_exits_with_2() {
    let not_executable = tempfile::NamedTempFile::new().unwrap();
    for (arguments, expected) in [
        (vec![], "--seed"),
        (vec!["--seed", "9-1"], "not a seed or an ascending range"),
        (vec!["--seed", "1", "--jobs", "0"], "--jobs"),
        (vec!["--seed", "1", "--binary", "/does/not/exist"], "no such file"),
        (vec!["--seed", "1", "--binary", not_executable.path().to_str().unwrap()], "run --help` failed"),
    ] {
        let output = chaos(&arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(text(&output.stderr).contains(expected), "{arguments:?}: {output:?}");
    }
}
