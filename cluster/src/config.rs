//! The configuration of a node: names, addresses and timeouts. The caller reads flags and files, and decides
//! whether a key is required.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::{
    auth::Key,
    discovery::{PeerDiscovery, ServiceEndpoints},
    membership::MAX_NAME_BYTES,
    quorum::PartitionPolicy,
    resolve::{JoinAddress, JoinAddressError, PeerSource},
    transport::{PeerTls, protocol::Protocols},
};

/// Alloy's default of `--cluster.rejoin-interval`.
pub const DEFAULT_REJOIN_INTERVAL: Duration = Duration::from_secs(60);

/// Alloy's default of `--cluster.max-join-peers`.
pub const DEFAULT_MAX_JOIN_PEERS: usize = 5;

/// The interval between gossip rounds. At 200 ms, a CPU-starved node declares healthy peers dead.
pub const DEFAULT_GOSSIP_INTERVAL: Duration = Duration::from_millis(500);

/// Gossip costs each node about 90 bytes per second per peer, which is 18 KB/s at this size.
const DEFAULT_MAX_GOSSIP_NODES: usize = 200;

/// The time after which an absent voter is removed.
pub const DEFAULT_FORGET_AFTER: Duration = Duration::from_secs(3600);

/// A node's identity and how it finds its cluster. [`Config::new`] uses Alloy's defaults.
#[derive(Debug, Clone)]
pub struct Config {
    /// Unique in the cluster; the host name by default.
    pub node_name: String,
    /// Nodes with another cluster name are rejected (`--cluster.name`). Part of every key's phase.
    pub cluster_name: String,
    /// Where peers reach this node's listener. Neither the IP nor the port may be unspecified.
    pub advertise_addr: SocketAddr,
    /// The port for join addresses without one: this node's listen port.
    pub default_port: u16,
    /// The addresses at which to look for peers. If empty, the node starts a cluster that others may join.
    pub join_addresses: Vec<JoinAddress>,
    /// An additional source of peers.
    pub discovery: Option<Arc<dyn PeerDiscovery>>,
    /// Whether DNS responses may be stale, as in Kubernetes. A node that its join addresses do not list then
    /// waits for the cache to expire before it starts a cluster.
    pub dns_is_cached: bool,
    /// Takes precedence over DNS while the node searches for its cluster.
    pub service_endpoints: Option<Arc<dyn ServiceEndpoints>>,
    /// The interval at which a node in a cluster checks the join addresses again. Zero disables this.
    pub rejoin_interval: Duration,
    /// The maximum number of join addresses dialled per round. Zero dials all.
    pub max_join_peers: usize,
    /// The number of nodes that a new cluster waits for before it starts work. A running cluster is not
    /// affected. Zero and one disable the wait.
    pub wait_for_size: usize,
    /// The timeout for `wait_for_size`. Zero waits indefinitely.
    pub wait_timeout: Duration,
    /// This node's zone (`--cluster.zone`), or empty for none. Keys prefer nodes in their zone, and their
    /// replicas are placed in different zones.
    pub zone: String,
    /// The key that all nodes share, if any. It can be renewed, see [`crate::Cluster::renew_key`].
    pub key: Option<Key>,
    /// TLS for peer connections. If set, incoming streams require TLS with a verified certificate
    /// ([`crate::Channel::Verified`]).
    pub tls: Option<Arc<dyn PeerTls>>,
    /// The interval between gossip rounds.
    pub gossip_interval: Duration,
    /// Above this cluster size gossip is disabled.
    pub max_gossip_nodes: usize,
    /// The supported peer protocol versions, normally [`Protocols::SUPPORTED`]. Upgrade tests use other
    /// values.
    pub protocols: Protocols,
    /// This program's version, for the list of peers.
    pub version: String,
    /// The behaviour during a partition. Takes effect once all live nodes have the same policy.
    pub partition_policy: PartitionPolicy,
    /// The time after which a lost node no longer counts under [`crate::LostNodePolicy::Forget`], or for the
    /// electorate of [`PartitionPolicy::Majority`]. Zero means never.
    pub forget_after: Duration,
}

/// An invalid node configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The name is empty, too long or not printable.
    #[error(
        "invalid node name ({0} bytes): set --cluster.node-name to 1 to {MAX_NAME_BYTES} printable bytes"
    )]
    NodeName(usize),
    /// The cluster name is not printable or too long.
    #[error(
        "invalid cluster name ({0} bytes): set --cluster.name to at most {MAX_NAME_BYTES} printable bytes"
    )]
    ClusterName(usize),
    /// The zone is not printable or too long.
    #[error("invalid zone ({0} bytes): set --cluster.zone to at most {MAX_NAME_BYTES} printable bytes")]
    Zone(usize),
    /// Peers cannot dial the advertised address.
    #[error(
        "peers cannot reach this node at {0}: set --cluster.advertise-address to an IP and port of this \
         node"
    )]
    AdvertiseAddress(SocketAddr),
    /// The gossip interval is out of range.
    #[error("the gossip interval must be between 50 ms and 2 s, got {0:?}")]
    GossipInterval(Duration),
}

impl Config {
    /// Creates a configuration with Alloy's defaults and no join addresses.
    #[must_use]
    pub fn new(node_name: impl Into<String>, advertise_addr: SocketAddr) -> Self {
        Self {
            node_name: node_name.into(),
            cluster_name: String::new(),
            advertise_addr,
            default_port: advertise_addr.port(),
            join_addresses: Vec::new(),
            discovery: None,
            dns_is_cached: false,
            service_endpoints: None,
            rejoin_interval: DEFAULT_REJOIN_INTERVAL,
            max_join_peers: DEFAULT_MAX_JOIN_PEERS,
            wait_for_size: 0,
            wait_timeout: Duration::ZERO,
            zone: String::new(),
            key: None,
            tls: None,
            gossip_interval: DEFAULT_GOSSIP_INTERVAL,
            max_gossip_nodes: DEFAULT_MAX_GOSSIP_NODES,
            protocols: Protocols::SUPPORTED,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            partition_policy: PartitionPolicy::default(),
            forget_after: DEFAULT_FORGET_AFTER,
        }
    }

    /// Sets the join addresses (see [`JoinAddress`]).
    ///
    /// # Errors
    /// Returns the error for the first invalid address.
    pub fn joining<'a>(
        mut self,
        addresses: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, JoinAddressError> {
        self.join_addresses = addresses.into_iter().map(str::parse).collect::<Result<_, _>>()?;
        Ok(self)
    }

    /// Where to look for peers.
    pub(crate) fn sources(&self) -> Vec<PeerSource> {
        let addresses = self.join_addresses.iter().cloned().map(PeerSource::Address);
        addresses.chain(self.discovery.clone().map(PeerSource::Discovery)).collect()
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// Returns the error for the first invalid field.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.node_name.is_empty() || !is_valid_name(&self.node_name) {
            return Err(ConfigError::NodeName(self.node_name.len()));
        }
        if !is_valid_name(&self.cluster_name) {
            return Err(ConfigError::ClusterName(self.cluster_name.len()));
        }
        if !is_valid_name(&self.zone) {
            return Err(ConfigError::Zone(self.zone.len()));
        }

        if self.advertise_addr.ip().is_unspecified() || self.advertise_addr.port() == 0 {
            return Err(ConfigError::AdvertiseAddress(self.advertise_addr));
        }

        if !(Duration::from_millis(50)..=Duration::from_secs(2)).contains(&self.gossip_interval) {
            return Err(ConfigError::GossipInterval(self.gossip_interval));
        }

        Ok(())
    }
}

fn is_valid_name(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES && !name.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        Config::new("a", "10.0.0.1:12345".parse().unwrap())
    }

    #[test]
    fn default_config_is_valid() {
        assert_eq!(config().validate(), Ok(()));
        assert_eq!(config().joining(["dns+peers", "10.0.0.2:99"]).unwrap().join_addresses.len(), 2);
        assert!(config().joining(["ok", "not ok"]).is_err());
    }

    #[test]
    fn invalid_config_error_names_the_flag() {
        type Modifier = fn(&mut Config);
        let cases: [(Modifier, &str); 6] = [
            (|config| config.node_name.clear(), "--cluster.node-name"),
            (|config| config.node_name = "x".repeat(MAX_NAME_BYTES + 1), "--cluster.node-name"),
            (|config| config.cluster_name = "a\nb".into(), "--cluster.name"),
            (|config| config.advertise_addr = "0.0.0.0:1".parse().unwrap(), "--cluster.advertise-address"),
            (|config| config.advertise_addr.set_port(0), "--cluster.advertise-address"),
            (|config| config.gossip_interval = Duration::from_secs(60), "gossip interval"),
        ];
        for (modify, expected) in cases {
            let mut config = config();
            modify(&mut config);
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
