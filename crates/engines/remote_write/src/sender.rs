//! The remote write protocol for the queue: builds requests from batches, sends them, and classifies the
//! responses.

use std::ops::Range;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use delivery::{Built, Outcome, Protocol};
use http::HeaderValue;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::answer::{Asked, Verdict, describe, judge, unwritten};
use crate::batch::Queued;
use crate::config::Config;
use crate::encode::{Counted, Encoder, Message, Scratch, Tally, TemplateUsage};
use crate::metadata::Families;
use crate::metrics::EndpointMetrics;
use crate::negotiation::{Compression, Encoding, Negotiation, Next};
use crate::reports::Reporter;
use crate::send::{self, PostError, Posting, Response};

/// The state that all shards of an endpoint share.
pub(crate) struct Sender {
    pub config: Config,
    pub encoders: Encoders,
    pub negotiation: Negotiation,
    pub reporter: Arc<Reporter>,
    pub families: Arc<Families>,
    pub post: Posting,
    /// The template statistics at the last tick.
    pub templates: Mutex<[TemplateUsage; 2]>,
}

/// An encoder for each message.
pub(crate) struct Encoders {
    pub v1: Encoder,
    pub v2: Encoder,
}

impl Encoders {
    pub fn of(&self, message: Message) -> &Encoder {
        match message {
            Message::V1 => &self.v1,
            Message::V2 => &self.v2,
        }
    }
}

/// The state that a shard keeps between requests.
#[derive(Default)]
pub(crate) struct Own {
    scratch: Box<Scratch>,
    /// The size of the last request, used to preallocate the next one.
    last_bytes: usize,
}

/// An encoded request.
pub(crate) struct Packed {
    body: Bytes,
    counted: Counted,
    dialect: Encoding,
    /// The series of a request with one sample, for messages.
    series: Option<Box<str>>,
}

impl Protocol for Sender {
    type Payload = Queued;
    type Request = Packed;
    type Shard = Own;

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Queued, usize)>,
        max_bytes: usize,
        own: &mut Own,
    ) -> Built<Packed> {
        let (dialect, _) = self.negotiation.current(Instant::now());
        let encoder = self.encoders.of(dialect.message);
        let oldest = self.oldest();
        let mut request = encoder.request(own.last_bytes + own.last_bytes / 8, &mut own.scratch);
        request.limit(max_bytes);
        let (mut rows, mut first) = (0, None);
        for (Queued(batch), from) in payloads {
            let to = encoder.add(&mut request, &batch, from, oldest, &mut own.scratch);
            rows += to - from;
            let is_full = to < batch.len();
            first.get_or_insert((batch.layout, from));
            if is_full {
                break;
            }
        }
        let series = first.filter(|_| rows == 1).and_then(|(layout, row)| {
            layout.iter().nth(row).map(|series| series.to_labels().to_string().into())
        });
        let (counted, plain_len) = (request.counted, request.plain_len());
        let body = request.finish(&mut own.scratch);
        own.last_bytes = body.len();
        // If zstd cannot allocate, the snappy body is sent. The receiver rejects it, which triggers the
        // fallback to snappy.
        let body = match dialect.compression {
            Compression::Snappy => body,
            Compression::Zstd => own.scratch.to_zstd(&body).unwrap_or(body),
        };
        Built {
            request: Packed { body, counted, dialect, series },
            rows,
            kept: rows.saturating_sub(counted.dropped.samples + counted.dropped.histograms),
            is_empty: counted.sent.total() == 0,
            bytes: plain_len,
        }
    }

    fn slice(&self, batch: &Queued, rows: Range<usize>) -> Queued {
        batch.slice(rows)
    }

    async fn send(&self, packed: &Packed, attempt: u32) -> delivery::Response {
        let answer = self.attempt(packed, attempt).await;
        let mut response = self.classify(&answer, packed.counted.sent, packed.dialect);
        if let (Ok(answer), Outcome::Accepted | Outcome::Partial(_)) = (&answer, response.outcome) {
            self.count_stored(packed, answer, response.outcome);
        }
        if let (Some(series), Outcome::Rejected | Outcome::TooLarge) = (&packed.series, response.outcome) {
            response.message = format!("{} (series {series})", response.message);
        }
        response
    }

    fn count_retry(&self, packed: &Packed) {
        self.reporter.metrics.count(packed.counted.sent, |kind| &kind.retried);
    }

    fn count_drop(&self, packed: &Packed, _: &delivery::Response) {
        self.reporter.metrics.count(packed.counted.sent, |kind| &kind.failed);
    }

    fn done(&self, packed: &Packed) {
        self.reporter.metrics.left_out(&packed.counted);
        if packed.counted.unsupported > 0 {
            self.reporter.histograms_unsupported();
        }
    }

    /// Evicts unused templates and updates the template metrics.
    fn tick(&self) {
        let (dialect, _) = self.negotiation.current(Instant::now());
        match dialect.message {
            Message::V1 => self.encoders.v2.clear(),
            Message::V2 => self.encoders.v1.clear(),
        }
        self.encoders.of(dialect.message).sweep();
        let metrics = &self.reporter.metrics;
        metrics.message_version.set(if dialect.message == Message::V2 { 2 } else { 1 });
        let now = [self.encoders.v1.template_usage(), self.encoders.v2.template_usage()];
        metrics.template_bytes.set(now.iter().map(|usage| usage.bytes as i64).sum());
        let before = std::mem::replace(&mut *self.templates.lock(), now);
        for (now, before) in now.iter().zip(before) {
            metrics.templates_built.inc_by(now.built - before.built);
            metrics.templates_widened.inc_by(now.widened - before.widened);
        }
    }
}

impl Sender {
    /// The oldest timestamp that is sent, in milliseconds.
    fn oldest(&self) -> i64 {
        let limit = self.config.queue.sample_age_limit;
        if limit.is_zero() {
            return i64::MIN;
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
            - i64::try_from(limit.as_millis()).unwrap_or(i64::MAX)
    }

    /// Counts a request of which the receiver stored all or part.
    fn count_stored(&self, packed: &Packed, response: &Response, outcome: Outcome) {
        let (sent, metrics) = (packed.counted.sent, &self.reporter.metrics);
        if self.negotiation.understood(packed.dialect) {
            self.reporter.understood(packed.dialect);
        }
        let rejected = match outcome {
            Outcome::Partial(rejected) => rejected.of(sent.samples + sent.histograms).0,
            _ => 0,
        };
        // Without 2.0 headers, the kinds of the rejected rows are unknown.
        let samples = rejected.min(sent.samples);
        let estimate = Tally { samples, histograms: rejected - samples, exemplars: 0 };
        let asked = Asked { sent, dialect: packed.dialect, confirmed: true };
        metrics.count(unwritten(response, asked).unwrap_or(estimate), |kind| &kind.failed);
        if outcome == Outcome::Accepted || rejected < sent.samples + sent.histograms {
            EndpointMetrics::raise(&metrics.highest_sent, packed.counted.latest);
        }
    }

    /// Classifies the result of a request that contained `sent`, and falls back to another encoding if the
    /// receiver does not understand `dialect`.
    pub fn classify(
        &self,
        answer: &Result<Response, PostError>,
        sent: Tally,
        dialect: Encoding,
    ) -> delivery::Response {
        let Ok(response) = answer else { return delivery::Response::missing(describe(answer)) };
        let now = Instant::now();
        let (current, confirmed) = self.negotiation.current(now);
        let outcome =
            match judge(response, Asked { sent, dialect, confirmed: confirmed && current == dialect }) {
                Verdict::Data(outcome) => outcome,
                Verdict::Foreign(what) => match self.negotiation.not_understood(dialect, what, now) {
                    Next::SendAgain { news } => {
                        self.reporter.fell_back(news, &describe(answer));
                        Outcome::Renegotiated
                    }
                    Next::Retry => Outcome::Failed,
                },
            };
        let retry_after = response.retry_after.as_deref();
        delivery::Response {
            outcome,
            status: response.status,
            retry_after: retry_after.and_then(|value| delivery::retry_after(value, SystemTime::now())),
            message: if outcome == Outcome::Accepted && response.status < 300 {
                String::new()
            } else {
                describe(answer)
            },
        }
    }

    async fn attempt(&self, packed: &Packed, retries: u32) -> Result<Response, PostError> {
        let Self { config, reporter, post, .. } = self;
        let mut headers = send::headers(&config.user_agent, packed.dialect);
        if retries > 0 {
            headers.insert(send::RETRY_ATTEMPT, HeaderValue::from(retries));
        }
        reporter.metrics.count(packed.counted.sent, |kind| &kind.total);
        reporter.metrics.bytes.inc_by(packed.body.len() as u64);
        let began = Instant::now();
        let span = reporter.span(packed.counted.sent, packed.body.len(), retries);
        let request = post(headers, packed.body.clone()).instrument(span.clone());
        let answer = timeout(config.remote_timeout, request).await;
        reporter.metrics.duration.observe(began.elapsed().as_secs_f64());
        let answer = answer.unwrap_or_else(|_| {
            Err(PostError(format!("no response within {} s", config.remote_timeout.as_secs_f64()).into()))
        });
        if !answer.as_ref().is_ok_and(|answer| answer.status < 300) {
            span.record("error", describe(&answer));
        }
        answer
    }
}
