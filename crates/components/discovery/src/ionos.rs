//! `discovery.ionos`: discovers the servers of an IONOS Cloud data center, with the same labels as
//! Prometheus.

use std::collections::BTreeMap;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use net::{Api, HttpClientConfig, with_parameter};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, api, optional_list, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// Discovers the servers of an IONOS Cloud virtual data center. Authenticate with a user name and password
/// (`basic_auth`) or with a token (`bearer_token`).
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// ID of the data center to query. Must not be empty.
    #[syntax(required)]
    pub datacenter_id: String,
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
        if self.datacenter_id.is_empty() {
            return Err("datacenter_id must not be empty".to_owned());
        }
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.ionos` implementation.
pub struct Ionos {
    arguments: Arguments,
    api: Api,
}

impl Polled for Ionos {
    const NAME: &'static str = "discovery.ionos";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, "https://api.ionos.com/cloudapi/v6")?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("data center {}", self.arguments.datacenter_id)
    }

    /// Lists servers at a depth of 3, which includes their interfaces
    /// (<https://api.ionos.com/docs/cloud/v6/>). Each page links to the next by offset and limit
    /// (`PaginationLinks` in IONOS' sdk-go).
    async fn find(&mut self) -> PollResult {
        let path = ["datacenters", &self.arguments.datacenter_id, "servers"];
        let next = |_: &_, _: &_, page: &Value| {
            let next: url::Url = string_at(page, "/_links/next").parse().ok()?;
            Some(with_parameter(&next, "depth", "3"))
        };
        let pages = self
            .api
            .pages(self.api.url_for(&path, "depth=3"), request_timeout(self.interval()), next)
            .await?;
        let mut targets = Vec::new();
        for page in &pages {
            let id = string_at(page, "/id");
            targets.extend(
                optional_list(page, "items", "id")?.iter().filter_map(|server| self.target(server, &id)),
            );
        }
        Ok(targets)
    }
}

impl Ionos {
    /// Builds the target for a server. Returns `None` if the server has no address yet.
    fn target(&self, server: &Value, servers_id: &str) -> Option<Target> {
        // As in Prometheus, the addresses of the last interface come first.
        let interfaces = server.pointer("/entities/nics/items").and_then(Value::as_array);
        let (mut all_addresses, mut by_name) = (Vec::new(), BTreeMap::<String, Vec<String>>::new());
        for interface in interfaces.into_iter().flatten().rev() {
            let name = interface.pointer("/properties/name").and_then(Value::as_str).unwrap_or("unnamed");
            let addresses = strings_at(interface, "/properties/ips");
            by_name.entry(name.to_owned()).or_default().extend(addresses.iter().cloned());
            all_addresses.extend(addresses);
        }
        let first_address = all_addresses.first()?.clone();
        let mut builder = TargetBuilder::new("__meta_ionos_server_");
        builder.set_list("ip", &all_addresses, ",").set("servers_id", servers_id);
        for (name, addresses) in by_name {
            builder.set_list(&format!("nic_ip_{}", model::labels::sanitized(&name)), addresses, ",");
        }
        builder.set_from_json(
            server,
            &[
                ("id", "/id"),
                ("lifecycle", "/metadata/state"),
                ("availability_zone", "/properties/availabilityZone"),
                ("cpu_family", "/properties/cpuFamily"),
                ("name", "/properties/name"),
                ("state", "/properties/vmState"),
                ("type", "/properties/type"),
                ("boot_cdrom_id", "/properties/bootCdrom/id"),
                ("boot_volume_id", "/properties/bootVolume/id"),
                ("boot_image_id", "/entities/volumes/items/0/properties/image"),
            ],
        );
        Some(builder.build(&first_address, self.arguments.port))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_servers_that_have_an_address() {
        let nic = |name: Value, ips: Value| json!({"properties": {"name": name, "ips": ips}});
        let response = json!({"id": "dc/servers", "items": [
            {"id": "a", "metadata": {"state": "AVAILABLE"}, "properties": {"name": "web", "bootCdrom": null}, "entities": {
                "nics": {"items": [nic(json!("nic 1"), json!(["10.0.0.1"])), nic(Value::Null, json!(["10.0.0.2", "10.0.0.3"]))]},
                "volumes": {"items": [{"properties": {"image": "i"}}]},
            }},
            {"id": "b", "entities": {}},
        ]});
        let server = mock_service(move |path| match path {
            "/datacenters/d%2F1/servers?depth=3" => {
                json!({"id": "dc/servers", "_links": {"next": "https://127.0.0.1/servers?offset=1000"}})
            }
            "/servers?offset=1000&depth=3" => response.clone(),
            _ => Value::Null,
        })
        .await;
        let mut discovery = Ionos::new(arguments("datacenter_id = \"d/1\"")).unwrap();
        discovery.api.url = server.url("").parse().unwrap();
        assert_eq!(
            formatted(discovery.find().await),
            [
                r#"{__address__="10.0.0.2:80", __meta_ionos_server_boot_image_id="i", __meta_ionos_server_id="a", __meta_ionos_server_ip=",10.0.0.2,10.0.0.3,10.0.0.1,", __meta_ionos_server_lifecycle="AVAILABLE", __meta_ionos_server_name="web", __meta_ionos_server_nic_ip_nic_1=",10.0.0.1,", __meta_ionos_server_nic_ip_unnamed=",10.0.0.2,10.0.0.3,", __meta_ionos_server_servers_id="dc/servers"}"#
            ]
        );
    }
}
