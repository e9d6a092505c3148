//! The identity of a node and the record that it publishes.

use std::{fmt, net::SocketAddr, sync::Arc};

use super::{Backlogs, Side};
use crate::auth::KeyIds;
use crate::ownership::KeysDigest;
use crate::placement::Version as Placement;
use crate::quorum::PartitionPolicy;

/// The maximum length of a node name in bytes.
pub const MAX_NAME_BYTES: usize = 128;

/// The identity of a process: a node name, and the fields that distinguish processes with that name.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Identity {
    /// The node's name, unique in the cluster.
    pub(crate) name: Arc<str>,
    /// Increases with every start under this name. It is the start time in milliseconds since the epoch or,
    /// if the clock went back, one more than the generation that peers remember.
    pub(crate) generation: u64,
    /// The advertised address.
    pub(crate) addr: SocketAddr,
}

impl Identity {
    /// Returns whether this process opens the stream to `other`. The younger process does, so that a new node
    /// dials at its own pace instead of being dialled by all peers at once.
    pub(crate) fn dials(&self, other: &Self) -> bool {
        (self.generation, &self.name) > (other.generation, &other.name)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}#{}", self.name, self.addr, self.generation)
    }
}

/// A node's role in the cluster. The names are Alloy's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum State {
    /// The node owns no keys, because it is starting or was rejected.
    Viewer,
    /// The node owns its share of the keys.
    Participant,
    /// The node is handing over its keys before it exits.
    Terminating,
}

impl State {
    /// All states, in the order in which a process goes through them.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Participant, Self::Terminating];

    /// The name in metrics, the API and gossip.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Participant => "participant",
            Self::Terminating => "terminating",
        }
    }

    pub(crate) fn number(self) -> u32 {
        self as u32
    }

    pub(crate) fn from_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.number() == number)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The progress of a starting process in finding its cluster. See `join`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Some join addresses are not accounted for.
    Searching,
    /// All join addresses are accounted for, and no running cluster was found.
    Bootstrapping,
    /// Part of a cluster that may work.
    Joined,
}

impl Phase {
    pub(crate) fn number(self) -> u32 {
        self as u32
    }

    pub(crate) fn from_number(number: u32) -> Option<Self> {
        [Self::Searching, Self::Bootstrapping, Self::Joined]
            .into_iter()
            .find(|phase| phase.number() == number)
    }
}

/// The state that a process publishes about itself. Only that process writes it, and `counter` orders its
/// versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) identity: Identity,
    pub(crate) state: State,
    pub(crate) phase: Phase,
    /// Whether the process has seen the cluster at its minimum size, or joined a cluster that has.
    pub(crate) ready: bool,
    /// Whether the process has left gracefully.
    pub(crate) left: bool,
    /// Grows with each change.
    pub(crate) counter: u64,
    pub(crate) version: String,
    pub(crate) config_hash: String,
    /// The hash of the configuration and its modules.
    pub(crate) full_config_hash: String,
    /// The version of the placement table in use.
    pub(crate) placement: Placement,
    /// The total weight of the held keys: work per minute, in the units of the components.
    pub(crate) load: u64,
    /// The zone, or empty if none is configured.
    pub(crate) zone: String,
    /// The digest of the discovered keys. `None` if it has not arrived or is malformed.
    pub(crate) targets: Option<KeysDigest>,
    /// How many of the discovered keys are not targets.
    pub(crate) internal_keys: u64,
    /// The number of further keys, which may differ between nodes and are therefore not in the digest.
    pub(crate) uncompared_keys: u64,
    pub(crate) policy: PartitionPolicy,
    pub(crate) backlogs: Backlogs,
    /// Whether the process has stalled so recently that it may well stall again.
    pub(crate) has_stalled: bool,
    pub(crate) side: Side,
    /// Whether its join addresses list no peer, so that it would start alone after losing its storage.
    pub(crate) is_seed: bool,
    /// Its cluster keys, if it has any.
    pub(crate) key_ids: Option<KeyIds>,
}

impl Record {
    /// Creates the record of a starting process.
    pub(crate) fn new(identity: Identity) -> Self {
        Self {
            identity,
            state: State::Viewer,
            phase: Phase::Searching,
            ready: false,
            left: false,
            counter: 0,
            version: String::new(),
            config_hash: String::new(),
            full_config_hash: String::new(),
            placement: Placement::default(),
            load: 0,
            zone: String::new(),
            targets: Some(KeysDigest::default()),
            internal_keys: 0,
            uncompared_keys: 0,
            has_stalled: false,
            side: Side::default(),
            is_seed: false,
            key_ids: None,
            policy: PartitionPolicy::default(),
            backlogs: Backlogs::default(),
        }
    }

    /// A participant of the first generation, at an address that follows from its name.
    #[cfg(test)]
    pub(crate) fn named(name: &str) -> Self {
        let [a, b, c, ..] = xxhash_rust::xxh3::xxh3_64(name.as_bytes()).to_le_bytes();
        let identity = Identity { name: name.into(), generation: 1, addr: ([127, a, b, c], 1).into() };
        Self {
            state: State::Participant,
            phase: Phase::Joined,
            ready: true,
            counter: 1,
            ..Self::new(identity)
        }
    }

    /// Returns the number of discovered keys.
    pub(crate) fn keys(&self) -> Option<u64> {
        self.targets.map(|digest| digest.count.saturating_add(self.uncompared_keys))
    }

    /// Returns the number of discovered keys that are targets.
    pub(crate) fn target_keys(&self) -> Option<u64> {
        self.keys().map(|keys| keys.saturating_sub(self.internal_keys))
    }

    /// Returns whether this record is newer than `other`, which has the same name.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        (self.identity.generation, self.counter) > (other.identity.generation, other.counter)
    }
}
