//! OTLP as a protocol of the queue: requests made of what waits, over HTTP or gRPC.

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use delivery::{Built, Endpoint, Largest, Payload as _, Protocol, Verdict};
use endpoints::Poster;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use net::{BodyEncoding, Encoding};
use otlp::Kind;
use tokio::time::{Instant, timeout};

use super::answer::{self, Outcome};
use super::metrics::{Backend, Metrics};
use super::waiting::Waiting;
use crate::rpc::Call;

/// The codes that gRPC's clients give to calls without an answer (<https://grpc.io/docs/guides/status-codes/>).
const DEADLINE_EXCEEDED: u16 = 4;
const UNAVAILABLE: u16 = 14;

/// How requests are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// As calls of gRPC.
    Grpc,
    /// Protobuf over HTTP.
    Protobuf,
    /// JSON over HTTP.
    Json,
}

/// How requests are made, and what is done about failed ones.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub kind: Kind,
    pub form: Form,
    pub encoding: BodyEncoding,
    pub level: Option<i32>,
    pub timeout: Duration,
    /// What requests call the receiver, if not as its address does.
    pub host: Option<HeaderValue>,
    /// Most items and bytes of a request.
    pub largest: (usize, usize),
    pub retries: bool,
    /// 0 for no end.
    pub max_elapsed: Duration,
    /// Bytes that may wait.
    pub capacity: u64,
}

/// What all shards of an endpoint share.
pub(super) struct Sender {
    pub poster: Poster,
    pub endpoint: Arc<Endpoint<Waiting>>,
    pub metrics: Metrics,
    /// If the receiver is one of several.
    pub backend: Option<Backend>,
    pub options: Options,
    pub largest: Largest,
}

/// A request as it goes out.
pub(super) struct Request {
    headers: Box<str>,
    body: Result<Bytes, String>,
    items: usize,
    /// Its bytes before packing, and how many it was made with.
    plain: usize,
    limit: usize,
    since: Instant,
}

impl Protocol for Sender {
    type Payload = Waiting;
    type Request = Request;
    type Shard = ();

    fn build(&self, lane: &mut dyn Iterator<Item = (Waiting, usize)>, (): &mut ()) -> Built<Request> {
        let (max_items, max_bytes) = self.options.largest;
        let limit = max_bytes.min(self.largest.now(Instant::now()));
        let (mut parts, mut len) = (Vec::new(), 0);
        let (mut whole, mut part, mut items) = (0, 0, 0);
        let mut headers: Option<Box<str>> = None;
        for (waiting, first) in lane {
            let rows = waiting.rows() - first;
            let fits = len + waiting.len() <= limit && items + rows <= max_items;
            if headers.as_ref().is_some_and(|headers| !fits || *headers != waiting.content.headers) {
                break;
            }
            headers = Some(waiting.content.headers.clone());
            if first == 0 && fits {
                parts.extend_from_slice(&waiting.content.parts);
                (whole, items, len) = (whole + 1, items + rows, len + waiting.len());
                continue;
            }
            // The first piece is too large for the receiver, or was sent in part.
            let pieces = waiting.telemetry_from(self.options.kind, first).split(max_items, limit);
            if let Some(piece) = pieces.first() {
                parts.extend(piece.parts().iter().map(|part| part.bytes.clone()));
                items = piece.items();
            }
            (whole, part) = if pieces.len() > 1 { (0, first + items) } else { (1, 0) };
            break;
        }
        let plain = if let [only] = &*parts { only.clone() } else { parts.concat().into() };
        let (len, is_empty) = (plain.len(), items == 0);
        let body = self.pack(plain);
        let headers = headers.unwrap_or_default();
        let request = Request { headers, body, items, plain: len, limit, since: Instant::now() };
        Built { request, is_empty, whole, part, rows: items, kept: items }
    }

    async fn send(&self, request: &Request, (): &mut (), _: u32) -> Verdict {
        let begun = Instant::now();
        let outcome = self.post(request).await;
        if let Some(backend) = &self.backend {
            backend.observe(begun.elapsed(), matches!(outcome, Outcome::Delivered(..)));
        }
        let gives_up = !self.options.retries
            || !self.options.max_elapsed.is_zero() && request.since.elapsed() >= self.options.max_elapsed;
        match outcome {
            Outcome::Delivered(rejected, message) => {
                let rejected = rejected.min(request.items as u64);
                self.metrics.sent.inc_by(request.items as u64 - rejected);
                self.metrics.failed.inc_by(rejected);
                if rejected > 0 {
                    self.rejected(rejected, &message);
                } else {
                    self.endpoint.delivered();
                }
                Verdict::Done
            }
            Outcome::TooLarge(_) if request.items > 1 => {
                self.largest.refused(request.plain, request.limit, Instant::now());
                Verdict::Rebuild
            }
            Outcome::Later(after, message) if !gives_up => Verdict::Again { after, message, rebuild: false },
            Outcome::TooLarge(message) | Outcome::Refused(message) | Outcome::Later(_, message) => {
                self.metrics.failed.inc_by(request.items as u64);
                self.rejected(request.items as u64, &message);
                Verdict::Done
            }
        }
    }

    fn tick(&self) {
        self.metrics.show(&self.endpoint.status(), self.options.capacity);
    }
}

impl Sender {
    fn rejected(&self, items: u64, message: &str) {
        let what = self.options.kind.items().replace('_', " ");
        self.endpoint.rejected(format_args!("{items} {what}"), message);
    }

    /// The body of a request.
    fn pack(&self, plain: Bytes) -> Result<Bytes, String> {
        let Options { form, encoding, level, kind, .. } = &self.options;
        let plain = if *form == Form::Json { otlp::to_json(*kind, &plain).into() } else { plain };
        if *form != Form::Grpc && *encoding == BodyEncoding::Http(Encoding::Identity) {
            return Ok(plain);
        }
        // gRPC's frame: whether the message is packed, and its length.
        let frame = if *form == Form::Grpc { 5 } else { 0 };
        let mut body = Vec::with_capacity(frame + plain.len());
        body.resize(frame, 0);
        encoding.pack(&plain, *level, &mut body).map_err(|error| format!("it can't be packed: {error}"))?;
        if *form == Form::Grpc {
            let len = (body.len() - frame) as u32;
            let mut head = &mut body[..frame];
            head.put_u8(u8::from(encoding.header().is_some()));
            head.put_u32(len);
        }
        Ok(body.into())
    }

    async fn post(&self, request: &Request) -> Outcome {
        let body = match &request.body {
            Ok(body) => body.clone(),
            Err(error) => return Outcome::Refused(error.clone()),
        };
        let within = self.options.timeout;
        let begun = Instant::now();
        let sent = timeout(within, self.poster.post(self.headers(&request.headers), body)).await;
        if self.options.form == Form::Grpc {
            let (code, response) = match &sent {
                // Less the frame of the message.
                Ok(Ok(answer)) => {
                    (answer::code(answer).unwrap_or(UNAVAILABLE), answer.body.len().checked_sub(5))
                }
                Ok(Err(_)) => (UNAVAILABLE, None),
                Err(_) => (DEADLINE_EXCEEDED, None),
            };
            let sizes = [Some(request.plain), response];
            self.metrics.calls.observe(&Call { kind: self.options.kind, code, took: begun.elapsed(), sizes });
        }
        match sent {
            Ok(Ok(answer)) if self.options.form == Form::Grpc => answer::grpc(&answer),
            Ok(Ok(answer)) => answer::http(&answer),
            Ok(Err(error)) => Outcome::Later(None, format!("{error}{}", self.other_protocol(&error))),
            Err(_) => Outcome::Later(None, format!("no answer within {} s", within.as_secs_f64())),
        }
    }

    /// What may help where the other side speaks something else: ports 4317 and 4318 are often mixed up.
    fn other_protocol(&self, error: &str) -> &'static str {
        let signs = ["invalid size", "invalid HTTP version", "unexpected message from connection"];
        match self.options.form {
            _ if !signs.iter().any(|sign| error.contains(sign)) => "",
            Form::Grpc => " (this port does not speak gRPC: use otelcol.exporter.otlphttp, or port 4317)",
            _ => " (this port does not speak HTTP/1.1: use otelcol.exporter.otlp, or port 4318)",
        }
    }

    fn headers(&self, own: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let (media, encoding) = match self.options.form {
            Form::Grpc => ("application/grpc", HeaderName::from_static("grpc-encoding")),
            Form::Protobuf => ("application/x-protobuf", header::CONTENT_ENCODING),
            Form::Json => ("application/json", header::CONTENT_ENCODING),
        };
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media));
        headers.extend(self.options.host.clone().map(|host| (header::HOST, host)));
        if let Some(name) = self.options.encoding.header() {
            headers.insert(encoding, HeaderValue::from_static(name));
        }
        if self.options.form == Form::Grpc {
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            let within = format!("{}m", self.options.timeout.as_millis().min(99_999_999));
            headers.extend(
                HeaderValue::from_str(&within).map(|value| (HeaderName::from_static("grpc-timeout"), value)),
            );
        }
        for (name, value) in own.lines().filter_map(|line| line.split_once(": ")) {
            if let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), HeaderValue::from_str(value)) {
                headers.insert(name, value);
            }
        }
        headers
    }
}
