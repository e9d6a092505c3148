//! `/api/v1/cluster/moves`: recent moves of targets between nodes, with their reasons and missed scrapes.

use std::time::SystemTime;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::{Cluster, MoveEntry, MoveLog, MovedWay, PeerCall};
use node_state::peer_query::{self, MissingNode, NodeQuery};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Api, respond_on_data_runtime, success};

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

/// Returns the targets that have moved to a node.
#[derive(Clone)]
pub(crate) struct Moves {
    /// `None` without a cluster.
    log: Option<MoveLog>,
}

impl PeerCall for Moves {
    const KIND: &str = "moves";
    type Request = ();
    type Response = cluster::Json<Vec<TargetMove>>;
}

impl NodeQuery<Api> for Moves {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<TargetMove>, String> {
        let entries = self.log.iter().flat_map(MoveLog::list);
        Ok(entries.filter_map(|entry| TargetMove::from_log_entry(entry, &api.name)).collect())
    }
}

impl Moves {
    pub fn new(api: &Api) -> Self {
        Self { log: api.cluster.as_ref().map(Cluster::move_log) }
    }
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
pub(crate) async fn cluster_wide(api: &Api) -> (Vec<TargetMove>, Vec<MissingNode>) {
    let (responses, warnings) = peer_query::ask_all(api, &Moves::new(api), &(), "its target moves").await;
    let mut moves: Vec<_> = responses.into_iter().flat_map(|(_, moves)| moves).collect();
    moves.sort_by_key(|target_move| std::cmp::Reverse(target_move.at_ms));
    moves.truncate(MAX_MOVES);
    (moves, warnings)
}
