//! `discovery.scaleway`: discovers Scaleway instances and bare metal servers, with the same labels as
//! Prometheus.

use std::collections::HashMap;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::HeaderName;
use net::{Api, ApiError, HttpClientConfig, HttpUrl, with_parameter};
use serde_json::Value;
use syntax::{Block, Secret};

use crate::polled::{PollResult, Polled, all_items, api, default_url, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// The maximum number of interfaces per address lookup, which limits the URL length.
const BATCH_SIZE: usize = 50;

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Role {
        /// Virtual instances.
        Instance = "instance",
        /// Bare metal servers.
        Baremetal = "baremetal",
    }
}

/// Discovers Scaleway instances or bare metal servers.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// ID of the project whose servers are discovered.
    #[syntax(required)]
    pub project_id: String,
    /// Kind of server to discover: `instance` or `baremetal`.
    #[syntax(required)]
    pub role: Role,
    /// Access key of the API key. Requests are authenticated with the secret key alone.
    #[syntax(required)]
    pub access_key: String,
    /// Secret key of the API key. Exactly one of `secret_key` and `secret_key_file` must be set.
    pub secret_key: Secret,
    /// Path of a file that contains the secret key. The file is read on every refresh.
    pub secret_key_file: String,
    /// Base URL of the Scaleway API.
    #[syntax(default = default_url("https://api.scaleway.com"))]
    pub api_url: HttpUrl,
    /// Availability zone to query.
    #[syntax(default = "fr-par-1")]
    pub zone: String,
    /// Restricts discovery to servers whose names contain this string.
    pub name_filter: String,
    /// Restricts discovery to servers that have all of these tags.
    pub tags_filter: Vec<String>,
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
        if self.secret_key.is_empty() == self.secret_key_file.is_empty() {
            return Err("exactly one of secret_key & secret_key_file must be configured".to_owned());
        }
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.scaleway` implementation.
pub struct Scaleway {
    arguments: Arguments,
    api: Api,
}

impl Polled for Scaleway {
    const NAME: &'static str = "discovery.scaleway";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, arguments.api_url.as_written())?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("Scaleway ({}, {})", self.arguments.role, self.arguments.zone)
    }

    async fn find(&mut self) -> PollResult {
        let path = &self.arguments.secret_key_file;
        let key = match &**path {
            "" => self.arguments.secret_key.clone(),
            path => net::secret_from_file(path)?,
        };
        self.api.headers = vec![(HeaderName::from_static("x-auth-token"), key.expose().trim().to_owned())];
        match self.arguments.role {
            Role::Instance => self.instances().await,
            Role::Baremetal => self.servers().await,
        }
    }
}

impl Scaleway {
    /// Fetches all items of a paginated list. The APIs name the page size parameter differently, but all of
    /// them return the total count (<https://www.scaleway.com/en/developers/api/>).
    async fn list(&self, path: &[&str], name: &str, query: &str) -> Result<Vec<Value>, ClassifiedError> {
        let (size_parameter, page_size) =
            if path[0] == "instance" { ("per_page", 100) } else { ("page_size", 100) };
        let first_page = self.api.url_for(path, query);
        let first_page =
            with_parameter(&with_parameter(&first_page, size_parameter, &page_size.to_string()), "page", "1");
        let next = |url: &url::Url, response: &net::BufferedResponse, page: &Value| {
            let header_total =
                response.headers.get("x-total-count").and_then(|count| count.to_str().ok()?.parse().ok());
            let total = header_total.or_else(|| page["total_count"].as_u64()).unwrap_or_default();
            let number = url.query_pairs().find(|(name, _)| name == "page");
            let number = number.and_then(|(_, number)| number.parse::<u64>().ok()).unwrap_or(1);
            (number * page_size < total).then(|| with_parameter(url, "page", &(number + 1).to_string()))
        };
        let pages: Result<_, ApiError> =
            self.api.pages(first_page, request_timeout(self.interval()), next).await;
        let pages = pages.map_err(net::classified)?;
        Ok(all_items(&pages, name)?.into_iter().cloned().collect())
    }

    async fn instances(&self) -> PollResult {
        let Arguments { project_id, name_filter, tags_filter, zone, .. } = &self.arguments;
        let query = query([("project", project_id), ("name", name_filter), ("tags", &tags_filter.join(","))]);
        let servers = self.list(&["instance", "v1", "zones", zone, "servers"], "servers", &query).await?;
        let private_ips = self.private_addresses(&servers).await?;
        Ok(servers.iter().filter_map(|server| self.instance_target(server, &private_ips)).collect())
    }

    /// Looks up the private addresses of instances that report no address, keyed by interface ID.
    async fn private_addresses(&self, servers: &[Value]) -> Result<HashMap<String, String>, ClassifiedError> {
        let has_no_address =
            |server: &&Value| ["private_ip", "public_ip", "ipv6"].iter().all(|name| server[*name].is_null());
        let interfaces =
            servers.iter().filter(has_no_address).filter_map(|server| server["private_nics"].as_array());
        let interfaces: Vec<String> =
            interfaces.flatten().map(|interface| string_at(interface, "/id")).collect();
        let mut by_interface = HashMap::new();
        for interfaces in interfaces.chunks(BATCH_SIZE) {
            let ids = interfaces.iter().map(|id| ("resource_ids", id.as_str()));
            let query = query([("resource_types", "instance_private_nic")].into_iter().chain(ids));
            let path = ["ipam", "v1", "regions", region(&self.arguments.zone), "ips"];
            let addresses = self.list(&path, "ips", &query).await?;
            let addresses = addresses.iter().filter(|address| address["is_ipv6"] != true);
            by_interface.extend(
                addresses.map(|item| {
                    (string_at(item, "/resource/id"), without_mask(&string_at(item, "/address")))
                }),
            );
        }
        Ok(by_interface)
    }

    /// Builds the target for an instance. Returns `None` if the instance has no address yet.
    fn instance_target(&self, server: &Value, private_ips: &HashMap<String, String>) -> Option<Target> {
        let mut builder = TargetBuilder::new("__meta_scaleway_instance_");
        builder.set_from_json(server, INSTANCE_FIELDS).set("region", region(&self.arguments.zone));
        builder.set_list("tags", strings_at(server, "/tags"), ",");
        for (name, family) in [("public_ipv4_addresses", "inet"), ("public_ipv6_addresses", "inet6")] {
            let addresses = server["public_ips"].as_array().into_iter().flatten();
            let addresses = addresses.filter(|address| string_at(address, "/family") == family);
            builder.set_list(name, addresses.map(|address| string_at(address, "/address")), ",");
        }
        let public_ip = string_at(server, "/public_ip/address");
        builder.set(
            "public_ipv4",
            if string_at(server, "/public_ip/family") == "inet6" { "" } else { &public_ip },
        );
        let mut private_ip = string_at(server, "/private_ip");
        let mut candidates = vec![private_ip.clone(), public_ip, string_at(server, "/ipv6/address")];
        if candidates.iter().all(String::is_empty) {
            let interfaces = server["private_nics"].as_array().into_iter().flatten();
            private_ip = interfaces
                .filter_map(|interface| private_ips.get(&string_at(interface, "/id")))
                .next()?
                .clone();
            candidates.push(private_ip.clone());
        }
        builder.set("private_ipv4", &private_ip);
        let address = candidates.into_iter().find(|address| !address.is_empty())?;
        Some(builder.build(&address, self.arguments.port))
    }

    async fn servers(&self) -> PollResult {
        let Arguments { project_id, name_filter, tags_filter, zone, .. } = &self.arguments;
        let tags = tags_filter.iter().map(|tag| ("tags", tag));
        let query = query([("project_id", project_id), ("name", name_filter)].into_iter().chain(tags));
        let base = ["baremetal", "v1", "zones", zone];
        let list = async |name, query: &str| self.list(&[&base[..], &[name]].concat(), name, query).await;
        let servers = list("servers", &query).await?;
        let by_id = |all: Vec<Value>| {
            all.into_iter().map(|item| (string_at(&item, "/id"), item)).collect::<HashMap<_, _>>()
        };
        let (offers, operating_systems) = (by_id(list("offers", "").await?), by_id(list("os", "").await?));
        Ok(servers.iter().filter_map(|server| self.server(server, &offers, &operating_systems)).collect())
    }

    fn server(
        &self,
        server: &Value,
        offers: &HashMap<String, Value>,
        operating_systems: &HashMap<String, Value>,
    ) -> Option<Target> {
        let address = |version: &str| {
            let mut addresses = server["ips"].as_array().into_iter().flatten();
            addresses
                .find(|address| string_at(address, "/version") == version)
                .map(|address| string_at(address, "/address"))
        };
        let (ipv4, ipv6) = (address("IPv4"), address("IPv6"));
        let mut builder = TargetBuilder::new("__meta_scaleway_baremetal_");
        builder.set_from_json(
            server,
            &[
                ("id", "/id"),
                ("name", "/name"),
                ("zone", "/zone"),
                ("status", "/status"),
                ("project_id", "/project_id"),
            ],
        );
        builder.set_list("tags", strings_at(server, "/tags"), ",");
        builder.set("public_ipv4", ipv4.as_deref().unwrap_or_default());
        builder.set("public_ipv6", ipv6.as_deref().unwrap_or_default());
        if let Some(offer) = offers.get(&string_at(server, "/offer_id")) {
            builder.set("type", &string_at(offer, "/name"));
        }
        if let Some(system) = operating_systems.get(&string_at(server, "/install/os_id")) {
            builder.set_from_json(system, &[("os_name", "/name"), ("os_version", "/version")]);
        }
        Some(builder.build(&ipv4.or(ipv6)?, self.arguments.port))
    }
}

const INSTANCE_FIELDS: &[(&str, &str)] = &[
    ("boot_type", "/boot_type"),
    ("hostname", "/hostname"),
    ("id", "/id"),
    ("name", "/name"),
    ("organization_id", "/organization"),
    ("project_id", "/project"),
    ("status", "/state"),
    ("type", "/commercial_type"),
    ("zone", "/zone"),
    ("image_arch", "/image/arch"),
    ("image_id", "/image/id"),
    ("image_name", "/image/name"),
    ("location_cluster_id", "/location/cluster_id"),
    ("location_hypervisor_id", "/location/hypervisor_id"),
    ("location_node_id", "/location/node_id"),
    ("security_group_id", "/security_group/id"),
    ("security_group_name", "/security_group/name"),
    ("public_ipv6", "/ipv6/address"),
];

/// Returns the region of a zone, such as `fr-par` for `fr-par-1`.
fn region(zone: &str) -> &str {
    zone.rsplit_once('-').map_or(zone, |(region, _)| region)
}

fn without_mask(address: &str) -> String {
    address.split('/').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_instances_and_bare_metal_servers() {
        let server = mock_service(|path| match path {
            "/instance/v1/zones/fr-par-1/servers?project=p&tags=a%2Cb&per_page=100&page=1" => json!({"servers": [
                {"id": "1", "name": "web", "zone": "fr-par-1", "public_ip": {"address": "203.0.113.1", "family": "inet"}, "public_ips": [{"address": "203.0.113.1", "family": "inet"}], "tags": ["a", "b"]},
                {"id": "2", "private_nics": [{"id": "nic"}]}, {"id": "3"},
            ]}),
            "/ipam/v1/regions/fr-par/ips?resource_types=instance_private_nic&resource_ids=nic&page_size=100&page=1" => {
                json!({"ips": [{"address": "172.16.0.2/22", "is_ipv6": false, "resource": {"id": "nic"}}], "total_count": 1})
            }
            "/baremetal/v1/zones/fr-par-1/servers?project_id=p&tags=a&tags=b&page_size=100&page=1" => json!({"total_count": 101, "servers": []}),
            "/baremetal/v1/zones/fr-par-1/servers?project_id=p&tags=a&tags=b&page_size=100&page=2" => {
                json!({"total_count": 101, "servers": [{"id": "4", "offer_id": "o", "install": {"os_id": "d"}, "ips": [{"version": "IPv6", "address": "2001:db8::1"}, {"version": "IPv4", "address": "203.0.113.4"}]}]})
            }
            "/baremetal/v1/zones/fr-par-1/offers?page_size=100&page=1" => json!({"offers": [{"id": "o", "name": "EM"}]}),
            "/baremetal/v1/zones/fr-par-1/os?page_size=100&page=1" => json!({"os": [{"id": "d", "name": "Debian", "version": "13"}]}),
            _ => Value::Null,
        })
        .await;
        let mut targets = Vec::new();
        for role in ["instance", "baremetal"] {
            let text = format!(
                "api_url = \"{}\"\nproject_id = \"p\"\naccess_key = \"k\"\nsecret_key = \"s\"\ntags_filter = [\"a\", \"b\"]\nrole = \"{role}\"",
                server.url("")
            );
            targets.extend(formatted(Scaleway::new(arguments(&text)).unwrap().find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="203.0.113.1:80", __meta_scaleway_instance_id="1", __meta_scaleway_instance_name="web", __meta_scaleway_instance_public_ipv4="203.0.113.1", __meta_scaleway_instance_public_ipv4_addresses=",203.0.113.1,", __meta_scaleway_instance_region="fr-par", __meta_scaleway_instance_tags=",a,b,", __meta_scaleway_instance_zone="fr-par-1"}"#,
                r#"{__address__="172.16.0.2:80", __meta_scaleway_instance_id="2", __meta_scaleway_instance_private_ipv4="172.16.0.2", __meta_scaleway_instance_region="fr-par"}"#,
                r#"{__address__="203.0.113.4:80", __meta_scaleway_baremetal_id="4", __meta_scaleway_baremetal_os_name="Debian", __meta_scaleway_baremetal_os_version="13", __meta_scaleway_baremetal_public_ipv4="203.0.113.4", __meta_scaleway_baremetal_public_ipv6="2001:db8::1", __meta_scaleway_baremetal_type="EM"}"#
            ]
        );
        assert_eq!(server.take()[0].headers()["x-auth-token"], "s");
    }
}
