//! `discovery.nerve` and `discovery.serverset`: discover services registered in ZooKeeper, with the same
//! labels as Prometheus.

mod client;

use std::time::Duration;

use component::{ClassifiedError, Target};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled};
use crate::target_builder::{TargetBuilder, string_at};
use client::ZooKeeper;

#[doc(hidden)]
pub use client::fuzz;

/// The polling interval. Alloy uses ZooKeeper watches instead of polling.
const INTERVAL: Duration = Duration::from_secs(10);

/// Discovers service instances that are registered in ZooKeeper.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// ZooKeeper servers, as `host:port`. The port defaults to 2181. If a server fails, the next one is
    /// tried. Must not be empty.
    #[syntax(required)]
    pub servers: Vec<String>,
    /// Absolute paths of the nodes to search recursively for services. Must not be empty. Discovery fails if
    /// they contain more than 1,000,000 nodes or 256 MiB.
    #[syntax(required)]
    pub paths: Vec<String>,
    /// Timeout for connecting to a server and for its responses. Must be greater than 0.
    #[syntax(default = Duration::from_secs(10))]
    pub timeout: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.servers.is_empty() || self.paths.is_empty() {
            return Err("servers and paths must not be empty".to_owned());
        }
        if let Some(path) = self.paths.iter().find(|path| !path.starts_with('/')) {
            return Err(format!("paths must begin with '/': {path}"));
        }
        if self.timeout.is_zero() {
            return Err("timeout must be greater than 0".to_owned());
        }
        self.servers.iter().try_for_each(|server| client::parse_address(server).map(drop))
    }
}

/// The format of the registration data in a node.
trait MemberFormat: Send + Sync + 'static {
    const NAME: &'static str;
    fn target(member: &Value, path: &str) -> Option<Target>;
}

/// Discovers targets from ZooKeeper nodes in the format `F`.
pub struct ZooKeeperDiscovery<F> {
    arguments: Arguments,
    zookeeper: ZooKeeper,
    format: std::marker::PhantomData<F>,
}

#[allow(private_bounds, reason = "only the formats below exist")]
impl<F: MemberFormat> Polled for ZooKeeperDiscovery<F> {
    const NAME: &'static str = F::NAME;
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let zookeeper = ZooKeeper::new(&arguments.servers, arguments.timeout)?;
        Ok(Self { arguments, zookeeper, format: std::marker::PhantomData })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }

    fn source(&self) -> String {
        self.arguments.servers.join(", ")
    }

    async fn find(&mut self) -> PollResult {
        let nodes = self.zookeeper.read_tree(&self.arguments.paths).await?;
        // Skip intermediate nodes, which are empty or contain other data.
        let member = |(path, data): &(String, Vec<u8>)| F::target(&serde_json::from_slice(data).ok()?, path);
        Ok(nodes.iter().filter_map(member).collect())
    }
}

/// AirBnB's Nerve: `{"host": …, "port": …, "name": …}`.
pub struct Nerve;

impl MemberFormat for Nerve {
    const NAME: &'static str = "discovery.nerve";

    fn target(member: &Value, path: &str) -> Option<Target> {
        let mut builder = TargetBuilder::new("__meta_nerve_");
        builder.set("path", path);
        builder.set_from_json(
            member,
            &[("endpoint_host", "/host"), ("endpoint_port", "/port"), ("endpoint_name", "/name")],
        );
        Some(builder.build(member.get("host")?.as_str()?, member["port"].as_u64().unwrap_or_default()))
    }
}

/// Twitter's server sets: `{"serviceEndpoint": {"host": …, "port": …}, "status": "ALIVE", "shard": 0, …}`.
pub struct Serverset;

impl MemberFormat for Serverset {
    const NAME: &'static str = "discovery.serverset";

    fn target(member: &Value, path: &str) -> Option<Target> {
        let endpoint = member.get("serviceEndpoint")?;
        let mut builder = TargetBuilder::new("__meta_serverset_");
        builder.set("path", path).set("shard", &member["shard"].as_i64().unwrap_or_default().to_string());
        builder.set_from_json(member, &[("status", "/status")]);
        builder.set_from_json(endpoint, &[("endpoint_host", "/host"), ("endpoint_port", "/port")]);
        for (name, endpoint) in member["additionalEndpoints"].as_object().into_iter().flatten() {
            let name = model::labels::sanitized(name);
            builder.set(&format!("endpoint_host_{name}"), &string_at(endpoint, "/host"));
            builder.set(&format!("endpoint_port_{name}"), &string_at(endpoint, "/port"));
        }
        Some(builder.build(endpoint.get("host")?.as_str()?, endpoint["port"].as_u64().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parses_nerve_and_serverset_members() {
        let target = Nerve::target(&json!({"host": "10.0.0.1", "port": 80, "name": "n"}), "/a/b").unwrap();
        assert_eq!(
            target.0.to_string(),
            r#"{__address__="10.0.0.1:80", __meta_nerve_endpoint_host="10.0.0.1", __meta_nerve_endpoint_name="n", __meta_nerve_endpoint_port="80", __meta_nerve_path="/a/b"}"#
        );
        let member = json!({"serviceEndpoint": {"host": "h", "port": 1}, "additionalEndpoints": {"http-admin": {"host": "h", "port": 2}}, "status": "ALIVE"});
        assert_eq!(
            Serverset::target(&member, "/a").unwrap().0.to_string(),
            r#"{__address__="h:1", __meta_serverset_endpoint_host="h", __meta_serverset_endpoint_host_http_admin="h", __meta_serverset_endpoint_port="1", __meta_serverset_endpoint_port_http_admin="2", __meta_serverset_path="/a", __meta_serverset_shard="0", __meta_serverset_status="ALIVE"}"#
        );
        assert!(Nerve::target(&json!(1), "").is_none() && Serverset::target(&json!({}), "").is_none());
    }
}
