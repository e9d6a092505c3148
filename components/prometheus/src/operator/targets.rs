//! Discovers the targets of the objects that monitors select. All monitors share one watch per kind, or one
//! per used namespace if cluster-wide access is forbidden.

use std::collections::BTreeSet;
use std::marker::PhantomData;

use futures_util::future::select_all;
use kubernetes::WatchStatus;
use kubernetes::target::{FindTargets, Selection, wait_for_change};
use model::Labels;

use super::job::ObjectSelection;
use super::{Arguments, MonitorKind};

pub(super) struct MonitorTargets<K> {
    options: Arguments,
    /// Discovery without and with node labels. Each is `None` until a monitor needs it.
    finders: [Option<Discovery>; 2],
    kind: PhantomData<fn() -> K>,
}

struct Discovery {
    finder: Box<dyn FindTargets>,
    /// The watched namespaces, or `None` for all.
    namespaces: Option<BTreeSet<String>>,
    is_complete: bool,
}

impl<K: MonitorKind> MonitorTargets<K> {
    pub fn new(options: &Arguments) -> Self {
        Self { options: options.clone(), finders: [None, None], kind: PhantomData }
    }

    /// Updates the watches to cover these selections.
    pub fn watch<'a>(&mut self, selections: impl Iterator<Item = &'a ObjectSelection>) {
        let mut required_namespaces: [Option<BTreeSet<String>>; 2] = [None, None];
        for selection in selections {
            let required_namespaces =
                required_namespaces[usize::from(selection.attach_node_labels)].get_or_insert_default();
            required_namespaces.insert(selection.monitor_namespace.clone());
            required_namespaces.extend(selection.namespaces.iter().cloned());
        }
        for (index, namespaces) in required_namespaces.into_iter().enumerate() {
            let Some(namespaces) = namespaces else {
                self.finders[index] = None;
                continue;
            };
            let has_nodes = index == 1;
            let discovery = self.finders[index]
                .get_or_insert_with(|| Discovery::new::<K>(&self.options, None, has_nodes));
            let is_namespaced = discovery.namespaces.is_some();
            let lacks_cluster_access = !is_namespaced && !discovery.is_complete && discovery.is_forbidden();
            // Use one watch per namespace, so that a forbidden namespace does not affect other monitors.
            if lacks_cluster_access || (is_namespaced && discovery.namespaces.as_ref() != Some(&namespaces)) {
                *discovery = Discovery::new::<K>(&self.options, Some(namespaces), has_nodes);
            }
        }
    }

    /// Recomputes the targets of changed objects.
    pub fn refresh(&mut self) {
        for discovery in self.finders.iter_mut().flatten() {
            discovery.is_complete = discovery.finder.refresh();
        }
    }

    /// Returns an error for a monitor that selects all namespaces while cluster-wide access is forbidden.
    pub fn access_error(&self, selection: &ObjectSelection) -> Option<String> {
        let discovery = self.finders[usize::from(selection.attach_node_labels)].as_ref()?;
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
        self.finders.iter().flatten().flat_map(|discovery| discovery.finder.warnings()).collect()
    }

    /// Returns a selection's targets grouped by object, or `None` during the initial sync.
    pub fn targets_for(&self, selection: &ObjectSelection) -> Option<Vec<&[Labels]>> {
        let discovery = self.finders[usize::from(selection.attach_node_labels)]
            .as_ref()
            .filter(|discovery| discovery.is_complete)?;
        let all = [String::new()];
        let namespaces = if selection.namespaces.is_empty() { &all[..] } else { &selection.namespaces };
        let empty = model::labels::Pairs::default();
        let groups = namespaces.iter().flat_map(|namespace| discovery.finder.groups(namespace));
        let matching = groups.filter(|group| {
            let labels = group.selector_meta.map_or(&empty, |meta| &meta.labels);
            selection.selector.iter().all(|requirement| requirement.matches(labels))
        });
        Some(matching.map(|group| group.targets).collect())
    }

    /// Whether all targets are known.
    pub fn is_complete(&self) -> bool {
        self.finders.iter().flatten().all(|discovery| discovery.is_complete)
    }

    /// Returns the watches' status and events since the last call.
    pub fn watch_statuses(&mut self) -> Vec<WatchStatus> {
        let finders = self.finders.iter_mut().flatten();
        finders.flat_map(|discovery| discovery.finder.watches()).map(|watch| watch.take_status()).collect()
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        let changes: Vec<_> = self
            .finders
            .iter_mut()
            .flatten()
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
        has_nodes: bool,
    ) -> Self {
        let selection = Selection {
            namespaces: namespaces.iter().flatten().cloned().collect(),
            nodes: has_nodes,
            ..Selection::default()
        };
        Self {
            finder: K::target_finder(&options.client.access(), options, selection),
            namespaces,
            is_complete: false,
        }
    }

    fn is_forbidden(&mut self) -> bool {
        let statuses = self.finder.watches().into_iter().map(|watch| watch.take_status());
        statuses
            .into_iter()
            .any(|status| status.last_error.is_some_and(|(_, rejection)| rejection.status == Some(403)))
    }
}
