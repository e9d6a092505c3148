//! `discovery.kuma`: discovers the data planes of a Kuma service mesh, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Request, StatusCode};
use net::{Api, FetchError, HttpClientConfig, HttpUrl};
use serde_json::{Value, json};
use syntax::Block;

use crate::polled::{PollResult, Polled, api, optional_list};
use crate::target_builder::{TargetBuilder, string_at};

/// The requested resource type (from Kuma's `observability/v1/mads.proto`).
const RESOURCE_TYPE: &str = "type.googleapis.com/kuma.observability.v1.MonitoringAssignment";
/// The round-trip allowance that is added to the long-poll timeout.
const ROUND_TRIP_MARGIN: Duration = Duration::from_secs(15);

/// Discovers data plane proxies from a Kuma control plane.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the control plane, such as `http://localhost:5676`.
    #[syntax(required)]
    pub server: HttpUrl,
    /// Name by which the control plane selects this client's targets. If empty, the host name is used. Alloy
    /// does not have this argument.
    pub client_id: String,
    /// How long the server may hold a request open while it waits for changes.
    #[syntax(default = Duration::from_secs(120))]
    pub fetch_timeout: Duration,
    /// Minimum time between requests. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// HTTP client settings for requests to the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.kuma` implementation.
pub struct Kuma {
    arguments: Arguments,
    api: Api,
    /// The version of the last response.
    version: String,
    nonce: String,
    last_targets: Vec<Target>,
}

impl Polled for Kuma {
    const NAME: &'static str = "discovery.kuma";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_kuma_fetch_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let api = api(&arguments.client, arguments.server.as_written())?;
        Ok(Self { arguments, api, version: String::new(), nonce: String::new(), last_targets: Vec::new() })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.server.to_string()
    }

    /// Long-polls with xDS over HTTP. The server responds when it has a different version, or with 304 when
    /// the timeout expires (<https://kuma.io/docs/latest/explore/observability/>).
    async fn find(&mut self) -> PollResult {
        let fetch_timeout = self.arguments.fetch_timeout;
        let query = format!("fetch-timeout={}ms", fetch_timeout.as_millis());
        let url = self.api.url_for(&["v3", "discovery:monitoringassignments"], &query);
        let request = Request::post(url.as_str()).header(CONTENT_TYPE, "application/json");
        let client_id = match self.arguments.client_id.as_str() {
            "" => platform::host::name().unwrap_or_default(),
            configured => configured.to_owned(),
        };
        let body = json!({
            "version_info": self.version, "response_nonce": self.nonce, "type_url": RESOURCE_TYPE, "resource_names": [],
            "node": {"id": client_id},
        });
        let request = request.header(ACCEPT, "application/json").body(body.to_string().into())?;
        let response = match self.api.client.fetch(request, fetch_timeout + ROUND_TRIP_MARGIN).await {
            Err(FetchError::Rejected { status: StatusCode::NOT_MODIFIED, .. }) => {
                return Ok(self.last_targets.clone());
            }
            response => serde_json::from_slice::<Value>(&response?.body)?,
        };
        // Protobuf JSON allows both camelCase and snake_case field names, and omits empty lists.
        let marker_field = if response.get("versionInfo").is_some() { "versionInfo" } else { "version_info" };
        self.last_targets =
            optional_list(&response, "resources", marker_field)?.iter().flat_map(targets).collect();
        self.version = string_at(&response, &format!("/{marker_field}"));
        self.nonce = string_at(&response, "/nonce");
        Ok(self.last_targets.clone())
    }
}

/// Reads a field by either of its names, since Protobuf JSON allows both camelCase and snake_case.
fn field_or_alias(value: &Value, name: &str, alias: &str) -> String {
    value.get(name).or_else(|| value.get(alias)).map(crate::target_builder::text).unwrap_or_default()
}

fn targets(assignment: &Value) -> Vec<Target> {
    let targets = assignment["targets"].as_array().into_iter().flatten();
    let target = |target: &Value| {
        let mut builder = TargetBuilder::new("__meta_kuma_");
        builder.set_map("label_", target.get("labels")).set_map("label_", assignment.get("labels"));
        builder.set_from_json(assignment, &[("mesh", "/mesh"), ("service", "/service")]);
        builder
            .set("dataplane", &string_at(target, "/name"))
            .set_unprefixed("instance", &string_at(target, "/name"));
        builder.set_unprefixed("__scheme__", &string_at(target, "/scheme"));
        builder.set_unprefixed("__metrics_path__", &field_or_alias(target, "metrics_path", "metricsPath"));
        builder.build_with_address(&string_at(target, "/address"))
    };
    targets.map(target).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    #[tokio::test]
    async fn keeps_targets_until_version_changes() {
        let response_body = json!({"version_info": "v1", "nonce": "n", "resources": [{"mesh": "m", "service": "s", "labels": {"team": "a"},
            "targets": [{"name": "d", "scheme": "http", "address": "10.0.0.1:5670", "metrics_path": "/metrics", "labels": {"zone": "z"}}]}]});
        let requests = AtomicUsize::new(0);
        let server = Server::start(move |_| match requests.fetch_add(1, Ordering::Relaxed) {
            0 => build_response(200, response_body.to_string()),
            1 => build_response(304, ""),
            _ => build_response(200, r#"{"versionInfo": "v2"}"#), // an empty mesh
        })
        .await;
        let mut kuma =
            Kuma::new(arguments(&format!("server = \"{}\"\nclient_id = \"c\"", server.url("")))).unwrap();
        for _ in 0..2 {
            assert_eq!(
                formatted(kuma.find().await),
                [
                    r#"{__address__="10.0.0.1:5670", __meta_kuma_dataplane="d", __meta_kuma_label_team="a", __meta_kuma_label_zone="z", __meta_kuma_mesh="m", __meta_kuma_service="s", __metrics_path__="/metrics", __scheme__="http", instance="d"}"#
                ]
            );
        }
        assert!(kuma.find().await.unwrap().is_empty());
        let requests = server.take();
        assert_eq!(requests[1].uri(), "/v3/discovery:monitoringassignments?fetch-timeout=120000ms");
        let body: Value = serde_json::from_slice(requests[1].body()).unwrap();
        assert_eq!((&body["version_info"], &body["response_nonce"]), (&json!("v1"), &json!("n")));
        assert_eq!(body["node"]["id"], "c");
    }
}
