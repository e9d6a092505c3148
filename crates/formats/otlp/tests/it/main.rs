//! Compares this crate with the typed messages of `prost`, using random requests of all three signals.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod random;
mod views;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use model::{Receipt, flow::Signal as _};
use otlp::{Kind, Level, Otlp, Part, Telemetry, Value, from_json, schema, to_json};
use proptest::prelude::*;
use prost::Message as _;
use proto::opentelemetry::{Logs, Metrics, Traces, metric::Data};
use random::Random;

fn request(kind: Kind, seed: u64) -> Bytes {
    Random(seed | 1).message(schema::request(kind), 9).into()
}

/// Decodes a request with `prost`, and returns its item count and its re-encoded bytes.
fn decode_with_prost(kind: Kind, bytes: &[u8]) -> (usize, Vec<u8>) {
    match kind {
        Kind::Traces => {
            let traces = Traces::decode(bytes).unwrap();
            let scopes = traces.resource_spans.iter().flat_map(|resource| &resource.scope_spans);
            (scopes.map(|scope| scope.spans.len()).sum(), traces.encode_to_vec())
        }
        Kind::Logs => {
            let logs = Logs::decode(bytes).unwrap();
            let scopes = logs.resource_logs.iter().flat_map(|resource| &resource.scope_logs);
            (scopes.map(|scope| scope.log_records.len()).sum(), logs.encode_to_vec())
        }
        Kind::Metrics => {
            let metrics = Metrics::decode(bytes).unwrap();
            let scopes = metrics.resource_metrics.iter().flat_map(|resource| &resource.scope_metrics);
            let points = scopes.flat_map(|scope| &scope.metrics).map(|metric| match &metric.data {
                Some(Data::Gauge(data)) => data.data_points.len(),
                Some(Data::Sum(data)) => data.data_points.len(),
                Some(Data::Histogram(data)) => data.data_points.len(),
                Some(Data::ExponentialHistogram(data)) => data.data_points.len(),
                Some(Data::Summary(data)) => data.data_points.len(),
                None => 0,
            });
            (points.sum(), metrics.encode_to_vec())
        }
    }
}

fn concat_parts(telemetry: &Telemetry) -> Vec<u8> {
    telemetry.parts().iter().flat_map(|part| part.bytes.to_vec()).collect()
}

fn kinds() -> impl Strategy<Value = Kind> {
    prop::sample::select(Kind::ALL.to_vec())
}

proptest! {
    #[test]
    fn item_count_and_size_match_prost(kind in kinds(), seed in any::<u64>()) {
        let bytes = request(kind, seed);
        let telemetry = Telemetry::validate(kind, bytes.clone()).unwrap();
        let (items, reencoded) = decode_with_prost(kind, &bytes);
        prop_assert_eq!(telemetry.items(), items);
        prop_assert_eq!(reencoded.len(), bytes.len(), "the schema tables and the prost types must have the same fields");
    }

    #[test]
    fn corrupt_requests_are_rejected_or_decodable_by_prost(kind in kinds(), seed in any::<u64>(), at in any::<usize>(), byte in any::<u8>()) {
        let mut bytes = request(kind, seed).to_vec();
        prop_assume!(!bytes.is_empty());
        let at = at % bytes.len();
        bytes[at] = byte;
        if let Ok(telemetry) = Telemetry::validate(kind, bytes.into()) {
            prop_assert_eq!(decode_with_prost(kind, &concat_parts(&telemetry)).0, telemetry.items());
        }
    }

    #[test]
    fn json_round_trip_preserves_request(kind in kinds(), seed in any::<u64>()) {
        let bytes = request(kind, seed);
        let json = to_json(kind, &bytes);
        let read = from_json(kind, json.as_bytes()).unwrap();
        prop_assert_eq!(decode_with_prost(kind, &read).1, decode_with_prost(kind, &bytes).1, "{}", json);
    }

    #[test]
    fn no_op_edit_preserves_request(kind in kinds(), seed in any::<u64>()) {
        check_no_op_edit(kind, seed);
    }

    #[test]
    fn scattered_edits_change_only_their_items(kind in kinds(), seed in any::<u64>(), rarity in 6_u64..40) {
        let telemetry = Telemetry::validate(kind, request(kind, seed)).unwrap();
        let (mut random, mut expected) = (Random(seed | 1), Vec::new());

        let edited = telemetry.rewrite(Level::Item, &mut |entry| {
            // The longest value changes the width of every enclosing length.
            let value = Value::from("v".repeat([1, 200, 20_000][random.below(3) as usize]));
            match random.below(rarity) {
                0 | 1 => return false,
                2 => entry.attributes_mut().set("new", &value),
                3 => entry.scope.attributes_mut().set("new", &value),
                4 => entry.resource.attributes_mut().set("new", &value),
                5 => entry.metric.metadata_mut().set("new", &value),
                _ => {}
            }
            expected.push(Vec::new());
            entry.write_item(expected.last_mut().unwrap());
            true
        });

        prop_assert_eq!(decode_with_prost(kind, &concat_parts(&edited)).0, expected.len());
        prop_assert_eq!(edited.items(), expected.len());
        prop_assert_eq!(encoded_items(&edited), expected);
    }

    #[test]
    fn unedited_request_is_not_copied(kind in kinds(), seed in any::<u64>()) {
        let bytes = request(kind, seed);
        prop_assume!(!bytes.is_empty());

        let edited = Telemetry::validate(kind, bytes.clone()).unwrap().rewrite(Level::Item, &mut |entry| {
            !entry.attributes_mut().remove("missing")
        });

        prop_assert_eq!(edited.parts()[0].bytes.as_ptr(), bytes.as_ptr());
    }

    #[test]
    fn split_preserves_items_and_respects_limit(kind in kinds(), seed in any::<u64>(), max in 1_usize..9) {
        let bytes = request(kind, seed);
        let telemetry = Telemetry::validate(kind, bytes).unwrap();
        let items = telemetry.items();
        let encoded_items = encoded_items(&telemetry);
        let mut doubled = telemetry.clone();
        doubled.append(telemetry);
        let acknowledged = Arc::new(AtomicBool::new(false));
        let notify = acknowledged.clone();
        let receipt = Receipt::new(move |is_acknowledged| notify.store(is_acknowledged, Ordering::Relaxed));
        let doubled = doubled.with_origin_and_receipt(None, &receipt);
        receipt.acknowledge();
        let pieces = doubled.split(max, usize::MAX);
        prop_assert!(pieces.iter().all(|piece| piece.items() <= max));
        prop_assert_eq!(pieces.iter().map(Telemetry::items).sum::<usize>(), 2 * items);
        prop_assert!(pieces.len() <= 2 * (2 * items).div_ceil(max) + 2);
        let actual: Vec<Vec<u8>> = pieces.iter().flat_map(self::encoded_items).collect();
        prop_assert_eq!(actual, [encoded_items.clone(), encoded_items].concat());
        for piece in pieces {
            prop_assert_eq!(decode_with_prost(kind, &concat_parts(&piece)).0, piece.items());
            Otlp::acknowledge(piece);
        }
        prop_assert!(acknowledged.load(Ordering::Relaxed), "acknowledging all pieces must acknowledge the original receipt");
    }
}

/// The bytes of all items, in order.
fn encoded_items(telemetry: &Telemetry) -> Vec<Vec<u8>> {
    let mut actual = Vec::new();
    Otlp::acknowledge(telemetry.clone().rewrite(Level::Item, &mut |entry| {
        let mut bytes = Vec::new();
        entry.write_item(&mut bytes);
        actual.push(bytes);
        true
    }));
    actual
}

/// Adds and removes an attribute at each level, and compares the result with the original request.
fn check_no_op_edit(kind: Kind, seed: u64) {
    let bytes = request(kind, seed);
    let telemetry = Telemetry::validate(kind, bytes.clone()).unwrap();

    for level in [Level::Resource, Level::Scope, Level::Metric, Level::Item] {
        let edited = telemetry.clone().rewrite(level, &mut |entry| {
            let mut touched = match level {
                Level::Resource => entry.resource.attributes_mut(),
                Level::Scope => entry.scope.attributes_mut(),
                Level::Metric if kind == Kind::Metrics => entry.metric.metadata_mut(),
                _ => entry.attributes_mut(),
            };
            touched.set("new", &Value::Int(1));
            touched.remove("new");
            true
        });

        let actual = concat_parts(&edited);
        assert_eq!(edited.items(), telemetry.items());
        assert_eq!(decode_with_prost(kind, &actual).1, with_headers(kind, &bytes, level), "{level:?}");
        if level >= Level::Metric {
            assert_eq!(actual, bytes.to_vec(), "{level:?}");
        }
    }
}

#[test]
fn no_op_edit_preserves_recorded_request() {
    check_no_op_edit(Kind::Traces, 3_613_121_691_274_635_782);
}

/// Encodes a request again with `prost`. An edit creates the resource or scope at `level` if it is missing.
fn with_headers(kind: Kind, bytes: &[u8], level: Level) -> Vec<u8> {
    macro_rules! normalize {
        ($request:ident, $resources:ident, $scopes:ident) => {{
            let mut request = $request::decode(bytes).unwrap();
            for group in &mut request.$resources {
                if level == Level::Resource {
                    group.resource.get_or_insert_default();
                }
                for group in &mut group.$scopes {
                    if level == Level::Scope {
                        group.scope.get_or_insert_default();
                    }
                }
            }
            request.encode_to_vec()
        }};
    }
    match kind {
        Kind::Traces => normalize!(Traces, resource_spans, scope_spans),
        Kind::Logs => normalize!(Logs, resource_logs, scope_logs),
        Kind::Metrics => normalize!(Metrics, resource_metrics, scope_metrics),
    }
}

/// Builds a request with one log record.
fn logs(text: &[u8]) -> Bytes {
    let mut out = Vec::new();
    proto::write::message(1, &mut out, |out| {
        proto::write::message(2, out, |out| {
            proto::write::message(2, out, |out| proto::write::bytes(3, text, out));
        });
    });
    out.into()
}

#[test]
fn invalid_utf8_is_repaired() {
    let telemetry = Telemetry::validate(Kind::Logs, logs(b"caf\xc3")).unwrap();
    let records: Vec<String> =
        telemetry.log_records().map(|record| record.severity_text().into_owned()).collect();
    assert_eq!((records, telemetry.items()), (vec!["caf\u{fffd}".to_owned()], 1));
}

#[test]
fn truncated_characters_in_json_are_repaired() {
    for (input, text) in [
        (&b"caf\xc3"[..], "caf\u{fffd}"),
        (br"\ud83d\ude00 \ud83d", "\u{1f600} \u{fffd}"),
        (br"\ude00\\ud83d", "\u{fffd}\\ud83d"),
    ] {
        let before = br#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"severityText":""#;
        let json = [&before[..], input, br#""}]}]}]}"#].concat();
        assert_eq!(from_json(Kind::Logs, &json).unwrap(), logs(text.as_bytes()));
    }
}

#[test]
fn json_doubles_keep_full_precision() {
    for number in ["30.857142857142854", "1.2345678901234567e-300", r#""NaN""#, r#""-Infinity""#] {
        let body = format!(r#""body":{{"doubleValue":{number}}}"#);
        let json = format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{{{body}}}]}}]}}]}}"#);
        let bytes = from_json(Kind::Logs, json.as_bytes()).unwrap();
        assert!(bytes.ends_with(&number.trim_matches('"').parse::<f64>().unwrap().to_le_bytes()), "{number}");
    }
}

#[test]
fn excessive_nesting_is_rejected() {
    let mut value = Vec::new();
    for _ in 0..5000 {
        let mut outer = Vec::new();
        proto::write::message(5, &mut outer, |out| proto::write::bytes(1, &value, out));
        value = outer;
    }
    let mut record = Vec::new();
    proto::write::bytes(5, &value, &mut record);
    for number in [2, 2, 1] {
        let mut outer = Vec::new();
        proto::write::bytes(number, &record, &mut outer);
        record = outer;
    }
    let error = Telemetry::validate(Kind::Logs, record.into()).unwrap_err();
    assert_eq!(error.to_string(), "messages are nested too deeply");
}

#[test]
fn deeply_nested_json_value_costs_no_item() {
    let nestings = [
        (r#"{"kvlistValue":{"values":[{"key":"k","value":"#, "}]}}"),
        (r#"{"arrayValue":{"values":["#, "]}}"),
    ];
    for ((open, close), levels) in
        nestings.into_iter().flat_map(|nesting| [32, 50, 5000].map(|n| (nesting, n)))
    {
        let body = format!(r#"{}{{"stringValue":"core"}}{}"#, open.repeat(levels), close.repeat(levels));
        let json =
            format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{{"body":{body}}},{{}}]}}]}}]}}"#);

        let request = from_json(Kind::Logs, json.as_bytes()).unwrap();

        assert!(request.windows(4).any(|bytes| bytes == b"core"));
        assert_eq!(Logs::decode(&request[..]).unwrap().resource_logs[0].scope_logs[0].log_records.len(), 2);
    }
}

#[test]
fn dropping_all_items_resolves_receipt() {
    let (notify, results) = std::sync::mpsc::channel();
    let receipt = Receipt::new(move |acknowledged| notify.send(acknowledged).unwrap());
    let telemetry =
        Telemetry::validate(Kind::Logs, logs(b"a")).unwrap().with_origin_and_receipt(None, &receipt);
    drop(receipt);
    let remaining = telemetry.rewrite(Level::Item, &mut |_| false);
    assert!(remaining.is_empty() && remaining.items() == 0);
    assert_eq!(results.try_recv(), Ok(false), "the first receipt was dropped");
}

#[test]
fn item_edit_can_modify_resource_and_scope() {
    let telemetry = Telemetry::validate(Kind::Logs, logs(b"a")).unwrap();
    let edited = telemetry.rewrite(Level::Item, &mut |entry| {
        entry.resource.attributes_mut().set("host.name", &"a".into());
        entry.scope.attributes_mut().set("b", &Value::Int(2));
        true
    });
    let resource = edited.resources().next().unwrap();
    assert_eq!(resource.resource().attributes().get("host.name"), Some("a".into()));
    assert_eq!(resource.scopes().next().unwrap().scope().attributes().get("b"), Some(Value::Int(2)));
    assert_eq!(decode_with_prost(Kind::Logs, &concat_parts(&edited)).0, 1);
}

/// Builds a request with one log record, and with unknown fields in the request and in both groups.
fn logs_with_unknown_fields() -> Bytes {
    let mut content = Vec::new();
    for number in [2, 2, 1] {
        let child = std::mem::take(&mut content);
        proto::write::bytes(number, &child, &mut content);
        proto::write::number(98, 7, &mut content);
        // The content resembles a resource group with one item.
        proto::write::bytes(99, &[0x12, 2, 0x12, 0], &mut content);
    }
    content.into()
}

#[test]
fn unknown_fields_are_not_items() {
    let telemetry = Telemetry::validate(Kind::Logs, logs_with_unknown_fields()).unwrap();

    assert_eq!((telemetry.log_records().count(), encoded_items(&telemetry).len()), (1, 1));
    assert!(telemetry.rewrite(Level::Item, &mut |_| false).is_empty());
}

#[test]
fn edited_groups_keep_their_unknown_fields() {
    let telemetry = Telemetry::validate(Kind::Logs, logs_with_unknown_fields()).unwrap();
    let mut unknown = Vec::new();
    proto::write::number(98, 7, &mut unknown);
    proto::write::bytes(99, &[0x12, 2, 0x12, 0], &mut unknown);

    let edited = telemetry.rewrite(Level::Item, &mut |entry| {
        entry.resource.attributes_mut().set("a", &Value::Int(1));
        entry.scope.attributes_mut().set("b", &Value::Int(2));
        true
    });

    let bytes = concat_parts(&edited);
    assert_eq!(decode_with_prost(Kind::Logs, &bytes).0, 1);
    assert!(bytes.ends_with(&unknown.repeat(3)));
}

#[test]
fn parts_keep_their_origin() {
    let origin = otlp::Origin { peer: Some([127, 0, 0, 1].into()), ..otlp::Origin::default() };
    let telemetry = Telemetry::validate(Kind::Logs, logs(b"a")).unwrap();
    let telemetry = telemetry.with_origin_and_receipt(Some(origin.into()), &Receipt::default());
    let peers = |part: &Part| part.origin.as_ref().and_then(|origin| origin.peer);
    assert_eq!(telemetry.parts().iter().map(peers).collect::<Vec<_>>(), [Some([127, 0, 0, 1].into())]);
}

#[test]
fn integer_attribute_beyond_64_bits_becomes_a_double() {
    let request = |field: &str| {
        let attribute = format!(r#"{{"key":"n","value":{{"{field}":1e+21}}}}"#);
        let json = format!(r#"{{"resourceLogs":[{{"resource":{{"attributes":[{attribute}]}}}}]}}"#);
        from_json(Kind::Logs, json.as_bytes()).unwrap()
    };
    assert_eq!(request("intValue"), request("doubleValue"));
}
