//! `/api/v1/cluster/cardinality`: the series of all nodes by job, target, metric and label, and the
//! rules that reduce them (`docs/development/design/metrics.md#cardinality-and-usage`).

pub(crate) mod inventory;
mod report;
mod rules;
mod scan;
mod selection;
mod sketch;
mod summary;
#[cfg(test)]
mod tests;
mod wiring;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use cluster::{Cluster, PeerCall};
use node_state::peer_query::{self, MissingNode, QueryError};
use parking_lot::Mutex;
use prometheus_components::remote_write::sent::WriterRegistry;
use scrape::TargetRegistry;
use serde::Deserialize;
use serde_json::json;

use crate::{Api, query_error, respond_on_data_runtime, response_memory, success};
use report::Context;
pub(crate) use report::{LabelRow, Report, Saving};
pub(crate) use selection::Selection;
pub(crate) use summary::Row;
use summary::{MAX_ROWS, Summary};

/// The default length of each list.
pub(crate) const DEFAULT_LIMIT: usize = 20;
/// The approximate memory of a large peer response.
const PEER_RESPONSE_BYTES: usize = 1 << 20;
/// The number of cached results.
const MAX_CACHED: usize = 4;
/// A result is reused for this multiple of the time that it took, which limits the cost of an open page.
const CACHE_TIME_FACTOR: u32 = 20;
const MAX_CACHE_TIME: Duration = Duration::from_secs(30);
/// How long a request waits for other scans to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs this node's cardinality scans one at a time, and caches their results. Clones share the cache.
#[derive(Clone, Default)]
pub struct Cardinality {
    cache: Arc<Mutex<VecDeque<Cached>>>,
}

struct Cached {
    selection: Selection,
    summary: Summary,
    expires: Instant,
}

impl Cardinality {
    /// Returns this node's counts. It blocks, so it must not run on an asynchronous worker.
    fn local(
        &self,
        targets: &TargetRegistry,
        writers: &WriterRegistry,
        selection: &Selection,
    ) -> Result<Summary, String> {
        let Some(mut cache) = self.cache.try_lock_for(QUEUE_TIMEOUT) else {
            return Err("the node is busy with other cardinality requests; retry later".to_owned());
        };
        let start = Instant::now();
        cache.retain(|cached| cached.expires > start);
        if let Some(cached) = cache.iter().find(|cached| cached.selection == *selection) {
            return Ok(cached.summary.clone());
        }

        let result = if selection.is_sent() {
            let snapshots: Vec<_> = writers.writers().values().map(|writer| writer.snapshot()).collect();
            scan::scan_sent(&snapshots, &targets.pools(), selection, memory::budget())
        } else {
            scan::scan(&targets.pools(), selection, memory::budget())
        };
        let summary =
            result.map_err(|error| format!("{error}; select a job or a metric to count fewer series"))?;
        let expires = Instant::now() + (start.elapsed() * CACHE_TIME_FACTOR).min(MAX_CACHE_TIME);
        cache.truncate(MAX_CACHED - 1);
        cache.push_front(Cached { selection: selection.clone(), summary: summary.clone(), expires });
        Ok(summary)
    }
}

/// Counts a node's scraped series.
struct CountScraped;

impl PeerCall for CountScraped {
    const KIND: &str = "cardinality";
    type Request = cluster::Json<Selection>;
    type Response = cluster::Json<Summary>;
}

/// The same for sent series.
struct CountSent;

impl PeerCall for CountSent {
    const KIND: &str = "cardinality.sent";
    type Request = cluster::Json<Selection>;
    type Response = cluster::Json<Summary>;
}

/// The same with a selector.
struct CountSelected;

impl PeerCall for CountSelected {
    const KIND: &str = "cardinality.selector";
    type Request = cluster::Json<Selection>;
    type Response = cluster::Json<Summary>;
}

/// Registers the handlers for peer requests.
pub(crate) fn register_peer_handlers(api: &Api, cluster: &Cluster) {
    let (cardinality, targets, writers) = (api.cardinality.clone(), api.targets.clone(), api.writers.clone());
    let count = move |selection| Ok(cardinality.local(&targets, &writers, &selection)?);

    cluster.calls().serve_blocking(&CountScraped, &api.data_runtime, count.clone());
    cluster.calls().serve_blocking(&CountSent, &api.data_runtime, count.clone());
    cluster.calls().serve_blocking(&CountSelected, &api.data_runtime, count);
    inventory::register_peer_handler(api, cluster);
}

/// Returns the report for the cluster, and a warning for each node that it excludes.
pub(crate) async fn cluster_wide(
    api: &Api,
    selection: &Selection,
    limit: usize,
) -> Result<(Report, Vec<MissingNode>), QueryError> {
    selection.validate().map_err(QueryError::Invalid)?;
    if !(1..=MAX_ROWS).contains(&limit) {
        return Err(QueryError::Invalid(format!("limit must be between 1 and {MAX_ROWS}")));
    }
    let components = if selection.has_rules() { api.controller.components() } else { Vec::new() };
    let report_of = |count: Count, selection: &Selection| {
        let context = Context { limit, nodes: count.nodes, components: &components };
        (Report::new(count.summary, selection, &context), count.warnings)
    };

    // Both counts run at once, so that a silent peer delays the response only once.
    let as_sent = selection.as_sent();
    let count_savings = async {
        if selection.has_rules() && !selection.is_sent() { count(api, &as_sent).await.ok() } else { None }
    };
    let (selected, sent) = tokio::join!(count(api, selection), count_savings);
    let (mut report, warnings) = report_of(selected?, selection);

    let is_gateway = selection.stage.is_empty() && report.total_series == 0 && warnings.is_empty();
    if is_gateway
        && let Ok(sent) = count(api, &as_sent).await
        && sent.summary.pushes_observed.is_some()
    {
        return Ok(report_of(sent, &as_sent));
    }

    if let Some(sent) = sent.filter(|sent| sent.summary.has_writers && sent.nodes == report.nodes) {
        report.limit_savings_to(report_of(sent, &as_sent).0);
    }
    Ok((report, warnings))
}

/// The merged counts of the nodes that responded, and a warning for each other one.
struct Count {
    summary: Summary,
    nodes: usize,
    warnings: Vec<MissingNode>,
}

async fn count(api: &Api, selection: &Selection) -> Result<Count, QueryError> {
    const SUBJECT: &str = "its series";

    let peers = api.cluster.as_ref().map_or(0, |cluster| cluster.peers().len().saturating_sub(1));
    let _reservation = response_memory::reserve(memory::budget(), peers * PEER_RESPONSE_BYTES)
        .map_err(|error| QueryError::Unavailable(error.to_string()))?;
    // The local scan runs while the peers run theirs.
    let (cardinality, state, own) = (api.cardinality.clone(), api.state.clone(), selection.clone());
    let local =
        api.data_runtime.spawn_blocking(move || cardinality.local(&state.targets, &state.writers, &own));
    let (responses, warnings) = if !selection.selector.is_empty() {
        peer_query::ask_others(api, &CountSelected, selection, SUBJECT).await
    } else if selection.is_sent() {
        peer_query::ask_others(api, &CountSent, selection, SUBJECT).await
    } else {
        peer_query::ask_others(api, &CountScraped, selection, SUBJECT).await
    };
    let local = local.await.map_err(|error| QueryError::Unavailable(error.to_string()))?;
    let mut summary = local.map_err(QueryError::Unavailable)?;
    let nodes = responses.len() + 1;
    for (_, response) in responses {
        summary.merge(response);
    }
    Ok(Count { summary, nodes, warnings })
}

/// The query parameters that are not part of the selection.
#[derive(Deserialize)]
pub(crate) struct Limit {
    limit: Option<usize>,
}

/// Handles `/api/v1/cluster/cardinality`.
pub(crate) async fn get_report(
    State(api): State<Api>,
    Query(selection): Query<Selection>,
    Query(Limit { limit }): Query<Limit>,
) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        match cluster_wide(&api, &selection, limit.unwrap_or(DEFAULT_LIMIT)).await {
            Ok((report, warnings)) => Json(success(json!(report), warnings)).into_response(),
            Err(error) => query_error(error),
        }
    };
    respond_on_data_runtime(&data, response).await
}
