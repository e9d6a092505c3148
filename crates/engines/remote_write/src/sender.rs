//! The remote write protocol for the queue: builds requests from batches, sends them, and classifies the
//! responses.

use std::ops::Range;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use delivery::{BuiltRequest, Outcome, Protocol};
use http::HeaderValue;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::batch::QueuedBatch;
use crate::classify::{Classification, RequestInfo, classify, describe, unwritten};
use crate::config::Config;
use crate::encode::{Encoder, Message, RowCounts, Scratch, Tally, TemplateUsage};
use crate::metadata::FamilyTracker;
use crate::metrics::EndpointMetrics;
use crate::negotiation::{Compression, Encoding, Negotiation, NegotiationAction};
use crate::reports::Reporter;
use crate::send::{self, BoxedPost, PostError, Response};

/// The state that all shards of an endpoint share.
pub(crate) struct Sender {
    pub config: Config,
    pub encoders: Encoders,
    pub negotiation: Negotiation,
    pub reporter: Arc<Reporter>,
    pub families: Arc<FamilyTracker>,
    pub post: BoxedPost,
    /// The template statistics at the last tick.
    pub templates: Mutex<[TemplateUsage; 2]>,
}

/// An encoder for each message.
pub(crate) struct Encoders {
    pub v1: Encoder,
    pub v2: Encoder,
}

impl Encoders {
    pub fn for_message(&self, message: Message) -> &Encoder {
        match message {
            Message::V1 => &self.v1,
            Message::V2 => &self.v2,
        }
    }
}

/// The state that a shard keeps between requests.
#[derive(Default)]
pub(crate) struct ShardState {
    scratch: Box<Scratch>,
    /// The size of the last request, used to preallocate the next one.
    last_bytes: usize,
}

/// An encoded request.
pub(crate) struct EncodedRequest {
    body: Bytes,
    counts: RowCounts,
    encoding: Encoding,
    /// The series of a request with one sample, for messages.
    series: Option<Box<str>>,
}

impl Protocol for Sender {
    type Payload = QueuedBatch;
    type Request = EncodedRequest;
    type Shard = ShardState;

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedBatch, usize)>,
        max_bytes: usize,
        shard: &mut ShardState,
    ) -> BuiltRequest<EncodedRequest> {
        let (encoding, _) = self.negotiation.current(Instant::now());
        let encoder = self.encoders.for_message(encoding.message);
        let min_timestamp = self.min_timestamp();
        let mut request = encoder.new_request(shard.last_bytes + shard.last_bytes / 8, &mut shard.scratch);
        request.limit(max_bytes);
        let (mut rows, mut first) = (0, None);
        for (QueuedBatch(batch), from) in payloads {
            let to = encoder.add(&mut request, &batch, from, min_timestamp, &mut shard.scratch);
            rows += to - from;
            let is_full = to < batch.len();
            first.get_or_insert((batch.layout, from));
            if is_full {
                break;
            }
        }
        let series = match first {
            Some((layout, row)) if rows == 1 => {
                layout.iter().nth(row).map(|series| series.to_labels().to_string().into())
            }
            _ => None,
        };
        let (counts, uncompressed_len) = (request.counts, request.uncompressed_len());
        let body = request.finish(&mut shard.scratch);
        shard.last_bytes = body.len();
        // If zstd cannot allocate, the snappy body is sent. The receiver rejects it, which triggers the
        // fallback to snappy.
        let body = match encoding.compression {
            Compression::Snappy => body,
            Compression::Zstd => shard.scratch.to_zstd(&body).unwrap_or(body),
        };
        BuiltRequest {
            request: EncodedRequest { body, counts, encoding, series },
            rows,
            kept_rows: rows.saturating_sub(counts.dropped.samples + counts.dropped.histograms),
            is_empty: counts.sent.total() == 0,
            bytes: uncompressed_len,
        }
    }

    fn slice(&self, batch: &QueuedBatch, rows: Range<usize>) -> QueuedBatch {
        batch.slice(rows)
    }

    async fn send(&self, request: &EncodedRequest, attempt: u32) -> delivery::Response {
        let result = self.attempt(request, attempt).await;
        let mut response = self.classify(&result, request.counts.sent, request.encoding);
        if let (Ok(result), Outcome::Accepted | Outcome::Partial(_)) = (&result, response.outcome) {
            self.count_stored(request, result, response.outcome);
        }
        if let (Some(series), Outcome::Rejected | Outcome::TooLarge) = (&request.series, response.outcome) {
            response.message = format!("{} (series {series})", response.message);
        }
        response
    }

    fn count_retry(&self, request: &EncodedRequest) {
        self.reporter.metrics.count(request.counts.sent, |kind| &kind.retried);
    }

    fn count_drop(&self, request: &EncodedRequest, _: &delivery::Response) {
        self.reporter.metrics.count(request.counts.sent, |kind| &kind.failed);
    }

    fn on_complete(&self, request: &EncodedRequest) {
        self.reporter.metrics.count_omitted(&request.counts);
        if request.counts.unsupported > 0 {
            self.reporter.report_unsupported_histograms();
        }
    }

    /// Evicts unused templates and updates the template metrics.
    fn tick(&self) {
        let (encoding, _) = self.negotiation.current(Instant::now());
        match encoding.message {
            Message::V1 => self.encoders.v2.clear(),
            Message::V2 => self.encoders.v1.clear(),
        }
        self.encoders.for_message(encoding.message).sweep();
        let metrics = &self.reporter.metrics;
        metrics.message_version.set(if encoding.message == Message::V2 { 2 } else { 1 });
        let current = [self.encoders.v1.template_usage(), self.encoders.v2.template_usage()];
        metrics.template_bytes.set(current.iter().map(|usage| usage.bytes as i64).sum());
        let previous = std::mem::replace(&mut *self.templates.lock(), current);
        for (current, previous) in current.iter().zip(previous) {
            metrics.templates_built.inc_by(current.built - previous.built);
            metrics.templates_widened.inc_by(current.widened - previous.widened);
        }
    }
}

impl Sender {
    /// The oldest timestamp that is sent, in milliseconds.
    fn min_timestamp(&self) -> i64 {
        let limit = self.config.queue.sample_age_limit;
        if limit.is_zero() {
            return i64::MIN;
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
            - i64::try_from(limit.as_millis()).unwrap_or(i64::MAX)
    }

    /// Counts a request of which the receiver stored all or part.
    fn count_stored(&self, request: &EncodedRequest, response: &Response, outcome: Outcome) {
        let (sent, metrics) = (request.counts.sent, &self.reporter.metrics);
        if self.negotiation.record_accepted(request.encoding) {
            self.reporter.report_encoding_change(request.encoding);
        }
        let rejected = match outcome {
            Outcome::Partial(rejected) => rejected.split_counts(sent.samples + sent.histograms).0,
            _ => 0,
        };
        // Without 2.0 headers, the kinds of the rejected rows are unknown.
        let samples = rejected.min(sent.samples);
        let estimate = Tally { samples, histograms: rejected - samples, exemplars: 0 };
        let request_info = RequestInfo { sent, encoding: request.encoding, confirmed: true };
        metrics.count(unwritten(response, request_info).unwrap_or(estimate), |kind| &kind.failed);
        if outcome == Outcome::Accepted || rejected < sent.samples + sent.histograms {
            EndpointMetrics::set_max_timestamp(&metrics.highest_sent, request.counts.latest);
        }
    }

    /// Classifies the result of a request that contained `sent`, and falls back to another encoding if the
    /// receiver does not understand `encoding`.
    pub fn classify(
        &self,
        result: &Result<Response, PostError>,
        sent: Tally,
        encoding: Encoding,
    ) -> delivery::Response {
        let Ok(response) = result else { return delivery::Response::transport_error(describe(result)) };
        let now = Instant::now();
        let (current, confirmed) = self.negotiation.current(now);
        let outcome = match classify(
            response,
            RequestInfo { sent, encoding, confirmed: confirmed && current == encoding },
        ) {
            Classification::Data(outcome) => outcome,
            Classification::UnsupportedEncoding(part) => {
                match self.negotiation.record_unsupported(encoding, part, now) {
                    NegotiationAction::Resend { abandoned } => {
                        self.reporter.report_fallback(abandoned, &describe(result));
                        Outcome::Renegotiated
                    }
                    NegotiationAction::Retry => Outcome::Failed,
                }
            }
        };
        let retry_after = response.retry_after.as_deref();
        delivery::Response {
            outcome,
            status: response.status,
            retry_after: retry_after.and_then(|value| delivery::retry_after(value, SystemTime::now())),
            message: if outcome == Outcome::Accepted && response.status < 300 {
                String::new()
            } else {
                describe(result)
            },
        }
    }

    async fn attempt(&self, encoded: &EncodedRequest, retries: u32) -> Result<Response, PostError> {
        let Self { config, reporter, post, .. } = self;
        let mut headers = send::headers(&config.user_agent, encoded.encoding);
        if retries > 0 {
            headers.insert(send::RETRY_ATTEMPT, HeaderValue::from(retries));
        }
        reporter.metrics.count(encoded.counts.sent, |kind| &kind.total);
        reporter.metrics.bytes.inc_by(encoded.body.len() as u64);
        let started = Instant::now();
        let span = reporter.span(encoded.counts.sent, encoded.body.len(), retries);
        let request = post(headers, encoded.body.clone()).instrument(span.clone());
        let result = timeout(config.remote_timeout, request).await;
        reporter.metrics.duration.observe(started.elapsed().as_secs_f64());
        let result = result.unwrap_or_else(|_| {
            Err(PostError(format!("no response within {} s", config.remote_timeout.as_secs_f64()).into()))
        });
        if !result.as_ref().is_ok_and(|result| result.status < 300) {
            span.record("error", describe(&result));
        }
        result
    }
}
