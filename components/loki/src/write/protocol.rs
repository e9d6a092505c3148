//! Loki's push protocol: requests made of blocks, and what receivers answer
//! (<https://grafana.com/docs/loki/latest/reference/loki-http-api/#ingest-logs>; errors in Loki's
//! `pkg/validation/validate.go`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use delivery::{Built, Endpoint, Largest, Protocol, Verdict, retry_after};
use endpoints::{Answer, Poster};
use hashbrown::HashSet;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use parking_lot::Mutex;
use prost::encoding::encode_varint;
use tokio::time::{Instant, timeout};

use super::block::Block;
use super::metrics::{Metrics, OfTenant};
use super::part::Part;
use super::refusal;

/// Who the lines belong to, in Loki with several tenants.
pub(super) const ORG_ID: HeaderName = HeaderName::from_static("x-scope-orgid");

/// Lines that name their own tenant are sent again so often if the receiver refuses that tenant: as in Alloy.
/// Then its later requests have one attempt each until one gets through, so that it does not stop the others.
const TENANT_ATTEMPTS: u32 = 10;
/// More refused tenants are not remembered.
const MAX_REFUSED: usize = 10_000;
/// Answers with 500 that mean 413: gRPC within Loki.
const TOO_LARGE: [&str; 2] = ["received message larger than max", "trying to send message larger than max"];
/// An answer with 429 that means 400: `StreamLimitErrorMsg` in Loki's `pkg/ingester/instance.go`.
const STREAM_LIMIT: &str = "active stream limit exceeded";
/// What is said of `url` if nothing is there.
const URL: &str = "which usually ends with /loki/api/v1/push, for VictoriaLogs with /insert/loki/api/v1/push";
/// How Loki says that a request has no tenant (dskit, `user/id.go`).
const NO_TENANT: &str = "no org id";

/// What all shards of an endpoint share.
pub(super) struct Loki {
    poster: Poster,
    endpoint: Arc<Endpoint<Block>>,
    metrics: Metrics,
    options: Options,
    largest: Largest,
    /// Tenants that the receiver refuses.
    refused: Mutex<HashSet<Box<str>>>,
    /// Whether it has taken lines that name their tenant.
    has_tenants: AtomicBool,
}

/// What to do after an answer.
enum Outcome {
    Delivered,
    /// To be sent in smaller requests.
    TooLarge,
    /// Never again; the reason as metrics have it.
    Dropped(&'static str),
    /// So many lines are dropped, and the others stored.
    Partly(usize),
    Later,
}

/// How requests are made and what is done about failed ones, as configured.
#[derive(Clone)]
pub(super) struct Options {
    /// For lines that have no tenant.
    pub tenant: Option<HeaderValue>,
    /// Bytes of a request before packing.
    pub batch_size: usize,
    pub max_streams: usize,
    pub remote_timeout: Duration,
    /// Attempts after the first; 0 for no end.
    pub max_retries: u32,
    pub retry_on_429: bool,
}

/// A request as it goes out.
pub(super) struct Request {
    tenant: Box<str>,
    /// What is not done with, the next one last. It is one, unless a block alone was too large.
    parts: Mutex<Vec<Part>>,
    /// Of each block: when it was taken, and its lines.
    blocks: Vec<(i64, u32)>,
    /// Its bytes before packing, and how many it was made with.
    plain: usize,
    limit: usize,
}

impl Protocol for Loki {
    type Payload = Block;
    type Request = Request;
    type Shard = ();

    fn build(&self, lane: &mut dyn Iterator<Item = (Block, usize)>, (): &mut ()) -> Built<Request> {
        let limit = self.options.batch_size.min(self.largest.now(Instant::now()));
        let mut blocks = Vec::<Block>::new();
        let mut plain = 0;
        let mut streams = 0;
        let mut entries = 0;
        for (block, _) in lane {
            let more = &*block.content;
            let of = blocks.first();
            let fits = plain + more.plain as usize <= limit
                && streams + more.streams as usize <= self.options.max_streams;
            if of.is_some_and(|first| !fits || first.content.tenant != more.tenant) {
                break;
            }
            plain += more.plain as usize;
            streams += more.streams as usize;
            entries += more.entries as usize;
            blocks.push(block);
        }
        let packed = blocks.iter().map(|block| block.content.packed.len()).sum::<usize>();
        let mut body = Vec::with_capacity(10 + packed);
        encode_varint(plain as u64, &mut body);
        blocks.iter().for_each(|block| body.extend_from_slice(&block.content.packed));
        let tenant = blocks.first().map(|block| block.content.tenant.clone()).unwrap_or_default();
        let (whole, is_empty) = (blocks.len(), blocks.is_empty());
        let blocks = blocks.iter().map(|block| (block.content.taken, block.content.entries)).collect();
        let parts = Mutex::new(vec![Part { body: body.into(), entries }]);
        let request = Request { tenant, parts, blocks, plain, limit };
        Built { request, is_empty, whole, part: 0, rows: entries, kept: entries }
    }

    async fn send(&self, request: &Request, (): &mut (), attempt: u32) -> Verdict {
        let metrics = self.metrics.tenant(self.tenant(request));
        metrics.show();
        let next = || request.parts.lock().last().cloned();
        while let Some(part) = next() {
            match self.send_part(request, &part, &metrics, attempt).await {
                Ok(halves) => {
                    let mut parts = request.parts.lock();
                    parts.pop();
                    parts.extend(halves.into_iter().flatten().rev());
                }
                Err(verdict) => return verdict,
            }
        }
        metrics.propagated(&request.blocks);
        Verdict::Done
    }
}

impl Loki {
    pub fn new(poster: Poster, endpoint: Arc<Endpoint<Block>>, metrics: Metrics, options: Options) -> Self {
        let largest = Largest::default();
        let refused = Mutex::default();
        let has_tenants = AtomicBool::new(false);
        Self { poster, endpoint, metrics, options, largest, refused, has_tenants }
    }

    /// Sends a part once. If it is done with: what is to be sent in its place.
    async fn send_part(
        &self,
        request: &Request,
        part: &Part,
        metrics: &OfTenant<'_>,
        attempt: u32,
    ) -> Result<Option<[Part; 2]>, Verdict> {
        let began = Instant::now();
        let answer = self.post(request, part.body.clone()).await;
        metrics.duration(answer.as_ref().map_or(0, |answer| answer.status), began.elapsed());
        let message = answer.as_ref().map_or_else(Clone::clone, |answer| answer.describe("lines", URL));
        let drop = |reason| {
            metrics.dropped(reason, part.entries, part.body.len());
            self.endpoint.rejected(format_args!("{} log entries", part.entries), &message);
        };
        match self.outcome(request, part, answer.as_ref().ok(), attempt) {
            Outcome::Delivered => {
                metrics.sent(part.entries, part.body.len());
                self.endpoint.delivered();
                self.refused.lock().remove(&request.tenant);
                self.has_tenants.fetch_or(!request.tenant.is_empty(), Ordering::Relaxed);
            }
            Outcome::TooLarge if request.blocks.len() > 1 => {
                self.largest.refused(request.plain, request.limit, Instant::now());
                return Err(Verdict::Rebuild);
            }
            Outcome::TooLarge => match part.halves() {
                None => drop("ingester_error"),
                halves => return Ok(halves),
            },
            Outcome::Dropped(reason) => drop(reason),
            Outcome::Partly(lost) => {
                let bytes = part.body.len() * lost / part.entries.max(1);
                metrics.dropped("ingester_error", lost, bytes);
                metrics.sent(part.entries - lost, part.body.len() - bytes);
                self.endpoint.rejected(format_args!("{lost} of {} log entries", part.entries), &message);
            }
            Outcome::Later => {
                metrics.retried();
                let headers = answer.ok().map(|answer| answer.headers);
                let asked =
                    headers.as_ref().and_then(|headers| headers.get(header::RETRY_AFTER)?.to_str().ok());
                let after = asked.and_then(|asked| retry_after(asked, SystemTime::now()));
                return Err(Verdict::Again { after, message, rebuild: false });
            }
        }
        Ok(None)
    }

    fn outcome(&self, request: &Request, part: &Part, answer: Option<&Answer>, attempt: u32) -> Outcome {
        let (status, text) = answer.map_or((0, ""), |answer| (answer.status, &*answer.excerpt));
        let status = if answer.is_some_and(Answer::is_from_elsewhere) { 404 } else { status };
        let is_too_large = status == 413 || status == 500 && TOO_LARGE.iter().any(|says| text.contains(says));
        let max_retries = self.options.max_retries;
        match status {
            200..=299 => Outcome::Delivered,
            _ if is_too_large => Outcome::TooLarge,
            // Loki has stored the good lines, and names one that it will never take.
            400 | 422 => answer
                .and_then(|answer| refusal::refused(&String::from_utf8_lossy(&answer.body), part.entries))
                .filter(|lost| *lost < part.entries)
                .map_or(Outcome::Dropped("ingester_error"), Outcome::Partly),
            429 if text.contains(STREAM_LIMIT) => Outcome::Dropped("stream_limited"),
            429 if !self.options.retry_on_429 => Outcome::Dropped("rate_limited"),
            _ if max_retries > 0 && attempt >= max_retries
                || self.gives_up(request, status, text, attempt) =>
            {
                Outcome::Dropped(if status == 429 { "rate_limited" } else { "ingester_error" })
            }
            _ => Outcome::Later,
        }
    }

    /// Whether the tenant is the trouble, and has had its attempts.
    fn gives_up(&self, request: &Request, status: u16, text: &str, attempt: u32) -> bool {
        // Where no line names its tenant, the endpoint lacks its `tenant_id`: its lines wait for that.
        let lacks_tenant = text.contains(NO_TENANT) && self.has_tenants.load(Ordering::Relaxed);
        let is_about_tenant = !request.tenant.is_empty() || lacks_tenant;
        if !(400..500).contains(&status) || !is_about_tenant {
            return false;
        }
        let mut refused = self.refused.lock();
        if refused.contains(&request.tenant) {
            return true;
        }
        if attempt + 1 >= TENANT_ATTEMPTS && refused.len() < MAX_REFUSED {
            refused.insert(request.tenant.clone());
        }
        attempt + 1 >= TENANT_ATTEMPTS
    }

    async fn post(&self, request: &Request, body: Bytes) -> Result<Answer, String> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("snappy"));
        let Ok(own) = HeaderValue::from_str(&request.tenant) else {
            // Not sent: without the header the lines would be another tenant's.
            return Ok(Answer {
                status: 400,
                excerpt: "the tenant can't be sent in a header".into(),
                ..Answer::default()
            });
        };
        let tenant = Some(own).filter(|tenant| !tenant.is_empty()).or_else(|| self.options.tenant.clone());
        headers.extend(tenant.map(|tenant| (ORG_ID, tenant)));
        let within = self.options.remote_timeout;
        let answer = timeout(within, self.poster.post(headers, body)).await;
        answer.unwrap_or_else(|_| Err(format!("no answer within {} s", within.as_secs_f64())))
    }

    /// The tenant of lines that have none, as metrics name it: what is configured as a header may be secret.
    pub fn default_tenant(&self) -> &str {
        let configured = self.options.tenant.as_ref().filter(|tenant| !tenant.is_sensitive());
        configured.and_then(|tenant| tenant.to_str().ok()).unwrap_or_default()
    }

    fn tenant<'a>(&'a self, request: &'a Request) -> &'a str {
        if request.tenant.is_empty() { self.default_tenant() } else { &request.tenant }
    }
}
