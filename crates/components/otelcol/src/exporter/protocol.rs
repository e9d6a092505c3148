//! The OTLP protocol for the delivery queue: builds requests from queued telemetry and sends them over HTTP,
//! gRPC or Kafka, or stores them in S3.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use delivery::{BuiltRequest, Endpoint, Outcome, Payload as _, Protocol, RejectedRows, Response, StreamId};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use jiff::Timestamp;
use net::{BodyEncoding, Encoding, grpc};
use otlp::Kind;
use sink::{ConnectionCheck, Poster};
use tokio::time::{Instant, timeout};

use super::awss3::{Object, Uploader};
use super::cookies::CookieJar;
use super::kafka::KafkaSender;
use super::metrics::{BackendMetrics, Metrics};
use super::payload::QueuedTelemetry;
use super::queue::SendingQueue;
use super::response;
use crate::batch_limit::BatchLimits;
use crate::rpc::Call;

/// The status codes that gRPC clients assign to calls without a response
/// (<https://grpc.io/docs/guides/status-codes/>).
const DEADLINE_EXCEEDED: u16 = 4;
const UNAVAILABLE: u16 = 14;

/// The transport and encoding of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireFormat {
    /// Protobuf over gRPC.
    Grpc,
    /// Protobuf over HTTP.
    Protobuf,
    /// JSON over HTTP.
    Json,
}

/// The configured properties of requests.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub kind: Kind,
    pub wire_format: WireFormat,
    pub encoding: BodyEncoding,
    /// The name of the encoding in the request headers, unless the body is uncompressed.
    pub encoding_name: Option<&'static str>,
    pub level: Option<i32>,
    /// The timeout of each request. Zero disables it.
    pub timeout: Duration,
    /// The `Host` header, if it differs from the endpoint's address.
    pub host: Option<HeaderValue>,
    /// The `Content-Type` header, if `headers` overrides it.
    pub content_type: Option<HeaderValue>,
    /// The settings that limit the size of a request.
    pub queue: SendingQueue,
    /// The queue capacity in bytes.
    pub capacity: u64,
}

/// The client that sends requests.
pub(super) enum Transport {
    Http(Poster),
    Kafka(KafkaSender),
    S3(Poster, Arc<Uploader>),
}

/// The state that all shards of an endpoint share.
pub(super) struct Sender {
    pub transport: Transport,
    pub cookies: Option<CookieJar>,
    pub endpoint: Arc<Endpoint<QueuedTelemetry>>,
    pub metrics: Metrics,
    /// Per-backend metrics, present when load balancing.
    pub backend: Option<BackendMetrics>,
    pub batch_limits: Arc<BatchLimits>,
    pub options: Options,
}

/// An encoded request.
pub(super) struct Request {
    headers: Box<str>,
    content: Content,
    items: usize,
    /// The body size before compression.
    uncompressed_len: usize,
}

/// The content of a request, with one variant per [`Transport`].
enum Content {
    Body(Result<Bytes, String>),
    /// The messages are built for each attempt, from the items that are not delivered yet.
    Messages(Bytes),
    /// The object is chosen once, so that a retry overwrites it.
    Object(Object, Result<Bytes, String>),
}

impl Protocol for Sender {
    type Payload = QueuedTelemetry;
    type Request = Request;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedTelemetry, usize)>,
        max_bytes: usize,
        (): &mut (),
    ) -> BuiltRequest<Request> {
        let max_items = self.max_items();
        let (_, configured_bytes) = self.options.queue.request_limits();
        let limit = configured_bytes.min(max_bytes);

        let (mut parts, mut len, mut items) = (Vec::new(), 0, 0);
        let mut headers: Option<Box<str>> = None;
        for (payload, first_row) in payloads {
            let payload =
                if first_row > 0 { self.slice(&payload, first_row..payload.rows()) } else { payload };
            let fits = len + payload.len() <= limit && items + payload.rows() <= max_items;
            if !fits && headers.is_some() {
                break;
            }
            headers.get_or_insert_with(|| payload.content.headers.clone());
            if !fits {
                // The first payload alone exceeds a limit.
                let pieces = payload.telemetry(self.options.kind).split(max_items, limit);
                if let Some(piece) = pieces.first() {
                    parts.extend(piece.parts().iter().map(|part| part.bytes.clone()));
                    items = piece.items();
                }
                break;
            }
            parts.extend_from_slice(&payload.content.parts);
            (items, len) = (items + payload.rows(), len + payload.len());
        }
        let uncompressed = if let [only] = &*parts { only.clone() } else { parts.concat().into() };
        let bytes = uncompressed.len();
        let headers = headers.unwrap_or_default();
        let content = match &self.transport {
            Transport::Http(_) => Content::Body(self.encode_body(uncompressed)),
            Transport::Kafka(_) => Content::Messages(uncompressed),
            Transport::S3(_, uploader) => Content::Object(
                uploader.object(self.options.kind, &headers, Timestamp::now()),
                uploader.marshal(self.options.kind, uncompressed).and_then(|body| self.encode_body(body)),
            ),
        };
        let request = Request { headers, content, items, uncompressed_len: bytes };
        BuiltRequest { request, rows: items, kept_rows: items, is_empty: items == 0, bytes }
    }

    fn visit_origins(&self, payload: &QueuedTelemetry, visit: &mut dyn FnMut(&str, usize)) {
        payload.visit_services(self.options.kind, visit);
    }

    fn slice(&self, payload: &QueuedTelemetry, rows: Range<usize>) -> QueuedTelemetry {
        payload.slice(self.options.kind, rows)
    }

    fn streams(&self, payload: &QueuedTelemetry) -> Vec<(StreamId, usize)> {
        payload.resources(self.options.kind)
    }

    fn remainder(
        &self,
        payload: &QueuedTelemetry,
        is_resolved: &dyn Fn(usize) -> bool,
    ) -> Option<QueuedTelemetry> {
        let Transport::Kafka(sender) = &self.transport else {
            return payload.without_rows(self.options.kind, is_resolved);
        };
        let remainder = sender.remainder(payload, is_resolved)?;

        // No later request will count the items that were stored by one that failed.
        let unresolved = (0..payload.rows()).filter(|row| !is_resolved(*row)).count();
        self.metrics.sent.inc_by(unresolved.saturating_sub(remainder.rows()) as u64);
        Some(remainder)
    }

    async fn send(&self, request: &Request, _: u32) -> Response {
        if self.must_rebuild(request).await {
            return Response::new(Outcome::Renegotiated, 0, String::new());
        }

        let started = Instant::now();
        let response = match (&self.transport, &request.content) {
            (Transport::Http(poster), Content::Body(body)) => self.post(poster, request, body.clone()).await,
            (Transport::Kafka(sender), Content::Messages(export)) => {
                let _in_flight = self.metrics.start_request();
                sender.send(export, &request.headers).await
            }
            (Transport::S3(poster, uploader), Content::Object(object, body)) => {
                let _in_flight = self.metrics.start_request();
                uploader.put(poster, self.options.kind, object.clone(), body.clone()).await
            }
            _ => Response::unsendable("the request was built for another transport".to_owned()),
        };
        let lost = match response.outcome {
            Outcome::Accepted => Some(0),
            Outcome::Partial(RejectedRows::Exactly(rejected)) => Some(rejected.min(request.items)),
            _ => None,
        };
        if let Some(lost) = lost {
            self.metrics.sent.inc_by((request.items - lost) as u64);
            self.metrics.failed.inc_by(lost as u64);
        }
        if let Some(backend) = &self.backend {
            backend.observe(
                started.elapsed(),
                matches!(response.outcome, Outcome::Accepted | Outcome::Partial(_)),
            );
        }
        response
    }

    async fn send_empty(&self, payload: &QueuedTelemetry) -> Response {
        self.export_nothing(&payload.content.headers).await
    }

    /// The OpenTelemetry Collector has no metric for retries.
    fn count_retry(&self, _: &Request) {}

    fn count_drop(&self, request: &Request, _: &Response) {
        // Kafka may have stored some of the items in an earlier attempt.
        let stored = match (&self.transport, &request.content) {
            (Transport::Kafka(sender), Content::Messages(export)) => sender.forget(export, &request.headers),
            _ => 0,
        };

        self.metrics.sent.inc_by(stored as u64);
        self.metrics.failed.inc_by(request.items.saturating_sub(stored) as u64);
    }

    fn tick(&self) {
        self.metrics.update_queue_gauges(&self.endpoint.status(), self.options.capacity);
    }
}

impl Sender {
    /// Returns the most items per request that the running configuration allows.
    fn max_items(&self) -> usize {
        self.options.queue.max_items_behind(self.batch_limits.max_items(self.options.kind))
    }

    /// Returns whether a request was built before the current limit on items was known. A backlog is read
    /// before the batch processors exist, and a reload can lower the limit between two attempts.
    async fn must_rebuild(&self, request: &Request) -> bool {
        if request.items > 0 && !self.batch_limits.is_complete() {
            self.batch_limits.wait_until_complete().await;
            return true;
        }
        request.items > self.max_items()
    }

    /// Sends a request without items. `headers` is the metadata of a queued payload.
    pub async fn probe(self: Arc<Self>, headers: String) -> Response {
        self.export_nothing(&headers).await
    }

    /// Returns the check that shows whether the receiver is reachable while there is no data.
    pub fn connection_check(self: &Arc<Self>) -> ConnectionCheck {
        match &self.transport {
            Transport::Http(poster) => poster.connection_check(),
            // The bucket can be part of the host name.
            Transport::S3(poster, uploader) => match uploader.object(self.options.kind, "", Timestamp::now())
            {
                Ok(url) => poster.connection_check_for(url),
                Err(_) => poster.connection_check(),
            },
            // The probe only requests metadata, which every Kafka client does periodically.
            Transport::Kafka(_) => {
                let sender = self.clone();
                ConnectionCheck::new(move || sender.clone().probe(String::new()))
            }
        }
    }

    async fn export_nothing(&self, headers: &str) -> Response {
        // Kafka and S3 would store an empty request.
        match &self.transport {
            Transport::Kafka(sender) => sender.probe().await,
            Transport::S3(poster, uploader) => uploader.probe(poster, headers).await,
            Transport::Http(_) => {
                let empty = self.build(&mut std::iter::empty(), usize::MAX, &mut ());
                self.send(&Request { headers: headers.into(), ..empty.request }, 0).await
            }
        }
    }

    /// Encodes and compresses a request body.
    fn encode_body(&self, uncompressed: Bytes) -> Result<Bytes, String> {
        let Options { wire_format, encoding, level, kind, .. } = &self.options;
        let uncompressed = if *wire_format == WireFormat::Json {
            otlp::to_json(*kind, &uncompressed).into()
        } else {
            uncompressed
        };
        if *wire_format != WireFormat::Grpc && *encoding == BodyEncoding::Http(Encoding::Identity) {
            return Ok(uncompressed);
        }
        // Reserve the gRPC frame header: the compression flag and the message length.
        let header_len = if *wire_format == WireFormat::Grpc { grpc::HEADER_SIZE } else { 0 };
        let mut body = vec![0; header_len];
        encoding
            .compress(&uncompressed, *level, &mut body)
            .map_err(|error| format!("compression failed: {error}"))?;
        if *wire_format == WireFormat::Grpc {
            let payload = match encoding.header() {
                Some(_) => grpc::Payload::Compressed,
                None => grpc::Payload::Uncompressed,
            };
            let header = grpc::frame_header(payload, body.len() - header_len);
            body[..header_len].copy_from_slice(&header);
        }

        // The compressor needed capacity for the worst case, and the body is kept until it is delivered.
        body.shrink_to_fit();
        Ok(body.into())
    }

    async fn post(&self, poster: &Poster, request: &Request, body: Result<Bytes, String>) -> Response {
        let (headers, body) = match (self.headers(&request.headers), body) {
            (Ok(headers), Ok(body)) => (headers, body),
            (Err(error), _) | (_, Err(error)) => return Response::unsendable(error),
        };
        let request_timeout = self.options.timeout;
        let started = Instant::now();
        let body_size = body.len();
        let _in_flight = self.metrics.start_request();
        let post = poster.post(headers, body);
        let result =
            if request_timeout.is_zero() { Ok(post.await) } else { timeout(request_timeout, post).await };
        if let (Some(cookies), Ok(Ok(raw_response))) = (&self.cookies, &result) {
            cookies.store(&raw_response.headers, Timestamp::now());
        }
        if self.options.wire_format == WireFormat::Grpc {
            let (code, response) = match &result {
                // Exclude the gRPC frame header from the size.
                Ok(Ok(raw_response)) => (
                    response::code(raw_response).unwrap_or(UNAVAILABLE),
                    raw_response.body.len().checked_sub(grpc::HEADER_SIZE),
                ),
                Ok(Err(_)) => (UNAVAILABLE, None),
                Err(_) => (DEADLINE_EXCEEDED, None),
            };
            let sizes = [Some(request.uncompressed_len), response];
            self.metrics.calls.observe(&Call {
                kind: self.options.kind,
                code,
                duration: started.elapsed(),
                sizes,
            });
        } else {
            let status = match &result {
                Ok(Ok(raw_response)) => raw_response.status.to_string(),
                _ => String::new(),
            };
            let labels = ["POST", status.as_str()];
            self.metrics.http_durations.with_label_values(&labels).observe(started.elapsed().as_secs_f64());
            self.metrics.http_request_sizes.with_label_values(&labels).observe(body_size as f64);
        }
        match result {
            Ok(Ok(raw_response)) if self.options.wire_format == WireFormat::Grpc => {
                response::grpc(&raw_response)
            }
            Ok(Ok(raw_response)) => response::http(&raw_response),
            Ok(Err(error)) => Response::transport_error(explain_mismatch(error, self.options.wire_format)),
            Err(_) => {
                let message = format!("no response within {} s", request_timeout.as_secs_f64());
                Response::transport_error(ErrorKind::Timeout.error(message))
            }
        }
    }

    fn headers(&self, forwarded: &str) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        let (content_type, encoding) = match self.options.wire_format {
            WireFormat::Grpc => ("application/grpc", HeaderName::from_static("grpc-encoding")),
            WireFormat::Protobuf => ("application/x-protobuf", header::CONTENT_ENCODING),
            WireFormat::Json => ("application/json", header::CONTENT_ENCODING),
        };
        let configured = self.options.content_type.clone();
        headers.insert(header::CONTENT_TYPE, configured.unwrap_or(HeaderValue::from_static(content_type)));
        if let Some(host) = &self.options.host {
            headers.insert(header::HOST, host.clone());
        }
        if let Some(cookies) = self.cookies.as_ref().and_then(|jar| jar.header(Timestamp::now())) {
            headers.insert(header::COOKIE, cookies);
        }
        if let Some(name) = self.options.encoding_name {
            headers.insert(encoding, HeaderValue::from_static(name));
        }
        if self.options.wire_format == WireFormat::Grpc {
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            let request_timeout = format!("{}m", self.options.timeout.as_millis().min(99_999_999));
            if !self.options.timeout.is_zero()
                && let Ok(value) = HeaderValue::from_str(&request_timeout)
            {
                headers.insert(HeaderName::from_static("grpc-timeout"), value);
            }
        }
        for (name, value) in forwarded.lines().filter_map(|line| line.split_once(": ")) {
            // Without the header, the data could be stored under another tenant.
            let (Ok(parsed), Ok(value)) =
                (name.parse::<HeaderName>(), HeaderValue::from_bytes(value.as_bytes()))
            else {
                return Err(format!("the forwarded header {name:?} is not a valid HTTP header"));
            };
            headers.insert(parsed, value);
        }
        Ok(headers)
    }
}

/// Adds a remedy to an error that suggests a protocol mismatch. Ports 4317 and 4318 are often confused.
fn explain_mismatch(error: ClassifiedError, wire_format: WireFormat) -> ClassifiedError {
    if error.kind != ErrorKind::WrongProtocol {
        return error;
    }

    match wire_format {
        // The advice for this kind, to change the URL's scheme, would contradict the remedy.
        WireFormat::Grpc => ErrorKind::Other.error(format!(
            "{error} (this port does not serve gRPC: use otelcol.exporter.otlphttp, or port 4317)"
        )),
        WireFormat::Protobuf | WireFormat::Json => error.kind.error(format!(
            "{error} (this port does not serve HTTP/1.1: use otelcol.exporter.otlp, or port 4318)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_mismatch_has_its_own_remedy_and_no_kind_with_other_advice() {
        let mismatch = ErrorKind::WrongProtocol.error("frame with invalid size");
        let explained = explain_mismatch(mismatch, WireFormat::Grpc);

        assert_eq!(explained.kind, ErrorKind::Other);
        assert!(explained.message.contains("use otelcol.exporter.otlphttp"), "{explained}");
    }
}
