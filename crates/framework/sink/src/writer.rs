//! The base for components that send data to endpoints, each with its own queue.
//!
//! An implementation provides arguments and an input, and starts endpoints. This module manages names and
//! directories, replaces endpoints while data is flowing, and handles health, debug info and shutdown.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use component::{BuildError, Component, Context, Event, Receiver, RunError, Setup, Stop, Unsettled};
use delivery::{ANSWER_PATIENCE, Drained, Payload, Status};
use futures_util::future::{join, join_all};
use model::flow::{Consume, Owned, Signal};
use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig};
use syntax::{Block, Stability};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::folders;
use crate::gap::Gap;
use crate::names::{Addressed, named, successors};
use crate::outputs::Outputs;

/// The delay before retrying an endpoint that failed to start.
const TRY_AGAIN: Duration = Duration::from_secs(1);
/// How long a removed endpoint may take to send its remaining data.
const REMOVED_DEADLINE: Duration = Duration::from_secs(10);
/// How long the endpoints of a failed component may send before its restart. The disk queue keeps the rest.
const RESTART_DEADLINE: Duration = Duration::from_secs(5);
/// How long endpoints may take at process exit, which is below the application's deadline for components.
pub const EXIT_DEADLINE: Duration = Duration::from_secs(12);

/// A component that sends data to endpoints.
pub trait Writer: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// How often [`Writer::tick`] is called and the component's health is updated from its endpoints.
    const TICK: Duration = Duration::from_secs(1);
    /// The maximum number of rows buffered while an endpoint is replaced. It should cover a few seconds of
    /// input.
    const GAP: usize;
    /// Whether the data is partitioned among the endpoints. If so, a new endpoint does not inherit the queue
    /// of a removed one, whose data is not meant for it.
    const SHARES_OUT: bool = false;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The component's exports.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The debug info for the UI.
    type Debug: Block;
    /// The signal that the component receives.
    type Input: Signal;
    /// The signal that the endpoints consume.
    type Output: Owned;
    /// The payload type of the endpoints' queues.
    type Payload: Payload;
    /// The complete configuration of an endpoint.
    type Endpoint: Addressed;
    /// A running endpoint.
    type Delivery: Sending;

    /// See [`Component::unsettled`].
    fn unsettled(_arguments: &Self::Arguments) -> Vec<Unsettled> {
        Vec::new()
    }

    /// Creates the state that all endpoints share, and the consumer that passes input to `outputs`.
    ///
    /// # Errors
    /// Fails if the arguments are unusable.
    fn new(
        arguments: &Self::Arguments,
        setup: &Setup,
        outputs: Arc<Outputs<Self::Output>>,
    ) -> Result<(Self, impl Consume<Self::Input> + 'static), BuildError>;

    /// Builds the exports from the component's own receiver.
    fn exports(receiver: Receiver<Self::Input>) -> Self::Exports;

    /// Returns the configured endpoints.
    fn endpoints(arguments: &Self::Arguments) -> Vec<Self::Endpoint>;

    /// Returns the HTTP client settings of an endpoint.
    fn client(endpoint: &Self::Endpoint) -> (&HttpClientConfig, Option<&CloudAuthConfig>);

    /// Starts an endpoint whose queue is in `folder`.
    ///
    /// # Errors
    /// Fails if the endpoint's configuration or its queue is unusable.
    fn start(
        &self,
        name: &str,
        endpoint: &Self::Endpoint,
        folder: &Path,
        setup: &Setup,
    ) -> Result<Started<Self>, BuildError>;

    /// Applies the new arguments that do not belong to an endpoint.
    fn update(&self, _arguments: &Self::Arguments) {}

    /// Receives the name and consumer of every endpoint. Called before any previous consumer is closed.
    fn open(&self, _arguments: &Self::Arguments, _ways: &[NamedWay<'_, Self::Output>]) {}

    /// Called periodically.
    fn tick(&self) {}

    /// Passes data that is buffered for batching to the endpoints. Called before endpoints stop.
    fn flush(&self) {}

    /// Builds the debug info from the states of the endpoints.
    fn debug(endpoints: Vec<EndpointState>) -> Self::Debug;
}

/// The name of an endpoint and its consumer.
pub type NamedWay<'a, S> = (&'a str, Arc<dyn Consume<S>>);

/// A started endpoint and its consumer.
pub struct Started<W: Writer> {
    /// The endpoint.
    pub delivery: W::Delivery,
    /// The consumer of the endpoint's data.
    pub consumer: Arc<dyn Consume<W::Output>>,
}

/// A running endpoint.
pub trait Sending: Send + 'static {
    /// Returns the endpoint's status.
    fn status(&self) -> Status;

    /// Stops accepting data and sends the remaining data until the deadline.
    fn shutdown(self, deadline: Duration) -> impl Future<Output = Drained> + Send;

    /// Shuts down at process exit, within [`EXIT_DEADLINE`]. The remaining data may be transferred to other
    /// nodes.
    fn exit(self) -> impl Future<Output = Drained> + Send
    where
        Self: Sized,
    {
        self.shutdown(EXIT_DEADLINE - ANSWER_PATIENCE)
    }
}

/// The state of an endpoint.
pub struct EndpointState {
    /// The endpoint's name.
    pub name: String,
    /// The endpoint's URL, without credentials.
    pub url: String,
    /// The current error, or an empty string.
    pub error: String,
    /// The queue's statistics.
    pub status: Status,
}

/// Adapts a `Writer` to the `Component` trait.
pub struct Writing<W: Writer> {
    writer: W,
    arguments: W::Arguments,
    receiver: Receiver<W::Input>,
    outputs: Arc<Outputs<W::Output>>,
    endpoints: Vec<Running<W>>,
    /// The buffers for endpoints that have not started, by name.
    gaps: Vec<(String, Arc<Gap<W::Output>>)>,
    /// The number of configured endpoints.
    wanted: usize,
    /// The reason why the newest arguments were rejected, if they were.
    refused: Option<String>,
    /// When endpoints were last started.
    tried: Instant,
    /// The removed endpoints that are still sending their remaining data.
    draining: JoinSet<()>,
}

struct Running<W: Writer> {
    name: String,
    endpoint: W::Endpoint,
    /// The directory of the endpoint's disk queue.
    folder: PathBuf,
    delivery: W::Delivery,
    consumer: Arc<dyn Consume<W::Output>>,
}

impl<W: Writer> Component for Writing<W> {
    const NAME: &'static str = W::NAME;
    const STABILITY: Stability = W::STABILITY;
    type Arguments = W::Arguments;
    type Exports = W::Exports;

    fn unsettled(arguments: &W::Arguments) -> Vec<Unsettled> {
        W::unsettled(arguments)
    }

    fn build(arguments: W::Arguments, setup: &Setup) -> Result<(Self, W::Exports), BuildError> {
        let outputs = Outputs::new(component::dropped(setup.metrics()).map_err(BuildError::new)?);
        let (writer, entrance) = W::new(&arguments, setup, outputs.clone())?;
        let receiver = setup.receiver();
        receiver.fill_last(entrance, setup);
        let exports = W::exports(receiver.clone());
        let endpoints = Vec::new();
        let draining = JoinSet::new();
        let wanted = named(W::endpoints(&arguments));
        let mut component = Self {
            writer,
            arguments,
            receiver,
            outputs,
            endpoints,
            gaps: vec![],
            wanted: wanted.len(),
            refused: None,
            tried: Instant::now(),
            draining,
        };
        let folders: Vec<PathBuf> =
            wanted.iter().map(|(name, _)| folders::of_endpoint(setup.data_path(), name)).collect();
        folders::settle::<W::Payload>(setup.id(), setup.data_path(), &folders);
        let receivers: Vec<_> =
            folders.into_iter().zip(wanted.iter().map(|(_, endpoint)| endpoint.url())).collect();
        folders::inherit::<W::Payload>(W::NAME, setup, &receivers);
        for (name, endpoint) in wanted {
            let running = component.start(name, endpoint, setup)?;
            component.endpoints.push(running);
        }
        component.open();
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let data_path = context.setup().data_path().to_owned();
        let forgotten = Arc::new(OnceLock::new());
        let found = forgotten.clone();
        let report = move || {
            let first = folders::report_forgotten_components::<W::Payload>(W::NAME, &data_path);
            first.map(|first| found.set(first))
        };
        drop(tokio::task::spawn_blocking(report)); // runs in the background
        // After a panic the endpoints still shut down in order, so that their buffers reach the disk.
        let supervisor = context.setup().supervisor().clone();
        let stop =
            supervisor.catch_async(self.serve(&mut context, &forgotten)).await.unwrap_or(Stop::Restart);
        self.receiver.close();
        supervisor.catch(|| self.writer.flush());
        let ending = join_all(self.endpoints.into_iter().map(|endpoint| endpoint.end(stop)));
        join(ending, self.draining.join_all()).await;
        // Clear the receiver, so that sources no longer wait for the remaining data.
        self.receiver.clear();
        Ok(())
    }
}

impl<W: Writer> Running<W> {
    /// Sends the remaining data. Whatever is left goes to other nodes if they accept it, or else stays on
    /// disk.
    async fn end(self, stop: Stop) {
        if stop == Stop::Removed {
            return self.leave(EXIT_DEADLINE - ANSWER_PATIENCE, &folders::renamed(W::Payload::ROWS)).await;
        }
        if stop == Stop::Restart {
            return self
                .leave(RESTART_DEADLINE, "the component failed; data on disk is sent after its restart")
                .await;
        }
        let advice = format!(
            "stopped before all {} were sent; what is on disk is sent after the next start with the same storage path",
            W::Payload::ROWS
        );
        let left = self.delivery.exit();
        let about = About::new(&self.name, &self.endpoint, &self.folder);
        about.report(left.await, &advice);
    }

    /// Sends until the deadline, and logs `advice` if data is lost or remains on disk.
    async fn leave(self, deadline: Duration, advice: &str) {
        let about = About::new(&self.name, &self.endpoint, &self.folder);
        about.report(self.delivery.shutdown(deadline).await, advice);
    }

    /// Stops immediately and moves the disk queue to the successor's directory.
    async fn make_way(self, successor: &Path) {
        let Drained { lost, on_disk } = self.delivery.shutdown(Duration::ZERO).await;
        let moved = if self.folder == successor {
            Ok(())
        } else {
            folders::follow::<W::Payload>(&self.folder, successor)
        };
        let remote_name = &*self.name;
        let folder = self.folder.display();
        let rows = W::Payload::ROWS;
        match moved {
            Err(error) if on_disk > 0 => {
                tracing::warn!(remote_name, lost, on_disk, %folder, %error, "{}", folders::forgotten(rows));
            }
            _ if lost > 0 => tracing::warn!(
                remote_name,
                lost,
                unit = rows,
                "data was lost while replacing the endpoint because the disk queue is unusable"
            ),
            _ => {}
        }
    }

    /// Returns the endpoint's errors, most severe first, or an empty string.
    fn trouble(status: &Status) -> String {
        // The message about dropped data already includes the disk error.
        let dropping = status.dropping.as_ref().or(status.disk.as_ref());
        let sending = status.retrying.as_ref().or(status.rejected.as_ref());
        let messages: Vec<&str> =
            dropping.into_iter().chain(sending).map(|failure| &*failure.message).collect();
        messages.join("; ")
    }

    fn state(&self) -> EndpointState {
        let status = self.delivery.status();
        let name = self.name.clone();
        let url = self.endpoint.url().to_string();
        let error = Self::trouble(&status);
        EndpointState { name, url, error, status }
    }
}

/// The fields that identify an endpoint in log messages.
struct About<'a> {
    remote_name: &'a str,
    url: String,
    folder: &'a Path,
}

impl<'a> About<'a> {
    fn new(remote_name: &'a str, endpoint: &impl Addressed, folder: &'a Path) -> Self {
        Self { remote_name, url: endpoint.url().to_string(), folder }
    }

    fn report(&self, Drained { lost, on_disk }: Drained, advice: &str) {
        if lost > 0 || on_disk > 0 {
            let Self { remote_name, url, folder } = self;
            tracing::warn!(remote_name, url, lost, on_disk, folder = %folder.display(), "{advice}");
        }
    }
}

impl<W: Writer> Writing<W> {
    /// Handles events until the component is stopped.
    async fn serve(&mut self, context: &mut Context<Self>, forgotten: &OnceLock<String>) -> Stop {
        let mut ticks = tokio::time::interval(W::TICK);
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()).await,
                    Event::Debug(reply) => reply.send(&W::debug(self.endpoints.iter().map(Running::state).collect())),
                    Event::Stop(stop) => return stop,
                },
                _ = ticks.tick() => {
                    // Retry endpoints that failed to start, for example because a predecessor still held the
                    // queue.
                    if self.endpoints.len() < self.wanted && self.tried.elapsed() >= TRY_AGAIN {
                        self.take_up(self.arguments.clone(), context.setup()).await;
                    }
                    self.writer.tick();
                    self.fail_if_crashed(context.setup());
                    self.report(context.setup(), forgotten.get());
                }
                Some(_) = self.draining.join_next() => {}
            }
        }
    }

    fn start(&self, name: String, endpoint: W::Endpoint, setup: &Setup) -> Result<Running<W>, BuildError> {
        let folder = folders::of_endpoint(setup.data_path(), &name);
        let started = self.writer.start(&name, &endpoint, &folder, setup);
        let Started { delivery, consumer } =
            started.map_err(|error| BuildError::new(format!("endpoint {}: {error}", endpoint.url())))?;
        folders::mark(&folder, endpoint.url());
        Ok(Running { name, endpoint, folder, delivery, consumer })
    }

    /// Applies new arguments, unless an HTTP client cannot be built for one of their endpoints. This is
    /// checked first, because an endpoint has already stopped when its successor starts.
    pub async fn update(&mut self, arguments: W::Arguments, setup: &Setup) {
        if let Some(error) = self.without_client(&arguments) {
            setup.health().refused(error);
            self.refused = Some(setup.health().get().message);
        } else {
            self.refused = None;
            self.take_up(arguments, setup).await;
        }
    }

    /// Returns the error of the first new endpoint whose HTTP client cannot be built.
    fn without_client(&self, arguments: &W::Arguments) -> Option<String> {
        let is_new = |new: &W::Endpoint| self.endpoints.iter().all(|running| running.endpoint != *new);
        W::endpoints(arguments).into_iter().filter(is_new).find_map(|endpoint| {
            let (http, cloud) = W::client(&endpoint);
            let cloud = cloud.cloned().unwrap_or_default();
            let error = Client::with_cloud_auth(http, &cloud, ClientOptions::default()).err()?;
            Some(format!("endpoint {}: {error}", endpoint.url()))
        })
    }

    /// Reconciles the running endpoints with the arguments.
    ///
    /// Unchanged endpoints keep running. A changed endpoint stops first, because its successor takes over its
    /// disk queue, even under a new name. It is restored if the successor cannot start. Removed endpoints
    /// drain in the background.
    async fn take_up(&mut self, arguments: W::Arguments, setup: &Setup) {
        self.writer.flush();
        self.writer.update(&arguments);
        let wanted = named(W::endpoints(&arguments));
        (self.arguments, self.wanted, self.tried) = (arguments, wanted.len(), Instant::now());
        let is_wanted = |running: &Running<W>| {
            wanted.iter().any(|(name, endpoint)| *name == running.name && *endpoint == running.endpoint)
        };
        let (kept, ending): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.endpoints).into_iter().partition(is_wanted);
        let is_missing = |(name, _): &(String, _)| !kept.iter().any(|running| running.name == *name);
        let missing: Vec<(String, W::Endpoint)> = wanted.into_iter().filter(is_missing).collect();
        self.endpoints = kept;
        let known = std::mem::take(&mut self.gaps);
        let gap = |name: &String| match known.iter().find(|(known, _)| known == name) {
            Some((_, gap)) => gap.clone(),
            None => Gap::new(W::GAP, self.outputs.dropped.clone()),
        };
        self.gaps = missing.iter().map(|(name, _)| (name.clone(), gap(name))).collect();
        self.open();
        let ending: Vec<_> = ending.into_iter().map(|running| (running.name.clone(), running)).collect();
        let may_follow = |name: &&String| !W::SHARES_OUT || ending.iter().any(|(ends, _)| ends == *name);
        let names: Vec<&String> = missing.iter().map(|(name, _)| name).filter(may_follow).collect();
        let (replaced, gone) = successors(ending, &names);
        let predecessors: Vec<_> = replaced
            .iter()
            .map(|(running, successor)| (successor.clone(), running.name.clone(), running.endpoint.clone()))
            .collect();
        let ways = replaced.into_iter().map(|(running, successor)| async move {
            running.make_way(&folders::of_endpoint(setup.data_path(), &successor)).await;
        });
        join_all(ways).await;
        let mut errors = Vec::new();
        for ((name, endpoint), (_, gap)) in missing.into_iter().zip(std::mem::take(&mut self.gaps)) {
            let started = self.start(name.clone(), endpoint, setup).or_else(|error| {
                let predecessor = predecessors.iter().find(|(successor, ..)| *successor == name);
                let restored =
                    predecessor.and_then(|(_, old, endpoint)| self.restore(&name, old, endpoint, setup));
                let stays = if restored.is_some() { "keeping the last valid arguments: " } else { "" };
                errors.push(format!("{stays}{error}"));
                restored.ok_or(error)
            });
            match started {
                Ok(running) => {
                    gap.end(running.consumer.clone());
                    self.endpoints.push(running);
                }
                Err(error) => {
                    if !known.iter().any(|(known, _)| *known == name) {
                        tracing::warn!(%error, "failed to start an endpoint; buffering its data in memory");
                    }
                    self.gaps.push((name, gap)); // until a later attempt succeeds
                }
            }
        }
        match self.refused.clone().or_else(|| (!errors.is_empty()).then(|| errors.join("; "))) {
            Some(failure) => setup.health().update_failed(failure),
            None => setup.health().clear_update_failure(),
        }
        self.open();
        for running in gone {
            let leaving = async move {
                running.leave(REMOVED_DEADLINE, &folders::forgotten(W::Payload::ROWS)).await;
            };
            drop(self.draining.spawn(leaving));
        }
    }

    /// Starts the endpoint `name` again, with its queue, after its successor could not be started.
    fn restore(
        &self,
        successor: &str,
        name: &str,
        endpoint: &W::Endpoint,
        setup: &Setup,
    ) -> Option<Running<W>> {
        let [moved, own] = [successor, name].map(|name| folders::of_endpoint(setup.data_path(), name));
        // If the endpoint still has its directory, the queue was never moved.
        if !own.exists() {
            folders::follow::<W::Payload>(&moved, &own).ok()?;
        }
        let restored = self.start(name.to_owned(), endpoint.clone(), setup).ok()?;
        tracing::warn!(
            remote_name = name,
            "failed to start the changed endpoint; keeping its previous settings"
        );
        Some(restored)
    }

    /// Passes data that is buffered for batching to the endpoints.
    pub fn flush(&self) {
        self.writer.flush();
    }

    /// Stops all endpoints within the deadline, and returns the undelivered data for each URL.
    pub async fn shutdown(self, deadline: Duration) -> Vec<(String, Drained)> {
        self.writer.flush();
        let endings = self.endpoints.into_iter().map(|running| async move {
            (running.endpoint.url().to_string(), running.delivery.shutdown(deadline).await)
        });
        join(join_all(endings), self.draining.join_all()).await.0
    }

    /// Routes data to the running endpoints and to the buffers of those that have not started.
    fn open(&self) {
        let running = self.endpoints.iter().map(|running| (&*running.name, running.consumer.clone()));
        let gaps = self.gaps.iter().map(|(name, gap)| (&**name, gap.clone() as Arc<dyn Consume<W::Output>>));
        let ways: Vec<_> = running.chain(gaps).collect();
        self.writer.open(&self.arguments, &ways);
        self.outputs.set(ways.into_iter().map(|(_, way)| way).collect(), self.wanted > 0);
    }

    /// Has the component restarted if a task of an endpoint has panicked, because its queue no longer drains.
    fn fail_if_crashed(&self, setup: &Setup) {
        for running in &self.endpoints {
            if let Some(crash) = running.delivery.status().crashed {
                setup.supervisor().fail(format!("endpoint {}: {}", running.name, crash.message));
            }
        }
    }

    /// Reports health. An endpoint that cannot deliver makes the component unhealthy.
    fn report(&self, setup: &Setup, forgotten: Option<&String>) {
        if self.endpoints.len() < self.wanted {
            return; // keep the error of the endpoint that failed to start
        }
        let states = self.endpoints.iter().map(Running::state).filter(|state| !state.error.is_empty());
        let troubles = states.map(|state| format!("endpoint {}: {}", state.name, state.error));
        let rejected = setup.health().update_failure().map(|failure| failure.message);
        let troubles: Vec<String> = rejected.into_iter().chain(troubles).collect();
        match forgotten {
            _ if !troubles.is_empty() => setup.health().unhealthy(troubles.join("; ")),
            Some(forgotten) => {
                setup.health().flawed(format!("delivering, but an orphaned queue exists: {forgotten}"))
            }
            None => setup.health().healthy("delivering"),
        }
    }
}
