//! Short forms of the endurance tests.

use std::time::Duration;

use harness::collector_binary;
use harness::scenario::SMALL_CLUSTER;
use loadtest::engine::{self, EngineOptions};
use loadtest::scenario;
use rig::endurance::Checks;

/// The endurance command takes at least 10 minutes, so this test applies its checks to a short scenario.
#[tokio::test(flavor = "multi_thread")]
async fn endurance_checks_hold_through_an_outage_and_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("short.yaml");
    let steps = "for: 36s\nsteps:\n- {at: 2s, join: 1}\n- {at: 8s, receiver: {fault: down, for: 2s}}\n\
                 - {at: 16s, kill: 3}\n- {at: 23s, start_again: 3}\n";
    std::fs::write(&file, format!("{SMALL_CLUSTER}{steps}")).unwrap();
    let short = scenario::read(&file).unwrap();
    let options = EngineOptions { plain: true, ..EngineOptions::new(collector_binary()) };
    let options = Checks { otlp_rate: 300, memory_limit: 1 << 30 }.start(options, &short).await.unwrap();
    // Other tests cover sample losses.
    let report = engine::run(options, short).await.unwrap().report.unwrap().to_json();
    for check in ["aggregates", "otlp", "memory"] {
        assert_eq!(report[check]["passed"], true, "{report:#}");
    }
    assert!(report["aggregates"]["bounded"].as_u64() > Some(0), "{report:#}");
}

/// A short run ends before all state has expired, so only the report of the leak is certain.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn year_of_events_fails_with_a_planted_leak_and_names_its_component() {
    use rig::endurance::year::{self, Events, YearOptions};

    let options = YearOptions {
        binary: collector_binary(),
        runner: Vec::new(),
        events: Events { replaced_pods: 60, reloads: 2, replaced_nodes: 1 },
        length: Duration::from_secs(120),
        memory_limit: 256 << 20,
        plants_leak: true,
        dir: None,
    };
    let report = serde_json::to_value(year::run(&options, |_| ()).await.unwrap()).unwrap();

    let receiver = &report["collectors"][1];
    assert_eq!(receiver["components"][0]["id"], "otelcol.connector.spanmetrics.leak", "{report:#}");
    assert_eq!(receiver["resources"]["heap_bytes"]["passed"], false, "{report:#}");
    assert_eq!(report["passed"], false, "{report:#}");
}
