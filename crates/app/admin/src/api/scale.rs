//! `/api/v1/cluster/scale`: the number of nodes that the cluster needs. Any node can serve it. KEDA's
//! `metrics-api` scaler reads `load` from it.

use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use node_state::peer_query::{self, NodeQuery};
use self_telemetry::scale::{Load, Recommendation, TargetUtilization, counts_each_target_once};
use serde::Deserialize;
use serde_json::json;

use crate::api::delivery::{self, EndpointStatus};
use crate::{Api, bad_request, respond_on_data_runtime};

/// The delay before the nodes are queried again because targets were moving.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long that is retried. The counts never agree while nodes discover different targets.
const RETRY_PERIOD: Duration = Duration::from_millis(500);

/// Returns a node's load.
#[derive(Clone)]
pub(crate) struct NodeLoad;

impl PeerCall for NodeLoad {
    const KIND: &str = "scale";
    type Request = ();
    type Response = cluster::Json<Load>;
}

impl NodeQuery<Api> for NodeLoad {
    async fn respond(&self, api: &Api, (): &()) -> Result<Load, String> {
        let endpoints = delivery::local_endpoints(&api.controller, &api.flows);
        Ok(api.node.load(endpoints.iter().map(assumed_lag_seconds).max().unwrap_or(0)))
    }
}

/// The query parameters.
#[derive(Deserialize)]
pub(crate) struct ScaleQuery {
    /// The value by which the caller divides `load`.
    target: Option<String>,
}

/// Handles `/api/v1/cluster/scale`.
pub(crate) async fn get_scale(State(api): State<Api>, Query(query): Query<ScaleQuery>) -> Response {
    let target = match query.target.as_deref().map(str::parse::<TargetUtilization>) {
        None => TargetUtilization::DEFAULT,
        Some(Ok(target)) => target,
        Some(Err(error)) => return bad_request(&format!("target: {error}")),
    };

    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move {
        let Recommendation { load, desired_replicas, reason } =
            Recommendation::from_loads(&consistent_loads(&api).await, target);
        Json(json!({ "load": load, "desired_replicas": desired_replicas, "reason": reason })).into_response()
    })
    .await
}

/// The loads of all nodes, if possible from a moment at which no target is between two of them.
async fn consistent_loads(api: &Api) -> Vec<Option<Load>> {
    let started = tokio::time::Instant::now();
    loop {
        let nodes = node_loads(api).await;
        if counts_each_target_once(&nodes) || started.elapsed() >= RETRY_PERIOD {
            return nodes;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn node_loads(api: &Api) -> Vec<Option<Load>> {
    let (responses, missing) = peer_query::ask_all(api, &NodeLoad, &(), "its load").await;
    responses.into_iter().map(|(_, load)| Some(load)).chain(missing.iter().map(|_| None)).collect()
}

/// Returns the lag of an endpoint. It is unknown until the first delivery, because a process that starts
/// during an outage inherits a backlog of any age.
fn assumed_lag_seconds(endpoint: &EndpointStatus) -> u64 {
    if endpoint.report.delivered == 0 && endpoint.report.pending > 0 {
        return u64::MAX;
    }
    endpoint.report.lag.as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlog_counts_as_lag_until_the_first_delivery() {
        let lag = |delivered, pending, seconds: Option<u64>| {
            let lag = Duration::from_secs(seconds.unwrap_or(0));
            let report =
                component::EndpointReport { delivered, pending, lag, ..component::EndpointReport::default() };
            assumed_lag_seconds(&EndpointStatus { report, ..EndpointStatus::default() })
        };

        assert_eq!(lag(0, 500, None), u64::MAX);
        assert_eq!(lag(0, 500, Some(3)), u64::MAX);
        assert_eq!(lag(100, 400, Some(3)), 3);
        assert_eq!(lag(0, 0, None), 0);
    }
}
