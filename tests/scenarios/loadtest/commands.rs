//! `collector loadtest` from a user's perspective: scenarios on real processes, exit codes, standalone parts
//! and the shipped scenario files.

use std::time::Duration;

use harness::deadlines::with_deadlines;
use harness::scenario::{SMALL_CLUSTER, assert_passed, guarantee_results, loadtest, run_scenario};
use harness::{Collector, free_port, get, repository_path, wait_until};
use loadtest::scenario;
use process_kit::process::{Process, Signal};
use serde_json::Value;

#[tokio::test(flavor = "multi_thread")]
async fn planned_cluster_changes_meet_guarantees_and_exit_with_0() {
    with_deadlines(async || {
        let steps = "for: 10s\nsteps:\n- {at: 3s, join: 1}\n- {at: 6s, leave: oldest}\n";
        let (code, report) = run_scenario(&format!("{SMALL_CLUSTER}{steps}")).await;
        assert_passed(code, &report);
        assert!(report["total"]["slots"].as_u64() > Some(150), "{report:#}");
        if report["passed"] == true {
            assert_eq!(report["total"]["gaps"], 0, "{report:#}");
            assert_eq!(report["total"]["received_samples"], report["total"]["expected_samples"]);
        }
        assert_eq!(report["nodes"].as_array().unwrap().len(), 4);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_resumes_reading_logs_at_its_position() {
    let header = "logs: {rate: 200, files: 9, rotate: 1m}\nsteady_after: 20s\nfor: 26s\nsteps:\n";
    let steps = "- {at: 2s, kill: 3}\n- {at: 9s, start_again: 3}\n- {at: 14s, targets: {replace: 4}}\n";
    // Other tests cover sample losses.
    let (_, report) = run_scenario(&format!("{SMALL_CLUSTER}{header}{steps}")).await;
    assert!(
        report["logs"]["passed"] == true && report["logs"]["received"].as_u64() > Some(4_000),
        "{report:#}"
    );
    assert_eq!((&report["error"], &report["targets"]), (&Value::Null, &18.into()), "{report:#}");
    assert!(!guarantee_results(&report, "start_again").contains(&("refused", false)), "{report:#}");
    assert!(report["growth"][2]["after"]["descriptors"].as_u64() > Some(3), "{report:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_with_zero_gap_allowance_fails_and_exits_with_1() {
    let steps = "steps:\n- {at: 2s, kill: any, detection: 2s, allow: {gaps: 0}}\nfor: 8s\n";
    let (code, report) = run_scenario(&format!("{SMALL_CLUSTER}{steps}")).await;
    assert_eq!((code, &report["passed"]), (Some(1), &Value::Bool(false)), "{report:#}");
    assert!(guarantee_results(&report, "kill").contains(&("gaps", false)), "{report:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_usage_exits_with_2_before_startup() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.yaml");
    std::fs::write(&file, "steps:\n- at: 5s\n  kil: any\n").unwrap();
    let file = file.to_str().unwrap();
    for (arguments, expected) in [
        (vec!["--scenario", file], "broken.yaml:3: unknown key `kil`; did you mean `kill`?"),
        (vec!["--scenario", "/does/not/exist.yaml"], "/does/not/exist.yaml: failed to read the file"),
        (vec!["--nodse", "3"], "did you mean `--nodes`?"),
        (vec!["size", "--config", file, "--nodes", "1"], "use `--kubernetes-nodes`"),
        (vec!["--mix", "50%:10"], "add up to 50.0%"),
        (vec!["--series", "5", "--mix", "100%:10"], "cannot be used with"),
        (vec!["chaos", "--seed", "1"], "run `cargo xtask chaos`"),
        (vec!["endurance", "--year"], "run `cargo xtask endurance`"),
        (vec!["--upgrade-from", "/does/not/exist"], "no such file"),
        (vec!["--for", "5s"], "--for must be at least"),
        (vec!["--targets", "0"], "must be 1 to 1000000"),
        (vec!["--node-env", "NAME"], "expected NAME=VALUE"),
        (vec!["--alloy", "/does/not/exist"], "--alloy /does/not/exist: no such file"),
        (vec!["receiver"], "--interval"),
        (vec!["logs", "--for", "5s"], "--for must be at least 10s"),
        (vec!["logs", "--rate", "0"], "must be at least 1"),
    ] {
        let output = loadtest(&arguments).await;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(2) && text.contains(expected) && output.stdout.is_empty(),
            "{arguments:?}: {text}"
        );
    }
}

#[test]
fn shipped_scenarios_are_valid() {
    let dir = repository_path("deploy/loadtest");
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let scenario = scenario::read(&path).unwrap_or_else(|e| panic!("{e}"));
        assert!(!scenario.steps.is_empty(), "{}", path.display());
        names.push(scenario.name);
    }
    names.sort_unstable();
    assert_eq!(names, ["kill", "receiver-down", "rolling-restart", "scale", "silence", "targets"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rotated_files_lose_no_lines_and_duplicate_only_after_kill() {
    let load = ["--rate", "1000", "--files", "30", "--rotate", "2s", "--for", "15s", "--outage", "3s"];
    let output = loadtest(&[&["logs", "--output", "json"], &load[..]].concat()).await;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &report["passed"]), (Some(0), &Value::Bool(true)), "{report:#}");
    assert!(
        report["received"].as_u64() > Some(14_000) && report["rotated"].as_u64() > Some(150),
        "{report:#}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn standalone_targets_and_receiver_serve_external_collector() {
    let dir = tempfile::tempdir().unwrap();
    let spawn = |name: &str, arguments: &[&str]| {
        let mut command = Collector::command();
        command.args(arguments);
        Process::spawn(name, command, &dir.path().join(format!("{name}.log"))).unwrap()
    };
    let [targets, verifier] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let sd = format!("http://{targets}/sd");
    let targets_process = spawn(
        "targets",
        &[
            "loadtest",
            "targets",
            "--listen",
            &targets,
            "--targets",
            "5",
            "--series",
            "20",
            "--interval",
            "1s",
        ],
    );
    targets_process.wait_until_ready(&sd, Duration::from_secs(20)).await.unwrap();
    let verifier_process = spawn(
        "judge",
        &[
            "loadtest",
            "receiver",
            "--listen",
            &verifier,
            "--interval",
            "1s",
            "--expect",
            &sd,
            "--output",
            "json",
        ],
    );
    verifier_process
        .wait_until_ready(&format!("http://{verifier}/-/ready"), Duration::from_secs(20))
        .await
        .unwrap();
    let pipeline =
        loadtest::alloy::Pipeline::new(sd, format!("http://{verifier}/api/v1/write"), Duration::from_secs(1));
    let pipeline = loadtest::alloy::Pipeline {
        clustering: false,
        batch_deadline: Some(Duration::from_millis(500)),
        ..pipeline
    };
    let _collector = Collector::with(&pipeline.to_string()).spawn();
    wait_until("the receiver has seen all targets", Duration::from_secs(60), || async {
        let (_, report) = get(&format!("http://{verifier}/report")).await;
        let report: Value = serde_json::from_str(&report).unwrap();
        report["targets"] == 5 && report["totals"]["series"].as_u64() >= Some(5 * 20)
    })
    .await;
    let (_, error) = get(&format!("http://{verifier}/report?last=soon")).await;
    assert!(error.contains("is not a duration"), "{error}");
    verifier_process.signal(Signal::Terminate);
    assert_eq!(verifier_process.exited().await.code(), Some(130));
    let log = std::fs::read_to_string(verifier_process.log()).unwrap();
    assert!(log.contains("\"targets\": 5"), "{log}");
}
