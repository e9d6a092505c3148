//! `discovery.triton`: discovers targets from the Triton Container Monitor, with the same labels as
//! Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use net::{Api, HttpClientConfig, TlsConfig};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, api, list, query, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Role {
        /// Containers and virtual machines.
        Container = "container",
        /// Compute nodes, which host containers and virtual machines.
        ComputeNode = "cn",
    }
}

/// Discovers Triton containers or compute nodes through the Container Monitor.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Triton account that owns the client certificate. The value is not sent in requests.
    #[syntax(required)]
    pub account: String,
    /// DNS suffix that is appended to a machine's ID to form the target's host name.
    #[syntax(required)]
    pub dns_suffix: String,
    /// Host name of the Container Monitor.
    #[syntax(required)]
    pub endpoint: String,
    /// Restricts discovery to containers in these groups.
    pub groups: Vec<String>,
    /// Port of the Container Monitor. Also used in the address of each target.
    #[syntax(default = 9163)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Kind of resource to discover: `container` for containers and virtual machines, or `cn` for compute
    /// nodes.
    #[syntax(default = Role::Container)]
    pub role: Role,
    /// Version of the Container Monitor API.
    #[syntax(default = 1)]
    pub version: u32,
    /// TLS settings, including the client certificate and server verification.
    #[syntax(block)]
    pub tls_config: TlsConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.triton` implementation.
pub struct Triton {
    arguments: Arguments,
    api: Api,
}

impl Polled for Triton {
    const NAME: &'static str = "discovery.triton";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let url = format!("https://{}:{}/v{}", arguments.endpoint, arguments.port, arguments.version);
        let client =
            HttpClientConfig { tls_config: arguments.tls_config.clone(), ..HttpClientConfig::default() };
        Ok(Self { api: api(&client, &url)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.endpoint.clone()
    }

    /// <https://github.com/TritonDataCenter/triton-cmon/blob/master/docs/README.md>
    async fn find(&mut self) -> PollResult {
        let (path, name): (&[&str], _) = match self.arguments.role {
            Role::Container => (&["discover"], "containers"),
            Role::ComputeNode => (&["gz", "discover"], "cns"),
        };
        let query = query([("groups", self.arguments.groups.join(","))]);
        let response = self.api.get(path, &query, request_timeout(self.interval())).await?;
        Ok(list(&response, name)?.iter().map(|machine| self.target(machine)).collect())
    }
}

impl Triton {
    fn target(&self, machine: &Value) -> Target {
        let mut builder = TargetBuilder::new("__meta_triton_");
        let id = match self.arguments.role {
            Role::Container => {
                builder.set_from_json(
                    machine,
                    &[
                        ("machine_alias", "/vm_alias"),
                        ("machine_brand", "/vm_brand"),
                        ("machine_image", "/vm_image_uuid"),
                        ("server_id", "/server_uuid"),
                    ],
                );
                builder.set_list("groups", strings_at(machine, "/groups"), ",");
                string_at(machine, "/vm_uuid")
            }
            Role::ComputeNode => {
                builder.set("machine_alias", &string_at(machine, "/server_hostname"));
                string_at(machine, "/server_uuid")
            }
        };
        builder.set("machine_id", &id);
        builder.build(&format!("{id}.{}", self.arguments.dns_suffix), self.arguments.port)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_containers_and_compute_nodes() {
        let server = mock_service(|path| match path {
            "/discover?groups=a%2Cb" => {
                json!({"containers": [{"vm_uuid": "1", "vm_alias": "web", "groups": ["a"]}]})
            }
            "/gz/discover?groups=a%2Cb" => json!({"cns": [{"server_uuid": "2", "server_hostname": "node"}]}),
            _ => Value::Null,
        })
        .await;
        let mut targets = Vec::new();
        for role in ["container", "cn"] {
            let text = format!(
                "account = \"a\"\ndns_suffix = \"x.example\"\nendpoint = \"cmon\"\ngroups = [\"a\", \"b\"]\nrole = \"{role}\""
            );
            let mut discovery = Triton::new(arguments(&text)).unwrap();
            discovery.api.url = server.url("").parse().unwrap();
            targets.extend(formatted(discovery.find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="1.x.example:9163", __meta_triton_groups=",a,", __meta_triton_machine_alias="web", __meta_triton_machine_id="1"}"#,
                r#"{__address__="2.x.example:9163", __meta_triton_machine_alias="node", __meta_triton_machine_id="2"}"#
            ]
        );
    }
}
