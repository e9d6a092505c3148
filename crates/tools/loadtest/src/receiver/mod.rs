//! A remote write 1.0 receiver with fault injection. It validates the request, decompresses it within limits
//! and passes it to a handler: [`Sink`] counts samples, and [`crate::verifier::Verifier`] verifies them. It
//! must be cheap, because it shares the machine with the agent being measured.

mod endpoint;
mod faults;
mod labels;
mod order;
mod recorder;
pub mod wire;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use parking_lot::Mutex;
use process_kit::http::{Handler, HttpResponse, LOOPBACK, ReservedPort, Server, text, with_content_type};
use serde::Serialize;

use crate::clock::now_ms;
use crate::targets::NODE_HEADER;
pub use endpoint::Endpoint;
pub use endpoint::decompress;
pub use faults::{FaultDuration, Faults, InjectedFailure, ReceiverFault};
pub use labels::{Metric, SeriesLabels};
pub use order::SampleOrder;
pub use recorder::{RecordedSeries, Recorder};
use wire::{Malformed, RequestCounts};

/// The maximum request size, compressed or decompressed. Prometheus has used this limit since its remote-read
/// advisory.
pub const MAX_REQUEST_BYTES: usize = 32 << 20;
/// The start of the query that distinguishes the writers of a configuration.
pub const WRITER_QUERY: &str = "loadtest_writer=";
/// The number of responses kept in the log.
const MAX_LOGGED_RESPONSES: usize = 4096;

/// The reason for rejecting a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteRejection {
    /// The request could not be decoded.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The request contains out-of-order samples or conflicting values for a timestamp.
    #[error("{0}")]
    Samples(String),
    /// The request is not a valid Loki push request.
    #[error("not a Loki push request: {0}")]
    Lines(&'static str),
    /// The request is not a valid OTLP request.
    #[error("not an OTLP request: {0}")]
    Otlp(&'static str),
}

/// Handles decompressed requests.
pub trait WriteHandler: Send + Sync + 'static {
    /// Returns the path on which requests are accepted.
    fn path(&self) -> &'static str {
        "/api/v1/write"
    }

    /// Returns whether requests are uncompressed OTLP instead of Snappy blocks.
    fn is_otlp(&self) -> bool {
        false
    }

    /// Accepts or rejects a whole request that arrived at `arrival_ms` (Unix milliseconds).
    ///
    /// # Errors
    ///
    /// The error is returned to the sender with status 400, which is not retried.
    fn accept(&self, request: &[u8], arrival_ms: i64) -> Result<RequestCounts, WriteRejection>;

    /// Like [`Self::accept`], for implementations that record the sender or deduplicate replicas.
    ///
    /// # Errors
    /// The same as for [`Self::accept`].
    fn accept_from(
        &self,
        _origin: Origin<'_>,
        request: &[u8],
        arrival_ms: i64,
    ) -> Result<Accepted, WriteRejection> {
        Ok(Accepted { counts: self.accept(request, arrival_ms)?, deduplicated: false })
    }
}

/// The source of a request. An absent value is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin<'a> {
    /// The value of [`NODE_HEADER`].
    pub node: &'a str,
    /// The value of `X-Scope-OrgID`.
    pub tenant: &'a str,
    /// What follows [`WRITER_QUERY`] in the URL.
    pub writer: &'a str,
}

/// A request that was not rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The contents of the request.
    pub counts: RequestCounts,
    /// Whether it was dropped as the copy of another replica. The status is then 202, as in Mimir.
    pub deduplicated: bool,
}

/// Counts samples and discards them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sink;

impl WriteHandler for Sink {
    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        Ok(wire::count(request)?)
    }
}

/// The totals of a receiver since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ReceiverTotals {
    /// Requests of any outcome.
    pub requests: u64,
    /// Accepted requests.
    pub accepted: u64,
    /// Compressed bytes of accepted bodies, excluding headers.
    pub wire_bytes: u64,
    /// Decompressed bytes of accepted bodies.
    pub decoded_bytes: u64,
    /// Time series in accepted requests, counted once per request.
    pub series: u64,
    /// Accepted float samples.
    pub samples: u64,
    /// Accepted native histograms.
    pub histograms: u64,
}

/// The time and response status of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ResponseRecord {
    /// When the request arrived, in Unix milliseconds.
    pub at_ms: i64,
    /// The HTTP status.
    pub status: u16,
}

/// A running receiver. Dropping it stops the server.
#[derive(Debug)]
pub struct Receiver {
    shared: Arc<Shared>,
    address: SocketAddr,
    listener: tokio::sync::Mutex<ListenerState>,
}

#[derive(Debug)]
enum ListenerState {
    Open(Server),
    Suspended(ReservedPort),
    /// The port was lost while stopping or restarting the listener.
    Lost,
}

/// Serves additional GET endpoints. Maps a path and query to JSON, or to `None` for an unknown path.
pub type ExtraRoutes = Arc<dyn Fn(&str, &str) -> Option<serde_json::Value> + Send + Sync>;

struct Shared {
    endpoint: Endpoint,
    extra_routes: Option<ExtraRoutes>,
    responses: Mutex<VecDeque<ResponseRecord>>,
}

impl Receiver {
    /// Starts a receiver on an ephemeral loopback port.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
    pub async fn start(accept: Arc<dyn WriteHandler>) -> std::io::Result<Self> {
        Self::bind(LOOPBACK, accept, None).await
    }

    /// Starts a receiver on an address, with additional endpoints.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound.
    pub async fn listen(
        address: SocketAddr,
        accept: Arc<dyn WriteHandler>,
        extra_routes: ExtraRoutes,
    ) -> std::io::Result<Self> {
        Self::bind(address, accept, Some(extra_routes)).await
    }

    async fn bind(
        address: SocketAddr,
        accept: Arc<dyn WriteHandler>,
        extra_routes: Option<ExtraRoutes>,
    ) -> std::io::Result<Self> {
        let shared =
            Arc::new(Shared { endpoint: Endpoint::new(accept), extra_routes, responses: Mutex::default() });
        let server = Server::bind(address, Arc::clone(&shared)).await?;
        Ok(Self {
            shared,
            address: server.address(),
            listener: tokio::sync::Mutex::new(ListenerState::Open(server)),
        })
    }

    /// Returns the listen address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Closes all connections and refuses new ones until [`Self::open`] is called.
    ///
    /// # Errors
    ///
    /// Fails if another process has bound the port.
    pub async fn suspend(&self) -> std::io::Result<()> {
        let mut listener = self.listener.lock().await;
        *listener = match std::mem::replace(&mut *listener, ListenerState::Lost) {
            ListenerState::Open(server) => ListenerState::Suspended(server.suspend().await?),
            other => other,
        };
        Ok(())
    }

    /// Resumes listening on the same address.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot listen.
    pub async fn open(&self) -> std::io::Result<()> {
        let mut listener = self.listener.lock().await;
        *listener = match std::mem::replace(&mut *listener, ListenerState::Lost) {
            ListenerState::Suspended(reserved_port) => {
                ListenerState::Open(reserved_port.open(Arc::clone(&self.shared))?)
            }
            open => open,
        };
        Ok(())
    }

    /// Begins a fault, waits for `length`, and ends the fault.
    ///
    /// # Errors
    ///
    /// Fails if the port is lost while the receiver is down.
    pub async fn inject(&self, fault: ReceiverFault, length: Duration) -> std::io::Result<()> {
        match fault {
            ReceiverFault::Down => self.suspend().await?,
            ReceiverFault::Fails(status) => {
                self.faults().fail(InjectedFailure { status, retry_after: None }, FaultDuration::For(length));
            }
            ReceiverFault::Slow(delay) => self.faults().delay(delay),
        }

        tokio::time::sleep(length).await;

        match fault {
            ReceiverFault::Down => self.open().await?,
            ReceiverFault::Fails(_) => {}
            ReceiverFault::Slow(_) => self.faults().delay(Duration::ZERO),
        }
        Ok(())
    }

    /// Returns the URL for a sender's configuration.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}{}", self.address(), self.shared.endpoint.handler.path())
    }

    /// Returns the totals so far.
    #[must_use]
    pub fn received(&self) -> ReceiverTotals {
        *self.shared.endpoint.totals.lock()
    }

    /// Returns up to 4096 of the latest responses, oldest first.
    #[must_use]
    pub fn responses(&self) -> Vec<ResponseRecord> {
        self.shared.responses.lock().iter().copied().collect()
    }

    /// Returns the fault injector.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        self.shared.endpoint.faults()
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("faults", self.endpoint.faults()).finish_non_exhaustive()
    }
}

impl Handler for Shared {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let at_ms = now_ms();
        if let Some(page) = self.serve_extra_route(&request) {
            return page;
        }
        self.endpoint.totals.lock().requests += 1;
        let response = self.respond(request, at_ms).await;
        let mut responses = self.responses.lock();
        if responses.len() >= MAX_LOGGED_RESPONSES {
            responses.pop_front();
        }
        responses.push_back(ResponseRecord { at_ms, status: response.status().as_u16() });
        drop(responses);
        response
    }
}

impl Shared {
    /// Serves a request for one of the additional endpoints, if it matches one.
    fn serve_extra_route(&self, request: &Request<Incoming>) -> Option<HttpResponse> {
        let extra_routes = self.extra_routes.as_ref().filter(|_| request.method() == Method::GET)?;
        let page = extra_routes(request.uri().path(), request.uri().query().unwrap_or_default())?;
        Some(with_content_type(
            StatusCode::OK,
            HeaderValue::from_static("application/json"),
            vec![Bytes::from(format!("{page:#}\n"))],
        ))
    }

    async fn respond(&self, request: Request<Incoming>, at_ms: i64) -> HttpResponse {
        if let Some(rejection) =
            validate_headers(&request, self.endpoint.handler.path(), self.endpoint.handler.is_otlp())
        {
            return rejection;
        }
        let (head, body) = request.into_parts();
        let body = match Limited::new(body, MAX_REQUEST_BYTES).collect().await {
            Ok(body) => body.to_bytes(),
            Err(_) => {
                return text(StatusCode::PAYLOAD_TOO_LARGE, "the body is truncated or larger than 32 MiB");
            }
        };

        let header =
            |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let writer = head.uri.query().and_then(|query| query.strip_prefix(WRITER_QUERY)).unwrap_or_default();
        let origin = Origin { node: header(NODE_HEADER), tenant: header("x-scope-orgid"), writer };
        let (head, message) = self.endpoint.respond_to(origin, &body, at_ms).await.into_parts();

        let mut response = text(head.status, &message);
        response.headers_mut().extend(head.headers);
        response
    }
}

/// Returns an error response if the method, path or headers are invalid.
fn validate_headers(request: &Request<Incoming>, path: &str, is_otlp: bool) -> Option<HttpResponse> {
    let headers = request.headers();
    if request.uri().path() != path {
        return Some(text(StatusCode::NOT_FOUND, &format!("not found; the only path is {path}")));
    }
    if request.method() != Method::POST {
        return Some(text(StatusCode::METHOD_NOT_ALLOWED, "only POST is allowed"));
    }
    if !is_otlp && !header_is(headers, header::CONTENT_ENCODING, |v| matches!(v, "snappy" | "zstd")) {
        return Some(text(StatusCode::UNSUPPORTED_MEDIA_TYPE, "the content encoding must be snappy or zstd"));
    }
    let is_v1 = |v: &str| {
        v.split(';').next().is_some_and(|t| t.trim() == "application/x-protobuf")
            && !v.contains("io.prometheus.write.v2")
    };
    if !header_is(headers, header::CONTENT_TYPE, is_v1) {
        return Some(text(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "the content type must be application/x-protobuf, remote write 1.0",
        ));
    }
    None
}

fn header_is(headers: &HeaderMap, name: header::HeaderName, predicate: impl Fn(&str) -> bool) -> bool {
    headers.get(name).and_then(|v| v.to_str().ok()).is_some_and(predicate)
}
