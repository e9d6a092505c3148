//! `/api/v1/targets` in Prometheus' format: this node's targets or, with `?scope=cluster`, those of all nodes
//! with their owners.

mod full_list;
mod pages;
#[cfg(test)]
mod scenarios;
mod unowned;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use memory::Exhausted;
use node_state::NodeState;
use node_state::listing::{self, SortOrder, TargetFilter};
use serde_json::{Value, json};

use crate::{Api, bad_request, respond_on_data_runtime, response_memory, success};
pub(crate) use pages::register_peer_handlers;

/// A search for more rows than this counts its matches first, to reserve only the memory that they need.
const MAX_UNCOUNTED_ROWS: usize = 100;

/// The query of a request.
#[derive(serde::Deserialize, Default)]
#[serde(default)]
pub(crate) struct TargetsQuery {
    scope: String,
    state: String,
    #[serde(rename = "scrapePool")]
    scrape_pool: String,
    /// Whether active targets lack `discoveredLabels`, which are most of their size.
    brief: bool,
    #[serde(skip)]
    search: Search,
}

/// Query parameters that Prometheus lacks. If any is set, each node filters its targets and returns only the
/// first rows.
#[derive(serde::Deserialize, Default, PartialEq)]
#[serde(default)]
pub(crate) struct Search {
    q: String,
    job: String,
    owner: String,
    health: String,
    sort: String,
    limit: Option<usize>,
    after: usize,
}

impl TargetsQuery {
    fn includes_state(&self, state: &str) -> bool {
        self.state.is_empty() || self.state == "any" || self.state == state
    }

    fn includes_pool(&self, pool: &str) -> bool {
        self.scrape_pool.is_empty() || self.scrape_pool == pool
    }
}

/// Handles `/api/v1/targets`.
pub(crate) async fn list(
    State(api): State<Api>,
    Query(query): Query<TargetsQuery>,
    Query(search): Query<Search>,
) -> Response {
    if SortOrder::from_param(&search.sort).is_none() {
        return bad_request(&format!(
            "unknown sort {:?}; use \"health\", \"duration\" or \"samples\"",
            search.sort
        ));
    }
    if !["", "up", "down", "unknown"].contains(&search.health.as_str()) {
        return bad_request(&format!(
            "unknown health {:?}; use \"up\", \"down\" or \"unknown\"",
            search.health
        ));
    }
    if query.state == "dropped" && search != Search::default() {
        return bad_request("search applies only to active targets; use /api/v1/dropped");
    }
    let query = TargetsQuery { search, ..query };
    if !["", "node", "cluster"].contains(&query.scope.as_str()) {
        return bad_request(&format!("unknown scope {:?}; use \"node\" or \"cluster\"", query.scope));
    }
    if !["", "any", "active", "dropped"].contains(&query.state.as_str()) {
        return bad_request(&format!(
            "unknown state {:?}; use \"any\", \"active\" or \"dropped\"",
            query.state
        ));
    }

    if query.search == Search::default() {
        return full_list::respond(api, query).await;
    }

    let data = api.data_runtime.clone();
    respond_on_data_runtime(
        &data,
        async move { respond_to_search(&api, &query).await.unwrap_or_else(too_large) },
    )
    .await
}

fn too_large(error: Exhausted) -> Response {
    response_memory::unavailable(&format_args!("{error}; to list fewer targets, set limit"))
}

async fn respond_to_search(api: &Api, query: &TargetsQuery) -> Result<Response, Exhausted> {
    let Search { q, job, owner, health, sort, limit, after } = &query.search;
    let mut filter = TargetFilter {
        q: q.clone(),
        job: job.clone(),
        node: owner.clone(),
        pool: query.scrape_pool.clone(),
        health: health.clone(),
        order: SortOrder::from_param(sort).unwrap_or_default(),
        rows: limit.unwrap_or(usize::MAX).saturating_add(*after),
        is_whole: true,
        ..TargetFilter::default()
    };
    let cluster = api.cluster.clone().filter(|_| query.scope == "cluster");
    let nodes = cluster.as_ref().map_or(1, |cluster| cluster.peers().len());
    let api = &NodeState { cluster, ..api.state.clone() };

    // Each node returns its first rows, which are sorted here.
    let mut fetched_rows = filter.rows.saturating_mul(nodes);
    if filter.rows > MAX_UNCOUNTED_ROWS {
        let (counted, _) = listing::cluster_wide(api, &TargetFilter { rows: 0, ..filter.clone() }).await;
        fetched_rows = fetched_rows.min(counted.shown);
        filter.rows = filter.rows.min(counted.shown.saturating_add(MAX_UNCOUNTED_ROWS));
    }
    let _reservation =
        response_memory::reserve(memory::budget(), fetched_rows.saturating_mul(row_bytes(api)))?;

    let (listing_result, warnings) = listing::cluster_wide(api, &filter).await;
    let rows = listing_result.rows.into_iter().skip(*after);
    let active: Vec<Value> = rows.map(|row| with_owner(row.whole, &row.node)).collect();
    let mut data =
        json!({ "droppedTargets": [], "count": listing_result.shown, "causes": listing_result.causes });
    data["activeTargets"] = active.into();
    Ok(Json(success(data, warnings)).into_response())
}

/// Estimates the memory of a row from the first target of each pool.
fn row_bytes(api: &NodeState) -> usize {
    let pools = api.targets.pools();
    let samples = pools.iter().filter_map(|pool| pool.known.iter().next());
    samples.map(|stub| response_memory::target_bytes(&stub.discovered().labels())).max().unwrap_or_default()
}

fn with_owner(mut target: Value, owner: &str) -> Value {
    target["owner"] = owner.into();
    target
}
