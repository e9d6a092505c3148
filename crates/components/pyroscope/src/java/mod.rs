//! `pyroscope.java`: profiles local JVMs by loading async-profiler into them
//! (`docs/development/design/logs.md#profiles`).

mod arguments;
mod attach;
mod attach_flag;
mod convert;
mod jfr;
mod session;
mod socket;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Component, Context, Event, FailureLog, Fanout, NoExports, RunError, Setup,
};
use futures_util::future::join_all;
use model::Labels;
use model::flow::Downstream as _;
use model::profiles::Profiles;
use parking_lot::Mutex;
use syntax::Block;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub use arguments::{Arguments, ProfilingConfig};
use session::{Session, find_library};

use crate::process_target::{self, PID};

#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use convert::fuzz;

const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// The first delay after a failure. It doubles up to the profiling interval, because each attempt can make
/// the JVM print a thread dump.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
/// How long a stopping component waits for the last profiles.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The `pyroscope.java` component.
pub struct Java {
    arguments: Arc<Arguments>,
    next: Arc<Fanout<Profiles>>,
    workers: BTreeMap<u32, Worker>,
    failure_log: FailureLog,
}

/// The task that profiles one process. It finishes its recording and exits when `settings` is dropped.
struct Worker {
    settings: watch::Sender<Settings>,
    status: Arc<Mutex<WorkerStatus>>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct WorkerStatus {
    total_bytes: u64,
    /// Why the process cannot be profiled. Its message is empty if it can.
    error: ClassifiedError,
}

#[derive(Clone)]
struct Settings {
    target: Labels,
    arguments: Arc<Arguments>,
    next: Arc<Fanout<Profiles>>,
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
struct DebugInfo {
    #[syntax(block)]
    profiled_targets: Vec<ProfiledTarget>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct ProfiledTarget {
    pid: u64,
    total_bytes: u64,
    error_msg: String,
}

impl From<(&u32, &Worker)> for ProfiledTarget {
    fn from((&pid, worker): (&u32, &Worker)) -> Self {
        let status = worker.status.lock();

        Self { pid: pid.into(), total_bytes: status.total_bytes, error_msg: status.error.message.clone() }
    }
}

impl Component for Java {
    const NAME: &'static str = "pyroscope.java";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let next = Arc::new(Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?);
        let (workers, failure_log) = (BTreeMap::new(), FailureLog::default());
        Ok((Self { arguments: Arc::new(arguments), next, workers, failure_log }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        self.update_workers();
        let mut health_ticks = tokio::time::interval(HEALTH_INTERVAL);
        loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => {
                        let targets = self.workers.iter().map(ProfiledTarget::from);
                        reply.send(&DebugInfo { profiled_targets: targets.collect() });
                    }
                    Event::Stop(_) => break,
                },
                _ = health_ticks.tick() => self.report_health(context.setup()),
            }
        }
        let tasks: Vec<JoinHandle<()>> =
            std::mem::take(&mut self.workers).into_values().map(|worker| worker.task).collect();
        drop(timeout(STOP_TIMEOUT, join_all(tasks)).await);
        self.next.flush_all(());
        Ok(())
    }
}

impl Java {
    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        match Fanout::new(arguments.forward_to.clone(), setup) {
            Ok(next) => {
                self.next = Arc::new(next);
                self.arguments = Arc::new(arguments);
                self.update_workers();
            }
            Err(error) => setup.health().reject_update(error.to_string()),
        }
    }

    fn update_workers(&mut self) {
        if self.arguments.problem().is_some() {
            self.workers.clear();
            return;
        }
        let mut previous = std::mem::take(&mut self.workers);
        for target in &self.arguments.targets {
            let Some(pid) = process_target::pid(&target.0) else { continue };
            let settings = Settings {
                target: target.0.clone(),
                arguments: self.arguments.clone(),
                next: self.next.clone(),
            };
            let worker = match previous.remove(&pid).or_else(|| self.workers.remove(&pid)) {
                Some(worker) => {
                    worker.settings.send_replace(settings);
                    worker
                }
                None => {
                    let (settings, receiver) = watch::channel(settings);
                    let status = Arc::new(Mutex::new(WorkerStatus::default()));
                    let task = attribution::spawn(profile(pid, receiver, status.clone()));
                    Worker { settings, status, task }
                }
            };
            self.workers.insert(pid, worker);
        }
    }

    fn report_health(&mut self, setup: &Setup) {
        if let Some(problem) = self.arguments.problem() {
            self.failure_log.update(setup.id(), &problem);
            setup.health().unhealthy(problem);
            return;
        }
        let errors = self.workers.values().map(|worker| worker.status.lock().error.clone());
        let errors: Vec<_> = errors.filter(|error| !error.message.is_empty()).collect();
        let (failed, total) = (errors.len(), self.workers.len());
        let (problem, is_down) = match (find_library(&self.arguments.dist), errors.first()) {
            (Err(error), _) => (error.into(), total > 0),
            (Ok(_), Some(first)) => (
                first.clone().context(format_args!("{failed} of {total} processes cannot be profiled")),
                failed == total,
            ),
            (Ok(_), None) if total == 0 && !self.arguments.targets.is_empty() => (
                format!("no target has a valid {PID} label; use the targets of discovery.process").into(),
                false,
            ),
            (Ok(_), None) => (ClassifiedError::default(), false),
        };
        self.failure_log.update(setup.id(), &problem.message);
        if is_down {
            setup.health().unhealthy(problem);
        } else if problem.message.is_empty() {
            setup.health().healthy("profiling");
        } else {
            setup.health().degraded(problem);
        }
    }
}

/// Records one interval after another. New arguments apply from the next recording.
async fn profile(pid: u32, mut settings: watch::Receiver<Settings>, status: Arc<Mutex<WorkerStatus>>) {
    let mut backoff = MIN_BACKOFF;
    let mut finish_error = ClassifiedError::default();
    while settings.has_changed().is_ok() {
        let arguments = settings.borrow().arguments.clone();
        let interval = arguments.profiling_config.interval;
        let started = attribution::spawn_blocking(move || Session::start(pid, &arguments)).await;
        let session = match started.unwrap_or_else(|error| Err(error.to_string().into())) {
            Ok(Some(session)) => session,
            result => {
                status.lock().error = result.err().unwrap_or_default();
                wait(&mut settings, backoff).await;
                backoff = (2 * backoff).min(interval);
                continue;
            }
        };
        backoff = MIN_BACKOFF;
        status.lock().error = std::mem::take(&mut finish_error);
        wait(&mut settings, interval).await;

        let Settings { target, next, .. } = settings.borrow().clone();
        let finished = attribution::spawn_blocking(move || session.finish(&target)).await;
        match finished.unwrap_or_else(|error| Err(error.to_string().into())) {
            Ok(profiles) => {
                for profile in profiles {
                    status.lock().total_bytes += profile.body.len() as u64;
                    if let Err(capacity) = next.send(profile) {
                        finish_error = format!("a profile of process {pid} was dropped: {capacity}").into();
                    }
                }
            }
            Err(error) => finish_error = error,
        }
    }
}

/// Waits for `duration`, or until the target is removed.
async fn wait(settings: &mut watch::Receiver<Settings>, duration: Duration) {
    let _ = timeout(duration, async { while settings.changed().await.is_ok() {} }).await;
}

#[cfg(test)]
mod tests;
