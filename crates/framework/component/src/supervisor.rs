//! Failure detection for one instance of a component.
//!
//! A component's code runs in its run loop, in tasks that it spawns, and in the tasks of its callers. A panic
//! in any of them marks the instance as failed: its receivers reject input, its run loop gets
//! [`Stop::Restart`](crate::Stop::Restart) and ends with an error, and the runtime builds a new instance.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use error_kind::ClassifiedError;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::component::RunError;
use crate::health::{Health, HealthState};

/// How long the run loop of a failed instance may take to flush before it is dropped.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(15);

tokio::task_local! {
    /// The supervisor of the component whose code the current task runs.
    static CURRENT: Supervisor;
}

/// Records the first failure of a component instance. Clones share their state.
#[derive(Clone, Default)]
pub struct Supervisor(Arc<Inner>);

#[derive(Default)]
struct Inner {
    failure: watch::Sender<Option<Failure>>,
    /// The slots of the component's receivers by signal, shared by all of its instances. The references are
    /// weak because a slot's consumer may hold the supervisor.
    inputs: Arc<Mutex<HashMap<TypeId, Weak<dyn SupervisedInput>>>>,
    /// The component that this one is a part of, and that fails with it.
    parent: Option<Supervisor>,
}

#[derive(Clone)]
struct Failure {
    reason: ClassifiedError,
    health: Health,
}

/// The slot of a receiver, with its signal erased.
pub(crate) trait SupervisedInput: Any + Send + Sync {
    /// Rejects data until the next [`SupervisedInput::resume`], if `owner` still owns the slot.
    fn suspend(&self, owner: &Supervisor);

    /// Transfers the slot to `owner` and accepts data again, unless `owner` has failed already.
    fn resume(&self, owner: &Supervisor);
}

/// A reference to a supervisor that does not keep it alive.
#[derive(Clone, Default)]
pub(crate) struct WeakSupervisor(Weak<Inner>);

impl WeakSupervisor {
    pub fn upgrade(&self) -> Option<Supervisor> {
        self.0.upgrade().map(Supervisor)
    }

    pub fn is(&self, supervisor: &Supervisor) -> bool {
        self.0.as_ptr() == Arc::as_ptr(&supervisor.0)
    }
}

impl Supervisor {
    /// Marks the instance as failed, so that it rejects input and is restarted. Only the first call counts.
    pub fn fail(&self, reason: impl Into<ClassifiedError>) {
        let reason = reason.into();
        let health = Health::from_error(HealthState::Unhealthy, reason.clone().context("component failed"));
        let is_first = self.0.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            failure.get_or_insert_with(|| Failure { reason: reason.clone(), health });
            is_first
        });
        if is_first {
            self.suspend_inputs();
            if let Some(parent) = &self.0.parent {
                parent.fail(reason);
            }
        }
    }

    /// Whether the instance has failed.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.0.failure.borrow().is_some()
    }

    /// Runs `work`. If it panics, the instance fails and the result is `None`.
    pub fn catch<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        catch_unwind(AssertUnwindSafe(work)).inspect_err(|payload| self.panicked(&**payload)).ok()
    }

    /// Awaits `work`. If it panics, the instance fails and the result is `None`.
    pub async fn catch_async<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let outcome = AssertUnwindSafe(CURRENT.scope(self.clone(), work)).catch_unwind().await;
        outcome.inspect_err(|payload| self.panicked(&**payload)).ok()
    }

    pub(crate) fn panicked(&self, payload: &(dyn Any + Send)) {
        self.fail(format!("panicked: {}", panic_message(payload)));
    }

    /// The supervisor of the instance that replaces this one and inherits its receivers.
    pub(crate) fn successor(&self) -> Self {
        Self(Arc::new(Inner { inputs: self.0.inputs.clone(), ..Inner::default() }))
    }

    /// The supervisor of a part of this component.
    pub(crate) fn child(&self) -> Self {
        Self(Arc::new(Inner { parent: Some(self.clone()), ..Inner::default() }))
    }

    /// Whether the instance is a part of another component.
    pub(crate) fn is_child(&self) -> bool {
        self.0.parent.is_some()
    }

    pub(crate) fn downgrade(&self) -> WeakSupervisor {
        WeakSupervisor(Arc::downgrade(&self.0))
    }

    /// The health to report, if the instance has failed.
    pub(crate) fn health(&self) -> Option<Health> {
        self.0.failure.borrow().as_ref().map(|failure| failure.health.clone())
    }

    /// Waits until the instance has failed. Cancel-safe.
    pub(crate) async fn failed(&self) {
        // The sender lives as long as `self`.
        let _ = self.0.failure.subscribe().wait_for(Option::is_some).await;
    }

    /// The component's slot of type `T`: that of an earlier instance, or a new one.
    pub(crate) fn input<T: SupervisedInput>(&self, new: impl FnOnce() -> T) -> Arc<T> {
        let mut inputs = self.0.inputs.lock();
        let existing = inputs.get(&TypeId::of::<T>()).and_then(Weak::upgrade);
        if let Some(Ok(existing)) =
            existing.map(|existing| (existing as Arc<dyn Any + Send + Sync>).downcast())
        {
            return existing;
        }
        let input = Arc::new(new());
        input.resume(self);
        inputs.insert(TypeId::of::<T>(), Arc::<T>::downgrade(&input));
        input
    }

    fn inputs(&self) -> Vec<Arc<dyn SupervisedInput>> {
        self.0.inputs.lock().values().filter_map(Weak::upgrade).collect()
    }

    /// Whether the component has a receiver.
    pub(crate) fn has_inputs(&self) -> bool {
        !self.0.inputs.lock().is_empty()
    }

    fn suspend_inputs(&self) {
        self.inputs().iter().for_each(|input| input.suspend(self));
    }

    /// Builds the instance. Inherited receivers stay suspended until that has succeeded, so that no data
    /// reaches a partly built component.
    pub(crate) fn build<T, E>(&self, build: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let built = CURRENT.sync_scope(self.clone(), build)?;
        self.inputs().iter().for_each(|input| input.resume(self));
        Ok(built)
    }

    /// Drives the run loop. Returns the first failure of the instance, wherever it occurred.
    pub(crate) async fn run(self, run: BoxFuture<'static, Result<(), RunError>>) -> Result<(), RunError> {
        let flush_timeout = async {
            self.failed().await;
            tokio::time::sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            outcome = self.catch_async(run) => {
                if let Some(Err(error)) = outcome {
                    self.fail(error);
                }
            }
            () = flush_timeout => {}
        }
        self.suspend_inputs();
        let failure = self.0.failure.borrow().clone();
        failure.map_or(Ok(()), |failure| Err(failure.reason.into()))
    }
}

/// Spawns a task that belongs to the current component: if the task panics, the component fails. Outside of a
/// component this is `tokio::spawn`.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(supervised(task))
}

/// Attaches `task` to the current component as [`spawn`] does, for use with a `JoinSet`.
pub fn supervised<T>(task: impl Future<Output = T>) -> impl Future<Output = T> {
    let supervisor = CURRENT.try_with(Supervisor::clone).unwrap_or_default();
    let task = attribution::inherit(task);
    AssertUnwindSafe(CURRENT.scope(supervisor.clone(), task)).catch_unwind().map(move |outcome| {
        outcome.unwrap_or_else(|payload| {
            supervisor.panicked(&*payload);
            resume_unwind(payload)
        })
    })
}

/// The message of a panic.
#[must_use]
pub fn panic_message(payload: &(dyn Any + Send)) -> &str {
    payload
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no message")
}
