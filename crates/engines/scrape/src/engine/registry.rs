//! The registry of targets behind `/api/v1/targets`. Each scraping component registers itself, and the API
//! reads from it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::engine::inspection::JobInspector;
use crate::engine::{AdmissionStore, DroppedTarget, TargetList};
use crate::target::Target;
use crate::target::continuation::{EndedTarget, ScrapedSeries};
use key_map::KeyMap;
use model::Labels;
use parking_lot::RwLock;

/// The targets of one scraping component.
#[derive(Clone, Debug, Default)]
pub struct PoolTargets {
    /// The component's ID.
    pub pool: String,
    /// Whether the targets are distributed over the nodes of a cluster.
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

/// The part of a component's targets that causes load on this node.
pub struct LocalTargets {
    /// See [`PoolTargets::is_shared`].
    pub is_shared: bool,
    /// The number of all targets, including those that other nodes own.
    pub known: usize,
    /// At least the targets that this node scrapes or is handing over.
    pub targets: Vec<Arc<Target>>,
}

/// The keys of all targets of a component.
#[derive(Clone, Default)]
pub struct TargetKeys {
    /// See [`PoolTargets::is_shared`].
    pub is_shared: bool,
    /// The scrape interval of each key, in milliseconds.
    pub keys: KeyMap<u64>,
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

    /// Removes the keys that only components without clustering scrape.
    pub fn remove_unshared(&self, keys: &mut Vec<u64>) {
        let sources: Vec<_> = self.sources.read().values().cloned().collect();
        let all_keys = sources.iter().map(|source| source.keys());
        let (shared, unshared): (Vec<_>, Vec<_>) = all_keys.partition(|component| component.is_shared);

        keys.retain(|key| !has_key(&unshared, *key) || has_key(&shared, *key));
    }

    /// Returns the IDs of the components that have a target with this key, on any node.
    #[must_use]
    pub fn ids_with_key(&self, key: u64) -> Vec<String> {
        let mut sources = self.sources.read().clone();

        sources.retain(|_, source| source.keys().keys.get(key).is_some());
        sources.into_keys().collect()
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

fn has_key(components: &[TargetKeys], key: u64) -> bool {
    components.iter().any(|component| component.keys.get(key).is_some())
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
