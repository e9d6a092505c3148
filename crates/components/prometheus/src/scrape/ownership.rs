//! Adapts the cluster's leases and slots to the scrape engine, to decide which targets this node scrapes and
//! when.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::slots::SlotNumber;
use cluster::{ClaimKey, Clock, Cluster, Handover, Lease};
use key_map::{KeyMap, PackedMap};
use model::Labels;
use model::flow::{Consume, Downstream as _, Samples};
use model::source_state::SourceId;
use parking_lot::{Mutex, RwLock};
use scrape::{
    EndedTarget, Engine, KeyAlias, KeyHint, PendingAdmissions, SeriesQuery, Slots, StatelessTarget, Target,
};

use super::admissions::ReplicaLimits;
use super::continuation::{self, Continuations};
use super::identity::{ReplicaClaims, ReplicaKeys};
use crate::admissions::Fetcher;
use crate::downstream_state;

/// The name of this node, as a service. It also exists without a cluster.
#[derive(Clone, Debug)]
pub struct NodeName(pub String);

/// This node's share of the targets.
pub(super) struct TargetShare {
    cluster: Option<Cluster>,
    node_name: Option<Arc<NodeName>>,
    keys: Option<Arc<ReplicaKeys>>,
    continuations: Option<Continuations>,
    limits: Option<ReplicaLimits>,
    /// `None` outside a cluster.
    pub(super) fetcher: Option<Fetcher>,
    clock: Clock,
    /// By key, each with the source of the key's batches.
    leases: RwLock<PackedMap<u64, (Lease, u64)>>,
    /// Whether this node scrapes only targets with a lease, rather than all.
    assigned: AtomicBool,
}

impl TargetShare {
    /// Creates a share without leases.
    pub(super) fn new(cluster: Option<Cluster>) -> Self {
        let clock = cluster.as_ref().map_or_else(Clock::system, |cluster| cluster.clock().clone());
        Self {
            fetcher: cluster.clone().map(Fetcher::new),
            cluster,
            node_name: None,
            keys: None,
            continuations: None,
            limits: None,
            clock,
            leases: RwLock::default(),
            assigned: AtomicBool::new(false),
        }
    }

    /// Sets the name from which the schedule of unshared targets is derived.
    pub(super) fn with_node_name(self, node_name: Option<Arc<NodeName>>) -> Self {
        Self { node_name, ..self }
    }

    /// Connects the share to the node's claim directory.
    pub(super) fn with_keys(self, keys: Option<ReplicaKeys>) -> Self {
        Self { keys: keys.map(Arc::new), ..self }
    }

    /// Connects the share to the other scraping components of the process and of the cluster.
    pub(super) fn with_continuations(self, continuations: Option<Continuations>) -> Self {
        if let Some((cluster, continuations)) = self.cluster.as_ref().zip(continuations.as_ref()) {
            continuation::respond_to_series_requests(cluster, continuations.registry.clone());
        }
        Self { continuations, ..self }
    }

    /// Connects the share to the limits whose admitted series it fetches.
    pub(super) fn with_limits(self, limits: ReplicaLimits) -> Self {
        Self { limits: Some(limits), ..self }
    }

    /// The claims for the targets of `engine`; `None` outside a cluster.
    pub(super) fn claims(self: &Arc<Self>, engine: &Arc<Engine>) -> Option<ReplicaClaims> {
        Some(ReplicaClaims::new(self.keys.clone()?, engine.clone(), self.clone()))
    }

    /// Sets whether this node scrapes only targets with a lease.
    pub(super) fn set_assigned(&self, assigned: bool) {
        self.assigned.store(assigned, Ordering::Release);
    }

    /// Whether this node scrapes only targets with a lease.
    pub(super) fn is_assigned(&self) -> bool {
        self.assigned.load(Ordering::Acquire)
    }

    pub(super) fn insert_lease(&self, key: u64, lease: Lease, source: u64) {
        self.leases.write().insert(key, (lease, source));
    }

    /// Returns the source of the key's batches, if it had a lease.
    pub(super) fn remove_lease(&self, key: u64) -> Option<u64> {
        self.leases.write().remove(&key).map(|(_, source)| source)
    }

    pub(super) fn clear_leases(&self) {
        self.leases.write().clear();
    }

    fn cluster_name(&self) -> &str {
        self.cluster.as_ref().map_or("", |cluster| cluster.name())
    }

    /// Whether this node holds any lease.
    pub(super) fn holds_any(&self) -> bool {
        !self.leases.read().is_empty()
    }
}

impl Slots for TargetShare {
    fn phase_ms(&self, key: ClaimKey, interval_ms: u64) -> u64 {
        if !self.is_assigned() {
            return self.local_phase_ms(key, interval_ms);
        }
        cluster::slots::phase(self.cluster_name(), key, interval_ms)
    }

    fn local_phase_ms(&self, key: ClaimKey, interval_ms: u64) -> u64 {
        // The agents of a fleet have equal keys for their local targets, and must not all write at once.
        let name = self.node_name.as_ref().map_or(self.cluster_name(), |node_name| &node_name.0);
        cluster::slots::phase(name, key, interval_ms)
    }

    fn aliases(&self, hints: &KeyMap<KeyHint>) -> KeyMap<KeyAlias> {
        self.keys.as_ref().map(|keys| keys.assign(self.is_assigned().then_some(hints))).unwrap_or_default()
    }

    fn begin(&self, ClaimKey(key): ClaimKey, slot: SlotNumber) -> bool {
        match self.leases.read().get(&key) {
            // Several targets may share a key.
            Some((lease, _)) => lease.begin_shared(slot),
            // The engine may call this once more before it learns that a lease was lost.
            None => !self.assigned.load(Ordering::Acquire),
        }
    }

    fn continuing_targets(&self, target: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        self.continuations.as_ref().map(|continuations| continuations.of(target)).unwrap_or_default()
    }

    fn query_series(&self, labels: &Labels, keys: BTreeSet<u64>) -> Option<SeriesQuery> {
        Some(Box::pin(continuation::query_series(self.cluster.clone()?, labels.clone(), keys)))
    }

    fn fetch_predecessor(&self, successor: StatelessTarget) {
        if let Some((limits, fetcher)) = self.limits.as_ref().zip(self.fetcher.as_ref()) {
            limits.fetch_predecessor(fetcher, successor);
        }
    }

    fn pending_admissions(&self, source: u64) -> Option<PendingAdmissions> {
        Some(Box::pin(self.fetcher.as_ref()?.pending(source)?))
    }

    fn network_state(&self, start: tokio::time::Instant, end: tokio::time::Instant) -> scrape::NetworkState {
        // No other node takes over targets that are not shared, so their failures are always written.
        let cluster = self.cluster.as_ref().filter(|_| self.is_assigned());
        match cluster.map(|cluster| cluster.connectivity(start, end)) {
            None | Some(cluster::Connectivity::Confirmed) => scrape::NetworkState::Working,
            Some(cluster::Connectivity::Unconfirmed) => scrape::NetworkState::Unconfirmed,
            Some(cluster::Connectivity::Isolated) => scrape::NetworkState::Isolated,
            Some(cluster::Connectivity::Rejoined) => scrape::NetworkState::Restored,
        }
    }
}

impl scrape::Clock for TargetShare {
    fn now_ms(&self) -> i64 {
        i64::try_from(self.clock.now().wall_ms).unwrap_or(i64::MAX)
    }
}

/// Returns a function that reports the cost of the owned targets by key. A target whose last scrape failed
/// keeps its previous cost, since it is expected to recover.
pub(super) fn weigher(engine: Arc<Engine>) -> impl Fn() -> Vec<(ClaimKey, u64)> + Send + Sync + 'static {
    let previous: Mutex<HashMap<ClaimKey, u64>> = Mutex::default();
    move || {
        let mut weights: HashMap<ClaimKey, u64> = HashMap::new();
        let mut previous = previous.lock();
        for (key, load) in engine.loads() {
            if let Some(load) = load.or_else(|| previous.get(&key).copied()) {
                *weights.entry(key).or_default() += load;
            }
        }
        previous.clone_from(&weights);
        weights.into_iter().collect()
    }
}

/// Hands a key's targets over to their next owner. Waits for scrapes in progress, flushes their samples, and
/// passes on the live series, so that the next owner can mark those that disappear as stale. The state of
/// downstream components moves with them.
///
/// The release is requested immediately, which orders it before later engine commands. The future only waits
/// for it.
pub(super) fn hand_over(
    engine: &Engine,
    sink: Arc<dyn Consume<Samples>>,
    key: u64,
    source: SourceId,
    handover: Handover,
) -> impl Future<Output = ()> + use<> {
    handover.extend(engine.longest_timeout());
    let releasing = engine.release(key, cluster::ownership::MAX_STATE_BYTES);
    async move {
        let released = releasing.await;
        sink.flush_all(());
        if released.is_interrupted {
            handover.repeat_last_slot();
        }
        match downstream_state::export(&*sink, source, released.state) {
            Some(state) => handover.with_state(state),
            None => drop(handover),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_name_changes_only_the_schedule_of_unshared_targets() {
        let phase = |name: &str, is_assigned: bool| {
            let share = TargetShare::new(None).with_node_name(Some(Arc::new(NodeName(name.to_owned()))));
            share.set_assigned(is_assigned);
            share.phase_ms(ClaimKey(1), 60_000)
        };

        assert_ne!(phase("a", false), phase("b", false));
        assert_eq!(phase("a", true), phase("b", true));
    }

    #[test]
    fn unleased_target_is_scraped_only_without_clustering() {
        let share = TargetShare::new(None);
        assert!(share.begin(ClaimKey(1), SlotNumber(1)));
        share.set_assigned(true);
        assert!(!share.begin(ClaimKey(1), SlotNumber(2)), "a target without a lease must not be scraped");
    }
}
