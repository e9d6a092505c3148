//! The live state of a node, which survives reloads: its last good arguments and exports, its health and its
//! component instance.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{
    ClassifiedError, ErasedArguments, FootprintCell, Health, HealthState, InstanceControl, RunError, Stop,
    panic_message,
};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use syntax::{Object, Value};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinError};

use crate::plan::Kind;
use crate::restart::{RestartState, Restarts};
use crate::secret_flow::SecretState;

/// How long after an update a component is expected to publish new exports.
const EXPORT_WAIT: Duration = Duration::from_secs(60);

/// A component's run loop.
type RunLoop = BoxFuture<'static, Result<(), RunError>>;

/// The live state of a node.
#[derive(Default)]
pub(crate) struct LiveState(Mutex<State>, FootprintCell, SecretState);

struct State {
    /// The arguments of the last successful evaluation.
    arguments: Option<Arc<dyn ErasedArguments>>,
    /// The arguments before those, until the component gets its update.
    replaced_arguments: Option<Arc<dyn ErasedArguments>>,
    /// The dependency exports that the last evaluation used, if it succeeded.
    inputs: Option<Vec<Value>>,
    /// The last published exports, or `None` before the component is built.
    exports: Option<Value>,
    /// The component whose first exports this one is waiting for.
    waiting_for: Option<Arc<str>>,
    /// Whether the node had to wait for a dependency and has not been built since.
    is_overdue: bool,
    evaluation: Health,
    run: Health,
    instance: Option<Instance>,
    /// The time of the last update, if the component has not published exports since.
    updated_at: Option<Instant>,
    restart: RestartState,
    /// Why the instance was restarted with older arguments than `arguments`, until it gets an update.
    fallback: Option<Health>,
    /// Set while the data of a pipeline ends at this component.
    dead_end: Option<Health>,
}

impl Default for State {
    fn default() -> Self {
        let created = Health::now(HealthState::Unknown, "component created");
        Self {
            arguments: None,
            replaced_arguments: None,
            inputs: None,
            exports: None,
            waiting_for: None,
            is_overdue: false,
            evaluation: created.clone(),
            run: created,
            instance: None,
            updated_at: None,
            restart: RestartState::new(),
            fallback: None,
            dead_end: None,
        }
    }
}

impl State {
    fn install(&mut self, serial: u64, built: component::Instance) {
        // Keep the predecessor's exports until the new instance publishes its own.
        self.exports = built.exports.or_else(|| self.exports.take());
        self.run = Health::now(HealthState::Unknown, "component created");
        self.instance = Some(Instance {
            serial,
            control: Arc::new(built.control),
            run: Some(built.run),
            task: None,
            stopping: false,
        });
        self.fallback = None;
        self.restart.built();
    }
}

/// A built component.
struct Instance {
    /// Distinguishes this instance from its predecessors, which may still publish exports.
    serial: u64,
    control: Arc<InstanceControl>,
    /// The run loop until it is started.
    run: Option<RunLoop>,
    /// The task, once the run loop has started.
    task: Option<Task>,
    /// Whether the instance has been signalled to stop.
    stopping: bool,
}

/// A run loop that was started.
#[derive(Clone)]
pub(crate) struct Task {
    abort: AbortHandle,
    finished: watch::Receiver<bool>,
}

impl Task {
    /// Whether the run loop returned.
    pub fn is_finished(&self) -> bool {
        *self.finished.borrow()
    }

    /// Waits until the run loop returned.
    pub async fn finished(mut self) {
        // The sender is dropped only after it has signalled, or when the data runtime shuts down.
        let _ = self.finished.wait_for(|finished| *finished).await;
    }

    /// Aborts the run loop at its next await point.
    pub fn abort(&self) {
        self.abort.abort();
    }
}

/// The state that the next evaluation is compared with.
pub(crate) struct LastEvaluation {
    /// The last good arguments.
    pub arguments: Option<Arc<dyn ErasedArguments>>,
    pub instance_state: InstanceState,
    /// Whether the component runs with older arguments, because it could not use `arguments`.
    pub is_rejected: bool,
}

/// The state of a node's component instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InstanceState {
    /// Never built.
    None,
    /// Built, and perhaps running.
    Alive,
    /// The run loop returned without a stop signal.
    Exited,
    /// Its run loop has ended after a failure, and a restart is scheduled.
    Failed,
}

/// Methods for evaluation.
impl LiveState {
    /// Returns the footprint as of the last successful evaluation.
    pub fn footprint(&self) -> &FootprintCell {
        &self.1
    }

    /// Returns the secrets that the node uses and passes on.
    pub fn secrets(&self) -> &SecretState {
        &self.2
    }

    pub fn last(&self) -> LastEvaluation {
        let state = self.0.lock();
        let instance_state = match &state.instance {
            None => InstanceState::None,
            Some(_) if state.restart.due().is_some() => InstanceState::Failed,
            Some(Instance { task: Some(task), .. }) if task.is_finished() => InstanceState::Exited,
            Some(_) => InstanceState::Alive,
        };
        let is_rejected = state.fallback.is_some()
            || state.instance.as_ref().is_some_and(|instance| instance.control.has_rejected_update());
        LastEvaluation { arguments: state.arguments.clone(), instance_state, is_rejected }
    }

    /// Sets placeholder exports for a component that cannot be built yet, so that its dependants can still
    /// run. Placeholder receivers reject data, and lists are empty. Does nothing if the node already has
    /// exports or if an export has no placeholder.
    pub fn set_placeholder_exports(&self, kind: Kind) {
        let Kind::Component(registration) = kind else { return };
        let placeholder = (registration.exports)().placeholder().to_object().unwrap_or_default();
        let empty_value = |value: &Value| match value {
            Value::Null => None,
            Value::Array(_) => Some(Value::array(Vec::new())),
            dependency_id => Some(dependency_id.clone()),
        };
        let exports: Option<Object> =
            placeholder.iter().map(|(name, value)| Some((name.clone(), empty_value(value)?))).collect();
        if let Some(exports) = exports {
            self.0.lock().exports.get_or_insert_with(|| Value::object(exports));
        }
    }

    /// Records a successful evaluation, and the arguments if they changed.
    pub fn evaluated(&self, arguments: Option<Arc<dyn ErasedArguments>>) {
        let mut state = self.0.lock();
        state.waiting_for = None;
        if arguments.is_some() {
            let replaced = std::mem::replace(&mut state.arguments, arguments);
            state.replaced_arguments = replaced.filter(|_| state.instance.is_some());
        }
        state.evaluation.set(HealthState::Healthy, "component evaluated".to_owned());
    }

    /// Restores the arguments that the component runs with, instead of sending it the new ones.
    pub fn withdraw_arguments(&self) {
        let mut state = self.0.lock();
        state.arguments = state.replaced_arguments.take().or_else(|| state.arguments.take());
    }

    /// Whether the node does not run as configured. What a component reports about its backends does not count.
    pub fn is_broken(&self) -> bool {
        let last = self.last();
        let is_unevaluated = self.0.lock().evaluation.state == HealthState::Unhealthy;
        let has_failed = self.control().is_some_and(|control| control.has_failed());
        is_unevaluated
            || has_failed
            || last.is_rejected
            || matches!(last.instance_state, InstanceState::Exited | InstanceState::Failed)
    }

    /// Records the dependency exports that the last good arguments were evaluated with, or `None` during an
    /// evaluation. Returns the previous value.
    pub fn replace_inputs(&self, inputs: Option<Vec<Value>>) -> Option<Vec<Value>> {
        std::mem::replace(&mut self.0.lock().inputs, inputs)
    }

    /// Publishes the value of a module argument or export.
    pub fn publish_value(&self, value: Value) {
        self.0.lock().exports = Some(value);
    }

    /// Records a failed evaluation. The arguments and exports stay unchanged.
    pub fn evaluation_failed(&self, reason: ClassifiedError) {
        let mut state = self.0.lock();
        state.waiting_for = None;
        state.evaluation.set_unhealthy(reason.context("component evaluation failed"));
    }

    /// Records that the evaluation is waiting for the first exports of another component.
    pub fn waiting_for(&self, dependency_id: Arc<str>) {
        let mut state = self.0.lock();
        state.evaluation.set(HealthState::Unknown, format!("waiting for {dependency_id}"));
        state.waiting_for = Some(dependency_id);
        state.is_overdue = state.instance.is_none();
    }

    /// Returns the component whose first exports this node depends on, which may be the node `id` itself.
    pub fn pending_dependency(&self, id: &Arc<str>) -> Option<Arc<str>> {
        let state = self.0.lock();
        let has_no_exports = state.instance.is_some() && state.exports.is_none();
        state.waiting_for.clone().or_else(|| has_no_exports.then(|| id.clone()))
    }

    /// Whether the awaited exports have arrived but the component could not be built with them.
    pub fn is_overdue(&self) -> bool {
        let state = self.0.lock();
        state.is_overdue && state.waiting_for.is_none()
    }

    /// Installs a newly built instance, replacing any instance that has exited.
    pub fn built(&self, serial: u64, arguments: Arc<dyn ErasedArguments>, built: component::Instance) {
        let mut state = self.0.lock();
        state.waiting_for = None;
        state.is_overdue = false;
        state.arguments = Some(arguments);
        state.install(serial, built);
        state.evaluation.set(HealthState::Healthy, "component evaluated".to_owned());
    }

    /// Replaces a failed instance. `rejection` is why it was not built with the newest arguments, if it was
    /// not.
    pub fn restarted(&self, serial: u64, built: component::Instance, rejection: Option<ClassifiedError>) {
        let mut state = self.0.lock();
        state.install(serial, built);
        state.fallback = rejection.map(|error| {
            Health::from_error(HealthState::Unhealthy, error.context("keeping the last valid arguments"))
        });
    }

    /// Schedules another attempt after the component could not be built.
    pub fn build_failed(&self, id: &Arc<str>, error: &ClassifiedError, restarts: &Restarts) {
        let mut state = self.0.lock();
        let backoff = restarts.schedule(id, &mut state.restart);
        state.run.set_unhealthy(error.clone().context("component could not be restarted"));
        drop(state);
        tracing::error!(
            component_id = &**id,
            error = error.message,
            ?backoff,
            "failed to start component; retrying"
        );
    }

    /// Whether the component has failed and its backoff has elapsed.
    pub fn is_restart_due(&self) -> bool {
        self.0.lock().restart.due().is_some_and(|due| due <= tokio::time::Instant::now())
    }

    /// How often the component was restarted after a failure.
    pub fn restarts(&self) -> u64 {
        self.0.lock().restart.restarts()
    }

    /// Stores new exports. Returns false if they come from an instance that has been replaced.
    pub fn export(&self, serial: u64, exports: Value) -> bool {
        let mut state = self.0.lock();
        let is_current = state.instance.as_ref().is_some_and(|instance| instance.serial == serial);
        if is_current {
            state.updated_at = None;
        }
        let previous = if is_current { state.exports.replace(exports) } else { Some(exports) };
        // Release the lock first, because dropping thousands of targets is slow.
        drop(state);
        drop(previous);
        is_current
    }
}

/// Methods for running the component.
impl LiveState {
    /// Starts the run loop on `data` if it is built and was not started. If it fails, its restart is
    /// scheduled in `restarts`.
    pub fn start(self: &Arc<Self>, data: &Handle, id: Arc<str>, restarts: &Arc<Restarts>) {
        let mut state = self.0.lock();
        let Some(instance) = &mut state.instance else { return };
        let Some(run) = instance.run.take() else { return };
        let running = data.spawn(run);
        let (finish, finished) = watch::channel(false);
        instance.task = Some(Task { abort: running.abort_handle(), finished });
        let (live, restarts) = (self.clone(), restarts.clone());
        let serial = instance.serial;
        state.run = Health::now(HealthState::Healthy, "started component");
        data.spawn(async move {
            let outcome = running.await;
            live.exited(serial, &id, outcome, &restarts);
            finish.send_replace(true);
        });
    }

    fn exited(
        &self,
        serial: u64,
        id: &Arc<str>,
        outcome: Result<Result<(), RunError>, JoinError>,
        restarts: &Restarts,
    ) {
        let mut state = self.0.lock();
        let Some(instance) = state.instance.as_ref().filter(|instance| instance.serial == serial) else {
            return;
        };
        let stopping = instance.stopping;
        let error = match outcome {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(ClassifiedError::from(error)),
            Err(join_error) => Some(describe_join_error(join_error).into()),
        };
        if !stopping && let Some(error) = &error {
            let backoff = restarts.schedule(id, &mut state.restart);
            state.run = Health::from_error(HealthState::Unhealthy, error.clone().context("component failed"));
            drop(state);
            tracing::error!(
                component_id = &**id,
                error = error.message,
                ?backoff,
                "component failed; restarting"
            );
            return;
        }
        let id = &**id;
        let message = match &error {
            None => "component shut down cleanly".into(),
            Some(error) => error.clone().context("component shut down with error"),
        };
        state.run = Health::from_error(HealthState::Exited, message);
        drop(state);
        match (error, stopping) {
            (None, true) => tracing::debug!(component_id = id, "component stopped"),
            (None, false) => tracing::warn!(component_id = id, "component exited unexpectedly"),
            (Some(error), _) => tracing::error!(component_id = id, error = error.message, "component exited"),
        }
    }

    /// Sends new arguments to the component, if there is one.
    pub fn send_arguments(&self, arguments: Arc<dyn ErasedArguments>) {
        let mut state = self.0.lock();
        (state.updated_at, state.fallback) = (Some(Instant::now()), None);
        let replaced = state.replaced_arguments.take();
        drop(state);
        drop(replaced);
        if let Some(control) = self.control() {
            control.update(arguments);
        }
    }

    /// Whether a recent update may still produce new exports.
    pub fn is_awaiting_exports(&self) -> bool {
        self.0.lock().updated_at.is_some_and(|updated_at| updated_at.elapsed() < EXPORT_WAIT)
    }

    /// Signals the component to stop. Returns its task if the run loop was started.
    pub fn stop(&self, reason: Stop) -> Option<Task> {
        let mut state = self.0.lock();
        let instance = state.instance.as_mut()?;
        instance.stopping = true;
        instance.control.stop(reason);
        instance.task.clone()
    }

    /// Drops the instance if it has not started.
    pub fn drop_unstarted(&self) {
        let unstarted = self.0.lock().instance.take_if(|instance| instance.run.is_some());
        drop(unstarted);
    }

    /// The run loop, if it was signalled to stop.
    pub fn stopping_task(&self) -> Option<Task> {
        self.0.lock().instance.as_ref().filter(|instance| instance.stopping)?.task.clone()
    }

    /// The run loop, if it was started.
    pub fn task(&self) -> Option<Task> {
        self.0.lock().instance.as_ref()?.task.clone()
    }

    /// Waits until a stopping component has released its exclusive resources or its run loop has returned.
    pub async fn resources_released(&self) {
        let (task, control) = {
            let state = self.0.lock();
            let Some(instance) = &state.instance else { return };
            let Some(task) = instance.task.clone() else { return };
            (task, instance.control.clone())
        };
        tokio::select! {
            () = task.finished() => {}
            () = control.resources_released() => {}
        }
    }
}

/// Methods for inspection.
impl LiveState {
    pub fn arguments(&self) -> Option<Arc<dyn ErasedArguments>> {
        self.0.lock().arguments.clone()
    }

    pub fn exports(&self) -> Option<Value> {
        self.0.lock().exports.clone()
    }

    /// The handle to the component, if it was built.
    pub fn control(&self) -> Option<Arc<InstanceControl>> {
        self.0.lock().instance.as_ref().map(|instance| instance.control.clone())
    }

    /// See [`Controller::set_dead_end`](crate::Controller::set_dead_end).
    pub fn set_dead_end(&self, reason: Option<&str>) {
        let mut state = self.0.lock();
        match (&mut state.dead_end, reason) {
            (Some(health), Some(reason)) => health.set(HealthState::Healthy, reason.to_owned()),
            (dead_end, reason) => *dead_end = reason.map(|reason| Health::now(HealthState::Healthy, reason)),
        }
    }

    /// Returns the worst of the evaluation, run loop and self-reported health.
    pub fn health(&self) -> Health {
        let state = self.0.lock();
        let evaluation = state.evaluation.clone();
        match &state.instance {
            Some(instance) => {
                let mut component_health =
                    state.fallback.iter().cloned().fold(instance.control.health(), Health::worst);
                if let Some(dead_end) = &state.dead_end
                    && component_health.state == HealthState::Healthy
                {
                    let message = format!("{}; {}", component_health.message, dead_end.message);
                    component_health = Health { message, is_degraded: true, ..dead_end.clone() };
                }
                evaluation.worst(state.run.clone()).worst(component_health)
            }
            None => evaluation,
        }
    }
}

/// Describes a task failure: the panic message, or that the task was aborted.
fn describe_join_error(error: JoinError) -> String {
    match error.try_into_panic() {
        Ok(payload) => format!("panicked: {}", panic_message(&*payload)),
        Err(_) => "did not finish before its deadline and was aborted".to_owned(),
    }
}
