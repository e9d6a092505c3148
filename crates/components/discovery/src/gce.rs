//! `discovery.gce`: discovers Google Compute Engine instances, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use net::{
    Api, ClientOptions, CloudAuthConfig, GoogleIamConfig, HttpClientConfig, ProxyConfig, with_parameter,
};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, cloud_api, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// The OAuth scope of the access token.
const SCOPE: &str = "https://www.googleapis.com/auth/compute.readonly";

/// Discovers Google Compute Engine instances. The component uses Application Default Credentials: the file
/// named by `GOOGLE_APPLICATION_CREDENTIALS`, the `gcloud` credentials or the machine's service account.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// ID of the Google Cloud project to query.
    #[syntax(required)]
    pub project: String,
    /// Zone to query. Use one component per zone.
    #[syntax(required)]
    pub zone: String,
    /// Filter expression that restricts the discovered instances. For the syntax, see
    /// <https://cloud.google.com/compute/docs/reference/rest/v1/instances/list>.
    pub filter: String,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Separator that surrounds each tag in `__meta_gce_tags`.
    #[syntax(default = ",")]
    pub tag_separator: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.gce` implementation.
pub struct Gce {
    arguments: Arguments,
    api: Api,
}

impl Polled for Gce {
    const NAME: &'static str = "discovery.gce";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let cloud =
            CloudAuthConfig { google_iam: Some(GoogleIamConfig::default()), ..CloudAuthConfig::default() };
        let options = ClientOptions { google_scope: SCOPE, ..ClientOptions::default() };
        let url = "https://compute.googleapis.com/compute/v1";
        let client =
            HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };

        Ok(Self { api: cloud_api(&client, &cloud, options, url)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("{} in {}", self.arguments.project, self.arguments.zone)
    }

    async fn find(&mut self) -> PollResult {
        let Arguments { project, zone, filter, .. } = &self.arguments;
        let query = query([("maxResults", "500"), ("filter", filter)]);
        let first_page = self.api.url_for(&["projects", project, "zones", zone, "instances"], &query);
        let next_page = |url: &_, _: &_, page: &Value| {
            let token = string_at(page, "/nextPageToken");
            (!token.is_empty()).then(|| with_parameter(url, "pageToken", &token))
        };
        let pages = self.api.pages(first_page, request_timeout(self.interval()), next_page).await?;
        // The API omits an empty list, so validate the response by its `kind`.
        if pages.iter().any(|page| string_at(page, "/kind") != "compute#instanceList") {
            return Err("the response is not a list of instances".into());
        }
        let instances = pages.iter().filter_map(|page| page["items"].as_array()).flatten();
        Ok(instances.filter_map(|instance| self.target(instance)).collect())
    }
}

impl Gce {
    /// Builds the target for an instance. Returns `None` if the instance has no network interface.
    fn target(&self, instance: &Value) -> Option<Target> {
        let interfaces =
            instance["networkInterfaces"].as_array().filter(|interfaces| !interfaces.is_empty())?;
        let mut builder = TargetBuilder::new("__meta_gce_");
        builder.set("project", &self.arguments.project);
        builder.set_from_json(
            instance,
            &[
                ("zone", "/zone"),
                ("instance_id", "/id"),
                ("instance_name", "/name"),
                ("instance_status", "/status"),
                ("machine_type", "/machineType"),
                ("network", "/networkInterfaces/0/network"),
                ("subnetwork", "/networkInterfaces/0/subnetwork"),
                ("private_ip", "/networkInterfaces/0/networkIP"),
            ],
        );
        for interface in interfaces {
            let name = model::labels::sanitized(&string_at(interface, "/name"));
            builder.set(&format!("interface_ipv4_{name}"), &string_at(interface, "/networkIP"));
        }
        if string_at(&interfaces[0], "/accessConfigs/0/type") == "ONE_TO_ONE_NAT" {
            builder.set("public_ip", &string_at(&interfaces[0], "/accessConfigs/0/natIP"));
        }
        builder.set_list("tags", strings_at(instance, "/tags/items"), &self.arguments.tag_separator);
        builder.set_pairs("metadata_", instance.pointer("/metadata/items"), "/key", "/value");
        builder.set_map("label_", instance.get("labels"));
        Some(builder.build(&string_at(&interfaces[0], "/networkIP"), self.arguments.port))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_instances_across_pages() {
        let server = mock_service(|path| match path {
            "/projects/p/zones/z/instances?maxResults=500&filter=labels.a%3D1" => json!({"kind": "compute#instanceList", "nextPageToken": "t"}),
            "/projects/p/zones/z/instances?maxResults=500&filter=labels.a%3D1&pageToken=t" => json!({"kind": "compute#instanceList", "items": [{
                "id": "12345678901234567890", "name": "web", "zone": "https://x/zones/z", "labels": {"a": "1"}, "tags": {"items": ["http"]},
                "metadata": {"items": [{"key": "my-key", "value": "v"}]},
                "networkInterfaces": [{"name": "nic0", "networkIP": "10.0.0.1", "accessConfigs": [{"type": "ONE_TO_ONE_NAT", "natIP": "203.0.113.1"}]}],
            }]}),
            _ => Value::Null,
        })
        .await;
        let mut gce = Gce::new(arguments("project = \"p\"\nzone = \"z\"\nfilter = \"labels.a=1\"")).unwrap();
        // Use a client without credentials, so that the test does not search the machine for them.
        gce.api = crate::polled::api(&HttpClientConfig::default(), &server.url("")).unwrap();
        assert_eq!(
            formatted(gce.find().await),
            [
                r#"{__address__="10.0.0.1:80", __meta_gce_instance_id="12345678901234567890", __meta_gce_instance_name="web", __meta_gce_interface_ipv4_nic0="10.0.0.1", __meta_gce_label_a="1", __meta_gce_metadata_my_key="v", __meta_gce_private_ip="10.0.0.1", __meta_gce_project="p", __meta_gce_public_ip="203.0.113.1", __meta_gce_tags=",http,", __meta_gce_zone="https://x/zones/z"}"#
            ]
        );
    }
}
