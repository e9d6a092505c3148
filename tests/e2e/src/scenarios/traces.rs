//! Rolls out examples/traces while split traces arrive through the Service.

use anyhow::{Result, ensure};
use serde_json::json;

use super::lifecycle::count_retained_pods;
use crate::installation::Installation;
use crate::mock::TraceReport;

const REPLICAS: u64 = 3;
/// The verified metrics, and how much each trace adds to them.
const METRICS: [(&str, f64); 3] = [
    ("traces_span_metrics_calls_total", 2.0),
    ("traces_span_metrics_duration_seconds_count", 2.0),
    ("traces_service_graph_request_total", 1.0),
];
/// The share by which a total may differ from the number of spans.
const TOLERANCE: f64 = 0.01;

pub fn setup(env: &mut Installation) -> Result<()> {
    env.create(&env.read("fixtures/traces.yaml")?)?;
    let mut backend = String::new();
    env.wait_for("the mock to be ready", |env| {
        let mock = env.pods_in(&env.apps_namespace)?.into_iter().find(|pod| pod.is_ready);
        Ok(mock.map(|pod| backend = format!("http://{}:8080", pod.ip)).is_some())
    })?;

    env.merge_values(&env.read("examples/traces/values.yaml")?)?;
    env.merge_fixture("values.yaml")?;
    env.merge_json(json!({"alloy": {"extraEnv": [
        {"name": "REMOTE_WRITE_URL", "value": format!("{backend}/api/v1/push")},
        {"name": "TRACES_URL", "value": backend},
    ]}}))?;

    // The mock accepts only uncompressed JSON.
    let configuration = env
        .read("examples/traces/cluster.alloy")?
        .replace("spanmetrics \"default\" {", "spanmetrics \"default\" {\n\tmetrics_flush_interval = \"10s\"")
        .replace(
            "servicegraph \"default\" {",
            "servicegraph \"default\" {\n\tmetrics_flush_interval = \"10s\"",
        )
        .replace("otelcol.exporter.otlp", "otelcol.exporter.otlphttp")
        .replace("\tclient {", "\tencoding = \"json\"\n\n\tclient {\n\t\tcompression = \"none\"");
    env.write("traces.alloy", &configuration)?;
    env.configure(&["traces.alloy"])
}

pub fn roll_out(env: &mut Installation) -> Result<()> {
    env.upgrade()?;
    let before = env.wait_for_cluster(REPLICAS)?;

    env.call_receiver("/start")?;
    env.wait_for("the first sampled traces", |env| Ok(report(env)?.whole > 0))?;

    env.sh("kubectl rollout restart statefulset $RELEASE --namespace $NAMESPACE")?;
    let after = env.wait_for_cluster(REPLICAS)?;
    ensure!(count_retained_pods(&before, &after) == 0, "the rollout did not replace every pod");

    env.call_receiver("/stop")?;
    env.wait_for("the last spans to be sent", |env| Ok(!report(env)?.is_sending))
}

pub fn verify(env: &mut Installation) -> Result<String> {
    // After a timeout, the report shows what is missing.
    let _ = env.wait_for("all traces and totals", |env| Ok(is_complete(&report(env)?, 0.0)));
    let report = report(env)?;

    let is_clean = report.failed_requests + report.surplus_spans + report.out_of_order == 0;
    ensure!(is_clean && is_complete(&report, TOLERANCE), "verification failed: {report:?}");

    let [calls, durations, edges] = METRICS.map(|(name, _)| increase(&report, name));
    Ok(format!(
        "{} whole error traces; {calls} calls, {durations} durations and {edges} edges of {} traces",
        report.whole, report.sent
    ))
}

fn report(env: &Installation) -> Result<TraceReport> {
    Ok(serde_json::from_str(&env.call_receiver("/report")?)?)
}

fn increase(report: &TraceReport, metric: &str) -> f64 {
    report.increases.get(metric).copied().unwrap_or_default()
}

fn is_complete(report: &TraceReport, tolerance: f64) -> bool {
    let is_right = |&(name, per_trace): &(&str, f64)| {
        let expected = per_trace * report.sent as f64;
        (increase(report, name) - expected).abs() <= tolerance * expected
    };

    report.whole == report.sent / 2 && METRICS.iter().all(is_right)
}
