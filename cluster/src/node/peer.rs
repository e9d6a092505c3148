//! The public types that describe nodes and the result of leaving.

use std::{
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use crate::auth::KeyIds;
use crate::membership::{Backlogs, Record, State};
use crate::placement::Version;

/// A node as exposed in the API and the UI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub name: String,
    /// Its advertised address.
    pub addr: SocketAddr,
    /// Whether it is this node.
    pub is_self: bool,
    /// Its role in the cluster.
    pub state: State,
    /// Its program's version.
    pub version: String,
    /// The hash of its configuration, or empty if it has not published one.
    pub config_hash: String,
    /// Likewise, including its modules.
    pub full_config_hash: String,
    /// Whether it considers the cluster to have reached its minimum size.
    pub ready: bool,
    /// When its process started, by its own clock.
    pub started: SystemTime,
    /// The version of the placement table that it uses.
    pub placement: Version,
    /// The total weight of its keys: work per minute, in the units of its components. A few seconds old.
    pub load: u64,
    /// Its zone, or empty if none is configured.
    pub zone: String,
    /// The number of keys that it has discovered in all domains, held or not. `None` if its record lacks it.
    pub keys: Option<u64>,
    /// How many of those keys are targets, as opposed to partitions and leader keys.
    pub target_keys: Option<u64>,
    /// Whether its keys have differed from this node's for longer than discovery lag explains, despite the
    /// same configuration.
    pub keys_differ: bool,
    /// Milliseconds by which its clock is ahead of this node's, once that was measured; `None` for this node.
    pub clock_ahead_ms: Option<i64>,
    /// Its queues that are behind.
    pub backlogs: Backlogs,
    /// Its cluster keys, if it has any.
    pub key_ids: Option<KeyIds>,
}

/// This node's observations of a peer, in addition to the peer's own record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerObservations {
    pub(super) keys_differ: bool,
    pub(super) clock_ahead_ms: Option<i64>,
}

impl Peer {
    /// Describes this node.
    pub(super) fn local(record: &Record) -> Self {
        Self { is_self: true, ..Self::from_record(record, PeerObservations::default()) }
    }

    /// Describes another node.
    pub(super) fn from_record(record: &Record, observations: PeerObservations) -> Self {
        Self {
            name: record.identity.name.to_string(),
            addr: record.identity.addr,
            is_self: false,
            state: record.state,
            version: record.version.clone(),
            config_hash: record.config_hash.clone(),
            full_config_hash: record.full_config_hash.clone(),
            ready: record.ready,
            started: UNIX_EPOCH + Duration::from_millis(record.identity.generation),
            placement: record.placement,
            load: record.load,
            zone: record.zone.clone(),
            keys: record.keys(),
            target_keys: record.target_keys(),
            keys_differ: observations.keys_differ,
            clock_ahead_ms: observations.clock_ahead_ms,
            backlogs: record.backlogs.clone(),
            key_ids: record.key_ids,
        }
    }
}

/// The result of leaving the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaveReport {
    /// Whether every key that another node could take over was handed over.
    pub drained: bool,
    /// The number of keys still held at the end. A lone node still holds all its keys.
    pub keys_left: usize,
}
