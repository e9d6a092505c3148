//! The endpoint of a push subscription (<https://cloud.google.com/pubsub/docs/push>).

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Method, Request, Response, StatusCode};
use model::LabelsBuilder;
use model::logs::TENANT;
use net::server::{Reply, ReplyBody, RequestBody};
use push_source::{ACK_TIMEOUT, RequestKey};
use push_source::{PushState, Rejection, WorkingMemory, text_response};
use serde::Deserialize;

use super::entry::{self, StringMap};
use super::{Arguments, Format, GcpLog};
use crate::source::remote::Batch;

pub(super) const PATH: &str = "/gcp/api/v1/push";
/// Pub/Sub limits a message to 10 MB, and Base64 adds a third.
const MAX_BODY_BYTES: usize = 16 << 20;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Envelope {
    message: Message,
    subscription: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    attributes: StringMap,
    data: String,
    #[serde(rename = "messageId")]
    id: String,
    #[serde(rename = "message_id")]
    legacy_id: String,
}

pub(super) async fn handle(state: Arc<PushState<GcpLog>>, request: Request<RequestBody>) -> Reply {
    if request.uri().path() != PATH {
        return text_response(StatusCode::NOT_FOUND, "not found; push messages to /gcp/api/v1/push");
    }
    let arguments = state.push.current();
    let unavailable = || text_response(StatusCode::SERVICE_UNAVAILABLE, "the request was not processed");
    let Some(config) = &arguments.push else { return unavailable() };
    let ingesting = ingest(&state, arguments.clone(), config.format.clone(), request);
    let result = if config.push_timeout.is_zero() {
        Ok(ingesting.await)
    } else {
        tokio::time::timeout(config.push_timeout, ingesting).await
    };
    match result {
        Ok(Ok(())) => {
            let mut reply = Response::new(ReplyBody::default());
            *reply.status_mut() = StatusCode::NO_CONTENT;
            reply
        }
        Ok(Err(rejection)) => rejection.to_response(),
        Err(_) => unavailable(),
    }
}

async fn ingest(
    state: &Arc<PushState<GcpLog>>,
    arguments: Arc<Arguments>,
    format: Format,
    request: Request<RequestBody>,
) -> Result<(), Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    state.check_capacity(())?;
    let (parts, body) = state.read(request, MAX_BODY_BYTES).await?;
    let tenant = parts.headers.get("x-scope-orgid").and_then(|value| value.to_str().ok());
    let tenant = tenant.unwrap_or_default().to_owned();
    let size = body.len();
    let processing = state.process(body, size, move |state, body| {
        let mut working = WorkingMemory::new(body.len());
        working.reserve(4 * body.len())?; // the Base64 text, the entry, its repaired copy and the line
        let batch = decode(body, &tenant, &format, &arguments).map_err(|(reason, message)| {
            state.push.push_errors.with_label_values(&[reason]).inc();
            Rejection::Malformed(message.to_owned())
        })?;
        let key = RequestKey::of_request(&parts, body);
        Ok((state.forward((), key, |next, receipt| batch.send(next, &[], receipt))?, batch.lines.len()))
    });

    let (request, lines) = processing.await?;
    request.wait(ACK_TIMEOUT).await?;
    state.push.pushed.inc_by(lines as u64);
    Ok(())
}

/// Decodes a request body. An error consists of the `reason` label and the response text.
fn decode(
    body: &[u8],
    tenant: &str,
    format: &Format,
    arguments: &Arguments,
) -> Result<Batch, (&'static str, &'static str)> {
    let Envelope { message, subscription } = serde_json::from_slice::<Envelope>(body)
        .map_err(|_| ("read_error", "the body is not a Pub/Sub push message in JSON format"))?;
    let id = if message.id.is_empty() { &message.legacy_id } else { &message.id };
    if message.data.is_empty() || id.is_empty() || subscription.is_empty() {
        let text =
            "message.data, message.messageId and subscription are required; disable payload unwrapping";
        return Err(("invalid_message", text));
    }
    let mut labels = LabelsBuilder::default();
    labels.set("__gcp_message_id", id).set("__gcp_subscription_name", &subscription).set(TENANT, tenant);
    entry::set_all(&mut labels, "__gcp_attributes_", message.attributes);
    let data = STANDARD.decode(&message.data).map_err(|_| ("translation", "message.data is not Base64"))?;
    let mut batch = Batch::default();
    entry::add(&mut batch, &data, labels, format, arguments.relabel_rules.as_ref())
        .map_err(|error| ("translation", error))?;
    Ok(batch)
}

/// Decodes the data as a push request and as an entry, for fuzzing.
pub fn fuzz(data: &[u8]) {
    let format = Format { labels: [].into(), use_incoming_timestamp: true, use_full_line: false };
    let arguments = Arguments { forward_to: Vec::new(), relabel_rules: None, pull: None, push: None };
    drop(decode(data, "", &format, &arguments));
    let _ = entry::add(&mut Batch::default(), data, LabelsBuilder::default(), &format, None);
}
