//! Tests of connectors, which derive metrics and logs from traces.

use std::path::Path;

use component::{Fanout, Flush, Receiver, Services, Setup, Transform};
use otelcol_components::Consumer;
use otelcol_components::connector::{
    count::Count, host_info::HostInfo, servicegraph::ServiceGraph, spanlogs::SpanLogs,
    spanmetrics::SpanMetrics,
};
use otlp::{Kind, Otlp, Telemetry, from_json, to_json};
use serde_json::{Value, json};
use testkit::CollectedTelemetry;

use crate::support::scope;

/// The index of the resource with the values of new cumulative series. The one before it has their zeros.
const VALUES: usize = 1;

/// Passes spans through a connector and returns its output as JSON.
fn run_connector<T: Transform<Signal = Otlp>>(settings: &str, kind: Kind, spans: &[(&str, Value)]) -> Value {
    let consumer: Consumer = Receiver::new("to");
    let collected = CollectedTelemetry::default();
    consumer.fill(collected.clone());
    let source = format!("{settings}\noutput {{ metrics = [to]\nlogs = [to] }}");
    let arguments: T::Arguments = syntax::decode_str(&source, &scope(&consumer)).unwrap();
    let setup = Setup::detached(&format!("{}.x", T::NAME), Path::new("/nowhere"), Services::default());
    let next = Fanout::new(vec![consumer.only(kind)], &setup).unwrap();
    let connector = T::new(&arguments, &setup).unwrap();
    let resource = |(service, span): &(&str, Value)| {
        let attributes = json!([
            {"key": "service.name", "value": {"stringValue": service}},
            {"key": "host.id", "value": {"stringValue": format!("h-{service}")}},
        ]);
        json!({"resource": {"attributes": attributes}, "scopeSpans": [{"scope": {"name": "lib"}, "spans": [span]}]})
    };
    let request = json!({"resourceSpans": spans.iter().map(resource).collect::<Vec<_>>()}).to_string();
    let bytes = from_json(Kind::Traces, request.as_bytes()).unwrap();
    connector.apply(Telemetry::validate(Kind::Traces, bytes.into()).unwrap(), &next);
    connector.parts().release(Flush::All, &next);
    let telemetry = collected.take();
    let output: Vec<u8> =
        telemetry.iter().flat_map(Telemetry::parts).flat_map(|part| part.bytes.to_vec()).collect();
    let counted = Telemetry::validate(kind, output.clone().into()).unwrap().items();
    assert_eq!(telemetry.iter().map(Telemetry::items).sum::<usize>(), counted);
    serde_json::from_str(&to_json(kind, &output)).unwrap()
}

fn span(id: &str, parent: &str, kind: u32, millis: u64) -> Value {
    json!({
        "traceId": "0123456789abcdef0123456789abcdef", "spanId": id, "parentSpanId": parent, "name": "GET /", "kind": kind,
        "startTimeUnixNano": "1000000000", "endTimeUnixNano": (1_000_000_000 + millis * 1_000_000).to_string(),
        "attributes": [{"key": "method", "value": {"stringValue": "GET"}}],
    })
}

/// Formats attributes as `name=value`, in order.
fn attributes(message: &Value) -> String {
    let pairs = message["attributes"].as_array().into_iter().flatten();
    let text =
        |value: &Value| value.as_object().unwrap().values().next().unwrap().to_string().replace('"', "");
    pairs
        .map(|pair| format!("{}={}", pair["key"].as_str().unwrap(), text(&pair["value"])))
        .collect::<Vec<_>>()
        .join(" ")
}

fn metrics(output: &Value, resource: usize) -> Vec<Value> {
    output["resourceMetrics"][resource]["scopeMetrics"][0]["metrics"].as_array().unwrap().clone()
}

#[test]
fn spanmetrics_counts_spans_and_records_durations() {
    let settings = "histogram {\nunit = \"s\"\nexplicit { buckets = [\"10ms\", \"1s\"] }\n}\ndimension { name = \"method\" }\nexemplars { enabled = true }\nexclude_dimensions = [\"span.kind\"]";
    let spans = [("web", span("0000000000000001", "", 2, 5)), ("web", span("0000000000000002", "", 2, 500))];
    let output = run_connector::<SpanMetrics>(settings, Kind::Metrics, &spans);
    let metrics = metrics(&output, VALUES);
    let point = &metrics[0]["sum"]["dataPoints"][0];
    assert_eq!((&metrics[0]["name"], &point["asInt"]), (&json!("traces.span.metrics.calls"), &json!("2")));
    assert_eq!(
        attributes(point),
        "service.name=web span.name=GET / status.code=STATUS_CODE_UNSET method=GET"
    );
    let point = &metrics[1]["histogram"]["dataPoints"][0];
    assert_eq!(
        (&metrics[1]["unit"], &point["bucketCounts"], &point["sum"]),
        (&json!("s"), &json!(["1", "1", "0"]), &json!(0.505))
    );
    assert_eq!(point["exemplars"][1]["spanId"], "0000000000000002");
    assert_eq!(output["resourceMetrics"][0]["resource"]["attributes"][1]["key"], "host.id");
}

#[test]
fn spanmetrics_writes_an_attribute_of_several_dimensions_once() {
    let settings = r#"
        dimension { name = "service.name" }
        dimension { name = "method" }
        dimension { glob = "meth*" }
        calls_dimension { name = "method" }
        exclude_dimensions = ["span.name", "span.kind", "status.code"]
        histogram {
            dimension { name = "method" }
            explicit { buckets = ["1s"] }
        }"#;
    let spans = [("web", span("0000000000000001", "", 2, 5)), ("web", span("0000000000000002", "", 2, 5))];
    let metrics = metrics(&run_connector::<SpanMetrics>(settings, Kind::Metrics, &spans), VALUES);

    let calls = &metrics[0]["sum"]["dataPoints"][0];
    assert_eq!(attributes(calls), "service.name=web method=GET");
    assert_eq!(calls["asInt"], "2");
    assert_eq!(attributes(&metrics[1]["histogram"]["dataPoints"][0]), "service.name=web method=GET");
}

#[test]
fn spanmetrics_merges_dimension_values_with_the_same_string_form() {
    let with_code = |value: Value| {
        let mut span = span("0000000000000001", "", 2, 5);
        span["attributes"] = json!([{"key": "code", "value": value}]);
        ("web", span)
    };
    let spans = [with_code(json!({"intValue": "200"})), with_code(json!({"stringValue": "200"}))];
    let settings = "histogram {\nexplicit { buckets = [\"1s\"] }\n}\ndimension { name = \"code\" }";
    let metrics = metrics(&run_connector::<SpanMetrics>(settings, Kind::Metrics, &spans), VALUES);
    let points = metrics[0]["sum"]["dataPoints"].as_array().unwrap();
    assert_eq!(points.len(), 1);
    assert_eq!(points[0]["asInt"], "2");
    let dimension = points[0]["attributes"].as_array().unwrap().last().unwrap();
    assert_eq!(dimension["value"]["intValue"], "200");
}

#[test]
fn servicegraph_pairs_client_and_server_spans() {
    let spans = [
        ("shop", span("0000000000000001", "", 3, 20)),
        ("db", span("0000000000000002", "0000000000000001", 2, 15)),
        ("alone", span("0000000000000003", "0000000000000009", 2, 15)),
    ];
    let output = run_connector::<ServiceGraph>("dimensions = [\"method\"]", Kind::Metrics, &spans);
    let metrics = metrics(&output, VALUES);
    let names: Vec<&str> = metrics.iter().map(|metric| metric["name"].as_str().unwrap()).collect();
    assert_eq!(
        names,
        ["total", "failed_total", "client", "server"]
            .map(|name| format!("traces_service_graph_request_{name}"))
    );
    let points = metrics[0]["sum"]["dataPoints"].as_array().unwrap();
    assert_eq!(points.len(), 1);
    assert_eq!(
        attributes(&points[0]),
        "client=shop server=db connection_type= failed=false client_method=GET server_method=GET"
    );
    let seconds = [2, 3].map(|at| metrics[at]["histogram"]["dataPoints"][0]["sum"].as_f64().unwrap());
    assert_eq!(seconds, [0.02, 0.015]);
}

#[test]
fn servicegraph_writes_the_dimensions_of_a_resent_span_once() {
    let server = ("db", span("0000000000000002", "0000000000000001", 2, 15));
    let spans = [server.clone(), server, ("shop", span("0000000000000001", "", 3, 20))];
    let output = run_connector::<ServiceGraph>("dimensions = [\"method\"]", Kind::Metrics, &spans);

    assert_eq!(
        attributes(&metrics(&output, 0)[0]["sum"]["dataPoints"][0]),
        "client=shop server=db connection_type= failed=false client_method=GET server_method=GET"
    );
}

#[test]
fn spanlogs_emits_lines_for_root_spans() {
    let settings = "roots = true\nspan_attributes = [\"method\"]\nlabels = [\"svc\"]";
    let spans = [
        ("web", span("0000000000000001", "", 2, 5)),
        ("web", span("0000000000000002", "0000000000000001", 2, 5)),
    ];
    let output = run_connector::<SpanLogs>(settings, Kind::Logs, &spans);
    let records = output["resourceLogs"][0]["scopeLogs"][0]["logRecords"].as_array().unwrap();
    assert_eq!(records.len(), 1);
    let line = "span=\"GET /\" dur=5000000ns method=GET svc=web tid=0123456789abcdef0123456789abcdef";
    assert_eq!(records[0]["body"]["stringValue"], line);
    assert_eq!(attributes(&records[0]), "traces=root svc=web");
}

#[test]
fn host_info_reports_each_host() {
    let spans = [("web", span("0000000000000001", "", 2, 5)), ("db", span("0000000000000002", "", 2, 5))];
    let output = run_connector::<HostInfo>("", Kind::Metrics, &spans);
    let metrics = metrics(&output, 0);
    let hosts: Vec<String> =
        metrics[0]["gauge"]["dataPoints"].as_array().unwrap().iter().map(attributes).collect();
    assert_eq!(
        (&metrics[0]["name"], hosts),
        (&json!("traces_host_info"), vec!["grafana.host.id=h-db".into(), "grafana.host.id=h-web".into()])
    );
}

#[test]
fn count_applies_conditions_and_attributes() {
    let spans = [
        ("web", span("0000000000000001", "", 2, 5)),
        ("web", span("0000000000000002", "", 2, 500)),
        ("db", span("0000000000000003", "", 3, 5)),
    ];
    let count = |settings: &str| {
        let output = run_connector::<Count>(settings, Kind::Metrics, &spans);
        let summarize = |resource| {
            let metric = &metrics(&output, resource)[0];
            let point = &metric["sum"]["dataPoints"][0];
            format!("{} {} {}", metric["name"], point["asInt"], attributes(point)).replace('"', "")
        };
        (0..output["resourceMetrics"].as_array().unwrap().len()).map(summarize).collect::<Vec<_>>()
    };
    assert_eq!(count(""), ["trace.span.count 1 ", "trace.span.count 2 "]);
    let settings = r#"spans {
        name       = "requests"
        conditions = ["kind == SPAN_KIND_SERVER", "name == \"none\""]
        attributes {
            key = "method"
        }
        attributes {
            key           = "env"
            default_value = "none"
        }
    }"#;
    assert_eq!(count(settings), ["requests 2 method=GET env=none"]);
}
