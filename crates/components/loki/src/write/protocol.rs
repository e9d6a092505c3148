//! Loki's push protocol: builds requests from blocks, and classifies the responses
//! (<https://grafana.com/docs/loki/latest/reference/loki-http-api/#ingest-logs>; the error texts are in Loki's
//! `pkg/validation/validate.go`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use delivery::{BuiltRequest, Outcome, Protocol, RejectedRows, Response, StreamId};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use sink::{HttpResponse, Poster};
use tokio::time::{Instant, timeout};

use super::block::Block;
use super::metrics::{Metrics, TenantMetrics};
use super::{block_slice, fragment, rejection};

/// The header that names the tenant.
pub(super) const ORG_ID: HeaderName = HeaderName::from_static("x-scope-orgid");

/// A request smaller than this is below any burst size that is used in practice.
const MIN_BURST: usize = 32 << 10;
/// The hint about `url` in the message for a 404.
const URL_HINT: &str =
    "which usually ends with /loki/api/v1/push, for VictoriaLogs with /insert/loki/api/v1/push";

/// What all shards of an endpoint share.
pub(super) struct Loki {
    pub poster: Poster,
    pub metrics: Metrics,
    pub options: Options,
}

/// The configured properties of requests.
#[derive(Clone)]
pub(super) struct Options {
    /// For lines that have no tenant.
    pub tenant: Option<HeaderValue>,
    /// Bytes of a request before compression.
    pub batch_size: usize,
    pub max_streams: usize,
    pub remote_timeout: Duration,
}

/// An encoded push request.
#[derive(Default)]
pub(super) struct Request {
    tenant: Box<str>,
    body: Bytes,
    entries: usize,
    /// An upper bound, because a stream may occur in several blocks.
    streams: usize,
    /// Its size before compression.
    uncompressed_len: usize,
    /// For each block: when it was accepted, and its lines.
    blocks: Vec<(i64, u32)>,
}

impl Protocol for Loki {
    type Payload = Block;
    type Request = Request;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Block, usize)>,
        max_bytes: usize,
        (): &mut (),
    ) -> BuiltRequest<Request> {
        let limit = self.options.batch_size.min(max_bytes);
        let mut request = Request::default();
        let mut blocks = Vec::new();
        for (block, first_row) in payloads {
            let entries = block.content.entries as usize;
            let block = if first_row > 0 { self.slice(&block, first_row..entries) } else { block };
            let block = if blocks.is_empty() { self.cut_to_fit(block, limit) } else { block };

            let is_partial = first_row + (block.content.entries as usize) < entries;
            let content = &*block.content;
            let fits = request.uncompressed_len + content.uncompressed_len as usize <= limit
                && request.streams + content.streams as usize <= self.options.max_streams;
            if !fits && !blocks.is_empty() {
                break;
            }
            request.uncompressed_len += content.uncompressed_len as usize;
            request.streams += content.streams as usize;
            request.entries += content.entries as usize;
            request.blocks.push((content.received_at, content.entries));
            blocks.push(block);
            if is_partial {
                break;
            }
        }
        let fragments: Vec<_> = blocks.iter().map(|block| &block.content.fragment).collect();
        request.body = fragment::join(&fragments, request.uncompressed_len).into();
        request.tenant = blocks.first().map(|block| block.content.tenant.clone()).unwrap_or_default();
        let (rows, bytes) = (request.entries, request.uncompressed_len);
        BuiltRequest { request, rows, kept_rows: rows, is_empty: rows == 0, bytes }
    }

    fn visit_origins(&self, block: &Block, visit: &mut dyn FnMut(&str, usize)) {
        block_slice::visit_streams(&block.content, visit);
    }

    fn slice(&self, block: &Block, rows: Range<usize>) -> Block {
        block_slice::select(&block.content, &|row| rows.contains(&row)).into()
    }

    fn streams(&self, block: &Block) -> Vec<(StreamId, usize)> {
        block_slice::streams(&block.content)
    }

    fn remainder(&self, block: &Block, is_resolved: &dyn Fn(usize) -> bool) -> Option<Block> {
        let has_resolved_rows = (0..block.content.entries as usize).any(is_resolved);

        has_resolved_rows.then(|| block_slice::select(&block.content, &|row| !is_resolved(row)).into())
    }

    async fn send(&self, request: &Request, _: u32) -> Response {
        let metrics = self.tenant_metrics(request);
        metrics.initialize();
        // Without the header, the lines would be stored under another tenant.
        let Ok(tenant) = HeaderValue::from_bytes(request.tenant.as_bytes()) else {
            return Response::unsendable("the tenant name is not a valid HTTP header value".to_owned());
        };
        let started = Instant::now();
        let http_response = self.post(tenant, request.body.clone()).await;
        metrics.record_duration(
            http_response.as_ref().map_or(0, |http_response| http_response.status),
            started.elapsed(),
        );
        let response = http_response
            .map_or_else(Response::transport_error, |http_response| classify(&http_response, request));
        match response.outcome {
            Outcome::Accepted => metrics.record_sent(request.entries, request.body.len()),
            Outcome::Partial(RejectedRows::Exactly(rejected)) => {
                let lost = rejected.min(request.entries);
                let bytes = |entries: usize| request.body.len() * entries / request.entries.max(1);
                metrics.record_dropped(drop_reason(&response), lost, bytes(lost));
                let stored = request.entries - lost;
                metrics.record_sent(stored, bytes(stored));
            }
            _ => {}
        }
        response
    }

    async fn send_empty(&self, block: &Block) -> Response {
        self.push_nothing(&block.content.tenant).await
    }

    fn count_retry(&self, request: &Request) {
        self.tenant_metrics(request).record_retry();
    }

    fn count_drop(&self, request: &Request, response: &Response) {
        self.tenant_metrics(request).record_dropped(
            drop_reason(response),
            request.entries,
            request.body.len(),
        );
    }

    fn on_complete(&self, request: &Request) {
        self.tenant_metrics(request).record_latency(&request.blocks);
    }
}

impl Loki {
    /// Returns the first lines of a block that fit into one request, and at least one. A block can be older
    /// than the current limits, or come from a node with other ones.
    fn cut_to_fit(&self, mut block: Block, max_bytes: usize) -> Block {
        loop {
            let content = &*block.content;
            let entries = content.entries as usize;

            // Lines and streams have similar sizes, so the first estimate usually fits.
            let share = |limit: usize, amount: u32| entries.saturating_mul(limit) / (amount as usize).max(1);
            let fitting = share(max_bytes, content.uncompressed_len);
            let fitting = fitting.min(share(self.options.max_streams, content.streams)).max(1);
            if fitting >= entries {
                return block;
            }
            block = self.slice(&block, 0..fitting);
        }
    }

    async fn post(&self, tenant: HeaderValue, body: Bytes) -> Result<HttpResponse, ClassifiedError> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("snappy"));
        let tenant = Some(tenant).filter(|tenant| !tenant.is_empty()).or_else(|| self.options.tenant.clone());
        headers.extend(tenant.map(|tenant| (ORG_ID, tenant)));
        let limit = self.options.remote_timeout;
        let http_response = timeout(limit, self.poster.post(headers, body)).await;
        http_response.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("no response within {} s", limit.as_secs_f64())))
        })
    }

    /// Sends a request without lines, which does not count in the metrics.
    pub async fn probe(self: Arc<Self>, tenant: String) -> Response {
        self.push_nothing(&tenant).await
    }

    async fn push_nothing(&self, tenant: &str) -> Response {
        /// The snappy block of an empty message.
        const EMPTY_REQUEST: &[u8] = &[0];

        let tenant = HeaderValue::from_bytes(tenant.as_bytes()).unwrap_or(HeaderValue::from_static(""));
        match self.post(tenant, Bytes::from_static(EMPTY_REQUEST)).await {
            Ok(response) => response.classify("lines", "the URL of Loki's push API"),
            Err(error) => Response::transport_error(error),
        }
    }

    /// Returns the `tenant` label for lines without a tenant.
    pub fn default_tenant(&self) -> &str {
        self.options.default_tenant()
    }

    fn tenant_metrics<'a>(&'a self, request: &'a Request) -> TenantMetrics<'a> {
        self.metrics.tenant(if request.tenant.is_empty() { self.default_tenant() } else { &request.tenant })
    }
}

impl Options {
    /// Returns the `tenant` label for lines without a tenant. A tenant from `headers` may be secret.
    pub fn default_tenant(&self) -> &str {
        let configured = self.tenant.as_ref().filter(|tenant| !tenant.is_sensitive());
        configured.and_then(|tenant| tenant.to_str().ok()).unwrap_or_default()
    }
}

/// Returns the label `reason` for the lines that are dropped after a response.
const fn drop_reason(response: &Response) -> &'static str {
    match (response.status, response.outcome) {
        (429, Outcome::Partial(_)) => "stream_limited",
        (429, _) => "rate_limited",
        _ => "ingester_error",
    }
}

fn classify(http_response: &HttpResponse, request: &Request) -> Response {
    let mut response = http_response.classify("lines", URL_HINT);
    let text = || String::from_utf8_lossy(&http_response.body);
    let may_split = request.entries > 1 && request.uncompressed_len >= MIN_BURST;
    match response.outcome {
        Outcome::Partial(_) => {
            let wording = delivery::wording(&text());
            let whole_stream =
                (request.streams == 1 && rejection::is_stream_error(&wording)).then_some(request.entries);
            if let Some(lines) = whole_stream.or_else(|| rejection::rejected_lines(&wording, request.entries))
            {
                response.outcome = Outcome::Partial(RejectedRows::Exactly(lines));
            }
        }
        Outcome::Failed
            if http_response.status == 429 && may_split && rejection::may_exceed_burst(&text()) =>
        {
            response.outcome = Outcome::TooLarge;
        }
        _ => {}
    }
    response
}
