//! `/api/v1/cluster/delivery`: the unsent data and errors of each node's endpoints.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use component::{EndpointReport, HealthCause, HealthState};
use node_state::flows::Flows;
use node_state::peer_query::{self, NodeQuery};
use runtime::Controller;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{Api, respond_on_data_runtime, success};

/// An endpoint of one of this node's writers.
#[derive(Debug, Default)]
pub(crate) struct EndpointStatus {
    pub component: String,
    pub report: EndpointReport,
    /// The estimated time until the disk queue is full, if it is growing.
    pub disk_full_in_seconds: Option<u64>,
    /// Whether the writer is healthy.
    pub healthy: bool,
    /// The endpoint's error, or the writer's health message if that is not about single endpoints.
    pub message: String,
}

/// An endpoint in the format of the peer response. The counts are of `items`, despite their names.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct EndpointRow {
    component: String,
    name: String,
    url: String,
    items: String,
    sent_samples: u64,
    filtered_samples: u64,
    waiting_samples: u64,
    held_samples: u64,
    dead_letters: u64,
    lost_samples: u64,
    unconfirmed_samples: u64,
    disk_bytes: u64,
    disk_max_bytes: u64,
    behind_seconds: u64,
    disk_full_in_seconds: Option<u64>,
    healthy: bool,
    message: String,
}

impl From<EndpointStatus> for EndpointRow {
    fn from(
        EndpointStatus { component, report, disk_full_in_seconds, healthy, message }: EndpointStatus,
    ) -> Self {
        Self {
            component,
            name: report.name,
            url: report.url,
            items: report.items.to_owned(),
            sent_samples: report.delivered,
            filtered_samples: report.filtered,
            waiting_samples: report.pending,
            held_samples: report.held,
            dead_letters: report.dead_letters,
            lost_samples: report.lost,
            unconfirmed_samples: report.unconfirmed,
            disk_bytes: report.disk_bytes,
            disk_max_bytes: report.disk_max_bytes,
            behind_seconds: report.lag.as_secs(),
            disk_full_in_seconds,
            healthy,
            message,
        }
    }
}

/// An endpoint in the format of the API.
#[derive(Serialize)]
struct NodeEndpoint<'a> {
    node: &'a str,
    #[serde(flatten)]
    endpoint: &'a EndpointRow,
}

/// Returns the host and port of an endpoint's URL. Those of Kafka and syslog may not be valid URLs.
pub fn endpoint_host(url: &str) -> &str {
    let location = url.split_once("://").map_or(url, |(_, location)| location);
    let authority = location.split(['/', '?']).find(|part| !part.is_empty()).unwrap_or(location);
    authority.rsplit_once('@').map_or(authority, |(_, host)| host)
}

/// Returns the state of each of a node's endpoints.
#[derive(Clone)]
pub(crate) struct Delivery;

impl PeerCall for Delivery {
    const KIND: &str = "delivery";
    type Request = ();
    type Response = cluster::Json<Vec<EndpointRow>>;
}

impl NodeQuery<Api> for Delivery {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<EndpointRow>, String> {
        Ok(local_endpoints(&api.controller, &api.flows).into_iter().map(EndpointRow::from).collect())
    }
}

/// Handles `/api/v1/cluster/delivery`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move { Json(build_response(&api).await).into_response() }).await
}

async fn build_response(api: &Api) -> Value {
    let (responses, warnings) = peer_query::ask_all(api, &Delivery, &(), "its delivery status").await;
    let mut endpoints = Vec::new();
    for (node, rows) in &responses {
        endpoints.extend(rows.iter().map(|endpoint| NodeEndpoint { node, endpoint }));
    }
    success(json!({ "endpoints": endpoints }), warnings)
}

/// The endpoints of this node.
pub(crate) fn local_endpoints(controller: &Controller, flows: &Flows) -> Vec<EndpointStatus> {
    let status = |(component, report): (String, EndpointReport)| {
        let health = controller.health(&component);
        let message = match &health {
            Some(health) if !matches!(health.cause, HealthCause::Endpoints(_)) => health.message.clone(),
            _ => report.failure.as_ref().map(|(_, error)| error.message.clone()).unwrap_or_default(),
        };

        EndpointStatus {
            disk_full_in_seconds: flows.seconds_until_full(&component, &report.name, report.disk_max_bytes),
            healthy: health.is_none_or(|health| health.state == HealthState::Healthy),
            message,
            component,
            report,
        }
    };
    controller.endpoints().into_iter().map(status).collect()
}

/// Returns the largest delivery lag of any endpoint, in seconds.
pub(crate) fn max_lag_seconds(controller: &Controller) -> u64 {
    controller.endpoints().iter().map(|(_, report)| report.lag.as_secs()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_of_a_peer_is_listed_with_all_its_fields() {
        let mut fields = json!({
            "component": "loki.write.a", "name": "a", "url": "http://loki", "items": "log entries",
            "sentSamples": 1, "filteredSamples": 2, "waitingSamples": 3, "heldSamples": 4, "deadLetters": 5,
            "lostSamples": 6, "unconfirmedSamples": 7, "diskBytes": 8, "diskMaxBytes": 9, "behindSeconds": 10,
            "diskFullInSeconds": null, "healthy": true, "message": "",
        });
        let endpoint = &serde_json::from_value(fields.clone()).unwrap();

        fields["node"] = "n2".into();
        assert_eq!(json!(NodeEndpoint { node: "n2", endpoint }), fields);
    }

    #[test]
    fn host_omits_credentials_and_path() {
        assert_eq!(endpoint_host("https://user:xxxxx@loki:3100/push?a=b"), "loki:3100");
        assert_eq!(endpoint_host("broker:9092"), "broker:9092");
    }
}
