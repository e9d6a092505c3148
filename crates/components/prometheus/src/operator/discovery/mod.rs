//! Runs the discovery mechanisms of ScrapeConfigs as instances of the `discovery.*` components.
//!
//! Component families do not depend on each other, so the application provides that family's registrations
//! as the [`DiscoveryComponents`] service.

mod arguments;
mod mechanisms;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{ErasedArguments, HealthState, Host, InstanceControl, Registration, Setup, Targets};
use model::LabelsList;
use parking_lot::Mutex;
use syntax::{FromValue as _, Value};
use tokio::sync::Notify;
use tokio::task::JoinSet;

pub use mechanisms::{MECHANISMS, Mechanism};

/// How often the health of the instances is read. They notify only of new targets.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The service that provides the `discovery.*` components.
#[derive(Clone, Copy, Default)]
pub struct DiscoveryComponents(pub &'static [Registration]);

/// One entry of a list such as `dnsSDConfigs`, as the arguments of a component.
pub struct DiscoveryConfig {
    /// Where the entry is in the resource, such as `dnsSDConfigs[0]`.
    location: String,
    registration: &'static Registration,
    arguments: Arc<dyn ErasedArguments>,
}

#[cfg(test)]
impl DiscoveryConfig {
    /// Returns the component and its arguments.
    pub(super) fn component(&self) -> (&'static Registration, &dyn ErasedArguments) {
        (self.registration, &*self.arguments)
    }
}

/// The running instances, by job name and location.
#[derive(Default)]
pub(super) struct Discoveries {
    jobs: BTreeMap<String, BTreeMap<String, Discovery>>,
    exported: Arc<Notify>,
}

struct Discovery {
    /// The reason if the instance could not be built.
    instance: Result<Instance, String>,
    /// The status at the last [`Discoveries::sync`].
    status: Status,
}

struct Instance {
    control: InstanceControl,
    arguments: Arc<dyn ErasedArguments>,
    /// `None` until the instance exports targets, which it does not while there are none.
    targets: Arc<Mutex<Option<LabelsList>>>,
    /// Aborts the instance on drop. It has nothing to flush.
    task: JoinSet<()>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Status {
    /// The first refresh is running.
    Loading,
    Current,
    /// The last refresh failed. Earlier targets stay in use.
    Failed(String),
}

impl Discoveries {
    /// Runs exactly these configurations. An instance whose arguments have changed keeps its targets until
    /// its next successful refresh.
    pub fn sync<'a>(
        &mut self,
        jobs: impl Iterator<Item = (&'a String, &'a [DiscoveryConfig])>,
        setup: &Setup,
    ) {
        let mut previous_jobs = std::mem::take(&mut self.jobs);

        for (name, configs) in jobs {
            let mut previous = previous_jobs.remove(name).unwrap_or_default();
            let mut discoveries = BTreeMap::new();

            for config in configs {
                let running = previous.remove(&config.location).and_then(|discovery| discovery.instance.ok());
                let instance = match running.and_then(|instance| instance.updated(config)) {
                    Some(instance) => Ok(instance),
                    None => Instance::start(config, setup, self.exported.clone()),
                };
                discoveries
                    .insert(config.location.clone(), Discovery { status: status(&instance), instance });
            }
            self.jobs.insert(name.clone(), discoveries);
        }
    }

    /// Returns a job's targets, or `None` while an instance is loading or if none has ever succeeded.
    pub fn targets(&self, job: &str) -> Option<LabelsList> {
        let mut lists = Vec::new();
        for discovery in self.jobs.get(job)?.values() {
            let exported =
                discovery.instance.as_ref().ok().and_then(|instance| instance.targets.lock().clone());
            match discovery.status {
                Status::Loading => return None,
                Status::Current => lists.push(exported.unwrap_or_default()),
                Status::Failed(_) => lists.extend(exported),
            }
        }

        (!lists.is_empty()).then(|| LabelsList::concat(&lists))
    }

    /// Returns the errors of a job's instances.
    pub fn errors(&self, job: &str) -> impl Iterator<Item = String> {
        self.jobs.get(job).into_iter().flatten().filter_map(|(location, discovery)| match &discovery.status {
            Status::Failed(error) => Some(format!("{location}: {error}")),
            Status::Loading | Status::Current => None,
        })
    }

    /// Whether the first refresh of an instance is still running.
    pub fn is_loading(&self) -> bool {
        self.all().any(|discovery| discovery.status == Status::Loading)
    }

    /// Waits until the targets or the status of an instance change. Cancel-safe.
    pub async fn changed(&self) {
        if self.jobs.is_empty() {
            return std::future::pending().await;
        }

        while self.all().all(|discovery| discovery.status == status(&discovery.instance)) {
            if tokio::time::timeout(HEALTH_POLL_INTERVAL, self.exported.notified()).await.is_ok() {
                return;
            }
        }
    }

    fn all(&self) -> impl Iterator<Item = &Discovery> {
        self.jobs.values().flat_map(BTreeMap::values)
    }
}

fn status(instance: &Result<Instance, String>) -> Status {
    let health = match instance {
        Ok(instance) => instance.control.health(),
        Err(error) => return Status::Failed(error.clone()),
    };

    // An instance exports its targets before it reports its health.
    match health.state {
        HealthState::Unknown => Status::Loading,
        HealthState::Healthy => Status::Current,
        HealthState::Unhealthy | HealthState::Exited => Status::Failed(health.message),
    }
}

impl Instance {
    fn start(config: &DiscoveryConfig, setup: &Setup, exported: Arc<Notify>) -> Result<Self, String> {
        let targets = Arc::new(Mutex::new(None));
        let published = targets.clone();
        let on_export = move |exports: Value| {
            let list =
                exports.to_object().and_then(|exports| Targets::from_value(exports.get("targets")?).ok());
            *published.lock() = list.map(|targets| targets.0);
            exported.notify_one();
        };

        // With the component's own ID, the instance's logs and resource usage are attributed to it.
        let host = Host {
            id: setup.id().into(),
            module_path: "/".to_owned(),
            local_id: setup.id().to_owned(),
            data_path: setup.data_path().to_owned(),
            configured_paths: Arc::default(),
            services: setup.services().clone(),
            on_export: Arc::new(on_export),
        };
        let built = config.registration.build(&config.arguments, host).map_err(|error| error.to_string())?;

        let mut task = JoinSet::new();
        let run = built.run;
        // The instance's health reports a failure of its run loop.
        task.spawn(async move { drop(run.await) });

        Ok(Self { control: built.control, arguments: config.arguments.clone(), targets, task })
    }

    /// Applies a configuration. Returns `None` if the instance has ended and must be started again.
    fn updated(mut self, config: &DiscoveryConfig) -> Option<Self> {
        if self.task.try_join_next().is_some() {
            return None;
        }

        if !self.arguments.equals(&*config.arguments) {
            self.arguments = config.arguments.clone();
            self.control.update(config.arguments.clone());
        }
        Some(self)
    }
}
