//! Sends requests to Pyroscope and classifies its responses.
//!
//! The push API uses Connect (<https://connectrpc.com/docs/protocol>), which reports a call's result in the
//! HTTP status. `/ingest` is plain HTTP.

use std::ops::Range;
use std::time::Duration;

use delivery::{Built, Outcome, Protocol, Response};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use prometheus::{IntCounter, IntCounterVec};
use sink::{Answer, Poster};
use tokio::time::timeout;

use super::waiting::{Content, Waiting};

/// The path of the push API.
const PUSH: &str = "/push.v1.PusherService/Push";
/// The header that marks a request as a Connect call. It is set per request and cannot be configured.
pub(super) const VERSION: &str = "connect-protocol-version";

/// The hint about `url` in the error for a path that is not found.
const URL: &str = "which must be the server's address without the API path";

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
                    "Total number of compressed bytes dropped by Pyroscope.",
                )?,
                counter(
                    "pyroscope_write_dropped_profiles_total",
                    "Total number of profiles dropped by Pyroscope.",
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
    type Payload = Waiting;
    type Request = Option<Waiting>;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Waiting, usize)>,
        _: usize,
        (): &mut (),
    ) -> Built<Option<Waiting>> {
        let request = payloads.next().map(|(waiting, _)| waiting);
        let rows = usize::from(request.is_some());
        Built { is_empty: request.is_none(), bytes: size(&request), request, rows, kept: rows }
    }

    /// A payload has one row.
    fn slice(&self, profile: &Waiting, _: Range<usize>) -> Waiting {
        profile.clone()
    }

    async fn send(&self, request: &Option<Waiting>, _: u32) -> Response {
        let Some(Waiting(content)) = request else { return Response::unsendable("no profile".to_owned()) };
        let answer = match timeout(self.remote_timeout, self.post(content)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => return Response::missing(error),
            Err(_) => {
                return Response::missing(format!(
                    "no response within {} s",
                    self.remote_timeout.as_secs_f64()
                ));
            }
        };
        let mut response = answer.classify(|| answer.describe("profiles", URL));
        match response.outcome {
            Outcome::Accepted => Metrics::count(&self.metrics.sent, content.body.len()),
            Outcome::Partial(_) => response.outcome = Outcome::Rejected,
            // An upload keeps its client's content type, so a retry would fail again.
            Outcome::Failed if answer.status == 415 && content.upload.is_some() => {
                response.outcome = Outcome::Rejected;
            }
            _ => {}
        }
        response
    }

    fn count_retry(&self, _: &Option<Waiting>) {
        self.metrics.retries.inc();
    }

    fn count_drop(&self, request: &Option<Waiting>, _: &Response) {
        self.metrics.dropped(size(request));
    }
}

fn size(request: &Option<Waiting>) -> usize {
    request.as_ref().map_or(0, |Waiting(content)| content.body.len())
}

impl Pyroscope {
    async fn post(&self, content: &Content) -> Result<Answer, String> {
        let mut headers = HeaderMap::new();
        let Some(upload) = &content.upload else {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/proto"));
            headers.insert(HeaderName::from_static(VERSION), HeaderValue::from_static("1"));
            return self.poster.post_below(PUSH, headers, content.body.clone()).await;
        };
        if let Ok(content_type) = HeaderValue::from_str(&upload.content_type)
            && !content_type.is_empty()
        {
            headers.insert(header::CONTENT_TYPE, content_type);
        }
        self.poster.post_below(&format!("/ingest?{}", upload.query), headers, content.body.clone()).await
    }
}
