//! Request handling that receivers share: authentication, backpressure, decompression, durable
//! acknowledgements and metrics.

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use component::{BuildError, Setup};
use http::{HeaderMap, Method, Request, StatusCode, header};
use model::flow::{Consume as _, Downstream as _};
use net::server::{Peer, ReadError, RequestBody};
use net::{BodyEncoding, Encoding};
use otlp::{Kind, NameValuePairs, Origin, Otlp, Telemetry};
use prometheus::{HistogramVec, IntCounterVec};
use push_source::{ACK_TIMEOUT, PendingRequest, RequestKey, Unstored};
use push_source::{Listener, Push, PushState, Rejection, WorkingMemory};

use super::grpc::Code;
use super::invalid_input::InvalidCounter;
use super::item_counters::{self, Outcome};
use super::partial::{Decoded, SkippedItems};
use crate::auth::Handler;
use crate::expansion;
use crate::own_metrics::{DEFAULT_BUCKETS, DURATION_BUCKETS, Identified};
use crate::server::{COMPRESSION_ALGORITHMS, GrpcServer, HttpServer};

/// Headers that may differ between retries of a request.
const PER_ATTEMPT_HEADERS: [&str; 5] =
    ["baggage", "grpc-timeout", "traceparent", "tracestate", "x-request-id"];
/// The assumed ratio of a decompressed body to the compressed one.
const TYPICAL_EXPANSION: usize = 8;

/// The error message for a signal without consumers. As in Alloy, such requests are rejected.
pub(super) fn no_output_message(kind: Kind) -> String {
    format!("{0} are not accepted: output.{0} is empty", kind.name())
}

/// A receiver that serves requests.
pub(super) trait TelemetryReceiver: Push<Signal = Otlp> {
    fn state(&self) -> &ReceiverState;

    /// The `auth` argument of each server, in the order of [`Push::servers`].
    fn auth(arguments: &Self::Arguments) -> Vec<Option<Handler>>;
}

/// The state of a receiver that persists across requests.
pub(super) struct ReceiverState {
    /// Counters of accepted items, indexed by signal.
    accepted: [IntCounterVec; 3],
    rejected: [IntCounterVec; 3],
    /// Always zero, because Alloy counts every error as a rejection by default. Dashboards add both series.
    failed: [IntCounterVec; 3],
    pub http_durations: HistogramVec,
    pub http_request_sizes: HistogramVec,
    pub http_response_sizes: HistogramVec,
    pub invalid: InvalidCounter,
    ports: ArcSwap<Vec<Port>>,
}

/// A server and its authentication, which applies to every protocol that the server accepts.
struct Port {
    address: String,
    auth: Option<Handler>,
}

impl Port {
    fn from_arguments<R: TelemetryReceiver>(arguments: &R::Arguments) -> Arc<Vec<Self>> {
        let ports = R::servers(arguments).into_iter().zip(R::auth(arguments));
        Arc::new(ports.map(|(server, auth)| Self { address: server.address(), auth }).collect())
    }
}

impl ReceiverState {
    pub fn new<R: TelemetryReceiver>(arguments: &R::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = Identified::new("receiver", R::NAME, setup);
        let counters = |outcome: Outcome| -> Result<[IntCounterVec; 3], BuildError> {
            let counter_for =
                |kind: Kind| item_counters::register(&metrics, kind, outcome).map_err(BuildError::new);
            Ok([counter_for(Kind::Traces)?, counter_for(Kind::Metrics)?, counter_for(Kind::Logs)?])
        };
        let histograms = |name: &str, help: &str, buckets: &[f64]| {
            let labels = ["http_request_method", "http_response_status_code", "http_route"];
            setup.metrics().histograms(name, help, &labels, buckets).map_err(BuildError::new)
        };
        Ok(Self {
            http_durations: histograms(
                "http_server_request_duration_seconds",
                "Duration of HTTP server requests.",
                DURATION_BUCKETS,
            )?,
            http_request_sizes: histograms(
                "http_server_request_body_size_bytes",
                "Size of HTTP server request bodies.",
                DEFAULT_BUCKETS,
            )?,
            http_response_sizes: histograms(
                "http_server_response_body_size_bytes",
                "Size of HTTP server response bodies.",
                DEFAULT_BUCKETS,
            )?,
            failed: counters(Outcome::Failed)?,
            accepted: counters(Outcome::Accepted)?,
            rejected: counters(Outcome::Rejected)?,
            invalid: InvalidCounter::new(setup).map_err(BuildError::new)?,
            ports: ArcSwap::new(Port::from_arguments::<R>(arguments)),
        })
    }

    pub fn update<R: TelemetryReceiver>(&self, arguments: &R::Arguments) {
        self.ports.store(Port::from_arguments::<R>(arguments));
    }

    /// Applies the authentication of the port that received the request, and returns the client's attributes.
    fn authenticate(&self, request: &Request<RequestBody>) -> Result<NameValuePairs, RequestError> {
        let ports = self.ports.load();
        let port = request.extensions().get::<Listener>().and_then(|listener| {
            let matches = |port: &&Port| *port.address == *listener.address;
            ports.get(listener.index).filter(matches).or_else(|| ports.iter().find(matches))
        });
        match port.ok_or(RequestError::Reloading)?.auth.as_ref().map(Handler::server) {
            Some(Ok(authenticator)) => {
                authenticator.check(request.headers()).map_err(RequestError::Unauthenticated)
            }
            Some(Err(_)) => {
                Err(RequestError::Unauthenticated("the receiver's auth handler cannot authenticate requests"))
            }
            None => Ok(Vec::new()),
        }
    }

    /// Counts items as accepted or rejected. All series exist afterwards, so an alert sees the first
    /// rejection.
    fn count(&self, kind: Kind, transport: &str, items: usize, is_accepted: bool) {
        for (counters, applies) in
            [(&self.accepted, is_accepted), (&self.rejected, !is_accepted), (&self.failed, false)]
        {
            let counter = counters[kind as usize].with_label_values(&[transport]);
            counter.inc_by(if applies { items as u64 } else { 0 });
        }
    }

    /// Forwards telemetry that arrived in a datagram, or drops it if there is no capacity downstream.
    pub fn forward_datagram<R: TelemetryReceiver>(
        &self,
        push_state: &PushState<R>,
        transport: &str,
        telemetry: Telemetry,
    ) {
        let (kind, items) = (telemetry.kind(), telemetry.items());
        let is_accepted = admit(push_state, &telemetry).is_ok();
        if is_accepted {
            push_state.downstream().consume(telemetry);
        }
        self.count(kind, transport, items, is_accepted);
    }
}

/// Checks that the downstream components can accept this telemetry.
fn admit<R: TelemetryReceiver>(push_state: &PushState<R>, telemetry: &Telemetry) -> Result<(), Rejection> {
    expansion::check(telemetry)?;
    let kind = telemetry.kind();
    let count = |_: &Rejection| push_state.downstream().count_rejected(kind, telemetry.items());
    push_state.check_capacity(kind).inspect_err(count)
}

/// The reason why a request failed.
pub(super) enum RequestError {
    Unauthenticated(&'static str),
    NotAccepted(Rejection),
    /// The request arrived on a port that the current arguments do not have.
    Reloading,
}

impl From<Rejection> for RequestError {
    fn from(rejection: Rejection) -> Self {
        Self::NotAccepted(rejection)
    }
}

impl RequestError {
    pub fn message(&self) -> String {
        match self {
            Self::Unauthenticated(message) => (*message).to_owned(),
            Self::NotAccepted(rejection) => rejection.to_string(),
            Self::Reloading => "the receiver is being reloaded; retry the request".to_owned(),
        }
    }

    /// Returns the gRPC code and the HTTP status.
    pub fn codes(&self) -> (Code, StatusCode) {
        match self {
            Self::Unauthenticated(_) => (Code::Unauthenticated, StatusCode::UNAUTHORIZED),
            Self::Reloading => (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
            Self::NotAccepted(
                Rejection::BodyRead(ReadError::TooLarge { .. }) | Rejection::ExpansionLimit(_),
            ) => (Code::ResourceExhausted, StatusCode::PAYLOAD_TOO_LARGE),
            Self::NotAccepted(
                Rejection::Downstream(_)
                | Rejection::BodyRead(_)
                | Rejection::Unstored(Unstored::TimedOut | Unstored::Lost),
            ) => (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
            Self::NotAccepted(Rejection::Unstored(Unstored::Rejected(rejection))) => {
                let status =
                    StatusCode::from_u16(rejection.status).ok().filter(|status| status.as_u16() >= 400);
                let status = status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
                (Code::from_http_status(status), status)
            }
            Self::NotAccepted(Rejection::MethodNotAllowed) => {
                (Code::InvalidArgument, StatusCode::METHOD_NOT_ALLOWED)
            }
            Self::NotAccepted(Rejection::Unsupported(_)) => {
                (Code::InvalidArgument, StatusCode::UNSUPPORTED_MEDIA_TYPE)
            }
            Self::NotAccepted(_) => (Code::InvalidArgument, StatusCode::BAD_REQUEST),
        }
    }
}

/// Whether each of [`COMPRESSION_ALGORITHMS`] is accepted.
#[derive(Clone, Copy)]
struct AcceptedAlgorithms([bool; COMPRESSION_ALGORITHMS.len()]);

impl AcceptedAlgorithms {
    /// An empty list accepts all algorithms.
    fn new(names: &[String]) -> Self {
        Self(COMPRESSION_ALGORITHMS.map(|algorithm| {
            let is_match =
                |name: &String| name == algorithm || (name == "x-snappy-framed" && algorithm == "snappy");
            names.is_empty() || names.iter().any(is_match)
        }))
    }

    fn check(self, encoding: BodyEncoding, headers: &HeaderMap) -> Result<(), Rejection> {
        let is_zlib = headers.get(header::CONTENT_ENCODING).is_some_and(|value| value == "zlib");
        let name = match encoding {
            BodyEncoding::Http(Encoding::Identity) => "",
            BodyEncoding::Http(Encoding::Deflate) if is_zlib => "zlib",
            BodyEncoding::Http(encoding) => encoding.as_str(),
            BodyEncoding::Snappy | BodyEncoding::SnappyBlock => "snappy",
            BodyEncoding::Lz4 => "lz4",
        };
        if COMPRESSION_ALGORITHMS.into_iter().zip(self.0).any(|entry| entry == (name, true)) {
            return Ok(());
        }
        Err(Rejection::Malformed(format!(
            "Content-Encoding {name:?} is not in the receiver's compression_algorithms"
        )))
    }
}

/// The options of the transport on which a request arrived.
pub(super) struct TransportOptions {
    transport: &'static str,
    max_bytes: usize,
    include_headers: bool,
    algorithms: AcceptedAlgorithms,
}

impl TransportOptions {
    pub fn grpc(server: &GrpcServer) -> Self {
        Self {
            transport: "grpc",
            max_bytes: server.max_request_bytes(),
            algorithms: AcceptedAlgorithms::new(&[]),
            include_headers: server.include_metadata,
        }
    }

    pub fn http(transport: &'static str, server: &HttpServer) -> Self {
        Self {
            transport,
            max_bytes: server.max_request_bytes(),
            algorithms: AcceptedAlgorithms::new(&server.compression_algorithms),
            include_headers: server.include_metadata,
        }
    }

    /// Handles an export request, and returns the invalid items that were skipped and counted. `read` decodes
    /// the decompressed body. A request with only invalid items is rejected.
    pub async fn handle<R: TelemetryReceiver>(
        &self,
        push_state: &Arc<PushState<R>>,
        kind: Kind,
        request: Request<RequestBody>,
        read: impl FnOnce(&HeaderMap, Bytes) -> Result<Decoded, Rejection> + Send + 'static,
    ) -> Result<SkippedItems, RequestError> {
        let state = push_state.push.state();
        if request.method() != Method::POST {
            return Err(Rejection::MethodNotAllowed.into());
        }
        let attributes = state.authenticate(&request)?;
        let address = request.extensions().get::<Peer>().map(|peer| peer.0);
        let peer = address.map(|address| address.ip());
        let grpc_port =
            address.filter(|_| net::grpc::is_call(request.headers())).map(|address| address.port());
        let headers = if self.include_headers { copy_headers(request.headers()) } else { Vec::new() };
        let origin = Arc::new(Origin { peer, grpc_port, headers, attributes, ..Origin::default() });
        // The body is read even without capacity downstream, because rejected items are counted. The server
        // limits the total memory of all bodies. The gRPC frame header adds five bytes.
        let (parts, body) = push_state.read(request, self.max_bytes.saturating_add(5)).await?;
        let (max, algorithms) = (self.max_bytes, self.algorithms);
        let ack_timeout = net::grpc::timeout(&parts.headers).map_or(ACK_TIMEOUT, |timeout| timeout / 10 * 9);
        let key = request_key(kind, &origin, &body);
        let size = processing_size(&parts.headers, body.len());
        let (Decoded { telemetry, skipped }, working) = push_state
            .process(body, size, move |_, body| {
                let mut working = WorkingMemory::new(body.len());
                let message = decompress(&parts.headers, &body.bytes(), max, algorithms, &mut working)?;
                // One copy each for decoding, for processors and for the exporter's queue.
                working.reserve(message.len().saturating_mul(3))?;
                Ok((read(&parts.headers, message)?, working))
            })
            .await
            .inspect_err(|rejection| state.invalid.report_rejection(rejection, peer))?;

        if skipped.count > 0 {
            state.invalid.warn_about(peer);
        }
        let items = telemetry.items();
        if items == 0
            && let Some(error) = &skipped.first_error
        {
            skipped.report(&state.invalid);
            return Err(Rejection::Malformed(error.clone()).into());
        }

        let forwarded = Self::forward(push_state, telemetry, origin, key);
        drop(working);
        let outcome = async { Ok::<_, Rejection>(forwarded?.wait(ack_timeout).await?) }.await;
        state.count(kind, self.transport, items, outcome.is_ok());
        outcome?;

        // A rejected request is retried, so its invalid items are counted only now.
        skipped.report(&state.invalid);
        Ok(skipped)
    }

    /// Forwards a decoded request, if there is capacity.
    fn forward<R: TelemetryReceiver>(
        push_state: &PushState<R>,
        telemetry: Telemetry,
        origin: Arc<Origin>,
        key: RequestKey,
    ) -> Result<PendingRequest, Rejection> {
        expansion::check(&telemetry)?;

        let (kind, items) = (telemetry.kind(), telemetry.items());
        let forwarded = push_state.forward(kind, key, |next, receipt| {
            // SDKs send empty requests to check connectivity.
            if items > 0 {
                next.consume(telemetry.with_origin_and_receipt(Some(origin), receipt));
            }
        });
        forwarded.inspect_err(|_| push_state.downstream().count_rejected(kind, items))
    }
}

/// Copies all headers. They stay in memory: exporters persist only the headers that they forward.
fn copy_headers(headers: &HeaderMap) -> NameValuePairs {
    headers
        .iter()
        .filter_map(|(name, value)| Some((name.as_str().into(), value.to_str().ok()?.into())))
        .collect()
}

fn decompress(
    headers: &HeaderMap,
    body: &Bytes,
    max: usize,
    algorithms: AcceptedAlgorithms,
    working: &mut WorkingMemory,
) -> Result<Bytes, Rejection> {
    let (body, encoding) = if net::grpc::is_call(headers) {
        net::grpc::message(headers, body).map_err(Rejection::Malformed)?
    } else {
        let encoding = BodyEncoding::from_headers(headers);
        (
            body.clone(),
            encoding
                .map_err(|other| Rejection::Malformed(format!("unsupported Content-Encoding {other:?}")))?,
        )
    };
    algorithms.check(encoding, headers)?;
    let decompressed = working.decompress(encoding, &body, max)?;
    Ok(match decompressed {
        std::borrow::Cow::Borrowed(_) => body,
        std::borrow::Cow::Owned(decompressed) => decompressed.into(),
    })
}

/// Returns the size that decides whether a body is processed on a blocking thread. Protobuf takes little time
/// even after decompression, whereas a few MiB of JSON would delay other tasks.
fn processing_size(headers: &HeaderMap, len: usize) -> usize {
    let is_protobuf =
        headers.get(header::CONTENT_TYPE).is_some_and(|value| value == "application/x-protobuf");

    if headers.contains_key(header::CONTENT_ENCODING) && !is_protobuf { len * TYPICAL_EXPANSION } else { len }
}

/// Equal bodies of different signals or tenants are distinct requests.
fn request_key(kind: Kind, origin: &Origin, body: &[u8]) -> RequestKey {
    let headers: Vec<_> =
        origin.headers.iter().filter(|(name, _)| !PER_ATTEMPT_HEADERS.contains(&&**name)).collect();

    RequestKey::new((kind, headers, &origin.attributes), body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compressed_json_counts_as_its_expected_content() {
        let size = |content_type: &'static str, is_compressed: bool| {
            let mut headers = HeaderMap::new();
            headers.insert(header::CONTENT_TYPE, http::HeaderValue::from_static(content_type));
            if is_compressed {
                headers.insert(header::CONTENT_ENCODING, http::HeaderValue::from_static("gzip"));
            }
            processing_size(&headers, 100)
        };

        assert_eq!(size("application/json", true), 800);
        assert_eq!(size("application/json", false), 100);
        assert_eq!(size("application/x-protobuf", true), 100);
    }
}
