//! Fetches a target's response on its owner, with the credentials of its job.

use std::time::Duration;

use cluster::PeerCall;
use node_state::NodeState;
use node_state::live_debugging::require_trusted_peer;
use node_state::peer_query::{self, NodeQuery};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::job::TargetRef;

/// The size of the displayed part of a response, which is about 10,000 lines.
pub(super) const MAX_BYTES: usize = 1 << 20;
/// The number of requests outside the schedule that a node sends at once.
pub(super) const MAX_REQUESTS: usize = 4;
/// How long a request waits for others to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(1);

static REQUESTS: Semaphore = Semaphore::const_new(MAX_REQUESTS);

/// The peer response.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TargetResponse {
    /// The URL of the request, without secrets.
    pub url: String,
    /// The code and the reason.
    pub status: String,
    /// The start of the body, without secrets.
    pub body: String,
    /// Whether the body is longer.
    pub is_truncated: bool,
}

/// Admits a request to a target. Scheduled scrapes have priority for memory.
pub(super) async fn acquire_permit() -> Result<SemaphorePermit<'static>, String> {
    if memory::budget().is_short() {
        return Err("the node is short of memory".to_owned());
    }

    let permit = tokio::time::timeout(QUEUE_TIMEOUT, REQUESTS.acquire()).await.ok().and_then(Result::ok);
    permit.ok_or_else(|| "the node is inspecting other targets; retry later".to_owned())
}

/// Fetches the response on `node`. The caller must have checked the client's right to read telemetry.
pub async fn on_node(this_node: &NodeState, node: &str, target: TargetRef) -> Result<TargetResponse, String> {
    peer_query::ask(this_node, &FetchResponse { trusts_sender: true }, node, &target).await
}

/// Fetches a target's response on its owner.
#[derive(Clone)]
pub(super) struct FetchResponse {
    /// Whether the sender is this node or an authenticated peer.
    pub trusts_sender: bool,
}

impl PeerCall for FetchResponse {
    const KIND: &str = "explain.response";
    type Request = cluster::Json<TargetRef>;
    type Response = cluster::Json<TargetResponse>;
}

impl NodeQuery for FetchResponse {
    async fn respond(&self, this_node: &NodeState, target: &TargetRef) -> Result<TargetResponse, String> {
        require_trusted_peer(this_node, self.trusts_sender)?;
        local(this_node, target).await
    }
}

async fn local(this_node: &NodeState, target: &TargetRef) -> Result<TargetResponse, String> {
    let (target, inspector) = target.find_owned(this_node)?;
    let _permit = acquire_permit().await?;
    let response = inspector.response(&target, MAX_BYTES).await.map_err(|error| error.to_string())?;

    // An error page may repeat the URL of the request.
    let body =
        String::from_utf8_lossy(&response.body).split_inclusive('\n').map(scrape::redact_value).collect();
    Ok(TargetResponse {
        url: target.url.to_string(),
        status: response.status.to_string(),
        body,
        is_truncated: response.is_truncated,
    })
}
