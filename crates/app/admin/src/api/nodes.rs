//! `/api/v1/cluster/nodes`: the statistics of each cluster node.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use scrape::Health;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::delivery;
use crate::{Api, respond_on_data_runtime, success};

/// The number of target loads that a node reports. More targets than this do not dominate its share.
const MAX_LARGEST_LOADS: usize = 32;

/// The statistics of a node.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct NodeStats {
    /// Targets that it scrapes.
    pub targets: u64,
    /// How many of them are clustered. Every node scrapes the others.
    pub shared: u64,
    /// How many of them are down.
    pub down: u64,
    /// How many of them are in another zone, if the node has a zone.
    pub in_other_zones: u64,
    /// Based on the last scrapes.
    pub samples_per_second: f64,
    /// The number of samples in the last scrapes.
    pub samples: u64,
    /// The cost of its targets in samples per minute.
    pub load: u64,
    /// The costs of its largest targets, in descending order.
    pub largest_loads: Vec<u64>,
    /// The clustered targets that it has discovered, including those of other nodes.
    pub discovered: u64,
    /// Resident memory.
    pub memory_bytes: u64,
    /// The largest delivery lag.
    pub behind_seconds: u64,
}

/// Returns a node's statistics.
#[derive(Clone)]
pub(crate) struct NodeFigures {
    zone: String,
}

impl PeerCall for NodeFigures {
    const KIND: &str = "node figures";
    type Request = ();
    type Response = cluster::Json<NodeStats>;
}

impl NodeQuery<Api> for NodeFigures {
    async fn respond(&self, api: &Api, (): &()) -> Result<NodeStats, String> {
        Ok(local_stats(api, &self.zone))
    }
}

impl NodeFigures {
    pub fn new(api: &Api) -> Self {
        let peers = api.cluster.as_ref().map(|cluster| cluster.peers()).unwrap_or_default();
        Self {
            zone: peers.iter().find(|peer| peer.is_self).map(|peer| peer.zone.clone()).unwrap_or_default(),
        }
    }
}

fn local_stats(api: &Api, zone: &str) -> NodeStats {
    let mut stats = NodeStats {
        memory_bytes: self_telemetry::scale::resident_memory_bytes(),
        behind_seconds: delivery::max_lag_seconds(&api.controller),
        ..NodeStats::default()
    };
    for pool in api.targets.pools() {
        if pool.is_shared {
            stats.discovered += pool.known.len().saturating_sub(pool.known.keys().local().len()) as u64;
        }

        let targets = pool.targets.iter().map(|target| (target, target.status()));
        for (target, status) in targets.filter(|(_, status)| status.owned) {
            stats.targets += 1;
            stats.shared += u64::from(pool.shares(target));
            stats.down += u64::from(status.health == Health::Down);
            stats.in_other_zones +=
                u64::from(!zone.is_empty() && target.zone().is_some_and(|target_zone| target_zone != zone));
            stats.samples_per_second += status.samples as f64 / target.interval.as_secs_f64();
            stats.samples += status.samples as u64;
            stats.largest_loads.extend(status.load_per_minute(target.interval));
        }
    }

    stats.load = stats.largest_loads.iter().sum();
    stats.largest_loads.sort_unstable_by_key(|load| std::cmp::Reverse(*load));
    stats.largest_loads.truncate(MAX_LARGEST_LOADS);
    stats
}

/// Handles `/api/v1/cluster/nodes`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (nodes, warnings) = cluster_wide(&api).await;

        // A node that has not responded may own any target.
        let discovered =
            nodes.get(&*api.name).filter(|_| warnings.is_empty()).map_or(0, |node| node.discovered);
        let unowned = nodes.values().fold(discovered, |rest, node| rest.saturating_sub(node.shared));

        Json(success(json!({ "nodes": nodes, "unowned": unowned }), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the statistics of all nodes by name, and warnings for those that did not respond.
pub(crate) async fn cluster_wide(api: &Api) -> (BTreeMap<String, NodeStats>, Vec<MissingNode>) {
    let (responses, missing) = peer_query::ask_all(api, &NodeFigures::new(api), &(), "its statistics").await;
    (responses.into_iter().collect(), missing)
}
