//! `discovery.consulagent`: discovers the services of a single Consul agent. Only the agent is queried, so a
//! collector on every machine puts no load on the Consul servers.

use std::collections::BTreeSet;
use std::time::Duration;

use component::{ClassifiedError, Target};
use net::{Api, HttpClientConfig, TlsConfig};
use serde_json::Value;
use syntax::Block;

use super::{CommonArguments, aggregated_status, is_selected, join_tags, service_host};
use crate::polled::{PollResult, Polled, request_timeout};
use crate::target_builder::{TargetBuilder, host_port, string_at, strings_at, text};

/// Discovers the services that are registered with a single Consul agent.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Value of the `__meta_consulagent_dc` label. If empty, the agent's datacenter is used.
    pub datacenter: String,
    /// Names of the services to discover. If empty, all services are discovered.
    pub services: Vec<String>,
    /// Restricts discovery to services of which at least one instance has all of these tags.
    pub tags: Vec<String>,
    /// TLS settings for connections to the agent.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// Arguments shared with `discovery.consul`.
    #[syntax(squash)]
    pub common: CommonArguments,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.common.check(&HttpClientConfig::default())
    }
}

/// The `discovery.consulagent` implementation.
pub struct ConsulAgent {
    arguments: Arguments,
    api: Api,
}

impl Polled for ConsulAgent {
    const NAME: &'static str = "discovery.consulagent";
    const FAILURES: Option<&'static str> = Some("discovery_consulagent_rpc_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let tls_config = arguments.tls_config.clone();
        let client = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
        Ok(Self { api: arguments.common.api(&client)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.common.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.common.source(&self.api)
    }

    /// Fetches the agent, its services and its checks
    /// (<https://developer.hashicorp.com/consul/api-docs/agent>).
    async fn find(&mut self) -> PollResult {
        let get =
            async |name| self.api.get(&["v1", "agent", name], "", request_timeout(self.interval())).await;
        let (agent, services, checks) = (get("self").await?, get("services").await?, get("checks").await?);
        let services = services.as_object().ok_or("the response is not a list of services")?;
        let checks: Vec<&Value> = checks.as_object().into_iter().flat_map(|checks| checks.values()).collect();
        let Arguments { services: names, tags, .. } = &self.arguments;
        // As in Alloy, one instance with the tags selects all instances of its service.
        let selected_names: BTreeSet<String> = services
            .values()
            .map(|service| (string_at(service, "/Service"), strings_at(service, "/Tags")))
            .filter(|(name, service_tags)| is_selected(names, tags, name, service_tags))
            .map(|(name, _)| name)
            .collect();
        let selected =
            services.values().filter(|service| selected_names.contains(&string_at(service, "/Service")));
        Ok(selected.map(|service| self.target(&agent, service, &checks)).collect())
    }
}

impl ConsulAgent {
    fn target(&self, agent: &Value, service: &Value, checks: &[&Value]) -> Target {
        let name = string_at(service, "/Service");
        // Like the agent, aggregate the node's checks and those of all instances with this service name.
        let checks = checks.iter().copied();
        let checks = checks.filter(|check| ["", &name].contains(&&*string_at(check, "/ServiceName")));
        let mut builder = TargetBuilder::new("__meta_consulagent_");
        builder.set("health", aggregated_status(checks)).set("service", &name);
        let datacenter = match self.arguments.datacenter.as_str() {
            "" => string_at(agent, "/Config/Datacenter"),
            configured => configured.to_owned(),
        };
        builder.set("dc", &datacenter);
        builder.set_from_json(agent, &[("address", "/Member/Addr"), ("node", "/Config/NodeName")]);
        builder.set_from_json(
            service,
            &[("service_address", "/Address"), ("service_port", "/Port"), ("service_id", "/ID")],
        );
        builder.set("tags", &join_tags(&strings_at(service, "/Tags"), &self.arguments.common.tag_separator));
        builder.set_map("metadata_", agent.get("Meta")).set_map("service_metadata_", service.get("Meta"));
        for (name, address) in service["TaggedAddresses"].as_object().into_iter().flatten() {
            let port = address["Port"].as_u64().unwrap_or_default();
            let name = format!("tagged_address_{}", model::labels::sanitized(name));
            builder.set(&name, &host_port(&text(&address["Address"]), port));
        }
        let instance = serde_json::json!({"Service": service, "Node": agent["Member"]["Addr"]});
        builder.build(&service_host(&instance, "/Node"), service["Port"].as_u64().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_agent_services() {
        let server = mock_service(|path| match path {
            "/v1/agent/self" => json!({"Config": {"Datacenter": "d", "NodeName": "n"}, "Member": {"Addr": "10.0.0.1"}, "Meta": {"m": "1"}}),
            "/v1/agent/services" => json!({
                "web-1": {"ID": "web-1", "Service": "web", "Tags": [], "Address": "", "Port": 80, "TaggedAddresses": {"lan": {"Address": "10.0.0.1", "Port": 80}}},
                "db": {"ID": "db", "Service": "db", "Port": 5432},
            }),
            "/v1/agent/checks" => json!({"a": {"CheckID": "a", "ServiceName": "web", "Status": "critical"}, "b": {"CheckID": "_node_maintenance", "ServiceName": "db"}}),
            _ => Value::Null,
        })
        .await;
        let text = format!("server = \"{}\"\nservices = [\"web\"]", server.address());
        assert_eq!(
            formatted(ConsulAgent::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="10.0.0.1:80", __meta_consulagent_address="10.0.0.1", __meta_consulagent_dc="d", __meta_consulagent_health="critical", __meta_consulagent_metadata_m="1", __meta_consulagent_node="n", __meta_consulagent_service="web", __meta_consulagent_service_id="web-1", __meta_consulagent_service_port="80", __meta_consulagent_tagged_address_lan="10.0.0.1:80", __meta_consulagent_tags=",,"}"#
            ]
        );
    }
}
