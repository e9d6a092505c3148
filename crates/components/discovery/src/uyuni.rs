//! `discovery.uyuni`: discovers systems monitored by Uyuni (SUSE Manager), with the same labels as
//! Prometheus.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::Request;
use http::header::CONTENT_TYPE;
use net::{Api, HttpClientConfig, HttpUrl};
use serde_json::{Value, json};
use syntax::{Block, Secret};

use crate::polled::{PollResult, Polled, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at};
use crate::xml_rpc;
use net::xml;

/// The requested session lifetime in seconds. The session is replaced after half of this time.
const SESSION_SECONDS: u64 = 600;

/// Discovers the monitoring endpoints of systems that Uyuni manages.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the Uyuni server.
    #[syntax(required)]
    pub server: HttpUrl,
    /// Name of the user to log in as.
    #[syntax(required)]
    pub username: String,
    /// Password of the user.
    #[syntax(required)]
    pub password: Secret,
    /// Restricts discovery to systems with this entitlement.
    #[syntax(default = "monitoring_entitled")]
    pub entitlement: String,
    /// Separator between the group names in `__meta_uyuni_groups`.
    #[syntax(default = ",")]
    pub separator: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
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

/// The `discovery.uyuni` implementation.
pub struct Uyuni {
    arguments: Arguments,
    api: Api,
    session: Option<(Value, Instant)>,
}

impl Polled for Uyuni {
    const NAME: &'static str = "discovery.uyuni";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, arguments.server.as_written())?, arguments, session: None })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.server.to_string()
    }

    async fn find(&mut self) -> PollResult {
        let result = self.systems().await;
        if result.is_err() {
            self.session = None; // The session may have expired on the server.
        }
        result
    }
}

impl Uyuni {
    /// <https://www.uyuni-project.org/uyuni-docs-api/uyuni/index.html>
    async fn systems(&mut self) -> PollResult {
        let session = self.session().await?;
        let entitlement = json!(self.arguments.entitlement);
        let groups = self
            .call("system.listSystemGroupsForSystemsWithEntitlement", &[session.clone(), entitlement])
            .await?;
        let groups: HashMap<String, &Value> = index_by(&groups, "/id");
        let ids: Value = groups.values().map(|system| system["id"].clone()).collect();
        let endpoints = self.call("system.monitoring.listEndpoints", &[session.clone(), ids.clone()]).await?;
        let networks = self.call("system.getNetworkForSystems", &[session, ids]).await?;
        let networks = index_by(&networks, "/system_id");
        let endpoints = endpoints.as_array().ok_or("the response is not a list of endpoints")?;
        let target = |endpoint: &Value| {
            let id = string_at(endpoint, "/system_id");
            let (network, groups) = (networks.get(&id), groups.get(&id));
            self.target(
                endpoint,
                network.copied().unwrap_or(&Value::Null),
                groups.copied().unwrap_or(&Value::Null),
            )
        };
        Ok(endpoints.iter().map(target).collect())
    }

    fn target(&self, endpoint: &Value, network: &Value, system: &Value) -> Target {
        let mut builder = TargetBuilder::new("__meta_uyuni_");
        builder
            .set_from_json(network, &[("minion_hostname", "/hostname"), ("primary_fqdn", "/primary_fqdn")]);
        builder.set_from_json(
            endpoint,
            &[
                ("system_id", "/system_id"),
                ("endpoint_name", "/endpoint_name"),
                ("exporter", "/exporter_name"),
                ("proxy_module", "/module"),
                ("metrics_path", "/path"),
            ],
        );
        builder.set("scheme", if endpoint["tls_enabled"] == true { "https" } else { "http" });
        let groups =
            system["system_groups"].as_array().into_iter().flatten().map(|group| string_at(group, "/name"));
        builder.set("groups", &groups.collect::<Vec<_>>().join(&self.arguments.separator));
        builder.build(&string_at(network, "/hostname"), endpoint["port"].as_u64().unwrap_or_default())
    }

    async fn session(&mut self) -> Result<Value, ClassifiedError> {
        if let Some((session, renew_at)) = &self.session
            && Instant::now() < *renew_at
        {
            return Ok(session.clone());
        }
        let Arguments { username, password, .. } = &self.arguments;
        let credentials = [json!(username), json!(password.expose()), json!(SESSION_SECONDS)];
        let session = self
            .call("auth.login", &credentials)
            .await
            .map_err(|error| error.context("authentication failed"))?;
        self.session = Some((session.clone(), Instant::now() + Duration::from_secs(SESSION_SECONDS / 2)));
        Ok(session)
    }

    async fn call(&self, method: &str, arguments: &[Value]) -> Result<Value, ClassifiedError> {
        let url = self.api.url_for(&["rpc", "api"], "");
        let request = Request::post(url.as_str()).header(CONTENT_TYPE, "text/xml");
        let request = request
            .body(xml_rpc::encode_call(method, arguments).into())
            .map_err(|error| error.to_string())?;
        let response = self.api.client.fetch(request, request_timeout(self.interval())).await;
        let response = response.map_err(net::classified)?;
        xml_rpc::decode_response(&xml::text(&response.body)?)
            .map_err(|error| format!("{method}: {error}").into())
    }
}

/// Indexes the items of a list by one of their fields.
fn index_by<'a>(list: &'a Value, pointer: &str) -> HashMap<String, &'a Value> {
    list.as_array().into_iter().flatten().map(|item| (string_at(item, pointer), item)).collect()
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    fn rpc_response(value: &str) -> String {
        format!(
            "<?xml version=\"1.0\"?><methodResponse><params><param><value>{value}</value></param></params></methodResponse>"
        )
    }

    #[tokio::test]
    async fn discovers_monitored_systems_with_one_session() {
        let member =
            |name: &str, value: &str| format!("<member><name>{name}</name><value>{value}</value></member>");
        let list = |members: String| {
            rpc_response(&format!("<array><data><value><struct>{members}</struct></value></data></array>"))
        };
        let id = "<i4>1000</i4>";
        let groups = format!(
            "<array><data><value><struct>{}</struct></value></data></array>",
            member("name", "a &amp; b")
        );
        let server = Server::start(move |request| {
            let body = String::from_utf8_lossy(request.body()).into_owned();
            build_response(
                200,
                match &body {
                    body if body.contains("auth.login") => rpc_response("key"),
                    body if body.contains("listSystemGroups") => {
                        list(member("id", id) + &member("system_groups", &groups))
                    }
                    body if body.contains("listEndpoints") => list(
                        member("system_id", id)
                            + &member("port", "<int>9100</int>")
                            + &member("tls_enabled", "<boolean>1</boolean>")
                            + &member("exporter_name", "<string>node</string>"),
                    ),
                    _ => list(member("system_id", id) + &member("hostname", "h.example")),
                },
            )
        })
        .await;
        let text = format!("server = \"{}\"\nusername = \"u<\"\npassword = \"p\"", server.url(""));
        let mut uyuni = Uyuni::new(arguments(&text)).unwrap();
        for _ in 0..2 {
            assert_eq!(
                formatted(uyuni.find().await),
                [
                    r#"{__address__="h.example:9100", __meta_uyuni_exporter="node", __meta_uyuni_groups="a & b", __meta_uyuni_minion_hostname="h.example", __meta_uyuni_scheme="https", __meta_uyuni_system_id="1000"}"#
                ]
            );
        }
        assert_eq!(server.take().len(), 7, "the second poll must reuse the session");
    }
}
