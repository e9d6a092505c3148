//! `discovery.ovhcloud`: discovers OVHcloud virtual private servers and dedicated servers, with the same
//! labels as Prometheus.

use std::net::IpAddr;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use data_encoding::HEXLOWER;
use futures_util::{StreamExt as _, stream};
use http::Request;
use net::{Api, ApiError, FetchError, HttpClientConfig};
use serde_json::Value;
use sha1::{Digest as _, Sha1};
use syntax::{Block, Secret};

use crate::polled::{PollResult, Polled, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at, text};

/// The maximum number of servers that are queried concurrently.
const MAX_CONCURRENCY: usize = 4;
/// API URLs by endpoint name (<https://github.com/ovh/go-ovh#supported-apis>).
const ENDPOINTS: &[(&str, &str)] = &[
    ("ovh-eu", "https://eu.api.ovh.com/1.0"),
    ("ovh-ca", "https://ca.api.ovh.com/1.0"),
    ("ovh-us", "https://api.us.ovhcloud.com/1.0"),
    ("kimsufi-eu", "https://eu.api.kimsufi.com/1.0"),
    ("kimsufi-ca", "https://ca.api.kimsufi.com/1.0"),
    ("soyoustart-eu", "https://eu.api.soyoustart.com/1.0"),
    ("soyoustart-ca", "https://ca.api.soyoustart.com/1.0"),
];

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Service {
        /// Virtual private servers.
        Vps = "vps",
        /// Dedicated servers.
        Dedicated = "dedicated_server",
    }
}

/// Discovers OVHcloud virtual private servers or dedicated servers.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// API to query: `ovh-eu`, `ovh-ca`, `ovh-us`, `kimsufi-eu`, `kimsufi-ca`, `soyoustart-eu`,
    /// `soyoustart-ca` or a URL.
    #[syntax(default = "ovh-eu")]
    pub endpoint: String,
    /// Key that identifies the API application.
    #[syntax(required)]
    pub application_key: String,
    /// Secret of the API application, used to sign requests.
    #[syntax(required)]
    pub application_secret: Secret,
    /// Consumer key that authorizes the application to access the account.
    #[syntax(required)]
    pub consumer_key: Secret,
    /// Kind of server to discover: `vps` or `dedicated_server`.
    #[syntax(required)]
    pub service: Service,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.url()?;
        check_interval(self.refresh_interval)
    }

    fn url(&self) -> Result<&str, String> {
        if self.endpoint.contains("://") {
            return Ok(&self.endpoint);
        }
        let entry = ENDPOINTS.iter().find(|(name, _)| *name == self.endpoint);
        entry.map(|(_, url)| *url).ok_or_else(|| {
            let names: Vec<&str> = ENDPOINTS.iter().map(|(name, _)| *name).collect();
            format!("endpoint {:?} must be a URL or one of {}", self.endpoint, names.join(", "))
        })
    }
}

/// The `discovery.ovhcloud` implementation.
pub struct OvhCloud {
    arguments: Arguments,
    api: Api,
}

impl Polled for OvhCloud {
    const NAME: &'static str = "discovery.ovhcloud";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&HttpClientConfig::default(), arguments.url()?)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("OVHcloud ({}, {})", self.arguments.endpoint, self.arguments.service)
    }

    async fn find(&mut self) -> PollResult {
        let path: &[&str] = match self.arguments.service {
            Service::Vps => &["vps"],
            Service::Dedicated => &["dedicated", "server"],
        };
        // Requests are signed with the server's time, because the local clock may differ.
        let now = self.api.get(&["auth", "time"], "", request_timeout(self.interval())).await?;
        let now = text(&now);
        let names = self.get(path, &now).await?;
        let names = strings_at(&names, "");
        let server = async |name: String| {
            let path = [path, &[&name]].concat();
            let server = match self.get(&path, &now).await {
                // The list can include servers that have expired or been deleted.
                Err(ApiError::Request(FetchError::Rejected { status, .. }))
                    if matches!(status.as_u16(), 404 | 460) =>
                {
                    return Ok(None);
                }
                server => server?,
            };
            let addresses = self.get(&[&path[..], &["ips"]].concat(), &now).await?;
            Ok::<_, ApiError>(self.target(&server, &strings_at(&addresses, "")))
        };
        let mut results = stream::iter(names).map(server).buffered(MAX_CONCURRENCY);
        let mut targets = Vec::new();
        while let Some(target) = results.next().await {
            targets.extend(target?);
        }
        Ok(targets)
    }
}

impl OvhCloud {
    /// Sends a GET request, signed as described in
    /// <https://help.ovhcloud.com/csm/en-api-getting-started-ovhcloud-api>.
    async fn get(&self, path: &[&str], now: &str) -> Result<Value, ApiError> {
        let Arguments { application_key, application_secret, consumer_key, .. } = &self.arguments;
        let url = self.api.url_for(path, "");
        let signing_input =
            format!("{}+{}+GET+{url}++{now}", application_secret.expose(), consumer_key.expose());
        let signature = HEXLOWER.encode(&Sha1::digest(signing_input));
        let request = Request::get(url.as_str())
            .header("x-ovh-application", application_key)
            .header("x-ovh-consumer", consumer_key.expose())
            .header("x-ovh-timestamp", now)
            .header("x-ovh-signature", format!("$1${signature}"));
        let request =
            request.body(Default::default()).map_err(|error| ApiError::Invalid(error.to_string()))?;
        let response = self.api.client.fetch(request, request_timeout(self.interval())).await?;
        serde_json::from_slice(&response.body).map_err(|error| {
            ApiError::Invalid(format!("{}: invalid JSON: {error}", net::redacted_path(&url)))
        })
    }

    /// Builds the target for a server. Returns `None` if the server has no address yet.
    fn target(&self, server: &Value, addresses: &[String]) -> Option<Target> {
        // Keep only single addresses. The API returns IPv6 addresses as ranges.
        let parse_single =
            |address: &String| address.strip_suffix("/32").unwrap_or(address).parse::<IpAddr>().ok();
        let addresses: Vec<IpAddr> = addresses.iter().filter_map(parse_single).collect();
        let ipv4 = addresses.iter().rfind(|address| address.is_ipv4()).map(IpAddr::to_string);
        let ipv6 = addresses.iter().rfind(|address| address.is_ipv6()).map(IpAddr::to_string);
        let address = ipv4.as_ref().or(ipv6.as_ref())?.clone();

        let (mut builder, fields): (_, &[_]) = match self.arguments.service {
            Service::Vps => (TargetBuilder::new("__meta_ovhcloud_vps_"), VPS_FIELDS),
            Service::Dedicated => {
                (TargetBuilder::new("__meta_ovhcloud_dedicated_server_"), DEDICATED_SERVER_FIELDS)
            }
        };
        builder.set_from_json(server, fields).set_unprefixed("instance", &string_at(server, "/name"));
        builder.set("ipv4", &ipv4.unwrap_or_default()).set("ipv6", &ipv6.unwrap_or_default());
        if self.arguments.service == Service::Vps {
            // Format the list as Go does.
            builder.set("datacenter", &format!("[{}]", strings_at(server, "/model/datacenter").join(" ")));
        }
        Some(builder.build_with_address(&address))
    }
}

const VPS_FIELDS: &[(&str, &str)] = &[
    ("offer", "/model/offer"),
    ("model_vcore", "/model/vcore"),
    ("maximum_additional_ip", "/model/maximumAdditionnalIp"),
    ("version", "/model/version"),
    ("model_name", "/model/name"),
    ("disk", "/model/disk"),
    ("memory", "/model/memory"),
    ("zone", "/zone"),
    ("display_name", "/displayName"),
    ("cluster", "/cluster"),
    ("state", "/state"),
    ("name", "/name"),
    ("netboot_mode", "/netbootMode"),
    ("memory_limit", "/memoryLimit"),
    ("offer_type", "/offerType"),
    ("vcore", "/vcore"),
];

const DEDICATED_SERVER_FIELDS: &[(&str, &str)] = &[
    ("state", "/state"),
    ("commercial_range", "/commercialRange"),
    ("link_speed", "/linkSpeed"),
    ("rack", "/rack"),
    ("no_intervention", "/noIntervention"),
    ("os", "/os"),
    ("support_level", "/supportLevel"),
    ("server_id", "/serverId"),
    ("reverse", "/reverse"),
    ("datacenter", "/datacenter"),
    ("name", "/name"),
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_vps_and_dedicated_servers() {
        let server = mock_service(|path| match path {
            "/auth/time" => json!(1_700_000_000),
            "/vps" => json!(["a"]),
            "/vps/a" => json!({"name": "a", "vcore": 1, "model": {"datacenter": ["x", "y"], "disk": 40}}),
            "/vps/a/ips" => json!(["203.0.113.1", "2001:db8::1"]),
            "/dedicated/server" => json!(["b", "c", "expired"]),
            "/dedicated/server/b" => json!({"name": "b", "linkSpeed": 100, "noIntervention": false}),
            "/dedicated/server/b/ips" => json!(["203.0.113.2/32", "2001:db8::/64"]),
            "/dedicated/server/c" => json!({"name": "c"}),
            "/dedicated/server/c/ips" => json!([]),
            _ => Value::Null,
        })
        .await;
        let mut targets = Vec::new();
        for service in ["vps", "dedicated_server"] {
            let text = format!(
                "endpoint = \"{}\"\napplication_key = \"k\"\napplication_secret = \"s\"\nconsumer_key = \"c\"\nservice = \"{service}\"",
                server.url("")
            );
            targets.extend(formatted(OvhCloud::new(arguments(&text)).unwrap().find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="203.0.113.1", __meta_ovhcloud_vps_datacenter="[x y]", __meta_ovhcloud_vps_disk="40", __meta_ovhcloud_vps_ipv4="203.0.113.1", __meta_ovhcloud_vps_ipv6="2001:db8::1", __meta_ovhcloud_vps_name="a", __meta_ovhcloud_vps_vcore="1", instance="a"}"#,
                r#"{__address__="203.0.113.2", __meta_ovhcloud_dedicated_server_ipv4="203.0.113.2", __meta_ovhcloud_dedicated_server_link_speed="100", __meta_ovhcloud_dedicated_server_name="b", __meta_ovhcloud_dedicated_server_no_intervention="false", instance="b"}"#
            ]
        );
        assert!(server.take()[1].headers()["x-ovh-signature"].to_str().unwrap().starts_with("$1$"));
    }
}
