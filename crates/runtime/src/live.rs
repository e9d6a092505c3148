//! What lives under a node and outlasts reloads: its last good arguments and exports, its health, and the
//! component that was built.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{ErasedArguments, Health, HealthState, InstanceControl, RunError, Stop, panic_message};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use syntax::{Object, Value};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinError};

use crate::plan::Kind;
use crate::restart::{Backoff, Restarts};

/// For how long after new arguments other exports are expected.
const SETTLING: Duration = Duration::from_secs(60);

/// A component's run loop.
type RunLoop = BoxFuture<'static, Result<(), RunError>>;

/// What lives under a node.
#[derive(Default)]
pub(crate) struct Live(Mutex<State>);

struct State {
    /// Those evaluated last without error.
    arguments: Option<Arc<dyn ErasedArguments>>,
    /// The exports of others with which the last evaluation came to them, if it did.
    inputs: Option<Vec<Value>>,
    /// Those published last; none before the component was built.
    exports: Option<Value>,
    /// The component whose first exports this one can't do without.
    awaits: Option<Arc<str>>,
    /// It had to wait, and has not been built since.
    is_overdue: bool,
    evaluation: Health,
    run: Health,
    instance: Option<Instance>,
    /// When it got new arguments, if it has exported nothing since.
    given: Option<Instant>,
    backoff: Backoff,
    /// Why the instance was restarted with older arguments than `arguments`, until it gets an update.
    fallback: Option<Health>,
}

impl Default for State {
    fn default() -> Self {
        let created = Health::now(HealthState::Unknown, "component created");
        Self {
            arguments: None,
            inputs: None,
            exports: None,
            awaits: None,
            is_overdue: false,
            evaluation: created.clone(),
            run: created,
            instance: None,
            given: None,
            backoff: Backoff::default(),
            fallback: None,
        }
    }
}

impl State {
    fn install(&mut self, serial: u64, built: component::Instance) {
        // Those of its predecessor stay until its own follow.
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
        self.backoff.built();
    }
}

/// A component that was built.
struct Instance {
    /// Told apart from its predecessors under the same node, which may still speak up.
    serial: u64,
    control: Arc<InstanceControl>,
    /// The run loop until it is started.
    run: Option<RunLoop>,
    /// Once it is started.
    task: Option<Task>,
    /// Whether it was told to stop.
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
        // The sender goes away only after it has said so, or with the whole data runtime.
        let _ = self.finished.wait_for(|finished| *finished).await;
    }

    /// Ends the run loop wherever it waits next.
    pub fn abort(&self) {
        self.abort.abort();
    }
}

/// What the next evaluation has to be compared with.
pub(crate) struct Last {
    /// The last good arguments.
    pub arguments: Option<Arc<dyn ErasedArguments>>,
    pub existence: Existence,
    /// Whether the component runs with older arguments, because it could not use `arguments`.
    pub is_rejected: bool,
}

/// Whether there is a component under the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existence {
    /// Never built.
    None,
    /// Built, and perhaps running.
    Alive,
    /// Its run loop returned though nobody told it to.
    Exited,
    /// Its run loop has ended after a failure, and a restart is scheduled.
    Failed,
}

/// Evaluation.
impl Live {
    pub fn last(&self) -> Last {
        let state = self.0.lock();
        let existence = match &state.instance {
            None => Existence::None,
            Some(_) if state.backoff.due().is_some() => Existence::Failed,
            Some(Instance { task: Some(task), .. }) if task.is_finished() => Existence::Exited,
            Some(_) => Existence::Alive,
        };
        let is_rejected = state.fallback.is_some()
            || state.instance.as_ref().is_some_and(|instance| instance.control.has_rejected_update());
        Last { arguments: state.arguments.clone(), existence, is_rejected }
    }

    /// Lends exports to a component that can't be built now, so that others need not do without the rest of
    /// what they refer to: receivers that refuse, and no targets. Nothing if it has exports already, or some
    /// for which there is no such value.
    pub fn stand_in(&self, kind: Kind) {
        let Kind::Component(registration) = kind else { return };
        let example = (registration.exports)().stand_in().to_object().unwrap_or_default();
        let vacant = |value: &Value| match value {
            Value::Null => None,
            Value::Array(_) => Some(Value::array(Vec::new())),
            other => Some(other.clone()),
        };
        let exports: Option<Object> =
            example.iter().map(|(name, value)| Some((name.clone(), vacant(value)?))).collect();
        if let Some(exports) = exports {
            self.0.lock().exports.get_or_insert_with(|| Value::object(exports));
        }
    }

    /// The arguments are good; they become the last good ones if they are new.
    pub fn evaluated(&self, arguments: Option<Arc<dyn ErasedArguments>>) {
        let mut state = self.0.lock();
        state.awaits = None;
        if arguments.is_some() {
            state.arguments = arguments;
        }
        state.evaluation.set(HealthState::Healthy, "component evaluated".to_owned());
    }

    /// Notes which exports of others the last good arguments were made of; none while that is open. What was
    /// noted before.
    pub fn made_of(&self, inputs: Option<Vec<Value>>) -> Option<Vec<Value>> {
        std::mem::replace(&mut self.0.lock().inputs, inputs)
    }

    /// Others see this value from now on.
    pub fn passes(&self, value: Value) {
        self.0.lock().exports = Some(value);
    }

    /// The evaluation failed: arguments and exports stay as they were.
    pub fn evaluation_failed(&self, reason: &str) {
        let mut state = self.0.lock();
        state.awaits = None;
        state.evaluation.set(HealthState::Unhealthy, format!("component evaluation failed: {reason}"));
    }

    /// The component can't be evaluated before another one has exports, which will come.
    pub fn awaits(&self, other: Arc<str>) {
        let mut state = self.0.lock();
        state.evaluation.set(HealthState::Unknown, format!("waits for {other}"));
        state.awaits = Some(other);
        state.is_overdue = state.instance.is_none();
    }

    /// Whose exports will come before this component has some; `id` is its own.
    pub fn awaited(&self, id: &Arc<str>) -> Option<Arc<str>> {
        let state = self.0.lock();
        let is_late = state.instance.is_some() && state.exports.is_none();
        state.awaits.clone().or_else(|| is_late.then(|| id.clone()))
    }

    /// What it waited for has come, and it could not be built with it.
    pub fn is_overdue(&self) -> bool {
        let state = self.0.lock();
        state.is_overdue && state.awaits.is_none()
    }

    /// A component was built; one that exited before gives way to it.
    pub fn built(&self, serial: u64, arguments: Arc<dyn ErasedArguments>, built: component::Instance) {
        let mut state = self.0.lock();
        state.awaits = None;
        state.is_overdue = false;
        state.arguments = Some(arguments);
        state.install(serial, built);
        state.evaluation.set(HealthState::Healthy, "component evaluated".to_owned());
    }

    /// Replaces a failed instance. `rejection` is why it was not built with the newest arguments, if it was
    /// not.
    pub fn restarted(&self, serial: u64, built: component::Instance, rejection: Option<&str>) {
        let mut state = self.0.lock();
        state.install(serial, built);
        state.fallback = rejection.map(|error| {
            Health::now(HealthState::Unhealthy, format!("the last good arguments stay: {error}"))
        });
    }

    /// Schedules another attempt after the component could not be built.
    pub fn build_failed(&self, id: &Arc<str>, error: &str, restarts: &Restarts) {
        let mut state = self.0.lock();
        let backoff = restarts.schedule(id, &mut state.backoff);
        state.run.set(HealthState::Unhealthy, format!("component could not be restarted: {error}"));
        drop(state);
        tracing::error!(component_id = &**id, error, ?backoff, "component could not be started; retrying");
    }

    /// Whether the component has failed and its backoff has elapsed.
    pub fn is_restart_due(&self) -> bool {
        self.0.lock().backoff.due().is_some_and(|due| due <= tokio::time::Instant::now())
    }

    /// How often the component was restarted after a failure.
    pub fn restarts(&self) -> u64 {
        self.0.lock().backoff.restarts()
    }

    /// Takes new exports; false if they come from a component that is no longer the one under this node.
    pub fn export(&self, serial: u64, exports: Value) -> bool {
        let mut state = self.0.lock();
        let current = state.instance.as_ref().is_some_and(|instance| instance.serial == serial);
        state.given = state.given.filter(|_| !current);
        let gone = if current { state.exports.replace(exports) } else { Some(exports) };
        // Many thousand targets take their time to be dropped.
        drop(state);
        drop(gone);
        current
    }
}

/// Running.
impl Live {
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
            Ok(Err(error)) => Some(error.to_string()),
            Err(join) => Some(why_aborted(join)),
        };
        if let Some(error) = error.as_ref().filter(|_| !stopping) {
            let backoff = restarts.schedule(id, &mut state.backoff);
            state.run = Health::now(HealthState::Unhealthy, format!("component failed: {error}"));
            drop(state);
            tracing::error!(component_id = &**id, error, ?backoff, "component failed; restarting");
            return;
        }
        let id = &**id;
        let message = match &error {
            None => "component shut down cleanly".to_owned(),
            Some(error) => format!("component shut down with error: {error}"),
        };
        state.run = Health::now(HealthState::Exited, message);
        drop(state);
        match (error, stopping) {
            (None, true) => tracing::debug!(component_id = id, "component stopped"),
            (None, false) => tracing::warn!(component_id = id, "component exited though nobody stopped it"),
            (Some(error), _) => tracing::error!(component_id = id, error, "component exited"),
        }
    }

    /// Gives new arguments to the component, if there is one.
    pub fn give(&self, arguments: Arc<dyn ErasedArguments>) {
        let mut state = self.0.lock();
        (state.given, state.fallback) = (Some(Instant::now()), None);
        drop(state);
        if let Some(control) = self.control() {
            control.update(arguments);
        }
    }

    /// Whether other exports may follow from arguments that it got a short while ago.
    pub fn is_settling(&self) -> bool {
        self.0.lock().given.is_some_and(|given| given.elapsed() < SETTLING)
    }

    /// Tells the component to finish. Its task, if its run loop was started.
    pub fn stop(&self, reason: Stop) -> Option<Task> {
        let mut state = self.0.lock();
        let instance = state.instance.as_mut()?;
        instance.stopping = true;
        instance.control.stop(reason);
        instance.task.clone()
    }

    /// The run loop, if it was started.
    pub fn task(&self) -> Option<Task> {
        self.0.lock().instance.as_ref()?.task.clone()
    }

    /// Waits until the component, which was told to stop, holds nothing any more that others could need: at
    /// the latest when its run loop has returned.
    pub async fn way_is_free(&self) {
        let (task, control) = {
            let state = self.0.lock();
            let Some(instance) = &state.instance else { return };
            let Some(task) = instance.task.clone() else { return };
            (task, instance.control.clone())
        };
        tokio::select! {
            () = task.finished() => {}
            () = control.let_go() => {}
        }
    }
}

/// Looking.
impl Live {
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

    /// The worst of evaluation, run loop, and what the component says of itself.
    pub fn health(&self) -> Health {
        let state = self.0.lock();
        let evaluation = state.evaluation.clone();
        match &state.instance {
            Some(instance) => {
                let own = state.fallback.iter().cloned().fold(instance.control.health(), Health::worst);
                evaluation.worst(state.run.clone()).worst(own)
            }
            None => evaluation,
        }
    }
}

/// In words: a panic's message, or that the task was aborted.
fn why_aborted(error: JoinError) -> String {
    match error.try_into_panic() {
        Ok(payload) => format!("panicked: {}", panic_message(&*payload)),
        Err(_) => "did not finish before its deadline and was aborted".to_owned(),
    }
}
