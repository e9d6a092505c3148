//! Requests to Pyroscope and what it answers. The push API speaks Connect
//! (<https://connectrpc.com/docs/protocol>), where a status says how a call has ended; `/ingest` is plain
//! HTTP.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use delivery::{Built, Endpoint, Protocol, Verdict, retry_after};
use endpoints::{Answer, Poster};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use tokio::time::{Instant, timeout};

use super::waiting::{Content, Waiting};

/// Where the push API is.
const PUSH: &str = "/push.v1.PusherService/Push";
/// Says that a call follows the protocol; the protocol decides on it.
pub(super) const VERSION: &str = "connect-protocol-version";

/// How often a profile is sent at which the server fails: as in Alloy, and if it takes others meanwhile.
const ATTEMPTS: u32 = 10;
const ATTEMPTS_BESIDE: u32 = 3;
/// A server that has taken a profile since then works.
const LATELY: Duration = Duration::from_secs(30);
/// What is said of `url` if nothing is there.
const URL: &str = "which is the server's address without the path of its API";

/// What the requests of an endpoint share.
pub(super) struct Pyroscope {
    pub poster: Poster,
    pub queue: Arc<Endpoint<Waiting>>,
    pub metrics: Metrics,
    pub remote_timeout: Duration,
    /// Attempts after the first; 0 for no end.
    pub max_retries: u32,
    pub retry_on_429: bool,
    /// When the receiver last took a profile.
    pub delivered: Mutex<Option<Instant>>,
}

/// What is counted, under Alloy's names (`internal/component/pyroscope/write/metrics.go`).
#[derive(Clone)]
pub(super) struct Metrics {
    sent: [IntCounter; 2],
    dropped: [IntCounter; 2],
    retries: IntCounter,
}

impl Metrics {
    pub fn new(metrics: &metrics::Metrics, url: &str) -> Result<Self, metrics::Error> {
        let counter = |name: &str, help: &str| -> Result<IntCounter, metrics::Error> {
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

    /// A profile of so many bytes will never arrive.
    pub fn dropped(&self, size: usize) {
        Self::count(&self.dropped, size);
    }
}

impl Protocol for Pyroscope {
    type Payload = Waiting;
    type Request = Option<Waiting>;
    type Shard = ();

    fn build(&self, lane: &mut dyn Iterator<Item = (Waiting, usize)>, (): &mut ()) -> Built<Option<Waiting>> {
        let request = lane.next().map(|(waiting, _)| waiting);
        let count = usize::from(request.is_some());
        Built { is_empty: request.is_none(), request, whole: count, part: 0, rows: count, kept: count }
    }

    async fn send(&self, request: &Option<Waiting>, (): &mut (), attempt: u32) -> Verdict {
        let Some(Waiting(content)) = request else { return Verdict::Done };
        let answer = match timeout(self.remote_timeout, self.post(content)).await {
            Ok(answer) => answer,
            Err(_) => Err(format!("no answer within {} s", self.remote_timeout.as_secs_f64())),
        };
        let status = answer.as_ref().map_or(0, |answer| answer.status);
        let message = answer.as_ref().map_or_else(Clone::clone, |answer| answer.describe("profiles", URL));
        if (200..300).contains(&status) {
            Metrics::count(&self.metrics.sent, content.body.len());
            self.queue.delivered();
            *self.delivered.lock() = Some(Instant::now());
            return Verdict::Done;
        }
        if self.is_final(status) && !answer.as_ref().is_ok_and(Answer::is_from_elsewhere)
            || status == 500 && self.is_broken(attempt)
            || self.max_retries > 0 && attempt >= self.max_retries
        {
            self.metrics.dropped(content.body.len());
            self.queue.rejected(format_args!("a profile"), &message);
            return Verdict::Done;
        }
        self.metrics.retries.inc();
        let headers = answer.ok().map(|answer| answer.headers);
        let asked = headers.as_ref().and_then(|headers| headers.get(header::RETRY_AFTER)?.to_str().ok());
        let after = asked.and_then(|asked| retry_after(asked, SystemTime::now()));
        Verdict::Again { after, message, rebuild: false }
    }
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

    /// Whether a server that fails at a profile does so for its sake: it takes others, or this one has had
    /// the attempts that Alloy gives it. Pyroscope has answered with 500 to some profiles for ever.
    fn is_broken(&self, attempt: u32) -> bool {
        let takes_others = self.delivered.lock().is_some_and(|at| at.elapsed() < LATELY);
        attempt + 1 >= if takes_others { ATTEMPTS_BESIDE } else { ATTEMPTS }
    }

    /// Whether the profile is the trouble, which another attempt would not mend.
    fn is_final(&self, status: u16) -> bool {
        match status {
            400 | 409 | 413 | 415 | 422 => true,
            429 => !self.retry_on_429,
            _ => false,
        }
    }
}
