//! Runs whole scenarios on mock collectors, both correct and faulty, and checks that the report distinguishes
//! them. Each test runs in real time and takes several seconds.

use std::path::Path;
use std::time::Duration;

use super::mock::{BEHAVIOR, binary};
use loadtest::engine::{EngineError, EngineOptions, Outcome, run};
use loadtest::load::Load;
use loadtest::report::{GuaranteeCheck, Report, StepReport, table};
use loadtest::scenario::{Scenario, parse};
use process_kit::process::Process;

/// The variable with the directory of a run in a subprocess. If it is unset, [`run_process`] does nothing.
const RUN_DIR: &str = "RUN_DIR";

/// The entry point of a run in a subprocess that can be signaled.
#[tokio::test]
#[ignore = "the entry point of a child process"]
async fn run_process() {
    let dir = std::env::var_os(RUN_DIR).unwrap();
    let dir = Path::new(&dir);
    let options = EngineOptions { dir: Some(dir.join("cluster")), ..options(dir) };
    let outcome =
        run(options, with_behavior(default_scenario(Duration::from_secs(60)), "scrape")).await.unwrap();
    std::process::exit(if outcome.interrupted { 130 } else { 0 });
}

fn options(dir: &Path) -> EngineOptions {
    EngineOptions { plain: true, ..EngineOptions::new(binary(dir)) }
}

/// Returns the default scenario with six small targets.
fn default_scenario(length: Duration) -> Scenario {
    let interval = Duration::from_millis(300);
    let load = Load { targets: Some(6), series: Some(5), interval: Some(interval), ..Load::default() };
    Scenario { load, detection: Some(interval), ..Scenario::join_leave_kill(3, Some(length)) }
}

fn with_behavior(mut scenario: Scenario, behavior: &str) -> Scenario {
    scenario.cluster.environment.push((BEHAVIOR.to_owned(), behavior.to_owned()));
    scenario
}

async fn report(scenario: Scenario, behavior: &str) -> Report {
    let dir = tempfile::tempdir().unwrap();
    let Outcome { interrupted, report } =
        run(options(dir.path()), with_behavior(scenario, behavior)).await.unwrap();
    assert!(!interrupted);
    report.unwrap()
}

fn violations(report: &Report) -> Vec<(&str, &GuaranteeCheck)> {
    report
        .steps
        .iter()
        .flat_map(|step| step.promises.iter().filter(|p| !p.kept).map(|p| (step.step.as_str(), p)))
        .collect()
}

#[tokio::test]
async fn interrupted_run_stops_nodes_and_reports_partially() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = tokio::process::Command::new(std::env::current_exe().unwrap());
    command
        .args(["--ignored", "--exact", "system::engine::run_process", "--nocapture"])
        .env(RUN_DIR, dir.path());
    let running = Process::spawn("run", command, &dir.path().join("log")).unwrap();
    let log = || std::fs::read_to_string(running.log()).unwrap();
    // Wait for the second status line.
    while log().matches("  targets ").count() < 2 {
        assert!(running.exit_status().is_none(), "{}", log());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let stopped = running.stop(Duration::from_secs(60)).await.unwrap();
    assert_eq!(stopped.status.code(), Some(130), "{}", log());
    assert!(log().contains("guarantees held (interrupted)"), "{}", log());
    for node in ["node-1", "node-2", "node-3"] {
        let log = std::fs::read_to_string(dir.path().join("cluster").join(node).join("log")).unwrap();
        let pid = log
            .lines()
            .find_map(|l| l.strip_prefix("started as ")?.strip_suffix(" with"))
            .unwrap()
            .to_owned();
        assert!(!Path::new(&format!("/proc/{pid}")).exists(), "the process has exited and was reaped");
    }
}

#[tokio::test]
async fn correct_cluster_passes_join_leave_and_kill() {
    let report = report(default_scenario(Duration::from_secs(8)), "scrape").await;
    assert!(report.passed, "{}\n{:#}", table(&report), report.to_json());
    let steps: Vec<(&str, usize)> = report.steps.iter().map(|s| (s.step.as_str(), s.nodes.len())).collect();
    assert_eq!(steps, [("start", 0), ("join", 1), ("leave", 1), ("kill", 1)]);
    assert_eq!(
        (
            report.steps[1].nodes[0].as_str(),
            report.steps[2].nodes[0].as_str(),
            report.steps[3].nodes[0].as_str()
        ),
        ("node-4", "node-3", "node-1")
    );
    let is_complete = |s: &StepReport| {
        s.figures.gaps == 0 && s.figures.slots > 0 && s.figures.received_samples == s.figures.expected_samples
    };
    assert!(report.steps[..3].iter().all(is_complete), "{:#}", report.to_json());
    assert!(
        report.steps[1].took_ms.is_some() && report.steps[3].first_scrape_ms.is_some(),
        "{:#}",
        report.to_json()
    );
    assert!(report.total.slots > 80 && report.series == 36, "{:#}", report.to_json());
    assert_eq!(
        report.nodes.iter().map(|n| n.name.as_str()).collect::<Vec<_>>(),
        ["node-1", "node-2", "node-3", "node-4"]
    );
    // A single node may, by chance, have scraped no slot.
    let samples: u64 = report.nodes.iter().map(|n| n.samples).sum();
    assert!(report.nodes.iter().all(|n| n.rss_bytes > 0) && samples > 6 * 80, "{:?}", report.nodes);
    // A step starts on schedule even if the previous one has not finished.
    let events: Vec<&str> = report.events.iter().map(|e| e.text.as_str()).collect();
    let position_of = |start| {
        events
            .iter()
            .position(|event| event.starts_with(start))
            .unwrap_or_else(|| panic!("{start}: {events:?}"))
    };
    assert!(
        position_of("starting a node") < position_of("node-4 joined")
            && position_of("stopping node-3") < position_of("node-3 left"),
        "{events:?}"
    );
    assert!(position_of("stopping node-3") < position_of("node-1 killed") && events.len() == 5, "{events:?}");
}

#[tokio::test]
async fn leave_that_loses_a_slot_violates_the_guarantee() {
    // A node that is slow to handle the signal loses a slot of the next step.
    const AFFECTED_STEPS: [&str; 2] = ["leave", "kill"];
    let report = report(default_scenario(Duration::from_secs(8)), "scrape, lose on leave").await;
    let violations = violations(&report);
    assert!(
        !report.passed
            && violations
                .iter()
                .any(|(step, p)| AFFECTED_STEPS.contains(step) && p.of.starts_with("gaps") && p.found > 0),
        "{violations:?}"
    );
    let text = table(&report);
    assert!(
        text.contains("VIOLATED") && text.contains("never scraped") && text.contains("\nFAILED: "),
        "{text}"
    );
}

#[tokio::test]
async fn join_that_scrapes_twice_violates_the_guarantee() {
    let report = report(default_scenario(Duration::from_secs(8)), "scrape, double on join").await;
    let violations = violations(&report);
    assert!(
        !report.passed && violations.iter().any(|(_, p)| p.of == "duplicates" && p.found > 0),
        "{violations:?}"
    );
}

#[tokio::test]
async fn target_and_receiver_steps_follow_the_file() {
    let scenario = "targets: {count: 4, series: 6, interval: 400ms, churn: 50%}\ncluster: {nodes: 2}\nfor: 6s\nsteps:\n\
                    - {at: 1s, receiver: {fault: slow, delay: 50ms, for: 1s}}\n\
                    - {at: 2500ms, targets: {remove: 1}}\n- {at: 4s, restart: {node: 2}}\n";
    let report = report(parse("x.yaml", scenario).unwrap(), "scrape").await;
    let steps: Vec<(&str, Option<u64>)> = report.steps.iter().map(|s| (s.step.as_str(), s.took_ms)).collect();
    assert_eq!(
        steps.iter().map(|(step, _)| *step).collect::<Vec<_>>(),
        ["start", "receiver", "targets", "restart"]
    );
    assert!(steps[1].1 >= Some(1000) && steps[3].1.is_some(), "{steps:?}");
    assert_eq!(report.targets, 3);
    // The mock reads its targets once and writes no staleness markers, which the verifier detects.
    assert!(violations(&report).iter().all(|(_, p)| p.of == "markers"), "{}", table(&report));
    // Based on the actual step times, a target has as many slots as fit, or one more.
    let end_ms = (report.seconds * 1000.0) as i64;
    for (index, targets, end_of_step_ms) in [(1, 4, report.steps[2].at_ms), (3, 3, end_ms)] {
        let slots = report.steps[index].figures.slots;
        let expected_slots = (end_of_step_ms - report.steps[index].at_ms) as u64 / 400;
        assert!(
            (targets * expected_slots..=targets * (expected_slots + 1)).contains(&slots),
            "step {index}: {slots} slots, expected {expected_slots} for each of {targets} targets"
        );
    }
}

#[tokio::test]
async fn failed_step_aborts_the_run_and_is_reported() {
    let scenario = "targets: {count: 4, series: 6, interval: 400ms}\ncluster: {nodes: 2}\nsteps:\n\
                    - {at: 1s, join: 1}\n- {at: 2s, configure: {append: never}}\n- {at: 9s, kill: any}\n";
    // The mock has no reload endpoint, so this step fails.
    let report = report(parse("x.yaml", scenario).unwrap(), "scrape, no reload").await;
    let error = report.error.as_deref().unwrap_or_default();
    assert!(
        error.starts_with("node-1: failed to reload the configuration: ") && !report.passed,
        "{}",
        table(&report)
    );
    assert!(report.steps.iter().all(|s| s.step != "kill"), "{}", table(&report));
}

#[tokio::test]
async fn invalid_options_are_rejected_before_startup() {
    let usage_error = |change: fn(&mut Scenario)| async move {
        let mut scenario = Scenario::join_leave_kill(3, None);
        change(&mut scenario);
        let error = run(EngineOptions::new("/does/not/exist".into()), scenario).await.unwrap_err();
        assert!(error.is_usage(), "{error}");
        error.to_string()
    };
    assert!(
        usage_error(|s| *s = Scenario::join_leave_kill(3, Some(Duration::from_secs(10))))
            .await
            .contains("--for must be at least 36s")
    );
    assert!(usage_error(|s| *s = Scenario::join_leave_kill(1, None)).await.contains("one must remain"));
    assert!(
        usage_error(|s| s.load.interval = Some(Duration::from_millis(10))).await.contains("at least 100ms")
    );
    assert!(usage_error(|s| s.load.targets = Some(0)).await.contains("targets is 0"));
    assert!(
        usage_error(|s| s.cluster.config = Some("/does/not/exist.alloy".into()))
            .await
            .contains("/does/not/exist.alloy: a configuration file needs a sandbox")
    );
}

#[tokio::test]
async fn missing_binary_error_names_the_path() {
    let options = EngineOptions { plain: true, ..EngineOptions::new("/does/not/exist".into()) };
    let error = run(options, Scenario::join_leave_kill(3, None)).await.unwrap_err();
    assert!(
        !EngineError::is_usage(&error)
            && error.to_string().starts_with("node-1: failed to start /does/not/exist"),
        "{error}"
    );
}
