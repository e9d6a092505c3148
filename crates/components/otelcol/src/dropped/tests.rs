//! Tests that components publish the items that they drop with the reason, and count them.

use std::path::Path;

use component::{Bridge as _, Fanout, Flush, OutcomeFilter, Services, Setup, TapFilter, Transform};
use otlp::{Kind, Otlp, Telemetry};
use self_metrics::Fate;
use serde_json::{Value, json};
use syntax::Scope;

use crate::exporter::prometheus::Prometheus;
use crate::processor::deltatocumulative::DeltaToCumulative;
use crate::processor::filter::Filter;
use crate::processor::probabilistic_sampler::Sampler;
use crate::processor::tail_sampling::TailSampling;

fn telemetry(kind: Kind, request: &Value) -> Telemetry {
    let bytes = otlp::from_json(kind, request.to_string().as_bytes()).unwrap();
    Telemetry::validate(kind, bytes.into()).unwrap()
}

fn resource(service: &str) -> Value {
    json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]})
}

/// Returns one trace of the service `payments` and one of `catalog`, with one span each.
fn spans() -> Telemetry {
    let group = |service: &str, trace: u8| {
        let span = json!({"traceId": format!("{trace:032x}"), "spanId": "0000000000000001", "name": service});
        json!({"resource": resource(service), "scopeSpans": [{"spans": [span]}]})
    };
    telemetry(Kind::Traces, &json!({"resourceSpans": [group("payments", 1), group("catalog", 2)]}))
}

/// Returns one point of the service `payments`. The temporality is 1 for a delta and 2 for a total.
fn sum(temporality: u8, second: u64) -> Telemetry {
    let point = json!({"timeUnixNano": (second * 1_000_000_000).to_string(), "asInt": "5"});
    let sum = json!({"aggregationTemporality": temporality, "isMonotonic": true, "dataPoints": [point]});
    let scope = json!({"metrics": [{"name": "requests", "sum": sum}]});
    let group = json!({"resource": resource("payments"), "scopeMetrics": [scope]});
    telemetry(Kind::Metrics, &json!({"resourceMetrics": [group]}))
}

/// Returns the service and the reason of each item that `run` drops, and checks that all were counted.
fn observe(run: impl FnOnce(&Setup)) -> Vec<String> {
    let setup = Setup::detached("otelcol.x", Path::new("/nowhere"), Services::default());
    let filter = TapFilter { outcome: OutcomeFilter::Dropped, ..TapFilter::default() };
    let mut events = setup.tap().subscribe(filter);
    run(&setup);

    let mut lines = Vec::new();
    while let Ok(event) = events.try_recv() {
        let item = event.input.unwrap();
        lines.push(format!("{}: {}", item.labels.get("service.name").unwrap(), event.dropped_by.unwrap()));
    }

    let counted = setup.metrics().account().sum(|entry| matches!(entry.fate, Fate::Filtered | Fate::Lost(_)));
    assert_eq!(counted, lines.len() as u64, "{lines:?}");
    lines
}

fn dropped_by<T: Transform<Signal = Otlp>>(settings: &str, inputs: &[Telemetry]) -> Vec<String> {
    observe(|setup| {
        let arguments: T::Arguments =
            syntax::decode_str(&format!("{settings}\noutput {{}}"), &Scope::new()).unwrap();
        let processor = T::new(&arguments, setup).unwrap();
        let next = Fanout::<Otlp>::new(Vec::new(), setup).unwrap();

        for input in inputs {
            processor.apply(input.clone(), &next);
            processor.parts().release(Flush::All, &next);
        }
    })
}

#[test]
fn filter_names_the_condition_of_each_item() {
    let settings = r#"traces { span = [`false`, `name == "catalog"`, `true`] }"#;
    assert_eq!(
        dropped_by::<Filter>(settings, &[spans()]),
        [r#"catalog: the condition "name == \"catalog\"""#, r#"payments: the condition "true""#]
    );
}

#[test]
fn filter_publishes_the_items_of_a_dropped_resource() {
    let settings = r#"trace_conditions {
        context    = "resource"
        conditions = [`attributes["service.name"] == "payments"`]
    }"#;
    let lines = dropped_by::<Filter>(settings, &[spans()]);
    assert!(lines.len() == 1 && lines[0].starts_with("payments: the condition"), "{lines:?}");
}

#[test]
fn sampler_names_its_percentage() {
    assert_eq!(
        dropped_by::<Sampler>("sampling_percentage = 0", &[spans()]),
        ["payments: sampling_percentage = 0", "catalog: sampling_percentage = 0"]
    );
}

#[test]
fn tail_sampling_names_its_policies_and_explains_late_spans() {
    let settings = r#"policy {
        name = "catalog"
        type = "string_attribute"
        string_attribute {
            key    = "service.name"
            values = ["catalog"]
        }
    }"#;
    assert_eq!(
        dropped_by::<TailSampling>(settings, &[spans(), spans()]),
        [
            r#"payments: the policies, none of which sampled the trace: "catalog""#,
            "payments: the earlier decision to drop its trace"
        ]
    );
}

#[test]
fn deltatocumulative_explains_a_repeated_point() {
    let lines = dropped_by::<DeltaToCumulative>("", &[sum(1, 5), sum(1, 5)]);
    assert!(lines.len() == 1 && lines[0].contains("not newer"), "{lines:?}");
}

#[test]
fn prometheus_exporter_explains_unknown_temporality_and_old_points() {
    let lines = observe(|setup| {
        let arguments = syntax::decode_str("forward_to = []", &Scope::new()).unwrap();
        let exporter = Prometheus::new(&arguments, setup).unwrap();
        let next = Fanout::new(Vec::new(), setup).unwrap();

        for input in [sum(0, 5), sum(2, 5), sum(2, 4)] {
            exporter.convert(input, &next);
        }
    });

    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].contains("neither cumulative") && lines[1].contains("older than"), "{lines:?}");
}
