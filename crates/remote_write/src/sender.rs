//! Speaks remote write: makes requests of batches, sends them, and heeds what the receiver answers.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use delivery::{Built, Endpoint, Largest, Protocol};
use http::HeaderValue;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::answer::{Asked, Verdict, describe, judge};
use crate::batch::Queued;
use crate::config::Config;
use crate::encode::{Counted, Encoder, Message, Scratch, Tally, TemplateUsage};
use crate::metadata::Families;
use crate::metrics::EndpointMetrics;
use crate::negotiation::{Compression, Encoding, Negotiation, Next};
use crate::reports::Reporter;
use crate::send::{self, PostError, Posting, Response};
use crate::suspect::{Advice, Suspect};

/// Nobody limits requests to less: an answer of 413 to so few bytes means something else.
const ALWAYS_FITS: usize = 16 << 10;

/// What all shards of an endpoint share.
pub(crate) struct Sender {
    pub config: Config,
    pub encoders: Encoders,
    pub negotiation: Negotiation,
    pub largest: Largest,
    pub endpoint: Arc<Endpoint<Queued>>,
    pub reporter: Reporter,
    pub families: Arc<Families>,
    pub post: Posting,
    /// What templates had come to at the last look.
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

/// What a shard keeps between requests.
#[derive(Default)]
pub(crate) struct Own {
    scratch: Box<Scratch>,
    /// Bytes of the last request: the next one will take about as many.
    last_bytes: usize,
    suspect: Suspect,
}

/// A request as it goes out.
pub(crate) struct Packed {
    body: Bytes,
    counted: Counted,
    dialect: Encoding,
    /// Its bytes before compression.
    plain_len: usize,
    /// The size at which it would have been full.
    limit: usize,
    /// The series, if it is the only one and somebody looks for the bad one.
    series: Option<Box<str>>,
}

impl Protocol for Sender {
    type Payload = Queued;
    type Request = Packed;
    type Shard = Own;

    fn build(&self, lane: &mut dyn Iterator<Item = (Queued, usize)>, own: &mut Own) -> Built<Packed> {
        let (dialect, _) = self.negotiation.current(Instant::now());
        let encoder = self.encoders.of(dialect.message);
        let (oldest, limit) = (self.oldest(), self.largest.now(Instant::now()).min(own.suspect.limit()));
        let mut request = encoder.request(own.last_bytes + own.last_bytes / 8, &mut own.scratch);
        request.limit(limit);
        let (mut whole, mut part, mut rows) = (0, 0, 0);
        let mut series = None;
        for (Queued(batch), from) in lane {
            let to = encoder.add(&mut request, &batch, from, oldest, &mut own.scratch);
            rows += to - from;
            if own.suspect.is_looking() {
                let only =
                    || batch.layout.iter().nth(from).map(|series| series.to_labels().to_string().into());
                series = if rows == 1 { only() } else { None };
            }
            if to < batch.len() {
                part = to;
                break;
            }
            whole += 1;
        }
        let (counted, plain_len) = (request.counted, request.plain_len());
        let body = request.finish(&mut own.scratch);
        own.last_bytes = body.len();
        // If zstd gets no memory, the request goes out as it is, and the receiver's refusal leads to snappy.
        let body = match dialect.compression {
            Compression::Snappy => body,
            Compression::Zstd => own.scratch.to_zstd(&body).unwrap_or(body),
        };
        Built {
            request: Packed { body, counted, dialect, plain_len, limit, series },
            is_empty: counted.sent.total() == 0,
            whole,
            part,
            rows,
            kept: rows.saturating_sub(counted.dropped.samples + counted.dropped.histograms),
        }
    }

    async fn send(&self, packed: &Packed, own: &mut Own, attempt: u32) -> delivery::Verdict {
        let answer = self.attempt(packed, attempt).await;
        match self.verdict(&answer, packed) {
            Verdict::Delivered { lost } => self.delivered(packed, lost, &answer),
            Verdict::Spoiled if own.suspect.spoiled(packed.plain_len, Instant::now()) => {
                self.reporter.metrics.count(packed.counted.sent, |kind| &kind.retried);
                return delivery::Verdict::Rebuild;
            }
            Verdict::Spoiled => self.rejected(packed.counted.sent, &describe(&answer)),
            Verdict::Rejected { lost } => match &packed.series {
                Some(series) => self.rejected(lost, &format!("{}, says it of {series}", describe(&answer))),
                None => self.rejected(lost, &describe(&answer)),
            },
            Verdict::Foreign(_) | Verdict::TooLarge => return delivery::Verdict::Rebuild,
            Verdict::Again(after) => {
                self.reporter.metrics.count(packed.counted.sent, |kind| &kind.retried);
                let advice = self.advice(&answer, packed, &mut own.suspect);
                if advice != Advice::GiveUp {
                    let rebuild = advice == Advice::Divide || !self.config.queue.sample_age_limit.is_zero();
                    return delivery::Verdict::Again { after, message: describe(&answer), rebuild };
                }
                let message = format!("{}, while it takes other samples", describe(&answer));
                self.rejected(packed.counted.sent, &message);
            }
        }
        delivery::Verdict::Done
    }

    fn done(&self, packed: &Packed, own: &mut Own) {
        own.suspect.done(packed.plain_len);
        self.reporter.metrics.left_out(&packed.counted);
    }

    /// Lets go templates that are not needed and shows what the others come to.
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

    fn delivered(&self, packed: &Packed, lost: Tally, answer: &Result<Response, PostError>) {
        if self.negotiation.understood(packed.dialect) {
            self.reporter.understood(packed.dialect);
        }
        EndpointMetrics::raise(&self.reporter.metrics.highest_sent, packed.counted.latest);
        self.endpoint.delivered();
        // Who has taken all samples and leaves out exemplars does not keep them: that is counted, and no
        // trouble.
        if lost.samples + lost.histograms > 0 {
            self.rejected(lost, &format!("{}, but not everything was written", describe(answer)));
        } else {
            self.reporter.metrics.count(lost, |kind| &kind.failed);
        }
    }

    /// The receiver will never take `lost`.
    fn rejected(&self, lost: Tally, message: &str) {
        self.reporter.metrics.count(lost, |kind| &kind.failed);
        self.endpoint.rejected(lost, message);
    }

    /// What to do about a request that is to be sent again, apart from waiting. Only an answer about the
    /// request itself can be due to what is in it.
    fn advice(&self, answer: &Result<Response, PostError>, packed: &Packed, suspect: &mut Suspect) -> Advice {
        let is_about_request =
            |status: u16| (400..500).contains(&status) && ![408, 425, 429].contains(&status);
        if !answer.as_ref().is_ok_and(|answer| is_about_request(answer.status)) {
            return Advice::SendAgain;
        }
        let sent = packed.counted.sent;
        let delivered = self.endpoint.delivered_at();
        suspect.refused(packed.plain_len, sent.samples + sent.histograms, delivered, Instant::now())
    }

    /// What to do after an answer. What it says of the receiver is heeded from the next request on.
    fn verdict(&self, answer: &Result<Response, PostError>, packed: &Packed) -> Verdict {
        let Self { config, reporter, negotiation, largest, .. } = self;
        let sent = packed.counted.sent;
        let dialect = packed.dialect;
        let now = Instant::now();
        let (current, confirmed) = negotiation.current(now);
        let confirmed = confirmed && current == dialect;
        let asked = Asked { sent, dialect, confirmed, retry_on_429: config.queue.retry_on_http_429 };
        match judge(answer, asked, SystemTime::now()) {
            Verdict::Foreign(what) => match negotiation.not_understood(dialect, what, now) {
                Next::SendAgain { news } => {
                    reporter.fell_back(sent, news, &describe(answer));
                    Verdict::Foreign(what)
                }
                Next::GiveUp => Verdict::Again(None),
            },
            Verdict::TooLarge if packed.plain_len < ALWAYS_FITS => Verdict::Again(None),
            Verdict::TooLarge if sent.samples + sent.histograms > 1 => {
                let is_news = largest.refused(packed.plain_len, packed.limit, now);
                reporter.too_large(sent, packed.body.len(), is_news, &describe(answer));
                Verdict::TooLarge
            }
            Verdict::TooLarge => Verdict::Rejected { lost: sent },
            verdict => verdict,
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
            Err(PostError(format!("no answer within {} s", config.remote_timeout.as_secs_f64()).into()))
        });
        if !answer.as_ref().is_ok_and(|answer| answer.status < 300) {
            span.record("error", describe(&answer));
        }
        answer
    }
}
