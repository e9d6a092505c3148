//! Routing tests. The expected results were recorded from the OpenTelemetry Collector 0.158, whose
//! `loadbalancing` exporter received the requests below and used the same backend addresses.

use serde_json::{Value, json};
use testkit::CollectedTelemetry;

use model::flow::Downstream as _;

use super::*;

const ITEMS: u64 = 60;

/// Builds items that differ in every field used by a routing key. Each item's timestamp is its number.
fn request(kind: Kind) -> Telemetry {
    let pair = |key: &str, value: Value| json!({"key": key, "value": value});
    let resource = |number: u64| {
        let attributes = json!([
            pair("service.name", json!({"stringValue": format!("service-{number}")})),
            pair("int", json!({"intValue": number})),
            pair("double", json!({"doubleValue": 0.5})),
            pair("list", json!({"arrayValue": {"values": [{"boolValue": true}, {"boolValue": false}, {}]}})),
            pair("map", json!({"kvlistValue": {"values": [pair("b", json!({"bytesValue": "AQI="}))]}})),
        ]);
        let (resource_json, trace) = (json!({"attributes": attributes}), format!("{:032x}", number * 7919));
        let scope = json!({"name": "scope", "version": "1"});
        let point = json!({"startTimeUnixNano": number, "attributes": [pair("k", json!({"intValue": 1}))]});
        let shape = ["gauge", "sum", "histogram", "exponentialHistogram", "summary"][number as usize % 5];
        let data = json!({"dataPoints": [point], "aggregationTemporality": 2, "isMonotonic": true});
        let (scopes, items, item) = match kind {
            Kind::Traces => ("scopeSpans", "spans", json!({"traceId": trace, "startTimeUnixNano": number})),
            Kind::Logs => ("scopeLogs", "logRecords", json!({"traceId": trace, "timeUnixNano": number})),
            Kind::Metrics => {
                ("scopeMetrics", "metrics", json!({"name": format!("m{number}"), "unit": "s", shape: data}))
            }
        };
        json!({"resource": resource_json, scopes: [{"scope": scope, items: [item]}]})
    };
    let name = ["resourceSpans", "resourceMetrics", "resourceLogs"][kind as usize];
    let json = json!({name: (1..=ITEMS).map(resource).collect::<Vec<_>>()}).to_string();
    Telemetry::validate(kind, otlp::from_json(kind, json.as_bytes()).unwrap().into()).unwrap()
}

/// Routes the request over `backends` backends and returns one letter per item, which identifies its
/// backend.
fn owners(key: RoutingKey, kind: Kind, backends: u8) -> String {
    let addresses: Vec<String> = (0..backends).map(|at| format!("127.0.0.{}:14317", at + 1)).collect();
    let sinks: Vec<CollectedTelemetry> = addresses.iter().map(|_| CollectedTelemetry::default()).collect();
    let inputs = addresses.iter().zip(&sinks);
    let inputs: Vec<(String, BackendInput)> = inputs
        .flat_map(|(address, sink)| {
            Kind::ALL.map(|kind| (endpoint_name(kind, address), Arc::new(sink.clone()) as BackendInput))
        })
        .collect();
    let router = Router::default();
    assert!(!router.all_have_capacity(kind));
    router.set(
        key.into(),
        &addresses,
        &inputs.iter().map(|(name, input)| (&**name, input.clone())).collect::<Vec<_>>(),
    );
    router.consume(request(kind));
    let mut owners = vec!['-'; ITEMS as usize];
    for (letter, sink) in ('a'..).zip(&sinks) {
        for telemetry in sink.take() {
            Otlp::acknowledge(telemetry.rewrite(otlp::Level::Item, &mut |entry| {
                let number = match kind {
                    Kind::Traces => entry.span.start_time(),
                    Kind::Metrics => entry.point.start_time(),
                    Kind::Logs => entry.record.time(),
                } as usize;
                assert_eq!(
                    std::mem::replace(&mut owners[number - 1], letter),
                    '-',
                    "each item must be delivered once"
                );
                true
            }));
        }
    }
    owners.into_iter().collect()
}

#[test]
fn routing_matches_opentelemetry_collector() {
    #[rustfmt::skip]
    let recorded = [
        (RoutingKey::TraceId, Kind::Traces, "spfcmmbpkcrforjegjladafdkriltqdpkegrbafnkkjlpidrqihbnreaofaj"),
        (RoutingKey::TraceId, Kind::Logs, "artfrnhdqeepfqdofgmsdebriokigieggockcbqsfhakdlcndbkclngtbgrn"),
        (RoutingKey::Service, Kind::Traces, "qiifcfsqcgpfalibrmoasmeqtifkispksggbkblkqbogahllkmeaekpmfdih"),
        (RoutingKey::Service, Kind::Logs, "edfnrhbpabelaiarhqcimrshptntpgcstfnpcrbgbpssfaefprgmajfoeqhp"),
        (RoutingKey::Service, Kind::Metrics, "edfnrhbpabelaiarhqcimrshptntpgcstfnpcrbgbpssfaefprgmajfoeqhp"),
        (RoutingKey::Resource, Kind::Metrics, "dpkfdtheiedtrtgffptgafphndlcsdnbtdfdkkhnnehbomnfbeddligcends"),
        (RoutingKey::Resource, Kind::Logs, "dpkfdtheiedtrtgffptgafphndlcsdnbtdfdkkhnnehbomnfbeddligcends"),
        (RoutingKey::Metric, Kind::Metrics, "raldenrqldncgsqkpmonrfhliieqleeolfmncocnejsejakqdnglildsehhr"),
        (RoutingKey::StreamId, Kind::Metrics, "dgoshgttcdnglhstakisqaooksoqjqfcijsinhffajmiondgajrjttscjqep"),
    ];
    for (key, kind, expected) in recorded {
        assert_eq!(owners(key, kind, 20), expected, "{key:?} of {kind:?}");
    }
}

#[test]
fn adding_a_backend_moves_only_its_traces() {
    let [before, after] = [3, 4].map(|backends| owners(RoutingKey::TraceId, Kind::Traces, backends));
    assert!(after.contains('d'), "{after}");
    assert!(
        before
            .chars()
            .zip(after.chars())
            .all(|(old_owner, new_owner)| old_owner == new_owner || new_owner == 'd'),
        "{before} {after}"
    );
}

/// Returns the key of the first item.
fn first_key(routing: &Routing, telemetry: Telemetry) -> String {
    let level = routing.level(telemetry.kind());
    let mut keys = Vec::new();

    Otlp::acknowledge(telemetry.rewrite(level, &mut |entry| {
        keys.push(String::from_utf8(routing.key_for(entry).into_owned()).unwrap());
        true
    }));
    keys.remove(0)
}

#[test]
fn attribute_key_combines_the_resource_and_the_item() {
    let attributes = ["k", "span.kind", "service.name"].map(str::to_owned).to_vec();
    let routing = Routing { key: RoutingKey::Attributes, attributes };

    for (kind, expected) in [
        (Kind::Traces, "k=|span.kind=Unspecified|service.name=service-1|"),
        (Kind::Metrics, "service.name=service-1|k=1|span.kind=|"),
        (Kind::Logs, "service.name=service-1|k=|span.kind=|"),
    ] {
        assert_eq!(first_key(&routing, request(kind)), expected);
    }
}

#[test]
fn explicit_randomness_takes_precedence_over_the_trace_id() {
    for (state, expected) in [("ot=rv:0123456789abcd", "0123456789abcd"), ("", "ababababababab")] {
        let span = json!({"traceId": "ab".repeat(16), "traceState": state});
        let json = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string();
        let encoded = otlp::from_json(Kind::Traces, json.as_bytes()).unwrap();
        let telemetry = Telemetry::validate(Kind::Traces, encoded.into()).unwrap();

        assert_eq!(first_key(&RoutingKey::Randomness.into(), telemetry), expected);
    }
}
