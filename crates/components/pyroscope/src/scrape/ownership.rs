//! Target ownership: this node scrapes either all targets or its share of the cluster's.

use std::collections::HashMap;

use cluster::ownership::KeySpec;
use cluster::slots::SlotClock;
use cluster::{ClaimEvent, Claims, Clock, Cluster, Lease};
use component::Setup;

/// Tracks the targets that this node owns.
pub(super) struct TargetOwnership {
    cluster: Option<Cluster>,
    id: String,
    claims: Claims,
    /// Whether the targets are distributed over the cluster.
    is_shared: bool,
    leases: HashMap<u64, Lease>,
}

/// The lease and timing of a target on this node.
pub(super) struct Schedule {
    pub lease: Lease,
    pub slots: SlotClock,
    pub clock: Clock,
}

impl TargetOwnership {
    pub fn new(setup: &Setup) -> Self {
        let cluster = setup.services().get::<Cluster>().as_deref().cloned();
        let claims = standalone_claims(cluster.as_ref());
        Self { cluster, id: setup.id().to_owned(), claims, is_shared: false, leases: HashMap::new() }
    }

    /// Sets the targets and whether they are shared with other nodes. Returns `true` if the sharing mode
    /// changed; all leases are then dropped without stop events.
    pub fn set(&mut self, is_shared: bool, keys: Vec<KeySpec>) -> bool {
        let cluster = self.cluster.as_ref().filter(|_| is_shared);
        let is_changed = cluster.is_some() != self.is_shared;
        if is_changed {
            self.is_shared = cluster.is_some();
            self.claims = match cluster {
                Some(cluster) => cluster.claims(&self.id),
                None => standalone_claims(self.cluster.as_ref()),
            };
            self.leases.clear();
        }
        self.claims.set_keys(keys);
        is_changed
    }

    /// Returns whether the targets are shared with other nodes.
    pub const fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Returns whether this node still owns a target or is handing one over.
    pub async fn holds_any(&self) -> bool {
        match self.cluster.as_ref().filter(|_| self.is_shared) {
            Some(cluster) => cluster.holds_any(&self.id).await,
            None => false,
        }
    }

    /// Waits for the next ownership change. Returns `None` once the node has left its cluster. Cancel-safe.
    pub async fn next_event(&mut self) -> Option<ClaimEvent> {
        self.claims.next_event().await
    }

    pub fn add_lease(&mut self, key: u64, lease: Lease) {
        self.leases.insert(key, lease);
    }

    pub fn remove_lease(&mut self, key: u64) {
        self.leases.remove(&key);
    }

    /// Returns a target's schedule, or `None` if this node does not own it.
    pub fn schedule(&self, spec: KeySpec) -> Option<Schedule> {
        let lease = self.leases.get(&spec.key)?.clone();
        Some(Schedule { lease, slots: self.claims.slots(spec), clock: self.claims.clock().clone() })
    }
}

/// Returns claims under which this node owns every target.
fn standalone_claims(cluster: Option<&Cluster>) -> Claims {
    Claims::standalone(cluster.map_or("", |cluster| cluster.name()))
}
