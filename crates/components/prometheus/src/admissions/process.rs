//! Identifies the processes of a cluster, so that a quick restart counts as the loss of a node.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cluster::{Cluster, Peer, State};

/// One run of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ProcessId {
    pub(crate) name: String,
    started: SystemTime,
}

impl ProcessId {
    fn of(peer: &Peer) -> Self {
        Self { name: peer.name.clone(), started: peer.started }
    }

    /// Returns the start in milliseconds since the epoch (big-endian u64), followed by the name.
    pub(crate) fn encode(&self) -> Bytes {
        let started = self.started.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        [&started.to_be_bytes(), self.name.as_bytes()].concat().into()
    }
}

/// Returns the current members, including this node.
pub(crate) fn running_processes(cluster: &Cluster) -> Vec<ProcessId> {
    cluster.peers().iter().map(ProcessId::of).collect()
}

/// Returns the participant that follows this node in the cyclic order of names. It holds the node's backups.
pub(crate) fn successor(cluster: &Cluster) -> Option<ProcessId> {
    let own_name = cluster.node_name();
    let members = cluster.peers();

    let participants = members.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
    participants.min_by_key(|peer| (peer.name.as_str() < own_name, &peer.name)).map(ProcessId::of)
}
