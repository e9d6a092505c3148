//! What the runtime gives a component: its setup while it is built, and one stream of events while it runs.

use std::collections::HashSet;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use metrics::Metrics;
use model::flow::Signal;
use prometheus::Registry;
use syntax::{Block, Statement, Value};
use tokio::sync::{mpsc, oneshot, watch};

use crate::component::Component;
use crate::health::HealthCell;
use crate::receiver::Receiver;
use crate::serve::{ComponentHttp, HttpCell, SupervisedHttp};
use crate::services::Services;
use crate::supervisor::Supervisor;
use crate::tap::Tap;
use crate::updates::Updates;

/// What a component has from its birth on.
#[derive(Clone)]
pub struct Setup {
    pub(crate) id: Arc<str>,
    pub(crate) data_path: PathBuf,
    pub(crate) configured: Arc<HashSet<PathBuf>>,
    pub(crate) metrics: Metrics,
    pub(crate) services: Services,
    pub(crate) health: HealthCell,
    pub(crate) tap: Tap,
    pub(crate) http: HttpCell,
    pub(crate) hold: HoldCell,
    pub(crate) exports_follow: Arc<AtomicBool>,
    pub(crate) supervisor: Supervisor,
}

/// Whether a component has let go of what a successor may need, while it is still running.
#[derive(Clone)]
pub(crate) struct HoldCell(Arc<watch::Sender<bool>>);

impl Default for HoldCell {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(true)))
    }
}

impl HoldCell {
    /// Waits until the component has let go.
    pub(crate) async fn let_go(&self) {
        // The sender lives as long as this cell.
        let _ = self.0.subscribe().wait_for(|holds| !holds).await;
    }
}

impl Setup {
    /// The component's global ID: module path, `/`, block name and label: `prometheus.scrape.default`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The folder that belongs to this component alone. It need not exist yet.
    #[must_use]
    pub fn data_path(&self) -> &Path {
        &self.data_path
    }

    /// Whether the folder belongs to a component that the configuration has. Others may have been renamed.
    #[must_use]
    pub fn is_configured(&self, data_path: &Path) -> bool {
        self.configured.contains(data_path)
    }

    /// The component's metrics; `component_id` and `component_path` are added, and all of them vanish with
    /// the component.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Where collectors that are read when somebody looks are registered.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        self.metrics.registry()
    }

    /// What the product offers beyond this contract.
    #[must_use]
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// Says, in `build`, that the exports have no value yet, as for a secret that is kept elsewhere. What
    /// `build` returns is not shown then. Until the first [`Context::export`], blocks that refer to them are
    /// not built, which is no error, and the process is not ready.
    pub fn exports_follow(&self) {
        self.exports_follow.store(true, Ordering::Relaxed);
    }

    /// Where the component says how it is. Shared with everything that the component starts.
    #[must_use]
    pub fn health(&self) -> &HealthCell {
        &self.health
    }

    /// Where the component reports a failure that requires a restart.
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

    /// Where the component's data can be watched.
    #[must_use]
    pub fn tap(&self) -> &Tap {
        &self.tap
    }

    /// For a component that was removed and takes its time to finish: it holds nothing any more that others
    /// could need, such as a port or a file, so that what is new in the configuration need not wait for its
    /// end.
    pub fn let_go(&self) {
        self.hold.0.send_replace(false);
    }

    /// Answers requests under `/api/v0/component/<id>/` with `handler` from now on.
    pub fn serve(&self, handler: Arc<dyn ComponentHttp>) {
        *self.http.lock() = Some(Arc::new(SupervisedHttp { handler, supervisor: self.supervisor.clone() }));
    }

    /// What answers requests, for tests.
    #[must_use]
    pub fn served(&self) -> Option<Arc<dyn ComponentHttp>> {
        self.http.lock().clone()
    }

    /// A setup outside any runtime, for tests of components: metrics in a registry of its own.
    #[must_use]
    pub fn detached(id: &str, data_path: &Path, services: Services) -> Self {
        Self {
            id: id.into(),
            data_path: data_path.to_owned(),
            configured: Arc::default(),
            metrics: Metrics::detached(),
            services,
            health: HealthCell::default(),
            tap: Tap::default(),
            http: HttpCell::default(),
            hold: HoldCell::default(),
            exports_follow: Arc::default(),
            supervisor: Supervisor::default(),
        }
    }
}

/// Why a component is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The configuration no longer has it: end what it began (staleness markers, released targets).
    Removed,
    /// The process ends: hand over and flush, somebody else may go on.
    Exit,
    /// The component has failed: flush, and leave stored state to the instance that replaces it.
    Restart,
}

/// What happens to a running component.
#[derive(Debug)]
pub enum Event<A> {
    /// New arguments. If several came in the meantime, only the newest is given. A component that cannot use
    /// them calls [`HealthCell::refused`] before it requests the next event; each reload then retries them.
    Update(A),
    /// Somebody looks at the component: answer with its debug info.
    Debug(DebugReply),
    /// Finish and return. Comes last; what was received must be flushed within the runtime's deadline.
    Stop(Stop),
}

/// How it went with [`Context::attend`].
pub enum Attended<T, A> {
    /// The work is done.
    Done(T),
    /// There are new arguments; the work was given up.
    Update(A),
    /// The component is to finish; the work was given up.
    Stop,
}

/// Takes the answer to [`Event::Debug`]. Dropping it answers with nothing.
#[derive(Debug)]
pub struct DebugReply(pub(crate) oneshot::Sender<Vec<Statement>>);

impl DebugReply {
    /// Answers with the attributes and blocks of `info`.
    pub fn send(self, info: &impl Block) {
        // The asker may have given up; then nobody wants the answer.
        let _ = self.0.send(info.to_body());
    }

    /// Answers with statements made by hand, for debug info with several like blocks.
    pub fn send_body(self, body: Vec<Statement>) {
        let _ = self.0.send(body);
    }
}

/// Takes changed exports to the runtime.
pub(crate) type OnExport = Arc<dyn Fn(Value) + Send + Sync>;

/// A running component's side of the contract.
pub struct Context<C: Component> {
    setup: Setup,
    updates: Updates,
    /// Whether the last event was an update.
    is_updating: bool,
    debug: mpsc::Receiver<DebugReply>,
    stop: watch::Receiver<Option<Stop>>,
    /// None before others could see any.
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
        Self { setup, updates, is_updating: false, debug, stop, last_exports, on_export }
    }

    /// What the component was built with.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Where the component says how it is.
    #[must_use]
    pub fn health(&self) -> &HealthCell {
        &self.setup.health
    }

    /// Publishes exports. If they are those published last, nothing happens; otherwise whoever refers to them
    /// is evaluated again.
    pub fn export(&mut self, exports: C::Exports) {
        if self.last_exports.as_ref() != Some(&exports) {
            (self.on_export)(exports.to_value());
            self.last_exports = Some(exports);
        }
    }

    /// The next event. Cancel-safe: may be used in `select!`. After [`Event::Stop`] it gives `Stop` again.
    pub async fn next(&mut self) -> Event<C::Arguments> {
        let Setup { health, supervisor, .. } = &self.setup;
        // An update during which the component failed stays unfinished, so that the reload fails too.
        if std::mem::take(&mut self.is_updating) && !supervisor.has_failed() {
            self.updates.finish(health.update_failure().is_none());
        }
        loop {
            tokio::select! {
                biased;
                stop = stopped(&mut self.stop) => return Event::Stop(stop),
                () = supervisor.failed() => return Event::Stop(Stop::Restart),
                Some(arguments) = self.updates.next() => {
                    if let Some(arguments) = (*arguments).as_any_ref().downcast_ref::<C::Arguments>() {
                        self.is_updating = true;
                        health.clear_update_failure();
                        return Event::Update(arguments.clone());
                    }
                }
                Some(reply) = self.debug.recv() => return Event::Debug(reply),
            }
        }
    }

    /// Waits for `work` and answers meanwhile who looks at the component. Other events end it.
    pub async fn attend<T>(
        &mut self,
        info: &impl Block,
        work: impl Future<Output = T>,
    ) -> Attended<T, C::Arguments> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                event = self.next() => match event {
                    Event::Update(arguments) => return Attended::Update(arguments),
                    Event::Debug(reply) => reply.send(info),
                    Event::Stop(_) => return Attended::Stop,
                },
                done = &mut work => return Attended::Done(done),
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

/// The stop; a vanished runtime counts as the process ending.
async fn stopped(stop: &mut watch::Receiver<Option<Stop>>) -> Stop {
    match stop.wait_for(Option::is_some).await {
        Ok(reason) => reason.unwrap_or(Stop::Exit),
        Err(_) => Stop::Exit,
    }
}
