//! The shape of components that listen for what others push. A file gives arguments and answers requests;
//! this one the rest: the server, new arguments while requests are under way, the question for room, health,
//! the end.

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

/// How often the component says how it is.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// What running requests may take at most when the component ends; below what the product allows its
/// components.
const MAX_SHUTDOWN: Duration = Duration::from_secs(12);
/// Bytes of bodies that may be under way at a time.
const MAX_UNDER_WAY: usize = 128 << 20;
/// A body from this size on (two hundred times the usual one) is processed aside, so that nobody else waits
/// for it.
const LARGE: usize = 256 << 10;
/// So many of those at a time: each takes up to 32 MiB unpacked.
const MAX_LARGE: usize = 2;

/// A component that others push to.
pub trait Push: Sized + Send + Sync + 'static {
    /// The block's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// What the names of the server's metrics begin with, as in Alloy.
    const METRICS: &'static str;
    /// Whether a request is taken only when every receiver has room, rather than one of them.
    const WAITS_FOR_ALL: bool = false;
    /// How often [`Push::tick`] is called.
    const TICK: Duration = Duration::from_secs(60);
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What the UI shows.
    type Debug: Block;
    /// What comes.
    type Signal: Signal;

    /// As [`Component::unsettled`].
    fn unsettled(_arguments: &Self::Arguments) -> Vec<Unsettled> {
        Vec::new()
    }

    /// Prepares for requests.
    ///
    /// # Errors
    /// The arguments can't work.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Where and how it listens.
    fn servers(arguments: &Self::Arguments) -> Vec<HttpServerConfig>;

    /// How long running requests may take when it stops.
    fn shutdown_within(_arguments: &Self::Arguments) -> Duration {
        MAX_SHUTDOWN
    }

    /// Where the data goes.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// Takes up new arguments while requests are answered.
    fn update(&self, arguments: &Self::Arguments);

    /// The name of the route that a path belongs to, for metrics: `api_v1_push`, or `other`.
    fn route(path: &str) -> &'static str;

    /// Where it takes datagrams: `HOST:PORT` each.
    fn datagrams(_arguments: &Self::Arguments) -> Vec<String> {
        Vec::new()
    }

    /// Takes a datagram that came to one of these addresses. Its sender does not hear what becomes of it.
    fn take(_intake: &Arc<Intake<Self>>, _address: &str, _from: IpAddr, _datagram: &[u8]) {}

    /// The answer to a request.
    fn answer(intake: Arc<Intake<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply>;

    /// Called now and then.
    fn tick(&self) {}

    /// What the UI shows of a component that listens on these addresses.
    fn debug(&self, listening_on: String) -> Self::Debug;
}

/// What the requests of a component share.
pub struct Intake<P: Push> {
    /// The component's own part.
    pub push: P,
    /// Its ID.
    pub id: Box<str>,
    next: ArcSwap<Fanout<P::Signal>>,
    memory: Memory,
    large: Semaphore,
    /// Why the last request was refused, if nothing was taken since.
    trouble: Mutex<Option<Room>>,
    supervisor: Supervisor,
}

impl<P: Push> Intake<P> {
    /// Where the data goes.
    pub fn next(&self) -> Guard<Arc<Fanout<P::Signal>>> {
        self.next.load()
    }

    /// Refuses while there is no room further down, so that no receiver gets a part of a request that comes
    /// again. To be asked before a body is read, and once more when it is.
    ///
    /// # Errors
    /// There is none.
    pub fn ask_for_room(&self, kind: <P::Signal as Signal>::Kind) -> Result<(), Refusal> {
        let next = self.next();
        self.admit(if P::WAITS_FOR_ALL { next.room_in_all(kind) } else { next.room(kind) })
    }

    /// The same for a component that has looked for room itself.
    ///
    /// # Errors
    /// There is none.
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

    /// Reads a body of at most `limit` bytes, within what the bodies of all requests may take.
    ///
    /// # Errors
    /// It is too large, late, or broken off.
    pub async fn read(
        &self,
        request: Request<RequestBody>,
        limit: usize,
    ) -> Result<(Parts, ReadBody), Refusal> {
        Ok(RequestBody::read(request, limit, &self.memory).await?)
    }

    /// Does what takes time for large bodies. `size`: how many bytes there may be to look at, packed ones
    /// unpacked.
    ///
    /// # Errors
    /// What `process` says.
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

/// A push as a component.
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
        ticks.reset(); // the first one comes at once otherwise
        let mut looks = tokio::time::interval(HEALTH_INTERVAL);
        let mut refused = None;
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        let updated = self.update(arguments, context.setup()).await;
                        refused = updated.err().map(|error| format!("the last good arguments stay: {error}"));
                        if let Some(refused) = &refused {
                            tracing::warn!(component_id = context.setup().id(), "{refused}");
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
    /// Where it listens.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.listeners.addresses().into_iter().chain(self.sockets.addresses()).collect()
    }

    fn places(&self, between: &str) -> String {
        self.addresses().iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
    }

    /// Where it listens first.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses()[0]
    }

    /// The component's own part.
    #[must_use]
    pub fn push(&self) -> &P {
        &self.intake.push
    }

    /// Healthy means working: arguments that could not be had show, and so do receivers that refuse.
    pub fn report(&self, setup: &Setup, refused: Option<&String>) {
        let downstream = *self.intake.trouble.lock();
        match (refused, downstream) {
            (Some(refused), _) => setup.health().unhealthy(refused.clone()),
            (None, Some(refused)) => {
                setup.health().unhealthy(format!("a receiver further down refuses what comes: {refused}"));
            }
            (None, None) => {
                setup.health().healthy(format!("listening on {}", self.places(" and ")));
            }
        }
    }

    /// Takes up new arguments. The server goes first: if it can't be had as it is wanted, nothing else
    /// changes either.
    ///
    /// # Errors
    /// The server can't be had; all is as before.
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
