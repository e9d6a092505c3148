//! Applies the rules that `collector usage recommend` prints.

use std::process::Output;

use loadtest::clock::now_ms;
use serde_json::{Value, json};

use super::rig::Rig;
use crate::{Collector, TIMEOUT, wait_until};

/// A pipeline that forwards every series.
pub const UNCHANGED: &str =
    "prometheus.relabel \"usage\" { forward_to = [prometheus.remote_write.reduced.receiver] }";

/// Runs `collector usage`.
pub async fn usage(arguments: &[&str]) -> Output {
    Collector::run(&[&["usage"], arguments].concat()).await
}

/// Returns the report for a dashboard with these queries, once all targets are counted.
pub async fn recommend(rig: &Rig, queries: &[&str], flags: &[&str]) -> Value {
    let targets: Vec<_> = queries.iter().map(|query| json!({"expr": query})).collect();
    let dashboard = rig.cluster.dir().join("dashboard.json");
    std::fs::write(&dashboard, json!({"panels": [{"targets": targets}]}).to_string()).unwrap();

    let server = rig.cluster.node(0).unwrap().address();
    let command = ["recommend", "-ojson", "--component=prometheus.remote_write.reduced", "--server", &server];
    let arguments = [&command, &["--dashboards", dashboard.to_str().unwrap()][..], flags].concat();

    let report = parking_lot::Mutex::new(Value::Null);
    wait_until("the inventory has the series of the database", TIMEOUT, async || {
        let stored = rig.raw.evaluate("count({job!=\"\"}) and sum(up) == 9", now_ms()).await;
        let latest: Value = serde_json::from_slice(&usage(&arguments).await.stdout).unwrap_or_default();

        // A target that is moving is missing from an inventory.
        let has_exporter = latest["plan"]["droppedMetrics"]["node_load1"].is_number();
        let is_complete = has_exporter && latest["plan"]["savings"]["series"].as_f64() == stored;
        *report.lock() = latest;
        is_complete
    })
    .await;
    report.into_inner()
}

/// Applies the rules, and waits until the recent series of the second database are as many as predicted.
pub async fn apply(rig: &Rig, report: &Value) {
    let savings = |name: &str| report["plan"]["savings"][name].as_f64().unwrap();
    let predicted = savings("series") - savings("byMetric") - savings("byValue") - savings("byAggregation");
    assert!(predicted < savings("series") / 2.0, "{report:#}");

    rig.roll_out(report["rules"].as_str().unwrap()).await;
    wait_until(&format!("{predicted} series remain"), TIMEOUT, async || {
        rig.reduced.evaluate("count(last_over_time({job!=\"\"}[6s]))", now_ms()).await == Some(predicted)
    })
    .await;
}
