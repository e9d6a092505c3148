//! `discovery.consul`: discovers the services of a Consul cluster, with the same labels as Prometheus. This
//! module also contains the code shared with [`agent`], which queries a single agent.

pub mod agent;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use futures_util::{StreamExt as _, stream};
use http::HeaderName;
use net::{Api, ApiError, BasicAuth, ClientOptions, CloudAuthConfig, HttpClientConfig};
use serde_json::Value;
use syntax::{Block, Secret};

use crate::polled::{PollResult, Polled, cloud_api, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// The maximum number of services that are queried concurrently.
const MAX_CONCURRENCY: usize = 16;

/// Discovers service instances in the Consul catalog.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Whether any Consul server may respond instead of only the leader. Results may be stale, but the load
    /// on the cluster is much lower.
    #[syntax(default = true)]
    pub allow_stale: bool,
    /// Datacenter to query. If empty, the agent's datacenter is used.
    pub datacenter: String,
    /// Consul filter expression that selects services in the catalog. Alloy does not have this argument.
    pub filter: String,
    /// Consul filter expression that selects the instances of each service. Alloy does not have this
    /// argument.
    pub health_filter: String,
    /// Namespace to query. Requires Consul Enterprise.
    pub namespace: String,
    /// Restricts discovery to nodes that have all of these metadata key-value pairs.
    pub node_meta: BTreeMap<String, String>,
    /// Admin partition to query. Requires Consul Enterprise.
    pub partition: String,
    /// Path before `/v1` in each request, for an agent behind a reverse proxy. Alloy does not have this
    /// argument.
    pub path_prefix: String,
    /// Names of the services to discover. If empty, all services are discovered.
    pub services: Vec<String>,
    /// Restricts discovery to service instances that have all of these tags.
    pub tags: Vec<String>,
    /// HTTP client settings for requests to the agent.
    #[syntax(squash)]
    pub client: HttpClientConfig,
    /// Arguments shared with `discovery.consulagent`.
    #[syntax(squash)]
    pub common: CommonArguments,
}

/// The agent's address, the credentials and the refresh interval.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CommonArguments {
    /// User name for basic authentication.
    pub username: String,
    /// Password for basic authentication.
    pub password: Secret,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// Scheme for requests to the agent: `http` or `https`.
    #[syntax(default = "http")]
    pub scheme: String,
    /// Address of the Consul agent, as `host:port`, as a URL, or as `unix:///path/to/socket`.
    #[syntax(default = "localhost:8500")]
    pub server: String,
    /// Separator that surrounds each tag in the label that lists a service's tags.
    #[syntax(default = ",")]
    pub tag_separator: String,
    /// Consul ACL token. If empty, the token is read from the `CONSUL_HTTP_TOKEN` environment variable or
    /// from the file named by `CONSUL_HTTP_TOKEN_FILE`.
    pub token: Secret,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.common.check(&self.client)
    }
}

impl CommonArguments {
    fn check(&self, client: &HttpClientConfig) -> Result<(), String> {
        // `convert` emits the same credentials both as `username` and as `basic_auth`.
        let is_repeated = client.basic_auth.as_ref().is_some_and(|basic| basic.username == self.username);
        if !self.username.is_empty() && client.authenticates() && !is_repeated {
            return Err("username cannot be combined with another authentication method".to_owned());
        }
        if !matches!(&*self.scheme, "http" | "https") {
            return Err(format!("scheme {:?} must be http or https", self.scheme));
        }
        check_interval(self.refresh_interval)
    }

    /// Describes the agent for messages. The URL of a socket connection is only a placeholder.
    fn source(&self, api: &Api) -> String {
        if self.server.starts_with("unix://") { self.server.clone() } else { api.url.to_string() }
    }

    fn api(&self, client: &HttpClientConfig) -> Result<Api, ClassifiedError> {
        let mut client = client.clone();
        if !self.username.is_empty() || !self.password.is_empty() {
            let (username, password) = (self.username.clone(), self.password.clone());
            client.basic_auth = Some(BasicAuth { username, password, ..BasicAuth::default() });
        }
        // The official Consul client also accepts a URL here.
        let socket = self.server.strip_prefix("unix://").map(PathBuf::from);
        let url = if socket.is_some() {
            format!("{}://localhost", self.scheme)
        } else if self.server.contains("://") {
            self.server.clone()
        } else {
            format!("{}://{}", self.scheme, self.server)
        };
        let options = ClientOptions { socket, ..ClientOptions::default() };
        let mut api = cloud_api(&client, &CloudAuthConfig::default(), options, &url)?;
        let token = Some(&self.token).filter(|token| !token.is_empty()).cloned();
        // The official Consul client uses the same fallback.
        if let Some(token) = token.or_else(|| net::secret_from_env("CONSUL_HTTP_TOKEN")) {
            api.headers.push((HeaderName::from_static("x-consul-token"), token.expose().to_owned()));
        }
        Ok(api)
    }
}

/// Whether a service passes the name filter and has all wanted tags.
fn is_selected(services: &[String], required_tags: &[String], name: &str, tags: &[String]) -> bool {
    (services.is_empty() || services.iter().any(|item| item == name))
        && required_tags.iter().all(|tag| tags.contains(tag))
}

/// Returns the worst status of the checks, like `HealthChecks.AggregatedStatus` in Consul's `api/health.go`.
fn aggregated_status<'a>(checks: impl IntoIterator<Item = &'a Value>) -> &'static str {
    let rank = |check: &Value| match (&*string_at(check, "/CheckID"), &*string_at(check, "/Status")) {
        (id, _) if id == "_node_maintenance" || id.starts_with("_service_maintenance:") => 3,
        (_, "critical") => 2,
        (_, "warning") => 1,
        _ => 0,
    };
    ["passing", "warning", "critical", "maintenance"][checks.into_iter().map(rank).max().unwrap_or(0)]
}

/// The `discovery.consul` implementation.
pub struct Consul {
    arguments: Arguments,
    api: Api,
    /// The targets of each service in the last refresh.
    services: Vec<(String, Vec<Target>)>,
}

impl Polled for Consul {
    const NAME: &'static str = "discovery.consul";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_consul_rpc_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: arguments.common.api(&arguments.client)?, arguments, services: Vec::new() })
    }

    fn interval(&self) -> Duration {
        self.arguments.common.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.common.source(&self.api)
    }

    /// Lists the services (<https://developer.hashicorp.com/consul/api-docs/catalog#list-services>), then the
    /// instances and health of each. A service that was just removed has no instances.
    async fn find(&mut self) -> PollResult {
        let this = &*self;
        let Arguments { services, tags, filter, health_filter, .. } = &this.arguments;
        let names: Vec<String> = if !services.is_empty() && tags.is_empty() && filter.is_empty() {
            services.clone()
        } else {
            let catalog = self.get(&["v1", "catalog", "services"], &[], filter).await?;
            let catalog = catalog.as_object().ok_or("the response is not a list of services")?;
            let catalog_services = catalog.iter().map(|(name, tags)| (name, strings_at(tags, "")));
            catalog_services
                .filter(|(name, service_tags)| is_selected(services, tags, name, service_tags))
                .map(|(name, _)| name.clone())
                .collect()
        };
        let instances = stream::iter(names).map(|name| async move {
            let response = this.get(&["v1", "health", "service", &name], tags, health_filter).await;
            let targets: Result<Vec<Target>, ApiError> = response.map(|instances| {
                instances.as_array().into_iter().flatten().map(|item| this.target(&name, item)).collect()
            });
            (name, targets)
        });
        let results: Vec<(String, Result<Vec<Target>, ApiError>)> =
            instances.buffered(MAX_CONCURRENCY).collect().await;
        // One failing service must not block the updates of the others.
        let has_success = results.iter().any(|(_, result)| result.is_ok());
        let mut current = Vec::with_capacity(results.len());
        for (name, result) in results {
            let targets = match result {
                Err(error) if has_success => {
                    tracing::warn!(service = %name, %error, "failed to query a Consul service; keeping its previous targets");
                    let previous = self.services.iter().find(|(other, _)| *other == name);
                    previous.map(|(_, targets)| targets.clone()).unwrap_or_default()
                }
                result => result?,
            };
            current.push((name, targets));
        }
        self.services = current;
        Ok(self.services.iter().flat_map(|(_, targets)| targets).cloned().collect())
    }
}

impl Consul {
    async fn get(&self, path: &[&str], tags: &[String], filter: &str) -> Result<Value, ApiError> {
        let Arguments { datacenter, namespace, partition, .. } = &self.arguments;
        let stale = if self.arguments.allow_stale { "true" } else { "" };
        let scope_parameters = [("dc", datacenter), ("ns", namespace), ("partition", partition)];
        let scope_parameters = scope_parameters.map(|(name, value)| (name, value.clone()));
        let metadata =
            self.arguments.node_meta.iter().map(|(key, value)| ("node-meta", format!("{key}:{value}")));
        let tags = tags.iter().map(|tag| ("tag", tag.clone()));
        let query = query(
            scope_parameters
                .into_iter()
                .chain(metadata)
                .chain(tags)
                .chain([("filter", filter.to_owned()), ("stale", stale.to_owned())]),
        );

        let prefix = self.arguments.path_prefix.split('/').filter(|segment| !segment.is_empty());
        let path: Vec<&str> = prefix.chain(path.iter().copied()).collect();
        self.api.get(&path, &query, request_timeout(self.interval())).await
    }

    fn target(&self, service: &str, instance: &Value) -> Target {
        let mut builder = TargetBuilder::new("__meta_consul_");
        let datacenter = match self.arguments.datacenter.as_str() {
            "" => string_at(instance, "/Node/Datacenter"),
            configured => configured.to_owned(),
        };
        builder.set("service", service).set("dc", &datacenter);
        builder.set_from_json(
            instance,
            &[
                ("address", "/Node/Address"),
                ("node", "/Node/Node"),
                ("namespace", "/Service/Namespace"),
                ("partition", "/Service/Partition"),
                ("service_address", "/Service/Address"),
                ("service_port", "/Service/Port"),
                ("service_id", "/Service/ID"),
            ],
        );
        builder.set("health", aggregated_status(instance["Checks"].as_array().into_iter().flatten()));
        builder.set(
            "tags",
            &join_tags(&strings_at(instance, "/Service/Tags"), &self.arguments.common.tag_separator),
        );
        builder.set_map("metadata_", instance.pointer("/Node/Meta"));
        builder.set_map("service_metadata_", instance.pointer("/Service/Meta"));
        builder.set_map("tagged_address_", instance.pointer("/Node/TaggedAddresses"));
        builder.build(
            &service_host(instance, "/Node/Address"),
            instance["Service"]["Port"].as_u64().unwrap_or_default(),
        )
    }
}

/// Returns the service's address, or the node's address if the service has none.
fn service_host(instance: &Value, node: &str) -> String {
    let address = string_at(instance, "/Service/Address");
    if address.is_empty() { string_at(instance, node) } else { address }
}

/// Joins tags with a separator around each. As in Prometheus, an empty list produces two separators.
fn join_tags(tags: &[String], separator: &str) -> String {
    format!("{separator}{}{separator}", tags.join(separator))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use serde_json::json;
    use tokio::net::{TcpStream, UnixListener};

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_instances_of_selected_services() {
        let server = mock_service(|path| match path {
            "/v1/catalog/services?dc=d&node-meta=rack%3A1&stale=true" => json!({"web": ["a", "b"], "db": ["a"], "consul": []}),
            "/v1/health/service/web?dc=d&node-meta=rack%3A1&tag=a&tag=b&stale=true" => json!([{
                "Node": {"Node": "n1", "Address": "10.0.0.1", "Datacenter": "d", "Meta": {"rack": "1"}, "TaggedAddresses": {"lan": "10.0.0.1"}},
                "Service": {"ID": "web-1", "Service": "web", "Tags": ["a", "b"], "Address": "", "Port": 80, "Meta": {"v": "2"}},
                "Checks": [{"CheckID": "serfHealth", "Status": "passing"}, {"CheckID": "http", "Status": "warning"}],
            }]),
            _ => Value::Null,
        })
        .await;
        let address = server.address();
        let text = format!(
            "server = \"{address}\"\ndatacenter = \"d\"\nnode_meta = {{rack = \"1\"}}\ntags = [\"a\", \"b\"]\ntoken = \"t\"\nusername = \"u\""
        );
        assert_eq!(
            formatted(Consul::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="10.0.0.1:80", __meta_consul_address="10.0.0.1", __meta_consul_dc="d", __meta_consul_health="warning", __meta_consul_metadata_rack="1", __meta_consul_node="n1", __meta_consul_service="web", __meta_consul_service_id="web-1", __meta_consul_service_metadata_v="2", __meta_consul_service_port="80", __meta_consul_tagged_address_lan="10.0.0.1", __meta_consul_tags=",a,b,"}"#
            ]
        );
        let requests = server.take();
        assert_eq!(requests[0].headers()["x-consul-token"], "t");
        assert_eq!(requests[0].headers()["authorization"], "Basic dTo=");
    }

    #[tokio::test]
    async fn each_filter_goes_to_its_own_api_below_the_prefix() {
        let server = mock_service(|path| match path {
            "/a/b/v1/catalog/services?filter=services&stale=true" => json!({"web": []}),
            "/a/b/v1/health/service/web?filter=instances&stale=true" => json!([{"Node": {"Address": "n"}}]),
            _ => Value::Null,
        })
        .await;
        let text = format!(
            "server = \"{}\"\npath_prefix = \"/a/b/\"\nservices = [\"web\", \"db\"]\n\
             filter = \"services\"\nhealth_filter = \"instances\"",
            server.address()
        );

        assert_eq!(formatted(Consul::new(arguments(&text)).unwrap().find().await).len(), 1);
        assert_eq!(server.take().len(), 2, "the catalog's filter excludes db");
    }

    #[tokio::test]
    async fn failing_service_keeps_its_targets_while_others_are_updated() {
        let instance = |address: &str| json!([{"Node": {"Address": address}, "Service": {"Port": 80}}]);
        let responses = Arc::new(Mutex::new([instance("web-1"), instance("db-1")]));
        let served = responses.clone();
        let server =
            mock_service(move |path| served.lock().unwrap()[usize::from(path.contains("/db"))].clone()).await;

        let text = format!("server = \"{}\"\nservices = [\"web\", \"db\"]", server.address());
        let mut consul = Consul::new(arguments(&text)).unwrap();
        let before = formatted(consul.find().await);
        assert_eq!(before.len(), 2);

        *responses.lock().unwrap() = [instance("web-2"), Value::Null];
        for _ in 0..2 {
            assert_eq!(
                formatted(consul.find().await),
                [before[0].replace("web-1", "web-2"), before[1].clone()]
            );
        }

        *responses.lock().unwrap() = [Value::Null, Value::Null];
        assert!(consul.find().await.is_err(), "the refresh fails if all services fail");
    }

    #[tokio::test]
    async fn connects_through_unix_socket() {
        let server =
            mock_service(|_| json!([{"Node": {"Address": "10.0.0.1"}, "Service": {"Port": 80}}])).await;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("consul.sock");
        let (listener, address) = (UnixListener::bind(&path).unwrap(), server.address());
        tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut upstream = TcpStream::connect(address).await.unwrap();
            let _ = tokio::io::copy_bidirectional(&mut client, &mut upstream).await;
        });
        let text = format!("server = \"unix://{}\"\nservices = [\"web\"]\ntoken = \"t\"", path.display());
        let mut consul = Consul::new(arguments(&text)).unwrap();
        assert!(consul.source().ends_with("consul.sock"));
        assert!(formatted(consul.find().await)[0].contains("10.0.0.1:80"));
    }
}
