//! Discovers the targets of the objects that monitors select. All monitors share one watch per kind, or one
//! per used namespace if cluster-wide access is forbidden.

use std::collections::BTreeSet;
use std::marker::PhantomData;

use futures_util::future::select_all;
use kubernetes::News;
use kubernetes::target::{Find, Wanted, any_change};
use model::Labels;

use super::job::Chosen;
use super::{Arguments, Kind};

pub(super) struct Targets<K> {
    options: Arguments,
    /// Discovery without and with node labels. Each is `None` until a monitor needs it.
    finders: [Option<Finding>; 2],
    kind: PhantomData<fn() -> K>,
}

struct Finding {
    finder: Box<dyn Find>,
    /// The watched namespaces, or `None` for all.
    namespaces: Option<BTreeSet<String>>,
    is_complete: bool,
}

impl<K: Kind> Targets<K> {
    pub fn new(options: &Arguments) -> Self {
        Self { options: options.clone(), finders: [None, None], kind: PhantomData }
    }

    /// Updates the watches to cover these selections.
    pub fn watch<'a>(&mut self, chosen: impl Iterator<Item = &'a Chosen>) {
        let mut wanted: [Option<BTreeSet<String>>; 2] = [None, None];
        for chosen in chosen {
            let wanted = wanted[usize::from(chosen.has_nodes)].get_or_insert_default();
            wanted.insert(chosen.home.clone());
            wanted.extend(chosen.namespaces.iter().cloned());
        }
        for (at, namespaces) in wanted.into_iter().enumerate() {
            let Some(namespaces) = namespaces else {
                self.finders[at] = None;
                continue;
            };
            let has_nodes = at == 1;
            let finding =
                self.finders[at].get_or_insert_with(|| Finding::new::<K>(&self.options, None, has_nodes));
            let is_narrow = finding.namespaces.is_some();
            let may_not_see_all = !is_narrow && !finding.is_complete && finding.is_forbidden();
            // Use one watch per namespace, so that a forbidden namespace does not affect other monitors.
            if may_not_see_all || (is_narrow && finding.namespaces.as_ref() != Some(&namespaces)) {
                *finding = Finding::new::<K>(&self.options, Some(namespaces), has_nodes);
            }
        }
    }

    /// Recomputes the targets of changed objects.
    pub fn refresh(&mut self) {
        for finding in self.finders.iter_mut().flatten() {
            finding.is_complete = finding.finder.refresh();
        }
    }

    /// Returns an error for a monitor that selects all namespaces while cluster-wide access is forbidden.
    pub fn unseen(&self, chosen: &Chosen) -> Option<String> {
        let finding = self.finders[usize::from(chosen.has_nodes)].as_ref()?;
        let seen = finding.namespaces.as_ref().filter(|_| chosen.namespaces.is_empty())?;
        let seen: Vec<&str> = seen.iter().map(String::as_str).collect();
        Some(format!(
            "the service account cannot access all namespaces, so only {} are watched",
            seen.join(", ")
        ))
    }

    /// Returns warnings about the watched objects.
    pub fn remarks(&self) -> Vec<String> {
        self.finders.iter().flatten().flat_map(|finding| finding.finder.remarks()).collect()
    }

    /// Returns a selection's targets grouped by object, or `None` during the initial sync.
    pub fn of(&self, chosen: &Chosen) -> Option<Vec<&[Labels]>> {
        let finding =
            self.finders[usize::from(chosen.has_nodes)].as_ref().filter(|finding| finding.is_complete)?;
        let all = [String::new()];
        let namespaces = if chosen.namespaces.is_empty() { &all[..] } else { &chosen.namespaces };
        let empty = model::labels::Pairs::default();
        let groups = namespaces.iter().flat_map(|namespace| finding.finder.groups(namespace));
        let fitting = groups.filter(|group| {
            let labels = group.chosen.map_or(&empty, |meta| &meta.labels);
            chosen.selector.iter().all(|requirement| requirement.fits(labels))
        });
        Some(fitting.map(|group| group.targets).collect())
    }

    /// Whether all targets are known.
    pub fn are_complete(&self) -> bool {
        self.finders.iter().flatten().all(|finding| finding.is_complete)
    }

    /// Returns the watches' status and events since the last call.
    pub fn news(&mut self) -> Vec<News> {
        let finders = self.finders.iter_mut().flatten();
        finders.flat_map(|finding| finding.finder.watched()).map(|watched| watched.news()).collect()
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        let waiting: Vec<_> = self
            .finders
            .iter_mut()
            .flatten()
            .map(|finding| Box::pin(any_change(&mut *finding.finder)))
            .collect();
        if waiting.is_empty() {
            std::future::pending::<()>().await;
        }
        select_all(waiting).await;
    }
}

impl Finding {
    fn new<K: Kind>(options: &Arguments, namespaces: Option<BTreeSet<String>>, has_nodes: bool) -> Self {
        let wanted = Wanted {
            namespaces: namespaces.iter().flatten().cloned().collect(),
            nodes: has_nodes,
            ..Wanted::default()
        };
        Self { finder: K::finder(&options.client.access(), options, wanted), namespaces, is_complete: false }
    }

    fn is_forbidden(&mut self) -> bool {
        let news = self.finder.watched().into_iter().map(|watched| watched.news());
        news.into_iter().any(|news| news.trouble.is_some_and(|(_, refusal)| refusal.status == Some(403)))
    }
}
