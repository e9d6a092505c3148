//! The request handler. Paths and status codes match Alloy (`internal/component/loki/source/api`).

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Pairs, TENANT};
use model::{Labels, LabelsBuilder};
use net::server::{Reply, ReplyBody, RequestBody};
use push_source::{ACK_TIMEOUT, PendingRequest, RequestKey};
use push_source::{PushState, Rejection};
use stages::Warning;

use super::request::{self, Decoded, Format, Stream};
use super::skipped::Cause;
use super::{Api, Options};
use crate::labels::apply_relabel_rules;

/// The header that names the tenant.
const ORG_ID: &str = "x-scope-orgid";
/// The non-alphanumeric characters and maximum length of a tenant ID (dskit, `tenant/tenant.go`).
const TENANT_CHARS: &str = "!-_.*'()";
const MAX_TENANT: usize = 150;

/// A supported endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Push(&'static str),
    Raw(&'static str),
    Ready,
}

impl Route {
    pub fn from_path(path: &str) -> Option<Self> {
        Some(match path {
            "/loki/api/v1/push" => Self::Push("loki_api_v1_push"),
            "/api/v1/push" => Self::Push("api_v1_push"),
            "/loki/api/v1/raw" => Self::Raw("loki_api_v1_raw"),
            "/api/v1/raw" => Self::Raw("api_v1_raw"),
            "/ready" => Self::Ready,
            _ => return None,
        })
    }

    /// The route's label value in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Push(name) | Self::Raw(name) => name,
            Self::Ready => "ready",
        }
    }
}

pub(super) async fn handle(state: Arc<PushState<Api>>, request: Request<RequestBody>) -> Reply {
    let Some(route) = Route::from_path(request.uri().path()) else {
        return push_source::text_response(
            StatusCode::NOT_FOUND,
            "not found; send logs to /loki/api/v1/push or /loki/api/v1/raw",
        );
    };
    if route == Route::Ready {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return push_source::text_response(StatusCode::METHOD_NOT_ALLOWED, "use GET");
        }
        return Response::new(Bytes::from_static(b"ready").into());
    }
    let format = match route {
        Route::Raw(_) => Ok(Format::Raw),
        _ => Format::from_headers(request.headers()),
    };
    let result = async { ingest(&state, format?, request).await };
    result.await.unwrap_or_else(|rejection| {
        report_rejection(&state, &rejection);
        rejection.to_response()
    })
}

/// Counts a rejected request, and logs each reason at most once per minute.
fn report_rejection(state: &PushState<Api>, rejection: &Rejection) {
    let new_warning = || {
        let counter = state.push.rejected.with_label_values(&[rejection.reason()]);
        Warning::new(counter, &state.id, "a push request was fully or partly rejected")
    };
    let warning = state.push.rejections.lock().entry(rejection.reason()).or_insert_with(new_warning).clone();
    // A decoding error can quote the body, which may contain a secret, so only the debug log has it.
    warning.add_with_detail(rejection.reason());
    tracing::debug!(component_id = &*state.id, error = %rejection, "request was fully or partly rejected");
}

async fn ingest(
    state: &Arc<PushState<Api>>,
    format: Format,
    request: Request<RequestBody>,
) -> Result<Reply, Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    let tenant = if format == Format::Raw { None } else { tenant(request.headers())? };
    state.check_capacity(())?; // before buffering the body
    let options = state.push.options.load_full();
    let (head, body) = state.read(request, options.max_bytes).await?;
    let size = if format.has_content_encoding() { usize::MAX } else { body.len() };
    let result = state.process(body, size, move |state, body| {
        let key = RequestKey::of_request(&head, body);
        let mut working = push_source::WorkingMemory::new(body.len());
        let body = request::decompress(body, format, options.max_bytes, &mut working)?;
        let mut repaired = Vec::new();
        let Decoded { streams, skipped } = request::decode(&body, format, &mut repaired, &mut working)?;

        Ok((forward(state, key, &options, &streams, tenant)?, skipped))
    });

    let (Forwarded { request, lines, has_unlabeled }, skipped) = result.await?;
    request.wait(ACK_TIMEOUT).await?;

    // A request that the client retries is counted when it is accepted.
    state.push.written.inc_by(lines as u64);
    for cause in Cause::ALL {
        state.push.skipped.with_label_values(&[cause.label()]).inc_by(skipped.count(cause) as u64);
    }
    let unlabeled =
        has_unlabeled.then(|| "a stream has no labels; each stream needs at least one".to_owned());
    if let Some(error) = unlabeled.or(skipped.first_error) {
        return Err(Rejection::Malformed(error));
    }
    let mut reply = Response::new(ReplyBody::default());
    *reply.status_mut() = StatusCode::NO_CONTENT;
    Ok(reply)
}

/// Returns the validated tenant ID of the request, if any. The header may repeat the ID after `|`, and a
/// subtenant after `:` is ignored.
fn tenant(headers: &HeaderMap) -> Result<Option<String>, Rejection> {
    let Some(header) = headers.get(ORG_ID).filter(|value| !value.is_empty()) else { return Ok(None) };
    let header = String::from_utf8_lossy(header.as_bytes());
    let mut tenants = header.split('|').map(|id| id.split_once(':').map_or(id, |(tenant, _)| tenant));
    let tenant = tenants.next().unwrap_or_default();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || TENANT_CHARS.as_bytes().contains(&byte);
    let is_valid =
        tenant.len() <= MAX_TENANT && tenant.bytes().all(is_allowed) && !matches!(tenant, "" | "." | "..");
    if is_valid && tenants.all(|other| other == tenant) {
        return Ok(Some(tenant.to_owned()));
    }
    Err(Rejection::Malformed(format!(
        "invalid tenant ID in X-Scope-OrgID: only letters, digits and {TENANT_CHARS} are allowed, up to \
         {MAX_TENANT} characters, and the ID must not be . or .."
    )))
}

/// A request whose valid lines have been forwarded.
struct Forwarded {
    request: PendingRequest,
    lines: usize,
    /// Whether a stream was left out because it has no labels.
    has_unlabeled: bool,
}

/// Applies the configured labels and timestamps, and forwards the lines if there is capacity.
fn forward(
    state: &PushState<Api>,
    key: RequestKey,
    options: &Options,
    pushed: &[Stream<'_>],
    tenant: Option<String>,
) -> Result<Forwarded, Rejection> {
    let mut has_unlabeled = false;
    let (mut streams, mut entries) = (Vec::new(), Vec::new());
    let metadata: Vec<Vec<(&str, &str)>> = pushed
        .iter()
        .flat_map(|stream| &stream.entries)
        .filter(|entry| !entry.metadata.is_empty())
        .map(|entry| entry.metadata.iter().map(|(name, value)| (&**name, &**value)).collect())
        .collect();
    let metadata: Vec<Pairs<'_>> = metadata.iter().map(Vec::as_slice).collect();
    let mut now = crate::now();
    let mut metadata_index = 0;
    for stream in pushed {
        let labels = labels(stream, options, tenant.as_deref());
        // Without any labels, the stream is invalid. Otherwise the rules have dropped it, as configured.
        has_unlabeled |= labels.is_none()
            && !stream.entries.is_empty()
            && options.labels.is_empty()
            && stream.labels.as_ref().is_some_and(LabelsBuilder::is_empty);
        for entry in &stream.entries {
            metadata_index += u32::from(!entry.metadata.is_empty());
            if labels.is_none() {
                state.push.unlabeled.inc();
                continue;
            }
            now += 1; // Loki merges equal lines with the same timestamp
            entries.push(Entry {
                time: entry.time.filter(|_| options.use_incoming_timestamp).unwrap_or(now),
                line: &entry.line,
                stream: streams.len() as u32,
                metadata: if entry.metadata.is_empty() { 0 } else { metadata_index },
            });
        }
        streams.extend(labels);
    }
    let request = state.forward((), key, |next, receipt| {
        if !entries.is_empty() {
            next.consume(Lines { entries: &entries, streams: &streams, metadata: &metadata, receipt });
        }
    })?;
    Ok(Forwarded { request, lines: entries.len(), has_unlabeled })
}

/// Returns a stream's final labels, or `None` if the rules drop it.
fn labels(stream: &Stream<'_>, options: &Options, tenant: Option<&str>) -> Option<Labels> {
    let Some(pushed) = &stream.labels else { return Some(options.labels.clone()) };
    let mut labels = pushed.clone();
    for (name, value) in options.labels.iter() {
        labels.set(name, value);
    }
    for name in &options.removed_labels {
        labels.remove(name);
    }
    let mut labels = apply_relabel_rules(labels, options.rules.as_ref())?;
    labels.set(TENANT, tenant.unwrap_or_default());
    Some(labels.build())
}
