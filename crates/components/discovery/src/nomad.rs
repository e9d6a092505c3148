//! `discovery.nomad`: discovers services in Nomad's native registry, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use net::{Api, HttpClientConfig, HttpUrl};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, api, default_url, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// The maximum number of services that are queried concurrently.
const MAX_CONCURRENCY: usize = 8;

/// Discovers the service instances that are registered with Nomad.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Whether any Nomad server may respond instead of only the leader. Results may be stale.
    #[syntax(default = true)]
    pub allow_stale: bool,
    /// Namespace to query, or `*` for all namespaces.
    #[syntax(default = "default")]
    pub namespace: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// Nomad region to query.
    #[syntax(default = "global")]
    pub region: String,
    /// URL of the Nomad server.
    #[syntax(default = default_url("http://localhost:4646"))]
    pub server: HttpUrl,
    /// Separator that surrounds each tag in `__meta_nomad_tags`.
    #[syntax(default = ",")]
    pub tag_separator: String,
    /// HTTP client settings for requests to the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.nomad` implementation.
pub struct Nomad {
    arguments: Arguments,
    api: Api,
}

impl Polled for Nomad {
    const NAME: &'static str = "discovery.nomad";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_nomad_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, arguments.server.as_written())?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.server.to_string()
    }

    /// <https://developer.hashicorp.com/nomad/api-docs/services>
    async fn find(&mut self) -> PollResult {
        let this = &*self;
        let lists = self.get(&["v1", "services"], &self.arguments.namespace).await?;
        let lists = lists.as_array().ok_or("the response is not a list of services")?;
        let names: Vec<(String, String)> = lists
            .iter()
            .flat_map(|list| {
                let services = list.get("Services").and_then(Value::as_array).into_iter().flatten();
                services
                    .map(move |service| (string_at(list, "/Namespace"), string_at(service, "/ServiceName")))
            })
            .collect();
        let instances = stream::iter(names)
            .map(|(namespace, name)| async move { this.get(&["v1", "service", &name], &namespace).await });
        let instances: Vec<Value> = instances.buffered(MAX_CONCURRENCY).try_collect().await?;
        let instances = instances.iter().filter_map(Value::as_array).flatten();
        Ok(instances.map(|instance| self.target(instance)).collect())
    }
}

impl Nomad {
    async fn get(&self, path: &[&str], namespace: &str) -> Result<Value, net::ApiError> {
        let stale = if self.arguments.allow_stale { "true" } else { "" };
        let query = query([("namespace", namespace), ("region", &self.arguments.region), ("stale", stale)]);
        self.api.get(path, &query, request_timeout(self.interval())).await
    }

    fn target(&self, instance: &Value) -> Target {
        let mut builder = TargetBuilder::new("__meta_nomad_");
        builder.set_from_json(
            instance,
            &[
                ("address", "/Address"),
                ("dc", "/Datacenter"),
                ("node_id", "/NodeID"),
                ("namespace", "/Namespace"),
                ("service_address", "/Address"),
                ("service_id", "/ID"),
                ("service_port", "/Port"),
                ("service", "/ServiceName"),
            ],
        );
        builder.set_list("tags", strings_at(instance, "/Tags"), &self.arguments.tag_separator);
        builder.build(&string_at(instance, "/Address"), instance["Port"].as_u64().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_instances_of_each_service() {
        let server = mock_service(|path| match path {
            "/v1/services?namespace=*&region=global&stale=true" => {
                json!([{"Namespace": "shop", "Services": [{"ServiceName": "my web", "Tags": []}]}])
            }
            "/v1/service/my%20web?namespace=shop&region=global&stale=true" => json!([
                {"ID": "i", "ServiceName": "my web", "Namespace": "shop", "NodeID": "n", "Datacenter": "dc1", "Tags": ["a"], "Address": "10.0.0.1", "Port": 9}
            ]),
            _ => Value::Null,
        })
        .await;
        let text = format!("namespace = \"*\"\nserver = \"{}\"", server.url(""));
        assert_eq!(
            formatted(Nomad::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="10.0.0.1:9", __meta_nomad_address="10.0.0.1", __meta_nomad_dc="dc1", __meta_nomad_namespace="shop", __meta_nomad_node_id="n", __meta_nomad_service="my web", __meta_nomad_service_address="10.0.0.1", __meta_nomad_service_id="i", __meta_nomad_service_port="9", __meta_nomad_tags=",a,"}"#
            ]
        );
    }
}
