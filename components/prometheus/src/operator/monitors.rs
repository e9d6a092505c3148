//! Watches monitors and converts them to jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::select_all;
use kubernetes::{News, Query, View, Watched as _, Watches};

use super::job::{Job, Workshop};
use super::secrets::Reference;
use super::{Arguments, Kind};

/// The error suffix for a monitor that an edit made invalid.
const STAYS: &str = "; the previous configuration stays in effect until the next restart";

pub(super) struct Monitors<K> {
    views: Vec<View<K>>,
    /// By namespace and name.
    known: BTreeMap<Box<str>, Understood<K>>,
}

/// A parsed monitor.
pub(super) struct Understood<K> {
    pub monitor: Arc<K>,
    /// The jobs by name. A job that has become invalid keeps its last valid configuration.
    pub jobs: BTreeMap<String, Arc<Job>>,
    /// The monitor's errors.
    pub errors: Vec<String>,
    /// The Secrets and ConfigMaps that it refers to, and the generation at which they were read.
    references: Vec<Reference>,
    generation: u64,
    /// The number of jobs that it defines, including invalid ones.
    wanted: usize,
}

impl<K: Kind> Monitors<K> {
    pub fn new(arguments: &Arguments) -> Self {
        let all = [String::new()];
        let namespaces = if arguments.namespaces.is_empty() { &all[..] } else { &arguments.namespaces };
        let access = arguments.client.access();
        let view = |namespace: &String| {
            let labels = arguments.selector.text();
            let query = Query { namespace: namespace.clone(), labels, fields: String::new() };
            Watches::shared().view(&access, query)
        };
        Self { views: namespaces.iter().map(view).collect(), known: BTreeMap::new() }
    }

    /// Takes over the monitors parsed with the previous arguments, so that invalid jobs keep their last valid
    /// configuration.
    pub fn inherit(&mut self, before: Self) {
        self.known = before.known;
    }

    /// Whether every watch has synced or failed.
    pub fn are_known(&self) -> bool {
        self.views.iter().all(|view| view.is_complete() || view.trouble().is_some())
    }

    /// Parses the changed monitors, or all monitors if requested.
    pub fn read(&mut self, workshop: &Workshop<'_>, is_anew: bool) {
        let generation = workshop.secrets.generation();
        let mut before = std::mem::take(&mut self.known);
        let monitors: Vec<_> = self.views.iter().map(View::objects).collect();
        for (key, monitor) in monitors.iter().flat_map(|monitors| monitors.iter()) {
            let known = before.remove(key);
            let is_same = |known: &Understood<K>| {
                let is_fresh = known.references.is_empty() || known.generation == generation;
                !is_anew && is_fresh && Arc::ptr_eq(&known.monitor, &monitor)
            };
            let understood = match known {
                Some(known) if is_same(&known) => known,
                known => {
                    // A monitor's secrets may have been edited just before the monitor.
                    let edited = known.as_ref().filter(|known| !Arc::ptr_eq(&known.monitor, &monitor));
                    workshop.secrets.expire(edited.iter().flat_map(|known| &known.references));
                    Understood::new(&monitor, workshop, known)
                }
            };
            self.known.insert(key.into(), understood);
        }
        // Keep monitors whose watch is temporarily unavailable.
        before.retain(|_, known| self.is_unseen(known.monitor.place().0));
        self.known.extend(before);
    }

    /// Whether a watch of the namespace has neither synced nor failed permanently.
    fn is_unseen(&self, namespace: &str) -> bool {
        let is_final = |view: &View<K>| {
            let refused = view.trouble().and_then(|(_, refusal)| refusal.status);
            view.is_complete() || matches!(refused, Some(401 | 403 | 404))
        };
        let mut views =
            self.views.iter().filter(|view| view.namespace().is_empty() || view.namespace() == namespace);
        views.any(|view| !is_final(view))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Understood<K>> {
        self.known.values()
    }

    /// The Secrets and ConfigMaps that are in use.
    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        self.iter().flat_map(|understood| &understood.references)
    }

    pub fn news(&mut self) -> Vec<News> {
        self.views.iter_mut().map(|view| view.news()).collect()
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        select_all(self.views.iter_mut().map(|view| Box::pin(view.changed()))).await;
    }
}

impl<K: Kind> Understood<K> {
    /// Parses a monitor. Invalid jobs fall back to their previous configuration.
    fn new(monitor: &Arc<K>, workshop: &Workshop<'_>, before: Option<Self>) -> Self {
        let generation = workshop.secrets.generation();
        let (mut wanted, mut before) = before.map(|before| (before.wanted, before.jobs)).unwrap_or_default();
        let (mut jobs, mut errors) = (BTreeMap::new(), Vec::new());
        match monitor.jobs(workshop) {
            Ok(read) => {
                // Jobs are named by index, so removing one changes the identity of those after it.
                if read.len() != wanted {
                    before.clear();
                }
                wanted = read.len();
                for (name, job) in read {
                    let last = before.remove(&name);
                    let job = job.map(Arc::new).or_else(|error| {
                        let stays = if last.is_some() { STAYS } else { "" };
                        errors.push(format!("{name}: {error}{stays}"));
                        last.ok_or(())
                    });
                    jobs.extend(job.ok().map(|job| (name, job)));
                }
            }
            Err(error) => {
                errors.push(if before.is_empty() { error } else { error + STAYS });
                jobs = before;
            }
        }
        let references = workshop.secrets.take_asked();
        Self { monitor: monitor.clone(), jobs, errors, references, generation, wanted }
    }
}
