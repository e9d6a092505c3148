//! `discovery.marathon`: discovers Marathon tasks, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::header::AUTHORIZATION;
use net::{Api, HttpClientConfig, HttpUrl};
use serde_json::Value;
use syntax::{Block, Mistake, Secret};

use crate::polled::{PollResult, Polled, api, list, request_timeout};
use crate::target_builder::{TargetBuilder, string_at};

/// Discovers the tasks of Marathon applications. Each port of a task produces one target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URLs of the Marathon servers. If a request fails, the next server is tried. Must not be empty.
    #[syntax(required)]
    pub servers: Vec<HttpUrl>,
    /// DC/OS authentication token. Cannot be combined with another authentication method.
    pub auth_token: Secret,
    /// Path of a file that contains the DC/OS authentication token. The file is read on every refresh. Cannot
    /// be combined with another authentication method.
    pub auth_token_file: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// HTTP client settings for requests to the servers.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.servers.is_empty() {
            return Err("servers must not be empty".into());
        }
        let tokens = usize::from(!self.auth_token.is_empty()) + usize::from(!self.auth_token_file.is_empty());
        if tokens > 1 {
            return Err(Mistake::ExclusiveSettings
                .error("at most one of auth_token & auth_token_file must be configured"));
        }
        if tokens > 0 && self.client.authenticates() {
            return Err(
                Mistake::ExclusiveSettings.error("at most one of auth_token, auth_token_file, basic_auth, authorization, oauth2 & bearer_token must be configured"),
            );
        }
        Ok(check_interval(self.refresh_interval)?)
    }
}

/// The `discovery.marathon` implementation.
pub struct Marathon {
    arguments: Arguments,
    api: Api,
    /// The index of the server that responded last.
    current_server: usize,
}

impl Polled for Marathon {
    const NAME: &'static str = "discovery.marathon";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self {
            api: api(&arguments.client, arguments.servers[0].as_written())?,
            arguments,
            current_server: 0,
        })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.servers[self.current_server].to_string()
    }

    /// <https://mesosphere.github.io/marathon/api-console/index.html>
    async fn find(&mut self) -> PollResult {
        let token = match &*self.arguments.auth_token_file {
            "" => self.arguments.auth_token.clone(),
            path => net::secret_from_file(path)?,
        };
        let token = token.expose();
        self.api.headers.clear();
        if !token.trim().is_empty() {
            self.api.headers.push((AUTHORIZATION, format!("token={}", token.trim())));
        }
        let mut failures = Vec::new();
        for _ in 0..self.arguments.servers.len() {
            self.api.url = self.arguments.servers[self.current_server].clone();
            match self
                .api
                .get(&["v2", "apps", ""], "embed=apps.tasks", request_timeout(self.interval()))
                .await
            {
                Ok(response) => return Ok(list(&response, "apps")?.iter().flat_map(targets).collect()),
                Err(error) => failures.push(net::classified(error)),
            }
            self.current_server = (self.current_server + 1) % self.arguments.servers.len();
        }
        Err(ClassifiedError::join(&failures).into())
    }
}

/// An application's port and its labels.
struct Port<'a> {
    /// `None` if the port is assigned per task.
    number: Option<u64>,
    labels: Option<&'a Value>,
}

/// Returns the ports that an application declares, and the prefix for their labels.
fn ports(app: &Value, uses_container_network: bool) -> (Vec<Port<'_>>, &'static str) {
    let field = if uses_container_network { "containerPort" } else { "hostPort" };
    for pointer in ["/container/portMappings", "/container/docker/portMappings"] {
        let mappings = declared_ports(app, pointer, field);
        if !mappings.is_empty() {
            return (mappings, "port_mapping_label_");
        }
    }

    let mut definitions = declared_ports(app, "/portDefinitions", "port");
    if app["requirePorts"] != true {
        definitions.iter_mut().for_each(|port| port.number = None);
    }
    (definitions, "port_definition_label_")
}

/// Returns the ports in the list at `pointer`, whose numbers are in `field`.
fn declared_ports<'a>(app: &'a Value, pointer: &str, field: &str) -> Vec<Port<'a>> {
    let ports = app.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    let number = |port: &Value| port[field].as_u64().filter(|port| *port > 0);
    ports.map(|port| Port { number: number(port), labels: port.get("labels") }).collect()
}

/// Builds a target for each port of each task.
fn targets(app: &Value) -> Vec<Target> {
    let uses_container_network = string_at(app, "/networks/0/mode") == "container";
    let (declared, prefix) = ports(app, uses_container_network);
    let mut common = TargetBuilder::new("__meta_marathon_");
    common.set_from_json(app, &[("app", "/id"), ("image", "/container/docker/image")]);
    common.set_map("app_label_", app.get("labels"));
    let mut targets = Vec::new();
    for task in app.get("tasks").and_then(Value::as_array).into_iter().flatten() {
        let task_ports: Vec<u64> =
            task["ports"].as_array().into_iter().flatten().filter_map(Value::as_u64).collect();
        let host = match string_at(task, "/ipAddresses/0/ipAddress") {
            address if uses_container_network && !address.is_empty() => address,
            _ => string_at(task, "/host"),
        };
        let port_count = if declared.is_empty() { task_ports.len() } else { declared.len() };
        for index in 0..port_count {
            let port = declared.get(index);
            let number = port.and_then(|port| port.number).or_else(|| task_ports.get(index).copied());
            let mut builder = common.clone();
            builder.set("task", &string_at(task, "/id")).set("port_index", &index.to_string());
            builder.set_map(prefix, port.and_then(|port| port.labels));
            targets.push(builder.build(&host, number.unwrap_or_default()));
        }
    }
    targets
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_each_port_of_each_task() {
        let server = mock_service(|path| match path {
            "/v2/apps/?embed=apps.tasks" => json!({"apps": [
                {"id": "/own", "labels": {"a": "b"}, "tasks": [{"id": "t1", "host": "h1", "ports": [31000]}, {"id": "t2", "host": "h2", "ports": [32000]}]},
                {"id": "/net", "networks": [{"mode": "container"}], "container": {"docker": {"image": "i"}, "portMappings": [{"containerPort": 80, "labels": {"m": "1"}}]},
                 "tasks": [{"id": "t3", "host": "h3", "ipAddresses": [{"ipAddress": "10.0.0.1"}]}]},
            ]}),
            _ => Value::Null,
        })
        .await;
        let text = format!("servers = [\"http://127.0.0.1:1\", \"{}\"]\nauth_token = \"s\"", server.url(""));
        assert_eq!(
            formatted(Marathon::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="h1:31000", __meta_marathon_app="/own", __meta_marathon_app_label_a="b", __meta_marathon_port_index="0", __meta_marathon_task="t1"}"#,
                r#"{__address__="h2:32000", __meta_marathon_app="/own", __meta_marathon_app_label_a="b", __meta_marathon_port_index="0", __meta_marathon_task="t2"}"#,
                r#"{__address__="10.0.0.1:80", __meta_marathon_app="/net", __meta_marathon_image="i", __meta_marathon_port_index="0", __meta_marathon_port_mapping_label_m="1", __meta_marathon_task="t3"}"#
            ]
        );
        assert_eq!(server.take()[0].headers()["authorization"], "token=s");
    }
}
