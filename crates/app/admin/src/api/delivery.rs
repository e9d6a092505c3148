//! `/api/v1/cluster/delivery`: the unsent data and errors of each node's endpoints.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use component::{EndpointReport, HealthCause, HealthState};
use node_state::flows::Flows;
use node_state::peer_query::{self, NodeQuery};
use runtime::Controller;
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

impl EndpointStatus {
    /// The format of the API and of the peer response.
    fn to_json(&self) -> Value {
        let report = &self.report;
        json!({
            "component": self.component,
            "name": report.name,
            "url": report.url,
            "items": report.items,
            "sentSamples": report.delivered,
            "filteredSamples": report.filtered,
            "waitingSamples": report.pending,
            "heldSamples": report.held,
            "deadLetters": report.dead_letters,
            "lostSamples": report.lost,
            "unconfirmedSamples": report.unconfirmed,
            "diskBytes": report.disk_bytes,
            "diskMaxBytes": report.disk_max_bytes,
            "behindSeconds": report.lag.as_secs(),
            "diskFullInSeconds": self.disk_full_in_seconds,
            "healthy": self.healthy,
            "message": self.message,
        })
    }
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
    type Response = cluster::Json<Vec<Value>>;
}

impl NodeQuery<Api> for Delivery {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<Value>, String> {
        Ok(local_endpoints(&api.controller, &api.flows).iter().map(EndpointStatus::to_json).collect())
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
    for (node, remote) in responses {
        for mut endpoint in remote {
            endpoint["node"] = node.as_str().into();
            endpoints.push(endpoint);
        }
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
    fn host_omits_credentials_and_path() {
        assert_eq!(endpoint_host("https://user:xxxxx@loki:3100/push?a=b"), "loki:3100");
        assert_eq!(endpoint_host("broker:9092"), "broker:9092");
    }
}
