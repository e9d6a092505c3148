//! Discovers the targets of the objects that monitors select. All monitors share one watch per kind, or one
//! per used namespace if cluster-wide access is forbidden.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;

use futures_util::future::select_all;
use kubernetes::object::Meta;
use kubernetes::target::{FindTargets, Selection, Subset, wait_for_change};
use kubernetes::{WatchStatus, shortage_message};
use model::LabelsList;
use model::labels::Pairs;

use super::job::{ObjectSelection, WatchSet};
use super::{Arguments, MonitorKind};

pub(super) struct MonitorTargets<K> {
    options: Arguments,
    /// One for each set of watches that a monitor needs.
    finders: BTreeMap<WatchSet, Discovery>,
    kind: PhantomData<fn() -> K>,
}

struct Discovery {
    finder: Box<dyn FindTargets>,
    /// The watched namespaces, or `None` for all.
    namespaces: Option<BTreeSet<String>>,
    is_complete: bool,
    /// By name. Empty unless the discovery is complete.
    jobs: BTreeMap<String, JobTargets>,
}

/// The objects that one job selects.
struct JobTargets {
    selection: ObjectSelection,
    /// One per selected namespace.
    subsets: Vec<Subset>,
    targets: LabelsList,
}

impl JobTargets {
    fn new(selection: &ObjectSelection) -> Self {
        let subsets = match &selection.namespaces[..] {
            [] => vec![Subset::new("")],
            namespaces => namespaces.iter().map(|namespace| Subset::new(namespace)).collect(),
        };
        Self { selection: selection.clone(), subsets, targets: LabelsList::default() }
    }

    fn refresh(&mut self, finder: &dyn FindTargets) {
        let no_labels = Pairs::default();
        let matches = |meta: Option<&Meta>| {
            let labels = meta.map_or(&no_labels, |meta| &meta.labels);
            self.selection.selector.iter().all(|requirement| requirement.matches(labels))
        };

        let lists: Vec<_> = self.subsets.iter_mut().map(|subset| finder.select(subset, &matches)).collect();
        self.targets = LabelsList::concat(&lists);
    }
}

impl<K: MonitorKind> MonitorTargets<K> {
    pub fn new(options: &Arguments) -> Self {
        Self { options: options.clone(), finders: BTreeMap::new(), kind: PhantomData }
    }

    /// Applies new arguments. Targets are kept if possible, because a second copy may not fit into memory.
    pub fn update(&mut self, options: &Arguments) {
        let has_same_access = options.client.access() == self.options.client.access();

        // A discovery that was limited to namespaces tries cluster-wide access again.
        self.finders.retain(|_, discovery| has_same_access && discovery.namespaces.is_none());
        self.options = options.clone();
    }

    /// Updates the watches to cover these selections.
    fn watch<'a>(&mut self, selections: impl Iterator<Item = &'a ObjectSelection>) {
        let mut required: BTreeMap<WatchSet, BTreeSet<String>> = BTreeMap::new();
        for selection in selections {
            let namespaces = required.entry(selection.watches).or_default();
            namespaces.insert(selection.monitor_namespace.clone());
            namespaces.extend(selection.namespaces.iter().cloned());
        }
        self.finders.retain(|watches, _| required.contains_key(watches));

        for (watches, namespaces) in required {
            let discovery = self
                .finders
                .entry(watches)
                .or_insert_with(|| Discovery::new::<K>(&self.options, None, watches));
            let is_namespaced = discovery.namespaces.is_some();
            let lacks_cluster_access = !is_namespaced && !discovery.is_complete && discovery.is_forbidden();
            // Use one watch per namespace, so that a forbidden namespace does not affect other monitors.
            if lacks_cluster_access || (is_namespaced && discovery.namespaces.as_ref() != Some(&namespaces)) {
                *discovery = Discovery::new::<K>(&self.options, Some(namespaces), watches);
            }
        }
    }

    /// Recomputes the targets of changed objects, and those of the jobs with these names and selections.
    pub fn refresh<'a>(&mut self, jobs: impl Iterator<Item = (&'a String, &'a ObjectSelection)>) {
        let jobs: Vec<_> = jobs.collect();
        self.watch(jobs.iter().map(|(_, selection)| *selection));

        for (watches, discovery) in &mut self.finders {
            discovery.refresh(jobs.iter().copied().filter(|(_, job)| job.watches == *watches));
        }
    }

    /// Returns an error for a monitor that selects all namespaces while cluster-wide access is forbidden.
    pub fn access_error(&self, selection: &ObjectSelection) -> Option<String> {
        let discovery = self.finders.get(&selection.watches)?;
        if !selection.namespaces.is_empty() {
            return None;
        }
        let watched_namespaces = discovery.namespaces.as_ref()?;
        let watched_namespaces: Vec<&str> = watched_namespaces.iter().map(String::as_str).collect();
        Some(format!(
            "the service account cannot access all namespaces, so only {} are watched",
            watched_namespaces.join(", ")
        ))
    }

    /// Returns warnings about the watched objects.
    pub fn warnings(&self) -> Vec<String> {
        self.finders.values().flat_map(|discovery| discovery.finder.warnings()).collect()
    }

    /// Returns the targets of a job, or `None` during the initial sync and while none fit into memory.
    pub fn targets_of(&self, job: &str) -> Option<LabelsList> {
        let job = self.finders.values().find_map(|discovery| discovery.jobs.get(job))?;
        (!job.subsets.iter().all(Subset::is_rejected)).then(|| job.targets.clone())
    }

    /// Describes the jobs whose targets do not all fit into memory, if there are any.
    pub fn shortage(&self) -> Option<String> {
        let jobs = self.finders.values().flat_map(|discovery| &discovery.jobs);
        describe_shortage(jobs.map(|(name, job)| (job.subsets.iter().map(Subset::missing_bytes).sum(), name)))
    }

    /// Whether all targets are known.
    pub fn is_complete(&self) -> bool {
        self.finders.values().all(|discovery| discovery.is_complete)
    }

    /// Returns the watches' status and events since the last call.
    pub fn watch_statuses(&mut self) -> Vec<WatchStatus> {
        let finders = self.finders.values_mut();
        finders.flat_map(|discovery| discovery.finder.watches()).map(|watch| watch.take_status()).collect()
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        let changes: Vec<_> = self
            .finders
            .values_mut()
            .map(|discovery| Box::pin(wait_for_change(&mut *discovery.finder)))
            .collect();
        if changes.is_empty() {
            std::future::pending::<()>().await;
        }
        select_all(changes).await;
    }
}

impl Discovery {
    fn new<K: MonitorKind>(
        options: &Arguments,
        namespaces: Option<BTreeSet<String>>,
        watches: WatchSet,
    ) -> Self {
        let selection = Selection {
            namespaces: namespaces.iter().flatten().cloned().collect(),
            nodes: watches.has_nodes,
            ..Selection::default()
        };
        Self {
            finder: K::target_finder(&options.client.access(), watches.role, selection),
            namespaces,
            is_complete: false,
            jobs: BTreeMap::new(),
        }
    }

    fn refresh<'a>(&mut self, jobs: impl Iterator<Item = (&'a String, &'a ObjectSelection)>) {
        let mut previous = std::mem::take(&mut self.jobs);
        self.is_complete = self.finder.refresh();
        if !self.is_complete {
            return;
        }

        for (name, selection) in jobs {
            let unchanged = previous.remove(name).filter(|job| job.selection == *selection);
            let mut job = unchanged.unwrap_or_else(|| JobTargets::new(selection));

            job.refresh(&*self.finder);
            self.jobs.insert(name.clone(), job);
        }
    }

    fn is_forbidden(&mut self) -> bool {
        let statuses = self.finder.watches().into_iter().map(|watch| watch.take_status());
        statuses
            .into_iter()
            .any(|status| status.last_error.is_some_and(|(_, rejection)| rejection.status == Some(403)))
    }
}

/// Describes the bytes that are missing for the targets of the named jobs, unless there are none.
pub(super) fn describe_shortage<'a>(
    missing: impl Iterator<Item = (usize, &'a String)> + Clone,
) -> Option<String> {
    let (_, largest) = missing.clone().max().filter(|(bytes, _)| *bytes > 0)?;
    let total = missing.map(|(bytes, _)| bytes).sum();

    Some(shortage_message(&format!("new targets, such as those of {largest}"), total))
}
