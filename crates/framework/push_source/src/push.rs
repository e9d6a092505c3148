//! The base for components that receive pushed data.
//!
//! An implementation provides arguments and handles requests. This module runs the servers, applies new
//! arguments while requests are in progress, checks downstream capacity, reports health and handles shutdown.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use component::{
    BuildError, ClassifiedError, Component, Context, Event, Fanout, NoExports, Receiver, RunError, Setup,
    Supervisor, UnstableFeature,
};
use futures_util::future::BoxFuture;
use http::Request;
use http::request::Parts;
use model::Receipt;
use model::flow::{Capacity, Downstream as _, Signal};
use net::server::{BufferedBody, Handler, HttpServerConfig, MemoryBudget, Reply, RequestBody, ServerMetrics};
use parking_lot::Mutex;
use syntax::{Block, Stability};
use tokio::sync::Semaphore;

use super::acknowledgment::AckPolicy;
use super::datagrams::Sockets;
use super::listeners::Listeners;
use super::rejection::Rejection;
use super::retries::{PendingRequest, RequestKey, Retries};

/// How often the component reports its health.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum time for requests in progress at shutdown, which is below the application's deadline for
/// components.
const MAX_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(12);
/// The maximum total size of the request bodies in progress, in bytes.
const MAX_IN_FLIGHT_BYTES: usize = 128 << 20;
/// Bodies of at least this size, about 200 times the usual, are processed on a blocking thread so that they
/// do not delay other tasks.
const LARGE_BODY_BYTES: usize = 256 << 10;
/// The maximum number of large bodies processed at once. Each can take 32 MiB when decompressed.
const MAX_CONCURRENT_LARGE_BODIES: usize = 2;

/// The health that a [`Push`] implementation reports, with its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PushHealth {
    /// The component works.
    Healthy(String),
    /// The component works in part, or with outdated data.
    Degraded(ClassifiedError),
    /// The component does not work.
    Unhealthy(ClassifiedError),
}

/// A component that receives pushed data.
pub trait Push: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The name prefix of the server's metrics, as in Alloy.
    const METRICS_PREFIX: &'static str;
    /// Whether a request requires capacity in every receiver instead of in at least one.
    const REQUIRES_CAPACITY_IN_ALL: bool = false;
    /// See [`AckPolicy::reports_rejections`].
    const REPORTS_REJECTIONS: bool = false;
    /// How often [`Push::tick`] is called.
    const TICK_INTERVAL: Duration = Duration::from_secs(60);
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The debug info for the UI.
    type Debug: Block;
    /// The signal that the component receives.
    type Signal: Signal;

    /// See [`Component::unstable_features`].
    fn unstable_features(_arguments: &Self::Arguments) -> Vec<UnstableFeature> {
        Vec::new()
    }

    /// Creates the component's state.
    ///
    /// # Errors
    /// Fails if the arguments are unusable.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Returns the configuration of each HTTP server.
    fn servers(arguments: &Self::Arguments) -> Vec<HttpServerConfig>;

    /// Returns how long requests in progress may take at shutdown.
    fn shutdown_timeout(_arguments: &Self::Arguments) -> Duration {
        MAX_SHUTDOWN_TIMEOUT
    }

    /// Returns the downstream receivers.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// Applies new arguments. Requests may be in progress.
    fn update(&self, arguments: &Self::Arguments);

    /// Returns the route label for a path, such as `api_v1_push` or `other`.
    fn route(path: &str) -> &'static str;

    /// Returns the UDP listen addresses, each as `HOST:PORT`.
    fn udp_addresses(_arguments: &Self::Arguments) -> Vec<String> {
        Vec::new()
    }

    /// Handles a datagram that arrived at one of the UDP addresses. The sender gets no response.
    fn handle_datagram(_state: &Arc<PushState<Self>>, _address: &str, _from: IpAddr, _datagram: &[u8]) {}

    /// Handles a request.
    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply>;

    /// Runs background work until the component stops, for a component that can also pull data.
    fn background(_state: Arc<PushState<Self>>) -> BoxFuture<'static, Infallible> {
        Box::pin(std::future::pending())
    }

    /// Waits at shutdown until [`Push::background`] can be canceled without losing or repeating data. The
    /// background work keeps running in the same task meanwhile.
    fn drain_background(_state: Arc<PushState<Self>>) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Returns the health of work other than serving requests. It replaces the listen addresses in the
    /// component's health message.
    fn health(&self) -> Option<PushHealth> {
        None
    }

    /// Called periodically.
    fn tick(&self) {}

    /// Returns the debug info, given the bound addresses.
    fn debug(&self, listening_on: String) -> Self::Debug;
}

/// The state that all of a component's requests share.
pub struct PushState<P: Push> {
    /// The component-specific state.
    pub push: P,
    /// The component's ID.
    pub id: Box<str>,
    downstream: ArcSwap<Fanout<P::Signal>>,
    memory: MemoryBudget,
    large_body_permits: Semaphore,
    /// The reason why the last request was rejected, if none has been accepted since.
    backpressure: Mutex<Option<Capacity>>,
    supervisor: Supervisor,
    /// The requests that ended without a result.
    pub retries: Retries,
}

impl<P: Push> PushState<P> {
    /// Returns the downstream receivers.
    pub fn downstream(&self) -> Guard<Arc<Fanout<P::Signal>>> {
        self.downstream.load()
    }

    /// Rejects a request while there is no downstream capacity, so that no receiver gets part of a request
    /// that will be retried. Call this both before and after reading the body.
    ///
    /// # Errors
    /// Fails if there is no capacity.
    pub fn check_capacity(&self, kind: <P::Signal as Signal>::Kind) -> Result<(), Rejection> {
        let downstream = self.downstream();
        self.admit(if P::REQUIRES_CAPACITY_IN_ALL {
            downstream.capacity_in_all(kind)
        } else {
            downstream.capacity(kind)
        })
    }

    /// Admits or rejects a request based on a capacity that the component determined itself.
    ///
    /// # Errors
    /// Fails if there is no capacity.
    pub fn admit(&self, capacity: Capacity) -> Result<(), Rejection> {
        *self.backpressure.lock() = Some(capacity).filter(|capacity| *capacity != Capacity::Available);
        if capacity == Capacity::Available { Ok(()) } else { Err(Rejection::Downstream(capacity)) }
    }

    /// Checks the capacity, and calls `forward` with the downstream receivers and the receipt for the data of a
    /// request. The sender gets a success only after [`PendingRequest::wait`].
    ///
    /// # Errors
    /// Fails if there is no capacity.
    pub fn forward(
        &self,
        kind: <P::Signal as Signal>::Kind,
        key: RequestKey,
        forward: impl FnOnce(&Fanout<P::Signal>, &Receipt),
    ) -> Result<PendingRequest, Rejection> {
        // In this order, a queue that becomes full in between is not taken for one of several.
        let next = self.downstream();
        let is_any_full = !next.all_have_capacity(kind);
        if is_any_full {
            self.check_capacity(kind)?;
        } else {
            self.admit(Capacity::Available)?;
        }

        let has_full_queue = is_any_full && !next.all_have_capacity(kind);
        let policy = AckPolicy { has_full_queue, reports_rejections: P::REPORTS_REJECTIONS };
        Ok(self.retries.forward(key, policy, |receipt| forward(&next, receipt)))
    }

    /// Reads a body of at most `limit` bytes, within the memory budget that all requests share.
    ///
    /// # Errors
    /// Fails if the body is too large, times out or is aborted, or if the budget is exhausted.
    pub async fn read(
        &self,
        request: Request<RequestBody>,
        limit: usize,
    ) -> Result<(Parts, BufferedBody), Rejection> {
        // A larger body would be rejected as "busy" on every retry.
        let limit = limit.min(MAX_IN_FLIGHT_BYTES);
        let declared = request.headers().get(http::header::CONTENT_LENGTH);
        let declared = declared.and_then(|value| value.to_str().ok()?.parse::<usize>().ok());
        let effective_limit = crate::working_memory::body_limit(memory::budget(), limit, declared);
        RequestBody::read(request, effective_limit, &self.memory).await.map_err(|error| match error {
            net::server::ReadError::TooLarge { .. } if effective_limit < limit => {
                crate::working_memory::exceeds_budget()
            }
            other => Rejection::BodyRead(other),
        })
    }

    /// Runs `process`, on a blocking thread if the body is large. `size` is that of the body, or more if its
    /// format or compression makes it slow to process.
    ///
    /// # Errors
    /// Returns the error of `process`, or a downstream error if it panics.
    pub async fn process<T: Send + 'static>(
        self: &Arc<Self>,
        body: BufferedBody,
        size: usize,
        process: impl FnOnce(&Self, &BufferedBody) -> Result<T, Rejection> + Send + 'static,
    ) -> Result<T, Rejection> {
        let process = move |state: &Self| {
            let processed = state.supervisor.catch(|| process(state, &body));
            processed.unwrap_or(Err(Rejection::Downstream(Capacity::Blocked)))
        };
        if size < LARGE_BODY_BYTES {
            return process(self);
        }
        let _permit = self.large_body_permits.acquire().await; // never closed
        let shared = self.clone();
        let processed = attribution::spawn_blocking(move || process(&shared)).await;
        processed.unwrap_or(Err(Rejection::Downstream(Capacity::Blocked))) // The runtime is shutting down.
    }
}

impl<P: Push> Handler for PushState<P> {
    fn route(&self, path: &str) -> &'static str {
        P::route(path)
    }

    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let unavailable = || Rejection::Downstream(Capacity::Blocked).to_response();
            if self.supervisor.has_failed() {
                return unavailable();
            }
            let handling = async { P::handle(self.clone(), request).await };
            self.supervisor.catch_async(handling).await.unwrap_or_else(unavailable)
        })
    }
}

/// Adapts a `Push` to the `Component` trait.
pub struct PushComponent<P: Push> {
    arguments: P::Arguments,
    state: Arc<PushState<P>>,
    listeners: Listeners,
    sockets: Sockets,
}

impl<P: Push> Component for PushComponent<P> {
    const NAME: &'static str = P::NAME;
    const STABILITY: Stability = P::STABILITY;
    type Arguments = P::Arguments;
    type Exports = NoExports;

    fn unstable_features(arguments: &P::Arguments) -> Vec<UnstableFeature> {
        P::unstable_features(arguments)
    }

    fn build(arguments: P::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let downstream = Fanout::new(P::outputs(&arguments), setup).map_err(BuildError::new)?;
        let state = Arc::new(PushState {
            push: P::new(&arguments, setup)?,
            id: setup.id().into(),
            downstream: ArcSwap::from_pointee(downstream),
            memory: MemoryBudget::new(MAX_IN_FLIGHT_BYTES),
            large_body_permits: Semaphore::new(MAX_CONCURRENT_LARGE_BODIES),
            backpressure: Mutex::default(),
            supervisor: setup.supervisor().clone(),
            retries: Retries::default(),
        });
        let metrics =
            ServerMetrics::register(P::METRICS_PREFIX, setup.registry()).map_err(BuildError::new)?;
        let listeners = Listeners::start(&P::servers(&arguments), metrics, state.clone())?;
        let shared = state.clone();
        let handler =
            move |address: &str, from, datagram: &[u8]| P::handle_datagram(&shared, address, from, datagram);
        let mut sockets = Sockets::new(Arc::new(handler));
        P::udp_addresses(&arguments).iter().try_for_each(|address| sockets.listen(address))?;
        Ok((Self { arguments, state, listeners, sockets }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut ticks = tokio::time::interval(P::TICK_INTERVAL);
        ticks.reset(); // skip the immediate first tick
        let mut health_ticks = tokio::time::interval(HEALTH_INTERVAL);
        let mut rejected = None;
        let mut background = P::background(self.state.clone());
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        let updated = self.update(arguments, context.setup()).await;
                        let error = updated.err().map(ClassifiedError::from);
                        rejected = error.map(|error| error.context("keeping the last valid arguments"));
                        if let Some(rejected) = &rejected {
                            tracing::warn!(component_id = context.setup().id(), error = %rejected, "failed to apply new arguments");
                            context.health().update_failed(rejected.clone());
                        }
                        self.report_health(context.setup(), rejected.as_ref());
                    }
                    Event::Debug(reply) => reply.send(&self.state.push.debug(self.format_addresses(", "))),
                    Event::Stop(_) => break,
                },
                never = &mut background => match never {},
                _ = ticks.tick() => self.state.push.tick(),
                _ = health_ticks.tick() => self.report_health(context.setup(), rejected.as_ref()),
            }
        }

        tokio::select! {
            () = P::drain_background(self.state.clone()) => {}
            never = background => match never {},
        }

        let timeout = self.shutdown_timeout();
        self.listeners.close(timeout).await;
        drop(self.sockets.set_addresses(&[]).await);
        context.setup().release_resources();
        self.listeners.shutdown(timeout).await;
        Ok(())
    }
}

impl<P: Push> PushComponent<P> {
    /// Returns the bound TCP and UDP addresses.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.listeners.addresses().into_iter().chain(self.sockets.addresses()).collect()
    }

    fn format_addresses(&self, separator: &str) -> String {
        self.addresses().iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
    }

    /// Returns the first bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses()[0]
    }

    /// Returns the component-specific state.
    #[must_use]
    pub fn push(&self) -> &P {
        &self.state.push
    }

    /// Returns the state that requests and background work share.
    #[must_use]
    pub fn state(&self) -> Arc<PushState<P>> {
        self.state.clone()
    }

    /// Reports health. Rejected arguments and downstream backpressure both make the component unhealthy.
    pub fn report_health(&self, setup: &Setup, rejected: Option<&ClassifiedError>) {
        let downstream = *self.state.backpressure.lock();
        match (rejected, downstream) {
            (Some(rejected), _) => setup.health().broken(rejected.clone()),
            (None, Some(rejected)) => {
                setup.health().unhealthy(format!("a downstream receiver is rejecting data: {rejected}"));
            }
            (None, None) => match self.state.push.health() {
                Some(PushHealth::Unhealthy(message)) => setup.health().unhealthy(message),
                Some(PushHealth::Degraded(message)) => setup.health().degraded(message),
                Some(PushHealth::Healthy(message)) => setup.health().healthy(message),
                None => {
                    setup.health().healthy(format!("listening on {}", self.format_addresses(" and ")));
                }
            },
        }
    }

    /// Applies new arguments. The servers change first, and nothing else changes if that fails.
    ///
    /// # Errors
    /// Fails if a server cannot be started or changed. The previous arguments stay in effect.
    pub async fn update(&mut self, arguments: P::Arguments, setup: &Setup) -> Result<(), BuildError> {
        let downstream = Fanout::new(P::outputs(&arguments), setup).map_err(BuildError::new)?;
        if let Err(error) = self.listen(&arguments).await {
            // Some listeners may have changed before the one that failed.
            if let Err(error) = self.listen(&self.arguments.clone()).await {
                setup.supervisor().fail(format!("cannot restore the previous listeners: {error}"));
            }
            return Err(error);
        }
        self.state.push.update(&arguments);
        self.state.downstream.store(Arc::new(downstream));
        self.arguments = arguments;
        Ok(())
    }

    async fn listen(&mut self, arguments: &P::Arguments) -> Result<(), BuildError> {
        self.listeners.reconfigure(&P::servers(arguments), self.shutdown_timeout()).await?;
        self.sockets.set_addresses(&P::udp_addresses(arguments)).await
    }

    fn shutdown_timeout(&self) -> Duration {
        P::shutdown_timeout(&self.arguments).min(MAX_SHUTDOWN_TIMEOUT)
    }
}
