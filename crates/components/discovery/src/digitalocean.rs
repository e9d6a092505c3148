//! `discovery.digitalocean`: discovers the droplets of an account, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use net::{Api, HttpClientConfig};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, all_items, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// Discovers DigitalOcean droplets. To authenticate, set `bearer_token` to a personal access token.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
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

/// The `discovery.digitalocean` implementation.
pub struct DigitalOcean {
    arguments: Arguments,
    api: Api,
}

impl Polled for DigitalOcean {
    const NAME: &'static str = "discovery.digitalocean";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let api = api(&arguments.client, "https://api.digitalocean.com")?;
        Ok(Self { arguments, api })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        "DigitalOcean".to_owned()
    }

    /// Lists droplets at the maximum page size of 200
    /// (<https://docs.digitalocean.com/reference/api/reference/droplets/>).
    async fn find(&mut self) -> PollResult {
        let first_page = self.api.url_for(&["v2", "droplets"], "per_page=200");
        let next_page = |_: &_, _: &_, page: &Value| string_at(page, "/links/pages/next").parse().ok();
        let pages = self.api.pages(first_page, request_timeout(self.interval()), next_page).await?;
        Ok(all_items(&pages, "droplets")?.into_iter().filter_map(|droplet| self.target(droplet)).collect())
    }
}

impl DigitalOcean {
    /// Builds the target for a droplet. Returns `None` if the droplet has no address yet.
    fn target(&self, droplet: &Value) -> Option<Target> {
        let address = |version: &str, kind: &str| {
            let networks = droplet.pointer(version).and_then(Value::as_array).into_iter().flatten();
            let mut addresses = networks.filter(|network| string_at(network, "/type") == kind);
            addresses.next().map(|network| string_at(network, "/ip_address"))
        };
        let public_ip = address("/networks/v4", "public");
        let private_ip = address("/networks/v4", "private");
        if public_ip.is_none() && private_ip.is_none() {
            return None;
        }
        let mut builder = TargetBuilder::new("__meta_digitalocean_");
        builder.set_from_json(
            droplet,
            &[
                ("droplet_id", "/id"),
                ("droplet_name", "/name"),
                ("image", "/image/slug"),
                ("image_name", "/image/name"),
                ("region", "/region/slug"),
                ("size", "/size_slug"),
                ("status", "/status"),
                ("vpc", "/vpc_uuid"),
            ],
        );
        let public_ip = public_ip.unwrap_or_default();
        builder.set("public_ipv4", &public_ip);
        builder.set("private_ipv4", &private_ip.unwrap_or_default());
        builder.set("public_ipv6", &address("/networks/v6", "public").unwrap_or_default());
        builder.set_list("features", strings_at(droplet, "/features"), ",").set_list(
            "tags",
            strings_at(droplet, "/tags"),
            ",",
        );
        Some(builder.build(&public_ip, self.arguments.port))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_droplets_across_pages() {
        let page = |next_page: &str, id: u32, networks: Value| {
            let droplet = json!({"id": id, "name": "web", "image": {"slug": null, "name": "Debian"}, "region": {"slug": "fra1"}, "networks": networks, "tags": ["a", "b"]});
            json!({"droplets": [droplet], "links": {"pages": {"next": next_page}}})
        };
        let server = mock_service(move |path| match path {
            "/v2/droplets?per_page=200" => page("https://127.0.0.1/v2/droplets?page=2", 1, json!({"v4": []})),
            "/v2/droplets?page=2" => page("", 2, json!({"v4": [{"ip_address": "10.0.0.1", "type": "private"}, {"ip_address": "203.0.113.1", "type": "public"}]})),
            _ => Value::Null,
        })
        .await;
        let mut discovery = DigitalOcean::new(arguments("bearer_token = \"t\"")).unwrap();
        discovery.api.url = server.url("").parse().unwrap();
        assert_eq!(
            formatted(discovery.find().await),
            [
                r#"{__address__="203.0.113.1:80", __meta_digitalocean_droplet_id="2", __meta_digitalocean_droplet_name="web", __meta_digitalocean_image_name="Debian", __meta_digitalocean_private_ipv4="10.0.0.1", __meta_digitalocean_public_ipv4="203.0.113.1", __meta_digitalocean_region="fra1", __meta_digitalocean_tags=",a,b,"}"#
            ]
        );
        assert_eq!(server.take()[1].headers()["authorization"], "Bearer t");
    }
}
