//! Watches monitors and converts them to jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::select_all;
use kubernetes::{AnyView as _, Query, View, WatchStatus, Watches};

use super::job::{Job, JobBuilder};
use super::secrets::ObjectRef;
use super::{Arguments, MonitorKind, unread};

/// The error suffix for a monitor that an edit made invalid.
const KEEPS_PREVIOUS_SUFFIX: &str = "; the previous configuration stays in effect until the next restart";

pub(super) struct Monitors<K> {
    views: Vec<View<K>>,
    /// By namespace and name.
    parsed_monitors: BTreeMap<Box<str>, ParsedMonitor<K>>,
}

/// A parsed monitor.
pub(super) struct ParsedMonitor<K> {
    pub monitor: Arc<K>,
    /// The jobs by name. A job that has become invalid keeps its last valid configuration.
    pub jobs: BTreeMap<String, Arc<Job>>,
    /// The monitor's errors.
    pub errors: Vec<String>,
    /// Whether a secret was still loading, so that the errors may be temporary.
    pub awaits_secrets: bool,
    /// The Secrets and ConfigMaps that it refers to, and the generation at which they were read.
    references: Vec<ObjectRef>,
    generation: u64,
    /// The number of jobs that it defines, including invalid ones.
    job_count: usize,
}

impl<K: MonitorKind> Monitors<K> {
    pub fn new(arguments: &Arguments) -> Self {
        let all = [String::new()];
        let namespaces = if arguments.namespaces.is_empty() { &all[..] } else { &arguments.namespaces };
        let access = arguments.client.access();
        let view = |namespace: &String| {
            let labels = arguments.selector.text();
            let query = Query { namespace: namespace.clone(), labels, fields: String::new() };
            Watches::shared().view(&access, query)
        };
        Self { views: namespaces.iter().map(view).collect(), parsed_monitors: BTreeMap::new() }
    }

    /// Takes over the monitors parsed with the previous arguments, so that invalid jobs keep their last valid
    /// configuration.
    pub fn inherit(&mut self, previous: Self) {
        self.parsed_monitors = previous.parsed_monitors;
    }

    /// Whether every watch has synced or failed.
    pub fn is_synced(&self) -> bool {
        self.views.iter().all(|view| view.is_complete() || view.last_error().is_some())
    }

    /// Parses the changed monitors, or all monitors if requested.
    pub fn parse(&mut self, builder: &JobBuilder<'_>, reparse_all: bool) {
        let generation = builder.secrets.generation();
        let mut previous = std::mem::take(&mut self.parsed_monitors);
        let monitors: Vec<_> = self.views.iter().map(View::objects).collect();
        for (key, monitor) in monitors.iter().flat_map(|monitors| monitors.iter()) {
            let cached = previous.remove(key);
            let is_unchanged = |cached: &ParsedMonitor<K>| {
                let is_fresh = cached.references.is_empty() || cached.generation == generation;
                !reparse_all && is_fresh && Arc::ptr_eq(&cached.monitor, &monitor)
            };
            let parsed = match cached {
                Some(cached) if is_unchanged(&cached) => cached,
                cached => {
                    // A monitor's secrets may have been edited just before the monitor.
                    let edited = cached.as_ref().filter(|cached| !Arc::ptr_eq(&cached.monitor, &monitor));
                    builder.secrets.expire(edited.iter().flat_map(|cached| &cached.references));
                    ParsedMonitor::new(&monitor, builder, cached)
                }
            };
            self.parsed_monitors.insert(key.into(), parsed);
        }
        // Keep monitors whose watch is temporarily unavailable.
        previous.retain(|_, cached| self.is_watch_pending(cached.monitor.namespaced_name().0));
        self.parsed_monitors.extend(previous);
    }

    /// Whether a watch of the namespace has neither synced nor failed permanently.
    fn is_watch_pending(&self, namespace: &str) -> bool {
        let is_final = |view: &View<K>| {
            let status = view.last_error().and_then(|(_, rejection)| rejection.status);
            view.is_complete() || matches!(status, Some(401 | 403 | 404))
        };
        let mut views =
            self.views.iter().filter(|view| view.namespace().is_empty() || view.namespace() == namespace);
        views.any(|view| !is_final(view))
    }

    pub fn iter(&self) -> impl Iterator<Item = &ParsedMonitor<K>> {
        self.parsed_monitors.values()
    }

    pub fn get(&self, namespace: &str, name: &str) -> Option<&K> {
        self.parsed_monitors.get(&kubernetes::object::key(namespace, name)).map(|parsed| &*parsed.monitor)
    }

    /// The Secrets and ConfigMaps that are in use.
    pub fn references(&self) -> impl Iterator<Item = &ObjectRef> {
        self.iter().flat_map(|parsed| &parsed.references)
    }

    pub fn watch_statuses(&mut self) -> Vec<WatchStatus> {
        self.views.iter_mut().map(|view| view.take_status()).collect()
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        select_all(self.views.iter_mut().map(|view| Box::pin(view.changed()))).await;
    }
}

impl<K: MonitorKind> ParsedMonitor<K> {
    /// Parses a monitor. Invalid jobs fall back to their previous configuration.
    fn new(monitor: &Arc<K>, builder: &JobBuilder<'_>, previous: Option<Self>) -> Self {
        let generation = builder.secrets.generation();
        let (mut job_count, mut previous) =
            previous.map(|previous| (previous.job_count, previous.jobs)).unwrap_or_default();
        let (mut jobs, mut errors) = (BTreeMap::new(), Vec::new());
        match monitor.jobs(builder) {
            Ok(built_jobs) => {
                // Jobs are named by index, so removing one changes the identity of those after it.
                if built_jobs.len() != job_count {
                    previous.clear();
                }
                job_count = built_jobs.len();
                for (name, job) in built_jobs {
                    let last_valid = previous.remove(&name);
                    let job = match job {
                        Ok(job) => Some(Arc::new(job)),
                        Err(error) => {
                            let suffix = if last_valid.is_some() { KEEPS_PREVIOUS_SUFFIX } else { "" };
                            errors.push(format!("{name}: {error}{suffix}"));
                            last_valid
                        }
                    };
                    if let Some(job) = job {
                        jobs.insert(name, job);
                    }
                }
            }
            Err(error) => {
                errors.push(if previous.is_empty() { error } else { error + KEEPS_PREVIOUS_SUFFIX });
                jobs = previous;
            }
        }
        errors.extend(unread::warnings(monitor.spec(), K::FIELDS, builder.options));

        let references = builder.secrets.take_requested();
        let awaits_secrets = builder.secrets.take_incomplete();
        Self { monitor: monitor.clone(), jobs, errors, awaits_secrets, references, generation, job_count }
    }
}
