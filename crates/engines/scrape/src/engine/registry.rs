//! The registry of targets behind `/api/v1/targets`. Each scraping component registers itself, and the API
//! reads from it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::engine::inspection::JobInspector;
use crate::engine::{AdmissionStore, DroppedTarget, KeyIndex, TargetList};
use crate::target::Target;
use crate::target::continuation::{EndedTarget, ScrapedSeries};
use key_map::KeyMap;
use model::Labels;
use parking_lot::RwLock;
use sharding::placement::domain_without_rank;

/// The targets of one scraping component.
#[derive(Clone, Debug, Default)]
pub struct PoolTargets {
    /// The component's ID.
    pub pool: String,
    /// Whether the targets are distributed over the nodes of a cluster, except for [local](Target::is_local)
    /// ones.
    pub is_shared: bool,
    /// All targets that this node knows, including those that other nodes own.
    pub known: TargetList,
    /// At least the targets that this node scrapes or is handing over, in key order.
    pub targets: Arc<[Arc<Target>]>,
    /// The first 1,000 discovered targets that no node scrapes, with the reasons.
    pub dropped: Arc<[DroppedTarget]>,
    /// The total number of dropped targets.
    pub dropped_count: usize,
}

impl PoolTargets {
    /// Returns whether the cluster decides which node scrapes a target of this pool.
    #[must_use]
    pub fn shares(&self, target: &Target) -> bool {
        self.is_shared && !target.is_local()
    }
}

/// The part of a component's targets that causes load on this node.
pub struct LocalTargets {
    /// See [`PoolTargets::is_shared`].
    pub is_shared: bool,
    /// The number of all targets, including those that other nodes own. Local targets of a shared pool do not
    /// count.
    pub known: usize,
    /// At least the targets that this node scrapes or is handing over.
    pub targets: Vec<Arc<Target>>,
}

/// The keys of all targets of a component.
#[derive(Clone, Default)]
pub struct TargetKeys {
    /// See [`PoolTargets::is_shared`].
    pub is_shared: bool,
    /// The scrape interval of each key, in milliseconds. If `is_shared` is set, it excludes local targets.
    pub keys: KeyMap<u64>,
    /// The local keys and the sources.
    pub index: KeyIndex,
}

impl TargetKeys {
    /// Returns the keys that this node scrapes without a claim. They equal their sources.
    #[must_use]
    pub fn unshared(&self) -> &KeyMap<u64> {
        if self.is_shared { self.index.local() } else { &self.keys }
    }

    fn shares_source(&self, source: u64) -> bool {
        self.unshared().get(source).is_none() && self.index.keys_with_source(source) > 0
    }
}

/// Provides the targets of a component.
pub trait TargetSource: Send + Sync {
    /// All targets.
    fn targets(&self) -> PoolTargets;
    /// Returns the number of targets that this node scrapes, and the number that it knows.
    fn counts(&self) -> (usize, usize);

    /// The targets of this node. An implementation need not visit those of other nodes.
    fn local_targets(&self) -> LocalTargets {
        let PoolTargets { is_shared, known, targets, .. } = self.targets();
        LocalTargets { is_shared, known: known.len(), targets: targets.to_vec() }
    }

    /// The keys of all targets.
    fn keys(&self) -> TargetKeys {
        TargetKeys::default()
    }

    /// Returns an inspector for the component's job.
    fn inspector(&self) -> Option<JobInspector> {
        None
    }

    /// Pairs the fingerprint of each receiver with each target that has the labels of `target`.
    fn receivers_of(&self, target: &EndedTarget<'_>) -> Vec<(u64, Arc<Target>)> {
        let _ = target;
        Vec::new()
    }
}

/// All scraping components of the process. Clones share the same registry.
#[derive(Clone, Default)]
pub struct TargetRegistry {
    sources: Arc<RwLock<BTreeMap<String, Arc<dyn TargetSource>>>>,
    /// These outlive the registration of their components.
    admission_stores: Arc<RwLock<Vec<Weak<AdmissionStore>>>>,
}

impl TargetRegistry {
    /// Registers a component until the returned guard is dropped.
    #[must_use]
    pub fn register(&self, id: &str, source: Arc<dyn TargetSource>) -> Registration {
        self.sources.write().insert(id.to_owned(), source.clone());
        Registration { registry: self.clone(), id: id.to_owned(), source }
    }

    /// Includes a store in [`TargetRegistry::predecessor_records`] for as long as it exists.
    pub fn add_admissions(&self, store: &Arc<AdmissionStore>) {
        let mut stores = self.admission_stores.write();

        stores.retain(|store| store.strong_count() > 0);
        stores.push(Arc::downgrade(store));
    }

    /// Returns the admissions that any job has, or recently had, for the target with this ID. Each is an
    /// input of [`AdmissionStore::restore`], and applies only if the target has no admissions of its own.
    #[must_use]
    pub fn predecessor_records(&self, target: u64) -> Vec<Vec<u8>> {
        let stores: Vec<_> = self.admission_stores.read().iter().filter_map(Weak::upgrade).collect();
        stores.iter().filter_map(|store| store.predecessor_record(target)).collect()
    }

    /// The targets of every component, by its ID.
    #[must_use]
    pub fn pools(&self) -> Vec<PoolTargets> {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        sources.iter().map(|source| source.targets()).collect()
    }

    /// The targets of this node in every component.
    #[must_use]
    pub fn local_targets(&self) -> Vec<LocalTargets> {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        sources.iter().map(|source| source.local_targets()).collect()
    }

    /// Returns [`PoolTargets::is_shared`] for the component with this ID.
    #[must_use]
    pub fn is_shared(&self, id: &str) -> bool {
        let source = self.sources.read().get(id).cloned();
        source.is_some_and(|source| source.keys().is_shared)
    }

    /// Returns the targets and the inspector of the component with this ID.
    #[must_use]
    pub fn inspect(&self, id: &str) -> Option<(LocalTargets, JobInspector)> {
        let source = self.sources.read().get(id).cloned()?;
        Some((source.local_targets(), source.inspector()?))
    }

    /// Removes the sources that this node scrapes only without a claim.
    pub fn remove_unshared(&self, keys: &mut Vec<u64>) {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        let components: Vec<TargetKeys> = sources.iter().map(|source| source.keys()).collect();

        keys.retain(|key| {
            components.iter().all(|component| component.unshared().get(*key).is_none())
                || components.iter().any(|component| component.shares_source(*key))
        });
    }

    /// Returns the number of keys whose targets have this [source](Target::source), in all components. Each
    /// moves between nodes on its own.
    #[must_use]
    pub fn keys_with_source(&self, source: u64) -> usize {
        let components = self.sources.read().clone();

        // Further replicas of a component have the same keys.
        let first_replicas = components.iter().filter(|(id, _)| domain_without_rank(id) == id.as_str());
        first_replicas.map(|(_, component)| component.keys().index.keys_with_source(source)).sum()
    }

    /// Returns [`TargetSource::receivers_of`] for all components.
    #[must_use]
    pub fn receivers_of(&self, target: &EndedTarget<'_>) -> Vec<(u64, Arc<Target>)> {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        sources.iter().flat_map(|source| source.receivers_of(target)).collect()
    }

    /// Returns the series that this node scrapes from the targets with these labels and keys.
    #[must_use]
    pub fn scraped_series(&self, labels: &Labels, keys: impl IntoIterator<Item = u64>) -> ScrapedSeries {
        let mut series = ScrapedSeries::default();
        for key in keys {
            let routes = self.receivers_of(&EndedTarget { key, labels, url: None });
            series.add_local(routes.iter().map(|(_, target)| target).filter(|target| target.key == key));
        }
        series
    }

    /// Returns the number of targets that each component knows, by its ID.
    #[must_use]
    pub fn known_counts(&self) -> Vec<(String, usize)> {
        let sources = self.sources.read().clone();
        let first_replicas = sources.into_iter().filter(|(id, _)| domain_without_rank(id) == id.as_str());
        first_replicas.map(|(id, source)| (id, source.counts().1)).collect()
    }

    /// Returns the number of targets that this node scrapes, and the number that it knows.
    #[must_use]
    pub fn counts(&self) -> (usize, usize) {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        let mut total_owned = 0;
        let mut total_discovered = 0;
        for source in &sources {
            let (owned, discovered) = source.counts();
            total_owned += owned;
            total_discovered += discovered;
        }
        (total_owned, total_discovered)
    }
}

/// A guard that unregisters a component on drop.
pub struct Registration {
    registry: TargetRegistry,
    id: String,
    source: Arc<dyn TargetSource>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut sources = self.registry.sources.write();
        // A replacement with the same ID may already be registered.
        if sources.get(&self.id).is_some_and(|current| Arc::ptr_eq(current, &self.source)) {
            sources.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct MockSource(usize);

    impl TargetSource for MockSource {
        fn targets(&self) -> PoolTargets {
            PoolTargets::default()
        }

        fn counts(&self) -> (usize, usize) {
            (1, self.0)
        }
    }

    #[test]
    fn dropping_old_guard_keeps_replacement_registered() {
        let registry = TargetRegistry::default();
        let old = registry.register("a", Arc::new(MockSource(2)));
        let _new = registry.register("a", Arc::new(MockSource(3)));
        let _other = registry.register("b", Arc::new(MockSource(4)));
        drop(old);
        assert_eq!(registry.counts(), (2, 7));
        assert_eq!(registry.pools().len(), 2);
    }
}
