//! `/api/v1/cluster/moves`: recent moves of targets between nodes, with their reasons and missed scrapes.

use std::time::SystemTime;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::{Cluster, MoveEntry, MoveLog, MovedWay};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::peer_query;
use crate::{Api, respond_on_data_runtime, success};

/// The kind of the peer request.
const REQUEST_KIND: &str = "moves";
/// The maximum number of moves in a response.
const MAX_MOVES: usize = 100;

/// Targets that moved to a node at about the same time.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TargetMove {
    pub at_ms: i64,
    pub component: String,
    pub targets: u64,
    /// The previous owner.
    pub from: String,
    pub to: String,
    pub why: String,
    /// The total number of scrapes missed during the move.
    pub missed_scrapes: u64,
    /// The number of targets whose missed scrapes are unknown.
    pub unknown: u64,
}

impl TargetMove {
    fn from_log_entry(entry: MoveEntry, node_name: &str) -> Option<Self> {
        let (from, why) = match entry.direction {
            MovedWay::From(node) => (node.to_string(), "handed over"),
            MovedWay::Free(Some(node)) => (node.to_string(), "previous owner is gone"),
            _ => return None,
        };
        let at = entry.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Some(Self {
            at_ms: i64::try_from(at.as_millis()).unwrap_or(i64::MAX),
            component: entry.domain.to_string(),
            targets: entry.totals.keys,
            from,
            to: node_name.to_owned(),
            why: why.to_owned(),
            missed_scrapes: entry.totals.gap_slots,
            unknown: entry.totals.gap_unknown,
        })
    }
}

/// Registers the handler for peer requests.
pub(crate) fn register_peer_handlers(api: &Api, cluster: &Cluster) {
    let (log, node_name) = (cluster.move_log(), api.name.clone());
    cluster.on_request(REQUEST_KIND, move |_| {
        let local_moves = local_moves(&log, &node_name);
        async move { serde_json::to_vec(&local_moves).map(Bytes::from).map_err(|error| error.to_string()) }
    });
}

fn local_moves(log: &MoveLog, node_name: &str) -> Vec<TargetMove> {
    log.list().into_iter().filter_map(|entry| TargetMove::from_log_entry(entry, node_name)).collect()
}

/// Handles `/api/v1/cluster/moves`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (moves, warnings) = cluster_wide(&api).await;
        Json(success(json!({ "moves": moves }), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the moves of all nodes, newest first, and warnings for nodes that did not respond.
pub(crate) async fn cluster_wide(api: &Api) -> (Vec<TargetMove>, Vec<String>) {
    let Some(cluster) = &api.cluster else { return (Vec::new(), Vec::new()) };
    let mut moves = local_moves(&cluster.move_log(), &api.name);
    let (responses, warnings) =
        peer_query::query_others::<Vec<TargetMove>>(api, REQUEST_KIND, Bytes::new(), "its target moves")
            .await;
    moves.extend(responses.into_iter().flat_map(|(_, remote)| remote));
    moves.sort_by_key(|target_move| std::cmp::Reverse(target_move.at_ms));
    moves.truncate(MAX_MOVES);
    (moves, warnings)
}
