//! `discovery.kuma`: discovers the data planes of a Kuma service mesh, with the same labels as Prometheus.

use std::time::Duration;

use component::Target;
use component::discovery::check_interval;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Request, StatusCode};
use net::{Api, HttpClientConfig, HttpUrl, NoAnswer};
use serde_json::{Value, json};
use syntax::Block;

use crate::found::{Found, at};
use crate::polled::{Answered, Polled, api, sparse};

/// The requested resource type (from Kuma's `observability/v1/mads.proto`).
const KIND: &str = "type.googleapis.com/kuma.observability.v1.MonitoringAssignment";
/// The round-trip allowance that is added to the long-poll timeout.
const ON_THE_WAY: Duration = Duration::from_secs(15);

/// Discovers data plane proxies from a Kuma control plane.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the control plane, such as `http://localhost:5676`.
    #[syntax(required)]
    pub server: HttpUrl,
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
    last: Vec<Target>,
}

impl Polled for Kuma {
    const NAME: &'static str = "discovery.kuma";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_kuma_fetch_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, String> {
        let api = api(&arguments.client, arguments.server.as_written())?;
        Ok(Self { arguments, api, version: String::new(), nonce: String::new(), last: Vec::new() })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.server.to_string()
    }

    /// Long-polls with xDS over HTTP. The server responds when it has a different version, or with 304 when
    /// the timeout expires (<https://kuma.io/docs/latest/explore/observability/>).
    async fn find(&mut self) -> Answered {
        let wait = self.arguments.fetch_timeout;
        let query = format!("fetch-timeout={}ms", wait.as_millis());
        let url = self.api.below(&["v3", "discovery:monitoringassignments"], &query);
        let request = Request::post(url.as_str()).header(CONTENT_TYPE, "application/json");
        let question = json!({
            "version_info": self.version, "response_nonce": self.nonce, "type_url": KIND, "resource_names": [],
            "node": {"id": std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim()},
        });
        let request = request.header(ACCEPT, "application/json").body(question.to_string().into())?;
        let answer = match self.api.client.ask(request, wait + ON_THE_WAY).await {
            Err(NoAnswer::Refused { status: StatusCode::NOT_MODIFIED, .. }) => return Ok(self.last.clone()),
            answer => serde_json::from_slice::<Value>(&answer?.body)?,
        };
        // Protobuf JSON allows both camelCase and snake_case field names, and omits empty lists.
        let mark = if answer.get("versionInfo").is_some() { "versionInfo" } else { "version_info" };
        self.last = sparse(&answer, "resources", mark)?.iter().flat_map(targets).collect();
        self.version = at(&answer, &format!("/{mark}"));
        self.nonce = at(&answer, "/nonce");
        Ok(self.last.clone())
    }
}

/// Reads a field by either of its names, since Protobuf JSON allows both camelCase and snake_case.
fn of_either(value: &Value, name: &str, other: &str) -> String {
    value.get(name).or_else(|| value.get(other)).map(crate::found::text).unwrap_or_default()
}

fn targets(assignment: &Value) -> Vec<Target> {
    let targets = assignment["targets"].as_array().into_iter().flatten();
    let target = |target: &Value| {
        let mut found = Found::new("__meta_kuma_");
        found.map("label_", target.get("labels")).map("label_", assignment.get("labels"));
        found.take(assignment, &[("mesh", "/mesh"), ("service", "/service")]);
        found.set("dataplane", &at(target, "/name")).own("instance", &at(target, "/name"));
        found.own("__scheme__", &at(target, "/scheme"));
        found.own("__metrics_path__", &of_either(target, "metrics_path", "metricsPath"));
        found.reached(&at(target, "/address"))
    };
    targets.map(target).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use testkit::server::{Server, answer};

    use super::*;
    use crate::tried::{arguments, shown};

    #[tokio::test]
    async fn keeps_targets_until_version_changes() {
        let answered = json!({"version_info": "v1", "nonce": "n", "resources": [{"mesh": "m", "service": "s", "labels": {"team": "a"},
            "targets": [{"name": "d", "scheme": "http", "address": "10.0.0.1:5670", "metrics_path": "/metrics", "labels": {"zone": "z"}}]}]});
        let asked = AtomicUsize::new(0);
        let server = Server::start(move |_| match asked.fetch_add(1, Ordering::Relaxed) {
            0 => answer(200, answered.to_string()),
            1 => answer(304, ""),
            _ => answer(200, r#"{"versionInfo": "v2"}"#), // an empty mesh
        })
        .await;
        let mut kuma = Kuma::new(arguments(&format!("server = \"{}\"", server.url("")))).unwrap();
        for _ in 0..2 {
            assert_eq!(
                shown(kuma.find().await),
                [
                    r#"{__address__="10.0.0.1:5670", __meta_kuma_dataplane="d", __meta_kuma_label_team="a", __meta_kuma_label_zone="z", __meta_kuma_mesh="m", __meta_kuma_service="s", __metrics_path__="/metrics", __scheme__="http", instance="d"}"#
                ]
            );
        }
        assert!(kuma.find().await.unwrap().is_empty());
        let asked = server.take();
        assert_eq!(asked[1].uri(), "/v3/discovery:monitoringassignments?fetch-timeout=120000ms");
        let question: Value = serde_json::from_slice(asked[1].body()).unwrap();
        assert_eq!((&question["version_info"], &question["response_nonce"]), (&json!("v1"), &json!("n")));
    }
}
