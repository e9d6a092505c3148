//! The node's cluster membership, as the listener uses it.

use std::sync::Arc;

use cluster::Cluster;
use net::MutualTls;

/// A node, and what the listener needs to accept its peers.
pub struct Clustering {
    /// The node.
    pub cluster: Cluster,
    /// The TLS configuration, if peers use TLS.
    pub tls: Option<Arc<MutualTls>>,
}
