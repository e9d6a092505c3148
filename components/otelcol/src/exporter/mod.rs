//! `otelcol.exporter.*` components.
//!
//! The OTLP exporters differ only in their arguments. Each signal has its own endpoint and queue, so that one
//! signal cannot block another.

mod answer;
pub mod debug;
pub mod loadbalancing;
pub mod loki;
mod metrics;
pub mod otlp;
pub mod otlphttp;
pub mod prometheus;
mod protocol;
mod queue;
mod route;
mod sharing;
mod waiting;

use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ::otlp::{Kind, Otlp, Telemetry};
use component::{BuildError, Setup};
use delivery::{Delivery, Drained, Opened, Payload as _, Status, Undelivered};
use http::HeaderValue;
use model::flow::{Consume, QueueControl, Room, Signal as _};
use net::{BodyEncoding, CloudAuthConfig, Encoding, Http2Use, HttpClientConfig, HttpUrl};
use sink::{
    Address, Addressed, EndpointState, NamedWay, Outputs, Poster, Sending, Started, Transfer, Writer,
};
use syntax::Block;
use tokio::runtime::Handle;

use crate::auth::{self, Client};
use crate::client::Compression;
use crate::{Consumer, Exports};
use metrics::{Backend, Metrics};
use protocol::{Form, Options, Sender};
pub use queue::{Retry, SendingQueue};
use route::{Router, RoutingKey};
use waiting::ORDERED;
pub use waiting::Waiting;

/// An exporter that sends OTLP.
pub trait Exporting: Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// Whether telemetry is load-balanced over the targets. Otherwise each target receives all data of its
    /// signal.
    const SHARES_OUT: bool = false;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the targets. A signal without a configured address has none.
    fn targets(arguments: &Self::Arguments) -> Vec<Target>;

    /// Returns the routing key and the backend addresses for load balancing.
    fn routes(_arguments: &Self::Arguments) -> Option<(RoutingKey, &[String])> {
        None
    }
}

/// The destination and delivery settings of one signal.
#[derive(Clone, PartialEq)]
pub struct Target {
    kind: Kind,
    name: String,
    /// The backend address when load balancing; empty otherwise.
    address: String,
    url: HttpUrl,
    form: Form,
    compression: Compression,
    level: Option<i32>,
    timeout: Duration,
    http: HttpClientConfig,
    auth: Client,
    queue: SendingQueue,
    retry: Retry,
}

impl Addressed for Target {
    fn name(&self) -> &str {
        &self.name
    }

    fn url(&self) -> &HttpUrl {
        &self.url
    }
}

/// Adapts an OTLP exporter to the `Writer` trait.
pub struct Export<E> {
    router: Option<Arc<Router>>,
    kind: PhantomData<E>,
}

impl<E: Exporting> Writer for Export<E> {
    const NAME: &'static str = E::NAME;
    const GAP: usize = 100_000;
    const SHARES_OUT: bool = E::SHARES_OUT;
    type Arguments = E::Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Otlp;
    type Output = Otlp;
    type Payload = Waiting;
    type Endpoint = Target;
    type Delivery = Running;

    fn new(
        _: &E::Arguments,
        _: &Setup,
        outputs: Arc<Outputs<Otlp>>,
    ) -> Result<(Self, impl Consume<Otlp> + 'static), BuildError> {
        let router = E::SHARES_OUT.then(Arc::<Router>::default);
        let entrance = router.clone().map_or(Entrance::All(outputs), Entrance::Routed);
        Ok((Self { router, kind: PhantomData }, entrance))
    }

    fn open(&self, arguments: &E::Arguments, ways: &[NamedWay<'_, Otlp>]) {
        if let (Some(router), Some((key, addresses))) = (&self.router, E::routes(arguments)) {
            router.set(key, addresses, ways);
        }
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn endpoints(arguments: &E::Arguments) -> Vec<Target> {
        E::targets(arguments)
    }

    fn client(target: &Target) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&target.http, Some(&target.auth.cloud))
    }

    fn start(
        &self,
        name: &str,
        target: &Target,
        folder: &Path,
        setup: &Setup,
    ) -> Result<Started<Self>, BuildError> {
        // Strip the gRPC method path from the label, because it is not part of the configured endpoint.
        let url = target.url.to_string();
        let url = url.split("/opentelemetry.proto.").next().unwrap_or_default();
        let labels = [("data_type", target.kind.name()), ("endpoint", &*target.address), ("url", url)];
        let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
        let metrics = setup.metrics().with_labels(labels);
        let counters = sink::queue_counters(&metrics, Waiting::ROWS).map_err(BuildError::new)?;
        let counted = Metrics::new(&metrics, target.kind, &counters).map_err(BuildError::new)?;
        let config = target.queue.config(target.kind, target.url.as_written(), folder, &target.retry);
        let backend = E::SHARES_OUT.then(|| Backend::new(&metrics)).transpose().map_err(BuildError::new)?;
        let mut headers = sink::headers(&target.auth.headers).map_err(BuildError::new)?;
        let host = headers.remove(http::header::HOST);
        let tenant = headers.get("x-scope-orgid").cloned();
        let cloud = auth::sigv4::for_receiver(&target.auth.cloud, &target.url);
        let address = Address {
            url: &target.url,
            http_client: &target.http,
            cloud_auth: &cloud,
            headers,
            own: &["te", "grpc-encoding", "grpc-timeout"],
            connections: config.queue.max_shards,
            http2: if target.form == Form::Grpc { Http2Use::Always } else { Http2Use::Offered },
            round_robin_dns: false,
        };
        let per_request = target.auth.from_origin.iter().map(auth::headers::FromOrigin::name);
        let poster = Poster::new(address, setup)?.with_overridable(per_request);
        let memory = config.buffer.memory_bytes as u64;
        let opened = Opened::new(&config, |_| counters).map_err(BuildError::new)?;
        let queue = opened.endpoint().clone();
        let options = target.options(memory, host);
        counted.show(&queue.status(), options.capacity);
        let sender = Sender { poster, endpoint: queue.clone(), metrics: counted, backend, options };
        // Metrics need their order, and forwarded headers may hold credentials, which stay on this node.
        let is_transferable = target.kind == Kind::Logs && target.auth.from_origin.is_empty();
        let transfer = is_transferable.then(|| Transfer::register(setup, name, tenant.as_ref(), &queue));
        let delivery = Running {
            transfer: transfer.flatten(),
            delivery: opened.start(Arc::new(sender), &Handle::current()),
            back: self.router.clone().map(|router| (router, target.clone())),
            _metrics: metrics,
        };
        let entrance = IntoQueue { queue, target: target.clone(), turn: AtomicU64::new(ORDERED + 1) };
        Ok(Started { delivery, consumer: Arc::new(entrance) })
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

impl Target {
    fn options(&self, memory: u64, host: Option<HeaderValue>) -> Options {
        let encoding = match self.compression {
            Compression::Gzip => BodyEncoding::Http(Encoding::Gzip),
            Compression::Zlib | Compression::Deflate => BodyEncoding::Http(Encoding::Deflate),
            Compression::Zstd => BodyEncoding::Http(Encoding::Zstd),
            // Over HTTP, `snappy` means the block format
            // (https://github.com/open-telemetry/opentelemetry-collector/tree/main/config/configcompression).
            Compression::Snappy if self.form == Form::Grpc => BodyEncoding::Snappy,
            Compression::Snappy => BodyEncoding::SnappyBlock,
            Compression::None | Compression::Empty => BodyEncoding::Http(Encoding::Identity),
        };
        let disk = self.queue.disk_queue.max_bytes;
        Options {
            kind: self.kind,
            form: self.form,
            encoding,
            level: self.level,
            timeout: self.timeout,
            host,
            largest: self.queue.largest(),
            capacity: memory + if disk == 0 { delivery::DEFAULT_DISK_BYTES } else { disk },
        }
    }
}

/// The exporter's input.
enum Entrance {
    /// Sends telemetry to all targets.
    All(Arc<Outputs<Otlp>>),
    /// Routes each item to one target.
    Routed(Arc<Router>),
}

impl Entrance {
    fn way(&self) -> &dyn Consume<Otlp> {
        match self {
            Self::All(outputs) => &**outputs,
            Self::Routed(router) => &**router,
        }
    }
}

impl Consume<Otlp> for Entrance {
    fn consume(&self, telemetry: Telemetry) {
        self.way().consume(telemetry);
    }

    fn queues(&self, kind: Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.way().queues(kind, visit);
    }
}

/// Enqueues the telemetry of one signal.
struct IntoQueue {
    queue: Arc<delivery::Endpoint<Waiting>>,
    target: Target,
    /// A round-robin counter. Traces and logs need no ordering between requests, so they rotate over the
    /// lanes.
    turn: AtomicU64,
}

impl Consume<Otlp> for IntoQueue {
    fn consume(&self, telemetry: Telemetry) {
        if telemetry.kind() != self.target.kind {
            return Otlp::settle(telemetry);
        }
        let acknowledge = self.target.queue.acknowledge(&self.target.retry);
        let (max_items, max_bytes) = self.target.queue.largest();
        for (headers, telemetry) in self.by_headers(telemetry) {
            for piece in telemetry.split(max_items, max_bytes) {
                let is_ordered = self.target.kind == Kind::Metrics;
                let source = if is_ordered { ORDERED } else { self.turn.fetch_add(1, Ordering::Relaxed) };
                // The queue counts rejected items itself.
                let _is_taken = self.queue.take(Waiting::new(piece, source, headers.clone(), acknowledge));
            }
        }
    }

    fn queues(&self, kind: Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        if kind == self.target.kind {
            visit(&Control { queue: &*self.queue, makes_wait: self.target.queue.makes_wait() });
        }
    }
}

impl IntoQueue {
    /// Groups telemetry by the headers that it must be sent with.
    fn by_headers(&self, telemetry: Telemetry) -> Vec<(Box<str>, Telemetry)> {
        let from = &self.target.auth.from_origin;
        if from.is_empty() {
            return vec![(Box::default(), telemetry)];
        }
        let kind = telemetry.kind();
        let mut found: Vec<(Box<str>, Telemetry)> = Vec::new();
        for part in telemetry.into_parts() {
            let headers = auth::of_origin(from, part.origin.as_deref());
            let lines: String = headers.iter().map(|(name, value)| format!("{name}: {value}\n")).collect();
            let at = found.iter().position(|(other, _)| **other == *lines).unwrap_or_else(|| {
                found.push((lines.into(), Telemetry::empty(kind)));
                found.len() - 1
            });
            found[at].1.push(part);
        }
        found
    }
}

/// The queue control exposed to upstream components. It reports durability only if they must wait for an
/// acknowledgement.
struct Control<'a> {
    queue: &'a dyn QueueControl,
    makes_wait: bool,
}

impl QueueControl for Control<'_> {
    fn room(&self) -> Room {
        self.queue.room()
    }

    fn is_durable(&self) -> bool {
        self.makes_wait
    }

    fn flush(&self) {
        self.queue.flush();
    }

    fn pause(&self, source: u64) {
        self.queue.pause(source);
    }

    fn resume(&self, source: u64) {
        self.queue.resume(source);
    }

    fn is_acknowledged(&self, source: u64) -> bool {
        self.queue.is_acknowledged(source)
    }
}

/// A running endpoint.
pub struct Running {
    delivery: Delivery<Waiting>,
    /// The router that redistributes undelivered data if this backend is removed.
    back: Option<(Arc<Router>, Target)>,
    /// Moves the backlog to another node when this one leaves its cluster.
    transfer: Option<Transfer>,
    /// The endpoint's metrics, which are unregistered when it is dropped.
    _metrics: component::Metrics,
}

impl Sending for Running {
    fn status(&self) -> Status {
        self.delivery.endpoint().status()
    }

    async fn shutdown(self, deadline: Duration) -> Drained {
        let gone = self.back.filter(|(router, target)| !router.has(&target.address));
        let Some((router, target)) = gone else { return self.delivery.shutdown(deadline).await };
        let Undelivered { mut drained, log, partitions } =
            self.delivery.shutdown_for_others(deadline.min(GONE_PATIENCE)).await;
        for log in partitions.into_iter().chain(log) {
            let (router, target) = (router.clone(), target.clone());
            let give_back = move |log: &mut _| sharing::give_back(log, &router, &target);
            let returned = delivery::lend(&mut Some(log), give_back).await.and_then(Result::ok);
            drained.on_disk = drained.on_disk.saturating_sub(returned.unwrap_or(0));
        }
        drained
    }

    async fn exit(self) -> Drained {
        Transfer::exit(self.transfer, self.delivery).await
    }
}

/// How long a removed backend is given to accept queued data. It may still be shutting down gracefully.
const GONE_PATIENCE: Duration = Duration::from_secs(2);

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    #[syntax(block)]
    endpoint: Vec<EndpointInfo>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct EndpointInfo {
    name: String,
    url: String,
    error: String,
    pending_items: usize,
    disk_items: u64,
    disk_bytes: u64,
}

impl From<EndpointState> for EndpointInfo {
    fn from(EndpointState { name, url, error, status }: EndpointState) -> Self {
        let Status { pending_samples: pending_items, disk_samples: disk_items, disk_bytes, .. } = status;
        Self { name, url, error, pending_items, disk_items, disk_bytes }
    }
}
