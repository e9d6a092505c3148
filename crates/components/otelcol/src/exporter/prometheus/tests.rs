//! Tests of the metric conversion, with results in a notation similar to the exposition format.

use std::path::Path;

use model::Batch;
use otlp::from_json;
use testkit::MockQueue;

use super::*;

/// Converts a request and returns one line per sample, in the order of the request.
fn samples(arguments: &str, json: &str) -> Vec<String> {
    let collected = MockQueue::default();
    let receiver = MetricsReceiver::new("to");
    receiver.fill(collected.clone());
    let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
    let arguments =
        syntax::decode_str(&format!("forward_to = []\n{arguments}"), &syntax::Scope::new()).unwrap();
    let bridge = Prometheus::new(&arguments, &setup).unwrap();
    let next = Fanout::new(vec![receiver], &setup).unwrap();
    let bytes = from_json(Kind::Metrics, json.as_bytes()).unwrap();
    // The third pass uses the cached series.
    for _ in 0..3 {
        bridge.convert(Telemetry::validate(Kind::Metrics, bytes.clone().into()).unwrap(), &next);
    }
    let line = |batch: &Batch| -> Vec<String> {
        let histogram = |row| {
            batch.details.as_deref().and_then(|details| details.histogram(row)).map(|h| format!("{h:?}"))
        };
        let rows = batch.iter().enumerate();
        let text = |(at, (series, time, value)): (usize, (model::SeriesRef<'_>, i64, f64))| {
            format!(
                "{} {} {time}",
                series.to_labels(),
                histogram(at as u32).unwrap_or_else(|| value.to_string())
            )
        };
        let mut lines = Vec::from_iter(rows.map(text).enumerate());
        lines.sort_by_key(|(row, _)| batch.layout.ranks().map(|ranks| ranks[*row]));
        lines.into_iter().map(|(_, line)| line).collect()
    };
    let batches = collected.take();
    let [first, _, third] = &batches[..] else { panic!("{batches:?}") };
    let without_info = |lines: Vec<String>| {
        lines.into_iter().filter(|line| !line.contains("target_info")).collect::<Vec<_>>()
    };
    assert_eq!(without_info(line(first)), without_info(line(third)));
    line(first)
}

/// Builds a request with one metric from the service `shop`.
fn request(metric: &str) -> String {
    let resource = r#"{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},{"key":"host.name","value":{"stringValue":"a"}}]}"#;
    let scope = r#"{"name":"lib","version":"1"}"#;
    format!(
        r#"{{"resourceMetrics":[{{"resource":{resource},"scopeMetrics":[{{"scope":{scope},"metrics":[{metric}]}}]}}]}}"#
    )
}

#[test]
fn counter_has_unit_suffix_job_and_scope_labels() {
    let metric = r#"{"name":"sent","unit":"By","sum":{"aggregationTemporality":2,"isMonotonic":true,"dataPoints":[
        {"asInt":"7","timeUnixNano":"5000000","attributes":[{"key":"http.method","value":{"stringValue":"GET"}}]}]}}"#;
    let actual = samples("include_scope_labels = true", &request(metric));
    assert!(actual[0].starts_with(r#"{__name__="target_info", host_name="a", job="shop"} 1 "#), "{actual:?}");
    let expected = r#"{__name__="sent_bytes_total", http_method="GET", job="shop", otel_scope_name="lib", otel_scope_version="1"} 7 5"#;
    assert_eq!(actual[1..], [expected]);
    let plain =
        "include_target_info = false\nadd_metric_suffixes = false\nresource_to_telemetry_conversion = true";
    let expected =
        r#"{__name__="sent", host_name="a", http_method="GET", job="shop", service_name="shop"} 7 5"#;
    assert_eq!(samples(plain, &request(metric)), [expected]);
}

const NO_INFO_LABELS: &str = "include_target_info = false\ninclude_scope_labels = false";

#[test]
fn explicit_histogram_has_cumulative_buckets() {
    let metric = r#"{"name":"d","unit":"s","histogram":{"aggregationTemporality":2,"dataPoints":[
        {"count":"6","sum":9.5,"bucketCounts":["1","2","3"],"explicitBounds":[0.5,1],"timeUnixNano":"5000000"}]}}"#;
    let expected = [
        r#"{__name__="d_seconds_sum", job="shop"} 9.5 5"#,
        r#"{__name__="d_seconds_count", job="shop"} 6 5"#,
        r#"{__name__="d_seconds_bucket", job="shop", le="0.5"} 1 5"#,
        r#"{__name__="d_seconds_bucket", job="shop", le="1"} 3 5"#,
        r#"{__name__="d_seconds_bucket", job="shop", le="+Inf"} 6 5"#,
    ];
    assert_eq!(samples(NO_INFO_LABELS, &request(metric)), expected);
    let native =
        samples(&format!("{NO_INFO_LABELS}\nconvert_classic_histograms_to_nhcb = true"), &request(metric));
    assert!(native.len() == 1 && native[0].contains("custom_values: [0.5, 1.0]"), "{native:?}");
}

#[test]
fn bound_of_negative_infinity_has_its_own_bucket() {
    let metric = r#"{"name":"d","histogram":{"aggregationTemporality":2,"dataPoints":[
        {"count":"3","bucketCounts":["0","1","2"],"explicitBounds":["-Infinity",1],"timeUnixNano":"5000000"}]}}"#;
    let expected = [
        r#"{__name__="d_count", job="shop"} 3 5"#,
        r#"{__name__="d_bucket", job="shop", le="-Inf"} 0 5"#,
        r#"{__name__="d_bucket", job="shop", le="1"} 1 5"#,
        r#"{__name__="d_bucket", job="shop", le="+Inf"} 3 5"#,
    ];
    assert_eq!(samples(NO_INFO_LABELS, &request(metric)), expected);
}

#[test]
fn explicit_bound_of_infinity_equals_the_implicit_one() {
    let metric = |buckets: &str| {
        request(&format!(
            r#"{{"name":"d","histogram":{{"aggregationTemporality":2,"dataPoints":[
            {{"count":"3",{buckets},"timeUnixNano":"5000000"}}]}}}}"#
        ))
    };
    let explicit = metric(r#""bucketCounts":["1","2","0"],"explicitBounds":[1,"Infinity"]"#);
    let implicit = metric(r#""bucketCounts":["1","2"],"explicitBounds":[1]"#);

    for is_native in [false, true] {
        let arguments = format!("{NO_INFO_LABELS}\nconvert_classic_histograms_to_nhcb = {is_native}");
        assert_eq!(samples(&arguments, &explicit), samples(&arguments, &implicit));
    }
}

#[test]
fn exponential_histogram_becomes_native_histogram() {
    let metric = r#"{"name":"e","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[
        {"count":"5","sum":3,"scale":9,"zeroCount":"1","positive":{"offset":-1,"bucketCounts":["1","2","1"]},"timeUnixNano":"1000000"}]}}"#;
    let actual = samples(NO_INFO_LABELS, &request(metric));
    let expected = "counts: Integer { count: 5, zero_count: 1, positive: [1, 2], negative: [] }, \
        positive_spans: [Span { offset: 0, length: 2 }]";
    assert!(actual[0].contains("schema: 8") && actual[0].contains(expected), "{actual:?}");
}

#[test]
fn unknown_temporality_is_dropped_and_no_value_flag_marks_staleness() {
    let unknown = r#"{"name":"d","sum":{"aggregationTemporality":0,"dataPoints":[{"asInt":1}]}}"#;
    let stale = r#"{"name":"g","gauge":{"dataPoints":[{"flags":1,"timeUnixNano":"1000000"}]}}"#;
    assert_eq!(
        samples(NO_INFO_LABELS, &request(&format!("{unknown},{stale}"))),
        [r#"{__name__="g", job="shop"} NaN 1"#]
    );
}

/// Sends deltas of 1 with these periods in nanoseconds. Returns the timestamps and values of the samples.
fn totals(periods: &[(u64, u64)]) -> Vec<(i64, f64)> {
    let (collected, receiver) = (MockQueue::default(), MetricsReceiver::new("to"));
    receiver.fill(collected.clone());
    let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
    let arguments =
        syntax::decode_str(&format!("forward_to = []\n{NO_INFO_LABELS}"), &syntax::Scope::new()).unwrap();
    let bridge = Prometheus::new(&arguments, &setup).unwrap();
    let next = Fanout::new(vec![receiver], &setup).unwrap();

    for (start, end) in periods {
        let point = format!(r#"{{"asInt":1,"startTimeUnixNano":"{start}","timeUnixNano":"{end}"}}"#);
        let json = request(&format!(
            r#"{{"name":"d","sum":{{"aggregationTemporality":1,"dataPoints":[{point}]}}}}"#
        ));
        let bytes = from_json(Kind::Metrics, json.as_bytes()).unwrap();
        bridge.convert(Telemetry::validate(Kind::Metrics, bytes.into()).unwrap(), &next);
    }
    collected.take().iter().flat_map(|batch| batch.iter().map(|(_, time, value)| (time, value))).collect()
}

#[test]
fn late_delta_is_added_once() {
    let periods = [2, 1, 1, 4, 3, 3, 4, 2, 5].map(|n: u64| (n * 1_000_000_000, (n + 1) * 1_000_000_000));

    assert_eq!(totals(&periods), [(3000, 1.0), (3001, 2.0), (5000, 3.0), (5001, 4.0), (6000, 5.0)]);
}

#[test]
fn concurrent_counts_are_added_with_distinct_timestamps() {
    let periods = [9_000_500, 9_000_100, 9_000_500, 20_000_000].map(|time| (time, time));

    assert_eq!(totals(&periods), [(9, 1.0), (10, 2.0), (11, 3.0), (20, 4.0)]);
}

#[test]
fn point_attributes_override_job_and_scope_labels() {
    let metric = r#"{"name":"g","gauge":{"dataPoints":[
        {"asInt":"1","timeUnixNano":"1000000","attributes":[{"key":"job","value":{"stringValue":"backup"}}]},
        {"asInt":"2","timeUnixNano":"1000000","attributes":[{"key":"otel_scope_name","value":{"stringValue":"own"}}]}]}}"#;
    let expected = [
        r#"{__name__="g", job="backup", otel_scope_name="lib", otel_scope_version="1"} 1 1"#,
        r#"{__name__="g", job="shop", otel_scope_name="own", otel_scope_version="1"} 2 1"#,
    ];
    assert_eq!(
        samples("include_target_info = false\ninclude_scope_labels = true", &request(metric)),
        expected
    );
}

#[test]
fn attributes_named_like_generated_labels_keep_their_precedence() {
    let point = |key: &str| {
        format!(
            r#"{{"count":"1","bucketCounts":["1"],"timeUnixNano":"1000000",
            "attributes":[{{"key":"{key}","value":{{"stringValue":"own"}}}}]}}"#
        )
    };
    let points = ["le", "__name__", "host.name"].map(point).join(",");
    let metric =
        format!(r#"{{"name":"d","histogram":{{"aggregationTemporality":2,"dataPoints":[{points}]}}}}"#);

    let arguments = format!("{NO_INFO_LABELS}\nresource_to_telemetry_conversion = true");
    let expected = [
        r#"{__name__="d_count", host_name="a", job="shop", le="own", service_name="shop"} 1 1"#,
        r#"{__name__="d_bucket", host_name="a", job="shop", le="+Inf", service_name="shop"} 1 1"#,
        r#"{__name__="own", host_name="a", job="shop", service_name="shop"} 1 1"#,
        r#"{__name__="own", host_name="a", job="shop", le="+Inf", service_name="shop"} 1 1"#,
        r#"{__name__="d_count", host_name="a", job="shop", service_name="shop"} 1 1"#,
        r#"{__name__="d_bucket", host_name="a", job="shop", le="+Inf", service_name="shop"} 1 1"#,
    ];
    assert_eq!(samples(&arguments, &request(&metric)), expected);
}

#[test]
fn labels_of_a_point_do_not_remain_on_the_next() {
    let point = |(route, job): (&str, &str)| {
        format!(
            r#"{{"count":"1","bucketCounts":["1"],"timeUnixNano":"1000000","attributes":[
            {{"key":"route","value":{{"stringValue":"{route}"}}}},{{"key":"job","value":{{"stringValue":"{job}"}}}}]}}"#
        )
    };
    let points = [("/a", "own"), ("", "other"), ("/c", "")].map(point).join(",");
    let metric =
        format!(r#"{{"name":"d","histogram":{{"aggregationTemporality":2,"dataPoints":[{points}]}}}}"#);

    let expected = [
        r#"{__name__="d_count", job="own", route="/a"} 1 1"#,
        r#"{__name__="d_bucket", job="own", le="+Inf", route="/a"} 1 1"#,
        r#"{__name__="d_count", job="other"} 1 1"#,
        r#"{__name__="d_bucket", job="other", le="+Inf"} 1 1"#,
        r#"{__name__="d_count", route="/c"} 1 1"#,
        r#"{__name__="d_bucket", le="+Inf", route="/c"} 1 1"#,
    ];
    assert_eq!(samples(NO_INFO_LABELS, &request(&metric)), expected);
}

#[test]
fn point_older_than_latest_of_its_series_is_dropped() {
    let metric = r#"{"name":"g","gauge":{"dataPoints":[
        {"asInt":"1","timeUnixNano":"2000000"},
        {"asInt":"2","timeUnixNano":"1000000"},
        {"asInt":"3","timeUnixNano":"1000000","attributes":[{"key":"a","value":{"stringValue":"b"}}]}]}}"#;
    let expected = [r#"{__name__="g", job="shop"} 1 2"#, r#"{__name__="g", a="b", job="shop"} 3 1"#];
    assert_eq!(samples(NO_INFO_LABELS, &request(metric)), expected);
}

#[test]
fn old_histogram_point_is_dropped_whole_and_apart_from_a_gauge_of_its_name() {
    let gauge = r#"{"name":"d","gauge":{"dataPoints":[{"asInt":"1","timeUnixNano":"9000000"}]}}"#;
    let histogram = r#"{"name":"d","histogram":{"aggregationTemporality":2,"dataPoints":[
        {"count":"2","bucketCounts":["2"],"timeUnixNano":"2000000"},
        {"count":"1","bucketCounts":["1","0"],"explicitBounds":[5],"timeUnixNano":"1000000"}]}}"#;

    let expected = [
        r#"{__name__="d", job="shop"} 1 9"#,
        r#"{__name__="d_count", job="shop"} 2 2"#,
        r#"{__name__="d_bucket", job="shop", le="+Inf"} 2 2"#,
    ];
    assert_eq!(samples(NO_INFO_LABELS, &request(&format!("{gauge},{histogram}"))), expected);
}

#[test]
fn resource_labels_are_on_all_series_and_points_cannot_set_them() {
    let claim = |key: &str| format!(r#"{{"key":"{key}","value":{{"stringValue":"claimed"}}}}"#);
    let point = format!(r#"{{"asDouble":1,"attributes":[{},{}]}}"#, claim("node"), claim("team"));
    let metric = format!(r#"{{"name":"load","gauge":{{"dataPoints":[{point}]}}}}"#);

    let lines = samples("resource_labels = {node = \"host.name\", team = \"absent\"}", &request(&metric));
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines.iter().all(|line| line.contains("node=\"a\"") && !line.contains("team")), "{lines:?}");
}
