//! Runs a job as a separate `prometheus.scrape` instance, while it has targets.

use std::sync::Arc;
use std::time::Duration;

use ::scrape::{JobMetrics, Metrics};
use component::{
    BuildError, ClassifiedError, Footprint, HealthCause, HealthState, InstanceControl, Services, Setup, Stop,
    Targets,
};
use model::LabelsList;
use model::labels::MappedList;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::Arguments;
use super::job::Job;
use crate::scrape::{self, Scrape};

/// How long an instance outlives its last target. This covers the staleness markers, and a workload that is
/// recreated.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// A job whose targets are known.
pub(super) struct RunningJob {
    job: Arc<Job>,
    /// Caches the relabeling result of each current target, because few targets change at a time.
    targets: MappedList,
    /// `None` without targets. Many monitors match nothing, and an instance has tasks and timers.
    instance: Option<Box<ScrapeInstance>>,
    /// Keeps the job's series while it has no instance. Alerts on monitors without targets use them.
    metrics: Option<JobMetrics>,
}

/// The `prometheus.scrape` of a job.
pub(super) struct ScrapeInstance {
    control: InstanceControl,
    task: JoinHandle<Result<(), component::RunError>>,
    arguments: scrape::Arguments,
    /// The instance reads the component's footprint when it gets an update.
    footprint: Footprint,
    updated_at: Instant,
}

impl RunningJob {
    /// Creates a job without targets.
    pub fn new(job: &Arc<Job>) -> Self {
        Self {
            job: job.clone(),
            targets: MappedList::new(job.target_rules.clone()),
            instance: None,
            metrics: None,
        }
    }

    /// Applies the current job, component arguments and targets. The first target starts an instance.
    pub fn update(
        &mut self,
        name: &str,
        job: &Arc<Job>,
        discovered: &LabelsList,
        options: &Arguments,
        setup: &Setup,
        services: &Services,
    ) -> Result<(), BuildError> {
        let previous = std::mem::replace(&mut self.job, job.clone());
        let is_same_job = Arc::ptr_eq(job, &previous);
        if !is_same_job && job.target_rules != previous.target_rules {
            self.targets = MappedList::new(job.target_rules.clone());
        }
        let targets = Targets(self.targets.update(discovered));

        let needs_metrics = !is_same_job || self.metrics.is_none();
        if needs_metrics {
            self.metrics = services.get::<Metrics>().map(|metrics| metrics.job(&job.arguments.job_name));
        }

        match &mut self.instance {
            Some(instance) if is_same_job && instance.is_current(&targets, options, setup) => {}
            Some(instance) => instance.update(arguments(job, targets, options), setup),
            None if targets.0.is_empty() => {
                if needs_metrics && let Some(metrics) = &self.metrics {
                    metrics.report_idle(job.arguments.target_limit as usize);
                }
            }
            None => {
                let instance =
                    ScrapeInstance::start(name, arguments(job, targets, options), setup, services)?;
                self.instance = Some(Box::new(instance));
            }
        }
        Ok(())
    }

    /// Returns the error of the instance, if it is unhealthy.
    pub fn failure(&self) -> Option<ClassifiedError> {
        let health = self.instance.as_ref()?.control.health();
        (health.state == HealthState::Unhealthy).then(|| health.error())
    }

    /// Returns the memory for the targets that the instance omits, or 0 if all fit.
    pub fn missing_bytes(&self) -> usize {
        match self.instance.as_ref().map(|instance| instance.control.health().cause) {
            Some(HealthCause::OmittedTargets { bytes }) => bytes,
            _ => 0,
        }
    }

    /// Returns the number of targets.
    pub fn targets(&self) -> usize {
        self.instance.as_ref().map_or(0, |instance| instance.arguments.targets.0.len())
    }

    /// Removes the instance if it has had no targets for [`IDLE_TIMEOUT`]. The caller must stop it.
    pub fn take_idle_instance(&mut self) -> Option<Box<ScrapeInstance>> {
        let is_empty = self.targets() == 0;
        self.instance.take_if(|instance| is_empty && instance.updated_at.elapsed() >= IDLE_TIMEOUT)
    }

    /// Stops the job and waits for it to finish.
    pub async fn stop(self, stop: Stop) {
        if let Some(instance) = self.instance {
            instance.stop(stop).await;
        }
    }
}

impl ScrapeInstance {
    fn start(
        name: &str,
        arguments: scrape::Arguments,
        setup: &Setup,
        services: &Services,
    ) -> Result<Self, BuildError> {
        let footprint = setup.footprint();
        let instance = setup.subcomponent::<Scrape>(name, arguments.clone(), services.clone())?;
        let task = attribution::spawn(instance.run);

        Ok(Self { control: instance.control, task, arguments, footprint, updated_at: Instant::now() })
    }

    fn is_current(&self, targets: &Targets, options: &Arguments, setup: &Setup) -> bool {
        *targets == self.arguments.targets
            && options.forward_to == self.arguments.forward_to
            && options.clustering == self.arguments.clustering
            && setup.footprint() == self.footprint
    }

    fn update(&mut self, arguments: scrape::Arguments, setup: &Setup) {
        self.footprint = setup.footprint();
        self.control.update(Arc::new(arguments.clone()));
        self.arguments = arguments;
        self.updated_at = Instant::now();
    }

    /// Stops the instance and waits for it to finish.
    pub async fn stop(self, stop: Stop) {
        self.control.stop(stop);
        // A panic has already been logged.
        let _ = self.task.await;
    }
}

/// Builds the scrape arguments. `forward_to` and `clustering` always come from the component, even for a job
/// that keeps its last valid configuration.
fn arguments(job: &Job, targets: Targets, options: &Arguments) -> scrape::Arguments {
    scrape::Arguments {
        targets,
        forward_to: options.forward_to.clone(),
        clustering: options.clustering.clone(),
        ..job.arguments.clone()
    }
}
