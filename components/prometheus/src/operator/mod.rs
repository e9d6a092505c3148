//! `prometheus.operator.*`: discovers Prometheus Operator monitors and their targets. Each endpoint of a
//! monitor runs as a separate `prometheus.scrape`.

mod arguments;
mod http;
mod job;
mod lists;
mod monitors;
mod pod_monitor;
mod probe;
mod rules;
mod running;
mod scrape_config;
mod secrets;
mod service_monitor;
mod spec;
mod targets;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cluster::{Cluster, DiscoveryStatus};
use component::{
    BuildError, Component, Context, Event, NoExports, Permission, Place, RunError, Services, Setup, Stop,
    Told,
};
use futures_util::future::join_all;
use kubernetes::object::Object;
use kubernetes::target::{Find, Wanted};
use kubernetes::{Access, Events, News};
use prometheus::IntGauge;
use syntax::{Block, Scope};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub use arguments::{Arguments, Defaults};
use job::{Job, Source, Workshop};
use lists::Lists;
use monitors::Monitors;
use running::Running;
use secrets::{BEING_READ, Secrets};
pub use spec::{PodMonitor, Probe, ScrapeConfig, ServiceMonitor};
use targets::Targets;

use crate::scrape;

/// The minimum interval between reconciliations, which batches changes.
const MIN_GAP: Duration = Duration::from_secs(5);
/// The minimum interval during an initial sync.
const MIN_GAP_AT_FIRST: Duration = Duration::from_millis(50);
/// How often the health of jobs and watches is checked.
const TICK: Duration = Duration::from_secs(10);

/// A job's name, with the job or its error.
pub type Named = (String, Result<Job, String>);

/// A kind of monitor.
pub trait Kind: Object {
    /// The component's name.
    const COMPONENT: &'static str;
    /// The API groups and plural names of the resources that provide targets.
    const TARGETS: &'static [(&'static str, &'static str)];
    /// Whether targets can have the labels of their nodes.
    const HAS_NODES: bool = false;

    /// Builds the monitor's jobs independently, so that an invalid job does not affect the others.
    fn jobs(&self, workshop: &Workshop<'_>) -> Result<Vec<Named>, String>;

    /// Whether monitors may refer to local files.
    fn may_name_files(_options: &Arguments) -> bool {
        false
    }

    /// Creates the target discovery for this kind.
    fn finder(access: &Access, options: &Arguments, wanted: Wanted) -> Box<dyn Find>;

    /// Namespace and name.
    fn place(&self) -> (&str, &str) {
        (&self.meta().namespace, &self.meta().name)
    }
}

/// A component for one kind of monitors.
pub struct Operator<K: Kind> {
    arguments: Arguments,
    template: scrape::Arguments,
    services: Services,
    monitors: Monitors<K>,
    targets: Targets<K>,
    lists: Lists,
    secrets: Secrets,
    jobs: BTreeMap<String, Running>,
    /// Removed jobs that are shutting down.
    removed: JoinSet<()>,
    /// The status of each monitor.
    read: Vec<MonitorInfo>,
    /// Whether all initial syncs have finished.
    is_settled: bool,
    /// Whether the arguments have changed, so that all monitors must be parsed again.
    is_changed: bool,
    /// Whether anything has changed since the last reconciliation, whose cost grows with the number of
    /// monitors and objects.
    has_news: bool,
    /// The errors that have been logged.
    logged: BTreeSet<(String, String, String)>,
    told: Told,
    /// The number of monitors with errors.
    broken: IntGauge,
    /// Keeps a starting node from being assigned targets until discovery is complete.
    discovery: Option<DiscoveryStatus>,
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// The monitors that were found.
    #[syntax(block)]
    crds: Vec<MonitorInfo>,
}

/// A monitor.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct MonitorInfo {
    namespace: String,
    name: String,
    /// Time of the last reconciliation.
    last_reconcile: String,
    /// The monitor's errors. Its valid endpoints are still scraped.
    reconcile_error: String,
    /// Number of targets.
    targets: usize,
}

impl<K: Kind> Component for Operator<K> {
    const NAME: &'static str = K::COMPONENT;
    type Arguments = Arguments;
    type Exports = NoExports;

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let places = match arguments.map(|arguments| &arguments.namespaces[..]) {
            None | Some([]) => vec![Place::Everywhere],
            Some(names) => names.iter().cloned().map(Place::Namespace).collect(),
        };
        let monitors =
            places.into_iter().map(|place| Permission::watch(K::RESOURCE.group, K::RESOURCE.plural, place));
        let role = arguments.map_or("", |arguments| &arguments.kubernetes_role);
        // If the role is known, only one of Endpoints and EndpointSlices is watched.
        let is_used = |plural: &str| {
            let is_other = plural == if role == "endpointslice" { "endpoints" } else { "endpointslices" };
            role.is_empty() || !is_other
        };
        let targets = K::TARGETS.iter().filter(|(_, plural)| is_used(plural));
        let targets = targets.map(|(group, plural)| Permission::watch(group, plural, Place::Everywhere));
        let held = ["configmaps", "secrets"]
            .map(|plural| Permission { verbs: &["get"], ..Permission::watch("", plural, Place::Everywhere) });
        let nodes = Permission {
            note: "only for monitors with attachMetadata.node",
            ..Permission::watch("", "nodes", Place::Everywhere)
        };
        monitors.chain(targets).chain(held).chain(K::HAS_NODES.then_some(nodes)).collect()
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let metrics = ::scrape::Metrics::register(setup.registry()).map_err(BuildError::new)?;
        let template =
            syntax::decode_str("targets = []\nforward_to = []", &Scope::new()).map_err(BuildError::new)?;
        let access = arguments.client.access();
        let operator = Self {
            monitors: Monitors::new(&arguments),
            targets: Targets::new(&arguments),
            lists: Lists::default(),
            secrets: Secrets::new(&access),
            template,
            services: setup.services().clone().with(metrics),
            jobs: BTreeMap::new(),
            removed: JoinSet::new(),
            read: Vec::new(),
            is_settled: false,
            is_changed: false,
            has_news: true,
            logged: BTreeSet::new(),
            told: Told::default(),
            discovery: setup.services().get::<Cluster>().map(|cluster| cluster.discovery_status(setup.id())),
            broken: setup
                .metrics()
                .gauge(
                    "collector_operator_broken_monitors",
                    "Number of monitors that could not be fully applied.",
                )
                .map_err(BuildError::new)?,
            arguments,
        };
        Ok((operator, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let stop = loop {
            let looked_at = Instant::now();
            self.reconcile(context.setup());
            match self.wait(&mut context, looked_at).await {
                None => {}
                Some(stop) => break stop,
            }
        };
        let jobs = std::mem::take(&mut self.jobs);
        join_all(jobs.into_values().map(|job| job.end(stop))).await;
        self.removed.join_all().await;
        Ok(())
    }
}

impl<K: Kind> Operator<K> {
    /// Waits until a reconciliation is due. Returns the stop event if one arrives.
    async fn wait(&mut self, context: &mut Context<Self>, looked_at: Instant) -> Option<Stop> {
        let tick = looked_at + TICK;
        let next = looked_at + if self.is_settled { MIN_GAP } else { MIN_GAP_AT_FIRST };
        loop {
            let changed = async {
                // Remember the change, because a debug request restarts this future.
                if !self.has_news {
                    tokio::select! {
                        () = self.monitors.changed() => {}
                        () = self.targets.changed() => {}
                        () = self.secrets.changed() => {}
                        () = self.lists.changed() => {}
                    }
                    self.has_news = true;
                }
                sleep_until(next).await;
            };
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        self.update(arguments);
                        return None;
                    }
                    Event::Debug(reply) => reply.send(&DebugInfo { crds: self.read.clone() }),
                    Event::Stop(stop) => return Some(stop),
                },
                () = changed => return None,
                () = sleep_until(tick) => return None,
            }
        }
    }

    fn update(&mut self, arguments: Arguments) {
        let access = arguments.client.access();
        if access != self.arguments.client.access() {
            self.secrets = Secrets::new(&access);
        }
        let known = std::mem::replace(&mut self.monitors, Monitors::new(&arguments));
        self.monitors.inherit(known);
        (self.is_changed, self.has_news) = (true, true);
        self.targets = Targets::new(&arguments);
        self.arguments = arguments;
    }

    /// Updates the jobs to match the monitors and discovered targets. A job that has become invalid keeps its
    /// previous configuration.
    fn reconcile(&mut self, setup: &Setup) {
        let news: Vec<News> = self.monitors.news().into_iter().chain(self.targets.news()).collect();
        while self.removed.try_join_next().is_some() {}
        // Reading the events has marked them as seen.
        self.has_news |=
            !self.is_settled || news.iter().any(|news| news.failures > 0 || news.events != Events::default());
        let is_known = self.monitors.are_known();
        if is_known {
            if std::mem::take(&mut self.has_news) {
                self.follow(setup);
            }
            self.secrets.retain(self.monitors.references());
        }
        self.is_settled = is_known && self.targets.are_complete() && !self.secrets.are_being_read();
        self.report(setup, &news, is_known);
    }

    fn follow(&mut self, setup: &Setup) {
        let workshop = Workshop {
            options: &self.arguments,
            template: &self.template,
            secrets: &self.secrets,
            may_name_files: K::may_name_files(&self.arguments),
        };
        self.monitors.read(&workshop, std::mem::take(&mut self.is_changed));
        let jobs = || self.monitors.iter().flat_map(|understood| &understood.jobs);
        self.targets.watch(jobs().filter_map(|(_, job)| job.source.objects()));
        self.targets.refresh();
        self.lists.follow(jobs().filter_map(|(name, job)| Some((name, job.source.list()?))));
        let now = jiff::Timestamp::try_from(SystemTime::now()).unwrap_or_default().to_string();
        let mut gone = std::mem::take(&mut self.jobs);
        let mut infos = Vec::new();
        for understood in self.monitors.iter() {
            let (namespace, name) = understood.monitor.place();
            let mut info = MonitorInfo {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                last_reconcile: now.clone(),
                ..MonitorInfo::default()
            };
            let mut errors = understood.errors.clone();
            for (name, job) in &understood.jobs {
                match self.run_job(name, job, gone.remove(name), setup) {
                    Ok(Some(running)) => {
                        info.targets += running.targets();
                        self.jobs.insert(name.clone(), running);
                    }
                    Ok(None) => {}
                    Err(error) => errors.push(format!("{name}: {error}")),
                }
                let unseen = job.source.objects().and_then(|chosen| self.targets.unseen(chosen));
                let unlisted = job.source.list().and_then(|_| self.lists.error(name));
                errors.extend(unseen.or(unlisted).map(|error| format!("{name}: {error}")));
            }
            info.reconcile_error = errors.join("; ");
            infos.push(info);
        }
        self.tell_errors(&infos, setup);
        self.read = infos;
        for job in gone.into_values() {
            self.removed.spawn(job.end(Stop::Removed));
        }
    }

    /// Starts or updates a job. Returns `None` if a new job's targets are not known yet.
    fn run_job(
        &self,
        name: &str,
        job: &Arc<Job>,
        running: Option<Running>,
        setup: &Setup,
    ) -> Result<Option<Running>, BuildError> {
        let listed = self.lists.of(name);
        let found = match &job.source {
            Source::Static(targets) => Some(vec![&targets[..]]),
            Source::Objects(chosen) => self.targets.of(chosen),
            Source::Listed(_) => listed.as_ref().map(|targets| vec![&targets[..]]),
        };
        // Keep the previous targets while the new ones are loading.
        let Some(found) = found else { return Ok(running) };
        let Some(mut running) = running else {
            return Running::start(name, job, &found, &self.arguments, setup, &self.services).map(Some);
        };
        running.update(job, &found, &self.arguments);
        Ok(Some(running))
    }

    /// Logs each error once.
    fn tell_errors(&mut self, infos: &[MonitorInfo], setup: &Setup) {
        let mut told = BTreeSet::new();
        let is_error = |info: &&MonitorInfo| {
            !info.reconcile_error.is_empty() && !info.reconcile_error.contains(BEING_READ)
        };
        for MonitorInfo { namespace, name, reconcile_error: error, .. } in infos.iter().filter(is_error) {
            let entry = (namespace.clone(), name.clone(), error.clone());
            if !self.logged.contains(&entry) {
                let (component_id, kind) = (setup.id(), K::RESOURCE.plural);
                tracing::warn!(component_id, kind, namespace, name, error, "failed to fully apply a monitor");
            }
            told.insert(entry);
        }
        self.logged = told;
    }

    fn report(&mut self, setup: &Setup, news: &[News], is_known: bool) {
        let failures: Vec<String> = news.iter().filter_map(News::failure).collect();
        let missing: Vec<String> = news.iter().filter_map(News::missing).collect();
        self.told.tell(setup.id(), &failures.join("; "));
        let is_clustered = self.arguments.clustering.as_ref().is_some_and(|clustering| clustering.enabled);
        let is_complete = self.is_settled && failures.is_empty() && !self.lists.are_loading();
        match &self.discovery {
            Some(status) if is_complete || !is_clustered => status.complete(),
            Some(status) => status.incomplete(&failures, self.jobs.values().map(Running::targets).sum()),
            None => {}
        }
        if !failures.is_empty() {
            return setup.health().unhealthy(failures.join("; "));
        }
        if !is_known {
            return setup.health().healthy(format!("loading {}", K::RESOURCE.plural));
        }
        let broken: Vec<&MonitorInfo> =
            self.read.iter().filter(|info| !info.reconcile_error.is_empty()).collect();
        self.broken.set(broken.len() as i64);
        let mut idle = self.read.iter().filter(|info| info.targets == 0 && info.reconcile_error.is_empty());
        let down =
            self.jobs.iter().filter(|(_, job)| job.health().state == component::HealthState::Unhealthy);
        let down: Vec<(&String, String)> = down.map(|(name, job)| (name, job.health().message)).collect();
        let targets: usize = self.jobs.values().map(Running::targets).sum();
        let mut told = vec![format!("{} {} with {targets} targets", self.read.len(), K::RESOURCE.plural)];
        told.extend(missing);
        told.extend(self.targets.remarks());
        if let Some(MonitorInfo { namespace, name, reconcile_error, .. }) = broken.first() {
            told.push(format!(
                "{} could not be fully applied, for example {namespace}/{name}: {reconcile_error}",
                broken.len()
            ));
        }
        if let Some(MonitorInfo { namespace, name, .. }) = idle.next().filter(|_| self.targets.are_complete())
        {
            told.push(format!("{} match no targets, for example {namespace}/{name}", idle.count() + 1));
        }
        if let Some((name, why)) = down.first() {
            told.push(format!("{} jobs are unhealthy, for example {name}: {why}", down.len()));
        }
        let told = told.join(", ");
        if !down.is_empty() && down.len() == self.jobs.values().filter(|job| job.targets() > 0).count() {
            setup.health().unhealthy(told);
        } else {
            setup.health().healthy(told);
        }
    }
}
