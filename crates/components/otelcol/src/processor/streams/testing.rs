//! Test helpers for the eviction of series.

use component::{Metrics, StateLimit};
use memory::Budget;
use otlp::{Kind, Telemetry, Temporality};
use serde_json::json;

use super::Streams;

/// Returns a map that holds between ten and a hundred series.
pub fn small_streams<T>() -> Streams<T> {
    static BUDGET: Budget = Budget::new(40_000);
    Streams::within(StateLimit::with_budget(&BUDGET, &Metrics::detached(), "x", "series", 8).unwrap())
}

/// Returns one point without a start time, of a counter that only this pod has.
pub fn counter_point(pod: usize, temporality: Temporality, time: u64) -> Telemetry {
    let temporality = if temporality == Temporality::DELTA { 1 } else { 2 };
    let point = json!({"timeUnixNano": time.to_string(), "asInt": "5"});
    let sum = json!({"aggregationTemporality": temporality, "isMonotonic": true, "dataPoints": [point]});
    let metric = json!({"name": format!("requests_{pod}"), "sum": sum});
    let request = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]}).to_string();

    let bytes = otlp::from_json(Kind::Metrics, request.as_bytes()).unwrap();
    Telemetry::validate(Kind::Metrics, bytes.into()).unwrap()
}
