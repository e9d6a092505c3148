//! Runs steps of `collector loadtest` on a small cluster at a one-second interval, and checks its guarantees.

use std::path::Path;

use serde_json::Value;

use crate::scenario::{assert_passed, run_scenario_in};

/// The beginning of a scenario.
pub fn scenario_header(nodes: u32) -> String {
    format!(
        "cluster: {{nodes: {nodes}}}\ntargets: {{count: 24, series: 20, interval: 1s, churn: 10%, shuffle: true}}\nsteps:\n"
    )
}

/// Runs steps on a cluster of `nodes` nodes and asserts that all guarantees hold.
pub async fn assert_guarantees(nodes: u32, steps: &str) -> Value {
    let dir = tempfile::tempdir().unwrap();
    assert_guarantees_in(dir.path(), nodes, steps).await
}

/// Like `assert_guarantees`, but keeps the nodes' logs in `dir`.
pub async fn assert_guarantees_in(dir: &Path, nodes: u32, steps: &str) -> Value {
    let (code, report) = run_scenario_in(dir, &format!("{}{steps}", scenario_header(nodes))).await;
    assert_passed(code, &report);
    report
}
