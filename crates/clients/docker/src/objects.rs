//! The response types of the API.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

/// Deserializes null as the default value.
fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Information about the engine's host.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Info {
    /// The hostname.
    #[serde(rename = "Name")]
    pub name: String,
    /// `linux` or `windows`.
    #[serde(rename = "OSType")]
    pub os_type: String,
    /// The engine's version.
    #[serde(rename = "ServerVersion")]
    pub server_version: String,
}

/// A container's networks by name.
pub type Networks = BTreeMap<String, Option<Address>>;

/// An entry of the container list.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Container {
    /// The container ID.
    pub id: String,
    /// The reference of the container's image.
    pub image: String,
    /// The ID of the container's image.
    #[serde(rename = "ImageID")]
    pub image_id: String,
    /// The container's names, each with a leading `/`.
    #[serde(deserialize_with = "nullable")]
    pub names: Vec<String>,
    /// The container's labels.
    #[serde(deserialize_with = "nullable")]
    pub labels: BTreeMap<String, String>,
    /// The container's ports.
    #[serde(deserialize_with = "nullable")]
    pub ports: Vec<Port>,
    /// The container's host configuration.
    #[serde(deserialize_with = "nullable")]
    pub host_config: HostConfig,
    /// The container's network settings.
    #[serde(deserialize_with = "nullable")]
    pub network_settings: NetworkSettings,
}

/// The container's host configuration.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct HostConfig {
    /// `bridge`, `host`, `container:ID` or a network's name.
    #[serde(deserialize_with = "nullable")]
    pub network_mode: String,
}

/// The container's network settings.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NetworkSettings {
    /// The networks that the container is attached to.
    #[serde(deserialize_with = "nullable")]
    pub networks: Networks,
}

/// A container's address in a network.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Address {
    /// The network ID.
    #[serde(rename = "NetworkID", deserialize_with = "nullable")]
    pub network_id: String,
    /// The IPv4 address.
    #[serde(rename = "IPAddress", deserialize_with = "nullable")]
    ipv4: String,
    /// The global IPv6 address.
    #[serde(rename = "GlobalIPv6Address", deserialize_with = "nullable")]
    ipv6: String,
}

impl Address {
    /// Returns the IPv4 address, or else the IPv6 address. It is empty in the host's network.
    #[must_use]
    pub fn ip(&self) -> &str {
        if self.ipv4.is_empty() { &self.ipv6 } else { &self.ipv4 }
    }
}

/// A port of a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Port {
    /// The host address on which the port is published.
    #[serde(rename = "IP", deserialize_with = "nullable")]
    pub ip: String,
    /// The port inside the container.
    pub private_port: u16,
    /// The port on the host, or 0 if the port is not published.
    pub public_port: u16,
    /// `tcp`, `udp` or `sctp`.
    #[serde(rename = "Type", deserialize_with = "nullable")]
    pub kind: String,
}

/// A network.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Network {
    /// The network ID.
    pub id: String,
    /// The network's name.
    pub name: String,
    /// `local`, `swarm` or `global`.
    pub scope: String,
    /// Whether the network is isolated from external networks.
    pub internal: bool,
    /// Whether this is the swarm's ingress network for published ports.
    pub ingress: bool,
    /// The network's labels.
    #[serde(deserialize_with = "nullable")]
    pub labels: BTreeMap<String, String>,
}

/// The result of inspecting a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ContainerDetails {
    /// The container's name, with a leading `/`.
    pub name: String,
    /// The creation time in RFC 3339 format.
    pub created: String,
    /// The number of automatic restarts.
    pub restart_count: i64,
    /// The path of the log file, if there is one.
    pub log_path: String,
    /// The configuration that the container was created with.
    #[serde(deserialize_with = "nullable")]
    pub config: Config,
    /// The container's host configuration.
    #[serde(deserialize_with = "nullable")]
    pub host_config: HostConfig,
    /// The container's storage driver information.
    #[serde(deserialize_with = "nullable")]
    pub graph_driver: GraphDriver,
    /// The container's runtime state.
    pub state: State,
}

/// The container's storage driver information.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct GraphDriver {
    /// Directories by role. `UpperDir` is the container's writable layer.
    #[serde(deserialize_with = "nullable")]
    pub data: BTreeMap<String, String>,
}

/// The configuration that the container was created with.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Config {
    /// Whether the container has a terminal, in which case its log is a single stream.
    pub tty: bool,
    /// The image reference as it was requested.
    pub image: String,
    /// The container's labels.
    #[serde(deserialize_with = "nullable")]
    pub labels: BTreeMap<String, String>,
    /// The environment variables, as `NAME=value`.
    #[serde(deserialize_with = "nullable")]
    pub env: Vec<String>,
}

/// The container's runtime state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct State {
    /// Whether the container is running.
    pub running: bool,
    /// The start time.
    pub started_at: String,
    /// The end of the last run that has finished.
    pub finished_at: String,
    /// The ID of the main process, or 0 if the container is not running.
    pub pid: u32,
    /// The result of the health check, if there is one.
    #[serde(deserialize_with = "nullable")]
    pub health: Health,
}

/// The result of a health check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Health {
    /// `starting`, `healthy` or `unhealthy`.
    pub status: String,
}
