//! Tests of `otelcol.processor.metric_start_time`.

use otelcol_components::processor::metric_start_time::MetricStartTime;
use otlp::{DataPoint, Kind, Level, MetricKind, Telemetry, from_json};

use crate::edits::process_all;

const SECOND: u64 = 1_000_000_000;

/// Returns the start time in milliseconds and the value or count of each point that is not a gauge.
fn starts_and_values(json: &str) -> Vec<(u64, u64)> {
    let bytes = from_json(Kind::Metrics, json.as_bytes()).unwrap();
    let mut points = Vec::new();
    let _ = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap().rewrite(Level::Item, &mut |entry| {
        let value = match &entry.point {
            DataPoint::Number(point) => point.as_int().map(i64::cast_unsigned),
            point => point.count(),
        };
        if entry.data.kind() != MetricKind::Gauge {
            points.push((entry.point.start_time() / 1_000_000, value.unwrap_or(0)));
        }
        true
    });
    points
}

#[test]
fn strategies_set_start_times_and_detect_resets() {
    let gauge = r#"{"name":"process_start_time_seconds","gauge":{"dataPoints":[{"asDouble":2.5}]}}"#;
    for data in [
        r#""sum":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"TIME","asInt":"VALUE"}]}"#,
        r#""summary":{"dataPoints":[{"timeUnixNano":"TIME","count":"VALUE"}]}"#,
        r#""histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"TIME","count":"VALUE","bucketCounts":["VALUE"]}]}"#,
    ] {
        let requests = [(10, "5"), (20, "8"), (30, "2"), (40, "3")].map(|(seconds, value)| {
            let data = data.replace("TIME", &(seconds * SECOND).to_string()).replace("VALUE", value);
            format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{gauge},{{"name":"m",{data}}}]}}]}}]}}"#)
        });
        let requests: Vec<&str> = requests.iter().map(String::as_str).collect();
        for (strategy, expected) in [
            ("true_reset_point", vec![(10_000, 5), (10_000, 8), (29_999, 2), (29_999, 3)]),
            ("subtract_initial_point", vec![(10_000, 3), (29_999, 2), (29_999, 3)]),
            ("start_time_metric", vec![(2500, 5), (2500, 8), (29_999, 2), (29_999, 3)]),
        ] {
            let settings = format!("strategy = {strategy:?}");
            let output = process_all::<MetricStartTime>(&settings, Kind::Metrics, &requests);
            assert_eq!(starts_and_values(&output), expected, "{strategy}: {data}");
        }
    }
}
