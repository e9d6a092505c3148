//! The base for components that receive pushed data.
//!
//! An implementation provides arguments and handles requests. This module runs the servers, applies new
//! arguments while requests are in progress, checks downstream capacity, reports health and handles shutdown.

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use component::{
    BuildError, Component, Context, Event, Fanout, NoExports, Receiver, RunError, Setup, Supervisor,
    Unsettled, detect_rejection,
};
use futures_util::future::BoxFuture;
use http::Request;
use http::request::Parts;
use model::flow::{Downstream as _, Room, Signal};
use net::server::{Answer, HttpServerConfig, Memory, ReadBody, Reply, RequestBody, ServerMetrics};
use parking_lot::Mutex;
use syntax::{Block, Stability};
use tokio::sync::Semaphore;

use super::datagrams::Sockets;
use super::listeners::Listeners;
use super::refusal::Refusal;

/// How often the component reports its health.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum time for requests in progress at shutdown, which is below the application's deadline for
/// components.
const MAX_SHUTDOWN: Duration = Duration::from_secs(12);
/// The maximum total size of the request bodies in progress, in bytes.
const MAX_UNDER_WAY: usize = 128 << 20;
/// Bodies of at least this size, about 200 times the usual, are processed on a blocking thread so that they
/// do not delay other tasks.
const LARGE: usize = 256 << 10;
/// The maximum number of large bodies processed at once. Each can take 32 MiB when decompressed.
const MAX_LARGE: usize = 2;

/// A component that receives pushed data.
pub trait Push: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The name prefix of the server's metrics, as in Alloy.
    const METRICS: &'static str;
    /// Whether a request requires capacity in every receiver instead of in at least one.
    const WAITS_FOR_ALL: bool = false;
    /// How often [`Push::tick`] is called.
    const TICK: Duration = Duration::from_secs(60);
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The debug info for the UI.
    type Debug: Block;
    /// The signal that the component receives.
    type Signal: Signal;

    /// See [`Component::unsettled`].
    fn unsettled(_arguments: &Self::Arguments) -> Vec<Unsettled> {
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
    fn shutdown_within(_arguments: &Self::Arguments) -> Duration {
        MAX_SHUTDOWN
    }

    /// Returns the downstream receivers.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// Applies new arguments. Requests may be in progress.
    fn update(&self, arguments: &Self::Arguments);

    /// Returns the route label for a path, such as `api_v1_push` or `other`.
    fn route(path: &str) -> &'static str;

    /// Returns the UDP listen addresses, each as `HOST:PORT`.
    fn datagrams(_arguments: &Self::Arguments) -> Vec<String> {
        Vec::new()
    }

    /// Handles a datagram that arrived at one of the UDP addresses. The sender gets no response.
    fn take(_intake: &Arc<Intake<Self>>, _address: &str, _from: IpAddr, _datagram: &[u8]) {}

    /// Handles a request.
    fn answer(intake: Arc<Intake<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply>;

    /// Called periodically.
    fn tick(&self) {}

    /// Returns the debug info, given the bound addresses.
    fn debug(&self, listening_on: String) -> Self::Debug;
}

/// The state that all of a component's requests share.
pub struct Intake<P: Push> {
    /// The component-specific state.
    pub push: P,
    /// The component's ID.
    pub id: Box<str>,
    next: ArcSwap<Fanout<P::Signal>>,
    memory: Memory,
    large: Semaphore,
    /// The reason why the last request was rejected, if none has been accepted since.
    trouble: Mutex<Option<Room>>,
    supervisor: Supervisor,
}

impl<P: Push> Intake<P> {
    /// Returns the downstream receivers.
    pub fn next(&self) -> Guard<Arc<Fanout<P::Signal>>> {
        self.next.load()
    }

    /// Rejects a request while there is no downstream capacity, so that no receiver gets part of a request
    /// that will be retried. Call this both before and after reading the body.
    ///
    /// # Errors
    /// Fails if there is no capacity.
    pub fn ask_for_room(&self, kind: <P::Signal as Signal>::Kind) -> Result<(), Refusal> {
        let next = self.next();
        self.admit(if P::WAITS_FOR_ALL { next.room_in_all(kind) } else { next.room(kind) })
    }

    /// Admits or rejects a request based on a capacity that the component determined itself.
    ///
    /// # Errors
    /// Fails if there is no capacity.
    pub fn admit(&self, room: Room) -> Result<(), Refusal> {
        *self.trouble.lock() = Some(room).filter(|room| *room != Room::Free);
        if room == Room::Free { Ok(()) } else { Err(Refusal::Downstream(room)) }
    }

    /// Runs `forward`, which passes data on. [`Intake::process`] and the server apply the same check, so this
    /// is only needed before a step that requires the data to be accepted.
    ///
    /// # Errors
    /// A receiver failed or closed after the check for capacity, so that the sender has to retry.
    pub fn forward<T>(&self, forward: impl FnOnce() -> T) -> Result<T, Refusal> {
        let (result, is_rejected) = detect_rejection(forward);
        if is_rejected { Err(Refusal::Downstream(Room::Blocked)) } else { Ok(result) }
    }

    /// Reads a body of at most `limit` bytes, within the memory budget that all requests share.
    ///
    /// # Errors
    /// Fails if the body is too large, times out or is aborted, or if the budget is exhausted.
    pub async fn read(
        &self,
        request: Request<RequestBody>,
        limit: usize,
    ) -> Result<(Parts, ReadBody), Refusal> {
        Ok(RequestBody::read(request, limit, &self.memory).await?)
    }

    /// Runs `process`, on a blocking thread if the body is large. `size` is the number of bytes that may have
    /// to be processed after decompression.
    ///
    /// # Errors
    /// Returns the error of `process`, or a downstream error if it panics or a receiver rejects the data.
    pub async fn process<T: Send + 'static>(
        self: &Arc<Self>,
        body: ReadBody,
        size: usize,
        process: impl FnOnce(&Self, &ReadBody) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let process = move |intake: &Self| {
            let processed = intake.supervisor.catch(|| intake.forward(|| process(intake, &body))?);
            processed.unwrap_or(Err(Refusal::Downstream(Room::Blocked)))
        };
        if size < LARGE {
            return process(self);
        }
        let _place = self.large.acquire().await; // never closed
        let shared = self.clone();
        let processed = tokio::task::spawn_blocking(move || process(&shared)).await;
        processed.unwrap_or(Err(Refusal::Downstream(Room::Blocked))) // The runtime is shutting down.
    }
}

impl<P: Push> Answer for Intake<P> {
    fn route(&self, path: &str) -> &'static str {
        P::route(path)
    }

    fn answer(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let unavailable = || Refusal::Downstream(Room::Blocked).reply();
            if self.supervisor.has_failed() {
                return unavailable();
            }
            let mut is_rejected = false;
            let answer = async {
                let mut answer = P::answer(self.clone(), request);
                poll_fn(|context| {
                    let (poll, is_rejected_now) = detect_rejection(|| answer.as_mut().poll(context));
                    is_rejected |= is_rejected_now;
                    poll
                })
                .await
            };
            let reply = self.supervisor.catch_async(answer).await;
            reply.filter(|_| !is_rejected).unwrap_or_else(unavailable)
        })
    }
}

/// Adapts a `Push` to the `Component` trait.
pub struct Pushing<P: Push> {
    arguments: P::Arguments,
    intake: Arc<Intake<P>>,
    listeners: Listeners,
    sockets: Sockets,
}

impl<P: Push> Component for Pushing<P> {
    const NAME: &'static str = P::NAME;
    const STABILITY: Stability = P::STABILITY;
    type Arguments = P::Arguments;
    type Exports = NoExports;

    fn unsettled(arguments: &P::Arguments) -> Vec<Unsettled> {
        P::unsettled(arguments)
    }

    fn build(arguments: P::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let next = Fanout::new(P::outputs(&arguments), setup).map_err(BuildError::new)?;
        let intake = Arc::new(Intake {
            push: P::new(&arguments, setup)?,
            id: setup.id().into(),
            next: ArcSwap::from_pointee(next),
            memory: Memory::new(MAX_UNDER_WAY),
            large: Semaphore::new(MAX_LARGE),
            trouble: Mutex::default(),
            supervisor: setup.supervisor().clone(),
        });
        let metrics = ServerMetrics::register(P::METRICS, setup.registry()).map_err(BuildError::new)?;
        let listeners = Listeners::start(&P::servers(&arguments), metrics, intake.clone())?;
        let shared = intake.clone();
        let take = move |address: &str, from, datagram: &[u8]| P::take(&shared, address, from, datagram);
        let mut sockets = Sockets::new(Arc::new(take));
        P::datagrams(&arguments).iter().try_for_each(|address| sockets.listen(address))?;
        Ok((Self { arguments, intake, listeners, sockets }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut ticks = tokio::time::interval(P::TICK);
        ticks.reset(); // skip the immediate first tick
        let mut looks = tokio::time::interval(HEALTH_INTERVAL);
        let mut refused = None;
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        let updated = self.update(arguments, context.setup()).await;
                        refused = updated.err().map(|error| format!("keeping the last valid arguments: {error}"));
                        if let Some(refused) = &refused {
                            tracing::warn!(component_id = context.setup().id(), error = %refused, "failed to apply new arguments");
                            context.health().update_failed(refused);
                        }
                        self.report(context.setup(), refused.as_ref());
                    }
                    Event::Debug(reply) => reply.send(&self.intake.push.debug(self.places(", "))),
                    Event::Stop(_) => break,
                },
                _ = ticks.tick() => self.intake.push.tick(),
                _ = looks.tick() => self.report(context.setup(), refused.as_ref()),
            }
        }
        let within = self.shutdown_within();
        self.listeners.close(within).await;
        drop(self.sockets.change(&[]).await);
        context.setup().let_go();
        self.listeners.shutdown(within).await;
        Ok(())
    }
}

impl<P: Push> Pushing<P> {
    /// Returns the bound TCP and UDP addresses.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.listeners.addresses().into_iter().chain(self.sockets.addresses()).collect()
    }

    fn places(&self, between: &str) -> String {
        self.addresses().iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
    }

    /// Returns the first bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses()[0]
    }

    /// Returns the component-specific state.
    #[must_use]
    pub fn push(&self) -> &P {
        &self.intake.push
    }

    /// Reports health. Rejected arguments and downstream backpressure both make the component unhealthy.
    pub fn report(&self, setup: &Setup, refused: Option<&String>) {
        let downstream = *self.intake.trouble.lock();
        match (refused, downstream) {
            (Some(refused), _) => setup.health().unhealthy(refused.clone()),
            (None, Some(refused)) => {
                setup.health().unhealthy(format!("a downstream receiver is rejecting data: {refused}"));
            }
            (None, None) => {
                setup.health().healthy(format!("listening on {}", self.places(" and ")));
            }
        }
    }

    /// Applies new arguments. The servers change first, and nothing else changes if that fails.
    ///
    /// # Errors
    /// Fails if a server cannot be started or changed. The previous arguments stay in effect.
    pub async fn update(&mut self, arguments: P::Arguments, setup: &Setup) -> Result<(), BuildError> {
        let next = Fanout::new(P::outputs(&arguments), setup).map_err(BuildError::new)?;
        if let Err(error) = self.listen(&arguments).await {
            // Some listeners may have changed before the one that failed.
            if let Err(error) = self.listen(&self.arguments.clone()).await {
                setup.supervisor().fail(format!("cannot restore the previous listeners: {error}"));
            }
            return Err(error);
        }
        self.intake.push.update(&arguments);
        self.intake.next.store(Arc::new(next));
        self.arguments = arguments;
        Ok(())
    }

    async fn listen(&mut self, arguments: &P::Arguments) -> Result<(), BuildError> {
        self.listeners.change(&P::servers(arguments), self.shutdown_within()).await?;
        self.sockets.change(&P::datagrams(arguments)).await
    }

    fn shutdown_within(&self) -> Duration {
        P::shutdown_within(&self.arguments).min(MAX_SHUTDOWN)
    }
}
