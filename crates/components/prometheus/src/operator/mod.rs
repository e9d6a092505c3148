//! `prometheus.operator.*`: discovers Prometheus Operator monitors and their targets. Each endpoint of a
//! monitor runs as a separate `prometheus.scrape`.

mod arguments;
mod discovery;
mod enforcement;
mod events;
mod file_access;
mod health;
mod http;
mod job;
mod monitors;
mod pod_monitor;
mod probe;
mod problems;
mod rules;
mod running;
mod scrape_class;
mod scrape_config;
mod secrets;
mod service_monitor;
mod spec;
mod target_rules;
mod targets;
#[cfg(test)]
mod tests;
mod unread;
pub mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, DiscoveryStatus};
use component::{
    BuildError, Component, Context, Event, FailureLog, Footprint, NoExports, Permission, PermissionScope,
    RuleBlock, RunError, Services, Setup, Stop,
};
use futures_util::future::join_all;
use kubernetes::object::Object;
use kubernetes::target::{FindTargets, Selection};
use kubernetes::{Access, EventCounts, WatchStatus};
use prometheus::IntGauge;
use syntax::{Block, Scope};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub use arguments::{Arguments, ScrapeDefaults};
use discovery::Discoveries;
pub use discovery::DiscoveryComponents;
pub use enforcement::{Enforcement, TrustedMonitors};
use events::Events;
use file_access::FileAccess;
pub use file_access::FileAccessNamespaces;
use job::{EndpointRole, Job, JobBuilder, JobSource};
use monitors::Monitors;
use problems::ProblemGauge;
use running::RunningJob;
pub use scrape_class::{ClassMetadata, ScrapeClass};
use secrets::Secrets;
pub use spec::{PodMonitor, Probe, ScrapeConfig, ServiceMonitor};
use targets::MonitorTargets;

use crate::inspection::{Inspection, MonitorRequest};
use crate::scrape;

/// The minimum interval between reconciliations, which batches changes.
const MIN_RECONCILE_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum interval during an initial sync.
const MIN_STARTUP_RECONCILE_INTERVAL: Duration = Duration::from_millis(50);
/// How often the health of jobs and watches is checked.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A job's name, with the job or its error.
pub type NamedJob = (String, Result<Job, String>);

/// A resource that is watched only if a monitor needs it.
pub struct OptionalResource {
    group: &'static str,
    plural: &'static str,
    /// When it is needed.
    note: &'static str,
}

const NODE_METADATA: OptionalResource =
    OptionalResource { group: "", plural: "nodes", note: "only for monitors with attachMetadata.node" };

/// A kind of monitor.
pub trait MonitorKind: Object {
    /// The component's name.
    const COMPONENT: &'static str;
    /// The kind of the resource.
    const KIND: &'static str;
    /// The API groups and plural names of the resources that provide targets.
    const TARGETS: &'static [(&'static str, &'static str)];
    /// The resources that only some monitors of this kind need.
    const OPTIONAL_RESOURCES: &'static [OptionalResource] = &[];
    /// The fields of the spec that are read.
    const FIELDS: unread::Fields;

    /// The unparsed spec.
    fn spec(&self) -> &serde_json::Value;

    /// Builds the monitor's jobs independently, so that an invalid job does not affect the others.
    fn jobs(&self, builder: &JobBuilder<'_>) -> Result<Vec<NamedJob>, String>;

    /// Which monitors may refer to local files.
    fn file_access<'a>(_options: &Arguments, _trusted: &'a FileAccessNamespaces) -> FileAccess<'a> {
        FileAccess::Denied
    }

    /// Creates the target discovery for this kind.
    fn target_finder(access: &Access, role: EndpointRole, selection: Selection) -> Box<dyn FindTargets>;

    /// Namespace and name.
    fn namespaced_name(&self) -> (&str, &str) {
        (self.meta().namespace(), self.meta().name())
    }
}

/// A component for one kind of monitors.
pub struct Operator<K: MonitorKind> {
    arguments: Arguments,
    template: scrape::Arguments,
    services: Services,
    monitors: Monitors<K>,
    targets: MonitorTargets<K>,
    discoveries: Discoveries,
    secrets: Secrets,
    jobs: BTreeMap<String, RunningJob>,
    /// Removed jobs that are shutting down.
    stopping_jobs: JoinSet<()>,
    /// The status of each monitor.
    monitor_infos: Vec<MonitorInfo>,
    /// Whether all initial syncs have finished.
    is_synced: bool,
    /// Whether the arguments have changed, so that all monitors must be parsed again.
    arguments_changed: bool,
    /// Whether anything has changed since the last reconciliation, whose cost grows with the number of
    /// monitors and objects.
    is_dirty: bool,
    /// The errors that have been logged.
    logged_errors: BTreeSet<(String, String, String)>,
    failure_log: FailureLog,
    inspections: tokio::sync::mpsc::Receiver<MonitorRequest>,
    /// The number of monitors with errors.
    invalid_monitors: IntGauge,
    problem_gauge: ProblemGauge,
    events: Events,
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

impl<K: MonitorKind> Component for Operator<K> {
    const NAME: &'static str = K::COMPONENT;
    type Arguments = Arguments;
    type Exports = NoExports;

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        for class in &arguments.scrape_class {
            RuleBlock::declare_footprint(&class.metric_rule, footprint);
        }
    }

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let scopes = match arguments.map(|arguments| &arguments.namespaces[..]) {
            None | Some([]) => vec![PermissionScope::Cluster],
            Some(names) => names.iter().cloned().map(PermissionScope::Namespace).collect(),
        };
        let emits_events = arguments.is_none_or(|arguments| arguments.emit_events);
        let events = scopes.clone().into_iter().filter(|_| emits_events).map(|scope| Permission {
            verbs: &["create"],
            note: if arguments.is_none() { "only with emit_events" } else { "" },
            ..Permission::watch("", "events", scope)
        });
        let monitors =
            scopes.into_iter().map(|scope| Permission::watch(K::RESOURCE.group, K::RESOURCE.plural, scope));
        let role = arguments.map_or("", |arguments| &arguments.kubernetes_role);
        let other_role = match role {
            "" => "",
            "endpointslice" => "endpoints",
            _ => "endpointslices",
        };
        let targets = K::TARGETS.iter().map(|(group, plural)| Permission {
            note: if *plural == other_role { "only for monitors with this serviceDiscoveryRole" } else { "" },
            ..Permission::watch(group, plural, PermissionScope::Cluster)
        });
        let secret_permissions = ["configmaps", "secrets"].map(|plural| Permission {
            verbs: &["get"],
            ..Permission::watch("", plural, PermissionScope::Cluster)
        });
        let optional = K::OPTIONAL_RESOURCES.iter().map(|resource| Permission {
            note: resource.note,
            ..Permission::watch(resource.group, resource.plural, PermissionScope::Cluster)
        });

        monitors.chain(targets).chain(secret_permissions).chain(optional).chain(events).collect()
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let metrics = ::scrape::Metrics::register(setup.registry()).map_err(BuildError::new)?;
        let template =
            syntax::decode_str("targets = []\nforward_to = []", &Scope::new()).map_err(BuildError::new)?;
        let access = arguments.client.access();
        let operator = Self {
            monitors: Monitors::new(&arguments),
            targets: MonitorTargets::new(&arguments),
            discoveries: Discoveries::default(),
            secrets: Secrets::new(&access),
            template,
            services: setup.services().clone().with(metrics),
            jobs: BTreeMap::new(),
            stopping_jobs: JoinSet::new(),
            monitor_infos: Vec::new(),
            is_synced: false,
            arguments_changed: false,
            is_dirty: true,
            logged_errors: BTreeSet::new(),
            failure_log: FailureLog::default(),
            problem_gauge: ProblemGauge::new(setup)?,
            events: Events::default(),
            inspections: Inspection::register_operator(setup),
            discovery: setup.services().get::<Cluster>().map(|cluster| cluster.discovery_status(setup.id())),
            invalid_monitors: setup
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
            let reconciled_at = Instant::now();
            self.reconcile(context.setup());
            match self.wait_for_reconcile(&mut context, reconciled_at).await {
                None => {}
                Some(stop) => break stop,
            }
        };
        let jobs = std::mem::take(&mut self.jobs);
        join_all(jobs.into_values().map(|job| job.stop(stop))).await;
        self.stopping_jobs.join_all().await;
        Ok(())
    }
}

impl<K: MonitorKind> Operator<K> {
    /// Waits until a reconciliation is due. Returns the stop event if one arrives.
    async fn wait_for_reconcile(
        &mut self,
        context: &mut Context<Self>,
        reconciled_at: Instant,
    ) -> Option<Stop> {
        let next_health_check = reconciled_at + HEALTH_CHECK_INTERVAL;
        let next_reconcile = reconciled_at
            + if self.is_synced { MIN_RECONCILE_INTERVAL } else { MIN_STARTUP_RECONCILE_INTERVAL };
        loop {
            let changed = async {
                // Remember the change, because a debug request restarts this future.
                if !self.is_dirty {
                    tokio::select! {
                        () = self.monitors.changed() => {}
                        () = self.targets.changed() => {}
                        () = self.secrets.changed() => {}
                        () = self.discoveries.changed() => {}
                    }
                    self.is_dirty = true;
                }
                sleep_until(next_reconcile).await;
            };
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        self.update(arguments);
                        return None;
                    }
                    Event::Debug(reply) => reply.send(&DebugInfo { crds: self.monitor_infos.clone() }),
                    Event::Stop(stop) => return Some(stop),
                },
                Some(request) = self.inspections.recv() => drop(request.send(self.views())),
                () = changed => return None,
                () = sleep_until(next_health_check) => return None,
            }
        }
    }

    fn update(&mut self, arguments: Arguments) {
        let access = arguments.client.access();
        if access != self.arguments.client.access() {
            self.secrets = Secrets::new(&access);
        }
        let previous = std::mem::replace(&mut self.monitors, Monitors::new(&arguments));
        // The last valid configuration of a job would escape the new settings.
        if arguments.enforce == self.arguments.enforce {
            self.monitors.inherit(previous);
        }
        (self.arguments_changed, self.is_dirty) = (true, true);
        self.targets.update(&arguments);
        self.arguments = arguments;
    }

    /// Updates the jobs to match the monitors and discovered targets. A job that has become invalid keeps its
    /// previous configuration.
    fn reconcile(&mut self, setup: &Setup) {
        // A failed watch counts as synced. Reading the statuses afterwards ensures that they show its
        // failure.
        let monitors_synced = self.monitors.is_synced();
        let statuses: Vec<WatchStatus> =
            self.monitors.watch_statuses().into_iter().chain(self.targets.watch_statuses()).collect();
        while self.stopping_jobs.try_join_next().is_some() {}
        // Reading the events has marked them as seen.
        self.is_dirty |= !self.is_synced
            || self.targets.shortage().is_some()
            || statuses.iter().any(|status| status.failures > 0 || status.events != EventCounts::default());
        if monitors_synced {
            if std::mem::take(&mut self.is_dirty) {
                self.sync_jobs(setup);
            }
            self.secrets.retain(self.monitors.references());
        }

        for instance in self.jobs.values_mut().filter_map(RunningJob::take_idle_instance) {
            self.stopping_jobs.spawn(attribution::inherit(instance.stop(Stop::Removed)));
        }

        self.is_synced = monitors_synced && self.targets.is_complete() && !self.secrets.is_loading();
        self.report_health(setup, &statuses, monitors_synced);
    }

    fn sync_jobs(&mut self, setup: &Setup) {
        let trusted = self.services.get::<FileAccessNamespaces>().unwrap_or_default();
        let builder = JobBuilder {
            options: &self.arguments,
            template: &self.template,
            secrets: &self.secrets,
            discovery: self.services.get::<DiscoveryComponents>().as_deref().copied().unwrap_or_default(),
            file_access: K::file_access(&self.arguments, &trusted),
        };
        self.monitors.parse(&builder, std::mem::take(&mut self.arguments_changed));
        let jobs = || self.monitors.iter().flat_map(|parsed| &parsed.jobs);
        self.targets.refresh(jobs().filter_map(|(name, job)| Some((name, job.source.objects()?))));
        self.discoveries.sync(jobs().filter_map(|(name, job)| Some((name, job.source.discovery()?))), setup);
        let now = jiff::Timestamp::try_from(wall_clock::now()).unwrap_or_default().to_string();
        let mut stale_jobs = std::mem::take(&mut self.jobs);
        let mut infos = Vec::new();
        let mut failed = Vec::new();
        for parsed in self.monitors.iter() {
            let (namespace, name) = parsed.monitor.namespaced_name();
            let mut info = MonitorInfo {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                last_reconcile: now.clone(),
                ..MonitorInfo::default()
            };
            let mut errors = parsed.errors.clone();
            for (name, job) in &parsed.jobs {
                match self.run_job(name, job, stale_jobs.remove(name), setup) {
                    Ok(Some(running)) => {
                        info.targets += running.targets();
                        self.jobs.insert(name.clone(), running);
                    }
                    Ok(None) => {}
                    Err(error) => errors.push(format!("{name}: {error}")),
                }
                let access_error =
                    job.source.objects().and_then(|selection| self.targets.access_error(selection));
                let source_errors = access_error.into_iter().chain(self.discoveries.errors(name));
                errors.extend(source_errors.map(|error| format!("{name}: {error}")));
            }
            info.reconcile_error = errors.join("; ");
            if !errors.is_empty() && !parsed.awaits_secrets {
                failed.push(info.clone());
            }
            infos.push(info);
        }
        self.log_errors(&failed, setup);
        self.monitor_infos = infos;
        for job in stale_jobs.into_values() {
            self.stopping_jobs.spawn(attribution::inherit(job.stop(Stop::Removed)));
        }
    }

    /// Starts or updates a job. Returns `None` if a new job's targets are not known yet.
    fn run_job(
        &self,
        name: &str,
        job: &Arc<Job>,
        running: Option<RunningJob>,
        setup: &Setup,
    ) -> Result<Option<RunningJob>, BuildError> {
        // Keep the previous targets while the new ones are loading.
        let Some(discovered) = self.discovered(name, job) else { return Ok(running) };

        let mut running = running.unwrap_or_else(|| RunningJob::new(job));
        running.update(name, job, &discovered, &self.arguments, setup, &self.services)?;
        Ok(Some(running))
    }

    /// Returns the input of a job's target rules, or `None` while it is loading.
    fn discovered(&self, name: &str, job: &Job) -> Option<model::LabelsList> {
        match &job.source {
            JobSource::Static(targets) => Some(targets.iter().cloned().collect()),
            JobSource::Objects(_) => self.targets.targets_of(name),
            JobSource::Discovery(_) => self.discoveries.targets(name),
        }
    }

    /// Logs each error once.
    fn log_errors(&mut self, failed: &[MonitorInfo], setup: &Setup) {
        let mut current = BTreeSet::new();
        for MonitorInfo { namespace, name, reconcile_error: error, .. } in failed {
            let entry = (namespace.clone(), name.clone(), error.clone());
            if !self.logged_errors.contains(&entry) {
                let (component_id, kind) = (setup.id(), K::RESOURCE.plural);
                tracing::warn!(component_id, kind, namespace, name, error, "failed to fully apply a monitor");
            }
            current.insert(entry);
        }
        self.logged_errors = current;
    }
}
