//! Tests with requests recorded from the Jaeger and Zipkin exporters of the Python SDK 1.21. Each has two
//! spans of one trace.

use otlp::{Kind, Telemetry, to_json};
use push_source::Rejection;
use serde_json::{Value, json};

use super::partial::Decoded;
use super::zipkin::StringTags;
use super::{jaeger, thrift::Protocol, zipkin};

fn read(telemetry: Result<Telemetry, Rejection>) -> Value {
    let telemetry = telemetry.unwrap();
    let bytes = &telemetry.parts()[0].bytes;
    let items = Telemetry::validate(Kind::Traces, bytes.clone()).unwrap().items();
    assert_eq!((telemetry.items(), items), (2, 2));
    serde_json::from_str(&to_json(Kind::Traces, bytes)).unwrap()
}

/// Returns all attributes as sorted `name=value` strings.
fn attributes(message: &Value) -> Vec<String> {
    let pairs = message["attributes"].as_array().into_iter().flatten();
    let value = |pair: &Value| pair["value"].as_object().unwrap().values().next().unwrap().to_string();
    let mut sorted: Vec<_> = pairs
        .map(|pair| format!("{}={}", pair["key"].as_str().unwrap(), value(pair).replace('"', "")))
        .collect();
    sorted.sort();
    sorted
}

#[test]
fn all_formats_decode_to_the_same_spans() {
    let thrift = jaeger::thrift::batch(include_bytes!("recorded/jaeger.thrift"));
    let compact = jaeger::thrift::call(Protocol::Compact, include_bytes!("recorded/jaeger.compact"));
    let decoded = [
        ("thrift", thrift.and_then(Decoded::into_complete)),
        ("compact", compact.and_then(Decoded::into_complete)),
        (
            "gRPC",
            jaeger::protobuf::valid_spans(include_bytes!("recorded/jaeger.pb"))
                .and_then(Decoded::into_complete),
        ),
        (
            "JSON",
            zipkin::json::valid_spans(include_bytes!("recorded/zipkin.json"), StringTags::Parse)
                .and_then(Decoded::into_complete),
        ),
        (
            "protobuf",
            zipkin::protobuf::valid_spans(include_bytes!("recorded/zipkin.pb"), StringTags::Parse)
                .and_then(Decoded::into_complete),
        ),
    ];
    for (name, traces) in decoded.map(|(name, telemetry)| (name, read(telemetry))) {
        let resource = &traces["resourceSpans"][0];
        assert!(
            attributes(&resource["resource"]).contains(&"service.name=shop".to_owned()),
            "{name}: {traces}"
        );
        let scope = &resource["scopeSpans"][0];
        // As in Alloy, the scope tags of Thrift spans remain attributes.
        let is_thrift = ["thrift", "compact"].contains(&name);
        let expected = if is_thrift { json!({}) } else { json!({"name": "lib", "version": "1.2"}) };
        assert_eq!(scope["scope"], expected, "{name}: {traces}");
        let [child, root] = &scope["spans"].as_array().unwrap()[..] else { panic!("{name}: {traces}") };
        let summarize = |span: &Value| {
            let text = |field: &str| span[field].to_string().replace('"', "");
            // Round, because the gRPC exporter computes times in floating point.
            let micros = |field| (text(field).parse::<u64>().unwrap() + 500) / 1000 % 1_000_000;
            let times = [micros("startTimeUnixNano"), micros("endTimeUnixNano")];
            (["traceId", "spanId", "parentSpanId", "name", "kind"].map(text), times)
        };
        let trace = "0123456789abcdef0123456789abcdef";
        let (first, second) = ("00000000000000a1", "00000000000000a2");
        assert_eq!(
            summarize(root),
            ([trace, first, "null", "GET /", "2"].map(str::to_owned), [0, 5000]),
            "{name}"
        );
        let expected = [trace, second, first, "query", "3"].map(str::to_owned);
        assert_eq!(summarize(child), (expected, [1000, 3000]), "{name}");
        let root_attributes = attributes(root);
        for expected in ["http.status_code=200", "ok=true", "share=0.5", "user=é"] {
            assert!(root_attributes.contains(&expected.to_owned()), "{name}: {root_attributes:?}");
        }
        if ["JSON", "protobuf"].contains(&name) {
            assert_eq!(child["status"], json!({"code": 2}), "{name}");
            assert!(attributes(child).contains(&"error=gone".to_owned()), "{name}");
        } else {
            assert_eq!(child["status"], json!({"code": 2, "message": "gone"}), "{name}");
        }
        assert!(child["events"][0]["timeUnixNano"].as_str().unwrap().starts_with("17000000000"), "{name}");
        assert_eq!(child["links"], Value::Null, "{name}");
    }
}

#[test]
fn malformed_requests_are_rejected() {
    let thrift = include_bytes!("recorded/jaeger.thrift");
    for end in 0..thrift.len() {
        assert!(jaeger::thrift::batch(&thrift[..end]).is_err(), "{end}");
    }
    let compact = include_bytes!("recorded/jaeger.compact");
    for end in 0..compact.len() {
        assert!(jaeger::thrift::call(Protocol::Compact, &compact[..end]).is_err(), "{end}");
    }
    for text in
        ["", "{}", "[{}]", "[", r#"[{"traceId":"x","id":"1"}]"#, r#"[{"traceId":"1","id":"0"}]"#, "[] []"]
    {
        assert!(
            zipkin::json::valid_spans(text.as_bytes(), StringTags::Keep)
                .and_then(Decoded::into_complete)
                .is_err(),
            "{text}"
        );
    }
    assert!(
        zipkin::json::valid_spans(b"[]", StringTags::Keep).and_then(Decoded::into_complete).unwrap().items()
            == 0
    );
    let clock_set_back = br#"[{"traceId":"1","id":"2","timestamp":1556604172355737,"duration":-1431}]"#;
    assert!(
        zipkin::json::valid_spans(clock_set_back, StringTags::Keep)
            .and_then(Decoded::into_complete)
            .unwrap()
            .items()
            == 1
    );
    let lenient =
        br#"[{"traceId":"a1","id":"a1","parentId":"0000000000000000","tags":{"a":null,"b":"\ud83d"}}]"#;
    assert_eq!(
        zipkin::json::valid_spans(lenient, StringTags::Keep)
            .and_then(Decoded::into_complete)
            .unwrap()
            .items(),
        1
    );
}
