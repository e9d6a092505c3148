//! `discovery.ovhcloud`: discovers OVHcloud virtual private servers and dedicated servers, with the same
//! labels as Prometheus.

use std::net::IpAddr;
use std::time::Duration;

use component::Target;
use component::discovery::check_interval;
use futures_util::{StreamExt as _, stream};
use http::Request;
use net::{Api, HttpClientConfig, Missing, NoAnswer};
use serde_json::Value;
use sha1::{Digest as _, Sha1};
use syntax::{Block, Secret};

use crate::found::{Found, at, text, texts};
use crate::polled::{Answered, Polled, api, patience};

/// The maximum number of servers that are queried concurrently.
const AT_ONCE: usize = 4;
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
        let known = ENDPOINTS.iter().find(|(name, _)| *name == self.endpoint);
        known.map(|(_, url)| *url).ok_or_else(|| {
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

    fn new(arguments: Arguments) -> Result<Self, String> {
        Ok(Self { api: api(&HttpClientConfig::default(), arguments.url()?)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("OVHcloud ({}, {})", self.arguments.endpoint, self.arguments.service)
    }

    async fn find(&mut self) -> Answered {
        let path: &[&str] = match self.arguments.service {
            Service::Vps => &["vps"],
            Service::Dedicated => &["dedicated", "server"],
        };
        // Requests are signed with the server's time, because the local clock may differ.
        let now = self.api.get(&["auth", "time"], "", patience(self.interval())).await?;
        let now = text(&now);
        let names = self.get(path, &now).await?;
        let names = texts(&names, "");
        let server = async |name: String| {
            let path = [path, &[&name]].concat();
            let server = match self.get(&path, &now).await {
                // The list can include servers that have expired or been deleted.
                Err(Missing::NoAnswer(NoAnswer::Refused { status, .. }))
                    if matches!(status.as_u16(), 404 | 460) =>
                {
                    return Ok(None);
                }
                server => server?,
            };
            let addresses = self.get(&[&path[..], &["ips"]].concat(), &now).await?;
            Ok::<_, Missing>(self.target(&server, &texts(&addresses, "")))
        };
        let mut found = stream::iter(names).map(server).buffered(AT_ONCE);
        let mut targets = Vec::new();
        while let Some(target) = found.next().await {
            targets.extend(target?);
        }
        Ok(targets)
    }
}

impl OvhCloud {
    /// Sends a GET request, signed as described in
    /// <https://help.ovhcloud.com/csm/en-api-getting-started-ovhcloud-api>.
    async fn get(&self, path: &[&str], now: &str) -> Result<Value, Missing> {
        let Arguments { application_key, application_secret, consumer_key, .. } = &self.arguments;
        let url = self.api.below(path, "");
        let signed = format!("{}+{}+GET+{url}++{now}", application_secret.expose(), consumer_key.expose());
        let signature: String = Sha1::digest(signed).iter().map(|byte| format!("{byte:02x}")).collect();
        let request = Request::get(url.as_str())
            .header("x-ovh-application", application_key)
            .header("x-ovh-consumer", consumer_key.expose())
            .header("x-ovh-timestamp", now)
            .header("x-ovh-signature", format!("$1${signature}"));
        let request = request.body(Default::default()).map_err(|error| Missing::NoJson(error.to_string()))?;
        let answer = self.api.client.ask(request, patience(self.interval())).await?;
        serde_json::from_slice(&answer.body)
            .map_err(|error| Missing::NoJson(format!("{}: invalid JSON: {error}", url.path())))
    }

    /// Builds the target for a server. Returns `None` if the server has no address yet.
    fn target(&self, server: &Value, addresses: &[String]) -> Option<Target> {
        // Keep only single addresses. The API returns IPv6 addresses as ranges.
        let own = |address: &String| address.strip_suffix("/32").unwrap_or(address).parse::<IpAddr>().ok();
        let addresses: Vec<IpAddr> = addresses.iter().filter_map(own).collect();
        let of = |is_v6| addresses.iter().rfind(|address| address.is_ipv6() == is_v6).map(IpAddr::to_string);
        let address = of(false).or_else(|| of(true))?;
        let (mut found, fields): (_, &[_]) = match self.arguments.service {
            Service::Vps => (Found::new("__meta_ovhcloud_vps_"), VPS),
            Service::Dedicated => (Found::new("__meta_ovhcloud_dedicated_server_"), DEDICATED),
        };
        found.take(server, fields).own("instance", &at(server, "/name"));
        found.set("ipv4", &of(false).unwrap_or_default()).set("ipv6", &of(true).unwrap_or_default());
        if self.arguments.service == Service::Vps {
            // Format the list as Go does.
            found.set("datacenter", &format!("[{}]", texts(server, "/model/datacenter").join(" ")));
        }
        Some(found.reached(&address))
    }
}

const VPS: &[(&str, &str)] = &[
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

const DEDICATED: &[(&str, &str)] = &[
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
    use crate::tried::{arguments, served, shown};

    #[tokio::test]
    async fn discovers_vps_and_dedicated_servers() {
        let server = served(|path| match path {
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
        let mut found = Vec::new();
        for service in ["vps", "dedicated_server"] {
            let text = format!(
                "endpoint = \"{}\"\napplication_key = \"k\"\napplication_secret = \"s\"\nconsumer_key = \"c\"\nservice = \"{service}\"",
                server.url("")
            );
            found.extend(shown(OvhCloud::new(arguments(&text)).unwrap().find().await));
        }
        assert_eq!(
            found,
            [
                r#"{__address__="203.0.113.1", __meta_ovhcloud_vps_datacenter="[x y]", __meta_ovhcloud_vps_disk="40", __meta_ovhcloud_vps_ipv4="203.0.113.1", __meta_ovhcloud_vps_ipv6="2001:db8::1", __meta_ovhcloud_vps_name="a", __meta_ovhcloud_vps_vcore="1", instance="a"}"#,
                r#"{__address__="203.0.113.2", __meta_ovhcloud_dedicated_server_ipv4="203.0.113.2", __meta_ovhcloud_dedicated_server_link_speed="100", __meta_ovhcloud_dedicated_server_name="b", __meta_ovhcloud_dedicated_server_no_intervention="false", instance="b"}"#
            ]
        );
        assert!(server.take()[1].headers()["x-ovh-signature"].to_str().unwrap().starts_with("$1$"));
    }
}
