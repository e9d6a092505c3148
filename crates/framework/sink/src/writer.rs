//! The base for components that send data to endpoints, each with its own queue.
//!
//! An implementation provides arguments and an input, and describes its endpoints. This module manages names
//! and directories, connects the queues to the cluster, replaces endpoints while data is flowing, and handles
//! health, debug info and shutdown.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::Cluster;
use component::{
    BuildError, ClassifiedError, Component, Context, EndpointCondition, EndpointFailure, ErrorKind, Event,
    Footprint, HealthCause, Receiver, RunError, Setup, Stop, UnstableFeature,
};
use delivery::{DeadLetterRegistry, DrainResult, EndpointId, Payload, Status};
use futures_util::future::{join, join_all};
use model::flow::{Consume, Owned, Signal};
use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig};
use syntax::{Block, Stability};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::account::EndpointAccount;
use crate::connected_queue::{ClusterLink, ConnectedQueue};
use crate::endpoint_spec::{EndpointSpec, OrderingSpec};
use crate::footprint::{declare_client, declare_url};
use crate::idle_probe::IdleProbe;
use crate::names::{EndpointIdentity, assign_names, match_successors};
use crate::outputs::Outputs;
use crate::outputs::Unqueued;
use crate::queue_dirs;
use crate::rejected_ratio::RejectedRatio;
use crate::replacement_buffer::ReplacementBuffer;
use crate::running_endpoint::RunningEndpoint;
use crate::transfer::NoEndpointWatch;

/// The delay before retrying an endpoint that failed to start.
const START_RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a removed endpoint may take to send its remaining data.
const REMOVED_ENDPOINT_DEADLINE: Duration = Duration::from_secs(10);
/// How long endpoints may take at process exit, which is below the application's deadline for components. A
/// transfer to other nodes may use the whole grace period.
pub const EXIT_DEADLINE: Duration = Duration::from_secs(12);

/// A component that sends data to endpoints.
pub trait Writer: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// How often [`Writer::tick`] is called and the component's health is updated from its endpoints.
    const TICK_INTERVAL: Duration = Duration::from_secs(1);
    /// The maximum number of rows buffered while an endpoint is replaced. It should cover a few seconds of
    /// input.
    const MAX_BUFFERED_ROWS: usize;
    /// Whether the data is partitioned among the endpoints. If so, a new endpoint does not inherit the queue
    /// of a removed one, whose data is not meant for it.
    const PARTITIONS_DATA: bool = false;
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
    type Endpoint: EndpointIdentity;

    /// See [`Component::unstable_features`].
    fn unstable_features(_arguments: &Self::Arguments) -> Vec<UnstableFeature> {
        Vec::new()
    }

    /// Adds what selects a destination or labels all data, besides the URL and the [client](Writer::client) of
    /// each endpoint. See [`Component::declare_footprint`].
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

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

    /// Returns the name of the items that an endpoint sends.
    fn items(_endpoint: &Self::Endpoint) -> &'static str {
        Self::Payload::ROW_NAME
    }

    /// Returns the address of an endpoint as the user has written it, without credentials.
    fn display_url(endpoint: &Self::Endpoint) -> String {
        endpoint.url().to_string()
    }

    /// Returns the HTTP client settings of an endpoint.
    fn client(endpoint: &Self::Endpoint) -> (&HttpClientConfig, Option<&CloudAuthConfig>);

    /// Returns what the [ordered](crate::Order::BySource) endpoints share. It is called once.
    fn ordering(&self, _setup: &Setup) -> Option<OrderingSpec> {
        None
    }

    /// Starts the queue of an endpoint in `dir`, and describes it.
    ///
    /// # Errors
    /// Fails if the endpoint's configuration or its queue is unusable.
    fn start(
        &self,
        name: &str,
        endpoint: &Self::Endpoint,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Self::Output, Self::Payload>, BuildError>;

    /// Applies the new arguments that do not belong to an endpoint.
    fn update(&self, _arguments: &Self::Arguments) {}

    /// Receives the name and consumer of every endpoint. Called before any previous consumer is closed.
    fn set_consumers(&self, _arguments: &Self::Arguments, _consumers: &[NamedConsumer<'_, Self::Output>]) {}

    /// Called periodically.
    fn tick(&self) {}

    /// Passes data that is buffered for batching to the endpoints. Called before endpoints stop.
    fn flush(&self) {}

    /// Finishes the work that needs the endpoints. Called once when the component stops, after its input has
    /// closed.
    fn close(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Builds the debug info from the states of the endpoints.
    fn debug(endpoints: Vec<EndpointState>) -> Self::Debug;
}

/// The name of an endpoint and its consumer.
pub type NamedConsumer<'a, S> = (&'a str, Arc<dyn Consume<S>>);

/// Why an endpoint is unhealthy.
pub struct EndpointError {
    /// The cause.
    pub error: ClassifiedError,
    /// Selects the summary in the list of problems.
    pub condition: EndpointCondition,
}

impl EndpointError {
    /// Returns the error of an endpoint that cannot deliver.
    #[must_use]
    pub const fn failing(error: ClassifiedError) -> Self {
        Self { error, condition: EndpointCondition::Failing }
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
pub struct WriterComponent<W: Writer> {
    writer: W,
    /// Set only in a cluster.
    cluster_link: Option<ClusterLink<W::Payload>>,
    arguments: W::Arguments,
    receiver: Receiver<W::Input>,
    outputs: Arc<Outputs<W::Output>>,
    endpoints: Vec<RunningEndpoint<W>>,
    /// The buffers for endpoints that have not started, by name.
    buffers: Vec<(String, Arc<ReplacementBuffer<W::Output>>)>,
    /// The number of configured endpoints.
    configured_count: usize,
    /// The reason why the newest arguments were rejected, if they were.
    rejected: Option<String>,
    /// When endpoints were last started.
    last_start_attempt: Instant,
    /// The removed endpoints that are still sending their remaining data.
    draining: JoinSet<()>,
    no_endpoint_watch: Option<NoEndpointWatch>,
    rejected_ratio: RejectedRatio,
}

impl<W: Writer> Component for WriterComponent<W> {
    const NAME: &'static str = W::NAME;
    const STABILITY: Stability = W::STABILITY;
    type Arguments = W::Arguments;
    type Exports = W::Exports;

    fn unstable_features(arguments: &W::Arguments) -> Vec<UnstableFeature> {
        W::unstable_features(arguments)
    }

    fn declare_footprint(arguments: &W::Arguments, footprint: &mut Footprint) {
        for endpoint in W::endpoints(arguments) {
            declare_url(endpoint.url(), footprint);
            declare_client(W::client(&endpoint).0, footprint);
        }
        W::declare_footprint(arguments, footprint);
    }

    fn build(arguments: W::Arguments, setup: &Setup) -> Result<(Self, W::Exports), BuildError> {
        let outputs = Outputs::new(Unqueued::new(setup.metrics()).map_err(BuildError::new)?);
        let (writer, input) = W::new(&arguments, setup, outputs.clone())?;
        let receiver = setup.receiver();
        receiver.fill_terminal(input, setup);
        let exports = W::exports(receiver.clone());
        let configured = assign_names(W::endpoints(&arguments));
        let mut component = Self {
            cluster_link: ClusterLink::new(setup, writer.ordering(setup)),
            writer,
            arguments,
            receiver,
            outputs,
            endpoints: Vec::new(),
            buffers: vec![],
            configured_count: configured.len(),
            rejected: None,
            last_start_attempt: Instant::now(),
            draining: JoinSet::new(),
            no_endpoint_watch: None,
            rejected_ratio: RejectedRatio::new(setup.metrics()).map_err(BuildError::new)?,
        };
        component.watch_missing_endpoint(setup);
        let dirs: Vec<PathBuf> =
            configured.iter().map(|(name, _)| queue_dirs::endpoint_dir(setup.data_path(), name)).collect();
        queue_dirs::reconcile_orphans::<W::Payload>(setup.id(), setup.data_path(), &dirs);
        let receivers: Vec<_> =
            dirs.into_iter().zip(configured.iter().map(|(_, endpoint)| endpoint.url())).collect();
        queue_dirs::adopt_from_renamed::<W::Payload>(W::NAME, setup, &receivers);
        for (name, endpoint) in configured {
            let running = component.start(name, endpoint, setup)?;
            component.endpoints.push(running);
        }
        component.update_routes();
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let data_path = context.setup().data_path().to_owned();
        let orphan_warning = Arc::new(OnceLock::new());
        let warning_slot = orphan_warning.clone();
        let scan_for_orphans = move || {
            let first = queue_dirs::report_orphaned_components::<W::Payload>(W::NAME, &data_path);
            first.map(|first| warning_slot.set(first))
        };
        drop(attribution::spawn_blocking(scan_for_orphans)); // runs in the background
        // After a panic the endpoints still shut down in order, so that their buffers reach the disk.
        let supervisor = context.setup().supervisor().clone();
        let stop =
            supervisor.catch_async(self.serve(&mut context, &orphan_warning)).await.unwrap_or(Stop::Restart);
        self.receiver.close();
        supervisor.catch(|| self.writer.flush());
        supervisor.catch_async(self.writer.close()).await;
        let is_leaving_cluster = stop == Stop::Exit && context.setup().services().get::<Cluster>().is_some();
        let dirs: Vec<PathBuf> = self.endpoints.iter().map(|endpoint| endpoint.dir.clone()).collect();
        let stopping = join_all(self.endpoints.into_iter().map(|endpoint| async move {
            if is_leaving_cluster { endpoint.leave_cluster().await } else { endpoint.stop(stop).await }
        }));
        join(stopping, self.draining.join_all()).await;
        // Clear the receiver, so that sources no longer wait for the remaining data.
        self.receiver.clear();

        if is_leaving_cluster {
            queue_dirs::report_left_behind::<W::Payload>(W::NAME, context.setup(), &dirs);
        }
        Ok(())
    }
}

impl<W: Writer> WriterComponent<W> {
    fn watch_missing_endpoint(&mut self, setup: &Setup) {
        // A load balancer has no endpoints until it has resolved its backends.
        if self.configured_count > 0 || W::PARTITIONS_DATA {
            self.no_endpoint_watch = None;
        } else if self.no_endpoint_watch.is_none() {
            self.no_endpoint_watch = NoEndpointWatch::start(setup);
        }
    }

    /// Handles events until the component is stopped.
    async fn serve(&mut self, context: &mut Context<Self>, orphan_warning: &OnceLock<String>) -> Stop {
        let mut ticks = tokio::time::interval(W::TICK_INTERVAL);
        loop {
            self.watch_missing_endpoint(context.setup());
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()).await,
                    Event::Debug(reply) => reply.send(&W::debug(self.endpoints.iter().map(RunningEndpoint::state).collect())),
                    Event::Stop(stop) => return stop,
                },
                _ = ticks.tick() => {
                    // Retry endpoints that failed to start, for example because a predecessor still held the
                    // queue.
                    if self.endpoints.len() < self.configured_count && self.last_start_attempt.elapsed() >= START_RETRY_DELAY {
                        self.reconcile(self.arguments.clone(), context.setup()).await;
                    }
                    self.evacuate_impaired_endpoint(context.setup()).await;
                    self.writer.tick();
                    self.endpoints.iter_mut().for_each(RunningEndpoint::tick);
                    self.rejected_ratio.update(self.endpoints.iter().filter_map(RunningEndpoint::heavy_rejection));
                    self.fail_if_crashed(context.setup());
                    context.setup().endpoints().set(self.endpoints.iter().map(RunningEndpoint::report).collect());
                    self.report_health(context.setup(), orphan_warning.get());
                }
                Some(_) = self.draining.join_next() => {}
            }
        }
    }

    fn start(
        &self,
        name: String,
        endpoint: W::Endpoint,
        setup: &Setup,
    ) -> Result<RunningEndpoint<W>, ClassifiedError> {
        let dir = queue_dirs::endpoint_dir(setup.data_path(), &name);
        let started = self.writer.start(&name, &endpoint, &dir, setup);
        let EndpointSpec { queue, consumer, connection_check } = started.map_err(|error| {
            ClassifiedError::from(error).context(format_args!("endpoint {}", endpoint.url()))
        })?;
        let delivery = ConnectedQueue::new(&name, queue, self.cluster_link.as_ref());
        queue_dirs::record_receiver(&dir, endpoint.url());

        if let Some(registry) = setup.services().get::<DeadLetterRegistry>() {
            let id = EndpointId { component: setup.id().to_owned(), endpoint: name.clone() };
            registry.register(id, &delivery.dead_letters());
        }

        let sibling = self.endpoints.iter().find(|running| running.shares_receiver_with(&endpoint));
        let idle_probe = IdleProbe::new(connection_check, sibling.map(|running| &running.idle_probe));

        let account = EndpointAccount {
            account: setup.metrics().account().clone(),
            items: W::items(&endpoint),
            url: W::display_url(&endpoint),
        };
        account.follow(&name, &delivery.status().totals, delivery.dead_letters());
        Ok(RunningEndpoint { name, endpoint, dir, delivery, consumer, idle_probe, account })
    }

    /// Applies new arguments, unless an HTTP client cannot be built for one of their endpoints. This is
    /// checked first, because an endpoint has already stopped when its successor starts.
    pub async fn update(&mut self, arguments: W::Arguments, setup: &Setup) {
        if let Some(error) = self.client_error(&arguments) {
            setup.health().reject_update(error);
            self.rejected = Some(setup.health().get().message);
        } else {
            self.rejected = None;
            self.reconcile(arguments, setup).await;
        }
    }

    /// Returns the error of the first new endpoint whose HTTP client cannot be built.
    fn client_error(&self, arguments: &W::Arguments) -> Option<String> {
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
    async fn reconcile(&mut self, arguments: W::Arguments, setup: &Setup) {
        // An impaired endpoint stays impaired until its successor works.
        let _impairments: Vec<_> =
            self.endpoints.iter().filter_map(|running| running.delivery.impairment().cloned()).collect();

        self.writer.flush();
        self.writer.update(&arguments);
        let configured = assign_names(W::endpoints(&arguments));
        (self.arguments, self.configured_count, self.last_start_attempt) =
            (arguments, configured.len(), Instant::now());
        let is_unchanged = |running: &RunningEndpoint<W>| {
            configured.iter().any(|(name, endpoint)| *name == running.name && *endpoint == running.endpoint)
        };
        let (unchanged, stopping): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.endpoints).into_iter().partition(is_unchanged);
        let is_missing = |(name, _): &(String, _)| !unchanged.iter().any(|running| running.name == *name);
        let missing: Vec<(String, W::Endpoint)> = configured.into_iter().filter(is_missing).collect();
        self.endpoints = unchanged;
        let unstarted: Vec<String> = self.buffers.iter().map(|(name, _)| name.clone()).collect();
        self.assign_buffers(missing.iter().map(|(name, _)| name).collect());

        let stopping: Vec<_> = stopping.into_iter().map(|running| (running.name.clone(), running)).collect();
        let may_inherit = |name: &&String| {
            !W::PARTITIONS_DATA || stopping.iter().any(|(stopping_name, _)| stopping_name == *name)
        };
        let names: Vec<&String> = missing.iter().map(|(name, _)| name).filter(may_inherit).collect();
        let (replaced, removed) = match_successors(stopping, &names);
        let predecessors: Vec<_> = replaced
            .iter()
            .map(|(running, successor)| (successor.clone(), running.name.clone(), running.endpoint.clone()))
            .collect();
        let replacements = replaced.into_iter().map(|(running, successor)| async move {
            running.stop_for_successor(&queue_dirs::endpoint_dir(setup.data_path(), &successor)).await;
        });
        join_all(replacements).await;
        let mut errors = Vec::new();
        for ((name, endpoint), (_, buffer)) in missing.into_iter().zip(std::mem::take(&mut self.buffers)) {
            let started = self.start(name.clone(), endpoint, setup).or_else(|error| {
                let predecessor = predecessors.iter().find(|(successor, ..)| *successor == name);
                let restored =
                    predecessor.and_then(|(_, old, endpoint)| self.restore(&name, old, endpoint, setup));
                let prefix = if restored.is_some() { "keeping the last valid arguments: " } else { "" };
                errors.push(error.kind.error(format!("{prefix}{error}")));
                restored.ok_or(error)
            });
            match started {
                Ok(running) => {
                    buffer.forward_to(running.consumer.clone());
                    self.endpoints.push(running);
                }
                Err(error) => {
                    if !unstarted.contains(&name) {
                        tracing::warn!(%error, "failed to start an endpoint; buffering its data in memory");
                    }
                    self.buffers.push((name, buffer)); // until a later attempt succeeds
                }
            }
        }
        match self.rejected.clone() {
            Some(failure) => setup.health().update_failed(failure),
            None if !errors.is_empty() => setup.health().update_failed(ClassifiedError::join(&errors)),
            None => setup.health().clear_update_failure(),
        }
        self.update_routes();
        for running in removed {
            let drain_task = async move {
                running
                    .drain(
                        REMOVED_ENDPOINT_DEADLINE,
                        &queue_dirs::orphaned_endpoint_message(W::Payload::ROW_NAME),
                    )
                    .await;
            };
            drop(self.draining.spawn(attribution::inherit(drain_task)));
        }
    }

    /// Routes the data of the endpoints that have yet to start to buffers. A buffer passes to a successor as
    /// a queue does.
    fn assign_buffers(&mut self, names: Vec<&String>) {
        let previous = std::mem::take(&mut self.buffers);
        let may_inherit =
            |name: &&String| !W::PARTITIONS_DATA || previous.iter().any(|(other, _)| other == *name);
        let successors: Vec<&String> = names.iter().copied().filter(may_inherit).collect();
        let (inherited, removed) = match_successors(previous, &successors);

        for name in names {
            let buffer = match inherited.iter().find(|(_, successor)| successor == name) {
                Some((buffer, _)) => buffer.clone(),
                None => ReplacementBuffer::new(W::MAX_BUFFERED_ROWS, self.outputs.dropped.clone()),
            };
            self.buffers.push((name.clone(), buffer));
        }

        self.update_routes();
        removed.iter().for_each(|buffer| buffer.abandon());
    }

    /// Transfers the backlog of an endpoint that fails only on this node, and starts the endpoint again.
    async fn evacuate_impaired_endpoint(&mut self, setup: &Setup) {
        let is_due = |running: &RunningEndpoint<W>| {
            running.delivery.impairment().is_some_and(|impairment| impairment.is_transfer_due())
        };
        let Some(index) = self.endpoints.iter().position(is_due) else { return };

        self.writer.flush();
        let RunningEndpoint { name, endpoint, delivery, consumer, account, .. } =
            self.endpoints.remove(index);
        let buffer = ReplacementBuffer::new(W::MAX_BUFFERED_ROWS, self.outputs.dropped.clone());
        self.buffers.push((name.clone(), buffer.clone()));
        self.update_routes();
        drop(consumer);

        // Holding the impairment keeps the node from taking targets during the restart.
        let _impairment = delivery.impairment().cloned();
        let DrainResult { lost, .. } = delivery.evacuate().await;
        account.lose(self_metrics::LossCause::Stopped, lost);
        if lost > 0 {
            let unit = W::Payload::ROW_NAME;
            tracing::warn!(
                remote_name = name,
                lost,
                unit,
                "data was lost because the disk queue is unusable"
            );
        }

        // After a failure, the buffer stays, and the next tick starts the endpoint and reports any error.
        if let Ok(running) = self.start(name, endpoint, setup) {
            buffer.forward_to(running.consumer.clone());
            self.buffers.pop();
            self.endpoints.insert(index, running);
            self.update_routes();
        }
    }

    /// Starts the endpoint `name` again, with its queue, after its successor could not be started.
    fn restore(
        &self,
        successor: &str,
        name: &str,
        endpoint: &W::Endpoint,
        setup: &Setup,
    ) -> Option<RunningEndpoint<W>> {
        let [moved, own_dir] =
            [successor, name].map(|name| queue_dirs::endpoint_dir(setup.data_path(), name));
        // If the endpoint still has its directory, the queue was never moved.
        if !own_dir.exists() {
            queue_dirs::move_queue::<W::Payload>(&moved, &own_dir).ok()?;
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
    pub async fn shutdown(self, deadline: Duration) -> Vec<(String, DrainResult)> {
        self.writer.flush();
        let shutdowns = self.endpoints.into_iter().map(|running| async move {
            (running.endpoint.url().to_string(), running.delivery.shutdown(deadline).await)
        });
        join(join_all(shutdowns), self.draining.join_all()).await.0
    }

    /// Routes data to the running endpoints and to the buffers of those that have not started.
    fn update_routes(&self) {
        let running = self.endpoints.iter().map(|running| (&*running.name, running.consumer.clone()));
        let buffers = self
            .buffers
            .iter()
            .map(|(name, buffer)| (&**name, buffer.clone() as Arc<dyn Consume<W::Output>>));
        let consumers: Vec<_> = running.chain(buffers).collect();
        self.writer.set_consumers(&self.arguments, &consumers);
        self.outputs.set(consumers.into_iter().map(|(_, consumer)| consumer).collect());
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
    fn report_health(&self, setup: &Setup, orphan_warning: Option<&String>) {
        if self.endpoints.len() < self.configured_count {
            return; // keep the error of the endpoint that failed to start
        }

        let failing: Vec<_> =
            self.endpoints.iter().filter_map(|endpoint| Some((&endpoint.name, endpoint.error()?))).collect();
        let failures: Vec<_> = failing
            .iter()
            .map(|(name, failure)| EndpointFailure {
                condition: failure.condition,
                ..EndpointFailure::new(name, &failure.error.message)
            })
            .collect();

        let rejected = setup.health().update_failure();
        let kinds = failing.iter().map(|(_, failure)| failure.error.kind);
        let kind = ErrorKind::combine(kinds.chain(rejected.as_ref().map(|failure| failure.error_kind)));

        let errors = failures.iter().map(|failure| format!("endpoint {}: {}", failure.name, failure.error));
        let rejected = rejected.map(|failure| failure.message);
        let is_rejected = rejected.is_some();
        let errors: Vec<String> = rejected.into_iter().chain(errors).collect();
        let error = kind.error(errors.join("; "));

        match orphan_warning {
            _ if is_rejected => setup.health().unhealthy(error),
            _ if !errors.is_empty() => {
                setup.health().unhealthy_because(HealthCause::Endpoints(failures), error)
            }
            _ if self.configured_count == 0 => setup.health().degraded(format!(
                "no endpoint is configured, so all {} are discarded ({} so far); add an `endpoint` block with \
                 the `url` of the backend",
                W::Payload::ROW_NAME,
                self.outputs.discarded_items()
            )),
            Some(orphan_warning) => {
                setup.health().degraded(format!("delivering, but an orphaned queue exists: {orphan_warning}"))
            }
            None => setup.health().healthy("delivering"),
        }
    }
}
