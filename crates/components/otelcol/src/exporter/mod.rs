//! `otelcol.exporter.*` components.
//!
//! The OTLP exporters differ only in their arguments. Each signal has its own endpoint and queue, so that one
//! signal cannot block another.

pub mod awss3;
pub mod debug;
mod endpoints;
pub mod file;
mod input;
pub mod kafka;
pub mod loadbalancing;
pub mod loki;
mod metric_sources;
mod metrics;
mod ordering;
pub mod otlp;
pub mod otlphttp;
mod payload;
pub mod prometheus;
mod protocol;
mod queue;
mod queue_limit;
mod redistribute;
pub(crate) mod resource_groups;
mod resource_labels;
mod response;
mod route;
pub mod syslog;
mod tenants;
mod transport;

use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ::otlp::{Kind, Otlp};
use cluster::Cluster;
use component::{BuildError, Footprint, Setup};
use delivery::Status;
use http::HeaderValue;
use model::flow::{Consume, Signal as _};
use net::{BodyEncoding, CloudAuthConfig, Encoding, HttpClientConfig, HttpUrl};
use sink::{
    EndpointIdentity, EndpointSpec, EndpointState, NamedConsumer, OrderingSpec, Outputs, ProbeStart,
    PushGroup, TenantRouting, Writer,
};
use syntax::{Block, Stability};

use crate::auth::Client;
use crate::batch_limit::BatchLimits;
use crate::client::Compression;
use crate::{Consumer, Exports};
use endpoints::Endpoints;
use input::{ExporterInput, LimitedInput};
use ordering::Clustering;
pub use payload::QueuedTelemetry;
use protocol::{Options, WireFormat};
pub use queue::{Retry, SendingQueue};
use route::{Router, Routing};
use transport::{KafkaHistories, TransportConfig};

/// An exporter that sends OTLP.
pub trait OtlpExporter: Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Whether telemetry is load-balanced over the targets. Otherwise each target receives all data of its
    /// signal.
    const IS_LOAD_BALANCED: bool = false;
    /// Whether the nodes of a cluster keep the metrics of each resource in order together.
    const ORDERS_METRICS: bool = false;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the `clustering` block of an exporter that [orders metrics](Self::ORDERS_METRICS).
    fn clustering(_arguments: &Self::Arguments) -> Option<&Clustering> {
        None
    }

    /// Returns the targets. A signal without a configured address has none.
    fn targets(arguments: &Self::Arguments) -> Vec<Target>;

    /// Returns the routing key and the backend addresses for load balancing.
    fn routes(_arguments: &Self::Arguments) -> Option<(Routing, &[String])> {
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
    wire_format: WireFormat,
    compression: Compression,
    level: Option<i32>,
    timeout: Duration,
    http: HttpClientConfig,
    auth: Client,
    stores_cookies: bool,
    queue: SendingQueue,
    retry: Retry,
    transport: TransportConfig,
    probe_start: ProbeStart,
    tenant: Option<TenantRouting>,
}

impl EndpointIdentity for Target {
    fn name(&self) -> &str {
        &self.name
    }

    fn url(&self) -> &HttpUrl {
        &self.url
    }
}

/// Adapts an OTLP exporter to the `Writer` trait.
pub struct ExportWriter<E> {
    endpoints: Endpoints,
    kind: PhantomData<E>,
}

impl<E: OtlpExporter> Writer for ExportWriter<E> {
    const NAME: &'static str = E::NAME;
    const STABILITY: Stability = E::STABILITY;
    const MAX_BUFFERED_ROWS: usize = 100_000;
    const PARTITIONS_DATA: bool = E::IS_LOAD_BALANCED;
    type Arguments = E::Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Otlp;
    type Output = Otlp;
    type Payload = QueuedTelemetry;
    type Endpoint = Target;

    fn new(
        arguments: &E::Arguments,
        setup: &Setup,
        outputs: Arc<Outputs<Otlp>>,
    ) -> Result<(Self, impl Consume<Otlp> + 'static), BuildError> {
        let router = E::IS_LOAD_BALANCED.then(Arc::<Router>::default);
        let input = match &router {
            Some(router) => ExporterInput::Routed(router.clone()),
            None => ExporterInput::All(outputs),
        };
        let of_load_balancer = setup.services().get::<Arc<BatchLimits>>().as_deref().cloned();
        let batch_limits = of_load_balancer.unwrap_or_else(|| BatchLimits::new(setup));
        let input = LimitedInput { input, batch_limits: batch_limits.clone() };

        let kafka_histories = KafkaHistories::default();
        let is_ordered = E::ORDERS_METRICS && setup.services().get::<Cluster>().is_some();
        let push_group = is_ordered.then(|| PushGroup::new(setup));
        let endpoints = Endpoints { component: E::NAME, router, push_group, kafka_histories, batch_limits };
        let writer = Self { endpoints, kind: PhantomData };
        writer.update(arguments);
        Ok((writer, input))
    }

    fn update(&self, arguments: &E::Arguments) {
        if let Some(group) = &self.endpoints.push_group {
            group.update(E::clustering(arguments).map(|block| block.enabled));
        }
    }

    fn ordering(&self, _: &Setup) -> Option<OrderingSpec> {
        Some(OrderingSpec {
            push_group: self.endpoints.push_group.clone()?,
            remove_unshared: Box::new(|_| {}),
        })
    }

    fn set_consumers(&self, arguments: &E::Arguments, outputs_by_name: &[NamedConsumer<'_, Otlp>]) {
        if let (Some(router), Some((key, addresses))) = (&self.endpoints.router, E::routes(arguments)) {
            router.set(key, addresses, outputs_by_name);
        }
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn declare_footprint(arguments: &E::Arguments, footprint: &mut Footprint) {
        for target in E::targets(arguments) {
            sink::declare_headers(&target.auth.headers, footprint);
            target.transport.declare_footprint(footprint);
        }
    }

    fn endpoints(arguments: &E::Arguments) -> Vec<Target> {
        E::targets(arguments)
    }

    fn client(target: &Target) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&target.http, Some(&target.auth.cloud))
    }

    fn items(target: &Target) -> &'static str {
        Otlp::items_of(target.kind).name()
    }

    fn display_url(target: &Target) -> String {
        target.display_url()
    }

    fn start(
        &self,
        name: &str,
        target: &Target,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Otlp, QueuedTelemetry>, BuildError> {
        self.endpoints.start(name, target, dir, setup)
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

impl Target {
    /// The path of a gRPC method is not part of the configured endpoint.
    fn display_url(&self) -> String {
        self.url.to_string().split("/opentelemetry.proto.").next().unwrap_or_default().to_owned()
    }

    /// Returns whether the data must wait for other nodes. A client that waits for the server's response keeps
    /// its own order.
    fn needs_order(&self) -> bool {
        self.kind == Kind::Metrics && self.queue.ack_mode(&self.retry) == payload::AckMode::Stored
    }

    fn options(&self, memory: u64, host: Option<HeaderValue>, content_type: Option<HeaderValue>) -> Options {
        let encoding = match self.compression {
            Compression::Gzip => BodyEncoding::Http(Encoding::Gzip),
            Compression::Zlib | Compression::Deflate => BodyEncoding::Http(Encoding::Deflate),
            Compression::Zstd => BodyEncoding::Http(Encoding::Zstd),
            // Over HTTP, `snappy` means the block format
            // (https://github.com/open-telemetry/opentelemetry-collector/tree/main/config/configcompression).
            Compression::Snappy if self.wire_format == WireFormat::Grpc => BodyEncoding::Snappy,
            Compression::Snappy => BodyEncoding::SnappyBlock,
            Compression::None | Compression::Empty => BodyEncoding::Http(Encoding::Identity),
        };
        // Receivers match `zlib` and `deflate` separately against their `compression_algorithms`.
        let encoding_name =
            if self.compression == Compression::Zlib { Some("zlib") } else { encoding.header() };
        let disk = self.queue.disk_queue.max_bytes;
        Options {
            kind: self.kind,
            wire_format: self.wire_format,
            encoding,
            encoding_name,
            level: self.level,
            timeout: self.timeout,
            host,
            content_type,
            queue: self.queue.clone(),
            capacity: memory + if disk == 0 { delivery::DEFAULT_DISK_BYTES } else { disk },
        }
    }
}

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

/// Fuzzing entry point for the records of the disk queue, and the frames that transfer them.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    delivery::fuzz_codec::<payload::TelemetryCodec>(data);
    sink::fuzz_frame::<QueuedTelemetry>(data);
}
