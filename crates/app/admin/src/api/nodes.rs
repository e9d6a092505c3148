//! `/api/v1/cluster/nodes`: the statistics of each cluster node.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::Cluster;
use scrape::Health;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::{asking, delivery};
use crate::{Api, answered, success};

/// The kind of the peer request.
const KIND: &str = "node figures";

/// The statistics of a node.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Figures {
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
    /// Resident memory.
    pub memory_bytes: u64,
    /// The largest delivery lag.
    pub behind_seconds: u64,
}

/// Registers the handler for peer requests.
pub(crate) fn answer_peers(api: &Api, cluster: &Cluster) {
    // Avoid a reference cycle through the cluster's handler.
    let api = Api { cluster: None, ..api.clone() };
    let zone = zone(cluster);
    cluster.on_request(KIND, move |_| {
        let (data, api, zone) = (api.data.clone(), api.clone(), zone.clone());
        async move {
            let encode = move || {
                serde_json::to_vec(&own(&api, &zone)).map(Bytes::from).map_err(|error| error.to_string())
            };
            data.spawn_blocking(encode).await.map_err(|error| error.to_string())?
        }
    });
}

fn zone(cluster: &Cluster) -> String {
    cluster.peers().iter().find(|peer| peer.is_self).map(|peer| peer.zone.clone()).unwrap_or_default()
}

fn own(api: &Api, zone: &str) -> Figures {
    let mut figures = Figures {
        memory_bytes: self_telemetry::scale::resident(),
        behind_seconds: delivery::behind(&api.controller),
        ..Figures::default()
    };
    for pool in api.targets.pools() {
        let targets = pool.targets.iter().map(|target| (target, target.status()));
        for (target, status) in targets.filter(|(_, status)| status.owned) {
            figures.targets += 1;
            figures.shared += u64::from(pool.is_shared);
            figures.down += u64::from(status.health == Health::Down);
            figures.in_other_zones +=
                u64::from(!zone.is_empty() && target.zone().is_some_and(|its| its != zone));
            figures.samples_per_second += status.samples as f64 / target.interval.as_secs_f64();
        }
    }
    figures
}

/// Handles `/api/v1/cluster/nodes`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data.clone();
    let answer = async move {
        let (nodes, warnings) = everywhere(&api).await;
        Json(success(json!({ "nodes": nodes }), warnings)).into_response()
    };
    answered(&data, answer).await
}

/// Returns the statistics of all nodes by name, and warnings for those that did not respond.
pub(crate) async fn everywhere(api: &Api) -> (BTreeMap<String, Figures>, Vec<String>) {
    let own = own(api, &api.cluster.as_ref().map(zone).unwrap_or_default());
    let (answers, warnings) = asking::others(api, KIND, Bytes::new(), "its statistics").await;
    (answers.into_iter().chain([(api.name.to_string(), own)]).collect(), warnings)
}
