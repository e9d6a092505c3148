//! The OTLP protocol for the delivery queue: builds requests from queued telemetry and passes them to a
//! [`Transport`].

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use delivery::{BuiltRequest, Endpoint, Outcome, Payload as _, Protocol, RejectedRows, Response, StreamId};
use http::HeaderValue;
use net::{BodyEncoding, Encoding, grpc};
use otlp::Kind;
use tokio::time::Instant;

use super::metrics::{BackendMetrics, Metrics};
use super::payload::QueuedTelemetry;
use super::queue::SendingQueue;
use super::transport::{Prepared, Transport};
use crate::batch_limit::BatchLimits;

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

impl Options {
    /// Encodes and compresses a request body.
    pub fn encode_body(&self, uncompressed: Bytes) -> Result<Bytes, String> {
        let Options { wire_format, encoding, level, kind, .. } = self;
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
}

/// The state that all shards of an endpoint share.
pub(super) struct Sender {
    pub transport: Arc<dyn Transport>,
    pub endpoint: Arc<Endpoint<QueuedTelemetry>>,
    pub metrics: Metrics,
    /// Per-backend metrics, present when load balancing.
    pub backend: Option<BackendMetrics>,
    pub batch_limits: Arc<BatchLimits>,
    pub options: Options,
}

/// An encoded request.
pub(super) struct Request {
    prepared: Box<dyn Prepared>,
    items: usize,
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
        let prepared = self.transport.clone().prepare(uncompressed, headers.unwrap_or_default());
        let request = Request { prepared, items };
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
        self.transport.remainder(self.options.kind, payload, is_resolved)
    }

    async fn send(&self, request: &Request, _: u32) -> Response {
        if self.must_rebuild(request).await {
            return Response::new(Outcome::Renegotiated, 0, String::new());
        }

        let started = Instant::now();
        let in_flight = self.metrics.start_request();
        let response = request.prepared.send().await;
        drop(in_flight);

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
        let stored = request.prepared.forget();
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

    async fn export_nothing(&self, headers: &str) -> Response {
        if let Some(probe) = self.transport.probe(headers) {
            return probe.await;
        }
        let prepared = self.transport.clone().prepare(Bytes::new(), headers.into());
        self.send(&Request { prepared, items: 0 }, 0).await
    }
}
