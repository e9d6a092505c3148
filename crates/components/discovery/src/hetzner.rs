//! `discovery.hetzner`: discovers Hetzner Cloud or Robot servers, with the same labels as Prometheus.

use std::collections::HashMap;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use net::{Api, HttpClientConfig, with_parameter};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, all_items, api, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at};

syntax::text_enum! {
    /// The Hetzner product to query.
    pub enum Role {
        /// Hetzner Cloud.
        Cloud = "hcloud",
        /// Dedicated servers.
        Robot = "robot",
    }
}

/// Discovers Hetzner servers. Hetzner Cloud requires a token (`bearer_token`), and Robot requires a user name
/// and password (`basic_auth`).
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Product to query: `hcloud` for Hetzner Cloud or `robot` for dedicated servers.
    #[syntax(required)]
    pub role: Role,
    /// Label selector, such as `env=prod`, that restricts the servers of the `hcloud` role. Alloy does not
    /// have this argument.
    pub label_selector: String,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// HTTP client settings for API requests.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.hetzner` implementation.
pub struct Hetzner {
    arguments: Arguments,
    api: Api,
}

impl Polled for Hetzner {
    const NAME: &'static str = "discovery.hetzner";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let url = match arguments.role {
            Role::Cloud => "https://api.hetzner.cloud/v1",
            Role::Robot => "https://robot-ws.your-server.de",
        };
        Ok(Self { api: api(&arguments.client, url)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("Hetzner ({})", self.arguments.role)
    }

    async fn find(&mut self) -> PollResult {
        match self.arguments.role {
            Role::Cloud => self.cloud_targets().await,
            Role::Robot => self.robot_targets().await,
        }
    }
}

impl Hetzner {
    /// Lists cloud servers at the maximum page size of 50 (<https://docs.hetzner.cloud/reference/cloud>).
    async fn cloud_targets(&self) -> PollResult {
        let pages = async |path: &str, selector: &str| {
            let next_page = |url: &_, _: &_, page: &Value| {
                let number = string_at(page, "/meta/pagination/next_page");
                (!number.is_empty()).then(|| with_parameter(url, "page", &number))
            };
            let query = query([("per_page", "50"), ("label_selector", selector)]);
            let first_page = self.api.url_for(&[path], &query);
            self.api.pages(first_page, request_timeout(self.interval()), next_page).await
        };
        let servers = pages("servers", &self.arguments.label_selector).await?;
        let networks = pages("networks", "").await?;

        let networks = all_items(&networks, "networks")?;
        let networks: HashMap<String, String> = networks
            .into_iter()
            .map(|network| (string_at(network, "/id"), string_at(network, "/name")))
            .collect();
        Ok(all_items(&servers, "servers")?
            .into_iter()
            .map(|server| self.cloud_target(server, &networks))
            .collect())
    }

    fn cloud_target(&self, server: &Value, networks: &HashMap<String, String>) -> Target {
        // Until 2026, the API nested the location in `datacenter`.
        let location = server.get("location").or_else(|| server.pointer("/datacenter/location"));
        let location = location.unwrap_or(&Value::Null);
        let mut builder = TargetBuilder::new("__meta_hetzner_");
        builder.set("role", "hcloud");
        builder.set_from_json(
            server,
            &[
                ("server_id", "/id"),
                ("server_name", "/name"),
                ("server_status", "/status"),
                ("datacenter", "/datacenter/name"),
                ("public_ipv4", "/public_net/ipv4/ip"),
                ("public_ipv6_network", "/public_net/ipv6/ip"),
                ("hcloud_image_name", "/image/name"),
                ("hcloud_image_description", "/image/description"),
                ("hcloud_image_os_version", "/image/os_version"),
                ("hcloud_image_os_flavor", "/image/os_flavor"),
                ("hcloud_server_type", "/server_type/name"),
                ("hcloud_cpu_cores", "/server_type/cores"),
                ("hcloud_cpu_type", "/server_type/cpu_type"),
                ("hcloud_memory_size_gb", "/server_type/memory"),
                ("hcloud_disk_size_gb", "/server_type/disk"),
            ],
        );
        for prefix in ["hcloud_location", "hcloud_datacenter_location"] {
            builder.set(prefix, &string_at(location, "/name"));
            builder.set(&format!("{prefix}_network_zone"), &string_at(location, "/network_zone"));
        }
        for net in server.get("private_net").and_then(Value::as_array).into_iter().flatten() {
            if let Some(name) = networks.get(&string_at(net, "/network")) {
                builder.set(
                    &format!("hcloud_private_ipv4_{}", model::labels::sanitized(name)),
                    &string_at(net, "/ip"),
                );
            }
        }
        let labels = server.get("labels").and_then(Value::as_object);
        for name in labels.into_iter().flat_map(|labels| labels.keys()) {
            builder.set(&format!("hcloud_labelpresent_{}", model::labels::sanitized(name)), "true");
        }
        builder.set_map("hcloud_label_", server.get("labels"));
        builder.build(&string_at(server, "/public_net/ipv4/ip"), self.arguments.port)
    }

    /// Lists dedicated servers in a single request
    /// (<https://robot.hetzner.com/doc/webservice/en.html#get-server>).
    async fn robot_targets(&self) -> PollResult {
        let servers = self.api.get(&["server"], "", request_timeout(self.interval())).await?;
        let servers = servers.as_array().ok_or("the response is not a list of servers")?;
        Ok(servers.iter().filter_map(|server| server.get("server")).map(|s| self.robot_target(s)).collect())
    }

    fn robot_target(&self, server: &Value) -> Target {
        let datacenter = string_at(server, "/dc").to_lowercase();
        let subnets = server.get("subnet").and_then(Value::as_array).into_iter().flatten();
        let ipv6 = subnets
            .map(|subnet| (string_at(subnet, "/ip"), string_at(subnet, "/mask")))
            .find(|(ip, _)| ip.contains(':'));
        let mut builder = TargetBuilder::new("__meta_hetzner_");
        builder.set("role", "robot").set("datacenter", &datacenter).set("robot_datacenter", &datacenter);
        builder
            .set("public_ipv6_network", &ipv6.map(|(ip, mask)| format!("{ip}/{mask}")).unwrap_or_default());
        builder.set_from_json(
            server,
            &[
                ("server_id", "/server_number"),
                ("server_name", "/server_name"),
                ("server_status", "/status"),
                ("public_ipv4", "/server_ip"),
                ("robot_product", "/product"),
                ("robot_cancelled", "/cancelled"),
            ],
        );
        builder.build(&string_at(server, "/server_ip"), self.arguments.port)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn label_selector_applies_only_to_servers() {
        let server = mock_service(|path| match path {
            "/servers?per_page=50&label_selector=env%3Dprod" => json!({"servers": [{"id": 42}]}),
            "/networks?per_page=50" => json!({"networks": []}),
            _ => Value::Null,
        })
        .await;
        let mut discovery =
            Hetzner::new(arguments("role = \"hcloud\"\nlabel_selector = \"env=prod\"")).unwrap();
        discovery.api.url = server.url("").parse().unwrap();

        assert_eq!(formatted(discovery.find().await).len(), 1);
    }

    #[tokio::test]
    async fn discovers_cloud_and_robot_servers() {
        let server = mock_service(|path| match path {
            "/servers?per_page=50" => json!({"servers": [], "meta": {"pagination": {"next_page": 2}}}),
            "/servers?per_page=50&page=2" => json!({"servers": [{
                "id": 42, "name": "web", "status": "running", "labels": {"my-key": "v"},
                "public_net": {"ipv4": {"ip": "203.0.113.1"}, "ipv6": {"ip": "2001:db8::/64"}}, "image": null,
                "server_type": {"name": "cx22", "cores": 2, "memory": 4.0, "disk": 40}, "private_net": [{"network": 7, "ip": "10.0.0.2"}],
                "location": {"name": "fsn1", "network_zone": "eu-central"},
            }], "meta": {"pagination": {"next_page": null}}}),
            "/networks?per_page=50" => json!({"networks": [{"id": 7, "name": "my-net"}]}),
            "/server" => json!([{"server": {"server_ip": "203.0.113.9", "server_number": 9, "dc": "NBG1-DC1", "cancelled": false, "subnet": [{"ip": "2001:db8::", "mask": "64"}]}}]),
            _ => Value::Null,
        })
        .await;
        let mut targets = Vec::new();
        for role in ["hcloud", "robot"] {
            let mut discovery = Hetzner::new(arguments(&format!("role = \"{role}\""))).unwrap();
            discovery.api.url = server.url("").parse().unwrap();
            targets.extend(formatted(discovery.find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="203.0.113.1:80", __meta_hetzner_hcloud_cpu_cores="2", __meta_hetzner_hcloud_datacenter_location="fsn1", __meta_hetzner_hcloud_datacenter_location_network_zone="eu-central", __meta_hetzner_hcloud_disk_size_gb="40", __meta_hetzner_hcloud_label_my_key="v", __meta_hetzner_hcloud_labelpresent_my_key="true", __meta_hetzner_hcloud_location="fsn1", __meta_hetzner_hcloud_location_network_zone="eu-central", __meta_hetzner_hcloud_memory_size_gb="4", __meta_hetzner_hcloud_private_ipv4_my_net="10.0.0.2", __meta_hetzner_hcloud_server_type="cx22", __meta_hetzner_public_ipv4="203.0.113.1", __meta_hetzner_public_ipv6_network="2001:db8::/64", __meta_hetzner_role="hcloud", __meta_hetzner_server_id="42", __meta_hetzner_server_name="web", __meta_hetzner_server_status="running"}"#,
                r#"{__address__="203.0.113.9:80", __meta_hetzner_datacenter="nbg1-dc1", __meta_hetzner_public_ipv4="203.0.113.9", __meta_hetzner_public_ipv6_network="2001:db8::/64", __meta_hetzner_robot_cancelled="false", __meta_hetzner_robot_datacenter="nbg1-dc1", __meta_hetzner_role="robot", __meta_hetzner_server_id="9"}"#
            ]
        );
    }
}
