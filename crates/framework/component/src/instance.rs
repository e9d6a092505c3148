//! The runtime's type-erased view of a built component.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use error_kind::ClassifiedError;
use futures_util::future::BoxFuture;
use syntax::{Statement, Value};
use tokio::sync::{mpsc, oneshot, watch};

use crate::component::RunError;
use crate::context::DebugRequest;
use crate::context::Setup;
use crate::context::{DebugReply, Stop};
use crate::health::{Health, HealthState};
use crate::report::{EndpointReport, SourceReport};
use crate::serve::ComponentHttp;
use crate::tap::Tap;
use crate::updates::Updates;

/// The maximum number of debug requests that can wait for a busy component. Further requests get an empty
/// reply.
pub(crate) const MAX_DEBUG_REQUESTS: usize = 4;
/// How long a debug request waits for a busy component.
const DEBUG_TIMEOUT: Duration = Duration::from_secs(1);

/// Type-erased decoded arguments.
pub trait ErasedArguments: Any + Send + Sync {
    /// Whether `other` has the same type and value.
    fn equals(&self, other: &dyn ErasedArguments) -> bool;
    /// Returns the arguments as statements with secrets redacted, for the API and the UI.
    fn to_body(&self) -> Vec<Statement>;
    /// Returns `self` for downcasting.
    fn as_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync>;
    /// Returns `self` for downcasting.
    fn as_any_ref(&self) -> &dyn Any;
}

impl<A: syntax::Block + PartialEq + Send + Sync + 'static> ErasedArguments for A {
    fn equals(&self, other: &dyn ErasedArguments) -> bool {
        other.as_any_ref().downcast_ref::<A>() == Some(self)
    }

    fn to_body(&self) -> Vec<Statement> {
        syntax::Block::to_body(self)
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }

    fn as_any_ref(&self) -> &dyn Any {
        self
    }
}

/// A built component: its run loop, which has not started yet, and its control handle.
pub struct Instance {
    /// The run loop; spawn it once on the data runtime.
    pub run: BoxFuture<'static, Result<(), RunError>>,
    /// The initial exports, or `None` if the component publishes them later.
    pub exports: Option<Value>,
    /// The control handle.
    pub control: InstanceControl,
}

/// Passes new arguments to a running component. Returns false if they have the wrong type.
pub(crate) type SendUpdate = fn(&Updates, Arc<dyn ErasedArguments>) -> bool;

/// The runtime's handle to a component.
pub struct InstanceControl {
    pub(crate) setup: Setup,
    pub(crate) update: SendUpdate,
    pub(crate) updates: Updates,
    pub(crate) debug: mpsc::Sender<DebugReply>,
    pub(crate) stop: watch::Sender<Option<Stop>>,
}

impl InstanceControl {
    /// Sends new arguments, which the component receives with its next event. Only the newest pending update
    /// is delivered. Returns false and does nothing if the arguments have the wrong type.
    pub fn update(&self, arguments: Arc<dyn ErasedArguments>) -> bool {
        (self.update)(&self.updates, arguments)
    }

    /// Waits until the component has processed all updates. Cancel-safe.
    ///
    /// # Errors
    /// The component rejected the last update, or failed before it had applied it.
    pub async fn applied(&self) -> Result<(), ClassifiedError> {
        let failure = tokio::select! {
            biased;
            () = self.updates.processed() => self.setup.health.update_failure(),
            () = self.setup.supervisor.failed() => self.setup.supervisor.health(),
        };
        failure.map_or(Ok(()), |failure| Err(failure.error()))
    }

    /// Whether the component rejected its last update.
    #[must_use]
    pub fn has_rejected_update(&self) -> bool {
        self.setup.health.update_failure().is_some()
    }

    /// Whether the instance has failed and will be replaced.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.setup.supervisor.has_failed()
    }

    /// Whether the component's exports come from a server, and so follow its arguments with a delay.
    #[must_use]
    pub fn defers_exports(&self) -> bool {
        self.setup.defer_exports.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// The last arguments that the component accepted.
    #[must_use]
    pub fn accepted_arguments(&self) -> Option<Arc<dyn ErasedArguments>> {
        self.updates.accepted()
    }

    /// Whether the component has a receiver, so that its arguments can change where a pipeline leads.
    #[must_use]
    pub fn has_receiver(&self) -> bool {
        self.setup.supervisor.has_inputs()
    }

    /// Calls the component's [`WiringListener`](crate::WiringListener)s.
    pub fn notify_wired(&self) {
        self.setup.supervisor.catch(|| self.setup.wiring_listeners.notify());
    }

    /// Signals the component to stop. Its run loop returns when the shutdown is complete.
    pub fn stop(&self, reason: Stop) {
        self.stop.send_replace(Some(reason));
    }

    /// Waits until the component has released its exclusive resources with [`Setup::release_resources`]. Most
    /// components never call it and just return from their run loop.
    pub async fn resources_released(&self) {
        self.setup.hold.released().await;
    }

    /// The health that the component reports, overridden by a failure or a rejected update.
    #[must_use]
    pub fn health(&self) -> Health {
        let reported = self.setup.health.get();
        let is_failing = reported.fails_probe() || reported.state == HealthState::Exited;

        let rejected = self.setup.health.update_failure().filter(|_| !is_failing);
        self.setup.supervisor.health().or(rejected).unwrap_or(reported)
    }

    /// The component's metrics.
    #[must_use]
    pub fn registry(&self) -> &prometheus::Registry {
        self.setup.registry()
    }

    /// Returns the component's live debugging tap.
    #[must_use]
    pub fn tap(&self) -> &Tap {
        &self.setup.tap
    }

    /// Returns the handler for requests under the component's HTTP path, if there is one.
    #[must_use]
    pub fn http(&self) -> Option<Arc<dyn ComponentHttp>> {
        self.setup.http.lock().clone()
    }

    /// Returns the component's debug info. It is empty if the component has none or does not reply within a
    /// second.
    pub async fn debug_info(&self) -> Vec<Statement> {
        self.request(DebugRequest::Info).await.unwrap_or_default()
    }

    /// Returns the logs that the component reads, or `None` if it does not reply within a second.
    pub async fn sources(&self) -> Option<Vec<SourceReport>> {
        self.request(DebugRequest::Sources).await
    }

    async fn request<T>(&self, request: fn(oneshot::Sender<T>) -> DebugRequest) -> Option<T> {
        let (reply, response) = oneshot::channel();
        self.debug.try_send(DebugReply(request(reply))).ok()?;
        tokio::time::timeout(DEBUG_TIMEOUT, response).await.ok()?.ok()
    }

    /// Returns the state of the component's endpoints, which is at most a tick old.
    #[must_use]
    pub fn endpoints(&self) -> Vec<EndpointReport> {
        self.setup.endpoints.get()
    }

    /// Returns the account of the component's items.
    #[must_use]
    pub fn account(&self) -> &self_metrics::ItemTotals {
        self.setup.metrics.account()
    }
}
