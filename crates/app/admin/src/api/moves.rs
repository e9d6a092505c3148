//! `/api/v1/cluster/moves`: recent moves of targets between nodes, with their reasons and missed scrapes.

use std::time::SystemTime;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::{Cluster, MoveLog, Moved, MovedWay};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::asking;
use crate::{Api, answered, success};

/// The kind of the peer request.
const KIND: &str = "moves";
/// The maximum number of moves in a response.
const MAX_MOVES: usize = 100;

/// Targets that moved to a node at about the same time.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Move {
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

impl Move {
    fn of(moved: Moved, me: &str) -> Option<Self> {
        let (from, why) = match moved.way {
            MovedWay::From(node) => (node.to_string(), "handed over"),
            MovedWay::Free(Some(node)) => (node.to_string(), "previous owner is gone"),
            _ => return None,
        };
        let at = moved.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Some(Self {
            at_ms: i64::try_from(at.as_millis()).unwrap_or(i64::MAX),
            component: moved.domain.to_string(),
            targets: moved.tally.keys,
            from,
            to: me.to_owned(),
            why: why.to_owned(),
            missed_scrapes: moved.tally.gap_slots,
            unknown: moved.tally.gap_unknown,
        })
    }
}

/// Registers the handler for peer requests.
pub(crate) fn answer_peers(api: &Api, cluster: &Cluster) {
    let (log, me) = (cluster.move_log(), api.name.clone());
    cluster.on_request(KIND, move |_| {
        let own = own(&log, &me);
        async move { serde_json::to_vec(&own).map(Bytes::from).map_err(|error| error.to_string()) }
    });
}

fn own(log: &MoveLog, me: &str) -> Vec<Move> {
    log.list().into_iter().filter_map(|moved| Move::of(moved, me)).collect()
}

/// Handles `/api/v1/cluster/moves`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data.clone();
    let answer = async move {
        let (moves, warnings) = everywhere(&api).await;
        Json(success(json!({ "moves": moves }), warnings)).into_response()
    };
    answered(&data, answer).await
}

/// Returns the moves of all nodes, newest first, and warnings for nodes that did not respond.
pub(crate) async fn everywhere(api: &Api) -> (Vec<Move>, Vec<String>) {
    let Some(cluster) = &api.cluster else { return (Vec::new(), Vec::new()) };
    let mut all = own(&cluster.move_log(), &api.name);
    let (answers, warnings) = asking::others::<Vec<Move>>(api, KIND, Bytes::new(), "its target moves").await;
    all.extend(answers.into_iter().flat_map(|(_, theirs)| theirs));
    all.sort_by_key(|one| std::cmp::Reverse(one.at_ms));
    all.truncate(MAX_MOVES);
    (all, warnings)
}
