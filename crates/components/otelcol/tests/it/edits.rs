//! Tests of processors that modify telemetry. Input and output are OTLP/JSON.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use component::{Fanout, Flush, Receiver, Services, Setup, Transform};
use model::Receipt;
use otelcol_components::Consumer;
use otelcol_components::processor::{
    attributes::Attributes, cumulativetodelta::CumulativeToDelta, deltatocumulative::DeltaToCumulative,
    filter::Filter, groupbyattrs::GroupByAttrs, interval::Interval, probabilistic_sampler::Sampler,
    span::Span, transform::TransformProcessor,
};
use otlp::{Kind, Otlp, Telemetry, from_json, to_json};
use testkit::CollectedTelemetry;

use crate::support::scope;

/// Passes one request through a processor. Returns an empty string if everything is dropped.
pub fn process<T: Transform<Signal = Otlp>>(settings: &str, kind: Kind, json: &str) -> String {
    process_all::<T>(settings, kind, &[json])
}

/// Passes several requests through a processor, stops it, and returns its combined output.
pub fn process_all<T: Transform<Signal = Otlp>>(settings: &str, kind: Kind, requests: &[&str]) -> String {
    let consumer: Consumer = Receiver::new("to");
    let collected = CollectedTelemetry::default();
    consumer.fill(collected.clone());
    let source = format!("{settings}\noutput {{ traces = [to]\nmetrics = [to]\nlogs = [to] }}");
    let arguments: T::Arguments = syntax::decode_str(&source, &scope(&consumer)).unwrap();
    let setup = Setup::detached(&format!("{}.x", T::NAME), Path::new("/nowhere"), Services::default());
    let next = Fanout::new(vec![consumer.only(kind)], &setup).unwrap();
    let processor = T::new(&arguments, &setup).unwrap();
    let acknowledged = Arc::new(AtomicUsize::new(0));
    for json in requests {
        let telemetry = Telemetry::validate(kind, from_json(kind, json.as_bytes()).unwrap().into()).unwrap();
        let counter = acknowledged.clone();
        let receipt = Receipt::new(move |is_acknowledged| {
            counter.fetch_add(usize::from(is_acknowledged), Ordering::Relaxed);
        });
        processor.apply(telemetry.with_origin_and_receipt(None, &receipt), &next);
        receipt.acknowledge();
    }
    processor.parts().release(Flush::All, &next);
    assert_eq!(acknowledged.load(Ordering::Relaxed), requests.len(), "every request must be acknowledged");
    let items = collected.items();
    let encoded: Vec<u8> = collected
        .take()
        .iter()
        .flat_map(|telemetry| telemetry.parts())
        .flat_map(|part| part.bytes.to_vec())
        .collect();
    assert_eq!(
        items,
        Telemetry::validate(kind, encoded.clone().into()).unwrap().items(),
        "the item count must match the encoded items"
    );
    if encoded.is_empty() { String::new() } else { to_json(kind, &encoded) }
}

/// Builds a request with these spans in one scope.
fn spans(resource: &str, spans: &[&str]) -> String {
    format!(
        r#"{{"resourceSpans":[{{"resource":{{{resource}}},"scopeSpans":[{{"scope":{{"name":"s"}},"spans":[{{{}}}]}}]}}]}}"#,
        spans.join("},{")
    )
}

fn logs(resource: &str, records: &[&str]) -> String {
    format!(
        r#"{{"resourceLogs":[{{"resource":{{{resource}}},"scopeLogs":[{{"scope":{{"name":"s"}},"logRecords":[{{{}}}]}}]}}]}}"#,
        records.join("},{")
    )
}

/// Builds an `"attributes"` field with string values.
fn attributes(pairs: &[(&str, &str)]) -> String {
    let pair =
        |(key, value): &(&str, &str)| format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#);
    format!(r#""attributes":[{}]"#, pairs.iter().map(pair).collect::<Vec<_>>().join(","))
}

#[test]
fn attributes_processor_applies_actions() {
    let before = spans(
        "",
        &[&format!(r#""name":"a",{}"#, attributes(&[("url", "/user/7?x"), ("gone", "1"), ("n", "12")]))],
    );
    for (actions, after) in [
        (
            "action {\nkey = \"env\"\nvalue = \"prod\"\naction = \"insert\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1"), ("n", "12"), ("env", "prod")],
        ),
        (
            "action {\nkey = \"n\"\nvalue = \"x\"\naction = \"INSERT\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1"), ("n", "12")],
        ),
        (
            "action {\nkey = \"n\"\nfrom_attribute = \"gone\"\naction = \"update\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1"), ("n", "1")],
        ),
        (
            "action {\nkey = \"m\"\nvalue = \"1\"\naction = \"update\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1"), ("n", "12")],
        ),
        ("action {\npattern = \"^g|^n\"\naction = \"delete\"\n}", vec![("url", "/user/7?x")]),
        (
            "action {\nkey = \"url\"\npattern = `/user/(?P<id>\\d+)`\naction = \"extract\"\n}\naction {\nkey = \"gone\"\naction = \"delete\"\n}",
            vec![("url", "/user/7?x"), ("n", "12"), ("id", "7")],
        ),
        // echo -n 12 | sha256sum
        (
            "action {\nkey = \"n\"\naction = \"hash\"\n}",
            vec![
                ("url", "/user/7?x"),
                ("gone", "1"),
                ("n", "6b51d431df5d7f141cbececcf79edf3dd861c3b4069f0b11661a3eefacbba918"),
            ],
        ),
        (
            "include {\nmatch_type = \"strict\"\nspan_names = [\"b\"]\n}\naction {\nkey = \"n\"\naction = \"delete\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1"), ("n", "12")],
        ),
        (
            "exclude {\nmatch_type = \"regexp\"\nattribute {\nkey = \"url\"\nvalue = \"^/other\"\n}\n}\naction {\nkey = \"n\"\naction = \"delete\"\n}",
            vec![("url", "/user/7?x"), ("gone", "1")],
        ),
    ] {
        let expected = spans("", &[&format!(r#""name":"a",{}"#, attributes(&after))]);
        assert_eq!(process::<Attributes>(actions, Kind::Traces, &before), expected, "{actions}");
    }
    let converted = process::<Attributes>(
        "action {\nkey = \"n\"\nconverted_type = \"int\"\naction = \"convert\"\n}",
        Kind::Traces,
        &before,
    );
    assert!(converted.contains(r#"{"key":"n","value":{"intValue":"12"}}"#), "{converted}");
}

#[test]
fn transform_edits_records_events_and_resources() {
    let before = logs(
        &attributes(&[("service.name", "web")]),
        &[r#""severityText":"WARN","body":{"stringValue":"hello"}"#],
    );
    let settings = r#"
        log_statements {
            context    = "log"
            conditions = ["severity_text == \"WARN\""]
            statements = ["set(body, Concat([body, attributes[\"x\"]], \"-\")) where attributes[\"x\"] != nil", "set(attributes[\"level\"], ConvertCase(severity_text, \"lower\"))"]
        }
        statements { log = ["set(resource.attributes[\"app\"], resource.attributes[\"service.name\"])"] }"#;
    let after = process::<TransformProcessor>(settings, Kind::Logs, &before);
    let record = format!(
        r#""severityText":"WARN","body":{{"stringValue":"hello"}},{}"#,
        attributes(&[("level", "warn")])
    );
    assert_eq!(after, logs(&attributes(&[("service.name", "web"), ("app", "web")]), &[&record]));

    let event = |name: &str| format!(r#""name":"a","events":[{{"name":"{name}"}}]"#);
    let settings =
        "trace_statements {\ncontext = \"spanevent\"\nstatements = [\"set(name, \\\"new\\\")\"]\n}";
    assert_eq!(
        process::<TransformProcessor>(settings, Kind::Traces, &spans("", &[&event("old")])),
        spans("", &[&event("new")])
    );
}

#[test]
fn new_metrics_run_through_the_statements_of_their_block() {
    let point = |value: u32| {
        format!(r#"{{"timeUnixNano":"7","asInt":"{value}",{}}}"#, attributes(&[("k", &value.to_string())]))
    };
    let before = metrics(&format!(r#""name":"m","gauge":{{"dataPoints":[{},{}]}}"#, point(3), point(4)));
    let values = |statements: &str| {
        let settings = format!("metric_statements {{\ncontext = \"metric\"\nstatements = [{statements}]\n}}");
        let after = process::<TransformProcessor>(&settings, Kind::Metrics, &before);
        points(&after).into_iter().map(|(_, _, value)| value).collect::<Vec<_>>()
    };
    let copy = r#"`copy_metric(name="all") where name == "m"`"#;
    let aggregate = r#"`aggregate_on_attributes("sum", []) where name == "all"`"#;
    assert_eq!(values(&format!("{copy}, {aggregate}")), ["3", "4", "7"]);
    // A statement that matches its own output makes one copy.
    assert_eq!(values(r#"`copy_metric(name="all")`"#), ["3", "4", "3", "4"]);
}

#[test]
fn failed_statement_is_handled_by_error_mode() {
    let before = logs("", &[r#""body":{"stringValue":"no JSON"}"#]);
    for (mode, after) in [("ignore", &*before), ("silent", &before), ("propagate", "")] {
        let settings = format!(
            "error_mode = \"{mode}\"\nlog_statements {{\ncontext = \"log\"\nstatements = [\"merge_maps(attributes, ParseJSON(body), \\\"insert\\\")\"]\n}}"
        );
        assert_eq!(process::<TransformProcessor>(&settings, Kind::Logs, &before), after, "{mode}");
    }
}

#[test]
fn filter_drops_matching_items() {
    let [health, user] = [r#""name":"/health""#, r#""name":"/user","events":[{"name":"x"},{"name":"y"}]"#];
    let before = spans("", &[health, user]);
    for (settings, after) in [
        ("traces { span = [\"name == \\\"/health\\\"\"] }", spans("", &[user])),
        ("traces { span = [\"true\"] }", String::new()),
        (
            "traces { spanevent = [\"name == \\\"x\\\"\"] }",
            spans("", &[health, r#""name":"/user","events":[{"name":"y"}]"#]),
        ),
        ("trace_conditions { conditions = [\"span.name == \\\"/user\\\"\"] }", spans("", &[health])),
        (
            r#"trace_conditions { conditions = ["spanevent.name == \"none\"", "span.name == \"/user\""] }"#,
            spans("", &[health]),
        ),
        ("logs { log_record = [\"true\"] }", before.clone()),
    ] {
        assert_eq!(process::<Filter>(settings, Kind::Traces, &before), after, "{settings}");
    }
}

#[test]
fn span_processor_sets_names_and_statuses() {
    let before =
        |name: &str| spans("", &[&format!(r#""name":"{name}",{}"#, attributes(&[("method", "GET")]))]);
    let with_attributes = |name: &str, pairs: &[(&str, &str)], extra: &str| {
        spans("", &[&format!(r#""name":"{name}",{}{extra}"#, attributes(pairs))])
    };
    let rules = "to_attributes { rules = [`^/doc/(?P<id>[^/]+)/up(?P<rest>.*)$`] }";
    for (settings, after) in [
        (
            "name {\nfrom_attributes = [\"method\", \"method\"]\nseparator = \"::\"\n}".to_owned(),
            with_attributes("GET::GET", &[("method", "GET")], ""),
        ),
        ("name {\nfrom_attributes = [\"method\", \"missing\"]\n}".to_owned(), before("/doc/7/update")),
        (
            format!("name {{\n{rules}\n}}"),
            with_attributes("/doc/{id}/up{rest}", &[("method", "GET"), ("id", "7"), ("rest", "date")], ""),
        ),
        (
            "status {\ncode = \"Error\"\ndescription = \"no\"\n}".to_owned(),
            with_attributes("/doc/7/update", &[("method", "GET")], r#","status":{"message":"no","code":2}"#),
        ),
    ] {
        assert_eq!(process::<Span>(&settings, Kind::Traces, &before("/doc/7/update")), after, "{settings}");
    }
}

#[test]
fn groupbyattrs_moves_attributes_to_the_resource() {
    let record = |host: &str, body: &str| {
        format!(r#""body":{{"stringValue":"{body}"}},{}"#, attributes(&[("host", host), ("k", "v")]))
    };
    let (a, b, c) = (record("1", "a"), record("2", "b"), record("1", "c"));
    let after = process::<GroupByAttrs>("keys = [\"host\"]", Kind::Logs, &logs("", &[&a, &b, &c]));
    let remaining =
        |body: &str| format!(r#""body":{{"stringValue":"{body}"}},{}"#, attributes(&[("k", "v")]));
    let [first, second] = [
        logs(&attributes(&[("host", "1")]), &[&remaining("a"), &remaining("c")]),
        logs(&attributes(&[("host", "2")]), &[&remaining("b")]),
    ];
    let inner = |json: &str| json[r#"{"resourceLogs":["#.len()..json.len() - 2].to_owned();
    assert_eq!(after, format!(r#"{{"resourceLogs":[{},{}]}}"#, inner(&first), inner(&second)));
}

#[test]
fn probabilistic_sampler_keeps_configured_percentage() {
    // Trace IDs whose last seven bytes are spread evenly.
    let span = |at: u64| format!(r#""traceId":"0123456789abcdef00{:014x}","name":"a""#, at << 46);
    let span_list: Vec<String> = (0..1000).map(span).collect();
    let before = spans("", &span_list.iter().map(String::as_str).collect::<Vec<_>>());
    let kept =
        |settings: &str| process::<Sampler>(settings, Kind::Traces, &before).matches("traceId").count();
    assert_eq!(kept("sampling_percentage = 100"), 1000);
    assert_eq!(kept("sampling_percentage = 0"), 0);
    assert_eq!(kept("sampling_percentage = 50\nmode = \"equalizing\""), 488); // Upper 512 of 1024, minus 24.
    let by_hash = kept("sampling_percentage = 25\nhash_seed = 22\nmode = \"hash_seed\"");
    assert!((200..300).contains(&by_hash), "{by_hash}");

    let prioritized = format!(r#""name":"a",{}"#, attributes(&[("sampling.priority", "1")]));
    assert_eq!(
        process::<Sampler>("sampling_percentage = 1", Kind::Traces, &spans("", &[&prioritized])),
        spans("", &[&format!(r#""traceState":"ot=rv:ffffffffffffff;th:0",{prioritized}"#)])
    );
    let state = process::<Sampler>(
        "sampling_percentage = 25\nmode = \"proportional\"",
        Kind::Traces,
        &spans("", &[&format!(r#"{},"traceState":"ot=th:8""#, span(1023))]),
    );
    assert!(state.contains(r#""traceState":"ot=th:e""#), "{state}");
}

#[test]
fn probabilistic_sampler_defaults_to_hash_seed() {
    let span_list: Vec<String> = (1..100).map(|id: u32| format!(r#""traceId":"{id:032x}""#)).collect();
    let before = spans("", &span_list.iter().map(String::as_str).collect::<Vec<_>>());
    let run =
        |mode: &str| process::<Sampler>(&format!("sampling_percentage = 50\n{mode}"), Kind::Traces, &before);
    assert!(run("").contains("traceId"));
    assert_eq!(run(""), run("mode = \"hash_seed\""));

    // Without a trace ID, `fail_closed` decides.
    let record = logs("", &[r#""severityText":"WARN""#]);
    assert_eq!(process::<Sampler>("sampling_percentage = 100", Kind::Logs, &record), "");
    assert_eq!(
        process::<Sampler>("sampling_percentage = 1\nfail_closed = false", Kind::Logs, &record),
        logs("", &[&format!(r#""severityText":"WARN",{}"#, attributes(&[("sampling.threshold", "0")]))])
    );
}

/// Builds a sum with the attribute `k`. `temporality` is 1 for delta and 2 for cumulative.
fn sum(temporality: u32, k: &str, points: &[(u64, u64, &str)]) -> String {
    let point = |(start, time, value): &(u64, u64, &str)| {
        format!(
            r#"{{"startTimeUnixNano":"{start}","timeUnixNano":"{time}",{value},{}}}"#,
            attributes(&[("k", k)])
        )
    };
    let points = points.iter().map(point).collect::<Vec<_>>().join(",");
    metrics(&format!(
        r#""name":"m","sum":{{"dataPoints":[{points}],"aggregationTemporality":{temporality},"isMonotonic":true}}"#
    ))
}

/// Builds a histogram with one bucket bound.
fn histogram(temporality: u32, points: &[(u64, u64, [u64; 2])]) -> String {
    let point = |(start, time, [low, high]): &(u64, u64, [u64; 2])| {
        let (count, sum) = (low + high, low + 10 * high);
        format!(
            r#"{{"startTimeUnixNano":"{start}","timeUnixNano":"{time}","count":"{count}","sum":{sum}.0,"bucketCounts":["{low}","{high}"],"explicitBounds":[1.0]}}"#
        )
    };
    let points = points.iter().map(point).collect::<Vec<_>>().join(",");
    metrics(&format!(
        r#""name":"h","histogram":{{"dataPoints":[{points}],"aggregationTemporality":{temporality}}}"#
    ))
}

fn metrics(metric: &str) -> String {
    format!(
        r#"{{"resourceMetrics":[{{"resource":{{}},"scopeMetrics":[{{"scope":{{"name":"s"}},"metrics":[{{{metric}}}]}}]}}]}}"#
    )
}

/// Returns the points of a result, regardless of how they are spread over requests.
fn points(json: &str) -> Vec<(String, String, String)> {
    let request: serde_json::Value = serde_json::from_str(json).unwrap();
    let list = |value: &serde_json::Value, name: &str| value[name].as_array().cloned().unwrap_or_default();
    let metrics = list(&request, "resourceMetrics")
        .iter()
        .flat_map(|resource| list(resource, "scopeMetrics"))
        .flat_map(|scope| list(&scope, "metrics"))
        .collect::<Vec<_>>();
    let mut collected = Vec::new();
    for metric in &metrics {
        for shape in ["sum", "histogram", "gauge"] {
            for point in list(&metric[shape], "dataPoints") {
                let value = ["asInt", "asDouble", "bucketCounts"]
                    .iter()
                    .find_map(|name| point.get(name))
                    .unwrap_or_else(|| panic!("{json}"));
                let text = |value: &serde_json::Value| value.to_string().replace('"', "");
                let temporality = &metric[shape]["aggregationTemporality"];
                collected.push((text(temporality), text(&point["startTimeUnixNano"]), text(value)));
            }
        }
    }
    collected
}

fn owned_points(points: &[(&str, &str, &str)]) -> Vec<(String, String, String)> {
    let to_owned = |(temporality, start, value): &(&str, &str, &str)| {
        (temporality.to_string(), start.to_string(), value.to_string())
    };
    points.iter().map(to_owned).collect()
}

#[test]
fn deltatocumulative_accumulates_deltas() {
    let run = |requests: &[String]| {
        let requests: Vec<&str> = requests.iter().map(String::as_str).collect();
        points(&process_all::<DeltaToCumulative>("", Kind::Metrics, &requests))
    };
    // An out-of-order point is dropped. Different attributes form a separate series.
    let sums = [
        sum(1, "a", &[(10, 20, r#""asInt":"5""#), (20, 30, r#""asInt":"2""#)]),
        sum(1, "b", &[(20, 30, r#""asInt":"1""#)]),
        sum(1, "a", &[(10, 20, r#""asInt":"9""#), (30, 40, r#""asInt":"1""#)]),
    ];
    let expected = [("2", "10", "5"), ("2", "10", "7"), ("2", "20", "1"), ("2", "10", "8")];
    assert_eq!(run(&sums), owned_points(&expected));
    let histograms = [histogram(1, &[(10, 20, [1, 2])]), histogram(1, &[(20, 30, [3, 0])])];
    assert_eq!(run(&histograms), owned_points(&[("2", "10", "[1,2]"), ("2", "10", "[4,2]")]));
    let added = sum(2, "a", &[(10, 20, r#""asInt":"5""#)]);
    assert_eq!(process::<DeltaToCumulative>("", Kind::Metrics, &added), added);
    let limited = process_all::<DeltaToCumulative>("max_streams = 1", Kind::Metrics, &[&sums[0], &sums[1]]);
    assert_eq!(points(&limited).len(), 2);
}

#[test]
fn deltatocumulative_drops_older_starts_and_keeps_missing_ones() {
    let run = |deltas: &[(u64, u64, &str)]| {
        points(&process::<DeltaToCumulative>("", Kind::Metrics, &sum(1, "a", deltas)))
    };
    let value = r#""asInt":"5""#;
    let older = run(&[(10, 20, value), (5, 30, value), (20, 40, value)]);
    assert_eq!(older, owned_points(&[("2", "10", "5"), ("2", "10", "10")]));
    let missing = run(&[(0, 20, value), (0, 30, value)]);
    assert_eq!(missing.len(), 2);
    assert!(missing.iter().all(|(_, start, _)| start == "0" || start == "null"), "{missing:?}");
}

#[test]
fn resource_attribute_order_does_not_change_the_series() {
    let build_request = |resource: &[(&str, &str)], time: u64| {
        let sum = sum(1, "a", &[(10, time, r#""asInt":"5""#)]);
        sum.replace(r#""resource":{}"#, &format!(r#""resource":{{{}}}"#, attributes(resource)))
    };
    let requests =
        [build_request(&[("a", "1"), ("b", "2")], 20), build_request(&[("b", "2"), ("a", "1")], 30)];
    let output = process_all::<DeltaToCumulative>("", Kind::Metrics, &[&requests[0], &requests[1]]);
    assert_eq!(points(&output), owned_points(&[("2", "10", "5"), ("2", "10", "10")]));
}

/// Passes two exponential histograms through a processor and describes the second result. Each is given as
/// scale, offset and counts.
fn describe_second_result<T: Transform<Signal = Otlp>>(
    temporality: u32,
    histograms: [(i32, i32, &[u64]); 2],
) -> String {
    let request = |at: usize| {
        let (scale, offset, counts) = histograms[at];
        let (time, count) = (20 + at, counts.iter().sum::<u64>());
        let positive = format!(r#""positive":{{"offset":{offset},"bucketCounts":{counts:?}}}"#);
        let point =
            format!(r#"{{"timeUnixNano":{time},"count":{count},"scale":{scale},"max":{at},{positive}}}"#);
        metrics(&format!(
            r#""name":"h","exponentialHistogram":{{"dataPoints":[{point}],"aggregationTemporality":{temporality}}}"#
        ))
    };
    let output = process_all::<T>("", Kind::Metrics, &[&request(0), &request(1)]);
    let output: serde_json::Value = serde_json::from_str(&output).unwrap_or_default();
    let Some(last) = output["resourceMetrics"].as_array().and_then(|resources| resources.last()) else {
        return String::new();
    };
    let data = &last["scopeMetrics"][0]["metrics"][0]["exponentialHistogram"];
    assert_eq!(data["aggregationTemporality"], 3 - temporality);
    let point = &data["dataPoints"][0];
    let counts = point["positive"]["bucketCounts"].as_array().unwrap().iter().zip(0..);
    let counts =
        counts.filter(|(count, _)| *count != "0").map(|(count, at): (_, u32)| format!(" {at}:{count}"));
    let (scale, offset, max) = (&point["scale"], &point["positive"]["offset"], point["max"].as_f64());
    format!("scale {scale}, max {max:?}, from {offset}{}", counts.collect::<String>()).replace('"', "")
}

#[test]
fn exponential_histograms_convert_in_both_directions() {
    let added = |histograms| describe_second_result::<DeltaToCumulative>(1, histograms);
    assert_eq!(added([(3, -3, &[1, 2, 3]), (2, -1, &[4, 5])]), "scale 2, max Some(1.0), from -2 0:1 1:9 2:5");
    // Distant buckets reduce the scale instead of increasing the number of buckets.
    assert_eq!(added([(20, 8, &[1]), (20, 1008, &[1])]), "scale 17, max Some(1.0), from 1 0:1 125:1");
    let to_delta = |histograms| describe_second_result::<CumulativeToDelta>(2, histograms);
    assert_eq!(to_delta([(3, -3, &[1, 2, 3]), (2, -2, &[1, 9, 5])]), "scale 2, max None, from -1 0:4 1:5");
    assert_eq!(to_delta([(2, 1, &[7]), (2, 1, &[3])]), "", "the point after a reset must be dropped");
}

#[test]
fn cumulativetodelta_converts_sums_and_histograms() {
    let run = |settings: &str, requests: &[String]| {
        let requests: Vec<&str> = requests.iter().map(String::as_str).collect();
        let output = process_all::<CumulativeToDelta>(settings, Kind::Metrics, &requests);
        if output.is_empty() { Vec::new() } else { points(&output) }
    };
    let sums = [
        sum(2, "a", &[(10, 20, r#""asDouble":5.0"#)]),
        sum(2, "a", &[(10, 30, r#""asDouble":7.5"#), (10, 40, r#""asDouble":8.0"#)]),
    ];
    assert_eq!(run("", &sums), owned_points(&[("1", "20", "2.5"), ("1", "30", "0.5")]));
    assert_eq!(run("initial_value = \"keep\"", &sums)[0], owned_points(&[("1", "10", "5.0")])[0]);
    let histograms = [histogram(2, &[(10, 20, [1, 2])]), histogram(2, &[(10, 30, [3, 2])])];
    assert_eq!(run("", &histograms), owned_points(&[("1", "20", "[2,0]")]));
    let restarted = [
        sum(2, "a", &[(10, 20, r#""asInt":"5""#)]),
        sum(2, "a", &[(25, 30, r#""asInt":"3""#)]),
        sum(2, "a", &[(25, 40, r#""asInt":"4""#)]),
        sum(2, "a", &[(25, 50, r#""asInt":"2""#)]),
    ];
    assert_eq!(
        run("", &restarted),
        owned_points(&[("1", "30", "1")]),
        "a new start time begins a new series, and a decrease is dropped"
    );
    let reset = [histogram(2, &[(10, 20, [3, 2]), (10, 30, [1, 2]), (10, 40, [2, 2])])];
    assert_eq!(
        run("", &reset),
        owned_points(&[("1", "30", "[1,0]")]),
        "a histogram that decreases is dropped and becomes the baseline"
    );
    let others = "include {\nmetrics = [\"^x\"]\nmatch_type = \"regexp\"\n}";
    assert_eq!(run(others, &sums).len(), 3, "metrics that are not included must pass through unchanged");
    assert_eq!(run("exclude {\nmetric_types = [\"sum\"]\n}", &sums)[0].0, "2");
}

#[test]
fn interval_forwards_latest_points() {
    let sums = [
        sum(2, "a", &[(10, 20, r#""asInt":"5""#), (10, 30, r#""asInt":"7""#)]),
        sum(2, "a", &[(10, 25, r#""asInt":"6""#)]),
        sum(1, "a", &[(10, 25, r#""asInt":"1""#)]),
    ];
    let sums: Vec<&str> = sums.iter().map(String::as_str).collect();
    let output = process_all::<Interval>("", Kind::Metrics, &sums);
    assert_eq!(points(&output), owned_points(&[("1", "10", "1"), ("2", "10", "7")]));
    let gauge = metrics(r#""name":"g","gauge":{"dataPoints":[{"timeUnixNano":"7","asInt":"1"}]}"#);
    let forwarded = process::<Interval>("passthrough { gauge = true }", Kind::Metrics, &gauge);
    assert_eq!(forwarded, gauge);
}
