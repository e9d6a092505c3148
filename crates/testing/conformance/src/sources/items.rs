//! Encodes the items that the matrix sends. Each record contains its marker once.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use serde_json::json;

use super::driver::HELD;

/// Docker splits longer lines into pieces.
pub(super) const DOCKER_PIECE_BYTES: usize = 16 << 10;
/// More than the 1 MiB to which most sources limit a line.
const OVERSIZED_BYTES: usize = 3 << 19;
/// The size of a typical request log or audit log of a cloud service.
const CLOUD_RECORD_BYTES: usize = 1000;
const NUMBER_PREFIX: &str = "record-";
/// Control characters, an invalid escape, an unpaired surrogate and invalid UTF-8.
const MALFORMED_STRING: &[u8] = b"\t\n\x1b C:\\users \\ud83d caf\xc3";

/// Encodes a JSON record whose string with the marker is malformed. If the record encodes its marker, as with
/// Base64, an additional field has that string.
pub(super) fn with_malformed_string(record: fn(&str) -> Vec<u8>, marker: &str) -> Vec<u8> {
    let json = record(marker);

    match json.windows(marker.len()).position(|window| window == marker.as_bytes()) {
        Some(at) => [&json[..at], MALFORMED_STRING, &json[at..]].concat(),
        None => [b"{\"note\":\"".as_slice(), MALFORMED_STRING, b"\",", &json[1..]].concat(),
    }
}

/// Returns a marker of a realistic size that contains a number.
pub(super) fn numbered_marker(number: usize) -> String {
    format!("{NUMBER_PREFIX}{number:x<CLOUD_RECORD_BYTES$}")
}

/// Returns the number of the [`numbered_marker`] in a record.
pub(super) fn marker_number(record: &str) -> Option<usize> {
    let (_, rest) = record.split_once(NUMBER_PREFIX)?;
    rest.split('x').next()?.parse().ok()
}

pub(super) fn text(marker: &str) -> Vec<u8> {
    marker.as_bytes().to_vec()
}

pub(super) fn oversized_text() -> Vec<u8> {
    vec![b'x'; OVERSIZED_BYTES]
}

/// Encodes a line that starts a multiline record.
pub(super) fn first_line(marker: &str) -> Vec<u8> {
    format!("#{marker}\n").into_bytes()
}

pub(super) fn oversized_line() -> Vec<u8> {
    first_line(&"x".repeat(OVERSIZED_BYTES))
}

pub(super) fn stack_trace() -> Vec<u8> {
    format!("#{HELD}\n  at shop.Pay.run\n").into_bytes()
}

/// Returns the first piece of a long line.
pub(super) fn docker_piece() -> Vec<u8> {
    format!("{HELD:x<DOCKER_PIECE_BYTES$}").into_bytes()
}

pub(super) fn syslog_message(marker: &str) -> Vec<u8> {
    format!("<13>1 - - - - - - {marker}\n").into_bytes()
}

/// Encodes `["t", 1, {"log": marker}]` as MessagePack.
pub(super) fn forward_event(marker: &str) -> Vec<u8> {
    const STR8: u8 = 0xd9;
    [b"\x93\xa1t\x01\x81\xa3log", &[STR8, marker.len() as u8][..], marker.as_bytes()].concat()
}

pub(super) fn gelf_message(marker: &str) -> Vec<u8> {
    json!({"short_message": marker}).to_string().into_bytes()
}

/// Encodes an `emitBatch` call with one span in the Thrift compact protocol.
pub(super) fn jaeger_datagram(marker: &str) -> Vec<u8> {
    const CALL: &[u8] = b"\x82\x81\x00\x09emitBatch\x1c";
    const PROCESS: &[u8] = b"\x1c\x18\x04shop\x00";
    /// A list of one span with the IDs 1, up to the length of its name.
    const SPANS: &[u8] = b"\x19\x1c\x16\x02\x26\x02\x28";
    /// The ends of the span, of the batch and of the arguments.
    const END: &[u8] = &[0; 3];

    [CALL, PROCESS, SPANS, &[marker.len() as u8], marker.as_bytes(), END].concat()
}

pub(super) fn loki_entry(marker: &str) -> Vec<u8> {
    json!(["1", marker]).to_string().into_bytes()
}

pub(super) fn firehose_record(marker: &str) -> Vec<u8> {
    json!({"data": STANDARD.encode(marker)}).to_string().into_bytes()
}

pub(super) fn heroku_message(marker: &str) -> Vec<u8> {
    let message = format!("<40>1 2026-01-02T03:04:05Z host app web.1 - {marker}");
    format!("{} {message}", message.len()).into_bytes()
}

pub(super) fn cloud_logging_entry(marker: &str) -> Vec<u8> {
    json!({"textPayload": marker}).to_string().into_bytes()
}

pub(super) fn pubsub_push(marker: &str) -> Vec<u8> {
    let data = STANDARD.encode(cloud_logging_entry(marker));
    json!({"subscription": "logs", "message": {"messageId": "1", "data": data}}).to_string().into_bytes()
}

pub(super) fn cloudflare_line(marker: &str) -> Vec<u8> {
    format!("{}\n", json!({"ClientRequestURI": marker})).into_bytes()
}

pub(super) fn azure_resource_log(marker: &str) -> Vec<u8> {
    let record = json!({
        "time": "2026-01-02T03:04:05Z",
        "category": "audit",
        "resourceId": "shop",
        "operationName": marker,
    });
    record.to_string().into_bytes()
}

pub(super) fn faro_log(marker: &str) -> Vec<u8> {
    json!({"message": marker}).to_string().into_bytes()
}

pub(super) fn influx_line(marker: &str) -> Vec<u8> {
    format!("{marker} value=1,unit=\"s\"\n").into_bytes()
}

pub(super) fn otlp_log_record(marker: &str) -> Vec<u8> {
    json!({"body": {"stringValue": marker}}).to_string().into_bytes()
}

pub(super) fn zipkin_span(marker: &str) -> Vec<u8> {
    json!({"traceId": "1", "id": "2", "name": marker}).to_string().into_bytes()
}

pub(super) fn profile_series(marker: &str) -> Vec<u8> {
    let labels = json!([{"name": "__name__", "value": marker}]);
    json!({"labels": labels, "samples": [{"rawProfile": STANDARD.encode("profile")}]})
        .to_string()
        .into_bytes()
}

/// Encodes a write request with one series. Concatenated requests form one request.
pub(super) fn remote_write_series(marker: &str) -> Vec<u8> {
    write_request(&[("__name__", marker), ("instance", "web"), ("job", "shop")])
}

pub(super) fn series_without_name() -> Vec<u8> {
    write_request(&[("job", "shop")])
}

fn write_request(labels: &[(&str, &str)]) -> Vec<u8> {
    let labels = labels.iter().map(|&(name, value)| Label { name: name.into(), value: value.into() });
    let sample = Sample { value: 1.0, timestamp: Timestamp::now().as_millisecond() };

    let series = TimeSeries { labels: labels.collect(), samples: vec![sample], ..TimeSeries::default() };
    WriteRequest { timeseries: vec![series], ..WriteRequest::default() }.encode_to_vec()
}
