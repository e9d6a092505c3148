//! The node's cluster membership, as the listener and the readiness check use it.

use std::sync::Arc;

use cluster::{Cluster, State};
use net::MutualTls;

/// A node, and what the listener needs to accept its peers.
pub struct Clustering {
    /// The node.
    pub cluster: Cluster,
    /// The TLS configuration, if peers use TLS.
    pub tls: Option<Arc<MutualTls>>,
}

/// Whether this node is a ready participant with quorum.
pub fn is_admitting(cluster: &Cluster) -> bool {
    cluster.has_majority()
        && cluster.peers().iter().any(|peer| peer.is_self && peer.ready && peer.state == State::Participant)
}
