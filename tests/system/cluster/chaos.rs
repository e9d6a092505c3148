//! The chaos test: fixed seeds over real processes.

use harness::collector_binary;
use harness::deadlines::{expect_on_time, with_deadlines};
use loadtest::command::child_runner;
use rig::chaos::{self, Impairment, Options, Seeds};
use serde_json::Value;

/// The test bounds each of its waits, so it needs no timeout here.
async fn assert_seed_passes(seed: u64) {
    with_deadlines(async || {
        let options = Options {
            binary: collector_binary(),
            runner: child_runner(&collector_binary()),
            arguments: Vec::new(),
            dir: None,
            jobs: 1,
            aggregation: true,
            impairment: Some(Impairment::None),
        };
        let summary = chaos::run(options, &Seeds(vec![seed]), |report| eprintln!("{report}")).await.unwrap();
        let summary = serde_json::to_value(summary).unwrap();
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

        assert_eq!(summary["passed"], true, "{summary:#}");
        assert_eq!(report["dir"], Value::Null, "a seed that passes leaves no files");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_targets_and_discovery_survive_restarts_during_outage() {
    assert_seed_passes(29).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_and_component_rename_during_outage_stay_within_loss_bound() {
    assert_seed_passes(44).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_survive_kills_and_a_rollout_of_new_params() {
    assert_seed_passes(57).await;
}
