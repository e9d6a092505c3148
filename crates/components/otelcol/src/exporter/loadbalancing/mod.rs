//! `otelcol.exporter.loadbalancing`: routes each trace to one of several backends.
//!
//! A resolver discovers the backends. Each backend becomes an endpoint of an inner exporter.

mod cloud_map;
mod former_backends;
mod resolver;

use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Component, Context, Event, Footprint, InstanceControl, Permission,
    PermissionScope, RunError, Setup, Stop,
};
use futures_util::FutureExt as _;
use kubernetes::object::{Endpoints, Object as _};
use otlp::Kind;
use sink::WriterComponent;
use syntax::{Block, FromValue as _, Value};
use tokio::task::JoinHandle;

use super::input::{ExporterInput, LimitedInput};
use super::otlp::{Client, Keepalive};
use super::route::{Routing, RoutingKey, endpoint_name};
use super::{ExportWriter, OtlpExporter, Retry, SendingQueue, Target};
use crate::auth::Handler;
use crate::batch_limit::BatchLimits;
use crate::client::{ClientTls, Compression};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports};
use former_backends::FormerBackends;
use resolver::{Resolver, ResolverConfig, ResolverMetrics};

/// The name of the inner exporter and of its directory.
const BACKENDS: &str = "backends";

/// Distributes telemetry over several OTLP/gRPC backends with consistent hashing. By default, all spans of a
/// trace go to the same backend, as tail sampling requires.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The protocol used to send telemetry to the backends.
    #[syntax(block, required)]
    pub protocol: Protocol,
    /// How backends are discovered. Requires exactly one of the blocks `static`, `dns`, `kubernetes` and
    /// `aws_cloud_map`.
    #[syntax(block, required)]
    pub resolver: ResolverConfig,
    /// Key that selects the backend: `traceID`, `service`, `resource` or `attributes`, for spans also
    /// `randomness`, and for metrics `metric` or `streamID`. Items with the same key go to the same backend.
    #[syntax(default = RoutingKey::TraceId)]
    pub routing_key: RoutingKey,
    /// Attributes that form the key `attributes`. Each is looked up in the resource, the scope and the item.
    /// `span.name`, `span.kind`, `log.severity` and `log.body` select those fields.
    pub routing_attributes: Vec<String>,
    /// Has no effect: use `timeout` in `protocol > otlp`.
    #[syntax(ignored)]
    pub timeout: Duration,
    /// Retry settings, used if `protocol > otlp` has no `retry` block.
    #[syntax(block)]
    pub retry_on_failure: Option<Retry>,
    /// Queue settings, used if `protocol > otlp` has no `queue` block.
    #[syntax(block)]
    pub sending_queue: Option<SendingQueue>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The protocol used to send telemetry to the backends.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Protocol {
    /// Settings for OTLP over gRPC, applied to every backend.
    #[syntax(block, required)]
    pub otlp: OtlpConfig,
}

/// Settings for OTLP over gRPC, applied to every backend.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OtlpConfig {
    /// Timeout of each export request. 0 means no timeout.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// gRPC client settings for all backends. They match those of `otelcol.exporter.otlp`, without
    /// `endpoint`.
    #[syntax(block, required)]
    pub client: BackendClientConfig,
    /// Settings of each backend's queue. Takes precedence over `sending_queue`.
    #[syntax(block)]
    pub queue: Option<SendingQueue>,
    /// Retry settings for failed requests. Takes precedence over `retry_on_failure`.
    #[syntax(block)]
    pub retry: Option<Retry>,
}

/// gRPC client settings for all backends. They match those of `otelcol.exporter.otlp`, without `endpoint`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "BackendClientConfig::warnings")]
pub struct BackendClientConfig {
    /// Request compression: `gzip`, `snappy`, `zstd` or `none`. `zstd` is the fastest algorithm.
    #[syntax(default = Compression::Gzip)]
    pub compression: Compression,
    /// Headers added to every request. The values are treated as secrets because they may contain
    /// credentials.
    pub headers: std::collections::BTreeMap<String, syntax::Secret>,
    /// The `handler` export of an `otelcol.auth` component that authenticates the requests.
    pub auth: Option<Handler>,
    /// Has no effect: requests stay in the queue until the server is ready.
    #[syntax(ignored)]
    pub wait_for_ready: bool,
    /// Load balancing over the addresses of the server's hostname. `pick_first` uses the first reachable
    /// address, and `round_robin` sends requests to each address in turn. An unknown name means `pick_first`
    /// and causes a warning.
    #[syntax(default = "round_robin")]
    pub balancer_name: String,
    /// Overrides the `:authority` header, for proxies that route by it. Defaults to the host and port of the
    /// endpoint. The server's certificate must match this name unless `tls` sets `server_name`.
    pub authority: String,
    /// Has no effect: buffers are sized automatically.
    #[syntax(ignored)]
    pub read_buffer_size: syntax::ByteSize,
    /// Has no effect: buffers are sized automatically.
    #[syntax(default = syntax::ByteSize(512 << 10), ignored)]
    pub write_buffer_size: syntax::ByteSize,
    /// TLS settings for connections to the server.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Configures pings that detect dead connections. Without this block, a connection is pinged after 60
    /// seconds of inactivity.
    #[syntax(block)]
    pub keepalive: Option<Keepalive>,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if (self.routing_key == RoutingKey::Attributes) == self.routing_attributes.is_empty() {
            return Err("routing_key = \"attributes\" and routing_attributes must be set together".into());
        }

        self.resolver.check()?;
        let client = &self.protocol.otlp.client;
        client.compression.check_grpc()?;
        super::otlp::check_authority(&client.authority)?;

        // `http_client` would return only the message of a credential file that cannot be read.
        client.auth.as_ref().map(Handler::client).transpose()?;

        client.tls.http_client(client.auth.as_ref(), &client.headers)?;
        Ok(())
    }
}

/// The arguments of the inner exporter, including the current backends.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Backends {
    addresses: Vec<String>,
    /// Removed backends that still have a queue. They receive no new data, and their queues are redistributed
    /// when their endpoints shut down.
    former: Vec<String>,
    #[syntax(block, required)]
    balancing: Arguments,
}

/// The inner exporter.
pub struct BalancedExporter;

impl OtlpExporter for BalancedExporter {
    const NAME: &'static str = "otelcol.exporter.loadbalancing";
    const IS_LOAD_BALANCED: bool = true;
    type Arguments = Backends;

    fn targets(arguments: &Backends) -> Vec<Target> {
        let addresses = arguments.addresses.iter().chain(&arguments.former);
        let pairs = addresses.flat_map(|address| Kind::ALL.map(|kind| (address, kind)));
        pairs.filter_map(|(address, kind)| target(&arguments.balancing, address, kind)).collect()
    }

    fn routes(arguments: &Backends) -> Option<(Routing, &[String])> {
        let Arguments { routing_key, routing_attributes, .. } = &arguments.balancing;

        Some((Routing { key: *routing_key, attributes: routing_attributes.clone() }, &arguments.addresses))
    }
}

impl BackendClientConfig {
    fn warnings(&self) -> Vec<(&'static str, String)> {
        super::otlp::balancer_warnings(&self.balancer_name)
    }
}

fn target(arguments: &Arguments, address: &str, kind: Kind) -> Option<Target> {
    let OtlpConfig { timeout, client, queue, retry } = &arguments.protocol.otlp;
    // The blocks in `protocol > otlp` take precedence because they are the per-backend settings.
    let queue = queue.as_ref().or(arguments.sending_queue.as_ref());
    let retry = retry.as_ref().or(arguments.retry_on_failure.as_ref());
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let backend_client = Client {
        endpoint: if has_port { address.to_owned() } else { format!("{address}:4317") },
        compression: client.compression,
        headers: client.headers.clone(),
        auth: client.auth.clone(),
        wait_for_ready: client.wait_for_ready,
        balancer_name: client.balancer_name.clone(),
        authority: client.authority.clone(),
        read_buffer_size: client.read_buffer_size,
        write_buffer_size: client.write_buffer_size,
        tls: client.tls.clone(),
        keepalive: client.keepalive.clone(),
    };
    let queue = queue.cloned().or_else(SendingQueue::defaults)?;
    let target = super::otlp::target(
        &backend_client,
        kind,
        *timeout,
        queue,
        retry.cloned().or_else(Retry::defaults)?,
    )?;
    Some(Target { address: address.to_owned(), name: endpoint_name(kind, address), ..target })
}

/// The `otelcol.exporter.loadbalancing` component.
pub struct LoadBalancing {
    arguments: Arguments,
    receiver: Consumer,
    batch_limits: Arc<BatchLimits>,
    resolver: Resolver,
    resolver_metrics: ResolverMetrics,
    running: Option<RunningExporter>,
    former_backends: FormerBackends,
    /// Keeps a starting node from becoming ready before the backends exist and can be probed.
    admission: Option<cluster::DiscoveryStatus>,
}

struct RunningExporter {
    control: InstanceControl,
    task: JoinHandle<Result<(), RunError>>,
}

/// How long a starting node waits for its first backends. They may be the nodes of its own cluster, which
/// resolve only once they are ready.
const FIRST_RESOLUTION_TIMEOUT: Duration = Duration::from_secs(3);

impl Component for LoadBalancing {
    const NAME: &'static str = BalancedExporter::NAME;
    type Arguments = Arguments;
    type Exports = Exports;

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let scope = match arguments.map(|arguments| arguments.resolver.namespace()) {
            Some(None) => return Vec::new(),
            Some(Some(namespace)) if !namespace.is_empty() => PermissionScope::Namespace(namespace),
            Some(Some(_)) => PermissionScope::OwnNamespace,
            None => PermissionScope::Cluster,
        };
        vec![Permission::watch(Endpoints::RESOURCE.group, Endpoints::RESOURCE.plural, scope)]
    }

    /// Incoming telemetry waits until the first backends are resolved.
    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        arguments.resolver.declare_footprint(footprint);

        let client = &arguments.protocol.otlp.client;
        if let Ok((http, auth)) = client.tls.http_client(client.auth.as_ref(), &client.headers) {
            sink::declare_client(&http, footprint);
            sink::declare_headers(&auth.headers, footprint);
        }
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        // The inner exporter starts with a backlog, so the batch processors must reach its limits before.
        let batch_limits = BatchLimits::new(setup);
        let input = ExporterInput::Routed(Arc::default());
        let receiver = setup.receiver();
        receiver.fill(LimitedInput { input, batch_limits: batch_limits.clone() });
        receiver.close();

        let exports = Exports { input: receiver.clone() };
        let resolver_metrics = ResolverMetrics::new(setup.metrics()).map_err(BuildError::new)?;
        let resolver = Resolver::new(&arguments.resolver, resolver_metrics.clone());

        let admission =
            setup.services().get::<cluster::Cluster>().map(|cluster| cluster.discovery_status(setup.id()));
        admission.iter().for_each(cluster::DiscoveryStatus::probing);

        let former_backends = FormerBackends::load(setup.data_path());
        let component = Self {
            arguments,
            receiver,
            batch_limits,
            resolver,
            resolver_metrics,
            running: None,
            former_backends,
            admission,
        };
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut health_ticks = tokio::time::interval(Duration::from_secs(1));
        let started = tokio::time::Instant::now();

        loop {
            if self.running.is_some() || started.elapsed() >= FIRST_RESOLUTION_TIMEOUT {
                self.admission = None;
            }

            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        if arguments.resolver != self.arguments.resolver {
                            self.resolver = Resolver::new(&arguments.resolver, self.resolver_metrics.clone());
                        }
                        self.arguments = arguments;
                        self.apply_backends(context.setup())?;
                        if let Some(running) = &self.running
                            && let Err(error) = running.control.applied().await
                        {
                            context.health().update_failed(error);
                        }
                    }
                    Event::Debug(reply) => match &self.running {
                        Some(running) => reply.send_body(running.control.debug_info().await),
                        None => drop(reply),
                    },
                    Event::Stop(stop) => return self.shut_down(stop).await,
                },
                () = self.resolver.changed() => self.apply_backends(context.setup())?,
                _ = health_ticks.tick() => {
                    self.report_health(context.setup());
                    self.delete_drained_queues();
                }
            }
        }
    }
}

impl LoadBalancing {
    /// Passes the resolved backends to the inner exporter, and starts it on the first resolution.
    fn apply_backends(&mut self, setup: &Setup) -> Result<(), RunError> {
        let addresses = self.resolver.addresses().to_vec();
        if addresses.is_empty() {
            return Ok(());
        }
        self.former_backends.set_current(&addresses);
        let backends = Backends { addresses, former: Vec::new(), balancing: self.arguments.clone() };
        if let Some(running) = &self.running {
            running.control.update(Arc::new(backends));
            return Ok(());
        }
        let former = self.former_backends.undelivered(&self.arguments);
        let initial_backends = Backends { former, ..backends.clone() };
        let instance = setup.subcomponent::<WriterComponent<ExportWriter<BalancedExporter>>>(
            BACKENDS,
            initial_backends,
            setup.services().clone().with(self.batch_limits.clone()),
        );
        let instance = instance.map_err(ClassifiedError::from)?;
        instance.control.update(Arc::new(backends));
        let input = input(instance.exports.as_ref());
        self.receiver.fill(input.ok_or_else(|| RunError::new("the inner exporter has no `input` export"))?);
        self.running =
            Some(RunningExporter { control: instance.control, task: attribution::spawn(instance.run) });
        Ok(())
    }

    fn delete_drained_queues(&mut self) {
        let Some(running) = &self.running else { return };

        if matches!(running.control.applied().now_or_never(), Some(Ok(()))) {
            self.former_backends.delete_drained(&self.arguments);
        }
    }

    fn report_health(&self, setup: &Setup) {
        if self.running.as_ref().is_some_and(|running| !running.control.has_rejected_update()) {
            setup.health().clear_update_failure();
        }
        let health = self.running.as_ref().map(|running| running.control.health());
        match (self.resolver.last_error(), health) {
            (Some(error), None) => setup.health().unhealthy(error),
            (_, None) => {}
            (_, Some(health)) if health.fails_probe() => setup.health().broken(health.error()),
            (_, Some(health)) if health.state == component::HealthState::Unhealthy => {
                setup.health().unhealthy_because(health.cause.clone(), health.error());
            }
            (Some(error), Some(_)) => {
                setup.health().degraded(error.context("keeping the last resolved backends"))
            }
            (None, Some(_)) => {
                setup.health().healthy(format!("delivering to {} backends", self.resolver.addresses().len()));
            }
        }
    }

    async fn shut_down(self, stop: Stop) -> Result<(), RunError> {
        self.receiver.close();
        if let Some(running) = self.running {
            running.control.stop(stop);
            // A panic has already been logged at its source.
            drop(running.task.await);
        }
        self.receiver.clear();
        Ok(())
    }
}

/// Extracts `input` from the exports of the inner exporter.
fn input(exports: Option<&Value>) -> Option<Consumer> {
    let Some(Value::Object(exports)) = exports else { return None };
    Consumer::from_value(exports.get("input")?).ok()
}

#[cfg(test)]
mod tests;
