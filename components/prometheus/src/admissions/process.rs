//! Identifies the processes of a cluster, so that a quick restart counts as the loss of a node.

use std::time::SystemTime;

use cluster::Cluster;

/// One run of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ProcessId {
    pub(crate) name: String,
    started: SystemTime,
}

/// Returns the current members, including this node.
pub(crate) fn running_processes(cluster: &Cluster) -> Vec<ProcessId> {
    cluster.peers().iter().map(|peer| ProcessId { name: peer.name.clone(), started: peer.started }).collect()
}
