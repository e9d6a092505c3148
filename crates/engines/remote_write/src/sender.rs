//! The remote write protocol for the queue: builds requests from batches, sends them, and classifies the
//! responses.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use delivery::Meaning;
use delivery::{BuiltRequest, ErrorKind, Outcome, Protocol, RejectedRows};
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::batch::{Labeling, QueuedBatch};
use crate::classify::{Classification, RequestInfo, classify, describe, parse, unwritten};
use crate::config::Config;
use crate::encode::{Encoder, Message, RowCounts, Scratch, Tally, TemplateUsage};
use crate::metadata::FamilyTracker;
use crate::metrics::{EndpointMetrics, TenantCounts};
use crate::negotiation::{Compression, Encoding, Negotiation, NegotiationAction};
use crate::reports::Reporter;
use crate::retention::{millis, now_millis};
use crate::send::{self, BoxedPost, PostError, Response};
use crate::tenants::{Router, TenantConfig};

/// The snappy block of an empty message.
pub(crate) const EMPTY_REQUEST: &[u8] = &[0];
/// The encoding that every receiver supports.
pub(crate) const PROBE_ENCODING: Encoding =
    Encoding { message: Message::V1, compression: Compression::Snappy };

/// How long native histograms are left out after the receiver has reported them as disabled. Each further
/// attempt costs it one request.
const HISTOGRAM_BACKOFF: Duration = Duration::from_secs(300);

/// The state that all shards of an endpoint share.
pub(crate) struct Sender {
    pub config: Config,
    pub encoders: Encoders,
    /// The encoders for all tenants but the default, if the tenant label is removed.
    pub tenant_encoders: Option<Encoders>,
    /// The encoders for batches whose labeling is done.
    pub verbatim_encoders: Encoders,
    pub router: Option<Arc<Router>>,
    pub negotiation: Negotiation,
    pub reporter: Arc<Reporter>,
    pub families: Arc<FamilyTracker>,
    pub client: BoxedPost,
    /// The template statistics at the last tick.
    pub templates: Mutex<[TemplateUsage; 6]>,
    /// Set if the receiver has reported native histograms as disabled.
    pub histograms_resume_at: Mutex<Option<Instant>>,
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

thread_local! {
    /// The encoding buffers. One set per shard would take up to 100 MiB while the receiver is slow.
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

/// The state that a shard keeps between requests.
#[derive(Default)]
pub(crate) struct ShardState {
    /// The size of the last request, used to preallocate the next one.
    last_bytes: usize,
}

/// An encoded request.
pub(crate) struct EncodedRequest {
    body: Bytes,
    counts: RowCounts,
    encoding: Encoding,
    tenant: Option<Arc<str>>,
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
        SCRATCH.with_borrow_mut(|scratch| self.encode(payloads, max_bytes, shard, scratch))
    }

    fn visit_origins(&self, batch: &QueuedBatch, visit: &mut dyn FnMut(&str, usize)) {
        batch.visit_targets(visit);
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
            response.remark = Some(format!("series {series}").into());
        }
        response
    }

    async fn send_empty(&self, batch: &QueuedBatch) -> delivery::Response {
        let headers = self.headers(PROBE_ENCODING, batch.1.tenant.as_deref());
        let request = self.post(headers, Bytes::from_static(EMPTY_REQUEST));
        probe_response(request, self.config.remote_timeout).await
    }

    fn count_retry(&self, request: &EncodedRequest) {
        self.reporter.metrics.count(request.counts.sent, |kind| &kind.retried);
        let retried = request.counts.sent.samples + request.counts.sent.histograms;
        self.count_for_tenant(request, TenantCounts { retried, ..TenantCounts::default() });
    }

    fn count_drop(&self, request: &EncodedRequest, response: &delivery::Response) {
        self.reporter.metrics.count(request.counts.sent, |kind| &kind.failed);
        let failed = request.counts.sent.samples + request.counts.sent.histograms;
        self.count_for_tenant(request, TenantCounts { failed, ..TenantCounts::default() });

        let is_rollback = response.outcome == Outcome::Rejected && response.is_about_time();
        if is_rollback && failed > 1 && request.encoding.message == Message::V1 {
            self.reporter.report_rollback();
        }
    }

    fn omitted_rows(&self, request: &EncodedRequest) -> delivery::OmittedRows {
        let counts = &request.counts;
        delivery::OmittedRows {
            expired: counts.too_old.samples + counts.too_old.histograms,
            unsupported: counts.unsupported + counts.omitted_histograms,
        }
    }

    fn on_complete(&self, request: &EncodedRequest) {
        self.reporter.metrics.count_omitted(&request.counts);
        if request.counts.unsupported > 0 {
            self.reporter.report_unsupported_histograms();
        }
        if request.counts.omitted_histograms > 0 {
            let advice = "enable them in the backend, which rejects them";
            self.reporter.report_disabled_histograms(request.counts.omitted_histograms, advice);
        }
    }

    fn has_retention_limit(&self) -> bool {
        self.config.retention.is_some() || !self.config.queue.sample_age_limit.is_zero()
    }

    /// Evicts unused templates and tenants, and updates the template metrics.
    fn tick(&self) {
        let (encoding, _) = self.negotiation.current(Instant::now());
        if let Some(router) = &self.router {
            router.sweep();
        }

        let all_encoders = [&self.encoders, &self.verbatim_encoders].into_iter().chain(&self.tenant_encoders);
        let mut current = [TemplateUsage::default(); 6];
        for (index, encoders) in all_encoders.enumerate() {
            // Negotiation may have changed the version, and templates of the other one would only use memory.
            match encoding.message {
                Message::V1 => encoders.v2.clear(),
                Message::V2 => encoders.v1.clear(),
            }
            encoders.for_message(encoding.message).sweep();
            current[2 * index] = encoders.v1.template_usage();
            current[2 * index + 1] = encoders.v2.template_usage();
        }

        let metrics = &self.reporter.metrics;
        metrics.tenants.expire();
        metrics.message_version.set(if encoding.message == Message::V2 { 2 } else { 1 });
        metrics.template_bytes.set(current.iter().map(|usage| usage.bytes as i64).sum());

        let previous = std::mem::replace(&mut *self.templates.lock(), current);
        for (current, previous) in current.iter().zip(previous) {
            metrics.templates_built.inc_by(current.built - previous.built);
            metrics.templates_widened.inc_by(current.widened - previous.widened);
        }
    }
}

impl Sender {
    fn encode(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedBatch, usize)>,
        max_bytes: usize,
        shard: &mut ShardState,
        scratch: &mut Scratch,
    ) -> BuiltRequest<EncodedRequest> {
        let (encoding, _) = self.negotiation.current(Instant::now());
        let mut payloads = payloads.peekable();
        let tenant = payloads.peek().and_then(|(queued, _)| queued.1.tenant.clone());
        let encoder = self.encoders_for(tenant.as_deref()).for_message(encoding.message);

        let omits_histograms = self.histograms_resume_at.lock().is_some_and(|at| Instant::now() < at);
        let now = now_millis();
        let mut request = encoder.new_request(shard.last_bytes + shard.last_bytes / 8, scratch);
        request.limit(max_bytes);

        let mut rows = 0;
        let mut first_row = None;
        for (queued, from) in payloads {
            let QueuedBatch(batch, envelope) = &queued;
            let min_timestamp = self.min_timestamp(envelope.arrival_time, now);
            let encoder = match envelope.labeling {
                Labeling::Pending => encoder,
                Labeling::Done => self.verbatim_encoders.for_message(encoding.message),
            };
            encoder.omit_histograms(omits_histograms);
            let to = encoder.add(&mut request, batch, from, min_timestamp, scratch);
            rows += to - from;

            let is_full = to < batch.len();
            first_row = first_row.or((to > from).then_some((queued, from)));
            if is_full {
                break;
            }
        }

        let series = first_row.filter(|_| rows == 1).and_then(|(queued, row)| {
            queued.0.layout.iter().nth(row).map(|series| series.to_labels().to_string().into())
        });

        let counts = request.counts;
        let uncompressed_len = request.uncompressed_len();
        let body = request.finish(scratch);
        shard.last_bytes = body.len();

        // If zstd cannot allocate, the snappy body is sent. The receiver rejects it, which triggers the
        // fallback to snappy.
        let body = match encoding.compression {
            Compression::Snappy => body,
            Compression::Zstd => scratch.to_zstd(&body).unwrap_or(body),
        };

        BuiltRequest {
            request: EncodedRequest { body, counts, encoding, tenant, series },
            rows,
            kept_rows: rows.saturating_sub(counts.dropped.samples + counts.dropped.histograms),
            is_empty: counts.sent.total() == 0,
            bytes: uncompressed_len,
        }
    }

    /// The oldest timestamp that is sent of a batch with this stored arrival time, in milliseconds.
    fn min_timestamp(&self, arrival_time: Option<i64>, now: i64) -> i64 {
        let Config { queue, retention, .. } = &self.config;
        let retained = retention.map_or(i64::MIN, |retention| retention.min_timestamp(arrival_time, now));
        if queue.sample_age_limit.is_zero() {
            retained
        } else {
            retained.max(now - millis(queue.sample_age_limit))
        }
    }

    /// Returns the encoders that apply the labeling of this endpoint for a tenant.
    pub fn encoders_for(&self, tenant: Option<&str>) -> &Encoders {
        match (&self.tenant_encoders, &self.config.tenant, tenant) {
            (Some(encoders), Some(config), Some(tenant)) if tenant != &*config.default => encoders,
            _ => &self.encoders,
        }
    }

    /// Returns the headers of a request. Data that was queued without a tenant goes to the default tenant,
    /// and data with a tenant keeps it after tenant routing is disabled.
    pub fn headers(&self, encoding: Encoding, tenant: Option<&str>) -> HeaderMap {
        let mut headers = send::headers(&self.config.user_agent, encoding);

        let config = self.config.tenant.as_ref();
        let tenant = tenant.or(config.map(|config| &*config.default));
        if let Some(Ok(value)) = tenant.map(|tenant| HeaderValue::from_bytes(tenant.as_bytes())) {
            let name = match config {
                Some(config) => config.header.clone(),
                None => HeaderName::from_static(TenantConfig::DEFAULT_HEADER),
            };
            headers.insert(name, value);
        }
        headers
    }

    /// Sends a request with the endpoint's client.
    pub fn post(&self, headers: HeaderMap, body: Bytes) -> BoxFuture<'static, Result<Response, PostError>> {
        (self.client)(headers, body)
    }

    fn count_for_tenant(&self, request: &EncodedRequest, counts: TenantCounts) {
        self.reporter.metrics.tenants.count(request.tenant.as_ref(), counts);
    }

    /// Counts a request of which the receiver stored all or part.
    fn count_stored(&self, request: &EncodedRequest, response: &Response, outcome: Outcome) {
        let sent = request.counts.sent;
        let metrics = &self.reporter.metrics;
        if self.negotiation.record_accepted(request.encoding) {
            self.reporter.report_encoding_change(request.encoding);
        }

        let rejected = match outcome {
            Outcome::Partial(RejectedRows::Exactly(rows)) => rows.min(sent.samples + sent.histograms),
            _ => 0,
        };
        let has_stored = outcome == Outcome::Accepted || rejected < sent.samples + sent.histograms;
        if has_stored && let Some(latest) = request.counts.latest {
            EndpointMetrics::set_max_timestamp(&metrics.highest_sent, latest);
        }

        // The queue either keeps such a request, or counts all of it as failed.
        if outcome == Outcome::Partial(RejectedRows::Unknown) {
            return;
        }

        // Without 2.0 headers, the kinds of the rejected rows are unknown.
        let samples = rejected.min(sent.samples);
        let estimate = Tally { samples, histograms: rejected - samples, exemplars: 0 };
        let request_info = RequestInfo { sent, encoding: request.encoding, confirmed: true };
        let not_stored = unwritten(response, request_info).unwrap_or(estimate);
        metrics.count(not_stored, |kind| &kind.failed);

        let failed = not_stored.samples + not_stored.histograms;
        let accepted = (sent.samples + sent.histograms).saturating_sub(failed);
        self.count_for_tenant(request, TenantCounts { accepted, retried: 0, failed });
    }

    /// Classifies the result of a request that contained `sent`, and falls back to another encoding if the
    /// receiver does not understand `encoding`.
    pub fn classify(
        &self,
        result: &Result<Response, PostError>,
        sent: Tally,
        encoding: Encoding,
    ) -> delivery::Response {
        let response = match result {
            Ok(response) => response,
            Err(PostError(error)) => return delivery::Response::transport_error(error.clone()),
        };

        let now = Instant::now();
        let (current, confirmed) = self.negotiation.current(now);
        let request = RequestInfo { sent, encoding, confirmed: confirmed && current == encoding };

        let mut parsed = parse(response);
        parsed.outcome = match classify(response, &parsed, request) {
            _ if parsed.meaning == Meaning::HistogramsDisabled && sent.histograms > 0 => {
                *self.histograms_resume_at.lock() = Some(now + HISTOGRAM_BACKOFF);
                Outcome::Renegotiated
            }
            Classification::Data(outcome) => outcome,
            Classification::UnsupportedEncoding(part) => {
                match self.negotiation.record_unsupported(encoding, part, now) {
                    NegotiationAction::Resend { abandoned } => {
                        self.reporter.report_fallback(abandoned, &parsed.error().message);
                        Outcome::Renegotiated
                    }
                    NegotiationAction::Retry => Outcome::Failed,
                }
            }
        };

        // The queue logs the message of an accepted request as a warning.
        if parsed.outcome == Outcome::Accepted && response.status < 300 {
            parsed.message.clear();
        } else if parsed.message.is_empty() {
            parsed.message = format!("status {} {}", response.status, send::excerpt(&response.body_excerpt))
                .trim_end()
                .into();
        }
        parsed
    }

    async fn attempt(&self, encoded: &EncodedRequest, retries: u32) -> Result<Response, PostError> {
        let Self { config, reporter, .. } = self;
        let mut headers = self.headers(encoded.encoding, encoded.tenant.as_deref());
        if retries > 0 {
            headers.insert(send::RETRY_ATTEMPT, HeaderValue::from(retries));
        }

        reporter.metrics.count(encoded.counts.sent, |kind| &kind.total);
        reporter.metrics.bytes.inc_by(encoded.body.len() as u64);

        let started = Instant::now();
        let span = reporter.span(encoded.counts.sent, encoded.body.len(), retries);
        let request = self.post(headers, encoded.body.clone()).instrument(span.clone());
        let result = with_timeout(request, config.remote_timeout).await;
        reporter.metrics.duration.observe(started.elapsed().as_secs_f64());

        if !result.as_ref().is_ok_and(|result| result.status < 300) {
            span.record("error", describe(&result));
        }
        result
    }
}

/// Waits for the response to a request without samples, which has no effect on the negotiated encoding.
pub(crate) async fn probe_response(
    request: impl Future<Output = Result<Response, PostError>>,
    limit: Duration,
) -> delivery::Response {
    match with_timeout(request, limit).await {
        Ok(response) => parse(&response),
        Err(PostError(error)) => delivery::Response::transport_error(error),
    }
}

async fn with_timeout(
    request: impl Future<Output = Result<Response, PostError>>,
    limit: Duration,
) -> Result<Response, PostError> {
    let result = timeout(limit, request).await;
    result.unwrap_or_else(|_| {
        let message = format!("no response within {} s", limit.as_secs_f64());
        Err(PostError(ErrorKind::Timeout.error(message)))
    })
}
