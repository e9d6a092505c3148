//! `discovery.linode`: discovers the instances of a Linode account, with the same labels as Prometheus.

use std::collections::HashMap;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::HeaderName;
use net::{Api, HttpClientConfig, with_parameter};
use serde_json::{Value, json};
use syntax::Block;

use crate::polled::{PollResult, Polled, all_items, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at, text};

/// Discovers Linode instances. To authenticate, set `bearer_token` to a personal access token with the
/// `linodes:read_only` and `ips:read_only` scopes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// Restricts discovery to this region. If empty, all regions are included.
    pub region: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Separator that surrounds each tag in `__meta_linode_tags` and each address in labels that list
    /// addresses.
    #[syntax(default = ",")]
    pub tag_separator: String,
    /// HTTP client settings for API requests.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.linode` implementation.
pub struct Linode {
    arguments: Arguments,
    api: Api,
}

impl Polled for Linode {
    const NAME: &'static str = "discovery.linode";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_linode_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let mut api = api(&arguments.client, "https://api.linode.com/v4")?;
        if !arguments.region.is_empty() {
            let filter = json!({"region": arguments.region}).to_string();
            api.headers.push((HeaderName::from_static("x-filter"), filter));
        }
        Ok(Self { arguments, api })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        "Linode".to_owned()
    }

    async fn find(&mut self) -> PollResult {
        let instances = self.pages(&["linode", "instances"]).await?;
        let addresses = self.pages(&["networking", "ips"]).await?;
        let ranges = self.pages(&["networking", "ipv6", "ranges"]).await?;
        let addresses: HashMap<String, &Value> = all_items(&addresses, "data")?
            .into_iter()
            .map(|address| (string_at(address, "/address"), address))
            .collect();
        let mut ranges_by_route_target = HashMap::<String, Vec<String>>::new();
        for range in all_items(&ranges, "data")? {
            let formatted = format!("{}/{}", string_at(range, "/range"), string_at(range, "/prefix"));
            ranges_by_route_target.entry(string_at(range, "/route_target")).or_default().push(formatted);
        }
        let instances = all_items(&instances, "data")?;
        Ok(instances
            .into_iter()
            .filter_map(|item| self.target(item, &addresses, &ranges_by_route_target))
            .collect())
    }
}

impl Linode {
    /// Fetches all pages at the maximum page size of 500
    /// (<https://techdocs.akamai.com/linode-api/reference/pagination>).
    async fn pages(&self, path: &[&str]) -> Result<Vec<Value>, net::ApiError> {
        let next = |url: &_, _: &_, page: &Value| {
            let number = |name| page.get(name).and_then(Value::as_u64).unwrap_or_default();
            (number("page") < number("pages"))
                .then(|| with_parameter(url, "page", &(number("page") + 1).to_string()))
        };
        self.api.pages(self.api.url_for(path, "page_size=500"), request_timeout(self.interval()), next).await
    }

    /// Builds the target for an instance. Returns `None` if the instance has no address yet.
    fn target(
        &self,
        instance: &Value,
        addresses: &HashMap<String, &Value>,
        ranges: &HashMap<String, Vec<String>>,
    ) -> Option<Target> {
        let separator = &self.arguments.tag_separator;
        let mut builder = TargetBuilder::new("__meta_linode_");
        let (mut public_ip, mut private_ip, mut extra_ips) = (String::new(), String::new(), Vec::new());
        let ipv4 = strings_at(instance, "/ipv4");
        for address in ipv4.iter().filter_map(|ipv4| addresses.get(ipv4)) {
            let (formatted, is_public) = (string_at(address, "/address"), address["public"] == true);
            let (kind, primary) = match is_public {
                true => ("public", &mut public_ip),
                false => ("private", &mut private_ip),
            };
            if primary.is_empty() {
                builder.set(&format!("{kind}_ipv4"), &formatted);
                builder.set(&format!("{kind}_ipv4_rdns"), &reverse_dns(address));
                *primary = formatted;
            } else {
                extra_ips.push(formatted);
            }
        }
        if ipv4.is_empty() {
            return None;
        }
        let ipv6 = string_at(instance, "/ipv6");
        let ipv6 = ipv6.split('/').next().unwrap_or_default();
        if let Some(address) = addresses.get(ipv6) {
            builder.set("public_ipv6", ipv6).set("public_ipv6_rdns", &reverse_dns(address));
        }
        builder.set_list("ipv6_ranges", ranges.get(ipv6).into_iter().flatten(), separator);
        builder.set_list("extra_ips", extra_ips, separator).set_list(
            "tags",
            strings_at(instance, "/tags"),
            separator,
        );
        builder.set("backups", if instance["backups"]["enabled"] == true { "enabled" } else { "disabled" });
        builder.set_from_json(
            instance,
            &[
                ("instance_id", "/id"),
                ("instance_label", "/label"),
                ("image", "/image"),
                ("region", "/region"),
                ("type", "/type"),
                ("status", "/status"),
                ("group", "/group"),
                ("gpus", "/specs/gpus"),
                ("hypervisor", "/hypervisor"),
                ("specs_vcpus", "/specs/vcpus"),
            ],
        );
        // The API reports sizes in MiB.
        for (name, field) in [("disk", "disk"), ("memory", "memory"), ("transfer", "transfer")] {
            let bytes = instance["specs"][field].as_u64().unwrap_or_default() << 20;
            builder.set(&format!("specs_{name}_bytes"), &bytes.to_string());
        }
        Some(builder.build(&public_ip, self.arguments.port))
    }
}

fn reverse_dns(address: &Value) -> String {
    address.get("rdns").map(text).filter(|name| name != "null").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn instances_have_address_details() {
        let server = mock_service(|path| match path {
            "/linode/instances?page_size=500" => json!({"data": [], "page": 1, "pages": 2}),
            "/linode/instances?page_size=500&page=2" => json!({"page": 2, "pages": 2, "data": [{
                "id": 5, "label": "web", "ipv4": ["203.0.113.1", "192.168.1.1", "203.0.113.2"], "ipv6": "2001:db8::1/128",
                "specs": {"disk": 1, "memory": 2048, "vcpus": 1, "gpus": 0, "transfer": 1000}, "backups": {"enabled": true}, "tags": ["a"],
            }]}),
            "/networking/ips?page_size=500" => json!({"page": 1, "pages": 1, "data": [
                {"address": "203.0.113.1", "public": true, "rdns": "web.example"}, {"address": "203.0.113.2", "public": true, "rdns": null},
                {"address": "192.168.1.1", "public": false}, {"address": "2001:db8::1", "public": true},
            ]}),
            "/networking/ipv6/ranges?page_size=500" => json!({"data": [{"range": "2001:db8:1::", "prefix": 64, "route_target": "2001:db8::1"}]}),
            _ => Value::Null,
        })
        .await;
        let mut discovery = Linode::new(arguments("region = \"eu\"\ntag_separator = \";\"")).unwrap();
        discovery.api.url = server.url("").parse().unwrap();
        assert_eq!(
            formatted(discovery.find().await),
            [
                r#"{__address__="203.0.113.1:80", __meta_linode_backups="enabled", __meta_linode_extra_ips=";203.0.113.2;", __meta_linode_gpus="0", __meta_linode_instance_id="5", __meta_linode_instance_label="web", __meta_linode_ipv6_ranges=";2001:db8:1::/64;", __meta_linode_private_ipv4="192.168.1.1", __meta_linode_public_ipv4="203.0.113.1", __meta_linode_public_ipv4_rdns="web.example", __meta_linode_public_ipv6="2001:db8::1", __meta_linode_specs_disk_bytes="1048576", __meta_linode_specs_memory_bytes="2147483648", __meta_linode_specs_transfer_bytes="1048576000", __meta_linode_specs_vcpus="1", __meta_linode_tags=";a;"}"#
            ]
        );
        assert_eq!(server.take()[0].headers()["x-filter"], r#"{"region":"eu"}"#);
    }
}
