//! `loki.source.heroku`: receives logs from a Heroku HTTPS drain.

use std::collections::{BTreeMap, HashMap, hash_map};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{BuildError, RelabelRules, Setup};
use futures_util::future::BoxFuture;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs, TENANT};
use model::{Labels, LabelsBuilder};
use net::server::{HttpServerConfig, Reply, ReplyBody, RequestBody, ServerConfig};
use prometheus::{IntCounter, IntCounterVec};
use push_source::{ACK_TIMEOUT, PendingRequest, RequestKey};
use push_source::{Push, PushState, Rejection, WorkingMemory};
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::Block;
use syslog::logplex::Drain;

use crate::LogsReceiver;

const DRAIN_PATH: &str = "/heroku/api/v1/drain";
const HEALTH_PATH: &str = "/healthy";
/// The maximum size of a request. Heroku sends far smaller batches.
const MAX_BODY_BYTES: usize = 16 << 20;
/// The maximum size of a query, whose parameters are copied to the labels of every stream.
const MAX_QUERY_BYTES: usize = 8 << 10;
/// The labels for the header fields of a message.
const HEADER_LABELS: [&str; 4] =
    ["__heroku_drain_host", "__heroku_drain_app", "__heroku_drain_proc", "__heroku_drain_log_id"];

/// Receives logs from a Heroku HTTPS drain at `/heroku/api/v1/drain`. Serves a health check at `/healthy`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels to add to every line, unless the relabeling rules set a label of the same name.
    pub labels: BTreeMap<String, String>,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use labels such as
    /// `__heroku_drain_app`. Labels that start with `__` are removed afterwards.
    pub relabel_rules: Option<RelabelRules>,
    /// Whether to keep Heroku's timestamp. Otherwise each line gets its time of arrival.
    pub use_incoming_timestamp: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        crate::labels::check_argument("labels", &self.labels)
    }
}

/// The component's state.
pub struct Heroku {
    arguments: ArcSwap<Arguments>,
    entries: IntCounter,
    errors: Warning,
    /// Counts the invalid messages of requests, by cause.
    skipped: IntCounterVec,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    ready: bool,
    address: String,
}

impl Push for Heroku {
    const NAME: &'static str = "loki.source.heroku";
    const METRICS_PREFIX: &'static str = "loki_source_heroku_drain_target";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Logs;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |name: &str, help: &str| setup.metrics().counter(name, help).map_err(BuildError::new);
        let errors =
            counter("loki_source_heroku_drain_parsing_errors_total", "Number of malformed requests.")?;
        let skipped = setup.metrics().loss_counters(
            "collector_source_heroku_invalid_messages_total",
            "Messages that were skipped because their header or their length prefix is invalid, by reason.",
            &["reason"],
            AccountEntry::lost(items::LOG_ENTRIES, LossCause::Invalid),
        );
        Ok(Self {
            skipped: skipped.map_err(BuildError::new)?,
            arguments: ArcSwap::from_pointee(arguments.clone()),
            entries: counter("loki_source_heroku_drain_entries_total", "Number of forwarded log lines.")?,
            errors: Warning::new(errors, setup.id(), "a Heroku drain request was fully or partly rejected"),
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        vec![arguments.server.http.clone()]
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.server.graceful_shutdown_timeout
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, arguments: &Arguments) {
        self.arguments.store(Arc::new(arguments.clone()));
    }

    fn route(path: &str) -> &'static str {
        match path {
            DRAIN_PATH => "heroku_api_v1_drain",
            HEALTH_PATH => "healthy",
            _ => "other",
        }
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let path = request.uri().path();
            if path == HEALTH_PATH {
                return Response::new(ReplyBody::default());
            }
            if path != DRAIN_PATH {
                let message = "not found; send logs to /heroku/api/v1/drain";
                return push_source::text_response(StatusCode::NOT_FOUND, message);
            }
            ingest(&state, request).await.unwrap_or_else(|rejection| rejection.to_response())
        })
    }

    fn debug(&self, address: String) -> DebugInfo {
        DebugInfo { ready: true, address }
    }
}

async fn ingest(state: &Arc<PushState<Heroku>>, request: Request<RequestBody>) -> Result<Reply, Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    if request.uri().query().is_some_and(|query| query.len() > MAX_QUERY_BYTES) {
        return Err(Rejection::Malformed("the query of the drain URL exceeds 8 KiB".to_owned()));
    }
    state.check_capacity(())?; // before buffering the body
    let (parts, body) = state.read(request, MAX_BODY_BYTES).await?;
    let size = body.len();
    let forwarded = state.process(body, size, move |state, body| forward(state, &parts, body)).await?;
    let Forwarded { request, lines, invalid_headers, wrong_lengths } = forwarded;
    request.wait(ACK_TIMEOUT).await?;

    state.push.entries.inc_by(lines as u64);
    state.push.skipped.with_label_values(&["header"]).inc_by(invalid_headers);
    state.push.skipped.with_label_values(&["length"]).inc_by(wrong_lengths);
    if invalid_headers + wrong_lengths > 0 {
        let error = format!(
            "skipped {invalid_headers} messages without the header <PRI>1 TIME HOST APP PROC ID, and \
             {wrong_lengths} that do not match their length prefix"
        );
        state.push.errors.add_with_detail(&error);
        return Err(Rejection::Malformed(error));
    }
    let mut reply = Response::new(ReplyBody::default());
    *reply.status_mut() = StatusCode::NO_CONTENT;
    Ok(reply)
}

/// A request whose valid lines have been forwarded, and the numbers of the others.
struct Forwarded {
    request: PendingRequest,
    lines: usize,
    invalid_headers: u64,
    wrong_lengths: u64,
}

/// Forwards the valid lines of a request.
fn forward(state: &PushState<Heroku>, request: &Parts, body: &[u8]) -> Result<Forwarded, Rejection> {
    let mut memory = WorkingMemory::new(body.len());
    memory.reserve(body.len() * 6)?; // The parsed form of a short message is several times its size.
    let Drain { messages, invalid_headers, wrong_lengths } = syslog::logplex::parse(body);
    let arguments = state.push.arguments.load();
    let shared = request_labels(request);
    let mut stream_by_header: HashMap<[&str; 4], Option<u32>> = HashMap::new();
    let (mut streams, mut entries) = (Vec::new(), Vec::new());
    let mut now = crate::now();
    for message in &messages {
        let stream = match stream_by_header.entry(message.header) {
            hash_map::Entry::Occupied(known) => *known.get(),
            hash_map::Entry::Vacant(new) => {
                let labels = stream_labels(&arguments, &shared, message.header);
                let pairs = labels.iter().flat_map(|labels| labels.iter());
                memory.reserve(pairs.map(|(name, value)| name.len() + value.len()).sum())?;
                let stream = labels.is_some().then_some(streams.len() as u32);
                streams.extend(labels);
                *new.insert(stream)
            }
        };
        let Some(stream) = stream else { continue };
        now += 1; // Loki merges equal lines with the same timestamp.
        let time = if arguments.use_incoming_timestamp { message.time } else { now };
        entries.push(Entry { time, line: &message.text, stream, metadata: 0 });
    }
    let request = state.forward((), RequestKey::of_request(request, body), |next, receipt| {
        if !entries.is_empty() {
            next.consume(Lines { entries: &entries, streams: &streams, metadata: &[], receipt });
        }
    })?;
    Ok(Forwarded { request, lines: entries.len(), invalid_headers, wrong_lengths })
}

/// Returns the labels for the query parameters and the tenant of a request.
fn request_labels(request: &Parts) -> LabelsBuilder {
    let mut labels = LabelsBuilder::default();
    for (name, value) in url::form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes()) {
        let name = format!("__heroku_drain_param_{name}");
        let joined = labels.get(&name).map_or_else(|| value.to_string(), |first| format!("{first},{value}"));
        labels.set(&name, &joined);
    }
    if let Some(tenant) = request.headers.get("x-scope-orgid") {
        labels.set(TENANT, &String::from_utf8_lossy(tenant.as_bytes()));
    }
    labels
}

/// Returns the final labels of the messages with this header, or `None` if the rules drop them.
fn stream_labels(arguments: &Arguments, shared: &LabelsBuilder, header: [&str; 4]) -> Option<Labels> {
    let mut internal = shared.clone();
    for (name, value) in HEADER_LABELS.into_iter().zip(header) {
        internal.set(name, value);
    }
    if arguments.relabel_rules.as_ref().is_some_and(|rules| !rules.apply(&mut internal)) {
        return None;
    }
    let mut labels = LabelsBuilder::default();
    for (name, value) in &arguments.labels {
        labels.set(name, value);
    }
    for (name, value) in internal.iter().filter(|(name, _)| !name.starts_with("__")) {
        labels.set(name, value);
    }
    if let Some(tenant) = shared.get(TENANT) {
        labels.set(TENANT, tenant);
    }
    Some(labels.build())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_static_labels_and_the_tenant_remain_without_rules() {
        let request = Request::post("/?a=1&a=x%20y").header("x-scope-orgid", "team").body(()).unwrap();
        let shared = request_labels(&request.into_parts().0);
        assert_eq!(shared.get("__heroku_drain_param_a"), Some("1,x y"));
        let source = "forward_to = []\nlabels = { job = \"drain\" }";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let labels = stream_labels(&arguments, &shared, ["host", "app", "web.1", "-"]).unwrap();
        assert_eq!(labels.iter().collect::<Vec<_>>(), [(TENANT, "team"), ("job", "drain")]);
    }
}
