//! `loki.source.awsfirehose`: receives records from Amazon Data Firehose
//! (<https://docs.aws.amazon.com/firehose/latest/dev/httpdeliveryrequestresponse.html>).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use component::{BuildError, RelabelRules, Setup};
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use model::logs::{Logs, TENANT};
use model::{Labels, LabelsBuilder};
use net::server::{HttpServerConfig, ReadError, Reply, RequestBody, ServerConfig};
use net::{BodyEncoding, Encoding};
use prometheus::{Histogram, IntCounter, IntCounterVec};
use push_source::{ACK_TIMEOUT, RequestKey};
use push_source::{JsonItem, Push, PushState, Rejection, WorkingMemory, text_response};
use ring::digest::{SHA256, digest};
use self_metrics::{AccountEntry, LossCause, items};
use serde::Deserialize;
use serde_json::json;
use stages::Warning;
use syntax::{Block, Secret};

use super::remote::{Batch, Line};
use crate::LogsReceiver;
use crate::labels::is_name;

const PATH: &str = "/awsfirehose/api/v1/push";
const REQUEST_ID: &str = "x-amz-firehose-request-id";
/// The maximum size of a request and of a decompressed record. Firehose buffers at most 64 MiB, which base64
/// expands by a third.
const MAX_BYTES: usize = 100 << 20;
/// The estimated memory of a decoded line or record, excluding its text.
const ITEM_BYTES: usize = 64;
const GZIP: BodyEncoding = BodyEncoding::Http(Encoding::Gzip);
const GZIP_MAGIC: [u8; 3] = [0x1f, 0x8b, 8];

/// Receives log lines from Amazon Data Firehose at `/awsfirehose/api/v1/push`. Supports direct PUT records
/// and CloudWatch Logs subscriptions.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Access key of the Firehose destination. If set, requests without this key are rejected.
    pub access_key: Secret,
    /// Whether to use the timestamp of the CloudWatch event or of the request instead of the time of arrival.
    pub use_incoming_timestamp: bool,
    /// Relabeling rules for received lines, such as the `rules` export of `loki.relabel`.
    pub relabel_rules: Option<RelabelRules>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FirehoseRequest {
    /// Milliseconds since the epoch.
    timestamp: i64,
    records: Option<Vec<JsonItem<Record>>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Record {
    data: String,
}

/// <https://docs.aws.amazon.com/AmazonCloudWatch/latest/logs/SubscriptionFilters.html>
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CloudWatchRecord {
    owner: Option<String>,
    log_group: Option<String>,
    log_stream: Option<String>,
    subscription_filters: Option<Vec<String>>,
    message_type: Option<String>,
    log_events: Option<Vec<JsonItem<CloudWatchEvent>>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CloudWatchEvent {
    /// Milliseconds since the epoch.
    timestamp: i64,
    message: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CommonAttributes {
    common_attributes: BTreeMap<String, String>,
}

/// The component's state.
pub struct Firehose {
    arguments: ArcSwap<Arguments>,
    written: IntCounter,
    request_errors: IntCounterVec,
    invalid_record: Warning,
    invalid_event: Warning,
    invalid_base64: Warning,
    invalid_gzip: Warning,
    invalid_json: Warning,
    records: IntCounterVec,
    invalid_labels: IntCounterVec,
    batch_size: Histogram,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
}

impl Push for Firehose {
    const NAME: &'static str = "loki.source.awsfirehose";
    const METRICS_PREFIX: &'static str = "loki_source_awsfirehose";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Logs;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let counters = |name: &str, help: &str, label: &str| {
            metrics
                .counters(&format!("loki_source_awsfirehose_{name}"), help, &[label])
                .map_err(BuildError::new)
        };
        let record_errors = counters("record_errors", "Records that could not be decoded.", "reason")?;
        metrics.account().track(AccountEntry::lost(items::MESSAGES, LossCause::Invalid), &record_errors);
        let warning = |reason: &str, message: &'static str| {
            Warning::new(record_errors.with_label_values(&[reason]), setup.id(), message)
        };
        Ok(Self {
            arguments: ArcSwap::from_pointee(arguments.clone()),
            written: metrics
                .counter("loki_source_awsfirehose_entries_written", "Total number of entries written.")
                .map_err(BuildError::new)?,
            request_errors: counters("request_errors", "Requests that could not be decoded.", "reason")?,
            invalid_record: warning("record-format", "dropped a record whose data is not a string"),
            invalid_event: warning("cw-event-format", "dropped a malformed CloudWatch Logs event"),
            invalid_base64: warning("base64-decode", "dropped a record that is not valid base64"),
            invalid_gzip: warning("gzip-deflate", "dropped a gzip record that is corrupt or too large"),
            invalid_json: warning(
                "cw-json-decode",
                "dropped a gzip record that is not from CloudWatch Logs; send other records uncompressed",
            ),
            records: counters("records_received", "Records received, by origin.", "type")?,
            invalid_labels: counters(
                "invalid_static_labels_errors",
                "Common attributes that could not be converted to labels.",
                "reason",
            )?,
            batch_size: metrics
                .histogram("loki_source_awsfirehose_batch_size", "Number of records per request.")
                .map_err(BuildError::new)?,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        vec![arguments.server.http.clone()]
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.server.graceful_shutdown_timeout
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, arguments: &Arguments) {
        self.arguments.store(Arc::new(arguments.clone()));
    }

    fn route(path: &str) -> &'static str {
        if path == PATH { "awsfirehose_api_v1_push" } else { "other" }
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            if request.uri().path() != PATH {
                return text_response(StatusCode::NOT_FOUND, &format!("not found; send records to {PATH}"));
            }
            let id = header_text(request.headers(), REQUEST_ID);
            if !state.push.is_authorized(request.headers()) {
                return response(&id, StatusCode::UNAUTHORIZED, Some("access key not provided or incorrect"));
            }
            match ingest(&state, request).await {
                Ok(()) => response(&id, StatusCode::OK, None),
                Err(error) => response(&id, error.to_response().status(), Some(&error.to_string())),
            }
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

fn header_text(headers: &HeaderMap, name: &str) -> String {
    headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).unwrap_or_default()
}

/// Builds the response. Firehose treats a response that lacks the request ID as a failure.
fn response(request_id: &str, status: StatusCode, error: Option<&str>) -> Reply {
    let mut body = json!({"requestId": request_id, "timestamp": crate::now() / 1_000_000});
    if let Some(error) = error {
        body["errorMessage"] = error.into();
    }
    let mut reply: Reply = Response::new(format!("{body}\n").into());
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    reply
}

async fn ingest(state: &Arc<PushState<Firehose>>, request: Request<RequestBody>) -> Result<(), Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    state.check_capacity(())?; // before buffering the body
    let (parts, body) = state.read(request, MAX_BYTES).await?;
    // Records are compressed, so even a small body can be expensive to decode.
    let result = state.process(body, usize::MAX, move |state, body| {
        let mut working = WorkingMemory::new(body.len());
        let batch = state.push.decode(&parts.headers, body, &mut working)?;
        let key = RequestKey::of_request(&parts, body);
        Ok((state.forward((), key, |next, receipt| batch.send(next, &[], receipt))?, batch.lines.len()))
    });

    let (request, lines) = result.await?;
    request.wait(ACK_TIMEOUT).await?;
    state.push.written.inc_by(lines as u64);
    Ok(())
}

impl Firehose {
    fn is_authorized(&self, headers: &HeaderMap) -> bool {
        let arguments = self.arguments.load();
        let expected = arguments.access_key.expose().as_bytes();
        let provided =
            headers.get("x-amz-firehose-access-key").map(HeaderValue::as_bytes).unwrap_or_default();
        // Comparing digests keeps the timing independent of the key.
        expected.is_empty() || digest(&SHA256, expected).as_ref() == digest(&SHA256, provided).as_ref()
    }

    /// Converts a request to lines. Invalid records are counted and skipped, because a retry cannot fix them.
    fn decode(
        &self,
        headers: &HeaderMap,
        body: &[u8],
        working: &mut WorkingMemory,
    ) -> Result<Batch, Rejection> {
        let arguments = self.arguments.load();
        let count_error = |reason: &str| self.request_errors.with_label_values(&[reason]).inc();
        let is_gzip = header_text(headers, "content-encoding") == "gzip";
        let encoding = if is_gzip { GZIP } else { BodyEncoding::Http(Encoding::Identity) };
        let body = working.decompress(encoding, body, MAX_BYTES).inspect_err(|_| count_error("pre_read"))?;
        reserve_decoded(working, &body)?;

        let mut request = serde_json::from_slice::<FirehoseRequest>(&body);
        if request.is_err() {
            request = serde_json::from_slice(&working.repair_json(&body)?);
        }
        let request = request.map_err(|error| {
            count_error("read_or_format");
            Rejection::Malformed(format!("the body is not a Firehose request: {error}"))
        })?;

        let records = request.records.unwrap_or_default();
        self.batch_size.observe(records.len() as f64);
        let common = self.common_labels(headers);
        let mut batch = Batch::default();
        let direct = relabel(common.clone(), &arguments).map(|labels| batch.stream_index(labels));
        let mut now = crate::now();
        let mut timestamp = |millis: i64| {
            now += 1; // Loki merges equal lines with the same timestamp
            if arguments.use_incoming_timestamp { millis.saturating_mul(1_000_000) } else { now }
        };
        for JsonItem(record) in records {
            let Some(record) = record else {
                self.invalid_record.add(1);
                continue;
            };
            let mut encoded = record.data.into_bytes();
            encoded.retain(|byte| !matches!(byte, b'\r' | b'\n')); // Some encoders wrap lines.
            let Ok(data) = STANDARD.decode(&encoded) else {
                self.invalid_base64.add(1);
                continue;
            };
            if !data.starts_with(&GZIP_MAGIC) {
                self.records.with_label_values(&["direct-put"]).inc();
                if let Some(stream) = direct {
                    // Alloy truncates the request's timestamp to seconds.
                    let time = timestamp(request.timestamp / 1000 * 1000);
                    batch.lines.push(Line {
                        time,
                        text: String::from_utf8_lossy(&data).into_owned(),
                        stream,
                    });
                }
                continue;
            }
            let Some(record) = self.decode_cloudwatch(&data, working)? else { continue };
            let mut labels = common.clone();
            labels.set("__aws_owner", &record.owner.unwrap_or_default());
            labels.set("__aws_cw_log_group", &record.log_group.unwrap_or_default());
            labels.set("__aws_cw_log_stream", &record.log_stream.unwrap_or_default());
            labels
                .set("__aws_cw_matched_filters", &record.subscription_filters.unwrap_or_default().join(","));
            labels.set("__aws_cw_msg_type", &record.message_type.unwrap_or_default());
            let Some(labels) = relabel(labels, &arguments) else { continue };
            if batch.streams.last() != Some(&labels) {
                working.reserve(labels.iter().map(|(name, value)| name.len() + value.len()).sum())?;
                batch.streams.push(labels);
            }
            let stream = batch.streams.len() - 1;
            for JsonItem(event) in record.log_events.unwrap_or_default() {
                let Some(event) = event else {
                    self.invalid_event.add(1);
                    continue;
                };
                let text = event.message.unwrap_or_default();
                batch.lines.push(Line { time: timestamp(event.timestamp), text, stream });
            }
        }
        Ok(batch)
    }

    /// Decodes a compressed record. Returns `None` if it is invalid.
    fn decode_cloudwatch(
        &self,
        data: &[u8],
        working: &mut WorkingMemory,
    ) -> Result<Option<CloudWatchRecord>, Rejection> {
        let mut scratch = WorkingMemory::new(data.len());
        let json = match scratch.decompress(GZIP, data, MAX_BYTES) {
            Ok(json) => json,
            Err(Rejection::Malformed(_) | Rejection::BodyRead(ReadError::TooLarge { .. })) => {
                self.invalid_gzip.add(1);
                return Ok(None);
            }
            Err(other) => return Err(other),
        };
        self.records.with_label_values(&["cloudwatch-logs"]).inc();
        reserve_decoded(working, &json)?;
        if let Ok(record) = serde_json::from_slice::<CloudWatchRecord>(&json) {
            return Ok(Some(record));
        }

        // One malformed message must not invalidate the other events.
        scratch.reserve(json.len())?;
        let record: Option<CloudWatchRecord> = serde_json::from_slice(&scratch.repair_json(&json)?).ok();
        if record.is_none() {
            self.invalid_json.add(1);
        }
        Ok(record)
    }

    /// Returns the labels that the headers define for all records of a request.
    fn common_labels(&self, headers: &HeaderMap) -> LabelsBuilder {
        let mut labels = LabelsBuilder::default();
        labels.set("__aws_firehose_request_id", &header_text(headers, REQUEST_ID));
        labels.set("__aws_firehose_source_arn", &header_text(headers, "x-amz-firehose-source-arn"));
        labels.set(TENANT, &header_text(headers, "x-scope-orgid"));
        let text = header_text(headers, "x-amz-firehose-common-attributes");
        if text.is_empty() {
            return labels;
        }
        let Ok(attributes) = serde_json::from_str::<CommonAttributes>(&text) else {
            self.invalid_labels.with_label_values(&["invalid_json_format"]).inc();
            return labels;
        };
        for (name, value) in &attributes.common_attributes {
            let Some(name) = name.strip_prefix("lbl_") else { continue };
            let name = if is_name(name) { name.to_owned() } else { snake_case(name) };
            if is_name(&name) {
                labels.set(&name, value);
            } else {
                self.invalid_labels.with_label_values(&["invalid_label_name"]).inc();
            }
        }
        labels
    }
}

/// Reserves the memory that a JSON document needs once it is decoded.
fn reserve_decoded(working: &mut WorkingMemory, json: &[u8]) -> Result<(), Rejection> {
    working.reserve(json.len() + push_source::count_json_items(json) * ITEM_BYTES)
}

/// Applies the rules and removes internal labels except the tenant. Returns `None` if the rules drop the
/// line. An empty result is valid, because a later component can add labels.
fn relabel(mut labels: LabelsBuilder, arguments: &Arguments) -> Option<Labels> {
    if arguments.relabel_rules.as_ref().is_some_and(|rules| !rules.apply(&mut labels)) {
        return None;
    }
    labels.retain(|name, _| name == TENANT || (!name.starts_with("__") && is_name(name)));
    Some(labels.build())
}

/// Converts an attribute name in the same way as the CloudWatch exporter.
fn snake_case(name: &str) -> String {
    let (mut out, mut previous) = (String::new(), ' ');
    for character in name.chars() {
        if character == '%' {
            out.push_str("_percent");
        } else if " ,\t/\\.-:=@<>()“".contains(character) {
            out.push('_');
        } else {
            if character.is_uppercase() && (previous.is_lowercase() || previous.is_numeric()) {
                out.push('_');
            }
            out.extend(character.to_lowercase());
        }
        previous = character;
    }
    out
}

/// Decodes the data as a request body and as its common attributes, for fuzzing.
#[doc(hidden)]
pub fn fuzz(firehose: &Firehose, data: &[u8]) {
    let mut headers = HeaderMap::new();
    if let Ok(value) = HeaderValue::from_bytes(data) {
        headers.insert("x-amz-firehose-common-attributes", value);
    }
    drop(firehose.common_labels(&headers));
    drop(firehose.decode(&HeaderMap::new(), data, &mut WorkingMemory::new(0)));
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;

    use super::*;

    fn firehose(arguments: &str) -> (Firehose, Setup) {
        let text = format!("forward_to = []\n{arguments}");
        let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("loki.source.awsfirehose.x", Path::new("/nowhere"), Services::default());
        (Firehose::new(&arguments, &setup).unwrap(), setup)
    }

    #[test]
    fn valid_records_are_decoded_and_invalid_ones_are_counted() {
        let (firehose, setup) = firehose("use_incoming_timestamp = true");
        let mut compressed = Vec::new();
        GZIP.compress(br#"{"logEvents":[{"timestamp":7,"message":"event"}]}"#, None, &mut compressed)
            .unwrap();
        let data = [STANDARD.encode("direct"), "!".to_owned(), STANDARD.encode(compressed)];
        let records: Vec<_> = data.iter().map(|data| json!({"data": data})).collect();
        let body = json!({"timestamp": 2500, "records": records}).to_string();
        let mut headers = HeaderMap::new();
        let attributes = r#"{"commonAttributes":{"lbl_myTeam.name":"a","other":"b"}}"#;
        headers.insert("x-amz-firehose-common-attributes", HeaderValue::from_static(attributes));
        let batch = firehose.decode(&headers, body.as_bytes(), &mut WorkingMemory::new(0)).unwrap();
        let lines: Vec<_> = batch.lines.iter().map(|line| (line.time, line.text.as_str())).collect();
        assert_eq!(lines, [(2_000_000_000, "direct"), (7_000_000, "event")]);
        assert_eq!(batch.streams[0].iter().collect::<Vec<_>>(), [("my_team_name", "a")]);
        let (name, help) = ("loki_source_awsfirehose_record_errors", "Records that could not be decoded.");
        let errors = setup.metrics().counters(name, help, &["reason"]).unwrap();
        assert_eq!(errors.with_label_values(&["base64-decode"]).get(), 1);
        assert!(firehose.decode(&headers, b"{", &mut WorkingMemory::new(0)).is_err());
    }

    #[test]
    fn record_or_event_of_the_wrong_type_costs_only_itself() {
        let (firehose, setup) = firehose("");
        let events = br#"{"logEvents":[{"message":"b"},{"message":7},{"message":"c\ud83d"}]}"#;
        let mut compressed = Vec::new();
        GZIP.compress(events, None, &mut compressed).unwrap();

        let records =
            json!([{"data": STANDARD.encode("a")}, {"data": 7}, null, {"data": STANDARD.encode(compressed)}]);
        let body = json!({"records": records}).to_string();
        let batch = firehose.decode(&HeaderMap::new(), body.as_bytes(), &mut WorkingMemory::new(0)).unwrap();
        assert_eq!(batch.lines.iter().map(|line| &*line.text).collect::<String>(), "abc\u{fffd}");

        let metrics = setup.metrics().text();
        for expected in ["{reason=\"record-format\"} 2\n", "{reason=\"cw-event-format\"} 1\n"] {
            assert!(metrics.contains(expected), "{metrics}");
        }
    }

    #[test]
    fn access_key_must_match() {
        let (firehose, mut headers) = (firehose("access_key = \"key\"").0, HeaderMap::new());
        assert!(!firehose.is_authorized(&headers));
        for (key, is_valid) in [("key", true), ("key2", false)] {
            headers.insert("x-amz-firehose-access-key", HeaderValue::from_static(key));
            assert_eq!(firehose.is_authorized(&headers), is_valid);
        }
    }
}
