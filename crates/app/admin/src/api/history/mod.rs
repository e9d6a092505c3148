//! `/api/v1/cluster/history`: the problems, reloads and membership changes of the last day. Each node keeps
//! its own in memory, and those that departing nodes have passed to it.

mod recorder;
mod reloads;
pub mod timeline;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use parking_lot::Mutex;
use serde_json::json;

use crate::{Api, respond_on_data_runtime, success};
use recorder::Recorder;
use timeline::{MAX_EVENTS, Timeline};

/// The interval between readings. A shorter problem can be missed.
const READING_INTERVAL: Duration = Duration::from_secs(10);
/// The number of events in the responses of all peers together, which bounds the memory of a request.
const MAX_FETCHED_EVENTS: usize = 20_000;

/// A cloneable handle to this node's events.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<Excerpt>>, reloads::EmptiedJobs);

impl History {
    /// Records the events of a node until it shuts down.
    pub async fn record(api: Api) {
        let mut loads = api.controller.loads();
        let mut recorder = Recorder::start(api.clone());

        loop {
            tokio::select! {
                () = tokio::time::sleep(READING_INTERVAL) => {}
                Ok(()) = loads.changed() => {}
                () = api.controller.stopped() => return,
            }
            if api.phase.is_leaving() {
                return;
            }

            // A reading visits all targets of the node.
            let reading = tokio::task::spawn_blocking(move || {
                recorder.read();
                recorder
            });
            let Ok(returned) = reading.await else { return };
            recorder = returned;
        }
    }

    pub(crate) const fn emptied_jobs(&self) -> &reloads::EmptiedJobs {
        &self.1
    }

    fn excerpt(&self, limit: usize) -> Excerpt {
        let mut excerpt = self.0.lock().clone();
        excerpt.omitted_until_ms = excerpt.timeline.shrink(limit);
        excerpt
    }

    /// Removes and returns the events of a node that stops. Its problems end now.
    pub(crate) fn take(api: &Api) -> Excerpt {
        let mut excerpt = std::mem::take(&mut *api.history.0.lock());
        excerpt.timeline.merge(recorder::last_losses(api));
        excerpt.timeline.set_problems(Vec::new(), recorder::millis(std::time::SystemTime::now()));
        excerpt
    }

    /// Adds the events of a node that has left, or of this node before its restart.
    pub(crate) fn adopt(&self, other: Excerpt) {
        self.0.lock().merge(other);
    }
}

/// The most relevant part of a timeline, and the peer response.
#[derive(Clone, Default, serde::Deserialize, serde::Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Excerpt {
    pub timeline: Timeline,
    /// The latest time of the events that exceed the limit.
    omitted_until_ms: Option<u64>,
    /// The start of the oldest node that has contributed.
    started_ms: Option<u64>,
}

impl Excerpt {
    fn merge(&mut self, other: Self) {
        self.timeline.merge(other.timeline);
        self.omitted_until_ms = self.omitted_until_ms.max(other.omitted_until_ms);
        self.started_ms = self.started_ms.into_iter().chain(other.started_ms).min();
    }
}

/// Returns up to the requested number of a node's events.
#[derive(Clone)]
pub(crate) struct NodeHistory;

impl PeerCall for NodeHistory {
    const KIND: &str = "history";
    type Request = cluster::Json<usize>;
    type Response = cluster::Json<Excerpt>;
}

impl NodeQuery<Api> for NodeHistory {
    async fn respond(&self, api: &Api, limit: &usize) -> Result<Excerpt, String> {
        Ok(api.history.excerpt(*limit))
    }
}

/// Returns up to `limit` events of all nodes, and warnings for the nodes that did not respond.
pub(crate) async fn excerpt(api: &Api, limit: usize) -> (Excerpt, Vec<MissingNode>) {
    let nodes = api.cluster.as_ref().map_or(1, |cluster| cluster.peers().len().max(1));
    let peer_limit = limit.min(MAX_FETCHED_EVENTS / nodes);
    let (responses, warnings) = peer_query::ask_others(api, &NodeHistory, &peer_limit, "its history").await;

    let mut all = api.history.excerpt(limit);
    responses.into_iter().for_each(|(_, remote)| all.merge(remote));
    all.timeline.mark_incomplete_before(all.started_ms.unwrap_or_default());

    all.omitted_until_ms = all.omitted_until_ms.max(all.timeline.shrink(limit));
    all.timeline.events.reverse();
    (all, warnings)
}

/// Like [`excerpt`], with as many events as possible.
pub(crate) async fn cluster_wide(api: &Api) -> (Timeline, Vec<MissingNode>) {
    let (Excerpt { mut timeline, omitted_until_ms, .. }, warnings) = excerpt(api, MAX_EVENTS).await;

    timeline.mark_incomplete_before(omitted_until_ms.unwrap_or_default());
    (timeline, warnings)
}

/// Handles `/api/v1/cluster/history`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (timeline, warnings) = cluster_wide(&api).await;
        Json(success(json!(timeline), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}
