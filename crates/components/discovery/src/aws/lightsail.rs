//! `discovery.lightsail`: discovers Amazon Lightsail instances, with the same labels as Prometheus.

use std::time::Duration;

use component::{ClassifiedError, Target};
use http::HeaderName;
use serde_json::{Value, json};
use syntax::Block;

use super::{Account, MAX_PAGES, ServiceClient};
use crate::polled::{PollResult, Polled, list};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// Discovers Amazon Lightsail instances. The credentials need the `lightsail:GetInstances` permission.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// AWS credentials, region and connection settings.
    #[syntax(squash)]
    pub account: Account,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.account.check()
    }
}

/// The `discovery.lightsail` implementation.
pub struct Lightsail {
    service: ServiceClient,
}

impl Polled for Lightsail {
    const NAME: &'static str = "discovery.lightsail";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { service: ServiceClient::new(arguments.account, "lightsail") })
    }

    fn interval(&self) -> Duration {
        self.service.account.refresh_interval
    }

    fn source(&self) -> String {
        self.service.source()
    }

    /// <https://docs.aws.amazon.com/lightsail/2016-11-28/api-reference/API_GetInstances.html>
    async fn find(&mut self) -> PollResult {
        let region = self.service.region().await?.to_owned();
        let action = [(HeaderName::from_static("x-amz-target"), "Lightsail_20161128.GetInstances")];
        let (mut targets, mut parameters) = (Vec::new(), json!({}));
        for _ in 0..MAX_PAGES {
            let response =
                self.service.post("application/x-amz-json-1.1", &action, parameters.to_string()).await?;
            let response: Value = serde_json::from_slice(&response)?;
            targets
                .extend(list(&response, "instances")?.iter().filter_map(|item| self.target(item, &region)));
            let next = string_at(&response, "/nextPageToken");
            if next.is_empty() {
                return Ok(targets);
            }
            parameters = json!({"pageToken": next});
        }
        Err(format!("more than {MAX_PAGES} pages of instances").into())
    }
}

impl Lightsail {
    /// Builds the target for an instance. Returns `None` if the instance has no address yet.
    fn target(&self, instance: &Value, region: &str) -> Option<Target> {
        let address = Some(string_at(instance, "/privateIpAddress")).filter(|address| !address.is_empty())?;
        let mut builder = TargetBuilder::new("__meta_lightsail_");
        builder.set("region", region);
        builder.set_from_json(
            instance,
            &[
                ("private_ip", "/privateIpAddress"),
                ("public_ip", "/publicIpAddress"),
                ("availability_zone", "/location/availabilityZone"),
                ("blueprint_id", "/blueprintId"),
                ("bundle_id", "/bundleId"),
                ("instance_name", "/name"),
                ("instance_state", "/state/name"),
                ("instance_support_code", "/supportCode"),
            ],
        );
        builder.set_list("ipv6_addresses", strings_at(instance, "/ipv6Addresses"), ",");
        builder.set_pairs("tag_", instance.get("tags"), "/key", "/value");
        Some(builder.build(&address, self.service.account.port))
    }
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    #[tokio::test]
    async fn discovers_instances_across_pages() {
        let server = Server::start(|request| match &request.body()[..] {
            b"{}" => build_response(200, json!({"instances": [{"name": "off"}], "nextPageToken": "t"}).to_string()),
            _ => build_response(200, json!({"instances": [{"name": "web", "privateIpAddress": "10.0.0.1", "state": {"name": "running"}, "tags": [{"key": "a-b", "value": "c"}, {"key": "d"}]}]}).to_string()),
        })
        .await;
        let text = format!(
            "endpoint = \"{}\"\nregion = \"z\"\naccess_key = \"a\"\nsecret_key = \"s\"\nport = 9",
            server.url("")
        );
        assert_eq!(
            formatted(Lightsail::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="10.0.0.1:9", __meta_lightsail_instance_name="web", __meta_lightsail_instance_state="running", __meta_lightsail_private_ip="10.0.0.1", __meta_lightsail_region="z", __meta_lightsail_tag_a_b="c"}"#
            ]
        );
        assert_eq!(server.take()[0].headers()["x-amz-target"], "Lightsail_20161128.GetInstances");
    }
}
