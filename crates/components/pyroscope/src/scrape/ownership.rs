//! Target ownership: which targets this node shares with the cluster, and which of them it owns.

use std::collections::HashMap;
use std::future::pending;
use std::mem::discriminant;
use std::sync::Arc;

use cluster::ownership::KeySpec;
use cluster::slots::SlotClock;
use cluster::{ClaimEvent, Claims, Clock, Cluster, Lease};
use component::{Clustering, Setup, Sharing, may_be_own_host};
use net::InternalAddress;

use super::spec::ScrapeSpec;

/// Tracks the targets that this node owns.
pub(super) struct TargetOwnership {
    setup: Setup,
    cluster: Option<Cluster>,
    /// The address at which each node reaches its own process.
    internal_address: Option<Arc<InternalAddress>>,
    sharing: Sharing,
    /// For the targets that stay on this node.
    local: Claims,
    /// For the other targets, unless this node works alone.
    shared: Option<Claims>,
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
        Self {
            setup: setup.clone(),
            local: standalone_claims(cluster.as_ref()),
            cluster,
            internal_address: setup.services().get::<InternalAddress>(),
            sharing: Sharing::Alone,
            shared: None,
            leases: HashMap::new(),
        }
    }

    /// Applies the `clustering` block and the current footprint. Returns `true` if the sharing mode changed;
    /// all leases are then dropped without stop events.
    pub fn configure(&mut self, clustering: Option<&Clustering>) -> bool {
        let Some(cluster) = &self.cluster else { return false };
        let sharing = Sharing::new(clustering, &self.setup, cluster.is_on_one_host());

        let is_changed = discriminant(&sharing) != discriminant(&self.sharing);
        if is_changed {
            self.local = standalone_claims(Some(cluster));
            self.shared = (sharing != Sharing::Alone).then(|| cluster.claims(self.setup.id()));
            self.leases.clear();
        }
        self.sharing = sharing;
        is_changed
    }

    /// Returns the key of the target with these profiles. `identity` is the hash of its labels.
    pub fn key(&self, identity: u64, profiles: &[ScrapeSpec]) -> u64 {
        match self.sharing {
            Sharing::Group(group) if profiles.iter().all(|profile| self.is_shared(profile)) => {
                group.key([identity].into_iter().chain(profiles.iter().map(|profile| profile.id)))
            }
            _ => identity,
        }
    }

    fn is_shared(&self, profile: &ScrapeSpec) -> bool {
        match self.sharing {
            Sharing::Alone => false,
            Sharing::All => true,
            Sharing::Group(_) => {
                let address = profile.url.authority().map_or("", |authority| authority.as_str());
                let is_own_process = self.internal_address.as_ref().is_some_and(|own| own.name == address);
                let is_on_one_host = self.cluster.as_ref().is_some_and(Cluster::is_on_one_host);

                !is_own_process && (is_on_one_host || !may_be_own_host(address))
            }
        }
    }

    /// Sets the targets, each as its key and one of its profiles.
    pub fn set_targets<'a>(&self, targets: impl Iterator<Item = (u64, &'a ScrapeSpec)>) {
        let (mut local, mut shared) = (Vec::new(), Vec::new());
        for (key, profile) in targets {
            let keys = if self.is_shared(profile) { &mut shared } else { &mut local };
            keys.push(key_spec(key, profile));
        }

        self.local.set_keys(local);
        if let Some(claims) = &self.shared {
            claims.allow_different_keys(self.sharing.is_grouped());
            claims.set_keys(shared);
        }
    }

    /// Returns whether this node still owns a shared target or is handing one over.
    pub async fn holds_any(&self) -> bool {
        match self.cluster.as_ref().filter(|_| self.shared.is_some()) {
            Some(cluster) => cluster.holds_any(self.setup.id()).await,
            None => false,
        }
    }

    /// Waits for the next ownership change. Returns `None` once the node has left its cluster. Cancel-safe.
    pub async fn next_event(&mut self) -> Option<ClaimEvent> {
        let shared = async {
            match &mut self.shared {
                Some(claims) => claims.next_event().await,
                None => pending().await,
            }
        };
        tokio::select! {
            event = self.local.next_event() => event,
            event = shared => event,
        }
    }

    pub fn add_lease(&mut self, key: u64, lease: Lease) {
        self.leases.insert(key, lease);
    }

    pub fn remove_lease(&mut self, key: u64) {
        self.leases.remove(&key);
    }

    /// Returns the schedule of a target's profile, or `None` if this node does not own the target.
    pub fn schedule(&self, key: u64, profile: &ScrapeSpec) -> Option<Schedule> {
        let lease = self.leases.get(&key)?.clone();
        let slots = self.local.slots(key_spec(key, profile));
        Some(Schedule { lease, slots, clock: self.local.clock().clone() })
    }
}

fn key_spec(key: u64, profile: &ScrapeSpec) -> KeySpec {
    KeySpec { key, interval_ms: profile.interval.as_millis() as u64 }
}

/// Returns claims under which this node owns every target. They have the same slots as the cluster's.
fn standalone_claims(cluster: Option<&Cluster>) -> Claims {
    match cluster {
        Some(cluster) => Claims::standalone_with(cluster.name(), cluster.clock().clone()),
        None => Claims::standalone(""),
    }
}
