//! Decides which logs this node follows in a cluster. Each log is a cluster key, and only the holder of its
//! lease forwards lines.
//!
//! Without a `clustering` block, the cluster key also covers the sharing group and the log's labels. Nodes
//! then exchange positions by that key, because a line that went elsewhere must not be skipped.

use std::collections::HashMap;
use std::future::pending;

use cluster::ownership::KeySpec;
use cluster::slots::{SlotClock, SlotNumber};
use cluster::{ClaimEvent, Claims, Clock, Cluster, KeyKind, Lease, StartEvent, StopEvent};
use component::{Clustering, Setup, Sharing};
use xxhash_rust::xxh3::xxh3_64;

use super::handover::HANDOVER_ACK_TIMEOUT;
use super::{Cursor, LogTarget};

const SLOT_MS: u64 = 5_000;
/// The maximum number of positions that wait for the discovery of their log, which takes about 5 MB. Most
/// belong to other groups by then, so all are removed. Those of active logs are reported again.
const MAX_EARLY_POSITIONS: usize = 50_000;

/// This node's share of the logs.
pub(super) struct LogOwnership {
    cluster: Option<Cluster>,
    /// Only while the logs are shared.
    claims: Option<Claims>,
    sharing: Sharing,
    /// The key of each log, by its cluster key.
    keys: HashMap<u64, String>,
    /// The inverse of `keys`.
    cluster_keys: HashMap<String, u64>,
    /// Positions from peers, for cluster keys that this node has not discovered.
    early_positions: HashMap<u64, Cursor>,
    /// The log, its lease and its first slot on this node.
    leases: HashMap<u64, (String, Lease, SlotNumber)>,
}

/// The permission to forward the lines of a log.
pub(super) struct ForwardPermit {
    lease: Lease,
    first_slot: SlotNumber,
    clock: Clock,
    slots: SlotClock,
}

impl ForwardPermit {
    pub fn is_granted(&self) -> bool {
        let now = self.clock.now().wall_ms;
        // The current slot, not the next one.
        let slot = self.slots.next_after(now).previous();
        // The previous owner has stopped, so the lease suffices. A short-lived pod may be deleted before
        // the first slot begins.
        if slot < self.first_slot { self.lease.is_held() } else { self.lease.begin_shared(slot) }
    }
}

const fn key_spec(key: u64) -> KeySpec {
    KeySpec { key, interval_ms: SLOT_MS }
}

fn cluster_key<L>(sharing: Sharing, log: &LogTarget<L>) -> u64 {
    let source = xxh3_64(log.key.as_bytes());
    let Sharing::Group(group) = sharing else { return source };

    // Discovered metadata, such as a pod's readiness, changes often and does not depend on the node.
    let streams = log.streams.iter().map(|labels| labels.stable_hash_of(|name| !name.starts_with("__meta_")));
    group.key([source].into_iter().chain(streams))
}

impl LogOwnership {
    pub fn new(setup: &Setup) -> Self {
        let cluster = setup.services().get::<Cluster>().map(|cluster| (*cluster).clone());
        Self {
            cluster,
            claims: None,
            sharing: Sharing::Alone,
            keys: HashMap::new(),
            cluster_keys: HashMap::new(),
            early_positions: HashMap::new(),
            leases: HashMap::new(),
        }
    }

    /// Sets the discovered logs, and applies the `clustering` block and the current footprint.
    pub fn set_logs<L>(&mut self, logs: &[LogTarget<L>], clustering: Option<&Clustering>, setup: &Setup) {
        let Some(cluster) = &self.cluster else { return };
        self.sharing = Sharing::new(clustering, setup, cluster.is_on_one_host());
        if self.sharing == Sharing::Alone {
            *self = Self::new(setup);
            return;
        }

        self.keys = logs.iter().map(|log| (cluster_key(self.sharing, log), log.key.clone())).collect();
        self.cluster_keys = self.keys.iter().map(|(cluster_key, key)| (key.clone(), *cluster_key)).collect();

        let claims = self.claims.get_or_insert_with(|| cluster.claims(setup.id()));
        claims.set_kind(KeyKind::LogTarget);
        claims.allow_different_keys(self.sharing.is_grouped());
        claims.extend_handovers(HANDOVER_ACK_TIMEOUT);
        claims.set_keys(self.keys.keys().copied().map(key_spec).collect());
    }

    /// Returns the cluster, while the logs are shared with it.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref().filter(|_| self.claims.is_some())
    }

    /// Whether this node follows a log.
    pub fn is_owned(&self, key: &str) -> bool {
        self.claims.is_none() || self.cluster_key(key).is_some_and(|key| self.leases.contains_key(&key))
    }

    /// Returns the cluster key of a log, while it is discovered and shared.
    pub fn cluster_key(&self, key: &str) -> Option<u64> {
        self.cluster_keys.get(key).copied()
    }

    /// Returns the cluster key of each log, if the nodes exchange positions by those.
    pub fn grouped_keys(&self) -> Option<&HashMap<String, u64>> {
        self.sharing.is_grouped().then_some(&self.cluster_keys)
    }

    /// Returns the key of the log whose position a peer has reported under `name`. If this node lacks that
    /// log, the position is kept until it is discovered.
    pub fn match_position(&mut self, name: String, cursor: &Cursor) -> Option<String> {
        if !self.sharing.is_grouped() {
            return Some(name);
        }

        let cluster_key: u64 = name.parse().ok()?;
        if let Some(key) = self.keys.get(&cluster_key) {
            return Some(key.clone());
        }

        if self.early_positions.len() >= MAX_EARLY_POSITIONS {
            self.early_positions.clear();
        }
        if self.early_positions.get(&cluster_key).is_none_or(|known| cursor.is_after(known)) {
            self.early_positions.insert(cluster_key, cursor.clone());
        }
        None
    }

    /// Returns the positions that peers had reported before this node discovered their logs.
    pub fn take_early_positions(&mut self) -> Vec<(String, Cursor)> {
        let early = |(cluster_key, key): (&u64, &String)| {
            self.early_positions.remove(cluster_key).map(|cursor| (key.clone(), cursor))
        };
        self.keys.iter().filter_map(early).collect()
    }

    /// Waits for the next ownership change. Cancel-safe.
    pub async fn next_event(&mut self) -> ClaimEvent {
        match &mut self.claims {
            Some(claims) => match claims.next_event().await {
                Some(event) => event,
                None => pending().await, // the node has left
            },
            None => pending().await,
        }
    }

    /// Records a new lease, and returns the key of its log.
    pub fn acquire(&mut self, start: &StartEvent) -> Option<String> {
        let key = self.keys.get(&start.key)?.clone();
        self.leases.insert(start.key, (key.clone(), start.lease.clone(), start.first_slot));
        Some(key)
    }

    /// Removes a lease, and returns the key of its log unless that has another cluster key by now.
    pub fn release(&mut self, stop: &StopEvent) -> Option<String> {
        let (key, ..) = self.leases.remove(&stop.key)?;
        self.cluster_key(&key).is_none_or(|current| current == stop.key).then_some(key)
    }

    pub fn permit(&self, key: &str) -> Option<ForwardPermit> {
        let claims = self.claims.as_ref()?;
        let key = self.cluster_key(key)?;
        let (_, lease, first_slot) = self.leases.get(&key)?.clone();
        Some(ForwardPermit {
            lease,
            first_slot,
            clock: claims.clock().clone(),
            slots: claims.slots(key_spec(key)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_owner_forwards_lines_before_its_first_slot() {
        // The clock stands still, so the first slot never begins.
        tokio::time::pause();
        let clock = Clock::virtual_from(std::time::Duration::from_secs(1000));
        let mut claims = Claims::standalone_with("logs", clock.clone());
        claims.set_keys(vec![key_spec(1)]);
        let Some(ClaimEvent::Start(start)) = claims.next_event().await else { panic!("no start event") };
        let slots = claims.slots(key_spec(1));
        let permit = ForwardPermit { lease: start.lease, first_slot: start.first_slot, clock, slots };
        assert!(permit.is_granted());
        claims.set_keys(Vec::new());
        assert!(matches!(claims.next_event().await, Some(ClaimEvent::Stop(_))));
        assert!(!permit.is_granted());
    }
}
