//! The runtime's interface to a component: a setup at build time and a stream of events at run time.

use std::collections::HashSet;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::flow::Signal;
use prometheus::Registry;
use self_metrics::Metrics;
use syntax::{Block, Statement, Value};
use tokio::sync::{mpsc, oneshot, watch};

use crate::component::Component;
use crate::health::HealthCell;
use crate::instance::ErasedArguments;
use crate::receiver::Receiver;
use crate::report::{EndpointReports, SourceReport};
use crate::serve::{ComponentHttp, HttpCell, SupervisedHttp};
use crate::services::Services;
use crate::supervisor::Supervisor;
use crate::tap::Tap;
use crate::updates::Updates;
use crate::wiring::WiringListeners;

/// The identity and resources that a component has for its whole lifetime.
#[derive(Clone)]
pub struct Setup {
    pub(crate) id: Arc<str>,
    pub(crate) data_path: PathBuf,
    pub(crate) configured_paths: Arc<HashSet<PathBuf>>,
    pub(crate) metrics: Metrics,
    pub(crate) services: Services,
    pub(crate) health: HealthCell,
    pub(crate) tap: Tap,
    pub(crate) endpoints: EndpointReports,
    pub(crate) http: HttpCell,
    pub(crate) hold: ResourceHold,
    pub(crate) defer_exports: Arc<AtomicBool>,
    pub(crate) supervisor: Supervisor,
    pub(crate) wiring_listeners: WiringListeners,
}

/// Tracks whether a running component still holds resources that a successor may need.
#[derive(Clone)]
pub(crate) struct ResourceHold(Arc<watch::Sender<bool>>);

impl Default for ResourceHold {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(true)))
    }
}

impl ResourceHold {
    /// Waits until the component has released its resources.
    pub(crate) async fn released(&self) {
        // The sender lives as long as this cell.
        let _ = self.0.subscribe().wait_for(|is_held| !is_held).await;
    }
}

impl Setup {
    /// Returns the component's global ID, such as `prometheus.scrape.default`. It consists of the module
    /// path, `/`, the block name and the label.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the component's private data directory, which may not exist yet.
    #[must_use]
    pub fn data_path(&self) -> &Path {
        &self.data_path
    }

    /// Whether the directory belongs to a component in the current configuration. Other directories may have
    /// been left by renamed components.
    #[must_use]
    pub fn is_configured(&self, data_path: &Path) -> bool {
        self.configured_paths.contains(data_path)
    }

    /// Returns the component's metrics. They get the `component_id` and `component_path` labels and are
    /// removed with the component.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Returns the registry for custom collectors, which are evaluated when metrics are gathered.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        self.metrics.registry()
    }

    /// Returns the application's shared services.
    #[must_use]
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// Declares during `build` that the exports have no value yet, for example because a secret must be
    /// fetched first.
    ///
    /// The exports that `build` returns are then ignored. Until the first [`Context::export`], blocks that
    /// reference them are not built and the process is not ready. This is not an error.
    pub fn defer_exports(&self) {
        self.defer_exports.store(true, Ordering::Relaxed);
    }

    /// Returns the cell in which the component and its tasks report health.
    #[must_use]
    pub fn health(&self) -> &HealthCell {
        &self.health
    }

    /// Returns the supervisor, through which the component reports failures that require a restart.
    #[must_use]
    pub fn supervisor(&self) -> &Supervisor {
        &self.supervisor
    }

    /// The component's receiver for a signal, closed until it is filled. A restarted component gets the same
    /// receiver, so the copies that other components hold keep working.
    #[must_use]
    pub fn receiver<S: Signal>(&self) -> Receiver<S> {
        Receiver::supervised(&self.id, &self.supervisor)
    }

    /// Returns the cell in which a writer reports the state of its endpoints.
    #[must_use]
    pub fn endpoints(&self) -> &EndpointReports {
        &self.endpoints
    }

    /// Returns the component's live debugging tap.
    #[must_use]
    pub fn tap(&self) -> &Tap {
        &self.tap
    }

    /// Signals that a removed component that is still shutting down has released its exclusive resources,
    /// such as ports and files. New components can then start without waiting for it to exit.
    pub fn release_resources(&self) {
        self.hold.0.send_replace(false);
    }

    /// Routes requests under `/api/v0/component/<id>/` to `handler`.
    pub fn serve(&self, handler: Arc<dyn ComponentHttp>) {
        *self.http.lock() = Some(Arc::new(SupervisedHttp { handler, supervisor: self.supervisor.clone() }));
    }

    /// Returns the registered HTTP handler, for tests.
    #[must_use]
    pub fn http_handler(&self) -> Option<Arc<dyn ComponentHttp>> {
        self.http.lock().clone()
    }

    /// Creates a setup without a runtime, for component tests. Its metrics use a separate registry.
    #[must_use]
    pub fn detached(id: &str, data_path: &Path, services: Services) -> Self {
        Self {
            id: id.into(),
            data_path: data_path.to_owned(),
            configured_paths: Arc::default(),
            metrics: Metrics::detached(),
            services,
            health: HealthCell::default(),
            tap: Tap::default(),
            endpoints: EndpointReports::default(),
            http: HttpCell::default(),
            hold: ResourceHold::default(),
            defer_exports: Arc::default(),
            supervisor: Supervisor::default(),
            wiring_listeners: WiringListeners::default(),
        }
    }
}

/// Why a component is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The component was removed from the configuration and must clean up, for example by sending staleness
    /// markers and releasing targets.
    Removed,
    /// The process is exiting. The component must hand over and flush, since another process may continue its
    /// work.
    Exit,
    /// The component has failed. It must flush and leave its stored state to the instance that replaces it.
    Restart,
}

/// An event for a running component.
#[derive(Debug)]
pub enum Event<A> {
    /// New arguments. If several updates arrived since the last event, only the newest is delivered. A
    /// component that cannot use them calls [`HealthCell::reject_update`] before it requests the next event.
    /// Each reload then retries them.
    Update(A),
    /// A request for the component's debug info.
    Debug(DebugReply),
    /// The final event. The component must flush the data it has received and return within the runtime's
    /// deadline.
    Stop(Stop),
}

/// The outcome of [`Context::run_until_event`].
pub enum WorkOutcome<T, A> {
    /// The work completed.
    Done(T),
    /// New arguments arrived, and the work was cancelled.
    Update(A),
    /// The component must stop, and the work was cancelled.
    Stop,
}

/// The reply channel of [`Event::Debug`]. Dropping it produces an empty reply.
#[derive(Debug)]
pub struct DebugReply(pub(crate) DebugRequest);

/// What a requester waits for.
#[derive(Debug)]
pub(crate) enum DebugRequest {
    Info(oneshot::Sender<Vec<Statement>>),
    Sources(oneshot::Sender<Vec<SourceReport>>),
}

impl DebugReply {
    /// Replies with the attributes and blocks of `info`.
    pub fn send(self, info: &impl Block) {
        self.send_body(info.to_body());
    }

    /// Replies for a component that reads logs. Only the function that the requester needs is called.
    pub fn send_sources<B: Block>(
        self,
        info: impl FnOnce() -> B,
        sources: impl FnOnce() -> Vec<SourceReport>,
    ) {
        match self.0 {
            DebugRequest::Sources(reply) => drop(reply.send(sources())),
            DebugRequest::Info(_) => self.send(&info()),
        }
    }

    /// Replies with manually built statements, for debug info that has repeated blocks.
    pub fn send_body(self, body: Vec<Statement>) {
        // Sending fails only if the requester has stopped waiting.
        match self.0 {
            DebugRequest::Info(reply) => drop(reply.send(body)),
            DebugRequest::Sources(reply) => drop(reply.send(Vec::new())),
        }
    }
}

/// The callback that passes changed exports to the runtime.
pub(crate) type OnExport = Arc<dyn Fn(Value) + Send + Sync>;

/// A running component's handle to the runtime.
pub struct Context<C: Component> {
    setup: Setup,
    inbox: Inbox,
    /// The last published exports, or `None` if none have been published.
    last_exports: Option<C::Exports>,
    on_export: OnExport,
}

impl<C: Component> Context<C> {
    pub(crate) fn new(
        setup: Setup,
        updates: Updates,
        debug: mpsc::Receiver<DebugReply>,
        stop: watch::Receiver<Option<Stop>>,
        last_exports: Option<C::Exports>,
        on_export: OnExport,
    ) -> Self {
        Self { setup, inbox: Inbox { updates, is_updating: false, debug, stop }, last_exports, on_export }
    }

    /// Returns the setup that the component was built with.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Returns the cell in which the component reports its health.
    #[must_use]
    pub fn health(&self) -> &HealthCell {
        &self.setup.health
    }

    /// Publishes exports. If they differ from the last published ones, dependent blocks are reevaluated.
    pub fn export(&mut self, exports: C::Exports) {
        if self.last_exports.as_ref() != Some(&exports) {
            (self.on_export)(exports.to_value());
            self.last_exports = Some(exports);
        }
    }

    /// Waits for the next event. Cancel-safe, so it can be used in `select!`. After [`Event::Stop`], every
    /// call returns `Stop`.
    pub async fn next(&mut self) -> Event<C::Arguments> {
        loop {
            match self.inbox.next(&self.setup).await {
                Event::Update(arguments) => {
                    if let Some(arguments) = (*arguments).as_any_ref().downcast_ref::<C::Arguments>() {
                        return Event::Update(arguments.clone());
                    }
                }
                Event::Debug(reply) => return Event::Debug(reply),
                Event::Stop(stop) => return Event::Stop(stop),
            }
        }
    }

    /// Awaits `work` while replying to debug requests with `info`. Any other event cancels the work.
    pub async fn run_until_event<T>(
        &mut self,
        info: &impl Block,
        work: impl Future<Output = T>,
    ) -> WorkOutcome<T, C::Arguments> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                event = self.next() => match event {
                    Event::Update(arguments) => return WorkOutcome::Update(arguments),
                    Event::Debug(reply) => reply.send(info),
                    Event::Stop(_) => return WorkOutcome::Stop,
                },
                output = &mut work => return WorkOutcome::Done(output),
            }
        }
    }

    /// Waits for the stop and discards all other events.
    pub async fn stopped(&mut self) -> Stop {
        loop {
            if let Event::Stop(stop) = self.next().await {
                return stop;
            }
        }
    }
}

/// The sources of a component's events. It is not generic, so it is compiled once for all component types.
struct Inbox {
    updates: Updates,
    /// Whether the last event was an update.
    is_updating: bool,
    debug: mpsc::Receiver<DebugReply>,
    stop: watch::Receiver<Option<Stop>>,
}

impl Inbox {
    async fn next(&mut self, setup: &Setup) -> Event<Arc<dyn ErasedArguments>> {
        let Setup { health, supervisor, .. } = setup;
        // An update during which the component failed stays unfinished, so that the reload fails too.
        if std::mem::take(&mut self.is_updating) && !supervisor.has_failed() {
            self.updates.finish(health.update_failure().is_none());
        }

        tokio::select! {
            biased;
            stop = stopped(&mut self.stop) => Event::Stop(stop),
            () = supervisor.failed() => Event::Stop(Stop::Restart),
            Some(arguments) = self.updates.next() => {
                self.is_updating = true;
                health.clear_update_failure();
                Event::Update(arguments)
            }
            Some(reply) = self.debug.recv() => Event::Debug(reply),
        }
    }
}

/// Waits for the stop signal. A dropped runtime counts as a process exit.
async fn stopped(stop: &mut watch::Receiver<Option<Stop>>) -> Stop {
    match stop.wait_for(Option::is_some).await {
        Ok(reason) => reason.unwrap_or(Stop::Exit),
        Err(_) => Stop::Exit,
    }
}
