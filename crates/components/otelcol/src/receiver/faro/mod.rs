//! `faro.receiver`: receives browser telemetry from the Grafana Faro Web SDK.
//!
//! Logs, exceptions, measurements and events become log lines. Traces are forwarded as OTLP.

mod limits;
mod payload;
mod source_maps;

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use component::{BuildError, Receiver, Setup};
use futures_util::future::BoxFuture;
use hashbrown::HashMap;
use http::{HeaderMap, HeaderName, Method, Request, Response, StatusCode, header};
use model::flow::Signal as _;
use model::flow::{Capacity, Consume as _, Downstream as _};
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use net::BodyEncoding;
use net::server::{HttpServerConfig, Peer, Reply, RequestBody};
use otlp::{Kind, Origin, Otlp};
use prometheus::IntCounter;
use push_source::{ACK_TIMEOUT, AckPolicy, RequestKey};
use push_source::{Push, PushState, Rejection, WorkingMemory, text_response};
use ring::digest::{SHA256, digest};
use syntax::{Block, ByteSize, Secret};

use self::limits::{RateLimiters, RateLimiting};
use self::payload::{LineFields, MAX_ENTRIES, Payload};
use self::source_maps::{SourceMaps, SourceMapsConfig};
use super::invalid_input::{InvalidCounter, InvalidReason};
use super::otlp::DebugInfo;
use crate::expansion;
use crate::server::Cors;

#[doc(hidden)]
pub use self::payload::fuzz;

/// The request size limit that applies if the configured limit is 0.
const MAX_PAYLOAD_SIZE: usize = 100 << 20;
/// The log lines of a request may be this many times as large as `max_allowed_payload_size`, or as its
/// default if that is larger.
const MAX_EXPANSION_RATIO: usize = 4;
const DEFAULT_PAYLOAD_SIZE: usize = 5 << 20;
const API_KEY: HeaderName = HeaderName::from_static("x-api-key");
/// The request headers that the SDK sends, which CORS must allow.
const HEADERS: [&str; 6] =
    ["content-encoding", "idempotency-key", "traceparent", "x-api-key", "x-faro-session-id", "x-scope-orgid"];

/// Receives browser telemetry from the Grafana Faro Web SDK at `/collect`. Logs, exceptions, measurements and
/// events are forwarded as log lines, and traces as OTLP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Labels to add to every log line. A label with an empty value takes its value from the line's field of
    /// the same name.
    pub extra_log_labels: BTreeMap<String, String>,
    /// Format of the log lines: `logfmt` or `json`.
    #[syntax(default = Format::Logfmt)]
    pub log_format: Format,
    /// Settings of the HTTP server.
    #[syntax(block)]
    pub server: Server,
    /// How source maps are found. They translate the stack traces of exceptions to the original source code.
    #[syntax(block)]
    pub sourcemaps: SourceMapsConfig,
    /// The components that receive the logs and traces.
    #[syntax(block, required)]
    pub output: Output,
}

syntax::text_enum! {
    /// The format of log lines.
    pub enum Format {
        /// `key=value` pairs.
        Logfmt = "logfmt",
        /// A JSON object.
        Json = "json",
        /// An alias of `logfmt`, which `convert` writes.
        Empty = "",
    }
}

/// Settings of the HTTP server.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Server {
    /// Address to listen on.
    #[syntax(default = "127.0.0.1")]
    pub listen_address: String,
    /// Port to listen on.
    #[syntax(default = 12347)]
    pub listen_port: u16,
    /// Origins that may send cross-origin requests, such as `https://example.com`. `*` allows all origins.
    pub cors_allowed_origins: Vec<String>,
    /// If set, requests must carry this value in the `x-api-key` header.
    pub api_key: Secret,
    /// Maximum size of a request body after decompression. 0 means 100 MiB. The log lines of a request, which
    /// each repeat its `meta`, are limited to four times this size or 20 MiB, whichever is larger.
    #[syntax(default = ByteSize(DEFAULT_PAYLOAD_SIZE as u64))]
    pub max_allowed_payload_size: ByteSize,
    /// Make the request headers available to the components that receive the traces.
    pub include_metadata: bool,
    /// Limits the request rate with a token bucket. Requests above the limit are rejected with status 429.
    #[syntax(block)]
    pub rate_limiting: RateLimiting,
}

/// The components that receive the logs and traces.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Output {
    /// Receivers of the log lines, such as `loki.write` components.
    pub logs: Vec<Receiver<Logs>>,
    /// The `input` exports of the `otelcol` components that receive the traces.
    pub traces: Vec<Receiver<Otlp>>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let is_name = |name: &str| {
            let mut letters = name.chars();
            letters.next().is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
                && letters.all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        match self.extra_log_labels.keys().find(|name| !is_name(name)) {
            Some(name) => Err(format!("extra_log_labels: {name:?} is not a valid label name")),
            None => self.sourcemaps.check(),
        }
    }

    fn cors(&self) -> Cors {
        Cors {
            allowed_origins: self.server.cors_allowed_origins.clone(),
            allowed_headers: HEADERS.map(str::to_owned).to_vec(),
            exposed_headers: vec!["retry-after".to_owned()],
            ..Cors::default()
        }
    }
}

/// The `faro.receiver` component.
pub struct Faro {
    /// The current settings, replaced atomically on update.
    settings: ArcSwap<Settings>,
    ingested: [IntCounter; 4],
    invalid: InvalidCounter,
    limits: RateLimiters,
    maps: SourceMaps,
}

struct Settings {
    arguments: Arguments,
    cors: Cors,
}

impl From<&Arguments> for Settings {
    fn from(arguments: &Arguments) -> Self {
        Self { arguments: arguments.clone(), cors: arguments.cors() }
    }
}

impl Push for Faro {
    const NAME: &'static str = "faro.receiver";
    const METRICS_PREFIX: &'static str = "faro_receiver";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Logs;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |item_type: &str| {
            let name = format!("faro_receiver_{item_type}_total");
            setup
                .metrics()
                .counter(&name, &format!("Total number of ingested {item_type}"))
                .map_err(BuildError::new)
        };
        Ok(Self {
            settings: ArcSwap::from_pointee(arguments.into()),
            ingested: [
                counter("logs")?,
                counter("exceptions")?,
                counter("measurements")?,
                counter("events")?,
            ],
            invalid: InvalidCounter::new(setup).map_err(BuildError::new)?,
            limits: RateLimiters::new(setup)?,
            maps: SourceMaps::new(setup)?,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        let Server { listen_address, listen_port, .. } = &arguments.server;
        let config = HttpServerConfig::defaults().map(|config| HttpServerConfig {
            listen_address: listen_address.clone(),
            listen_port: *listen_port,
            ..config
        });
        config.into_iter().collect()
    }

    fn outputs(arguments: &Arguments) -> Vec<Receiver<Logs>> {
        arguments.output.logs.clone()
    }

    fn update(&self, arguments: &Arguments) {
        self.settings.store(Arc::new(arguments.into()));
    }

    fn route(path: &str) -> &'static str {
        match path {
            "/collect" => "collect",
            "/-/ready" => "ready",
            _ => "other",
        }
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(handle_request(state, request))
    }

    fn tick(&self) {
        self.limits.remove_idle();
        self.maps.evict_expired(&self.settings.load().arguments.sourcemaps);
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

async fn handle_request(state: Arc<PushState<Faro>>, request: Request<RequestBody>) -> Reply {
    let settings = state.push.settings.load_full();
    match request.uri().path() {
        "/-/ready" => return Response::new(Bytes::from_static(b"ready").into()),
        "/collect" => {}
        _ => return text_response(StatusCode::NOT_FOUND, "the SDK's URL must end in /collect"),
    }
    if request.method() == Method::OPTIONS {
        return settings.cors.preflight(request.headers());
    }
    let origin = request.headers().get(header::ORIGIN).cloned();
    let mut reply = match accept_request(&state, &settings, request).await {
        Ok(()) => text_response(StatusCode::ACCEPTED, "").map(|_| Bytes::from_static(b"ok").into()),
        Err(reply) => reply,
    };
    if let Some(origin) = origin {
        settings.cors.allow(&origin, reply.headers_mut());
    }
    reply
}

async fn accept_request(
    state: &Arc<PushState<Faro>>,
    settings: &Arc<Settings>,
    request: Request<RequestBody>,
) -> Result<(), Reply> {
    let to_reply = |rejection: Rejection| rejection.to_response();
    let rate_limited = || text_response(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests");
    let Server { api_key, rate_limiting, max_allowed_payload_size, include_metadata, .. } =
        &settings.arguments.server;
    if request.method() != Method::POST {
        return Err(to_reply(Rejection::MethodNotAllowed));
    }
    if !is_authorized(api_key, request.headers()) {
        return Err(text_response(StatusCode::UNAUTHORIZED, "API key not provided or incorrect"));
    }
    if !state.push.limits.admits(rate_limiting) {
        return Err(rate_limited());
    }
    let output = &settings.arguments.output;
    check_capacity(state, output, Signals::ALL).map_err(to_reply)?; // Check before the body is read into memory.
    let max = match max_allowed_payload_size.0 {
        0 => MAX_PAYLOAD_SIZE,
        max => max as usize,
    };
    let peer = request.extensions().get::<Peer>().map(|peer| peer.0.ip());
    let (parts, body) = state.read(request, max).await.map_err(to_reply)?;
    let key = RequestKey::of_request(&parts, &body);
    let headers = parts.headers;
    let origin = Origin {
        peer,
        headers: if *include_metadata { copy_headers(&headers) } else { Vec::new() },
        ..Origin::default()
    };
    let size = if headers.contains_key(header::CONTENT_ENCODING) { body.len() * 8 } else { body.len() };
    let read = state.process(body, size, move |_, body| read(&headers, &body.bytes(), max));
    let read = read.await.inspect_err(|rejection| state.push.invalid.report_rejection(rejection, peer));

    let mut payload = read.map_err(to_reply)?;
    let app = &payload.meta.app;
    if !state.push.limits.admits_app(rate_limiting, &app.name, &app.environment) {
        return Err(rate_limited());
    }
    let release = app.release.clone();
    let limit = max.max(DEFAULT_PAYLOAD_SIZE).saturating_mul(MAX_EXPANSION_RATIO);
    let mut budget = limit;
    for exception in &mut payload.exceptions {
        state.push.maps.resolve(&settings.arguments.sourcemaps, exception, &release, &mut budget).await;
    }
    if budget == 0 {
        return Err(to_reply(expansion::exceeded(limit)));
    }
    let rendered = render(&settings.arguments, &payload, limit).map_err(to_reply)?;
    let has_spans = payload.traces.as_ref().is_some_and(|traces| traces.items() > 0);
    let signals = Signals { has_lines: payload.counts() != [0; 4], has_spans };
    let policy = check_capacity(state, output, signals).map_err(to_reply)?;

    let (counts, invalid_entries) = (payload.counts(), payload.invalid_entries);
    let request = state
        .retries
        .forward(key, policy, |receipt| forward(state, settings, payload, rendered, origin, receipt));
    request.wait(ACK_TIMEOUT).await.map_err(|error| to_reply(error.into()))?;

    for (counter, count) in state.push.ingested.iter().zip(counts) {
        counter.inc_by(count as u64);
    }
    state.push.invalid.report(
        InvalidReason::Malformed,
        invalid_entries,
        "an entry of the payload is invalid",
    );
    Ok(())
}

/// The signals that a request contains.
#[derive(Clone, Copy)]
struct Signals {
    has_lines: bool,
    has_spans: bool,
}

impl Signals {
    /// What a request may contain while its body is unknown.
    const ALL: Self = Self { has_lines: true, has_spans: true };
}

/// Checks the combined capacity of the log queues, the trace queues, or both.
fn check_capacity(
    state: &PushState<Faro>,
    output: &Output,
    signals: Signals,
) -> Result<AckPolicy, Rejection> {
    let mut capacities = Vec::new();
    let mut collect_capacity = |capacity| capacities.push(capacity);
    if signals.has_lines {
        state.downstream().for_each_capacity((), &mut collect_capacity);
    }
    if signals.has_spans {
        output
            .traces
            .iter()
            .for_each(|consumer| consumer.for_each_capacity(Kind::Traces, &mut collect_capacity));
    }
    let has_full_queue = capacities.iter().any(|capacity| *capacity != Capacity::Available);
    state.admit(Capacity::combine_all(capacities))?;
    Ok(AckPolicy { has_full_queue, reports_rejections: false })
}

/// Verifies the API key. Digests are compared so that timing reveals nothing about the key.
fn is_authorized(key: &Secret, headers: &HeaderMap) -> bool {
    let provided = headers.get(API_KEY).map_or(&[][..], |provided| provided.as_bytes());
    key.is_empty() || digest(&SHA256, provided).as_ref() == digest(&SHA256, key.expose().as_bytes()).as_ref()
}

fn copy_headers(headers: &HeaderMap) -> otlp::NameValuePairs {
    let text = |(name, value): (&HeaderName, &http::HeaderValue)| {
        Some((name.as_str().into(), value.to_str().ok()?.into()))
    };
    headers.iter().filter_map(text).collect()
}

fn read(headers: &HeaderMap, body: &[u8], max: usize) -> Result<Payload, Rejection> {
    let encoding = BodyEncoding::from_headers(headers)
        .map_err(|other| Rejection::Unsupported(format!("unsupported Content-Encoding {other:?}")))?;
    let mut working = WorkingMemory::new(body.len());
    let body = working.decompress(encoding, body, max)?;
    // Decoded JSON takes several times the size of its text.
    working.reserve(body.len().saturating_mul(4))?;
    let payload = Payload::read(&body).map_err(|error| Rejection::Malformed(error.to_string()))?;
    if payload.counts().into_iter().any(|count| count > MAX_ENTRIES) {
        let text =
            format!("the request has more than {MAX_ENTRIES} entries of one kind; send fewer per request");
        return Err(Rejection::ExpansionLimit(text));
    }
    payload.traces.iter().try_for_each(expansion::check)?;
    Ok(payload)
}

/// The log lines of a request, each with the index of its stream.
#[derive(Default)]
struct Rendered {
    lines: Vec<(String, u32)>,
    streams: Vec<Labels>,
}

/// Renders the lines of a request, each of which repeats `meta`. Fails as soon as they exceed `limit` bytes.
fn render(arguments: &Arguments, payload: &Payload, limit: usize) -> Result<Rendered, Rejection> {
    let (mut rendered, mut stream_ids, mut bytes) = (Rendered::default(), HashMap::new(), 0);
    for pairs in payload.lines() {
        let labels = labels(&arguments.extra_log_labels, &pairs);
        let stream = *stream_ids.entry(labels).or_insert_with_key(|labels: &Labels| {
            rendered.streams.push(labels.clone());
            rendered.streams.len() as u32 - 1
        });
        let line = if arguments.log_format == Format::Json { pairs.json() } else { pairs.logfmt() };
        bytes += line.len();
        if bytes > limit {
            return Err(expansion::exceeded(limit));
        }
        rendered.lines.push((line, stream));
    }
    Ok(rendered)
}

fn forward(
    state: &PushState<Faro>,
    settings: &Settings,
    payload: Payload,
    rendered: Rendered,
    origin: Origin,
    receipt: &Receipt,
) {
    let Rendered { lines, streams } = rendered;
    let now = otlp::now() as i64;
    // Timestamps are one nanosecond apart, because Loki deduplicates equal lines with equal timestamps.
    let entries: Vec<Entry<'_>> = (now..)
        .zip(&lines)
        .map(|(time, (line, stream))| Entry { time, line, stream: *stream, metadata: 0 })
        .collect();
    if !entries.is_empty() {
        state.downstream().consume(Lines { entries: &entries, streams: &streams, metadata: &[], receipt });
    }
    if let Some(traces) = payload.traces.filter(|traces| traces.items() > 0) {
        let telemetry = traces.with_origin_and_receipt(Some(Arc::new(origin)), receipt);
        for consumer in &settings.arguments.output.traces {
            consumer.only(Kind::Traces).consume(telemetry.clone());
        }
        Otlp::acknowledge(telemetry);
    }
}

/// Builds the labels of a line. Labels with an empty configured value are filled from the line's fields.
fn labels(configured: &BTreeMap<String, String>, pairs: &LineFields) -> Labels {
    let value = |name: &str, value: &str| {
        if value.is_empty() { pairs.get(name).unwrap_or_default() } else { value.to_owned() }
    };
    let labels: Vec<(&str, String)> = configured
        .iter()
        .map(|(name, configured_value)| (name.as_str(), value(name, configured_value)))
        .collect();
    labels.iter().map(|(name, value)| (*name, value.as_str())).collect()
}

#[cfg(test)]
mod tests;
