//! Sends requests to Pyroscope and classifies its responses.
//!
//! The push API uses Connect (<https://connectrpc.com/docs/protocol>), which reports a call's result in the
//! HTTP status. `/ingest` is plain HTTP.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use delivery::{BuiltRequest, Outcome, Protocol, Response};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use prometheus::{IntCounter, IntCounterVec};
use sink::{HttpResponse, Poster};
use tokio::time::timeout;

use super::payload::{Content, QueuedProfile};

/// The path of the push API.
const PUSH: &str = "/push.v1.PusherService/Push";
/// The header that marks a request as a Connect call. It is set per request and cannot be configured.
pub(super) const VERSION: &str = "connect-protocol-version";

/// The hint about `url` in the error for a path that is not found.
const URL_HINT: &str = "which must be the server's address without the API path";

/// The state that all requests of an endpoint share.
pub(super) struct Pyroscope {
    pub poster: Poster,
    pub metrics: Metrics,
    pub remote_timeout: Duration,
}

/// The endpoint's metrics, with Alloy's names (`internal/component/pyroscope/write/metrics.go`).
#[derive(Clone)]
pub(super) struct Metrics {
    sent: [IntCounter; 2],
    dropped: [IntCounter; 2],
    retries: IntCounter,
}

impl Metrics {
    pub fn new(metrics: &self_metrics::Metrics, url: &str) -> Result<Self, self_metrics::Error> {
        let counter = |name: &str, help: &str| -> Result<IntCounter, self_metrics::Error> {
            let counters: IntCounterVec = metrics.counters(name, help, &["endpoint"])?;
            Ok(counters.with_label_values(&[url]))
        };
        Ok(Self {
            sent: [
                counter(
                    "pyroscope_write_sent_bytes_total",
                    "Total number of compressed bytes sent to Pyroscope.",
                )?,
                counter(
                    "pyroscope_write_sent_profiles_total",
                    "Total number of profiles sent to Pyroscope.",
                )?,
            ],
            dropped: [
                counter(
                    "pyroscope_write_dropped_bytes_total",
                    "Total number of compressed bytes dropped without delivery.",
                )?,
                counter(
                    "pyroscope_write_dropped_profiles_total",
                    "Total number of profiles dropped without delivery.",
                )?,
            ],
            retries: counter("pyroscope_write_retries_total", "Total number of retries to Pyroscope.")?,
        })
    }

    fn count([bytes, profiles]: &[IntCounter; 2], size: usize) {
        bytes.inc_by(size as u64);
        profiles.inc();
    }

    /// Counts a dropped profile of `size` bytes.
    pub fn dropped(&self, size: usize) {
        Self::count(&self.dropped, size);
    }
}

impl Protocol for Pyroscope {
    type Payload = QueuedProfile;
    type Request = Option<QueuedProfile>;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedProfile, usize)>,
        _: usize,
        (): &mut (),
    ) -> BuiltRequest<Option<QueuedProfile>> {
        let request = payloads.next().map(|(queued, _)| queued);
        let rows = usize::from(request.is_some());
        BuiltRequest { is_empty: request.is_none(), bytes: size(&request), request, rows, kept_rows: rows }
    }

    fn visit_origins(&self, profile: &QueuedProfile, visit: &mut dyn FnMut(&str, usize)) {
        visit(&profile.service().unwrap_or_default(), 1);
    }

    /// A payload has one row.
    fn slice(&self, profile: &QueuedProfile, _: Range<usize>) -> QueuedProfile {
        profile.clone()
    }

    async fn send(&self, request: &Option<QueuedProfile>, _: u32) -> Response {
        let Some(QueuedProfile(content)) = request else {
            return Response::unsendable("no profile".to_owned());
        };
        let raw_response = match timeout(self.remote_timeout, self.post(content)).await {
            Ok(Ok(raw_response)) => raw_response,
            Ok(Err(error)) => return Response::transport_error(error),
            Err(_) => {
                let message = format!("no response within {} s", self.remote_timeout.as_secs_f64());
                return Response::transport_error(ErrorKind::Timeout.error(message));
            }
        };
        let mut response = raw_response.classify("profiles", URL_HINT);
        match response.outcome {
            Outcome::Accepted => Metrics::count(&self.metrics.sent, content.body.len()),
            Outcome::Partial(_) => response.outcome = Outcome::Rejected,
            // An upload keeps its client's content type, so a retry would fail again.
            Outcome::Failed if raw_response.status == 415 && content.upload.is_some() => {
                response.outcome = Outcome::Rejected;
            }
            _ => {}
        }
        response
    }

    async fn send_empty(&self, _: &QueuedProfile) -> Response {
        self.push_nothing().await
    }

    fn count_retry(&self, _: &Option<QueuedProfile>) {
        self.metrics.retries.inc();
    }

    fn count_drop(&self, request: &Option<QueuedProfile>, _: &Response) {
        self.metrics.dropped(size(request));
    }
}

fn size(request: &Option<QueuedProfile>) -> usize {
    request.as_ref().map_or(0, |QueuedProfile(content)| content.body.len())
}

impl Pyroscope {
    /// Sends a request without profiles.
    pub async fn probe(self: Arc<Self>) -> Response {
        self.push_nothing().await
    }

    async fn push_nothing(&self) -> Response {
        match self.push(Bytes::new()).await {
            Ok(response) => response.classify("profiles", URL_HINT),
            Err(error) => Response::transport_error(error),
        }
    }

    async fn push(&self, body: Bytes) -> Result<HttpResponse, ClassifiedError> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/proto"));
        headers.insert(HeaderName::from_static(VERSION), HeaderValue::from_static("1"));
        self.poster.post_to_path(PUSH, headers, body).await
    }

    async fn post(&self, content: &Content) -> Result<HttpResponse, ClassifiedError> {
        let Some(upload) = &content.upload else { return self.push(content.body.clone()).await };

        let mut headers = HeaderMap::new();
        if let Ok(content_type) = HeaderValue::from_bytes(upload.content_type.as_bytes())
            && !content_type.is_empty()
        {
            headers.insert(header::CONTENT_TYPE, content_type);
        }
        self.poster.post_to_path(&format!("/ingest?{}", upload.query), headers, content.body.clone()).await
    }
}
