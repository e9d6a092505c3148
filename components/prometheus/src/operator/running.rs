//! Runs a job as a separate `prometheus.scrape` instance.

use std::sync::Arc;

use component::{BuildError, Health, InstanceControl, Services, Setup, Stop, Targets};
use model::{Labels, LabelsList, ListCache};
use tokio::task::JoinHandle;

use super::Arguments;
use super::job::Job;
use crate::scrape::{self, Scrape};

/// A running job.
pub(super) struct RunningJob {
    control: InstanceControl,
    task: JoinHandle<Result<(), component::RunError>>,
    job: Arc<Job>,
    arguments: scrape::Arguments,
    /// Caches the relabeling result of each current target, because few targets change at a time.
    targets: ListCache<Labels>,
}

impl RunningJob {
    /// Starts a job under a name.
    pub fn start(
        name: &str,
        job: &Arc<Job>,
        discovered: &LabelsList,
        options: &Arguments,
        setup: &Setup,
        services: &Services,
    ) -> Result<Self, BuildError> {
        let mut targets = ListCache::default();
        let arguments = arguments(job, relabel_targets(job, &mut targets, discovered), options);
        let instance = setup.subcomponent::<Scrape>(name, arguments.clone(), services.clone())?;
        let task = attribution::spawn(instance.run);
        Ok(Self { control: instance.control, task, job: job.clone(), arguments, targets })
    }

    /// Applies the current job, component arguments and targets.
    pub fn update(&mut self, job: &Arc<Job>, discovered: &LabelsList, options: &Arguments) {
        if !job.produces_same_targets(&self.job) {
            self.targets.clear();
        }
        let targets = relabel_targets(job, &mut self.targets, discovered);
        let is_unchanged = Arc::ptr_eq(job, &self.job)
            && targets == self.arguments.targets
            && options.forward_to == self.arguments.forward_to
            && options.clustering == self.arguments.clustering;
        if !is_unchanged {
            self.job = job.clone();
            self.arguments = arguments(job, targets, options);
            self.control.update(Arc::new(self.arguments.clone()));
        }
    }

    /// Returns the health of the scrape instance.
    pub fn health(&self) -> Health {
        self.control.health()
    }

    /// Returns the number of targets.
    pub fn targets(&self) -> usize {
        self.arguments.targets.0.len()
    }

    /// Stops the job and waits for it to finish.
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

fn relabel_targets(job: &Job, cache: &mut ListCache<Labels>, discovered: &LabelsList) -> Targets {
    cache.update(discovered, |labels| job.target(labels).map(|target| target.0));
    Targets(cache.to_list())
}
