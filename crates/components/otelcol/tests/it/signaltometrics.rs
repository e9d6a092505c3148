//! Tests of `otelcol.connector.signaltometrics`.

use std::path::Path;

use component::{Fanout, Receiver, Services, Setup, Transform as _};
use otelcol_components::Consumer;
use otelcol_components::connector::signaltometrics::{Arguments, SignalToMetrics};
use otlp::{Kind, Telemetry, from_json, to_json};
use testkit::CollectedTelemetry;

use crate::support::scope;

const SPANS: &str = r#"{"resourceSpans":[{
    "resource":{"attributes":[{"key":"pod","value":{"stringValue":"p"}}]},
    "scopeSpans":[{"spans":[
        {"name":"a","traceState":"ot=th:c","attributes":[{"key":"n","value":{"intValue":"3"}}]},
        {"name":"b","attributes":[{"key":"n","value":{"intValue":"-20"}}]},
        {"name":"c"}
    ]}]
}]}"#;

/// Returns the metrics that one `spans` block derives from [`SPANS`], as JSON.
fn derive(error_mode: &str, block: &str) -> String {
    let consumer: Consumer = Receiver::new("to");
    let collected = CollectedTelemetry::default();
    consumer.fill(collected.clone());
    let source = format!(
        "error_mode = {error_mode:?}\nspans {{\nname = \"m\"\n{block}\n}}\noutput {{ metrics = [to] }}"
    );
    let arguments: Arguments = syntax::decode_str(&source, &scope(&consumer)).unwrap();
    let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
    let next = Fanout::new(vec![consumer.clone()], &setup).unwrap();
    let spans = from_json(Kind::Traces, SPANS.as_bytes()).unwrap();
    let spans = Telemetry::validate(Kind::Traces, spans.into()).unwrap();
    SignalToMetrics::new(&arguments, &setup).unwrap().apply(spans, &next);
    let output = collected.take();
    output.iter().flat_map(Telemetry::parts).map(|part| to_json(Kind::Metrics, &part.bytes)).collect()
}

#[test]
fn aggregates_each_metric_type() {
    for (block, expected) in [
        (r#"sum { value = "attributes[\"n\"]" }"#, r#""asInt":"-17""#),
        (r#"sum { value = "Int(AdjustedCount())" }"#, r#""asInt":"6""#),
        (r#"gauge { value = "attributes[\"n\"]" }"#, r#""asInt":"-20""#),
        ("conditions = [\"name == \\\"a\\\"\"]\nsum { value = \"0.5\" }", r#""asDouble":0.5"#),
        ("attributes { key = \"n\" }\nsum { value = \"1\" }", r#""key":"n","value":{"intValue":"3"}"#),
        (r#"exponential_histogram { value = "attributes[\"n\"]" }"#, r#""negative":{"#),
        (
            "histogram {\nvalue = \"attributes[\\\"n\\\"]\"\ncount = \"AdjustedCount()\"\nbuckets = [0]\n}",
            r#""bucketCounts":["1","4"]"#,
        ),
    ] {
        let output = derive("silent", block);
        assert!(output.contains(expected) && output.contains(r#""key":"pod""#), "{block}: {output}");
    }
}

#[test]
fn filters_resource_attributes() {
    let block =
        "include_resource_attributes {\nkey = \"env\"\ndefault_value = \"none\"\n}\nsum { value = \"1\" }";
    let output = derive("propagate", block);
    assert!(output.contains(r#""key":"env""#) && !output.contains(r#""key":"pod""#), "{output}");
}

#[test]
fn gauge_skips_items_without_the_extracted_key() {
    let block = r#"gauge { value = "Len(ExtractPatterns(name, \"(?P<k>a)\")[\"k\"])" }"#;
    assert!(derive("propagate", block).contains(r#""asInt":"1""#));
}

#[test]
fn propagated_error_drops_the_batch() {
    assert_eq!(derive("propagate", r#"sum { value = "attributes[\"n\"]" }"#), "");
}
