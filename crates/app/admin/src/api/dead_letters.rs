//! `/api/v1/cluster/dead-letters`: the amounts, sources and reasons of rejected data on all nodes, and its
//! replay. No route returns the data itself.

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use delivery::{DeadLetterRegistry, DeadLetterSummary, EndpointId, ReplayReport};
use node_state::peer_query::{self, MissingNode, NodeQuery};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::access::{Caller, Right};
use crate::{Api, bad_request, respond_on_data_runtime, success};

/// The dead-letter queue of an endpoint on one node, in the format of the API and of the peer response.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeadLetterStatus {
    /// The name of the node.
    pub node: String,
    /// The endpoint.
    #[serde(flatten)]
    pub id: EndpointId,
    /// The number of stored items.
    pub items: u64,
    /// Their size on disk.
    pub bytes: u64,
    /// The items by source and reason.
    pub groups: DeadLetterSummary,
    /// The current or the last replay since the endpoint started.
    pub replay: Option<ReplayReport>,
}

/// Selects queues. It is also the peer request. An empty list selects all.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DeadLetterRequest {
    pub components: Vec<String>,
    pub endpoints: Vec<String>,
    /// Whether to start a replay of the selected queues.
    pub replay: bool,
}

impl DeadLetterRequest {
    fn selects(&self, id: &EndpointId) -> bool {
        let matches = |filter: &[String], name: &String| filter.is_empty() || filter.contains(name);
        matches(&self.components, &id.component) && matches(&self.endpoints, &id.endpoint)
    }

    /// Applies the request to the queues of this node.
    fn execute(&self, registry: &DeadLetterRegistry, node: &str) -> Vec<DeadLetterStatus> {
        let mut statuses = Vec::new();
        for (id, queue) in registry.queues().into_iter().filter(|(id, _)| self.selects(id)) {
            if self.replay {
                queue.start_replay();
            }

            // The report is read first, so that the amounts include all effects of a finished replay.
            let replay = queue.replay();
            let groups = queue.summary();
            let node = node.to_owned();
            statuses.push(DeadLetterStatus {
                node,
                id,
                items: groups.items(),
                bytes: queue.bytes(),
                groups,
                replay,
            });
        }
        statuses
    }
}

/// Lists or replays a node's dead-letter queues.
#[derive(Clone)]
pub(crate) struct DeadLetters;

impl PeerCall for DeadLetters {
    const KIND: &str = "dead_letters";
    type Request = cluster::Json<DeadLetterRequest>;
    type Response = cluster::Json<Vec<DeadLetterStatus>>;
}

impl NodeQuery<Api> for DeadLetters {
    async fn respond(&self, api: &Api, request: &DeadLetterRequest) -> Result<Vec<DeadLetterStatus>, String> {
        Ok(request.execute(&api.dead_letters, &api.name))
    }
}

/// Applies a request to all nodes. Returns their queues, and a warning for each node that did not respond.
pub(crate) async fn cluster_wide(
    api: &Api,
    request: &DeadLetterRequest,
) -> (Vec<DeadLetterStatus>, Vec<MissingNode>) {
    let (responses, warnings) = peer_query::ask_all(api, &DeadLetters, request, "its dead letters").await;

    let mut queues: Vec<_> = responses.into_iter().flat_map(|(_, queues)| queues).collect();
    queues.sort_by(|a, b| (&a.id, &a.node).cmp(&(&b.id, &b.node)));
    (queues, warnings)
}

/// Handles `GET /api/v1/cluster/dead-letters`.
pub(crate) async fn list(State(api): State<Api>, RawQuery(query): RawQuery) -> Response {
    respond(api, query.as_deref(), DeadLetterRequest::default()).await
}

/// Handles `POST /api/v1/cluster/dead-letters/replay`.
pub(crate) async fn replay(State(api): State<Api>, caller: Caller, RawQuery(query): RawQuery) -> Response {
    if let Err(denial) = caller.require(Right::Replay, &api.controller) {
        return denial.into_response();
    }

    respond(api, query.as_deref(), DeadLetterRequest { replay: true, ..DeadLetterRequest::default() }).await
}

async fn respond(api: Api, query: Option<&str>, mut request: DeadLetterRequest) -> Response {
    for (name, value) in url::form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match &*name {
            "component" => request.components.push(value.into_owned()),
            "endpoint" => request.endpoints.push(value.into_owned()),
            // A misspelled filter must not replay everything.
            _ => return bad_request(&format!("unknown parameter {name:?}; use component or endpoint")),
        }
    }

    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move {
        let (queues, warnings) = cluster_wide(&api, &request).await;
        Json(success(json!({ "queues": queues }), warnings)).into_response()
    })
    .await
}
