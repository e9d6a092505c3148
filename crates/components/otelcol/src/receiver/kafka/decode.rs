//! Decodes the values of Kafka messages.

use std::borrow::Cow;

use bytes::Bytes;
use otlp::{Kind, LogRecordWriter, RequestWriter, Telemetry, Value};
use proto::write;

use crate::receiver::otlp_salvage::{self, Encoding};
use crate::receiver::partial::Decoded;
use crate::receiver::{jaeger, zipkin};

/// The encoding of a topic.
#[derive(Clone, Copy)]
pub(super) enum Decoder {
    OtlpProto,
    OtlpJson,
    JaegerProto,
    ZipkinProto,
    ZipkinJson,
    ZipkinThrift,
    Raw,
    Json,
    Text(&'static encoding_rs::Encoding),
}

impl Decoder {
    pub(super) fn new(kind: Kind, name: &str) -> Result<Self, String> {
        let charset = name.strip_prefix("text_").filter(|_| kind == Kind::Logs);
        if let Some(encoding) = charset.and_then(|label| encoding_rs::Encoding::for_label(label.as_bytes())) {
            return Ok(Self::Text(encoding));
        }
        let alternatives = match (kind, name) {
            (_, "otlp_proto") => return Ok(Self::OtlpProto),
            (_, "otlp_json") => return Ok(Self::OtlpJson),
            (Kind::Traces, "jaeger_proto") => return Ok(Self::JaegerProto),
            (Kind::Traces, "zipkin_proto") => return Ok(Self::ZipkinProto),
            (Kind::Traces, "zipkin_json") => return Ok(Self::ZipkinJson),
            (Kind::Traces, "zipkin_thrift") => return Ok(Self::ZipkinThrift),
            (Kind::Logs, "raw") => return Ok(Self::Raw),
            (Kind::Logs, "json") => return Ok(Self::Json),
            (Kind::Logs, "text") => return Ok(Self::Text(encoding_rs::UTF_8)),
            (Kind::Logs, "azure_resource_logs") => "json, or the component loki.source.azure_event_hubs",
            (Kind::Logs, _) => "otlp_proto, otlp_json, raw, json, text or text_CHARSET",
            (Kind::Traces, _) => {
                "otlp_proto, otlp_json, jaeger_proto, zipkin_proto, zipkin_json or zipkin_thrift"
            }
            (Kind::Metrics, _) => "otlp_proto or otlp_json",
        };
        Err(format!("encoding {name:?} is not supported; use {alternatives}"))
    }

    /// Decodes the valid items of a message, unless it has another encoding.
    pub(super) fn decode(self, kind: Kind, value: &Bytes) -> Option<Decoded> {
        let validate = |request: Bytes| Telemetry::validate(kind, request).ok().map(Decoded::from);

        let decoded = match self {
            // A slice would keep the whole fetch response in memory, which queues do not account for.
            Self::OtlpProto => otlp_salvage::decode(kind, Encoding::Protobuf, Bytes::copy_from_slice(value)),
            Self::OtlpJson => otlp_salvage::decode(kind, Encoding::Json, value.clone()),
            Self::Raw => return validate(log_record(&Value::Bytes(Cow::Borrowed(&value[..])), None)),
            Self::Text(encoding) => {
                let (text, _) = encoding.decode_without_bom_handling(value);
                return validate(log_record(&Value::Text(text), Some(otlp::now())));
            }
            Self::Json => {
                let object: serde_json::Map<String, serde_json::Value> =
                    serde_json::from_slice(value).ok()?;
                return validate(log_record(&json_value(object.into()), Some(otlp::now())));
            }
            Self::JaegerProto => {
                // The message is one span. Wrap it in a batch and a request.
                let mut request = Vec::new();
                write::message(1, &mut request, |out| write::bytes(1, value, out));
                jaeger::protobuf::valid_spans(&request)
            }
            Self::ZipkinProto => zipkin::protobuf::valid_spans(value, zipkin::StringTags::Keep),
            Self::ZipkinJson => zipkin::json::valid_spans(value, zipkin::StringTags::Keep),
            Self::ZipkinThrift => zipkin::decode_thrift(value),
        };
        decoded.ok()
    }
}

/// Encodes an export request with one log record.
fn log_record(body: &Value<'_>, observed_time: Option<u64>) -> Bytes {
    let fields = |record: &mut LogRecordWriter<'_>| {
        record.body(body);
        if let Some(time) = observed_time {
            record.observed_time(time);
        }
    };

    let mut request = Vec::new();
    RequestWriter::new(&mut request)
        .resource_group(|group| group.scope_group(|group| group.log_record(fields)));
    request.into()
}

/// As in the OpenTelemetry Collector, all numbers become doubles.
fn json_value(json: serde_json::Value) -> Value<'static> {
    match json {
        serde_json::Value::Null => Value::Empty,
        serde_json::Value::Bool(value) => Value::Bool(value),
        serde_json::Value::Number(number) => Value::Double(number.as_f64().unwrap_or_default()),
        serde_json::Value::String(text) => Value::Text(text.into()),
        serde_json::Value::Array(values) => Value::List(values.into_iter().map(json_value).collect()),
        serde_json::Value::Object(pairs) => {
            Value::Map(pairs.into_iter().map(|(name, value)| (Cow::Owned(name), json_value(value))).collect())
        }
    }
}

/// Decodes a message in the encodings that no other receiver uses, for fuzzing.
#[must_use]
pub fn fuzz(data: &[u8]) -> Vec<Telemetry> {
    let value = Bytes::copy_from_slice(data);
    let logs = [Decoder::Raw, Decoder::Json, Decoder::Text(encoding_rs::UTF_16LE)];
    let decoders = logs.into_iter().map(|decoder| (decoder, Kind::Logs));
    let decoders = decoders.chain([(Decoder::JaegerProto, Kind::Traces)]);
    decoders.filter_map(|(decoder, kind)| Some(decoder.decode(kind, &value)?.telemetry)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_log_bodies() {
        for (encoding, message, expected) in [
            ("raw", &b"tea"[..], r#""bytesValue":"dGVh""#),
            ("text", &b"tea"[..], r#""stringValue":"tea""#),
            ("text_latin1", &b"th\xe9"[..], r#""stringValue":"thé""#),
            ("json", &br#"{"hot": true}"#[..], r#""boolValue":true"#),
        ] {
            let decoder = Decoder::new(Kind::Logs, encoding).unwrap();
            let logs = decoder.decode(Kind::Logs, &Bytes::copy_from_slice(message)).unwrap().telemetry;
            let json = otlp::to_json(Kind::Logs, &logs.parts()[0].bytes);
            assert!(logs.items() == 1 && json.contains(expected), "{encoding}: {json}");
        }
    }

    #[test]
    fn skips_only_the_invalid_span_of_a_message() {
        let mut otlp_proto = Vec::new();
        RequestWriter::new(&mut otlp_proto).resource_group(|group| {
            group.scope_group(|group| {
                for trace_id in [&[1; 16][..], &[1; 3], &[2; 16]] {
                    group.span(|span| span.trace_id(trace_id));
                }
            });
        });

        let spans = ["1".repeat(32), "xyz".to_owned(), "2".repeat(32)]
            .map(|trace_id| format!(r#"{{"traceId":"{trace_id}","id":"0000000000000001"}}"#))
            .join(",");
        let otlp_json = format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{spans}]}}]}}]}}"#);

        for (encoding, message) in [
            ("otlp_proto", Bytes::from(otlp_proto)),
            ("otlp_json", otlp_json.into()),
            ("zipkin_json", format!("[{spans}]").into()),
        ] {
            let decoder = Decoder::new(Kind::Traces, encoding).unwrap();
            let decoded = decoder.decode(Kind::Traces, &message).unwrap();
            assert_eq!((decoded.telemetry.items(), decoded.skipped.count), (2, 1), "{encoding}");
        }
    }

    #[test]
    fn rejects_malformed_messages_and_unsupported_encodings() {
        for encoding in ["otlp_proto", "otlp_json", "jaeger_proto", "zipkin_proto", "zipkin_json"] {
            let decoder = Decoder::new(Kind::Traces, encoding).unwrap();
            let decoded = decoder.decode(Kind::Traces, &Bytes::from_static(b"\x0a\x7f{"));
            assert!(decoded.is_none_or(|decoded| decoded.is_entirely_invalid()), "{encoding}");
        }
        assert!(Decoder::new(Kind::Metrics, "raw").is_err());
    }
}
